//! Events and effects: the input and the output of a member. Plain data; nothing here decides.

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

/// The shell's mark on a client's request. The member hands it back and never looks into it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestTag(pub u64);

/// Everything that can happen to a member.
#[derive(Clone)]
pub enum Event {
    /// Time went on. To come no later than [`Member::deadline`](crate::Member::deadline).
    Tick,
    /// A peer's message arrived. It comes behind the [`Event::Connected`] of its connection, so an answer has a way back.
    Peer {
        /// Whose.
        from: NodeId,
        /// What it says.
        message: PeerMessage,
    },
    /// A peer told its release, which it runs for as long as the connections stand that are about to be reported.
    PeerRelease {
        /// Whose.
        peer: NodeId,
        /// What it understands.
        release: Release,
    },
    /// A peer's greeting or refusal tells whether it has data. Comes before [`Event::Connected`].
    PeerHasData {
        /// Whose.
        peer: NodeId,
        /// It was restored, or knows the number of an ensemble, or another data folder of this member.
        has_data: bool,
    },
    /// No connection to a peer came about; for people.
    DialFailed {
        /// Which.
        peer: NodeId,
        /// What it says, if it was reached.
        refusal: Option<String>,
    },
    /// Connections to this peer stand, in both directions. Whatever is sent from now on travels on them, or is lost
    /// with them.
    Connected(NodeId),
    /// The connection to this peer broke, in either direction.
    ConnectionLost(NodeId),
    /// A long message of this peer is arriving in the bulk lane. Comes again as long as its bytes do.
    Receiving(NodeId),
    /// The write with this ticket and all before it are durable.
    Written(Ticket),
    /// A read that [`MemberEffects::fetch`] ordered has ended.
    Fetched {
        /// Which.
        fetch: Fetch,
        /// One entry or more, or why the first one cannot be read.
        entries: Result<Entries<Batch>, String>,
    },
    /// How long the log took to make writes durable; known to nobody but the disk, told to nobody but the diary.
    Synced {
        /// The newest write, in nanoseconds.
        newest: u64,
        /// The longest one since this event was last posted, in nanoseconds.
        worst: u64,
    },
    /// A client's request.
    Submit {
        /// For the answer.
        tag: RequestTag,
        /// Whose request.
        protocol: ProtocolId,
        /// The connection that it came on. Connections take turns.
        client: u64,
        /// What it must stay in order with.
        stream: StreamId,
        /// As the protocol encoded it.
        request: Bytes,
    },
    /// A client's wish for a linearizable read point.
    Barrier {
        /// For the answer.
        tag: RequestTag,
    },
    /// A client keeps a lease alive and wants to hear of it.
    Renew {
        /// For the answer.
        tag: RequestTag,
        /// Which lease.
        lease: LeaseId,
    },
    /// A client asks what is left of a lease.
    Remaining {
        /// For the answer.
        tag: RequestTag,
        /// Which lease.
        lease: LeaseId,
    },
    /// Signs of life of lease owners.
    Touched {
        /// Their leases.
        leases: Vec<LeaseId>,
    },
    /// A request of a stream was refused at the door.
    Break {
        /// Which.
        stream: StreamId,
    },
    /// A stream is over.
    Forget {
        /// Which.
        stream: StreamId,
    },
    /// The snapshot that [`MemberEffects::save_snapshot`] ordered is durable.
    SnapshotWritten {
        /// Where it stands.
        meta: SnapshotMeta,
    },
    /// The snapshot that [`MemberEffects::save_snapshot`] ordered could not be written.
    SnapshotFailed {
        /// Why.
        why: String,
    },
    /// Rows of this member's state changed in its memory, behind its back: a snapshot that was just written does not hold what its
    /// running hash was made of.
    Decayed,
    /// A snapshot of a peer is received, checked and durable; or one of this member's own was read again, in place of a state
    /// that decayed.
    SnapshotReceived {
        /// Where it stands.
        meta: SnapshotMeta,
        /// The state it holds.
        state: Box<State>,
    },
    /// What became of a snapshot that [`MemberEffects::send_snapshot`] ordered.
    SnapshotSent {
        /// To whom.
        to: NodeId,
        /// Where it stands.
        at: LogId,
        /// Whether the peer has kept it.
        delivered: bool,
    },
    /// How a snapshot gets on that is on its way.
    SnapshotTransfer {
        /// From or to whom.
        peer: NodeId,
        /// It is sent from here.
        sending: bool,
        /// What happened.
        step: SnapshotTransferStep,
    },
    /// The scrub found what is not what was written. Told again and again of a segment that is still there.
    CorruptionFound(Corruption),
    /// A segment that the scrub told of is no part of the log any more.
    CorruptionGone {
        /// Which.
        file: String,
    },
    /// How the continuous backup gets on; for people.
    Archived(Archived),
    /// The scrub has read everything once.
    Scrubbed {
        /// Files that were read.
        files: u64,
        /// Their bytes.
        bytes: u64,
    },
    /// The disk has no room for the log to grow, or has it again (`None`). Told again when much of the reserve is gone.
    DiskShort(Option<DiskShortage>),
    /// The sizes of its files, and the free space. Told about twice a second.
    DiskMeasured(DiskUsage),
    /// The process holds most of `limits.memory_bytes`. Told about twice a second, as long as it does.
    MemoryShort,
    /// The log cannot be written any more: what the disk holds is unknown from here on.
    LogFailed {
        /// What the log said.
        why: String,
    },
    /// Somebody wants another membership.
    Change {
        /// For the answer.
        tag: RequestTag,
        /// What is to be changed.
        change: MembershipChange,
    },
    /// An upgrade is over: everything that all members understand may be used.
    FinishUpgrade {
        /// For the answer.
        tag: RequestTag,
    },
    /// Somebody wants another leader.
    Lead {
        /// For the answer.
        tag: RequestTag,
        /// Whom; `None`: whoever is best placed.
        to: Option<NodeId>,
    },
    /// This member should not lead, for a reason that a front end knows, or that is over (`false`).
    Unfit(bool),
    /// This member hands the leadership over, if it has it.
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
        /// The tag of the answer.
        tag: RequestTag,
        /// The request.
        request: Box<JoinRequest>,
    },
    /// Asks for this member's own request to join. Answered at once with [`Answer::JoinRequest`].
    NextJoinRequest {
        /// The tag of the answer.
        tag: RequestTag,
    },
    /// The outcome of that request.
    JoinAnswered {
        /// For people.
        reason: String,
    },
    /// A peer says that this member was removed from the ensemble.
    Removed {
        /// Who says so.
        by: NodeId,
    },
    /// Something is wrong with what this member's disk holds; what was done about it is part of the text.
    DamageFound {
        /// What, where, and what follows from it.
        what: String,
    },
    /// What [`Job::run`] gave.
    JobDone(Box<JobResult>),
    /// Hand leadership over, if this member has it.
    Resign,
    /// One bit of one row of the state turns: proof that it is noticed.
    #[cfg(debug_assertions)]
    Damage(state::Damage),
    /// Answer everybody who waits; nothing will come after this.
    Stop,
}

