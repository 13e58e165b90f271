//! The moments of one feed, in order of their revisions. They come at the new end and go at the old end. It does not know when.
//!
//! Moments lie side by side in pages, so most pushes fill one place and change no tree. Clones share the newest page: each place
//! is filled once, and a clone sees only as many places as it knows of. A clone whose next place is taken copies the page.
//! A page that takes no more moments is [sealed](SealedPage), which frees most of its memory.

use std::sync::{Arc, OnceLock};

use super::sealed::SealedPage;
use super::{EntryRef, FeedEntry};
use crate::tree::{Tree, Value};
use crate::work;

/// The most moments in a page.
const PAGE_MOMENTS: usize = 32;

/// The most weight that a page has behind its first moment. An old clone keeps later moments of its page alive, up to this weight.
const PAGE_WEIGHT_BYTES: u64 = 256 << 10;

/// Moments by their revisions. Clone is two pointers.
#[derive(Clone, Default)]
pub(super) struct FeedEntries {
    /// All pages but the newest, by their last revisions.
    closed: Tree<Page>,
    /// The newest page; none if there is no moment.
    open: Option<Page>,
    /// How many moments were ever pushed.
    pushed: usize,
}

/// At least one moment.
#[derive(Clone)]
struct Page {
    /// How many moments were pushed before its first one.
    before: usize,
    /// How many places belong to it. A clone may have filled more.
    length: usize,
    form: Form,
}

#[derive(Clone)]
enum Form {
    Open(Arc<Places>),
    Sealed(Arc<SealedPage>),
}

type Place = OnceLock<(u64, FeedEntry)>;

struct Places([Place; PAGE_MOMENTS]);

impl Value for Page {}

impl Drop for Places {
    /// Old moments are in no cache. Fetching all at once waits for memory once, and not at each reference count.
    fn drop(&mut self) {
        self.0.iter().map_while(OnceLock::get).for_each(|(_, moment)| moment.first.fetch());
    }
}

fn filled(place: &Place) -> (u64, &FeedEntry) {
    let (revision, moment) = place.get().expect("the places of a page are filled");
    (*revision, moment)
}

impl Page {
    fn new(before: usize, moments: impl IntoIterator<Item = (u64, FeedEntry)>) -> Page {
        let mut places = Places([const { OnceLock::new() }; PAGE_MOMENTS]);
        let mut length = 0;
        for moment in moments {
            places.0[length] = OnceLock::from(moment);
            length += 1;
        }
        Page { before, length, form: Form::Open(Arc::new(places)) }
    }

    /// The same moments in less memory, if they are small. It takes no more of them.
    fn sealed(self) -> Page {
        let Form::Open(places) = &self.form else { return self };
        let Some(sealed) = SealedPage::new(places.0[..self.length].iter().map(filled)) else { return self };
        Page { form: Form::Sealed(Arc::new(sealed)), ..self }
    }

    #[inline]
    fn get(&self, place: usize) -> (u64, EntryRef<'_>) {
        debug_assert!(place < self.length, "a page sees only its own places");
        match &self.form {
            Form::Open(places) => {
                let (revision, moment) = filled(&places.0[place]);
                (revision, EntryRef::Open(moment))
            }
            Form::Sealed(page) => (page.revision(place), EntryRef::Sealed(page, place)),
        }
    }

    fn first(&self) -> (u64, EntryRef<'_>) {
        self.get(0)
    }

    fn last(&self) -> (u64, EntryRef<'_>) {
        self.get(self.length - 1)
    }

    /// How many of its moments lie below `revision`.
    fn count_below(&self, revision: u64) -> usize {
        let mut low = 0;
        let mut high = self.length;
        while low < high {
            let middle = low.midpoint(high);
            (low, high) = if self.get(middle).0 < revision { (middle + 1, high) } else { (low, middle) };
        }
        low
    }

    /// Asks for the texts that lie apart to be brought from memory, and waits for nothing.
    fn fetch_texts(&self) {
        if let Form::Open(places) = &self.form {
            places.0[..self.length].iter().for_each(|place| filled(place).1.first.fetch_text());
        }
    }

    fn has_room_for(&self, moment: &FeedEntry) -> bool {
        self.length < PAGE_MOMENTS && moment.weight_through - self.first().1.weight_through() <= PAGE_WEIGHT_BYTES
    }

