//! `cargo xtask bench <name>`: the benchmarks. Each builds what it needs in release mode and prints a table; results worth
//! keeping stand in `docs/benchmarks.md`, with their command.

mod placement;
mod storage;
mod summary;

use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;

use clap::Subcommand;

use crate::long;

/// What is measured.
#[derive(Subcommand)]
pub(crate) enum Benchmark {
    /// A few rows of the other benchmarks; writes the first table of `docs/benchmarks.md` and its chart
    Summary(summary::Options),
    /// Group commit beside a bare loop, restart, replay, puts beside a snapshot, a snapshot's way to an empty member;
    /// `--short` for a hundredth of it, `--copy` or `--puts` for that alone
    Storage {
        /// What the benchmark is told
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// The console's pages with a million keys, 100,000 partitions and 100,000 configurations, and the time until it shows a new leader
    Console {
        /// What the benchmark is told
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Kafka brokers under an ensemble beside Kafka's own controllers; a number is how many partitions are created. `fence [PARTITIONS...]`
    /// measures the processor time to fence a dead broker
    Kafka {
        /// What the benchmark is told
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Queries, beats, memory and pushes to ten thousand listeners of Nacos, beside the server `rnacos`
    Nacos {
        /// What the benchmark is told
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Renewals, lists, deltas and memory with 2,000 and 20,000 instances, beside the real Eureka server
    Eureka {
        /// What the benchmark is told
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Failovers of Redis servers beside real Sentinels, locks beside Redis, and the CPU time for 1,000 sets
    Redis {
        /// What the benchmark is told
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Quiet clients of each protocol beside a heavy load of another one; `memory` for a member's memory under large inputs;
    /// names choose rows, `--scale PERCENT` shrinks them
    Neighbours {
        /// What the benchmark is told
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Peaks of memory beside etcd and ZooKeeper, and with `limits.memory_bytes`; `-- --help` lists the rows and options
    Footprint {
        /// What the benchmark is told
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// CPU time of each feature at a usual size and at ten times that; names choose rows, and `-- --help` lists the options
    Growth {
        /// What the benchmark is told
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Memory and CPU time of each member of 30 idle clusters for etcd
    Clusters {
        /// What the benchmark is told
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Placement of replicas beside the allocators of Elasticsearch and Helix (`peers`), and with a million replicas (`scale`)
    Placement {
        /// The tables to measure; both by default
        #[arg(value_parser = ["peers", "scale"])]
        tables: Vec<String>,
    },
    /// The time in which 1,000 shards of the example job spread from one worker to four, with each worker library
    Workers {
        /// What the benchmark is told
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Routes and elections beside a real name server and a real controller of RocketMQ
    Rocketmq,
}

/// Measures.
pub(crate) fn run(root: &Path, benchmark: &Benchmark) -> anyhow::Result<ExitCode> {
    match benchmark {
        Benchmark::Summary(options) => summary::run(root, options),
        Benchmark::Storage { arguments } => storage::run(root, arguments),
        Benchmark::Console { arguments } => long::trial(root, "bench console", arguments),
        Benchmark::Kafka { arguments } => long::trial(root, "bench kafka", arguments),
        Benchmark::Nacos { arguments } => long::trial(root, "bench nacos", arguments),
        Benchmark::Eureka { arguments } => long::trial(root, "bench eureka", arguments),
        Benchmark::Redis { arguments } => long::trial(root, "bench redis", arguments),
        Benchmark::Neighbours { arguments } => long::trial(root, "bench neighbours", arguments),
        Benchmark::Footprint { arguments } => long::trial(root, "bench footprint", arguments),
        Benchmark::Growth { arguments } => long::trial(root, "bench growth", arguments),
        Benchmark::Clusters { arguments } => long::trial(root, "bench clusters", arguments),
        Benchmark::Placement { tables } => placement::run(root, tables),
        Benchmark::Workers { arguments } => long::trial(root, "bench workers", arguments),
        Benchmark::Rocketmq => long::trial(root, "bench rocketmq", &[]),
    }
}
