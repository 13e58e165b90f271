//! Allocating and copying nodes, and adding or removing one slot. The head of `tree::node` defines branch, slot,
//! terminal and partition.
//!
//! A version of the tree *owns* the nodes that it made, and may change only those in place.

use std::mem::{self, MaybeUninit};
use std::slice;

use super::free_list::UninitNode;
use super::head::{ByteList, Head, WIDTH};
use super::label::Label;
use super::link::NodeLink;
use super::node::{Branch, MAX_SLOTS, Node, Slot, byte_list_if_wide, byte_list_slots};
use super::version::{Stamp, Version};

/// Allocates an uninitialised node with room for `length` slots.
///
/// # Panics
/// If `length` is not between 1 and [`MAX_SLOTS`].
pub(super) fn uninit_node<V>(length: usize) -> UninitNode<V> {
    macro_rules! of_length {
        ($($length:literal)*) => {{
            const { assert!([$($length),*].len() == MAX_SLOTS, "a node of every length can be made") }
            match length {
                $($length => Box::new(Node {
                    stamp: Stamp::default(),
                    count: 0,
                    raw_slots: [const { MaybeUninit::uninit() }; $length],
                }),)*
                _ => unreachable!("a node has 1 to {MAX_SLOTS} slots, not {length}"),
            }
        }};
    }
    of_length!(
        1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31 32 33 34
        35 36 37 38 39 40 41 42 43 44 45 46 47 48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 63 64 65 66 67
    )
}

/// Builds a branch from the concatenation of `parts`, which must fill the node exactly.
#[inline(always)]
fn fill<V>(mut node: UninitNode<V>, stamp: Stamp, head: Head, count: u32, parts: [&[Slot<V>]; 4]) -> Branch<V> {
    node.stamp = stamp;
    node.count = count;
    Branch { head, node: NodeLink::new(node, parts) }
}

/// Builds a replacement for `old` from `parts`, with the same key count. `old` stays valid, so `parts` may borrow from
/// it.
fn rebuilt<V>(version: &mut Version<V>, old: &Branch<V>, head: Head, parts: [&[Slot<V>]; 4]) -> Branch<V> {
    let length = parts.iter().map(|part| part.len()).sum();
    let node = version.take_free_node(length).unwrap_or_else(|| uninit_node(length));
    fill(node, version.stamp(), head, old.node.count, parts)
}

/// Replaces a branch, and discards its old node.
fn replace<V>(version: &mut Version<V>, branch: &mut Branch<V>, new: Branch<V>) {
    version.discard_branch(mem::replace(branch, new));
}

/// The branch's node, for writing. The node is copied first if another version made it.
#[inline]
pub(super) fn own<'a, V>(version: &mut Version<V>, branch: &'a mut Branch<V>) -> &'a mut Node<[Slot<V>]> {
    if branch.stamp() != version.stamp() {
        copy(version, branch);
    }
    branch.node.exclusive()
}

/// Gives a branch a copy of its node. Only the pointer is written, because storing the whole `Branch` would stall the
/// CPU until the copy is in the cache.
fn copy<V>(version: &mut Version<V>, branch: &mut Branch<V>) {
    let old = *branch;
    let length = old.node.raw_slots.len();
    let mut node = version.take_free_node(length).unwrap_or_else(|| uninit_node(length));
    node.stamp = version.stamp();
    node.count = old.node.count;
    branch.node = NodeLink::new(node, [&old.node.raw_slots, &[], &[], &[]]);
    version.discard_branch(old);
}

/// Inserts a slot for `byte`, or the terminal for `None`. The caller updates the key count.
pub(super) fn grow<V>(
    version: &mut Version<V>,
    branch: &mut Branch<V>,
    index: usize,
    byte: Option<u8>,
    slot: &Slot<V>,
) {
    let (before, after) = branch.slots().split_at(index);
    let slot = slice::from_ref(slot);
    let mut head = branch.head;
    // A partitioned branch never becomes wide: it has at most `WIDTH` partitions, and perhaps a terminal.
    let new = if head.is_partitioned() || branch.fan_out() + usize::from(byte.is_some()) <= WIDTH {
        head.insert(index, byte);
        rebuilt(version, branch, head, [before, slot, after, &[]])
    } else {
        let mut bytes = branch.byte_list();
        if let Some(byte) = byte {
            bytes.insert(index - head.terminals(), byte);
        }
        head = bytes.head(head.is_terminal() || byte.is_none());
        rebuilt(version, branch, head, [before, slot, after, byte_list_if_wide(head, &byte_list_slots(&bytes))])
    };
    replace(version, branch, new);
}

