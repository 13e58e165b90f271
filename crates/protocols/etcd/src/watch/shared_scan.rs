//! One scan of the history for all watch streams of a member.
//!
//! # Problem
//!
//! After an outage, thousands of streams resume at about the same revision. If each of them scans the history, all
//! changes of other keys are read thousands of times.
//!
//! # Rule
//!
//! The first stream that needs a piece of the history sorts its changed keys into a *block*. All streams then find the
//! next change of their keys by a binary search. History never changes, so a block needs no update. All blocks are
//! dropped after [`LIFETIME`], and streams scan the pieces that exceed the limit of memory by themselves.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use node::{Charge, Share};
use state::State;

use super::events::history;
use crate::range::key_range::KeyRange;
use crate::tables::KEYS;

/// The time for which blocks are kept. It covers the pauses of clients between their attempts to reconnect.
const LIFETIME: Duration = Duration::from_secs(30);

/// The bytes of keys after which a block is full.
const BLOCK_KEY_BYTES: usize = 1 << 20;

/// The memory of a block beside its changes.
const BLOCK_BYTES: usize = 256;

/// A search in a block costs about as much as a scan of this many changes.
pub(super) const SEARCH_WORK: usize = 16;

/// The blocks of one member.
pub(crate) struct SharedScan {
    bytes_max: usize,
    kept: Mutex<Kept>,
}

#[derive(Default)]
struct Kept {
    /// By their first revisions. They do not overlap.
    blocks: BTreeMap<u64, Arc<Block>>,
    bytes: usize,
    /// It is there while a task waits to drop the blocks.
    charge: Option<Charge>,
}

/// The changes of consecutive revisions.
#[derive(Default)]
struct Block {
    /// The first revision that it does not cover.
    until: u64,
    keys: Vec<u8>,
    /// The place of each change's key in `keys`, and its revision. They are sorted by key.
    changes: Vec<(Range<u32>, u64)>,
    /// The changes that did not fit. They are all of the last revision.
    rest: Option<Span>,
}

/// Changes of one revision, by their lowest and their highest key.
struct Span {
    revision: u64,
    lowest: Vec<u8>,
    highest: Vec<u8>,
}

impl SharedScan {
    /// No further block is made once all have `bytes_max`.
    pub(crate) fn new(bytes_max: usize) -> SharedScan {
        SharedScan { bytes_max, kept: Mutex::default() }
    }

    /// A revision from `from` on, before which no key of the range has changed. It is the next change, unless `work_left`
    /// runs out first. `None` if there is no block for `from`, because memory or that history is lacking.
    pub(super) fn skip(
        &self,
        state: &State,
        range: &KeyRange,
        from: u64,
        block_changes: usize,
        work_left: &mut usize,
    ) -> Option<u64> {
        let mut place = from;
        while *work_left > 0 && place <= state.revision() {
            let Some(block) = self.block_at(state, place, block_changes, work_left) else {
                return (place > from).then_some(place);
            };
            *work_left = work_left.saturating_sub(SEARCH_WORK);
            match block.first_change(range, place) {
                Some(revision) => return Some(revision),
                None => place = block.until,
            }
        }
        Some(place)
    }

    /// Finds or makes the block that covers a revision. Other streams wait meanwhile, instead of making it too.
    fn block_at(&self, state: &State, revision: u64, changes_max: usize, work_left: &mut usize) -> Option<Arc<Block>> {
        let mut kept = self.lock();
        if let Some((_, block)) = kept.blocks.range(..=revision).next_back()
            && revision < block.until
        {
            return Some(Arc::clone(block));
        }
        if kept.bytes >= self.bytes_max {
            return None;
        }

        let next_block = kept.blocks.range(revision..).next().map_or(u64::MAX, |(first, _)| *first);
        let block = Arc::new(Block::scan(state, revision..next_block.min(state.revision() + 1), changes_max)?);
        *work_left = work_left.saturating_sub(block.changes.len());
        kept.bytes += block.bytes();
        kept.blocks.insert(revision, Arc::clone(&block));
        Some(block)
    }

    /// Charges the memory of new blocks, and sees to it that they are dropped.
    pub(super) fn account(self: &Arc<Self>, share: impl FnOnce() -> Share) {
        let kept = &mut *self.lock();
        if kept.bytes == kept.charge.as_ref().map_or(0, Charge::bytes) {
            return;
        }
        let charge = kept.charge.get_or_insert_with(|| {
            let scan = Arc::downgrade(self);
            tokio::spawn(async move {
                tokio::time::sleep(LIFETIME).await;
                if let Some(scan) = scan.upgrade() {
                    *scan.lock() = Kept::default();
                }
            });
            share().charge(0)
        });
        charge.resize(kept.bytes);
    }

