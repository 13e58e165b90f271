//! A seeded random walk. Each step picks an event, often a fault, and checks the safety properties. Then the faults
//! stop, and the ensemble must recover.
//!
//! A failure prints its seed. `CONCLAVE_RAFT_SEED=n` replays that seed, and `CONCLAVE_RAFT_SEEDS=n` runs `n` seeds.

use std::collections::{BTreeMap, BTreeSet};

use test_kit::Random;

use crate::interface::events::Role;
use crate::interface::input::Input;
use crate::raft::Raft;
use crate::testing::Cluster;
use crate::types::basic::{Config, Index, Tag};
use crate::types::membership::{Learner, Membership};
use crate::types::node_id::NodeId;

/// The kinds of events. Each walk draws their frequencies anew, and disables some kinds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Kind {
    Deliver,
    Reorder,
    Duplicate,
    Lose,
    Write,
    Heartbeat,
    ElectionTimeout,
    Silent,
    ConnectionLost,
    Connected,
    Propose,
    Read,
    Crash,
    Damage,
    Restart,
    Compact,
    Forget,
    Fetch,
    DeliverSnapshot,
    LoseSnapshot,
    Reconfigure,
    Transfer,
    Partition,
    Heal,
    OnlyStep,
}

/// Each kind of event with its relative frequency, and whether a walk may disable it.
const KINDS: [(Kind, usize, bool); 25] = [
    (Kind::Deliver, 400, false),
    (Kind::Reorder, 60, true),
    (Kind::Duplicate, 10, true),
    (Kind::Lose, 12, true),
    (Kind::Write, 250, false),
    (Kind::Heartbeat, 40, false),
    (Kind::ElectionTimeout, 14, false),
    (Kind::Silent, 14, false),
    (Kind::ConnectionLost, 5, true),
    (Kind::Connected, 5, true),
    (Kind::Propose, 60, false),
    (Kind::Read, 20, false),
    (Kind::Crash, 3, true),
    (Kind::Damage, 2, true),
    (Kind::Restart, 20, false),
    (Kind::Compact, 4, true),
    (Kind::Forget, 40, true),
    (Kind::Fetch, 80, false),
    (Kind::DeliverSnapshot, 20, false),
    (Kind::LoseSnapshot, 4, true),
    (Kind::Reconfigure, 5, true),
    (Kind::Transfer, 3, true),
    (Kind::Partition, 2, true),
    (Kind::Heal, 5, false),
    (Kind::OnlyStep, 40, true),
];

struct Walker {
    random: Random,
    cluster: Cluster<String>,
    weights: Vec<(Kind, usize)>,
    /// The links that drop all messages, as pairs of sender and receiver.
    broken: Vec<(NodeId, NodeId)>,
    tags: u64,
    /// The number of initial voters. Two more members start outside the membership.
    founders: u64,
    /// Counts of outcomes, which show that the walks reach interesting states.
    coverage: BTreeMap<&'static str, usize>,
}

