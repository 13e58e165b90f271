//! Leader election (thesis §3.4): PreVote (§9.6), RequestVote, the election restriction (§3.6.1) and disruptive servers (§4.2.3).
//!
//! Three rules protect a healthy leader:
//! - *PreVote.* Before a member raises its term, it asks whether a majority would vote for it.
//! - *Leader stickiness.* A member that heard a leader within the shortest election timeout refuses PreVote and RequestVote.
//!   The exceptions are a leadership transfer and a request of that leader itself. A candidate that got the member's vote
//!   counts as its leader meanwhile.
//! - *Fast failover.* A member that loses its connection to the leader campaigns at once. A voter grants the request only if it
//!   lost the connection too, or heard nothing for an election timeout. So one bad link deposes no leader.
//!
//! Two rules keep votes honest across crashes. A vote leaves only when it is durable. And a candidate asks for
//! votes only for a log that is durable: were it to lose its tail in a crash and campaign again in the same
//! term, old votes would come in for a log it no longer has. Its own ballot may still be on its way to the
//! disk while it asks, but it does not lead before that is durable.
//!
//! A leader that removes itself may lose its place while it alone holds the last membership. It cannot campaign then, and the others
//! may still need its vote. So it does not hold that last membership against them.
//!
//! A member whose disk was damaged knows how far it had acknowledged the log, and its ballot survived. It judges a candidate
//! by that place, not by where its log ends now: so it votes for nobody for whom it would not have voted undamaged, and
//! whatever it helped to commit is in the log of every leader that it helps to elect. It does not campaign, for it would
//! vote for a log that lacks what it acknowledged: its own.

use crate::interface::effects::TimerReset;
use crate::interface::events::{Cause, ElectionKind, RaftEvent, TallyEnd, Trigger};
use crate::interface::refusal::RaftRefusal;
use crate::raft::Raft;
use crate::storage::state::Storage;
use crate::types::basic::{Ballot, LogId, Payload, Term};
use crate::types::message::{Message, VoteRefusal};
use crate::types::node_id::NodeId;
use crate::types::quorum;
use crate::types::quorum::Outcome;
use crate::volatile::roles::{Candidate, Follower, RoleState};

impl<P: Payload> Raft<P> {
    /// The election timer ran out.
    pub(super) fn election_timeout_elapsed(&mut self) {
        self.age_offer();
        match &self.role_state {
            RoleState::Leader(_) => self.leader_timeout(),
            RoleState::Follower(follower) => {
                let mut former = Follower { appended: None, alive: None, ..follower.clone() };
                let trigger = match former {
                    Follower { lost: Some(leader), .. } => Trigger::ConnectionLost { leader },
                    Follower { deposed: true, .. } => Trigger::Deposed,
                    Follower { leader, .. } => Trigger::TimedOut { leader },
                };
                // Evidence against a leader that is not known any more hurried nothing: the timer ran its whole time.
                let is_stale = former.leader.is_none() && former.lost.is_some();
                former.silent |= matches!(trigger, Trigger::TimedOut { .. }) || is_stale;
                self.pre_campaign(trigger, former);
            }
            RoleState::PreCandidate(candidate) | RoleState::Candidate(candidate) => {
                let former = Follower { silent: true, ..candidate.former.clone() };
                // The first reason stays the reason; but a transfer is good for one election only.
                let trigger = match candidate.trigger {
                    Trigger::Transfer { .. } => Trigger::TimedOut { leader: former.leader },
                    trigger => trigger,
                };
                self.end_election(TallyEnd::TimedOut);
                self.pre_campaign(trigger, former);
            }
        }
    }

    /// No leader was heard for the shortest election timeout.
    pub(super) fn leader_silent(&mut self) {
        match &mut self.role_state {
            RoleState::Follower(follower) => follower.silent = true,
            RoleState::PreCandidate(candidate) | RoleState::Candidate(candidate) => candidate.former.silent = true,
            RoleState::Leader(_) => {}
        }
    }

    /// Whether this member may campaign at all.
    fn is_electable(&self) -> bool {
        let campaigns_end = self.storage.term().next().is_none_or(|term| term == Term(u64::MAX));
        self.storage.log().membership().is_voter(self.config.id) && self.storage.missing().is_none() && !campaigns_end
    }

    /// Asks whether an election could be won.
    fn pre_campaign(&mut self, trigger: Trigger, former: Follower) {
        self.outbox.reset_timer(TimerReset::Election);
        if !self.is_electable() {
            if let RoleState::Follower(follower) = &mut self.role_state {
                follower.silent |= former.silent;
            } else {
                self.set_role(RoleState::Follower(former), Cause::MembershipChanged);
            }
            return;
        }
        let alone = self.storage.log().membership().all_voters().len() == 1;
        let trigger = if alone { Trigger::Alone } else { trigger };
        let mut candidate = Candidate::new(trigger, former);
        candidate.granted.insert(self.config.id);
        self.set_role(RoleState::PreCandidate(candidate), Cause::Campaigns(trigger));
        let last = self.storage.log().last();
        self.send_to_voters(&Message::PreVote { last });
        self.decide();
    }

