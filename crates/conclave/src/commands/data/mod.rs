//! `conclave data`: reads, sizes, changes and restores the data of all protocols. The members' consoles do the work, with their
//! rights and audit lines.
//!
//! | module | job |
//! |---|---|
//! | [`client`] | the path of a command, and its requests to one member after the other |
//! | [`read`] | `ls`, `get`, `du` and `history` |
//! | [`undelete`], [`restore`], [`file`] | the sources of items: deletions, a moment or a backup, and the files of `export` and `import` |
//! | [`plan`] | compares such items with the cluster, asks, and writes them |

mod client;
mod file;
mod plan;
mod read;
mod restore;
mod undelete;

use std::ffi::OsString;
use std::io::{IsTerminal as _, Read as _};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};

use anyhow::{Context as _, ensure};
use console::data::Operation;
use frontend::view::browser::restore::Selection;
use serde_json::json;

use self::client::{Client, split_path};
use crate::commands::common::cluster::Cluster;
use crate::terminal;

/// No protocol takes a larger value.
const VALUE_BYTES_MAX: u64 = 64 << 20;

/// Reads and changes data.
#[derive(clap::Args)]
#[command(
    after_help = "PATH is the protocol, a slash and the name: etcd/KEY, zookeeper/NODE, nacos/NAMESPACE/GROUP/DATAID, \
                        redis/KEY. The etcd key /app/config is etcd//app/config. The exit code is 3 if an item is not found."
)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    task: Task,
    #[command(flatten)]
    cluster: Cluster,
    /// User of the protocol, if it requires a login [default password: the environment variable CONCLAVE_PASSWORD]
    #[arg(long, value_name = "NAME[:PASSWORD]", global = true)]
    user: Option<String>,
    /// List of the protocol, such as leases or services [default: its keys, nodes or configurations]
    #[arg(long, value_name = "NAME", global = true)]
    collection: Option<String>,
    /// Accept the data of a member without a quorum. Newer writes may be missing
    #[arg(long, global = true)]
    stale: bool,
    /// Print JSON. Bytes that are no text are {"base64": "…"}
    #[arg(long, global = true)]
    json: bool,
}

// A description here would replace that of the command.
#[derive(clap::Args)]
struct DataPath {
    /// The protocol, a slash and the name, such as etcd/greeting or zookeeper/app/config
    path: OsString,
}

// The same holds here.
#[derive(clap::Args)]
struct Prefix {
    /// The protocol, a slash and the start of the names, such as etcd//app/ or zookeeper/app
    path: OsString,
    /// PATH is the whole name of one item
    #[arg(long)]
    exact: bool,
    /// Keep the items whose whole name, without the protocol, matches one such pattern. * stands for any text
    #[arg(long = "match", value_name = "PATTERN")]
    patterns: Vec<String>,
}

impl Prefix {
    fn selection(&self) -> Selection {
        Selection { is_exact: self.exact, patterns: self.patterns.clone() }
    }

    /// The arguments as they were given, for a command line that is printed.
    fn words(&self) -> Vec<String> {
        let patterns = self.patterns.iter().flat_map(|pattern| ["--match".to_owned(), pattern.clone()]);
        let exact = self.exact.then(|| "--exact".to_owned());
        [self.path.to_string_lossy().into_owned()].into_iter().chain(exact).chain(patterns).collect()
    }
}

#[derive(clap::Subcommand)]
enum Task {
    /// List the items and folders whose names start with a prefix
    Ls {
        /// The protocol, a slash and the start of the names [default: list the protocols]
        path: Option<OsString>,
        /// List the items at any depth, and no folders
        #[arg(long, short)]
        recursive: bool,
        /// Also list deleted items that have a history
        #[arg(long)]
        deleted: bool,
    },
    /// Print the value of an item
    Get {
        #[command(flatten)]
        path: DataPath,
        /// Print this version, as `history` names it
        #[arg(long, value_name = "ID")]
        version: Option<String>,
    },
    /// Create an item, or replace its value
    Put {
        #[command(flatten)]
        path: DataPath,
        /// The value [default: all of standard input, which must not be empty]
        #[arg(allow_negative_numbers = true)]
        value: Option<OsString>,
    },
    /// Delete an item, or all items below a folder
    Rm {
        #[command(flatten)]
        path: DataPath,
        /// Delete all items below the folder. The command shows their number, and asks
        #[arg(long, short)]
        recursive: bool,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
    /// Show the items and bytes of the folders below a prefix, the largest first
    Du {
        /// The protocol, a slash and the start of the names [default: list the protocols]
        path: Option<OsString>,
        /// Levels of folders
        #[arg(long, short, value_name = "N", default_value_t = 1)]
        depth: usize,
    },
    /// List the versions of an item, also of a deleted one
    History {
        #[command(flatten)]
        path: DataPath,
    },
    /// Bring back deleted items of etcd, ZooKeeper or Nacos, each with its last value
    Undelete(undelete::Arguments),
    /// Bring back the items of a moment, from the history or a backup. Newer writes stay
    Restore(restore::Arguments),
    /// Print the items below a prefix as JSON Lines, for `import`
    Export(Prefix),
    /// Write the items of a file from `export`. Newer writes stay
    Import(file::Arguments),
}

impl Arguments {
    fn client(&self, path: &OsString) -> anyhow::Result<Client> {
        let (protocol, name) = split_path(path.as_bytes())?;
        Client::new(self, protocol, name)
    }

