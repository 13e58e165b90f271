//! Inserting a key: by replacing its value, adding a slot, or splitting an edge. `node` defines the terms.
//!
//! A key is added only once it is known to be absent, by a search or by the caller. So the counts are right on the way
//! down.

use std::mem;

use super::build::{grow, own, single};
use super::edge::{Fit, Target, edge, fit, part};
use super::head::{WIDE, WIDTH};
use super::link::Kept;
use super::node::{Branch, LEAF_TEXT, Place, Slot};
use super::prefetch::Value;
use super::split::{HALF, divide, gather_byte, is_indivisible};
use super::text::{equal, strip_prefix};
use super::version::{ShortStamp, Stamp, Version};

/// The leaf of a key, for writing. Copies the shared nodes on the path. It may do so even for an absent key, whose
/// insertion needs those copies anyway.
pub(super) fn own_leaf<'a, V: Value>(
    version: &mut Version<V>,
    slot: &'a mut Slot<V>,
    rest: &[u8],
) -> Option<(&'a mut Kept<V>, &'a mut ShortStamp)> {
    let mut slot = slot;
    let mut rest = rest;
    loop {
        let below = strip_prefix(rest, slot.text())?;
        match slot {
            Slot::Leaf { value, born, .. } | Slot::LongLeaf { value, born, .. } => {
                return below.is_empty().then_some((value, born));
            }
            Slot::Vacant | Slot::ByteList(_) => return None,
            Slot::Branch { branch, .. } | Slot::LongBranch { branch, .. } => {
                let index = branch.way(below)?;
                rest = below.get(branch.head.step()..).unwrap_or_default();
                // Prefetch the child while this node is copied.
                match &branch.slots()[index] {
                    Slot::Leaf { text, .. } if !equal(text.as_slice(), rest) => return None,
                    Slot::Leaf { value, .. } | Slot::LongLeaf { value, .. } => value.fetch(),
                    Slot::Branch { branch: next, .. } | Slot::LongBranch { branch: next, .. } => next.node.fetch(),
                    Slot::Vacant | Slot::ByteList(_) => {}
                }
                slot = &mut own(version, branch).places[index];
            }
        }
    }
}

/// Gives a leaf of [`own_leaf`] another value and returns the one it had.
pub(super) fn replace<V: Value>(version: &mut Version<V>, kept: &mut Kept<V>, born: &mut ShortStamp, value: V) -> V {
    let old_born = mem::replace(born, version.stamp().to_born());
    version.take_value(mem::replace(kept, Kept::new(value)), old_born)
}

/// Adds a key that is not there.
pub(super) fn add<V: Value>(version: &mut Version<V>, slot: &mut Slot<V>, rest: &[u8], value: V) {
    let leaf = Target::Leaf(Kept::new(value), version.stamp().to_born());
    if matches!(slot, Slot::Vacant) {
        *slot = edge(version.stamp(), rest, leaf);
        return;
    }
    let mut slot = slot;
    let mut rest = rest;
    let mut in_blade = false;
    loop {
        match fit(slot, rest) {
            Fit::Leaves(at) => return split(version, slot, at, rest, leaf),
            Fit::Branch(length) => rest = &rest[length..],
        }
        let node = slot.branch_mut();
        match approach(version, node, rest, in_blade) {
            Approach::Add(index) => return add_leaf(version, node, index, rest, leaf),
            Approach::Enter(index) => {
                in_blade = node.head.is_fan();
                rest = &rest[node.head.step()..];
                let node = own(version, node);
                node.count = counted(node.count);
                slot = &mut node.places[index];
            }
        }
    }
}

/// The next step of an insertion at a branch.
enum Approach {
    /// Insert the new leaf at this index.
    Add(usize),
    /// Descend into the slot at this index: a branch, a blade, or a leaf whose edge will be split.
    Enter(usize),
}

/// Chooses the next step for `rest`, the remaining bytes of the new key, and makes room if needed. Room in a blade is
/// made while the insertion is still at its fan.
fn approach<V: Value>(version: &mut Version<V>, node: &mut Branch<V>, rest: &[u8], in_blade: bool) -> Approach {
    loop {
        let to_blade = node.head.is_fan() && !rest.is_empty();
        let index = match node.place(rest) {
            Place::Found(index) if !to_blade => return Approach::Enter(index),
            Place::Found(index) | Place::Missing(index) => index,
        };
        let Some(&byte) = rest.first() else {
            return Approach::Add(index);
        };
        let crowding = if to_blade {
            let blade = node.slots()[index].branch().expect("a fan has blades");
            match blade.place(rest) {
                Place::Found(_) => Crowding::None,
                Place::Missing(_) => crowding(blade, rest, WIDTH, is_indivisible(node, blade)),
            }
        } else {
            crowding(node, rest, if in_blade { WIDTH } else { WIDE }, in_blade)
        };
        match crowding {
            Crowding::None | Crowding::Pair(_) if to_blade => return Approach::Enter(index),
            Crowding::None => return Approach::Add(index),
            Crowding::Pair(at) => return Approach::Enter(at),
            Crowding::Run => gather_byte(version, node, byte),
            Crowding::Full => divide(version, node, byte),
        }
    }
}

/// The obstacle to adding a leaf to a branch or blade.
enum Crowding {
    None,
    /// The new leaf cannot form a run with the leaf at this index, so both move into a new branch.
    Pair(usize),
    /// The new leaf cannot join the run of its byte: its text is too long, or the run is too long for a linear search.
    Run,
    /// There is no room for another slot.
    Full,
}

/// Finds the obstacle to adding `rest` to a branch whose capacity is `room` slots.
fn crowding<V>(node: &Branch<V>, rest: &[u8], room: usize, indivisible: bool) -> Crowding {
    let run = node.run(rest[0]);
    let long = rest.len() - 1 > LEAF_TEXT && !run.is_empty();
    let few = node.ways() < WIDTH || run.len() < HALF;
    if !long && few && node.ways() < room {
        Crowding::None
    } else if run.len() == 1 && (long || indivisible) {
        Crowding::Pair(run.start)
    } else if long || node.ways() < room {
        Crowding::Run
    } else {
        Crowding::Full
    }
}

/// Splits a slot's edge after `at` bytes, where the new key diverges. A new branch holds the old target and the leaf.
fn split<V>(version: &mut Version<V>, slot: &mut Slot<V>, at: usize, rest: &[u8], leaf: Target<V>) {
    let mut text = Vec::new();
    let target = part(version, mem::take(slot), &mut text);
    let stamp = version.stamp();
    let old = cut(stamp, &text, at, target);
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
    *slot = edge(stamp, &text[..at], Target::Branch(node));
}

/// The part of an edge after `at` bytes: its key byte (`None` if the edge ends there), and its slot.
fn cut<V>(stamp: Stamp, text: &[u8], at: usize, target: Target<V>) -> (Option<u8>, Slot<V>) {
    match text[at..].split_first() {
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