/// Removes a slot from a branch that has at least two. The caller updates the key count.
pub(super) fn shrink<V>(version: &mut Version<V>, branch: &mut Branch<V>, index: usize) -> Slot<V> {
    let before = &branch.slots()[..index];
    let after = &branch.slots()[index + 1..];
    let removed = branch.slots()[index].shallow_copy();
    let mut head = branch.head;
    let new = if head.is_wide() {
        let mut bytes = branch.byte_list();
        if let Some(at) = index.checked_sub(head.terminals()) {
            bytes.remove(at);
        }
        head = bytes.head(head.is_terminal() && index > 0);
        rebuilt(version, branch, head, [before, after, byte_list_if_wide(head, &byte_list_slots(&bytes)), &[]])
    } else {
        head.remove(index);
        rebuilt(version, branch, head, [before, after, &[], &[]])
    };
    replace(version, branch, new);
    removed
}

/// Discards a branch's node, and returns its terminal and its other slots.
pub(super) fn take_apart<V>(version: &mut Version<V>, branch: Branch<V>) -> (Option<Slot<V>>, KeyedSlots<V>) {
    let head = branch.head;
    let terminal = head.is_terminal().then(|| branch.slots()[0].shallow_copy());
    let slots = (head.terminals()..branch.slots().len())
        .map(|index| {
            let byte = branch.byte(index).expect("only the first slot is the terminal");
            (byte, branch.slots()[index].shallow_copy())
        })
        .collect();
    version.discard_branch(branch);
    (terminal, slots)
}

/// Slots with their key bytes, in order.
pub(super) type KeyedSlots<V> = Vec<(u8, Slot<V>)>;

/// Builds a branch in a single node, from the terminal and at most [`WIDE`](super::head::WIDE) other slots.
///
/// # Panics
/// If there are more, or no slot at all.
pub(super) fn single<V>(
    stamp: Stamp,
    terminal: Option<Slot<V>>,
    slots: impl ExactSizeIterator<Item = (u8, Slot<V>)>,
) -> Branch<V> {
    let mut bytes = ByteList::EMPTY;
    let mut all = Vec::with_capacity(1 + slots.len());
    let is_terminal = terminal.is_some();
    all.extend(terminal);
    for (byte, slot) in slots {
        bytes.push(byte);
        all.push(slot);
    }
    let count: usize = all.iter().map(Slot::count).sum();
    let count = u32::try_from(count).expect("a tree has less than 2^32 keys");
    let head = bytes.head(is_terminal);
    let byte_list_slots = byte_list_slots(&bytes);
    let list = byte_list_if_wide(head, &byte_list_slots);
    fill(uninit_node(all.len() + list.len()), stamp, head, count, [&all, list, &[], &[]])
}

/// Builds a partitioned branch from the terminal, if any, and the slots of each partition, with the first byte that
/// belongs to it.
pub(super) fn partitioned<V>(
    stamp: Stamp,
    terminal: Option<Slot<V>>,
    partitions: impl ExactSizeIterator<Item = (u8, KeyedSlots<V>)>,
) -> Branch<V> {
    let partitions =
        partitions.enumerate().map(|(at, (first, slots))| (if at == 0 { 0 } else { first }, partition(stamp, slots)));
    let firsts = single(stamp, terminal, partitions);
    assert!(!firsts.head.is_wide(), "a partitioned branch has at most {WIDTH} partitions");
    Branch { head: firsts.head.into_partitioned(), ..firsts }
}

/// Builds a partition from `slots`, and returns the partitioned branch's slot for it.
pub(super) fn partition<V>(stamp: Stamp, slots: KeyedSlots<V>) -> Slot<V> {
    Slot::Branch { label: Label::EMPTY, branch: single(stamp, None, slots.into_iter()) }
}
