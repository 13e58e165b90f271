//! The movable slots of each node, and the choice of the best one for a move between two nodes.
//!
//! A search starts where the last one ended, and stops soon after a good slot. So the time of a move does not grow
//! with the number of replicas on a node.

use std::cmp::Reverse;

use super::draft::{Draft, DraftNode};
use super::groups::Groups;
use super::means::Means;
use crate::hash;

/// The slots that a search looks at after the first good one.
const AFTER_GOOD: usize = 24;
/// The slots that a search looks at after the first legal one, if a good one need not exist.
const AFTER_LEGAL: usize = 256;

#[derive(Clone, Default)]
struct Ring {
    slots: Vec<u32>,
    cursor: Option<usize>,
}

/// The lowest rank is the best slot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// The classes, of the source and of the target, in which the move leaves the slot's set uneven. Each costs
    /// another copy. A move within a class has 0.
    upset_classes: u8,
    /// Whether the source has no more of the slot's set than the target.
    unbalances_set: bool,
    cost: i8,
    is_recovering: bool,
    difference: Reverse<i64>,
    /// The difference between the two nodes' bytes after the move, by their weights.
    byte_gap: u128,
    is_primary: bool,
}

impl Rank {
    fn is_good(self) -> bool {
        self.upset_classes == 0 && !self.unbalances_set
    }
}

fn byte_gap(source: &DraftNode, target: &DraftNode, bytes: i128) -> u128 {
    let left = source.bytes - bytes;
    let reached = target.bytes + bytes;
    if source.unit == target.unit {
        return left.abs_diff(reached);
    }
    left.saturating_mul(source.unit.into()).abs_diff(reached.saturating_mul(target.unit.into()))
}

/// A slot that [`Movable::choose`] has found. It is valid until the next move.
#[derive(Clone, Copy)]
pub(super) struct Choice {
    rank: Rank,
    is_copy: bool,
    index: usize,
}

pub(super) struct Movable<'a> {
    groups: &'a Groups,
    means: Means,
    /// For each node, the slots on their home and the planned copies.
    rings: Vec<[Ring; 2]>,
    /// For each node, whether a full search has found no good slot.
    lacks_good: Vec<bool>,
    filled: Vec<u32>,
    /// The slots that all searches have looked at.
    pub(super) work: usize,
}

impl<'a> Movable<'a> {
    pub(super) fn new(groups: &'a Groups) -> Movable<'a> {
        let nodes = groups.class_of.len();
        let rings = vec![Default::default(); nodes];
        let lacks_good = vec![false; nodes];
        Movable { groups, means: Means::default(), rings, lacks_good, filled: Vec::new(), work: 0 }
    }

    /// Replaces the content with the movable ones among these slots.
    pub(super) fn fill(&mut self, draft: &Draft, slots: impl Iterator<Item = u32>) {
        self.means = Means::default();
        for node in self.filled.drain(..) {
            self.lacks_good[node as usize] = false;
            for ring in &mut self.rings[node as usize] {
                ring.slots.clear();
                ring.cursor = None;
            }
        }
        slots.filter(|&slot| draft.is_movable(slot)).for_each(|slot| self.insert(draft, slot));
    }

    fn insert(&mut self, draft: &Draft, slot: u32) {
        let node = draft.node_of[slot as usize];
        if self.is_empty(node) {
            self.filled.push(node);
        }
        self.rings[node as usize][usize::from(draft.is_copy(slot))].slots.push(slot);
    }

    pub(super) fn is_empty(&self, node: u32) -> bool {
        self.rings[node as usize].iter().all(|ring| ring.slots.is_empty())
    }

    pub(super) fn has_copies(&self, node: u32) -> bool {
        !self.rings[node as usize][1].slots.is_empty()
    }

    /// Whether awareness lets any slot of the node go to that zone.
    pub(super) fn reaches_zone(&mut self, draft: &Draft, node: u32, zone: u32) -> bool {
        let mut slots = self.rings[node as usize].iter().flat_map(|ring| &ring.slots);
        slots.any(|&slot| {
            self.work += 1;
            draft.fits_zone(slot, zone)
        })
    }

    /// The best slot of `from` that may go to `to`.
    pub(super) fn choose(&mut self, draft: &Draft, from: u32, to: u32) -> Option<Choice> {
        let source = draft.node(from);
        let target = draft.node(to);
        // Between like nodes, the fuller one has more of some set, and only fixed slots can hide that.
        let is_thorough = source.unit == target.unit && !self.lacks_good[from as usize];
        let is_good = |choice: Option<Choice>| choice.is_some_and(|choice| choice.rank.is_good());
        let mut best = self.search(draft, (from, to), true, AFTER_LEGAL);
        if !is_good(best) {
            let at_home = self.search(draft, (from, to), false, if is_thorough { usize::MAX } else { AFTER_LEGAL });
            best = best.into_iter().chain(at_home).min_by_key(|choice| choice.rank);
        }
        if is_thorough && !is_good(best) {
            let copy = self.search(draft, (from, to), true, usize::MAX);
            best = best.into_iter().chain(copy).min_by_key(|choice| choice.rank);
            self.lacks_good[from as usize] = !is_good(best) && source.total > target.total;
        }
        best
    }

    fn search(&mut self, draft: &Draft, (from, to): (u32, u32), is_copy: bool, after_legal: usize) -> Option<Choice> {
        let ring = &mut self.rings[from as usize][usize::from(is_copy)];
        let source = draft.node(from);
        let target = draft.node(to);
        let length = ring.slots.len();
        let start = ring.cursor.unwrap_or_else(|| (hash::mix(source.hash, target.hash) >> 40) as usize);

        let mut best = None::<Choice>;
        let mut end = length;
        let mut seen = 0;
        let mut last_set = None;
        while seen < end {
            let index = (start + seen) % length;
            seen += 1;
            let slot = ring.slots[index];
            let shard = draft.shard(ring.slots[index]);
            if !draft.may_balance(slot, to) {
                continue;
            }

            let load = |node: u32, unit: u64| u64::from(draft.count(shard.set, node)).saturating_mul(unit) >> 1;
            let (difference, upset_classes) = match last_set {
                Some((set, known)) if set == shard.set => known,
                _ => (
                    load(from, source.unit).cast_signed() - load(to, target.unit).cast_signed(),
                    self.means.upset_classes(draft, self.groups, shard.set, (from, to)),
                ),
            };
            last_set = Some((shard.set, (difference, upset_classes)));
            let rank = Rank {
                upset_classes,
                unbalances_set: difference <= 0,
                cost: draft.cost(slot, to),
                is_recovering: shard.is_recovering,
                difference: Reverse(difference),
                byte_gap: byte_gap(source, target, shard.bytes.map_or(0, i128::from)),
                is_primary: shard.primary == from,
            };

            end = end.min(seen.saturating_add(if rank.is_good() { AFTER_GOOD } else { after_legal }));
            if best.is_none_or(|best| rank < best.rank) {
                best = Some(Choice { rank, is_copy, index });
            }
        }

        ring.cursor = Some((start + seen) % length.max(1));
        self.work += seen;
        best
    }

    /// Makes the move, and returns the slot.
    pub(super) fn apply(&mut self, draft: &mut Draft, choice: Choice, from: u32, to: u32) -> u32 {
        let slot = self.rings[from as usize][usize::from(choice.is_copy)].slots.swap_remove(choice.index);
        draft.move_slot(slot, to);
        self.means.note_move(self.groups, draft.shard(slot).set, (from, to));
        self.insert(draft, slot);
        slot
    }
}
