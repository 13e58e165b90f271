//! Benchmarks, oracles, storms and other long runs (development only). `cargo xtask` installs their peers and starts them.
//!
//! The words of a subcommand are the path of its module: `bench eureka` is [`bench::eureka`].

mod bench;
mod chart;
mod clickhouse;
mod clients;
mod command_line;
mod compare;
mod failover;
mod faults;
mod h2spec;
mod kubernetes;
mod oracle;
mod replay;
mod screenshots;
mod storm;
mod train;
mod upgrade;
mod wait;

use std::process::{ExitCode, Termination as _};

/// The words of a subcommand, and its entry point.
type Subcommand = (&'static str, fn() -> ExitCode);

const SUBCOMMANDS: &[Subcommand] = &[
    ("bench clusters", || bench::clusters::main().report()),
    ("bench console", || bench::console::main().report()),
    ("bench eureka", || bench::eureka::main().report()),
    ("bench footprint", || bench::footprint::main().report()),
    ("bench growth", || bench::growth::main().report()),
    ("bench kafka", || bench::kafka::main().report()),
    ("bench nacos", || bench::nacos::main().report()),
    ("bench neighbours", || bench::neighbours::main().report()),
    ("bench redis", || bench::redis::main().report()),
    ("bench rocketmq", || bench::rocketmq::main().report()),
    ("bench storage", || bench::storage::main().report()),
    ("bench workers", || bench::workers::main().report()),
    ("chart", || chart::main().report()),
    ("clickhouse", || clickhouse::main().report()),
    ("clients", || clients::main().report()),
    // Only `compare` starts it. The first match wins, so it stands before that.
    ("compare floor", || compare::floor::member::main().report()),
    ("compare", || compare::main().report()),
    ("failover", || failover::main().report()),
    ("faults restarts", || faults::restarts::main().report()),
    ("faults", || faults::main().report()),
    ("h2spec", || h2spec::main().report()),
    ("kubernetes", || kubernetes::main().report()),
    // Only `operations` starts it.
    ("operations sidecar", || faults::operations::sidecar::main().report()),
    ("operations", || faults::operations::main().report()),
    ("oracle etcd", || oracle::etcd::main().report()),
    ("oracle eureka", || oracle::eureka::main().report()),
    #[cfg(feature = "kafka-oracle")]
    ("oracle kafka", || oracle::kafka::main().report()),
    ("oracle zookeeper", || oracle::zookeeper::main().report()),
    ("replay nacos", || replay::nacos::main().report()),
    ("replay sentinel", || replay::sentinel::main().report()),
    ("screenshots", || screenshots::main().report()),
    ("soak", || faults::soak::main().report()),
    ("storm etcd", || storm::etcd::main().report()),
    ("storm kafka", || storm::kafka::main().report()),
    ("storm zookeeper", || storm::zookeeper::main().report()),
    ("train", || train::main().report()),
    ("upgrade", || upgrade::main().report()),
];

fn main() -> anyhow::Result<ExitCode> {
    let Some((_, run)) = subcommand() else {
        let given: Vec<String> = arguments().take(2).collect();
        let known: Vec<&str> = SUBCOMMANDS.iter().map(|(name, _)| *name).collect();
        anyhow::bail!("unknown subcommand {:?}. Use one of: {}", given.join(" "), known.join(", "));
    };
    Ok(run())
}

/// The subcommand with which the command line starts.
fn subcommand() -> Option<Subcommand> {
    SUBCOMMANDS.iter().copied().find(|(name, _)| {
        let mut given = std::env::args().skip(1);
        name.split(' ').all(|word| given.next().as_deref() == Some(word))
    })
}

/// The arguments after the subcommand.
fn arguments() -> impl Iterator<Item = String> {
    std::env::args().skip(1 + subcommand().map_or(0, |(name, _)| name.split(' ').count()))
}
