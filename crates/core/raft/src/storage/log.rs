//! The log since the last compaction: all its terms and memberships, and its newest entries. Older entries are on the disk alone.
//!
//! Invariants, asserted where they could break:
//! - places are contiguous: the entry at `base.index + 1` is the first, and there is no gap;
//! - terms never fall along the log;
//! - the membership in force is the last one in the log, or the base's if there is none behind it;
//! - what `unstable` does not name is exactly what the writes handed out so far make of the disk.
//!
//! This file may not know terms of office, votes, peers or the commit index: its callers see to it that
//! nothing committed is cut.

use std::collections::VecDeque;

use crate::interface::effects::Write;
use crate::storage::disk::Recovered;
use crate::storage::evicted::Evicted;
use crate::storage::runs::Runs;
use crate::types::basic::{Body, Entry, Index, LogId, Payload, SnapshotMeta, Term, Ticket};
use crate::types::entries::{Entries, fitting};
use crate::types::membership::Membership;

/// See the file's head.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Log<P> {
    /// Behind this entry the log starts.
    base: LogId,
    evicted: Evicted,
    /// The entries behind the evicted ones, and their weight.
    runs: Runs<P>,
    weight: usize,
    /// The term of the last entry, or of the base.
    last_term: Term,
    /// Memberships by place, ascending. The first stands at or before the base and is always there.
    memberships: VecDeque<(Index, Membership)>,
    unstable: Unstable,
}

/// How the disk will differ from the log once the writes handed out so far are done.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Unstable {
    /// Entries up to here will be on disk as they are here.
    agreed: Index,
    /// The last place that will be in use on disk.
    end: Index,
    /// What covers the beginning of the log, if that moved since the last write.
    base: Option<Box<SnapshotMeta>>,
}

/// What a follower's log did with entries from its leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Spliced {
    /// The first entry of before that had to go.
    pub(crate) cut: Option<Index>,
    /// The membership in force is another one now.
    pub(crate) membership_changed: bool,
}

impl<P: Payload> Log<P> {
    /// The log that a disk held.
    pub(super) fn restore(recovered: Recovered<P>) -> Self {
        let Recovered { base, evicted, evicted_memberships, entries, .. } = recovered;
        let start = evicted.last().unwrap_or(base.last);
        let unstable = Unstable { agreed: start.index, end: start.index, base: None };
        let memberships = [(base.last.index, base.membership)].into_iter().chain(evicted_memberships).collect();
        let runs = Runs::behind_base(start.index);
        let mut log = Self { base: base.last, evicted, runs, weight: 0, last_term: start.term, memberships, unstable };
        for entry in entries {
            log.append(entry);
        }
        log.unstable = Unstable { agreed: log.last().index, end: log.last().index, base: None };
        log
    }

    /// The entry behind which the log starts. What stands there and before is committed.
    pub(crate) fn base(&self) -> LogId {
        self.base
    }

    /// The entry behind which the log is in memory.
    pub(crate) fn held_from(&self) -> LogId {
        self.evicted.last().unwrap_or(self.base)
    }

    /// The weight of the entries in memory.
    pub(crate) fn weight(&self) -> usize {
        self.weight
    }

    /// If the entry at `index` is evicted: the last evicted entry of its term.
    pub(crate) fn end_of_evicted_term(&self, index: Index) -> Option<LogId> {
        self.evicted.end_of_term(index).filter(|_| index > self.base.index)
    }

    /// The last entry.
    pub(crate) fn last(&self) -> LogId {
        LogId::new(self.last_term, self.runs.last())
    }

    /// The term of the entry at `index`, if the log reaches there; the base's own included.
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

    /// The id of the entry at `index`, if the log reaches there; the base's own included.
    pub(crate) fn id_at(&self, index: Index) -> Option<LogId> {
        self.term_at(index).map(|term| LogId::new(term, index))
    }

