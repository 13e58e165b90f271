//! [`Member`], which owns the other modules and passes events and effects between them.
//!
//! A *turn* is one iteration of the event loop.
//!
//! - [`events`] passes each event to the modules that it concerns.
//! - [`turn`] runs the modules in order at the end of a turn, and collects their effects.
//! - [`raft_effects`] handles Raft's output, such as role changes and committed entries.
//! - [`recovery`] replaces the state after a snapshot has arrived or the hash check has failed.
//!
//! This module may import every other module. No other module may import it.

mod events;
mod raft_effects;
mod recovery;
#[cfg(test)]
mod tests;
mod turn;

use std::sync::Arc;

use raft::{Raft, Recovered};
use state::State;

use crate::clock::Monotonic;
use crate::join::JoinRequest;
use crate::member::apply::StateMachine;
use crate::member::common::diary::writer::role_of;
use crate::member::common::environment::Environment;
use crate::member::common::event::{Peers, Published};
use crate::member::common::random::Random;
use crate::member::common::request::Response;
use crate::member::consensus::Consensus;
use crate::member::health::hearing::Hearing;
use crate::member::health::progress::Progress;
use crate::member::leader::Leader;
use crate::member::leader::active::LeaderState;
use crate::member::leases::ages::LeaseAges;
use crate::member::membership::Cluster;
use crate::member::membership::levels::check_release;
use crate::member::peers::Connections;
use crate::member::repair::Repair;
use crate::member::reports::Reports;
use crate::member::reports::quota::usage;
use crate::member::reports::status::{counters, describe_stall, leader_in_reach, members};
use crate::member::requests::Requests;
use crate::member::storage::Storage;
use crate::release::Release;
use crate::{Batch, Finding, FindingKind, MemberOptions, Now, Protocol, Protocols, Status};

/// One member of an ensemble.
pub struct Member {
    environment: Environment,
    random: Random,
    /// The time of the next periodic checks. No other timer fires on a follower that gets heartbeats.
    upkeep_at: Monotonic,
    connections: Connections,
    lease_ages: LeaseAges,
    machine: StateMachine,
    consensus: Consensus,
    cluster: Cluster,
    storage: Storage,
    progress: Progress,
    hearing: Hearing,
    repair: Repair,
    leader: Leader,
    requests: Requests,
    reports: Reports,
}

impl Member {
    /// Starts a member from its recovered log. `state` comes from the snapshot that `recovered.loaded` names, or is
    /// empty.
    ///
    /// `seed` feeds every random choice; in production it is fresh on every start.
    #[must_use]
    pub fn restore(
        options: MemberOptions,
        protocols: Vec<Arc<dyn Protocol>>,
        recovered: Recovered<Batch>,
        state: State,
        now: Now,
        seed: u64,
    ) -> Member {
        let mut random = Random(seed);
        let storage = Storage::restore(&options, &recovered, &state);
        let repair = Repair::new(&recovered);
        let consensus = Consensus::restore(&options, recovered, now, random.next());
        let first_number = random.next();
        let connections = Connections::new(Release::own(&protocols, options.peer_version));
        let environment = Environment::new(options, Protocols::new(protocols), consensus.raft().last(), now);
        let cluster = Cluster::restore(consensus.raft(), connections.own(), &environment.options.limits, now);

        Member {
            random,
            upkeep_at: now.monotonic(),
            connections,
            lease_ages: LeaseAges::new(&environment.protocols),
            machine: StateMachine::new(state, consensus.raft().applied()),
            cluster,
            consensus,
            storage,
            progress: Progress::default(),
            hearing: Hearing::default(),
            repair,
            leader: Leader::default(),
            requests: Requests::new(&environment, first_number),
            reports: Reports::default(),
            environment,
        }
    }

