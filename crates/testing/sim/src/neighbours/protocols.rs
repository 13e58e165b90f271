//! A greedy protocol and a quiet one. Their rows record each decision, so the final state shows any broken rule.

use std::ops::Bound;

use bytes::Bytes;
use node::{Context, Protocol, ProtocolId, Step};
use state::{History, LeaseId, State, TableId, TableSpec, Transaction};

pub(super) const GREEDY: ProtocolId = ProtocolId(7);
pub(super) const QUIET: ProtocolId = ProtocolId(6);

/// Rows that are put and deleted in multiples of [`BULK_ROWS`].
pub(super) const BULK: TableId = TableId(0x70);
/// Rows of multi-step requests, by request number and row number.
const SPREAD: TableId = TableId(0x71);
/// The last request of each stream, and a marker row if a request ran out of order.
const STREAMS: TableId = TableId(0x72);
const NOTES: TableId = TableId(0x60);

pub(super) const BULK_ROWS: u64 = 3_000;
pub(super) const SPREAD_ROWS: u64 = 2_000;
pub(super) const LEASE: LeaseId = LeaseId(1);
const LEASE_MILLISECONDS: u64 = 1_000;
const OUT_OF_ORDER: &[u8] = b"out of order";

pub(super) const TABLES: [TableSpec; 4] = [
    TableSpec { id: NOTES, name: "notes", history: History::Kept },
    TableSpec { id: BULK, name: "bulk", history: History::Kept },
    TableSpec { id: SPREAD, name: "spread", history: History::EventsOnly },
    TableSpec { id: STREAMS, name: "streams", history: History::Unversioned },
];

/// The kinds of request of the greedy protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GreedyLoad {
    /// Puts a large value.
    Flood,
    /// Puts many rows in steps.
    Spread,
    /// Puts many rows at once.
    Fill,
    /// Deletes all rows of `Fill` at once.
    Clear,
    /// Looks up many rows that do not exist.
    Scan,
    /// Puts some rows, and panics.
    Panic,
}

impl GreedyLoad {
    pub(super) const ALL: [GreedyLoad; 6] = [
        GreedyLoad::Flood,
        GreedyLoad::Spread,
        GreedyLoad::Fill,
        GreedyLoad::Clear,
        GreedyLoad::Scan,
        GreedyLoad::Panic,
    ];

    /// Encodes a request. `number` must rise within a stream.
    pub(super) fn encode(self, stream: u64, number: u64) -> Bytes {
        let padding = vec![0; if self == GreedyLoad::Flood { 4_000 } else { 0 }];
        [&[self as u8][..], &stream.to_be_bytes(), &number.to_be_bytes(), &padding].concat().into()
    }
}

/// How many rows the steps of a request have put. `None` if one is missing in between, or was put twice.
pub(super) fn spread_rows(state: &State, number: u64) -> Option<u64> {
    let mut rows = state.prefix(SPREAD, &number.to_be_bytes());
    let mut count = 0_u64;
    while let Some((key, row)) = rows.next() {
        (key[8..] == count.to_be_bytes() && row.version() == 1).then_some(())?;
        count += 1;
    }
    Some(count)
}

/// Whether no step of a request came after a later request of its stream.
pub(super) fn kept_order(state: &State) -> bool {
    state.get(STREAMS, OUT_OF_ORDER).is_none()
}

pub(super) struct Greedy;

impl Protocol for Greedy {
    fn id(&self) -> ProtocolId {
        GREEDY
    }

    fn tables(&self) -> &'static [TableSpec] {
        &TABLES[1..]
    }

    fn prepare(&self, _: &Context, _: &mut Transaction<'_>, _: &[u8]) -> Bytes {
        unreachable!("the leader calls `step`")
    }

    fn step(&self, _: &Context, transaction: &mut Transaction<'_>, request: &[u8], cursor: &[u8]) -> Step {
        let stream = &request[1..9];
        let number = &request[9..17];
        if transaction.state().get(STREAMS, stream).is_some_and(|last| last.value() > number) {
            transaction.put(STREAMS, OUT_OF_ORDER, number, LeaseId::NONE);
        }
        transaction.put(STREAMS, stream, number, LeaseId::NONE);
        let key = |row: u64| [number, &row.to_be_bytes()].concat();
        match GreedyLoad::ALL[usize::from(request[0])] {
            GreedyLoad::Flood => transaction.put(SPREAD, b"flood", request, LeaseId::NONE),
            GreedyLoad::Spread => {
                for row in cursor.try_into().map_or(0, u64::from_be_bytes)..SPREAD_ROWS {
                    if transaction.is_spent() {
                        return Step::More(Bytes::copy_from_slice(&row.to_be_bytes()));
                    }
                    transaction.put(SPREAD, &key(row), b"", LeaseId::NONE);
                }
            }
            GreedyLoad::Fill => (0..BULK_ROWS).for_each(|row| transaction.put(BULK, &key(row), b"", LeaseId::NONE)),
            GreedyLoad::Clear => {
                transaction.allow_postponing();
                transaction.delete_range(BULK, Bound::Unbounded, Bound::Unbounded);
            }
            GreedyLoad::Scan => {
                (0..20_000).for_each(|row| assert!(transaction.state().get(SPREAD, &key(row)).is_none()));
            }
            GreedyLoad::Panic => {
                let rows = if number[7].is_multiple_of(2) { BULK_ROWS / 2 } else { 1 };
                (0..rows).for_each(|row| transaction.put(BULK, &key(row), b"", LeaseId::NONE));
                // Unwinds like a panic, but prints no message.
                std::panic::resume_unwind(Box::new("the greedy protocol has a bug"));
            }
        }
        Step::Done(Bytes::new())
    }

    fn expire(&self, _: &Context, _: &mut Transaction<'_>, _: LeaseId) {}
}

/// A protocol that stores each request as a key. The first request grants [`LEASE`], which is never granted again.
pub(super) struct Quiet;

impl Protocol for Quiet {
    fn id(&self) -> ProtocolId {
        QUIET
    }

    fn tables(&self) -> &'static [TableSpec] {
        &TABLES[..1]
    }

    fn prepare(&self, _: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        if transaction.state().is_empty(NOTES) {
            transaction.grant(LEASE, LEASE_MILLISECONDS, QUIET.0);
        }
        transaction.put(NOTES, request, b"", LeaseId::NONE);
        Bytes::new()
    }

    fn expire(&self, _: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        transaction.revoke(lease);
    }
}

/// Whether the quiet protocol's request is in a state.
pub(super) fn has_note(state: &State, number: u64) -> bool {
    state.get(NOTES, &number.to_be_bytes()).is_some()
}
