//! Nodes of the tree, and their slots.
//!
//! Knows nothing of whole keys, ranges or searches; those walk over what is here.
//!
//! - A [`Slot`] is a place for one subtree. It holds the text of the edge that leads to the subtree, and the subtree: a
//!   leaf (the value itself, in place) or a branch. So an edge can be cut or lengthened without touching the (perhaps
//!   shared) node under it. Text that is too long for the slot stands elsewhere; the slot knows its length, so that who
//!   searches goes on while the text is still on its way from memory.
//! - A [`Branch`] has slots for next bytes, sorted by these, and at the very front perhaps the *terminal*: the leaf of
//!   the key that ends at this branch. The slots stand in a [`Node`] of its own; their bytes stand in the slot that leads to
//!   it, so that who searches knows which slot to go to before he has fetched anything of the node. What is not a leaf with
//!   its text in place is the only slot of its byte. Such leaves may share a byte, as a *run* sorted by their texts: a branch
//!   of their own would cost more than their common text.
//! - More than 16 bytes do not fit beside the pointer. A branch of up to 64 slots is *wide*: its bytes stand behind its slots,
//!   and every fourth beside the pointer, so that who searches asks for the bytes and for the few slots among which his is at
//!   the same time.
//! - What needs more is a *fan*: its slots lead to *blades*, branches of up to 16 slots at the same depth that hold the slots
//!   for neighbouring bytes, and its keys are the first bytes that belong to each. Hence nodes stay full for whatever bytes
//!   keys are made of, and a copy of a node never clones more than 65 slots, however wide the keys fan out.
//! - Nodes and long texts bear the stamp of the version that made them, and so does the value of each leaf: by these it is
//!   told what may be changed in place and when something can be freed. `link` has the rules.
//!
//! Nodes are exactly as large as what they hold: growing by a slot makes a new node and moves the slots over, which a
//! copy on write does anyway.

use std::cmp::Ordering;
use std::sync::Arc;

use super::head::{ByteList, Head, STRIDE, WIDE};
use super::link::{Kept, NodeLink, TextLink};
use super::text::{Text, equal};
use super::version::{ShortStamp, Stamp};

/// How many slots the byte list of a wide branch takes the place of.
const LISTS: usize = 2;
/// How many bytes of it stand in the place of each.
const LISTED: usize = WIDE / LISTS;
/// How many places a node has at most: for the terminal, for slots, and for the byte list.
pub(super) const PLACES: usize = 1 + WIDE + LISTS;
/// How many bytes of edge text a slot holds beside a value.
pub(super) const LEAF_TEXT: usize = 16;
/// How many bytes of edge text a slot holds beside a branch.
pub(super) const BRANCH_TEXT: usize = 12;

/// A place for one subtree, with the text of the edge that leads to it. Dropping it frees nothing.
#[derive(Default)]
pub(super) enum Slot<V> {
    /// Nothing: an empty tree, or the hole that a moved subtree leaves in a node about to be dropped.
    #[default]
    Vacant,
    Leaf {
        text: Text<LEAF_TEXT>,
        born: ShortStamp,
        value: Kept<V>,
    },
    Branch {
        text: Text<BRANCH_TEXT>,
        branch: Branch<V>,
    },
    /// A leaf with more text than fits.
    LongLeaf {
        text: TextLink,
        born: ShortStamp,
        value: Kept<V>,
    },
    /// A branch with more text than fits.
    LongBranch {
        text: TextLink,
        branch: Branch<V>,
    },
    /// No place at all, but a part of the byte list of a wide branch, behind its last slot.
    ByteList([u8; LISTED]),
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

