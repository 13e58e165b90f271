//! The servers of older commits. Each is built once, and only its program stays, in `target/tools/commits`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use crate::long::must_succeed;
use crate::{cargo, git, package, pinned};

/// The oldest commit whose members work beside those of this tree. Tests open the data of earlier ones without their programs.
pub(crate) const PREVIOUS: &str = "f4b347c1";

/// The path of a commit's server. It is built with today's settings of the profile, so that a comparison measures only the code.
pub(crate) fn built(root: &Path, commit: &str, profile: &str) -> anyhow::Result<PathBuf> {
    build(root, commit, profile, false)
}

/// The path of a commit's server, unoptimised, but linked as that of its packages.
pub(crate) fn built_statically(root: &Path, commit: &str) -> anyhow::Result<PathBuf> {
    build(root, commit, "dev", true)
}

fn build(root: &Path, commit: &str, profile: &str, is_static: bool) -> anyhow::Result<PathBuf> {
    let hash = git::resolve(root, commit)?;
    let suffix = if is_static { "-static" } else { "" };
    let folder = pinned::folder(root).join("commits").join(format!("{hash}-{profile}{suffix}"));
    let program = folder.join("conclave");
    let manifest = fs::read_to_string(root.join("Cargo.toml"))?;
    let (_, profiles) = split_at_profiles(&manifest)?;
    // Nothing measures an unoptimised server, so new settings leave it valid.
    let settings = if profile == "dev" { "" } else { profiles };

    pinned::install_once(&folder, settings, || {
        let tree = folder.join("source");
        unpack(root, &hash, &tree)?;
        let old = fs::read_to_string(tree.join("Cargo.toml"))?;
        fs::write(tree.join("Cargo.toml"), [split_at_profiles(&old)?.0, profiles].concat())?;

        let mut build = cargo::with_low_priority();
        build.arg(if is_static { "rustc" } else { "build" }).args(cargo::WITH_SYMBOLS);
        build.args(["--quiet", "--package", "conclave", "--profile", profile, "--target-dir", "target"]);
        if is_static {
            build.args(["--bin", "conclave", "--", "-Ctarget-feature=+crt-static"]);
            let lookup = tree.join(package::NAME_LOOKUP);
            build.args(lookup.exists().then(|| format!("-Clink-arg={}", lookup.display())));
        }
        must_succeed(build.current_dir(&tree))?;
        fs::rename(tree.join("target").join(cargo::folder_of(profile)).join("conclave"), &program)?;
        Ok(fs::remove_dir_all(tree)?)
    })?;
    Ok(program)
}

/// Writes the files of a commit into a new folder.
pub(crate) fn unpack(root: &Path, commit: &str, tree: &Path) -> anyhow::Result<()> {
    fs::create_dir(tree)?;
    let archive = tree.join("source.tar");
    must_succeed(Command::new("git").args(["archive", commit, "--output"]).arg(&archive).current_dir(root))?;
    must_succeed(Command::new("tar").args(["--extract", "--file"]).arg(archive).current_dir(tree))
}

/// The profiles stand at the end of each commit's manifest.
fn split_at_profiles(manifest: &str) -> anyhow::Result<(&str, &str)> {
    Ok(manifest.split_at(manifest.find("\n[profile.").context("Cargo.toml has no profile")?))
}
