//! Progress of replication: a member is healthy if entries reach it and its disk, not if heartbeats do. It may not know why a link
//! or a disk stalls.
//!
//! - A leader whose entries reach no quorum steps down, and lets the others campaign first ([`leader`]).
//! - A follower that cannot serve current data shows its clients no leader ([`follower`]).
//! - The leader and each follower exchange a [`ProgressReport`]. So a slow link or disk does not count as a stalled one.
//!
//! Times are nanoseconds of the awake clock, so a member blames no peer for its own pause. Safety depends on nothing here.

mod follower;
mod leader;

use std::collections::BTreeMap;

use raft::{Cause, NodeId, Role, Trigger};

use self::follower::{Lag, LeaderContact};
use self::leader::{Replication, StepDowns};
use super::Member;
use crate::clock::MILLISECOND;
use crate::{Finding, FindingKind, Now, PeerMessage, ProgressReport};

/// From this version of the peer protocol on, members understand [`PeerMessage::Progress`] and [`PeerMessage::BulkPing`].
const PROGRESS_VERSION: u16 = 9;
const SECOND: u64 = 1_000 * MILLISECOND;
/// The contact timeout is `timing.election_max`, but no shorter than this: TCP takes 200 ms to repeat one lost packet.
const CONTACT_TIMEOUT_MIN: u64 = 600 * MILLISECOND;
/// Reports in each contact timeout.
const REPORTS_PER_TIMEOUT: u64 = 3;
/// Replication has stalled after this multiple of the contact timeout without progress.
const STALL_TIMEOUTS: u64 = 3;
/// A busy machine can cause a shorter stall, so that is no finding.
const LONG_STALL: u64 = 5 * SECOND;
/// Each election adds this time to a leaky bucket. The fourth within that time passes the mark.
const ELECTION_COST: u64 = 30 * SECOND;
const ELECTIONS_MARK: u64 = 3 * ELECTION_COST;
const ELECTIONS_MAX: u64 = ELECTIONS_MARK + 20 * SECOND;

/// This member's measurements of progress.
#[derive(Default)]
pub(super) struct Progress {
    contact: LeaderContact,
    lag: Lag,
    replication: Replication,
    step_downs: StepDowns,
    /// The time since which the log has work and has finished no write.
    writing_since: Option<u64>,
    /// The newest write that was handed out.
    newest_write: raft::Ticket,
    /// The time of the next reports, by the monotonic clock.
    report_at: u64,
    /// The time at which the bucket of elections is empty. Followers copy it from the leader, so it survives restarts.
    calm_at: u64,
    /// Findings that outlast their evidence, each with its end. At most three for each member.
    remembered: BTreeMap<Finding, u64>,
}

impl Member {
    /// The periodic check, once in every heartbeat interval.
    pub(super) fn check_progress(&mut self, now: Now) {
        let awake = self.clock.awake();
        self.progress.remembered.retain(|_, until| *until > awake);
        self.progress.step_downs.note_commit(self.raft.positions().commit);
        if self.soft_state.role == Role::Leader {
            self.check_replication();
        } else {
            self.check_lag();
        }
        if now.nanoseconds >= self.progress.report_at {
            let interval = self.contact_timeout() / REPORTS_PER_TIMEOUT;
            self.progress.report_at = now.nanoseconds.saturating_add(interval);
            self.send_progress(now);
        }
    }

    /// The term or the leader has changed.
    pub(super) fn restart_progress(&mut self) {
        let awake = self.clock.awake();
        let progress = &mut self.progress;
        progress.contact = LeaderContact::new(awake);
        progress.replication = Replication::new(awake);
        if self.soft_state.role != Role::Leader {
            return;
        }
        progress.lag = Lag::default();
        if !matches!(self.soft_state.cause, Cause::Elected { trigger: Trigger::Transfer { .. } | Trigger::Alone, .. }) {
            progress.calm_at = (progress.calm_at.max(awake) + ELECTION_COST).min(awake + ELECTIONS_MAX);
        }
    }

    /// A peer's message has arrived.
    pub(super) fn note_message(&mut self, from: NodeId, message: &PeerMessage) {
        if self.soft_state.role == Role::Leader {
            self.heard_follower(from, message);
        } else if self.soft_state.leader == Some(from) {
            self.heard_leader(message);
        }
    }

    /// A further part of a long message or of a snapshot has arrived.
    pub(super) fn note_receiving(&mut self, from: NodeId) {
        self.progress.replication.heard_bulk(from, self.clock.awake());
        if self.soft_state.leader == Some(from) {
            self.progress.contact.received_at = Some(self.clock.awake());
        }
    }

