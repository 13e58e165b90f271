//! Counting keys without walking them, by the counts that branches keep.
//!
//! The head of `tree::node` defines the terms. A descent consumes a slot's label, and then `step` key bytes. The step
//! is 0 in a partitioned branch, and 1 in any other.

use std::cmp::Ordering;
use std::ops::Bound;

use super::label::strip_prefix;
use super::lookup::{find, only_key};
use super::node::{Branch, SearchResult, Slot};

/// How many keys lie between two bounds.
pub(super) fn between<V>(root: &Slot<V>, from: Bound<&[u8]>, to: Bound<&[u8]>) -> usize {
    if let Some(key) = only_key(from, to) {
        return usize::from(find(root, key).is_some());
    }
    let (root, depth) = match (from, to) {
        (Bound::Included(from) | Bound::Excluded(from), Bound::Included(to) | Bound::Excluded(to)) => {
            common_ancestor(root, from, to)
        }
        _ => (root, 0),
    };
    let from = from.map(|key| &key[depth..]);
    let to = to.map(|key| &key[depth..]);
    let before = match from {
        Bound::Unbounded => 0,
        Bound::Included(key) => rank(root, key, false),
        Bound::Excluded(key) => rank(root, key, true),
    };
    let upto = match to {
        Bound::Unbounded => root.count(),
        Bound::Included(key) => rank(root, key, true),
        Bound::Excluded(key) => rank(root, key, false),
    };
    upto.saturating_sub(before)
}

/// The deepest slot on the paths to both keys, and the length of the prefix that leads to it. No key outside that slot
/// lies between the two.
fn common_ancestor<'a, V>(root: &'a Slot<V>, one: &[u8], other: &[u8]) -> (&'a Slot<V>, usize) {
    let mut slot = root;
    let mut depth = 0;
    while let Some(node) = slot.branch()
        && let Some(one @ [_, ..]) = strip_prefix(&one[depth..], slot.label())
        && let Some(other @ [_, ..]) = strip_prefix(&other[depth..], slot.label())
        && let SearchResult::Found(index) = node.search(one)
        && node.search(other) == SearchResult::Found(index)
    {
        depth += slot.label().len() + node.head.step();
        slot = &node.slots()[index];
    }
    (slot, depth)
}

/// How many keys are smaller than `key` (or equal, if `inclusive`).
fn rank<V>(root: &Slot<V>, key: &[u8], inclusive: bool) -> usize {
    let mut slot = root;
    let mut rest = key;
    let mut smaller = 0;
    loop {
        let label = slot.label();
        let Some(node) = slot.branch() else {
            return match label.cmp(rest) {
                Ordering::Less => smaller + slot.count(),
                Ordering::Equal if inclusive => smaller + slot.count(),
                Ordering::Equal | Ordering::Greater => smaller,
            };
        };

        let Some(below) = strip_prefix(rest, label) else {
            // The key diverges inside the edge, so the whole subtree is either smaller or greater.
            return smaller + if label < rest { slot.count() } else { 0 };
        };
        rest = below;

        match node.search(rest) {
            SearchResult::Missing(index) => return smaller + before(node, index),
            SearchResult::Found(index) => {
                smaller += before(node, index);
                rest = rest.get(node.head.step()..).unwrap_or_default();
                slot = &node.slots()[index];
            }
        }
    }
}

/// How many keys the slots before `index` hold, counted on the side where there are fewer slots to look at.
fn before<V>(node: &Branch<V>, index: usize) -> usize {
    let (left, right) = node.slots().split_at(index);
    let sum = |slots: &[Slot<V>]| slots.iter().map(Slot::count).sum::<usize>();
    if left.len() <= right.len() { sum(left) } else { node.count() - sum(right) }
}
