//! The log since the last compaction: all its terms and memberships, and its newest entries. Older entries are
//! *evicted*: they are only on the disk.
//!
//! Invariants:
//! - Indexes are contiguous from `base.index + 1`.
//! - Terms never decrease along the log.
//! - The current membership is the last one in the log, or else that of the base.
//! - After all issued writes, the disk differs from the log only as `unstable` describes.
//!
//! `Storage` has the commit index, and asserts that no committed entry is truncated.
//!
//! The [crate's head](crate) defines the terms base, weight, ticket and ballot.

use std::collections::VecDeque;

use crate::interface::effects::Write;
use crate::storage::disk::Recovered;
use crate::storage::evicted::Evicted;
use crate::storage::runs::Runs;
use crate::types::basic::{Body, Entry, Index, LogId, Payload, SnapshotMeta, Term, Ticket};
use crate::types::entries::{Entries, fitting};
use crate::types::membership::Membership;

/// The Raft log of one member.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Log<P> {
    /// The last compacted entry.
    base: LogId,
    evicted: Evicted,
    /// The entries in memory. They follow the evicted ones, and take `weight` bytes.
    runs: Runs<P>,
    weight: usize,
    /// The term of the last entry, or of the base.
    last_term: Term,
    /// Memberships by ascending index. The first one always exists, and is at or before the base.
    memberships: VecDeque<(Index, Membership)>,
    unstable: Unstable,
}

/// How the disk will differ from the log once the writes handed out so far are done.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Unstable {
    /// The disk will equal the log up to this index.
    agreed: Index,
    /// The last index that the disk will hold.
    end: Index,
    /// The new base, if it moved since the last write.
    base: Option<Box<SnapshotMeta>>,
}

/// The result of [`Log::splice`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Spliced {
    /// The first truncated index, if there was a conflict.
    pub(crate) cut: Option<Index>,
    /// Whether the current membership changed.
    pub(crate) membership_changed: bool,
}

impl<P: Payload> Log<P> {
    /// Builds the log from the recovered state.
    pub(super) fn restore(recovered: Recovered<P>) -> Self {
        let Recovered { base, evicted, evicted_memberships, entries, .. } = recovered;
        let start = evicted.last().unwrap_or(base.last);
        let unstable = Unstable { agreed: start.index, end: start.index, base: None };
        let memberships = [(base.last.index, base.membership)].into_iter().chain(evicted_memberships).collect();
        let runs = Runs::after_base(start.index);
        let mut log = Self { base: base.last, evicted, runs, weight: 0, last_term: start.term, memberships, unstable };
        for entry in entries {
            log.append(entry);
        }
        log.unstable = Unstable { agreed: log.last().index, end: log.last().index, base: None };
        log
    }

    /// The last compacted entry. It is committed, and the log starts after it.
    pub(crate) fn base(&self) -> LogId {
        self.base
    }

    /// The entry after which all entries are in memory.
    pub(crate) fn held_from(&self) -> LogId {
        self.evicted.last().unwrap_or(self.base)
    }

    /// The weight of the entries in memory.
    pub(crate) fn weight(&self) -> usize {
        self.weight
    }

    /// If the entry at `index` is evicted: the last evicted entry of its term.
    pub(crate) fn end_of_evicted_term(&self, index: Index) -> Option<LogId> {
        if index > self.base.index { self.evicted.end_of_term(index) } else { None }
    }

    /// The last entry.
    pub(crate) fn last(&self) -> LogId {
        LogId::new(self.last_term, self.runs.last())
    }

