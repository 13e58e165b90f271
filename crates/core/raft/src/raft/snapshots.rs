//! Log compaction and InstallSnapshot (thesis chapter 5).
//!
//! The log cannot grow for ever. Once a durable snapshot covers applied entries, the member discards them. It keeps the
//! ID of the last one, called the *base*, and the membership at that entry. A follower that needs discarded entries
//! gets a snapshot instead.
//!
//! A snapshot holds only committed entries. If the follower's log contains the snapshot's last entry, the entries after
//! it stay. Otherwise the whole log is discarded (§5.1). For example, with a snapshot that ends at 5@2:
//!
//! ```text
//! log before     log after
//! 4@2 5@2 6@2    base 5@2, then 6@2
//! 4@1 5@1 6@1    base 5@2, no entries
//! ```
//!
//! The driver creates, transfers and loads snapshots, and reports the results to this crate.

use crate::interface::events::Cause;
use crate::interface::refusal::RaftRefusal;
use crate::raft::Raft;
use crate::types::basic::{LogId, Payload, SnapshotMeta, Term};
use crate::types::message::is_valid_id;
use crate::types::node_id::NodeId;
use crate::volatile::roles::RoleState;

impl<P: Payload> Raft<P> {
    /// Installs a peer's snapshot, unless it is invalid or its entries are committed here already.
    pub(super) fn install(&mut self, meta: SnapshotMeta) {
        let last = meta.last;
        if last.index <= self.storage.commit() || !self.is_valid_snapshot(&meta) {
            return;
        }

        if last.term > self.storage.term() {
            // The snapshot arrived before any message of its term.
            self.become_follower(last.term, None, Cause::SnapshotOfLaterTerm(last.term));
        }

        let membership_before = self.storage.log().membership().clone();
        if self.storage.log().holds(last) {
            // Commit first: a leader subtracts these entries from its uncommitted bytes, so they must still be there.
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

    /// Whether a correct peer could have sent this snapshot.
    fn is_valid_snapshot(&self, meta: &SnapshotMeta) -> bool {
        is_valid_id(meta.last)
            && meta.last.term < Term(u64::MAX)
            && meta.membership.validate().is_ok()
            && !self.contradicts_leader(meta)
    }

    /// Whether this member leads, and a snapshot of its own or an earlier term disagrees with its log. Such a snapshot
    /// is invalid, because a leader has all committed entries.
    fn contradicts_leader(&self, meta: &SnapshotMeta) -> bool {
        let SnapshotMeta { last, membership } = meta;
        let agrees = self.storage.log().holds(*last) && self.storage.log().membership_at(last.index) == membership;
        matches!(self.role_state, RoleState::Leader(_)) && last.term <= self.storage.term() && !agrees
    }

    /// Records the outcome of a snapshot transfer, so that probing of the peer resumes.
    pub(super) fn snapshot_sent(&mut self, to: NodeId, at: LogId, delivered: bool) {
        let last = self.storage.log().last().index;
        if let Some(peer) = self.role_state.leading().and_then(|leader| leader.peers.get_mut(&to)) {
            peer.snapshot_sent((delivered && at.index <= last).then_some(at.index));
        }
    }
}
