//! Accessors for the driver, cheaper than a full [`RaftStatus`](crate::RaftStatus). Changes nothing.

use crate::interface::status::{LeaderStatus, LogPositions, RaftStatus};
use crate::raft::Raft;
use crate::types::basic::{Entry, Index, LogId, Payload, SnapshotMeta};
use crate::types::membership::Membership;
use crate::volatile::progress::Progress;
use crate::volatile::roles::RoleState;

impl<P: Payload> Raft<P> {
    /// What this member shows of itself.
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

    /// Where this member stands.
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

    /// The membership in force: the newest in the log, committed or not.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        self.storage.log().membership()
    }

    /// The entry by which that membership is in force, or the base of the log if it stands there or before: as long as
    /// it is the same, so is the membership.
    #[must_use]
    pub fn membership_id(&self) -> LogId {
        self.storage.log().id_at(self.storage.log().membership_index()).unwrap_or(self.storage.log().base())
    }

    /// Behind which entry the log is in memory: where its disk begins, or later; see [`Input::Forget`](crate::Input::Forget).
    #[must_use]
    pub fn held_from(&self) -> Index {
        self.storage.log().held_from().index
    }

    /// Up to where the disks of all members hold the log, as far as this leader knows. `None` if it does not lead.
    #[must_use]
    pub fn held_by_all(&self) -> Option<Index> {
        let RoleState::Leader(leader) = &self.role_state else { return None };
        leader.peers.values().map(Progress::matched).chain([self.storage.durable().to()]).min()
    }

    /// How far its disk is known to hold this very log.
    #[must_use]
    pub fn durable_to(&self) -> Index {
        self.storage.durable().to()
    }

    /// How far entries were handed out to apply.
    #[must_use]
    pub fn applied(&self) -> Index {
        self.storage.applied()
    }

    /// The entries behind `index`, with their places, as far as they are in memory.
    pub fn entries_after(&self, index: Index) -> impl Iterator<Item = (Index, &Entry<P>)> {
        let first = index.max(self.held_from()).next();
        (first.0..=self.storage.log().last().index.0)
            .filter_map(|place| Some((Index(place), self.storage.log().get(Index(place))?)))
    }

    /// What a snapshot of the state after entry `index` must carry; `None` if that place is not in the log, or
    /// was not handed out to apply.
    #[must_use]
    pub fn meta_at(&self, index: Index) -> Option<SnapshotMeta> {
        let last = self.storage.log().id_at(index).filter(|_| index <= self.storage.applied())?;
        Some(SnapshotMeta { last, membership: self.storage.log().membership_at(index).clone() })
    }
}