    /// When the next [`Event::Tick`](crate::Event::Tick) is due at the latest, in nanoseconds.
    #[must_use]
    pub fn deadline(&self) -> u64 {
        if self.environment.needs_next_turn {
            return 0;
        }
        let keeps_leases =
            self.leader.active().map_or(self.machine.state().lease_count() > 0, LeaderState::keeps_leases);
        let clock_deadline = if keeps_leases { self.environment.clock.look_again_at() } else { Monotonic::NEVER };
        let next_entry_at = self.leader.gathers_until().unwrap_or(Monotonic::NEVER);
        self.consensus
            .next_timer()
            .min(self.upkeep_at)
            .min(clock_deadline)
            .min(next_entry_at)
            .min(self.cluster.state.retires_at())
            .as_nanos()
    }

    /// The protocols that this member serves.
    #[must_use]
    pub fn protocols(&self) -> &Protocols {
        &self.environment.protocols
    }

    /// The Raft instance, for inspection.
    #[must_use]
    pub fn raft(&self) -> &Raft<Batch> {
        self.consensus.raft()
    }

    /// The number of requests that this member has refused as leader since its start, for the quota or for full disks.
    #[must_use]
    pub fn refused_for_space(&self) -> u64 {
        self.leader.counters().over_quota + self.leader.counters().no_space
    }

    /// Bytes of the log that this member has applied since its start, without its own decisions. Such replay is the
    /// main cause of long turns.
    #[must_use]
    pub fn replayed(&self) -> u64 {
        self.machine.replayed() + self.leader.replayed() + self.repair.state.replayed()
    }

    /// The member's status, for operators and metrics.
    #[must_use]
    pub fn status(&self) -> Status {
        let Member { environment, consensus, connections, machine, cluster, storage, .. } = self;
        let raft_status = consensus.raft().status();
        let leads = self.leader.is_active();
        let is_repairing = self.repair.state.is_under_way();
        let leader = match leader_in_reach(consensus, is_repairing) {
            Some(_) if self.progress.stall(environment, consensus).is_some() => None,
            leader => leader,
        };
        let reaches_leader = leader.is_some_and(|leader| leads || connections.is_connected(leader));
        let serves = reaches_leader && !storage.catch_up.is_far_behind(machine, self.leader.is_active());

        let refusing = cluster.joining.refusing_peers(consensus, connections, machine, &cluster.state);
        let is_disk_stalled = |id| self.progress.is_disk_stalled(environment, consensus, id);
        let mut findings = self.progress.findings(environment, consensus, refusing);
        let is_history_short =
            |leading: &LeaderState| leading.is_history_short(&environment.options.limits, environment.clock.awake());
        if self.leader.active().is_some_and(is_history_short) {
            findings.push(Finding { member: environment.options.id, kind: FindingKind::ShortHistory });
        }

        let expired = self.leader.work().iter().map(|(id, work)| (*id, work.expired));
        Status {
            id: environment.options.id,
            name: environment.diary.name(environment.options.id),
            ensemble: environment.options.ensemble.clone(),
            peer_version: cluster.state.level().version,
            upgrade: cluster.upgrade.stage(environment, consensus, connections, &cluster.state),
            role: role_of(consensus.soft_state().role),
            term: consensus.soft_state().term.0,
            leader,
            commit: raft_status.commit.0,
            applied: machine.applied().0,
            revision: machine.state().revision(),
            compacted: machine.state().compacted(),
            hash_at: if machine.state().is_dropped() { (0, 0) } else { (machine.applied().0, machine.state().hash()) },
            state_bytes: environment.quota.counted_bytes(machine.state()),
            quota: environment.quota,
            usage: usage(environment, machine),
            members: members(environment, connections, &cluster.state, &storage.space, &raft_status),
            changes: environment.diary.changes(),
            transfers: storage.transfers.status(),
            scrub: storage
                .scrub
                .status(consensus.raft().positions().base.index, storage.snapshots.newest_index().is_some()),
            backup: storage.backup.status().cloned(),
            log_memory_bytes: consensus.raft().held_weight() as u64,
            disk: storage.disks.usage(),
            shortage: storage.space.status(),
            diverged: self.repair.state.is_diverged(),
            loss: consensus.conflict().or(self.repair.log.loss()),
            election_allowance_milliseconds: consensus.allowance_milliseconds(environment),
            bootstrap_veto: cluster.bootstrap.veto(environment, consensus, machine, &cluster.state),
            obstacle: if reaches_leader {
                None
            } else {
                cluster.obstacle(environment, consensus, connections, machine)
            },
            stall: describe_stall(environment, consensus, &self.progress, &self.repair.state),
            findings,
            can_read: serves,
            can_commit: serves && storage.space.disks_can_commit(environment, consensus, is_disk_stalled),
            expired: expired.filter(|(_, leases)| *leases > 0).collect(),
            work: self.leader.work().clone(),
            counters: counters(environment, &self.repair.state, &self.repair.digests, &self.leader, &self.requests),
        }
    }

