//! Membership changes and leadership transfers that this member carries out as leader, one change at a time.
//!
//! A method that returns a [`Response`] has finished a request. The caller sends that response at once.

use std::collections::{BTreeMap, VecDeque};

use raft::{Committed, Input, NodeId, RaftRefusal, Role, Tag};

use super::levels::{change_context, final_level, raise_level};
use super::state::MembershipState;
use crate::change::target;
use crate::member::common::environment::Environment;
use crate::member::common::request::{Requester, Response};
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::message::{Decline, LeaderResponse};
use crate::{Batch, Members, MembershipChange, Now, Refused};

/// So many changes wait for the one that is under way; whoever asks for more is refused.
const CHANGES_WAITING_MAX: usize = 64;

/// What somebody asked this leader for.
struct PendingChange {
    asker: Requester,
    /// The member that it is about; `None` for a wish for another leader.
    about: Option<NodeId>,
}

/// The changes that are under way or queued at this leader.
#[derive(Default)]
pub(in crate::member) struct Changes {
    /// The requests that are under way in Raft, by their tags.
    asked: BTreeMap<Tag, PendingChange>,
    /// Changes that were asked of this leader while another one was under way, in order. The core makes one at a time,
    /// and some nobody asked for: the ensemble is founded, members tell their addresses.
    waiting: VecDeque<(Requester, MembershipChange)>,
    /// An entry of the term in which this member leads is committed.
    settled: bool,
    /// When a leader tries to found the ensemble next, in nanoseconds.
    found_at: u64,
}

impl Changes {
    /// Somebody asks this leader for another membership.
    #[must_use]
    pub(in crate::member) fn change_members(
        &mut self,
        environment: &Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        membership_state: &MembershipState,
        now: Now,
        (asker, change): (Requester, MembershipChange),
    ) -> Option<Response> {
        assert!(self.waiting.len() <= CHANGES_WAITING_MAX, "the queue of changes is bounded");
        if membership_state.is_changing_members(consensus) && self.waiting.len() < CHANGES_WAITING_MAX {
            self.waiting.push_back((asker, change));
            return None;
        }
        match target(consensus.raft().membership(), &change, change_context(environment, consensus, connections, now)) {
            Ok((membership, about)) => {
                let tag = consensus.new_tag();
                self.track(tag, PendingChange { asker, about: Some(about) });
                consensus.step(Input::Reconfigure(tag, membership));
                None
            }
            Err(refused) => Some((asker, LeaderResponse::Refused(refused))),
        }
    }

    /// Somebody asks this leader to end an upgrade.
    #[must_use]
    pub(in crate::member) fn finish_upgrade(
        &mut self,
        environment: &Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        membership_state: &MembershipState,
        asker: Requester,
    ) -> Option<Response> {
        match final_level(environment, consensus, connections, membership_state) {
            Ok(level) => {
                let tag = raise_level(environment, consensus, connections, &level);
                self.track(tag, PendingChange { asker, about: Some(environment.options.id) });
                None
            }
            Err(why) => Some((asker, LeaderResponse::Refused(Refused::Invalid(why)))),
        }
    }

    /// Whether the ensemble is founded and no change of the membership is under way.
    pub(super) fn may_change_members(&self, consensus: &Consensus, membership_state: &MembershipState) -> bool {
        self.settled && membership_state.ensemble_id() != 0 && !membership_state.is_changing_members(consensus)
    }

    /// The next change in line, once the one before it is through.
    pub(in crate::member) fn next_waiting(
        &mut self,
        consensus: &Consensus,
        membership_state: &MembershipState,
    ) -> Option<(Requester, MembershipChange)> {
        self.waiting.pop_front_if(|_| !membership_state.is_changing_members(consensus))
    }

    /// Somebody asks this leader for another leader.
    pub(in crate::member) fn hand_over(&mut self, consensus: &mut Consensus, asker: Requester, to: Option<NodeId>) {
        let tag = consensus.transfer_leadership(to);
        self.track(tag, PendingChange { asker, about: None });
    }

    fn track(&mut self, tag: Tag, pending: PendingChange) {
        let previous = self.asked.insert(tag, pending);
        assert!(previous.is_none(), "each change has a new tag");
    }

    /// Finishes the change that a committed entry completes, if there is one.
    #[must_use]
    pub(in crate::member) fn change_committed(&mut self, committed: &Committed<Batch>) -> Option<Response> {
        let pending = self.asked.remove(&committed.tag?)?;
        Some((pending.asker, LeaderResponse::Changed { index: committed.index.0, member: pending.about? }))
    }

    /// An entry is committed and applied: once it is one of its own term, a leader may found the ensemble.
    pub(in crate::member) fn settled_by(&mut self, consensus: &Consensus, committed: &Committed<Batch>) {
        self.settled |= consensus.soft_state().role == Role::Leader && committed.term == consensus.soft_state().term;
    }

    /// Finishes the change that Raft has refused. Returns `None` if `tag` belongs to no change.
    #[must_use]
    pub(in crate::member) fn change_refused(&mut self, tag: Tag, refusal: RaftRefusal) -> Option<Response> {
        let pending = self.asked.remove(&tag)?;
        let outcome = match Refused::of(refusal) {
            Some(refused) => LeaderResponse::Refused(refused),
            // Soon this leader can, or another one.
            None => LeaderResponse::Declined(Decline::NotLeader),
        };
        Some((pending.asker, outcome))
    }

    /// Leadership is where somebody wanted it.
    #[must_use]
    pub(in crate::member) fn handed_over(&mut self, tag: Tag, by: NodeId) -> Option<Response> {
        let pending = self.asked.remove(&tag)?;
        Some((pending.asker, LeaderResponse::Led { by }))
    }

    /// Whether to propose the ensemble's number now. If so, the next attempt waits for one heartbeat interval.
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
        // A number that is in the log and not applied yet stays the number.
        let is_proposed = || Members::of(consensus.raft().membership()).ensemble_id != 0;
        if !unfounded || now.nanoseconds < self.found_at || is_proposed() {
            return false;
        }
        self.found_at = now.nanoseconds.saturating_add(environment.options.pacing().heartbeat);
        true
    }

    /// Drops all requests. Their senders retry with the next leader, or report an unknown outcome.
    pub(super) fn leadership_ended(&mut self) {
        self.asked.clear();
        self.waiting.clear();
        self.settled = false;
    }
}
