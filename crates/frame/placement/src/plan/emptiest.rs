//! The search for the emptiest legal node: a tournament tree over the nodes.
//!
//! The nodes of a zone are neighbours, so the search skips a full zone in logarithmic time.

use super::draft::{Draft, LARGEST_UNIT, NONE};
use crate::{hash, narrow};

/// The best of the nodes below a vertex.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Best {
    /// The lowest load in the present set, then in all, then a hash.
    key: u128,
    /// The most free bytes.
    room: u64,
}

const CLOSED: Best = Best { key: u128::MAX, room: 0 };

pub(super) struct Emptiest {
    /// The root is at 1, and node `n` is at `leaves + n`.
    tree: Vec<Best>,
    leaves: usize,
    /// The number of the present set's slots on each node.
    counts: Vec<u32>,
    /// The nodes whose count is or was above 0.
    counted: Vec<u32>,
}

impl Emptiest {
    pub(super) fn new(draft: &Draft) -> Emptiest {
        let leaves = draft.nodes.len().next_power_of_two();
        let counts = vec![0; draft.nodes.len()];
        let mut search = Emptiest { tree: vec![CLOSED; 2 * leaves], leaves, counts, counted: Vec::new() };
        search.rebuild(draft);
        search
    }

    /// Prefers the nodes with the fewest of this set from now on.
    pub(super) fn turn_to(&mut self, draft: &Draft, set: Option<u32>) {
        let mut changed = std::mem::take(&mut self.counted);
        changed.iter().for_each(|&node| self.counts[node as usize] = 0);
        for slot in set.map_or(0..0, |set| draft.sets[set as usize].slots.clone()) {
            self.add(draft.node_of[slot as usize]);
        }
        changed.extend(&self.counted);
        if changed.len() > draft.nodes.len() / 4 {
            self.rebuild(draft);
        } else {
            changed.into_iter().for_each(|node| self.update(draft, node));
        }
    }

    fn add(&mut self, node: u32) {
        if let Some(count) = self.counts.get_mut(node as usize) {
            *count += 1;
            if *count == 1 {
                self.counted.push(node);
            }
        }
    }

    /// Notes a slot that has come from a node that takes nothing, or from none.
    pub(super) fn note_arrival(&mut self, draft: &Draft, node: u32) {
        self.add(node);
        self.update(draft, node);
    }

    fn leaf(&self, draft: &Draft, index: u32) -> Best {
        let node = draft.node(index);
        if !node.accepts {
            return CLOSED;
        }
        if !node.room.fits(0) {
            draft.lacked_room.set(true);
            return CLOSED;
        }
        // Whole replicas for each weight of the lightest node. Finer steps would give a small set to all nodes alike.
        let in_set = u64::from(self.counts[index as usize]) * (node.unit + 1) / LARGEST_UNIT;
        // The hash changes with each replica, so that a node's shards have many different partners.
        let tie = hash::mix(node.hash, node.total.into()) >> 50;
        let key = u128::from(in_set) << 72 | u128::from(node.burden(node.total)) << 14 | u128::from(tie);
        Best { key, room: u64::try_from(node.room.bytes).unwrap_or(u64::MAX) }
    }

    fn join(&mut self, vertex: usize) {
        let left = self.tree[2 * vertex];
        let right = self.tree[2 * vertex + 1];
        self.tree[vertex] = Best { key: left.key.min(right.key), room: left.room.max(right.room) };
    }

    fn rebuild(&mut self, draft: &Draft) {
        for node in 0..draft.nodes.len() {
            self.tree[self.leaves + node] = self.leaf(draft, narrow(node));
        }
        (1..self.leaves).rev().for_each(|vertex| self.join(vertex));
    }

    pub(super) fn update(&mut self, draft: &Draft, node: u32) {
        let mut vertex = self.leaves + node as usize;
        self.tree[vertex] = self.leaf(draft, node);
        while vertex > 1 {
            vertex /= 2;
            self.join(vertex);
        }
    }

    /// The legal node for the slot with the fewest of the set, then with the fewest in all.
    pub(super) fn find(&self, draft: &Draft, slot: u32) -> Option<u32> {
        let mut best = (u128::MAX, NONE);
        self.descend(draft, slot, (1, self.leaves), NONE, &mut best);
        (best.1 != NONE).then_some(best.1)
    }

    /// Searches the `width` leaves below `vertex`. The slot is known to fit into `open_zone`.
    fn descend(
        &self,
        draft: &Draft,
        slot: u32,
        (vertex, width): (usize, usize),
        open_zone: u32,
        best: &mut (u128, u32),
    ) {
        let Best { key, room } = self.tree[vertex];
        if key >= best.0 {
            return;
        }
        if room < u64::MAX && room < draft.shard(slot).bytes.unwrap_or(0) {
            draft.lacked_room.set(true);
            return;
        }

        let first = vertex * width - self.leaves;
        let mut open_zone = open_zone;
        if open_zone == NONE {
            let zone = draft.nodes[first].zone;
            if zone == draft.nodes[(first + width).min(draft.nodes.len()) - 1].zone {
                if !draft.fits_zone(slot, zone) {
                    return;
                }
                open_zone = zone;
            }
        }

        if width == 1 {
            if draft.is_legal(slot, narrow(first)) {
                *best = (key, narrow(first));
            }
            return;
        }

        let better = 2 * vertex + usize::from(self.tree[2 * vertex + 1].key < self.tree[2 * vertex].key);
        self.descend(draft, slot, (better, width / 2), open_zone, best);
        self.descend(draft, slot, (better ^ 1, width / 2), open_zone, best);
    }
}
