//! Removing a key, and shrinking the nodes above it. A branch with one key byte left merges into its edge, and a small
//! partitioned branch becomes a single node. The head of `tree::node` defines these terms.

use std::mem;

use super::build::{own, shrink};
use super::edge::{Target, edge, take_edge};
use super::node::{Branch, Slot};
use super::prefetch::Value;
use super::split::{merge_if_small, push_down};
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
        rest = &rest[slot.label().len()..];
        let index = child_index(node, rest);
        let is_partition = node.head.is_partitioned() && !rest.is_empty();
        if !is_partition && node.slots()[index].branch().is_none() {
            return remove_leaf(version, slot, index);
        }
        if is_partition && ends_in_partition(&node.slots()[index], rest) {
            return remove_from_partition(version, slot, index, rest);
        }
        let node = slot.branch_mut();
        rest = &rest[node.head.step()..];
        let node = own(version, node);
        node.count -= 1;
        slot = &mut node.raw_slots[index];
    }
}

fn value_of<V: Value>(version: &mut Version<V>, slot: Slot<V>) -> V {
    match take_edge(version, slot, &mut Vec::new()) {
        Target::Leaf(value, created) => version.take_value(value, created),
        Target::Branch(_) => unreachable!("the key is there and leads to a leaf"),
    }
}

fn child_index<V>(node: &Branch<V>, rest: &[u8]) -> usize {
    node.child_index(rest).expect("the key is there")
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
    if node.head.is_partitioned() || node.byte(0) != node.byte(last) {
        return;
    }
    if last > 0 {
        push_down(version, node, 0..last + 1);
    }
    let mut label = Vec::new();
    let Target::Branch(node) = take_edge(version, mem::take(slot), &mut label) else {
        unreachable!("the edge ends at a branch");
    };
    label.extend(node.byte(0));
    let only = node.slots()[0].shallow_copy();
    version.discard_branch(node);
    let target = take_edge(version, only, &mut label);
    *slot = edge(version.stamp(), &label, target);
}

/// Whether `rest`, the remaining bytes of the key, leads to a leaf directly in this partition.
fn ends_in_partition<V>(partition: &Slot<V>, rest: &[u8]) -> bool {
    let partition = partition.branch().expect("a partitioned branch has partitions");
    partition.slots()[child_index(partition, rest)].branch().is_none()
}

/// Removes a leaf from a partition of the partitioned branch at `slot`. Drops an empty partition, and turns a small
/// partitioned branch into a single node.
fn remove_from_partition<V: Value>(version: &mut Version<V>, slot: &mut Slot<V>, index: usize, rest: &[u8]) -> V {
    let partitioned = slot.branch_mut();
    let owned = own(version, partitioned);
    owned.count -= 1;
    let partition = owned.raw_slots[index].branch_mut();
    let leaf = child_index(partition, rest);
    let removed = if partition.slots().len() == 1 {
        let partition = *partition;
        shrink(version, partitioned, index);
        let removed = partition.slots()[leaf].shallow_copy();
        version.discard_branch(partition);
        removed
    } else {
        let removed = shrink(version, partition, leaf);
        own(version, partition).count -= 1;
        removed
    };
    merge_if_small(version, partitioned);
    join(version, slot);
    value_of(version, removed)
}
