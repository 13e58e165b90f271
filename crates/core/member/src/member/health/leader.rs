//! The leader's check of replication: it steps down if its entries reach no quorum although its heartbeats do.
//!
//! Each link has two *lanes*: the control lane for heartbeats, and the bulk lane for entries and requests. A *finding*
//! is a fault that the status reports.

use std::collections::BTreeMap;

use raft::{Envelope, FlowStatus, Index, Input, Lane, Message, NodeId, PeerStatus, Role};

use super::disk_wait::DiskWait;
use super::timeouts::{LONG_STALL, long_stall_timeout, stall_timeout};
use crate::clock::{Awake, Duration};
use crate::member::common::environment::Environment;
use crate::member::common::quorum::is_majority;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::{DiaryKind, Finding, FindingKind, Now, PeerMessage, ProgressReport};

/// A follower that needs a snapshot gets this multiple of the timeout: no byte moves while the snapshot is written or
/// loaded.
const SNAPSHOT_FACTOR: u64 = 8;
/// If an election would need a silent voter, the leader waits for this multiple of the timeout.
const ABSENT_FACTOR: u64 = 5;
/// The timeout doubles with each step-down that no commit follows, at most this often.
const DOUBLINGS_MAX: u32 = 5;
/// After a step-down, a member's priority does not bring the leadership back for this time.
const UNFIT_TIME: Duration = Duration::from_secs(300);
/// A stalled link stays a finding for this time, because each new connection works until its first large message.
const LINK_MEMORY: Duration = Duration::from_secs(10);
/// Lost entries stay a finding for this time, although the leader replaces them at once.
const LOSS_MEMORY: Duration = Duration::from_secs(60);
/// The largest difference between wall clocks that is not reported.
const CLOCK_SKEW_MAX_MILLISECONDS: u64 = 2_000;

/// The followers of the present term. Empty unless this member leads.
#[derive(Default)]
struct Replication {
    followers: BTreeMap<NodeId, Follower>,
    commit: Index,
    /// The last time at which the commit index moved, or no entry waited.
    committed_at: Awake,
}

#[derive(Default)]
struct Follower {
    matched: Index,
    /// The last time at which the follower accepted entries, lacked none, or reported a reason for its delay.
    moved_at: Awake,
    needs_snapshot: bool,
    /// The arrival of the last message in the control lane.
    control_at: Awake,
    /// The arrival of the last data in the bulk lane.
    bulk_at: Awake,
    /// The last check at which the control lane was silent.
    absent_at: Awake,
    /// The follower's last report. It is cleared while the control lane is silent.
    report: ProgressReport,
    /// The time since which the follower's wall clock differs, and the seconds by which that clock is ahead.
    skew: Option<(Awake, i64)>,
}

/// The consequences of this member's step-downs.
#[derive(Default)]
struct StepDowns {
    /// The number of step-downs since the commit index reached `commit`.
    count: u32,
    commit: Index,
    /// This member does not campaign until this time.
    abstains_until: Awake,
    /// This member reports itself as unfit to lead until this time.
    unfit_until: Awake,
}

impl StepDowns {
    fn note_commit(&mut self, commit: Index) {
        if std::mem::replace(&mut self.commit, commit) != commit {
            self.count = 0;
        }
    }
}

impl Follower {
    fn new(awake: Awake) -> Follower {
        Follower { moved_at: awake, control_at: awake, bulk_at: awake, ..Follower::default() }
    }

    /// Updates the times from Raft's status of this follower. `last` is the end of the leader's log.
    fn observe(&mut self, peer: &PeerStatus, last: Index, awake: Awake, timeout: Duration) {
        if std::mem::replace(&mut self.matched, peer.matched) != peer.matched || peer.matched == last {
            self.moved_at = awake;
            self.needs_snapshot = false;
        }
        self.needs_snapshot |= peer.flow == FlowStatus::Snapshot;
        if awake - self.control_at >= timeout / 2 {
            self.absent_at = awake;
            self.report = ProgressReport::default();
            self.skew = None;
        }
    }

    /// Whether the follower responds to heartbeats, but has accepted no entry for `timeout`.
    fn is_stalled(&self, awake: Awake, timeout: Duration) -> bool {
        awake - self.moved_at.max(self.absent_at) >= timeout * if self.needs_snapshot { SNAPSHOT_FACTOR } else { 1 }
    }
}

impl Replication {
    fn new(awake: Awake) -> Replication {
        Replication { committed_at: awake, ..Replication::default() }
    }

    fn heard_bulk(&mut self, from: NodeId, awake: Awake) {
        self.followers.entry(from).and_modify(|follower| follower.bulk_at = awake);
    }