    /// The text of the edge.
    pub(super) fn text(&self) -> &[u8] {
        match self {
            Slot::Vacant | Slot::ByteList(_) => &[],
            Slot::Leaf { text, .. } => text.as_slice(),
            Slot::Branch { text, .. } => text.as_slice(),
            Slot::LongLeaf { text, .. } | Slot::LongBranch { text, .. } => text.as_slice(),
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

/// A node with its places in the same allocation: the slots of a branch, and behind those of a wide one its byte list. Laid out as
/// it stands here, for whatever its places hold.
#[repr(C)]
pub(super) struct Node<S: ?Sized> {
    /// The version that made it.
    pub(super) stamp: Stamp,
    /// How many keys there are in the subtree.
    pub(super) count: u32,
    pub(super) places: S,
}

/// A branch: what is known of its slots, and the node that holds them. Copying it copies no slot.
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

/// Where the way to a key goes on in a branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    /// Through this slot.
    Found(usize),
    /// Nowhere; a slot for it would come to stand here.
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
        let all = &self.node.places;
        let lists = if self.head.is_wide() { LISTS } else { 0 };
        &all[..all.len() - lists]
    }

    /// How many slots there are beside the terminal.
    pub(super) fn ways(&self) -> usize {
        self.slots().len() - self.head.terminals()
    }

    /// The byte of the slot at this place among those that have one.
    #[inline]
    fn byte_of_way(&self, at: usize) -> u8 {
        if !self.head.is_wide() {
            return self.head.key(at);
        }
        self.list_of_way(at)[at % LISTED]
    }

    /// The part of a wide branch's byte list that has the byte of this way.
    #[inline]
    fn list_of_way(&self, at: usize) -> &[u8; LISTED] {
        let places = &self.node.places;
        match &places[places.len() - LISTS + at / LISTED] {
            Slot::ByteList(bytes) => bytes,
            _ => unreachable!("the byte list of a wide branch stands behind its slots"),
        }
    }

    /// The byte that a slot stands for (in a fan: the first that belongs to its blade); none for the terminal.
    #[inline]
    pub(super) fn byte(&self, index: usize) -> Option<u8> {
        let at = index.checked_sub(self.head.terminals())?;
        Some(self.byte_of_way(at))
    }

    /// The bytes of all slots; not for a fan.
    pub(super) fn byte_list(&self) -> ByteList {
        let mut bytes = ByteList::EMPTY;
        (0..self.ways()).for_each(|at| bytes.push(self.byte_of_way(at)));
        bytes
    }

    /// How many slots stand for smaller bytes; not in a fan.
    #[inline(always)]
    fn smaller(&self, byte: u8) -> usize {
        let smaller = self.head.smaller(byte);
        if !self.head.is_wide() || smaller == 0 {
            return smaller;
        }
        // The head has the byte of this way, which is smaller. The next byte that it has is not.
        let first = (smaller - 1) * STRIDE;
        // The slots are on their way from memory while it is found out which of them it is.
        self.node.fetch_slots(first + 1 + self.head.terminals());
        // Behind the last way stands 0xff, which is never smaller.
        let bytes = &self.list_of_way(first).as_chunks::<STRIDE>().0[first % LISTED / STRIDE];
        first + bytes.iter().map(|&listed| usize::from(listed < byte)).sum::<usize>()
    }

    /// Where the way to the key goes on of which `rest` lies below this branch.
    ///
    /// A leaf with its text in place is found only if it is the key's own. Anything else is found if it has the next byte.
    pub(super) fn place(&self, rest: &[u8]) -> Place {
        let Some((&byte, below)) = rest.split_first() else {
            return if self.head.is_terminal() { Place::Found(0) } else { Place::Missing(0) };
        };
        if self.head.is_fan() {
            return Place::Found(self.blade(byte));
        }
        let mut at = self.smaller(byte);
        let mut index = at + self.head.terminals();
        while index < self.slots().len() && self.byte_of_way(at) == byte {
            match &self.slots()[index] {
                Slot::Leaf { text, .. } => match text.as_slice().cmp(below) {
                    Ordering::Less => {}
                    Ordering::Equal => return Place::Found(index),
                    Ordering::Greater => return Place::Missing(index),
                },
                _ => return Place::Found(index),
            }
            at += 1;
            index += 1;
        }
        Place::Missing(index)
    }

    /// Through which slot the way to the key goes on of which `rest` lies below this branch; none if surely nowhere. What is
    /// found may be a leaf of another key: of leaves with the same byte the last is not looked at, which is mostly the only
    /// one.
    #[inline(always)]
    pub(super) fn way(&self, rest: &[u8]) -> Option<usize> {
        let Some((&byte, below)) = rest.split_first() else {
            return self.head.is_terminal().then_some(0);
        };
        if self.head.is_fan() {
            return Some(self.blade(byte));
        }
        let ways = self.ways();
        let mut at = self.smaller(byte);
        if at == ways || self.byte_of_way(at) != byte {
            return None;
        }
        while at + 1 < ways && self.byte_of_way(at + 1) == byte {
            match &self.slots()[at + self.head.terminals()] {
                Slot::Leaf { text, .. } if !equal(text.as_slice(), below) => at += 1,
                _ => break,
            }
        }
        Some(at + self.head.terminals())
    }

    /// The slot of the blade, in this fan, to which a byte belongs.
    #[inline]
    pub(super) fn blade(&self, byte: u8) -> usize {
        let smaller = self.head.smaller(byte);
        let begins = smaller < self.ways() && self.head.key(smaller) == byte;
        smaller + usize::from(begins) - 1 + self.head.terminals()
    }

    /// The slots that have a byte: from where they begin to where they end.
    pub(super) fn run(&self, byte: u8) -> std::ops::Range<usize> {
        let start = self.smaller(byte);
        let length = (start..self.ways()).take_while(|&at| self.byte_of_way(at) == byte).count();
        start + self.head.terminals()..start + length + self.head.terminals()
    }
}

/// The byte list of a branch with these bytes, as it stands behind the slots of a wide one.
pub(super) fn listing<V>(bytes: &ByteList) -> [Slot<V>; LISTS] {
    let (lists, _) = bytes.as_array().as_chunks::<LISTED>();
    std::array::from_fn(|at| Slot::ByteList(lists[at]))
}

/// What of it stands in the node of a branch with this head: all, or nothing.
pub(super) fn listed<V>(head: Head, listing: &[Slot<V>; LISTS]) -> &[Slot<V>] {
    if head.is_wide() { listing } else { &[] }
}
