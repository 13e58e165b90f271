//! The balancer: computes the desired placement from the present one, without throttles.
//!
//! 1. `read` makes a draft from the replicas that stay.
//! 2. `repair` places missing replicas, pinned ones, and those that may not stay. `room` helps if nodes are full.
//! 3. `counts` evens out the replicas of each set and of each node. `movable` and `sources` choose them.
//! 4. `cycles` removes copies that the same counts do not need. `paths` finds the longer detours.
//! 5. `bytes` swaps large replicas for small ones.
//! 6. `primaries` evens out the primaries, which copies nothing.
//! 7. `write` compares the draft with the present placement.
//!
//! All numbers are integers, and all ties go by names. So equal input gives equal plans.

mod bytes;
mod counts;
mod cycles;
mod draft;
mod emptiest;
mod groups;
mod means;
mod movable;
mod paths;
mod primaries;
mod read;
mod repair;
mod room;
mod sources;
mod write;

use crate::deciders;
use crate::model::{NodeId, Shard};
use crate::output::Cause;
use crate::planner::{Freshness, NodeAtPlan, Planner};

/// The difference between a shard at the time of the plan and its desired state. Steps do not change it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShardPlan {
    /// New replicas, the most urgent first.
    pub(crate) moves: Vec<PlannedMove>,
    /// Replicas that go without a new one in their place.
    pub(crate) drops: Vec<(NodeId, Cause)>,
    /// The desired primary, if it is another one.
    pub(crate) primary: Option<NodeId>,
    /// The number of replicas without a node.
    pub(crate) unplaced: u8,
    pub(crate) was_frozen: bool,
    /// Whether the shard would have got a new replica if it had not been frozen.
    pub(crate) awaits_repair: bool,
    /// Whether the plan has looked for a new primary beside replicas that could be promoted.
    pub(crate) sought_fresh_start: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PlannedMove {
    pub(crate) from: Option<NodeId>,
    pub(crate) to: NodeId,
    pub(crate) cause: Cause,
}

impl ShardPlan {
    pub(crate) fn pending_moves(&self, shard: &Shard) -> impl Iterator<Item = &PlannedMove> {
        self.moves.iter().filter(|planned| !shard.has(planned.to))
    }

    pub(crate) fn adds(&self, node: NodeId) -> bool {
        self.moves.iter().any(|planned| planned.to == node)
    }

    pub(crate) fn moves_from(&self, node: NodeId) -> bool {
        self.moves.iter().any(|planned| planned.from == Some(node))
    }

    /// The reason for which the replica on that node goes.
    pub(crate) fn removal(&self, node: NodeId) -> Option<Cause> {
        let moved = self.moves.iter().find(|planned| planned.from == Some(node)).map(|planned| planned.cause);
        moved.or_else(|| self.drops.iter().find(|drop| drop.0 == node).map(|drop| drop.1))
    }
}

/// The most times that balance and repair take turns. Balance can open a node for a replica that had none.
const MOST_REPAIRS: usize = 4;

impl Planner {
    pub(crate) fn plan(&mut self, now_milliseconds: u64) {
        let mut draft = read::draft(self, now_milliseconds);
        repair::run(&mut draft);
        self.uneven_bytes = None;
        for _ in 0..MOST_REPAIRS {
            let moves = draft.moves_made;
            counts::run(&mut draft);
            cycles::run(&mut draft);
            if draft.balances_replicas && self.rules.balances_bytes() {
                self.uneven_bytes = bytes::run(&mut draft, self.rules.threshold_percent);
            }
            if draft.moves_made == moves || !draft.has_unplaced || !repair::run(&mut draft) {
                break;
            }
        }
        let primaries = primaries::run(&draft, self.rules.balances_primaries());

        for (index, shard) in draft.shards.iter().enumerate() {
            let plan = write::shard_plan(&draft, shard, primaries[index]);
            if plan.is_some() || shard.had_plan {
                self.withdraw(shard.position);
                self.shards[shard.position as usize].plan = plan;
                self.enter(shard.position);
            }
        }
        for node in &draft.nodes {
            let is_former = self.is_former(node.id);
            let entry = &mut self.nodes[node.id.0 as usize];
            entry.at_plan = NodeAtPlan {
                is_former,
                room: node.room,
                is_lost: node.is_lost,
                free_bytes: deciders::free_bytes(&entry.node),
                replica_bytes: entry.counts.bytes,
            };
        }
        self.lacked_room = draft.lacked_room.get();
        self.has_unplaced = draft.has_unplaced;
        self.freshness = Freshness::Current;
        self.plans_made += 1;
    }
}