    /// A line for a shell, with these words and this command's cluster and user. It has no password.
    fn command_line(&self, words: impl IntoIterator<Item = String>) -> String {
        let user = self.user.iter().flat_map(|user| ["--user", user.split(':').next().unwrap_or_default()]);
        let words = words.into_iter().chain(self.cluster.words()).chain(user.map(str::to_owned));
        let is_plain =
            |word: &str| word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-:,=@+".contains(&byte));
        let quoted = |word: String| if is_plain(&word) { word } else { format!("'{}'", word.replace('\'', r"'\''")) };
        format!("conclave data {}", words.map(quoted).collect::<Vec<_>>().join(" "))
    }
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let json = arguments.json;
    let client = |path| arguments.client(path);
    match &arguments.task {
        Task::Ls { path: None, .. } => read::protocols(arguments),
        Task::Du { path: None, .. } => read::protocol_sizes(arguments),
        Task::Ls { path: Some(path), recursive, deleted } => read::list(&mut client(path)?, *recursive, *deleted, json),
        Task::Du { path: Some(path), depth } => read::sizes(&mut client(path)?, *depth, json),
        Task::Get { path, version } => read::get(&mut client(&path.path)?, version.clone(), json),
        Task::History { path } => read::history(&mut client(&path.path)?, json),
        Task::Put { path, value } => put(&mut client(&path.path)?, value.clone(), json),
        Task::Rm { path, recursive, yes } => remove(&mut client(&path.path)?, *recursive, *yes, json),
        Task::Undelete(own) => undelete::run(&mut client(&own.prefix.path)?, arguments, own),
        Task::Restore(own) => restore::run(&mut client(&own.prefix.path)?, arguments, own),
        Task::Export(prefix) => file::export(&mut client(&prefix.path)?, &prefix.selection()),
        Task::Import(own) => file::import(arguments, own),
    }
}

fn put(client: &mut Client, value: Option<OsString>, json: bool) -> anyhow::Result<()> {
    let value = value.map_or_else(read_input, |value| Ok(value.into_vec()))?;
    let bytes = value.len();
    client.ask::<()>(Operation::Put { value: value.into() })?;
    terminal::print_line(&if json { json!({ "written_bytes": bytes }).to_string() } else { "OK".to_owned() });
    Ok(())
}

fn read_input() -> anyhow::Result<Vec<u8>> {
    let input = std::io::stdin();
    ensure!(!input.is_terminal(), "missing value: give it after the path, or through standard input");
    let mut value = Vec::new();
    input.take(VALUE_BYTES_MAX + 1).read_to_end(&mut value).context("cannot read standard input")?;
    ensure!(value.len() as u64 <= VALUE_BYTES_MAX, "the value is too large: the limit is {VALUE_BYTES_MAX} bytes");
    // A failed command before the pipe gives no input.
    ensure!(
        !value.is_empty(),
        "standard input is empty, so nothing was changed: for an empty value, give \"\" after the path"
    );
    Ok(value)
}

fn remove(client: &mut Client, is_recursive: bool, is_confirmed: bool, json: bool) -> anyhow::Result<()> {
    let count = if is_recursive { client.ask(Operation::Count)? } else { 1 };
    if is_recursive && count > 0 && !is_confirmed {
        terminal::print_note(&format!("Items to delete below {}: {count}", client.shown_path()));
        if json {
            terminal::confirm_beside_json()?;
        } else {
            terminal::confirm()?;
        }
    }
    if count > 0 {
        client.ask::<()>(if is_recursive { Operation::DeleteFolder { count } } else { Operation::Delete })?;
    } else {
        terminal::print_note(&format!(
            "No item is below {}. To delete one item, omit --recursive.",
            client.shown_path()
        ));
    }
    terminal::print_line(&if json { json!({ "deleted": count }).to_string() } else { format!("deleted: {count}") });
    Ok(())
}

/// A name or a value for a terminal.
fn shown(bytes: &[u8]) -> String {
    let chunks = bytes.utf8_chunks();
    chunks.map(|chunk| terminal::printable(chunk.valid()) + &chunk.invalid().escape_ascii().to_string()).collect()
}
