//! Positions of Raft entries in the log's segments, for reads and purges.
//!
//! A *record* is one write in a segment file, and its `previous` is the entry before its first one. The *ballot* is
//! Raft's term and vote. The *base* is the entry after which the log begins. A *purge* removes the segments before the
//! base. A segment's *generation* is its number.

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};

use log::{Place, Sequence};
use raft::{Index, LogId, Write};

use super::intact_entries::{INDEX_INTERVAL_BYTES, IntactEntries};
use crate::Batch;
use member::DurableMark;

/// A sparse index of the log. The log writer extends it, and readers share it. Its lock is never held during I/O.
#[derive(Clone, Debug, Default)]
pub struct LogIndex(Arc<Mutex<Places>>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::shell) struct Places {
    /// The indexed records, each with the index of the entry before it. Both values increase strictly.
    records: Vec<(Place, Index)>,
    /// The newest durable record, and the last entry of the log then.
    end: (Sequence, LogId),
    /// The entries in the segments that a repair has set aside.
    pub(in crate::shell) set_aside: IntactEntries,
    /// The newest segment in which a reader has found damage. The writer moves on to a new segment, so that the damaged
    /// one can be purged.
    pub(in crate::shell) damaged_generation: u64,
    /// The newest committed entry, which the writer stores after the last record.
    pub(in crate::shell) committed: LogId,
    /// The member's limit for all files of the log together, in bytes.
    pub(super) files_bytes: Option<u64>,
    /// The generations of the segments that must exist. A segment joins after its creation, and leaves before its purge.
    pub(super) live: Range<u64>,
}

impl LogIndex {
    pub(in crate::shell) fn lock(&self) -> MutexGuard<'_, Places> {
        self.0.lock().expect("no holder of the index panics")
    }

    /// A record at or shortly before the one that holds this entry, and the newest durable record.
    pub(in crate::shell) fn find(&self, index: Index) -> Option<(Place, Sequence)> {
        let places = self.lock();
        let position = places.records.partition_point(|&(_, previous)| previous < index);
        Some((places.records[position.checked_sub(1)?].0, places.end.0))
    }

    /// The newest durable record with entries or a ballot (term and vote).
    pub(in crate::shell) fn durable(&self) -> Sequence {
        self.lock().end.0
    }

    /// Records that the segment of this generation is damaged.
    pub(in crate::shell) fn note_damage(&self, generation: u64) {
        let places = &mut *self.lock();
        places.damaged_generation = places.damaged_generation.max(generation);
    }

    /// Records [`MemberEffects::committed`](crate::MemberEffects::committed).
    pub fn note_commit(&self, committed: LogId) {
        self.lock().committed = committed;
    }

    /// Records [`MemberEffects::log_files_bytes`](crate::MemberEffects::log_files_bytes).
    pub fn limit_files(&self, bytes: u64) {
        self.lock().files_bytes = Some(bytes);
    }

    /// The generations of the segments that must exist.
    pub(in crate::shell) fn live_segments(&self) -> Range<u64> {
        self.lock().live.clone()
    }

    /// The last durable entry.
    pub(crate) fn last(&self) -> LogId {
        self.lock().end.1
    }
}

/// The writer's knowledge of the log, from which it decides which segments can be purged.
///
/// After a purge, a start replays from some record R, as if the log began after R's `previous`. The result equals that
/// of a full replay under two conditions:
///
/// 1. The remaining records hold the newest ballot, and a base at or after R's `previous`.
/// 2. No later record truncates the log to before R's `previous`.
///
/// Every record carries the ballot. For a base at entry C, R is the last record with `previous` at or before C, but no
/// later than the record with the base. An earlier record that meets (2) works too. So `index` can be sparse, as long
/// as it has the first record of each segment.
#[derive(Debug, Default)]
pub(in crate::shell) struct Layout {
    pub(in crate::shell) index: LogIndex,
    /// The record with the newest base, and the index of that base.
    pub(in crate::shell) base: Option<(Sequence, Index)>,
    /// The ballot, the last entry and the commit that result from all records.
    pub(in crate::shell) mark: DurableMark,
    /// A record that marks acknowledged entries as missing, and the last of them. `None` once they are restored.
    pub(in crate::shell) missing: Option<(Sequence, LogId)>,
}

impl Layout {
    /// Registers an appended record.
    pub(in crate::shell) fn add(&mut self, place: Place, write: &Write<Batch>) {
        let sequence = place.sequence;
        self.mark.add(write);
        self.missing = self.missing.filter(|&(_, lost)| self.mark.last < lost);
        let base = write.base.as_ref().map(|base| (sequence, base.last.index));
        self.base = base.filter(|&(_, at)| self.base.is_none_or(|(_, newest)| newest <= at)).or(self.base);
        let previous = write.previous.index;
        let Places { records, end, set_aside, .. } = &mut *self.index.lock();
        set_aside.note_written(write);
        *end = (sequence, self.mark.last);
        while records.pop_if(|(_, before)| *before >= previous).is_some() {}
        let is_near = |(last, _): &(Place, Index)| {
            last.generation == place.generation && place.offset < last.offset + INDEX_INTERVAL_BYTES
        };
        if !records.last().is_some_and(is_near) {
            records.push((place, previous));
        }
    }

    /// Registers a record that marks the entries up to `lost` as missing.
    pub(in crate::shell) fn add_missing(&mut self, sequence: Sequence, lost: LogId) {
        self.missing = (self.mark.last < lost).then_some((sequence, lost));
    }

    /// The last acknowledged entry, while the log has not reached it again.
    pub(in crate::shell) fn missing(&self) -> Option<LogId> {
        self.missing.map(|(_, lost)| lost)
    }

    /// The oldest record that a purge must keep, if `base_record` sets the log's base to `base`.
    pub(in crate::shell) fn keep_from(&self, base: Index, base_record: Sequence) -> Option<Sequence> {
        let records = &self.index.lock().records;
        let position = records.partition_point(|&(place, previous)| previous <= base && place.sequence <= base_record);
        Some(records[position.checked_sub(1)?].0.sequence)
    }

    pub(in crate::shell) fn forget_before(&mut self, sequence: Sequence) {
        self.index.lock().records.retain(|(place, _)| place.sequence >= sequence);
    }
}
