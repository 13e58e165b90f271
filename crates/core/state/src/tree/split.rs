//! Splitting of a full branch of the radix tree, and merging after removals.
//!
//! A branch has one *slot* for each child, sorted by the child's next key byte. The *terminal* is the leaf of the key
//! that ends at the branch. A *run* is a group of leaves with the same key byte.
//!
//! There are two ways to make room. A long run is *pushed down*: its leaves move into a child branch. Otherwise the
//! branch is *partitioned*: as in a B-tree, its slots move into *partitions*, child nodes that each cover a range of
//! key bytes. So nodes stay well filled for any keys.

use std::ops::Range;

use super::build::{KeyedSlots, grow, own, partition, partitioned, single, take_apart};
use super::edge::{Target, edge};
use super::head::{WIDE, WIDTH};
use super::label::{Label, common};
use super::node::{Branch, Slot};
use super::prefetch::Value;
use super::version::{Stamp, Version};

/// A run of more leaves than this is pushed down rather than kept beside other slots.
pub(super) const HALF: usize = WIDTH / 2;
/// The mask of a byte's high four bits. A full partitioned branch is rebuilt with one partition for each value of these
/// bits.
const HIGH_NIBBLE: u8 = 0xf0;

/// Makes room for a leaf with the key byte `byte`: in this branch, or in its partition if the branch is partitioned.
pub(super) fn make_room<V: Value>(version: &mut Version<V>, node: &mut Branch<V>, byte: u8) {
    if !node.head.is_partitioned() {
        let run = longest_run(node);
        if run.len() > HALF {
            push_down(version, node, run);
        } else {
            partition_branch(version, node);
        }
        return;
    }
    let full = node.fan_out() == WIDTH;
    let index = node.partition_index(byte);
    let slot = &mut own(version, node).raw_slots[index];
    let partition = slot.branch_mut();
    let run = longest_run(partition);
    if run.len() > HALF || (full && run.len() > 1) {
        push_down(version, partition, run);
    } else if full {
        partition_by_nibble(version, node);
    } else {
        split_partition(version, node, index);
    }
}

/// Pushes down the run with the key byte `byte`, which is in this branch or in one of its partitions.
pub(super) fn push_down_byte<V: Value>(version: &mut Version<V>, node: &mut Branch<V>, byte: u8) {
    if node.head.is_partitioned() {
        let index = node.partition_index(byte);
        let slot = &mut own(version, node).raw_slots[index];
        let partition = slot.branch_mut();
        let run = partition.run(byte);
        push_down(version, partition, run);
    } else {
        let run = node.run(byte);
        push_down(version, node, run);
    }
}

/// Whether `partition` has no run to push down, and its parent `partitioned` has no room for another partition.
pub(super) fn is_indivisible<V>(partitioned: &Branch<V>, partition: &Branch<V>) -> bool {
    partitioned.fan_out() == WIDTH && longest_run(partition).len() == 1
}

/// The longest run of slots with the same byte, ignoring the terminal.
fn longest_run<V>(node: &Branch<V>) -> Range<usize> {
    let mut longest = 0..0;
    let mut start = node.head.terminals();
    let slots = node.slots().len();
    for end in start + 1..=slots {
        if end == slots || node.byte(end) != node.byte(start) {
            if end - start > longest.len() {
                longest = start..end;
            }
            start = end;
        }
    }
    longest
}

/// Puts a run of at least two leaves into a branch of their own.
pub(super) fn push_down<V>(version: &mut Version<V>, node: &mut Branch<V>, run: Range<usize>) {
    let terminals = node.head.terminals();
    let (terminal, mut slots) = take_apart(version, *node);
    push_down_slots(version.stamp(), &mut slots, run.start - terminals..run.end - terminals);
    *node = single(version.stamp(), terminal, slots.into_iter());
}

/// Replaces a run of at least two leaves by one branch.
fn push_down_slots<V>(stamp: Stamp, slots: &mut KeyedSlots<V>, run: Range<usize>) {
    let byte = slots[run.start].0;
    let leaves: Vec<_> = slots
        .drain(run.clone())
        .map(|(_, slot)| match slot {
            Slot::Leaf { label, created, value } => (label, created, value),
            _ => unreachable!("a run is of leaves"),
        })
        .collect();

    let first = leaves[0].0;
    let last = leaves[leaves.len() - 1].0;
    let shared = common(first.as_slice(), last.as_slice());
    let mut terminal = None;
    let mut below = KeyedSlots::with_capacity(leaves.len());
    for (label, created, value) in leaves {
        let label = &label.as_slice()[shared..];
        let leaf = |label| Slot::Leaf { label: Label::new(label), created, value };
        match label.split_first() {
            None => terminal = Some(leaf(&[])),
            Some((&byte, label)) => below.push((byte, leaf(label))),
        }
    }

    let node = single(stamp, terminal, below.into_iter());
    let slot = edge(stamp, &first.as_slice()[..shared], Target::Branch(node));
    slots.insert(run.start, (byte, slot));
}

/// Divides the children of a branch among partitions.
fn partition_branch<V>(version: &mut Version<V>, node: &mut Branch<V>) {
    let (terminal, slots) = take_apart(version, *node);
    *node = partition_slots(version.stamp(), terminal, slots);
}

