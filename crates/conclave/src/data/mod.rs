//! `conclave data`: reads, sizes, changes and restores the data of all protocols. The members' consoles do the work, with their
//! rights and audit lines. Knows no protocol by name.
//!
//! | module | job |
//! |---|---|
//! | [`client`] | the path of a command, and its requests to one member after the other |
//! | [`read`] | `ls`, `get`, `du` and `history` |
//! | [`restore`] | the sources, the plan and the batches of `restore` |

mod client;
mod read;
mod restore;

use std::ffi::OsString;
use std::io::{IsTerminal as _, Read as _};
use std::os::unix::ffi::OsStringExt as _;

use anyhow::{Context as _, ensure};
use console::data::Operation;
use serde_json::json;

use self::client::{Client, DataPath};
use crate::cluster::Cluster;
use crate::terminal;

/// No protocol takes a larger value.
const VALUE_BYTES_MAX: u64 = 64 << 20;

/// Reads and changes data.
#[derive(clap::Args)]
#[command(
    after_help = "PATH is the protocol, a slash and the name: etcd/KEY, zookeeper/NODE, nacos/NAMESPACE/GROUP/DATAID, \
                        redis/KEY. The etcd key /app/config is etcd//app/config."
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

#[derive(clap::Subcommand)]
enum Task {
    /// List the items and folders whose names start with a prefix
    Ls {
        #[command(flatten)]
        path: DataPath,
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
        /// The value [default: all of standard input]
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
        #[command(flatten)]
        path: DataPath,
        /// Levels of folders
        #[arg(long, short, value_name = "N", default_value_t = 1)]
        depth: usize,
    },
    /// List the versions of an item, also of a deleted one
    History {
        #[command(flatten)]
        path: DataPath,
    },
    /// Bring back deleted items of etcd, ZooKeeper or Nacos, from the history or a backup. Newer writes stay
    Restore(restore::Arguments),
}

impl Task {
    fn path(&self) -> &DataPath {
        match self {
            Task::Ls { path, .. }
            | Task::Get { path, .. }
            | Task::Put { path, .. }
            | Task::Rm { path, .. }
            | Task::Du { path, .. }
            | Task::History { path } => path,
            Task::Restore(arguments) => &arguments.path,
        }
    }
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let json = arguments.json;
    let client = &mut Client::new(arguments, arguments.task.path())?;
    match &arguments.task {
        Task::Ls { recursive, deleted, .. } => read::list(client, *recursive, *deleted, json),
        Task::Get { version, .. } => read::get(client, version.clone(), json),
        Task::Du { depth, .. } => read::sizes(client, *depth, json),
        Task::History { .. } => read::history(client, json),
        Task::Put { value, .. } => put(client, value.clone(), json),
        Task::Rm { recursive, yes, .. } => remove(client, *recursive, *yes, json),
        Task::Restore(restore) => restore::run(client, restore, &arguments.cluster, json),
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
    Ok(value)
}

fn remove(client: &mut Client, is_recursive: bool, is_confirmed: bool, json: bool) -> anyhow::Result<()> {
    let count = if is_recursive { client.ask(Operation::Count)? } else { 1 };
    if is_recursive && count > 0 && !is_confirmed {
        terminal::print_note(&format!("Items to delete below {}: {count}", client.shown_path()));
        terminal::confirm(json)?;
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
