//! Replay of the log's records into the persistent state that Raft starts with.

use raft::{Entry, Inconsistent, LogId, Membership, Recovered, Write};

use crate::Batch;

/// Replays, in order, the records of a log whose oldest segments may have been purged.
///
/// The *base* is the snapshot after which the log begins. A purged log starts with an arbitrary record, so the replay
/// first guesses that the base is that record's previous entry. A later record states the real base, because no segment
/// is purged before such a record is durable. Until then, records may refer to purged entries: a base before the guess
/// is ignored, and a cut (truncation) before the guess moves the guess back.
///
/// A base before the known base is also ignored. After a full disk, the record of a newer snapshot may precede that of
/// an older one.
#[derive(Clone, Debug)]
pub struct LogReplay {
    recovered: Recovered<Batch>,
    begin: Begin,
    /// Bytes of the newest entries that stay in memory, and bytes that were added since the last eviction.
    kept_bytes: usize,
    added_bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Begin {
    /// No record was read yet.
    Unknown,
    /// The base is guessed from a record's previous entry.
    Guessed,
    /// The log was never purged, or a record has stated the base.
    Known,
}

/// The reason why the records do not form a valid log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplayError {
    /// A record does not continue the preceding records.
    #[error(transparent)]
    Inconsistent(#[from] Inconsistent),
    /// The first entries are missing, and no record states a base that covers them.
    #[error("the log starts after entry {0}, and the entries before are missing")]
    NoBase(LogId),
}

impl LogReplay {
    /// Starts a replay with the ensemble's initial membership.
    #[must_use]
    pub fn new(initial: Membership) -> LogReplay {
        LogReplay {
            recovered: Recovered::empty(initial),
            begin: Begin::Unknown,
            kept_bytes: usize::MAX,
            added_bytes: 0,
        }
    }

    /// Keeps only about this many bytes of the newest entries. Of the others, terms and memberships stay.
    #[must_use]
    pub fn keeping(self, bytes: u64) -> LogReplay {
        LogReplay { kept_bytes: usize::try_from(bytes).unwrap_or(usize::MAX), ..self }
    }

    /// Applies the next record.
    ///
    /// # Errors
    /// The record does not continue the preceding records.
    pub fn add(&mut self, mut write: Write<Batch>) -> Result<(), ReplayError> {
        if self.begin == Begin::Unknown {
            self.begin = if write.previous == LogId::default() { Begin::Known } else { Begin::Guessed };
            self.restart_at(&mut write);
        }
        if self.begin == Begin::Guessed {
            let guess = self.recovered.base.last.index;
            if write.cut.is_some_and(|cut| cut <= guess) {
                self.restart_at(&mut write);
            }
        }
        match &write.base {
            Some(base) if base.last.index < self.recovered.base.last.index => write.base = None,
            Some(_) => self.begin = Begin::Known,
            None => {}
        }
        self.added_bytes += write.append.iter().map(Entry::weight).sum::<usize>();
        self.recovered.absorb(write)?;
        if self.added_bytes >= self.kept_bytes {
            self.added_bytes = 0;
            self.recovered.evict(self.kept_bytes);
        }
        Ok(())
    }

    /// The last entry replayed so far.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.recovered.last()
    }

    /// Returns the recovered state.
    ///
    /// # Errors
    /// [`ReplayError::NoBase`] if the base is still a guess.
    pub fn finish(self) -> Result<Recovered<Batch>, ReplayError> {
        match self.begin {
            Begin::Guessed => Err(ReplayError::NoBase(self.recovered.base.last)),
            Begin::Unknown | Begin::Known => Ok(self.recovered),
        }
    }

    /// Discards the entries replayed so far, and takes `write.previous` as the base.
    fn restart_at(&mut self, write: &mut Write<Batch>) {
        write.cut = None;
        let membership = std::mem::take(&mut self.recovered.base.membership);
        self.recovered = Recovered { ballot: self.recovered.ballot, ..Recovered::empty(membership) };
        self.recovered.base.last = write.previous;
    }
}

#[cfg(test)]
mod tests {
    use raft::{Body, Entry, Index, NodeId, SnapshotMeta, Term, Ticket};

    use super::*;

    fn at(index: u64) -> LogId {
        LogId::new(Term(1), Index(index))
    }

    fn write(base: Option<u64>, previous: u64, entries: usize) -> Write<Batch> {
        let membership = Membership::of_voters([NodeId(1)]);
        let base = base.map(|base| SnapshotMeta { last: at(base), membership });
        let append = vec![Entry { term: Term(1), body: Body::Noop }; entries].into();
        Write { ticket: Ticket::NONE, ballot: None, cut: None, base, previous: at(previous), append }
    }

    #[test]
    fn a_log_may_begin_with_a_record_whose_base_lies_before_it() {
        let mut replay = LogReplay::new(Membership::of_voters([NodeId(1)]));
        for write in [write(Some(10), 15, 0), write(None, 15, 5), write(Some(12), 20, 0), write(Some(17), 20, 3)] {
            replay.add(write).expect("each record follows the one before it");
        }
        let recovered = replay.finish().expect("the last base says where the log begins");
        assert_eq!((recovered.base.last, recovered.last()), (at(17), at(23)));
    }

    #[test]
    fn an_older_base_after_a_newer_one_is_ignored() {
        let mut replay = LogReplay::new(Membership::of_voters([NodeId(1)]));
        for write in [write(None, 0, 20), write(Some(17), 20, 0), write(Some(12), 20, 3)] {
            replay.add(write).expect("each record follows the one before it");
        }
        let recovered = replay.finish().expect("the log is whole");
        assert_eq!((recovered.base.last, recovered.last()), (at(17), at(23)));
    }
}
