//! Calls of Cargo, and the folder in which its programs appear.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;
use serde_json::Value;

/// The arguments that give the server backups in S3.
pub(crate) const WITH_S3: [&str; 2] = ["--features", "s3"];

/// The arguments with which a release build keeps the names of its functions.
pub(crate) const WITH_SYMBOLS: [&str; 2] = ["--config", "profile.release.package.conclave.strip=false"];

/// `.cargo/config.toml` sets this variable for the compiler. Redis has the same allocator, and must keep its defaults.
pub(crate) const ALLOCATOR_OPTIONS: &str = "MALLOC_CONF";

/// The option of `nice` for builds beside tests. Its default would equal the priority of a member's snapshots and hashes.
pub(crate) const LOWEST_PRIORITY: &str = "-n19";

/// Cargo, as a shell would start it.
pub(crate) fn command() -> Command {
    without_package_variables(Command::new("cargo"))
}

/// The same with only the processor time that tests beside it leave.
pub(crate) fn with_low_priority() -> Command {
    let mut nice = Command::new("nice");
    nice.args([LOWEST_PRIORITY, "cargo"]);
    without_package_variables(nice)
}

fn without_package_variables(mut cargo: Command) -> Command {
    for name in package_variables() {
        cargo.env_remove(name);
    }
    cargo
}

/// The variables with which `cargo run` describes this package. The build script of `ring` watches them: passed on, they make Cargo
/// build it again, with all crates above it.
pub(crate) fn package_variables() -> impl Iterator<Item = OsString> {
    let describes_package = |name: &str| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    std::env::vars_os().map(|(name, _)| name).filter(move |name| name.to_str().is_some_and(describes_package))
}

/// What Cargo knows of the workspace's packages.
pub(crate) fn metadata(root: &Path) -> anyhow::Result<Value> {
    let output = command().args(["metadata", "--no-deps", "--format-version", "1"]).current_dir(root).output();
    let output = output.context("cargo metadata cannot be started")?;
    anyhow::ensure!(output.status.success(), "cargo metadata: {}", String::from_utf8_lossy(&output.stderr));
    Ok(serde_json::from_slice(&output.stdout)?)
}

/// The folder with the programs of a profile. `CARGO_TARGET_DIR` and Cargo's configuration can move it.
pub(crate) fn programs(root: &Path, profile: &str) -> anyhow::Result<PathBuf> {
    let metadata = metadata(root)?;
    let target = metadata["target_directory"].as_str().context("cargo metadata names no target folder")?;
    Ok(Path::new(target).join(folder_of(profile)))
}

/// The name of a profile's folder in a target folder.
pub(crate) fn folder_of(profile: &str) -> &str {
    match profile {
        "dev" | "test" => "debug",
        "bench" => "release",
        other => other,
    }
}
