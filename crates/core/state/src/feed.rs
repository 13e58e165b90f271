//! The change feed of one protocol: what happened at each revision, in order, until compaction.
//!
//! One entry per revision holds its changes in the order in which they were made, the leader's time, and the
//! weight of everything before it, so that "how much would compacting here free" is a subtraction.
//!
//! The feed also drives forgetting. Once the compaction point reaches a revision, what that revision's changes
//! superseded can be read by nobody, and the changes name it exactly: reclaiming walks the feed from its old end
//! and scans nothing. The revision of the compaction point itself stays in the feed, since a subscriber may still
//! start there; only what lies below is dropped.

mod changes;
mod entries;
mod packed;
mod pending;
mod sealed;

use std::slice;
use std::sync::Arc;

pub use self::changes::Changes;
use self::entries::FeedEntries;
pub use self::packed::ChangeRef;
pub(crate) use self::packed::LONG_KEY_BYTES;
use self::packed::{Packed, Unpacking};
pub(crate) use self::pending::Pending;
use self::pending::Portion;
use self::sealed::SealedPage;
use crate::key::Key;
use crate::row::Row;
use crate::table::{History, TableId};

/// What one remembered change costs beside its key and row: its place in the feed and in the history, and the
/// headers of their allocations. A figure for deciding, equal on all members, not a measurement.
const CHANGE_OVERHEAD_BYTES: u64 = 224;

/// Changes that lie side by side. Nearly every revision has fewer; one that has more keeps them in parts, which are added and
/// freed one after the other.
const PART_CHANGES: usize = 4096;

/// Whether a row was put or deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// The row was created or replaced.
    Put,
    /// The row was deleted.
    Delete,
}

/// One change of one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The revision at which it happened. All changes of a revision come from one transaction.
    pub revision: u64,
    /// The table.
    pub table: TableId,
    /// What happened.
    pub kind: ChangeKind,
    /// The row's key.
    pub key: Key,
    /// The row before. Always `None` in tables with [`History::EventsOnly`].
    pub before: Option<Row>,
    /// The row after; `None` for a deletion.
    pub after: Option<Row>,
}

impl Change {
    /// What remembering it costs, by its table's history.
    fn weight(&self, history: History) -> u64 {
        let row = match history {
            History::Kept => &self.before,
            History::EventsOnly | History::Unversioned => &self.after,
        };
        let row = row.as_ref().map_or(0, |row| row.encoded().len());
        CHANGE_OVERHEAD_BYTES + (self.key.len() + row) as u64
    }
}

/// What happened at one revision.
#[derive(Clone)]
pub(crate) struct FeedEntry {
    /// The leader's unix time, in milliseconds.
    time_milliseconds: u64,
    /// The weight of all changes up to and including this revision, since this feed began.
    weight_through: u64,
    /// Its first changes: [`PART_CHANGES`] of them if there are more.
    first: Packed,
    /// The other parts; all but the last have as many.
    others: Option<Arc<Vec<Packed>>>,
}

/// A moment where it lies: see [`FeedEntry`] for its numbers.
#[derive(Clone, Copy)]
pub(crate) enum EntryRef<'a> {
    Open(&'a FeedEntry),
    /// With its place in the page.
    Sealed(&'a SealedPage, usize),
}

impl<'a> EntryRef<'a> {
    pub(crate) fn time_milliseconds(self) -> u64 {
        match self {
            EntryRef::Open(entry) => entry.time_milliseconds,
            EntryRef::Sealed(page, place) => page.time_milliseconds(place),
        }
    }

    fn weight_through(self) -> u64 {
        match self {
            EntryRef::Open(entry) => entry.weight_through,
            EntryRef::Sealed(page, place) => page.weight_through(place),
        }
    }

    /// How many changes there are.
    pub(crate) fn len(self) -> usize {
        self.first().len() + self.others().iter().map(Packed::len).sum::<usize>()
    }

    /// Its changes, without so many of the first ones.
    #[inline]
    pub(crate) fn changes_from(self, place: usize) -> EntryChanges<'a> {
        let mut changes = EntryChanges { part: self.first(), others: self.others().iter() };
        let parts = if self.others().is_empty() { 0 } else { place / PART_CHANGES };
        if let Some(skipped) = parts.checked_sub(1) {
            changes.part = changes.others.nth(skipped).map(Packed::unpack).unwrap_or_default();
        }
        for _ in parts * PART_CHANGES..place {
            changes.next();
        }
        changes
    }

    fn to_entry(self) -> FeedEntry {
        match self {
            EntryRef::Open(entry) => entry.clone(),
            EntryRef::Sealed(page, place) => page.to_entry(place),
        }
    }

    /// The same with only the first `parts` of its other parts.
    fn with_others(self, parts: usize) -> FeedEntry {
        let others = (parts > 0).then(|| Arc::new(self.others()[..parts].to_vec()));
        FeedEntry { others, ..self.to_entry() }
    }

    #[inline]
    fn first(self) -> Unpacking<'a> {
        match self {
            EntryRef::Open(entry) => entry.first.unpack(),
            EntryRef::Sealed(page, place) => page.unpack(place),
        }
    }

    fn others(self) -> &'a [Packed] {
        match self {
            EntryRef::Open(FeedEntry { others: Some(others), .. }) => others,
            _ => &[],
        }
    }
}

