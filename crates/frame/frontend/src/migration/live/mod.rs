//! Live imports: rows of another system come while that system still serves its clients, and stay up to date until the switch.
//!
//! | module | what it does |
//! |---|---|
//! | [`request`] | what an importer asks of the leader, and the answers, as bytes |
//! | [`decide`] | carries out requests on the leader, as one more protocol of the member |
//! | [`writer`] | sends requests, each exactly once, also if members or the importer are killed |
//! | [`load`] | replaces the data of one protocol by those of a backup, with requests of its own |
//! | [`new_history`] | the jump of the revision in a load, and in an import that may lack changes |
//! | [`meter`] | rates for the lines that show progress |
//!
//! An *importer* is a process that reads the other system. Its position in the source stands in a row of the same entry as the rows that
//! it read, so an importer can be killed at any moment and the next one goes on exactly there. Leases wait in rows as well, and begin
//! when the protocol opens: nothing expires before.
//!
//! Until the protocol opens, its clients must not be served: the program keeps the ports closed.

mod decide;
pub mod load;
mod meter;
mod new_history;
mod request;
#[cfg(test)]
mod tests;
mod writer;

use axum::body::Bytes;
use node::ProtocolId;
use state::{History, LeaseId, Row, State, TableId, TableSpec};

pub use decide::LiveImport;
pub use meter::Meter;
pub use new_history::history_start;
pub use request::{Batch, ImportStatus, Stage, audited, lease_order};
pub use writer::{ImportWriter, WriteOutcome};

use crate::BoxFuture;
use request::{Reply, Request, Task};

/// The number under which members decide requests.
pub const PROTOCOL: ProtocolId = ProtocolId(10);

/// How far each import is, by the number of its protocol; and behind that number its leases, its source, and the rows of its load.
pub(crate) const IMPORTS: TableId = TableId(0xa0);

pub(crate) static TABLES: [TableSpec; 1] =
    [TableSpec { id: IMPORTS, name: "live imports", history: History::Unversioned }];

/// Why a live import does not go on.
pub const IS_OVER: &str = "the import is over, and clients are served. If that was a rehearsal, add --replace to begin anew. Nothing was changed";

/// No member has answered a request. The leader may have carried it out all the same.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .reasons.join("; "))]
pub struct NoAnswer {
    /// The error of each member that was asked.
    pub reasons: Vec<String>,
}

/// The members that take the data, as an importer sees them.
pub trait Target: Send + Sync {
    /// Has the leader carry out a request, and gives its answer.
    fn submit(&self, request: Bytes) -> BoxFuture<'_, Result<Bytes, NoAnswer>>;

    /// Shows people a line.
    fn print(&self, line: &str);

    /// Checks that the members can take the place of this many old servers.
    ///
    /// # Errors
    /// They are fewer, and the operator has not accepted that.
    fn check_server_count(&self, _old_servers: usize) -> Result<(), String> {
        Ok(())
    }

    /// Whether the operator wants to begin anew, without the data that the members have.
    fn replaces_data(&self) -> bool {
        false
    }

    /// Deletes those data, if the operator agrees.
    fn delete_data(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(std::future::ready(Ok(())))
    }
}

/// How far the import of a protocol's data is. `None`: there was none.
#[must_use]
pub fn import_status(state: &State, protocol: ProtocolId) -> Option<ImportStatus> {
    ImportStatus::read(state.get(IMPORTS, &[protocol.0])?.value())
}

/// The rows of a backup that say how far its imports and loads are, for a reader that holds no other rows.
pub struct Standings(State);

impl Default for Standings {
    fn default() -> Standings {
        Standings(State::new(&TABLES))
    }
}

impl Standings {
    /// Keeps the row if it is one of those.
    pub fn note(&mut self, table: TableId, key: &[u8], encoded: &[u8]) {
        // The keys of staged rows and of leases are longer.
        if table == IMPORTS
            && key.len() <= 2
            && let Some(row) = Row::from_encoded(encoded)
        {
            let mut transaction = self.0.begin(0);
            transaction.put(IMPORTS, key, row.value(), LeaseId::NONE);
            transaction.finish();
        }
    }

    /// A state for [`import_status`] and [`load::is_cleared`].
    #[must_use]
    pub fn state(&self) -> &State {
        &self.0
    }
}

/// The answer to a request that the member refuses by itself.
#[must_use]
pub fn refusal(why: &str) -> Bytes {
    Reply::Refused(why.to_owned()).encode()
}

/// Ends an import: its rows become the data of the protocol, whose ports open then. Returns the revision from which clients go on.
/// `has_copied_all` is [`ImportRules::has_copied_all`](crate::ImportRules::has_copied_all).
///
/// # Errors
/// There is no import, its copy is incomplete, or nothing proves that its rows are those of the source.
pub async fn open(
    target: &dyn Target,
    protocol: ProtocolId,
    new_history: bool,
    has_copied_all: impl FnOnce(&[u8]) -> bool,
) -> Result<u64, String> {
    let following = fetch_status(target, protocol).await?.filter(|status| status.stage == Stage::Following);
    if following.is_some_and(|status| !has_copied_all(&status.position)) {
        return Err(decide::INCOMPLETE.to_owned());
    }
    Ok(ask(target, protocol, Task::Open { new_history }).await?.ok_or(request::UNREADABLE)?.revision)
}

/// How far the import is, as the leader tells it. `None`: there was none.
///
/// # Errors
/// The members do not answer, or cannot import.
pub async fn fetch_status(target: &dyn Target, protocol: ProtocolId) -> Result<Option<ImportStatus>, String> {
    ask(target, protocol, Task::Status).await
}

async fn ask(target: &dyn Target, protocol: ProtocolId, task: Task<'_>) -> Result<Option<ImportStatus>, String> {
    let answer = target.submit(Request { protocol, task }.encode()).await.map_err(|error| error.to_string())?;
    match Reply::read(&answer).ok_or(request::UNREADABLE)? {
        Reply::Status(status) => Ok(status),
        Reply::Refused(why) => Err(why),
        _ => Err(request::UNREADABLE.to_owned()),
    }
}

/// Whether a reply of the leader is a [`refusal`].
#[must_use]
pub fn is_refusal(reply: &[u8]) -> bool {
    reply.starts_with(&refusal("")[..1])
}
