//! Events and effects: the input and the output of a member.
//!
//! The *shell* is the caller that does all I/O. It reports events, and carries out effects. The head of the crate
//! defines the other terms.

use std::hash::Hash;
use std::sync::Arc;

use bytes::Bytes;
use raft::{Entries, Entry, Fetch, LogId, NodeId, SnapshotMeta, Ticket, Write};
use state::{LeaseId, State};

use super::job::{Job, JobResult};
use crate::initial_revision::is_mark;
use crate::join::{JoinAnswer, JoinRequest};
use crate::message::Remaining;
use crate::release::{FeatureLevel, Release};
use crate::{
    Batch, DiaryEntry, DiskUsage, Failure, MemberAddress, Members, MembershipChange, PeerMessage, ProtocolId, Refused,
    Status, StreamId,
};

/// The shell's opaque identifier of a client's request. The member returns it with the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestTag(pub u64);

/// Everything that can happen to a member.
#[derive(Clone)]
pub enum Event {
    /// Time has passed. The shell must post this no later than [`Member::deadline`](crate::Member::deadline).
    Tick,
    /// A peer's message arrived. It follows the [`Event::Connected`] of its connection, so a response can be sent.
    Peer {
        /// The sender.
        from: NodeId,
        /// The message.
        message: PeerMessage,
    },
    /// A peer named its release in the handshake. It is valid for the connections that [`Event::Connected`] reports
    /// next.
    PeerRelease {
        /// The peer.
        peer: NodeId,
        /// The peer's release.
        release: Release,
    },
    /// A peer's handshake or refusal shows whether the peer has data. Precedes [`Event::Connected`].
    PeerHasData {
        /// The peer.
        peer: NodeId,
        /// The peer was restored, has an ensemble ID, or knows another data folder of this member.
        has_data: bool,
    },
    /// Connecting to a peer failed. Used for diagnostics.
    DialFailed {
        /// The peer.
        peer: NodeId,
        /// The peer's reason for refusing, if it was reached.
        refusal: Option<String>,
    },
    /// The connections to this peer are established in both directions. Later messages use them, or are lost with them.
    Connected(NodeId),
    /// The connection to this peer broke, in either direction.
    ConnectionLost(NodeId),
    /// A long message of this peer is arriving on the bulk lane. The event repeats while bytes arrive.
    Receiving(NodeId),
    /// The write with this ticket and all before it are durable.
    Written(Ticket),
    /// A read from [`MemberEffects::fetch`] has finished.
    Fetched {
        /// The requested read.
        fetch: Fetch,
        /// One entry or more, or why the first one cannot be read.
        entries: Result<Entries<Batch>, String>,
    },
    /// The log's write latencies, including the sync, for the diary.
    Synced {
        /// The newest write, in nanoseconds.
        newest: u64,
        /// The longest one since this event was last posted, in nanoseconds.
        worst: u64,
    },
    /// A client's request.
    Submit {
        /// The tag for the response.
        tag: RequestTag,
        /// The protocol of the request.
        protocol: ProtocolId,
        /// The client's connection. Connections are scheduled fairly.
        client: u64,
        /// The stream whose order the request keeps.
        stream: StreamId,
        /// The request, as the protocol encoded it.
        request: Bytes,
    },
    /// A client waits until the published state is recent enough for a linearizable read.
    Barrier {
        /// The tag for the response.
        tag: RequestTag,
    },
    /// A client renews a lease, and waits for the confirmation.
    Renew {
        /// The tag for the response.
        tag: RequestTag,
        /// The lease.
        lease: LeaseId,
    },
    /// A client requests the remaining time of a lease.
    Remaining {
        /// The tag for the response.
        tag: RequestTag,
        /// The lease.
        lease: LeaseId,
    },
    /// Clients sent keepalives that need no confirmation by the leader.
    Touched {
        /// The leases to renew.
        leases: Vec<LeaseId>,
    },
    /// The shell refused a request of a stream, so the stream's later requests must fail too.
    Break {
        /// The stream.
        stream: StreamId,
    },
    /// The client of a request has given up. The request must not have been answered yet. A write is then dropped if it
    /// waits for a leader, or would be repeated.
    Abandon {
        /// The request.
        tag: RequestTag,
    },
    /// A stream was closed.
    Forget {
        /// The stream.
        stream: StreamId,
    },
    /// The snapshot from [`MemberEffects::save_snapshot`] is durable.
    SnapshotWritten {
        /// The snapshot's last entry and membership.
        meta: SnapshotMeta,
    },
    /// The snapshot from [`MemberEffects::save_snapshot`] could not be written.
    SnapshotFailed {
        /// The error message.
        why: String,
    },
    /// The state is corrupt in memory: the rows of a new snapshot do not match the running hash.
    Decayed,
    /// A peer's snapshot is received, verified and durable. Also reports a local snapshot that was loaded after
    /// [`Event::Decayed`].
    SnapshotReceived {
        /// The snapshot's last entry and membership.
        meta: SnapshotMeta,
        /// The state it holds.
        state: Box<State>,
    },
    /// A peer's snapshot is received, verified and durable, but memory had no room for its state beside the member's.
    SnapshotStored {
        /// The snapshot's last entry and membership.
        meta: SnapshotMeta,
    },
    /// The snapshot from [`MemberEffects::load_snapshot`] could not be read.
    SnapshotUnreadable {
        /// The error message.
        why: String,
    },
    /// A transfer from [`MemberEffects::send_snapshot`] has ended.
    SnapshotSent {
        /// The receiver.
        to: NodeId,
        /// The snapshot's last entry.
        at: LogId,
        /// Whether the peer has kept it.
        delivered: bool,
    },
    /// The progress of a snapshot transfer.
    SnapshotTransfer {
        /// The other member of the transfer.
        peer: NodeId,
        /// Whether this member is the sender.
        sending: bool,
        /// The step that the transfer has reached.
        step: SnapshotTransferStep,
    },
    /// The scrub found a corrupt file. The event repeats while a corrupt segment is part of the log.
    CorruptionFound(Corruption),
    /// A segment that was reported as corrupt has left the log.
    CorruptionGone {
        /// The segment's file.
        file: String,
    },
    /// A report of the continuous backup.
    Archived(Archived),
    /// The scrub has read everything once.
    Scrubbed {
        /// Files that were read.
        files: u64,
        /// Their bytes.
        bytes: u64,
    },
    /// The disk has no space for the log to grow, or has space again (`None`). The event repeats as the reserve
    /// shrinks.
    DiskShort(Option<DiskShortage>),
    /// The sizes of the member's files, and the free space. Posted about twice a second.
    DiskMeasured(DiskUsage),
    /// The size of the process. Posted about twice a second, and more often while memory is short.
    MemoryMeasured {
        /// The resident memory, without the program's code.
        held_bytes: u64,
        /// A snapshot or backup keeps an old state that must not grow, so the state must not change for now.
        holds_writes: bool,
    },
    /// A write to the log failed, so the content of the disk is unknown.
    LogFailed {
        /// The error message.
        why: String,
    },
    /// A client requests a membership change.
    Change {
        /// The tag for the response.
        tag: RequestTag,
        /// The requested change.
        change: MembershipChange,
    },
    /// A client requests the end of an upgrade, which enables the features that all members support.
    FinishUpgrade {
        /// The tag for the response.
        tag: RequestTag,
    },
    /// A client requests a leadership transfer.
    Lead {
        /// The tag for the response.
        tag: RequestTag,
        /// The successor. With `None`, the leader chooses one.
        to: Option<NodeId>,
    },
    /// A front end reports that this member should not lead (`true`), or withdraws that report (`false`).
    Unfit(bool),
    /// Requests a leadership transfer to a given peer, without a response. Only an active leader acts on it.
    GiveWay {
        /// The successor.
        to: NodeId,
        /// The reason, for the diary.
        why: String,
    },
    /// A peer looks for a member with a higher number at this member's address: see `numbering`.
    Numbered {
        /// The number.
        number: NodeId,
    },
    /// A peer knows this member's number with another data folder.
    FolderRefused {
        /// That peer.
        by: NodeId,
    },
    /// A member with an empty data folder asks to be added. Answered at once with [`Answer::Join`].
    Join {
        /// The tag for the response.
        tag: RequestTag,
        /// The request.
        request: Box<JoinRequest>,
    },
    /// Asks for this member's own request to join. Answered at once with [`Answer::JoinRequest`].
    NextJoinRequest {
        /// The tag for the response.
        tag: RequestTag,
    },
    /// This member's own request to join has ended.
    JoinAnswered {
        /// The outcome, as text for operators.
        reason: String,
    },
    /// A peer says that this member was removed from the cluster.
    Removed {
        /// The reporting peer.
        by: NodeId,
    },
    /// The shell found damage on this member's disk.
    DamageFound {
        /// A description of the damage, its location, and the action taken.
        what: String,
    },
    /// The result of [`Job::run`].
    JobDone(Box<JobResult>),
    /// The member is about to stop. If it leads, it transfers the leadership to a successor that Raft chooses.
    Resign,
    /// Flips one bit in a row of the state, so that tests can check the detection.
    #[cfg(debug_assertions)]
    Damage(state::Damage),
    /// The member shuts down, and must respond to all pending requests. This is the last event.
    Stop,
}