/// Splits a partition in two. The partitioned branch must have room for another partition.
fn split_partition<V: Value>(version: &mut Version<V>, node: &mut Branch<V>, index: usize) {
    let slot = &mut own(version, node).raw_slots[index];
    let halved = slot.branch_mut();
    let (_, mut lower) = take_apart(version, *halved);
    let upper = lower.split_off(middle(&lower));
    let first = upper[0].0;
    *halved = single(version.stamp(), None, lower.into_iter());
    let upper = partition(version.stamp(), upper);
    grow(version, node, index + 1, Some(first), &upper);
}

/// The index nearest to the middle at which the key byte changes.
fn middle<V>(slots: &KeyedSlots<V>) -> usize {
    let half = slots.len() / 2;
    (1..slots.len())
        .filter(|&at| slots[at - 1].0 != slots[at].0)
        .min_by_key(|at| at.abs_diff(half))
        .expect("no run is longer than half, so there is more than one")
}

/// Rebuilds a partitioned branch with one partition for each value of the high four bits. Such a partition has room for
/// one slot for each of its 16 key bytes.
fn partition_by_nibble<V>(version: &mut Version<V>, node: &mut Branch<V>) {
    let (terminal, partitions) = take_apart(version, *node);
    let mut by_nibble: Vec<(u8, KeyedSlots<V>)> = Vec::with_capacity(WIDTH);
    for (_, partition) in partitions {
        let Slot::Branch { branch, .. } = partition else {
            unreachable!("a partitioned branch has partitions");
        };
        for (byte, slot) in take_apart(version, branch).1 {
            match by_nibble.last_mut() {
                Some((half, slots)) if *half == byte & HIGH_NIBBLE => slots.push((byte, slot)),
                _ => by_nibble.push((byte & HIGH_NIBBLE, vec![(byte, slot)])),
            }
        }
    }
    for (_, slots) in &mut by_nibble {
        if slots.len() > WIDTH {
            push_down_all(version.stamp(), slots);
        }
    }
    *node = partitioned(version.stamp(), terminal, by_nibble.into_iter());
}

/// Pushes down all runs, so that each key byte has one slot.
fn push_down_all<V>(stamp: Stamp, slots: &mut KeyedSlots<V>) {
    let mut start = 0;
    while start < slots.len() {
        let byte = slots[start].0;
        let length = slots[start..].iter().take_while(|slot| slot.0 == byte).count();
        if length > 1 {
            push_down_slots(stamp, slots, start..start + length);
        }
        start += 1;
    }
}

/// Builds a branch from sorted slots, with partitions if necessary. No run may be longer than [`HALF`].
pub(super) fn build_branch<V>(stamp: Stamp, terminal: Option<Slot<V>>, slots: KeyedSlots<V>) -> Branch<V> {
    if slots.len() <= WIDE {
        single(stamp, terminal, slots.into_iter())
    } else {
        partition_slots(stamp, terminal, slots)
    }
}

/// Builds a partitioned branch, or a single node if the slots fit after their runs were pushed down. No run may be
/// longer than [`HALF`].
fn partition_slots<V>(stamp: Stamp, terminal: Option<Slot<V>>, mut slots: KeyedSlots<V>) -> Branch<V> {
    let mut partitions = partition_lengths(slots.iter().map(|(byte, _)| *byte), INITIAL_PARTITION_SLOTS);
    if partitions.len() > WIDTH {
        push_down_all(stamp, &mut slots);
        if slots.len() <= WIDE {
            return single(stamp, terminal, slots.into_iter());
        }
        let share = slots.len().div_ceil(WIDTH).max(INITIAL_PARTITION_SLOTS);
        partitions = partition_lengths(slots.iter().map(|(byte, _)| *byte), share);
    }
    let mut slots = slots.into_iter();
    let partitions: Vec<_> = partitions
        .into_iter()
        .map(|length| {
            let partition: KeyedSlots<V> = slots.by_ref().take(length).collect();
            (partition[0].0, partition)
        })
        .collect();
    partitioned(stamp, terminal, partitions.into_iter())
}

/// How many slots go to each partition if none gets more than `share` and each run stays in one partition.
fn partition_lengths(bytes: impl Iterator<Item = u8>, share: usize) -> Vec<usize> {
    let mut lengths = vec![0];
    let bytes: Vec<u8> = bytes.collect();
    for run in bytes.chunk_by(|one, other| one == other) {
        match lengths.last_mut() {
            Some(length) if *length == 0 || *length + run.len() <= share => *length += run.len(),
            _ => lengths.push(run.len()),
        }
    }
    lengths
}

/// The number of slots in each partition of a new partitioned branch. It leaves room for insertions.
const INITIAL_PARTITION_SLOTS: usize = WIDTH - 4;

/// The number of slots at which a partitioned branch becomes a single node again. It is well below [`WIDE`], so that
/// inserting and removing one key does not rebuild the branch each time.
const MERGE_THRESHOLD: usize = WIDE - WIDTH;

/// Makes a single node of a partitioned branch that has few slots left in its partitions.
pub(super) fn merge_if_small<V>(version: &mut Version<V>, node: &mut Branch<V>) {
    let partitions = &node.slots()[node.head.terminals()..];
    let fan_out: usize = partitions.iter().filter_map(Slot::branch).map(Branch::fan_out).sum();
    if fan_out > MERGE_THRESHOLD && partitions.len() > 1 {
        return;
    }
    let (terminal, partitions) = take_apart(version, *node);
    let mut slots = KeyedSlots::with_capacity(fan_out);
    for (_, partition) in partitions {
        let Slot::Branch { branch, .. } = partition else {
            unreachable!("a partitioned branch has partitions");
        };
        slots.append(&mut take_apart(version, branch).1);
    }
    *node = single(version.stamp(), terminal, slots.into_iter());
}
