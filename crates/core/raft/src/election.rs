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

use crate::drain::SendCondition;
use crate::effects::{RaftRefusal, TimerReset};
use crate::events::{Cause, ElectionKind, RaftEvent, TallyEnd, Trigger};
use crate::message::{Message, VoteRefusal};
use crate::quorum::{self, Outcome};
use crate::raft::Raft;
use crate::roles::{Candidate, Follower, RoleState};
use crate::types::{Ballot, LogId, NodeId, Payload, Term};

impl<P: Payload> Raft<P> {
    /// The election timer ran out.
    pub(crate) fn election_timeout_elapsed(&mut self) {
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
    pub(crate) fn leader_silent(&mut self) {
        match &mut self.role_state {
            RoleState::Follower(follower) => follower.silent = true,
            RoleState::PreCandidate(candidate) | RoleState::Candidate(candidate) => candidate.former.silent = true,
            RoleState::Leader(_) => {}
        }
    }

    /// Whether this member may campaign at all.
    fn is_electable(&self) -> bool {
        let campaigns_end = self.ballot.term.next().is_none_or(|term| term == Term(u64::MAX));
        self.log.membership().is_voter(self.config.id) && self.missing.is_none() && !campaigns_end
    }

    /// Asks whether an election could be won.
    fn pre_campaign(&mut self, trigger: Trigger, former: Follower) {
        self.outbox.effects.timer = Some(TimerReset::Election);
        if !self.is_electable() {
            if let RoleState::Follower(follower) = &mut self.role_state {
                follower.silent |= former.silent;
            } else {
                self.set_role(RoleState::Follower(former), Cause::MembershipChanged);
            }
            return;
        }
        let alone = self.log.membership().all_voters().len() == 1;
        let trigger = if alone { Trigger::Alone } else { trigger };
        let mut candidate = Candidate::new(trigger, former);
        candidate.granted.insert(self.config.id);
        self.set_role(RoleState::PreCandidate(candidate), Cause::Campaigns(trigger));
        let last = self.log.last();
        self.send_to_voters(&Message::PreVote { last }, SendCondition::Now);
        self.decide();
    }

    /// Asks for votes in a new term.
    fn campaign(&mut self, trigger: Trigger) {
        let term = self.ballot.term.next().expect("checked before the pre-vote and the transfer");
        self.withdraw_offer(RaftRefusal::NotLeader { hint: None });
        let transfer = matches!(trigger, Trigger::Transfer { .. });
        let last = self.log.last();
        self.set_ballot(Ballot { term, vote: Some(self.config.id) });
        self.outbox.effects.timer = Some(TimerReset::Election);
        let lost = if let Trigger::ConnectionLost { leader } = trigger { Some(leader) } else { None };
        let former = Follower { silent: true, lost, ..Follower::default() };
        self.set_role(RoleState::Candidate(Candidate::new(trigger, former)), Cause::Campaigns(trigger));
        self.send_to_voters(&Message::RequestVote { last, transfer }, SendCondition::Log);
    }

    fn send_to_voters(&mut self, question: &Message<P>, condition: SendCondition) {
        for voter in self.log.membership().all_voters() {
            if voter != self.config.id {
                self.send(voter, question.clone(), condition);
            }
        }
    }

    /// The leader asks this member to take over.
    pub(crate) fn handle_timeout_now(&mut self, leader: NodeId) {
        if self.is_electable() && matches!(self.role_state, RoleState::Follower(_)) {
            self.campaign(Trigger::Transfer { from: leader });
        }
    }

    /// Whether a leader may well live, and the one who asks is another.
    pub(crate) fn protects_leader_from(&self, asker: NodeId) -> bool {
        match &self.role_state {
            RoleState::Follower(follower) => {
                // Who asks again for what it was given has not won by it.
                follower.protects_leader() && follower.leader.or(follower.elects) != Some(asker)
            }
            RoleState::PreCandidate(_) | RoleState::Candidate(_) => false,
            RoleState::Leader(_) => true,
        }
    }

    /// Somebody in term `asked` would like to lead the next one.
    pub(crate) fn handle_pre_vote(&mut self, from: NodeId, asked: Term, last: LogId) {
        let refusal = if self.protects_leader_from(from) {
            Some(VoteRefusal::LeaderAlive(self.leader()))
        } else {
            self.refusal_of_candidate(last)
        };
        if let Some(VoteRefusal::LogBehind { .. }) = refusal
            && !matches!(self.role_state, RoleState::Candidate(_))
        {
            // Who asks misses the leader as well, and would help this member. A moment ago it may have refused to: then
            // neither would ask again before a whole timeout is over.
            self.outbox.effects.timer = Some(TimerReset::Quick);
        }
        if let Some(why) = refusal {
            return self.refuse_pre_vote(from, asked, why);
        }
        let term = asked.next().unwrap_or(asked);
        self.event(RaftEvent::Granted { kind: ElectionKind::PreVote, to: from, term });
        self.send(from, Message::PreVoteResponse { asked, refusal: None }, SendCondition::Now);
    }

    /// Somebody wants this member's vote in the present term.
    pub(crate) fn handle_request_vote(&mut self, from: NodeId, asked: Term, last: LogId) {
        let refusal = match self.ballot.vote {
            Some(other) if other != from => Some(VoteRefusal::VotedFor(other)),
            _ => match self.leader() {
                Some(leader) if leader != from => Some(VoteRefusal::LeaderAlive(Some(leader))),
                _ => self.refusal_of_candidate(last),
            },
        };
        if let Some(why) = refusal {
            if matches!(self.role_state, RoleState::Candidate(_)) {
                // Two candidates split the vote: whoever draws the shorter delay wins the next term, if the other hears
                // of it before its own is over.
                self.outbox.effects.timer = Some(TimerReset::Split);
            }
            return self.refuse_vote(from, asked, why);
        }
        if self.ballot.vote.is_none() {
            self.set_ballot(Ballot { term: self.ballot.term, vote: Some(from) });
            self.event(RaftEvent::Granted { kind: ElectionKind::Vote, to: from, term: self.ballot.term });
            if matches!(self.role_state, RoleState::PreCandidate(_)) {
                // It would go on to campaign against the one it has just voted for.
                self.become_follower(self.ballot.term, self.leader(), Cause::Voted { to: from });
            }
        }
        if let RoleState::Follower(follower) = &mut self.role_state {
            // A leader may be about to appear: give it the time of one.
            let Follower { leader, lost, .. } = *follower;
            let offered = follower.offered.take();
            *follower = Follower { leader, elects: Some(from), lost, offered, ..Follower::default() };
            self.outbox.effects.timer = Some(TimerReset::Election);
        }
        self.send(from, Message::RequestVoteResponse { asked, refusal: None }, SendCondition::Everything);
    }

    /// What speaks against a candidate whose log ends at `asker`. What this member misses lies behind the end of its log.
    fn refusal_by_log(&self, asker: LogId) -> Option<VoteRefusal> {
        let own = self.log.last();
        match self.missing {
            Some(missing) if asker < missing => Some(VoteRefusal::Repairing(missing)),
            _ => (asker < own).then_some(VoteRefusal::LogBehind { asker, own }),
        }
    }

    pub(crate) fn refuse_pre_vote(&mut self, to: NodeId, asked: Term, why: VoteRefusal) {
        let term = asked.next().unwrap_or(asked);
        self.event(RaftEvent::Refused { kind: ElectionKind::PreVote, to, term, why });
        self.send(to, Message::PreVoteResponse { asked, refusal: Some(why) }, SendCondition::Now);
    }

    pub(crate) fn refuse_vote(&mut self, to: NodeId, asked: Term, why: VoteRefusal) {
        self.event(RaftEvent::Refused { kind: ElectionKind::Vote, to, term: asked, why });
        self.send(to, Message::RequestVoteResponse { asked, refusal: Some(why) }, SendCondition::Now);
    }

    /// What speaks against a candidate's log, except for entries that the new voters alone protect.
    fn refusal_of_candidate(&self, asker: LogId) -> Option<VoteRefusal> {
        let refusal = self.refusal_by_log(asker)?;
        (!matches!(refusal, VoteRefusal::LogBehind { .. }) || !self.is_outgoing_for(asker)).then_some(refusal)
    }

    /// Whether this member votes no more, and the candidate's log ends in the joint membership that removes it. The candidate then
    /// needs a majority of the new voters as well, and every later commit needed one too. So those voters protect all that it lacks.
    ///
    /// - This log holds the settled membership, so the joint one is committed. The candidate has it and all entries before it.
    /// - A later entry is committed by a majority of the new voters, or behind an entry that is. New voters make no exception.
    /// - The member still votes once a term, so two majorities of one term still meet.
    fn is_outgoing_for(&self, asker: LogId) -> bool {
        let own = self.config.id;
        if self.log.membership().is_voter(own) || asker.index < self.log.base().index || !self.log.holds(asker) {
            return false;
        }
        let membership = self.log.membership_at(asker.index);
        membership.outgoing.contains(&own) && !membership.voters.contains(&own)
    }

    /// An answer to a pre-vote that was asked in term `asked`.
    pub(crate) fn handle_pre_vote_response(&mut self, from: NodeId, asked: Term, refusal: Option<VoteRefusal>) {
        let known = self.log.membership().is_voter(from) && asked == self.ballot.term;
        if let RoleState::PreCandidate(candidate) = &mut self.role_state
            && known
        {
            candidate.note(from, refusal);
            self.decide();
        }
    }

    /// An answer to a vote that was asked for in term `asked`.
    pub(crate) fn handle_vote_response(&mut self, from: NodeId, asked: Term, refusal: Option<VoteRefusal>) {
        let known = self.log.membership().is_voter(from) && asked == self.ballot.term;
        if let RoleState::Candidate(candidate) = &mut self.role_state
            && known
        {
            candidate.note(from, refusal);
            self.decide();
        }
    }

    /// A candidate's writes progress: its own vote counts from when it is durable.
    pub(crate) fn own_vote_written(&mut self) {
        if self.durable.ballot() == self.ballot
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
        let outcome = quorum::outcome(self.deciding_membership(), |id| candidate.answer(id));
        let is_trial = matches!(self.role_state, RoleState::PreCandidate(_));
        match outcome {
            Outcome::Open => {}
            Outcome::Won if is_trial => {
                self.end_election(TallyEnd::Won);
                self.campaign(trigger);
            }
            Outcome::Won if own_vote_counts => {
                let votes = candidate.granted.len();
                let voters = self.log.membership().all_voters().len();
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
    pub(crate) fn end_election(&mut self, end: TallyEnd) {
        let (kind, term, candidate) = match &self.role_state {
            RoleState::PreCandidate(candidate) => (ElectionKind::PreVote, self.ballot.term.next(), candidate),
            RoleState::Candidate(candidate) => (ElectionKind::Vote, Some(self.ballot.term), candidate),
            RoleState::Follower(_) | RoleState::Leader(_) => return,
        };
        let voters = self.log.membership().all_voters();
        let silent = voters.iter().copied().filter(|&voter| candidate.answer(voter).is_none()).collect();
        let tallied = RaftEvent::Tallied {
            kind,
            term: term.unwrap_or(self.ballot.term),
            end,
            granted: candidate.granted.iter().copied().collect(),
            refused: candidate.refused.iter().map(|(&id, &why)| (id, why)).collect(),
            silent,
        };
        self.event(tallied);
    }
}

impl Candidate {
    fn note(&mut self, from: NodeId, refusal: Option<VoteRefusal>) {
        match refusal {
            None => {
                self.refused.remove(&from);
                self.granted.insert(from);
            }
            // A yes is a promise; a late no does not take it back.
            Some(_) if self.granted.contains(&from) => {}
            Some(why) => {
                self.refused.insert(from, why);
            }
        }
    }
}
