//! ReadIndex (thesis §6.4): linearizable reads without a log entry. The leader proves that it still leads *after* the read arrived.
//!
//! All reads since the last drain share one round. Its number goes out with a heartbeat and comes back with
//! each peer's answer; once a majority has answered it, the leader still led when the round began, so its
//! commit index of that moment covers everything that anybody was told before. Numbers are never used twice
//! in a term, and messages carry the term, so no answer can be taken for another's.
//!
//! No round begins before an entry of the leader's own term is committed: until then its commit index may be
//! behind what an earlier leader acknowledged.

use crate::interface::refusal::RaftRefusal;
use crate::raft::Raft;
use crate::types::basic::{Payload, Tag};
use crate::types::message::Message;
use crate::types::node_id::NodeId;
use crate::types::quorum;
use crate::volatile::roles::RoleState;

impl<P: Payload> Raft<P> {
    /// Somebody here wants to read.
    pub(super) fn read_index(&mut self, tag: Tag) {
        let limit = self.config.max_reads;
        let hint = self.leader();
        let Some(leader) = self.role_state.leading() else {
            return self.outbox.refuse(tag, RaftRefusal::NotLeader { hint });
        };
        let waiting = leader.reads.count();
        if waiting >= limit {
            return self.outbox.refuse(tag, RaftRefusal::Busy { waiting, limit });
        }
        leader.reads.push(tag);
    }

    /// Begins a round for the reads that came since the last drain.
    pub(super) fn begin_read_index_round(&mut self) {
        if self.role_state.leading().is_none_or(|leader| !leader.reads.needs_round()) {
            return;
        }
        let commit = self.storage.commit_id();
        let allowed = self.storage.has_committed_in_term();
        let Some(leader) = self.role_state.leading().filter(|_| allowed) else { return };
        let heartbeat = Message::Heartbeat { commit, round: leader.reads.begin_round(commit.index) };
        let peers: Vec<NodeId> = leader.peers.keys().copied().collect();
        for peer in peers {
            if self.storage.log().membership().is_voter(peer) {
                self.send(peer, heartbeat.clone());
            }
        }
        self.answer_reads();
    }

    /// Answers the reads of every round that a majority confirmed.
    pub(super) fn answer_reads(&mut self) {
        let own = self.config.id;
        let RoleState::Leader(leader) = &mut self.role_state else {
            return;
        };
        let issued = leader.reads.issued();
        let round_of = |id| {
            if id == own { issued } else { leader.peers.get(&id).map_or(0, |peer| peer.round) }
        };
        let confirmed = quorum::agreed(self.storage.log().membership(), round_of);
        while let Some((tags, index)) = leader.reads.pop_confirmed(confirmed) {
            self.outbox.confirm_reads(tags, index);
        }
    }

    /// This member leads no more: nobody here can answer its reads.
    pub(super) fn refuse_reads(&mut self, hint: Option<NodeId>) {
        let Some(leader) = self.role_state.leading() else { return };
        for tag in std::mem::take(&mut leader.reads).into_tags() {
            self.outbox.refuse(tag, RaftRefusal::NotLeader { hint });
        }
    }
}
