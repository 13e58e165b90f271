//! Effects: the messages, writes and committed entries since the last drain. Other Raft libraries call this `Ready`.
//!
//! The driver's loop, in full:
//!
//! 1. `step` every input that waits, then `drain`.
//! 2. Hand `write` to the disk. Send each of `send` as soon as every write up to its `after` is durable.
//! 3. Serve everything else, in any order.
//! 4. When the disk is done, `step(Written(ticket))`.
//!
//! There is nothing else, and no order between these beyond what is said here.

use crate::interface::events::{RaftEvent, SoftState};
use crate::interface::refusal::RaftRefusal;
use crate::types::basic::{Ballot, Body, Index, LogId, SnapshotMeta, Tag, Term, Ticket};
use crate::types::entries::Entries;
use crate::types::message::Envelope;
use crate::types::node_id::NodeId;

/// All that is owed since the last drain.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Effects<P> {
    /// At most one write per drain. Writes must reach the disk in the order of their tickets.
    pub write: Option<Write<P>>,
    /// Messages, in order per peer.
    pub send: Vec<Outgoing<P>>,
    /// An installed snapshot is in force: the state is to be replaced by it before anything of `apply`.
    pub installed: Option<LogId>,
    /// Entries that are committed, in order, each exactly once since the start (but for those that
    /// an installed snapshot covers). They may run ahead of this member's own disk; a snapshot of the state
    /// may not.
    pub apply: Vec<Committed<P>>,
    /// Where proposals and changes of membership of this member were appended.
    pub proposed: Vec<(Tag, Index, Term)>,
    /// Reads that may be served once the state has applied this index.
    pub reads: Vec<(Tag, Index)>,
    /// Requests that come to nothing, and why.
    pub refused: Vec<(Tag, RaftRefusal)>,
    /// Transfers that succeeded: the new leader asked for this member's vote, or was heard.
    pub handed_over: Vec<(Tag, NodeId)>,
    /// Reads of the log on the disk. Report each exactly once, in any order, by [`Input::Fetched`](crate::Input::Fetched).
    pub fetch: Vec<Fetch>,
    /// Peers that need a snapshot: send one that reaches [`Raft::sendable_from`](crate::Raft::sendable_from), out of band, and
    /// report by [`Input::SnapshotSent`](crate::Input::SnapshotSent).
    pub snapshots: Vec<NodeId>,
    /// The newest role, term and leader, if any of them changed.
    pub soft_state: Option<SoftState>,
    /// Restart the election timer. For the [`Timers`](crate::Timers).
    pub timer: Option<TimerReset>,
    /// What happened, for the diary. Decides nothing.
    pub events: Vec<RaftEvent>,
}

/// One record for the disk. Its parts take effect in the order of the fields, all or nothing.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Write<P> {
    /// Its number.
    pub ticket: Ticket,
    /// The new ballot.
    pub ballot: Option<Ballot>,
    /// Forget this entry and everything behind it.
    pub cut: Option<Index>,
    /// The log starts behind this entry from now on. What follows the very same entry stays; if the log
    /// does not hold that entry, all of it goes.
    pub base: Option<SnapshotMeta>,
    /// The entry that `append` follows: the end of the log once `cut` and `base` have taken effect.
    pub previous: LogId,
    /// Entries to add.
    pub append: Entries<P>,
}

/// A message and the write that it waits for.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Outgoing<P> {
    /// It may leave once this write and all before it are durable; [`Ticket::NONE`] is at once.
    pub after: Ticket,
    /// The message.
    pub envelope: Envelope<P>,
}

/// An entry that is decided for ever.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Committed<P> {
    /// Its place.
    pub index: Index,
    /// Its term.
    pub term: Term,
    /// What it says.
    pub body: Body<P>,
    /// The tag under which this member proposed it, if it did and was not restarted since. A change of voters carries its
    /// tag on the settled membership that completes it, whichever leader appended that.
    pub tag: Option<Tag>,
}

/// How the election timer is to be restarted.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum TimerReset {
    /// With the normal random timeout, and the leader's silence counted anew.
    Election,
    /// With the short random delay: there is evidence that no leader is left.
    Quick,
    /// With a short random delay that doubles each time in a row: two candidates split the vote.
    Split,
}

/// The purpose of a read.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Reader {
    /// The entries are handed out to apply.
    Apply,
    /// They are sent to this peer.
    Peer(NodeId),
    /// The driver needs them itself.
    Driver,
    /// The driver sends them to this peer, which repairs its log.
    Repair(NodeId),
    /// They are in the files of a damaged log, and repair the log of this member or peer.
    SetAside(NodeId),
}

/// A read of durable entries, all of one term. Any first part of them is an answer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Fetch {
    /// Its purpose.
    pub reader: Reader,
    /// The first entry.
    pub first: LogId,
    /// The last entry that is of use.
    pub last: Index,
    /// The read ends once the entries weigh this much.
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
    /// Whether nothing at all is owed.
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
