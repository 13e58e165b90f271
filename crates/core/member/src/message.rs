//! Peer messages beside Raft's: forwarded requests and their responses, hash checks, pings and disk space. It may not know how
//! messages travel (see `wire` for their bytes).

use bytes::Bytes;
use raft::{Entries, Entry, Envelope, Index, Lane, LogId, Message, Spans};
use state::LeaseId;

use crate::{Batch, MembershipChange, NodeId, ProtocolId, Refused};

/// An ordered stream of requests, normally one client connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub u64);

impl StreamId {
    /// For requests that are independent of each other: none of them waits for or fails with another.
    pub const NONE: StreamId = StreamId(0);
}

/// What is left of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remaining {
    /// Milliseconds until it runs out if nobody keeps it alive.
    pub ttl_milliseconds: u64,
    /// Its full time to live.
    pub granted_milliseconds: u64,
}

/// The kind of a question between front ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Topic {
    /// The protocol of the front ends.
    pub protocol: ProtocolId,
    /// The protocol chooses the numbers below 128. The others belong to the code that all protocols share.
    pub number: u8,
}

/// The result of a question to one other member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerAnswer {
    /// Its front end has answered.
    Answered(Bytes),
    /// It runs, but no front end there answers this topic.
    NotServed,
    /// It is not connected, late or overloaded, or its front end has no answer.
    Silent,
    /// Its release knows no questions, so it was not asked.
    TooOld,
}

/// Questions and answers up to this weight travel with the heartbeats.
const CONTROL_WEIGHT_MAX: usize = 1024;

/// One message between two members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerMessage {
    /// Consensus.
    Raft(Envelope<Batch>),
    /// A question of a member to the leader.
    Forward {
        /// The asking member's number for it, unique over its restarts.
        number: u64,
        /// The term of the leader that is asked: another one has not seen the questions before this.
        term: u64,
        /// The question.
        question: LeaderRequest,
    },
    /// The leader's answer.
    ForwardResponse {
        /// The number the question came with.
        number: u64,
        /// The answer.
        outcome: LeaderResponse,
    },
    /// What the leader's state hashes to after an entry: followers compare.
    Digest {
        /// The entry.
        index: u64,
        /// The running hash over all rows after it.
        hash: u128,
    },
    /// "Mine hashes to this after the entry, and somebody's does not: what is yours?" Answered by
    /// [`Compared`](PeerMessage::Compared) by whoever can say.
    Compare {
        /// The entry.
        index: u64,
        /// The asking member's running hash after it.
        hash: u128,
    },
    /// What a member's state hashes to after an entry that another one asked about.
    Compared {
        /// The entry.
        index: u64,
        /// The answering member's running hash after it.
        hash: u128,
    },
    /// A member needs another state than its own: the leader's, after this entry or a later one.
    WantState {
        /// The entry behind which the member's own log begins.
        above: u64,
    },
    /// The disks of all members hold the log up to this entry, so the entries may leave memory. The leader sends it to members that
    /// know it: see [`crate::release`].
    Held {
        /// The entry.
        index: u64,
    },
    /// The leader will propose a delta that takes long to apply. The follower begins with it now.
    Announce {
        /// The entry from which on the tables of the delta stay as they are.
        after: u64,
        /// The delta.
        delta: Bytes,
    },
    /// The follower has applied the announced delta to a branch, or will not.
    Branched {
        /// As in the announcement.
        after: u64,
    },
    /// "Are you there?" Answered at once by a [`Pong`](PeerMessage::Pong): how long that takes goes into the diary.
    Ping {
        /// The asking member's number for it.
        number: u64,
    },
    /// "I am here."
    Pong {
        /// The number of the ping.
        number: u64,
    },
    /// The leader and each follower send this to each other, several times in an election timeout.
    Progress(ProgressReport),
    /// A follower's sign of life in the lane of its forwarded requests. It has no answer.
    BulkPing,
    /// The member's disk is full, or is not any more.
    Space {
        /// What is left, while it is full.
        room: Option<DiskSpace>,
    },
    /// The member's disk is small.
    HistoryRoom {
        /// The history of all protocols that it takes.
        bytes: u64,
    },
    /// A question of a front end to the same front end on another member.
    Question {
        /// Its kind.
        topic: Topic,
        /// The asking member's number for it.
        number: u64,
        /// As the front end encoded it.
        question: Bytes,
    },
    /// The answer to a [`Question`](PeerMessage::Question).
    Answer {
        /// As in the question.
        topic: Topic,
        /// As in the question.
        number: u64,
        /// The answer.
        answer: PeerAnswer,
    },
    /// The member should not get the leadership for its priority, or may again.
    Unfit {
        /// Whether it should not.
        is_unfit: bool,
    },
    /// The repair of a log that has lost entries.
    Repair(RepairMessage),
    /// Signs of life of lease owners that a member heard.
    Touch {
        /// The leases.
        leases: Vec<LeaseId>,
    },
}

