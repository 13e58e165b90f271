//! Requests of a load and the leader's answers, as bytes, spelt as those of [live imports](crate::migration::live::request).
//!
//! ```text
//! request  format (1), protocol (1), the task 4, kind (1), then
//!            1 status
//!            2 begin    run (8), whether it may replace data (1), revision of the backup (8)
//!            3 stage    run (8), number of the request (8), items up to the end, each a kind (1) and its fields:
//!                         1 lease  ID (8), time to live (8), rows (8)
//!                         2 row    table (1), key, row
//!            4 commit   run (8), number of items (8)
//!            5 discard  run (8)
//!            6 step     bytes that it may write (8)
//!            7 reset    run (8)
//!            8 as begin, for a load that clears first
//!            9 as stage, for such a load, and exempt from the quota
//!           10 whether the cluster can clear first
//! answer   a refusal, or 5, the load, rows that are left to handle (8)
//! ```

use axum::body::Bytes;
use node::ProtocolId;
use state::{Row, State, TableId};

use super::ROWS_PER_REQUEST;
use super::record::{Load, StagedLease, is_cleared};
use crate::migration::live::request::{FORMAT, Input, Reply, UNREADABLE, put_counted};

const TASK: u8 = 4;
const REPORT: u8 = 5;

const STATUS: u8 = 1;
const BEGIN: u8 = 2;
const STAGE: u8 = 3;
const COMMIT: u8 = 4;
const DISCARD: u8 = 5;
const STEP: u8 = 6;
const RESET: u8 = 7;
const CLEAR: u8 = 8;
const REFILL: u8 = 9;
const CAN_CLEAR: u8 = 10;

const LEASE: u8 = 1;
const ROW: u8 = 2;

/// What the leader is to do. Each request may be sent again: the second time it changes nothing, or takes the next step.
#[derive(Clone, Copy, Debug)]
pub(super) enum Request<'a> {
    Status,
    Begin { run: u64, may_replace: bool, revision: u64 },
    Clear { run: u64, may_replace: bool, revision: u64 },
    CanClear,
    Stage { run: u64, number: u64, items: &'a [u8] },
    Commit { run: u64, items: u64 },
    Discard { run: u64 },
    Step { bytes: u64 },
    Reset { run: u64 },
}

/// A part of the backup.
pub(super) enum Item<'a> {
    Lease(StagedLease),
    Row { table: TableId, key: &'a [u8], row: Row },
}

/// How far the load is after a request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Report {
    pub(super) load: Load,
    pub(super) rows_left: u64,
}

/// Whether a request belongs to a load.
pub(in crate::migration::live) fn is_load(request: &[u8]) -> bool {
    matches!(request, [FORMAT, _, TASK, ..])
}

/// Whether a request must pass a full quota: a load that was committed or given up must end. Staging has paid for its rows.
pub(in crate::migration::live) fn is_essential(request: &[u8]) -> bool {
    matches!(request, [FORMAT, _, TASK, COMMIT | DISCARD | STEP | RESET | CLEAR | REFILL, ..])
}

/// The same request with an exemption from the quota, if it stages rows for a cleared protocol.
#[must_use]
pub fn beyond_quota(state: &State, request: &[u8]) -> Option<Bytes> {
    match request {
        [FORMAT, protocol, TASK, STAGE, fields @ ..] if is_cleared(state, ProtocolId(*protocol)) => {
            Some([&[FORMAT, *protocol, TASK, REFILL], fields].concat().into())
        }
        _ => None,
    }
}

/// The protocol whose load this request begins, if it begins one.
#[must_use]
pub fn begun_by(request: &[u8]) -> Option<ProtocolId> {
    let (protocol, request) = Request::read(request)?;
    matches!(request, Request::Begin { .. } | Request::Clear { .. }).then_some(protocol)
}

/// See [`crate::migration::live::audited`].
pub(in crate::migration::live) fn audited(request: &[u8]) -> Option<(ProtocolId, &'static str)> {
    match Request::read(request)? {
        (protocol, Request::Begin { .. }) => Some((protocol, "begin load")),
        (protocol, Request::Clear { .. }) => Some((protocol, "clear for a load")),
        (protocol, Request::Commit { .. }) => Some((protocol, "commit load")),
        (protocol, Request::Reset { .. }) => Some((protocol, "delete for a new import")),
        (protocol, Request::Discard { .. }) => Some((protocol, "discard load")),
        _ => None,
    }
}

