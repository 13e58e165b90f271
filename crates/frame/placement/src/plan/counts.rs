//! Evens out the numbers of replicas: first those of each set among like nodes, then the totals by weight.
//!
//! The moves for a set are needed in any even placement. After them, a fuller node has one more of some set than an
//! emptier like node, so the totals even out without harm to a set. Where unlike nodes or fixed replicas put the two
//! goals in conflict, the totals win: a round that does not lower the [`Score`] is undone. So planning ends.
//!
//! Between unlike zones, the totals come before the first round.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::draft::{Draft, NONE};
use super::groups::Groups;
use super::movable::{Choice, Movable};
use super::sources::Sources;
use crate::{hash, narrow};

const MOST_ROUNDS: usize = 16;
/// The targets in open zones that may refuse all slots of a source before the source is given up.
const MOST_REFUSALS: usize = 32;
/// The slots that the search for chains may look at, beyond 8 for each slot of the draft.
const CHAIN_WORK: usize = 1_000_000;

/// The sums of weighted squares of the totals and of the sets' counts. The second is relative to its start.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Score(u128, i128);

pub(super) fn run(draft: &mut Draft) {
    if !draft.balances_replicas && draft.moves_made == 0 {
        return;
    }

    let groups = Groups::new(draft);
    let by_zone = groups.by_zone(draft);
    let mut counts = Counts {
        movable: Movable::new(&groups),
        ceilings: ceilings(draft),
        in_set: vec![0; draft.nodes.len()],
        journal: Vec::new(),
        set_score: 0,
        groups: &groups,
        draft,
    };

    counts.even_unlike_zones();
    for _ in 0..MOST_ROUNDS {
        match counts.round(&groups, false) {
            Round::Improved => {}
            Round::Idle => break,
            // Moves between zones or classes can undo a set's gain. A round within each zone's classes cannot.
            Round::Undone if counts.round(&by_zone, true) == Round::Improved => {
                counts.draft.sets.iter_mut().for_each(|set| set.is_changed = true);
            }
            Round::Undone => {
                counts.even_totals();
                break;
            }
        }
    }
}

#[derive(PartialEq, Eq)]
enum Round {
    Idle,
    Improved,
    Undone,
}

/// The total up to which balance fills each node. Only the targets of `balance_targets` have one: their share of
/// all nodes, or of their zone if that is more.
fn ceilings(draft: &Draft) -> Vec<u64> {
    let mut ceilings = vec![u64::MAX; draft.nodes.len()];
    if draft.has_targets {
        let level =
            |nodes: &[u32]| draft.level(nodes, nodes.iter().map(|&node| u64::from(draft.node(node).total)).sum());
        let live: Vec<u32> = (0..narrow(draft.nodes.len())).filter(|&node| draft.node(node).is_live).collect();
        let overall = level(&live);
        for zone in live.chunk_by(|&first, &second| draft.node(first).zone == draft.node(second).zone) {
            let level = level(zone).max(overall);
            for &node in zone.iter().filter(|&&node| draft.node(node).is_target) {
                ceilings[node as usize] = draft.node(node).share(level);
            }
        }
    }
    ceilings
}

/// A node's load in the count that is evened out, its load in all, a hash, and the node.
type Key = (u64, u64, u64, u32);

struct Counts<'a> {
    draft: &'a mut Draft,
    groups: &'a Groups,
    movable: Movable<'a>,
    ceilings: Vec<u64>,
    /// The counts of the set that is being evened out. All are 0 otherwise.
    in_set: Vec<u32>,
    /// The moves of this round: the slot and its former node.
    journal: Vec<(u32, u32)>,
    set_score: i128,
}

impl<'a> Counts<'a> {
    /// Evens out the totals first where replicas can pass between unlike zones. Otherwise a new node takes its part
    /// of each set from its own zone, and the other zones must fill that zone up again.
    fn even_unlike_zones(&mut self) {
        let groups = self.groups;
        for nodes in &groups.regions {
            let zone = |node: Option<&u32>| node.map(|&node| self.draft.node(node).zone);
            let mut classes = nodes.iter().map(|&node| groups.class_of[node as usize]).filter(|&class| class != NONE);
            let has_classes = classes.next().is_some_and(|first| classes.any(|class| class != first));
            if has_classes && zone(nodes.first()) != zone(nodes.last()) && self.is_uneven(nodes) {
                self.fill_all();
                while self.level(nodes, false) {}
            }
        }
    }

    fn round(&mut self, groups: &'a Groups, is_local: bool) -> Round {
        let before = self.score();
        self.groups = groups;
        self.journal.clear();
        self.even_sets();
        self.exchange_sources();
        if is_local && !self.journal.is_empty() {
            self.fill_all();
            for nodes in &groups.classes {
                while self.level(nodes, false) {}
            }
        }
        self.even_totals();
        if self.journal.is_empty() {
            Round::Idle
        } else if self.score() < before {
            Round::Improved
        } else {
            self.undo_to(0);
            Round::Undone
        }
    }

