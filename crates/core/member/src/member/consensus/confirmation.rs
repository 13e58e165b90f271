//! Leadership confirmation: the time at which a majority last responded to this leader.
//!
//! Some front ends control other processes, such as brokers, while this member leads. They do so only for a
//! limited time after a confirmation, so a partitioned or paused leader gives up control. The safety of writes does not
//! depend on this time.

use std::collections::BTreeSet;

use raft::{Envelope, Message, NodeId, Raft, Role, SoftState};

use super::stalls::Stalls;
use crate::clock::{Duration, Monotonic};
use crate::member::common::environment::Environment;
use crate::member::common::quorum::is_majority;
use crate::{Batch, Now};

/// Rounds of confirmation. A round ends, and the next one begins, when a majority has responded.
#[derive(Default)]
pub(super) struct Confirmation {
    /// The start of the last completed round.
    confirmed: Monotonic,
    /// The start of the current round.
    began: Monotonic,
    /// The peers that have responded in the current round.
    answered: BTreeSet<NodeId>,
}

impl Confirmation {
    /// The votes of its election confirm a new leader.
    pub(super) fn of_new_leader(now: Now) -> Confirmation {
        Confirmation { confirmed: now.monotonic(), began: now.monotonic(), answered: BTreeSet::new() }
    }

    /// The time until which this member may act as leader towards other processes.
    pub(super) fn confirmed_until(
        &self,
        environment: &Environment,
        raft: &Raft<Batch>,
        soft_state: &SoftState,
        stalls: &Stalls,
    ) -> Monotonic {
        if soft_state.role != Role::Leader {
            return Monotonic::START;
        }

        // The only voter cannot be replaced.
        if is_majority_with(environment, raft, &BTreeSet::new()) {
            return Monotonic::NEVER;
        }

        // Followers bear a silent leader for about an election timeout, which recent stalls extend. This is no lease:
        // followers whose connections break campaign at once.
        let timeouts = environment.options.timeouts();
        let allowance = Duration::from_millis(stalls.allowance_milliseconds(timeouts));
        self.confirmed.saturating_add(timeouts.election_min).saturating_add(allowance)
    }

    /// Counts a Raft message for the current round, if it is a follower's response in this leader's term. Returns
    /// whether the round is complete.
    pub(super) fn check_confirmation(
        &mut self,
        environment: &Environment,
        raft: &Raft<Batch>,
        soft_state: &SoftState,
        now: Now,
        from: NodeId,
        envelope: &Envelope<Batch>,
    ) -> bool {
        // A response of another term, or to another role, says nothing about this leadership.
        if soft_state.role != Role::Leader || envelope.term != soft_state.term {
            return false;
        }

        // A follower that rejects entries lacks earlier ones, but it accepts this leader.
        let follows = matches!(
            envelope.message,
            Message::HeartbeatResponse { .. } | Message::AppendAccepted { .. } | Message::AppendRejected { .. }
        );
        if !follows {
            return false;
        }

        self.answered.insert(from);
        if !is_majority_with(environment, raft, &self.answered) {
            return false;
        }

        // The round's first response may have arrived at its very start, so the majority is known only for that time.
        self.confirmed = self.began;
        self.began = now.monotonic();
        self.answered.clear();
        true
    }

    /// The last time at which a majority has confirmed this member as its leader. The only voter is always confirmed.
    pub(super) fn confirmed_at(&self, environment: &Environment, raft: &Raft<Batch>) -> Monotonic {
        if is_majority_with(environment, raft, &BTreeSet::new()) { Monotonic::NEVER } else { self.confirmed }
    }
}

/// Whether `others` and this member are a majority. A joint membership needs a majority of both voter sets.
fn is_majority_with(environment: &Environment, raft: &Raft<Batch>, others: &BTreeSet<NodeId>) -> bool {
    is_majority(raft.membership(), |id| id == environment.options.id || others.contains(&id))
}
