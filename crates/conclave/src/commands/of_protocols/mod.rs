//! The commands of protocols on the program's command line: `conclave NAME`, and behind `config`, `import`, `import follow` and `export`. What they
//! may ask of the whole configuration is answered here.

mod admin_client;

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::path::Path;

use clap::{ArgMatches, Args as _, Command, FromArgMatches, Subcommand};
use frontend::{CommandAction, FrontEnd, ProtocolCommand};
use settings::translation::{ClientPort, Schema};

use crate::commands::common::cluster::Cluster;
use crate::commands::common::runtime;
use crate::commands::{export, import};
use crate::config::{self, Configuration, Keyed as _, Port};
use crate::protocols::{FRONT_ENDS, components};
use crate::terminal;

/// Where commands of protocols stand on the command line.
pub(crate) trait CommandGroup {
    /// Whether a command stands here.
    fn has(action: &CommandAction) -> bool;

    /// The command with its name in this group, if it stands here.
    fn take(command: ProtocolCommand) -> Option<ProtocolCommand> {
        (Self::has(&command.action) && !command.description.get_name().starts_with(FOLLOW)).then_some(command)
    }
}

/// The start of the name of a live import that the members run themselves. Its command only asks their admin addresses.
const FOLLOW: &str = "import follow ";

/// `conclave NAME`
pub(crate) struct TopLevel;

/// `conclave config NAME`
pub(crate) struct InConfig;

/// `conclave import NAME`
pub(crate) struct InImport;

/// `conclave import check NAME`
pub(crate) struct InCheck;

/// `conclave import follow NAME`
pub(crate) struct InFollow;

/// `conclave export NAME`
pub(crate) struct InExport;

impl CommandGroup for TopLevel {
    fn has(action: &CommandAction) -> bool {
        matches!(action, CommandAction::Run(_) | CommandAction::Admin(_))
    }
}

impl CommandGroup for InConfig {
    fn has(action: &CommandAction) -> bool {
        matches!(action, CommandAction::Translate(_))
    }
}

impl CommandGroup for InImport {
    fn has(action: &CommandAction) -> bool {
        matches!(action, CommandAction::ImportRows(_))
    }
}

impl CommandGroup for InCheck {
    fn has(action: &CommandAction) -> bool {
        matches!(action, CommandAction::Check(_))
    }
}

impl CommandGroup for InFollow {
    fn has(action: &CommandAction) -> bool {
        matches!(action, CommandAction::Follow(_))
    }

    fn take(command: ProtocolCommand) -> Option<ProtocolCommand> {
        let Some(protocol) = command.description.get_name().strip_prefix(FOLLOW) else {
            return Self::has(&command.action).then_some(command);
        };
        let name = FRONT_ENDS.iter().find(|front_end| front_end.name == protocol)?.name;
        Some(ProtocolCommand { description: command.description.name(name), ..command })
    }
}

impl CommandGroup for InExport {
    fn has(action: &CommandAction) -> bool {
        matches!(action, CommandAction::Export(_))
    }
}

/// A command of a protocol with its arguments.
pub(crate) struct OfProtocol<P> {
    name: String,
    action: CommandAction,
    arguments: ArgMatches,
    place: PhantomData<P>,
}

impl<P: CommandGroup> OfProtocol<P> {
    /// The commands that stand here. Help lists them in the order of the protocols.
    fn all() -> impl Iterator<Item = ProtocolCommand> {
        let commands = components().into_iter().flat_map(|one| (one.commands)());
        commands.filter_map(P::take)
    }

    /// Does what was asked for, and prints the answer.
    pub(crate) fn run(self) -> anyhow::Result<()> {
        let answer = match self.action {
            CommandAction::Run(run) => runtime()?.block_on(run(&self.arguments))?,
            CommandAction::Admin(run) => runtime()?.block_on(admin_client::run(&run, &self.arguments))?,
            CommandAction::Translate(translate) => {
                let text = translate(&self.arguments, &WholeConfiguration)?;
                // The output usually goes into a file, where nobody sees a warning.
                let remarks = text.lines().filter_map(|line| line.strip_prefix("# "));
                remarks.filter(|remark| remark.starts_with("warning: ")).for_each(terminal::print_note);
                text
            }
            CommandAction::Check(ask) => import::check::run(&self.name, &ask, &self.arguments)?,
            CommandAction::ImportRows(read) => import::convert::run(&read, &self.arguments)?,
            CommandAction::Follow(follow) => import::follow::run(&self.name, &follow, &self.arguments)?,
            CommandAction::Export(write) => export::run(&self.name, &write, &self.arguments)?,
        };
        terminal::print(&answer);
        Ok(())
    }
}

impl<P: CommandGroup> Subcommand for OfProtocol<P> {
    fn augment_subcommands(command: Command) -> Command {
        command.subcommands(Self::all().map(described))
    }

    fn augment_subcommands_for_update(command: Command) -> Command {
        Self::augment_subcommands(command)
    }

    fn has_subcommand(name: &str) -> bool {
        Self::all().any(|command| command.description.get_name() == name)
    }
}

impl<P: CommandGroup> FromArgMatches for OfProtocol<P> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let missing = || clap::Error::new(clap::error::ErrorKind::MissingSubcommand);
        let (name, arguments) = matches.subcommand().ok_or_else(missing)?;
        let command = Self::all().find(|command| command.description.get_name() == name).ok_or_else(missing)?;
        let name = name.to_owned();
        let arguments = arguments.clone();
        Ok(OfProtocol { name, action: command.action, arguments, place: PhantomData })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Name, help and arguments of a command, with those that the program adds.
fn described(command: ProtocolCommand) -> Command {
    match command.action {
        CommandAction::Run(_) | CommandAction::Translate(_) => command.description,
        CommandAction::Admin(_) => Cluster::augment_args(command.description),
        CommandAction::ImportRows(_) => import::convert::with_output(command.description),
        CommandAction::Check(_) => import::check::NewFile::augment_args(command.description),
        CommandAction::Follow(_) => import::follow::Members::augment_args(command.description),
        CommandAction::Export(_) => export::ExportFiles::augment_args(command.description),
    }
}

/// Every key of the program and of all protocols.
struct WholeConfiguration;

impl Schema for WholeConfiguration {
    fn client_ports(&self) -> Vec<ClientPort> {
        let port = |front_end: &&FrontEnd| ClientPort {
            name: front_end.name,
            title: front_end.title,
            port: Port::of(front_end).standard(),
        };
        FRONT_ENDS.iter().map(port).collect()
    }

    fn clamped(&self, key: &str, text: &str) -> Result<(String, bool), String> {
        config::clamped(key, text)
    }

    fn default_value(&self, key: &str) -> String {
        Configuration::default().show(key)
    }

    fn lines(&self, values: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let mut written = config::written(values);
        written.sections.insert(String::new(), written.top);
        written.sections
    }

    fn check(&self, text: &str) -> Result<(), String> {
        config::parse(Path::new("translation"), text).map(drop).map_err(|refused| refused.to_string())
    }

    fn has_peer_bypass(&self, text: &str) -> bool {
        config::parse(Path::new("translation"), text)
            .is_ok_and(|loaded| loaded.configuration.peer_bypass(None).is_some())
    }
}