    fn score(&self) -> Score {
        let squares = self.draft.nodes.iter().map(|node| u128::from(node.total).pow(2) * u128::from(node.unit));
        Score(squares.sum(), self.set_score)
    }

    fn apply(&mut self, choice: Choice, from: u32, to: u32) {
        let slot = self.movable.apply(self.draft, choice, from, to);
        self.journal.push((slot, from));
        self.score_move(slot, from, to);
    }

    fn score_move(&mut self, slot: u32, from: u32, to: u32) {
        let draft = &*self.draft;
        let set = self.draft.shard(slot).set;
        self.set_score += i128::from(draft.node(to).relief(draft.count(set, to)))
            - i128::from(draft.node(from).burden(draft.count(set, from)));
    }

    /// Takes moves back. The lists of movable slots must be filled again afterwards.
    fn undo_to(&mut self, length: usize) {
        for (slot, former) in self.journal.split_off(length).into_iter().rev() {
            let from = self.draft.node_of[slot as usize];
            self.draft.move_slot(slot, former);
            self.score_move(slot, from, former);
        }
    }

    fn even_sets(&mut self) {
        let groups = self.groups;
        let mut holders = Vec::new();
        for set in 0..self.draft.sets.len() {
            if !self.draft.sets[set].is_changed {
                continue;
            }

            let slots = self.draft.sets[set].slots.clone();
            for &node in
                self.draft.node_of[slots.start as usize..slots.end as usize].iter().filter(|&&node| node != NONE)
            {
                self.in_set[node as usize] += 1;
                if self.in_set[node as usize] == 1 {
                    holders.push(node);
                }
            }

            let uneven = self.uneven_classes(&holders);
            if !uneven.is_empty() {
                self.movable.fill(self.draft, slots);
            }
            for class in uneven {
                let nodes = &groups.classes[class as usize];
                while self.level(nodes, true) {}
                holders.extend(nodes);
            }

            holders.drain(..).for_each(|node| self.in_set[node as usize] = 0);
            self.draft.sets[set].is_changed = false;
        }
    }

    /// The classes in which the present set's counts differ by 2 or more.
    fn uneven_classes(&self, holders: &[u32]) -> Vec<u32> {
        let crowded = holders.iter().filter(|&&node| self.in_set[node as usize] > 1);
        let mut classes: Vec<u32> = crowded.map(|&node| self.groups.class_of[node as usize]).collect();
        classes.sort_unstable();
        classes.dedup();
        classes.retain(|&class| {
            let Some(nodes) = self.groups.classes.get(class as usize) else { return false };
            let counts = nodes.iter().map(|&node| self.in_set[node as usize]);
            counts.clone().max() > counts.min().map(|fewest| fewest + 1)
        });
        classes
    }

    /// Evens out totals at no cost, by taking planned copies from other nodes.
    fn exchange_sources(&mut self) {
        let groups = self.groups;
        if self.journal.is_empty() || !groups.classes.iter().any(|nodes| self.is_uneven(nodes)) {
            return;
        }
        let mut sources = Sources::new(self.draft);
        for nodes in &groups.classes {
            while let Some(moves) = sources.next_chain(self.draft, nodes, &groups.class_of) {
                for (slot, to) in moves {
                    let from = self.draft.node_of[slot as usize];
                    self.draft.move_slot(slot, to);
                    self.journal.push((slot, from));
                    self.score_move(slot, from, to);
                }
            }
        }
    }

    fn even_totals(&mut self) {
        let groups = self.groups;
        let mut is_filled = false;
        for nodes in &groups.regions {
            if !self.is_uneven(nodes) {
                continue;
            }
            if !is_filled {
                self.fill_all();
                is_filled = true;
            }
            while self.level(nodes, false) {}
            let budget = self.movable.work + CHAIN_WORK + 8 * self.draft.node_of.len();
            while !self.draft.has_targets && self.is_uneven(nodes) && self.follow_chain(nodes, budget) {}
        }
    }

    fn fill_all(&mut self) {
        self.movable.fill(self.draft, 0..narrow(self.draft.node_of.len()));
    }

    fn is_uneven(&self, nodes: &[u32]) -> bool {
        let relief = nodes.iter().map(|&node| self.source_key(node, false).0).max();
        let mut targets = nodes.iter().filter(|&&node| self.is_open(node));
        targets.any(|&node| Some(self.target_key(node, false).0) < relief)
    }

    /// A node that takes no new replica gets none back either: it was not the source of a move for a set.
    fn is_open(&self, node: u32) -> bool {
        self.draft.node(node).accepts && u64::from(self.draft.node(node).total) < self.ceilings[node as usize]
    }

    fn source_key(&self, index: u32, is_set: bool) -> Key {
        let node = self.draft.node(index);
        let count = if is_set { self.in_set[index as usize] } else { node.total };
        (node.relief(count), node.relief(node.total), hash::mix(node.hash, node.total.into()), index)
    }

