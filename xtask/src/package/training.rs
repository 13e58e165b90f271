//! Profile-guided optimisation. An instrumented build of the program counts which code runs during the training of `conclave-long-runs`.
//! The compiler then optimises that code for speed, and all other code for size.
//!
//! The compiler finds the counts of a function by its symbol, and Cargo derives symbols from the profile and the target. So both builds
//! differ only in the flags below, and a build for another architecture cannot use the counts.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use super::{empty_folder, output};
use crate::long::{self, must_succeed};
use crate::pinned;
use crate::screen::say;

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

/// Trains an instrumented program, and returns the flag that gives the compiler its counts.
///
/// No two trainings count the same, and new counts cause a new build. So the counts stay until the program changes.
pub(super) fn train(root: &Path, merger: &Path, instrumented: &Path) -> anyhow::Result<String> {
    let profile = instrumented.with_extension("profdata");
    if !is_newer(&profile, instrumented) {
        say("  training the program for profile-guided optimisation");
        let counts = instrumented.with_extension("counts");
        empty_folder(&counts)?;
        let mut training = long::with_server(root, "train", Some(instrumented.to_owned()))?;
        // With `%m`, all processes add their counts to one file.
        must_succeed(training.env("LLVM_PROFILE_FILE", counts.join("%m.profraw")).current_dir(root))?;
        let unfinished = instrumented.with_extension("unfinished");
        must_succeed(Command::new(merger).args(["merge", "--output"]).arg(&unfinished).arg(&counts))?;
        fs::rename(unfinished, &profile)?;
    }
    Ok(format!("-Cprofile-use={}", profile.display()))
}

/// False if one of the files is missing.
fn is_newer(file: &Path, other: &Path) -> bool {
    let modified = |path: &Path| path.metadata().and_then(|metadata| metadata.modified()).ok();
    modified(file).zip(modified(other)).is_some_and(|(file, other)| file > other)
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::time::{Duration, UNIX_EPOCH};

    use super::{is_newer, llvm_version};

    #[test]
    fn the_compiler_names_the_version_of_llvm() {
        assert_eq!(llvm_version("rustc 1.95.0\nrelease: 1.95.0\nLLVM version: 22.1.2\n"), Some("22.1"));
        assert_eq!(llvm_version("rustc 1.95.0\n"), None);
    }

    #[test]
    fn counts_are_kept_until_the_program_changes() {
        let folder = tempfile::tempdir().unwrap();
        let [program, counts] = ["program", "counts"].map(|name| folder.path().join(name));
        let write = |path, seconds| File::create(path)?.set_modified(UNIX_EPOCH + Duration::from_secs(seconds));
        write(&program, 1).unwrap();
        assert!(!is_newer(&counts, &program));
        write(&counts, 2).unwrap();
        assert!(is_newer(&counts, &program));
        write(&program, 3).unwrap();
        assert!(!is_newer(&counts, &program));
    }
}