/// The response to a client's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The protocol's reply.
    Decided(Bytes),
    /// The published state is fresh enough.
    Barrier,
    /// The remaining time of the lease, if it exists.
    Lease(Option<Remaining>),
    /// The membership was changed; the published one shows it.
    Changed {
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
    /// The answer for a member that asks to join.
    Join(Box<JoinAnswer>),
    /// This member's own request to join. `None` once it has data, or without `membership.auto_join`.
    JoinRequest(Option<Box<JoinRequest>>),
}

/// The member's output since the shell last collected it. The shell carries out the effects in field order.
#[derive(Default)]
pub struct MemberEffects {
    /// Messages that may leave at once, in order for each peer and lane.
    pub send: Vec<(NodeId, PeerMessage)>,
    /// Records for the log, in order. Report each with [`Event::Written`].
    pub write: Vec<Write<Batch>>,
    /// The newest entry that was committed in its own term, for [`crate::DurableMark`]. Nothing waits for that write.
    pub committed: Option<LogId>,
    /// A new limit for all files of the log together. The rest of the disk is kept for the next snapshot.
    pub log_files_bytes: Option<u64>,
    /// Read these entries from the log, away from the core thread. Report each read with [`Event::Fetched`].
    pub fetch: Vec<Fetch>,
    /// Write this state into a snapshot, and report with [`Event::SnapshotWritten`] or [`Event::SnapshotFailed`].
    pub save_snapshot: Option<SnapshotRequest>,
    /// Save the first entry of each term, for [`Recovered::term_starts`](raft::Recovered::term_starts). Nothing waits
    /// for it.
    pub save_term_starts: Option<Vec<LogId>>,
    /// Save this diverged state in a separate file, because it may be the only copy of some writes. Here,
    /// [`SnapshotRequest::alone`] means that the disk has no space for that file. Nothing waits for the write.
    pub keep_diverged: Option<SnapshotRequest>,
    /// Run each of these away from the core thread, and report the event that it gives.
    pub jobs: Vec<Job>,
    /// The applied entries with their indexes, if this member keeps a continuous backup. Pass them to it after
    /// `publish`.
    pub applied: Vec<(u64, Entry<Batch>)>,
    /// Send these peers the newest snapshot, each on a connection of its own, and report with
    /// [`Event::SnapshotSent`].
    pub send_snapshot: Vec<NodeId>,
    /// The new list of peers, if it has changed. Keep connections only to these peers.
    pub peers: Option<Peers>,
    /// Replaced states, and received states that are not needed. Dropping the last reference is slow, so drop them off
    /// the core thread, and only after `publish`.
    pub discarded: Vec<State>,
    /// Wait until the states in `discarded` and all their clones are freed. Then read the snapshot with this last entry,
    /// and report with [`Event::SnapshotReceived`] or [`Event::SnapshotUnreadable`].
    pub load_snapshot: Option<LogId>,
    /// The committed state, if it has advanced. Publish it before delivering `answers`.
    pub publish: Option<Published>,
    /// Answers to clients.
    pub answers: Vec<(RequestTag, Result<Answer, Failure>)>,
    /// The traces of those answers that took long.
    pub request_traces: Vec<(RequestTag, crate::RequestTrace)>,
    /// The traces of entries that this leader took long to commit.
    pub entry_traces: Vec<crate::EntryTrace>,
    /// The member's status, if it has changed or its periodic report is due.
    pub status: Option<Status>,
    /// New diary entries. No decision may depend on whether they are stored.
    pub diary: Vec<DiaryEntry>,
    /// The member must stop: it cannot go on without risking a wrong answer.
    pub fatal: Option<String>,
    /// The member was removed from the cluster, and must stop after the other effects.
    pub retired: Option<String>,
    /// The ensemble has assigned this member number. Store it, and restart the member with it.
    pub numbered: Option<NodeId>,
}

