//! `cargo xtask bench state`: what the tables cost. The program is `crates/core/state/benches/state`.

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use crate::{cargo, long};

/// How many keys there are if nothing else is said.
const KEYS: [&str; 2] = ["1000000", "10000000"];

pub(super) fn run(root: &Path, arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    let mut measure = cargo::command();
    measure.args(["bench", "--package", "conclave-state", "--bench", "state", "--"]);
    measure.args(arguments);
    if !arguments.iter().filter_map(|argument| argument.to_str()).any(|argument| argument.parse::<usize>().is_ok()) {
        measure.args(KEYS);
    }
    long::run(root, &mut measure)
}
