//! The change feed of one protocol: the row changes of each revision, in order, until they are compacted.
//!
//! A watch may start at an old revision, and must then get every change since. The tables cannot list these changes
//! without a scan. So the feed keeps one *entry* for each revision that changed a row of the protocol. The rule: **the
//! feed is complete from the compaction point on, including that revision.**
//!
//! The feed also drives *reclaiming*, which frees compacted history. Once a revision is compacted, the row versions
//! that it replaced are unreadable, and its changes name exactly those versions. For example:
//!
//! ```text
//! revision 5   put a = 1
//! revision 6   put a = 2, was 1
//! revision 7   delete a, was 2
//! ```
//!
//! After a compaction at 6, reclaiming drops entry 5, and removes `a = 1` from the table's index if it is there.
//! Entry 6 stays, because a watch may start there.
//!
//! The *weight* of a change estimates its memory in bytes. Each entry stores the cumulative weight, so one subtraction
//! gives the gain of a compaction.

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
use self::pending::ProtocolChanges;
use self::sealed::SealedPage;
use crate::key::Key;
use crate::lease::LeaseId;
use crate::row::Row;
use crate::table::{History, TableId};

/// The memory of one change besides its key and row: feed entry, history entry and allocation headers. It is a fixed
/// estimate, so that all members compute the same weight.
pub(crate) const CHANGE_OVERHEAD_BYTES: u64 = 224;

/// The memory of a deletion besides its row. Its key is in the feed, and twice in the index: for the row and the tombstone.
pub(crate) fn deletion_bytes(key: &[u8]) -> u64 {
    CHANGE_OVERHEAD_BYTES + 3 * key.len() as u64
}

/// The number of changes in one part of an entry. Nearly every revision has fewer. A larger revision is built and freed
/// one part at a time.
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
    /// The revision of the change. All changes of a revision come from one transaction.
    pub revision: u64,
    /// The table.
    pub table: TableId,
    /// Put or delete.
    pub kind: ChangeKind,
    /// The row's key.
    pub key: Key,
    /// The row before. With [`History::EventsOnly`], only a [keeping deletion](crate::Transaction::delete_keeping) has it.
    pub before: Option<Row>,
    /// The row after; `None` for a deletion.
    pub after: Option<Row>,
}

impl Change {
    /// The estimated bytes that this change keeps in memory, in a table with this history mode.
    fn weight(&self, history: History) -> u64 {
        let row = match history {
            History::Kept => self.before.as_ref(),
            History::EventsOnly | History::Unversioned => self.after.as_ref().or(self.before.as_ref()),
        };
        let row = row.map_or(0, |row| row.encoded().len());
        if history == History::Kept && self.kind == ChangeKind::Delete {
            return deletion_bytes(&self.key) + row as u64;
        }
        CHANGE_OVERHEAD_BYTES + (self.key.len() + row) as u64
    }

    /// Whether it is a keeping deletion of a row without a lease.
    fn is_kept_deletion(&self, history: History) -> bool {
        history == History::EventsOnly && self.before.as_ref().is_some_and(|row| row.lease() == LeaseId::NONE)
    }
}

/// The changes of one revision.
#[derive(Clone)]
pub(crate) struct FeedEntry {
    /// The leader's Unix time, in milliseconds.
    time_milliseconds: u64,
    /// The weight of all changes up to and including this revision, since this feed began.
    weight_through: u64,
    /// The first part, with up to [`PART_CHANGES`] changes.
    first: Packed,
    /// The further parts. All but the last are full.
    others: Option<Arc<Vec<Packed>>>,
}

