//! Leadership confirmation: the time at which a majority last confirmed this leader. Brokers are answered as by a leader only for a
//! while after that, so a leader that is cut off or stands still does not keep them. Nothing that is written depends on it.

use std::collections::BTreeSet;

use raft::{Envelope, Message, NodeId, Raft, Role, SoftState};

use super::stalls::Stalls;
use crate::member::common::environment::Environment;
use crate::member::common::quorum::is_majority;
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

    /// Until when this member may act as leader towards other processes, in nanoseconds. 0 if it does not lead.
    pub(super) fn confirmed_until(
        &self,
        environment: &Environment,
        raft: &Raft<Batch>,
        soft_state: &SoftState,
        stalls: &Stalls,
    ) -> u64 {
        if soft_state.role != Role::Leader {
            return 0;
        }
        if is_majority_with(environment, raft, &BTreeSet::new()) {
            return u64::MAX;
        }
        let pacing = environment.options.pacing();
        let allowance = stalls.allowance_milliseconds(pacing).saturating_mul(crate::clock::MILLISECOND);
        self.confirmed.saturating_add(pacing.election_max).saturating_add(allowance)
    }

    /// A message of consensus came.
    pub(super) fn check_confirmation(
        &mut self,
        environment: &Environment,
        raft: &Raft<Batch>,
        soft_state: &SoftState,
        now: Now,
        from: NodeId,
        envelope: &Envelope<Batch>,
    ) {
        let follows = matches!(
            envelope.message,
            Message::HeartbeatResponse { .. } | Message::AppendAccepted { .. } | Message::AppendRejected { .. }
        );
        if !follows || soft_state.role != Role::Leader || envelope.term != soft_state.term {
            return;
        }
        self.answered.insert(from);
        if is_majority_with(environment, raft, &self.answered) {
            let confirmed = std::mem::replace(&mut self.began, now.nanoseconds);
            self.confirmed = confirmed;
            self.answered.clear();
        }
    }
}

/// Whether these members and this one are a majority, of the old voters too.
fn is_majority_with(environment: &Environment, raft: &Raft<Batch>, others: &BTreeSet<NodeId>) -> bool {
    is_majority(raft.membership(), |id| id == environment.options.id || others.contains(&id))
}