    /// The longer silence of a follower's two lanes.
    fn silence(&self, id: NodeId, awake: Awake) -> Duration {
        self.followers.get(&id).map_or(Duration::ZERO, |follower| awake - follower.control_at.min(follower.bulk_at))
    }

    fn is_disk_stalled(&self, id: NodeId) -> bool {
        self.followers.get(&id).is_some_and(|follower| follower.report.is_disk_stalled)
    }

    fn reported(&mut self, from: NodeId, report: ProgressReport, now: Now, awake: Awake) {
        let Some(follower) = self.followers.get_mut(&from) else { return };
        follower.report = report;
        if report.is_busy || report.is_disk_stalled {
            follower.moved_at = awake;
        }
        let ahead = report.unix_milliseconds.wrapping_sub(now.unix_milliseconds).cast_signed();
        let since = follower.skew.map_or(awake, |(since, _)| since);
        let seconds = ahead.saturating_add(500).div_euclid(1_000);
        follower.skew = (ahead.unsigned_abs() > CLOCK_SKEW_MAX_MILLISECONDS).then_some((since, seconds));
    }
}

/// A leader's measurements of its followers, and their consequences beyond its term.
#[derive(Default)]
pub(super) struct LeaderProgress {
    replication: Replication,
    step_downs: StepDowns,
    /// Findings that outlast their evidence, each with its expiry time. At most three for each member.
    remembered: BTreeMap<Finding, Awake>,
}

impl LeaderProgress {
    /// The term or the leader has changed.
    pub(super) fn restart(&mut self, awake: Awake) {
        self.replication = Replication::new(awake);
    }

    /// Drops expired findings, and resets the count of step-downs if the commit index has moved.
    pub(super) fn age(&mut self, awake: Awake, commit: Index) {
        self.remembered.retain(|_, until| *until > awake);
        self.step_downs.note_commit(commit);
    }

    /// Whether this member lets the others campaign first, after a step-down.
    pub(super) fn abstains(&self, awake: Awake) -> bool {
        awake < self.step_downs.abstains_until
    }

    /// Whether this member has stepped down within [`UNFIT_TIME`].
    pub(super) fn has_stepped_down(&self, awake: Awake) -> bool {
        awake < self.step_downs.unfit_until
    }

    pub(super) fn remembered(&self) -> impl Iterator<Item = &Finding> {
        self.remembered.keys()
    }

    /// A part of a long message has arrived from a follower.
    pub(super) fn heard_bulk(&mut self, from: NodeId, awake: Awake) {
        self.replication.heard_bulk(from, awake);
    }

    /// See [`Replication::silence`].
    pub(super) fn silence(&self, id: NodeId, awake: Awake) -> Duration {
        self.replication.silence(id, awake)
    }

    /// Records a follower's progress report.
    pub(super) fn reported(&mut self, from: NodeId, report: ProgressReport, now: Now, awake: Awake) {
        self.replication.reported(from, report, now, awake);
    }

    /// Whether a member's log finishes no write. A follower knows this only of itself.
    pub(super) fn is_disk_stalled(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        disk: &DiskWait,
        id: NodeId,
    ) -> bool {
        if id == environment.options.id {
            disk.is_stalled(environment, consensus)
        } else {
            self.replication.is_disk_stalled(id)
        }
    }

    /// Records a follower's message. The rejection of an entry that the follower has acknowledged reveals data loss.
    pub(super) fn heard_follower(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        from: NodeId,
        message: &PeerMessage,
    ) {
        let Some(follower) = self.replication.followers.get_mut(&from) else { return };
        match message.lane() {
            Lane::Control => follower.control_at = environment.clock.awake(),
            Lane::Bulk => follower.bulk_at = environment.clock.awake(),
        }
        if let PeerMessage::Raft(Envelope { term, message: Message::AppendRejected { previous, .. }, .. }) = message
            && *term == consensus.soft_state().term
            && *previous <= follower.matched
            && self.remember(environment, from, FindingKind::LostEntries, LOSS_MEMORY)
        {
            let name = environment.diary.name(from);
            environment
                .diary
                .note(DiaryKind::Disk, format!("finds that {name} has lost the acknowledged entry {previous}"));
        }
    }

    /// Whether a follower's last report makes it unfit to lead.
    pub(super) fn reports_stall(&self, id: NodeId) -> bool {
        let report = self.replication.followers.get(&id).map(|follower| follower.report);
        report.is_some_and(|report| report.has_stepped_down || report.is_behind || report.is_disk_stalled)
    }

