//! Joining without an operator (`membership.auto_join`): the request of an empty member, and the leader's decision.
//!
//! If the requested ID is in use, the leader replaces the ID's *holder* with the new member, its *successor*. The two
//! have the same ID, but different member numbers (see [`crate::numbering`]).
//!
//! Invariants:
//! - **A member with data never requests its own replacement.** Only a member without a term, vote or entry asks to
//!   join.
//! - **An empty member elects no member with data.** It may have lost a folder with acknowledged entries that the
//!   candidate lacks.
//! - **A member that joins gets a number above all IDs.** Its folder records the number, so the member list in its
//!   configuration never makes it a founder.
//! - **A request never removes a successor.** Each successor has a higher number than the request names.
//! - **A request removes only the member at its own peer address.** A copied configuration must not displace a member
//!   that reboots.
//! - **Only the leader decides, at once.** No request is forwarded or queued, so the evidence of the holder's silence
//!   is never stale.

use std::collections::{BTreeMap, BTreeSet};

use raft::{Membership, NodeId};

use super::changes::Changes;
use super::state::MembershipState;
use crate::change::{ChangeContext, target};
use crate::clock::{Awake, Duration, Monotonic};
use crate::join::{JoinAnswer, JoinRequest};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::numbering::ID_MAX;
use crate::roster::Roster;
use crate::{DiaryKind, Limits, MemberAddress, MembershipChange, Now, Refused, id_of};

/// No ensemble reaches this member number. A request with a higher one could exhaust the numbers.
const NUMBER_MAX: u64 = 1 << 48;
/// The fewest voters among which one can be replaced. With fewer, the others have no quorum without the holder.
const VOTERS_MIN: usize = 3;
/// The maximum length of a stored reason, in characters.
const REASON_MAX: usize = 1000;

/// The state of joining, both as the new member and as the leader.
pub(in crate::member) struct Joining {
    /// Until this time, an empty member gives all listed members the chance to refuse its folder.
    listens_until: Monotonic,
    /// The peers that know this member's number with another folder.
    refused_by: BTreeSet<NodeId>,
    /// The outcome of this member's last join request.
    reason: Option<String>,
    /// As leader: the holders to replace, each with the start of its silence.
    silent_since: BTreeMap<NodeId, Awake>,
}

impl Joining {
    pub(super) fn new(now: Now, limits: &Limits) -> Joining {
        let wait = Duration::from(limits.bootstrap_wait);
        let listens_until = now.monotonic().saturating_add(wait);
        Joining { listens_until, refused_by: BTreeSet::new(), reason: None, silent_since: BTreeMap::new() }
    }

    /// Records a Raft message from a peer, which ends that peer's silence.
    pub(in crate::member) fn heard(&mut self, peer: NodeId) {
        self.silent_since.remove(&peer);
    }

    /// Forgets all silences. Followers exchange no Raft messages, so only a leader can measure them.
    pub(in crate::member) fn leadership_ended(&mut self) {
        self.silent_since.clear();
    }

    /// Whether an empty member still gives the listed members time to refuse its folder.
    pub(super) fn listens(&self, now: Now) -> bool {
        now.monotonic() < self.listens_until
    }

    /// The request with which this member asks to be added. `None` once it has data, or without `membership.auto_join`.
    pub(in crate::member) fn join_request(
        &self,
        environment: &Environment,
        consensus: &Consensus,
    ) -> Option<JoinRequest> {
        if !environment.options.limits.auto_join || !consensus.is_blank() {
            return None;
        }

        let member = environment.options.own()?.clone();
        let is_refused = !self.refused_by.is_empty();
        Some(JoinRequest { ensemble: environment.options.ensemble.clone(), member, is_refused })
    }

    /// Records that a peer knows this member's number with another folder. An empty member then accepts no data under
    /// that number.
    pub(in crate::member) fn folder_refused(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        membership_state: &mut MembershipState,
        by: NodeId,
    ) {
        environment.status_due |= self.refused_by.insert(by);
        if self.join_request(environment, consensus).is_some() {
            membership_state.wait_for_number();
        }
    }

    /// The peers that refuse this member's folder although it has data. Such data come from a leader that never saw the
    /// member's previous folder.
    pub(in crate::member) fn refusing_peers(
        &self,
        consensus: &Consensus,
        connections: &Connections,
        machine: &StateMachine,
        membership_state: &MembershipState,
    ) -> impl Iterator<Item = NodeId> {
        let refuses = |peer: &NodeId| consensus.raft().membership().contains(*peer) && !connections.is_connected(*peer);
        self.refused_by.iter().copied().filter(refuses).filter(|_| !membership_state.is_empty(consensus, machine))
    }

