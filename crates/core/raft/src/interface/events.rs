//! Events for the election diary, with their causes and their text.
//!
//! Events carry no times, because this crate has no clock. Its caller, the *driver*, adds them.

use std::fmt::{self, Display, Formatter};

use crate::interface::refusal::RaftRefusal;
use crate::types::basic::{Index, LogId, Term};
use crate::types::membership::Membership;
use crate::types::message::VoteRefusal;
use crate::types::node_id::NodeId;

/// The cause of a change of role, term or leader.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Cause {
    /// The member has started.
    Started,
    /// The member began a pre-vote or an election.
    Campaigns(Trigger),
    /// The member won an election.
    Elected {
        /// Why there was an election.
        trigger: Trigger,
        /// The number of votes, including its own.
        votes: usize,
        /// The number of voters.
        voters: usize,
    },
    /// A message from the leader arrived.
    HeardLeader(NodeId),
    /// A message with a later term arrived.
    HigherTerm {
        /// The sender.
        from: NodeId,
        /// The sender's term.
        term: Term,
    },
    /// An installed snapshot ends in a later term.
    SnapshotOfLaterTerm(Term),
    /// The leader stepped down, because no majority responded for an election timeout.
    LostMajority {
        /// The number of voters that responded, including the leader.
        heard: usize,
        /// The number of voters.
        voters: usize,
    },
    /// The leader stepped down, because its entries reached no majority.
    ReplicationStalled,
    /// A leadership transfer succeeded.
    HandedOver {
        /// The successor.
        to: NodeId,
        /// The reason for the transfer.
        why: TransferCause,
    },
    /// The leader's removal from the voters was committed.
    Removed,
    /// Too many voters refused the pre-vote.
    PreVoteFailed,
    /// Too many voters refused their vote.
    ElectionLost,
    /// The member abandoned its pre-vote, and voted for another candidate.
    Voted {
        /// That candidate.
        to: NodeId,
    },
    /// A learner became a voter, or the reverse.
    MembershipChanged,
}

/// Why a member campaigns.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Trigger {
    /// The election timer fired.
    TimedOut {
        /// The silent leader, if one was known.
        leader: Option<NodeId>,
    },
    /// The connection to the leader broke.
    ConnectionLost {
        /// That leader.
        leader: NodeId,
    },
    /// The leader sent TimeoutNow.
    Transfer {
        /// That leader.
        from: NodeId,
    },
    /// The member lost its leadership to a later term that has no known leader.
    Deposed,
    /// The member is the only voter.
    Alone,
}

/// Why leadership is handed over.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum TransferCause {
    /// The driver requested the transfer.
    Asked,
    /// The leader's disk has stalled.
    DiskStalled,
    /// The successor has the higher priority, and has been healthy and caught up for a while.
    Preferred,
    /// The leader is no longer a voter.
    Removed,
}

/// The phase of an election.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum ElectionKind {
    /// A trial that changes no term and no vote.
    PreVote,
    /// The real election.
    Vote,
}

/// The outcome of a pre-vote or an election.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum TallyEnd {
    /// A majority said yes.
    Won,
    /// A majority can no longer say yes.
    Lost,
    /// The timer ran out first.
    TimedOut,
    /// A leader or a later term appeared first.
    Overtaken,
}

