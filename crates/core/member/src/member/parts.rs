//! Groups of a member's fields. The file that defines a field's type also holds its logic.

use std::collections::{BTreeMap, BTreeSet};

use raft::{Index, NodeId};

use super::announced::Announced;
use super::apply_ahead::ApplyAhead;
use super::bootstrap::Bootstrap;
use super::catch_up::CatchUp;
use super::conflict::CommitGuard;
use super::digests::Digests;
use super::disk_space::Space;
use super::log_repair::LogRepair;
use super::quota::{QuotaState, RefusalsNoted};
use super::scrub::ScrubState;
use super::snapshot_transfer::SnapshotTransfers;
use super::snapshots::SnapshotPlan;
use super::stalls::Stalls;
use super::state_repair::StateRepair;
use super::upgrade::Releases;
use crate::{BackupStatus, Counters, ProtocolId, ProtocolWork};

/// Large deltas that are applied over several turns, before the state takes them over.
#[derive(Default)]
pub(super) struct PendingApply {
    /// The next entry, if applying it takes several turns.
    pub(super) ahead: Option<ApplyAhead>,
    pub(super) announced: Option<Announced>,
}

/// Knowledge of the other members that comes from connections, not from the log.
pub(super) struct PeerState {
    pub(super) connected: BTreeSet<NodeId>,
    /// The peers that say that they should not lead.
    pub(super) unfit: BTreeSet<NodeId>,
    pub(super) releases: Releases,
    pub(super) bootstrap: Bootstrap,
    pub(super) stalls: Stalls,
}

/// Snapshots, their transfer, the retention of the log, and the condition of the disks.
pub(super) struct Storage {
    pub(super) snapshots: SnapshotPlan,
    pub(super) transfers: SnapshotTransfers,
    pub(super) catch_up: CatchUp,
    /// The newest entry of which this leader said that all disks hold it.
    pub(super) announced_held: Index,
    pub(super) space: Space,
    pub(super) scrub: ScrubState,
    pub(super) log_repair: LogRepair,
}

impl Storage {
    pub(super) fn new(snapshots: SnapshotPlan, log_repair: LogRepair) -> Storage {
        Storage {
            snapshots,
            transfers: SnapshotTransfers::default(),
            catch_up: CatchUp::default(),
            announced_held: Index::ZERO,
            space: Space::default(),
            scrub: ScrubState::default(),
            log_repair,
        }
    }
}

/// The hash check of the replicas, the repair of a state that fails it, and the check of the leader's log.
#[derive(Default)]
pub(super) struct Integrity {
    pub(super) digests: Digests,
    pub(super) repair: StateRepair,
    pub(super) guard: CommitGuard,
}

/// Work that is due, and its times in nanoseconds.
#[derive(Default)]
pub(super) struct Schedule {
    /// The next periodic checks. A follower that hears its leader has no other timer.
    pub(super) upkeep_at: u64,
    /// More work waits than one turn should do.
    pub(super) hurried: bool,
    /// When requests that gather get their entry, unless a commit comes first.
    pub(super) gathers_until: Option<u64>,
    /// A renewal or an urgent request came since the last drain.
    pub(super) has_sign_of_life: bool,
    /// After a refusal by the leader, forwarding waits until this time, or until role, term or leader change.
    pub(super) forward_again_at: u64,
    pub(super) status_due: bool,
    pub(super) status_shown_at: u64,
}

/// Figures for the status and the diary.
#[derive(Default)]
pub(super) struct Reports {
    pub(super) counters: Counters,
    /// The cost of each protocol's decisions on this member as leader.
    pub(super) work: BTreeMap<ProtocolId, ProtocolWork>,
    /// Each protocol's count of panics at its last entry in the diary.
    pub(super) told_panics: BTreeMap<ProtocolId, u64>,
    /// See [`Member::replayed`](super::Member::replayed).
    pub(super) replayed: u64,
    /// `None` if this member keeps no continuous backup.
    pub(super) backup: Option<BackupStatus>,
    pub(super) fill: QuotaState,
    pub(super) refusals_noted: RefusalsNoted,
}
