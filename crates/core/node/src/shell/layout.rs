//! Positions of the entries in the log, as far as a purge of segments needs them. It may not know the log itself.

use log::Sequence;
use raft::{Index, LogId, Write};

use crate::Batch;
use member::DurableMark;

/// Where in the log the entries are, as far as giving back segments needs to know.
///
/// A log that begins in the middle is read from a record R on, as if it began behind R's `previous`. That gives the
/// same result as the whole if (1) what is left holds a record with a base at or behind that place, and a ballot at or
/// behind the newest before R, and (2) no later record reaches back before it. Every record carries the ballot, and for
/// a base at entry C, R is the last record whose `previous` is at or before C and that is not behind the one that names the
/// base: `places` holds just the records that can be that for some C.
#[derive(Clone, Debug, Default)]
pub(super) struct Layout {
    /// Strictly increasing in both.
    pub(super) places: Vec<(Sequence, Index)>,
    /// The record with the newest base, and where that is.
    pub(super) base: Option<(Sequence, Index)>,
    /// What all of it promises together.
    pub(super) promise: DurableMark,
    /// The newest record that says that something was lost, as long as it is.
    pub(super) missing: Option<(Sequence, LogId)>,
}

impl Layout {
    /// A record was added behind the others.
    pub(super) fn add(&mut self, sequence: Sequence, write: &Write<Batch>) {
        self.promise.add(write);
        self.missing = self.missing.filter(|&(_, lost)| self.promise.last < lost);
        let base = write.base.as_ref().map(|base| (sequence, base.last.index));
        self.base = base.filter(|&(_, at)| self.base.is_none_or(|(_, newest)| newest <= at)).or(self.base);
        let previous = write.previous.index;
        while self.places.last().is_some_and(|&(_, place)| place >= previous) {
            self.places.pop();
        }
        self.places.push((sequence, previous));
    }

    /// A record was added that says that something was lost.
    pub(super) fn add_missing(&mut self, sequence: Sequence, lost: LogId) {
        self.missing = Some((sequence, lost)).filter(|_| self.promise.last < lost);
    }

    /// What was lost and is not back.
    pub(super) fn missing(&self) -> Option<LogId> {
        self.missing.map(|(_, lost)| lost)
    }

    /// The record from which the log must be kept, for a log whose base is at `base` as the record `said` says.
    pub(super) fn keep_from(&self, base: Index, said: Sequence) -> Option<Sequence> {
        let position = self.places.partition_point(|&(sequence, place)| place <= base && sequence <= said);
        Some(self.places[position.checked_sub(1)?].0)
    }

    pub(super) fn forget_before(&mut self, sequence: Sequence) {
        self.places.retain(|&(place, _)| place >= sequence);
    }
}
