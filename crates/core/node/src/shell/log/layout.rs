//! Positions of the entries in the log, as far as a purge of segments and reads need them. It may not know the log itself.

use std::sync::{Arc, Mutex, MutexGuard};

use log::{Place, Sequence};
use raft::{Index, LogId, Write};

use super::intact_entries::{IntactEntries, PLACE_EVERY};
use crate::Batch;
use member::DurableMark;

/// A sparse index of the log. The log writer extends it, and readers share it. Its lock is never held during I/O.
#[derive(Clone, Debug, Default)]
pub struct LogIndex(Arc<Mutex<Places>>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::shell) struct Places {
    /// Some records, each with the entry that it follows. Strictly increasing in both.
    records: Vec<(Place, Index)>,
    /// The newest durable record, and the last entry of the log then.
    end: (Sequence, LogId),
    /// The entries in the segments that a repair has set aside.
    pub(in crate::shell) set_aside: IntactEntries,
    /// The newest segment in which a reader has found damage. The writer leaves it, so that it can be purged.
    pub(in crate::shell) damaged_generation: u64,
    /// The member's newest commit, for the note behind the log.
    pub(in crate::shell) committed: LogId,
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

    /// The newest durable record with entries or a ballot.
    pub(in crate::shell) fn durable(&self) -> Sequence {
        self.lock().end.0
    }

    /// A reader has found damage in the segment of this generation.
    pub(in crate::shell) fn note_damage(&self, generation: u64) {
        let places = &mut *self.lock();
        places.damaged_generation = places.damaged_generation.max(generation);
    }

    /// Takes [`MemberEffects::committed`](crate::MemberEffects::committed).
    pub fn note_commit(&self, committed: LogId) {
        self.lock().committed = committed;
    }

    /// The last durable entry.
    pub(crate) fn last(&self) -> LogId {
        self.lock().end.1
    }
}

/// Where in the log the entries are, as far as giving back segments needs to know.
///
/// A log that begins in the middle is read from a record R on, as if it began behind R's `previous`. That gives the
/// same result as the whole if (1) what is left holds a record with a base at or behind that place, and a ballot at or
/// behind the newest before R, and (2) no later record reaches back before it. Every record carries the ballot, and for
/// a base at entry C, R is the last record whose `previous` is at or before C and that is not behind the one that names the
/// base. An earlier record that meets (2) does as well, so `index` holds only some of them, and the first of each segment.
#[derive(Debug, Default)]
pub(in crate::shell) struct Layout {
    pub(in crate::shell) index: LogIndex,
    /// The record with the newest base, and where that is.
    pub(in crate::shell) base: Option<(Sequence, Index)>,
    /// What all of it promises together.
    pub(in crate::shell) promise: DurableMark,
    /// The newest record that says that something was lost, as long as it is.
    pub(in crate::shell) missing: Option<(Sequence, LogId)>,
}

impl Layout {
    /// A record was added behind the others.
    pub(in crate::shell) fn add(&mut self, place: Place, write: &Write<Batch>) {
        let sequence = place.sequence;
        self.promise.add(write);
        self.missing = self.missing.filter(|&(_, lost)| self.promise.last < lost);
        let base = write.base.as_ref().map(|base| (sequence, base.last.index));
        self.base = base.filter(|&(_, at)| self.base.is_none_or(|(_, newest)| newest <= at)).or(self.base);
        let previous = write.previous.index;
        let Places { records, end, set_aside, .. } = &mut *self.index.lock();
        set_aside.note_written(write);
        *end = (sequence, self.promise.last);
        while records.pop_if(|(_, before)| *before >= previous).is_some() {}
        let is_near = |(last, _): &(Place, Index)| {
            last.generation == place.generation && place.offset < last.offset + PLACE_EVERY
        };
        if !records.last().is_some_and(is_near) {
            records.push((place, previous));
        }
    }

    /// A record was added that says that something was lost.
    pub(in crate::shell) fn add_missing(&mut self, sequence: Sequence, lost: LogId) {
        self.missing = Some((sequence, lost)).filter(|_| self.promise.last < lost);
    }

    /// What was lost and is not back.
    pub(in crate::shell) fn missing(&self) -> Option<LogId> {
        self.missing.map(|(_, lost)| lost)
    }

    /// The record from which the log must be kept, for a log whose base is at `base` as the record `said` says.
    pub(in crate::shell) fn keep_from(&self, base: Index, said: Sequence) -> Option<Sequence> {
        let records = &self.index.lock().records;
        let position = records.partition_point(|&(place, previous)| previous <= base && place.sequence <= said);
        Some(records[position.checked_sub(1)?].0.sequence)
    }

    pub(in crate::shell) fn forget_before(&mut self, sequence: Sequence) {
        self.index.lock().records.retain(|(place, _)| place.sequence >= sequence);
    }
}
