//! Profile-guided optimisation. An instrumented build of the program counts which code runs during the training of `conclave-long-runs`.
//! The compiler then optimises that code for speed, and all other code for size.
//!
//! The compiler finds the counts of a function by its symbol, and Cargo derives symbols from the profile and the target. So both builds
//! differ only in the flags below, and a build for another architecture cannot use the counts.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use super::program::Toolchain;
use super::{empty_folder, output};
use crate::long::{self, must_succeed};
use crate::screen::say;
use crate::{cargo, fingerprint, pinned};

/// The flags of the instrumented build. The compiler adds its counters before link-time optimisation, so leaving that out only saves time.
pub(super) const INSTRUMENTED: [&str; 4] =
    ["-Cprofile-generate", "-Cdebuginfo=0", "-Clinker-plugin-lto=no", "-Clto=off"];

/// Installs the program that merges the counts for this compiler.
pub(super) fn merger(root: &Path, mut rustc: Command) -> anyhow::Result<PathBuf> {
    let version = output(rustc.args(["--version", "--verbose"]))?;
    let version = llvm_version(&version).with_context(|| format!("rustc names no version of LLVM: {version}"))?;
    pinned::llvm_profdata(root, version)
        .context("the training cannot run: `--without-training` builds a slower program")
}

/// The major and minor version. Patch releases keep the format of the counts.
fn llvm_version(rustc_version: &str) -> Option<&str> {
    let version = rustc_version.lines().find_map(|line| line.strip_prefix("LLVM version: "))?;
    Some(version.rsplit_once('.')?.0)
}

/// The file with the counts for today's symbols, which follow from the compiler, the target and the manifests.
///
/// An edit of the code keeps the counts. The compiler optimises a changed or new function as it would without a training.
pub(super) fn counts_file(root: &Path, toolchain: &Toolchain) -> anyhow::Result<PathBuf> {
    let compiler = output(toolchain.rustc().args(["--version", "--verbose"]))?;
    let profiles = fingerprint::of_file(&root.join("Cargo.toml"))?;
    let mut tree = cargo::command();
    tree.args(["tree", "--locked", "--package", "conclave", "--edges", "no-dev", "--format", "{p} {f}"]);
    let crates = output(tree.args(["--charset", "ascii", "--color", "never"]).args(cargo::WITH_S3).current_dir(root))?;
    let crates = crates.replace(&*root.to_string_lossy(), "");

    let symbols = fingerprint::of([&compiler, &toolchain.target, &profiles, &crates]);
    Ok(pinned::folder(root).join("training").join(format!("{symbols}.profdata")))
}

/// Trains an instrumented program. Its counts replace all earlier ones.
pub(super) fn train(root: &Path, merger: &Path, instrumented: &Path, counts: &Path) -> anyhow::Result<()> {
    say("  training the program for profile-guided optimisation");
    let raw = instrumented.with_extension("counts");
    empty_folder(&raw)?;
    let mut training = long::with_server(root, "train", Some(instrumented.to_owned()))?;
    // With `%m`, all processes add their counts to one file.
    must_succeed(training.env("LLVM_PROFILE_FILE", raw.join("%m.profraw")).current_dir(root))?;

    empty_folder(counts.parent().expect("the counts lie in a folder"))?;
    let unfinished = counts.with_extension("unfinished");
    must_succeed(Command::new(merger).args(["merge", "--output"]).arg(&unfinished).arg(&raw))?;
    Ok(fs::rename(unfinished, counts)?)
}

#[cfg(test)]
mod tests {
    use super::llvm_version;

    #[test]
    fn the_compiler_names_the_version_of_llvm() {
        assert_eq!(llvm_version("rustc 1.95.0\nrelease: 1.95.0\nLLVM version: 22.1.2\n"), Some("22.1"));
        assert_eq!(llvm_version("rustc 1.95.0\n"), None);
    }
}