/// A message between a member that has lost entries and any of its peers. No term belongs to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepairMessage {
    /// Asks for the receiver's [`Inventory`].
    WantInventory,
    /// The answer to that.
    Inventory(Inventory),
    /// Asks for entries of one term.
    WantEntries {
        /// The first one.
        first: LogId,
        /// The last one that is of use.
        last: Index,
    },
    /// The first of those entries.
    Entries {
        /// As in the request.
        first: LogId,
        /// None if the sender cannot read them.
        entries: Entries<Batch>,
    },
    /// Precedes a snapshot, which does not show its history: the first entry that the sender has applied in each recent term.
    TermStarts(Vec<LogId>),
}

/// The data that a member can give to another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// The last entry that its newest snapshot covers.
    pub snapshot: Index,
    /// The entries of its log, and those that it has set aside.
    pub spans: Spans,
}

/// The progress of the sender.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "the facts are independent of each other")]
pub struct ProgressReport {
    /// Its wall clock.
    pub unix_milliseconds: u64,
    /// The time until its leaky bucket of recent elections is empty.
    pub elections_milliseconds: u64,
    /// It leads, and a lane from the receiver has been silent for an election timeout.
    pub misses_receiver: bool,
    /// It receives or writes data that it cannot acknowledge yet.
    pub is_busy: bool,
    /// Its log finishes no write.
    pub is_disk_stalled: bool,
    /// It lacks committed entries for too long to serve clients.
    pub is_behind: bool,
    /// It led a short time ago, and its entries reached no quorum.
    pub has_stepped_down: bool,
}

/// What a member with a full disk has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// Bytes of its log's reserve.
    pub bytes_left: u64,
    /// Bytes that the reserve should have.
    pub reserve_bytes: u64,
    /// The reserve is used up, and it acknowledges nothing.
    pub waits: bool,
}

/// What a member asks the leader for, on behalf of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderRequest {
    /// Decide a protocol's request.
    Decide {
        /// Whose request.
        protocol: ProtocolId,
        /// The connection that it came on, by the asking member's number. 0: not told.
        client: u64,
        /// The stream whose order it keeps: once one of its requests is lost, no later one may be decided.
        stream: StreamId,
        /// As the protocol encoded it.
        request: Bytes,
    },
    /// A point in the log not older than the question.
    Barrier,
    /// The state of a lease.
    Lease {
        /// Which.
        lease: LeaseId,
        /// Whether its time begins anew.
        renew: bool,
    },
    /// Change who belongs to the ensemble.
    Change(MembershipChange),
    /// Use what all members understand by now: an upgrade is over.
    FinishUpgrade,
    /// Hand leadership over.
    Lead {
        /// To whom; `None`: to whoever is best placed.
        to: Option<NodeId>,
    },
}

impl LeaderRequest {
    /// Whether deciding it twice could matter.
    pub(crate) fn is_decision(&self) -> bool {
        matches!(self, LeaderRequest::Decide { .. } | LeaderRequest::Change(_) | LeaderRequest::FinishUpgrade)
    }
}

/// The leader's answer to a [`LeaderRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderResponse {
    /// The request was decided and is committed; it is applied with the entry at `index`.
    Decided {
        /// The last entry that the decision saw or made.
        index: u64,
        /// The protocol's reply.
        reply: Bytes,
    },
    /// The request was decided: it would have made the state grow beyond the quota, and changed nothing.
    OverQuota {
        /// The last entry that the decision saw.
        index: u64,
        /// Bytes that the state would have grown to.
        bytes: u64,
        /// The leader's `quota.hard_bytes`, or its `NAME.quota_bytes` of a protocol.
        limit: u64,
    },
    /// The request was decided: it would have made the state grow while the disk is full, and changed nothing.
    NoSpace {
        /// The last entry that the decision saw.
        index: u64,
        /// Bytes of the log's reserve that are left.
        bytes_left: u64,
        /// Bytes that the reserve should have.
        reserve_bytes: u64,
    },
    /// A read may be served by whoever has applied this entry.
    Barrier {
        /// The entry.
        index: u64,
    },
    /// A lease, if it exists.
    Lease {
        /// What is left of it.
        found: Option<Remaining>,
    },
    /// The membership was changed, for certain; the change is applied with the entry at `index`.
    Changed {
        /// The entry that changed it.
        index: u64,
        /// The member that the change is about.
        member: NodeId,
    },
    /// Leadership is where it was wished to be.
    Led {
        /// Who leads.
        by: NodeId,
    },
    /// A change of the membership or of leadership is refused: nothing was changed.
    Refused(Refused),
    /// The question was not taken: definitely nothing was applied.
    Declined(Decline),
    /// A later step of the request was refused like this. The earlier steps stay.
    Unfinished(Box<LeaderResponse>),
}

