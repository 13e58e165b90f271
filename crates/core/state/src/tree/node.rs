//! The layout of the radix tree, and its terms.
//!
//! - A [`Slot`] holds one subtree: a leaf with its value, or a branch. It also holds the *label*, the key bytes of the
//!   edge to that subtree. So an edge can change without a copy of the shared node below it. A long label is allocated
//!   separately, but its length stays in the slot, so that a search can continue while the label loads.
//! - A [`Branch`] has slots that are sorted by the next key byte. These are its *children*, and their number is its
//!   *fan-out*. Before them may come the *terminal*: the leaf of the key that ends at this branch.
//! - The slots are stored in a [`Node`]. Their key bytes are in the [`Head`], next to the pointer to the node, so a
//!   search picks the slot before it loads the node.
//! - A *run* is a group of leaves with inline labels and the same key byte, sorted by label. It costs less than a
//!   branch of their own. Any other slot is the only one for its byte.
//! - A *wide* branch has 17 to 64 children. Its node stores all key bytes after the slots, and its head has every
//!   fourth. So a search loads the bytes and the few candidate slots at the same time.
//! - A *partitioned* branch is larger, and has two levels like a B-tree. Its slots lead to *partitions*: branches of up
//!   to 16 slots that each cover a range of key bytes. The upper level holds the first bytes of these ranges. So nodes
//!   stay well filled for any keys, and a node copy never moves more than 65 slots.
//! - Nodes, long labels and values carry the *stamp* of the version that made them. The stamp decides whether they may
//!   change in place, and when they are freed. `link` has the rules.
//!
//! Nodes have no spare capacity. Adding a slot makes a new node, as copy-on-write does anyway.

use std::cmp::Ordering;
use std::sync::Arc;

use super::head::{ByteList, Head, STRIDE, WIDE};
use super::label::{Label, equal};
use super::link::{LabelLink, NodeLink, StoredValue};
use super::version::{ShortStamp, Stamp};

/// The number of slots that the byte list of a wide branch occupies.
const BYTE_LIST_SLOTS: usize = 2;
/// The number of key bytes in each slot of the byte list.
const BYTES_PER_SLOT: usize = WIDE / BYTE_LIST_SLOTS;
/// The maximum length of a node: the terminal, the other slots, and the byte list.
pub(super) const MAX_SLOTS: usize = 1 + WIDE + BYTE_LIST_SLOTS;
/// How many bytes of edge label a slot holds beside a value.
pub(super) const LEAF_LABEL_BYTES: usize = 16;
/// How many bytes of edge label a slot holds beside a branch.
pub(super) const BRANCH_LABEL_BYTES: usize = 12;

/// One subtree, with the label of the edge that leads to it. Dropping a slot frees nothing.
#[derive(Default)]
pub(super) enum Slot<V> {
    /// Nothing: an empty tree, or the hole that a moved subtree leaves in a node about to be dropped.
    #[default]
    Vacant,
    Leaf {
        label: Label<LEAF_LABEL_BYTES>,
        created: ShortStamp,
        value: StoredValue<V>,
    },
    Branch {
        label: Label<BRANCH_LABEL_BYTES>,
        branch: Branch<V>,
    },
    /// A leaf with more label than fits.
    LongLeaf {
        label: LabelLink,
        created: ShortStamp,
        value: StoredValue<V>,
    },
    /// A branch with more label than fits.
    LongBranch {
        label: LabelLink,
        branch: Branch<V>,
    },
    /// A part of a wide branch's byte list, which follows the real slots.
    ByteList([u8; BYTES_PER_SLOT]),
}

const _: () = assert!(size_of::<Slot<Arc<[u8]>>>() == 40, "a slot is five words, with values of up to two");

impl<V> Slot<V> {
    /// How many keys there are in the subtree.
    pub(super) fn count(&self) -> usize {
        match self {
            Slot::Vacant | Slot::ByteList(_) => 0,
            Slot::Leaf { .. } | Slot::LongLeaf { .. } => 1,
            Slot::Branch { branch, .. } | Slot::LongBranch { branch, .. } => branch.count(),
        }
    }

