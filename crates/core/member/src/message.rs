//! Messages between members: Raft's, forwarded requests and their responses, hash checks, repair and health reports.
//!
//! `wire` has their encoding. A *question* is a query of a protocol's front end to the same front end on another
//! member, and bypasses the log. Each message uses the control lane or the bulk lane, which are separate connections.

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

/// The remaining time of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remaining {
    /// Milliseconds until the lease expires without a keepalive.
    pub ttl_milliseconds: u64,
    /// The granted time to live.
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
    /// The peer's front end has answered.
    Answered(Bytes),
    /// The peer runs, but none of its front ends serves this topic.
    NotServed,
    /// The peer is disconnected, late or overloaded, or its front end has no answer.
    Silent,
}

/// Questions and answers up to this many bytes use the control lane.
const CONTROL_WEIGHT_MAX: usize = 1024;

/// One message between two members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerMessage {
    /// A Raft message.
    Raft(Envelope<Batch>),
    /// A request that a member forwards to the leader.
    Forward {
        /// The request's number, unique across the sender's restarts.
        number: u64,
        /// The term of the addressed leader. A leader of another term has not seen the preceding requests.
        term: u64,
        /// The request.
        leader_request: LeaderRequest,
    },
    /// The leader's response to a forwarded request.
    ForwardResponse {
        /// The request's number.
        number: u64,
        /// The response.
        outcome: LeaderResponse,
    },
    /// The hash of the leader's state after an entry. Followers compare it with their own.
    Digest {
        /// The index of the entry.
        index: u64,
        /// The running hash over all rows after it.
        hash: u128,
    },
    /// Requests the receiver's hash after a mismatch. A receiver that knows its hash at this index responds with
    /// [`Compared`](PeerMessage::Compared).
    Compare {
        /// The index of the entry.
        index: u64,
        /// The sender's running hash after that entry.
        hash: u128,
    },
    /// The response to [`Compare`](PeerMessage::Compare).
    Compared {
        /// The index of the entry.
        index: u64,
        /// The sender's running hash after that entry.
        hash: u128,
    },
    /// Requests a snapshot: from the leader to replace a diverged state, or from any peer to repair a log.
    WantState {
        /// The snapshot must reach at least this index.
        above: u64,
    },
    /// All members have the log on disk up to this entry. Leaders of commit f4b347c1 send it, and it is ignored.
    Held {
        /// The index of the entry.
        index: u64,
    },
    /// The leader will propose a delta that takes long to apply. The follower starts applying it to a branch of its
    /// state.
    Announce {
        /// The index after which no other entry changes the delta's tables.
        after: u64,
        /// The delta.
        delta: Bytes,
    },
    /// The follower has applied the announced delta to a branch, or will not.
    Branched {
        /// As in the announcement.
        after: u64,
    },
    /// Measures the round trip for the diary. The receiver responds at once with a [`Pong`](PeerMessage::Pong).
    Ping {
        /// The sender's sequence number.
        number: u64,
    },
    /// The response to a [`Ping`](PeerMessage::Ping).
    Pong {
        /// The number of the ping.
        number: u64,
    },
    /// The leader and each follower send this to each other, several times in an election timeout.
    Progress(ProgressReport),
    /// A follower's heartbeat on the bulk lane, which carries its forwarded requests. It has no response.
    BulkPing,
    /// The member's disk is full, or is not any more.
    Space {
        /// The remaining reserve. `None` if the disk is no longer full.
        room: Option<DiskSpace>,
    },
    /// The sender's disk is small, which limits the history that the ensemble can keep.
    HistoryRoom {
        /// The bytes of history, over all protocols, that fit on the disk.
        bytes: u64,
    },
    /// The data for which the sender's memory has room. It is sent at each change, and on each new connection.
    MemoryRoom(MemoryRoom),
    /// A question of a front end to the same front end on another member.
    Question {
        /// The kind of the question.
        topic: Topic,
        /// The sender's number for the question.
        number: u64,
        /// The question, as the front end encoded it.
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
    /// Reports whether the sender is unfit to lead. The leader ignores the higher priority of an unfit member.
    Unfit {
        /// `false` withdraws an earlier report.
        is_unfit: bool,
    },
    /// The repair of a log that has lost entries.
    Repair(RepairMessage),
    /// Lease keepalives that the sender has received from its clients.
    Touch {
        /// The leases.
        leases: Vec<LeaseId>,
    },
}

/// A member's report of its memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryRoom {
    /// The quota for which its memory has room.
    pub quota_bytes: u64,
    /// Whether its memory is [short](crate::memory).
    pub is_short: bool,
    /// The size of the data with which its memory has become full. `u64::MAX` while it is not full.
    pub full_at_bytes: u64,
}

/// A message between a member that has lost entries and any of its peers. It is valid in any term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepairMessage {
    /// Asks for the receiver's [`Inventory`].
    WantInventory,
    /// The response to `WantInventory`.
    Inventory(Inventory),
    /// Asks for entries of one term.
    WantEntries {
        /// The first requested entry.
        first: LogId,
        /// The index of the last requested entry.
        last: Index,
    },
    /// The response to `WantEntries`: a prefix of the requested entries.
    Entries {
        /// As in the request.
        first: LogId,
        /// Empty if the sender cannot read the entries.
        entries: Entries<Batch>,
    },
    /// The first entry that the sender has applied in each recent term. It precedes a snapshot, which lacks this
    /// information.
    TermStarts(Vec<LogId>),
}

/// The data that a member can give to another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// The last entry that its newest snapshot covers.
    pub snapshot: Index,
    /// The entries of its log, and the intact entries of its damaged log files.
    pub spans: Spans,
}

