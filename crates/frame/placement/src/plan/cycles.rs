//! Removes needless copies, by cancelling cycles of negative cost as in a minimum-cost flow.
//!
//! An edge from one node to another is the cheapest move that keeps its set even. Moves along a cycle change no
//! total. If these edges form no such cycle, whole paths of moves within a set serve as edges too.
//!
//! The work is bounded: a large plan keeps the few needless copies that its greedy choices have made.

use std::collections::{BTreeMap, BTreeSet};

use super::draft::{Draft, NONE};
use super::groups::Groups;
use super::paths::{self, Move, Path, is_cheaper};
use crate::narrow;

/// The pairs of a slot and a node, or of two nodes, that one plan may look at.
const MOST_WORK: usize = 6_000_000;
/// The most work for the paths of one graph. It grows with the cube of the nodes.
const MOST_WORK_OF_PATHS: usize = 500_000;
/// The gained slots of a node that are tried in the place of one that it loses.
const MOST_RELAYS: usize = 32;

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
            let mut edges = search.edges(draft);
            let cycle = negative_cycle(&edges, nodes.len(), &mut work).or_else(|| {
                search.add_paths(draft, &mut edges, &mut work)?;
                negative_cycle(&edges, nodes.len(), &mut work)
            });
            let Some(cycle) = cycle else { break };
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
        let home = draft.home_of[lost as usize];
        let target = draft.node_of[lost as usize];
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
    let mut gains = vec![false; draft.nodes.len()];
    let mut loses = vec![false; draft.nodes.len()];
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
    failed: BTreeSet<Move>,
}