    pub(super) fn note_write(&mut self, ticket: raft::Ticket) {
        self.progress.newest_write = ticket;
        self.progress.writing_since.get_or_insert(self.clock.awake());
    }

    pub(super) fn note_written(&mut self, now: Now, ticket: raft::Ticket) {
        // An election needs the disks of a quorum. If its timeout is shorter than their writes, it never ends.
        if self.soft_state.leader.is_none() && self.disk_wait() >= self.options.pacing().election_min {
            self.check_stall(now, self.disk_wait(), self.options.id);
        }
        self.progress.writing_since = (ticket < self.progress.newest_write).then_some(self.clock.awake());
    }

    fn disk_wait(&self) -> u64 {
        self.progress.writing_since.map_or(0, |since| self.clock.awake() - since)
    }

    /// Whether a member's log finishes no write. A follower knows this only of itself.
    pub(super) fn is_disk_stalled(&self, id: NodeId) -> bool {
        if id == self.options.id {
            self.disk_wait() >= self.long_stall_timeout()
        } else {
            self.progress.replication.is_disk_stalled(id)
        }
    }

    /// Whether this member lets an election timeout pass: it has just stepped down, or its own vote would wait for its disk.
    pub(super) fn is_unfit_to_campaign(&self) -> bool {
        self.clock.awake() < self.progress.step_downs.abstains_until
            || self.disk_wait() >= self.options.pacing().election_min
    }

    fn allowance(&self) -> u64 {
        self.ensemble.stalls.allowance_milliseconds(self.options.pacing()) * MILLISECOND
    }

    fn contact_timeout(&self) -> u64 {
        self.options.pacing().election_max.max(CONTACT_TIMEOUT_MIN)
    }

    fn stall_timeout(&self) -> u64 {
        self.contact_timeout() * STALL_TIMEOUTS + self.allowance()
    }

    fn long_stall_timeout(&self) -> u64 {
        self.stall_timeout().max(LONG_STALL)
    }

    fn exchanges_progress(&self, peer: NodeId) -> bool {
        let theirs = self.ensemble.releases.of(peer).map_or(0, |release| release.newest);
        theirs.min(self.options.peer_version) >= PROGRESS_VERSION
    }

    fn send_progress(&mut self, now: Now) {
        let awake = self.clock.awake();
        let leads = self.soft_state.role == Role::Leader;
        for &peer in &self.ensemble.connected {
            if !(leads || self.soft_state.leader == Some(peer)) || !self.exchanges_progress(peer) {
                continue;
            }
            let report = ProgressReport {
                unix_milliseconds: now.unix_milliseconds,
                elections_milliseconds: self.progress.calm_at.saturating_sub(awake) / MILLISECOND,
                misses_receiver: self.progress.replication.silence(peer, awake) >= self.contact_timeout(),
                is_busy: self.is_taking_entries(),
                is_disk_stalled: self.is_disk_stalled(self.options.id),
                is_behind: self.progress.lag.is_behind,
                has_stepped_down: awake < self.progress.step_downs.unfit_until,
            };
            self.effects.send.push((peer, PeerMessage::Progress(report)));
            self.effects.send.extend((!leads).then_some((peer, PeerMessage::BulkPing)));
        }
    }

    pub(super) fn handle_progress(&mut self, now: Now, from: NodeId, report: ProgressReport) {
        let awake = self.clock.awake();
        if self.soft_state.role == Role::Leader {
            self.progress.replication.reported(from, report, now, awake);
            self.judge_peer(from);
        } else if self.soft_state.leader == Some(from) {
            let missed_since = &mut self.progress.contact.missed_since;
            *missed_since = report.misses_receiver.then(|| missed_since.unwrap_or(awake));
            self.progress.calm_at =
                awake + report.elections_milliseconds.saturating_mul(MILLISECOND).min(ELECTIONS_MAX);
        }
    }

    /// The faults that this member sees, in order.
    pub(super) fn findings(&self) -> Vec<Finding> {
        let member = self.options.id;
        let is_restless = self.progress.calm_at > self.clock.awake() + ELECTIONS_MARK;
        let own = [
            (FindingKind::DiskStalled, self.is_disk_stalled(member)),
            (FindingKind::Behind, self.progress.lag.is_behind),
            (FindingKind::LostEntries, self.raft.missing().is_some()),
            (FindingKind::FrequentElections, is_restless),
        ];
        let mut findings = self.findings_of_followers();
        findings.extend(own.into_iter().filter_map(|(kind, holds)| holds.then_some(Finding { member, kind })));
        findings.extend(self.refusing_peers().map(|by| Finding { member, kind: FindingKind::FolderRefused { by } }));
        findings.extend(self.progress.remembered.keys());
        findings.sort_unstable();
        findings.dedup();
        findings
    }
}
