//! The command line, and the dispatch to the commands.
//!
//! Each command has a file or folder of its name: `conclave snapshot save` is in `snapshot/save.rs`. Three modules are no command:
//!
//! | module | job |
//! |---|---|
//! | [`common`] | code that several commands share, such as the discovery of the members |
//! | [`of_protocols`] | the commands that protocols and services add |
//! | [`container`] | the image's command and health check, and the variables of `dev` |

mod common;
mod completions;
mod config;
mod console;
mod container;
mod data;
mod dev;
mod export;
mod health;
mod import;
mod kubernetes;
mod log;
mod member;
mod of_protocols;
mod preflight;
mod restore;
mod serve;
mod snapshot;
mod status;
mod upgrade;
mod why;

use std::ffi::OsString;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use self::common::{config_variable, runtime};
use self::of_protocols::{InCheck, InConfig, InExport, InFollow, InImport, OfProtocol, TopLevel};
use crate::terminal;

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
    Console(console::Arguments),
    /// Check that the member on this machine is ready
    Health(health::Arguments),
    /// Show why the leader changed, or why a lease, session or broker was lost
    Why(why::Arguments),
    /// List and change the members of the cluster, or its leader
    Member(member::Arguments),
    /// Show the versions of the members, and finish a rolling upgrade
    Upgrade(upgrade::Arguments),
    #[command(flatten)]
    OfProtocol(OfProtocol<TopLevel>),
    /// Print or check a member's log
    Log(log::Arguments),
    /// Save, check or restore a backup
    Snapshot(snapshot::Arguments),
    /// Restore a continuous backup, to any revision or time
    Restore(restore::Arguments),
    /// Convert data of another system to a backup, or copy them while it runs
    #[command(subcommand)]
    Import(ImportCommand),
    /// Convert a backup to data of another system
    #[command(subcommand)]
    Export(OfProtocol<InExport>),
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
    OfProtocol(OfProtocol<InImport>),
    /// Dry run of a move: ask the running old servers, and print each limit of the new file that their clients would meet
    #[command(subcommand)]
    Check(OfProtocol<InCheck>),
    /// Copy data from a running system to this cluster, and follow its changes until the switch
    #[command(subcommand)]
    Follow(OfProtocol<InFollow>),
    /// Serve the clients of a protocol whose data were copied
    Open(import::open::Arguments),
}

#[derive(Subcommand)]
enum ConfigCommand {
    /// List every key with its range, default and meaning
    Keys(config::keys::Arguments),
    /// Write the files, certificates and passwords of a secure cluster. Run it again to add members and protocols, or to renew certificates
    Init(config::init::Arguments),
    /// Install new certificates or a protocol on a member's machine, and keep the edits there. The scripts of `config init` run it
    Install(config::install::Arguments),
    #[command(flatten)]
    OfProtocol(OfProtocol<InConfig>),
    /// Check a configuration file
    Check(config::check::Arguments),
}

/// Runs the command of this command line.
pub(crate) fn run(words: Vec<OsString>) -> anyhow::Result<()> {
    dispatch(parse(container::expand(words)?).command)
}

/// Runs a command for another one. An error in the words does not end the process.
fn run_nested(words: &[&str]) -> anyhow::Result<()> {
    dispatch(Arguments::try_parse_from(["conclave"].iter().chain(words))?.command)
}

/// Parses the command line, or ends the process with the usage.
fn parse(words: Vec<OsString>) -> Arguments {
    let mut command = config_variable::as_default(Arguments::command());
    let mut matches = command.try_get_matches_from_mut(words).unwrap_or_else(|error| error.exit());
    let arguments = Arguments::from_arg_matches_mut(&mut matches);
    arguments.unwrap_or_else(|error| error.format(&mut command).exit())
}

fn dispatch(command: Command) -> anyhow::Result<()> {
    match command {
        Command::Dev(arguments) => {
            arguments.parent_death.bind_to_parent()?;
            runtime()?.block_on(dev::run(arguments))
        }
        Command::Serve(arguments) => serve::run(&arguments),
        Command::Preflight(arguments) => {
            let runtime = runtime()?;
            let result = runtime.block_on(preflight::run(arguments));
            // A check that hangs was given up.
            runtime.shutdown_background();
            result
        }
        Command::Status(arguments) => runtime()?.block_on(status::run(arguments)),
        Command::Data(arguments) => data::run(&arguments),
        Command::Console(arguments) => runtime()?.block_on(console::run(arguments)),
        Command::Health(arguments) => runtime()?.block_on(health::run(arguments)),
        Command::Member(arguments) => runtime()?.block_on(member::run(arguments)),
        Command::Upgrade(arguments) => runtime()?.block_on(upgrade::run(arguments)),
        Command::OfProtocol(command) => command.run(),
        Command::Kubernetes(task) => kubernetes::run(task, run_nested),
        Command::Completions(arguments) => {
            terminal::print(&arguments.script(Arguments::command()));
            Ok(())
        }
        Command::Log(arguments) => log::run(&arguments),
        Command::Snapshot(arguments) => runtime()?.block_on(snapshot::run(arguments)),
        Command::Restore(arguments) => restore::run(&arguments),
        Command::Import(ImportCommand::OfProtocol(command)) => command.run(),
        Command::Import(ImportCommand::Check(command)) => command.run(),
        Command::Import(ImportCommand::Follow(command)) => command.run(),
        Command::Import(ImportCommand::Open(arguments)) => runtime()?.block_on(import::open::run(&arguments)),
        Command::Export(command) => command.run(),
        Command::Why(arguments) => runtime()?.block_on(why::run(arguments)),
        Command::Config(ConfigCommand::Keys(arguments)) => {
            config::keys::run(&arguments);
            Ok(())
        }
        Command::Config(ConfigCommand::Init(arguments)) => config::init::run(&arguments),
        Command::Config(ConfigCommand::Install(arguments)) => runtime()?.block_on(config::install::run(arguments)),
        Command::Config(ConfigCommand::OfProtocol(command)) => command.run(),
        Command::Config(ConfigCommand::Check(arguments)) => config::check::run(&arguments),
    }
}

#[cfg(test)]
mod tests {
    use clap::error::ErrorKind;

    use super::*;
    use crate::protocols::FRONT_ENDS;

    fn help(words: &[&str]) -> String {
        let shown = Arguments::try_parse_from(["conclave"].iter().chain(words)).err().expect("help ends the command");
        assert_eq!(shown.kind(), ErrorKind::DisplayHelp, "{shown}");
        shown.to_string()
    }

    #[test]
    fn the_command_help_shows_what_the_flag_shows() {
        assert_eq!(help(&["help"]), help(&["--help"]));
        assert_eq!(help(&["help", "import", "follow"]), help(&["import", "follow", "--help"]));
    }

    #[test]
    fn imports_and_exports_are_listed_in_the_order_of_the_protocols() {
        for command in ["import", "export"] {
            let text = help(&["help", command]);
            let lines = FRONT_ENDS.iter().filter_map(|front_end| text.find(&format!("\n  {} ", front_end.name)));
            let lines: Vec<usize> = lines.collect();
            assert!(lines.len() > 1 && lines.is_sorted(), "{text}");
        }
    }
}
