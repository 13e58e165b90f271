//! Read-only queries for the driver. The crate's head defines *driver*, *ballot* and *base*.

use crate::interface::status::{LeaderStatus, LogPositions, RaftStatus};
use crate::raft::Raft;
use crate::types::basic::{Entry, Index, LogId, Payload, SnapshotMeta};
use crate::types::membership::Membership;
use crate::volatile::progress::Progress;
use crate::volatile::roles::RoleState;

impl<P: Payload> Raft<P> {
    /// The full status. Unlike the other queries, it copies the membership and the progress of all peers.
    #[must_use]
    pub fn status(&self) -> RaftStatus {
        RaftStatus {
            id: self.config.id,
            ballot: self.storage.ballot(),
            role: self.role(),
            leader: self.leader(),
            cause: self.soft_state.cause,
            base: self.storage.log().base(),
            last: self.storage.log().last(),
            durable: self.storage.durable().to(),
            commit: self.storage.commit(),
            applied: self.storage.applied(),
            writes_pending: self.storage.durable().pending(),
            missing: self.storage.missing(),
            membership: self.storage.log().membership().clone(),
            membership_index: self.storage.log().membership_index(),
            leading: match &self.role_state {
                RoleState::Leader(leader) => Some(LeaderStatus {
                    peers: leader.peers.iter().map(|(&id, peer)| (id, Progress::status(peer))).collect(),
                    reads_waiting: leader.reads.count(),
                    uncommitted_weight: leader.uncommitted_weight,
                    transfer: leader.transfer.as_ref().map(|transfer| transfer.to),
                }),
                _ => None,
            },
        }
    }

    /// The ballot and log positions of this member.
    #[must_use]
    pub fn positions(&self) -> LogPositions {
        LogPositions {
            ballot: self.storage.ballot(),
            leads: matches!(self.role_state, RoleState::Leader(_)),
            base: self.storage.log().base(),
            applied: self.storage.applied(),
            commit: self.storage.commit(),
            last: self.storage.log().last(),
        }
    }

    /// The last entry of the log, durable or not.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.storage.log().last()
    }

    /// Whether a proposal made now would be appended.
    #[must_use]
    pub fn accepts_proposals(&self) -> bool {
        self.accepts().is_ok()
    }

    /// Whether this leader has begun a leadership transfer.
    #[must_use]
    pub fn is_transferring(&self) -> bool {
        matches!(&self.role_state, RoleState::Leader(leader) if leader.transfer.is_some())
    }

    /// The membership in force: the newest in the log, committed or not.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        self.storage.log().membership()
    }

    /// The entry that holds the current membership, or the base if that entry is compacted. The membership changes only
    /// if this ID does.
    #[must_use]
    pub fn membership_id(&self) -> LogId {
        self.storage.log().id_at(self.storage.log().membership_index()).unwrap_or(self.storage.log().base())
    }

    /// The index after which all entries are in memory. See [`Input::Evict`](crate::Input::Evict).
    #[must_use]
    pub fn held_from(&self) -> Index {
        self.storage.log().held_from().index
    }

    /// The index up to which the current log is known to be durable on this member.
    #[must_use]
    pub fn durable_to(&self) -> Index {
        self.storage.durable().to()
    }

    /// The last index that was handed to the driver to apply.
    #[must_use]
    pub fn applied(&self) -> Index {
        self.storage.applied()
    }

    /// The entries after `index` that are in memory, with their indexes.
    pub fn entries_after(&self, index: Index) -> impl Iterator<Item = (Index, &Entry<P>)> {
        let first = index.max(self.held_from()).next();
        (first.0..=self.storage.log().last().index.0)
            .filter_map(|entry_index| Some((Index(entry_index), self.storage.log().get(Index(entry_index))?)))
    }

    /// The metadata for a snapshot at `index`. `None` if that index is before the base, or is not applied yet.
    #[must_use]
    pub fn meta_at(&self, index: Index) -> Option<SnapshotMeta> {
        if index > self.storage.applied() {
            return None;
        }
        let last = self.storage.log().id_at(index)?;
        Some(SnapshotMeta { last, membership: self.storage.log().membership_at(index).clone() })
    }
}
