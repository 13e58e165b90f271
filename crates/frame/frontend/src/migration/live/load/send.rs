//! The command's side of a load: stages the rows of a backup, commits, and waits for the end.

use std::time::Duration;

use node::{Protocol, ProtocolId};
use state::{LeaseId, Row, RowNumbers, State, TableSpec};
use tokio::time::sleep;

use super::ROWS_PER_REQUEST;
use super::cutover::numbers;
use super::decide::{CANNOT_CLEAR, GIVEN_UP};
use super::record::{ROW_PREFIX_BYTES, StagedLease};
use super::request::{Item, Report, Request};
use crate::migration::live::Target;
use crate::migration::live::request::shown_key;
use crate::migration::live::writer::until_answered;

/// The pause between two questions for the progress of the leader.
const PAUSE: Duration = Duration::from_millis(50);

/// Bytes of the rows in one request at most, unless it is a single row.
const BATCH_BYTES: usize = 512 << 10;

/// Oversized rows that the error names.
const NAMED_MAX: usize = 20;

const CAME_BETWEEN: &str = "another load of this protocol came between: run one at a time";

/// What is loaded.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    /// The state of the backup.
    pub state: &'a State,
    /// The protocol.
    pub protocol: ProtocolId,
    /// Its tables.
    pub tables: &'a [TableSpec],
}

/// The changes that a load may make to the present data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mode {
    /// It may replace data of clients.
    pub may_replace: bool,
    /// It removes them before it sends a row. The caller has saved them.
    pub clears_first: bool,
}

/// How far a load is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Whether the load is committed: the members finish it then, with or without the command.
    pub is_committed: bool,
    /// Rows that were sent, or after the commit rows that were removed and placed.
    pub done: u64,
    /// Where `done` ends.
    pub total: u64,
}

/// A finished load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Loaded {
    /// The revision from which clients go on.
    pub revision: u64,
    /// Leases that got a new ID.
    pub renumbered_leases: u64,
}

impl Source<'_> {
    fn leases(&self) -> impl Iterator<Item = StagedLease> {
        self.state.leases().filter(|(_, lease)| lease.owner == self.protocol.0).map(|(id, lease)| StagedLease {
            id,
            ttl_milliseconds: lease.ttl_milliseconds,
            unmatched_rows: self.state.lease_row_count(id) as u64,
        })
    }

    fn rows(&self) -> u64 {
        self.tables.iter().map(|table| self.state.len(table.id) as u64).sum()
    }

    /// A row as it is sent. A row whose lease the protocol does not have never expires, so it gets none.
    fn sent(&self, table: &TableSpec, key: &[u8], row: &Row) -> Result<Row, String> {
        let is_owned = |id| self.state.lease(id).is_some_and(|lease| lease.owner == self.protocol.0);
        if row.lease() == LeaseId::NONE || is_owned(row.lease()) {
            return Ok(row.clone());
        }
        let numbers = RowNumbers { lease: LeaseId::NONE, ..numbers(row) };
        numbers.row(table, key, &[row.value()]).map_err(|error| error.to_string())
    }
}

/// Bytes of the quota that the rows and leases take while they are staged.
#[must_use]
pub fn staged_bytes(source: &Source<'_>) -> u64 {
    /// The header of a row in the table of imports.
    const HEADER_BYTES: usize = 3;
    let rows: u64 = source.tables.iter().map(|table| source.state.table_bytes(table.id)).sum();
    let leases = source.leases().count() * (StagedLease::BYTES + HEADER_BYTES);
    rows + source.rows() * (ROW_PREFIX_BYTES + HEADER_BYTES) as u64 + leases as u64
}

