//! Repair: places pinned and missing replicas, and those that may not stay. A replica stays if no node is legal.

use std::cmp::Reverse;

use super::draft::{Draft, DraftShard, Freedom, NONE};
use super::emptiest::Emptiest;
use crate::output::{Cause, Decider};
use crate::{hash, narrow};

/// Returns whether a slot has got a node.
pub(super) fn run(draft: &mut Draft) -> bool {
    let moves = draft.moves_made;
    draft.has_unplaced = false;

    // A pin within a zone that has too many would cause a second move.
    draft.is_strict = draft.corrects_violations;
    for shard in 0..draft.shards.len() {
        follow_pin(draft, shard);
    }
    draft.is_strict = false;

    let mut repair = Repair { search: Emptiest::new(draft), draft, set: None };
    if repair.draft.is_room_limited {
        // Each shard gets its first replica, and then its missing ones, before another shard uses the room.
        repair.each_shard(|repair, shard| repair.fill(shard, 1));
        repair.each_shard(|repair, shard| repair.fill(shard, usize::MAX));
    }
    repair.each_shard(|repair, shard| {
        repair.fill(shard, usize::MAX);
        repair.evict(shard);
    });

    if repair.draft.corrects_violations && repair.draft.is_room_limited {
        repair.relieve_full_nodes();
    }
    if draft.has_unplaced && draft.lacked_room.get() {
        super::room::run(draft);
    }
    draft.moves_made > moves
}

/// The reason for which a slot may not stay on its home, apart from the room there.
pub(super) fn violation(draft: &Draft, slot: u32) -> Option<Cause> {
    let home = draft.home_of[slot as usize];
    if home == NONE || draft.is_copy(slot) {
        return None;
    }
    let node = draft.node(home);
    let is_crowded = || draft.corrects_violations && node.is_running && !draft.keeps_zone_limit(slot, node.zone);
    node.eviction.or_else(|| is_crowded().then_some(Cause::Violation(node.id, Decider::Awareness)))
}

/// Moves a slot, and bars its way back. Only awareness leaves that open, so that balance can choose which of a
/// zone's replicas leaves.
fn relocate(draft: &mut Draft, slot: u32, to: u32, cause: Cause) {
    let home = draft.home_of[slot as usize];
    if home != NONE && !matches!(cause, Cause::Violation(_, Decider::Awareness)) {
        draft.home_of[slot as usize] = NONE;
        let shard = &mut draft.shards[draft.shard_of[slot as usize] as usize];
        shard.extra.get_or_insert_default().outgoing.push((home, cause));
        draft.nodes[home as usize].excess_bytes -= shard.bytes.map_or(0, i128::from);
    }
    draft.move_slot(slot, to);
}

/// The slots that a repair may place.
pub(super) fn open_slots(shard: &DraftShard) -> impl Iterator<Item = u32> + use<> {
    shard.slots.clone().take(match shard.freedom {
        Freedom::Fixed => 0,
        Freedom::FirstPrimary => 1,
        Freedom::FreshStart | Freedom::Repair => usize::MAX,
    })
}

fn follow_pin(draft: &mut Draft, index: usize) {
    if draft.shards[index].freedom == Freedom::FreshStart {
        return;
    }
    for pinned in 0..draft.shards[index].pin().len() {
        let shard = &draft.shards[index];
        let to = shard.pin()[pinned];
        let node_of = |slot: u32| draft.node_of[slot as usize];
        let usable =
            open_slots(shard).filter(|&slot| !shard.pin().contains(&node_of(slot)) && draft.is_legal(slot, to));
        // An empty slot first, then a replica that must go anyway or does not run.
        let rank = |&slot: &u32| {
            let node = node_of(slot);
            (node != NONE, violation(draft, slot).is_none(), node != NONE && draft.node(node).is_running)
        };
        if let Some(slot) = usable.min_by_key(rank) {
            relocate(draft, slot, to, Cause::Pin);
        }
    }
}

struct Repair<'a> {
    draft: &'a mut Draft,
    search: Emptiest,
    /// The set that the search counts.
    set: Option<u32>,
}

