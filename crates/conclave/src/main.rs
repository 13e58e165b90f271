//! The conclave binary: command line, configuration, listeners, wiring, development ensemble.
//!
//! | module | what it does |
//! |---|---|
//! | [`config`] | the table of keys, and reading a configuration file by it |
//! | [`config_variable`] | the defaults of `--config` |
//! | [`container`] | the image's command and health check, and the variables of `dev` |
//! | [`serve`] | one member: binds its ports, starts the member and the protocols, stops them in order |
//! | [`supervisor`], [`scopes`] | the threads and limits of each protocol and service, and its restart after a failure |
//! | [`panics`] | which panics abort the process |
//! | [`status`] | members, protocols and open problems on one screen |
//! | [`console_link`] | the link that opens the web console |
//! | [`data`] | the data of all protocols: reads, sizes, changes and the restore of a prefix |
//! | [`dev`] | a whole ensemble on this machine, as processes of this same binary |
//! | [`member`] | who belongs to the ensemble, and changes of it |
//! | [`preflight`] | what would keep a member from starting or running well |
//! | [`health`] | the probes of the member on this machine |
//! | [`upgrade`] | the versions of the members, and the end of a rolling upgrade |
//! | [`commands`], [`admin_command`] | the commands that protocols and services add |
//! | [`snapshot`], [`restore`] | backups, at one moment and of every moment |
//! | [`backup_place`] | the folder or bucket of a continuous backup, and its encryption |
//! | [`migration`] | data of other systems as a backup, and back |
//! | [`import_check`] | the dry run of a move |
//! | [`file_owner`] | restored files belong to the user of the member |
//! | [`live_import`], [`deferred_start`] | data of other systems while they still run; and the ports that open after that |
//! | [`kubernetes`] | the commands of the Helm chart's Jobs |
//! | [`completions`] | the scripts by which shells complete the command line |
//! | [`cluster`] | finding the members |
//! | [`why`] | the causes of a leader change, and of a protocol's decisions |
//! | [`parent_death`] | ties a process's life to its parent's |
//! | [`systemd`] | tells systemd when the member has started |
//! | [`open_files`] | how many files and sockets may be open |
//! | [`terminal`] | standard output and errors |
//!
//! It wires crates together and decides nothing about consensus, storage or protocols.

mod admin_command;
mod backup_place;
mod cluster;
mod commands;
mod completions;
mod config;
mod config_variable;
mod console_link;
mod container;
mod data;
mod deferred_start;
mod dev;
mod file_owner;
mod health;
mod import_check;
mod inspect;
mod kubernetes;
mod live_import;
mod logging;
mod member;
mod migration;
#[cfg(test)]
mod numbers;
mod open_files;
mod panics;
mod parent_death;
mod preflight;
mod protocols;
mod restore;
mod scopes;
mod serve;
mod snapshot;
mod status;
mod supervisor;
mod systemd;
mod take_over;
mod terminal;
mod upgrade;
mod why;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

/// Rows are made by one thread and let go by others, which costs the system's own allocator a lock each time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Coordination server: one cluster in place of etcd, ZooKeeper, the controllers of Kafka, the name servers and controllers of
/// RocketMQ, Nacos, Eureka, Redis Sentinel, and a Redis for locks.
#[derive(Parser)]
#[command(name = "conclave", version)]
#[command(
    after_help = "The default of --config in all commands is the environment variable CONCLAVE_CONFIG, or /etc/conclave/conclave.toml."
)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run a test cluster on this machine
    Dev(dev::Arguments),
    /// Run one member
    Serve(serve::Arguments),
    /// Check the machine and the network before a member starts
    Preflight(preflight::Arguments),
    /// Show the open problems, the members, and a summary of each protocol
    Status(status::Arguments),
    /// List, read, write, size and restore the data of any protocol
    Data(data::Arguments),
    /// Print a link that opens the web console as an operator
    Console(console_link::Arguments),
    /// Check that the member on this machine is ready
    Health(health::Arguments),
    /// Show why the leader changed, or why a lease, session or broker was lost
    Why(why::Arguments),
    /// List and change the members of the cluster, or its leader
    Member(member::Arguments),
    /// Show the versions of the members, and finish a rolling upgrade
    Upgrade(upgrade::Arguments),
    #[command(flatten)]
    OfProtocol(commands::OfProtocol<commands::TopLevel>),
    /// Print or check a member's log
    Log(inspect::Arguments),
    /// Save, check or restore a backup
    Snapshot(snapshot::Arguments),
    /// Restore a continuous backup, to any revision or time
    Restore(restore::Arguments),
    /// Convert data of another system to a backup, or copy them while it runs
    #[command(subcommand)]
    Import(ImportCommand),
    /// Convert a backup to data of another system
    #[command(subcommand)]
    Export(commands::OfProtocol<commands::InExport>),
    /// List configuration keys, and write, check or convert configuration files
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Run the steps of the Helm chart's Jobs
    #[command(subcommand, hide = true)]
    Kubernetes(kubernetes::Task),
    /// Print the script by which a shell completes commands and options
    Completions(completions::Arguments),
}