impl LeaderResponse {
    /// This refusal, for a request of which steps may have been decided.
    pub(crate) fn after_steps(self, is_begun: bool) -> LeaderResponse {
        if is_begun { LeaderResponse::Unfinished(Box::new(self)) } else { self }
    }

    /// The same for a member before peer protocol 7. Without an answer, its request times out with an unknown outcome.
    pub(crate) fn for_older_member(self) -> Option<LeaderResponse> {
        match self {
            LeaderResponse::Unfinished(_) => None,
            LeaderResponse::Declined(Decline::Panicked) => Some(LeaderResponse::Declined(Decline::StreamBroken)),
            known => Some(known),
        }
    }
}

/// Why a question was not taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decline {
    /// The member asked is not the leader, or not any more: ask again when another is known.
    NotLeader,
    /// The leader does not have this protocol.
    UnknownProtocol(ProtocolId),
    /// The request would change more bytes of rows than one entry may hold.
    TooLarge {
        /// Bytes of the changes.
        bytes: u64,
        /// The leader's `limits.change_bytes`.
        limit: u64,
    },
    /// An earlier request of its stream waited too long and was dropped.
    StreamBroken,
    /// The protocol's code panicked, and the decision was rolled back.
    Panicked,
}

impl PeerMessage {
    /// About how many bytes it holds, for bounds.
    #[must_use]
    pub fn weight(&self) -> usize {
        const FIELDS: usize = 64;
        FIELDS
            + match self {
                PeerMessage::Raft(Envelope { message: Message::AppendEntries { entries, .. }, .. })
                | PeerMessage::Repair(RepairMessage::Entries { entries, .. }) => {
                    entries.iter().map(Entry::weight).sum()
                }
                PeerMessage::Forward { question: LeaderRequest::Decide { request, .. }, .. } => request.len(),
                PeerMessage::ForwardResponse { outcome: LeaderResponse::Decided { reply, .. }, .. } => reply.len(),
                PeerMessage::Repair(RepairMessage::Inventory(inventory)) => size_of_val(inventory.spans.as_slice()),
                PeerMessage::Announce { delta, .. } => delta.len(),
                PeerMessage::Touch { leases } => leases.len() * size_of::<LeaseId>(),
                PeerMessage::Question { question: bytes, .. }
                | PeerMessage::Answer { answer: PeerAnswer::Answered(bytes), .. } => bytes.len(),
                _ => 0,
            }
    }

    /// The way this message takes.
    #[must_use]
    pub fn lane(&self) -> Lane {
        match self {
            PeerMessage::Raft(envelope) => envelope.message.lane(),
            PeerMessage::Question { .. } | PeerMessage::Answer { .. } if self.weight() > CONTROL_WEIGHT_MAX => {
                Lane::Bulk
            }
            PeerMessage::Question { .. } | PeerMessage::Answer { .. } | PeerMessage::Unfit { .. } => Lane::Control,
            PeerMessage::Touch { .. }
            | PeerMessage::Digest { .. }
            | PeerMessage::Compare { .. }
            | PeerMessage::Compared { .. }
            | PeerMessage::WantState { .. }
            | PeerMessage::Held { .. }
            | PeerMessage::Branched { .. }
            | PeerMessage::Ping { .. }
            | PeerMessage::Pong { .. }
            | PeerMessage::Progress(_)
            | PeerMessage::HistoryRoom { .. }
            | PeerMessage::Space { .. } => Lane::Control,
            PeerMessage::Forward { question: LeaderRequest::Decide { .. }, .. }
            | PeerMessage::BulkPing
            | PeerMessage::Repair(_)
            | PeerMessage::Announce { .. } => Lane::Bulk,
            PeerMessage::Forward { .. } => Lane::Control,
            PeerMessage::ForwardResponse {
                outcome:
                    LeaderResponse::Decided { .. }
                    | LeaderResponse::OverQuota { .. }
                    | LeaderResponse::NoSpace { .. }
                    | LeaderResponse::Declined(_)
                    | LeaderResponse::Unfinished(_),
                ..
            } => Lane::Bulk,
            PeerMessage::ForwardResponse { .. } => Lane::Control,
        }
    }
}