    /// Whether this very entry is in the log or is its base.
    pub(crate) fn holds(&self, id: LogId) -> bool {
        self.term_at(id.index) == Some(id.term)
    }

    /// The entry at `index`, if it is in memory.
    pub(crate) fn get(&self, index: Index) -> Option<&Entry<P>> {
        if index > self.base.index { self.runs.get(index) } else { None }
    }

    /// Entries from `from` on, as many as weigh at most `most`, but one at least if there is one.
    pub(crate) fn slice(&self, from: Index, most: usize) -> (Entries<P>, usize) {
        assert!(from > self.held_from().index, "entries at {from} are not in memory");
        let (count, weight) = fitting(self.runs.from(from), most);
        (self.runs.lend(from, count), weight)
    }

    /// The entries behind `index`, in order; from the first one in memory on if that is further.
    pub(crate) fn behind(&self, index: Index) -> impl Iterator<Item = &Entry<P>> {
        self.runs.from(index.next())
    }

    /// What was added one by one can be lent from now on.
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
        &self.memberships.back().expect("there is always the base's").1
    }

    /// Where the membership in force stands.
    pub(crate) fn membership_index(&self) -> Index {
        self.memberships.back().expect("there is always the base's").0
    }

    /// The membership that is in force at `index`, which must not be before the base.
    pub(crate) fn membership_at(&self, index: Index) -> &Membership {
        let upto = self.memberships.iter().rev().find(|(place, _)| *place <= index);
        &upto.expect("there is always the base's").1
    }

    /// Adds an entry at the end: the leader's verb.
    pub(super) fn append(&mut self, entry: Entry<P>) -> LogId {
        let last = self.last();
        assert!(entry.term >= last.term, "an entry of term {} behind {last}", entry.term);
        let id = LogId::new(entry.term, last.index.next());
        if let Body::Membership(membership) = &entry.body {
            self.memberships.push_back((id.index, (**membership).clone()));
        }
        self.weight += entry.weight();
        self.runs.push(entry);
        self.last_term = id.term;
        id
    }

    /// Makes the log equal to the leader's from `previous` through the last of `entries`: the follower's verb.
    /// Entries that are there already stay, and so does what follows them; only a conflict cuts.
    ///
    /// The caller has checked that `previous` is held and that the entries are sound.
    pub(super) fn splice(&mut self, previous: LogId, entries: &Entries<P>) -> Spliced {
        assert!(self.holds(previous), "{previous} is not in the log");
        let membership_before = self.membership_index();
        let places = (previous.index.0 + 1..).map(Index);
        let known = places.zip(entries).take_while(|(index, entry)| self.term_at(*index) == Some(entry.term)).count();
        let news = entries.part(known..);
        let first = Index(previous.index.0 + known as u64 + 1);
        let cut = (!news.is_empty() && first <= self.last().index).then_some(first);
        if let Some(cut) = cut {
            self.cut(cut);
        }
        self.append_run(news);
        let membership_changed =
            self.membership_index() != membership_before || cut.is_some_and(|cut| self.membership_index() >= cut);
        Spliced { cut, membership_changed }
    }

    /// Adds entries at the end that are shared already.
    fn append_run(&mut self, entries: Entries<P>) {
        let (Some(first), Some(newest), last) = (entries.first(), entries.last(), self.last()) else { return };
        assert!(first.term >= last.term, "an entry of term {} behind {last}", first.term);
        for (place, entry) in (last.index.0 + 1..).zip(&entries) {
            self.weight += entry.weight();
            if let Body::Membership(membership) = &entry.body {
                self.memberships.push_back((Index(place), (**membership).clone()));
            }
        }
        self.last_term = newest.term;
        self.runs.push_run(entries);
    }

    /// The first of `entries`, which follow `previous`, in whose place another entry stands.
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

    /// Forgets the entry at `index` and everything behind it.
    fn cut(&mut self, index: Index) {
        assert!(index > self.base.index, "a cut at {index} would go below the base {}", self.base);
        self.last_term = self.term_at(index.previous()).expect("a cut is within the log");
        self.weight -= self.runs.from(index).map(Entry::weight).sum::<usize>();
        if index > self.held_from().index {
            self.runs.cut(index);
        } else {
            self.evicted.keep(self.base.index, index.previous());
            self.runs = Runs::behind_base(index.previous());
        }
        while self.memberships.back().is_some_and(|(place, _)| *place >= index) {
            self.memberships.pop_back();
        }
        self.unstable.agreed = self.unstable.agreed.min(index.previous());
    }

    /// Forgets the entries up to `index`, which the log must reach.
    pub(super) fn compact(&mut self, index: Index) {
        let last = self.id_at(index).expect("compaction stays within the log");
        let membership = self.membership_at(index).clone();
        self.rebase(SnapshotMeta { last, membership });
    }

    /// Forgets the entries up to `index` in memory alone. The log must reach there, and the disk must have been given them.
    pub(super) fn forget(&mut self, index: Index) {
        assert!(index <= self.unstable.agreed, "{index} is forgotten before the disk has it");
        self.evict(index);
    }

    fn evict(&mut self, index: Index) {
        let first = self.held_from().index.next();
        for (place, entry) in (first.0..=index.0).zip(self.runs.from(first)) {
            self.evicted.push(LogId::new(entry.term, Index(place)));
            self.weight -= entry.weight();
        }
        self.runs.forget(index);
    }

    /// Continues behind a snapshot. What follows the very entry at which it stands is kept; else all goes.
    pub(super) fn rebase(&mut self, meta: SnapshotMeta) {
        assert!(meta.last.index >= self.base.index, "the base would go back to {}", meta.last);
        if self.holds(meta.last) {
            self.evict(meta.last.index);
            self.evicted.keep(meta.last.index, self.runs.last());
        } else {
            self.evicted = Evicted::default();
            self.weight = 0;
            self.runs = Runs::behind_base(meta.last.index);
            self.last_term = meta.last.term;
            self.memberships.clear();
            // Nothing behind the old base is vouched for any more: what the disk holds there will be cut.
            self.unstable.agreed = self.unstable.agreed.min(self.base.index);
        }
        self.base = meta.last;
        self.unstable.base = Some(Box::new(meta.clone()));
        self.begin_memberships(meta.last.index, meta.membership);
    }

    /// The base is at `index`, where this membership is in force.
    fn begin_memberships(&mut self, index: Index, membership: Membership) {
        while self.memberships.front().is_some_and(|(place, _)| *place <= index) {
            self.memberships.pop_front();
        }
        self.memberships.push_front((index, membership));
    }

    /// What the next write says about the log, if it says anything: cut, base, previous, entries.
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
            self.memberships.iter().filter(|(place, _)| *place <= held_from).cloned().collect();
        assert!(memberships[0].0 <= self.base.index, "the first membership stands behind the base");
        assert!(self.evicted.last().is_none_or(|last| last > self.base), "evicted entries stand before the base");
        let weight: usize = self.behind(held_from).map(Entry::weight).sum();
        assert!(weight == self.weight, "the entries in memory weigh {weight}, not {}", self.weight);
        self.runs.check(held_from);
        for (place, entry) in (held_from.0 + 1..).zip(self.behind(held_from)) {
            assert!(entry.term >= term, "terms fall behind {}", self.base);
            term = entry.term;
            if let Body::Membership(membership) = &entry.body {
                memberships.push((Index(place), (**membership).clone()));
            }
        }
        assert!(self.last_term == term, "the last term is {term}, not {}", self.last_term);
        assert!(self.memberships == memberships, "the memberships noted are not those in the log");
        assert!(self.unstable.agreed <= self.last().index, "the disk agrees beyond the end of the log");
    }
}

#[cfg(test)]
mod tests;