    fn push(&mut self, revision: u64, moment: FeedEntry) {
        let Form::Open(places) = &self.form else { unreachable!("the newest page is never sealed") };
        match places.0[self.length].set((revision, moment)) {
            Ok(()) => self.length += 1,
            Err(newest) => {
                let own =
                    places.0[..self.length].iter().map(filled).map(|(revision, moment)| (revision, moment.clone()));
                *self = Page::new(self.before, own.chain([newest]));
            }
        }
    }
}

impl FeedEntries {
    /// Adds a revision, newer than all before.
    pub(super) fn push(&mut self, revision: u64, moment: FeedEntry) {
        match &mut self.open {
            Some(page) if page.has_room_for(&moment) => page.push(revision, moment),
            open => {
                if let Some(full) = open.replace(Page::new(self.pushed, [(revision, moment)])) {
                    let key = full.last().0.to_be_bytes();
                    self.closed.insert_absent(&key, full.sealed());
                }
            }
        }
        self.pushed += 1;
    }

    /// Drops the `count` oldest moments. `shortened` then takes the place of the oldest one that is left.
    ///
    /// # Panics
    /// If there are fewer.
    pub(super) fn drop_oldest(&mut self, mut count: usize, mut shortened: Option<FeedEntry>) {
        while count > 0 || shortened.is_some() {
            let page = self.page_from(0).expect("no more moments are dropped than there are");
            let key = page.last().0.to_be_bytes();
            let gone = count.min(page.length);
            count -= gone;
            let left = (gone..page.length).map(|place| page.get(place));
            let left = left.map(|(revision, moment)| (revision, shortened.take().unwrap_or_else(|| moment.to_entry())));
            let rest = (gone < page.length).then(|| Page::new(page.before + gone, left));
            match rest {
                rest if self.closed.is_empty() => self.open = rest,
                Some(rest) => drop(self.closed.insert(&key, rest)),
                None => drop(self.closed.remove(&key)),
            }
        }
    }

    /// The moments at or above `revision`, oldest first.
    pub(super) fn iter_from(&self, revision: u64) -> Ascending<'_> {
        let page = self.page_from(revision);
        Ascending { moments: self, page, place: page.map_or(0, |page| page.count_below(revision)) }
    }

    /// The newest moment at or below `revision`.
    pub(super) fn last_through(&self, revision: u64) -> Option<(u64, EntryRef<'_>)> {
        let page = self.page_from(revision).or(self.open.as_ref())?;
        match revision.checked_add(1).map_or(page.length, |next| page.count_below(next)).checked_sub(1) {
            Some(at) => Some(page.get(at)),
            None => self.closed.last_at_or_before(&revision.to_be_bytes()).map(|(_, page)| page.last()),
        }
    }

    /// How many moments lie above `revision`.
    pub(super) fn count_above(&self, revision: u64) -> usize {
        revision.checked_add(1).map_or(0, |next| self.pushed - self.pushed_before(next))
    }

    /// How many moments lie below `revision`.
    pub(super) fn count_below(&self, revision: u64) -> usize {
        self.pushed_before(revision) - self.pushed_before(0)
    }

    /// How many moments were pushed before the oldest one at or above `revision`; all if there is none.
    fn pushed_before(&self, revision: u64) -> usize {
        self.page_from(revision).map_or(self.pushed, |page| page.before + page.count_below(revision))
    }

    /// The page of the oldest moment at or above `revision`.
    fn page_from(&self, revision: u64) -> Option<&Page> {
        let open = self.open.as_ref().filter(|open| revision <= open.last().0)?;
        if open.first().0 <= revision {
            return Some(open);
        }
        Some(self.closed.first_at_or_after(&revision.to_be_bytes()).map_or(open, |(_, page)| page))
    }
}

/// Moments with their revisions, oldest first.
pub(super) struct Ascending<'a> {
    moments: &'a FeedEntries,
    page: Option<&'a Page>,
    /// The next place in the page.
    place: usize,
}

impl<'a> Ascending<'a> {
    /// The next moment, which counts as a row that is [read](crate::Work).
    pub(super) fn read(&mut self) -> Option<(u64, EntryRef<'a>)> {
        self.next().inspect(|_| work::read(0))
    }
}