/// A borrowed [`FeedEntry`], in a page of the feed. A *sealed* page is the compact form of a full one.
#[derive(Clone, Copy)]
pub(crate) enum EntryRef<'a> {
    Open(&'a FeedEntry),
    /// The page, and the entry's index in it.
    Sealed(&'a SealedPage, usize),
}

impl<'a> EntryRef<'a> {
    pub(crate) fn time_milliseconds(self) -> u64 {
        match self {
            EntryRef::Open(entry) => entry.time_milliseconds,
            EntryRef::Sealed(page, index) => page.time_milliseconds(index),
        }
    }

    fn weight_through(self) -> u64 {
        match self {
            EntryRef::Open(entry) => entry.weight_through,
            EntryRef::Sealed(page, index) => page.weight_through(index),
        }
    }

    /// How many changes there are.
    pub(crate) fn len(self) -> usize {
        self.first().len() + self.others().iter().map(Packed::len).sum::<usize>()
    }

    /// The entry's changes, starting at `index`.
    #[inline]
    pub(crate) fn changes_from(self, index: usize) -> EntryChanges<'a> {
        let mut changes = EntryChanges { part: self.first(), others: self.others().iter() };
        let parts = if self.others().is_empty() { 0 } else { index / PART_CHANGES };
        if let Some(skipped) = parts.checked_sub(1) {
            changes.part = changes.others.nth(skipped).map(Packed::unpack).unwrap_or_default();
        }
        for _ in parts * PART_CHANGES..index {
            changes.next();
        }
        changes
    }

    /// The row before the first change of this key, among the entry's first `searched` changes.
    pub(crate) fn replaced_row(self, table: TableId, key: &[u8], searched: usize) -> Option<&'a Row> {
        self.first().replaced_row(table, key, searched)
    }

    fn to_entry(self) -> FeedEntry {
        match self {
            EntryRef::Open(entry) => entry.clone(),
            EntryRef::Sealed(page, index) => page.to_entry(index),
        }
    }

    /// A copy of the entry that keeps only the first `parts` of its further parts.
    fn with_others(self, parts: usize) -> FeedEntry {
        let others = (parts > 0).then(|| Arc::new(self.others()[..parts].to_vec()));
        FeedEntry { others, ..self.to_entry() }
    }

    #[inline]
    fn first(self) -> Unpacking<'a> {
        match self {
            EntryRef::Open(entry) => entry.first.unpack(),
            EntryRef::Sealed(page, index) => page.unpack(index),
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

    #[inline]
    pub(crate) fn next(&mut self) -> Option<ChangeRef<'_>> {
        while self.part.is_done() {
            self.part = self.others.next()?.unpack();
        }
        self.part.next()
    }
}

/// The progress of reclaiming. It differs between members, so hashes and snapshots leave it out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Progress {
    /// The row versions replaced up to this revision are freed.
    revision: u64,
    /// The number of changes of the next entry that are also done.
    changes: usize,
}

/// The entries of all retained revisions that changed a row. A clone copies two pointers.
#[derive(Clone)]
pub(crate) struct Feed {
    /// The lowest table ID of the protocol, which identifies the feed.
    table: TableId,
    entries: FeedEntries,
    /// The revision that was pushed last.
    newest: Option<u64>,
    /// The number of changes that the running transaction has made. They are not in `entries` yet.
    pending_changes: usize,
    /// The compaction point.
    compacted: u64,
    /// The number of entries above the compaction point.
    revisions: usize,
    weight: u64,
    /// The part of the cumulative `weight` that is at or below the compaction point.
    weight_compacted: u64,
    /// The weight of the revision at the compaction point.
    weight_at_point: u64,
    /// See [`Feed::steps`].
    steps: u64,
    /// See [`Retained::last_kept_deletion_milliseconds`](crate::Retained::last_kept_deletion_milliseconds).
    last_kept_deletion_milliseconds: Option<u64>,
    progress: Progress,
}

impl Feed {
    /// The empty feed of a table's protocol.
    pub(crate) fn new(table: TableId) -> Feed {
        Feed {
            table: TableId::first_of_group(table.group()),
            entries: FeedEntries::default(),
            newest: None,
            pending_changes: 0,
            compacted: 0,
            revisions: 0,
            weight: 0,
            weight_compacted: 0,
            weight_at_point: 0,
            steps: 0,
            last_kept_deletion_milliseconds: None,
            progress: Progress::default(),
        }
    }

    pub(crate) fn table(&self) -> TableId {
        self.table
    }

    pub(crate) fn compacted(&self) -> u64 {
        self.compacted
    }

    pub(crate) fn last_kept_deletion_milliseconds(&self) -> Option<u64> {
        self.last_kept_deletion_milliseconds
    }

    /// How many revisions above the compaction point changed a row.
    pub(crate) fn revisions(&self) -> usize {
        self.revisions
    }

    /// Counts a change of the running transaction, and returns the number of its earlier changes.
    pub(crate) fn count_change(&mut self) -> usize {
        self.pending_changes += 1;
        self.pending_changes - 1
    }

    pub(crate) fn has_pending_changes(&self) -> bool {
        self.pending_changes > 0
    }

    /// Adds a revision, newer than all before.
    pub(crate) fn push(&mut self, revision: u64, time_milliseconds: u64, portion: ProtocolChanges) {
        let ProtocolChanges { parts, rest: changes, weight, has_kept_deletion, .. } = portion;
        if has_kept_deletion {
            self.last_kept_deletion_milliseconds = Some(time_milliseconds);
        }
        self.pending_changes = 0;
        self.weight += weight;
        // A transaction may have compacted its own revision, before that was in the feed.
        if revision > self.compacted {
            self.revisions += 1;
        } else {
            self.weight_compacted = self.weight;
            self.weight_at_point = weight;
        }

        self.steps += changes.len() as u64 + 1;
        // Reclaiming visits each change of a full part twice: to free the replaced version, and to free the change.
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
        let entry = FeedEntry { time_milliseconds, weight_through: self.weight, first, others };

        let before = self.newest.replace(revision);
        assert!(before < self.newest, "revision {revision} follows revision {before:?} in the feed");
        self.entries.push(revision, entry);
    }

