//! Basic types: terms, indexes, entries, ballots, and the settings of one member.
//!
//! The [crate's head](crate) defines the terms core and driver.

use std::fmt::{self, Debug, Display, Formatter};
use std::hash::Hash;

use crate::types::membership::Membership;
use crate::types::node_id::NodeId;

/// A Raft term. Each term has at most one leader.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Term(pub u64);

/// A log index. The first entry has index 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Index(pub u64);

/// The number of a [`Write`](crate::Write). Counts from 1 after each start; 0 means "nothing to wait for".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Ticket(pub u64);

/// The driver's ID for a request. The core returns it with the outcome.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Tag(pub u64);

/// An entry's identity. Two logs that hold the same id hold the same entries up to it.
///
/// The order (term first) is Raft's "at least as up to date".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct LogId {
    /// The term in which a leader appended the entry.
    pub term: Term,
    /// The entry's index.
    pub index: Index,
}

/// The persistent term and vote: `currentTerm` and `votedFor` in the thesis, `HardState` in other Raft libraries.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Ballot {
    /// The newest term seen. Never goes back.
    pub term: Term,
    /// The vote in that term, if one was given. Never changes within a term.
    pub vote: Option<NodeId>,
}

/// A command for the state machine, opaque to the core.
///
/// Cloning must be cheap, as with a reference count: the disk, every peer and the state machine get the entry.
pub trait Payload: Clone + Eq + Hash + Debug {
    /// The size in bytes, which counts towards message limits and flow control.
    fn weight(&self) -> usize;
}

/// The content of an entry.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Body<P> {
    /// A new leader's first entry. Its commit also commits all earlier entries.
    Noop,
    /// One proposed payload.
    Command(P),
    /// A new membership, which takes effect when it is appended. It is boxed to keep entries small.
    Membership(Box<Membership>),
}

/// A log entry. Its index follows from its position.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Entry<P> {
    /// The term of the leader that appended it.
    pub term: Term,
    /// The content.
    pub body: Body<P>,
}

/// The facts that consensus keeps about the entries that a snapshot replaces.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct SnapshotMeta {
    /// The last entry that the snapshot covers.
    pub last: LogId,
    /// The membership in force at that entry.
    pub membership: Membership,
}

/// The settings of one member. Weights are in bytes: see [`Payload::weight`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// This member.
    pub id: NodeId,
    /// The membership at index 0, equal on all founding members. A member that joins later has the empty
    /// [`Membership::default`], so it does not campaign.
    pub initial: Membership,
    /// The most bytes in one append, at least 1. A larger entry is sent alone.
    pub max_append_weight: usize,
    /// The most unacknowledged bytes in flight to one peer, at least 1.
    pub window_weight: usize,
    /// The most unacknowledged appends in flight to one peer, at least 1.
    pub window_messages: usize,
    /// At this weight of uncommitted entries, proposals are refused as
    /// [`RaftRefusal::Busy`](crate::RaftRefusal::Busy).
    pub max_uncommitted_weight: usize,
    /// At this number of unanswered reads, reads are refused as [`RaftRefusal::Busy`](crate::RaftRefusal::Busy).
    pub max_reads: usize,
    /// The number of consecutive election timeouts for which a voter of higher priority must be healthy before it gets
    /// the leadership. At least 1.
    pub preference_rounds: u32,
}

impl Config {
    /// The settings for `id`, with default limits.
    #[must_use]
    pub fn new(id: NodeId, initial: Membership) -> Self {
        Self {
            id,
            initial,
            max_append_weight: 1 << 20,
            window_weight: 8 << 20,
            window_messages: 256,
            max_uncommitted_weight: 64 << 20,
            max_reads: 1 << 16,
            preference_rounds: 10,
        }
    }
}

impl Term {
    /// The next term, or `None` on overflow, which only a faulty peer can cause.
    #[must_use]
    pub fn next(self) -> Option<Term> {
        self.0.checked_add(1).map(Term)
    }
}

impl Index {
    /// The index before the first entry.
    pub const ZERO: Index = Index(0);

    /// The next index, saturating.
    #[must_use]
    pub fn next(self) -> Index {
        Index(self.0.saturating_add(1))
    }

    /// The previous index, saturating at 0.
    #[must_use]
    pub fn previous(self) -> Index {
        Index(self.0.saturating_sub(1))
    }

    /// `self - other`, saturating at 0.
    #[must_use]
    pub fn ahead_of(self, other: Index) -> u64 {
        self.0.saturating_sub(other.0)
    }
}

impl Ballot {
    /// A ballot of `term` without a vote.
    #[must_use]
    pub fn unvoted(term: Term) -> Self {
        Self { term, vote: None }
    }
}

impl Ticket {
    /// Nothing to wait for.
    pub const NONE: Ticket = Ticket(0);
}

impl LogId {
    /// The id of the entry at `index` of `term`.
    #[must_use]
    pub fn new(term: Term, index: Index) -> Self {
        Self { term, index }
    }
}

/// The bytes that an entry adds to its payload: term, kind and length.
const ENTRY_OVERHEAD: usize = 24;
/// The bytes for each member in a membership entry.
const MEMBER_WEIGHT: usize = 24;

impl<P> Body<P> {
    /// The membership, if this is a membership entry.
    #[must_use]
    pub fn membership(&self) -> Option<&Membership> {
        match self {
            Self::Membership(membership) => Some(membership),
            Self::Noop | Self::Command(_) => None,
        }
    }
}

impl<P: Payload> Body<P> {
    /// The approximate size of the entry in bytes. It is never 0, so a limit on bytes also limits the number of
    /// entries.
    #[must_use]
    pub fn weight(&self) -> usize {
        let body = match self {
            Self::Noop => 0,
            Self::Command(payload) => payload.weight(),
            Self::Membership(membership) => membership.members().len() * MEMBER_WEIGHT + membership.notes.len(),
        };
        body.saturating_add(ENTRY_OVERHEAD)
    }
}

impl<P: Payload> Entry<P> {
    /// The weight of its body.
    #[must_use]
    pub fn weight(&self) -> usize {
        self.body.weight()
    }
}

impl Display for Term {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl Display for Index {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl Display for LogId {
    /// `index@term`, as everywhere in Conclave's outputs.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

impl Display for Ballot {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.vote {
            Some(vote) => write!(f, "term {} vote {vote}", self.term),
            None => write!(f, "term {}", self.term),
        }
    }
}