    /// Asks for votes in a new term.
    fn campaign(&mut self, trigger: Trigger) {
        let term = self.storage.term().next().expect("checked before the pre-vote and the transfer");
        self.withdraw_offer(RaftRefusal::NotLeader { hint: None });
        let transfer = matches!(trigger, Trigger::Transfer { .. });
        let last = self.storage.log().last();
        self.storage.set_ballot(Ballot { term, vote: Some(self.config.id) });
        self.outbox.reset_timer(TimerReset::Election);
        let lost = if let Trigger::ConnectionLost { leader } = trigger { Some(leader) } else { None };
        let former = Follower { silent: true, lost, ..Follower::default() };
        self.set_role(RoleState::Candidate(Candidate::new(trigger, former)), Cause::Campaigns(trigger));
        self.send_to_voters(&Message::RequestVote { last, transfer });
    }

    fn send_to_voters(&mut self, question: &Message<P>) {
        for voter in self.storage.log().membership().all_voters() {
            if voter != self.config.id {
                self.send(voter, question.clone());
            }
        }
    }

    /// The leader asks this member to take over.
    pub(super) fn handle_timeout_now(&mut self, leader: NodeId) {
        if self.is_electable() && matches!(self.role_state, RoleState::Follower(_)) {
            self.campaign(Trigger::Transfer { from: leader });
        }
    }

    /// Somebody in term `asked` would like to lead the next one.
    pub(super) fn handle_pre_vote(&mut self, from: NodeId, asked: Term, last: LogId) {
        let refusal = if self.role_state.protects_leader_from(from) {
            Some(VoteRefusal::LeaderAlive(self.leader()))
        } else {
            refusal_of_candidate(&self.storage, self.config.id, last)
        };
        if let Some(VoteRefusal::LogBehind { .. }) = refusal
            && !matches!(self.role_state, RoleState::Candidate(_))
        {
            // Who asks misses the leader as well, and would help this member. A moment ago it may have refused to: then
            // neither would ask again before a whole timeout is over.
            self.outbox.reset_timer(TimerReset::Quick);
        }
        if let Some(why) = refusal {
            return self.refuse_pre_vote(from, asked, why);
        }
        let term = asked.next().unwrap_or(asked);
        self.outbox.event(RaftEvent::Granted { kind: ElectionKind::PreVote, to: from, term });
        self.send(from, Message::PreVoteResponse { asked, refusal: None });
    }

    /// Somebody wants this member's vote in the present term.
    pub(super) fn handle_request_vote(&mut self, from: NodeId, asked: Term, last: LogId) {
        let refusal = match self.storage.ballot().vote {
            Some(other) if other != from => Some(VoteRefusal::VotedFor(other)),
            _ => match self.leader() {
                Some(leader) if leader != from => Some(VoteRefusal::LeaderAlive(Some(leader))),
                _ => refusal_of_candidate(&self.storage, self.config.id, last),
            },
        };
        if let Some(why) = refusal {
            if matches!(self.role_state, RoleState::Candidate(_)) {
                // Two candidates split the vote: whoever draws the shorter delay wins the next term, if the other hears
                // of it before its own is over.
                self.outbox.reset_timer(TimerReset::Split);
            }
            return self.refuse_vote(from, asked, why);
        }
        if self.storage.ballot().vote.is_none() {
            self.storage.set_ballot(Ballot { term: self.storage.term(), vote: Some(from) });
            self.outbox.event(RaftEvent::Granted { kind: ElectionKind::Vote, to: from, term: self.storage.term() });
            if matches!(self.role_state, RoleState::PreCandidate(_)) {
                // It would go on to campaign against the one it has just voted for.
                self.become_follower(self.storage.term(), self.leader(), Cause::Voted { to: from });
            }
        }
        if let RoleState::Follower(follower) = &mut self.role_state {
            // A leader may be about to appear: give it the time of one.
            let Follower { leader, lost, .. } = *follower;
            let offered = follower.offered.take();
            *follower = Follower { leader, elects: Some(from), lost, offered, ..Follower::default() };
            self.outbox.reset_timer(TimerReset::Election);
        }
        self.send(from, Message::RequestVoteResponse { asked, refusal: None });
    }

    pub(super) fn refuse_pre_vote(&mut self, to: NodeId, asked: Term, why: VoteRefusal) {
        let term = asked.next().unwrap_or(asked);
        self.outbox.event(RaftEvent::Refused { kind: ElectionKind::PreVote, to, term, why });
        self.send(to, Message::PreVoteResponse { asked, refusal: Some(why) });
    }

    pub(super) fn refuse_vote(&mut self, to: NodeId, asked: Term, why: VoteRefusal) {
        self.outbox.event(RaftEvent::Refused { kind: ElectionKind::Vote, to, term: asked, why });
        self.send(to, Message::RequestVoteResponse { asked, refusal: Some(why) });
    }

