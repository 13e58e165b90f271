//! Log replication on a follower (thesis §3.5), and the handling of lost connections. `replication` explains the rules.

use crate::interface::effects::TimerReset;
use crate::interface::events::{Cause, RaftEvent};
use crate::interface::refusal::RaftRefusal;
use crate::raft::Raft;
use crate::types::basic::{Index, LogId, Payload};
use crate::types::entries::Entries;
use crate::types::message::Message;
use crate::types::node_id::NodeId;
use crate::volatile::roles::{Follower, RoleState};

impl<P: Payload> Raft<P> {
    /// Accepts `from` as the leader of the current term. Returns `false` if the term is known to have another leader.
    pub(super) fn accept_leader(&mut self, from: NodeId) -> bool {
        match &mut self.role_state {
            RoleState::Follower(follower) if follower.leader == Some(from) => {
                follower.silent = false;
                follower.lost = None;
                self.outbox.reset_timer(TimerReset::Election);
                true
            }
            RoleState::PreCandidate(candidate) if candidate.former.leader.is_some_and(|leader| leader != from) => {
                self.outbox.event(RaftEvent::InvalidMessage { from });
                false
            }
            RoleState::Follower(Follower { leader: None, .. })
            | RoleState::PreCandidate(_)
            | RoleState::Candidate(_) => {
                let cause = self.role_state.handed_over_to(from).unwrap_or(Cause::HeardLeader(from));
                self.become_follower(self.storage.term(), Some(from), cause);
                true
            }
            // A term has only one leader, so the sender is faulty.
            RoleState::Follower(_) | RoleState::Leader(_) => {
                self.outbox.event(RaftEvent::InvalidMessage { from });
                false
            }
        }
    }

    /// Appends the leader's entries if the log contains `previous`. Otherwise rejects them with a hint.
    pub(super) fn handle_append_entries(
        &mut self,
        leader: NodeId,
        previous: LogId,
        entries: &Entries<P>,
        commit: Index,
    ) {
        // The snapshot covers `previous`. Committed entries equal the leader's, so it can continue after them.
        if previous.index < self.storage.log().base().index {
            return self.queue_append_response(self.storage.commit());
        }

        // Log Matching: only behind the same entry are all earlier ones the same. The hint skips the entries of later
        // terms than that of `previous`, which cannot match.
        if !self.storage.log().holds(previous) {
            let last = self.storage.log().last().index.min(previous.index);
            let hint = self.storage.log().last_of_term(last, previous.term);
            let rejected = Message::AppendRejected { previous: previous.index, hint };
            return self.send(leader, rejected);
        }

        // Every leader has all committed entries, so a sender that contradicts one is faulty.
        if let Some(conflict) = self.storage.log().first_conflict(previous.index, entries)
            && conflict <= self.storage.commit()
        {
            return self.outbox.event(RaftEvent::InvalidMessage { from: leader });
        }

        // The log is cut only at a conflict, so a delayed append removes no later entries.
        let spliced = self.storage.splice(previous, entries);
        match spliced.cut {
            // The truncation removed a membership entry and no new one replaced it, so an earlier one applies again.
            Some(cut) if spliced.membership_changed && self.storage.log().membership_index() < cut => {
                self.membership_reverted();
            }
            _ if spliced.membership_changed => self.membership_changed(),
            _ => {}
        }
        self.note_repair();

        // Entries after this append may still be those of a deposed leader. They are neither committed nor acknowledged.
        let end = Index(previous.index.0 + entries.len() as u64);
        if commit.min(end) > self.storage.commit() {
            self.commit_to(commit.min(end));
        }
        self.queue_append_response(end);
    }

    /// Makes the next [`Raft::drain`] acknowledge the log up to `matched`.
    fn queue_append_response(&mut self, matched: Index) {
        if let RoleState::Follower(follower) = &mut self.role_state {
            follower.appended = follower.appended.max(Some(matched));
        }
    }

    /// Adopts the leader's commit index, and makes the next drain confirm the ReadIndex round.
    pub(super) fn handle_heartbeat(&mut self, commit: LogId, round: u64) {
        self.handle_commit(commit);
        if let RoleState::Follower(follower) = &mut self.role_state {
            follower.round_to_confirm = follower.round_to_confirm.max(Some(round));
        }
    }

    /// Commits up to `commit` if the log contains that entry. By Log Matching, all earlier entries then equal the
    /// leader's.
    pub(super) fn handle_commit(&mut self, commit: LogId) {
        if commit.index > self.storage.commit() && self.storage.log().holds(commit) {
            self.commit_to(commit.index);
        }
    }

    /// Schedules a campaign after a short delay if `peer` is the leader. A leader pauses replication to `peer`,
    /// and gives up a transfer to it.
    pub(super) fn connection_lost(&mut self, peer: NodeId) {
        match &mut self.role_state {
            RoleState::Follower(follower) if follower.leader == Some(peer) => {
                if follower.lost.is_none() {
                    follower.lost = Some(peer);
                    self.outbox.reset_timer(TimerReset::Quick);
                    self.outbox.event(RaftEvent::LostLeader(peer));
                }
            }
            RoleState::PreCandidate(candidate) if candidate.former.leader == Some(peer) => {
                candidate.former.lost = Some(peer);
            }
            RoleState::Leader(leader) => {
                if let Some(peer) = leader.peers.get_mut(&peer) {
                    peer.interrupt();
                }
                if leader.transfer.as_ref().is_some_and(|transfer| transfer.to == peer) {
                    self.abort_transfer(RaftRefusal::NoSuccessor(Some(peer)));
                }
            }
            RoleState::Follower(_) | RoleState::PreCandidate(_) | RoleState::Candidate(_) => {}
        }
    }

    /// Resumes replication to `peer` on a leader. A follower still waits for a message from its leader, because a
    /// restarted process reconnects too, but no longer leads.
    pub(super) fn connected(&mut self, peer: NodeId) {
        if let RoleState::Leader(leader) = &mut self.role_state
            && let Some(peer) = leader.peers.get_mut(&peer)
        {
            peer.resume();
        }
    }
}
