//! A set of keys, as the sorted bounds of its intervals.

use std::sync::Arc;

use crate::range::key_range::KeyRange;

/// The memory of a bound beside its bytes.
const BOUND_BYTES: usize = 32;

/// The union of some ranges of keys. A clone shares its memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct KeySet {
    /// Starts and ends in turn, strictly ascending. An end is outside its interval, and the last interval may have none.
    bounds: Arc<[Box<[u8]>]>,
}

impl KeySet {
    pub(super) fn of(ranges: impl Iterator<Item = KeyRange>) -> KeySet {
        let mut intervals: Vec<_> = ranges.filter(|range| !range.is_empty()).map(|range| interval(&range)).collect();
        intervals.sort_unstable();

        let mut bounds: Vec<Box<[u8]>> = Vec::new();
        for (start, end) in intervals {
            // An interval that touches the one before extends it.
            let reached = bounds.pop_if(|reached| *reached >= start);
            if reached.is_none() {
                bounds.push(start);
            }
            let Some(end) = end else { break };
            bounds.push(reached.filter(|reached| *reached > end).unwrap_or(end));
        }
        KeySet { bounds: bounds.into() }
    }

    /// The interval that holds `key`, if there is one: its end, or `None` if it has no end.
    pub(super) fn end_around(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        let passed = self.bounds.partition_point(|bound| **bound <= *key);
        (passed % 2 == 1).then(|| self.bounds.get(passed).map(AsRef::as_ref))
    }

    /// Whether the set has all keys that `key` and `range_end` of a request mean. An empty range needs its start.
    pub(super) fn covers(&self, key: &[u8], range_end: &[u8]) -> bool {
        let Some(end) = self.end_around(key) else { return false };
        match range_end {
            [] => true,
            [0] => end.is_none(),
            _ => end.is_none_or(|end| range_end <= end),
        }
    }

    /// The start and the end of each interval, in order.
    pub(super) fn intervals(&self) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        self.bounds.chunks(2).map(|bounds| (&*bounds[0], bounds.get(1).map(AsRef::as_ref)))
    }

    /// About its memory.
    pub(super) fn bytes(&self) -> usize {
        self.bounds.iter().map(|bound| bound.len() + BOUND_BYTES).sum()
    }
}

/// The start and the end of a range.
fn interval(range: &KeyRange) -> (Box<[u8]>, Option<Box<[u8]>>) {
    match range {
        KeyRange::Single(key) => (key[..].into(), Some([key, &b"\0"[..]].concat().into())),
        KeyRange::Between(start, end) => (start[..].into(), Some(end[..].into())),
        KeyRange::From(start) => (start[..].into(), None),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn key() -> impl Strategy<Value = Vec<u8>> {
        proptest::collection::vec(0..3_u8, 1..3)
    }

    fn end() -> impl Strategy<Value = Vec<u8>> {
        proptest::collection::vec(0..4_u8, 0..3)
    }

    fn range(key: &[u8], range_end: &[u8]) -> KeyRange {
        KeyRange::new(key.to_vec().into(), range_end.to_vec().into())
    }

    proptest! {
        /// Other keys lie between the few bounds, so each bound is also tried with a zero behind it.
        #[test]
        fn a_range_is_covered_if_all_its_keys_are_granted(
            grants in proptest::collection::vec((key(), end()), 0..5),
            (start, end) in (key(), end()),
        ) {
            let granted: Vec<KeyRange> = grants.iter().map(|(key, end)| range(key, end)).collect();
            let set = KeySet::of(granted.iter().cloned());
            prop_assert!(set.bounds.is_sorted_by(|one, next| one < next), "{set:?}");

            let bounds = grants.iter().flat_map(|(key, end)| [key, end]).chain([&start, &end]);
            let mut probes: BTreeSet<Vec<u8>> = bounds.flat_map(|bound| [bound.clone(), [bound, &b"\0"[..]].concat()]).collect();
            probes.insert(vec![255; 4]);

            let wanted = range(&start, &end);
            let is_granted = |probe: &Vec<u8>| granted.iter().any(|range| range.contains(probe));
            let has_each = is_granted(&start) && probes.iter().filter(|probe| wanted.contains(probe)).all(is_granted);
            prop_assert_eq!(set.covers(&start, &end), has_each);
        }
    }

    #[test]
    fn an_open_end_is_covered_by_an_open_end_only() {
        assert!(KeySet::of([range(b"\0", b"\0")].into_iter()).covers(b"a", b"\0"));
        assert!(!KeySet::of([range(b"\0", b"\xff\xff")].into_iter()).covers(b"a", b"\0"));
    }
}