    /// An answer to a pre-vote that was asked in term `asked`.
    pub(super) fn handle_pre_vote_response(&mut self, from: NodeId, asked: Term, refusal: Option<VoteRefusal>) {
        let known = self.storage.log().membership().is_voter(from) && asked == self.storage.term();
        if let RoleState::PreCandidate(candidate) = &mut self.role_state
            && known
        {
            candidate.note(from, refusal);
            self.decide();
        }
    }

    /// An answer to a vote that was asked for in term `asked`.
    pub(super) fn handle_vote_response(&mut self, from: NodeId, asked: Term, refusal: Option<VoteRefusal>) {
        let known = self.storage.log().membership().is_voter(from) && asked == self.storage.term();
        if let RoleState::Candidate(candidate) = &mut self.role_state
            && known
        {
            candidate.note(from, refusal);
            self.decide();
        }
    }

    /// A candidate's writes progress: its own vote counts from when it is durable.
    pub(super) fn own_vote_written(&mut self) {
        if self.storage.durable().ballot() == self.storage.ballot()
            && let RoleState::Candidate(candidate) = &mut self.role_state
        {
            candidate.granted.insert(self.config.id);
            self.decide();
        }
    }

    /// Looks at the answers so far.
    fn decide(&mut self) {
        let (RoleState::PreCandidate(candidate) | RoleState::Candidate(candidate)) = &self.role_state else {
            return;
        };
        let trigger = candidate.trigger;
        let former = candidate.former.clone();
        let own_vote_counts = candidate.granted.contains(&self.config.id);
        let outcome = quorum::outcome(self.storage.deciding_membership(), |id| candidate.answer(id));
        let is_trial = matches!(self.role_state, RoleState::PreCandidate(_));
        match outcome {
            Outcome::Open => {}
            Outcome::Won if is_trial => {
                self.end_election(TallyEnd::Won);
                self.campaign(trigger);
            }
            Outcome::Won if own_vote_counts => {
                let votes = candidate.granted.len();
                let voters = self.storage.log().membership().all_voters().len();
                self.end_election(TallyEnd::Won);
                self.become_leader(Cause::Elected { trigger, votes, voters });
            }
            Outcome::Won => {}
            Outcome::Lost => {
                self.end_election(TallyEnd::Lost);
                let cause = if is_trial { Cause::PreVoteFailed } else { Cause::ElectionLost };
                self.set_role(RoleState::Follower(former), cause);
            }
        }
    }

    /// Writes down how this member's asking for votes ended.
    pub(super) fn end_election(&mut self, end: TallyEnd) {
        let (kind, term, candidate) = match &self.role_state {
            RoleState::PreCandidate(candidate) => (ElectionKind::PreVote, self.storage.term().next(), candidate),
            RoleState::Candidate(candidate) => (ElectionKind::Vote, Some(self.storage.term()), candidate),
            RoleState::Follower(_) | RoleState::Leader(_) => return,
        };
        let voters = self.storage.log().membership().all_voters();
        let silent = voters.iter().copied().filter(|&voter| candidate.answer(voter).is_none()).collect();
        let tallied = RaftEvent::Tallied {
            kind,
            term: term.unwrap_or(self.storage.term()),
            end,
            granted: candidate.granted.iter().copied().collect(),
            refused: candidate.refused.iter().map(|(&id, &why)| (id, why)).collect(),
            silent,
        };
        self.outbox.event(tallied);
    }
}

/// What speaks against a candidate whose log ends at `asker`. What this member misses lies behind the end of its log.
fn refusal_by_log<P: Payload>(storage: &Storage<P>, asker: LogId) -> Option<VoteRefusal> {
    let own = storage.log().last();
    match storage.missing() {
        Some(missing) if asker < missing => Some(VoteRefusal::Repairing(missing)),
        _ => (asker < own).then_some(VoteRefusal::LogBehind { asker, own }),
    }
}

/// What speaks against a candidate's log, except for entries that the new voters alone protect.
fn refusal_of_candidate<P: Payload>(storage: &Storage<P>, own: NodeId, asker: LogId) -> Option<VoteRefusal> {
    let refusal = refusal_by_log(storage, asker)?;
    (!matches!(refusal, VoteRefusal::LogBehind { .. }) || !is_outgoing_for(storage, own, asker)).then_some(refusal)
}

/// Whether this member votes no more, and the candidate's log ends in the joint membership that removes it. The candidate then
/// needs a majority of the new voters as well, and every later commit needed one too. So those voters protect all that it lacks.
///
/// - This log holds the settled membership, so the joint one is committed. The candidate has it and all entries before it.
/// - A later entry is committed by a majority of the new voters, or behind an entry that is. New voters make no exception.
/// - The member still votes once a term, so two majorities of one term still meet.
fn is_outgoing_for<P: Payload>(storage: &Storage<P>, own: NodeId, asker: LogId) -> bool {
    if storage.log().membership().is_voter(own)
        || asker.index < storage.log().base().index
        || !storage.log().holds(asker)
    {
        return false;
    }
    let membership = storage.log().membership_at(asker.index);
    membership.outgoing.contains(&own) && !membership.voters.contains(&own)
}
