//! Leadership confirmation: the time at which a majority last responded to this leader.
//!
//! Some front ends control other processes, such as brokers, while this member leads. They do so only for a
//! limited time after a confirmation, so a partitioned or paused leader gives up control. The safety of writes does not
//! depend on this time.

use std::collections::BTreeSet;

use raft::{Envelope, Message, NodeId, Raft, Role, SoftState};

use super::stalls::Stalls;
use crate::member::common::environment::Environment;
use crate::member::common::quorum::is_majority;
use crate::{Batch, Now};

/// Rounds of confirmation. A round ends, and the next one begins, when a majority has responded.
#[derive(Default)]
pub(super) struct Confirmation {
    /// The start of the last completed round, in nanoseconds.
    confirmed: u64,
    /// The start of the current round, in nanoseconds.
    began: u64,
    /// The peers that have responded in the current round.
    answered: BTreeSet<NodeId>,
}

impl Confirmation {
    /// The votes of its election confirm a new leader.
    pub(super) fn of_new_leader(now: Now) -> Confirmation {
        Confirmation { confirmed: now.nanoseconds, began: now.nanoseconds, answered: BTreeSet::new() }
    }

    /// The time until which this member may act as leader towards other processes, in nanoseconds. 0 if it does not
    /// lead.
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
        self.confirmed.saturating_add(pacing.election_min).saturating_add(allowance)
    }

    /// Counts a Raft message for the current round, if it is a follower's response in this leader's term.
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

/// Whether `others` and this member are a majority. A joint membership needs a majority of both voter sets.
fn is_majority_with(environment: &Environment, raft: &Raft<Batch>, others: &BTreeSet<NodeId>) -> bool {
    is_majority(raft.membership(), |id| id == environment.options.id || others.contains(&id))
}