/// An event for the diary.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum RaftEvent {
    /// Role, term or leader changed.
    RoleChanged(SoftState),
    /// This member granted a pre-vote or a vote.
    Granted {
        /// Pre-vote or vote.
        kind: ElectionKind,
        /// The candidate.
        to: NodeId,
        /// The term that the candidate wants to lead.
        term: Term,
    },
    /// This member refused a pre-vote or a vote.
    Refused {
        /// Pre-vote or vote.
        kind: ElectionKind,
        /// The candidate.
        to: NodeId,
        /// The term that the candidate wants to lead.
        term: Term,
        /// The reason for the refusal.
        why: VoteRefusal,
    },
    /// This member's own pre-vote or election ended.
    Tallied {
        /// Pre-vote or vote.
        kind: ElectionKind,
        /// The term that this member wanted to lead.
        term: Term,
        /// The outcome.
        end: TallyEnd,
        /// The voters that agreed, including this member.
        granted: Vec<NodeId>,
        /// The voters that refused, with their reasons.
        refused: Vec<(NodeId, VoteRefusal)>,
        /// The voters that did not respond.
        silent: Vec<NodeId>,
    },
    /// The connection to the leader broke while this member followed it.
    LostLeader(NodeId),
    /// A leadership transfer started.
    TransferStarted {
        /// The successor.
        to: NodeId,
        /// The reason for the transfer.
        why: TransferCause,
    },
    /// A leadership transfer failed.
    TransferFailed {
        /// The intended successor.
        to: NodeId,
        /// The reason for the transfer.
        why: TransferCause,
        /// The reason for the failure.
        because: RaftRefusal,
    },
    /// The leader's disk has stalled, and no voter can take over.
    DiskStalled,
    /// A membership is in force here (appended, not yet committed).
    MembershipAppended {
        /// The index of its entry.
        index: Index,
        /// The new membership.
        membership: Membership,
    },
    /// An uncommitted membership was truncated from the log.
    MembershipReverted {
        /// The earlier membership, which applies again.
        membership: Membership,
    },
    /// The leader makes caught-up learners voters.
    Promoting(Vec<NodeId>),
    /// A peer needs entries that the leader can send only as a snapshot.
    SnapshotNeeded {
        /// The peer.
        by: NodeId,
        /// The peer's match index.
        matched: Index,
    },
    /// A snapshot that ends at this entry was installed.
    SnapshotInstalled(LogId),
    /// A message violated the protocol, and was ignored.
    InvalidMessage {
        /// The sender.
        from: NodeId,
    },
    /// The entries that this member's disk had lost are back.
    Repaired(LogId),
}

/// The role of a member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Role {
    /// Receives the log, but has no vote.
    Learner,
    /// Follows a leader, or waits for one.
    Follower,
    /// Requests pre-votes, without changing its term.
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Accepts proposals, and replicates them.
    Leader,
}

/// The role, term and leader of a member.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct SoftState {
    /// The member's role.
    pub role: Role,
    /// The member's term.
    pub term: Term,
    /// The leader of that term, if known.
    pub leader: Option<NodeId>,
    /// The cause of the last change.
    pub cause: Cause,
}

impl Display for Role {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Learner => "learner",
            Self::Follower => "follower",
            Self::PreCandidate => "pre-candidate",
            Self::Candidate => "candidate",
            Self::Leader => "leader",
        })
    }
}

impl Display for Cause {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Started => f.write_str("just started"),
            Self::Campaigns(trigger) => write!(f, "{trigger}"),
            Self::Elected { trigger, votes, voters } => {
                write!(f, "elected by {votes} of {voters}, because {trigger}")
            }
            Self::HeardLeader(leader) => write!(f, "heard from the leader {leader}"),
            Self::HigherTerm { from, term } => write!(f, "{from} has the later term {term}"),
            Self::SnapshotOfLaterTerm(term) => {
                write!(f, "a snapshot has the later term {term}")
            }
            Self::LostMajority { heard, voters } => {
                write!(f, "lost the quorum: contact to {heard} of {voters} voters")
            }
            Self::ReplicationStalled => f.write_str("its entries reach no quorum"),
            Self::HandedOver { to, why } => write!(f, "handed over to {to}: {why}"),
            Self::Removed => f.write_str("removed from the cluster"),
            Self::PreVoteFailed => f.write_str("lost the pre-vote"),
            Self::ElectionLost => f.write_str("lost the election"),
            Self::Voted { to } => write!(f, "voted for {to}"),
            Self::MembershipChanged => f.write_str("the membership changed"),
        }
    }
}

