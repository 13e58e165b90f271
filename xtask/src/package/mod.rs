//! `cargo xtask package NAME`: what users install, made from the release build and the files of `packaging/`. Debug symbols get a
//! file of their own: backtraces name functions without it, and lines of code with it.

mod trial;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context as _, ensure};
use clap::Subcommand;

use crate::cargo::WITH_S3;
use crate::long::must_succeed;
use crate::screen::say;
use crate::test::install::need;

/// The ways to install the program.
#[derive(Subcommand)]
pub(crate) enum Package {
    /// Build a static program for every Linux, in `target/package`; with musl if Rust has that target, else with glibc
    Static,
    /// Build a Debian package with the static program, in `target/package`
    Deb,
    /// Install the Debian package that was built, restore a backup, start the member and remove the package; needs root
    Try {
        /// This process has its own namespaces already
        #[arg(long, hide = true)]
        inside: bool,
    },
    /// Install the program by `cargo install`
    Install {
        /// Folder that gets `bin/conclave`; by default that of Cargo
        #[arg(long, value_name = "FOLDER")]
        root: Option<PathBuf>,
    },
}

pub(crate) fn run(root: &Path, package: &Package) -> anyhow::Result<ExitCode> {
    match package {
        Package::Static => say(&build_static(root)?.display().to_string()),
        Package::Deb => deb(root)?,
        Package::Try { inside: false } => trial::in_namespaces(root)?,
        Package::Try { inside: true } => trial::run(root)?,
        Package::Install { root: target } => install(root, target.as_deref())?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Where the packages are built.
fn folder(root: &Path) -> anyhow::Result<PathBuf> {
    let folder = root.join("target/package");
    fs::create_dir_all(&folder).with_context(|| format!("cannot make {}", folder.display()))?;
    Ok(folder)
}

/// The target of the static program: that of musl, if Rust has its standard library. Only rustup offers it.
fn static_target(root: &Path) -> anyhow::Result<String> {
    let musl = format!("{}-unknown-linux-musl", std::env::consts::ARCH);
    let mut ask = Command::new("rustc");
    let library =
        ask.args(["--print", "target-libdir", "--target", &musl]).current_dir(root).output().context("rustc")?;
    if Path::new(String::from_utf8(library.stdout)?.trim()).is_dir() {
        need(&["musl-tools"])?;
        return Ok(musl);
    }
    say(&format!("  Rust has no target {musl}: linking glibc statically"));
    Ok(format!("{}-unknown-linux-gnu", std::env::consts::ARCH))
}

/// The static program, with its debug symbols beside it.
fn build_static(root: &Path) -> anyhow::Result<PathBuf> {
    let target = static_target(root)?;
    let folder = folder(root)?;
    let mut build = Command::new("cargo");
    build.args(["build", "--release", "--locked", "--package", "conclave", "--target", &target]).args(WITH_S3);
    // Since version 2.34, glibc resolves names by /etc/hosts and DNS without loading a library.
    build.args(["--config", &format!("target.{target}.rustflags = ['-C', 'target-feature=+crt-static']")]);
    // Other release builds have no line numbers, so this one has a folder of its own.
    let built = folder.join("build");
    build.env("CARGO_PROFILE_RELEASE_DEBUG", "line-tables-only").arg("--target-dir").arg(&built);
    must_succeed(build.current_dir(root))?;
    let program = folder.join("conclave");
    fs::copy(built.join(target).join("release/conclave"), &program).context("cannot copy the program")?;
    split(&program, &folder)?;
    let headers = Command::new("readelf").arg("--program-headers").arg(&program).output().context("readelf")?;
    let is_static = headers.status.success() && !String::from_utf8_lossy(&headers.stdout).contains("INTERP");
    ensure!(is_static, "{} is not static: unset RUSTFLAGS, which replaces the flags of this build", program.display());
    Ok(program)
}

/// Moves the debug symbols of a program to `conclave.debug` in `symbols`, and notes in the program that they are there.
fn split(program: &Path, symbols: &Path) -> anyhow::Result<()> {
    let objcopy = |arguments: &[&str], files: &[&Path]| {
        must_succeed(Command::new("objcopy").args(arguments).args(files).current_dir(symbols))
    };
    objcopy(&["--only-keep-debug", "--compress-debug-sections"], &[program, Path::new("conclave.debug")])?;
    objcopy(&["--strip-debug", "--add-gnu-debuglink=conclave.debug"], &[program])
}

fn install(root: &Path, target: Option<&Path>) -> anyhow::Result<()> {
    let mut install = Command::new("cargo");
    install.args(["install", "--locked", "--path"]).arg(root.join("crates/conclave")).args(WITH_S3);
    must_succeed(install.args(target.iter().flat_map(|target| [Path::new("--root"), target])))
}

/// Debian's own tools make the package, in a folder with everything that belongs into it.
fn deb(root: &Path) -> anyhow::Result<()> {
    need(&["build-essential", "debhelper", "help2man"])?;
    let program = build_static(root)?;
    let folder = folder(root)?;
    let source = folder.join("source");
    if source.exists() {
        fs::remove_dir_all(&source).with_context(|| format!("cannot remove {}", source.display()))?;
    }
    fs::create_dir(&source).with_context(|| format!("cannot make {}", source.display()))?;
    let files = [
        "packaging/debian",
        "packaging/conclave.service",
        "packaging/conclave@.service",
        "packaging/conclave.toml",
        "CHANGELOG.md",
    ];
    must_succeed(Command::new("cp").arg("--recursive").args(files).arg(&source).current_dir(root))?;
    must_succeed(Command::new("cp").arg(&program).arg(folder.join("conclave.debug")).arg(&source))?;
    fs::write(source.join("debian/changelog"), changelog(root)?)?;
    must_succeed(Command::new("dpkg-buildpackage").args(["--build=binary", "--no-sign"]).current_dir(&source))
}

/// The version of the package and its date: that of the last commit, so that the same commit gives the same package.
fn changelog(root: &Path) -> anyhow::Result<String> {
    let log = Command::new("git").args(["log", "-1", "--format=%cD"]).current_dir(root).output().context("git log")?;
    ensure!(log.status.success(), "git log: {}", String::from_utf8_lossy(&log.stderr));
    let date = String::from_utf8(log.stdout)?;
    let control = fs::read_to_string(root.join("packaging/debian/control"))?;
    let maintainer = control.lines().find_map(|line| line.strip_prefix("Maintainer: ")).context("no maintainer")?;
    let version = env!("CARGO_PKG_VERSION");
    Ok(format!("conclave ({version}-1) unstable; urgency=medium\n\n  * Version {version}.\n\n -- {maintainer}  {date}"))
}
