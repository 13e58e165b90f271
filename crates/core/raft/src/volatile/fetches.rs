//! The pending disk reads of entries that were evicted from memory, and the results that wait to be applied.

use std::collections::{BTreeSet, VecDeque};

use crate::interface::effects::Reader;
use crate::types::basic::{Entry, Index, Payload};
use crate::types::entries::Entries;

/// The number of read results that may wait to be applied. With two, reading and applying overlap.
const READ_AHEAD: usize = 2;

/// A member's reads of its own log on the disk.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Fetches<P> {
    under_way: BTreeSet<Reader>,
    /// Consecutive batches of committed entries, each with the index before its first entry.
    to_apply: VecDeque<(Index, Entries<P>)>,
    /// After a failed read on the leader, a peer that lacks entries up to this index gets a snapshot.
    unreadable: Index,
}

impl<P> Default for Fetches<P> {
    fn default() -> Self {
        Self { under_way: BTreeSet::new(), to_apply: VecDeque::new(), unreadable: Index::ZERO }
    }
}

impl<P: Payload> Fetches<P> {
    /// The bytes of the buffered entries.
    pub(crate) fn weight(&self) -> usize {
        self.to_apply.iter().flat_map(|(_, entries)| entries).map(Entry::weight).sum()
    }

    /// Whether another result may be buffered.
    pub(crate) fn has_room(&self) -> bool {
        self.to_apply.len() < READ_AHEAD
    }

    /// A peer that lacks entries up to this index needs a snapshot.
    pub(crate) fn unreadable(&self) -> Index {
        self.unreadable
    }

    /// Stops reading the entries up to `index` for peers, after a failed read.
    pub(crate) fn mark_unreadable(&mut self, index: Index) {
        self.unreadable = index;
    }

    /// Forgets earlier failures, so that a new leader tries its disk again.
    pub(crate) fn clear_unreadable(&mut self) {
        self.unreadable = Index::ZERO;
    }

    /// Buffers committed entries that follow the index `before`.
    pub(crate) fn buffer(&mut self, before: Index, entries: Entries<P>) {
        self.to_apply.push_back((before, entries));
    }

    /// Registers a read. Returns `false` if this reader already has one.
    pub(crate) fn begin(&mut self, reader: Reader) -> bool {
        self.under_way.insert(reader)
    }

    /// Ends a read. Returns `false` if this reader has none.
    pub(crate) fn finish(&mut self, reader: Reader) -> bool {
        self.under_way.remove(&reader)
    }

    /// The last index that is applied or buffered.
    pub(crate) fn end(&self, applied: Index) -> Index {
        self.to_apply.back().map_or(applied, |run| end_of(run).max(applied))
    }

    /// The buffered entries after `applied`.
    pub(crate) fn after(&self, applied: Index) -> impl Iterator<Item = &Entry<P>> {
        self.to_apply.iter().flat_map(move |(before, entries)| {
            entries.iter().skip(usize::try_from(applied.ahead_of(*before)).unwrap_or(usize::MAX))
        })
    }

    /// Drops the results that are fully applied.
    pub(crate) fn release(&mut self, applied: Index) {
        while self.to_apply.pop_front_if(|run| end_of(run) <= applied).is_some() {}
    }
}

fn end_of<P>((before, entries): &(Index, Entries<P>)) -> Index {
    Index(before.0 + entries.len() as u64)
}