    /// Changes from `revision` on, in order.
    pub(crate) fn changes(&self, revision: u64) -> Changes<'_> {
        Changes::new(slice::from_ref(self), |_| revision)
    }

    /// How many changes there are from the compaction point on.
    pub(crate) fn count_changes(&self) -> usize {
        let mut entries = self.entries.iter_from(self.compacted);
        std::iter::from_fn(|| entries.read().map(|(_, entry)| entry.len())).sum()
    }

    /// The oldest entry at or above `revision`.
    pub(crate) fn first_from(&self, revision: u64) -> Option<(u64, EntryRef<'_>)> {
        self.entries.iter_from(revision).next()
    }

    /// The newest entry at or below `revision`.
    pub(crate) fn last_through(&self, revision: u64) -> Option<(u64, EntryRef<'_>)> {
        self.entries.last_through(revision)
    }

    /// The shared key (of at least [`LONG_KEY_BYTES`]) under which a row was put, if the feed still has that change.
    pub(crate) fn long_key_of(&self, row: &Row) -> Option<Key> {
        let (_, EntryRef::Open(entry)) = self.last_through(row.modified())? else { return None };
        entry.first.long_key_of(row)
    }

    /// How many revisions above `revision` changed a row.
    pub(crate) fn count_above(&self, revision: u64) -> usize {
        self.entries.count_above(revision)
    }

    /// The weight of the entries above the compaction point.
    pub(crate) fn weight(&self) -> u64 {
        self.weight - self.weight_compacted
    }

    /// The weight of the entry at the compaction point.
    pub(crate) fn weight_at_point(&self) -> u64 {
        self.weight_at_point
    }

    /// The weight that a compaction at `revision` would leave.
    pub(crate) fn weight_above(&self, revision: u64) -> u64 {
        let through = self.last_through(revision).map_or(self.weight_compacted, |(_, entry)| entry.weight_through());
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

    /// Reclaims one step: passes at most `budget` changes at or below the compaction point to `forget`, and drops
    /// entries below that point. Returns the budget used, which is less than `budget` only if no work remains.
    ///
    /// `forget` also gets the revision of each change, its entry, and its index in that entry.
    pub(crate) fn reclaim(
        &mut self,
        budget: usize,
        mut forget: impl FnMut(u64, EntryRef<'_>, usize, &ChangeRef<'_>),
    ) -> usize {
        let compacted = self.compacted;
        let mut used = 0;
        let mut dropped = 0;
        let mut shortened = None;
        let mut entries = self.entries.iter_from(0);
        while used < budget {
            let Some((revision, entry)) = entries.next().filter(|&(revision, _)| revision <= compacted) else {
                self.progress = Progress { revision: compacted, changes: 0 };
                break;
            };

            if revision > self.progress.revision {
                let here = (entry.len() - self.progress.changes).min(budget - used);
                let mut changes = entry.changes_from(self.progress.changes);
                for index in self.progress.changes..self.progress.changes + here {
                    forget(revision, entry, index, &changes.next().expect("no more are taken than there are"));
                }
                used += here;
                self.progress.changes += here;
                if self.progress.changes < entry.len() {
                    break;
                }
                self.progress = Progress { revision, changes: 0 };
            }
            if revision == compacted {
                break;
            }

            // Free the further parts first, from the last one. Each step frees at least one, to make progress.
            let parts = entry.others().len();
            let freed = parts.min((budget - used).div_ceil(PART_CHANGES).max(1));
            used += freed * PART_CHANGES;
            if freed > 0 && used >= budget {
                shortened = Some(entry.with_others(parts - freed));
                break;
            }
            dropped += 1;
            used += 1;
        }

        self.entries.drop_oldest(dropped, shortened);
        used
    }

    /// The total cost of reclaiming all entries ever pushed, in the unit of the budget of [`Feed::reclaim`].
    pub(crate) fn steps(&self) -> u64 {
        self.steps
    }

    /// Whether the feed still has all entries from `revision` on, even if some are compacted.
    pub(crate) fn is_whole_from(&self, revision: u64) -> bool {
        revision >= self.compacted || revision > self.progress.revision
    }

    /// Whether reclaiming has reached the compaction point. Reads no entry.
    pub(crate) fn is_reclaimed(&self) -> bool {
        self.progress == Progress { revision: self.compacted, changes: 0 }
    }

    /// The number of revisions that wait to be reclaimed.
    pub(crate) fn reclaimable(&self) -> usize {
        let has_point = self.first_from(self.compacted).is_some_and(|(revision, _)| revision == self.compacted);
        self.entries.count_below(self.compacted) + usize::from(has_point && self.progress.revision < self.compacted)
    }

    /// Sets the compaction point of a restored feed. A snapshot holds no compacted versions, so none need reclaiming.
    pub(crate) fn restored(&mut self, compacted: u64) {
        self.progress = Progress { revision: compacted, changes: 0 };
        self.compact(compacted);
    }
}
