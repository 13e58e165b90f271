//! Text of Raft's events for the diary, with the members' names.

use std::collections::{BTreeMap, BTreeSet};

use raft::{
    ElectionKind, InvalidMembership, LogId, Membership, NodeId, RaftRefusal, TallyEnd, TransferCause, VoteRefusal,
};

/// The names of the members.
#[derive(Clone, Debug)]
pub(super) struct Names(BTreeMap<NodeId, String>);

impl Names {
    pub(super) fn new(names: BTreeMap<NodeId, String>) -> Names {
        Names(names)
    }

    /// Replaces the names, unless `names` is empty.
    pub(super) fn learn(&mut self, names: BTreeMap<NodeId, String>) {
        if !names.is_empty() {
            self.0 = names;
        }
    }

    pub(super) fn of(&self, id: NodeId) -> String {
        self.0.get(&id).cloned().unwrap_or_else(|| format!("member {}", id.0))
    }

    pub(super) fn all_of(&self, ids: &[NodeId]) -> Vec<String> {
        ids.iter().map(|&id| self.of(id)).collect()
    }

    pub(super) fn listed(&self, ids: &[NodeId]) -> String {
        listed(&self.all_of(ids))
    }

    /// Describes the refusal of a vote. In the text, "it" is the refusing member.
    pub(super) fn vote_refusal(&self, reason: VoteRefusal) -> String {
        match reason {
            VoteRefusal::TermPassed(term) => format!("it is in term {} already", term.0),
            VoteRefusal::LeaderAlive(Some(leader)) => format!("it has a live leader, {}", self.of(leader)),
            VoteRefusal::LeaderAlive(None) => "it waits for a possible leader".into(),
            VoteRefusal::LogBehind { candidate, own } => {
                format!(
                    "its log ends with {}, the candidate's with {}",
                    describe_log_id(own),
                    describe_log_id(candidate)
                )
            }
            VoteRefusal::VotedFor(other) => format!("it voted for {} in that term", self.of(other)),
            VoteRefusal::Repairing(lost) => {
                format!(
                    "its disk lost entries up to {}, and the candidate's log ends before them",
                    describe_log_id(lost)
                )
            }
        }
    }

    /// Describes why Raft refused a request.
    pub(super) fn refusal(&self, reason: RaftRefusal) -> String {
        match reason {
            RaftRefusal::NotLeader { hint: Some(leader) } => format!("{} is the leader now", self.of(leader)),
            RaftRefusal::NotLeader { hint: None } => "it lost leadership".into(),
            RaftRefusal::Overwritten => "another entry was committed in its place".into(),
            RaftRefusal::Covered => "a snapshot took its place, the outcome is unknown".into(),
            RaftRefusal::Busy { waiting, limit } => {
                format!("too many requests: {waiting} are queued, the limit is {limit}")
            }
            RaftRefusal::Transferring { to } => format!("leadership is being transferred to {}", self.of(to)),
            RaftRefusal::NotReady => "it has not committed an entry of its term yet".into(),
            RaftRefusal::ChangeInFlight => "another membership change is in progress".into(),
            RaftRefusal::Invalid(invalid) => format!("invalid membership: {}", self.invalid(invalid)),
            RaftRefusal::NotCaughtUp(id) => format!("{} is not caught up; add it as a learner first", self.of(id)),
            RaftRefusal::WouldLoseQuorum { healthy, needed } => {
                format!("only {healthy} of the new voters are alive and caught up, {needed} are needed")
            }
            RaftRefusal::NoSuccessor(Some(id)) => format!("{} is not a reachable voter", self.of(id)),
            RaftRefusal::NoSuccessor(None) => "no other voter is reachable".into(),
            RaftRefusal::TransferTimedOut { to } => {
                format!("{} did not take over within an election timeout", self.of(to))
            }
        }
    }

    fn invalid(&self, reason: InvalidMembership) -> String {
        match reason {
            InvalidMembership::NoVoters => "it has no voter".into(),
            InvalidMembership::VoterAndLearner(id) => format!("{} is both voter and learner", self.of(id)),
            InvalidMembership::PriorityOfStranger(id) => {
                format!("{} has a priority but is not a member", self.of(id))
            }
            InvalidMembership::ZeroPriority(id) => {
                format!("priority 0 of {} is the default: leave it out", self.of(id))
            }
            InvalidMembership::Joint => "a joint membership cannot be requested".into(),
        }
    }

    /// Describes a membership: "voters m1, m2 and m3; learner m4".
    pub(super) fn membership(&self, membership: &Membership) -> String {
        let set = |ids: &BTreeSet<NodeId>| self.listed(&ids.iter().copied().collect::<Vec<_>>());
        let mut description = format!("voters {}", set(&membership.voters));
        if membership.is_joint() {
            description += &format!(" together with the majority of {}", set(&membership.outgoing));
        }
        for (&id, learner) in &membership.learners {
            description += &format!("; learner {}", self.of(id));
            description += if learner.promote { ", to become a voter" } else { "" };
        }
        for (&id, priority) in &membership.priorities {
            description += &format!("; {} has priority {priority}", self.of(id));
        }
        description
    }
}

/// "m1, m2 and m3", or "none".
fn listed(names: &[String]) -> String {
    match names {
        [] => "none".into(),
        [only] => only.clone(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// Describes a log ID: "entry 7 of term 2".
pub(in crate::member) fn describe_log_id(id: LogId) -> String {
    format!("entry {} of term {}", id.index.0, id.term.0)
}

/// Describes the cause of a leadership transfer.
pub(super) fn transfer(reason: TransferCause) -> &'static str {
    match reason {
        TransferCause::Asked => "requested",
        TransferCause::DiskStalled => "slow disk: the log finishes no write",
        TransferCause::Preferred => "the new leader has a higher priority",
        TransferCause::Removed => "the old leader is no longer a voter",
    }
}

pub(super) fn election_kind(kind: ElectionKind) -> &'static str {
    match kind {
        ElectionKind::PreVote => "pre-vote",
        ElectionKind::Vote => "vote",
    }
}

/// Describes the outcome of a pre-vote or an election, with the candidate as the subject.
pub(super) fn tally_end(end: TallyEnd, kind: ElectionKind, term: u64) -> String {
    let kind = election_kind(kind);
    match end {
        TallyEnd::Won => format!("won the {kind} for term {term}"),
        TallyEnd::Lost => format!("lost the {kind} for term {term}"),
        TallyEnd::TimedOut => format!("timed out in the {kind} for term {term}"),
        TallyEnd::Overtaken => format!("stopped the {kind} for term {term}: there is a leader or a later term"),
    }
}
