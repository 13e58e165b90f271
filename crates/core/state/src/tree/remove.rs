//! Removing a key, and shrinking the nodes above it. A branch with one key byte left merges into its edge, and a small
//! fan becomes a single node. `node` defines the terms.

use std::mem;

use super::build::{own, shrink};
use super::edge::{Target, edge, part};
use super::node::{Branch, Slot};
use super::prefetch::Value;
use super::split::{fold_if_small, gather};
use super::version::Version;

/// Removes an existing key, and returns its value.
///
/// # Panics
/// If the key is not there.
pub(super) fn remove<V: Value>(version: &mut Version<V>, slot: &mut Slot<V>, rest: &[u8]) -> V {
    let mut slot = slot;
    let mut rest = rest;
    loop {
        let Some(node) = slot.branch() else {
            return value_of(version, mem::take(slot));
        };
        rest = &rest[slot.text().len()..];
        let index = way(node, rest);
        let is_blade = node.head.is_fan() && !rest.is_empty();
        if !is_blade && node.slots()[index].branch().is_none() {
            return remove_leaf(version, slot, index);
        }
        if is_blade && ends_in_blade(&node.slots()[index], rest) {
            return remove_from_blade(version, slot, index, rest);
        }
        let node = slot.branch_mut();
        rest = &rest[node.head.step()..];
        let node = own(version, node);
        node.count -= 1;
        slot = &mut node.places[index];
    }
}

fn value_of<V: Value>(version: &mut Version<V>, slot: Slot<V>) -> V {
    match part(version, slot, &mut Vec::new()) {
        Target::Leaf(value, born) => version.take_value(value, born),
        Target::Branch(_) => unreachable!("the key is there and leads to a leaf"),
    }
}

fn way<V>(node: &Branch<V>, rest: &[u8]) -> usize {
    node.way(rest).expect("the key is there")
}

/// Takes a leaf out of the branch below `slot`.
fn remove_leaf<V: Value>(version: &mut Version<V>, slot: &mut Slot<V>, index: usize) -> V {
    let node = slot.branch_mut();
    let removed = shrink(version, node, index);
    own(version, node).count -= 1;
    join(version, slot);
    value_of(version, removed)
}

/// If the branch of `slot` has only one child left, merges the edges above and below the branch.
fn join<V: Value>(version: &mut Version<V>, slot: &mut Slot<V>) {
    let node = slot.branch_mut();
    let last = node.slots().len() - 1;
    if node.head.is_fan() || node.byte(0) != node.byte(last) {
        return;
    }
    if last > 0 {
        gather(version, node, 0..last + 1);
    }
    let mut text = Vec::new();
    let Target::Branch(node) = part(version, mem::take(slot), &mut text) else {
        unreachable!("the edge ends at a branch");
    };
    text.extend(node.byte(0));
    let only = node.slots()[0].bytes();
    version.discard_branch(node);
    let target = part(version, only, &mut text);
    *slot = edge(version.stamp(), &text, target);
}

/// Whether `rest`, the remaining bytes of the key, leads to a leaf directly in this blade.
fn ends_in_blade<V>(blade: &Slot<V>, rest: &[u8]) -> bool {
    let blade = blade.branch().expect("a fan has blades");
    blade.slots()[way(blade, rest)].branch().is_none()
}

/// Removes a leaf from a blade of the fan at `slot`. Drops an empty blade, and turns a small fan into a single node.
fn remove_from_blade<V: Value>(version: &mut Version<V>, slot: &mut Slot<V>, index: usize, rest: &[u8]) -> V {
    let fan = slot.branch_mut();
    let owned = own(version, fan);
    owned.count -= 1;
    let blade = owned.places[index].branch_mut();
    let leaf = way(blade, rest);
    let removed = if blade.slots().len() == 1 {
        let blade = *blade;
        shrink(version, fan, index);
        let removed = blade.slots()[leaf].bytes();
        version.discard_branch(blade);
        removed
    } else {
        let removed = shrink(version, blade, leaf);
        own(version, blade).count -= 1;
        removed
    };
    fold_if_small(version, fan);
    join(version, slot);
    value_of(version, removed)
}