/// Checks that each row fits into a request. `request_bytes` is `limits.request_bytes` of the members.
///
/// # Errors
/// The text names the rows that do not fit, and the limits that they need.
pub fn check_row_sizes(source: &Source<'_>, request_bytes: usize) -> Result<(), String> {
    let head_bytes = Request::Stage { run: 0, number: 0, items: &[] }.encode(source.protocol).len();
    let mut item = Vec::new();
    let mut named = Vec::new();
    let mut count = 0_u64;
    let mut largest = 0_usize;
    for table in source.tables {
        let mut rows = source.state.prefix(table.id, &[]);
        while let Some((key, row)) = rows.next() {
            item.clear();
            Item::Row { table: table.id, key, row: source.sent(table, key, row)? }.write(&mut item);
            let bytes = head_bytes + item.len();
            if bytes > request_bytes {
                count += 1;
                largest = largest.max(bytes);
                if named.len() < NAMED_MAX {
                    named.push(format!("{} {}: {bytes} bytes", table.name, shown_key(key)));
                }
            }
        }
    }

    if count == 0 {
        return Ok(());
    }
    Err(format!(
        "rows larger than limits.request_bytes = {request_bytes}: {count}\n{}\nOn all members, raise it to at least {largest}, and keep \
         limits.change_bytes above twice that. Nothing was changed",
        named.join("\n")
    ))
}

/// Checks that all members can take a load that clears first.
///
/// # Errors
/// They cannot, or have no leader for long.
pub async fn check_clearing(target: &dyn Target, protocol: ProtocolId) -> Result<(), String> {
    let answer = until_answered(target, &Request::CanClear.encode(protocol)).await?;
    // An older leader cannot read the request.
    Report::read(&answer).map(drop).map_err(|_| CANNOT_CLEAR.to_owned())
}

/// Replaces the protocol's data in the ensemble. `request_bytes` is `limits.request_bytes` of the members.
///
/// # Errors
/// The members refuse the load, or have no leader for long. The text says whether the data may have been replaced.
pub async fn load(
    target: &dyn Target,
    source: &Source<'_>,
    mode: Mode,
    request_bytes: usize,
    show: &mut (dyn FnMut(Progress) + Send),
) -> Result<Loaded, String> {
    let run = node::random().max(1);
    let total = source.rows() + source.leases().count() as u64;
    let batch_bytes = BATCH_BYTES.min(request_bytes / 2);
    let mut sender =
        Sender { target, source, show, run, batch_bytes, total, requests: 0, sent: 0, items: Vec::new(), waiting: 0 };

    let committed = match sender.stage(mode).await {
        Ok(()) => sender.ask_for_outcome(Request::Commit { run, items: total }).await?,
        Err(why) => Err(why),
    };
    match committed {
        Ok(report) => sender.wait_for_end(report).await,
        Err(why) => {
            // If this request is lost, the leader gives the load up by itself.
            let _ = target.submit(Request::Discard { run }.encode(source.protocol)).await;
            Err(why)
        }
    }
}

/// Loads an empty backup. Unlike a [`reset`], it keeps what the protocol's rules keep, and its clients are served afterwards.
///
/// # Errors
/// Those of [`load`].
pub async fn load_nothing(target: &dyn Target, protocol: &dyn Protocol, request_bytes: usize) -> Result<(), String> {
    let tables = protocol.tables();
    let source = Source { state: &State::new(tables), protocol: protocol.id(), tables };
    let mode = Mode { may_replace: true, clears_first: false };
    load(target, &source, mode, request_bytes, &mut |_| ()).await.map(drop)
}

/// Deletes the protocol's data and its import, so that a new live import can begin.
///
/// # Errors
/// The members refuse it, or have no leader for long.
pub async fn reset(target: &dyn Target, protocol: ProtocolId) -> Result<(), String> {
    let run = node::random().max(1);
    let mut request = Request::Reset { run };
    loop {
        let answer = until_answered(target, &request.encode(protocol)).await;
        let answer = answer.map_err(|why| format!("{why}. The outcome is unknown: repeat the command"))?;
        let load = Report::read(&answer)?.load;
        if load.generation == run {
            return Ok(());
        }

        if load.run == run {
            request = Request::Status;
        } else if matches!(request, Request::Status) {
            return Err(CAME_BETWEEN.to_owned());
        }
        sleep(PAUSE).await;
    }
}

