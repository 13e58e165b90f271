//! Progress as a follower or learner sees it: whether it can serve current data. It may not know its clients.

use raft::{Envelope, Index, LogId, Message, Role};

use crate::member::Member;
use crate::{DiaryKind, PeerMessage};

/// The contact with the leader of the present term.
#[derive(Default)]
pub(super) struct LeaderContact {
    /// Its last heartbeat or entries.
    heard_at: u64,
    /// The last part of a long message or of a snapshot.
    pub(super) received_at: Option<u64>,
    /// The time since which the leader reports that it does not hear this member.
    pub(super) missed_since: Option<u64>,
}

impl LeaderContact {
    pub(super) fn new(awake: u64) -> LeaderContact {
        LeaderContact { heard_at: awake, ..LeaderContact::default() }
    }
}

/// The distance to the commit index. It outlasts connections and leaders, because a new one brings no data by itself.
#[derive(Default)]
pub(super) struct Lag {
    /// The highest commit index that a leader has announced.
    commit: Index,
    /// A committed entry that is not applied here, and the time since which that is known.
    goal: Option<(Index, u64)>,
    /// The end of the log and the applied index at the last progress.
    position: (LogId, Index),
    moved_at: u64,
    pub(super) is_behind: bool,
}

impl Member {
    pub(super) fn heard_leader(&mut self, message: &PeerMessage) {
        let PeerMessage::Raft(Envelope { message, .. }) = message else { return };
        let commit = match message {
            Message::Heartbeat { commit, .. } | Message::Commit { commit } => commit.index,
            Message::AppendEntries { commit, .. } => *commit,
            _ => return,
        };
        self.progress.contact.heard_at = self.clock.awake();
        self.progress.lag.commit = self.progress.lag.commit.max(commit);
    }

    /// Whether data of the leader are arriving, or on their way to the disk.
    pub(super) fn is_taking_entries(&self) -> bool {
        let is_recent = |at: u64| self.clock.awake() - at < self.contact_timeout();
        let is_writing = self.progress.writing_since.is_some() && !self.is_disk_stalled(self.options.id);
        is_writing || self.progress.contact.received_at.is_some_and(is_recent)
    }

    pub(super) fn check_lag(&mut self) {
        let awake = self.clock.awake();
        let timeout = self.stall_timeout();
        let marks = self.raft.positions();
        // The other members commit without this one, so its clients need not wait for a slow disk.
        let is_disk_slow = self.disk_wait() >= self.contact_timeout();
        let is_working = (self.is_taking_entries() && !is_disk_slow) || marks.applied < marks.commit;
        let is_overdue = self.is_lag_overdue();
        let has_contact = self.soft_state.leader.is_some() && !self.is_leader_silent();
        // A slow link falls silent again and again. Only a long silence stops the clock of the goal.
        let is_alone = awake - self.progress.contact.heard_at >= self.long_stall_timeout();
        let lag = &mut self.progress.lag;
        let position = (marks.last, marks.applied);
        let was_behind = lag.is_behind;
        if std::mem::replace(&mut lag.position, position) != position
            || is_working
            || !has_contact
            || lag.goal.is_none()
        {
            lag.moved_at = awake;
        }
        if lag.goal.is_none_or(|(goal, _)| goal <= marks.applied) {
            lag.goal = (marks.applied < lag.commit).then_some((lag.commit, awake));
            // A goal that was reached late is old itself.
            lag.is_behind &= is_overdue && lag.goal.is_some();
        } else if has_contact {
            lag.is_behind |= is_overdue || awake - lag.moved_at >= timeout;
        } else if is_alone && !lag.is_behind {
            lag.goal = None;
        }
        let line = match (was_behind, lag.is_behind) {
            (false, true) => format!("stops serving: entry {} is committed, {} is applied", lag.commit, marks.applied),
            (true, false) => "has caught up, serving".to_owned(),
            _ => return,
        };
        self.diary.note(DiaryKind::Readiness, line);
        self.schedule.status_due = true;
    }

    /// Whether this member has lacked a committed entry for longer than a request may wait.
    pub(in crate::member) fn is_lag_overdue(&self) -> bool {
        let limit = || self.forwarder.timeout().max(self.long_stall_timeout());
        self.progress.lag.goal.is_some_and(|(_, since)| self.clock.awake() - since >= limit())
    }

    /// Elections may wait longer for a paused leader. Clients cannot: if it runs, it counts the time of their leases.
    pub(in crate::member) fn is_leader_silent(&self) -> bool {
        let timeout = self.contact_timeout();
        self.clock.awake() - self.progress.contact.heard_at > timeout + self.allowance().min(timeout)
    }

    /// The reason why this member cannot serve current data, although it knows a leader.
    pub(in crate::member) fn stall(&self) -> Option<&'static str> {
        let is_long = |since: u64| self.clock.awake() - since >= self.contact_timeout();
        if self.soft_state.role == Role::Leader || self.soft_state.leader.is_none() {
            None
        } else if self.is_leader_silent() {
            Some("it is not reachable")
        } else if self.progress.lag.is_behind {
            Some("this member is far behind")
        } else if self.progress.contact.missed_since.is_some_and(is_long) {
            Some("the messages of this member do not reach it")
        } else {
            None
        }
    }
}
