//! The member as a plain value: events and the present time in, effects out.
//!
//! The member is split into modules whose types own their fields, and get all other data as arguments. A module
//! imports only the modules below it in this table.
//!
//! | module | job |
//! |---|---|
//! | [`driver`] | defines [`Member`], and passes events and effects between the other modules |
//! | [`reports`] | status and quota warnings |
//! | [`requests`] | forwards client requests to the leader, and delivers the responses |
//! | [`leader`] | decides requests, and proposes log entries |
//! | [`repair`] | finds and repairs a diverged state or a damaged log |
//! | [`health`] | detects stalled links and disks |
//! | [`storage`] | snapshots, log compaction and disk space |
//! | [`membership`] | bootstrap, joining, membership changes and upgrades |
//! | [`consensus`] | Raft and its timers |
//! | [`apply`] | applies committed entries, and publishes the state |
//! | [`leases`] | lease deadlines |
//! | [`peers`] | connected peers and their releases |
//! | [`common`] | events, effects, queues and the diary |
//!
//! A write descends through `requests`, `leader`, `consensus` and `apply`. At the commit, `leader` releases the
//! response, and `requests` delivers it.
//!
//! No room uses a thread, socket, file or clock, so the simulator runs the same code.

mod apply;
mod common;
mod consensus;
mod driver;
mod health;
mod leader;
mod leases;
mod membership;
mod peers;
mod repair;
mod reports;
mod requests;
mod storage;

pub use self::apply::batch::apply_batch;
pub use self::common::event::{
    Answer, Archived, Corruption, DiskShortage, Event, MemberEffects, PeerKind, Peers, Published, RequestTag,
    SnapshotRequest, SnapshotTransferStep,
};
pub use self::common::job::{Job, JobResult};
pub use self::common::random::Random;
pub use self::driver::Member;
