//! Debian packages, made by Debian's own tools from `packaging/debian` and a finished program. This module compiles nothing.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use anyhow::Context as _;

use super::program::{Architecture, Program};
use super::{RELEASE, Staging, VERSION, WORK, files_in, read};
use crate::long::must_succeed;
use crate::machine::require_packages;

/// The file of the package `conclave` or `conclave-dbg`.
pub(super) fn file_name(package: &str, architecture: Architecture) -> String {
    format!("{package}_{VERSION}-1_{architecture}.deb")
}

pub(super) fn pack(staging: &Staging, program: &Program) -> anyhow::Result<()> {
    require_packages(&["build-essential", "debhelper", "help2man"])?;
    let architecture = program.architecture;
    let source = staging.folder("source")?;
    let files = [
        "packaging/debian",
        "packaging/conclave.service",
        "packaging/conclave@.service",
        "packaging/conclave.toml",
        "CHANGELOG.md",
    ];
    staging.copy(&files, &source)?;
    staging.copy(&files_in(&program.folder)?, &source)?;
    fs::write(source.join("debian/changelog"), changelog(staging)?)?;
    // help2man takes a program without arguments, and names the page after its file.
    let starter = source.join("run/conclave");
    fs::create_dir(source.join("run"))?;
    fs::write(
        &starter,
        format!("#!/bin/sh\nexec {} ./conclave \"$@\"\n", architecture.emulator().unwrap_or_default()),
    )?;
    fs::set_permissions(&starter, fs::Permissions::from_mode(0o755))?;

    let mut build = Command::new("dpkg-buildpackage");
    // For another architecture, the check would ask for that architecture's help2man.
    build.args(["--build=binary", "--no-sign", "--no-check-builddeps", &format!("--host-arch={architecture}")]);
    must_succeed(build.env("DEB_BUILD_OPTIONS", "crossbuildcanrunhostbinaries").current_dir(&source))?;
    let packages = ["conclave", "conclave-dbg"].map(|package| format!("{WORK}/{}", file_name(package, architecture)));
    staging.copy(&packages, &staging.root.join(RELEASE))
}

/// The version of the package, and the date that all its files get.
fn changelog(staging: &Staging) -> anyhow::Result<String> {
    let date = staging.date("--rfc-email")?;
    let control = read(staging.root.join("packaging/debian/control"))?;
    let maintainer = control.lines().find_map(|line| line.strip_prefix("Maintainer: ")).context("no maintainer")?;
    Ok(format!(
        "conclave ({VERSION}-1) unstable; urgency=medium\n\n  * Version {VERSION}.\n\n -- {maintainer}  {date}\n"
    ))
}