    /// The state that is committed and applied here.
    #[must_use]
    pub fn published(&self) -> Published {
        self.machine.published(self.consensus.soft_state().term, self.cluster.state.members())
    }

    /// The peers to which this member should connect. A peer is listed as removed only after the commit: the newest
    /// membership in the log may be overwritten, and a removed peer stops for good.
    #[must_use]
    pub fn peers(&self) -> Peers {
        self.cluster.state.peers(&self.environment, self.repair.log.ensemble_id())
    }

    /// The request with which this member asks to be added. `None` once it has data, or without `membership.auto_join`.
    #[must_use]
    pub fn join_request(&self) -> Option<JoinRequest> {
        self.cluster.joining.join_request(&self.environment, &self.consensus)
    }

    /// Checks that this release supports the ensemble that the log describes. Call it before sending any message.
    ///
    /// # Errors
    /// The unsupported feature, worded as the end of a sentence about this version.
    pub fn check_release(&self) -> Result<(), String> {
        check_release(&self.consensus, &self.connections)
    }

    /// Until when this member may act as leader towards other processes, in nanoseconds. 0 if it does not lead.
    #[must_use]
    pub fn confirmed_until(&self) -> u64 {
        self.consensus.confirmed_until(&self.environment).as_nanos()
    }

    /// The last time at which a leader provably heard this member's keepalives, in nanoseconds. If this member leads, a
    /// majority must have confirmed that. The only voter is heard for ever.
    #[must_use]
    pub fn heard_at(&self) -> u64 {
        self.hearing.heard_at().max(self.consensus.confirmed_at(&self.environment)).as_nanos()
    }

    /// Records when the effects of the last drain were carried out, in nanoseconds. Only traces use this time.
    pub fn turn_ended(&mut self, nanoseconds: u64) {
        if let Some(leading) = self.leader.active_mut() {
            leading.times_mut().turn_ended(Monotonic::from_nanos(nanoseconds));
        }
    }

    /// Flips one bit of one row in this member's states, as failing memory would. Returns whether the committed state
    /// has that bit.
    ///
    /// This fault injection exists only in debug builds. It proves that the hash check finds a state that differs.
    #[cfg(debug_assertions)]
    pub fn damage(&mut self, table: state::TableId, key: &[u8], bit: usize, damage: state::Damage) -> bool {
        if let Some(leading) = self.leader.active_mut() {
            leading.states_mut().for_each(|state| {
                // The result is ignored, because an uncommitted state may lack the row.
                state.damage(table, key, bit, damage);
            });
        }
        self.machine.damage(table, key, bit, damage)
    }

    /// Flips a bit of the first row that has a value.
    #[cfg(debug_assertions)]
    fn damage_some_row(&mut self, damage: state::Damage) {
        if let Some((table, key)) = self.machine.some_row() {
            self.damage(table, &key, 0, damage);
        }
    }

    /// Delivers responses of this leader.
    fn respond_from(&mut self, now: Now, responses: impl IntoIterator<Item = Response>) {
        let Member { environment, consensus, machine, .. } = self;
        self.requests.respond_from(environment, consensus, machine, now, responses);
    }
}
