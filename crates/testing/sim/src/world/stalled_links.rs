//! Links that carry heartbeats but no entries, and the liveness check while they do.
//!
//! This is TCP on a path that drops large packets. The bulk lane works until its first entry, and carries nothing behind that. The
//! receiver then gives the connection up, and the next one fares the same.

use std::collections::{BTreeMap, BTreeSet};

use member::release::NEWEST_VERSION;
use node::{NodeId, PeerMessage};
use raft::{Envelope, Lane, Message};

use super::faults::FaultUndo;
use super::host::SILENCE_MAX;
use super::{Action, World};
use crate::check::Outcome;
use crate::fault::Fault;
use crate::invariants::{Invariant, Verdict, ensure};
use crate::network::{Direction, pair};

/// The longest election timeouts within which members must act on a stall.
const TIMEOUTS_TO_ACT: u64 = 40;

/// The links with this fault.
#[derive(Default)]
pub(super) struct StalledLinks {
    ways: BTreeSet<Direction>,
    /// The connection of each way whose bulk lane has met an entry.
    stuck: BTreeMap<Direction, u64>,
}

impl World {
    pub(super) fn stall_links(&mut self) {
        let leader = self.leader_or_anybody();
        let ways = self.network.directions().into_iter();
        self.stalled_links.ways.extend(ways.filter(|way| way.0 == leader && self.chance.percent(75)));
        let span = self.span();
        self.until(span, FaultUndo::StalledLinks);
    }

    pub(super) fn heal_stalled_links(&mut self) {
        for (way, generation) in std::mem::take(&mut self.stalled_links).stuck {
            self.end_stalled_lane(way, generation);
        }
    }

    /// Whether this message never arrives.
    pub(super) fn is_stuck(&mut self, way: Direction, message: &PeerMessage) -> bool {
        if !self.stalled_links.ways.contains(&way) || message.lane() != Lane::Bulk {
            return false;
        }
        let Some(generation) = self.network.generation_of(pair(way.0, way.1)) else { return false };
        if let PeerMessage::Raft(Envelope { message: Message::AppendEntries { entries, .. }, .. }) = message
            && !entries.is_empty()
            && self.stalled_links.stuck.insert(way, generation) != Some(generation)
        {
            self.after(SILENCE_MAX, Action::LaneTimeout { way, generation });
        }
        self.stalled_links.stuck.get(&way) == Some(&generation)
    }

    pub(super) fn end_stalled_lane(&mut self, (from, to): Direction, generation: u64) {
        if self.network.generation_of(pair(from, to)) == Some(generation) {
            self.sever(pair(from, to), None);
        }
    }

    /// In a healthy ensemble, one link of the leader stalls, and later all do. So the connections do not time out together, which
    /// would look like a crash.
    pub(super) fn outlive_stalled_links(&mut self) -> Verdict {
        let mut others: Vec<NodeId> = self.observer.ledger().membership().all_voters().into_iter().collect();
        let is_upgraded = others.iter().all(|id| self.hosts[id].peer_version == NEWEST_VERSION);
        let is_wanted = is_upgraded && others.len() > 2 && self.plan.faults.contains(&Fault::NoEntries);
        let Some(leader) = self.leader().filter(|_| is_wanted) else { return Ok(()) };
        others.retain(|id| *id != leader);
        let first = others[0];
        self.stalled_links.ways.insert((leader, first));
        self.write_until(leader, "a follower without entries serves old data", |world, _| {
            let is_stale = |status: node::Status| status.leader == Some(leader);
            !world.hosts[&first].process.as_ref().is_some_and(|process| is_stale(process.member.status()))
        })?;
        self.stalled_links.ways.extend(others.iter().map(|id| (leader, *id)));
        self.write_until(others[1], "no write commits while the leader's links stall", |_, is_answered| is_answered)?;
        self.coverage.count("stalled leaders replaced");
        self.heal_stalled_links();
        self.converge()
    }

    /// Writes once in every election timeout until `is_done`, which learns whether the last write was answered.
    fn write_until(&mut self, through: NodeId, failure: &str, is_done: impl Fn(&World, bool) -> bool) -> Verdict {
        let end = self.now + TIMEOUTS_TO_ACT * self.election_timeout();
        loop {
            ensure(self.now < end, Invariant::StalledLeadersAreReplaced, || failure.to_owned())?;
            let write = self.ask_freshly(through, false)?;
            self.run_until(self.now + self.election_timeout())?;
            if is_done(self, matches!(self.history.operations[&write].outcome, Outcome::Replied { .. })) {
                return Ok(());
            }
        }
    }
}
