//! `cargo xtask bench placement`: fetches the jars of Elasticsearch and Helix, compiles their drivers, and runs
//! `bench/placement`, which is a workspace of its own.

use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::Context as _;

use crate::long::must_succeed;
use crate::pinned::{self, Jar};

/// The classes in `bench/placement/peers`, and the library that each one drives. No part of the program uses them.
const PEERS: [(&str, Jar); 2] = [
    ("Elasticsearch", ("org.elasticsearch", "elasticsearch", "8.19.4")),
    ("Helix", ("org.apache.helix", "helix-core", "1.4.3")),
];

/// Builds the benchmark and runs it. The table `scale` alone needs no Java.
pub(super) fn run(root: &Path, tables: &[String]) -> anyhow::Result<ExitCode> {
    let target = root.join("target/bench-placement");
    let mut cargo = Command::new("cargo");
    cargo.args(["run", "--quiet", "--release", "--locked", "--manifest-path", "bench/placement/Cargo.toml", "--"]);
    cargo.args(tables).env("CARGO_TARGET_DIR", &target).current_dir(root);
    if tables.is_empty() || tables.iter().any(|table| table == "peers") {
        for (class, jar) in &PEERS {
            let jars = pinned::class_path(root, jar)?;
            let classes = target.join(class);
            let mut javac = Command::new("javac");
            javac.args(["-proc:none", "-cp", &jars, "-d"]).arg(&classes).args(["Peer.java", &format!("{class}.java")]);
            must_succeed(javac.current_dir(root.join("bench/placement/peers")))?;
            cargo.env(format!("CONCLAVE_{}", class.to_uppercase()), format!("{}:{jars}", classes.display()));
        }
    }
    let status = cargo.status().context("cargo cannot be started")?;
    Ok(if status.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