/// The peers that this member connects to, and the data for judging the handshakes of others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Peers {
    /// The ensemble ID. Before the founding it is 0, or a mark of [`crate::initial_revision`].
    pub ensemble_id: u64,
    /// All members, this one included if it is one.
    pub list: Vec<MemberAddress>,
    /// The highest number ever assigned. A member with a number up to this one that is not in `list` was removed.
    pub last_id: u64,
    /// This member was restored from another ensemble's data as the only member, and has no new ensemble ID yet.
    pub is_survivor: bool,
    /// The ensemble's feature level. A peer that does not support it is refused.
    pub level: FeatureLevel,
}

/// The relation of a connecting peer to this member's ensemble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerKind {
    /// A member that is known.
    Known,
    /// The peer has an ensemble ID and a number above all known ones, so it was added by an entry that this member
    /// lacks. It may be the current leader, and thus the only source of that entry.
    Newer,
    /// The peer was removed.
    Removed,
    /// The peer was not added yet, or belongs to another ensemble.
    Unknown,
}

impl Peers {
    /// Classifies a peer by the number and the ensemble ID in its handshake. An ID of 0 or a mark means that the peer
    /// knows no founded ensemble. A mismatch of two ensemble IDs is checked elsewhere.
    ///
    /// Before the founding, this member has no ensemble ID to compare and has removed no member. So **it stops no
    /// member of a founded ensemble** by calling it removed. A survivor ([`Peers::is_survivor`]) also admits none of
    /// them, because they belong to the ensemble that it has left. A peer without an ensemble still learns that its
    /// number is used, so that it waits and does not bootstrap.
    #[must_use]
    pub fn classify(&self, id: NodeId, ensemble_id: u64) -> PeerKind {
        let is_founded = |ensemble_id| ensemble_id != 0 && !is_mark(ensemble_id);
        if self.list.iter().any(|member| member.id == id) {
            PeerKind::Known
        } else if is_founded(ensemble_id) && !is_founded(self.ensemble_id) && (self.is_survivor || id.0 <= self.last_id)
        {
            PeerKind::Unknown
        } else if id.0 <= self.last_id {
            PeerKind::Removed
        } else if is_founded(ensemble_id) {
            PeerKind::Newer
        } else {
            PeerKind::Unknown
        }
    }
}

