//! Accessors for the driver, cheaper than a full [`RaftStatus`](crate::RaftStatus). Changes nothing.

use crate::membership::Membership;
use crate::progress::Progress;
use crate::raft::Raft;
use crate::roles::RoleState;
use crate::types::{Ballot, Entry, Index, LogId, Payload, SnapshotMeta};

/// Where a member stands in its term and its log, for whoever looks after every step.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct LogPositions {
    /// Term and vote.
    pub ballot: Ballot,
    /// Whether it leads its term.
    pub leads: bool,
    /// The log starts behind this entry.
    pub base: LogId,
    /// How far entries were handed out to apply.
    pub applied: Index,
    /// How far it knows the log to be committed.
    pub commit: Index,
    /// The last entry.
    pub last: LogId,
}

impl<P: Payload> Raft<P> {
    /// Where this member stands.
    #[must_use]
    pub fn positions(&self) -> LogPositions {
        LogPositions {
            ballot: self.ballot,
            leads: matches!(self.role_state, RoleState::Leader(_)),
            base: self.log.base(),
            applied: self.applied,
            commit: self.commit,
            last: self.log.last(),
        }
    }

    /// The last entry of the log, durable or not.
    #[must_use]
    pub fn last(&self) -> LogId {
        self.log.last()
    }

    /// Whether a proposal made now would be appended.
    #[must_use]
    pub fn accepts_proposals(&self) -> bool {
        self.accepts().is_ok()
    }

    /// The membership in force: the newest in the log, committed or not.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        self.log.membership()
    }

    /// The entry by which that membership is in force, or the base of the log if it stands there or before: as long as
    /// it is the same, so is the membership.
    #[must_use]
    pub fn membership_id(&self) -> LogId {
        self.log.id_at(self.log.membership_index()).unwrap_or(self.log.base())
    }

    /// Behind which entry the log is in memory: where its disk begins, or later; see [`Input::Forget`](crate::Input::Forget).
    #[must_use]
    pub fn held_from(&self) -> Index {
        self.log.held_from().index
    }

    /// Up to where the disks of all members hold the log, as far as this leader knows. `None` if it does not lead.
    #[must_use]
    pub fn held_by_all(&self) -> Option<Index> {
        let RoleState::Leader(leader) = &self.role_state else { return None };
        leader.peers.values().map(Progress::matched).chain([self.durable.to()]).min()
    }

    /// How far its disk is known to hold this very log.
    #[must_use]
    pub fn durable_to(&self) -> Index {
        self.durable.to()
    }

    /// How far entries were handed out to apply.
    #[must_use]
    pub fn applied(&self) -> Index {
        self.applied
    }

    /// The entries behind `index`, with their places, as far as they are in memory.
    pub fn entries_after(&self, index: Index) -> impl Iterator<Item = (Index, &Entry<P>)> {
        let first = index.max(self.held_from()).next();
        (first.0..=self.log.last().index.0).filter_map(|place| Some((Index(place), self.log.get(Index(place))?)))
    }

    /// What a snapshot of the state after entry `index` must carry; `None` if that place is not in the log, or
    /// was not handed out to apply.
    #[must_use]
    pub fn meta_at(&self, index: Index) -> Option<SnapshotMeta> {
        let last = self.log.id_at(index).filter(|_| index <= self.applied)?;
        Some(SnapshotMeta { last, membership: self.log.membership_at(index).clone() })
    }
}
