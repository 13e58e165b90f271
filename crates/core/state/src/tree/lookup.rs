//! Finding one key. The head of `tree::node` defines slot, label and branch.

use std::ops::Bound;

use super::label::{equal, strip_prefix};
use super::node::{Branch, Slot};

/// Looks up `rest`, the remaining bytes of a key, in the subtree of `slot`.
pub(super) fn find<'a, V>(slot: &'a Slot<V>, rest: &[u8]) -> Option<&'a V> {
    walk(slot, rest, |_| {})
}

/// Like [`find`], but prefetches each node on the path, because the caller is about to copy those nodes.
pub(super) fn find_to_copy<'a, V>(slot: &'a Slot<V>, rest: &[u8]) -> Option<&'a V> {
    walk(slot, rest, |branch| branch.node.fetch())
}

/// The only key that the bounds can enclose, if they have the form `key..=key` or `key..key + "\0"`.
pub(super) fn only_key<'a>(from: Bound<&'a [u8]>, to: Bound<&[u8]>) -> Option<&'a [u8]> {
    match (from, to) {
        (Bound::Included(key), Bound::Included(last) | Bound::Excluded([last @ .., 0])) => {
            equal(key, last).then_some(key)
        }
        _ => None,
    }
}

#[inline(always)]
fn walk<'a, V>(slot: &'a Slot<V>, rest: &[u8], visit: impl Fn(&Branch<V>)) -> Option<&'a V> {
    let mut slot = slot;
    let mut rest = rest;
    loop {
        let (label, branch) = match slot {
            Slot::Vacant | Slot::ByteList(_) => return None,
            Slot::Leaf { label, value, .. } => return equal(label.as_slice(), rest).then_some(&**value),
            Slot::LongLeaf { label, value, .. } => return equal(label.as_slice(), rest).then_some(&**value),
            Slot::Branch { label, branch } => (label.as_slice(), branch),
            Slot::LongBranch { label, branch } => (label.as_slice(), branch),
        };
        visit(branch);
        rest = strip_prefix(rest, label)?;
        let index = branch.child_index(rest)?;
        rest = rest.get(branch.head.step()..).unwrap_or_default();
        slot = &branch.slots()[index];
    }
}