impl Display for Trigger {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::TimedOut { leader: Some(leader) } => write!(f, "there was no contact to the leader {leader}"),
            Self::TimedOut { leader: None } => f.write_str("there was no leader"),
            Self::ConnectionLost { leader } => {
                write!(f, "the connection to the leader {leader} was lost")
            }
            Self::Transfer { from } => write!(f, "{from} handed over"),
            Self::Deposed => f.write_str("it lost leadership, and there is no other leader"),
            Self::Alone => f.write_str("it is the only voter"),
        }
    }
}

impl Display for TransferCause {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Asked => "asked for",
            Self::DiskStalled => "slow disk: the log finishes no write",
            Self::Preferred => "the new leader has a higher priority",
            Self::Removed => "it is no longer a voter",
        })
    }
}

impl Display for ElectionKind {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::PreVote => "pre-vote",
            Self::Vote => "vote",
        })
    }
}

impl Display for TallyEnd {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Won => "won",
            Self::Lost => "lost",
            Self::TimedOut => "without a result in time",
            Self::Overtaken => "overtaken by another",
        })
    }
}

/// `n1 n2`, or `none`.
fn write_names(f: &mut Formatter<'_>, names: &[NodeId]) -> fmt::Result {
    if names.is_empty() {
        return f.write_str("none");
    }
    for (position, name) in names.iter().enumerate() {
        let space = if position == 0 { "" } else { " " };
        write!(f, "{space}{name}")?;
    }
    Ok(())
}

fn write_tally(
    f: &mut Formatter<'_>,
    granted: &[NodeId],
    refused: &[(NodeId, VoteRefusal)],
    silent: &[NodeId],
) -> fmt::Result {
    f.write_str(": yes from ")?;
    write_names(f, granted)?;
    for (id, why) in refused {
        write!(f, "; no from {id}, {why}")?;
    }
    if !silent.is_empty() {
        f.write_str("; no answer from ")?;
        write_names(f, silent)?;
    }
    Ok(())
}

impl Display for RaftEvent {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::RoleChanged(soft_state) => write!(f, "{soft_state}"),
            Self::Granted { kind, to, term } => write!(f, "gave {to} its {kind} for term {term}"),
            Self::Refused { kind, to, term, why } => write!(f, "refused {to} its {kind} for term {term}: {why}"),
            Self::Tallied { kind, term, end, granted, refused, silent } => {
                write!(f, "its own {kind} for term {term} ended {end}")?;
                write_tally(f, granted, refused, silent)
            }
            Self::LostLeader(leader) => write!(f, "lost the connection to the leader {leader}"),
            Self::TransferStarted { to, why } => write!(f, "starts handing over to {to}: {why}"),
            Self::TransferFailed { to, why, because } => {
                write!(f, "could not hand over to {to} ({why}): {because}")
            }
            Self::DiskStalled => f.write_str("slow disk: the log finishes no write, and no other voter can take over"),
            Self::MembershipAppended { index, membership } => {
                write!(f, "the membership of entry {index} is in force: {membership}")
            }
            Self::MembershipReverted { membership } => write!(f, "back to the membership {membership}"),
            Self::Promoting(learners) => {
                f.write_str("promotes learners to voters: ")?;
                write_names(f, learners)
            }
            Self::SnapshotNeeded { by, matched } => {
                write!(f, "{by} holds the log up to {matched} and needs a snapshot")
            }
            Self::SnapshotInstalled(last) => write!(f, "a snapshot up to {last} took the place of the log"),
            Self::InvalidMessage { from } => write!(f, "{from} sent an invalid message; ignored"),
            Self::Repaired(lost) => write!(f, "the lost entries up to {lost} are back"),
        }
    }
}

impl Display for SoftState {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} in term {}", self.role, self.term)?;
        match self.leader {
            Some(leader) => write!(f, " under {leader}")?,
            None => f.write_str(" without a leader")?,
        }
        write!(f, ": {}", self.cause)
    }
}