impl<'a> Request<'a> {
    pub(super) fn encode(self, protocol: ProtocolId) -> Bytes {
        let with = |kind: u8, fields: &[&[u8]]| [&[FORMAT, protocol.0, TASK, kind], &fields.concat()[..]].concat();
        Bytes::from(match self {
            Request::Status => with(STATUS, &[]),
            Request::Begin { run, may_replace, revision } => {
                with(BEGIN, &[&run.to_le_bytes(), &[u8::from(may_replace)], &revision.to_le_bytes()])
            }
            Request::Clear { run, may_replace, revision } => {
                with(CLEAR, &[&run.to_le_bytes(), &[u8::from(may_replace)], &revision.to_le_bytes()])
            }
            Request::CanClear => with(CAN_CLEAR, &[]),
            Request::Stage { run, number, items } => with(STAGE, &[&run.to_le_bytes(), &number.to_le_bytes(), items]),
            Request::Commit { run, items } => with(COMMIT, &[&run.to_le_bytes(), &items.to_le_bytes()]),
            Request::Discard { run } => with(DISCARD, &[&run.to_le_bytes()]),
            Request::Reset { run } => with(RESET, &[&run.to_le_bytes()]),
            Request::Step { bytes } => with(STEP, &[&bytes.to_le_bytes()]),
        })
    }

    pub(super) fn read(bytes: &'a [u8]) -> Option<(ProtocolId, Request<'a>)> {
        let [FORMAT, protocol, TASK, kind, fields @ ..] = bytes else { return None };
        let mut input = Input(fields);
        let request = match *kind {
            STATUS => Request::Status,
            BEGIN => Request::Begin { run: input.number()?, may_replace: input.flag()?, revision: input.number()? },
            CLEAR => Request::Clear { run: input.number()?, may_replace: input.flag()?, revision: input.number()? },
            CAN_CLEAR => Request::CanClear,
            STAGE | REFILL => {
                Request::Stage { run: input.number()?, number: input.number()?, items: std::mem::take(&mut input.0) }
            }
            COMMIT => Request::Commit { run: input.number()?, items: input.number()? },
            DISCARD => Request::Discard { run: input.number()? },
            RESET => Request::Reset { run: input.number()? },
            STEP => Request::Step { bytes: input.number()? },
            _ => return None,
        };
        input.0.is_empty().then_some((ProtocolId(*protocol), request))
    }
}

impl<'a> Item<'a> {
    pub(super) fn write(&self, bytes: &mut Vec<u8>) {
        match self {
            Item::Lease(lease) => {
                bytes.push(LEASE);
                bytes.extend(lease.encode());
            }
            Item::Row { table, key, row } => {
                bytes.extend([ROW, table.0]);
                put_counted(bytes, key);
                put_counted(bytes, row.encoded());
            }
        }
    }

    /// The items of a request, if all of them can be read and they are not too many.
    pub(super) fn read_all(bytes: &'a [u8]) -> Option<Vec<Item<'a>>> {
        let mut input = Input(bytes);
        let mut items = Vec::new();
        while !input.0.is_empty() && items.len() < ROWS_PER_REQUEST {
            items.push(match input.byte()? {
                LEASE => Item::Lease(StagedLease::read(&mut input)?),
                ROW => Item::Row {
                    table: TableId(input.byte()?),
                    key: input.counted()?,
                    row: Row::from_encoded(input.counted()?)?,
                },
                _ => return None,
            });
        }
        input.0.is_empty().then_some(items)
    }
}

impl Report {
    pub(super) fn encode(&self) -> Bytes {
        [&[REPORT], &self.load.encode()[..], &self.rows_left.to_le_bytes()].concat().into()
    }

    /// Reads an answer. The error is the leader's refusal.
    pub(super) fn read(answer: &[u8]) -> Result<Report, String> {
        let mut input = Input(answer);
        let mut report = || {
            input.byte().filter(|kind| *kind == REPORT)?;
            Some(Report { load: Load::read(&mut input)?, rows_left: input.number()? })
        };
        report().ok_or_else(|| match Reply::read(answer) {
            Some(Reply::Refused(why)) => why,
            _ => UNREADABLE.to_owned(),
        })
    }
}