    /// The label of the edge.
    pub(super) fn label(&self) -> &[u8] {
        match self {
            Slot::Vacant | Slot::ByteList(_) => &[],
            Slot::Leaf { label, .. } => label.as_slice(),
            Slot::Branch { label, .. } => label.as_slice(),
            Slot::LongLeaf { label, .. } | Slot::LongBranch { label, .. } => label.as_slice(),
        }
    }

    /// The branch at the end of the edge, if it ends at a branch.
    pub(super) fn branch(&self) -> Option<&Branch<V>> {
        match self {
            Slot::Vacant | Slot::ByteList(_) | Slot::Leaf { .. } | Slot::LongLeaf { .. } => None,
            Slot::Branch { branch, .. } | Slot::LongBranch { branch, .. } => Some(branch),
        }
    }

    /// The branch at the end of the edge, to change it.
    ///
    /// # Panics
    /// If the edge does not end at a branch.
    pub(super) fn branch_mut(&mut self) -> &mut Branch<V> {
        match self {
            Slot::Branch { branch, .. } | Slot::LongBranch { branch, .. } => branch,
            _ => unreachable!("the edge ends at a branch"),
        }
    }
}

/// The allocation of a branch: its slots, followed by the byte list if it is wide. The layout is fixed, so that `link`
/// can cast between initialised and uninitialised slots.
#[repr(C)]
pub(super) struct Node<S: ?Sized> {
    /// The version that made the node.
    pub(super) stamp: Stamp,
    /// How many keys there are in the subtree.
    pub(super) count: u32,
    pub(super) raw_slots: S,
}

/// The key bytes of a branch, and the pointer to its slots. Copying a branch copies no slot.
pub(super) struct Branch<V> {
    pub(super) head: Head,
    pub(super) node: NodeLink<V>,
}

impl<V> Clone for Branch<V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<V> Copy for Branch<V> {}

/// The result of searching a branch for a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SearchResult {
    /// The search continues in the slot at this index.
    Found(usize),
    /// The key is absent, and its slot would be inserted at this index.
    Missing(usize),
}

impl<V> Branch<V> {
    /// The version that made the node.
    pub(super) fn stamp(&self) -> Stamp {
        self.node.stamp
    }

    /// How many keys there are in the subtree.
    pub(super) fn count(&self) -> usize {
        self.node.count as usize
    }

    /// The slots, the terminal in front.
    pub(super) fn slots(&self) -> &[Slot<V>] {
        let all = &self.node.raw_slots;
        let lists = if self.head.is_wide() { BYTE_LIST_SLOTS } else { 0 };
        &all[..all.len() - lists]
    }

    /// The number of slots, not counting the terminal.
    pub(super) fn fan_out(&self) -> usize {
        self.slots().len() - self.head.terminals()
    }

    /// The key byte of the slot at index `at`, not counting the terminal.
    #[inline]
    fn child_byte(&self, at: usize) -> u8 {
        if !self.head.is_wide() {
            return self.head.key(at);
        }
        self.byte_list_part(at)[at % BYTES_PER_SLOT]
    }

    /// The part of a wide branch's byte list that has the key byte of the child `at`.
    #[inline]
    fn byte_list_part(&self, at: usize) -> &[u8; BYTES_PER_SLOT] {
        let raw_slots = &self.node.raw_slots;
        match &raw_slots[raw_slots.len() - BYTE_LIST_SLOTS + at / BYTES_PER_SLOT] {
            Slot::ByteList(bytes) => bytes,
            _ => unreachable!("the byte list of a wide branch follows its slots"),
        }
    }

    /// The key byte of a slot, or `None` for the terminal. In a partitioned branch, this is the first byte of the
    /// partition's range.
    #[inline]
    pub(super) fn byte(&self, index: usize) -> Option<u8> {
        let at = index.checked_sub(self.head.terminals())?;
        Some(self.child_byte(at))
    }

    /// The key bytes of all slots. For a partitioned branch, these are the first bytes of its partitions' ranges.
    pub(super) fn byte_list(&self) -> ByteList {
        let mut bytes = ByteList::EMPTY;
        (0..self.fan_out()).for_each(|at| bytes.push(self.child_byte(at)));
        bytes
    }

