//! `cargo xtask portable`: type-checks the server for macOS. It links and runs nothing, so it needs no SDK of Apple.

use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::Context as _;

use crate::{cargo, long, pinned};

const TARGET: &str = "aarch64-apple-darwin";

/// The `links` keys of `libmimalloc-sys` and `ring`. Their build scripts compile C, and an override in Cargo's configuration skips them.
const C_LIBRARIES: [&str; 2] = ["mimalloc", "ring_core_0_17_14_"];

pub(crate) fn run(root: &Path) -> anyhow::Result<ExitCode> {
    let mut check = cargo::command();
    check.args(["check", "--locked", "--package", "conclave", "--target", TARGET, "--target-dir", "target/portable"]);
    for library in C_LIBRARIES {
        check.arg("--config").arg(format!("target.{TARGET}.{library}.rustc-link-lib=[]"));
    }
    if !has_target()? {
        check.env("RUSTC", pinned::rustc_for_macos(root)?);
    }
    long::run(root, &mut check)
}

/// Whether the compiler on the `PATH` has the target's standard library, as after `rustup target add`.
fn has_target() -> anyhow::Result<bool> {
    let output = Command::new("rustc").args(["--print", "target-libdir", "--target", TARGET]).output();
    Ok(Path::new(String::from_utf8(output.context("cannot start rustc")?.stdout)?.trim()).is_dir())
}
