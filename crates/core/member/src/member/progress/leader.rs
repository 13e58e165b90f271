//! Progress as the leader sees it: the followers that take its entries, and its step-down without a quorum of them. It may not know
//! what entries hold.

use std::collections::BTreeMap;

use raft::{Envelope, FlowStatus, Index, Input, Lane, Message, NodeId, PeerStatus};

use super::{LONG_STALL, SECOND};
use crate::member::Member;
use crate::member::disk_space::is_majority;
use crate::{DiaryKind, Finding, FindingKind, Now, PeerMessage, ProgressReport};

/// A follower that needs a snapshot gets this multiple of the timeout: no byte moves while the snapshot is written or loaded.
const SNAPSHOT_FACTOR: u64 = 8;
/// If an election would need a silent voter, the leader waits for this multiple of the timeout.
const ABSENT_FACTOR: u64 = 5;
/// The timeout doubles with each step-down that no commit follows, at most this often.
const DOUBLINGS_MAX: u32 = 5;
/// After a step-down, a member's priority does not bring the leadership back for this time.
const UNFIT_TIME: u64 = 300 * SECOND;
/// A stalled link stays a finding for this time, because each new connection works until its first large message.
const LINK_MEMORY: u64 = 10 * SECOND;
/// Lost entries stay a finding for this time, although the leader replaces them at once.
const LOSS_MEMORY: u64 = 60 * SECOND;
/// Wall clocks may differ by this time.
const CLOCK_SKEW_MAX_MILLISECONDS: u64 = 2_000;

/// The followers of the present term. Empty unless this member leads.
#[derive(Default)]
pub(super) struct Replication {
    followers: BTreeMap<NodeId, Follower>,
    commit: Index,
    /// The last time at which the commit index moved, or no entry waited.
    committed_at: u64,
}

#[derive(Default)]
struct Follower {
    matched: Index,
    /// The last time at which it took entries, or lacked none.
    moved_at: u64,
    needs_snapshot: bool,
    /// Its last message in each lane.
    control_at: u64,
    bulk_at: u64,
    /// The last check at which the control lane was silent.
    absent_at: u64,
    report: ProgressReport,
    /// The time since which its wall clock differs, and the seconds that it is ahead.
    skew: Option<(u64, i64)>,
}

/// The consequences of this member's step-downs.
#[derive(Default)]
pub(super) struct StepDowns {
    /// Their number since the commit index reached `commit`.
    count: u32,
    commit: Index,
    pub(super) abstains_until: u64,
    pub(super) unfit_until: u64,
}

impl StepDowns {
    pub(super) fn note_commit(&mut self, commit: Index) {
        if std::mem::replace(&mut self.commit, commit) != commit {
            self.count = 0;
        }
    }
}

impl Follower {
    fn new(awake: u64) -> Follower {
        Follower { moved_at: awake, control_at: awake, bulk_at: awake, ..Follower::default() }
    }

    fn observe(&mut self, peer: &PeerStatus, last: Index, awake: u64, timeout: u64) {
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

    /// Whether it answers heartbeats, and has taken no entry for `timeout`.
    fn is_stalled(&self, awake: u64, timeout: u64) -> bool {
        awake - self.moved_at.max(self.absent_at) >= timeout * if self.needs_snapshot { SNAPSHOT_FACTOR } else { 1 }
    }
}

impl Replication {
    pub(super) fn new(awake: u64) -> Replication {
        Replication { committed_at: awake, ..Replication::default() }
    }

    pub(super) fn heard_bulk(&mut self, from: NodeId, awake: u64) {
        self.followers.entry(from).and_modify(|follower| follower.bulk_at = awake);
    }

    /// The longer silence of a follower's two lanes.
    pub(super) fn silence(&self, id: NodeId, awake: u64) -> u64 {
        self.followers.get(&id).map_or(0, |follower| awake - follower.control_at.min(follower.bulk_at))
    }

    pub(super) fn is_disk_stalled(&self, id: NodeId) -> bool {
        self.followers.get(&id).is_some_and(|follower| follower.report.is_disk_stalled)
    }

