//! Progress of replication. A member is healthy only if entries reach it and its disk; heartbeats are not enough.
//!
//! - A leader whose entries reach no quorum steps down, and lets the others campaign first ([`LeaderProgress`]).
//! - A leader whose own disk has stalled hands over ([`DiskWait::check_leaders_disk`]).
//! - A follower that cannot serve current data shows its clients no leader ([`FollowerProgress`]).
//! - The leader and each follower exchange a [`ProgressReport`]. So a slow link or disk does not count as a stalled
//!   one.
//!
//! Times are those of the awake clock, which excludes this process's pauses. So a member blames no peer for its own
//! pause. Safety depends on nothing here.

use raft::{Cause, NodeId, Role, Ticket, Trigger};

use super::disk_wait::DiskWait;
use super::follower::FollowerProgress;
use super::leader::LeaderProgress;
use super::timeouts::contact_timeout;
use crate::clock::{Awake, Duration, Monotonic};
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::{Finding, FindingKind, Now, PeerMessage, ProgressReport};

/// The number of progress reports per contact timeout.
const REPORTS_PER_TIMEOUT: u64 = 3;
/// Each election adds this time to a leaky bucket, which drains in real time.
const ELECTION_COST: Duration = Duration::from_secs(30);
/// The status reports frequent elections above this fill level, as after four elections within [`ELECTION_COST`].
const ELECTIONS_MARK: Duration = ELECTION_COST.saturating_mul(3);
/// The capacity of the bucket.
const ELECTIONS_MAX: Duration = ELECTIONS_MARK.saturating_add(Duration::from_secs(20));

/// This member's measurements of progress.
#[derive(Default)]
pub(in crate::member) struct Progress {
    disk: DiskWait,
    follower: FollowerProgress,
    leader: LeaderProgress,
    /// The time of the next reports.
    report_at: Monotonic,
    /// The time at which the bucket of elections is empty. Followers copy it from the leader, so it survives restarts.
    elections_decay_at: Awake,
}

impl Progress {
    /// The periodic check, once in every heartbeat interval.
    pub(in crate::member) fn check_progress(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        now: Now,
    ) {
        let awake = environment.clock.awake();
        self.leader.age(awake, consensus.raft().positions().commit);
        if consensus.soft_state().role == Role::Leader {
            self.disk.check_leaders_disk(environment, consensus);
            self.leader.check_replication(environment, consensus, connections, &self.disk);
        } else {
            self.follower.check_lag(environment, consensus, &self.disk);
        }
        if now.monotonic() >= self.report_at {
            let interval = contact_timeout(environment) / REPORTS_PER_TIMEOUT;
            self.report_at = now.monotonic().saturating_add(interval);
            self.send_progress(environment, consensus, connections, now);
        }
    }

    /// Restarts the measurements after a change of term or leader. A new leader counts its election, unless that was a
    /// transfer or it is the only voter.
    pub(in crate::member) fn restart_progress(&mut self, environment: &Environment, consensus: &Consensus) {
        let awake = environment.clock.awake();
        let leads = consensus.soft_state().role == Role::Leader;
        self.follower.restart(awake, leads);
        self.leader.restart(awake);
        if !leads {
            return;
        }
        if !matches!(
            consensus.soft_state().cause,
            Cause::Elected { trigger: Trigger::Transfer { .. } | Trigger::Alone, .. }
        ) {
            self.elections_decay_at = (self.elections_decay_at.max(awake) + ELECTION_COST).min(awake + ELECTIONS_MAX);
        }
    }

    /// A peer's message has arrived.
    pub(in crate::member) fn note_message(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        from: NodeId,
        message: &PeerMessage,
    ) {
        if consensus.soft_state().role == Role::Leader {
            self.leader.heard_follower(environment, consensus, from, message);
        } else if consensus.soft_state().leader == Some(from) {
            self.follower.heard_leader(environment, message);
        }
    }

    /// A further part of a long message or of a snapshot has arrived.
    pub(in crate::member) fn note_receiving(&mut self, environment: &Environment, consensus: &Consensus, from: NodeId) {
        self.leader.heard_bulk(from, environment.clock.awake());
        if consensus.soft_state().leader == Some(from) {
            self.follower.receiving(environment.clock.awake());
        }
    }

    /// See [`DiskWait::note_write`].
    pub(in crate::member) fn note_write(&mut self, environment: &Environment, ticket: Ticket) {
        self.disk.note_write(environment, ticket);
    }

