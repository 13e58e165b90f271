//! The reads that wait on a leader. A *round* is a batch of reads that one numbered heartbeat confirms.

use std::collections::VecDeque;

use crate::types::basic::{Index, Tag};

/// A leader's unanswered reads.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct ReadIndexQueue {
    /// The newest round begun. Rounds count from 1.
    issued: u64,
    /// Reads that wait for the next round.
    waiting: Vec<Tag>,
    /// Rounds begun and not confirmed, in order.
    rounds: VecDeque<ReadIndexRound>,
    /// The number of reads in `waiting` and `rounds`.
    count: usize,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct ReadIndexRound {
    number: u64,
    /// The read index: the leader's commit index when the round began.
    index: Index,
    /// The caller's IDs of the reads.
    tags: Vec<Tag>,
}

impl ReadIndexQueue {
    /// The newest round begun.
    pub(crate) fn issued(&self) -> u64 {
        self.issued
    }

    /// The number of unanswered reads.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Whether any read has no round yet.
    pub(crate) fn needs_round(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Adds a read to the next round.
    pub(crate) fn push(&mut self, tag: Tag) {
        self.waiting.push(tag);
        self.count += 1;
    }

    /// Begins a round with the read index `index`, and returns its number, which is unique in this term.
    pub(crate) fn begin_round(&mut self, index: Index) -> u64 {
        self.issued += 1;
        let tags = std::mem::take(&mut self.waiting);
        self.rounds.push_back(ReadIndexRound { number: self.issued, index, tags });
        self.issued
    }

    /// Removes the oldest round if its number is at most `confirmed`, and returns its reads and read index.
    pub(crate) fn pop_confirmed(&mut self, confirmed: u64) -> Option<(Vec<Tag>, Index)> {
        let round = self.rounds.pop_front_if(|round| round.number <= confirmed)?;
        self.count -= round.tags.len();
        Some((round.tags, round.index))
    }

    /// All unanswered reads, oldest first.
    pub(crate) fn into_tags(self) -> impl Iterator<Item = Tag> {
        self.rounds.into_iter().flat_map(|round| round.tags).chain(self.waiting)
    }
}
