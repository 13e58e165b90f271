//! Joining without an operator (`membership.auto_join`): the request of an empty member, and the leader's decision. It may not know
//! how a request travels.
//!
//! Invariants:
//! - **A folder with data is never replaced by its own member.** Only a member that has promised nothing makes a request.
//! - **An empty member elects no member with data.** It may have lost a folder whose acknowledgements the candidate lacks.
//! - **A member that joins gets a number above all IDs.** Its folder records the number, so its file's list never makes it a founder.
//! - **A request never removes a successor.** Each successor has a higher number than the request names.
//! - **A request removes only the member at its own peer address.** A copied file must not displace a member that reboots.
//! - **Only the leader decides, at once.** No request is forwarded or queued, so the silence of the old holder is never old news.

use std::collections::{BTreeMap, BTreeSet};

use raft::{Membership, NodeId};

use super::changes::Changes;
use super::state::MembershipState;
use crate::change::{ChangeContext, target};
use crate::join::{JoinAnswer, JoinRequest};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::numbering::ID_MAX;
use crate::roster::Roster;
use crate::{DiaryKind, Limits, MemberAddress, MembershipChange, Now, Refused, id_of};

/// No ensemble reaches this number. A request beyond it would use up the numbers.
const NUMBER_MAX: u64 = 1 << 48;
/// With fewer voters, the others are no quorum without the old holder.
const VOTERS_MIN: usize = 3;
/// Characters of a reason that are kept.
const REASON_MAX: usize = 1000;

/// The state of both sides.
pub(in crate::member) struct Joining {
    /// Until this time, in nanoseconds, an empty member gives all listed members the chance to refuse its folder.
    listens_until: u64,
    /// The peers that know this member's number with another folder.
    refused_by: BTreeSet<NodeId>,
    /// The outcome of its last request.
    reason: Option<String>,
    /// As leader: the members that a request wants to replace, and the time awake since which each has been silent.
    silent_since: BTreeMap<NodeId, u64>,
}

impl Joining {
    pub(super) fn new(now: Now, limits: &Limits) -> Joining {
        let wait = u64::try_from(limits.bootstrap_wait.as_nanos()).unwrap_or(u64::MAX);
        let listens_until = now.nanoseconds.saturating_add(wait);
        Joining { listens_until, refused_by: BTreeSet::new(), reason: None, silent_since: BTreeMap::new() }
    }

    /// A peer takes part in consensus.
    pub(in crate::member) fn heard(&mut self, peer: NodeId) {
        self.silent_since.remove(&peer);
    }

    /// Followers do not speak to each other, so their silence means nothing.
    pub(in crate::member) fn leadership_ended(&mut self) {
        self.silent_since.clear();
    }

    /// Whether an empty member still gives the listed members time to refuse its folder.
    pub(super) fn listens(&self, now: Now) -> bool {
        now.nanoseconds < self.listens_until
    }

    /// The request with which this member asks to be added. `None` once it has data, or without `membership.auto_join`.
    pub(in crate::member) fn join_request(
        &self,
        environment: &Environment,
        consensus: &Consensus,
    ) -> Option<JoinRequest> {
        let member =
            environment.options.own().filter(|_| environment.options.limits.auto_join && consensus.is_blank())?.clone();
        let is_refused = !self.refused_by.is_empty();
        Some(JoinRequest { ensemble: environment.options.ensemble.clone(), member, is_refused })
    }

    /// A peer knows this member's number with another folder. An empty member then takes no data under that number.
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

    /// The members that refuse this member although it has data. Only a leader that never met its lost folder gave it those.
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

    /// Keeps the outcome of this member's request for its status, and notes each new one.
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

    /// The reason why this member has not joined yet, for people.
    pub(super) fn join_obstacle(&self, consensus: &Consensus) -> Option<String> {
        self.reason.clone().filter(|_| consensus.is_blank())
    }

    /// The next membership, or the reason for none.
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
        if !context.reuses_ids {
            return Err("a member runs a version that is too old: upgrade it, or use `conclave member add`".into());
        }
        let add = |membership: &Membership, learner: bool| {
            let roster = Roster::of(membership);
            // The member takes only a number above its own, which may stem from a lost ensemble.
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
        let (without, _) =
            target(&present, &MembershipChange::Remove { id: holder }, context).map_err(|why| why.to_string())?;
        let learner = present.learners.get(&holder);
        // The holder stays if its successor would be refused.
        let replaced = add(&without, learner.is_some_and(|learner| !learner.promote))?;
        // A learner is replaced in one step, so that its successor keeps its standing.
        Ok((if learner.is_some() { replaced } else { without }, JoinAnswer::Replacing))
    }

    /// Whether the member that holds the ID may be removed for this request. The first request starts the time of its silence.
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
        if holder == environment.options.id || u128::from(awake - since) < limit.as_nanos() {
            return Err(format!(
                "ID {id} belongs to another data folder. The leader replaces that member once it has not answered for \
                 membership.replace_after = {limit:?}"
            ));
        }
        Ok(())
    }
}
