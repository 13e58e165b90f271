//! The moments of one feed, in order of their revisions. They come at the new end and go at the old end. It does not know when.
//!
//! Moments lie side by side in pages, so most pushes fill one place and change no tree. Clones share the newest page: each place
//! is filled once, and a clone sees only as many places as it knows of. A clone whose next place is taken copies the page.

use std::sync::{Arc, OnceLock};

use super::FeedEntry;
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
    places: Arc<Places>,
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
        Page { before, length, places: Arc::new(places) }
    }

    fn places(&self) -> &[Place] {
        &self.places.0[..self.length]
    }

    fn first(&self) -> (u64, &FeedEntry) {
        filled(&self.places.0[0])
    }

    fn last(&self) -> (u64, &FeedEntry) {
        filled(&self.places.0[self.length - 1])
    }

    /// How many of its moments lie below `revision`.
    fn count_below(&self, revision: u64) -> usize {
        self.places().partition_point(|place| filled(place).0 < revision)
    }

    fn has_room_for(&self, moment: &FeedEntry) -> bool {
        self.length < PAGE_MOMENTS && moment.weight_through - self.first().1.weight_through <= PAGE_WEIGHT_BYTES
    }

    fn push(&mut self, revision: u64, moment: FeedEntry) {
        match self.places.0[self.length].set((revision, moment)) {
            Ok(()) => self.length += 1,
            Err(newest) => {
                let own = self.places().iter().map(filled).map(|(revision, moment)| (revision, moment.clone()));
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
                    self.closed.insert_absent(&key, full);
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
            let (key, gone) = (page.last().0.to_be_bytes(), count.min(page.length));
            count -= gone;
            let left = page.places()[gone..].iter().map(filled);
            let left = left.map(|(revision, moment)| (revision, shortened.take().unwrap_or_else(|| moment.clone())));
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
        let places = page.map_or(&[][..], |page| &page.places()[page.count_below(revision)..]);
        Ascending { moments: self, page, places }
    }

    /// The newest moment at or below `revision`.
    pub(super) fn last_through(&self, revision: u64) -> Option<(u64, &FeedEntry)> {
        let page = self.page_from(revision).or(self.open.as_ref())?;
        match page.places().partition_point(|place| filled(place).0 <= revision).checked_sub(1) {
            Some(at) => Some(filled(&page.places()[at])),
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
    /// What is left of the page.
    places: &'a [Place],
}

impl<'a> Ascending<'a> {
    /// The next moment, which counts as a row that is [read](crate::Work).
    pub(super) fn read(&mut self) -> Option<(u64, &'a FeedEntry)> {
        self.next().inspect(|_| work::read(0))
    }
}

impl<'a> Iterator for Ascending<'a> {
    type Item = (u64, &'a FeedEntry);

    fn next(&mut self) -> Option<Self::Item> {
        if self.places.is_empty() {
            self.page = self.moments.page_from(self.page?.last().0.checked_add(1)?);
            self.places = self.page?.places();
            self.places.iter().for_each(|place| filled(place).1.first.fetch_text());
        }
        let (place, rest) = self.places.split_first()?;
        self.places = rest;
        Some(filled(place))
    }
}

#[cfg(test)]
mod tests {
    use super::super::Packed;
    use super::*;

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
        let plain = |(revision, moment): (u64, &FeedEntry)| (revision, moment.time_milliseconds);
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
        let (mut moments, mut model) = (FeedEntries::default(), Model::new());
        for revision in (2..200).step_by(2) {
            let (old, old_model) = (moments.clone(), model.clone());
            let (mut other, mut other_model) = (moments.clone(), model.clone());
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
            let (mut moments, mut model) = (FeedEntries::default(), Model::new());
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

    #[test]
    fn an_old_clone_does_not_keep_a_heavy_moment_alive() {
        let mut moments = FeedEntries::default();
        moments.push(1, moment(0, 0));
        let old = moments.clone();
        moments.push(2, moment(0, PAGE_WEIGHT_BYTES + 1));
        assert!(old.open.is_some_and(|page| page.places.0[1].get().is_none()));
    }
}