impl<'a> Iterator for Ascending<'a> {
    type Item = (u64, EntryRef<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        if self.place == self.page?.length {
            self.page = self.moments.page_from(self.page?.last().0.checked_add(1)?);
            self.place = 0;
            self.page?.fetch_texts();
        }
        self.place += 1;
        Some(self.page?.get(self.place - 1))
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

    /// Revisions, each with the time of its moment.
    type Model = Vec<(u64, u64)>;

    fn moment(time_milliseconds: u64, weight_through: u64) -> FeedEntry {
        FeedEntry { time_milliseconds, weight_through, first: Packed::new(Vec::new()), others: None }
    }

    fn push(moments: &mut FeedEntries, model: &mut Model, revision: u64, time: u64) {
        moments.push(revision, moment(time, revision));
        model.push((revision, time));
    }

    fn assert_same(moments: &FeedEntries, model: &Model) {
        let plain = |(revision, moment): (u64, EntryRef<'_>)| (revision, moment.time_milliseconds());
        for revision in (0..model.last().map_or(0, |last| last.0) + 3).chain([u64::MAX]) {
            let below = model.partition_point(|one| one.0 < revision);
            let through = model.partition_point(|one| one.0 <= revision);
            assert_eq!(moments.iter_from(revision).map(plain).collect::<Model>(), model[below..]);
            assert_eq!(moments.last_through(revision).map(plain), model[..through].last().copied());
            assert_eq!((moments.count_below(revision), moments.count_above(revision)), (below, model.len() - through));
        }
    }

    #[test]
    fn clones_that_share_a_page_see_only_their_own_moments() {
        let mut moments = FeedEntries::default();
        let mut model = Model::new();
        for revision in (2..200).step_by(2) {
            let old = moments.clone();
            let old_model = model.clone();
            let mut other = moments.clone();
            let mut other_model = model.clone();
            push(&mut other, &mut other_model, revision + 1, 1);
            push(&mut moments, &mut model, revision, 2);
            assert_same(&old, &old_model);
            assert_same(&other, &other_model);
            assert_same(&moments, &model);
        }
    }

    #[test]
    fn the_oldest_moments_go_and_the_others_stay() {
        for count in 0..=70 {
            let mut moments = FeedEntries::default();
            let mut model = Model::new();
            (1..=70).for_each(|number| push(&mut moments, &mut model, 2 * number, 1));
            model.drain(..count);
            let shortened = model.first_mut().filter(|_| count % 2 == 0).map(|first| {
                first.1 = 2;
                moment(2, first.0)
            });
            moments.drop_oldest(count, shortened);
            assert_same(&moments, &model);
            push(&mut moments, &mut model, 150, 3);
            assert_same(&moments, &model);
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
    fn a_full_page_is_sealed_if_its_moments_are_small_and_near_and_reads_the_same_either_way() {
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
            // The time also goes back.
            let model = (0..40).map(|number| (1 + number * gap, (number + 2) % 5 * pause, 10 * number));
            let mut model: Vec<_> = model.map(|numbers| (numbers, changes(numbers.0, key_bytes))).collect();
            let mut moments = FeedEntries::default();
            for ((revision, time, weight), changes) in model.clone() {
                moments.push(revision, FeedEntry { first: Packed::new(changes), ..moment(time, weight) });
            }
            assert_eq!(matches!(moments.page_from(0).unwrap().form, Form::Sealed(_)), is_sealed, "{key_bytes}");
            for dropped in [0, 3] {
                moments.drop_oldest(dropped, None);
                model.drain(..dropped);
                let read = moments.iter_from(0).map(|(revision, moment)| {
                    let mut changes = moment.changes_from(0);
                    let changes = std::iter::from_fn(|| changes.next().map(|change| change.to_change(revision)));
                    ((revision, moment.time_milliseconds(), moment.weight_through()), changes.collect::<Vec<_>>())
                });
                assert_eq!(read.collect::<Vec<_>>(), model);
            }
        }
    }

    #[test]
    fn an_old_clone_does_not_keep_a_heavy_moment_alive() {
        let mut moments = FeedEntries::default();
        moments.push(1, moment(0, 0));
        let old = moments.clone();
        moments.push(2, moment(0, PAGE_WEIGHT_BYTES + 1));
        assert!(old.open.is_some_and(|page| matches!(page.form, Form::Open(places) if places.0[1].get().is_none())));
    }
}
