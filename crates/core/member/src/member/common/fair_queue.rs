//! Start-time fair queuing: each *flow*, a FIFO queue of items with one key, gets an equal share of the total cost.
//!
//! A flow's *rank* is its virtual start time, with a sequence number for ties. The flow with the lowest rank is
//! served next, and the item's cost is added to its start time. A *slot* is an index into the list of flows.

use std::cmp::Reverse;
use std::collections::binary_heap::PeekMut;
use std::collections::{BinaryHeap, VecDeque};
use std::hash::Hash;

use crate::NumberMap;

/// Units of virtual time for each unit of cost, so that a cost divided among many flows does not round to zero.
const SCALE: u64 = 1024;
/// The virtual time of urgent flows. That of all others is later.
const URGENT: u64 = 0;
/// The largest capacity, in items, that a free slot keeps allocated.
const KEPT_ITEMS: usize = 16;
/// An empty queue with more slots than this frees its memory.
const KEPT_SLOTS: usize = 256;

/// Items in flows.
///
/// Invariants:
/// - the items of one flow leave in the order in which they came;
/// - a flow that was empty waits for at most one item of each other flow;
/// - a flow that is not empty is in `slots` and in `order` exactly once, and each other slot is in `free`;
/// - the top of `order` has its flow's current rank. Other ranks in `order` may be too low after a `charge`.
#[derive(Clone, Debug)]
pub(in crate::member) struct FairQueue<K, T> {
    flows: Vec<Flow<K, T>>,
    /// Where each flow is in `flows`.
    slots: NumberMap<K, usize>,
    free: Vec<usize>,
    order: BinaryHeap<Reverse<(Rank, usize)>>,
    /// The virtual time: the service that a flow would have received if it had never been empty.
    now: u64,
    /// The last sequence number of a rank. It keeps flows with equal start times in arrival order.
    sequence: u64,
}

type Rank = (u64, u64);

#[derive(Clone, Debug)]
struct Flow<K, T> {
    key: K,
    items: VecDeque<T>,
    rank: Rank,
}

impl<K, T> Default for FairQueue<K, T> {
    fn default() -> Self {
        FairQueue {
            flows: Vec::new(),
            slots: NumberMap::default(),
            free: Vec::new(),
            order: BinaryHeap::new(),
            now: URGENT + 1,
            sequence: 0,
        }
    }
}

impl<K: Ord + Hash + Copy, T> FairQueue<K, T> {
    /// Adds an item behind those of its flow. An urgent one that is the first of its flow goes before the other flows.
    pub(in crate::member) fn push(&mut self, key: K, item: T, is_urgent: bool) {
        self.flow(key, if is_urgent { URGENT } else { self.now }).push_back(item);
    }

    /// Puts an item back before those of its flow.
    pub(in crate::member) fn push_front(&mut self, key: K, item: T) {
        self.flow(key, self.now).push_front(item);
    }

    /// Removes the next item, and charges its `cost` to its flow.
    pub(in crate::member) fn pop(&mut self, cost: impl FnOnce(&T) -> u64) -> Option<T> {
        let mut first = self.order.peek_mut()?;
        let Reverse(((start, _), slot)) = *first;
        let flow = &mut self.flows[slot];
        let item = flow.items.pop_front().expect("a flow with a rank has an item");
        let start = if start == URGENT { self.now } else { start };
        let cost = cost(&item).max(1).saturating_mul(SCALE);
        self.now = self.now.max(start).saturating_add((cost / self.slots.len() as u64).max(1));
        if flow.items.is_empty() {
            PeekMut::pop(first);
            self.free_slot(slot);
        } else {
            self.sequence += 1;
            flow.rank = (start.saturating_add(cost), self.sequence);
            *first = Reverse((flow.rank, slot));
            drop(first);
        }
        self.settle();
        Some(item)
    }

    /// Charges a flow an additional cost, which became known after `pop`.
    pub(in crate::member) fn charge(&mut self, key: K, cost: u64) {
        let cost = cost.saturating_mul(SCALE);
        if let Some(&slot) = self.slots.get(&key) {
            let (start, _) = &mut self.flows[slot].rank;
            *start = if *start == URGENT { self.now } else { *start }.saturating_add(cost);
            self.settle();
        }
        self.now = self.now.saturating_add(cost / (self.slots.len() as u64 + 1));
    }

    /// Lets each flow whose first item `is_due` go before the others, for that item. Returns whether there is such a flow.
    pub(super) fn make_urgent(&mut self, is_due: impl Fn(&T) -> bool) -> bool {
        let mut has_due = false;
        for flow in self.flows.iter_mut().filter(|flow| flow.items.front().is_some_and(&is_due)) {
            flow.rank.0 = URGENT;
            has_due = true;
        }
        if has_due {
            self.order = self.order.drain().map(|Reverse((_, slot))| Reverse((self.flows[slot].rank, slot))).collect();
        }
        has_due
    }

    /// Takes out the items for which `is_gone` holds, flow by flow.
    pub(super) fn extract(&mut self, is_gone: impl Fn(&T) -> bool) -> Vec<T> {
        let has_gone = |slot: &usize| self.flows[*slot].items.iter().any(&is_gone);
        let mut slots: Vec<usize> = (0..self.flows.len()).filter(has_gone).collect();
        slots.sort_unstable_by_key(|slot| self.flows[*slot].key);
        let mut gone = Vec::new();
        for slot in slots {
            let (taken, kept): (VecDeque<T>, _) = self.flows[slot].items.drain(..).partition(&is_gone);
            gone.extend(taken);
            self.flows[slot].items = kept;
            if self.flows[slot].items.is_empty() {
                self.free_slot(slot);
            }
        }
        self.order.retain(|Reverse((_, slot))| !self.flows[*slot].items.is_empty());
        self.settle();
        gone
    }

