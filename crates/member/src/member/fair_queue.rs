//! Start-time fair queuing: flows take turns by the cost of their items. It may not know what an item is.

use std::collections::{BTreeMap, VecDeque};

/// Parts of one unit of cost, so that dividing it among many flows leaves something.
const SCALE: u64 = 1024;
/// The virtual time of urgent flows. That of all others is later.
const URGENT: u64 = 0;

/// Items in flows.
///
/// Invariants:
/// - the items of one flow leave in the order in which they came;
/// - a flow that was empty waits for at most one item of each other flow;
/// - a flow that is not empty is in `order` exactly once.
#[derive(Clone, Debug)]
pub(super) struct FairQueue<K, T> {
    flows: BTreeMap<K, Flow<T>>,
    order: BTreeMap<Place, K>,
    /// The virtual time: the cost that one flow has had, had it waited all the time.
    now: u64,
    /// Places that were given. It keeps flows of equal time in the order of their coming.
    placed: u64,
}

type Place = (u64, u64);

#[derive(Clone, Debug)]
struct Flow<T> {
    items: VecDeque<T>,
    place: Place,
}

impl<K, T> Default for FairQueue<K, T> {
    fn default() -> Self {
        FairQueue { flows: BTreeMap::new(), order: BTreeMap::new(), now: URGENT + 1, placed: 0 }
    }
}

impl<K: Ord + Copy, T> FairQueue<K, T> {
    /// Adds an item behind those of its flow. An urgent one that is the first of its flow goes before the other flows.
    pub(super) fn push(&mut self, key: K, item: T, is_urgent: bool) {
        self.flow(key, if is_urgent { URGENT } else { self.now }).push_back(item);
    }

    /// Puts an item back before those of its flow.
    pub(super) fn push_front(&mut self, key: K, item: T) {
        self.flow(key, self.now).push_front(item);
    }

    /// Takes the next item, and charges its flow what `cost` says.
    pub(super) fn pop(&mut self, cost: impl FnOnce(&T) -> u64) -> Option<T> {
        let ((start, _), key) = self.order.pop_first()?;
        let flows = self.flows.len() as u64;
        let flow = self.flows.get_mut(&key).expect("a flow with a place exists");
        let item = flow.items.pop_front().expect("a flow with a place has an item");
        let start = if start == URGENT { self.now } else { start };
        let cost = cost(&item).max(1).saturating_mul(SCALE);
        self.now = self.now.max(start).saturating_add((cost / flows).max(1));
        if flow.items.is_empty() {
            self.flows.remove(&key);
        } else {
            self.placed += 1;
            flow.place = (start.saturating_add(cost), self.placed);
            self.order.insert(flow.place, key);
        }
        Some(item)
    }

    /// An item of this flow cost more than was charged.
    pub(super) fn charge(&mut self, key: K, cost: u64) {
        let cost = cost.saturating_mul(SCALE);
        if let Some(flow) = self.flows.get_mut(&key) {
            self.order.remove(&flow.place);
            flow.place.0 = if flow.place.0 == URGENT { self.now } else { flow.place.0 }.saturating_add(cost);
            self.order.insert(flow.place, key);
        }
        self.now = self.now.saturating_add(cost / (self.flows.len() as u64 + 1));
    }

    /// Takes out the items for which `is_gone` holds.
    pub(super) fn extract(&mut self, is_gone: impl Fn(&T) -> bool) -> Vec<T> {
        let mut gone = Vec::new();
        self.flows.retain(|_, flow| {
            if flow.items.iter().any(&is_gone) {
                let (taken, kept): (VecDeque<T>, _) = flow.items.drain(..).partition(&is_gone);
                gone.extend(taken);
                flow.items = kept;
            }
            if flow.items.is_empty() {
                self.order.remove(&flow.place);
            }
            !flow.items.is_empty()
        });
        gone
    }

    pub(super) fn is_empty(&self) -> bool {
        self.flows.is_empty()
    }

    pub(super) fn contains(&self, key: K) -> bool {
        self.flows.contains_key(&key)
    }

    /// Whether the next item is urgent.
    pub(super) fn is_urgent(&self) -> bool {
        self.order.first_key_value().is_some_and(|((start, _), _)| *start == URGENT)
    }

    /// All items, flow by flow.
    pub(super) fn into_items(self) -> impl Iterator<Item = T> {
        self.flows.into_values().flat_map(|flow| flow.items)
    }

    /// The items of a flow, which starts at `start` if it is new.
    fn flow(&mut self, key: K, start: u64) -> &mut VecDeque<T> {
        let flow = self.flows.entry(key).or_insert_with(|| {
            self.placed += 1;
            self.order.insert((start, self.placed), key);
            Flow { items: VecDeque::with_capacity(1), place: (start, self.placed) }
        });
        &mut flow.items
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Items are their flow and their cost.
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
