//! Leadership confirmation: the time at which a majority last confirmed this leader. Brokers are answered as by a leader only for a
//! while after that, so a leader that is cut off or stands still does not keep them. Nothing that is written depends on it.

use std::collections::BTreeSet;

use raft::{Envelope, Message, NodeId, Role};

use super::Member;
use crate::{Batch, Now};

/// Rounds in which a leader collects the answers of a majority.
#[derive(Default)]
pub(super) struct Confirmation {
    /// When the last round began that a majority answered, in nanoseconds.
    confirmed: u64,
    began: u64,
    answered: BTreeSet<NodeId>,
}

impl Confirmation {
    /// The votes of its election confirm a new leader.
    pub(super) fn of_new_leader(now: Now) -> Confirmation {
        Confirmation { confirmed: now.nanoseconds, began: now.nanoseconds, answered: BTreeSet::new() }
    }
}

impl Member {
    /// Until when this member may act as leader towards other processes, in nanoseconds. 0 if it does not lead.
    #[must_use]
    pub fn confirmed_until(&self) -> u64 {
        if self.soft_state.role != Role::Leader {
            return 0;
        }
        if self.is_majority(&BTreeSet::new()) {
            return u64::MAX;
        }
        let pacing = self.options.pacing();
        let allowance = self.ensemble.stalls.allowance_milliseconds(pacing).saturating_mul(crate::clock::MILLISECOND);
        self.confirmation.confirmed.saturating_add(pacing.election_max).saturating_add(allowance)
    }

    /// A message of consensus came.
    pub(super) fn check_confirmation(&mut self, now: Now, from: NodeId, envelope: &Envelope<Batch>) {
        let follows = matches!(
            envelope.message,
            Message::HeartbeatResponse { .. } | Message::AppendAccepted { .. } | Message::AppendRejected { .. }
        );
        if !follows || self.soft_state.role != Role::Leader || envelope.term != self.soft_state.term {
            return;
        }
        self.confirmation.answered.insert(from);
        if self.is_majority(&self.confirmation.answered) {
            let confirmed = std::mem::replace(&mut self.confirmation.began, now.nanoseconds);
            self.confirmation.confirmed = confirmed;
            self.confirmation.answered.clear();
        }
    }

    /// Whether these members and this one are a majority, of the old voters too.
    fn is_majority(&self, others: &BTreeSet<NodeId>) -> bool {
        let membership = self.raft.membership();
        [&membership.voters, &membership.outgoing].into_iter().filter(|voters| !voters.is_empty()).all(|voters| {
            2 * voters.iter().filter(|id| **id == self.options.id || others.contains(id)).count() > voters.len()
        })
    }
}