impl Search<'_> {
    /// The matrix of edges, with one row for each source.
    fn edges(&self, draft: &Draft) -> Vec<Option<Path>> {
        let size = self.nodes.len();
        let mut edges = vec![None; size * size];
        for (row, source) in self.nodes.iter().map(|&node| draft.node(node)).enumerate() {
            for (column, target) in self.nodes.iter().map(|&node| draft.node(node)).enumerate() {
                if row != column && source.burden(source.total) == target.relief(target.total) {
                    // Without a move, the source keeps one replica more and the target one less, which is as even.
                    edges[row * size + column] = Some(Path::default());
                }
            }
        }
        (0..narrow(draft.sets.len())).for_each(|set| self.add_edges(draft, set, &mut edges));
        edges
    }

    fn is_allowed(&self, draft: &Draft, step: Move) -> bool {
        draft.may_balance(step.slot, step.to) && !self.failed.contains(&step)
    }

    /// Adds the set's single moves, and those with a relay: a slot that has left the target returns, and the moved
    /// slot goes to its place.
    fn add_edges(&self, draft: &Draft, set: u32, edges: &mut [Option<Path>]) {
        let size = self.nodes.len();
        let spread = self.spread(draft, set);
        let slots: Vec<u32> = draft.sets[set as usize].slots.clone().filter(|&slot| draft.is_movable(slot)).collect();

        let mut relays = vec![NONE; size];
        for &slot in slots.iter().filter(|&&slot| draft.is_copy(slot)) {
            let home = draft.home_of[slot as usize];
            let relay = self.index_of.get(home as usize).and_then(|&column| relays.get_mut(column as usize));
            if let Some(relay) = relay
                && draft.is_legal(slot, home)
            {
                *relay = slot;
            }
        }

        for slot in slots {
            let row = self.index_of[draft.node_of[slot as usize] as usize] as usize;
            if row >= size || !spread.may_give(row) {
                continue;
            }
            for (column, &to) in self.nodes.iter().enumerate() {
                if !spread.may_take(column, row) {
                    continue;
                }

                let edge = &mut edges[row * size + column];
                let mut offer = |place: u32, relay: Option<Move>| {
                    let cost = i32::from(draft.cost(slot, place)) - i32::from(relay.is_some());
                    let step = Move { slot, to: place };
                    if is_cheaper(cost, edge.as_ref()) && self.is_allowed(draft, step) {
                        *edge = Some(Path { cost, moves: relay.into_iter().chain([step]).collect() });
                    }
                };
                offer(to, None);
                if relays[column] != NONE {
                    offer(draft.node_of[relays[column] as usize], Some(Move { slot: relays[column], to }));
                }
            }
        }
    }

    /// Adds the paths of the sets that have copies. Returns `None` if that is too much work.
    fn add_paths(&self, draft: &Draft, edges: &mut [Option<Path>], work: &mut usize) -> Option<()> {
        let size = self.nodes.len();
        let slots = |set: u32| draft.sets[set as usize].slots.clone();
        let has_copies = |&set: &u32| slots(set).any(|slot| draft.is_copy(slot));
        let sets: Vec<u32> = (0..narrow(draft.sets.len())).filter(has_copies).collect();
        let work_of_paths: usize = sets.iter().map(|&set| (slots(set).len() + size * size) * size).sum();
        if work_of_paths > MOST_WORK_OF_PATHS {
            return None;
        }
        *work += work_of_paths;
        for set in sets {
            let spread = self.spread(draft, set);
            let paths = paths::of_set(draft, set, (self.nodes, &self.index_of), |step| self.is_allowed(draft, step));
            for (index, path) in paths.into_iter().enumerate() {
                let row = index / size;
                let column = index % size;
                let stays_even = row == column || spread.may_give(row) && spread.may_take(column, row);
                if stays_even && path.as_ref().is_some_and(|path| is_cheaper(path.cost, edges[index].as_ref())) {
                    edges[index] = path;
                }
            }
        }
        Some(())
    }

    fn spread(&self, draft: &Draft, set: u32) -> Spread {
        let place = |&node: &u32| (draft.count(set, node), self.groups.class_of[node as usize]);
        let nodes: Vec<(u32, u32)> = self.nodes.iter().map(place).collect();
        let mut ranges = vec![(u32::MAX, 0); self.groups.classes.len()];
        for &(count, class) in &nodes {
            if let Some(range) = ranges.get_mut(class as usize) {
                *range = (range.0.min(count), range.1.max(count));
            }
        }
        Spread { nodes, ranges }
    }

    /// Makes the moves of a cycle, or none if two of them conflict.
    fn cancel(&mut self, draft: &mut Draft, edges: &[Option<Path>], cycle: &[(usize, usize)]) {
        let paths = cycle.iter().filter_map(|&(row, column)| edges[row * self.nodes.len() + column].as_ref());
        // Each move with its source.
        let moves: Vec<(Move, u32)> =
            paths.flat_map(|path| &path.moves).map(|&step| (step, draft.node_of[step.slot as usize])).collect();

        let unevenness = |draft: &Draft| -> Vec<u32> {
            moves.iter().map(|(step, _)| self.spread(draft, draft.shard(step.slot).set).unevenness()).collect()
        };
        let before = unevenness(draft);

        let mut made = 0;
        let mut cost = 0;
        while let Some(&(Move { slot, to }, from)) = moves.get(made)
            && draft.node_of[slot as usize] == from
            && draft.may_balance(slot, to)
        {
            cost += i32::from(draft.cost(slot, to));
            draft.move_slot(slot, to);
            made += 1;
        }

        if made < moves.len() || cost >= 0 || unevenness(draft).iter().zip(&before).any(|(now, before)| now > before) {
            moves[..made].iter().rev().for_each(|&(step, from)| draft.move_slot(step.slot, from));
            // Each failure rules out a move, so the search goes on to another cycle.
            if !moves.get(made).is_some_and(|&(step, _)| self.failed.insert(step)) {
                self.failed.extend(moves.last().map(|&(step, _)| step));
            }
        }
    }
}

/// A set's counts in a region.
struct Spread {
    /// The count and the class of each node.
    nodes: Vec<(u32, u32)>,
    /// The lowest and the highest count of each class.
    ranges: Vec<(u32, u32)>,
}

impl Spread {
    fn may_give(&self, source: usize) -> bool {
        let (count, class) = self.nodes[source];
        self.ranges.get(class as usize).is_none_or(|range| count >= range.1)
    }

    fn may_take(&self, target: usize, source: usize) -> bool {
        let (count, class) = self.nodes[target];
        let (source_count, source_class) = self.nodes[source];
        self.ranges.get(class as usize).is_none_or(|range| count <= range.0)
            && (class != source_class || count < source_count)
    }

    /// By how much the counts differ beyond 1, summed over the classes.
    fn unevenness(&self) -> u32 {
        self.ranges.iter().map(|&(low, high)| high.saturating_sub(low).saturating_sub(1)).sum()
    }
}

/// The edges of a cycle of negative cost, by the algorithm of Bellman and Ford.
fn negative_cycle(edges: &[Option<Path>], size: usize, work: &mut usize) -> Option<Vec<(usize, usize)>> {
    let mut distances = vec![0_i64; size];
    let mut previous = vec![None; size];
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
