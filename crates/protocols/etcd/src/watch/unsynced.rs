//! Unsynced watches: those of a stream that catch up from history. One scan of the history serves them all, and
//! [`next_change`] spares them the parts that do not concern them.
//!
//! Invariant: a watch stands here by the first revision that it has not been shown, from when it falls behind until it
//! has caught up or is gone; that revision changes in [`super::stream`] only after it was taken out.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use node::{Interest, Notice};
use state::interest::InterestIndex;
use state::{HistoryError, State};

use super::events::{EventFilter, history};
use super::pending::event_bytes;
use super::shared_scan::{SEARCH_WORK, SharedScan};
use super::stream::StreamLimits;
use crate::range::key_range::{KeyRange, after_prefix};
use crate::tables::KEYS;

/// Watches by how far they are.
#[derive(Default)]
pub(super) struct UnsyncedWatches {
    /// The first revision that each has not been shown, and its token.
    places: BTreeSet<(u64, u64)>,
    /// Whom a key concerns.
    index: InterestIndex<u64>,
}

/// Changes of one revision that are gathered for a watch whatever the limit. So many watches of single keys need one walk.
const FEW_CHANGES: usize = 4;

/// A walk ends after this many changes in a row that concern no watch, and more with many watches. Skipping is cheaper then.
const UNWATCHED_CHANGES: usize = 256;

/// The most keys and old versions of a range that are looked up one by one.
const LOOKUPS_MAX: usize = 64;

/// The changes that are read for a larger range before the shared scan is asked.
const PROBED_CHANGES: usize = 32;

/// A piece of history that was read.
#[derive(Default)]
pub(super) struct Walk {
    /// The changes that concern each watch, by its token. Each watch of `large` is here too, perhaps without a change.
    pub(super) notices: BTreeMap<u64, Vec<(u64, Arc<Notice>)>>,
    /// The watches whose changes of the last revision were not gathered, and that revision.
    pub(super) large: BTreeMap<u64, u64>,
    /// How many changes were gathered, and about the bytes of their events.
    pub(super) changes: usize,
    pub(super) bytes: usize,
    /// The first revision that was not read.
    pub(super) until: u64,
}

