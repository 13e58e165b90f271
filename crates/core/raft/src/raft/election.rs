//! Leader election (thesis §3.4), with PreVote (§9.6) and the election restriction (§3.6.1).
//!
//! When the leader fails, the others must choose one successor that has all committed entries. So a candidate needs the
//! votes of a majority. Each member votes once per term, and only for a log that is at least as up to date as its own.
//! Logs are compared by their last term, then by their last index.
//!
//! For example, the leader n1 commits 5@1 together with n2, and crashes. The log of n3 ends at 4@1.
//!
//! ```text
//! n3 → n2  PreVote, last 4@1              refused: n2 has 5@1; no term changes
//! n2 → n3  PreVote, last 5@1              granted
//! n2 → n3  RequestVote, term 2, last 5@1  granted once the vote is durable
//! n2       leads term 2, and appends the no-op 6@2
//! ```
//!
//! # Protecting a healthy leader (§4.2.3)
//!
//! - *PreVote.* A member increments its term only after a majority has said that it would vote for it.
//! - *Leader stickiness.* A member refuses PreVote and RequestVote within the minimum election timeout after a leader's
//!   message. The exceptions are a leadership transfer and a request from that leader itself. A candidate that got the
//!   member's vote has the same protection.
//! - *Fast failover.* A member that loses its connection to the leader campaigns after a short random delay. A voter
//!   agrees only if it lost the connection too, or the leader has timed out. So one bad link deposes no leader.
//!
//! # Crashes
//!
//! A vote is sent only when it is durable. A candidate requests votes only for a durable log. Otherwise it could lose
//! entries in a crash, campaign again in the same term, and count delayed votes for the longer log. Its own vote is
//! written in parallel with the requests, and must be durable before it leads.
//!
//! # Special voters
//!
//! A leader that removes itself may be deposed while only its log has the final membership. It cannot campaign then,
//! but the others may need its vote. [`is_outgoing_for`] allows that vote despite the longer log.
//!
//! A member with a damaged log still has its ballot and the ID of the last entry that it acknowledged. It compares
//! candidates with that entry, so it votes as it would without the damage. It does not campaign, because its own log
//! fails that comparison.
//!
//! The [crate's head](crate) defines the term ballot and the notation `5@1`.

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
    /// Starts a pre-vote, or runs the periodic checks on a leader.
    pub(super) fn election_timeout_elapsed(&mut self) {
        self.age_offer();
        match &self.role_state {
            RoleState::Leader(_) => self.leader_timeout(),
            RoleState::Follower(follower) => {
                let mut former = Follower { appended: None, round_to_confirm: None, ..follower.clone() };
                let trigger = match former {
                    Follower { lost: Some(leader), .. } => Trigger::ConnectionLost { leader },
                    Follower { deposed: true, .. } => Trigger::Deposed,
                    Follower { leader, .. } => Trigger::TimedOut { leader },
                };

                // A lost connection to an earlier term's leader starts no fast failover, so this counts as a timeout.
                let is_stale = former.leader.is_none() && former.lost.is_some();
                former.silent |= matches!(trigger, Trigger::TimedOut { .. }) || is_stale;
                self.pre_campaign(trigger, former);
            }
            RoleState::PreCandidate(candidate) | RoleState::Candidate(candidate) => {
                let former = Follower { silent: true, ..candidate.former.clone() };
                // A retry keeps the original trigger, but a transfer overrides leader stickiness only once.
                let trigger = match candidate.trigger {
                    Trigger::Transfer { .. } => Trigger::TimedOut { leader: former.leader },
                    trigger => trigger,
                };
                self.end_election(TallyEnd::TimedOut);
                self.pre_campaign(trigger, former);
            }
        }
    }

    /// Ends leader stickiness, because no leader's message arrived for the minimum election timeout.
    pub(super) fn leader_silent(&mut self) {
        match &mut self.role_state {
            RoleState::Follower(follower) => follower.silent = true,
            RoleState::PreCandidate(candidate) | RoleState::Candidate(candidate) => candidate.former.silent = true,
            RoleState::Leader(_) => {}
        }
    }

    /// Whether this member may campaign at all.
    fn is_electable(&self) -> bool {
        let terms_exhausted = self.storage.term().next().is_none_or(|term| term == Term(u64::MAX));
        self.storage.log().membership().is_voter(self.config.id) && self.storage.missing().is_none() && !terms_exhausted
    }

    /// Starts a pre-vote. If it is lost, the member returns to the state `former`.
    fn pre_campaign(&mut self, trigger: Trigger, former: Follower) {
        self.outbox.reset_timer(TimerReset::Election);

        // A member that cannot campaign still stops protecting a silent leader, so that it can vote for another one.
        if !self.is_electable() {
            if let RoleState::Follower(follower) = &mut self.role_state {
                follower.silent |= former.silent;
            } else {
                self.set_role(RoleState::Follower(former), Cause::MembershipChanged);
            }
            return;
        }

        // A pre-vote promises nothing, so this member's own one counts without a write.
        let alone = self.storage.log().membership().all_voters().len() == 1;
        let trigger = if alone { Trigger::Alone } else { trigger };
        let mut candidate = Candidate::new(trigger, former);
        candidate.granted.insert(self.config.id);
        self.set_role(RoleState::PreCandidate(candidate), Cause::Campaigns(trigger));

        let last = self.storage.log().last();
        self.send_to_voters(&Message::PreVote { last });

        // The only voter has its majority already.
        self.decide();
    }

    /// Increments the term, and requests votes.
    fn campaign(&mut self, trigger: Trigger) {
        let term = self.storage.term().next().expect("checked before the pre-vote and the transfer");
        self.withdraw_offer(RaftRefusal::NotLeader { hint: None });

        // This vote counts only in `own_vote_written`. After a crash before that, the member could vote again.
        self.storage.set_ballot(Ballot { term, vote: Some(self.config.id) });
        self.outbox.reset_timer(TimerReset::Election);

        // If the election is lost, the member becomes a follower that protects no leader.
        let lost = if let Trigger::ConnectionLost { leader } = trigger { Some(leader) } else { None };
        let former = Follower { silent: true, lost, ..Follower::default() };
        self.set_role(RoleState::Candidate(Candidate::new(trigger, former)), Cause::Campaigns(trigger));

        // In a transfer the leader is alive and agrees, so the voters must not protect it.
        let transfer = matches!(trigger, Trigger::Transfer { .. });
        let last = self.storage.log().last();
        self.send_to_voters(&Message::RequestVote { last, transfer });
    }

    fn send_to_voters(&mut self, request: &Message<P>) {
        for voter in self.storage.log().membership().all_voters() {
            if voter != self.config.id {
                self.send(voter, request.clone());
            }
        }
    }

    /// Campaigns without a pre-vote, because the leader transfers leadership to this member.
    pub(super) fn handle_timeout_now(&mut self, leader: NodeId) {
        if self.is_electable() && matches!(self.role_state, RoleState::Follower(_)) {
            self.campaign(Trigger::Transfer { from: leader });
        }
    }

    /// Responds to a member in term `asked` that wants to lead the next term.
    pub(super) fn handle_pre_vote(&mut self, from: NodeId, asked: Term, last: LogId) {
        // One member that is cut off from the leader must not depose it.
        if self.role_state.protects_leader_from(from) {
            return self.refuse_pre_vote(from, asked, VoteRefusal::LeaderAlive(self.leader()));
        }

        if let Some(why) = refusal_by_log(&self.storage, self.config.id, last) {
            // The sender has lost the leader too, and would now vote for this member's better log. It may have refused
            // a moment ago. Without a quick retry, both would wait for a full timeout.
            let is_campaigning = matches!(self.role_state, RoleState::Candidate(_));
            if matches!(why, VoteRefusal::LogBehind { .. }) && !is_campaigning {
                self.outbox.reset_timer(TimerReset::Quick);
            }
            return self.refuse_pre_vote(from, asked, why);
        }

        // A pre-vote changes neither the term nor the ballot, so several members may get one.
        let term = asked.next().unwrap_or(asked);
        self.outbox.event(RaftEvent::Granted { kind: ElectionKind::PreVote, to: from, term });
        self.send(from, Message::PreVoteResponse { asked, refusal: None });
    }

    /// Grants or refuses this member's vote in the current term.
    pub(super) fn handle_request_vote(&mut self, from: NodeId, asked: Term, last: LogId) {
        if let Some(why) = self.refusal_of_vote(from, last) {
            if matches!(self.role_state, RoleState::Candidate(_)) {
                // The vote is split. The candidate with the shorter random delay wins the next term, if its request
                // arrives before the other delay ends.
                self.outbox.reset_timer(TimerReset::Split);
            }
            return self.refuse_vote(from, asked, why);
        }

        // A repeated request finds its vote in the ballot already.
        if self.storage.ballot().vote.is_none() {
            self.storage.set_ballot(Ballot { term: self.storage.term(), vote: Some(from) });
            self.outbox.event(RaftEvent::Granted { kind: ElectionKind::Vote, to: from, term: self.storage.term() });
            if matches!(self.role_state, RoleState::PreCandidate(_)) {
                // Abandon the pre-vote, or this member would campaign against the candidate that it voted for.
                self.become_follower(self.storage.term(), self.leader(), Cause::Voted { to: from });
            }
        }

        // The candidate may be about to win, so protect it like a leader for one election timeout.
        if let RoleState::Follower(follower) = &mut self.role_state {
            let Follower { leader, lost, .. } = *follower;
            let offered = follower.offered.take();
            *follower = Follower { leader, voted_for: Some(from), lost, offered, ..Follower::default() };
            self.outbox.reset_timer(TimerReset::Election);
        }

        // The outbox holds this response until the ballot is durable.
        self.send(from, Message::RequestVoteResponse { asked, refusal: None });
    }

    /// The reason why this member does not vote for `candidate`, whose log ends at `last`.
    fn refusal_of_vote(&self, candidate: NodeId, last: LogId) -> Option<VoteRefusal> {
        // Any two majorities share a voter. With one vote per term, only one candidate can win.
        if let Some(other) = self.storage.ballot().vote
            && other != candidate
        {
            return Some(VoteRefusal::VotedFor(other));
        }

        // This term is decided, although without this member's vote.
        if let Some(leader) = self.leader()
            && leader != candidate
        {
            return Some(VoteRefusal::LeaderAlive(Some(leader)));
        }

        refusal_by_log(&self.storage, self.config.id, last)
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

    /// Counts the response to a pre-vote that this member requested in term `asked`.
    pub(super) fn handle_pre_vote_response(&mut self, from: NodeId, asked: Term, refusal: Option<VoteRefusal>) {
        let known = self.storage.log().membership().is_voter(from) && asked == self.storage.term();
        if let RoleState::PreCandidate(candidate) = &mut self.role_state
            && known
        {
            candidate.note(from, refusal);
            self.decide();
        }
    }

    /// Counts the response to a RequestVote of term `asked`.
    pub(super) fn handle_vote_response(&mut self, from: NodeId, asked: Term, refusal: Option<VoteRefusal>) {
        let known = self.storage.log().membership().is_voter(from) && asked == self.storage.term();
        if let RoleState::Candidate(candidate) = &mut self.role_state
            && known
        {
            candidate.note(from, refusal);
            self.decide();
        }
    }

    /// Counts the candidate's own vote, once it is durable.
    pub(super) fn own_vote_written(&mut self) {
        if self.storage.durable().ballot() == self.storage.ballot()
            && let RoleState::Candidate(candidate) = &mut self.role_state
        {
            candidate.granted.insert(self.config.id);
            self.decide();
        }
    }

    /// Tallies the responses, and changes the role if the pre-vote or election is decided.
    fn decide(&mut self) {
        let (RoleState::PreCandidate(candidate) | RoleState::Candidate(candidate)) = &self.role_state else {
            return;
        };

        let trigger = candidate.trigger;
        let former = candidate.former.clone();
        let own_vote_counts = candidate.granted.contains(&self.config.id);
        let outcome = quorum::outcome(self.storage.deciding_membership(), |id| candidate.answer(id));
        let is_pre_vote = matches!(self.role_state, RoleState::PreCandidate(_));

        match outcome {
            Outcome::Open => {}
            Outcome::Won if is_pre_vote => {
                self.end_election(TallyEnd::Won);
                self.campaign(trigger);
            }
            Outcome::Won if own_vote_counts => {
                let votes = candidate.granted.len();
                let voters = self.storage.log().membership().all_voters().len();
                self.end_election(TallyEnd::Won);
                self.become_leader(Cause::Elected { trigger, votes, voters });
            }
            // The others are a majority, but this member's ballot is not durable. If it led now and crashed, it could
            // lead the same term again with another log.
            Outcome::Won => {}
            Outcome::Lost => {
                self.end_election(TallyEnd::Lost);
                let cause = if is_pre_vote { Cause::PreVoteFailed } else { Cause::ElectionLost };
                self.set_role(RoleState::Follower(former), cause);
            }
        }
    }

    /// Records the result of this member's pre-vote or election in the diary.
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

/// The election restriction: refuses a candidate that may lack a committed entry.
///
/// A majority has each committed entry, so each winner needs the vote of one member that has it.
fn refusal_by_log<P: Payload>(storage: &Storage<P>, voter: NodeId, candidate_last: LogId) -> Option<VoteRefusal> {
    // Entries that this member's disk has lost may have counted for a commit, so they still count here.
    if let Some(missing) = storage.missing()
        && candidate_last < missing
    {
        return Some(VoteRefusal::Repairing(missing));
    }

    // The later last term wins, and within one term the longer log.
    let own = storage.log().last();
    if candidate_last >= own {
        return None;
    }

    // A removed leader cannot campaign itself. Without its vote, there might never be another leader.
    if is_outgoing_for(storage, voter, candidate_last) {
        return None;
    }

    Some(VoteRefusal::LogBehind { candidate: candidate_last, own })
}

/// Whether this member is no longer a voter, and the candidate's log ends in the joint membership that removes it.
///
/// This member may then vote for a log that is behind its own:
/// - Its log has the final membership, so the joint one is committed. The candidate has all entries up to that one.
/// - Every later commit needed a majority of the new voters. The candidate needs one too, and they make no exception.
/// - This member still votes once per term, so two majorities of one term still intersect.
fn is_outgoing_for<P: Payload>(storage: &Storage<P>, own: NodeId, candidate_last: LogId) -> bool {
    if storage.log().membership().is_voter(own)
        || candidate_last.index < storage.log().base().index
        || !storage.log().holds(candidate_last)
    {
        return false;
    }
    let membership = storage.log().membership_at(candidate_last.index);
    membership.outgoing.contains(&own) && !membership.voters.contains(&own)
}
