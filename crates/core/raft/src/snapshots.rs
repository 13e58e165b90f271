//! Log compaction and InstallSnapshot (thesis chapter 5). The driver does the snapshot transfer itself.
//!
//! Making, sending and loading them is the driver's; the core only learns that it was done.

use crate::effects::RaftRefusal;
use crate::events::{Cause, RaftEvent};
use crate::message::is_valid_id;
use crate::raft::Raft;
use crate::roles::RoleState;
use crate::types::{Index, LogId, NodeId, Payload, SnapshotMeta, Term};

impl<P: Payload> Raft<P> {
    /// Forgets what a snapshot of the state covers.
    pub(crate) fn compact(&mut self, index: Index) {
        if index > self.log.base().index && index <= self.applied {
            self.log.compact(index);
        }
    }

    /// Continues behind a snapshot that a leader sent.
    pub(crate) fn install(&mut self, meta: SnapshotMeta) {
        let last = meta.last;
        if last.index <= self.commit || !self.is_valid_snapshot(&meta) {
            return;
        }
        if last.term > self.ballot.term {
            // The snapshot was quicker than any message of that term.
            self.become_follower(last.term, None, Cause::SnapshotOfLaterTerm(last.term));
        }
        let membership_before = self.log.membership().clone();
        if self.log.holds(last) {
            self.commit_to(last.index);
            self.log.rebase(meta);
        } else {
            self.durable.cut(self.log.base().index);
            self.log.rebase(meta);
            self.commit_to(last.index);
        }
        self.applied = last.index;
        self.outbox.effects.installed = Some(last);
        while let Some((_, tag)) = self.proposals.take_upto(last.index) {
            self.refuse(tag, RaftRefusal::Covered);
        }
        if !self.log.membership().is_joint()
            && let Some(tag) = self.proposals.take_joint_change()
        {
            self.refuse(tag, RaftRefusal::Covered);
        }
        self.event(RaftEvent::SnapshotInstalled(last));
        if *self.log.membership() != membership_before {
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
        let agrees = self.log.holds(*last) && self.log.membership_at(last.index) == membership;
        matches!(self.role_state, RoleState::Leader(_)) && last.term <= self.ballot.term && !agrees
    }

    /// What became of a snapshot that a peer needed.
    pub(crate) fn snapshot_sent(&mut self, to: NodeId, at: LogId, delivered: bool) {
        let last = self.log.last().index;
        if let Some(peer) = self.leading().and_then(|leader| leader.peers.get_mut(&to)) {
            peer.snapshot_sent((delivered && at.index <= last).then_some(at.index));
        }
    }
}
