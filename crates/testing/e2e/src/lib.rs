//! Real processes, real clients, real kills: what a user would do to an ensemble (development only).
//!
//! | module | what it does |
//! |---|---|
//! | [`ensemble`] | an ensemble of real processes, killed and brought back by name |
//! | [`process`] | processes that are waited for by event and never left behind |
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
pub mod measure;
pub mod nacos;
pub mod process;
pub mod proxy;
pub mod redis;
pub mod relay;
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
    let binary = chosen("CONCLAVE_BINARY", target.join("debug/conclave"));
    assert!(binary.exists(), "{} is missing: cargo test --workspace --no-run", binary.display());
    binary
}

/// The Python interpreter that has kazoo and etcd3: `CONCLAVE_PYTHON`, or the one that `cargo xtask test` installs.
#[must_use]
pub fn python() -> PathBuf {
    let python = chosen("CONCLAVE_PYTHON", "target/venv/bin/python");
    assert!(python.exists(), "{} is missing: cargo xtask test makes it", python.display());
    python
}

/// One of our programs with etcd's Go client: in the folder `CONCLAVE_GO`, or where `cargo xtask test` builds it.
///
/// # Panics
/// If it was not built.
#[must_use]
pub fn go_program(name: &str) -> PathBuf {
    let program = chosen("CONCLAVE_GO", "target/go/programs").join(name);
    assert!(program.exists(), "{} is missing: cargo xtask test builds it", program.display());
    program
}

/// The class path of RocketMQ: the folder `CONCLAVE_ROCKETMQ`, or the one that `cargo xtask test` fills.
///
/// # Panics
/// If it is not there.
#[must_use]
pub fn rocketmq_jars() -> String {
    let jars = chosen("CONCLAVE_ROCKETMQ", "target/clients/rocketmq/jars");
    assert!(jars.exists(), "{} is missing: cargo xtask test makes it", jars.display());
    format!("{}/*", jars.display())
}

/// Helm 3 or 4: `CONCLAVE_HELM3` or `CONCLAVE_HELM4`, or the one that `cargo xtask test --slow` installs.
///
/// # Panics
/// If it is not there.
#[must_use]
pub fn helm(version: u8) -> PathBuf {
    let helm = chosen(&format!("CONCLAVE_HELM{version}"), format!("target/clients/helm{version}/bin/helm"));
    assert!(helm.exists(), "{} is missing: cargo xtask test --slow installs it", helm.display());
    helm
}

/// The folder of our programs in other languages.
#[must_use]
pub fn scripts() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts")
}

fn chosen(variable: &str, otherwise: impl AsRef<Path>) -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    std::env::var_os(variable).map_or_else(|| root.join(otherwise), PathBuf::from)
}

/// So many addresses on which nobody listens.
#[must_use]
pub fn free_addresses<const N: usize>() -> [String; N] {
    [(); N].map(|()| test_kit::free_address())
}
