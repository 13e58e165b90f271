//! Links that carry heartbeats but no entries, and the liveness check while they do.
//!
//! This is TCP on a path that drops large packets. The bulk lane works until its first entry, and carries nothing behind that. The
//! receiver then gives the connection up, and the next one fares the same.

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
    ways: BTreeSet<Direction>,
    /// The connection of each way whose bulk lane has met an entry.
    stuck: BTreeMap<Direction, u64>,
}

impl Links {
    /// Stalls the links from `leader` to `others`.
    pub(in crate::world) fn stall(&mut self, leader: NodeId, others: &[NodeId]) {
        self.stalled_links.ways.extend(others.iter().map(|id| (leader, *id)));
    }

    pub(in crate::world) fn stall_links(&mut self, scheduler: &mut Scheduler, hosts: &Hosts, observer: &Observer) {
        let leader = hosts.leader_or_anybody(scheduler, observer);
        let ways = self.network.directions().into_iter();
        self.stalled_links.ways.extend(ways.filter(|way| way.0 == leader && scheduler.rng().percent(75)));
        let span = scheduler.fault_duration();
        scheduler.until(span, FaultUndo::StalledLinks);
    }

    pub(in crate::world) fn heal_stalled_links(
        &mut self,
        scheduler: &mut Scheduler,
        hosts: &Hosts,
        recorder: &mut Recorder,
    ) {
        for (way, generation) in std::mem::take(&mut self.stalled_links).stuck {
            self.end_stalled_lane(way, generation, scheduler, hosts, recorder);
        }
    }

    /// Whether this message never arrives.
    pub(super) fn is_stuck(&mut self, way: Direction, message: &PeerMessage, scheduler: &mut Scheduler) -> bool {
        if !self.stalled_links.ways.contains(&way) || message.lane() != Lane::Bulk {
            return false;
        }
        let Some(generation) = self.network.generation_of(pair(way.0, way.1)) else { return false };
        if let PeerMessage::Raft(Envelope { message: Message::AppendEntries { entries, .. }, .. }) = message
            && !entries.is_empty()
            && self.stalled_links.stuck.insert(way, generation) != Some(generation)
        {
            scheduler.after(SILENCE_MAX, Action::LaneTimeout { way, generation });
        }
        self.stalled_links.stuck.get(&way) == Some(&generation)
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