/// A request to write a state into a snapshot.
#[derive(Clone)]
pub struct SnapshotRequest {
    /// The snapshot's last entry and membership.
    pub meta: SnapshotMeta,
    /// The tables.
    pub state: State,
    /// Disk space is low, so only one snapshot is kept. A full disk may delete older ones before the write.
    pub alone: bool,
}

/// A committed state.
#[derive(Clone)]
pub struct Published {
    /// The tables.
    pub state: State,
    /// The last entry applied to them.
    pub index: u64,
    /// The member's term.
    pub term: u64,
    /// The members of the ensemble after that entry.
    pub members: Arc<Members>,
}

/// A report of the continuous backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Archived {
    /// A full copy of the state was stored.
    State {
        /// The last entry that the copy covers.
        index: u64,
        /// Its revision.
        revision: u64,
        /// The index up to which the backup has no gap. The copy may be ahead of entries that are not stored yet.
        reached: u64,
        /// The bytes that were stored.
        bytes: u64,
    },
    /// Log entries were stored.
    Entries {
        /// The index of the last stored entry.
        last: u64,
        /// The bytes that were stored.
        bytes: u64,
    },
    /// An upload failed, and will be retried.
    Failed {
        /// The error message.
        why: String,
    },
    /// The store was asked for the backup of an earlier ensemble: see
    /// [`Limits::bootstrap_checks_backup`](crate::Limits).
    Checked {
        /// Why no new ensemble may be bootstrapped. `None`: the store holds no backup.
        obstacle: Option<String>,
    },
}

/// The disk has no room for the log to grow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskShortage {
    /// Bytes of the log's reserve that are left.
    pub bytes_left: u64,
    /// Bytes that the reserve should have.
    pub reserve_bytes: u64,
    /// The reserve is used up: writes wait, and nothing more is durable until there is room.
    pub waits: bool,
    /// The operating system's error message.
    pub why: String,
}

/// A corrupt file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Corruption {
    /// A segment of the log.
    Segment {
        /// The segment's file, which identifies it in later events.
        file: String,
        /// A description of the damage, with file and offset.
        what: String,
    },
    /// A snapshot, whose file is already out of use.
    Snapshot {
        /// The file.
        file: String,
        /// A description of the damage, with file and offset.
        what: String,
    },
}

/// A step of a snapshot transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotTransferStep {
    /// The transfer starts at the first byte.
    Began {
        /// The size of the snapshot in bytes.
        total: u64,
    },
    /// The transfer resumes after a broken connection.
    Resumed {
        /// The bytes transferred so far.
        at: u64,
        /// The size of the snapshot in bytes.
        total: u64,
    },
    /// The bytes transferred so far.
    At(u64),
    /// The connection broke, and the sender reconnects.
    Broke {
        /// The bytes transferred so far.
        at: u64,
        /// The error message.
        why: String,
    },
    /// The snapshot is transferred, verified and stored.
    Done,
    /// The transfer was abandoned.
    Failed {
        /// The error message.
        why: String,
    },
}

impl Job {
    /// Runs the decision, and returns the event that reports its result to the member.
    #[must_use]
    pub fn run(self) -> Event {
        Event::JobDone(Box::new(self.execute()))
    }
}
