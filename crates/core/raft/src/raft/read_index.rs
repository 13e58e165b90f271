//! ReadIndex (thesis §6.4): linearizable reads without a log entry.
//!
//! A leader may have been replaced without knowing it, so its state may lack acknowledged writes. It must therefore
//! prove that it still led *after* the read arrived.
//!
//! All reads since the last drain share one *round*. The leader records its commit index, and sends the round's number
//! in a heartbeat. Once a majority has echoed that number, the driver may serve the reads at the recorded index.
//!
//! ```text
//! n1       two reads arrive; round 4 begins at commit index 9
//! n2 → n1  HeartbeatResponse, round 3  proves nothing: it may predate the reads
//! n3 → n1  HeartbeatResponse, round 4  n1 and n3 are a majority: serve both once 9 is applied
//! ```
//!
//! Round numbers are unique within a term, and messages carry the term, so a delayed response confirms no later read.
//!
//! No round begins before the leader has committed an entry of its term. Until then, its commit index may be lower than
//! that of its predecessor.
//!
//! The [crate's head](crate) defines the terms driver, drain and tag.

use crate::interface::refusal::RaftRefusal;
use crate::raft::Raft;
use crate::types::basic::{Payload, Tag};
use crate::types::message::Message;
use crate::types::node_id::NodeId;
use crate::types::quorum;
use crate::volatile::roles::RoleState;

impl<P: Payload> Raft<P> {
    /// Queues a read for the next round, or refuses it.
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

        // Before its first commit, this leader's commit index may be below writes that its predecessor acknowledged.
        if !self.storage.has_committed_in_term() {
            return;
        }

        // Each write that was acknowledged before these reads arrived is at or below this index.
        let commit = self.storage.commit_id();
        let Some(leader) = self.role_state.leading() else { return };
        let heartbeat = Message::Heartbeat { commit, round: leader.reads.begin_round(commit.index) };

        // Only voters can elect another leader, so only their responses prove that there is none.
        let peers: Vec<NodeId> = leader.peers.keys().copied().collect();
        for peer in peers {
            if self.storage.log().membership().is_voter(peer) {
                self.send(peer, heartbeat.clone());
            }
        }

        // The only voter needs no response.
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

    /// Refuses all pending reads when the leader steps down. `hint` is the new leader, if known.
    pub(super) fn refuse_reads(&mut self, hint: Option<NodeId>) {
        let Some(leader) = self.role_state.leading() else { return };
        for tag in std::mem::take(&mut leader.reads).into_tags() {
            self.outbox.refuse(tag, RaftRefusal::NotLeader { hint });
        }
    }
}
