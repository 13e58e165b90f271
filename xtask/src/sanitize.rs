//! `cargo xtask sanitize`: the tests of the one module that has unsafe code, under AddressSanitizer.
//!
//! It sees memory that is used after it was freed, freed twice, or never freed. The compiler of the project can do it, but
//! calls it unfinished, and so wants to be told that it is meant; what is built with it lies in a folder of its own.

use std::path::Path;
use std::process::ExitCode;

use crate::{cargo, long};

pub(crate) fn run(root: &Path) -> anyhow::Result<ExitCode> {
    // Named, so that the sanitizer goes into the tests and not into what runs while they are built.
    let target = format!("{}-unknown-linux-gnu", std::env::consts::ARCH);
    let mut test = cargo::command();
    test.args(["test", "--package", "conclave-state", "--target", &target, "--target-dir", "target/sanitize"]);
    test.args(["--test", "integration"]);
    test.env("RUSTC_BOOTSTRAP", "1").env("RUSTFLAGS", "-Zsanitizer=address");
    long::run(root, &mut test)
}
