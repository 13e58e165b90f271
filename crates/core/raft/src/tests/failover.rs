//! Tests of the failover time, with the real core and timers, and simulated latencies of links and disks. Only the
//! timers are random.

use std::collections::BTreeMap;

use crate::interface::effects::Effects;
use crate::interface::events::Role;
use crate::interface::input::Input;
use crate::interface::timers::{TimerSettings, Timers};
use crate::testing::Cluster;
use crate::types::basic::Tag;
use crate::types::message::Envelope;
use crate::types::node_id::NodeId;

const MICROSECOND: u64 = 1_000;
const MILLISECOND: u64 = 1_000 * MICROSECOND;
const SECOND: u64 = 1_000 * MILLISECOND;
const SEEDS: u64 = 100;

/// A scheduled event.
enum Scheduled {
    Arrives(Envelope<u8>),
    Written(NodeId),
    ConnectionLost { id: NodeId, lost: NodeId },
}

/// How long messages and writes take, in nanoseconds.
#[derive(Clone, Copy, Debug)]
struct Latency {
    round_trip: u64,
    sync: u64,
}

/// The differences between the followers when the leader crashes.
#[derive(Clone, Copy, Default, Debug)]
struct Skew {
    /// Nanoseconds by which the first follower notices the crash later than the others.
    first_notices_late: u64,
    /// The only follower that received the leader's last entry, counted from 0 in the order of IDs. `None` if the logs
    /// are equal.
    has_the_last_entry: Option<usize>,
}

struct Simulation {
    now: u64,
    latency: Latency,
    cluster: Cluster<u8>,
    timers: BTreeMap<NodeId, Timers>,
    /// Ordered by time, and then by insertion.
    scheduled: BTreeMap<(u64, u64), Scheduled>,
    sequence: u64,
}

impl Simulation {
    fn new(voters: u64, latency: Latency, seed: u64) -> Simulation {
        let cluster = Cluster::of_voters(voters);
        let new_timers = |id: u64| (NodeId(id), Timers::new(TimerSettings::default(), seed * voters + id, 0));
        let timers = (1..=voters).map(new_timers).collect();
        Simulation { now: 0, latency, cluster, timers, scheduled: BTreeMap::new(), sequence: 0 }
    }

    fn schedule(&mut self, after: u64, scheduled: Scheduled) {
        self.sequence += 1;
        self.scheduled.insert((self.now + after, self.sequence), scheduled);
    }

    fn input(&mut self, id: NodeId, input: Input<u8>) {
        let effects = self.cluster.input(id, input);
        self.handle_effects(id, &effects);
    }

    fn handle_effects(&mut self, id: NodeId, effects: &Effects<u8>) {
        self.timers.get_mut(&id).expect("each member has timers").observe(effects, self.now);
        if effects.write.is_some() {
            self.schedule(self.latency.sync, Scheduled::Written(id));
        }
        for envelope in std::mem::take(&mut self.cluster.wire) {
            self.schedule(self.latency.round_trip / 2, Scheduled::Arrives(envelope));
        }
    }

    /// Advances the time to the next event, and handles that event.
    fn advance(&mut self) {
        let timer = |(&id, timers): (&NodeId, &Timers)| (timers.next(), id);
        let running = self.timers.iter().filter(|(id, _)| self.cluster.is_running(**id));
        let (due, id) = running.map(timer).min().expect("a member is running");
        if let Some(next) = self.scheduled.first_entry().filter(|next| next.key().0 <= due) {
            let ((at, _), scheduled) = next.remove_entry();
            self.now = at;
            match scheduled {
                Scheduled::Arrives(envelope) => self.input(envelope.to, Input::Received(envelope)),
                Scheduled::ConnectionLost { id, lost } => self.input(id, Input::ConnectionLost(lost)),
                Scheduled::Written(id) => {
                    let effects = self.cluster.write(id);
                    self.handle_effects(id, &effects);
                }
            }
            return;
        }
        self.now = due;
        while let Some(event) = self.timers.get_mut(&id).and_then(|timers| timers.due(due)) {
            self.input(id, event.into());
        }
    }

    fn leader(&self) -> Option<NodeId> {
        self.cluster.running().find(|(_, raft)| raft.role() == Role::Leader).map(|(id, _)| id)
    }

    /// Waits for a leader and crashes it. Returns the nanoseconds until the next leader is elected.
    fn failover(&mut self, skew: Skew) -> u64 {
        while self.leader().is_none() || self.now < 2 * SECOND {
            self.advance();
        }
        let dead = self.leader().expect("the loop waited for a leader");
        let others: Vec<NodeId> = self.timers.keys().copied().filter(|id| *id != dead).collect();
        if let Some(only) = skew.has_the_last_entry {
            self.input(dead, Input::Propose(Tag(1), 1));
            self.scheduled.retain(
                |_, scheduled| !matches!(scheduled, Scheduled::Arrives(e) if e.from == dead && e.to != others[only]),
            );
        }
        self.cluster.crash(dead, 0);
        let died = self.now;
        for (position, &id) in others.iter().enumerate() {
            let late = if position == 0 { skew.first_notices_late } else { 0 };
            self.schedule(self.latency.round_trip / 2 + late, Scheduled::ConnectionLost { id, lost: dead });
        }
        while self.leader().is_none() {
            self.advance();
            assert!(self.now < died + 600 * SECOND, "no leader is elected");
        }
        self.now - died
    }
}

/// The median and the longest time without a leader, in milliseconds, over all seeds.
fn failovers(voters: u64, latency: Latency, skew: Skew) -> (u64, u64) {
    let mut took: Vec<u64> = (0..SEEDS).map(|seed| Simulation::new(voters, latency, seed).failover(skew)).collect();
    took.sort_unstable();
    (took[took.len() / 2] / MILLISECOND, took[took.len() - 1] / MILLISECOND)
}

#[test]
fn split_votes_end_soon_at_any_network_latency() {
    let near = (200 * MICROSECOND, 10, 50);
    let far = [(20 * MILLISECOND, 300, 1500), (50 * MILLISECOND, 1000, 3000), (80 * MILLISECOND, 1500, 4000)];
    for (round_trip, most_at_median, most) in far.into_iter().chain([near]) {
        for voters in [3, 5] {
            let latency = Latency { round_trip, sync: 500 * MICROSECOND };
            let (median, longest) = failovers(voters, latency, Skew::default());
            assert!(
                median <= most_at_median,
                "{voters} voters, {latency:?}: {median} ms without a leader at the median"
            );
            assert!(longest <= most, "{voters} voters, {latency:?}: {longest} ms without a leader at the longest");
        }
    }
}

#[test]
fn neither_late_notice_nor_uneven_logs_nor_slow_disks_cost_an_election_timeout() {
    for first_notices_late in [0, 3 * MILLISECOND, 10 * MILLISECOND] {
        for has_the_last_entry in [None, Some(0), Some(1)] {
            let skew = Skew { first_notices_late, has_the_last_entry };
            for (voters, sync) in
                [(3, 500 * MICROSECOND), (5, 500 * MICROSECOND), (3, 5 * MILLISECOND), (5, 5 * MILLISECOND)]
            {
                let latency = Latency { round_trip: 200 * MICROSECOND, sync };
                let (_, longest) = failovers(voters, latency, skew);
                assert!(
                    longest <= 60,
                    "{voters} voters, {latency:?}, {skew:?}: {longest} ms without a leader at the longest"
                );
            }
        }
    }
}
