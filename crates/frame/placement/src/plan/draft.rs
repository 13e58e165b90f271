//! The draft of a plan: a compact placement that the phases of the balancer change.
//!
//! Nodes are numbered by zone and name, shards by set and number. A shard has one **slot** for each wanted replica.
//! A slot's **home** is the node that has its data today. A slot on another node costs a copy.

use std::cell::Cell;
use std::ops::Range;

use crate::deciders::Room;
use crate::model::NodeId;
use crate::output::Cause;

/// No node, or no slot.
pub(super) const NONE: u32 = u32::MAX;
/// The unit of the lightest node. The weights 1 to 16 and 100 divide it, so equal loads compare as equal.
pub(super) const LARGEST_UNIT: u64 = 720_720 * 25;

pub(super) struct DraftNode {
    pub(super) id: NodeId,
    pub(super) zone: u32,
    pub(super) hash: u64,
    pub(super) weight: u32,
    /// The load of one replica, in inverse proportion to the weight.
    pub(super) unit: u64,
    /// The number of slots here.
    pub(super) total: u32,
    /// The known sizes of these slots.
    pub(super) bytes: i128,
    pub(super) room: Room,
    /// The bytes above the high mark, less those that leave.
    pub(super) excess_bytes: i128,
    pub(super) eviction: Option<Cause>,
    pub(super) is_live: bool,
    pub(super) is_running: bool,
    pub(super) is_lost: bool,
    pub(super) has_refusal: bool,
    /// Whether the node takes replicas that fit into its room.
    pub(super) accepts: bool,
    /// Whether balance may take replicas and primaries away: the node is live and has no refusal.
    pub(super) gives: bool,
    /// Whether balance may bring replicas and primaries.
    pub(super) is_target: bool,
}

impl DraftNode {
    /// How much the sum of weighted squares falls if the node has one less than `count`.
    pub(super) fn relief(&self, count: u32) -> u64 {
        (2 * u64::from(count)).saturating_sub(1).saturating_mul(self.unit)
    }

    /// How much that sum rises if the node has one more than `count`. A move improves the balance if the relief of
    /// its source is above the burden of its target. With equal weights their counts then differ by 2 or more.
    pub(super) fn burden(&self, count: u32) -> u64 {
        (2 * u64::from(count) + 1).saturating_mul(self.unit)
    }

    /// The count that the node reaches if it takes each replica whose burden is at most `level`.
    pub(super) fn share(&self, level: u64) -> u64 {
        (level / self.unit).div_ceil(2)
    }
}

/// Which of a shard's slots the balancer may change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Freedom {
    /// None: the shard is frozen, has no source of data, or allocation is off.
    Fixed,
    /// Only the first primary may be placed.
    FirstPrimary,
    /// Only empty slots may be placed, one of them as the new primary. The next plan moves the other replicas.
    FreshStart,
    /// Repairs may be placed.
    Repair,
}

pub(super) struct DraftShard {
    /// The position in the planner.
    pub(super) position: u32,
    pub(super) set: u32,
    pub(super) slots: Range<u32>,
    pub(super) bytes: Option<u64>,
    /// The running primary.
    pub(super) primary: u32,
    pub(super) zone_limit: u8,
    pub(super) freedom: Freedom,
    pub(super) is_frozen: bool,
    pub(super) had_plan: bool,
    /// Whether a replica that keeps its slot does not run.
    pub(super) has_absent: bool,
    /// Whether a replica is not in sync, so that a move for balance would wait.
    pub(super) is_recovering: bool,
    pub(super) is_swapped_for_bytes: bool,
    pub(super) extra: Option<Box<Extra>>,
}

/// The parts of a shard that few shards have.
#[derive(Default)]
pub(super) struct Extra {
    pub(super) pin: Vec<u32>,
    pub(super) avoided: Vec<u32>,
    /// The zone of each lost or failed replica that has no successor yet.
    pub(super) vacated: Vec<u32>,
    /// Present replicas that are the home of no slot. Their nodes cannot take the shard again.
    pub(super) outgoing: Vec<(u32, Cause)>,
}