/// What a request comes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The protocol's reply.
    Decided(Bytes),
    /// The published state is fresh enough.
    Barrier,
    /// What is left of the lease, if it exists.
    Lease(Option<Remaining>),
    /// The membership was changed; the published one shows it.
    Changed {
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
    /// The answer for a member that asks to join.
    Join(Box<JoinAnswer>),
    /// This member's own request to join. `None`: it makes none, and will make none.
    JoinRequest(Option<Box<JoinRequest>>),
}

/// Everything a member owes the world since it was last asked, to be carried out in this order.
#[derive(Default)]
pub struct MemberEffects {
    /// Messages that may leave at once, in order for each peer and lane.
    pub send: Vec<(NodeId, PeerMessage)>,
    /// Records for the log, in order. Report each with [`Event::Written`].
    pub write: Vec<Write<Batch>>,
    /// The newest entry that was committed in its own term, for the note behind the log. Nothing waits for that note.
    pub committed: Option<LogId>,
    /// Read these entries from the log, away from the core thread. Report each read with [`Event::Fetched`].
    pub fetch: Vec<Fetch>,
    /// Write this state into a snapshot, and report with [`Event::SnapshotWritten`] or [`Event::SnapshotFailed`].
    pub save_snapshot: Option<SnapshotRequest>,
    /// Save the first entry of each term, for [`Recovered::term_starts`](raft::Recovered::term_starts). Nothing waits for it.
    pub save_term_starts: Option<Vec<LogId>>,
    /// Write this diverged state into a file that is set aside. With `alone`, the disk has no room for it. Nothing waits for it.
    pub keep_diverged: Option<SnapshotRequest>,
    /// Run each of these away from the core thread, and report the event that it gives.
    pub jobs: Vec<Job>,
    /// What was applied, by its index, if this member keeps a continuous backup: for that, after `publish`.
    pub applied: Vec<(u64, Entry<Batch>)>,
    /// Send these peers the newest snapshot, each on a connection of its own, and report with
    /// [`Event::SnapshotSent`].
    pub send_snapshot: Vec<NodeId>,
    /// Who the others are by now, if that changed: connections are to be kept with these and nobody else.
    pub peers: Option<Peers>,
    /// States that others took the place of as a whole, and received ones that are not needed. Letting go of the last
    /// reference to one takes long, so that is to be done away from the core thread, and only after `publish`.
    pub discarded: Vec<State>,
    /// The committed state, if it moved on. To be published before `answers` are given.
    pub publish: Option<Published>,
    /// Answers to clients.
    pub answers: Vec<(RequestTag, Result<Answer, Failure>)>,
    /// The traces of those answers that took long.
    pub request_traces: Vec<(RequestTag, crate::RequestTrace)>,
    /// The traces of entries that this leader took long to commit.
    pub entry_traces: Vec<crate::EntryTrace>,
    /// The member's standing, if it changed in a way that somebody may wait for.
    pub status: Option<Status>,
    /// What happened and why, for people; nothing may depend on whether it is kept.
    pub diary: Vec<DiaryEntry>,
    /// The member must stop: it cannot go on without risking a wrong answer.
    pub fatal: Option<String>,
    /// The member is to stop, once all else is carried out: it was removed from the ensemble.
    pub retired: Option<String>,
    /// The member is to stop, take this number, and start again.
    pub numbered: Option<NodeId>,
}

