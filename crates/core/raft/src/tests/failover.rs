//! Failover time: the shipped core and timers, over links and disks with latency. Time is simulated; the one thing drawn is what
//! the timers draw.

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

/// Something that will happen.
enum Coming {
    Arrives(Envelope<u8>),
    Written(NodeId),
    Notices { id: NodeId, lost: NodeId },
}

/// How long messages and writes take, in nanoseconds.
#[derive(Clone, Copy, Debug)]
struct Pace {
    round_trip: u64,
    sync: u64,
}

/// How the others differ when the leader dies.
#[derive(Clone, Copy, Default, Debug)]
struct Apart {
    /// The first of them notices so much later than the rest, in nanoseconds.
    first_notices_late: u64,
    /// The one whom the leader's last entry reached, by its place among them; if none, there was no such entry.
    has_the_last_entry: Option<usize>,
}

struct Race {
    now: u64,
    pace: Pace,
    cluster: Cluster<u8>,
    pacers: BTreeMap<NodeId, Timers>,
    /// By time, and then by when it was put there.
    coming: BTreeMap<(u64, u64), Coming>,
    put: u64,
}

impl Race {
    fn new(voters: u64, pace: Pace, seed: u64) -> Race {
        let cluster = Cluster::of_voters(voters);
        let timers = |id: u64| (NodeId(id), Timers::new(TimerSettings::default(), seed * voters + id, 0));
        let pacers = (1..=voters).map(timers).collect();
        Race { now: 0, pace, cluster, pacers, coming: BTreeMap::new(), put: 0 }
    }

    fn put(&mut self, after: u64, coming: Coming) {
        self.put += 1;
        self.coming.insert((self.now + after, self.put), coming);
    }

    fn input(&mut self, id: NodeId, input: Input<u8>) {
        let effects = self.cluster.input(id, input);
        self.carry_out(id, &effects);
    }

    fn carry_out(&mut self, id: NodeId, effects: &Effects<u8>) {
        self.pacers.get_mut(&id).expect("everybody has one").observe(effects, self.now);
        if effects.write.is_some() {
            self.put(self.pace.sync, Coming::Written(id));
        }
        for envelope in std::mem::take(&mut self.cluster.wire) {
            self.put(self.pace.round_trip / 2, Coming::Arrives(envelope));
        }
    }

    /// Lets time come to whatever happens next.
    fn go_on(&mut self) {
        let timer = |(&id, timers): (&NodeId, &Timers)| (timers.next(), id);
        let running = self.pacers.iter().filter(|(id, _)| self.cluster.is_running(**id));
        let (due, id) = running.map(timer).min().expect("somebody runs");
        if let Some(next) = self.coming.first_entry().filter(|next| next.key().0 <= due) {
            let ((at, _), coming) = next.remove_entry();
            self.now = at;
            match coming {
                Coming::Arrives(envelope) => self.input(envelope.to, Input::Received(envelope)),
                Coming::Notices { id, lost } => self.input(id, Input::ConnectionLost(lost)),
                Coming::Written(id) => {
                    let effects = self.cluster.write(id);
                    self.carry_out(id, &effects);
                }
            }
            return;
        }
        self.now = due;
        while let Some(edge) = self.pacers.get_mut(&id).and_then(|timers| timers.due(due)) {
            self.input(id, edge.into());
        }
    }

    fn leader(&self) -> Option<NodeId> {
        self.cluster.running().find(|(_, raft)| raft.role() == Role::Leader).map(|(id, _)| id)
    }

    /// For how long nobody leads after the process of the leader died, in nanoseconds.
    fn failover(&mut self, apart: Apart) -> u64 {
        while self.leader().is_none() || self.now < 2 * SECOND {
            self.go_on();
        }
        let dead = self.leader().expect("as asked for");
        let others: Vec<NodeId> = self.pacers.keys().copied().filter(|id| *id != dead).collect();
        if let Some(only) = apart.has_the_last_entry {
            self.input(dead, Input::Propose(Tag(1), 1));
            self.coming
                .retain(|_, coming| !matches!(coming, Coming::Arrives(e) if e.from == dead && e.to != others[only]));
        }
        self.cluster.crash(dead, 0);
        let died = self.now;
        for (place, &id) in others.iter().enumerate() {
            let late = if place == 0 { apart.first_notices_late } else { 0 };
            self.put(self.pace.round_trip / 2 + late, Coming::Notices { id, lost: dead });
        }
        while self.leader().is_none() {
            self.go_on();
            assert!(self.now < died + 600 * SECOND, "nobody is elected");
        }
        self.now - died
    }
}

/// The median and the longest time without a leader, in milliseconds.
fn failovers(voters: u64, pace: Pace, apart: Apart) -> (u64, u64) {
    let mut took: Vec<u64> = (0..SEEDS).map(|seed| Race::new(voters, pace, seed).failover(apart)).collect();
    took.sort_unstable();
    (took[took.len() / 2] / MILLISECOND, took[took.len() - 1] / MILLISECOND)
}

#[test]
fn however_far_apart_they_are_two_candidates_do_not_split_the_vote_for_long() {
    let near = (200 * MICROSECOND, 10, 50);
    let far = [(20 * MILLISECOND, 300, 1500), (50 * MILLISECOND, 1000, 3000), (80 * MILLISECOND, 1500, 4000)];
    for (round_trip, most_at_median, most) in far.into_iter().chain([near]) {
        for voters in [3, 5] {
            let pace = Pace { round_trip, sync: 500 * MICROSECOND };
            let (median, longest) = failovers(voters, pace, Apart::default());
            assert!(median <= most_at_median, "{voters} voters, {pace:?}: {median} ms without a leader at the median");
            assert!(longest <= most, "{voters} voters, {pace:?}: {longest} ms without a leader at the longest");
        }
    }
}

#[test]
fn neither_late_notice_nor_uneven_logs_nor_slow_disks_cost_an_election_timeout() {
    for first_notices_late in [0, 3 * MILLISECOND, 10 * MILLISECOND] {
        for has_the_last_entry in [None, Some(0), Some(1)] {
            let apart = Apart { first_notices_late, has_the_last_entry };
            for (voters, sync) in
                [(3, 500 * MICROSECOND), (5, 500 * MICROSECOND), (3, 5 * MILLISECOND), (5, 5 * MILLISECOND)]
            {
                let pace = Pace { round_trip: 200 * MICROSECOND, sync };
                let (_, longest) = failovers(voters, pace, apart);
                assert!(
                    longest <= 60,
                    "{voters} voters, {pace:?}, {apart:?}: {longest} ms without a leader at the longest"
                );
            }
        }
    }
}
