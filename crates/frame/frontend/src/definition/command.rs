//! Commands that a protocol adds to the program's command line.

use std::path::Path;
use std::sync::Arc;

use clap::{ArgMatches, Parser};
use external_sort::Scratch;
use node::Protocol;
use settings::Section;
use settings::translation::Schema;
use state::State;

use crate::migration::live::Target;
use crate::migration::survey::Survey;
use crate::{BoxFuture, Import, ImportError, ImportedRows};

/// The text for standard output, or why there is none.
pub type CommandResult = Result<String, CommandError>;

/// A command failed. Each text says what failed, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// The configuration of another system cannot be translated.
    #[error("{0}")]
    Configuration(String),
    /// Files or rows cannot be read, converted or written. The text names file and position.
    #[error("{0}")]
    Data(String),
    /// A running system cannot be reached, or refuses.
    #[error("{0}")]
    Remote(String),
    /// The data cannot become rows.
    #[error(transparent)]
    Import(#[from] ImportError),
    /// A failure that scripts tell by its exit code.
    #[error("{message}")]
    Exit {
        /// The text.
        message: String,
        /// The exit code of the process.
        exit_code: u8,
    },
}

impl CommandError {
    /// The exit code of the process.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        if let CommandError::Exit { exit_code, .. } = self { *exit_code } else { 1 }
    }
}

/// A command of a protocol.
pub struct ProtocolCommand {
    /// Its name, help and arguments.
    pub description: clap::Command,
    /// Where it stands, and what runs it.
    pub action: CommandAction,
}

/// Where a command stands, and what runs it with the arguments that its description took.
pub enum CommandAction {
    /// `conclave NAME`
    Run(RunCommand),
    /// `conclave NAME`, for a command that asks admin addresses.
    Admin(RunAdminCommand),
    /// `conclave config NAME`: prints a configuration of another system as one of ours.
    Translate(TranslateConfiguration),
    /// `conclave import NAME … --output BACKUP`: reads data of another system. The program writes the rows as a backup.
    ImportRows(ImportRows),
    /// `conclave import follow NAME …`: copies the data of another system while it runs.
    Follow(FollowData),
    /// `conclave import check NAME … --config FILE`: asks running servers. The program compares the result with the file.
    Check(SurveyServers),
    /// `conclave export NAME BACKUP --output PATH`: the program reads the backup, and the command writes data for another system.
    Export(ExportData),
}

/// Runs a command with its arguments.
pub type RunCommand = Box<dyn Fn(&ArgMatches) -> BoxFuture<'static, CommandResult>>;

/// Runs a command with its arguments and the members that they lead to.
pub type RunAdminCommand = Box<dyn Fn(&ArgMatches, Arc<dyn AdminClient>) -> BoxFuture<'static, CommandResult>>;

/// The admin addresses of all members, as a command sees them. Requests show the client certificate of `--config`.
pub trait AdminClient: Send + Sync {
    /// The names of the members. Those of `--admin` and `--config` come first.
    fn members(&self) -> Vec<String>;

    /// The JSON that a member answers at `path`, to a POST with this body or else to a GET.
    fn request<'a>(
        &'a self,
        member: &'a str,
        path: &'a str,
        json_body: Option<String>,
    ) -> BoxFuture<'a, Result<String, AdminError>>;

    /// Prints a line on standard error.
    fn progress(&self, line: &str);

    /// Asks the operator whether to go on.
    ///
    /// # Errors
    /// The answer is no, or there is nobody to ask.
    fn confirm(&self) -> Result<(), CommandError> {
        Err(CommandError::Remote("nothing was changed: add --yes".to_owned()))
    }

    /// Deletes the data of a protocol, as a load of an empty backup does. Datasets that it shares with others stay.
    fn delete_data<'a>(&'a self, protocol: &'a str) -> BoxFuture<'a, Result<(), CommandError>> {
        Box::pin(std::future::ready(Err(CommandError::Remote(format!("cannot delete the data of {protocol}")))))
    }
}

/// A request to an admin address has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct AdminError {
    /// The status code. `None`: there is no usable answer, and the member may have carried the request out.
    pub status: Option<u16>,
    /// The body of the answer, or the reason why there is none.
    pub message: String,
}

/// Translates the configuration that the arguments name. The error says what stands in the way.
pub type TranslateConfiguration = Box<dyn Fn(&ArgMatches, &dyn Schema) -> CommandResult>;

/// Reads the data that the arguments name into rows with the tables of these protocols. Temporary files are in the folder of the backup.
pub type ImportRows = Box<dyn Fn(&ArgMatches, &[Arc<dyn Protocol>], &Scratch) -> ImportResult>;

/// The rows, and a report for people of what was imported and what was not.
pub type ImportResult = Result<(ImportedRows, String), CommandError>;

/// Brings the data that the arguments name to the members, and returns a report when both sides are equal. The error names what is
/// wrong.
pub type FollowData = Box<dyn Fn(&ArgMatches, Arc<dyn Target>) -> Followed>;

