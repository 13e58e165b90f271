//! Removes needless copies, by cancelling cycles of negative cost as in a minimum-cost flow.
//!
//! An edge from one node to another is the cheapest move that keeps its set even. Moves along a cycle change no
//! total. The work is bounded: a large plan keeps the few needless copies that its greedy choices have made.

use std::collections::{BTreeMap, BTreeSet};

use super::draft::{Draft, NONE};
use super::groups::Groups;
use crate::narrow;

/// The pairs of a slot and a node, or of two nodes, that one plan may look at.
const MOST_WORK: usize = 6_000_000;
/// The gained slots of a node that are tried in the place of one that it loses.
const MOST_RELAYS: usize = 32;

/// A move of `slot`. Without a slot, the source keeps one replica more and the target one less, which is as even.
#[derive(Clone, Copy)]
struct Edge {
    cost: i8,
    slot: u32,
    /// A slot of the same set that has left the target, or `NONE`. It returns, and `slot` goes to its place.
    relay: u32,
}

pub(super) fn run(draft: &mut Draft) {
    if draft.moves_made == 0 || !may_have_needless_copies(draft) {
        return;
    }
    for set in 0..draft.sets.len() {
        while skip_relays(draft, set) {}
    }
    let groups = Groups::new(draft);
    let mut work = 0;
    for nodes in &groups.regions {
        let mut search =
            Search { groups: &groups, nodes, index_of: vec![NONE; draft.nodes.len()], failed: BTreeSet::new() };
        nodes.iter().enumerate().for_each(|(index, &node)| search.index_of[node as usize] = narrow(index));
        let slots: usize = nodes.iter().map(|&node| draft.node(node).total as usize).sum();
        let work_of_graph = (slots + draft.sets.len() + nodes.len()) * nodes.len() + draft.node_of.len();
        while work + work_of_graph <= MOST_WORK {
            work += work_of_graph;
            let edges = search.edges(draft);
            let Some(cycle) = negative_cycle(&edges, nodes.len(), &mut work) else { break };
            search.cancel(draft, &edges, &cycle);
        }
    }
}

/// Where a node gains one slot of a set and loses another, it keeps its own, and the gained one goes to the other's
/// target. That changes no count, and takes linear time. Returns whether it has saved a copy.
fn skip_relays(draft: &mut Draft, set: usize) -> bool {
    let copies: Vec<u32> = draft.sets[set].slots.clone().filter(|&slot| draft.is_copy(slot)).collect();
    let mut gained: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
    for &slot in copies.iter().filter(|&&slot| draft.is_movable(slot)) {
        gained.entry(draft.node_of[slot as usize]).or_default().push(slot);
    }
    let mut has_saved = false;
    for lost in copies {
        let (home, target) = (draft.home_of[lost as usize], draft.node_of[lost as usize]);
        let Some(slots) = gained.get_mut(&home) else { continue };
        if home == target || !draft.is_movable(lost) || !draft.may_balance(lost, home) {
            continue;
        }
        draft.move_slot(lost, home);
        let fits = |&index: &usize| {
            let slot = slots[index];
            draft.node_of[slot as usize] == home && draft.is_copy(slot) && draft.may_balance(slot, target)
        };
        if let Some(index) = (0..slots.len()).rev().take(MOST_RELAYS).find(fits) {
            draft.move_slot(slots.swap_remove(index), target);
            has_saved = true;
        } else {
            draft.move_slot(lost, target);
        }
    }
    has_saved
}

/// Whether a node both gains and loses, or gains a replica that another node could have kept.
fn may_have_needless_copies(draft: &Draft) -> bool {
    let (mut gains, mut loses) = (vec![false; draft.nodes.len()], vec![false; draft.nodes.len()]);
    for (&node, &home) in draft.node_of.iter().zip(&draft.home_of).filter(|(node, home)| node != home) {
        gains[node as usize] = true;
        if home != NONE {
            loses[home as usize] = true;
        }
    }
    let nodes = || draft.nodes.iter().enumerate();
    let reliefs: BTreeSet<u64> =
        nodes().filter(|&(index, _)| gains[index]).map(|(_, node)| node.relief(node.total)).collect();
    nodes().any(|(index, node)| loses[index] && (gains[index] || reliefs.contains(&node.burden(node.total))))
}

struct Search<'a> {
    groups: &'a Groups,
    /// The nodes of one region. The graph numbers them by their place here.
    nodes: &'a [u32],
    index_of: Vec<u32>,
    /// Moves that did not go together with the others of their cycle.
    failed: BTreeSet<(u32, u32)>,
}