    fn target_key(&self, index: u32, is_set: bool) -> Key {
        let node = self.draft.node(index);
        let count = if is_set { self.in_set[index as usize] } else { node.total };
        (node.burden(count), node.burden(node.total), hash::mix(node.hash, node.total.into()), index)
    }

    /// Moves slots from the fullest node to the emptiest that can take one. Returns whether another pass can help.
    fn level(&mut self, nodes: &[u32], is_set: bool) -> bool {
        let open = nodes.iter().filter(|&&node| self.is_open(node));
        let mut targets: BTreeSet<Key> = open.map(|&node| self.target_key(node, is_set)).collect();
        let lowest = targets.first().map_or(u64::MAX, |key| key.0);
        let keys = nodes.iter().map(|&node| self.source_key(node, is_set));
        let mut sources: BTreeSet<Key> = keys.filter(|key| key.0 > lowest).collect();

        let mut closed_zones = BTreeSet::new();
        let mut has_moved = false;
        let mut has_given_up = false;
        while let Some((relief, _, _, from)) = sources.pop_last() {
            if targets.first().is_none_or(|key| key.0 >= relief) {
                break;
            }

            let better = targets.iter().take_while(|key| key.0 < relief).map(|key| key.3);
            let Some((choice, to)) = self.first_move(from, better, &mut closed_zones) else {
                has_given_up = true;
                continue;
            };

            for node in [from, to] {
                sources.remove(&self.source_key(node, is_set));
                targets.remove(&self.target_key(node, is_set));
            }
            self.apply(choice, from, to);
            if is_set {
                self.in_set[from as usize] -= 1;
                self.in_set[to as usize] += 1;
            }
            for node in [from, to] {
                sources.insert(self.source_key(node, is_set));
                if self.is_open(node) {
                    targets.insert(self.target_key(node, is_set));
                }
            }
            has_moved = true;
        }
        has_moved && has_given_up
    }

    /// The first of the targets that can take a slot. `closed_zones` has the pairs of a source and a zone that
    /// awareness rules out.
    fn first_move(
        &mut self,
        from: u32,
        targets: impl Iterator<Item = u32>,
        closed_zones: &mut BTreeSet<(u32, u32)>,
    ) -> Option<(Choice, u32)> {
        if self.movable.is_empty(from) {
            return None;
        }
        let mut refusals = 0;
        for to in targets {
            let target = self.draft.node(to);
            if closed_zones.contains(&(from, target.zone)) || !target.is_target && !self.movable.has_copies(from) {
                continue;
            }

            if let Some(choice) = self.movable.choose(self.draft, from, to) {
                return Some((choice, to));
            }

            if self.movable.reaches_zone(self.draft, from, target.zone) {
                refusals += 1;
            } else {
                closed_zones.insert((from, target.zone));
            }
            if refusals == MOST_REFUSALS {
                break;
            }
        }
        None
    }

    /// Moves slots along a chain of nodes, from a full node to an empty one that it cannot reach directly.
    fn follow_chain(&mut self, nodes: &[u32], budget: usize) -> bool {
        let Some(chain) = self.find_chain(nodes, budget) else { return false };
        let start = self.journal.len();
        for pair in chain.windows(2) {
            let Some(choice) = self.movable.choose(self.draft, pair[0], pair[1]) else {
                // An earlier move of the chain has taken the only slot's place in a zone.
                self.undo_to(start);
                self.fill_all();
                return false;
            };
            self.apply(choice, pair[0], pair[1]);
        }
        true
    }

    /// A breadth-first search from each source, the fullest first. A node that a fuller source has reached in vain
    /// is of no use to the next one.
    fn find_chain(&mut self, nodes: &[u32], budget: usize) -> Option<Vec<u32>> {
        let mut sources = nodes.to_vec();
        sources.sort_by_key(|&node| Reverse(self.source_key(node, false)));
        let mut unreached: Vec<u32> = nodes.iter().copied().filter(|&node| self.is_open(node)).collect();
        unreached.sort_by_key(|&node| self.target_key(node, false));

        let mut previous = BTreeMap::new();
        for source in sources {
            if previous.contains_key(&source) {
                continue;
            }

            let relief = self.source_key(source, false).0;
            unreached.retain(|&node| node != source);
            let mut queue = VecDeque::from([source]);
            while let Some(from) = queue.pop_front() {
                if self.target_key(*unreached.first()?, false).0 >= relief || self.movable.work > budget {
                    return None;
                }

                let mut closed_zones = BTreeSet::new();
                let mut index = 0;
                self.movable.work += unreached.len();
                while let Some(&to) = unreached.get(index) {
                    if self.first_move(from, [to].into_iter(), &mut closed_zones).is_none() {
                        index += 1;
                        continue;
                    }

                    previous.insert(unreached.remove(index), from);
                    if self.target_key(to, false).0 < relief {
                        let mut chain: Vec<u32> =
                            std::iter::successors(Some(to), |node| previous.get(node).copied()).collect();
                        chain.reverse();
                        return Some(chain);
                    }
                    queue.push_back(to);
                }
            }
        }
        None
    }
}
