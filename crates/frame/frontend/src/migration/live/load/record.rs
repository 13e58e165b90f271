//! The rows of a load in the table of imports. Numbers in values are little-endian. It decides nothing.
//!
//! | key, behind the protocol's number | value |
//! |---|---|
//! | 2 | [`Load`]: phase (1), 0, or 1 if it may replace data, 2 for a reset, or 3 if it clears first (1), then its numbers (8 each) |
//! | 3, lease ID of the backup | [`StagedLease`]: its three numbers (8 each) |
//! | 4, table, key | the row, as snapshots hold it |

use std::ops::Bound;

use node::ProtocolId;
use state::{LeaseId, Row, State, TableId, Transaction};

use crate::migration::live::request::Input;
use crate::migration::live::{IMPORTS, lease_order};

const LOAD: u8 = 2;
pub(super) const LEASES: u8 = 3;
pub(super) const ROWS: u8 = 4;

/// The kind of a load that is a reset.
const RESET: u8 = 2;
/// The kind of a load that clears first. Only its record has [`Load::kept_rows`].
const CLEARS_FIRST: u8 = 3;

/// How far a load is. The protocol is closed in all phases from `Holding` on.
///
/// `Holding` to `Granting` follow the commit. A load that clears first passes `Closing` to `Refilling` in place of `Staging`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// No load is under way.
    #[default]
    Idle,
    /// The command sends rows.
    Staging,
    /// The load was given up, and its staged rows are removed.
    Discarding,
    /// The old leases are kept from expiring.
    Holding,
    /// The old rows are removed.
    Clearing,
    /// The old leases are revoked.
    Revoking,
    /// The new leases get their IDs.
    Reserving,
    /// The staged rows move into the protocol's tables.
    Placing,
    /// The time of the new leases begins.
    Granting,
    /// As `Holding`, before the commit.
    Closing,
    /// The old rows are removed, except those that the protocol's rules merge. So are the staged rows of an earlier command.
    Emptying,
    /// The old leases without rows are revoked.
    Releasing,
    /// The command sends rows. The leader never gives this phase up, because it has no old data to return to.
    Refilling,
}

const PHASES: [Phase; 13] = [
    Phase::Idle,
    Phase::Staging,
    Phase::Discarding,
    Phase::Holding,
    Phase::Clearing,
    Phase::Revoking,
    Phase::Reserving,
    Phase::Placing,
    Phase::Granting,
    Phase::Closing,
    Phase::Emptying,
    Phase::Releasing,
    Phase::Refilling,
];

impl Phase {
    pub(super) fn is_closed(self) -> bool {
        self >= Phase::Holding
    }

    /// Whether the leader has steps to take.
    pub(super) fn has_steps(self) -> bool {
        self >= Phase::Discarding && self != Phase::Refilling
    }

    /// Whether the command may send rows, and commit.
    pub(super) fn takes_rows(self) -> bool {
        matches!(self, Phase::Staging | Phase::Refilling)
    }

    /// Whether the old data are given up, and no new ones are committed.
    pub(super) fn is_cleared(self) -> bool {
        self >= Phase::Closing
    }
}

/// The newest load of a protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Load {
    pub(super) phase: Phase,
    pub(super) may_replace: bool,
    /// It loads nothing and keeps nothing, so that a new live import can begin.
    pub(super) is_reset: bool,
    /// The old data go before the new ones are staged.
    pub(super) clears_first: bool,
    /// The random number of the command that began it.
    pub(super) run: u64,
    /// The run of the last load that was finished, or 0.
    pub(super) generation: u64,
    /// Requests with rows that were carried out.
    pub(super) requests: u64,
    /// Bytes that were staged, until the commit.
    pub(super) staged_bytes: u64,
    /// The revision of the backup. At the end, the revision from which clients go on.
    pub(super) revision: u64,
    /// The last lease that this phase has handled, or none.
    pub(super) cursor: LeaseId,
    /// Leases that got a new ID.
    pub(super) renumbered: u64,
    /// Old rows that `Emptying` has passed and left in their tables.
    pub(super) kept_rows: u64,
}

impl Load {
    pub(super) fn row(state: &State, protocol: ProtocolId) -> Option<&Row> {
        // Each request asks, and most ensembles never import.
        if state.is_empty(IMPORTS) { None } else { state.get(IMPORTS, &[protocol.0, LOAD]) }
    }

    pub(super) fn of(state: &State, protocol: ProtocolId) -> Load {
        Load::row(state, protocol).and_then(|row| Load::read(&mut Input(row.value()))).unwrap_or_default()
    }

