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

use raft::{Input, Membership, Message, NodeId};

use super::{Answer, Member, RequestTag};
use crate::change::target;
use crate::join::{JoinAnswer, JoinRequest};
use crate::numbering::{ID_MAX, id_of};
use crate::roster::Roster;
use crate::{Batch, DiaryKind, Limits, MemberAddress, MembershipChange, Now, Refused};

/// No ensemble reaches this number. A request beyond it would use up the numbers.
const NUMBER_MAX: u64 = 1 << 48;
/// With fewer voters, the others are no quorum without the old holder.
const VOTERS_MIN: usize = 3;
/// Characters of a reason that are kept.
const REASON_MAX: usize = 1000;

/// The state of both sides.
pub(super) struct Joining {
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
    pub(super) fn heard(&mut self, peer: NodeId) {
        self.silent_since.remove(&peer);
    }

    /// Followers do not speak to each other, so their silence means nothing.
    pub(super) fn leadership_ended(&mut self) {
        self.silent_since.clear();
    }
}

impl Member {
    /// The request with which this member asks to be added. `None` once it has data, or without `membership.auto_join`.
    #[must_use]
    pub fn join_request(&self) -> Option<JoinRequest> {
        let member = self.options.own().filter(|_| self.options.limits.auto_join && self.is_blank())?.clone();
        let is_refused = !self.membership.joining.refused_by.is_empty();
        Some(JoinRequest { ensemble: self.options.ensemble.clone(), member, is_refused })
    }

    /// A peer knows this member's number with another folder. An empty member then takes no data under that number.
    pub(super) fn folder_refused(&mut self, by: NodeId) {
        self.schedule.status_due |= self.membership.joining.refused_by.insert(by);
        if self.join_request().is_some() {
            self.membership.wait_for_number();
        }
    }

    /// The members that refuse this member although it has data. Only a leader that never met its lost folder gave it those.
    pub(super) fn refusing_peers(&self) -> impl Iterator<Item = NodeId> {
        let refuses = |peer: &NodeId| self.raft.membership().contains(*peer) && !self.ensemble.connected.contains(peer);
        self.membership.joining.refused_by.iter().copied().filter(refuses).filter(|_| !self.is_empty())
    }

    /// Keeps the outcome of this member's request for its status, and notes each new one.
    pub(super) fn join_answered(&mut self, reason: &str) {
        let reason = format!("membership.auto_join: {}", reason.chars().take(REASON_MAX).collect::<String>());
        if self.is_blank() && self.membership.joining.reason.as_ref() != Some(&reason) {
            self.diary.note(DiaryKind::Membership, reason.clone());
            self.membership.joining.reason = Some(reason);
            self.schedule.status_due = true;
        }
    }

    /// The reason why this member has not joined yet, for people.
    pub(super) fn join_obstacle(&self) -> Option<String> {
        self.membership.joining.reason.clone().filter(|_| self.is_blank())
    }

    /// Whether this member is empty, and must leave a message of consensus unanswered for now.
    pub(super) fn holds_back(&self, now: Now, message: &Message<Batch>) -> bool {
        if !self.options.limits.auto_join || !self.is_empty() {
            return false;
        }
        let asks_for_vote = matches!(message, Message::PreVote { .. } | Message::RequestVote { .. });
        // A leader that never met the lost folder accepts this one. With its data, this member could not be replaced any more.
        let listens = now.nanoseconds < self.membership.joining.listens_until && !self.has_met_all_listed();
        listens || (asks_for_vote && (!self.is_founder() || self.delays_bootstrap()))
    }

    pub(super) fn next_join_request(&mut self, tag: RequestTag) {
        self.forwarder.answer_here(tag, Answer::JoinRequest(self.join_request().map(Box::new)));
    }

    /// Takes the next step for a member that asks to join, if this member leads.
    pub(super) fn join(&mut self, now: Now, tag: RequestTag, request: &JoinRequest) {
        let answer = self.answer_join(now, request);
        self.forwarder.answer_here(tag, Answer::Join(Box::new(answer)));
    }

    fn answer_join(&mut self, now: Now, request: &JoinRequest) -> JoinAnswer {
        if request.ensemble != self.options.ensemble {
            let own = &self.options.ensemble;
            return JoinAnswer::Waiting(format!("the address belongs to ensemble {own:?}: check members.admin"));
        }
        if self.leading.is_none() {
            let members = self.membership.members();
            let leader = self.soft_state.leader;
            return JoinAnswer::NotLeader(leader.and_then(|id| members.get(id)).map(|entry| entry.address.clone()));
        }
        let (membership, answer) = match self.plan_join(now, request) {
            Ok(step) => step,
            Err(why) => return JoinAnswer::Waiting(why),
        };
        if let Some(refusal) = self.raft.refusal_of_change(&membership) {
            return JoinAnswer::Waiting(Refused::of(refusal).unwrap_or(Refused::ChangeInFlight).to_string());
        }
        let MemberAddress { id, name, peer, .. } = &request.member;
        let step = if answer == JoinAnswer::Adding { "adding it" } else { "removing the previous member with its ID" };
        let text = format!("{name} (ID {}) at {peer} asks to join with an empty data folder: {step}", id_of(*id));
        self.diary.note(DiaryKind::Membership, text);
        let tag = self.new_tag();
        self.raft.step(Input::Reconfigure(tag, membership));
        answer
    }

    /// The next membership, or the reason for none.
    fn plan_join(&mut self, now: Now, request: &JoinRequest) -> Result<(Membership, JoinAnswer), String> {
        let number = request.member.id;
        let id = id_of(request.member.id);
        if id == 0 || number.0 > NUMBER_MAX {
            return Err(format!("invalid member number {}", number.0));
        }
        if !self.may_change_members() {
            return Err(Refused::ChangeInFlight.to_string());
        }
        let present = self.raft.membership().clone();
        let context = self.change_context(now);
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
        self.check_replacement(holder, request)?;
        let (without, _) =
            target(&present, &MembershipChange::Remove { id: holder }, context).map_err(|why| why.to_string())?;
        let learner = present.learners.get(&holder);
        // The holder stays if its successor would be refused.
        let replaced = add(&without, learner.is_some_and(|learner| !learner.promote))?;
        // A learner is replaced in one step, so that its successor keeps its standing.
        Ok((if learner.is_some() { replaced } else { without }, JoinAnswer::Replacing))
    }

    /// Whether the member that holds the ID may be removed for this request. The first request starts the time of its silence.
    fn check_replacement(&mut self, holder: NodeId, request: &JoinRequest) -> Result<(), String> {
        let id = id_of(holder);
        let number = request.member.id;
        let members = self.membership.members();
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
        let voters = &self.raft.membership().voters;
        if voters.contains(&holder) && voters.len() < VOTERS_MIN {
            return Err(format!("ID {id} belongs to a voter, and a replacement needs at least {VOTERS_MIN} voters"));
        }
        let awake = self.clock.awake();
        let limit = self.options.limits.replace_after;
        let silent = &mut self.membership.joining.silent_since;
        silent.retain(|member, _| members.get(*member).is_some());
        let since = *silent.entry(holder).or_insert(awake);
        if holder == self.options.id || u128::from(awake - since) < limit.as_nanos() {
            return Err(format!(
                "ID {id} belongs to another data folder. The leader replaces that member once it has not answered for \
                 membership.replace_after = {limit:?}"
            ));
        }
        Ok(())
    }
}
