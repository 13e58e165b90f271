//! The queue of shards whose next step waits only for a throttle.
//!
//! Steps that wait for the same throttles share a lane. A search for the next step skips a full lane as a whole, so
//! its time does not depend on the number of waiting shards.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::model::NodeId;

/// The order in which steps start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    Promotion,
    FirstPrimary,
    Repair {
        in_sync: u8,
    },
    Rule,
    Balance,
    /// The large replica of a swap goes first. If a new plan comes in between, its counts complete the swap.
    Bytes(Reverse<u64>),
}

/// The limit of the whole cluster that a step needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Limit {
    #[default]
    None,
    Moves,
    Repairs,
    HandOvers,
}

/// The throttles that a step needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Lane {
    pub(crate) limit: Limit,
    pub(crate) target: Option<NodeId>,
    pub(crate) source: Option<NodeId>,
}

/// A waiting shard. The order does not depend on IDs, unless the hashes of two sets collide.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ticket {
    pub(crate) priority: Priority,
    pub(crate) set_hash: u64,
    pub(crate) number: u32,
    pub(crate) position: u32,
}

/// Where a shard stands in the queue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Place {
    pub(crate) lane: Lane,
    pub(crate) priority: Priority,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    /// No lane is empty.
    lanes: BTreeMap<Lane, BTreeSet<Ticket>>,
}

impl Queue {
    pub(crate) fn insert(&mut self, lane: Lane, ticket: Ticket) {
        self.lanes.entry(lane).or_default().insert(ticket);
    }

    pub(crate) fn remove(&mut self, lane: Lane, ticket: Ticket) {
        let tickets = self.lanes.get_mut(&lane).expect("a shard's place names its lane");
        tickets.remove(&ticket);
        if tickets.is_empty() {
            self.lanes.remove(&lane);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lanes.is_empty()
    }

    /// The lanes of hand-overs sort last.
    pub(crate) fn has_hand_overs(&self) -> bool {
        self.lanes.last_key_value().is_some_and(|(lane, _)| lane.limit == Limit::HandOvers)
    }

    pub(crate) fn head(&self, lane: Lane) -> Option<Ticket> {
        self.lanes.get(&lane)?.first().copied()
    }

    pub(crate) fn heads(&self) -> impl Iterator<Item = (Ticket, Lane)> {
        self.lanes.iter().filter_map(|(&lane, tickets)| Some((*tickets.first()?, lane)))
    }
}
