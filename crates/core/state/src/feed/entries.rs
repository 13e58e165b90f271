//! The queue of one change feed's entries. An *entry* holds the row changes of one revision, and its *weight* estimates
//! their memory in bytes.
//!
//! Entries are stored in pages, so most pushes fill one slot and change no tree. Clones share the newest page: each
//! slot is filled once, and each clone has its own length. A clone whose next slot is taken copies the page. A full
//! page is [sealed](SealedPage), which frees most of its memory.

use std::sync::{Arc, OnceLock};

use super::sealed::SealedPage;
use super::{EntryRef, FeedEntry};
use crate::tree::{Tree, Value};
use crate::work;

/// The capacity of a page.
const PAGE_ENTRIES: usize = 32;

/// The maximum weight of a page after its first entry. It bounds the later entries that an old clone keeps alive.
const PAGE_WEIGHT_BYTES: u64 = 256 << 10;

/// Entries by their revisions. Clone is two pointers.
#[derive(Clone, Default)]
pub(super) struct FeedEntries {
    /// All pages but the newest, by their last revisions.
    closed: Tree<Page>,
    /// The newest page; `None` if there is no entry.
    open: Option<Page>,
    /// How many entries were ever pushed.
    pushed: usize,
}

/// One or more consecutive entries.
#[derive(Clone)]
struct Page {
    /// How many entries were pushed before its first one.
    before: usize,
    /// The number of slots that this page uses. A clone may have filled more.
    length: usize,
    form: Form,
}

#[derive(Clone)]
enum Form {
    Open(Arc<Slots>),
    Sealed(Arc<SealedPage>),
}

type Slot = OnceLock<(u64, FeedEntry)>;

struct Slots([Slot; PAGE_ENTRIES]);

impl Value for Page {}

impl Drop for Slots {
    /// Prefetches all entries, which are rarely cached, so that the cache misses of their reference counts overlap.
    fn drop(&mut self) {
        self.0.iter().map_while(OnceLock::get).for_each(|(_, entry)| entry.first.fetch());
    }
}

fn filled(slot: &Slot) -> (u64, &FeedEntry) {
    let (revision, entry) = slot.get().expect("the slots of a page are filled");
    (*revision, entry)
}

impl Page {
    fn new(before: usize, entries: impl IntoIterator<Item = (u64, FeedEntry)>) -> Page {
        let mut slots = Slots([const { OnceLock::new() }; PAGE_ENTRIES]);
        let mut length = 0;
        for entry in entries {
            slots.0[length] = OnceLock::from(entry);
            length += 1;
        }
        Page { before, length, form: Form::Open(Arc::new(slots)) }
    }

    /// The compact, read-only form of this page, if its entries are small enough.
    fn sealed(self) -> Page {
        let Form::Open(slots) = &self.form else { return self };
        let Some(sealed) = SealedPage::new(slots.0[..self.length].iter().map(filled)) else { return self };
        Page { form: Form::Sealed(Arc::new(sealed)), ..self }
    }

    #[inline]
    fn get(&self, index: usize) -> (u64, EntryRef<'_>) {
        debug_assert!(index < self.length, "a page sees only its own slots");
        match &self.form {
            Form::Open(slots) => {
                let (revision, entry) = filled(&slots.0[index]);
                (revision, EntryRef::Open(entry))
            }
            Form::Sealed(page) => (page.revision(index), EntryRef::Sealed(page, index)),
        }
    }

    fn first(&self) -> (u64, EntryRef<'_>) {
        self.get(0)
    }

    fn last(&self) -> (u64, EntryRef<'_>) {
        self.get(self.length - 1)
    }

    /// How many of its entries lie below `revision`.
    fn count_below(&self, revision: u64) -> usize {
        let mut low = 0;
        let mut high = self.length;
        while low < high {
            let middle = low.midpoint(high);
            (low, high) = if self.get(middle).0 < revision { (middle + 1, high) } else { (low, middle) };
        }
        low
    }

    /// Prefetches the separate allocations that a reader needs first: an open page's keys, or a sealed page's rows.
    fn fetch_for_reading(&self) {
        match &self.form {
            Form::Open(slots) => slots.0[..self.length].iter().for_each(|slot| filled(slot).1.first.fetch_text()),
            Form::Sealed(page) => page.fetch_rows(),
        }
    }

    fn has_room_for(&self, entry: &FeedEntry) -> bool {
        self.length < PAGE_ENTRIES && entry.weight_through - self.first().1.weight_through() <= PAGE_WEIGHT_BYTES
    }

    fn push(&mut self, revision: u64, entry: FeedEntry) {
        let Form::Open(slots) = &self.form else { unreachable!("the newest page is never sealed") };
        match slots.0[self.length].set((revision, entry)) {
            Ok(()) => self.length += 1,
            Err(newest) => {
                let own = slots.0[..self.length].iter().map(filled).map(|(revision, entry)| (revision, entry.clone()));
                *self = Page::new(self.before, own.chain([newest]));
            }
        }
    }
}

