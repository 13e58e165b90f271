//! The decisions of one member, as a plain value: events and the current time go in, and effects come out.
//!
//! A *member* is one server of an *ensemble*, which is a Raft cluster. Raft only orders log entries. [`Member`] adds
//! the rest: it forwards requests, decides them, expires leases, takes snapshots and repairs damage.
//!
//! The member does no I/O. Its caller, the *shell*, passes in each [`Event`] and carries out the [`MemberEffects`].
//! `conclave-node` is the shell in production, and the simulator runs the same member under faults.
//!
//! # Example: a client of a follower writes a key
//!
//! 1. The follower gets [`Event::Submit`], and forwards the request to the leader.
//! 2. The leader *decides* the request: a [`Protocol`] evaluates it against the *working state*, which includes
//!    uncommitted entries. The result is a reply and a *delta*, a list of row changes.
//! 3. The leader proposes the delta in a log entry ([`Batch`]), and holds the reply until the commit.
//! 4. Every member applies the committed delta, and *publishes* the new state to its readers.
//! 5. The follower delivers the reply once it has applied the entry.
//!
//! # Terms
//!
//! - A *turn* is one iteration of the event loop, which runs on a *core thread*. It ends with a *drain*, in which the
//!   shell collects the effects.
//! - A *front end* is the part of a protocol that serves client connections.
//! - A *stream* is a sequence of requests that keep their order, normally those of one connection.
//! - A *barrier* waits until the local state is recent enough for a linearizable read (Raft's ReadIndex).
//! - A *touch* is a lease keepalive that the leader does not acknowledge.
//! - A *lane* is a connection to a peer, either for control messages or for bulk data.
//! - A *step* is one call of a protocol, with bounded work. A long request takes several steps.
//! - The *awake clock* is a monotonic clock that omits pauses of this process. Values named `awake` come from it.
//! - The *history* holds the old revisions of rows, for watches and for reads of the past.
//! - The *running hash* covers all rows. Members compare it to detect a *diverged* state.
//! - The *scrub* rereads the member's files in the background to find corruption.
//! - The *diary* is a member's local record of elections and faults.
//! - A *founder* is an initial member. The ensemble is *founded* once its first leader has chosen the ensemble ID.
//! - Operators know a member by its *ID*, and Raft by its *number*: see [`numbering`].
//! - A *release* is a version of the program, and the *level* is the feature set of all members: see [`release`].
//!
//! # Rules for every protocol
//!
//! 1. **Replies.** A reply, a refusal included, is sent only when every entry that its evaluation saw
//!    is committed, and leadership was proven after the evaluation. A member answers its own client only
//!    after it applied the entry itself.
//! 2. **Order.** On one connection, events of revision *r* leave before any reply that saw *r* or later;
//!    requests of one stream are decided in the order they were submitted, or not at all.
//!
//! This crate must not depend on any specific protocol, or on threads, sockets, files or clocks.

mod batch;
mod change;
mod clock;
pub mod codec;
mod containment;
mod diary;
mod failure;
mod histogram;
pub mod initial_revision;
pub mod join;
mod member;
pub mod memory;
mod message;
mod number_map;
pub mod numbering;
mod options;
mod protocol;
mod protocols;
mod quota;
mod record;
pub mod release;
mod replay;
pub mod restored;
pub mod roster;
mod status;
mod trace;
mod usage;
pub mod wire;

pub use batch::Batch;
pub use change::{MembershipChange, Refused};
pub use clock::Now;
pub use containment::deciding_protocol;
pub use diary::{Diary, DiaryCause, DiaryEntry, DiaryKind, DiskFacts, Facts, PeerFacts};
pub use failure::{Failure, Reason};
pub use histogram::{Histogram, SharedHistogram};
pub use member::{
    Answer, Archived, Corruption, DiskShortage, Event, Job, JobResult, Member, MemberEffects, PeerKind, Peers,
    Published, Random, RequestTag, SnapshotRequest, SnapshotTransferStep, apply_batch,
};
pub use message::{
    Decline, DiskSpace, Inventory, LeaderRequest, LeaderResponse, MemoryRoom, PeerAnswer, PeerMessage, ProgressReport,
    Remaining, RepairMessage, StreamId, Topic,
};
pub use number_map::{NumberHasher, NumberMap};
pub use numbering::id_of;
pub use options::{Limits, MemberAddress, MemberOptions, Timing};
pub use protocol::{Context, Expiry, LeaseRenewal, Protocol, ProtocolId, Step};
pub use protocols::{ProtocolName, Protocols};
pub use quota::{Quota, QuotaSource, RESERVES_PER_MEMORY};
pub use raft::{Lane, NodeId};
pub use record::{DurableMark, Logged, decode_logged, decode_record, encode_missing, encode_records};
pub use replay::{LogReplay, ReplayError};
pub use roster::{MemberEntry, Members};
pub use status::{
    BackupStatus, Counters, DataLoss, DiskUsage, Finding, FindingKind, MemberRole, MemberStatus, ProtocolWork,
    RoleChange, ScrubStatus, ShortageStatus, SnapshotTransferStatus, Status, UpgradeStage,
};
pub use trace::{EntryTrace, RequestTrace};
pub use usage::{ProtocolQuota, ProtocolUsage, QuotaRefusal, Usage, bytes_used};
pub use wire::{BadFrame, decode_frame, encode_frame};
