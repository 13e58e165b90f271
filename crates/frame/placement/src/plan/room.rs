//! Makes room for a missing replica whose legal nodes are full, by sending other new replicas elsewhere.
//!
//! The search follows augmenting paths, as in a bipartite matching. It moves no replica that exists.

use super::draft::{Draft, NONE};
use super::repair::open_slots;
use crate::narrow;

/// The pairs of a slot and a node that one search may look at.
const MOST_WORK: usize = 2_000_000;
/// The most replicas that go elsewhere for one missing replica.
const MOST_DEPTH: usize = 16;

pub(super) fn run(draft: &mut Draft) {
    if !draft.nodes.iter().any(|node| node.accepts && node.room.fits(0)) {
        return;
    }
    let mut new_slots = vec![Vec::new(); draft.nodes.len()];
    for slot in 0..narrow(draft.node_of.len()) {
        if draft.home_of[slot as usize] == NONE && draft.is_movable(slot) {
            new_slots[draft.node_of[slot as usize] as usize].push(slot);
        }
    }
    let mut search = Search { new_slots, is_visited: vec![false; draft.nodes.len()], work: 0 };
    for shard in 0..draft.shards.len() {
        for slot in open_slots(&draft.shards[shard]) {
            if draft.node_of[slot as usize] != NONE {
                continue;
            }
            if !search.place(draft, slot, 0) {
                break;
            }
            search.is_visited.fill(false);
        }
    }
}

struct Search {
    /// For each node, the slots of repairs. Those that have gone elsewhere stay in the list.
    new_slots: Vec<Vec<u32>>,
    /// For each node, whether the search has tried to make room there since the last success.
    is_visited: Vec<bool>,
    work: usize,
}

impl Search {
    /// Puts the slot on another node, and returns whether it did.
    fn place(&mut self, draft: &mut Draft, slot: u32, depth: usize) -> bool {
        self.work += draft.nodes.len();
        if self.work > MOST_WORK {
            return false;
        }
        let nodes = 0..narrow(draft.nodes.len());
        let free = nodes.clone().find(|&node| draft.is_legal(slot, node));
        let Some(to) = free.or_else(|| nodes.into_iter().find(|&node| self.make_room(draft, slot, node, depth))) else {
            return false;
        };
        draft.move_slot(slot, to);
        self.new_slots[to as usize].push(slot);
        true
    }

    fn make_room(&mut self, draft: &mut Draft, slot: u32, node: u32, depth: usize) -> bool {
        let is_member = draft.members(draft.shard(slot)).contains(&node);
        if depth == MOST_DEPTH || is_member || !draft.fits_zone(slot, draft.node(node).zone) {
            return false;
        }
        if std::mem::replace(&mut self.is_visited[node as usize], true) {
            return false;
        }
        (0..self.new_slots[node as usize].len()).any(|index| {
            let other = self.new_slots[node as usize][index];
            draft.node_of[other as usize] == node && self.place(draft, other, depth + 1) && draft.is_legal(slot, node)
        })
    }
}
