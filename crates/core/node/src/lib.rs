//! One running member: threads, sockets and files around the decisions of `conclave-member`.
//!
//! A *front end*, the server of one protocol, queues requests in the `inbox` through a [`Handle`]. The `shell` passes
//! them to the member as events, and carries out the member's effects. Each committed state is published as a [`View`],
//! from which front ends read and the [`Hub`] serves watchers.
//!
//! This crate must not know any protocol, the meaning of requests and rows, or the syntax of configuration files. The
//! member decides about consensus, and when to save or send a snapshot.

mod activity;
mod cutoff;
mod departure;
mod diary;
mod handle;
mod hub;
mod inbox;
mod inspect;
mod leaderless;
mod memory;
mod numbering;
mod old_states;
mod open_files;
mod options;
mod pending;
mod port;
mod questions;
mod random;
mod reach;
mod resolver;
mod restart;
mod shell;
mod slots;
mod spool;
mod throttle;
mod timings;
mod traffic;
mod view;

pub use activity::{
    ACTIVITY_PERIOD, ACTIVITY_PERIODS, ClosedConnections, Counts, LimitRefusal, LimitRefusals, Meter, OpenConnection,
    Operation, RecentActivity, RequestStages, SLOWEST_MAX, SlowOutcome, SlowRequest, WatchCount,
};
pub use departure::spawn_for_client;
pub use handle::{Changed, Handle, Renewed, Reply};
pub use hub::{Delivery, Firing, Guards, Hub, Interest, Loss, Mailbox, Notice, Watched};
pub use inspect::{ChangeLine, EntryLine, LogLine, LogSummary, inspect_log};
pub use log::sites as crash_sites;
pub use member::EntryTrace;
pub use member::restored::{EVIDENT_JUMP, jump as revision_jump, lead_over_clock};
pub use member::{
    Answer, Archived, BackupStatus, BadFrame, Batch, Context, Corruption, Counters, Decline, Diary, DiaryCause,
    DiaryEntry, DiaryKind, DiskFacts, DiskShortage, DiskSpace, DurableMark, Event, Expiry, Facts, Failure, Histogram,
    Job, Lane, LeaderRequest, LeaderResponse, LeaseRenewal, Limits, LogReplay, Logged, Member, MemberAddress,
    MemberEffects, MemberEntry, MemberOptions, MemberRole, MemberStatus, Members, MembershipChange, NodeId, Now,
    PeerFacts, PeerKind, PeerMessage, Peers, Protocol, ProtocolId, ProtocolWork, Published, Reason, Refused, Remaining,
    RequestTag, RoleChange, ScrubStatus, SharedHistogram, ShortageStatus, SnapshotRequest, SnapshotTransferStatus,
    SnapshotTransferStep, Status, Step, StreamId, Timing, UpgradeStage, deciding_protocol, decode_frame, decode_logged,
    decode_record, encode_frame, encode_missing, encode_records, id_of,
};
pub use member::{PeerAnswer, Topic};
pub use member::{join, release};
pub use random::random;
pub use shell::{AppliedEntries, AppliedEntry, AppliedQueue, applied_queue};
pub use view::View;
// Faults of members that still answer heartbeats.
pub use member::{DataLoss, DiskUsage, Finding, FindingKind};
// The diary, quotas, memory, and the start of a member.
pub use diary::{DIARY_FOLDER, copy_diary, read_diary};
pub use member::{
    ProtocolQuota, ProtocolUsage, Quota, QuotaRefusal, QuotaSource, RESERVES_PER_MEMORY, Usage, bytes_used,
};
pub use memory::{Charge, Memory, MemoryUse, Share};
pub use numbering::NumberError;
pub use old_states::Eviction;
pub use open_files::FileBudget;
pub use options::{Encryption, Options};
pub use pending::Pending;
pub use port::BoundPort;
pub use questions::{Answers, QUESTION_BYTES_MAX};
pub use resolver::{
    LOOKUP_TIMEOUT, LookupError, Resolver, connect, connect_to_any, connect_within, resolve, resolve_ahead,
};
pub use restart::Unconfirmed;
pub use shell::{
    Fatal, RecoveryError, Running, StartError, check_data_folder, forbid_large_pages, held_bytes, lower_priority,
    resident_bytes, start, start_with, use_small_pages,
};
// The parts of the shell without threads. The simulator runs them on disks in memory, and backups use them too.
pub use shell::{
    DamagedSegments, FORMER_FOLDER, IncomingSnapshot, IntactEntries, LOG_FOLDER, LogIndex, LogWriter, PEERS_FOLDER,
    PartialSnapshot, Promises, Recovery, SNAPSHOT_FOLDER, ScrubRound, ScrubStep, SnapshotFile, Snapshots,
    TransferAttempts, check_stream, former_folders, load_stream, recover_from, snapshot_head, snapshot_pieces,
    unfinished_recovery,
};
pub use slots::{Slot, Slots};
pub use spool::BackupPieces;
pub use throttle::LogThrottle;
pub use traffic::{PeerTraffic, SnapshotTransfers};

/// # Panics
/// Always, for a test of the panic hook, whose action depends on the crate that panics. Debug builds only.
#[cfg(debug_assertions)]
pub fn panic_on_demand() {
    panic!("a test asked for this panic");
}