    pub(in crate::member) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }

    pub(super) fn flow_count(&self) -> usize {
        self.order.len()
    }

    pub(in crate::member) fn contains(&self, key: K) -> bool {
        self.slots.contains_key(&key)
    }

    /// Whether the next item is urgent.
    pub(in crate::member) fn is_urgent(&self) -> bool {
        self.order.peek().is_some_and(|Reverse(((start, _), _))| *start == URGENT)
    }

    /// The first item of each flow.
    pub(super) fn firsts(&self) -> impl Iterator<Item = &T> {
        self.flows.iter().filter_map(|flow| flow.items.front())
    }

    /// All items, flow by flow.
    pub(in crate::member) fn into_items(mut self) -> impl Iterator<Item = T> {
        self.flows.sort_unstable_by_key(|flow| flow.key);
        self.flows.into_iter().flat_map(|flow| flow.items)
    }

    /// The items of a flow, which starts at `start` if it is new.
    fn flow(&mut self, key: K, start: u64) -> &mut VecDeque<T> {
        let slot = *self.slots.entry(key).or_insert_with(|| {
            self.sequence += 1;
            let rank = (start, self.sequence);
            let slot = self.free.pop().unwrap_or(self.flows.len());
            match self.flows.get_mut(slot) {
                Some(flow) => (flow.key, flow.rank) = (key, rank),
                None => self.flows.push(Flow { key, items: VecDeque::with_capacity(1), rank }),
            }
            self.order.push(Reverse((rank, slot)));
            slot
        });
        &mut self.flows[slot].items
    }

    /// Frees the slot of a flow that is empty.
    fn free_slot(&mut self, slot: usize) {
        let flow = &mut self.flows[slot];
        self.slots.remove(&flow.key);
        if flow.items.capacity() > KEPT_ITEMS {
            flow.items = VecDeque::new();
        }
        self.free.push(slot);
    }

    /// Updates stale ranks until the top of `order` is current. An empty queue frees the memory of a burst.
    fn settle(&mut self) {
        while let Some(mut first) = self.order.peek_mut() {
            let Reverse((rank, slot)) = *first;
            if rank == self.flows[slot].rank {
                return;
            }
            *first = Reverse((self.flows[slot].rank, slot));
        }
        if self.flows.len() > KEPT_SLOTS {
            *self = FairQueue { now: self.now, sequence: self.sequence, ..FairQueue::default() };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pops an item, which is a pair of flow and cost, and returns its flow.
    fn take(queue: &mut FairQueue<u32, (u32, u64)>) -> u32 {
        queue.pop(|item| item.1).expect("an item waits").0
    }

    #[test]
    fn flows_get_equal_cost_and_not_equal_numbers() {
        let mut queue = FairQueue::default();
        for _ in 0..1_000 {
            queue.push(1, (1, 100), false);
            queue.push(2, (2, 1), false);
        }
        let large = (0..505).filter(|_| take(&mut queue) == 1).count();
        assert!((4..=6).contains(&large), "{large}");
    }

    #[test]
    fn a_new_flow_waits_for_one_item_of_each_other_and_an_urgent_one_for_none() {
        let mut queue = FairQueue::default();
        (0..1_000).for_each(|item| queue.push(item % 10, (item % 10, 100), false));
        (0..35).for_each(|_| assert!(take(&mut queue) < 10));
        queue.push(77, (77, 1), false);
        queue.push(88, (88, 1), true);
        queue.push(3, (99, 1), true);
        assert!(queue.is_urgent());
        assert_eq!(take(&mut queue), 88);
        let next: Vec<u32> = (0..11).map(|_| take(&mut queue)).collect();
        assert!(next.contains(&77) && !next.contains(&99), "nothing overtakes within its flow: {next:?}");
    }

    #[test]
    fn charged_flows_fall_back_wherever_they_stand_and_emptied_flows_are_gone() {
        let mut queue = FairQueue::default();
        (1..=5).for_each(|flow| queue.push(flow, (flow, 1), flow == 5));
        queue.charge(2, 20);
        queue.charge(5, 100);
        assert!(!queue.is_urgent());
        assert_eq!(queue.extract(|item| item.0 == 1 || item.0 == 3), [(1, 1), (3, 1)]);
        assert!(!queue.contains(1) && queue.contains(2));
        queue.push(0, (0, 1), true);
        assert_eq!(queue.clone().into_items().map(|item| item.0).collect::<Vec<_>>(), [0, 2, 4, 5]);
        assert_eq!([(); 4].map(|()| take(&mut queue)), [0, 4, 2, 5]);
        assert!(queue.is_empty());
    }

    #[test]
    fn an_empty_queue_gives_back_the_slots_of_a_burst() {
        let mut queue = FairQueue::default();
        (0..1_000).for_each(|flow| queue.push(flow, (flow, 1), false));
        (0..1_000).for_each(|flow| assert_eq!(take(&mut queue), flow));
        assert_eq!(queue.flows.capacity(), 0);
    }

    #[test]
    fn new_flows_without_end_do_not_starve_an_old_one() {
        let mut queue = FairQueue::default();
        (0..3).for_each(|_| queue.push(0, (0, 100), false));
        let mut old = 0;
        for flow in 1..1_000 {
            queue.push(flow, (flow, 1), false);
            old += u32::from(take(&mut queue) == 0);
        }
        assert_eq!(old, 3);
    }
}