    /// Keeps a finding for `time`. Returns whether the finding is new.
    fn remember(&mut self, environment: &Environment, member: NodeId, kind: FindingKind, time: Duration) -> bool {
        self.remembered.insert(Finding { member, kind }, environment.clock.awake() + time).is_none()
    }

    /// Updates the progress of each follower, and considers a step-down if the commit index has stopped.
    pub(super) fn check_replication(
        &mut self,
        environment: &Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        disk: &DiskWait,
    ) {
        assert!(consensus.soft_state().role == Role::Leader, "only a leader replicates");
        let awake = environment.clock.awake();
        let timeout = stall_timeout(environment, consensus);
        let raft_status = consensus.raft().status();
        let Some(leading) = raft_status.leading else { return };

        self.replication.followers.retain(|id, _| leading.peers.contains_key(id));
        for (&id, peer) in &leading.peers {
            let follower = self.replication.followers.entry(id).or_insert_with(|| Follower::new(awake));
            follower.observe(peer, raft_status.last.index, awake, timeout);
            if !connections.is_connected(id) {
                follower.bulk_at = awake;
            } else if awake - follower.bulk_at.max(follower.absent_at) >= timeout {
                self.remember(environment, id, FindingKind::SendsNoRequests, LINK_MEMORY);
            }
        }

        let replication = &mut self.replication;
        if std::mem::replace(&mut replication.commit, raft_status.commit) != raft_status.commit
            || raft_status.commit == raft_status.last.index
        {
            replication.committed_at = awake;
        }

        let timeout = timeout * (1 << self.step_downs.count);
        if awake - replication.committed_at >= timeout {
            self.step_down_if_stalled(environment, consensus, disk, timeout);
        }
    }

    /// Decides on a step-down after `timeout` without a commit. Another leader helps only if links are the cause, and
    /// if the other voters can elect one.
    fn step_down_if_stalled(
        &mut self,
        environment: &Environment,
        consensus: &mut Consensus,
        disk: &DiskWait,
        timeout: Duration,
    ) {
        let awake = environment.clock.awake();
        let own = environment.options.id;
        let followers = &self.replication.followers;
        let membership = consensus.raft().membership();
        let is_present = |id| followers.get(&id).is_none_or(|follower| follower.absent_at < awake);
        let has_working_disk = |id| !self.is_disk_stalled(environment, consensus, disk, id);

        // A stalled follower answers heartbeats but gets no entries. Without one, the links are not the cause.
        let stalled: Vec<NodeId> =
            followers.iter().filter(|(_, follower)| follower.is_stalled(awake, timeout)).map(|(id, _)| *id).collect();
        if stalled.is_empty() {
            return;
        }

        // If a quorum works without the stalled followers, it will commit.
        if is_majority(membership, |id| is_present(id) && !stalled.contains(&id) && has_working_disk(id)) {
            return;
        }

        // The others must be able to elect a successor by themselves. A silent voter is probably down, but it may be
        // cut off from this member alone, so it counts after a longer wait.
        let tries_absent = awake - self.replication.committed_at >= timeout * ABSENT_FACTOR;
        if !is_majority(membership, |id| id != own && (tries_absent || is_present(id)) && has_working_disk(id)) {
            return;
        }

        for id in stalled {
            self.remember(environment, id, FindingKind::GetsNoEntries, LINK_MEMORY);
        }

        // This member has the longest log, so it would win again if it campaigned.
        self.step_downs.abstains_until = awake + stall_timeout(environment, consensus) * 2;
        self.step_downs.unfit_until = awake + UNFIT_TIME;
        self.step_downs.count = (self.step_downs.count + 1).min(DOUBLINGS_MAX);

        consensus.step(Input::ReplicationStalled);
        assert!(!consensus.raft().positions().leads, "a leader whose entries reach no quorum steps down");
    }

    pub(super) fn findings_of_followers(&self, environment: &Environment, consensus: &Consensus) -> Vec<Finding> {
        let awake = environment.clock.awake();
        let timeout = long_stall_timeout(environment, consensus);
        let of_follower = |(&member, follower): (&NodeId, &Follower)| {
            // One late report looks like a clock that is behind.
            let skew = follower.skew.filter(|(since, _)| awake - *since >= LONG_STALL);
            let kinds = [
                follower.is_stalled(awake, timeout).then_some(FindingKind::GetsNoEntries),
                follower.report.is_disk_stalled.then_some(FindingKind::DiskStalled),
                follower.report.is_behind.then_some(FindingKind::Behind),
                skew.map(|(_, ahead_seconds)| FindingKind::ClockSkew { ahead_seconds }),
            ];
            kinds.into_iter().flatten().map(move |kind| Finding { member, kind })
        };
        self.replication.followers.iter().flat_map(of_follower).collect()
    }
}