/// The progress of the sender.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "the facts are independent of each other")]
pub struct ProgressReport {
    /// The sender's wall clock.
    pub unix_milliseconds: u64,
    /// A measure of recent elections: each election adds a fixed time, and the sum falls in real time.
    pub elections_milliseconds: u64,
    /// The sender leads, and a lane from the receiver has been silent for an election timeout.
    pub misses_receiver: bool,
    /// The sender receives or writes data that it cannot acknowledge yet.
    pub is_busy: bool,
    /// The sender's log completes no write.
    pub is_disk_stalled: bool,
    /// The sender has lacked committed entries for too long to serve clients.
    pub is_behind: bool,
    /// The sender has recently stepped down, because its entries reached no quorum.
    pub has_stepped_down: bool,
}

/// The state of a member's *reserve*: log segments that were allocated in advance for a full disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// The remaining bytes of the reserve.
    pub bytes_left: u64,
    /// Bytes that the reserve should have.
    pub reserve_bytes: u64,
    /// The reserve is used up, so the member acknowledges no entries.
    pub waits: bool,
}

/// A request that a member sends to the leader on behalf of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaderRequest {
    /// Decide a protocol's request.
    Decide {
        /// The protocol of the request.
        protocol: ProtocolId,
        /// The forwarding member's number for the client connection, or 0 if unknown.
        client: u64,
        /// The stream whose order it keeps: once one of its requests is lost, no later one may be decided.
        stream: StreamId,
        /// The request, as the protocol encoded it.
        request: Bytes,
    },
    /// Get a read index for a linearizable read.
    Barrier,
    /// Get the remaining time of a lease.
    Lease {
        /// The lease.
        lease: LeaseId,
        /// Whether to renew the lease first.
        renew: bool,
    },
    /// Change the membership.
    Change(MembershipChange),
    /// Finish an upgrade: enable the features that all members support.
    FinishUpgrade,
    /// Transfer the leadership.
    Lead {
        /// The successor. With `None`, the leader chooses one.
        to: Option<NodeId>,
    },
}

impl LeaderRequest {
    /// Whether the request may change replicated state, so that repeating it is unsafe.
    pub(crate) fn is_decision(&self) -> bool {
        matches!(self, LeaderRequest::Decide { .. } | LeaderRequest::Change(_) | LeaderRequest::FinishUpgrade)
    }
}

/// The leader's response to a [`LeaderRequest`].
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
    /// The read index. A member may serve the read once it has applied this entry.
    Barrier {
        /// The index of the entry.
        index: u64,
    },
    /// The result of a lease request.
    Lease {
        /// The remaining time. `None` if the lease does not exist.
        found: Option<Remaining>,
    },
    /// The membership change is committed.
    Changed {
        /// The index of the entry that holds the change.
        index: u64,
        /// The member that the change is about.
        member: NodeId,
    },
    /// The leadership transfer is complete, or was not needed.
    Led {
        /// The leader.
        by: NodeId,
    },
    /// A change of the membership or of leadership is refused: nothing was changed.
    Refused(Refused),
    /// The leader did not accept the request, and applied nothing.
    Declined(Decline),
    /// A later step of the request got this refusal. The earlier steps stay applied.
    Unfinished(Box<LeaderResponse>),
}

impl LeaderResponse {
    /// Wraps this refusal in `Unfinished` if earlier steps of the request were decided.
    pub(crate) fn after_steps(self, is_begun: bool) -> LeaderResponse {
        if is_begun { LeaderResponse::Unfinished(Box::new(self)) } else { self }
    }
}

/// The reason why a forwarded request was not accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decline {
    /// The receiver is not the leader. The sender retries when it knows another leader.
    NotLeader,
    /// The leader does not have this protocol, or the feature level lacks its tables.
    UnknownProtocol(ProtocolId),
    /// The request's changes do not fit one log entry, or its reply does not fit the queue to a peer.
    TooLarge {
        /// The bytes of the changes, or of the reply.
        bytes: u64,
        /// The leader's `limits.change_bytes`, or its `limits.peer_queue_bytes` for a reply.
        limit: u64,
    },
    /// An earlier request of its stream waited too long and was dropped.
    StreamBroken,
    /// The protocol's code panicked, and the decision was rolled back.
    Panicked,
}

impl PeerMessage {
    /// The approximate size in bytes, for the limits of queues.
    #[must_use]
    pub fn weight(&self) -> usize {
        const FIELDS: usize = 64;
        FIELDS
            + match self {
                PeerMessage::Raft(Envelope { message: Message::AppendEntries { entries, .. }, .. })
                | PeerMessage::Repair(RepairMessage::Entries { entries, .. }) => {
                    entries.iter().map(Entry::weight).sum()
                }
                PeerMessage::Forward { leader_request: LeaderRequest::Decide { request, .. }, .. } => request.len(),
                PeerMessage::ForwardResponse { outcome: LeaderResponse::Decided { reply, .. }, .. } => reply.len(),
                PeerMessage::Repair(RepairMessage::Inventory(inventory)) => size_of_val(inventory.spans.as_slice()),
                PeerMessage::Announce { delta, .. } => delta.len(),
                PeerMessage::Touch { leases } => leases.len() * size_of::<LeaseId>(),
                PeerMessage::Question { question: bytes, .. }
                | PeerMessage::Answer { answer: PeerAnswer::Answered(bytes), .. } => bytes.len(),
                _ => 0,
            }
    }

    /// The lane that carries this message.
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
            | PeerMessage::MemoryRoom(_)
            | PeerMessage::Space { .. } => Lane::Control,
            PeerMessage::Forward { leader_request: LeaderRequest::Decide { .. }, .. }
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
