//! Replay of the log's records into the persistent state that Raft starts with. It may not know files.

use raft::{Entry, Inconsistent, LogId, Membership, Recovered, Write};

use crate::Batch;

/// Folds records, in order, of a log whose beginning may have been given back.
///
/// Such a log begins with whatever record its oldest segment begins with. It is read as if it began behind the entry
/// that this record follows: a guess, true at the latest when the record comes that says where the log begins (its
/// base), for nothing is given back before that is durable. Until then, older records may speak of places that are
/// gone: a base before the guess says nothing new, and a cut that reaches back before it only moves the guess.
///
/// A base before the known one says nothing new either: where a disk was full, the word of a snapshot may stand ahead of
/// that of an older one.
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
    /// Where the log begins is a guess.
    Guessed,
    /// The log is whole, or said where it begins.
    Known,
}

/// Why records do not make a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplayError {
    /// A record does not fit behind the ones before it.
    #[error(transparent)]
    Inconsistent(#[from] Inconsistent),
    /// The log begins in the middle and never says so.
    #[error("the log starts after entry {0}, and the entries before are missing")]
    NoBase(LogId),
}

impl LogReplay {
    /// A log of a member that was founded with this membership.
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

    /// Lets the next record take effect.
    ///
    /// # Errors
    /// It does not fit; nothing was changed.
    pub fn add(&mut self, mut write: Write<Batch>) -> Result<(), ReplayError> {
        if self.begin == Begin::Unknown {
            self.begin = if write.previous == LogId::default() { Begin::Known } else { Begin::Guessed };
            self.start_behind(&mut write);
        }
        if self.begin == Begin::Guessed {
            let guess = self.recovered.base.last.index;
            if write.cut.is_some_and(|cut| cut <= guess) {
                self.start_behind(&mut write);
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

    /// Where the log ends, as far as it was read.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.recovered.last()
    }

    /// What the log held.
    ///
    /// # Errors
    /// The log begins in the middle and never said so.
    pub fn finish(self) -> Result<Recovered<Batch>, ReplayError> {
        match self.begin {
            Begin::Guessed => Err(ReplayError::NoBase(self.recovered.base.last)),
            Begin::Unknown | Begin::Known => Ok(self.recovered),
        }
    }

    /// Forgets the entries read so far: the log begins behind what this record follows.
    fn start_behind(&mut self, write: &mut Write<Batch>) {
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
        let mut fold = LogReplay::new(Membership::of_voters([NodeId(1)]));
        for write in [write(Some(10), 15, 0), write(None, 15, 5), write(Some(12), 20, 0), write(Some(17), 20, 3)] {
            fold.add(write).expect("each record follows the one before it");
        }
        let folded = fold.finish().expect("the last base says where the log begins");
        assert_eq!((folded.base.last, folded.last()), (at(17), at(23)));
    }

    #[test]
    fn a_base_behind_the_word_of_a_newer_one_changes_nothing() {
        let mut fold = LogReplay::new(Membership::of_voters([NodeId(1)]));
        for write in [write(None, 0, 20), write(Some(17), 20, 0), write(Some(12), 20, 3)] {
            fold.add(write).expect("each record follows the one before it");
        }
        let folded = fold.finish().expect("the log is whole");
        assert_eq!((folded.base.last, folded.last()), (at(17), at(23)));
    }
}