    /// Keeps the outcome of this member's request for the status, and notes each new outcome in the diary.
    pub(in crate::member) fn join_answered(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        reason: &str,
    ) {
        let reason = format!("membership.auto_join: {}", reason.chars().take(REASON_MAX).collect::<String>());
        if consensus.is_blank() && self.reason.as_ref() != Some(&reason) {
            environment.diary.note(DiaryKind::Membership, reason.clone());
            self.reason = Some(reason);
            environment.status_due = true;
        }
    }

    /// The reason why this member has not joined yet, for the status.
    pub(super) fn join_obstacle(&self, consensus: &Consensus) -> Option<String> {
        if consensus.is_blank() { self.reason.clone() } else { None }
    }

    /// The next membership for a join request, or the reason why the request must wait.
    ///
    /// The replacement of a voter takes two requests: one removes the holder, and the next adds the successor.
    pub(super) fn plan_join(
        &mut self,
        environment: &Environment,
        consensus: &Consensus,
        membership_state: &MembershipState,
        changes: &Changes,
        context: ChangeContext,
        request: &JoinRequest,
    ) -> Result<(Membership, JoinAnswer), String> {
        let number = request.member.id;
        let id = id_of(request.member.id);
        if id == 0 || number.0 > NUMBER_MAX {
            return Err(format!("invalid member number {}", number.0));
        }
        if !changes.may_change_members(consensus, membership_state) {
            return Err(Refused::ChangeInFlight.to_string());
        }

        let present = consensus.raft().membership().clone();
        let add = |membership: &Membership, learner: bool| {
            let roster = Roster::of(membership);
            // The joining member accepts only a number above its current one, which may come from a lost ensemble.
            let notes = Roster { last_id: roster.last_id.max(ID_MAX).max(number.0), ..roster }.encode();
            let member = MemberAddress { id: NodeId(id), ..request.member.clone() };
            let added = target(
                &Membership { notes, ..membership.clone() },
                &MembershipChange::Add { member, learner },
                context,
            );
            added.map(|(membership, _)| membership).map_err(|refused| refused.to_string())
        };

        let Some(holder) = present.members().into_iter().find(|member| id_of(*member) == id) else {
            return Ok((add(&present, false)?, JoinAnswer::Adding));
        };

        self.check_replacement(environment, consensus, membership_state, holder, request)?;
        assert!(holder <= number, "a join request never removes a successor");
        let (without, _) =
            target(&present, &MembershipChange::Remove { id: holder }, context).map_err(|reason| reason.to_string())?;
        let learner = present.learners.get(&holder);
        // The holder stays if its successor would be refused.
        let replaced = add(&without, learner.is_some_and(|learner| !learner.promote))?;
        // A learner is replaced in one step, so that the successor of a permanent learner is not promoted.
        Ok((if learner.is_some() { replaced } else { without }, JoinAnswer::Replacing))
    }

    /// Checks that the holder may be removed for this request. Its silence is measured from the first request.
    fn check_replacement(
        &mut self,
        environment: &Environment,
        consensus: &Consensus,
        membership_state: &MembershipState,
        holder: NodeId,
        request: &JoinRequest,
    ) -> Result<(), String> {
        let id = id_of(holder);
        let number = request.member.id;
        let members = membership_state.members();
        let peer = members.get(holder).map(|entry| entry.address.peer.as_str()).unwrap_or_default();
        if peer != request.member.peer {
            return Err(format!(
                "ID {id} belongs to the member at {peer}: use another ID, or `conclave member remove {id}`"
            ));
        }

        if holder > number || (holder == number && !request.is_refused) {
            return Err(format!(
                "member {id} is in the cluster, and waits for connections from the other members to {peer}"
            ));
        }
        let voters = &consensus.raft().membership().voters;
        if voters.contains(&holder) && voters.len() < VOTERS_MIN {
            return Err(format!("ID {id} belongs to a voter, and a replacement needs at least {VOTERS_MIN} voters"));
        }

        let awake = environment.clock.awake();
        let limit = environment.options.limits.replace_after;
        let silent = &mut self.silent_since;
        silent.retain(|member, _| members.get(*member).is_some());
        let since = *silent.entry(holder).or_insert(awake);
        if holder == environment.options.id || awake - since < Duration::from(limit) {
            return Err(format!(
                "ID {id} belongs to another data folder. The leader replaces that member once it has not answered for \
                 membership.replace_after = {limit:?}"
            ));
        }
        Ok(())
    }
}