    /// The number of slots with a key byte below `byte`. The branch must not be a partitioned branch.
    #[inline(always)]
    fn smaller(&self, byte: u8) -> usize {
        let smaller = self.head.smaller(byte);
        if !self.head.is_wide() || smaller == 0 {
            return smaller;
        }
        // `first` is the last slot with a smaller byte among those that the head lists.
        let first = (smaller - 1) * STRIDE;
        // Prefetch the candidate slots while the byte list is searched.
        self.node.fetch_slots(first + 1 + self.head.terminals());
        // The list is padded with 0xff, which is never smaller.
        let bytes = &self.byte_list_part(first).as_chunks::<STRIDE>().0[first % BYTES_PER_SLOT / STRIDE];
        first + bytes.iter().map(|&key| usize::from(key < byte)).sum::<usize>()
    }

    /// Searches this branch for `rest`, the remaining bytes of a key.
    ///
    /// A leaf with an inline label matches only the exact key. Any other slot matches by its key byte.
    pub(super) fn search(&self, rest: &[u8]) -> SearchResult {
        let Some((&byte, below)) = rest.split_first() else {
            return if self.head.is_terminal() { SearchResult::Found(0) } else { SearchResult::Missing(0) };
        };
        if self.head.is_partitioned() {
            return SearchResult::Found(self.partition_index(byte));
        }
        let mut at = self.smaller(byte);
        let mut index = at + self.head.terminals();
        while index < self.slots().len() && self.child_byte(at) == byte {
            match &self.slots()[index] {
                Slot::Leaf { label, .. } => match label.as_slice().cmp(below) {
                    Ordering::Less => {}
                    Ordering::Equal => return SearchResult::Found(index),
                    Ordering::Greater => return SearchResult::Missing(index),
                },
                _ => return SearchResult::Found(index),
            }
            at += 1;
            index += 1;
        }
        SearchResult::Missing(index)
    }

    /// The only slot that can hold `rest`, the remaining bytes of a key. The caller must still compare the slot's
    /// label: this search skips that for the last leaf of a run, which is usually the only one.
    #[inline(always)]
    pub(super) fn child_index(&self, rest: &[u8]) -> Option<usize> {
        let Some((&byte, below)) = rest.split_first() else {
            return self.head.is_terminal().then_some(0);
        };
        if self.head.is_partitioned() {
            return Some(self.partition_index(byte));
        }
        let fan_out = self.fan_out();
        let mut at = self.smaller(byte);
        if at == fan_out || self.child_byte(at) != byte {
            return None;
        }
        while at + 1 < fan_out && self.child_byte(at + 1) == byte {
            match &self.slots()[at + self.head.terminals()] {
                Slot::Leaf { label, .. } if !equal(label.as_slice(), below) => at += 1,
                _ => break,
            }
        }
        Some(at + self.head.terminals())
    }

    /// The slot of the partition, in this partitioned branch, to which a byte belongs.
    #[inline]
    pub(super) fn partition_index(&self, byte: u8) -> usize {
        let smaller = self.head.smaller(byte);
        let begins = smaller < self.fan_out() && self.head.key(smaller) == byte;
        smaller + usize::from(begins) - 1 + self.head.terminals()
    }

    /// The index range of the slots with this key byte.
    pub(super) fn run(&self, byte: u8) -> std::ops::Range<usize> {
        let start = self.smaller(byte);
        let length = (start..self.fan_out()).take_while(|&at| self.child_byte(at) == byte).count();
        start + self.head.terminals()..start + length + self.head.terminals()
    }
}

/// Encodes key bytes as the byte list of a wide branch.
pub(super) fn byte_list_slots<V>(bytes: &ByteList) -> [Slot<V>; BYTE_LIST_SLOTS] {
    let (lists, _) = bytes.as_array().as_chunks::<BYTES_PER_SLOT>();
    std::array::from_fn(|at| Slot::ByteList(lists[at]))
}

/// The byte list to store in a node with this head: `byte_list_slots` if the branch is wide, else nothing.
pub(super) fn byte_list_if_wide<V>(head: Head, byte_list_slots: &[Slot<V>; BYTE_LIST_SLOTS]) -> &[Slot<V>] {
    if head.is_wide() { byte_list_slots } else { &[] }
}