impl Walker {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let founders = if random.one_in(3) { 5 } else { 3 };
        let weights = KINDS
            .iter()
            .map(|&(kind, weight, optional)| {
                let scaled = weight * (1 + random.index(3));
                (kind, if optional && random.one_in(3) { 0 } else { scaled })
            })
            .collect();
        let initial = Membership::of_voters((1..=founders).map(NodeId));
        let tight = random.one_in(2);
        let configs = (1..=founders + 2).map(|id| {
            let initial = if id <= founders { initial.clone() } else { Membership::default() };
            let mut config = Config::new(NodeId(id), initial);
            config.preference_rounds = 2;
            if tight {
                config.max_append_weight = 40;
                config.window_weight = 100;
                config.window_messages = 3;
            }
            config
        });
        let cluster = Cluster::new(configs);
        Self { random, cluster, weights, broken: Vec::new(), tags: 0, founders, coverage: BTreeMap::new() }
    }

    fn count(&mut self, outcome: &'static str) {
        *self.coverage.entry(outcome).or_default() += 1;
    }

    fn any_member(&mut self) -> NodeId {
        let position = self.random.index(self.cluster.members.len());
        *self.cluster.members.keys().nth(position).expect("within the members")
    }

    fn tag(&mut self) -> Tag {
        self.tags += 1;
        Tag(self.tags)
    }

    fn pick(&mut self) -> Kind {
        let total = self.weights.iter().map(|(_, weight)| weight).sum();
        let mut draw = self.random.index(total);
        for &(kind, weight) in &self.weights {
            if draw < weight {
                return kind;
            }
            draw -= weight;
        }
        Kind::Deliver
    }

    fn walk(&mut self, steps: usize) {
        for _ in 0..steps {
            let kind = self.pick();
            self.act(kind);
            self.cluster.check();
        }
    }

    fn act(&mut self, kind: Kind) {
        let id = self.any_member();
        match kind {
            Kind::Deliver => self.deliver(0),
            Kind::Reorder => {
                let position = self.random.index(self.cluster.wire.len());
                self.deliver(position);
            }
            Kind::Duplicate => {
                let position = self.random.index(self.cluster.wire.len());
                if let Some(envelope) = self.cluster.wire.get(position).cloned() {
                    self.cluster.wire.push_back(envelope);
                }
            }
            Kind::Lose => {
                let position = self.random.index(self.cluster.wire.len());
                self.cluster.wire.remove(position);
            }
            Kind::Write => drop(self.cluster.write(id)),
            Kind::Heartbeat => drop(self.cluster.input(id, Input::HeartbeatTimeout)),
            Kind::ElectionTimeout => drop(self.cluster.input(id, Input::ElectionTimeout)),
            Kind::Silent => drop(self.cluster.input(id, Input::LeaderSilent)),
            Kind::ConnectionLost | Kind::Connected => self.connection(id, kind == Kind::Connected),
            Kind::Propose | Kind::Read | Kind::Transfer | Kind::Reconfigure | Kind::OnlyStep => {
                self.request(kind);
            }
            Kind::Crash => self.crash(id),
            Kind::Damage => self.damage(id),
            Kind::Restart => drop(self.cluster.restart(id)),
            Kind::Compact => {
                let applied = self.cluster.members[&id].applied;
                let upto = Index(applied.0.saturating_sub(self.random.below(3)));
                self.cluster.compact(id, upto);
            }
            Kind::Forget => {
                let durable = self.cluster.members[&id].disk.durable().last().index;
                self.cluster.input(id, Input::Evict(Index((durable.0 + 2).saturating_sub(self.random.below(5)))));
                let ahead = |raft: &Raft<String>| raft.held_from() > raft.status().base.index;
                if self.cluster.is_running(id) && ahead(self.cluster.raft(id)) {
                    self.count("evicted");
                }
            }
            Kind::Fetch => self.fetch(id),
            Kind::DeliverSnapshot | Kind::LoseSnapshot => {
                self.snapshot(kind == Kind::DeliverSnapshot);
            }
            Kind::Partition => {
                let other = self.any_member();
                if self.broken.len() < 4 && other != id {
                    self.broken.push((id, other));
                    if self.random.one_in(2) {
                        self.broken.push((other, id));
                    }
                }
            }
            Kind::Heal => self.broken.clear(),
        }
    }

    fn fetch(&mut self, id: NodeId) {
        let position = self.random.index(self.cluster.members[&id].fetches.len());
        if let Some(fetch) = self.cluster.finish_fetch(id, position, !self.random.one_in(10)) {
            self.count(if self.cluster.raft(id).is_current(&fetch) { "fetched" } else { "fetched too late" });
        }
    }

    fn deliver(&mut self, position: usize) {
        let Some(envelope) = self.cluster.wire.get(position) else {
            return;
        };
        if self.broken.contains(&(envelope.from, envelope.to)) {
            self.cluster.wire.remove(position);
        } else {
            self.cluster.deliver(position);
        }
    }

    fn connection(&mut self, id: NodeId, connected: bool) {
        let other = self.any_member();
        let leader = self.cluster.is_running(id).then(|| self.cluster.raft(id).status().leader).flatten();
        let peer = if self.random.one_in(2) { leader.unwrap_or(other) } else { other };
        if peer != id {
            self.cluster.input(id, if connected { Input::Connected(peer) } else { Input::ConnectionLost(peer) });
        }
    }

    /// Requests mostly go to the leader, and sometimes to any member, to exercise refusals.
    fn request(&mut self, kind: Kind) {
        let leader = self.leaders().into_iter().next_back();
        let any_member = self.any_member();
        let id = if self.random.one_in(10) { any_member } else { leader.unwrap_or(any_member) };
        let tag = self.tag();
        match kind {
            Kind::Read => drop(self.cluster.input(id, Input::ReadIndex(tag))),
            Kind::Transfer => {
                let to = if self.random.one_in(2) { Some(self.any_member()) } else { None };
                self.cluster.input(id, Input::TransferLeader(tag, to));
            }
            Kind::Reconfigure => {
                if let Some(target) = self.other_membership(id) {
                    self.cluster.input(id, Input::Reconfigure(tag, target));
                }
            }
            Kind::OnlyStep => self.cluster.step(id, Input::Propose(tag, format!("c{}", tag.0))),
            _ => drop(self.cluster.input(id, Input::Propose(tag, format!("c{}", tag.0)))),
        }
    }

    fn leaders(&self) -> Vec<NodeId> {
        let mut leaders: Vec<_> = self.cluster.running().filter(|(_, raft)| raft.role() == Role::Leader).collect();
        leaders.sort_by_key(|(_, raft)| raft.storage().ballot().term);
        leaders.into_iter().map(|(id, _)| id).collect()
    }

    /// The current membership of `id`, with at most one random change.
    fn other_membership(&mut self, id: NodeId) -> Option<Membership> {
        if !self.cluster.is_running(id) {
            return None;
        }
        let mut target = self.cluster.raft(id).status().membership;
        target.outgoing.clear();
        let member = self.any_member();
        match self.random.index(5) {
            0 if !target.voters.contains(&member) => {
                target.learners.insert(member, Learner { promote: self.random.one_in(2) });
            }
            1 => {
                target.learners.remove(&member);
                target.voters.insert(member);
            }
            2 if target.voters.len() > 2 => {
                target.voters.remove(&member);
            }
            3 if target.voters.len() > 2 && target.voters.remove(&member) => {
                target.learners.insert(member, Learner { promote: true });
            }
            _ if target.contains(member) => {
                target.priorities = [(member, 5)].into();
            }
            _ => {}
        }
        let members = target.members();
        target.priorities.retain(|id, _| members.contains(id));
        Some(target)
    }

    fn crash(&mut self, id: NodeId) {
        let survive = self.random.index(self.cluster.members[&id].disk.pending() + 1);
        self.cluster.crash(id, survive);
        self.count("crash");
        for other in self.cluster.members.keys().copied().collect::<Vec<_>>() {
            if self.random.one_in(2) {
                self.cluster.input(other, Input::ConnectionLost(id));
            }
        }
    }

    /// Crashes a member, and removes acknowledged entries from its disk. Only one member is damaged at a time, and the
    /// others must be a majority, because the lost entries may have no other copy.
    fn damage(&mut self, id: NodeId) {
        let disks = self.cluster.members.values().map(|member| member.disk.durable());
        let on_disks = disks.clone().map(|disk| disk.membership().clone());
        let in_memory = self.cluster.running().map(|(_, raft)| raft.status().membership);
        let memberships: Vec<Membership> = on_disks.chain(in_memory).collect();
        let is_small = |voters: &BTreeSet<NodeId>| (1..3).contains(&voters.len());
        let small = memberships.iter().any(|membership| is_small(&membership.voters) || is_small(&membership.outgoing));
        if small || disks.into_iter().any(|disk| disk.missing.is_some()) {
            return;
        }
        self.crash(id);
        let disk = &mut self.cluster.members.get_mut(&id).expect("it was picked").disk;
        let base = disk.durable().base.last.index;
        let lost = disk.durable().entries.len();
        if lost > 0 {
            disk.damage(Index(base.0 + 1 + self.random.index(lost) as u64));
            self.count("damaged disk");
        }
    }

    fn snapshot(&mut self, arrives: bool) {
        let position = self.random.index(self.cluster.snapshots.len());
        if let Some((installed, _)) = self.cluster.deliver_snapshot(position, arrives)
            && installed.installed.is_some()
        {
            self.count("snapshot installed");
        }
    }

    /// Stops the faults. Within a bounded number of election timeouts, all members must follow one leader, commit a new
    /// write, and apply the same entries.
    fn converge(&mut self) {
        self.broken.clear();
        for id in self.cluster.members.keys().copied().collect::<Vec<_>>() {
            self.cluster.restart(id);
        }
        for round in 0..60 {
            self.settle();
            if let [leader] = self.leaders()[..]
                && self.serves(leader)
            {
                self.count("converged");
                return;
            }
            let members: Vec<NodeId> = self.cluster.members.keys().copied().collect();
            for &id in &members {
                self.cluster.input(id, Input::HeartbeatTimeout);
            }
            self.settle();
            // Members without a leader time out one after another, as with random timers.
            let followed = self.leaders();
            for &id in &members {
                let has_leader = self.cluster.raft(id).status().leader.is_some_and(|leader| followed.contains(&leader));
                if !has_leader {
                    self.cluster.input(id, Input::LeaderSilent);
                }
            }
            let next = members[round % members.len()];
            let has_leader = self.cluster.raft(next).status().leader.is_some_and(|leader| followed.contains(&leader));
            if !has_leader || self.cluster.raft(next).role() == Role::Leader {
                self.cluster.input(next, Input::ElectionTimeout);
            }
        }
        panic!(
            "the cluster does not converge: {:#?}",
            self.cluster.running().map(|(_, raft)| raft.status()).collect::<Vec<_>>()
        );
    }

    /// Delivers and writes until nothing is under way.
    fn settle(&mut self) {
        for _ in 0..200_000 {
            let busy: Vec<NodeId> =
                self.cluster.members.iter().filter(|(_, m)| m.disk.pending() > 0).map(|(&id, _)| id).collect();
            for &id in &busy {
                self.cluster.write(id);
            }
            while !self.cluster.snapshots.is_empty() {
                self.cluster.deliver_snapshot(0, true);
            }
            if self.cluster.deliver(0).is_none() && busy.is_empty() {
                for id in self.cluster.members.keys().copied().collect::<Vec<_>>() {
                    self.cluster.drain(id);
                    while self.cluster.finish_fetch(id, 0, true).is_some() {}
                }
                if self.cluster.wire.is_empty() && self.cluster.members.values().all(|m| m.disk.pending() == 0) {
                    return;
                }
            }
        }
        panic!("the cluster never becomes idle");
    }

    /// Whether the ensemble commits a write and serves a read, and all its members agree.
    fn serves(&mut self, leader: NodeId) -> bool {
        let write = self.tag();
        let read = self.tag();
        self.cluster.input(leader, Input::Propose(write, "last".into()));
        let mut answered = false;
        self.cluster.step(leader, Input::ReadIndex(read));
        answered |= self.cluster.drain(leader).reads.iter().any(|(tag, _)| *tag == read);
        self.settle();
        self.cluster.input(leader, Input::HeartbeatTimeout);
        self.settle();
        answered |= self.cluster.raft(leader).status().leading.is_some_and(|leading| leading.reads_waiting == 0);
        let committed = self.cluster.ledger.committed();
        let members = self.cluster.raft(leader).status().membership.members();
        let all_applied = members.iter().all(|id| self.cluster.members[id].applied == committed);
        self.cluster.is_acknowledged(write) && answered && all_applied
    }
}

