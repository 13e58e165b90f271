//! `cargo xtask bench leases`: what leases cost that are kept alive. The program is `crates/core/node/benches/leases`.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use crate::{cargo, long};

pub(super) fn run(root: &Path, arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    let mut measure = cargo::command();
    measure.args(["bench", "--package", "conclave-node", "--bench", "leases", "--"]);
    long::run(root, measure.args(arguments))
}