    pub(super) fn reported(&mut self, from: NodeId, report: ProgressReport, now: Now, awake: u64) {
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

impl Member {
    pub(super) fn heard_follower(&mut self, from: NodeId, message: &PeerMessage) {
        let Some(follower) = self.progress.replication.followers.get_mut(&from) else { return };
        match message.lane() {
            Lane::Control => follower.control_at = self.clock.awake(),
            Lane::Bulk => follower.bulk_at = self.clock.awake(),
        }
        if let PeerMessage::Raft(Envelope { term, message: Message::AppendRejected { previous, .. }, .. }) = message
            && *term == self.soft_state.term
            && *previous <= follower.matched
            && self.remember(from, FindingKind::LostEntries, LOSS_MEMORY)
        {
            let name = self.diary.name(from);
            self.diary.note(DiaryKind::Disk, format!("finds that {name} has lost the acknowledged entry {previous}"));
        }
    }

    /// Whether a follower's last report speaks against it as the next leader.
    pub(in crate::member) fn reports_stall(&self, id: NodeId) -> bool {
        let report = self.progress.replication.followers.get(&id).map(|follower| follower.report);
        report.is_some_and(|report| report.has_stepped_down || report.is_behind || report.is_disk_stalled)
    }

    /// Whether the finding is new.
    fn remember(&mut self, member: NodeId, kind: FindingKind, time: u64) -> bool {
        self.progress.remembered.insert(Finding { member, kind }, self.clock.awake() + time).is_none()
    }

    pub(super) fn check_replication(&mut self) {
        let awake = self.clock.awake();
        let timeout = self.stall_timeout();
        let core = self.raft.status();
        let Some(leading) = core.leading else { return };
        self.progress.replication.followers.retain(|id, _| leading.peers.contains_key(id));
        for (&id, peer) in &leading.peers {
            let sends_pings = self.exchanges_progress(id);
            let follower = self.progress.replication.followers.entry(id).or_insert_with(|| Follower::new(awake));
            follower.observe(peer, core.last.index, awake, timeout);
            if !sends_pings && self.ensemble.connected.contains(&id) {
                // An older release cannot report that it is only slow.
                follower.moved_at = awake;
            }
            if !sends_pings {
                follower.bulk_at = awake;
            } else if awake - follower.bulk_at.max(follower.absent_at) >= timeout {
                self.remember(id, FindingKind::SendsNoRequests, LINK_MEMORY);
            }
        }
        let replication = &mut self.progress.replication;
        if std::mem::replace(&mut replication.commit, core.commit) != core.commit || core.commit == core.last.index {
            replication.committed_at = awake;
        }
        let timeout = timeout << self.progress.step_downs.count;
        if awake - replication.committed_at >= timeout {
            self.step_down_if_stalled(timeout);
        }
    }

    /// Nothing was committed for `timeout`. Another leader helps only if links are the cause, and the other voters can elect one.
    fn step_down_if_stalled(&mut self, timeout: u64) {
        let awake = self.clock.awake();
        let own = self.options.id;
        let followers = &self.progress.replication.followers;
        let stalled: Vec<NodeId> =
            followers.iter().filter(|(_, follower)| follower.is_stalled(awake, timeout)).map(|(id, _)| *id).collect();
        let is_present = |id| followers.get(&id).is_none_or(|follower| follower.absent_at < awake);
        let works = |id| is_present(id) && !stalled.contains(&id) && !self.is_disk_stalled(id);
        let membership = self.raft.membership();
        // A silent voter is probably down, but it may be cut off from this member alone.
        let tries_absent = awake - self.progress.replication.committed_at >= timeout * ABSENT_FACTOR;
        let has_successor =
            is_majority(membership, |id| id != own && (tries_absent || is_present(id)) && !self.is_disk_stalled(id));
        if stalled.is_empty() || is_majority(membership, works) || !has_successor {
            return;
        }
        for id in stalled {
            self.remember(id, FindingKind::GetsNoEntries, LINK_MEMORY);
        }
        // Its log is the longest, so it would win again.
        self.progress.step_downs.abstains_until = awake + 2 * self.stall_timeout();
        self.progress.step_downs.unfit_until = awake + UNFIT_TIME;
        self.progress.step_downs.count = (self.progress.step_downs.count + 1).min(DOUBLINGS_MAX);
        self.raft.step(Input::ReplicationStalled);
    }

    pub(super) fn findings_of_followers(&self) -> Vec<Finding> {
        let awake = self.clock.awake();
        let timeout = self.long_stall_timeout();
        let of_follower = |(&member, follower): (&NodeId, &Follower)| {
            // One late report looks like a clock that is behind.
            let skew = follower.skew.filter(|(since, _)| awake - since >= LONG_STALL);
            let kinds = [
                follower.is_stalled(awake, timeout).then_some(FindingKind::GetsNoEntries),
                follower.report.is_disk_stalled.then_some(FindingKind::DiskStalled),
                follower.report.is_behind.then_some(FindingKind::Behind),
                skew.map(|(_, ahead_seconds)| FindingKind::ClockSkew { ahead_seconds }),
            ];
            kinds.into_iter().flatten().map(move |kind| Finding { member, kind })
        };
        self.progress.replication.followers.iter().flat_map(of_follower).collect()
    }
}