/// Goes through the changes of one revision. A lending cursor: a key lives until the next call.
#[derive(Default)]
pub(crate) struct EntryChanges<'a> {
    part: Unpacking<'a>,
    /// The parts that follow.
    others: slice::Iter<'a, Packed>,
}

impl EntryChanges<'_> {
    fn is_done(&self) -> bool {
        self.part.is_done() && self.others.len() == 0
    }

    /// The next change.
    #[inline]
    pub(crate) fn next(&mut self) -> Option<ChangeRef<'_>> {
        while self.part.is_done() {
            self.part = self.others.next()?.unpack();
        }
        self.part.next()
    }
}

/// How far forgetting has come. It differs between members and is part of no hash and no snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Progress {
    /// What changes up to this revision superseded is forgotten.
    revision: u64,
    /// So many changes of the following moment are done as well.
    changes: usize,
}

/// Every remembered revision that changed a row. Clone is two pointers.
#[derive(Clone)]
pub(crate) struct Feed {
    /// The first number that the protocol's tables can have.
    table: TableId,
    moments: FeedEntries,
    /// The revision that was pushed last.
    newest: Option<u64>,
    /// The compaction point.
    compacted: u64,
    /// How many moments lie above it.
    revisions: usize,
    weight: u64,
    weight_compacted: u64,
    /// The weight of the revision at the compaction point.
    weight_at_point: u64,
    /// Changes and revisions that were ever pushed.
    steps: u64,
    progress: Progress,
}

impl Feed {
    /// The empty feed of a table's protocol.
    pub(crate) fn new(table: TableId) -> Feed {
        Feed {
            table: TableId::first_of_group(table.group()),
            moments: FeedEntries::default(),
            newest: None,
            compacted: 0,
            revisions: 0,
            weight: 0,
            weight_compacted: 0,
            weight_at_point: 0,
            steps: 0,
            progress: Progress::default(),
        }
    }

    pub(crate) fn table(&self) -> TableId {
        self.table
    }

    pub(crate) fn compacted(&self) -> u64 {
        self.compacted
    }

    /// How many revisions above the compaction point changed a row.
    pub(crate) fn revisions(&self) -> usize {
        self.revisions
    }

    /// Adds a revision, newer than all before.
    pub(crate) fn push(&mut self, revision: u64, time_milliseconds: u64, portion: Portion) {
        let Portion { parts, rest: changes, weight, .. } = portion;
        self.weight += weight;
        // A transaction may have compacted its own revision, before that was in the feed.
        if revision > self.compacted {
            self.revisions += 1;
        } else {
            self.weight_compacted = self.weight;
            self.weight_at_point = weight;
        }
        self.steps += changes.len() as u64 + 1;
        // Each of them is gone over twice: what it superseded is forgotten, and then it is freed.
        self.steps += parts.iter().map(|part| 2 * part.len() as u64).sum::<u64>();
        let mut parts = parts.into_iter();
        let (first, others) = match parts.next() {
            None => (Packed::new(changes), None),
            Some(first) => {
                let rest = (!changes.is_empty()).then(|| Packed::new(changes));
                let others: Vec<Packed> = parts.chain(rest).collect();
                (first, (!others.is_empty()).then(|| Arc::new(others)))
            }
        };
        let moment = FeedEntry { time_milliseconds, weight_through: self.weight, first, others };
        let before = self.newest.replace(revision);
        assert!(before < self.newest, "revision {revision} follows revision {before:?} in the feed");
        self.moments.push(revision, moment);
    }