    /// The term at `index`. `None` before the base and after the last entry.
    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        let last = self.last();
        if index >= last.index {
            return (index == last.index).then_some(last.term);
        }
        if index == self.base.index {
            return Some(self.base.term);
        }
        self.get(index).map(|entry| entry.term).or_else(|| self.end_of_evicted_term(index).map(|end| end.term))
    }

    /// The ID at `index`. `None` before the base and after the last entry.
    pub(crate) fn id_at(&self, index: Index) -> Option<LogId> {
        self.term_at(index).map(|term| LogId::new(term, index))
    }

    /// Whether the entry `id` is in the log, or is its base.
    pub(crate) fn holds(&self, id: LogId) -> bool {
        self.term_at(id.index) == Some(id.term)
    }

    /// The entry at `index`, if it is in memory.
    pub(crate) fn get(&self, index: Index) -> Option<&Entry<P>> {
        if index > self.base.index { self.runs.get(index) } else { None }
    }

    /// Up to `most` bytes of entries starting at `from`, and their weight. The first entry may exceed the limit.
    pub(crate) fn slice(&self, from: Index, most: usize) -> (Entries<P>, usize) {
        assert!(from > self.held_from().index, "entries at {from} are not in memory");
        let (count, weight) = fitting(self.runs.from(from), most);
        (self.runs.lend(from, count), weight)
    }

    /// The entries after `index` that are in memory.
    pub(crate) fn after(&self, index: Index) -> impl Iterator<Item = &Entry<P>> {
        self.runs.from(index.next())
    }

    /// Makes the newly appended entries shareable without a copy.
    pub(super) fn seal(&mut self) {
        self.runs.seal();
    }

    /// The last entry at or before `index` whose term is at most `term`: where two logs may still agree.
    pub(crate) fn last_of_term(&self, index: Index, term: Term) -> LogId {
        let mut low = self.base.index;
        let mut high = index.min(self.last().index);
        while low < high {
            let middle = Index(high.0 - (high.0 - low.0) / 2);
            if self.term_at(middle).is_some_and(|found| found <= term) {
                low = middle;
            } else {
                high = middle.previous();
            }
        }
        self.id_at(low).expect("between base and end")
    }

    /// The membership in force.
    pub(crate) fn membership(&self) -> &Membership {
        &self.memberships.back().expect("the base has a membership").1
    }

    /// The index of the current membership.
    pub(crate) fn membership_index(&self) -> Index {
        self.memberships.back().expect("the base has a membership").0
    }

    /// The membership that is in force at `index`, which must not be before the base.
    pub(crate) fn membership_at(&self, index: Index) -> &Membership {
        let upto = self.memberships.iter().rev().find(|(entry_index, _)| *entry_index <= index);
        &upto.expect("the base has a membership").1
    }

    /// Adds one entry at the end.
    pub(super) fn append(&mut self, entry: Entry<P>) -> LogId {
        let last = self.last();
        assert!(entry.term >= last.term, "an entry of term {} after {last}", entry.term);
        let id = LogId::new(entry.term, last.index.next());
        if let Body::Membership(membership) = &entry.body {
            self.memberships.push_back((id.index, (**membership).clone()));
        }
        self.weight += entry.weight();
        self.runs.push(entry);
        self.last_term = id.term;
        id
    }

    /// Makes the log contain `entries` after `previous`. Only a conflict truncates, so a delayed append removes
    /// nothing.
    ///
    /// The log must hold `previous`, and the entries must be valid.
    pub(super) fn splice(&mut self, previous: LogId, entries: &Entries<P>) -> Spliced {
        assert!(self.holds(previous), "{previous} is not in the log");
        let membership_before = self.membership_index();
        let indexes = (previous.index.0 + 1..).map(Index);
        let known = indexes.zip(entries).take_while(|(index, entry)| self.term_at(*index) == Some(entry.term)).count();
        let new_entries = entries.part(known..);
        let first = Index(previous.index.0 + known as u64 + 1);
        let cut = (!new_entries.is_empty() && first <= self.last().index).then_some(first);
        if let Some(cut) = cut {
            self.cut(cut);
        }
        self.append_run(new_entries);
        let membership_changed =
            self.membership_index() != membership_before || cut.is_some_and(|cut| self.membership_index() >= cut);
        Spliced { cut, membership_changed }
    }

    /// Adds a batch at the end, without copying it.
    fn append_run(&mut self, entries: Entries<P>) {
        let Some(first) = entries.first() else { return };
        let newest = entries.last().unwrap_or(first);
        let last = self.last();
        assert!(first.term >= last.term, "an entry of term {} after {last}", first.term);
        for (entry_index, entry) in (last.index.0 + 1..).zip(&entries) {
            self.weight += entry.weight();
            if let Body::Membership(membership) = &entry.body {
                self.memberships.push_back((Index(entry_index), (**membership).clone()));
            }
        }
        self.last_term = newest.term;
        self.runs.push_run(entries);
    }

    /// The first index at which `entries`, which follow `previous`, have another term than the log.
    pub(crate) fn first_conflict(&self, previous: Index, entries: &[Entry<P>]) -> Option<Index> {
        let mut index = previous;
        for entry in entries {
            index = index.next();
            if self.term_at(index)? != entry.term {
                return Some(index);
            }
        }
        None
    }

    /// Removes the entry at `index` and all later ones.
    fn cut(&mut self, index: Index) {
        assert!(index > self.base.index, "a cut at {index} would go below the base {}", self.base);
        self.last_term = self.term_at(index.previous()).expect("a cut is within the log");
        self.weight -= self.runs.from(index).map(Entry::weight).sum::<usize>();
        if index > self.held_from().index {
            self.runs.cut(index);
        } else {
            self.evicted.keep(self.base.index, index.previous());
            self.runs = Runs::after_base(index.previous());
        }
        while self.memberships.back().is_some_and(|(entry_index, _)| *entry_index >= index) {
            self.memberships.pop_back();
        }
        self.unstable.agreed = self.unstable.agreed.min(index.previous());
    }

    /// Moves the base to `index`, which must be in the log.
    pub(super) fn compact(&mut self, index: Index) {
        let last = self.id_at(index).expect("compaction stays within the log");
        let membership = self.membership_at(index).clone();
        self.rebase(SnapshotMeta { last, membership });
    }

    /// Evicts the entries up to `index` from memory. Their write must have been issued.
    pub(super) fn forget(&mut self, index: Index) {
        assert!(index <= self.unstable.agreed, "{index} is evicted before its write is issued");
        self.evict(index);
    }

    fn evict(&mut self, index: Index) {
        let first = self.held_from().index.next();
        for (entry_index, entry) in (first.0..=index.0).zip(self.runs.from(first)) {
            self.evicted.push(LogId::new(entry.term, Index(entry_index)));
            self.weight -= entry.weight();
        }
        self.runs.forget(index);
    }

    /// Moves the base to the end of a snapshot. Later entries stay only if the log holds the snapshot's last entry.
    pub(super) fn rebase(&mut self, meta: SnapshotMeta) {
        assert!(meta.last.index >= self.base.index, "the base would go back to {}", meta.last);
        if self.holds(meta.last) {
            self.evict(meta.last.index);
            self.evicted.keep(meta.last.index, self.runs.last());
        } else {
            self.evicted = Evicted::default();
            self.weight = 0;
            self.runs = Runs::after_base(meta.last.index);
            self.last_term = meta.last.term;
            self.memberships.clear();
            // Any entry after the old base may conflict with the snapshot, so the next write truncates them all.
            self.unstable.agreed = self.unstable.agreed.min(self.base.index);
        }
        self.base = meta.last;
        self.unstable.base = Some(Box::new(meta.clone()));
        self.begin_memberships(meta.last.index, meta.membership);
    }

    /// Replaces all memberships up to the new base `index` with `membership`.
    fn begin_memberships(&mut self, index: Index, membership: Membership) {
        while self.memberships.front().is_some_and(|(entry_index, _)| *entry_index <= index) {
            self.memberships.pop_front();
        }
        self.memberships.push_front((index, membership));
    }

    /// Returns the changes since the last call as a write. The caller fills in the ticket and the ballot.
    pub(super) fn take_write(&mut self) -> Option<Write<P>> {
        let last = self.last().index;
        let Unstable { agreed, end, .. } = self.unstable;
        let base = self.unstable.base.take().map(|meta| *meta);
        if base.is_none() && agreed == last && end == last {
            return None;
        }
        let from = agreed.max(self.base.index).next();
        let write = Write {
            ticket: Ticket::NONE,
            ballot: None,
            cut: (end > agreed).then(|| agreed.next()),
            base,
            previous: self.id_at(from.previous()).expect("between base and end"),
            append: self.runs.lend_rest(from),
        };
        self.unstable = Unstable { agreed: last, end: last, base: None };
        Some(write)
    }

    /// Asserts the invariants of the file's head.
    pub(crate) fn check(&self) {
        let LogId { mut term, index: held_from } = self.held_from();
        let mut memberships: Vec<_> =
            self.memberships.iter().filter(|(entry_index, _)| *entry_index <= held_from).cloned().collect();
        assert!(memberships[0].0 <= self.base.index, "the first membership is after the base");
        assert!(self.evicted.last().is_none_or(|last| last > self.base), "evicted entries are before the base");
        let weight: usize = self.after(held_from).map(Entry::weight).sum();
        assert!(weight == self.weight, "the entries in memory weigh {weight}, not {}", self.weight);
        self.runs.check(held_from);
        for (entry_index, entry) in (held_from.0 + 1..).zip(self.after(held_from)) {
            assert!(entry.term >= term, "terms decrease after {}", self.base);
            term = entry.term;
            if let Body::Membership(membership) = &entry.body {
                memberships.push((Index(entry_index), (**membership).clone()));
            }
        }
        assert!(self.last_term == term, "the last term is {term}, not {}", self.last_term);
        assert!(self.memberships == memberships, "the memberships noted are not those in the log");
        assert!(self.unstable.agreed <= self.last().index, "the disk agrees beyond the end of the log");
    }
}

#[cfg(test)]
mod tests;