#[derive(Subcommand)]
enum ImportCommand {
    #[command(flatten)]
    OfProtocol(commands::OfProtocol<commands::InImport>),
    /// Dry run of a move: ask the running old servers, and print each limit of the new file that their clients would meet
    #[command(subcommand)]
    Check(commands::OfProtocol<commands::InCheck>),
    /// Copy data from a running system to this cluster, and follow its changes until the switch
    #[command(subcommand)]
    Follow(commands::OfProtocol<commands::InFollow>),
    /// Serve the clients of a protocol whose data were copied
    Open(live_import::OpenArguments),
}

#[derive(Subcommand)]
enum ConfigCommand {
    /// List every key with its range, default and meaning
    Keys {
        /// Print Markdown, as in docs/configuration.md
        #[arg(long)]
        markdown: bool,
    },
    /// Write the files, certificates and passwords of a secure cluster. Run it again to add members and protocols, or to renew certificates
    Init(config::init::Arguments),
    /// Install new certificates or a protocol on a member's machine, and keep the edits there. The scripts of `config init` run it
    Install(config::install::Arguments),
    #[command(flatten)]
    OfProtocol(commands::OfProtocol<commands::InConfig>),
    /// Check a configuration file
    Check {
        /// The configuration file
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// Name of the member; overrides the key `member`
        #[arg(long, value_name = "NAME")]
        member: Option<String>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

/// The exit code of a member that was removed from its ensemble: to start it again is of no use.
const REMOVED: u8 = 4;

fn main() -> ExitCode {
    panics::abort_on_panic();
    // Before the command line is parsed: that would take a large page of 2 MiB, which the member keeps.
    // A restore must fit into the member's memory too.
    node::use_small_pages();
    match container::expand(std::env::args_os().collect()).and_then(|words| run(arguments(words).command)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            terminal::print_error(&format!("{error:#}"));
            if let Some(failed) = error.downcast_ref::<frontend::CommandError>() {
                ExitCode::from(failed.exit_code())
            } else if matches!(error.downcast_ref(), Some(node::Fatal::Removed(_))) {
                ExitCode::from(REMOVED)
            } else {
                ExitCode::FAILURE
            }
        }
    }
}

/// Parses the command line, or ends the process with the usage.
fn arguments(words: Vec<std::ffi::OsString>) -> Arguments {
    let mut command = config_variable::as_default(Arguments::command());
    let mut matches = command.try_get_matches_from_mut(words).unwrap_or_else(|error| error.exit());
    let arguments = Arguments::from_arg_matches_mut(&mut matches);
    arguments.unwrap_or_else(|error| error.format(&mut command).exit())
}

fn run(command: Command) -> anyhow::Result<()> {
    match command {
        Command::Dev(arguments) => {
            arguments.parent_death.bind_to_parent()?;
            runtime()?.block_on(dev::run(arguments))
        }
        Command::Serve(arguments) => {
            arguments.parent_death.bind_to_parent()?;
            let loaded = arguments.load()?;
            if loaded.configuration.adaptive_limits().is_memory_tight() {
                node::forbid_large_pages();
            }

            let runtime = runtime_within(&loaded.configuration.clients)?;
            let result = runtime.block_on(serve::run(arguments, loaded));
            // What still runs hangs on a disk, and was waited for: it must not keep the process from ending.
            runtime.shutdown_background();
            result
        }
        Command::Preflight(arguments) => {
            let runtime = runtime()?;
            let result = runtime.block_on(preflight::run(arguments));
            // A check that hangs was given up.
            runtime.shutdown_background();
            result
        }
        Command::Status(arguments) => runtime()?.block_on(status::run(arguments)),
        Command::Data(arguments) => data::run(&arguments),
        Command::Console(arguments) => runtime()?.block_on(console_link::run(arguments)),
        Command::Health(arguments) => runtime()?.block_on(health::run(arguments)),
        Command::Member(arguments) => runtime()?.block_on(member::run(arguments)),
        Command::Upgrade(arguments) => runtime()?.block_on(upgrade::run(arguments)),
        Command::OfProtocol(command) => command.run(),
        Command::Kubernetes(task) => kubernetes::run(task),
        Command::Completions(arguments) => {
            terminal::print(&arguments.script(Arguments::command()));
            Ok(())
        }
        Command::Log(arguments) => inspect::run(arguments),
        Command::Snapshot(arguments) => runtime()?.block_on(snapshot::run(arguments)),
        Command::Restore(arguments) => restore::run(&arguments),
        Command::Import(ImportCommand::OfProtocol(command)) => command.run(),
        Command::Import(ImportCommand::Check(command)) => command.run(),
        Command::Import(ImportCommand::Follow(command)) => command.run(),
        Command::Import(ImportCommand::Open(arguments)) => runtime()?.block_on(live_import::open(&arguments)),
        Command::Export(command) => command.run(),
        Command::Why(arguments) => runtime()?.block_on(why::run(arguments)),
        Command::Config(ConfigCommand::Keys { markdown }) => {
            terminal::print(&if markdown { config::page() } else { config::listing() });
            Ok(())
        }
        Command::Config(ConfigCommand::Init(arguments)) => config::init::run(&arguments),
        Command::Config(ConfigCommand::Install(arguments)) => runtime()?.block_on(config::install::run(arguments)),
        Command::Config(ConfigCommand::OfProtocol(command)) => command.run(),
        Command::Config(ConfigCommand::Check { config, member, json }) => check(&config, member.as_deref(), json),
    }
}

/// The runtime for sockets and timers, except those of served protocols. The future given to `block_on` stays on the main thread, which [`dev`] relies on.
fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    runtime_within(&scopes::ClientLimits::default())
}

