//! Log compaction and InstallSnapshot (thesis chapter 5). The driver does the snapshot transfer itself.
//!
//! Making, sending and loading them is the driver's; the core only learns that it was done.

use crate::interface::events::Cause;
use crate::interface::refusal::RaftRefusal;
use crate::raft::Raft;
use crate::types::basic::{LogId, Payload, SnapshotMeta, Term};
use crate::types::message::is_valid_id;
use crate::types::node_id::NodeId;
use crate::volatile::roles::RoleState;

impl<P: Payload> Raft<P> {
    /// Continues behind a snapshot that a leader sent.
    pub(super) fn install(&mut self, meta: SnapshotMeta) {
        let last = meta.last;
        if last.index <= self.storage.commit() || !self.is_valid_snapshot(&meta) {
            return;
        }
        if last.term > self.storage.term() {
            // The snapshot was quicker than any message of that term.
            self.become_follower(last.term, None, Cause::SnapshotOfLaterTerm(last.term));
        }
        let membership_before = self.storage.log().membership().clone();
        if self.storage.log().holds(last) {
            // A leader must release the weight of these entries while they are still in the log.
            self.commit_to(last.index);
        }
        self.storage.install(meta);
        self.outbox.report_installed(last);
        while let Some((_, tag)) = self.proposals.take_upto(last.index) {
            self.outbox.refuse(tag, RaftRefusal::Covered);
        }
        if !self.storage.log().membership().is_joint()
            && let Some(tag) = self.proposals.take_joint_change()
        {
            self.outbox.refuse(tag, RaftRefusal::Covered);
        }
        if *self.storage.log().membership() != membership_before {
            self.membership_changed();
        }
        self.note_repair();
    }

    /// Whether a snapshot can be of this ensemble.
    fn is_valid_snapshot(&self, meta: &SnapshotMeta) -> bool {
        is_valid_id(meta.last)
            && meta.last.term < Term(u64::MAX)
            && meta.membership.validate().is_ok()
            && !self.contradicts_leader(meta)
    }

    /// A leader holds everything that is committed. So no snapshot of its own or an earlier term goes beyond its
    /// log, and none names other members than the log does at that place.
    fn contradicts_leader(&self, meta: &SnapshotMeta) -> bool {
        let SnapshotMeta { last, membership } = meta;
        let agrees = self.storage.log().holds(*last) && self.storage.log().membership_at(last.index) == membership;
        matches!(self.role_state, RoleState::Leader(_)) && last.term <= self.storage.term() && !agrees
    }

    /// What became of a snapshot that a peer needed.
    pub(super) fn snapshot_sent(&mut self, to: NodeId, at: LogId, delivered: bool) {
        let last = self.storage.log().last().index;
        if let Some(peer) = self.role_state.leading().and_then(|leader| leader.peers.get_mut(&to)) {
            peer.snapshot_sent((delivered && at.index <= last).then_some(at.index));
        }
    }
}