    /// See [`DiskWait::note_written`].
    pub(in crate::member) fn note_written(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        now: Now,
        ticket: Ticket,
    ) {
        self.disk.note_written(environment, consensus, now, ticket);
    }

    /// See [`LeaderProgress::is_disk_stalled`].
    pub(in crate::member) fn is_disk_stalled(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        id: NodeId,
    ) -> bool {
        self.leader.is_disk_stalled(environment, consensus, &self.disk, id)
    }

    /// See [`LeaderProgress::reports_stall`].
    pub(super) fn reports_stall(&self, id: NodeId) -> bool {
        self.leader.reports_stall(id)
    }

    /// See [`FollowerProgress::is_lag_overdue`].
    pub(in crate::member) fn is_lag_overdue(&self, environment: &Environment, consensus: &Consensus) -> bool {
        self.follower.is_lag_overdue(environment, consensus)
    }

    /// See [`FollowerProgress::is_leader_silent`].
    pub(in crate::member) fn is_leader_silent(&self, environment: &Environment, consensus: &Consensus) -> bool {
        self.follower.is_leader_silent(environment, consensus)
    }

    /// See [`FollowerProgress::stall`].
    pub(in crate::member) fn stall(&self, environment: &Environment, consensus: &Consensus) -> Option<&'static str> {
        self.follower.stall(environment, consensus)
    }

    /// Whether this member skips an election timeout: it has just stepped down, or its own vote would wait for its
    /// disk.
    pub(in crate::member) fn is_unfit_to_campaign(&self, environment: &Environment) -> bool {
        self.leader.abstains(environment.clock.awake())
            || self.disk.disk_wait(environment) >= environment.options.timeouts().election_min
    }

    fn send_progress(&self, environment: &mut Environment, consensus: &Consensus, connections: &Connections, now: Now) {
        let awake = environment.clock.awake();
        let leads = consensus.soft_state().role == Role::Leader;
        for &peer in connections.connected() {
            if !(leads || consensus.soft_state().leader == Some(peer)) {
                continue;
            }
            let report = ProgressReport {
                unix_milliseconds: now.unix_milliseconds,
                elections_milliseconds: self.elections_decay_at.since(awake).as_millis(),
                misses_receiver: self.leader.silence(peer, awake) >= contact_timeout(environment),
                is_busy: self.follower.is_taking_entries(environment, consensus, &self.disk),
                is_disk_stalled: self.is_disk_stalled(environment, consensus, environment.options.id),
                is_behind: self.follower.is_behind(),
                has_stepped_down: self.leader.has_stepped_down(awake),
            };
            environment.effects.send.push((peer, PeerMessage::Progress(report)));
            if !leads {
                environment.effects.send.push((peer, PeerMessage::BulkPing));
            }
        }
    }

    pub(in crate::member) fn handle_progress(
        &mut self,
        environment: &Environment,
        consensus: &Consensus,
        now: Now,
        from: NodeId,
        report: ProgressReport,
    ) {
        let awake = environment.clock.awake();
        if consensus.soft_state().role == Role::Leader {
            self.leader.reported(from, report, now, awake);
        } else if consensus.soft_state().leader == Some(from) {
            self.follower.missed(report.misses_receiver, awake);
            self.elections_decay_at = awake + Duration::from_millis(report.elections_milliseconds).min(ELECTIONS_MAX);
        }
    }

    /// The faults that this member has detected, sorted.
    ///
    /// `refusing` names the peers that refuse this member's data folder.
    pub(in crate::member) fn findings(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        refusing: impl Iterator<Item = NodeId>,
    ) -> Vec<Finding> {
        let member = environment.options.id;
        let has_frequent_elections = self.elections_decay_at > environment.clock.awake() + ELECTIONS_MARK;
        let own = [
            (FindingKind::DiskStalled, self.is_disk_stalled(environment, consensus, member)),
            (FindingKind::Behind, self.follower.is_behind()),
            (FindingKind::LostEntries, consensus.raft().missing().is_some()),
            (FindingKind::FrequentElections, has_frequent_elections),
        ];
        let mut findings = self.leader.findings_of_followers(environment, consensus);
        findings.extend(own.into_iter().filter_map(|(kind, holds)| holds.then_some(Finding { member, kind })));
        findings.extend(refusing.map(|by| Finding { member, kind: FindingKind::FolderRefused { by } }));
        findings.extend(self.leader.remembered());
        findings.sort_unstable();
        findings.dedup();
        findings
    }
}
