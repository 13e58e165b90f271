//! Stalled links, which carry heartbeats but no entries.
//!
//! This models TCP on a path that drops large packets. The bulk lane works until its first entry, and delivers nothing
//! after that. The receiver then closes the connection, and the next connection stalls too.

use std::collections::{BTreeMap, BTreeSet};

use node::{NodeId, PeerMessage};
use raft::{Envelope, Lane, Message};

use super::Links;
use crate::invariants::Observer;
use crate::network::{Direction, pair};
use crate::world::action::{Action, FaultUndo};
use crate::world::hosts::{Hosts, SILENCE_MAX};
use crate::world::recorder::Recorder;
use crate::world::scheduler::Scheduler;

/// The links with this fault.
#[derive(Default)]
pub(super) struct StalledLinks {
    directions: BTreeSet<Direction>,
    /// For each direction, the generation of the connection whose bulk lane is stuck at an entry.
    stuck: BTreeMap<Direction, u64>,
}

impl Links {
    /// Stalls the links from `leader` to `others`.
    pub(in crate::world) fn stall(&mut self, leader: NodeId, others: &[NodeId]) {
        self.stalled_links.directions.extend(others.iter().map(|id| (leader, *id)));
    }

    pub(in crate::world) fn stall_links(&mut self, scheduler: &mut Scheduler, hosts: &Hosts, observer: &Observer) {
        let leader = hosts.leader_or_random_host(scheduler, observer);
        let directions = self.network.directions().into_iter();
        self.stalled_links
            .directions
            .extend(directions.filter(|direction| direction.0 == leader && scheduler.rng().percent(75)));
        let span = scheduler.fault_duration();
        scheduler.end_fault_after(span, FaultUndo::StalledLinks);
    }

    pub(in crate::world) fn repair_stalled_links(
        &mut self,
        scheduler: &mut Scheduler,
        hosts: &Hosts,
        recorder: &mut Recorder,
    ) {
        for (direction, generation) in std::mem::take(&mut self.stalled_links).stuck {
            self.end_stalled_lane(direction, generation, scheduler, hosts, recorder);
        }
    }

    /// Whether this message never arrives.
    pub(super) fn is_stuck(&mut self, direction: Direction, message: &PeerMessage, scheduler: &mut Scheduler) -> bool {
        if !self.stalled_links.directions.contains(&direction) || message.lane() != Lane::Bulk {
            return false;
        }
        let Some(generation) = self.network.generation_of(pair(direction.0, direction.1)) else { return false };
        if let PeerMessage::Raft(Envelope { message: Message::AppendEntries { entries, .. }, .. }) = message
            && !entries.is_empty()
            && self.stalled_links.stuck.insert(direction, generation) != Some(generation)
        {
            scheduler.after(SILENCE_MAX, Action::LaneTimeout { direction, generation });
        }
        self.stalled_links.stuck.get(&direction) == Some(&generation)
    }

    pub(in crate::world) fn end_stalled_lane(
        &mut self,
        (from, to): Direction,
        generation: u64,
        scheduler: &mut Scheduler,
        hosts: &Hosts,
        recorder: &mut Recorder,
    ) {
        if self.network.generation_of(pair(from, to)) == Some(generation) {
            self.sever(pair(from, to), None, scheduler, hosts, recorder);
        }
    }
}
