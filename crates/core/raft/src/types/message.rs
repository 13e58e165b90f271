//! Raft messages: PreVote, RequestVote, AppendEntries, Heartbeat, TimeoutNow and their responses.
//!
//! Messages are external input. [`Envelope::is_valid`] checks each one before a handler sees it.

use std::fmt::{self, Display, Formatter};

use crate::types::basic::{Body, Entry, Index, LogId, Payload, Term};
use crate::types::entries::Entries;
use crate::types::node_id::NodeId;

/// A message with its sender, its receiver, and the sender's term when it was made.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Envelope<P> {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The sender's term.
    pub term: Term,
    /// The Raft message.
    pub message: Message<P>,
}

/// A message between two members.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Message<P> {
    /// Asks whether the receiver would vote for the sender in the next term. It changes no term and no vote.
    PreVote {
        /// The candidate's last entry.
        last: LogId,
    },
    /// The response to `PreVote`.
    PreVoteResponse {
        /// The term of the request's envelope. The candidate wants to lead the term after it.
        asked: Term,
        /// The reason for a refusal. `None` grants the pre-vote.
        refusal: Option<VoteRefusal>,
    },
    /// Requests a vote in the envelope's term.
    RequestVote {
        /// The candidate's last entry.
        last: LogId,
        /// Whether the old leader requested this election, so that voters may agree despite a live leader.
        transfer: bool,
    },
    /// The response to `RequestVote`. A granted vote is sent only when it is durable.
    RequestVoteResponse {
        /// The term of the request.
        asked: Term,
        /// The reason for a refusal. `None` grants the vote.
        refusal: Option<VoteRefusal>,
    },
    /// Replicates the entries after `previous`. An empty append tests whether the follower has `previous`.
    AppendEntries {
        /// The entry before the first one sent.
        previous: LogId,
        /// The entries, in order, without a gap.
        entries: Entries<P>,
        /// The leader's commit index.
        commit: Index,
    },
    /// Acknowledges appends, after they are durable.
    AppendAccepted {
        /// The index up to which the follower's log equals the leader's.
        matched: Index,
    },
    /// Rejects an append, because the follower lacks its previous entry.
    AppendRejected {
        /// The index of that previous entry.
        previous: Index,
        /// The follower's last entry at or before `previous` that the leader could have too.
        hint: LogId,
    },
    /// Asserts leadership, periodically and for reads. It never queues behind entries.
    Heartbeat {
        /// The leader's last committed entry. A follower that has this entry may commit up to it.
        commit: LogId,
        /// The number of the newest ReadIndex round. The follower echoes it in
        /// [`HeartbeatResponse`](Message::HeartbeatResponse).
        round: u64,
    },
    /// Confirms that the sender still followed the leader when the heartbeat arrived.
    HeartbeatResponse {
        /// The round of the heartbeat that this answers. Unique within a term.
        round: u64,
    },
    /// Announces a new commit index. Unlike a heartbeat, it gets no response.
    Commit {
        /// The leader's last committed entry.
        commit: LogId,
    },
    /// Makes the leader of an earlier term step down. The envelope carries the later term.
    StaleTerm,
    /// Makes the successor in a leadership transfer campaign at once.
    TimeoutNow,
}

/// Why a vote or a pre-vote was refused.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum VoteRefusal {
    /// The voter is in this later term.
    TermPassed(Term),
    /// The voter had contact with this leader within an election timeout, and is still connected. With `None`, the
    /// voter started, voted or stepped down so recently that an unknown leader may exist.
    LeaderAlive(Option<NodeId>),
    /// The voter's log is more up to date than the candidate's.
    LogBehind {
        /// The candidate's last entry.
        candidate: LogId,
        /// The voter's last entry.
        own: LogId,
    },
    /// The voter has voted for this other candidate in the same term.
    VotedFor(NodeId),
    /// The voter's disk lost acknowledged entries up to this one, and the candidate's log does not reach it.
    Repairing(LogId),
}

/// The traffic class of a message. Each lane has its own connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Lane {
    /// Small and urgent messages: votes, heartbeats and responses.
    Control,
    /// AppendEntries, which may be large.
    Bulk,
}

impl<P: Payload> Message<P> {
    /// The lane of this message. Reordering within a lane is safe, but slows replication.
    #[must_use]
    pub fn lane(&self) -> Lane {
        match self {
            Self::AppendEntries { .. } => Lane::Bulk,
            _ => Lane::Control,
        }
    }

    /// Whether only a leader sends this kind of message.
    pub(crate) fn is_from_leader(&self) -> bool {
        matches!(self, Self::AppendEntries { .. } | Self::Heartbeat { .. } | Self::Commit { .. } | Self::TimeoutNow)
    }
}

impl<P: Payload> Envelope<P> {
    /// Whether a correct peer could have sent this message. Handlers rely on these checks:
    /// - The terms of entries never decrease, starting from that of `previous`.
    /// - No entry has a later term than the sender.
    /// - Indexes do not overflow.
    /// - Memberships are valid.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        if self.from == self.to || self.term == Term(u64::MAX) {
            return false;
        }
        match &self.message {
            Message::AppendEntries { previous, entries, .. } => self.is_valid_append(*previous, entries),
            Message::PreVote { last } => is_valid_id(*last) && last.term <= self.term,
            Message::RequestVote { last, .. } => is_valid_id(*last) && last.term < self.term,
            Message::Heartbeat { commit, .. } | Message::Commit { commit } => {
                is_valid_id(*commit) && commit.term <= self.term
            }
            Message::AppendRejected { previous, hint } => is_valid_id(*hint) && hint.index <= *previous,
            _ => true,
        }
    }

    fn is_valid_append(&self, previous: LogId, entries: &[Entry<P>]) -> bool {
        let length = u64::try_from(entries.len()).unwrap_or(u64::MAX);
        let fits = previous.index.0.checked_add(length).is_some_and(|end| end < u64::MAX);
        let mut term = previous.term;
        let ordered = entries.iter().all(|entry| {
            let follows = entry.term >= term && entry.term > Term(0);
            term = entry.term;
            follows && !matches!(&entry.body, Body::Membership(m) if m.validate().is_err())
        });
        is_valid_id(previous) && fits && ordered && term <= self.term
    }
}

/// Whether `id` can exist: its term is 0 if and only if its index is 0, and the next index does not overflow.
pub(crate) fn is_valid_id(id: LogId) -> bool {
    (id.index == Index::ZERO) == (id.term == Term(0)) && id.index.0 < u64::MAX
}

impl Display for VoteRefusal {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::TermPassed(term) => write!(f, "it is already in term {term}"),
            Self::LeaderAlive(Some(leader)) => write!(f, "it still hears the leader {leader}"),
            Self::LeaderAlive(None) => f.write_str("a leader may exist that it has not heard yet"),
            Self::LogBehind { candidate, own } => {
                write!(f, "its log ends at {own}, the asker's at {candidate}")
            }
            Self::VotedFor(other) => write!(f, "it voted for {other}"),
            Self::Repairing(lost) => {
                write!(f, "it lost entries up to {lost}, and the asker's log does not reach as far")
            }
        }
    }
}

#[cfg(test)]
mod tests;