fn walk(seed: u64, steps: usize) -> Walker {
    let mut walker = Walker::new(seed);
    walker.walk(steps);
    walker.converge();
    let ledger = &walker.cluster.ledger;
    let founders = walker.founders;
    let facts = [
        ("elections", ledger.elections()),
        ("acknowledged", ledger.acknowledged()),
        ("overwritten", ledger.overwritten()),
        ("reconfigurations", ledger.reconfigurations()),
        ("walks of five", usize::from(founders == 5)),
    ];
    for (outcome, count) in facts {
        *walker.coverage.entry(outcome).or_default() += count;
    }
    walker
}

fn number_from_environment(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|value| value.parse().ok())
}

#[test]
fn the_ensemble_is_safe_under_random_faults_and_recovers_afterwards() {
    let steps = 1500;
    if let Some(seed) = number_from_environment("CONCLAVE_RAFT_SEED") {
        walk(seed, steps);
        return;
    }
    let seeds = number_from_environment("CONCLAVE_RAFT_SEEDS").unwrap_or(300);
    let mut coverage: BTreeMap<&'static str, usize> = BTreeMap::new();
    for seed in 0..seeds {
        let walked = std::panic::catch_unwind(|| walk(seed, steps).coverage);
        let found = walked.unwrap_or_else(|panic| {
            let message = panic.downcast_ref::<String>().cloned().unwrap_or_default();
            panic!("seed {seed} (again with CONCLAVE_RAFT_SEED={seed}): {message}");
        });
        for (outcome, count) in found {
            *coverage.entry(outcome).or_default() += count;
        }
    }
    for outcome in [
        "elections",
        "acknowledged",
        "overwritten",
        "reconfigurations",
        "walks of five",
        "crash",
        "damaged disk",
        "snapshot installed",
        "evicted",
        "fetched",
        "fetched too late",
    ] {
        assert!(coverage.get(outcome).is_some_and(|&count| count > 0), "no walk ever saw: {outcome}; {coverage:?}");
    }
}

#[test]
fn the_same_seed_walks_the_same_way() {
    assert_eq!(walk(7, 800).cluster, walk(7, 800).cluster);
}
