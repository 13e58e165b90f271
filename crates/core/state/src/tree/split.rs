//! Making room in a full branch. `node` defines run, fan and blade; `build` makes a branch wide before it is full.
//!
//! To *gather* a run is to move its leaves into a child branch. To *spread* a branch is to turn it into a fan. Long
//! runs are gathered. Otherwise the slots are divided evenly, as in a B-tree, so that nodes stay well filled for any
//! keys.

use std::ops::Range;

use super::build::{KeyedSlots, blade, fan, grow, own, single, take_apart};
use super::edge::{Target, edge};
use super::head::{WIDE, WIDTH};
use super::node::{Branch, Slot};
use super::prefetch::Value;
use super::text::{Text, common};
use super::version::{Stamp, Version};

/// A run of more leaves than this is gathered rather than kept beside other slots.
pub(super) const HALF: usize = WIDTH / 2;
/// The mask of a byte's high four bits. A full fan is rebuilt with one blade for each value of these bits.
const UPPER_HALF: u8 = 0xf0;

/// Makes room for a leaf with the key byte `byte`: in this branch, or in its blade if the branch is a fan.
pub(super) fn divide<V: Value>(version: &mut Version<V>, node: &mut Branch<V>, byte: u8) {
    if !node.head.is_fan() {
        let run = longest_run(node);
        if run.len() > HALF {
            gather(version, node, run);
        } else {
            spread(version, node);
        }
        return;
    }
    let full = node.ways() == WIDTH;
    let index = node.blade(byte);
    let slot = &mut own(version, node).places[index];
    let blade = slot.branch_mut();
    let run = longest_run(blade);
    if run.len() > HALF || (full && run.len() > 1) {
        gather(version, blade, run);
    } else if full {
        spread_by_halves(version, node);
    } else {
        halve(version, node, index);
    }
}

/// Puts the run of a byte below this branch into a branch of its own.
pub(super) fn gather_byte<V: Value>(version: &mut Version<V>, node: &mut Branch<V>, byte: u8) {
    if node.head.is_fan() {
        let index = node.blade(byte);
        let slot = &mut own(version, node).places[index];
        let blade = slot.branch_mut();
        let run = blade.run(byte);
        gather(version, blade, run);
    } else {
        let run = node.run(byte);
        gather(version, node, run);
    }
}

