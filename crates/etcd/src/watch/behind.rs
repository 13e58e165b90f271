//! The watches of a stream that are behind. One walk through the history serves them all: what a client pays for many
//! watches from far back is one reading of the history, and what each of them is told. Knows no response and no id.
//!
//! Invariant: a watch stands here by the first revision that it has not been shown, from when it falls behind until it
//! has caught up or is gone; that revision changes in [`super::stream`] only after it was taken out.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use node::{Interest, Notice};
use state::interest::InterestIndex;
use state::{Change, HistoryError, State};

use super::events::Lens;
use super::stream::StreamLimits;
use crate::keys::{KeyRange, after_prefix};
use crate::table::KEYS;

/// Watches by how far they are.
#[derive(Default)]
pub(super) struct Behind {
    /// The first revision that each has not been shown, and its token.
    places: BTreeSet<(u64, u64)>,
    /// Whom a key concerns.
    index: InterestIndex<u64>,
}

/// A piece of history that was read.
pub(super) struct Walk {
    /// The events that each watch is to be told, encoded, by its token.
    pub(super) events: BTreeMap<u64, Vec<Bytes>>,
    /// The first revision that was not read.
    pub(super) until: u64,
}

impl Behind {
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

    /// Reads a bounded piece of history, from where the last of the watches is up to `live_from`. `wants` says how a watch
    /// looks at a revision, if it is to be shown that revision from here. Whole revisions, so the bounds may be passed by
    /// one.
    ///
    /// # Errors
    /// That history is gone.
    pub(super) fn walk(
        &self,
        state: &State,
        live_from: u64,
        limits: &StreamLimits,
        wants: impl Fn(u64, u64) -> Option<Lens>,
    ) -> Result<Walk, HistoryError> {
        let from = self.first().map_or(state.revision() + 1, |(place, _)| place);
        let mut events: BTreeMap<u64, Vec<Bytes>> = BTreeMap::new();
        let (mut count, mut bytes, mut scanned) = (0, 0, 0);
        let mut revision = from;
        let mut earlier: Vec<Change> = Vec::new();
        for change in state.changes_of(KEYS, from)? {
            if change.revision != revision {
                let full =
                    count >= limits.batch_events || bytes >= limits.batch_bytes || scanned >= limits.scan_changes;
                if full || change.revision >= live_from {
                    return Ok(Walk { events, until: change.revision });
                }
                revision = change.revision;
                earlier.clear();
            }
            scanned += 1;
            if change.table != KEYS {
                continue;
            }
            let mut notice = None;
            self.index.matching(KEYS, &change.key, |token| {
                let Some(lens) = wants(*token, revision) else { return };
                // What a key was before the oldest revision that is kept is forgotten, whether or not it could still be
                // found.
                let lens = Lens { previous: lens.previous && revision > state.compacted_of(KEYS), ..lens };
                let notice = notice.get_or_insert_with(|| Notice::new(change.clone()));
                let first = || earlier.iter().find(|other| other.key == change.key);
                if let Some(event) = lens.event(notice, first) {
                    count += 1;
                    bytes += event.len();
                    events.entry(*token).or_default().push(event);
                }
            });
            earlier.push(change);
        }
        Ok(Walk { events, until: state.revision() + 1 })
    }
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