impl FeedEntries {
    /// Adds a revision, newer than all before.
    pub(super) fn push(&mut self, revision: u64, entry: FeedEntry) {
        match &mut self.open {
            Some(page) if page.has_room_for(&entry) => page.push(revision, entry),
            open => {
                if let Some(full) = open.replace(Page::new(self.pushed, [(revision, entry)])) {
                    let key = full.last().0.to_be_bytes();
                    self.closed.insert_absent(&key, full.sealed());
                }
            }
        }
        self.pushed += 1;
    }

    /// Drops the `count` oldest entries. `shortened` then replaces the oldest remaining one.
    ///
    /// # Panics
    /// If there are too few entries.
    pub(super) fn drop_oldest(&mut self, mut count: usize, mut shortened: Option<FeedEntry>) {
        while count > 0 || shortened.is_some() {
            let page = self.page_from(0).expect("no more entries are dropped than there are");
            let key = page.last().0.to_be_bytes();
            let gone = count.min(page.length);
            count -= gone;
            let left = (gone..page.length).map(|index| page.get(index));
            let left = left.map(|(revision, entry)| (revision, shortened.take().unwrap_or_else(|| entry.to_entry())));
            let rest = (gone < page.length).then(|| Page::new(page.before + gone, left));
            match rest {
                rest if self.closed.is_empty() => self.open = rest,
                Some(rest) => drop(self.closed.insert(&key, rest)),
                None => drop(self.closed.remove(&key)),
            }
        }
    }

    /// The entries at or above `revision`, oldest first.
    pub(super) fn iter_from(&self, revision: u64) -> Ascending<'_> {
        let page = self.page_from(revision);
        Ascending { entries: self, page, index: page.map_or(0, |page| page.count_below(revision)) }
    }

    /// The newest entry at or below `revision`.
    pub(super) fn last_through(&self, revision: u64) -> Option<(u64, EntryRef<'_>)> {
        let page = self.page_from(revision).or(self.open.as_ref())?;
        match revision.checked_add(1).map_or(page.length, |next| page.count_below(next)).checked_sub(1) {
            Some(at) => Some(page.get(at)),
            None => self.closed.last_at_or_before(&revision.to_be_bytes()).map(|(_, page)| page.last()),
        }
    }

    /// How many entries lie above `revision`.
    pub(super) fn count_above(&self, revision: u64) -> usize {
        revision.checked_add(1).map_or(0, |next| self.pushed - self.pushed_before(next))
    }

    /// How many entries lie below `revision`.
    pub(super) fn count_below(&self, revision: u64) -> usize {
        self.pushed_before(revision) - self.pushed_before(0)
    }

    /// How many entries were pushed before the oldest one at or above `revision`; all if there is none.
    fn pushed_before(&self, revision: u64) -> usize {
        self.page_from(revision).map_or(self.pushed, |page| page.before + page.count_below(revision))
    }

    /// The page of the oldest entry at or above `revision`.
    fn page_from(&self, revision: u64) -> Option<&Page> {
        let open = self.open.as_ref().filter(|open| revision <= open.last().0)?;
        if open.first().0 <= revision {
            return Some(open);
        }
        Some(self.closed.first_at_or_after(&revision.to_be_bytes()).map_or(open, |(_, page)| page))
    }
}

/// Entries with their revisions, oldest first.
pub(super) struct Ascending<'a> {
    entries: &'a FeedEntries,
    page: Option<&'a Page>,
    /// The index of the next entry in the page.
    index: usize,
}

impl<'a> Ascending<'a> {
    /// The next entry, which counts as a row that is [read](crate::Work).
    pub(super) fn read(&mut self) -> Option<(u64, EntryRef<'a>)> {
        self.next().inspect(|_| work::read(0))
    }
}

impl<'a> Iterator for Ascending<'a> {
    type Item = (u64, EntryRef<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        if self.index == self.page?.length {
            self.page = self.entries.page_from(self.page?.last().0.checked_add(1)?);
            self.index = 0;
            self.page?.fetch_for_reading();
        }
        self.index += 1;
        Some(self.page?.get(self.index - 1))
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Change, ChangeKind, LONG_KEY_BYTES, Packed};
    use super::*;
    use crate::key::Key;
    use crate::lease::LeaseId;
    use crate::row::{Header, Row};
    use crate::table::TableId;

    /// Revisions, each with the time of its entry.
    type Model = Vec<(u64, u64)>;

    fn entry(time_milliseconds: u64, weight_through: u64) -> FeedEntry {
        FeedEntry { time_milliseconds, weight_through, first: Packed::new(Vec::new()), others: None }
    }