    fn lock(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Block {
    /// Reads the first of these revisions, until it has `changes_max` changes. `None` if that history is gone.
    fn scan(state: &State, revisions: Range<u64>, changes_max: usize) -> Option<Block> {
        let mut changes = history(state, revisions.start).ok()?;
        let mut block = Block { until: revisions.end, ..Block::default() };
        let mut last_revision = revisions.start;
        let mut scanned = 0;
        while let Some((revision, change)) = changes.next_ref().filter(|(revision, _)| *revision < revisions.end) {
            let is_full = scanned >= changes_max || block.keys.len() >= BLOCK_KEY_BYTES;
            if is_full && revision > last_revision {
                block.until = revision;
                break;
            }
            last_revision = revision;
            scanned += 1;
            match (change.table == KEYS, is_full) {
                (false, _) => {}
                (true, false) => block.add(change.key, revision),
                (true, true) => block.add_to_rest(change.key, revision),
            }
        }

        let keys = &block.keys;
        block.changes.sort_by_key(|(place, _)| key_at(keys, place));
        block.changes.shrink_to_fit();
        block.keys.shrink_to_fit();
        Some(block)
    }

    fn add(&mut self, key: &[u8], revision: u64) {
        let offset = |keys: &[u8]| u32::try_from(keys.len()).expect("a block has a megabyte and one more key");
        let start = offset(&self.keys);
        self.keys.extend_from_slice(key);
        self.changes.push((start..offset(&self.keys), revision));
    }

    fn add_to_rest(&mut self, key: &[u8], revision: u64) {
        let span = self.rest.get_or_insert_with(|| Span { revision, lowest: key.to_vec(), highest: key.to_vec() });
        if key < &span.lowest[..] {
            key.clone_into(&mut span.lowest);
        } else if key > &span.highest[..] {
            key.clone_into(&mut span.highest);
        }
    }

    /// The first revision from `from` on that may have changed a key of the range.
    fn first_change(&self, range: &KeyRange, from: u64) -> Option<u64> {
        let (Bound::Included(start), _) = range.bounds() else { unreachable!("a range includes its first key") };
        let first = self.changes.partition_point(|(place, _)| key_at(&self.keys, place) < start);
        let inside = self.changes[first..].iter().take_while(|(place, _)| range.contains(key_at(&self.keys, place)));
        let overlaps =
            |span: &&Span| range.contains(&span.lowest) || (&span.lowest[..]..=&span.highest[..]).contains(&start);
        let of_rest = self.rest.iter().filter(overlaps).map(|span| span.revision);
        inside.map(|(_, revision)| *revision).chain(of_rest).filter(|revision| *revision >= from).min()
    }

    fn bytes(&self) -> usize {
        let rest = self.rest.as_ref().map_or(0, |span| span.lowest.len() + span.highest.len());
        BLOCK_BYTES + self.keys.len() + size_of_val(&self.changes[..]) + rest
    }
}

fn key_at<'a>(keys: &'a [u8], place: &Range<u32>) -> &'a [u8] {
    &keys[place.start as usize..place.end as usize]
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use state::LeaseId;

    use super::*;
    use crate::tables::TABLES;

    proptest! {
        #[test]
        fn no_change_of_the_range_is_skipped(
            revisions in vec(vec(1_u8..12, 1..7), 1..30),
            searches in vec((1_u8..12, 0_u8..13, 2_u64..32, 1_usize..100), 1..20),
            bytes_max in 0_usize..6000,
        ) {
            let mut state = State::new(TABLES);
            for keys in revisions {
                let mut transaction = state.begin(0);
                keys.into_iter().for_each(|key| transaction.put(KEYS, &[key], b"", LeaseId::NONE));
                transaction.finish();
            }
            let scan = SharedScan::new(bytes_max);
            for (key, end, from, mut work_left) in searches {
                let range = KeyRange::new(vec![key].into(), if end == key { Vec::new() } else { vec![end] }.into());
                let Some(place) = scan.skip(&state, &range, from, 4, &mut work_left) else { continue };
                let skipped = history(&state, from).unwrap().take_while(|change| change.revision < place);
                prop_assert_eq!(skipped.filter(|change| range.contains(&change.key)).count(), 0);
                prop_assert!(scan.lock().bytes < bytes_max + 2 * BLOCK_BYTES);
            }
        }
    }
}
