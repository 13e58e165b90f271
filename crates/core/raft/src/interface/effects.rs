//! Effects: the messages, writes and committed entries since the last drain. Other Raft libraries call this `Ready`.
//!
//! The *driver* is the caller of this crate, and does all I/O. Its whole loop is:
//!
//! 1. `step` every waiting input, then `drain`.
//! 2. Hand `write` to the disk. Send each message of `send` once all writes up to its `after` are durable.
//! 3. Handle the other fields, in any order unless their comments state one.
//! 4. When a write is durable, `step(Written(ticket))`.

use crate::interface::events::{RaftEvent, SoftState};
use crate::interface::refusal::RaftRefusal;
use crate::types::basic::{Ballot, Body, Index, LogId, SnapshotMeta, Tag, Term, Ticket};
use crate::types::entries::Entries;
use crate::types::message::Envelope;
use crate::types::node_id::NodeId;

/// The work that the driver must do after a drain.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Effects<P> {
    /// At most one write per drain. Writes must reach the disk in the order of their *tickets*, or sequence numbers.
    pub write: Option<Write<P>>,
    /// Messages, in order per peer.
    pub send: Vec<Outgoing<P>>,
    /// The last entry of an installed snapshot. That snapshot must replace the state before `apply` is applied.
    pub installed: Option<LogId>,
    /// Committed entries, in order. Each appears once per process, unless a snapshot covers it. They may be applied
    /// before they are durable on this member, but a snapshot must include only durable entries.
    pub apply: Vec<Committed<P>>,
    /// The index and term at which each proposal or membership change was appended. The *tag* is the driver's ID for
    /// the request.
    pub proposed: Vec<(Tag, Index, Term)>,
    /// Reads that may be served once the state has applied this index.
    pub reads: Vec<(Tag, Index)>,
    /// Refused requests, with the reasons.
    pub refused: Vec<(Tag, RaftRefusal)>,
    /// Successful leadership transfers: the successor has campaigned or leads.
    pub handed_over: Vec<(Tag, NodeId)>,
    /// Reads of the log on the disk. Report each exactly once, in any order, by
    /// [`Input::Fetched`](crate::Input::Fetched).
    pub fetch: Vec<Fetch>,
    /// Peers that need a snapshot: send one that reaches [`Raft::sendable_from`](crate::Raft::sendable_from), out of
    /// band, and report by [`Input::SnapshotSent`](crate::Input::SnapshotSent).
    pub snapshots: Vec<NodeId>,
    /// The newest role, term and leader, if any of them changed.
    pub soft_state: Option<SoftState>,
    /// A restart of the election timer, which [`Timers::observe`](crate::Timers::observe) applies.
    pub timer: Option<TimerReset>,
    /// Events for the diary. They require no action.
    pub events: Vec<RaftEvent>,
}

/// One record for the disk. Its parts take effect in the order of the fields, all or nothing.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Write<P> {
    /// The sequence number of the write.
    pub ticket: Ticket,
    /// The new term and vote.
    pub ballot: Option<Ballot>,
    /// Truncate the entry at this index and all later ones.
    pub cut: Option<Index>,
    /// The new *base*: the last compacted entry. Later entries stay if the log holds the base's entry. Otherwise the
    /// whole log is discarded.
    pub base: Option<SnapshotMeta>,
    /// The entry that `append` follows: the end of the log once `cut` and `base` have taken effect.
    pub previous: LogId,
    /// Entries to add.
    pub append: Entries<P>,
}

/// A message and the write that it waits for.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Outgoing<P> {
    /// Send the message once this write and all earlier ones are durable. [`Ticket::NONE`] means at once.
    pub after: Ticket,
    /// The message.
    pub envelope: Envelope<P>,
}

/// A committed entry, to be applied.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Committed<P> {
    /// The entry's index.
    pub index: Index,
    /// The entry's term.
    pub term: Term,
    /// The entry's content.
    pub body: Body<P>,
    /// The tag under which this member proposed it, if it did and was not restarted since. A change of voters carries
    /// its tag on the final, non-joint membership that completes it, whichever leader appended that.
    pub tag: Option<Tag>,
}

/// How the election timer is to be restarted.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum TimerReset {
    /// Use the normal random timeout, and restart the timer for leader stickiness.
    Election,
    /// Use a short random delay, because there is probably no leader.
    Quick,
    /// Use a short random delay after a split vote. Its limit doubles with each consecutive split.
    Split,
}

/// The purpose of a [`Fetch`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Reader {
    /// The entries are handed out to apply.
    Apply,
    /// The leader replicates the entries to this peer.
    Peer(NodeId),
    /// The driver needs the entries itself.
    Driver,
    /// The driver sends the entries to this peer, which repairs its log.
    Repair(NodeId),
    /// The entries come from the files of a damaged log, and repair the log of the named member.
    SetAside(NodeId),
}

/// A request to read durable entries of one term. The driver may return any prefix of them.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Fetch {
    /// The purpose of the read.
    pub reader: Reader,
    /// The first entry.
    pub first: LogId,
    /// The index of the last wanted entry.
    pub last: Index,
    /// The size limit of the read, in bytes.
    pub weight: usize,
}

impl<P> Default for Effects<P> {
    fn default() -> Self {
        Self {
            write: None,
            send: Vec::new(),
            installed: None,
            apply: Vec::new(),
            proposed: Vec::new(),
            reads: Vec::new(),
            refused: Vec::new(),
            handed_over: Vec::new(),
            fetch: Vec::new(),
            snapshots: Vec::new(),
            soft_state: None,
            timer: None,
            events: Vec::new(),
        }
    }
}

impl<P> Effects<P> {
    /// Whether the driver has nothing to do.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        let Self { write, send, installed, apply, proposed, reads, fetch, .. } = self;
        let Self { refused, handed_over, snapshots, soft_state, timer, events, .. } = self;
        let nothing_done = write.is_none() && send.is_empty() && installed.is_none() && apply.is_empty();
        let nothing_answered = proposed.is_empty() && reads.is_empty() && refused.is_empty() && handed_over.is_empty();
        let nothing_else = snapshots.is_empty() && soft_state.is_none() && timer.is_none() && events.is_empty();
        nothing_done && nothing_answered && nothing_else && fetch.is_empty()
    }
}