/// With whom this member is to be connected, and what it says to those who are not among them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Peers {
    /// The ensemble's number; 0 while this member does not know it.
    pub ensemble_id: u64,
    /// All members, this one included if it is one.
    pub list: Vec<MemberAddress>,
    /// Whoever has a number up to this one and is not in the list was removed.
    pub last_id: u64,
    /// This member is the only one of an ensemble that begins with the data of another, and is not founded yet.
    pub is_survivor: bool,
    /// What the members use: a peer that does not understand it is not let in.
    pub level: FeatureLevel,
}

/// What somebody who greets as a member is to the one that is greeted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerKind {
    /// A member that is known.
    Known,
    /// It was added behind everything that this member has heard: the one who greets knows the ensemble, and its number
    /// is higher than any this member knows. It may be the leader of today, and who could tell this member but it?
    Newer,
    /// It was removed.
    Removed,
    /// Nothing is known of it: it was not added yet, or belongs to another ensemble.
    Unknown,
}

impl Peers {
    /// What a member is that greets with this number and this number of its ensemble (0, or the mark of a founder's first
    /// revision: it knows none). Members of another ensemble are another question.
    ///
    /// Before its founding, a member cannot tell ensembles by their numbers. It has removed nobody, so **it stops no member of a founded
    /// ensemble.** A survivor lets none in either: they belong to the ensemble that it has left. A peer without an ensemble is still
    /// told that its number is used, so that it waits and founds none.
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

/// A state to be written down, and where it stands.
#[derive(Clone)]
pub struct SnapshotRequest {
    /// Where it stands.
    pub meta: SnapshotMeta,
    /// The tables.
    pub state: State,
    /// There is little room on the disk: the one before need not stay beside it, and may go first if this one is whole.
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
    /// Who belongs to the ensemble after that entry.
    pub members: Arc<Members>,
}

/// What became of the continuous backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Archived {
    /// The whole state was put there.
    State {
        /// It is the state behind this entry.
        index: u64,
        /// Its revision.
        revision: u64,
        /// From the states before it on, everything is there up to this entry: it may be ahead of entries that are still to come.
        reached: u64,
        /// Bytes that were put there.
        bytes: u64,
    },
    /// Everything up to an entry was put there.
    Entries {
        /// Up to this one.
        last: u64,
        /// Bytes that were put there.
        bytes: u64,
    },
    /// Something could not be put there, and will be tried again.
    Failed {
        /// Why.
        why: String,
    },
    /// The store was asked for the backup of an earlier ensemble: see [`Limits::bootstrap_checks_backup`](crate::Limits).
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
    /// What the system said.
    pub why: String,
}

/// Something on the disk that is not what was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Corruption {
    /// A segment of the log.
    Segment {
        /// By which it is told of again.
        file: String,
        /// What is wrong, with file and offset.
        what: String,
    },
    /// A snapshot. It is set aside already.
    Snapshot {
        /// The file.
        file: String,
        /// What is wrong, with file and offset.
        what: String,
    },
}

/// What became of a snapshot on its way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotTransferStep {
    /// It begins from its first byte.
    Began {
        /// Its length in bytes.
        total: u64,
    },
    /// It goes on where a broken connection left it.
    Resumed {
        /// So many bytes were there already.
        at: u64,
        /// Its length in bytes.
        total: u64,
    },
    /// It has come so far, in bytes.
    At(u64),
    /// Its connection broke; it is made anew.
    Broke {
        /// How far it had come, in bytes.
        at: u64,
        /// Why.
        why: String,
    },
    /// It is across, checked and kept.
    Done,
    /// It was given up.
    Failed {
        /// Why.
        why: String,
    },
}

impl Job {
    /// Decides, and gives the event that tells the member.
    #[must_use]
    pub fn run(self) -> Event {
        Event::JobDone(Box::new(self.execute()))
    }
}