impl UnsyncedWatches {
    pub(super) fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.places.len()
    }

    pub(super) fn insert(&mut self, place: u64, token: u64, range: &KeyRange) {
        if self.places.insert((place, token)) {
            self.index.insert(KEYS, &interest(range), token);
        }
    }

    /// Takes a watch out, if it stands here.
    pub(super) fn remove(&mut self, place: u64, token: u64, range: &KeyRange) {
        if self.places.remove(&(place, token)) {
            self.index.remove(KEYS, &interest(range), &token);
        }
    }

    /// The first revision that some watch has not been shown, and the token of that watch.
    pub(super) fn first(&self) -> Option<(u64, u64)> {
        self.places.first().copied()
    }

    /// The tokens of those that have not been shown everything below `until`.
    pub(super) fn below(&self, until: u64) -> Vec<u64> {
        self.places.range(..(until, 0)).map(|(_, token)| *token).collect()
    }

    /// Reads a bounded piece of history, from where the last of the watches is. `wants` says how a watch
    /// looks at a revision and what it watches, if it is to be shown that revision from here. If the caller
    /// `can_skip`, the piece ends where the watched keys rest.
    ///
    /// It ends between revisions. In one that is too large, it stops gathering for the watches with many changes. The caller must
    /// [`UnsyncedWatches::remove`] those.
    ///
    /// # Errors
    /// That history is gone.
    pub(super) fn walk<'w>(
        &mut self,
        state: &State,
        limits: &StreamLimits,
        can_skip: bool,
        wants: impl Fn(u64, u64) -> Option<(EventFilter, &'w KeyRange)>,
    ) -> Result<Walk, HistoryError> {
        let mut revision = self.first().map_or(state.revision() + 1, |(place, _)| place);
        let mut walk = Walk { until: state.revision() + 1, ..Walk::default() };
        let mut count = 0;
        let unwatched_max = if can_skip { UNWATCHED_CHANGES + SEARCH_WORK * self.len() } else { usize::MAX };
        let mut last_watched = 0;

        let mut changes = history(state, revision)?;
        for scanned in 0_usize.. {
            let Some((changed_at, change)) = changes.next_ref() else { break };
            if changed_at != revision {
                let full = count >= limits.batch_events
                    || walk.bytes >= limits.batch_bytes
                    || walk.changes >= limits.gathered_changes
                    || scanned >= limits.scan_changes
                    || scanned - last_watched > unwatched_max;
                if full || !walk.large.is_empty() {
                    walk.until = changed_at;
                    break;
                }
                revision = changed_at;
            }

            if change.table != KEYS {
                continue;
            }
            let mut notice = None;
            let mut large = Vec::new();
            self.index.matching(KEYS, change.key, |&token| {
                let Some((event_filter, range)) = wants(token, revision) else { return };
                last_watched = scanned;
                let gathered = walk.notices.entry(token).or_default();
                let earlier = gathered.len().checked_sub(FEW_CHANGES).map(|place| gathered[place].1.revision);
                if walk.changes >= limits.gathered_changes && earlier == Some(revision) {
                    gathered.truncate(gathered.partition_point(|(_, notice)| notice.revision < revision));
                    return large.push((token, range));
                }

                let notice = notice.get_or_insert_with(|| Arc::new(Notice::new(change.to_change(revision))));
                gathered.push((token, Arc::clone(notice)));
                walk.changes += 1;
                if event_filter.keeps(notice) {
                    count += 1;
                    walk.bytes += event_bytes(notice, event_filter.previous);
                }
            });

            for (token, range) in large {
                self.index.remove(KEYS, &interest(range), &token);
                walk.large.insert(token, revision);
            }
            if self.index.is_empty() && !walk.large.is_empty() {
                walk.until = revision + 1;
                break;
            }
        }
        Ok(walk)
    }
}

/// A revision from `from` on, before which no key of the range has changed. It is the next change or the next revision of the
/// state, unless `work_left` runs out first. `None` if only a walk can tell.
pub(super) fn next_change(
    state: &State,
    scan: &SharedScan,
    limits: &StreamLimits,
    range: &KeyRange,
    from: u64,
    work_left: &mut usize,
) -> Option<u64> {
    let (start, end) = range.bounds();
    let lookups = if matches!(range, KeyRange::Single(_)) { 1 } else { state.count_versions(KEYS, start, end).max(1) };
    if lookups > LOOKUPS_MAX.min(limits.scan_changes) {
        // A watch whose history is gone must be cancelled, even if a block covers it.
        let mut changes = history(state, from).ok()?;
        // A watch of most keys needs no block, and neither does one that is nearly synced.
        for _ in 0..PROBED_CHANGES.min(limits.scan_changes / 2) {
            *work_left = work_left.saturating_sub(1);
            let Some((revision, change)) = changes.next_ref() else { return Some(state.revision() + 1) };
            if change.table == KEYS && range.contains(change.key) {
                return Some(revision);
            }
        }
        return scan.skip(state, range, from, limits.scan_changes, work_left);
    }

    *work_left = work_left.saturating_sub(lookups);
    let change = state.first_change_after(KEYS, start, end, from.checked_sub(1)?).ok()?;
    Some(change.unwrap_or(state.revision() + 1))
}

/// What the change feed is told. It serves prefixes more cheaply than ranges.
pub(super) fn interest(range: &KeyRange) -> Interest {
    match range {
        KeyRange::Single(key) => Interest::Exact(key.clone()),
        KeyRange::Between(start, end) if after_prefix(start).as_ref() == Some(end) => Interest::Prefix(start.clone()),
        KeyRange::Between(start, end) => Interest::Range(start.clone(), Some(end.clone())),
        KeyRange::From(start) => Interest::Range(start.clone(), None),
    }
}
