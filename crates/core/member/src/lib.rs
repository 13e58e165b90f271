//! Decisions of one member, as a plain value: events and the present time go in, effects come out.
//!
//! Here stands what the leader prepares and when a reply may leave, what is forwarded to whom, and which lease has run out. No
//! thread, socket, file or clock is known here, so the simulator runs the same code. `conclave-node` puts it to work.
//!
//! Two rules are stated here once, for every protocol above:
//!
//! 1. **Replies.** A reply, a refusal included, is sent only when every entry that its evaluation saw
//!    is committed, and leadership was proven after the evaluation. A member answers its own client only
//!    after it applied the entry itself.
//! 2. **Order.** On one connection, events of revision *r* leave before any reply that saw *r* or later;
//!    requests of one stream are decided in the order they were submitted, or not at all.
//!
//! It may not know any protocol's words. Protocols reach it through [`Protocol`], their decisions.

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
mod message;
mod number_map;
pub mod numbering;
mod options;
mod protocol;
mod protocols;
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
    Decline, DiskSpace, Inventory, LeaderRequest, LeaderResponse, PeerAnswer, PeerMessage, ProgressReport, Remaining,
    RepairMessage, StreamId, Topic,
};
pub use number_map::{NumberHasher, NumberMap};
pub use numbering::id_of;
pub use options::{Limits, MemberAddress, MemberOptions, Timing};
pub use protocol::{Context, Expiry, LeaseRenewal, Protocol, ProtocolId, Step};
pub use protocols::{ProtocolName, Protocols};
pub use raft::{Lane, NodeId};
pub use record::{DurableMark, Logged, decode_logged, decode_record, encode_missing, encode_records};
pub use replay::{LogReplay, ReplayError};
pub use roster::{MemberEntry, Members};
pub use status::{
    BackupStatus, Counters, DataLoss, DiskUsage, Finding, FindingKind, MemberRole, MemberStatus, ProtocolWork,
    RoleChange, ScrubStatus, ShortageStatus, SnapshotTransferStatus, Status,
};
pub use trace::{EntryTrace, RequestTrace};
pub use usage::{ProtocolQuota, ProtocolUsage, QuotaRefusal, Usage, bytes_used};
pub use wire::{BadFrame, decode_frame, encode_frame};
