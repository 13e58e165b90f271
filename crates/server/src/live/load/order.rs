//! Orders of a load and the leader's answers, as bytes, spelt as those of [live imports](crate::live::order). Older leaders refuse them.
//!
//! ```text
//! order    format (1), protocol (1), the task 4, kind (1), then
//!            1 look
//!            2 begin    run (8), whether it may replace data (1), revision of the backup (8)
//!            3 stage    run (8), number of the order (8), items up to the end, each a kind (1) and its fields:
//!                         1 lease  ID (8), time to live (8), rows (8)
//!                         2 row    table (1), key, row
//!            4 commit   run (8), number of items (8)
//!            5 discard  run (8)
//!            6 step     bytes that it may write (8)
//! answer   a refusal, or 5, the load, rows that are left to handle (8)
//! ```

use axum::body::Bytes;
use node::ProtocolId;
use state::{Row, TableId};

use super::ROWS_PER_ORDER;
use super::record::{Load, StagedLease};
use crate::live::order::{FORMAT, Input, Reply, UNREADABLE, put_counted};

const TASK: u8 = 4;
const REPORT: u8 = 5;

const LOOK: u8 = 1;
const BEGIN: u8 = 2;
const STAGE: u8 = 3;
const COMMIT: u8 = 4;
const DISCARD: u8 = 5;
const STEP: u8 = 6;

const LEASE: u8 = 1;
const ROW: u8 = 2;

/// What the leader is to do. Each order may be given again: the second time it changes nothing, or takes the next step.
#[derive(Clone, Copy, Debug)]
pub(super) enum Order<'a> {
    Look,
    Begin { run: u64, may_replace: bool, revision: u64 },
    Stage { run: u64, number: u64, items: &'a [u8] },
    Commit { run: u64, items: u64 },
    Discard { run: u64 },
    Step { bytes: u64 },
}

/// A part of the backup.
pub(super) enum Item<'a> {
    Lease(StagedLease),
    Row { table: TableId, key: &'a [u8], row: Row },
}

/// How far the load is after an order.
#[derive(Clone, Copy, Debug)]
pub(super) struct Report {
    pub(super) load: Load,
    pub(super) rows_left: u64,
}

/// Whether a request is an order of a load.
pub(in crate::live) fn is_load(request: &[u8]) -> bool {
    matches!(request, [FORMAT, _, TASK, ..])
}

/// Whether an order must pass a full quota: a load that was committed or given up must end. Staging has paid for its rows.
pub(in crate::live) fn is_essential(request: &[u8]) -> bool {
    matches!(request, [FORMAT, _, TASK, COMMIT | DISCARD | STEP, ..])
}

/// The protocol whose load this order begins, if it begins one.
#[must_use]
pub fn begun_by(request: &[u8]) -> Option<ProtocolId> {
    Order::read(request).and_then(|(protocol, order)| matches!(order, Order::Begin { .. }).then_some(protocol))
}

impl<'a> Order<'a> {
    pub(super) fn encode(self, protocol: ProtocolId) -> Bytes {
        let with = |kind: u8, fields: &[&[u8]]| [&[FORMAT, protocol.0, TASK, kind], &fields.concat()[..]].concat();
        Bytes::from(match self {
            Order::Look => with(LOOK, &[]),
            Order::Begin { run, may_replace, revision } => {
                with(BEGIN, &[&run.to_le_bytes(), &[u8::from(may_replace)], &revision.to_le_bytes()])
            }
            Order::Stage { run, number, items } => with(STAGE, &[&run.to_le_bytes(), &number.to_le_bytes(), items]),
            Order::Commit { run, items } => with(COMMIT, &[&run.to_le_bytes(), &items.to_le_bytes()]),
            Order::Discard { run } => with(DISCARD, &[&run.to_le_bytes()]),
            Order::Step { bytes } => with(STEP, &[&bytes.to_le_bytes()]),
        })
    }

    pub(super) fn read(bytes: &'a [u8]) -> Option<(ProtocolId, Order<'a>)> {
        let [FORMAT, protocol, TASK, kind, fields @ ..] = bytes else { return None };
        let mut input = Input(fields);
        let order = match *kind {
            LOOK => Order::Look,
            BEGIN => Order::Begin { run: input.number()?, may_replace: input.flag()?, revision: input.number()? },
            STAGE => {
                Order::Stage { run: input.number()?, number: input.number()?, items: std::mem::take(&mut input.0) }
            }
            COMMIT => Order::Commit { run: input.number()?, items: input.number()? },
            DISCARD => Order::Discard { run: input.number()? },
            STEP => Order::Step { bytes: input.number()? },
            _ => return None,
        };
        input.0.is_empty().then_some((ProtocolId(*protocol), order))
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

    /// The items of an order, if all of them can be read and they are not too many.
    pub(super) fn read_all(bytes: &'a [u8]) -> Option<Vec<Item<'a>>> {
        let (mut input, mut items) = (Input(bytes), Vec::new());
        while !input.0.is_empty() && items.len() < ROWS_PER_ORDER {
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
