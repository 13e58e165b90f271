//! Free lists of nodes, so that copy-on-write can reuse memory without calling the allocator.
//!
//! The nodes that a batch of writes copied are freed with the previous root, while they are still in the CPU cache. An
//! allocator would hand out colder memory first. With these lists, each batch reuses the nodes of the previous one.

use std::mem::MaybeUninit;

use super::head::WIDTH;
use super::node::{MAX_SLOTS, Node, Slot};

/// A node with uninitialised slots.
pub(super) type UninitNode<V> = Box<Node<[MaybeUninit<Slot<V>>]>>;

/// The maximum number of free nodes with `length` slots (a slot holds one child, in 40 bytes). In all, that is 1.6 MB
/// of nodes with up to 17 slots, and 2.7 MB of longer ones. In a tree of 10,000,000 keys, 256 writes copy about 1,000
/// nodes, and rarely exceed this limit for any length.
fn max_free_nodes(length: usize) -> usize {
    if length <= 1 + WIDTH { 256 } else { 32 }
}

/// The maximum number of nodes that are not yet sorted by length.
const MAX_UNSORTED: usize = 2048;

/// Free nodes, indexed by their length minus one.
type ByLength<V> = Box<[Vec<UninitNode<V>>; MAX_SLOTS]>;

/// Free nodes. The list moves between versions of the tree, and many versions only add nodes. So `sorted` is boxed, and
/// allocated by the first `take`. Until then, nodes wait in `unsorted`.
pub(super) struct FreeList<V> {
    sorted: Option<ByLength<V>>,
    unsorted: Vec<UninitNode<V>>,
}

impl<V> Default for FreeList<V> {
    fn default() -> Self {
        FreeList { sorted: None, unsorted: Vec::new() }
    }
}

impl<V> FreeList<V> {
    /// Takes the most recently freed node of this length.
    pub(super) fn take(&mut self, length: usize) -> Option<UninitNode<V>> {
        let sorted = self.sorted.get_or_insert_with(|| Box::new([const { Vec::new() }; MAX_SLOTS]));
        if !self.unsorted.is_empty() {
            self.unsorted.drain(..).for_each(|uninit_node| push_by_length(sorted, uninit_node));
        }
        sorted[length - 1].pop()
    }

    /// Whether the list has room for another node of `length` slots.
    pub(super) fn has_room(&self, length: usize) -> bool {
        match &self.sorted {
            Some(sorted) => sorted[length - 1].len() < max_free_nodes(length),
            None => self.unsorted.len() < MAX_UNSORTED,
        }
    }

    /// Keeps a node, or frees it if there are enough.
    pub(super) fn put(&mut self, uninit_node: UninitNode<V>) {
        match &mut self.sorted {
            Some(sorted) => push_by_length(sorted, uninit_node),
            None if self.unsorted.len() < MAX_UNSORTED => self.unsorted.push(uninit_node),
            None => {}
        }
    }

    /// Takes over the nodes of another list.
    pub(super) fn absorb(&mut self, others: Self) {
        let FreeList { mut sorted, mut unsorted } = others;
        if self.sorted.is_none() {
            std::mem::swap(&mut self.sorted, &mut sorted);
        }
        unsorted.append(&mut self.unsorted);
        unsorted.into_iter().for_each(|uninit_node| self.put(uninit_node));
        sorted.into_iter().flat_map(|sorted| *sorted).flatten().for_each(|uninit_node| self.put(uninit_node));
    }
}

/// Keeps a node among others of its length, or frees it if there are enough of these.
fn push_by_length<V>(sorted: &mut [Vec<UninitNode<V>>; MAX_SLOTS], uninit_node: UninitNode<V>) {
    let length = uninit_node.raw_slots.len();
    let same_length = &mut sorted[length - 1];
    if same_length.len() < max_free_nodes(length) {
        same_length.push(uninit_node);
    }
}

#[cfg(test)]
mod tests {
    use super::super::build::uninit_node;
    use super::super::node::MAX_SLOTS;
    use super::{FreeList, MAX_UNSORTED, max_free_nodes};

    #[test]
    fn the_last_freed_node_is_reused_first() {
        let mut free_list = FreeList::<u64>::default();
        for count in 0..3 {
            let mut node = uninit_node(5);
            node.count = count;
            free_list.put(node);
        }
        assert!(free_list.take(4).is_none(), "none of that length was given back");
        let taken: Vec<u32> = std::iter::from_fn(|| free_list.take(5)).map(|node| node.count).collect();
        assert_eq!(taken, [2, 1, 0]);
    }

    #[test]
    fn free_nodes_of_each_length_are_bounded() {
        for length in [1, MAX_SLOTS] {
            let mut free_list = FreeList::<u64>::default();
            let mut others = FreeList::<u64>::default();
            for number in 0..2 * max_free_nodes(length) {
                free_list.put(uninit_node(length));
                if number % 4 == 0 {
                    others.put(uninit_node(length));
                    others.put(uninit_node(2));
                }
            }
            others.absorb(free_list);
            let left = [length, 2].map(|length| std::iter::from_fn(|| others.take(length)).count());
            assert_eq!(left, [max_free_nodes(length), max_free_nodes(length) / 2]);
        }
    }

    #[test]
    fn unsorted_free_nodes_are_bounded() {
        let mut free_list = FreeList::<u64>::default();
        for number in 0..2 * MAX_UNSORTED {
            free_list.put(uninit_node(1 + number % 16));
        }
        let left: usize = (1..=16).map(|length| std::iter::from_fn(|| free_list.take(length)).count()).sum();
        assert_eq!(left, MAX_UNSORTED);
    }
}
