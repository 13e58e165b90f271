//! `cargo xtask bench storage`: what the disk costs. The log beside a bare loop of writes and syncs
//! (`crates/core/log/examples/group_commit.rs`), and members as processes (`crates/testing/long-runs/src/bench/storage`).

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use crate::{cargo, long};

pub(super) fn run(root: &Path, arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    std::fs::create_dir_all(root.join("target"))?;
    let mut group_commit = cargo::command();
    group_commit.args(["run", "--quiet", "--release", "--package", "conclave-log", "--example", "group_commit", "--"]);
    let committed = long::run(root, group_commit.arg(root.join("target")))?;
    let members = long::trial(root, "bench storage", arguments)?;
    Ok(if committed == ExitCode::SUCCESS { members } else { committed })
}
