//! Membership changes and leadership transfers that this member carries out as leader, one change at a time.
//!
//! A method that returns a [`Response`] has finished a request. The caller sends that response at once.

use std::collections::{BTreeMap, VecDeque};

use raft::{Committed, Input, NodeId, RaftRefusal, Role, Tag};

use super::levels::{final_level, raise_level};
use super::state::MembershipState;
use crate::change::{ChangeContext, target};
use crate::clock::Monotonic;
use crate::member::common::environment::Environment;
use crate::member::common::request::{Requester, Response};
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::message::{Decline, LeaderResponse};
use crate::{Batch, Members, MembershipChange, Now, Refused};

/// The number of changes that may wait behind the current one. Further requests are refused.
const CHANGES_WAITING_MAX: usize = 64;

/// A request whose outcome Raft has not reported yet.
struct PendingChange {
    requester: Requester,
    /// The member that the change concerns. `None` for a leadership transfer.
    subject: Option<NodeId>,
}

/// The changes that are under way or queued at this leader.
#[derive(Default)]
pub(in crate::member) struct Changes {
    /// The requests that are under way in Raft, by their tags.
    under_way: BTreeMap<Tag, PendingChange>,
    /// Changes that arrived while another one was under way, in order. Raft allows only one at a time. A refusal would
    /// surprise operators, because the bootstrap and address updates are changes too.
    waiting: VecDeque<(Requester, MembershipChange)>,
    /// Whether this leader has committed an entry of its own term.
    settled: bool,
    /// The earliest time of the next attempt to propose the ensemble ID.
    found_at: Monotonic,
}

impl Changes {
    /// Proposes, queues or refuses a requested membership change.
    #[must_use]
    pub(in crate::member) fn change_members(
        &mut self,
        environment: &Environment,
        consensus: &mut Consensus,
        membership_state: &MembershipState,
        now: Now,
        (requester, change): (Requester, MembershipChange),
    ) -> Option<Response> {
        assert!(self.waiting.len() <= CHANGES_WAITING_MAX, "the queue of changes is bounded");
        if membership_state.is_changing_members(consensus) && self.waiting.len() < CHANGES_WAITING_MAX {
            self.waiting.push_back((requester, change));
            return None;
        }
        match target(consensus.raft().membership(), &change, change_context(environment, now)) {
            Ok((membership, subject)) => {
                let tag = consensus.new_tag();
                self.track(tag, PendingChange { requester, subject: Some(subject) });
                consensus.step(Input::Reconfigure(tag, membership));
                None
            }
            Err(refused) => Some((requester, LeaderResponse::Refused(refused))),
        }
    }

    /// Proposes the feature level that ends an upgrade, or refuses the request.
    #[must_use]
    pub(in crate::member) fn finish_upgrade(
        &mut self,
        environment: &Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        membership_state: &MembershipState,
        requester: Requester,
    ) -> Option<Response> {
        match final_level(environment, consensus, connections, membership_state) {
            Ok(level) => {
                let tag = raise_level(environment, consensus, connections, membership_state, &level);
                self.track(tag, PendingChange { requester, subject: Some(environment.options.id) });
                None
            }
            Err(reason) => Some((requester, LeaderResponse::Refused(Refused::Invalid(reason)))),
        }
    }

    /// Whether this leader has committed in its term, the ensemble has its ID, and no change is under way.
    pub(super) fn may_change_members(&self, consensus: &Consensus, membership_state: &MembershipState) -> bool {
        self.settled && membership_state.ensemble_id() != 0 && !membership_state.is_changing_members(consensus)
    }

    /// Takes the next queued change, once the previous one is applied.
    pub(in crate::member) fn next_waiting(
        &mut self,
        consensus: &Consensus,
        membership_state: &MembershipState,
    ) -> Option<(Requester, MembershipChange)> {
        self.waiting.pop_front_if(|_| !membership_state.is_changing_members(consensus))
    }

    /// Starts a requested leadership transfer.
    pub(in crate::member) fn hand_over(&mut self, consensus: &mut Consensus, requester: Requester, to: Option<NodeId>) {
        let tag = consensus.transfer_leadership(to);
        self.track(tag, PendingChange { requester, subject: None });
    }

    fn track(&mut self, tag: Tag, pending: PendingChange) {
        let previous = self.under_way.insert(tag, pending);
        assert!(previous.is_none(), "each change has a new tag");
    }

    /// Finishes the change that a committed entry completes, if there is one.
    #[must_use]
    pub(in crate::member) fn change_committed(&mut self, committed: &Committed<Batch>) -> Option<Response> {
        let pending = self.under_way.remove(&committed.tag?)?;
        Some((pending.requester, LeaderResponse::Changed { index: committed.index.0, member: pending.subject? }))
    }

    /// Records an applied entry. A leader may change the membership only after a commit in its own term.
    pub(in crate::member) fn settled_by(&mut self, consensus: &Consensus, committed: &Committed<Batch>) {
        self.settled |= consensus.soft_state().role == Role::Leader && committed.term == consensus.soft_state().term;
    }

    /// Finishes the change that Raft has refused. Returns `None` if `tag` belongs to no change.
    #[must_use]
    pub(in crate::member) fn change_refused(&mut self, tag: Tag, refusal: RaftRefusal) -> Option<Response> {
        let pending = self.under_way.remove(&tag)?;
        let outcome = match Refused::of(refusal) {
            Some(refused) => LeaderResponse::Refused(refused),
            // The refusal is temporary, so the requester retries with this leader or the next.
            None => LeaderResponse::Declined(Decline::NotLeader),
        };
        Some((pending.requester, outcome))
    }

    /// Finishes a leadership transfer. `by` is the new leader.
    #[must_use]
    pub(in crate::member) fn handed_over(&mut self, tag: Tag, by: NodeId) -> Option<Response> {
        let pending = self.under_way.remove(&tag)?;
        Some((pending.requester, LeaderResponse::Led { by }))
    }

    /// Whether to propose the ensemble ID now. If so, the next attempt waits for one heartbeat interval. `is_ready` is
    /// false until the leader is active, and has committed the first revision after a restore.
    #[must_use]
    pub(super) fn begin_founding(
        &mut self,
        environment: &Environment,
        consensus: &Consensus,
        membership_state: &MembershipState,
        now: Now,
        is_ready: bool,
    ) -> bool {
        let unfounded = is_ready && self.settled && membership_state.ensemble_id() == 0;
        // An ID that is in the log but not yet applied must not be replaced.
        let is_proposed = || Members::of(consensus.raft().membership()).ensemble_id != 0;
        if !unfounded || now.monotonic() < self.found_at || is_proposed() {
            return false;
        }
        self.found_at = now.monotonic().saturating_add(environment.options.timeouts().heartbeat);
        true
    }

    /// Drops all requests. Their senders retry with the next leader, or report an unknown outcome.
    pub(super) fn leadership_ended(&mut self) {
        self.under_way.clear();
        self.waiting.clear();
        self.settled = false;
    }
}

/// The inputs for validating a membership change.
pub(super) fn change_context(environment: &Environment, now: Now) -> ChangeContext {
    ChangeContext { learners_max: environment.options.limits.learners, unix_milliseconds: now.unix_milliseconds }
}