    /// Changes from `revision` on, in order.
    pub(crate) fn changes(&self, revision: u64) -> Changes<'_> {
        Changes::new(slice::from_ref(self), |_| revision)
    }

    /// How many changes there are from the compaction point on.
    pub(crate) fn count_changes(&self) -> usize {
        let mut moments = self.moments.iter_from(self.compacted);
        std::iter::from_fn(|| moments.read().map(|(_, moment)| moment.len())).sum()
    }

    /// The oldest remembered revision at or above `revision`.
    pub(crate) fn first_from(&self, revision: u64) -> Option<(u64, EntryRef<'_>)> {
        self.moments.iter_from(revision).next()
    }

    /// The newest remembered revision at or below `revision`.
    pub(crate) fn last_through(&self, revision: u64) -> Option<(u64, EntryRef<'_>)> {
        self.moments.last_through(revision)
    }

    /// The long key under which a row was put, if the feed still has that change.
    pub(crate) fn long_key_of(&self, row: &Row) -> Option<Key> {
        let (_, EntryRef::Open(moment)) = self.last_through(row.modified())? else { return None };
        moment.first.long_key_of(row)
    }

    /// How many revisions above `revision` changed a row.
    pub(crate) fn count_above(&self, revision: u64) -> usize {
        self.moments.count_above(revision)
    }

    /// What is remembered above the compaction point.
    pub(crate) fn weight(&self) -> u64 {
        self.weight - self.weight_compacted
    }

    /// What is remembered at the compaction point itself.
    pub(crate) fn weight_at_point(&self) -> u64 {
        self.weight_at_point
    }

    /// What would be remembered if `revision` were the compaction point.
    pub(crate) fn weight_above(&self, revision: u64) -> u64 {
        let through = self.last_through(revision).map_or(self.weight_compacted, |(_, moment)| moment.weight_through());
        self.weight - through.max(self.weight_compacted)
    }

    /// Moves the compaction point, unless it is further already. Nothing is dropped yet.
    pub(crate) fn compact(&mut self, revision: u64) {
        if revision > self.compacted {
            self.weight_at_point = self.weight_above(revision - 1) - self.weight_above(revision);
            self.compacted = revision;
            self.revisions = self.count_above(revision);
            self.weight_compacted = self.weight - self.weight_above(revision);
        }
    }

    /// Takes the next step of forgetting: hands at most `budget` changes at or below the compaction point to `forget`, and
    /// drops what lies below it. Returns how much of the budget was used; less than `budget` only when all is done.
    pub(crate) fn reclaim(&mut self, budget: usize, mut forget: impl FnMut(u64, &ChangeRef<'_>)) -> usize {
        let compacted = self.compacted;
        let mut used = 0;
        let mut dropped = 0;
        let mut shortened = None;
        let mut moments = self.moments.iter_from(0);
        while used < budget {
            let Some((revision, moment)) = moments.next().filter(|&(revision, _)| revision <= compacted) else {
                self.progress = Progress { revision: compacted, changes: 0 };
                break;
            };
            if revision > self.progress.revision {
                let here = (moment.len() - self.progress.changes).min(budget - used);
                let mut changes = moment.changes_from(self.progress.changes);
                for _ in 0..here {
                    forget(revision, &changes.next().expect("no more are taken than there are"));
                }
                used += here;
                self.progress.changes += here;
                if self.progress.changes < moment.len() {
                    break;
                }
                self.progress = Progress { revision, changes: 0 };
            }
            if revision == compacted {
                break;
            }
            // The other parts go first, from the last one, and at least one of them.
            let parts = moment.others().len();
            let freed = parts.min((budget - used).div_ceil(PART_CHANGES).max(1));
            used += freed * PART_CHANGES;
            if freed > 0 && used >= budget {
                shortened = Some(moment.with_others(parts - freed));
                break;
            }
            dropped += 1;
            used += 1;
        }
        self.moments.drop_oldest(dropped, shortened);
        used
    }

    /// What it takes to forget all that was ever pushed, as [`Feed::reclaim`] counts it.
    pub(crate) fn steps(&self) -> u64 {
        self.steps
    }

    /// Whether every revision from this one on is still here, whatever was compacted.
    pub(crate) fn is_whole_from(&self, revision: u64) -> bool {
        revision >= self.compacted || revision > self.progress.revision
    }

    /// Whether nothing waits to be forgotten. Takes no look at the feed itself.
    pub(crate) fn is_reclaimed(&self) -> bool {
        self.progress == Progress { revision: self.compacted, changes: 0 }
    }

    /// How many revisions wait to be forgotten.
    pub(crate) fn reclaimable(&self) -> usize {
        let has_point = self.first_from(self.compacted).is_some_and(|(revision, _)| revision == self.compacted);
        self.moments.count_below(self.compacted) + usize::from(has_point && self.progress.revision < self.compacted)
    }

    /// A restored state has forgotten everything at or below its compaction point.
    pub(crate) fn restored(&mut self, compacted: u64) {
        self.progress = Progress { revision: compacted, changes: 0 };
        self.compact(compacted);
    }
}
