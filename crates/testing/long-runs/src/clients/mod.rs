//! `cargo xtask clients`: real clients of several versions against members that are killed, full, or behind mapped ports; and data of real
//! servers of several versions.
//! Each scenario has an ensemble of its own. All of them run, or those whose names are given; one that fails stops no other.

mod etcd;
mod eureka;
mod java;
mod kafka;
mod nacos;
mod nacos_move;
mod redis;
mod rocketmq;
mod rocketmq_move;
mod zookeeper;
mod zookeeper_data;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use conclave_e2e::zookeeper::live::{Finish, take_over};

use self::kafka::guarded::{Layout, move_with_guards};
use self::kafka::rolling::{Origin, move_one_by_one};
use self::redis::{Library, REDISSON};
use crate::command_line::say;

/// A name on the command line, and what it runs.
type Scenario = (&'static str, fn() -> anyhow::Result<()>);

const SCENARIOS: &[Scenario] = &[
    ("watches-3.5.0", || etcd::watches_over_killed_leaders("watchers-3.5.0")),
    ("watches-3.7", || etcd::watches_over_killed_leaders("watchers-3.7")),
    ("etcdctl-3.4", || etcd::administration_by_a_user(&PathBuf::from("etcdctl"))),
    ("etcdctl-3.5", || etcd::administration_by_a_user(&go_client("etcdctl-3.5")?)),
    ("etcdctl-3.7", || etcd::administration_by_a_user(&go_client("etcdctl-3.7")?)),
    ("grpc-js-1.12", etcd::many_calls_from_node),
    ("kazoo-oldest", || zookeeper::limits(0)),
    ("kazoo-newest", || zookeeper::limits(1)),
    ("curator", zookeeper::mapped_ports),
    ("data-3.4", || zookeeper_data::moves(&class_path(0)?, true, &[""])),
    ("data-3.5", || zookeeper_data::moves(&class_path(1)?, false, &[""])),
    ("data-3.9", || {
        let packings = ["gz", "snappy"].map(|method| format!("snapshot.compression.method={method}\n"));
        zookeeper_data::moves(&told("CONCLAVE_JARS")?, false, &["", &packings[0], &packings[1]])
    }),
    ("follow-3.4", || take_over(class_path(0)?.as_ref(), true, Finish::WhileTheyRun)),
    ("follow-3.5", || take_over(class_path(1)?.as_ref(), false, Finish::WhileTheyRun)),
    ("follow-3.9", || take_over(told("CONCLAVE_JARS")?.as_ref(), false, Finish::WhileTheyRun)),
    ("kafka-3.9", kafka::new_cluster_of_3_9),
    ("kafka-oldest", || kafka::tools_and_clients("CONCLAVE_KAFKA_OLDEST")),
    ("kafka-newest", || kafka::tools_and_clients("CONCLAVE_KAFKA")),
    ("kafka-upgrade", kafka::newest::upgrade),
    ("kafka-move", kafka::there_and_back),
    ("kafka-move-newest", kafka::newest::move_in),
    ("kafka-combined", || move_with_guards(Layout::Combined)),
    ("kafka-static", || move_with_guards(Layout::StaticVoter)),
    ("kafka-rolling", || move_one_by_one(Origin::Dynamic)),
    ("kafka-rolling-3.9", || move_one_by_one(Origin::StaticAndTiered)),
    ("rocketmq-move", rocketmq_move::by_restarts),
    ("rocketmq-move-bare", rocketmq_move::without_import_and_ids),
    ("rocketmq-move-live", rocketmq_move::while_brokers_run),
    ("rocketmq-tools", rocketmq::tools),
    ("rocketmq-4.9", rocketmq::old_client),
    ("rocketmq-proxy", rocketmq::grpc_proxy),
    ("rocketmq-go", rocketmq::go_clients),
    ("rocketmq-dledger", rocketmq::dledger),
    ("rocketmq-split", rocketmq::split_registration),
    ("nacos-java-1.4", || nacos::java("CONCLAVE_NACOS_JAVA_1")),
    ("nacos-java-2.2", || nacos::java("CONCLAVE_NACOS_JAVA_2_2")),
    ("nacos-java-2.5", || nacos::java("CONCLAVE_NACOS_JAVA_2")),
    ("nacos-java-3.2", || nacos::java("CONCLAVE_NACOS_JAVA_3")),
    ("nacos-features", nacos::features),
    ("nacos-go", || nacos::executable("CONCLAVE_NACOS_GO")),
    ("nacos-python", nacos::python),
    ("nacos-rust", || nacos::executable("CONCLAVE_NACOS_RUST")),
    ("nacos-node", nacos::node),
    ("nacos-spring", || nacos::framework("Spring", "CONCLAVE_NACOS_SPRING", true)),
    ("nacos-dubbo", || nacos::framework("Dubbo", "CONCLAVE_NACOS_DUBBO", false)),
    ("nacos-no-quorum", nacos::without_quorum),
    ("nacos-move", nacos_move::by_deployments),
    ("nacos-move-large", nacos_move::large::under_faults),
    ("nacos-switch", nacos_move::by_a_switch),
    ("eureka-spring", || eureka::spring("CONCLAVE_EUREKA_SPRING")),
    ("eureka-spring-2.2", || eureka::spring("CONCLAVE_EUREKA_OLD_SPRING")),
    ("eureka-python", eureka::python),
    ("eureka-node", eureka::node),
    ("eureka-prometheus", eureka::prometheus),
    ("eureka-cross", eureka::cross::calls_in_both_directions),
    ("eureka-move", eureka::moving::there_and_back),
    ("sentinel-redis-py", || redis::sentinel(Library::Python)),
    ("sentinel-ioredis", || redis::sentinel(Library::Node("5"))),
    ("sentinel-go-redis", || redis::sentinel(Library::Go("CONCLAVE_GO_REDIS"))),
    ("sentinel-jedis", || redis::sentinel(Library::Java("WithJedis", "CONCLAVE_JEDIS"))),
    ("sentinel-lettuce", || redis::sentinel(Library::Java("WithLettuce", "CONCLAVE_LETTUCE"))),
    ("sentinel-redisson", || redis::sentinel(REDISSON)),
    ("locks-redisson", || redis::locks(REDISSON)),
    ("locks-redisson-objects", redis::redisson_objects),
    ("locks-redis-py", || redis::locks(Library::Python)),
    ("locks-python-libraries", redis::python_libraries),
    ("locks-redsync", || redis::locks(Library::Go("CONCLAVE_REDSYNC"))),
    ("locks-node-redlock", || redis::locks(Library::Node("5"))),
    ("locks-node-redlock-4", || redis::locks(Library::Node("4"))),
    ("locks-shedlock", || redis::locks(Library::Spring("WithShedLock", "CONCLAVE_SHEDLOCK"))),
    ("locks-spring", || redis::locks(Library::Spring("WithSpring", "CONCLAVE_SPRING_INTEGRATION"))),
];

pub(crate) fn main() -> anyhow::Result<ExitCode> {
    let wanted: Vec<String> = crate::arguments().collect();
    for name in &wanted {
        let names: Vec<_> = SCENARIOS.iter().map(|(name, _)| *name).collect();
        ensure!(names.contains(&name.as_str()), "{name} is unknown; there are: {}", names.join(", "));
    }
    let mut failed = 0;
    for &(name, scenario) in SCENARIOS {
        if !wanted.is_empty() && !wanted.iter().any(|wanted| wanted == name) {
            continue;
        }
        let begin = Instant::now();
        let outcome = scenario();
        let seconds = begin.elapsed().as_secs_f64();
        match outcome {
            Ok(()) => say(&format!("{name:<22} {seconds:>5.1} s  ok"))?,
            Err(error) => {
                failed += 1;
                say(&format!("{name:<22} {seconds:>5.1} s  FAILED: {error:#}"))?;
            }
        }
    }
    say(&format!("{failed} failed"))?;
    Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// What `cargo xtask clients` says of what it installed.
fn told(variable: &str) -> anyhow::Result<String> {
    std::env::var(variable).with_context(|| format!("{variable} is not set: cargo xtask clients sets it"))
}

/// The class path of the old ZooKeeper at this place of the list that `cargo xtask clients` installed.
fn class_path(version: usize) -> anyhow::Result<String> {
    let paths = told("CONCLAVE_OLD_ZOOKEEPERS")?;
    let path = paths.split(':').nth(version).context("CONCLAVE_OLD_ZOOKEEPERS names a class path for each version")?;
    Ok(path.to_owned())
}

/// One of the programs in Go.
fn go_client(name: &str) -> anyhow::Result<PathBuf> {
    Ok(PathBuf::from(told("CONCLAVE_GO_CLIENTS")?).join(name))
}