impl DraftShard {
    pub(super) fn slot_range(&self) -> Range<usize> {
        self.slots.start as usize..self.slots.end as usize
    }

    pub(super) fn pin(&self) -> &[u32] {
        self.extra.as_ref().map_or(&[], |extra| &extra.pin)
    }

    pub(super) fn avoids(&self, node: u32) -> bool {
        self.extra.as_ref().is_some_and(|extra| extra.avoided.contains(&node))
    }

    pub(super) fn outgoing(&self) -> &[(u32, Cause)] {
        self.extra.as_ref().map_or(&[], |extra| &extra.outgoing)
    }
}

pub(super) struct DraftSet {
    pub(super) slots: Range<u32>,
    /// The number of slots on each node. It is empty for a small set, whose slots are counted when needed.
    pub(super) counts: Vec<u32>,
    /// Whether a slot has moved since the set was last evened out.
    pub(super) is_changed: bool,
}

#[derive(Default)]
pub(super) struct Draft {
    pub(super) nodes: Vec<DraftNode>,
    pub(super) sets: Vec<DraftSet>,
    pub(super) shards: Vec<DraftShard>,
    /// For each slot: its node, its home and its shard. No slot is on the home of another slot of its shard.
    pub(super) node_of: Vec<u32>,
    pub(super) home_of: Vec<u32>,
    pub(super) shard_of: Vec<u32>,
    pub(super) replicas_per_node: Option<u32>,
    pub(super) corrects_violations: bool,
    /// Whether the present search wants a zone below its limit, even for a move within a zone.
    pub(super) is_strict: bool,
    pub(super) balances_replicas: bool,
    pub(super) has_targets: bool,
    /// Whether a limit or a known disk can leave too little room for all replicas.
    pub(super) is_room_limited: bool,
    pub(super) lacked_room: Cell<bool>,
    pub(super) has_unplaced: bool,
    pub(super) moves_made: u64,
}

impl Draft {
    pub(super) fn node(&self, node: u32) -> &DraftNode {
        &self.nodes[node as usize]
    }

    pub(super) fn shard(&self, slot: u32) -> &DraftShard {
        &self.shards[self.shard_of[slot as usize] as usize]
    }

    /// The nodes of a shard's slots, with `NONE` for an empty slot.
    pub(super) fn members(&self, shard: &DraftShard) -> &[u32] {
        &self.node_of[shard.slot_range()]
    }

    pub(super) fn homes(&self, shard: &DraftShard) -> &[u32] {
        &self.home_of[shard.slot_range()]
    }

    pub(super) fn is_copy(&self, slot: u32) -> bool {
        self.node_of[slot as usize] != self.home_of[slot as usize]
    }

    /// The number of a set's slots on a node.
    pub(super) fn count(&self, set: u32, node: u32) -> u32 {
        let set = &self.sets[set as usize];
        set.counts.get(node as usize).copied().unwrap_or_else(|| {
            let slots = &self.node_of[set.slots.start as usize..set.slots.end as usize];
            slots.iter().map(|&other| u32::from(other == node)).sum()
        })
    }

    /// Whether awareness lets the slot go to that zone. A move within a zone makes nothing worse.
    pub(super) fn fits_zone(&self, slot: u32, zone: u32) -> bool {
        !self.is_strict && self.stays_in_zone(slot, zone) || self.keeps_zone_limit(slot, zone)
    }

    /// Whether the slot is in that zone, or is empty and can replace a lost replica there.
    fn stays_in_zone(&self, slot: u32, zone: u32) -> bool {
        let shard = self.shard(slot);
        let own = self.node_of[slot as usize];
        if own != NONE {
            return self.node(own).zone == zone;
        }
        let Some(extra) = &shard.extra else { return false };
        let copies = shard.slots.clone().filter(|&other| self.is_copy(other));
        let arrived = copies.filter(|&other| self.node(self.node_of[other as usize]).zone == zone).count();
        arrived < extra.vacated.iter().filter(|&&vacated| vacated == zone).count()
    }