    pub(super) fn put(&self, transaction: &mut Transaction<'_>, protocol: ProtocolId) {
        transaction.put(IMPORTS, &[protocol.0, LOAD], &self.encode(), LeaseId::NONE);
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let Load { phase, run, generation, requests, staged_bytes, revision, cursor, renumbered, .. } = *self;
        let (kind, kept_rows): (u8, &[u8]) = match self {
            Load { clears_first: true, .. } => (CLEARS_FIRST, &self.kept_rows.to_le_bytes()),
            Load { is_reset: true, .. } => (RESET, &[]),
            _ => (u8::from(self.may_replace), &[]),
        };
        let numbers = [run, generation, requests, staged_bytes, revision, cursor.0.cast_unsigned(), renumbered];
        [&[phase as u8, kind], numbers.map(u64::to_le_bytes).as_flattened(), kept_rows].concat()
    }

    pub(super) fn read(input: &mut Input<'_>) -> Option<Load> {
        let phase = *PHASES.get(usize::from(input.byte()?))?;
        let kind = input.byte()?;
        Some(Load {
            phase,
            may_replace: kind != 0,
            is_reset: kind == RESET,
            clears_first: kind == CLEARS_FIRST,
            run: input.number()?,
            generation: input.number()?,
            requests: input.number()?,
            staged_bytes: input.number()?,
            revision: input.number()?,
            cursor: LeaseId(input.number()?.cast_signed()),
            renumbered: input.number()?,
            kept_rows: if kind == CLEARS_FIRST { input.number()? } else { 0 },
        })
    }
}

/// A number that changes with each finished load of a protocol. `None`: a load has closed the protocol.
#[must_use]
pub fn generation(state: &State, protocol: ProtocolId) -> Option<u64> {
    let load = Load::of(state, protocol);
    (!load.phase.is_closed()).then_some(load.generation)
}

/// Whether a load has cleared the protocol, and is not committed. Only a command can end that.
#[must_use]
pub fn is_cleared(state: &State, protocol: ProtocolId) -> bool {
    Load::of(state, protocol).phase.is_cleared()
}

/// A lease of the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StagedLease {
    /// Its ID in the ensemble. None: it needs a new one.
    pub(super) id: LeaseId,
    pub(super) ttl_milliseconds: u64,
    /// Its rows in the backup that were not found in the ensemble so far. `u64::MAX`: the ensemble has other rows of it.
    pub(super) unmatched_rows: u64,
}

impl StagedLease {
    pub(super) const BYTES: usize = 34;

    pub(super) fn key(protocol: ProtocolId, id: LeaseId) -> Vec<u8> {
        [&[protocol.0, LEASES][..], &lease_order(id).to_be_bytes()].concat()
    }

    /// The ID in the backup, by the key of the row.
    pub(super) fn id_in(key: &[u8]) -> LeaseId {
        LeaseId(key.last_chunk().copied().map_or(0, i64::from_be_bytes))
    }

    pub(super) fn of(state: &State, protocol: ProtocolId, id: LeaseId) -> Option<StagedLease> {
        StagedLease::read(&mut Input(state.get(IMPORTS, &StagedLease::key(protocol, id))?.value()))
    }

    pub(super) fn put(&self, transaction: &mut Transaction<'_>, protocol: ProtocolId, id: LeaseId) {
        transaction.put(IMPORTS, &StagedLease::key(protocol, id), &self.encode(), LeaseId::NONE);
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        [self.id.0.cast_unsigned(), self.ttl_milliseconds, self.unmatched_rows].map(u64::to_le_bytes).concat()
    }

    pub(super) fn read(input: &mut Input<'_>) -> Option<StagedLease> {
        let id = LeaseId(input.number()?.cast_signed());
        Some(StagedLease { id, ttl_milliseconds: input.number()?, unmatched_rows: input.number()? })
    }
}

/// Bytes that the key of a staged row has before the row's own key.
pub(super) const ROW_PREFIX_BYTES: usize = 3;

pub(super) fn row_key(protocol: ProtocolId, table: TableId, key: &[u8]) -> Vec<u8> {
    [&[protocol.0, ROWS, table.0], key].concat()
}

/// How many rows and leases are staged.
pub(super) fn staged_count(state: &State, protocol: ProtocolId) -> u64 {
    state.count(IMPORTS, Bound::Included(&[protocol.0, LEASES]), Bound::Excluded(&[protocol.0, ROWS + 1])) as u64
}
