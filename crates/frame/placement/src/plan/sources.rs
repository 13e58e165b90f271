//! Exchanges the sources of planned copies, so that no node gives more than its surplus.
//!
//! Several nodes can give the replica that a set needs elsewhere, and the first choice may leave one of them too
//! empty. That node then keeps its replica, and a like node with more of the set gives one. The search follows chains
//! of such exchanges, as in a bipartite matching. They change neither the number of copies nor a set's balance.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::draft::{Draft, NONE};
use crate::narrow;

/// The slots and nodes that the search may look at, beyond 4 for each slot of the draft.
const MOST_WORK: usize = 100_000;

/// The slot `kept` returns to its home, and the slot `given` goes to that slot's target.
#[derive(Clone, Copy)]
struct Exchange {
    kept: u32,
    given: u32,
}

pub(super) struct Sources {
    /// For each node, the slots that have left it. Those that have returned stay in the list.
    departed: Vec<Vec<u32>>,
    /// The nodes from which a search has found no chain.
    exhausted: BTreeSet<u32>,
    work_left: usize,
}

impl Sources {
    pub(super) fn new(draft: &Draft) -> Sources {
        let mut departed = vec![Vec::new(); draft.nodes.len()];
        for slot in (0..narrow(draft.node_of.len())).filter(|&slot| draft.is_copy(slot)) {
            if draft.home_of[slot as usize] != NONE {
                departed[draft.home_of[slot as usize] as usize].push(slot);
            }
        }
        Sources { departed, exhausted: BTreeSet::new(), work_left: MOST_WORK + 4 * draft.node_of.len() }
    }

    /// Moves of slots to nodes that give one replica back to an empty node of the class, and take one from a full one.
    pub(super) fn next_chain(&mut self, draft: &Draft, class: &[u32], class_of: &[u32]) -> Option<Vec<(u32, u32)>> {
        let total = |node: u32| draft.node(node).total;
        loop {
            self.work_left = self.work_left.checked_sub(class.len())?;
            let most = class.iter().map(|&node| total(node)).max()?;
            let can_keep = |node: &u32| !self.departed[*node as usize].is_empty() && !self.exhausted.contains(node);
            let emptiest = class.iter().copied().filter(can_keep).min_by_key(|&node| total(node));
            let start = emptiest.filter(|&node| total(node) + 1 < most)?;
            if let Some(chain) = self.search(draft, start, class_of) {
                let mut moves = Vec::new();
                for Exchange { kept, given } in chain {
                    self.departed[draft.node_of[given as usize] as usize].push(given);
                    moves.extend([(kept, draft.home_of[kept as usize]), (given, draft.node_of[kept as usize])]);
                }
                return Some(moves);
            }
            self.exhausted.insert(start);
        }
    }

    /// A breadth-first search that uses each set once, so that the exchanges do not depend on each other.
    fn search(&mut self, draft: &Draft, start: u32, class_of: &[u32]) -> Option<Vec<Exchange>> {
        let mut reached = BTreeMap::<u32, Exchange>::new();
        let mut used_sets = BTreeSet::new();
        let mut queue = VecDeque::from([start]);
        while let Some(node) = queue.pop_front() {
            for &kept in self.departed[node as usize].iter().rev() {
                self.work_left = self.work_left.checked_sub(1)?;
                let set = draft.shard(kept).set;
                let may_return =
                    draft.home_of[kept as usize] == node && draft.is_movable(kept) && draft.is_legal(kept, node);
                if !may_return || !used_sets.insert(set) {
                    continue;
                }

                let target = draft.node_of[kept as usize];
                let count = draft.count(set, node);
                for given in draft.sets[set as usize].slots.clone() {
                    self.work_left = self.work_left.checked_sub(1)?;
                    let giver = draft.node_of[given as usize];
                    let is_like =
                        giver != NONE && giver != start && class_of[giver as usize] == class_of[node as usize];
                    if !is_like || draft.count(set, giver) <= count || reached.contains_key(&giver) {
                        continue;
                    }
                    if !may_replace(draft, given, kept, target) {
                        continue;
                    }

                    reached.insert(giver, Exchange { kept, given });
                    if draft.node(giver).total > draft.node(start).total + 1 {
                        let keeper = |exchange: &Exchange| reached.get(&draft.home_of[exchange.kept as usize]).copied();
                        return Some(std::iter::successors(Some(Exchange { kept, given }), keeper).collect());
                    }
                    queue.push_back(giver);
                }
            }
        }
        None
    }
}

/// Whether `given` is on its home, and may go to the target of `kept` in its place. It must not need more room
/// there, because the exchanges of a chain can share a target.
fn may_replace(draft: &Draft, given: u32, kept: u32, target: u32) -> bool {
    let bytes = |slot: u32| draft.shard(slot).bytes.unwrap_or(0);
    !draft.is_copy(given)
        && draft.shard_of[given as usize] != draft.shard_of[kept as usize]
        && (!draft.is_room_limited || bytes(given) <= bytes(kept))
        && draft.is_movable(given)
        && draft.may_balance(given, target)
}