fn runtime_within(limits: &scopes::ClientLimits) -> anyhow::Result<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder
        .worker_threads(limits.workers())
        .max_blocking_threads(frontend::isolation::scoped_runtime::BLOCKING_THREADS);
    builder.enable_all().build().context("cannot start the network threads")
}

fn check(path: &std::path::Path, member: Option<&str>, json: bool) -> anyhow::Result<()> {
    let loaded = config::load_to_serve(path, member)?;
    let configuration = loaded.configuration;
    let files = config::unreadable_files(&configuration);
    let certificates = runtime()?.block_on(config::unusable_certificates(&configuration));
    let warnings = loaded.warnings.iter().chain(files.iter().map(|(_, problem)| problem)).chain(&certificates);
    let problems = config::invalid_files(&configuration, &files);
    if json {
        let report = serde_json::json!({
            "member": configuration.member,
            "ensemble": configuration.ensemble,
            "problems": problems,
            "warnings": warnings.collect::<Vec<_>>(),
            "ports": configuration.port_access(None),
            "sizing": configuration.sizing(),
        });
        terminal::print_line(&report.to_string());
    } else {
        warnings.for_each(|warning| terminal::print_line(&format!("warning: {warning}")));
    }
    anyhow::ensure!(problems.is_empty(), "{}", problems.join("\n"));
    if json {
        return Ok(());
    }

    terminal::print(&config::access_table(&configuration.port_access(None), terminal::Style::for_output()));
    terminal::print_line(&configuration.sizing());
    terminal::print_line(&format!(
        "{}: OK (member {} of cluster {}, {} members)",
        path.display(),
        configuration.member,
        configuration.ensemble,
        configuration.members.len()
    ));
    Ok(())
}
