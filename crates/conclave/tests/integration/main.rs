//! Tests of the program as a process.

mod crash_sites;
mod etcd_client;
mod generated;
mod healing;
mod init_again;
mod kit;
mod kubernetes;
mod memory;
mod preflight;
mod serving;
mod slips;
mod translated;

use std::process::Command;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::Value;
use test_kit::http_request;

/// The program under test.
fn conclave() -> Command {
    Command::new(env!("CARGO_BIN_EXE_conclave"))
}

/// A member's report on itself, if it answers.
fn status(admin: &str) -> Option<Value> {
    let answer = http_request(admin, "GET /status", "").ok()?;
    serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()
}

/// Raises the soft limit on open files. Tests with hundreds of connections can share this process.
fn allow_many_connections() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).expect("the soft limit can be raised");
}
