//! The times at which a process has heard its peers. They are measured outside the member.

use std::collections::{BTreeMap, BTreeSet};

use node::{Event, NodeId, PeerMessage};
use raft::Membership;

#[derive(Default)]
pub(in crate::world) struct Contact {
    /// When the last Raft message of each peer was taken in.
    heard_at: BTreeMap<NodeId, u64>,
    quorum_heard_at: u64,
}

impl Contact {
    pub(in crate::world) fn note(&mut self, event: &Event, now: u64) {
        if let Event::Peer { from, message: PeerMessage::Raft(_) } = event {
            self.heard_at.insert(*from, now);
        }
    }

    /// The latest time since which member `own` has heard a majority, of this membership or of an earlier one.
    pub(in crate::world) fn quorum_heard_at(&mut self, own: NodeId, membership: &Membership, now: u64) -> u64 {
        let heard_at = |id: &NodeId| if *id == own { now } else { self.heard_at.get(id).copied().unwrap_or(0) };
        let majority_heard_at = |voters: &BTreeSet<NodeId>| {
            let is_majority = |at: &u64| voters.iter().filter(|id| heard_at(id) >= *at).count() > voters.len() / 2;
            voters.iter().map(heard_at).filter(is_majority).max()
        };
        let present = [&membership.voters, &membership.outgoing].into_iter().filter_map(majority_heard_at).min();
        self.quorum_heard_at = self.quorum_heard_at.max(present.unwrap_or(0));
        self.quorum_heard_at
    }
}
