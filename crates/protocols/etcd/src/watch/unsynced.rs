//! Unsynced watches: those of a stream that catch up from history. One scan of the history serves them all, and
//! [`next_change`] spares them the parts that do not concern them. Knows no response and no ID.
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
    /// looks at a revision and what it watches, if it is to be shown that revision from here.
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
        wants: impl Fn(u64, u64) -> Option<(EventFilter, &'w KeyRange)>,
    ) -> Result<Walk, HistoryError> {
        let mut revision = self.first().map_or(state.revision() + 1, |(place, _)| place);
        let mut walk = Walk { until: state.revision() + 1, ..Walk::default() };
        let mut count = 0;
        for (scanned, change) in history(state, revision)?.enumerate() {
            if change.revision != revision {
                let full = count >= limits.batch_events
                    || walk.bytes >= limits.batch_bytes
                    || walk.changes >= limits.gathered_changes
                    || scanned >= limits.scan_changes;
                if full || !walk.large.is_empty() {
                    walk.until = change.revision;
                    break;
                }
                revision = change.revision;
            }
            if change.table != KEYS {
                continue;
            }
            let mut notice = None;
            let mut large = Vec::new();
            self.index.matching(KEYS, &change.key, |&token| {
                let Some((event_filter, range)) = wants(token, revision) else { return };
                let gathered = walk.notices.entry(token).or_default();
                let earlier = gathered.len().checked_sub(FEW_CHANGES).map(|place| gathered[place].1.revision);
                if walk.changes >= limits.gathered_changes && earlier == Some(revision) {
                    gathered.truncate(gathered.partition_point(|(_, notice)| notice.revision < revision));
                    return large.push((token, range));
                }
                gathered.push((token, Arc::clone(notice.get_or_insert_with(|| Arc::new(Notice::new(change.clone()))))));
                walk.changes += 1;
                if event_filter.keeps(&change) {
                    count += 1;
                    walk.bytes += event_bytes(&change, event_filter.previous);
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

/// The first revision from `from` on that changed a key of the range, or else the next revision of the state. It looks each key up
/// in the index. `None` if that needs more than `lookups_left`, if a scan may be quicker, or if the index lacks that history.
pub(super) fn next_change(state: &State, range: &KeyRange, from: u64, lookups_left: &mut usize) -> Option<u64> {
    let (start, end) = range.bounds();
    let lookups = if matches!(range, KeyRange::Single(_)) { 1 } else { state.count_versions(KEYS, start, end).max(1) };
    let revisions = (state.revision() + 1).checked_sub(from)?;
    if lookups as u64 > revisions {
        return None;
    }

    *lookups_left = lookups_left.checked_sub(lookups)?;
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