impl Search<'_> {
    /// The matrix of edges, with one row for each source.
    fn edges(&self, draft: &Draft) -> Vec<Option<Edge>> {
        let size = self.nodes.len();
        let mut edges = vec![None; size * size];
        for (row, source) in self.nodes.iter().map(|&node| draft.node(node)).enumerate() {
            for (column, target) in self.nodes.iter().map(|&node| draft.node(node)).enumerate() {
                if row != column && source.burden(source.total) == target.relief(target.total) {
                    edges[row * size + column] = Some(Edge { cost: 0, slot: NONE, relay: NONE });
                }
            }
        }
        (0..narrow(draft.sets.len())).for_each(|set| self.add_edges(draft, set, &mut edges));
        edges
    }

    fn add_edges(&self, draft: &Draft, set: u32, edges: &mut [Option<Edge>]) {
        let size = self.nodes.len();
        let (counts, ranges) = self.counts(draft, set);
        let class = |index: usize| self.groups.class_of[self.nodes[index] as usize];
        let range = |index: usize| ranges.get(class(index) as usize).copied().unwrap_or((counts[index], counts[index]));
        let slots: Vec<u32> = draft.sets[set as usize].slots.clone().filter(|&slot| draft.is_movable(slot)).collect();
        let mut relays = vec![NONE; size];
        for &slot in slots.iter().filter(|&&slot| draft.is_copy(slot)) {
            let home = draft.home_of[slot as usize];
            let relay = self.index_of.get(home as usize).and_then(|&column| relays.get_mut(column as usize));
            if let Some(relay) = relay.filter(|_| draft.is_legal(slot, home)) {
                *relay = slot;
            }
        }
        for slot in slots {
            let row = self.index_of[draft.node_of[slot as usize] as usize] as usize;
            if row >= size || counts[row] < range(row).1 {
                continue;
            }
            for (column, &to) in self.nodes.iter().enumerate() {
                if counts[column] > range(column).0 || class(row) == class(column) && counts[column] >= counts[row] {
                    continue;
                }
                let edge = &mut edges[row * size + column];
                let mut offer = |place: u32, relay: u32| {
                    let cost = draft.cost(slot, place) - i8::from(relay != NONE);
                    let is_cheaper = edge.is_none_or(|edge| cost < edge.cost);
                    if is_cheaper && draft.may_balance(slot, place) && !self.failed.contains(&(slot, place)) {
                        *edge = Some(Edge { cost, slot, relay });
                    }
                };
                offer(to, NONE);
                if relays[column] != NONE {
                    offer(draft.node_of[relays[column] as usize], relays[column]);
                }
            }
        }
    }

    /// A set's count on each node of the region, and its lowest and highest count in each class.
    fn counts(&self, draft: &Draft, set: u32) -> (Vec<u32>, Vec<(u32, u32)>) {
        let counts: Vec<u32> = self.nodes.iter().map(|&node| draft.count(set, node)).collect();
        let mut ranges = vec![(u32::MAX, 0); self.groups.classes.len()];
        for (&node, &count) in self.nodes.iter().zip(&counts) {
            if let Some(range) = ranges.get_mut(self.groups.class_of[node as usize] as usize) {
                *range = (range.0.min(count), range.1.max(count));
            }
        }
        (counts, ranges)
    }

    /// By how much the set's counts differ beyond 1, summed over the classes.
    fn unevenness(&self, draft: &Draft, set: u32) -> u32 {
        self.counts(draft, set).1.into_iter().map(|(low, high)| high.saturating_sub(low).saturating_sub(1)).sum()
    }

    /// Makes the moves of a cycle, or none if two of them conflict.
    fn cancel(&mut self, draft: &mut Draft, edges: &[Option<Edge>], cycle: &[(usize, usize)]) {
        // A slot with its source and its target.
        let (mut moves, mut suspect) = (Vec::<(u32, u32, u32)>::new(), (NONE, NONE));
        for &(row, column) in cycle {
            let Some(edge) = edges[row * self.nodes.len() + column].filter(|edge| edge.slot != NONE) else { continue };
            let mut to = self.nodes[column];
            if edge.relay != NONE {
                moves.push((edge.relay, draft.node_of[edge.relay as usize], to));
                to = draft.node_of[edge.relay as usize];
            }
            moves.push((edge.slot, self.nodes[row], to));
            suspect = (edge.slot, to);
        }
        let unevenness = |draft: &Draft| -> Vec<u32> {
            moves.iter().map(|&(slot, _, _)| self.unevenness(draft, draft.shard(slot).set)).collect()
        };
        let (before, mut made, mut cost) = (unevenness(draft), 0, 0);
        while let Some(&(slot, from, to)) = moves.get(made)
            && draft.node_of[slot as usize] == from
            && draft.may_balance(slot, to)
        {
            cost += i32::from(draft.cost(slot, to));
            draft.move_slot(slot, to);
            made += 1;
        }
        if made < moves.len() || cost >= 0 || unevenness(draft).iter().zip(&before).any(|(now, before)| now > before) {
            moves[..made].iter().rev().for_each(|&(slot, from, _)| draft.move_slot(slot, from));
            // Each failure rules out a move, so the search goes on to another cycle.
            if !moves.get(made).is_some_and(|&(slot, _, to)| self.failed.insert((slot, to))) {
                self.failed.insert(suspect);
            }
        }
    }
}

/// The edges of a cycle of negative cost, by the algorithm of Bellman and Ford.
fn negative_cycle(edges: &[Option<Edge>], size: usize, work: &mut usize) -> Option<Vec<(usize, usize)>> {
    let (mut distances, mut previous) = (vec![0_i64; size], vec![None; size]);
    while *work <= MOST_WORK {
        *work += size * size;
        let mut last = None;
        for (row, targets) in edges.chunks(size).enumerate() {
            for (column, edge) in targets.iter().enumerate() {
                let Some(edge) = edge else { continue };
                if distances[row] + i64::from(edge.cost) < distances[column] {
                    distances[column] = distances[row] + i64::from(edge.cost);
                    previous[column] = Some(row);
                    last = Some(column);
                }
            }
        }
        // A walk back that is longer than the graph has entered a cycle, and each such cycle is negative.
        let walk = |start: usize| std::iter::successors(Some(start), |&node| previous[node]);
        if let Some(start) = walk(last?).nth(size) {
            let length = walk(start).skip(1).position(|node| node == start)? + 1;
            return Some(walk(start).skip(1).zip(walk(start)).take(length).collect());
        }
    }
    None
}