struct Sender<'a> {
    target: &'a dyn Target,
    source: &'a Source<'a>,
    show: &'a mut (dyn FnMut(Progress) + Send),
    run: u64,
    batch_bytes: usize,
    /// Rows and leases of the backup.
    total: u64,
    requests: u64,
    /// Rows and leases that the members have.
    sent: u64,
    /// Those of the next request, and their number.
    items: Vec<u8>,
    waiting: usize,
}

impl Sender<'_> {
    /// Sends a request before the commit.
    async fn ask(&mut self, request: axum::body::Bytes) -> Result<Report, String> {
        let answer = until_answered(self.target, &request).await;
        Report::read(&answer.map_err(|why| format!("{why}. Nothing was changed"))?)
    }

    /// Sends the commit or a later request. The inner error is a refusal.
    async fn ask_for_outcome(&mut self, request: Request<'_>) -> Result<Result<Report, String>, String> {
        let answer = until_answered(self.target, &request.encode(self.source.protocol)).await;
        let unknown =
            |why| format!("{why}. The outcome is unknown: the members finish the load if they have committed it");
        Ok(Report::read(&answer.map_err(unknown)?))
    }

    /// Begins the load, and waits until the members take its rows.
    async fn begin(&mut self, Mode { may_replace, clears_first }: Mode) -> Result<(), String> {
        let run = self.run;
        let revision = self.source.state.revision();
        let mut request = if clears_first {
            Request::Clear { run, may_replace, revision }
        } else {
            Request::Begin { run, may_replace, revision }
        };
        loop {
            let load = self.ask(request.encode(self.source.protocol)).await?.load;
            if load.run == run && !load.phase.has_steps() {
                return Ok(());
            }

            if load.run == run {
                request = Request::Status;
            } else if matches!(request, Request::Status) {
                return Err(CAME_BETWEEN.to_owned());
            }
            sleep(PAUSE).await;
        }
    }

    async fn stage(&mut self, mode: Mode) -> Result<(), String> {
        let source = self.source;
        self.begin(mode).await?;
        for lease in source.leases() {
            self.add(Item::Lease(lease)).await?;
        }
        for table in source.tables {
            let mut rows = source.state.prefix(table.id, &[]);
            while let Some((key, row)) = rows.next() {
                self.add(Item::Row { table: table.id, key, row: source.sent(table, key, row)? }).await?;
            }
        }
        self.send(self.items.len()).await
    }

    async fn add(&mut self, item: Item<'_>) -> Result<(), String> {
        let before = self.items.len();
        item.write(&mut self.items);
        if self.waiting == ROWS_PER_REQUEST || (self.waiting > 0 && self.items.len() > self.batch_bytes) {
            self.send(before).await?;
        }
        self.waiting += 1;
        Ok(())
    }

    /// Sends the items that wait, which take this many bytes.
    async fn send(&mut self, bytes: usize) -> Result<(), String> {
        self.requests += 1;
        let request = Request::Stage { run: self.run, number: self.requests, items: &self.items[..bytes] };
        self.ask(request.encode(self.source.protocol)).await?;
        self.items.drain(..bytes);
        self.sent += std::mem::take(&mut self.waiting) as u64;
        (self.show)(Progress { is_committed: false, done: self.sent, total: self.total });
        Ok(())
    }

    async fn wait_for_end(&mut self, mut report: Report) -> Result<Loaded, String> {
        let total = report.rows_left;
        while report.load.generation != self.run {
            if report.load.run != self.run {
                return Err(CAME_BETWEEN.to_owned());
            }
            if !report.load.phase.is_closed() || report.load.phase.is_cleared() {
                return Err(GIVEN_UP.to_owned());
            }
            (self.show)(Progress { is_committed: true, done: total.saturating_sub(report.rows_left), total });
            sleep(PAUSE).await;
            report = self.ask_for_outcome(Request::Status).await??;
        }
        (self.show)(Progress { is_committed: true, done: total, total });
        Ok(Loaded { revision: report.load.revision, renumbered_leases: report.load.renumbered })
    }
}
