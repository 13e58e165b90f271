//! Every script of the project, in Rust: `cargo xtask test` runs the tests, and `cargo xtask tidy` checks the repository.
//!
//! It knows the repository's layout and the commands of its tools; it links no crate of the product.

mod bench;
mod cargo;
mod editor;
mod example;
mod fingerprint;
mod git;
mod guard;
mod links;
mod lint;
mod long;
mod machine;
mod manual;
mod mutants;
mod old_server;
mod operations;
mod package;
mod pinned;
mod portable;
mod robustness;
mod sanitize;
mod screen;
mod seed;
mod test;
mod tidy;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};

/// The project's scripts.
#[derive(Parser)]
#[command(name = "cargo xtask", disable_help_subcommand = true)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// The guard that started this process, see `guard`
    #[arg(long, global = true, hide = true)]
    guarded_by: Option<i32>,
}

#[derive(Subcommand)]
enum Command {
    /// Run the quick tests, which need only Rust and a C compiler; options choose further suites
    Test(test::Options),
    /// Build the packages for this machine, and test their program, if all full forms have passed; a second run continues the first. Needs root
    Release,
    /// Run the full forms of the suites that have waited longest, and record their results
    LongRuns(test::rotation::Options),
    /// Check the repository: dependencies between crates, file heads and sizes, words, libraries
    Tidy,
    /// Measure the downtime for writes when the leader is killed, hangs or shuts down
    Failover,
    /// Compare speed and memory with a real etcd and a real ZooKeeper (see `-- --help`)
    Compare {
        /// Compare with the release build of this commit instead
        #[arg(long)]
        commit: Option<String>,
        /// Arguments of the comparison
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Run one benchmark; prints the baseline and the ratio
    Bench {
        #[command(subcommand)]
        benchmark: bench::Benchmark,
    },
    /// Put known bugs into the consensus core, one at a time, and print which checks find them
    Mutants(mutants::Wishes),
    /// Model-check the consensus core in small worlds; `--deep` enlarges them (see `-- --help`)
    Model {
        /// Arguments of the model check
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Send random requests to a real server and to Conclave, and compare the responses: `oracle zookeeper -- --help`
    Oracle {
        /// The protocol
        #[arg(value_parser = ["etcd", "zookeeper", "kafka", "eureka"])]
        protocol: String,
        /// Arguments of the oracle
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Send recorded requests to a member, and compare its responses with the recorded ones: `replay nacos`.
    /// Run recorded stories of faults on real Redis servers: `replay sentinel`
    Replay {
        /// The protocol
        #[arg(value_parser = ["nacos", "sentinel"])]
        protocol: String,
        /// Folder with the recordings; by default `tests/recorded` of the protocol's crate
        folder: Option<PathBuf>,
    },
    /// Run a load test while servers are killed: `storm etcd`, `storm zookeeper`, and an hour of kills and pauses: `storm kafka`
    Storm {
        /// The protocol
        #[arg(value_parser = ["etcd", "zookeeper", "kafka"])]
        protocol: String,
        /// Arguments of the load test
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Test real clients in several versions, installed below `target/`; `clients curator` runs one test
    Clients {
        /// Names of tests; by default, all tests run
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Write pictures of the console's pages to `target/screenshots`, and check the pages with axe-core
    Screenshots {
        /// States and pages, such as `healthy overview why`; by default all (see `-- --help`)
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Test the HTTP/2 of the etcd port with h2spec, which is installed below `target/`
    H2spec,
    /// Run ShellCheck, actionlint, `go vet`, ESLint, `tsc --checkJs`, Ruff and mypy on the scripts in other languages
    Lint,
    /// Build the manual as a searchable site, in `target/manual`
    Manual,
    /// Build the console's bundle of CodeMirror again from its pinned packages; needs npm
    Editor,
    /// Add the example protocol to a copy of this tree by two lines, and use it
    Example,
    /// Build what users install, below `target/package`
    #[command(subcommand)]
    Package(package::Package),
    /// Replace the members of a running cluster one by one: from the previous release to this tree, and back
    Upgrade {
        /// The older version
        #[arg(default_value = old_server::PREVIOUS)]
        commit: String,
        /// Arguments of the upgrade
        #[arg(last = true)]
        arguments: Vec<OsString>,
    },
    /// Test a real kube-apiserver with its controllers (conda-forge, 250 MB) on three members while leaders are killed; as root, then run `chart`
    Kubernetes {
        /// Leave out the run of the chart
        #[arg(long)]
        without_chart: bool,
        /// Take the newest release in place of the oldest, without the chart. The first run builds it from its Go modules
        #[arg(long, conflicts_with = "lists")]
        newest: bool,
        /// Run only the last step: this number of lists under 32 writers, of which none may hold an object newer than itself
        #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
        lists: Option<u64>,
    },
    /// Install the Helm chart on three real kubelets, then scale, upgrade, drain, and lose nodes and volumes under writes; needs root
    Chart {
        /// The phases to run; by default all (see `-- --help`)
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Test a real ClickHouse (PyPI, 180 MB) with three members as its Keeper while leaders are killed
    Clickhouse,
    /// Run real systems such as HDFS, Vault and Celery on three members while leaders are killed (see `--help`)
    #[command(disable_help_flag = true)]
    Systems {
        /// Names of systems, and options of the runner
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Install packages for `systems`, and print their folder
    #[command(hide = true)]
    Install { registry: pinned::on_demand::Registry, pins: Vec<String> },
    /// Inject the same faults into Conclave and the originals, in network namespaces; needs root (see `-- --help`)
    Faults {
        /// Test the server of this commit instead
        #[arg(long)]
        commit: Option<String>,
        /// Protocols, scenarios and options of the lab
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Let etcd's robustness suite judge three members under faults, in network namespaces; needs root
    Robustness(robustness::Options),
    /// Perform an operator's year on the Debian package under systemd, and count its cost; needs root (see `-- --help`)
    Operations {
        /// Test the server, the units and the alerts of this commit instead
        #[arg(long)]
        commit: Option<String>,
        /// Operations, and options of the run
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Run all protocols on one cluster for an hour, under random faults; needs root (see `-- --help`)
    Soak {
        /// Options of the soak, or a crate of `crates/core` for its own soak test: `soak state -- <first seed> <minutes>`
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Type-check the server for macOS, with rustup's target or else conda-forge's compiler
    Portable,
    /// Run the tests of the module with unsafe code under AddressSanitizer
    Sanitize,
    /// Run all cases of damage and recovery in the simulator
    Recovery {
        /// Only this family of cases, and perhaps the number of one case
        #[arg(num_args = 0..=2, value_name = "FAMILY [CASE]")]
        choice: Vec<OsString>,
    },
    /// Search stories of Redis faults for one that costs more than under Sentinel
    Stories {
        /// Try all stories of up to this number of events
        #[arg(long, default_value_t = 4)]
        length: u32,
        /// The number of random longer stories of each of the two kinds
        #[arg(long, default_value_t = 50_000)]
        random: u32,
    },
    /// Run the simulator in release mode (see `-- --help`)
    Sim {
        /// Arguments of the simulator
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let outcome = match arguments.command {
        Command::Tidy => tidy::run(&root(), scripts()),
        Command::Bench { benchmark } => bench::run(&root(), &benchmark),
        Command::Failover => long::trial(&root(), "failover", &[]),
        Command::Compare { commit, arguments } => long::compare(&root(), commit.as_deref(), &arguments),
        Command::Oracle { protocol, arguments } => {
            long::trial(&root(), &format!("oracle {protocol}"), &seed::added("--seed", &arguments))
        }
        Command::Replay { protocol, folder } => long::replay(&root(), &protocol, folder),
        Command::Storm { protocol, arguments } if protocol == "kafka" => {
            long::trial(&root(), "storm kafka", &seed::added("--seed", &arguments))
        }
        Command::Storm { protocol, arguments } => long::trial(&root(), &format!("storm {protocol}"), &arguments),
        Command::Clients { arguments } => long::clients(&root(), &arguments),
        Command::Screenshots { arguments } => long::trial(&root(), "screenshots", &arguments),
        Command::H2spec => long::trial(&root(), "h2spec", &[]),
        Command::Lint => lint::run(&root()),
        Command::Manual => manual::run(&root()),
        Command::Editor => editor::run(&root()),
        Command::Example => example::run(&root()),
        Command::Package(package) => package::run(&root(), &package),
        Command::Upgrade { commit, arguments } => long::upgrade(&root(), &commit, &arguments),
        Command::Kubernetes { lists: Some(count), .. } => {
            long::trial(&root(), "kubernetes", &["--lists".into(), count.to_string().into()])
        }
        Command::Kubernetes { newest: true, .. } => long::newest_kubernetes(&root()),
        Command::Kubernetes { without_chart, .. } => long::kubernetes(&root(), without_chart),
        Command::Chart { arguments } => long::trial(&root(), "chart", &arguments),
        Command::Clickhouse => long::clickhouse(&root()),
        Command::Systems { arguments } => long::systems(&root(), &arguments),
        Command::Install { registry, pins } => pinned::on_demand::install(&root(), registry, &pins).map(|folder| {
            screen::say(&folder.to_string_lossy());
            ExitCode::SUCCESS
        }),
        Command::Faults { commit, arguments } => long::faults(&root(), commit.as_deref(), &arguments),
        Command::Robustness(options) => robustness::run(&root(), &options),
        Command::Operations { commit, arguments } => operations::run(&root(), commit.as_deref(), &arguments),
        Command::Soak { arguments } => long::soak(&root(), &arguments),
        Command::Portable => portable::run(&root()),
        Command::Stories { length, random } => long::stories(&root(), length, random),
        Command::Sanitize => sanitize::run(&root()),
        Command::Sim { arguments } => long::simulation(&root(), "conclave-sim", &seed::added("--from", &arguments)),
        Command::Recovery { choice } => {
            long::simulation(&root(), "conclave-sim", &[vec!["--recovery".into()], choice].concat())
        }
        Command::Model { arguments } => long::simulation(&root(), "conclave-model", &arguments),
        Command::Mutants(wishes) => guard::run(arguments.guarded_by, || mutants::run(root(), wishes)),
        Command::Release => guard::run(arguments.guarded_by, || test::gate::run(root())),
        Command::LongRuns(options) => guard::run(arguments.guarded_by, || test::rotation::run(root(), options)),
        Command::Test(options) => guard::run(arguments.guarded_by, || test::run(root(), options)),
    };
    outcome.unwrap_or_else(|error| {
        screen::complain(&format!("error: {error:#}"));
        ExitCode::FAILURE
    })
}

/// The names of all commands, and each benchmark as `bench NAME`.
fn scripts() -> BTreeSet<String> {
    let xtask = Arguments::command();
    let benchmarks = xtask.find_subcommand("bench").into_iter().flat_map(clap::Command::get_subcommands);
    let benchmarks = benchmarks.map(|benchmark| format!("bench {}", benchmark.get_name()));
    let shown = xtask.get_subcommands().filter(|command| !command.is_hide_set());
    shown.map(|command| command.get_name().to_owned()).chain(benchmarks).collect()
}

/// The repository's root.
fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.parent().expect("xtask lies in the repository's root").to_owned()
}