impl Repair<'_> {
    fn each_shard(&mut self, action: impl Fn(&mut Self, usize)) {
        (0..self.draft.shards.len()).for_each(|shard| action(self, shard));
    }

    fn place(&mut self, slot: u32, set: Option<u32>, cause: Cause) -> bool {
        if self.set != set {
            self.search.turn_to(self.draft, set);
            self.set = set;
        }

        let from = self.draft.node_of[slot as usize];
        let mut find = |is_strict| {
            self.draft.is_strict = is_strict;
            let found = self.search.find(self.draft, slot);
            self.draft.is_strict = false;
            found
        };
        // A zone below its limit comes first. The replica's own zone is the last resort.
        let may_stay = !matches!(cause, Cause::Violation(_, Decider::Awareness));
        let Some(to) = find(true).or_else(|| if may_stay { find(false) } else { None }) else { return false };

        relocate(self.draft, slot, to, cause);
        if set.is_some() {
            self.search.note_arrival(self.draft, to);
        } else {
            self.search.update(self.draft, to);
        }
        if from != NONE {
            self.search.update(self.draft, from);
        }
        true
    }

    /// Places the empty ones among the first `most` slots of a shard.
    fn fill(&mut self, index: usize, most: usize) {
        let shard = &self.draft.shards[index];
        let set = Some(shard.set);
        if !self.draft.members(shard).contains(&NONE) {
            return;
        }
        self.draft.has_unplaced |= shard.freedom != Freedom::Repair;
        for slot in open_slots(shard).take(most) {
            if self.draft.node_of[slot as usize] == NONE && !self.place(slot, set, Cause::MissingReplica) {
                self.draft.has_unplaced = true;
                return;
            }
        }
    }

    fn evict(&mut self, index: usize) {
        let draft = &*self.draft;
        let shard = &draft.shards[index];
        if shard.freedom != Freedom::Repair || shard.slots.clone().all(|slot| violation(draft, slot).is_none()) {
            return;
        }
        // In a crowded zone, a replica that must go anyway is first. Then come unpinned ones on the fullest nodes.
        let mut slots: Vec<u32> = shard.slots.clone().filter(|&slot| violation(draft, slot).is_some()).collect();
        slots.sort_by_key(|&slot| {
            let home = draft.home_of[slot as usize];
            let node = draft.node(home);
            (node.eviction.is_none(), shard.pin().contains(&home), Reverse(node.relief(node.total)), Reverse(slot))
        });
        let set = Some(shard.set);
        for slot in slots {
            if let Some(cause) = violation(self.draft, slot) {
                self.draft.has_unplaced |= !self.place(slot, set, cause);
            }
        }
    }

    /// Moves replicas from nodes above the high mark or the limit, until these hold.
    fn relieve_full_nodes(&mut self) {
        let draft = &*self.draft;
        let is_full = |node: u32| node != NONE && overflow(draft, node).is_some();
        if !(0..narrow(draft.nodes.len())).any(is_full) {
            return;
        }

        let is_candidate = |&slot: &u32| {
            !draft.is_copy(slot)
                && is_full(draft.home_of[slot as usize])
                && draft.shard(slot).freedom == Freedom::Repair
        };
        let mut slots: Vec<u32> = (0..narrow(draft.node_of.len())).filter(is_candidate).collect();
        slots.sort_by_cached_key(|&slot| {
            let shard = draft.shard(slot);
            let home = draft.home_of[slot as usize];
            // The largest replicas free a disk with the fewest moves.
            let bytes = if draft.node(home).excess_bytes > 0 { shard.bytes } else { None };
            (shard.pin().contains(&home), Reverse(bytes), hash::mix(0, slot.into()))
        });

        for slot in slots {
            let home = self.draft.home_of[slot as usize];
            let Some(decider) = overflow(self.draft, home) else { continue };
            if decider == Decider::ShardsLimit || self.draft.shard(slot).bytes != Some(0) {
                let cause = Cause::Violation(self.draft.node(home).id, decider);
                self.draft.has_unplaced |= !self.place(slot, None, cause);
            }
        }
    }
}

/// The decider for which a running node holds too much.
pub(super) fn overflow(draft: &Draft, node: u32) -> Option<Decider> {
    let node = draft.node(node);
    if !node.is_running || !draft.corrects_violations {
        None
    } else if draft.replicas_per_node.is_some_and(|limit| node.total > limit) {
        Some(Decider::ShardsLimit)
    } else {
        (node.excess_bytes > 0).then_some(Decider::DiskThreshold)
    }
}
