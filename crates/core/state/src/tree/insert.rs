//! Inserting a key: by replacing its value, adding a slot, or splitting an edge. The head of `tree::node` defines
//! branch, slot, run and partition.
//!
//! A key is added only once it is known to be absent, by a search or by the caller. So the key counts can be
//! incremented during the descent.

use std::mem;

use super::build::{grow, own, single};
use super::edge::{EdgeMatch, Target, edge, match_edge, take_edge};
use super::head::{WIDE, WIDTH};
use super::label::{equal, strip_prefix};
use super::link::StoredValue;
use super::node::{Branch, LEAF_LABEL_BYTES, SearchResult, Slot};
use super::prefetch::Value;
use super::split::{HALF, is_indivisible, make_room, push_down_byte};
use super::version::{ShortStamp, Stamp, Version};

/// The leaf of a key, for writing. Copies the shared nodes on the path. It may do so even for an absent key, whose
/// insertion needs those copies anyway.
pub(super) fn own_leaf<'a, V: Value>(
    version: &mut Version<V>,
    slot: &'a mut Slot<V>,
    rest: &[u8],
) -> Option<(&'a mut StoredValue<V>, &'a mut ShortStamp)> {
    let mut slot = slot;
    let mut rest = rest;
    loop {
        let below = strip_prefix(rest, slot.label())?;
        match slot {
            Slot::Leaf { value, created, .. } | Slot::LongLeaf { value, created, .. } => {
                return below.is_empty().then_some((value, created));
            }
            Slot::Vacant | Slot::ByteList(_) => return None,
            Slot::Branch { branch, .. } | Slot::LongBranch { branch, .. } => {
                let index = branch.child_index(below)?;
                rest = below.get(branch.head.step()..).unwrap_or_default();
                // Prefetch the child while this node is copied.
                match &branch.slots()[index] {
                    Slot::Leaf { label, .. } if !equal(label.as_slice(), rest) => return None,
                    Slot::Leaf { value, .. } | Slot::LongLeaf { value, .. } => value.fetch(),
                    Slot::Branch { branch: next, .. } | Slot::LongBranch { branch: next, .. } => next.node.fetch(),
                    Slot::Vacant | Slot::ByteList(_) => {}
                }
                slot = &mut own(version, branch).raw_slots[index];
            }
        }
    }
}

/// Gives a leaf of [`own_leaf`] another value and returns the one it had.
pub(super) fn replace<V: Value>(
    version: &mut Version<V>,
    kept: &mut StoredValue<V>,
    created: &mut ShortStamp,
    value: V,
) -> V {
    let old_created = mem::replace(created, version.stamp().to_short());
    version.take_value(mem::replace(kept, StoredValue::new(value)), old_created)
}

/// Adds a key that is not there.
pub(super) fn add<V: Value>(version: &mut Version<V>, slot: &mut Slot<V>, rest: &[u8], value: V) {
    let leaf = Target::Leaf(StoredValue::new(value), version.stamp().to_short());
    if matches!(slot, Slot::Vacant) {
        *slot = edge(version.stamp(), rest, leaf);
        return;
    }

    let mut slot = slot;
    let mut rest = rest;
    let mut in_partition = false;
    loop {
        match match_edge(slot, rest) {
            EdgeMatch::Diverges(at) => return split(version, slot, at, rest, leaf),
            EdgeMatch::Branch(length) => rest = &rest[length..],
        }

        let node = slot.branch_mut();
        match insert_step(version, node, rest, in_partition) {
            InsertStep::Add(index) => return add_leaf(version, node, index, rest, leaf),
            InsertStep::Enter(index) => {
                in_partition = node.head.is_partitioned();
                rest = &rest[node.head.step()..];
                let node = own(version, node);
                node.count = counted(node.count);
                slot = &mut node.raw_slots[index];
            }
        }
    }
}

/// The next step of an insertion at a branch.
enum InsertStep {
    /// Insert the new leaf at this index.
    Add(usize),
    /// Descend into the slot at this index: a branch, a partition, or a leaf whose edge will be split.
    Enter(usize),
}