    fn push(entries: &mut FeedEntries, model: &mut Model, revision: u64, time: u64) {
        entries.push(revision, entry(time, revision));
        model.push((revision, time));
    }

    fn assert_same(entries: &FeedEntries, model: &Model) {
        let plain = |(revision, entry): (u64, EntryRef<'_>)| (revision, entry.time_milliseconds());
        for revision in (0..model.last().map_or(0, |last| last.0) + 3).chain([u64::MAX]) {
            let below = model.partition_point(|one| one.0 < revision);
            let through = model.partition_point(|one| one.0 <= revision);
            assert_eq!(entries.iter_from(revision).map(plain).collect::<Model>(), model[below..]);
            assert_eq!(entries.last_through(revision).map(plain), model[..through].last().copied());
            assert_eq!((entries.count_below(revision), entries.count_above(revision)), (below, model.len() - through));
        }
    }

    #[test]
    fn clones_that_share_a_page_see_only_their_own_entries() {
        let mut entries = FeedEntries::default();
        let mut model = Model::new();
        for revision in (2..200).step_by(2) {
            let old = entries.clone();
            let old_model = model.clone();
            let mut other = entries.clone();
            let mut other_model = model.clone();
            push(&mut other, &mut other_model, revision + 1, 1);
            push(&mut entries, &mut model, revision, 2);
            assert_same(&old, &old_model);
            assert_same(&other, &other_model);
            assert_same(&entries, &model);
        }
    }

    #[test]
    fn dropping_the_oldest_entries_keeps_the_others() {
        for count in 0..=70 {
            let mut entries = FeedEntries::default();
            let mut model = Model::new();
            (1..=70).for_each(|number| push(&mut entries, &mut model, 2 * number, 1));
            model.drain(..count);
            let shortened = model.first_mut().filter(|_| count % 2 == 0).map(|first| {
                first.1 = 2;
                entry(2, first.0)
            });
            entries.drop_oldest(count, shortened);
            assert_same(&entries, &model);
            push(&mut entries, &mut model, 150, 3);
            assert_same(&entries, &model);
        }
    }

    /// Up to three changes whose keys share a beginning of any length with those of other revisions.
    fn changes(revision: u64, key_bytes: usize) -> Vec<Change> {
        let row = Row::build(Header { created: 1, modified: revision, version: 1, lease: LeaseId::NONE }, &[b"value"]);
        let change = |number: u64| Change {
            revision,
            table: TableId(0x10 + u8::from(number == 1)),
            kind: if number == 2 { ChangeKind::Delete } else { ChangeKind::Put },
            key: Key::from(format!("{:k>key_bytes$}", (revision + number) * 37 % 1100).as_bytes()),
            before: (number > 0).then(|| row.clone()),
            after: (number < 2).then(|| row.clone()),
        };
        (0..revision % 4).map(change).collect()
    }

    #[test]
    fn a_full_page_of_small_close_entries_is_sealed_and_reads_the_same() {
        const DAYS_30: u64 = 30 * 86_400_000;
        let cases = [
            (1, 1, 0, true),
            (1, 1, 200, true),
            (1, 1, 3000, false),
            (1, 1, LONG_KEY_BYTES, false),
            ((1 << 32) + 1, 1, 0, false),
            (1, DAYS_30, 0, false),
        ];
        for (gap, pause, key_bytes, is_sealed) in cases {
            // The times are not monotonic, as after a change of the leader.
            let model = (0..40).map(|number| (1 + number * gap, (number + 2) % 5 * pause, 10 * number));
            let mut model: Vec<_> = model.map(|numbers| (numbers, changes(numbers.0, key_bytes))).collect();
            let mut entries = FeedEntries::default();
            for ((revision, time, weight), changes) in model.clone() {
                entries.push(revision, FeedEntry { first: Packed::new(changes), ..entry(time, weight) });
            }
            assert_eq!(matches!(entries.page_from(0).unwrap().form, Form::Sealed(_)), is_sealed, "{key_bytes}");
            for dropped in [0, 3] {
                entries.drop_oldest(dropped, None);
                model.drain(..dropped);
                let read = entries.iter_from(0).map(|(revision, entry)| {
                    let mut changes = entry.changes_from(0);
                    let changes = std::iter::from_fn(|| changes.next().map(|change| change.to_change(revision)));
                    ((revision, entry.time_milliseconds(), entry.weight_through()), changes.collect::<Vec<_>>())
                });
                assert_eq!(read.collect::<Vec<_>>(), model);
            }
        }
    }

    #[test]
    fn an_old_clone_does_not_keep_a_heavy_entry_alive() {
        let mut entries = FeedEntries::default();
        entries.push(1, entry(0, 0));
        let old = entries.clone();
        entries.push(2, entry(0, PAGE_WEIGHT_BYTES + 1));
        assert!(old.open.is_some_and(|page| matches!(page.form, Form::Open(slots) if slots.0[1].get().is_none())));
    }
}
