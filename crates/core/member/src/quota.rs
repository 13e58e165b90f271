//! The quota in force. It follows from the settings, from the memory of the smallest voter, and from the feature level.

use serde::{Deserialize, Serialize};
use state::{State, TableSpec};

use crate::release::ONE_COPY_VERSION;
use crate::{Limits, Protocol, ProtocolId};

/// A row's place in its tree, and the head of its allocation.
const ROW_BYTES: u64 = 96;

/// A protocol's reserve is at most the quota divided by this number.
const RESERVES_PER_QUOTA: u64 = 16;
/// The reserve of a quota that follows from the memory is at most the memory divided by this number.
pub const RESERVES_PER_MEMORY: u64 = 64;
/// While a voter's memory is full, a reserve is at most the data divided by this number. All of them fit behind that mark.
const RESERVES_PER_FULL_DATA: u64 = 256;

/// The limit of the live data of all protocols.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quota {
    /// Above it, the diary, the status and the metrics warn.
    pub soft_bytes: u64,
    /// Above it, writes that add data are refused (`Reason::OverQuota`).
    pub hard_bytes: u64,
    /// Bytes that each protocol may hold although `hard_bytes` is reached.
    pub reserve_bytes: u64,
    /// The overhead that counts for each row, and twice for a row with a lease. It also counts for each lease, whose
    /// deadline and age are outside the state. 0 unless the quota follows from the memory.
    pub row_bytes: u64,
    /// The limit that decides `hard_bytes`.
    pub source: QuotaSource,
}

/// The limit that decides a quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum QuotaSource {
    /// `quota.hard_bytes`.
    #[default]
    Setting,
    /// The memory of the smallest voter.
    Memory,
    /// The margin that members of an older version need.
    Upgrade,
    /// The measured size of a voter's process.
    FullMemory,
}

impl QuotaSource {
    /// The step that gives more room, as the end of "Delete data, or …".
    #[must_use]
    pub fn remedy(self) -> &'static str {
        match self {
            QuotaSource::Setting => "raise the quota",
            QuotaSource::Memory => "give each voter more memory, and raise limits.memory_bytes if it is set",
            QuotaSource::Upgrade => "finish the upgrade, which raises the quota: `conclave upgrade status`",
            QuotaSource::FullMemory => "close connections and watches, or add memory: a voter's memory is full",
        }
    }
}

impl Quota {
    /// The quota of a cluster that has finished its upgrade, and whose voters all have these limits.
    #[must_use]
    pub fn of(limits: &Limits) -> Quota {
        Quota::among(limits, u64::MAX, ONE_COPY_VERSION)
    }

    /// The quota at this version of the feature level, if the memory of the other voters allows `voters_bytes`.
    pub(crate) fn among(limits: &Limits, voters_bytes: u64, version: u16) -> Quota {
        let stated = Quota {
            soft_bytes: limits.quota_soft_bytes,
            hard_bytes: limits.quota_hard_bytes,
            reserve_bytes: limits.quota_hard_bytes / RESERVES_PER_QUOTA,
            row_bytes: 0,
            source: QuotaSource::Setting,
        };
        let in_memory = limits.memory_quota_bytes.unwrap_or(u64::MAX).min(voters_bytes);
        if limits.is_quota_stated || in_memory > stated.hard_bytes {
            return stated;
        }

        let (hard_bytes, source) = match limits.two_copies_quota_bytes {
            Some(bytes) if version < ONE_COPY_VERSION && bytes < in_memory => (bytes, QuotaSource::Upgrade),
            _ => (in_memory, QuotaSource::Memory),
        };
        let memory_bytes = limits.memory_bytes.unwrap_or(u64::MAX);
        let reserve_bytes = (hard_bytes / RESERVES_PER_QUOTA).min(memory_bytes / RESERVES_PER_MEMORY);
        Quota { reserve_bytes, row_bytes: ROW_BYTES, source, ..stated.lowered_to(hard_bytes) }
    }

    /// This quota while a voter's memory is full with data of `bytes`.
    pub(crate) fn stopped_at(self, bytes: u64) -> Quota {
        if bytes >= self.hard_bytes {
            return self;
        }
        let reserve_bytes = self.reserve_bytes.min(bytes / RESERVES_PER_FULL_DATA);
        Quota { reserve_bytes, source: QuotaSource::FullMemory, ..self.lowered_to(bytes) }
    }

    fn lowered_to(self, hard_bytes: u64) -> Quota {
        if hard_bytes == self.hard_bytes {
            return self;
        }
        Quota { hard_bytes, soft_bytes: self.soft_bytes.min(hard_bytes / 4 * 3), ..self }
    }

    /// The size of all data, as this quota counts it.
    #[must_use]
    pub fn counted_bytes(&self, state: &State) -> u64 {
        state.bytes() + self.overhead(counted_rows(state), state.key_copy_bytes())
    }

    /// The bytes that this quota counts on top of [`bytes_used`](crate::bytes_used). Tiny rows take many times their
    /// size in memory.
    #[must_use]
    pub fn row_overhead(&self, state: &State, protocol: ProtocolId, tables: &[TableSpec]) -> u64 {
        self.table_overhead(state, tables) + state.lease_count_of(protocol.0) as u64 * self.row_bytes
    }

    fn table_overhead(&self, state: &State, tables: &[TableSpec]) -> u64 {
        if self.row_bytes == 0 {
            return 0;
        }
        let tables = tables.iter().map(|table| table.id).filter(|id| !id.is_decision_table());
        tables.map(|id| self.overhead(state.len(id) + state.leased_len(id), state.table_key_copy_bytes(id))).sum()
    }

    /// Long keys count with their copies, so that deleting them always fits.
    fn overhead(&self, rows: usize, key_copy_bytes: u64) -> u64 {
        if self.row_bytes == 0 { 0 } else { rows as u64 * self.row_bytes + key_copy_bytes }
    }

    /// The part of [`Quota::counted_bytes`] that a protocol's [old versions](Protocol::old_version_tables) take.
    #[must_use]
    pub fn old_version_bytes(&self, state: &State, protocol: &dyn Protocol) -> u64 {
        let tables = protocol.old_version_tables();
        tables.iter().map(|table| state.table_bytes(table.id)).sum::<u64>() + self.table_overhead(state, tables)
    }

    /// The bytes by which the data may still grow.
    #[must_use]
    pub fn free_bytes(&self, state: &State) -> u64 {
        self.hard_bytes.saturating_sub(self.counted_bytes(state))
    }
}

/// How often [`Quota::row_bytes`] counts for all data.
fn counted_rows(state: &State) -> usize {
    state.rows() + state.leased_rows() + state.lease_count()
}

/// An estimate of the memory that the data and their history take.
pub(crate) fn state_memory_bytes(state: &State) -> u64 {
    let rows = counted_rows(state) as u64;
    let history: u64 = state.histories().map(|history| history.bytes() + history.bytes_at_point()).sum();
    state.bytes() + state.decision_bytes() + rows * ROW_BYTES + history
}