/// Chooses the next step for `rest`, the remaining bytes of the new key, and makes room if needed. Room in a partition
/// is made while the insertion is still at its partitioned branch.
fn insert_step<V: Value>(
    version: &mut Version<V>,
    node: &mut Branch<V>,
    rest: &[u8],
    in_partition: bool,
) -> InsertStep {
    loop {
        let to_partition = node.head.is_partitioned() && !rest.is_empty();
        let index = match node.search(rest) {
            SearchResult::Found(index) if !to_partition => return InsertStep::Enter(index),
            SearchResult::Found(index) | SearchResult::Missing(index) => index,
        };
        let Some(&byte) = rest.first() else {
            return InsertStep::Add(index);
        };

        let obstacle = if to_partition {
            let partition = node.slots()[index].branch().expect("a partitioned branch has partitions");
            match partition.search(rest) {
                SearchResult::Found(_) => Obstacle::None,
                SearchResult::Missing(_) => obstacle(partition, rest, WIDTH, is_indivisible(node, partition)),
            }
        } else {
            obstacle(node, rest, if in_partition { WIDTH } else { WIDE }, in_partition)
        };

        match obstacle {
            Obstacle::None | Obstacle::Pair(_) if to_partition => return InsertStep::Enter(index),
            Obstacle::None => return InsertStep::Add(index),
            Obstacle::Pair(at) => return InsertStep::Enter(at),
            Obstacle::Run => push_down_byte(version, node, byte),
            Obstacle::Full => make_room(version, node, byte),
        }
    }
}

/// The obstacle to adding a leaf to a branch or partition.
enum Obstacle {
    None,
    /// The new leaf cannot form a run with the leaf at this index, so both move into a new branch.
    Pair(usize),
    /// The new leaf cannot join the run of its byte: its label is too long, or the run is too long for a linear search.
    Run,
    /// There is no room for another slot.
    Full,
}

/// Finds the obstacle to adding `rest` to a branch whose capacity is `room` slots. `indivisible` says that the branch
/// is a partition that cannot be split now.
fn obstacle<V>(node: &Branch<V>, rest: &[u8], room: usize, indivisible: bool) -> Obstacle {
    let run = node.run(rest[0]);
    let long = rest.len() - 1 > LEAF_LABEL_BYTES && !run.is_empty();
    let few = node.fan_out() < WIDTH || run.len() < HALF;
    if !long && few && node.fan_out() < room {
        Obstacle::None
    } else if run.len() == 1 && (long || indivisible) {
        Obstacle::Pair(run.start)
    } else if long || node.fan_out() < room {
        Obstacle::Run
    } else {
        Obstacle::Full
    }
}

/// Splits a slot's edge after `at` bytes, where the new key diverges. A new branch holds the old target and the leaf.
fn split<V>(version: &mut Version<V>, slot: &mut Slot<V>, at: usize, rest: &[u8], leaf: Target<V>) {
    let mut label = Vec::new();
    let target = take_edge(version, mem::take(slot), &mut label);
    let stamp = version.stamp();
    let old = cut(stamp, &label, at, target);
    let new = cut(stamp, rest, at, leaf);
    let node = match (old, new) {
        ((None, terminal), (Some(byte), slot)) | ((Some(byte), slot), (None, terminal)) => {
            single(stamp, Some(terminal), [(byte, slot)].into_iter())
        }
        ((Some(one), one_slot), (Some(other), other_slot)) => {
            let mut slots = [(one, one_slot), (other, other_slot)];
            slots.sort_by_key(|(byte, _)| *byte);
            single(stamp, None, slots.into_iter())
        }
        ((None, _), (None, _)) => unreachable!("the key was not there"),
    };
    *slot = edge(stamp, &label[..at], Target::Branch(node));
}

/// The part of an edge after `at` bytes: its key byte (`None` if the edge ends there), and its slot.
fn cut<V>(stamp: Stamp, label: &[u8], at: usize, target: Target<V>) -> (Option<u8>, Slot<V>) {
    match label[at..].split_first() {
        Some((&byte, below)) => (Some(byte), edge(stamp, below, target)),
        None => (None, edge(stamp, &[], target)),
    }
}

/// Adds the leaf of a key that leaves the tree at this branch.
fn add_leaf<V>(version: &mut Version<V>, node: &mut Branch<V>, index: usize, rest: &[u8], leaf: Target<V>) {
    let (byte, below) = match rest.split_first() {
        None => (None, rest),
        Some((&byte, below)) => (Some(byte), below),
    };
    let leaf = edge(version.stamp(), below, leaf);
    grow(version, node, index, byte, &leaf);
    let node = own(version, node);
    node.count = counted(node.count);
}

/// Increments a key count.
fn counted(count: u32) -> u32 {
    count.checked_add(1).expect("a tree has less than 2^32 keys")
}