    /// Whether the slot's shard can have it in that zone, beside its other slots.
    pub(super) fn keeps_zone_limit(&self, slot: u32, zone: u32) -> bool {
        let shard = self.shard(slot);
        let own = self.node_of[slot as usize];
        let others = self.members(shard).iter().filter(|&&node| node != NONE && node != own);
        others.filter(|&&node| self.node(node).zone == zone).count() < usize::from(shard.zone_limit)
    }

    /// Whether the deciders let the slot go to that node.
    pub(super) fn is_legal(&self, slot: u32, to: u32) -> bool {
        let shard = self.shard(slot);
        let node = self.node(to);
        if self.members(shard).contains(&to) || !self.fits_zone(slot, node.zone) {
            return false;
        }
        if self.homes(shard).contains(&to) {
            return true;
        }
        if shard.avoids(to) {
            return false;
        }
        let has_room = node.room.fits(shard.bytes.unwrap_or(0)) && shard.outgoing().iter().all(|gone| gone.0 != to);
        if node.accepts && !has_room {
            self.lacked_room.set(true);
        }
        node.accepts && has_room
    }

    /// Whether balance may move the slot. A copy that a repair needs can go elsewhere at no cost, so that is
    /// allowed with balance off.
    pub(super) fn is_movable(&self, slot: u32) -> bool {
        let shard = self.shard(slot);
        let node = self.node_of[slot as usize];
        let home = self.home_of[slot as usize];
        if node == NONE || shard.pin().contains(&node) {
            return false;
        }
        home == NONE
            || self.balances_replicas
                && shard.freedom == Freedom::Repair
                && !shard.has_absent
                && (self.node(home).gives || node != home && self.node(home).is_live)
                && !(self.has_unplaced && self.members(shard).contains(&NONE))
    }

    /// Whether balance may move a movable slot to that node.
    pub(super) fn may_balance(&self, slot: u32, to: u32) -> bool {
        let is_wanted = self.node(to).is_target
            || self.home_of[slot as usize] == NONE
            || self.homes(self.shard(slot)).contains(&to);
        is_wanted && self.is_legal(slot, to)
    }

    /// The copies that the move adds to the plan: -1, 0 or 1.
    pub(super) fn cost(&self, slot: u32, to: u32) -> i8 {
        i8::from(!self.homes(self.shard(slot)).contains(&to)) - i8::from(self.is_copy(slot))
    }

    pub(super) fn move_slot(&mut self, slot: u32, to: u32) {
        let shard = &self.shards[self.shard_of[slot as usize] as usize];
        let set = &mut self.sets[shard.set as usize];
        let bytes = i128::from(shard.bytes.unwrap_or(0));
        let from = std::mem::replace(&mut self.node_of[slot as usize], to);

        if from != NONE {
            let node = &mut self.nodes[from as usize];
            node.total -= 1;
            node.bytes -= bytes;
            if !self.home_of[shard.slot_range()].contains(&from) && shard.outgoing().iter().all(|gone| gone.0 != from) {
                node.room = Room { replicas: node.room.replicas + 1, bytes: node.room.bytes + bytes };
            }
            if let Some(count) = set.counts.get_mut(from as usize) {
                *count -= 1;
            }
        }

        let node = &mut self.nodes[to as usize];
        node.total += 1;
        node.bytes += bytes;
        match shard.slot_range().find(|&other| self.home_of[other] == to) {
            Some(other) => self.home_of.swap(slot as usize, other),
            None => node.room = Room { replicas: node.room.replicas - 1, bytes: node.room.bytes - bytes },
        }
        if let Some(count) = set.counts.get_mut(to as usize) {
            *count += 1;
        }

        set.is_changed = true;
        self.moves_made += 1;
    }

    /// The lowest level at which the shares of these nodes add up to `total`. One below it, each share is rounded
    /// down.
    pub(super) fn level(&self, nodes: &[u32], total: u64) -> u64 {
        let mut low = 0;
        let mut high = u64::MAX >> 1;
        while low < high {
            let middle = low + (high - low) / 2;
            let shares = nodes.iter().map(|&node| self.node(node).share(middle));
            if shares.fold(0, u64::saturating_add) >= total {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        low
    }
}