/// Whether no division makes room for one more slot in this blade of the fan.
pub(super) fn is_indivisible<V>(fan: &Branch<V>, blade: &Branch<V>) -> bool {
    fan.ways() == WIDTH && longest_run(blade).len() == 1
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
pub(super) fn gather<V>(version: &mut Version<V>, node: &mut Branch<V>, run: Range<usize>) {
    let terminals = node.head.terminals();
    let (terminal, mut slots) = take_apart(version, *node);
    gather_slots(version.stamp(), &mut slots, run.start - terminals..run.end - terminals);
    *node = single(version.stamp(), terminal, slots.into_iter());
}

/// Replaces a run of at least two leaves by one branch.
fn gather_slots<V>(stamp: Stamp, slots: &mut KeyedSlots<V>, run: Range<usize>) {
    let byte = slots[run.start].0;
    let leaves: Vec<_> = slots
        .drain(run.clone())
        .map(|(_, slot)| match slot {
            Slot::Leaf { text, born, value } => (text, born, value),
            _ => unreachable!("a run is of leaves"),
        })
        .collect();
    let first = leaves[0].0;
    let last = leaves[leaves.len() - 1].0;
    let shared = common(first.as_slice(), last.as_slice());
    let mut terminal = None;
    let mut below = KeyedSlots::with_capacity(leaves.len());
    for (text, born, value) in leaves {
        let text = &text.as_slice()[shared..];
        let leaf = |text| Slot::Leaf { text: Text::new(text), born, value };
        match text.split_first() {
            None => terminal = Some(leaf(&[])),
            Some((&byte, text)) => below.push((byte, leaf(text))),
        }
    }
    let node = single(stamp, terminal, below.into_iter());
    let slot = edge(stamp, &first.as_slice()[..shared], Target::Branch(node));
    slots.insert(run.start, (byte, slot));
}

/// Turns a branch into a fan.
fn spread<V>(version: &mut Version<V>, node: &mut Branch<V>) {
    let (terminal, slots) = take_apart(version, *node);
    *node = spread_slots(version.stamp(), terminal, slots);
}

/// Splits a blade in two. The fan must have room for another blade.
fn halve<V: Value>(version: &mut Version<V>, node: &mut Branch<V>, index: usize) {
    let slot = &mut own(version, node).places[index];
    let halved = slot.branch_mut();
    let (_, mut lower) = take_apart(version, *halved);
    let upper = lower.split_off(middle(&lower));
    let first = upper[0].0;
    *halved = single(version.stamp(), None, lower.into_iter());
    let upper = blade(version.stamp(), upper);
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

/// Rebuilds a fan with one blade for each value of the high four bits. Such a blade has room for all its 16 bytes.
fn spread_by_halves<V>(version: &mut Version<V>, node: &mut Branch<V>) {
    let (terminal, blades) = take_apart(version, *node);
    let mut halves: Vec<(u8, KeyedSlots<V>)> = Vec::with_capacity(WIDTH);
    for (_, blade) in blades {
        let Slot::Branch { branch, .. } = blade else {
            unreachable!("a fan has blades");
        };
        for (byte, slot) in take_apart(version, branch).1 {
            match halves.last_mut() {
                Some((half, slots)) if *half == byte & UPPER_HALF => slots.push((byte, slot)),
                _ => halves.push((byte & UPPER_HALF, vec![(byte, slot)])),
            }
        }
    }
    for (_, slots) in &mut halves {
        if slots.len() > WIDTH {
            gather_all(version.stamp(), slots);
        }
    }
    *node = fan(version.stamp(), terminal, halves.into_iter());
}

/// Gathers all runs, so that each key byte has one slot.
fn gather_all<V>(stamp: Stamp, slots: &mut KeyedSlots<V>) {
    let mut start = 0;
    while start < slots.len() {
        let byte = slots[start].0;
        let length = slots[start..].iter().take_while(|slot| slot.0 == byte).count();
        if length > 1 {
            gather_slots(stamp, slots, start..start + length);
        }
        start += 1;
    }
}

/// Builds a branch from sorted slots, as a fan if necessary. No run may be longer than [`HALF`].
pub(super) fn arrange<V>(stamp: Stamp, terminal: Option<Slot<V>>, slots: KeyedSlots<V>) -> Branch<V> {
    if slots.len() <= WIDE { single(stamp, terminal, slots.into_iter()) } else { spread_slots(stamp, terminal, slots) }
}

/// Builds a fan, or a single node if the slots fit after their runs were gathered. No run may be longer than [`HALF`].
fn spread_slots<V>(stamp: Stamp, terminal: Option<Slot<V>>, mut slots: KeyedSlots<V>) -> Branch<V> {
    let mut blades = deal(slots.iter().map(|(byte, _)| *byte), FULL_ENOUGH);
    if blades.len() > WIDTH {
        gather_all(stamp, &mut slots);
        if slots.len() <= WIDE {
            return single(stamp, terminal, slots.into_iter());
        }
        let share = slots.len().div_ceil(WIDTH).max(FULL_ENOUGH);
        blades = deal(slots.iter().map(|(byte, _)| *byte), share);
    }
    let mut slots = slots.into_iter();
    let blades: Vec<_> = blades
        .into_iter()
        .map(|length| {
            let blade: KeyedSlots<V> = slots.by_ref().take(length).collect();
            (blade[0].0, blade)
        })
        .collect();
    fan(stamp, terminal, blades.into_iter())
}

/// How many slots go to each blade if none gets more than `share` and no byte is split.
fn deal(bytes: impl Iterator<Item = u8>, share: usize) -> Vec<usize> {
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

/// The number of slots in each blade of a new fan. It leaves room for insertions.
const FULL_ENOUGH: usize = WIDTH - 4;

/// The number of slots at which a fan becomes a single node again. It is well below [`WIDE`], so that inserting and
/// removing one key does not rebuild the branch each time.
const SINGLE_AGAIN: usize = WIDE - WIDTH;

/// Makes a single node of a fan that has few slots left in its blades.
pub(super) fn fold_if_small<V>(version: &mut Version<V>, node: &mut Branch<V>) {
    let blades = &node.slots()[node.head.terminals()..];
    let ways: usize = blades.iter().filter_map(Slot::branch).map(Branch::ways).sum();
    if ways > SINGLE_AGAIN && blades.len() > 1 {
        return;
    }
    let (terminal, blades) = take_apart(version, *node);
    let mut slots = KeyedSlots::with_capacity(ways);
    for (_, blade) in blades {
        let Slot::Branch { branch, .. } = blade else {
            unreachable!("a fan has blades");
        };
        slots.append(&mut take_apart(version, branch).1);
    }
    *node = single(version.stamp(), terminal, slots.into_iter());
}
