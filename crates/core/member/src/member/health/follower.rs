//! A follower's or learner's check of whether it can serve current data.

use raft::{Envelope, Index, LogId, Message, Role};

use super::disk_wait::DiskWait;
use super::timeouts::{allowance, contact_timeout, leader_timeout, long_stall_timeout, stall_timeout};
use crate::clock::Awake;
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::{DiaryKind, PeerMessage};

/// The contact with the leader of the present term.
#[derive(Default)]
struct LeaderContact {
    /// The arrival of the leader's last heartbeat, entries or commit index.
    heard_at: Awake,
    /// The arrival of the last part of a long message or of a snapshot.
    received_at: Option<Awake>,
    /// The time since which the leader reports that this member's messages do not reach it.
    missed_since: Option<Awake>,
}

impl LeaderContact {
    fn new(awake: Awake) -> LeaderContact {
        LeaderContact { heard_at: awake, ..LeaderContact::default() }
    }
}

/// The distance to the commit index. A new connection or leader does not reset it, because neither brings data by
/// itself.
#[derive(Default)]
struct Lag {
    /// The highest commit index that a leader has announced.
    commit: Index,
    /// The *goal*: a committed index that this member must apply in time, and the time at which the goal was set.
    goal: Option<(Index, Awake)>,
    /// The end of the log and the applied index at the last progress.
    position: (LogId, Index),
    /// The last time at which this member made progress, or could not be expected to.
    moved_at: Awake,
    /// Whether this member has stopped serving because of the lag.
    is_behind: bool,
}

/// A follower's measurements of its own progress.
#[derive(Default)]
pub(super) struct FollowerProgress {
    contact: LeaderContact,
    lag: Lag,
}

impl FollowerProgress {
    /// The term or the leader has changed. The lag ends only if this member is the new leader.
    pub(super) fn restart(&mut self, awake: Awake, leads: bool) {
        self.contact = LeaderContact::new(awake);
        if leads {
            self.lag = Lag::default();
        }
    }

    /// A part of a long message or of a snapshot has arrived from the leader.
    pub(super) fn receiving(&mut self, awake: Awake) {
        self.contact.received_at = Some(awake);
    }

    /// Records whether the leader reports that this member's messages do not reach it.
    pub(super) fn missed(&mut self, is_missed: bool, awake: Awake) {
        self.contact.missed_since = is_missed.then(|| self.contact.missed_since.unwrap_or(awake));
    }

    pub(super) fn is_behind(&self) -> bool {
        self.lag.is_behind
    }

    /// Records the arrival and the commit index of a message from the leader.
    pub(super) fn heard_leader(&mut self, environment: &Environment, message: &PeerMessage) {
        let PeerMessage::Raft(Envelope { message, .. }) = message else { return };
        let commit = match message {
            Message::Heartbeat { commit, .. } | Message::Commit { commit } => commit.index,
            Message::AppendEntries { commit, .. } => *commit,
            _ => return,
        };
        self.contact.heard_at = environment.clock.awake();
        self.lag.commit = self.lag.commit.max(commit);
    }

    /// Whether data from the leader are arriving, or are being written to the disk.
    pub(super) fn is_taking_entries(&self, environment: &Environment, consensus: &Consensus, disk: &DiskWait) -> bool {
        let is_recent = |at: Awake| environment.clock.awake() - at < contact_timeout(environment);
        let is_writing = disk.is_writing() && !disk.is_stalled(environment, consensus);
        is_writing || self.contact.received_at.is_some_and(is_recent)
    }

    /// Updates the lag. The member is behind if it makes no progress for the stall timeout, or if its goal is overdue.
    pub(super) fn check_lag(&mut self, environment: &mut Environment, consensus: &Consensus, disk: &DiskWait) {
        assert!(consensus.soft_state().role != Role::Leader, "a leader has no lag");
        let awake = environment.clock.awake();
        let timeout = stall_timeout(environment, consensus);
        let positions = consensus.raft().positions();

        // The other members commit without this one, so its clients need not wait for a slow disk.
        let is_disk_slow = disk.disk_wait(environment) >= contact_timeout(environment);
        let is_working = (self.is_taking_entries(environment, consensus, disk) && !is_disk_slow)
            || positions.applied < positions.commit;
        let is_overdue = self.is_lag_overdue(environment, consensus);
        let has_contact = consensus.soft_state().leader.is_some() && !self.is_leader_silent(environment, consensus);
        // A slow link has many short silences. Only a long silence resets the goal.
        let is_alone = awake - self.contact.heard_at >= long_stall_timeout(environment, consensus);

        // Time counts as a stall only while this member has a goal and a leader, and does nothing.
        let lag = &mut self.lag;
        let position = (positions.last, positions.applied);
        if lag.position != position || is_working || !has_contact || lag.goal.is_none() {
            lag.moved_at = awake;
        }
        lag.position = position;

        let was_behind = lag.is_behind;
        let has_reached_goal = lag.goal.is_none_or(|(goal, _)| goal <= positions.applied);
        if has_reached_goal && positions.applied >= lag.commit {
            lag.goal = None;
            lag.is_behind = false;
        } else if has_reached_goal {
            // A member that reached its goal late is still stale. It serves again once it reaches a goal in time.
            lag.goal = Some((lag.commit, awake));
            lag.is_behind = was_behind && is_overdue;
        } else if has_contact {
            lag.is_behind = was_behind || is_overdue || awake - lag.moved_at >= timeout;
        } else if is_alone && !was_behind {
            lag.goal = None;
        }

        let line = match (was_behind, lag.is_behind) {
            (false, true) => {
                format!("stops serving: entry {} is committed, {} is applied", lag.commit, positions.applied)
            }
            (true, false) => "has caught up, serving".to_owned(),
            _ => return,
        };
        environment.diary.note(DiaryKind::Readiness, line);
        environment.status_due = true;
    }

    /// Whether this member has lacked a committed entry for longer than a request may wait.
    pub(super) fn is_lag_overdue(&self, environment: &Environment, consensus: &Consensus) -> bool {
        let limit = || environment.request_timeout().max(long_stall_timeout(environment, consensus));
        self.lag.goal.is_some_and(|(_, since)| environment.clock.awake() - since >= limit())
    }

    /// Whether the leader has been silent for too long to keep clients here.
    ///
    /// The allowance for process stalls at most doubles this timeout: a leader that still runs expires the clients'
    /// leases.
    pub(super) fn is_leader_silent(&self, environment: &Environment, consensus: &Consensus) -> bool {
        let timeout = leader_timeout(environment);
        environment.clock.awake() - self.contact.heard_at > timeout + allowance(environment, consensus).min(timeout)
    }

    /// The reason why this member cannot serve current data, although it knows a leader.
    pub(super) fn stall(&self, environment: &Environment, consensus: &Consensus) -> Option<&'static str> {
        let is_long = |since: Awake| environment.clock.awake() - since >= contact_timeout(environment);
        if consensus.soft_state().role == Role::Leader || consensus.soft_state().leader.is_none() {
            None
        } else if self.is_leader_silent(environment, consensus) {
            Some("it is not reachable")
        } else if self.lag.is_behind {
            Some("this member is far behind")
        } else if self.contact.missed_since.is_some_and(is_long) {
            Some("the messages of this member do not reach it")
        } else {
            None
        }
    }
}
