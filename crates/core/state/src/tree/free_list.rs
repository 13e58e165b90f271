//! Free lists of nodes, which give copy-on-write cached memory without a call of the allocator.
//!
//! The nodes that a batch of writes copied are freed with the previous root, while they are still in the CPU cache. An
//! allocator would hand out colder memory first. With these lists, each batch reuses the nodes of the previous one.

use std::mem::MaybeUninit;

use super::head::WIDTH;
use super::node::{Node, PLACES, Slot};

/// A node with uninitialised slots.
pub(super) type Blank<V> = Box<Node<[MaybeUninit<Slot<V>>]>>;

/// The maximum number of free nodes of one length. With slots of five words, that is 1.6 MB of narrow nodes and 2.7 MB
/// of wide ones. In a tree of 10,000,000 keys, 256 writes copy about 1,000 nodes, rarely more than this limit of one
/// length.
fn kept(length: usize) -> usize {
    if length <= 1 + WIDTH { 256 } else { 32 }
}

/// The maximum number of unsorted nodes.
const LOOSE: usize = 2048;

/// Free nodes, indexed by their length minus one.
type ByLength<V> = Box<[Vec<Blank<V>>; PLACES]>;

/// Free nodes. The list moves between versions, and many holders only add nodes. So `sorted` is boxed, and allocated by
/// the first `take`. Until then, nodes wait in `loose`.
pub(super) struct FreeList<V> {
    sorted: Option<ByLength<V>>,
    loose: Vec<Blank<V>>,
}

impl<V> Default for FreeList<V> {
    fn default() -> Self {
        FreeList { sorted: None, loose: Vec::new() }
    }
}

impl<V> FreeList<V> {
    /// Takes the most recently freed node of this length.
    pub(super) fn take(&mut self, length: usize) -> Option<Blank<V>> {
        let sorted = self.sorted.get_or_insert_with(|| Box::new([const { Vec::new() }; PLACES]));
        if !self.loose.is_empty() {
            self.loose.drain(..).for_each(|blank| sort_in(sorted, blank));
        }
        sorted[length - 1].pop()
    }

    /// Whether a node of a length would be kept.
    pub(super) fn has_room(&self, length: usize) -> bool {
        match &self.sorted {
            Some(sorted) => sorted[length - 1].len() < kept(length),
            None => self.loose.len() < LOOSE,
        }
    }

    /// Keeps a node, or frees it if there are enough.
    pub(super) fn give(&mut self, blank: Blank<V>) {
        match &mut self.sorted {
            Some(sorted) => sort_in(sorted, blank),
            None if self.loose.len() < LOOSE => self.loose.push(blank),
            None => {}
        }
    }

    /// Takes over the nodes of another list.
    pub(super) fn absorb(&mut self, others: Self) {
        let FreeList { mut sorted, mut loose } = others;
        if self.sorted.is_none() {
            std::mem::swap(&mut self.sorted, &mut sorted);
        }
        loose.append(&mut self.loose);
        loose.into_iter().for_each(|blank| self.give(blank));
        sorted.into_iter().flat_map(|sorted| *sorted).flatten().for_each(|blank| self.give(blank));
    }
}

/// Keeps a node among others of its length, or frees it if there are enough of these.
fn sort_in<V>(sorted: &mut [Vec<Blank<V>>; PLACES], blank: Blank<V>) {
    let length = blank.places.len();
    let alike = &mut sorted[length - 1];
    if alike.len() < kept(length) {
        alike.push(blank);
    }
}

#[cfg(test)]
mod tests {
    use super::super::build::blank;
    use super::super::node::PLACES;
    use super::{FreeList, LOOSE, kept};

    #[test]
    fn the_last_freed_node_is_reused_first() {
        let mut spares = FreeList::<u64>::default();
        for count in 0..3 {
            let mut node = blank(5);
            node.count = count;
            spares.give(node);
        }
        assert!(spares.take(4).is_none(), "none of that length was given back");
        let taken: Vec<u32> = std::iter::from_fn(|| spares.take(5)).map(|node| node.count).collect();
        assert_eq!(taken, [2, 1, 0]);
    }

    #[test]
    fn no_more_is_kept_than_there_is_room_for() {
        for length in [1, PLACES] {
            let mut spares = FreeList::<u64>::default();
            let mut others = FreeList::<u64>::default();
            for number in 0..2 * kept(length) {
                spares.give(blank(length));
                if number % 4 == 0 {
                    others.give(blank(length));
                    others.give(blank(2));
                }
            }
            others.absorb(spares);
            let left = [length, 2].map(|length| std::iter::from_fn(|| others.take(length)).count());
            assert_eq!(left, [kept(length), kept(length) / 2]);
        }
    }

    #[test]
    fn no_more_wait_to_be_sorted_in_than_there_is_room_for() {
        let mut spares = FreeList::<u64>::default();
        for number in 0..2 * LOOSE {
            spares.give(blank(1 + number % 16));
        }
        let left: usize = (1..=16).map(|length| std::iter::from_fn(|| spares.take(length)).count()).sum();
        assert_eq!(left, LOOSE);
    }
}
