//! Log replication on a follower (thesis §3.5): AppendEntries, heartbeats, and the loss of the leader.

use crate::drain::SendCondition;
use crate::effects::TimerReset;
use crate::entries::Entries;
use crate::events::{Cause, RaftEvent};
use crate::message::Message;
use crate::raft::Raft;
use crate::roles::{Follower, RoleState};
use crate::types::{Index, LogId, NodeId, Payload};

impl<P: Payload> Raft<P> {
    /// Somebody speaks as the leader of the present term. Whether it can be.
    pub(crate) fn heard_leader(&mut self, from: NodeId) -> bool {
        match &mut self.role_state {
            RoleState::Follower(follower) if follower.leader == Some(from) => {
                follower.silent = false;
                follower.lost = None;
                self.outbox.effects.timer = Some(TimerReset::Election);
                true
            }
            RoleState::PreCandidate(candidate) if candidate.former.leader.is_some_and(|leader| leader != from) => {
                self.event(RaftEvent::InvalidMessage { from });
                false
            }
            RoleState::Follower(Follower { leader: None, .. })
            | RoleState::PreCandidate(_)
            | RoleState::Candidate(_) => {
                let cause = self.handed_over_to(from).unwrap_or(Cause::HeardLeader(from));
                self.become_follower(self.ballot.term, Some(from), cause);
                true
            }
            // A second leader of one term: no correct member says so.
            RoleState::Follower(_) | RoleState::Leader(_) => {
                self.event(RaftEvent::InvalidMessage { from });
                false
            }
        }
    }

    /// The leader sends entries, or asks whether `previous` is here.
    pub(crate) fn handle_append_entries(
        &mut self,
        leader: NodeId,
        previous: LogId,
        entries: &Entries<P>,
        commit: Index,
    ) {
        if previous.index < self.log.base().index {
            // What stands there is committed, so it is equal; the leader goes on from there.
            return self.queue_append_response(self.commit);
        }
        if !self.log.holds(previous) {
            let last = self.log.last().index.min(previous.index);
            let hint = self.log.last_of_term(last, previous.term);
            let rejected = Message::AppendRejected { previous: previous.index, hint };
            return self.send(leader, rejected, SendCondition::Now);
        }
        if self.log.first_conflict(previous.index, entries).is_some_and(|conflict| conflict <= self.commit) {
            return self.event(RaftEvent::InvalidMessage { from: leader });
        }
        let end = Index(previous.index.0 + entries.len() as u64);
        let spliced = self.log.splice(previous, entries);
        if let Some(cut) = spliced.cut {
            self.durable.cut(cut.previous());
        }
        match spliced.cut {
            // What is in force now stands before everything that was cut, so it was in force before.
            Some(cut) if spliced.membership_changed && self.log.membership_index() < cut => self.membership_reverted(),
            _ if spliced.membership_changed => self.membership_changed(),
            _ => {}
        }
        self.note_repair();
        if commit.min(end) > self.commit {
            self.commit_to(commit.min(end));
        }
        self.queue_append_response(end);
    }

    /// The log equals the leader's up to `matched`; the answer leaves when that is durable.
    fn queue_append_response(&mut self, matched: Index) {
        if let RoleState::Follower(follower) = &mut self.role_state {
            follower.appended = follower.appended.max(Some(matched));
        }
    }

    /// The leader lives, and says what is committed.
    pub(crate) fn handle_heartbeat(&mut self, commit: LogId, round: u64) {
        self.handle_commit(commit);
        if let RoleState::Follower(follower) = &mut self.role_state {
            follower.alive = follower.alive.max(Some(round));
        }
    }

    /// The leader says what is committed. Holding that very entry is holding all before it as the leader does.
    pub(crate) fn handle_commit(&mut self, commit: LogId) {
        if commit.index > self.commit && self.log.holds(commit) {
            self.commit_to(commit.index);
        }
    }

    /// A connection broke.
    pub(crate) fn connection_lost(&mut self, peer: NodeId) {
        match &mut self.role_state {
            RoleState::Follower(follower) if follower.leader == Some(peer) => {
                if follower.lost.is_none() {
                    follower.lost = Some(peer);
                    self.outbox.effects.timer = Some(TimerReset::Quick);
                    self.event(RaftEvent::LostLeader(peer));
                }
            }
            RoleState::PreCandidate(candidate) if candidate.former.leader == Some(peer) => {
                candidate.former.lost = Some(peer);
            }
            RoleState::Leader(leader) => {
                if let Some(peer) = leader.peers.get_mut(&peer) {
                    peer.interrupt();
                }
            }
            RoleState::Follower(_) | RoleState::PreCandidate(_) | RoleState::Candidate(_) => {}
        }
    }

    /// There is a connection again. A follower waits for the leader's own word all the same: a process that
    /// was restarted connects too, but leads no more.
    pub(crate) fn connected(&mut self, peer: NodeId) {
        if let RoleState::Leader(leader) = &mut self.role_state
            && let Some(peer) = leader.peers.get_mut(&peer)
        {
            peer.resume();
        }
    }
}
