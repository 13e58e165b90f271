//! Real processes, real clients, real kills: what a user would do to an ensemble (development only).
//!
//! | module | what it does |
//! |---|---|
//! | [`ensemble`] | an ensemble of real processes, killed and brought back by name |
//! | [`process`] | processes that are waited for by event and never left behind |
//! | [`machines`], [`manual`] | machines with a real systemd, and the commands of the manual |
//! | [`admin`] | asking a member's admin address |
//! | [`browser`] | headless Chromium as a user of the console |
//! | [`certificates`] | certificates, made by openssl |
//! | [`clients`] | etcdctl, zkCli.sh, Python and Go programs |
//! | [`rocketmq`] | real brokers of RocketMQ, and programs with its client |
//! | [`etcd`] | a real etcd, and the messages of its API |
//! | [`eureka`] | a lean client of Eureka |
//! | [`java`] | a cheap start for Java and its compiler |
//! | [`kafka`] | real Kafka brokers with an ensemble as their controllers |
//! | [`nacos`] | lean clients of Nacos, and kills of members under the official ones |
//! | [`redis`] | real servers and Sentinels of Redis, and a small client |
//! | [`s3`] | a real S3 server with one bucket |
//! | [`zookeeper`] | real ZooKeeper servers, and a lean client |
//! | [`proxy`] | a proxy between members that breaks once |
//! | [`relay`] | a proxy between members whose answers can be held back |
//! | [`storm`] | thousands of clients, a killed leader, a burst of writes |
//! | [`fault_outcome`] | the outcome of a scenario of the fault lab, and its comparison with the original's |
//! | [`fill`] | a great many keys, as fast as a member takes them |
//! | [`measure`] | how long small requests take, and what a member spends on it |
//! | [`cpu_clock`], [`statistics`] | CPU time in nanoseconds; medians and confidence intervals |
//! | [`load`] | steady writes by both protocols, with a record of what was acknowledged |
//!
//! The tests know what a user knows: the binary, its output, its ports. Nothing here links a crate of the product.
//! Every wait is for an event; [`WAIT_TIMEOUT`] only says when a wait has failed.

pub mod admin;
pub mod browser;
pub mod certificates;
pub mod clients;
pub mod cpu_clock;
pub mod ensemble;
pub mod etcd;
pub mod eureka;
pub mod fault_outcome;
pub mod fill;
pub mod java;
pub mod kafka;
pub mod load;
pub mod machines;
pub mod manual;
pub mod measure;
pub mod nacos;
pub mod process;
pub mod proxy;
pub mod redis;
pub mod rocketmq;
pub mod s3;
pub mod small_disk;
pub mod statistics;
pub mod storm;
pub mod workers;
pub mod zookeeper;

use std::path::{Path, PathBuf};

pub use test_kit::WAIT_TIMEOUT;

/// The binary under test: `CONCLAVE_BINARY`, or the one that the tests build. A relative `CARGO_TARGET_DIR` starts at the repository.
#[must_use]
pub fn binary() -> PathBuf {
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| PathBuf::from("target"), PathBuf::from);
    let built = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(target).join("debug/conclave");
    let binary = std::env::var_os("CONCLAVE_BINARY").map_or(built, PathBuf::from);
    assert!(binary.exists(), "{} is missing: `cargo build --features s3` builds it", binary.display());
    binary
}

/// A file or folder that `cargo xtask` installs below `target/tools`, such as `bin/etcdctl`.
///
/// # Panics
/// If it is not there.
#[must_use]
pub fn tool(path: &str) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(3).expect("this crate lies in crates/testing");
    let tool = root.join("target/tools").join(path);
    assert!(tool.exists(), "{} is missing: `cargo xtask test --slow --no-run` installs it", tool.display());
    tool
}

/// The path in this variable, or else the [`tool`].
fn chosen_tool(variable: &str, path: &str) -> PathBuf {
    std::env::var_os(variable).map_or_else(|| tool(path), PathBuf::from)
}

/// The `PATH` for shells that call the installed tools by their names.
#[must_use]
pub fn search_path() -> String {
    format!("{}:{}", tool("bin").display(), std::env::var("PATH").unwrap_or_default())
}

/// The Python interpreter that has kazoo and etcd3, or `CONCLAVE_PYTHON`.
#[must_use]
pub fn python() -> PathBuf {
    chosen_tool("CONCLAVE_PYTHON", "python/bin/python")
}

/// One of our programs in Go.
#[must_use]
pub fn go_program(name: &str) -> PathBuf {
    tool(&format!("programs/{name}"))
}

/// The class path of RocketMQ, or that of the folder `CONCLAVE_ROCKETMQ`.
#[must_use]
pub fn rocketmq_jars() -> String {
    format!("{}/*", chosen_tool("CONCLAVE_ROCKETMQ", "rocketmq/jars").display())
}

/// Helm 3 or 4, or `CONCLAVE_HELM3` or `CONCLAVE_HELM4`.
#[must_use]
pub fn helm(version: u8) -> PathBuf {
    chosen_tool(&format!("CONCLAVE_HELM{version}"), &format!("helm{version}/bin/helm"))
}

/// The folder of our programs in other languages.
#[must_use]
pub fn scripts() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts")
}

/// So many addresses on which nobody listens.
#[must_use]
pub fn free_addresses<const N: usize>() -> [String; N] {
    [(); N].map(|()| test_kit::free_address())
}