/// Asks the servers that the arguments name. The section is the protocol's, from the new file.
pub type SurveyServers = Box<dyn Fn(&ArgMatches, &Section) -> Surveyed>;

/// The findings at these servers.
pub type Surveyed = BoxFuture<'static, Result<Survey, CommandError>>;

/// The end of a copy: a report, or what is wrong.
pub type Followed = BoxFuture<'static, CommandResult>;

/// Writes a state to this path, where nothing is yet, and returns a report for people. The program renames the path when it is
/// complete, and removes it after an error.
pub type ExportData = Box<dyn Fn(&ArgMatches, &State, &Path) -> CommandResult>;

impl ProtocolCommand {
    /// The command `conclave NAME`. Name, help and arguments are those of `A`.
    #[must_use]
    pub fn new<A: Parser + 'static>(run: fn(A) -> BoxFuture<'static, CommandResult>) -> ProtocolCommand {
        let action = CommandAction::Run(Box::new(move |matches| run(arguments(matches))));
        ProtocolCommand { description: A::command(), action }
    }

    /// The same for a command that asks admin addresses. The program adds `--admin`, `--config` and `--data`.
    #[must_use]
    pub fn admin<A: Parser + 'static>(
        run: fn(A, Arc<dyn AdminClient>) -> BoxFuture<'static, CommandResult>,
    ) -> ProtocolCommand {
        let action = CommandAction::Admin(Box::new(move |matches, members| run(arguments(matches), members)));
        ProtocolCommand { description: A::command(), action }
    }

    /// The command `conclave config NAME`. Name, help and arguments are those of `A`.
    #[must_use]
    pub fn translation<A: Parser + 'static>(translate: fn(&A, &dyn Schema) -> CommandResult) -> ProtocolCommand {
        let action = CommandAction::Translate(Box::new(move |matches, schema| translate(&arguments(matches), schema)));
        ProtocolCommand { description: A::command(), action }
    }

    /// The command `conclave import NAME`. Name, help and arguments are those of `A`; the program adds `--output`.
    #[must_use]
    pub fn import<A: Parser + 'static>(read: fn(&A, Import) -> ImportResult) -> ProtocolCommand {
        let action = CommandAction::ImportRows(Box::new(move |matches, protocols, scratch| {
            let tables: Vec<_> = protocols.iter().flat_map(|protocol| protocol.tables()).copied().collect();
            let import = Import::new(&tables, scratch).map_err(ImportError::Scratch)?;
            read(&arguments(matches), import)
        }));
        ProtocolCommand { description: A::command(), action }
    }

    /// The command `conclave import follow NAME`. Name, help and arguments are those of `A`; the program finds the members.
    #[must_use]
    pub fn follow<A: Parser + 'static>(follow: fn(A, Arc<dyn Target>) -> Followed) -> ProtocolCommand {
        let action = CommandAction::Follow(Box::new(move |matches, target| follow(arguments(matches), target)));
        ProtocolCommand { description: A::command(), action }
    }

    /// The command `conclave import check NAME`. Name, help and arguments are those of `A`; the program adds `--config`.
    #[must_use]
    pub fn check<A: Parser + 'static>(ask: fn(A, &Section) -> Surveyed) -> ProtocolCommand {
        let action = CommandAction::Check(Box::new(move |matches, section| ask(arguments(matches), section)));
        ProtocolCommand { description: A::command(), action }
    }

    /// The command `conclave export NAME`. Name, help and arguments are those of `A`; the program adds the backup and `--output`.
    #[must_use]
    pub fn export<A: Parser + 'static>(write: fn(&A, &State, &Path) -> CommandResult) -> ProtocolCommand {
        let action =
            CommandAction::Export(Box::new(move |matches, state, path| write(&arguments(matches), state, path)));
        ProtocolCommand { description: A::command(), action }
    }
}

fn arguments<A: Parser>(matches: &ArgMatches) -> A {
    A::from_arg_matches(matches).expect("the description of the same type took these arguments")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts letters
    #[derive(Parser)]
    #[command(name = "count")]
    struct Count {
        word: String,
    }

    #[test]
    fn a_command_takes_the_arguments_that_it_describes() {
        let command = ProtocolCommand::new(|Count { word }| {
            let counted = match word.len() {
                0 => Err(CommandError::Exit { message: "the word is empty".to_owned(), exit_code: 3 }),
                length => Ok(length.to_string()),
            };
            Box::pin(std::future::ready(counted))
        });
        assert_eq!(command.description.get_name(), "count");
        let CommandAction::Run(run) = command.action else { panic!("it is no translation") };
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let check = |word: &str| {
            let matches = command.description.clone().try_get_matches_from(["count", word]).unwrap();
            runtime.block_on(run(&matches)).map_err(|error| (error.to_string(), error.exit_code()))
        };
        assert_eq!(check("four"), Ok("4".to_owned()));
        assert_eq!(check(""), Err(("the word is empty".to_owned(), 3)));
        assert_eq!(CommandError::Data("damaged".to_owned()).exit_code(), 1);
    }
}
