//! Status of a member, for people, metrics and probes. It may not know how it is printed.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

use crate::{Histogram, NodeId, ProtocolId};

/// A snapshot of the member's standing, replaced whole whenever something changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// This member.
    pub id: NodeId,
    /// This member's name.
    pub name: String,
    /// The ensemble's name.
    pub ensemble: String,
    /// The version of the peer protocol that all members use: see [`crate::release`].
    pub peer_version: u16,
    /// This member has [late tables](state::TableId::LATE) that only the end of an upgrade enables.
    pub awaits_tables: bool,
    /// Why an upgrade cannot be finished by this member if it leads; none if all members use what all of them understand, or can.
    pub upgrade_waits: Option<String>,
    /// What it is at present.
    pub role: MemberRole,
    /// Its term.
    pub term: u64,
    /// The leader of that term. `None` also while this member cannot serve current data: front ends then send clients elsewhere.
    pub leader: Option<NodeId>,
    /// Entries up to here are committed, as far as this member knows.
    pub commit: u64,
    /// Entries up to here are applied here.
    pub applied: u64,
    /// The state's revision after them.
    pub revision: u64,
    /// History up to here is compacted.
    pub compacted: u64,
    /// The running hash over all rows, and the index it belongs to.
    pub hash_at: (u64, u128),
    /// Bytes of live keys, rows and leases.
    pub state_bytes: u64,
    /// `quota.soft_bytes`: above it people are warned.
    pub quota_soft_bytes: u64,
    /// `quota.hard_bytes`: above it what makes the state grow is refused.
    pub quota_hard_bytes: u64,
    /// The part of `state_bytes` that each protocol holds, without [`Limits::quota_row_bytes`](crate::Limits::quota_row_bytes).
    pub usage: crate::Usage,
    /// All members, in the order of their ids.
    pub members: Vec<MemberStatus>,
    /// Changes of role, term or leader, the newest last; bounded.
    pub changes: Vec<RoleChange>,
    /// Snapshots on their way from and to this member, in the order of the peers' ids.
    pub transfers: Vec<SnapshotTransferStatus>,
    /// What the scrub read and found.
    pub scrub: ScrubStatus,
    /// How the continuous backup gets on, if this member keeps one.
    pub backup: Option<BackupStatus>,
    /// Bytes of the log's entries in memory.
    pub log_memory_bytes: u64,
    /// What its files take, once that is measured.
    pub disk: Option<DiskUsage>,
    /// Its disk is full.
    pub shortage: Option<ShortageStatus>,
    /// Its rows were found not to be the leader's: it serves nobody until it has got others.
    pub diverged: bool,
    /// Acknowledged writes that the cluster may lack.
    pub loss: Option<DataLoss>,
    /// How much longer elections wait because members stood still of late, in milliseconds.
    pub election_allowance_milliseconds: u64,
    /// What keeps this member from reaching a leader, if it knows: a peer's refusal, or the wait before a bootstrap.
    pub obstacle: Option<String>,
    /// The reason why `leader` is `None` although a member leads, as a sentence.
    pub stall: Option<String>,
    /// The faults that this member sees in itself, and as leader in its followers.
    pub findings: Vec<Finding>,
    /// A leader is known and this member is not far behind it, so reads can be answered.
    pub can_read: bool,
    /// This member knows a leader that reaches a majority, and no majority has full or stalled disks that nothing can be written to,
    /// so writes can be committed.
    pub can_commit: bool,
    /// Leases that ran out here as leader since the start, by whose they were.
    pub expired: BTreeMap<ProtocolId, u64>,
    /// What each protocol's decisions cost here as leader since the start.
    pub work: BTreeMap<ProtocolId, ProtocolWork>,
    /// Counters since the start.
    pub counters: Counters,
}

/// Acknowledged writes that the cluster may lack, by the indexes of their entries. Its text names them, and gives the next step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataLoss {
    /// This member's disk has lost these entries, and no connected member has them.
    Unreadable {
        /// The first one.
        first: u64,
        /// The last one.
        last: u64,
    },
    /// This member has committed entries that the leader lacks.
    Overwritten {
        /// The last one.
        last: u64,
    },
}

impl Display for DataLoss {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            DataLoss::Unreadable { first, last } => {
                let entries =
                    if first == last { format!("entry {first}") } else { format!("entries {first} to {last}") };
                write!(
                    out,
                    "no connected member has an intact copy of log {entries}. Start all members with this version, and keep \
                     their data folders. If that does not help, run `conclave member recover-majority` with all folders, or \
                     restore a backup"
                )
            }
            DataLoss::Overwritten { last } => write!(
                out,
                "the leader lacks acknowledged writes up to log entry {last}: a member was started from an old copy of its data \
                 folder, or has lost the end of its log. This member keeps the writes, and serves no client. Save its data folder \
                 before you replace it: `conclave log dump` prints them"
            ),
        }
    }
}

/// A fault of a member that still answers heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    /// The member that has the fault.
    pub member: NodeId,
    /// The fault.
    pub kind: FindingKind,
}

/// The kinds of a [`Finding`]. The observer is the member whose status has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingKind {
    /// The observer's entries do not reach it.
    GetsNoEntries,
    /// Its forwarded requests do not reach the observer.
    SendsNoRequests,
    /// Its log finishes no write.
    DiskStalled,
    /// It lacks committed entries for too long to serve clients.
    Behind,
    /// It has lost entries that it had acknowledged.
    LostEntries,
    /// A peer knows it with another data folder, and refuses it for good.
    FolderRefused {
        /// That peer.
        by: NodeId,
    },
    /// Its wall clock differs from the observer's.
    ClockSkew {
        /// Negative if it is behind.
        ahead_seconds: i64,
    },
    /// It sees one election after another.
    FrequentElections,
}

/// What one protocol's decisions cost a leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProtocolWork {
    /// Their counted work: see [`state::Work::cost`].
    pub cost: u64,
    /// Steps after which a request went on.
    pub steps: u64,
    /// Decisions that ran in the background.
    pub background: u64,
    /// Decisions that panicked and were rolled back.
    pub panics: u64,
    /// Leases that ran out.
    pub expired: u64,
}

impl std::ops::AddAssign for ProtocolWork {
    fn add_assign(&mut self, more: ProtocolWork) {
        self.cost += more.cost;
        self.steps += more.steps;
        self.background += more.background;
        self.panics += more.panics;
        self.expired += more.expired;
    }
}

impl Status {
    /// Leases of this protocol that ran out here as leader since the start.
    #[must_use]
    pub fn expired_of(&self, protocol: ProtocolId) -> u64 {
        self.expired.get(&protocol).copied().unwrap_or(0)
    }

    /// Whether this member knows that other members have had newer data for a while. `leader` is `None` then.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.stall.is_some() && self.findings.contains(&Finding { member: self.id, kind: FindingKind::Behind })
    }

    /// The member with this id.
    #[must_use]
    pub fn member(&self, id: NodeId) -> Option<&MemberStatus> {
        self.members.iter().find(|member| member.id == id)
    }
}

/// A snapshot on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotTransferStatus {
    /// From or to whom.
    pub peer: NodeId,
    /// It is sent from this member.
    pub sending: bool,
    /// Bytes that are across.
    pub bytes: u64,
    /// Its length in bytes.
    pub total: u64,
    /// How often it went on after its connection had broken.
    pub resumed: u64,
}

/// The files of a member, and the space beside them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskUsage {
    /// The segments of the log.
    pub log_bytes: u64,
    /// Empty segments: those for a full disk, and purged ones that wait to be used again.
    pub reserve_bytes: u64,
    /// The snapshots, with the file for the next one.
    pub snapshot_bytes: u64,
    /// Damaged files, and the data from before a recovery. They may hold the last copy of a write.
    pub set_aside_bytes: u64,
    /// One of those files is a state that differed from that of the other members.
    pub has_diverged_state: bool,
    /// The free space of the file system.
    pub free_bytes: u64,
}

/// A member with a full disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShortageStatus {
    /// Since when, in wall-clock milliseconds since 1970.
    pub since_unix_milliseconds: u64,
    /// Bytes of the log's reserve that are left.
    pub bytes_left: u64,
    /// Bytes that the reserve should have.
    pub reserve_bytes: u64,
    /// The reserve is used up: it acknowledges nothing until there is room.
    pub waits: bool,
    /// What the system said.
    pub why: String,
}

/// How a continuous backup gets on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupStatus {
    /// It reaches up to this entry; 0 before anything was put there since the start.
    pub reached: u64,
    /// When it reached that, in wall-clock milliseconds since 1970.
    pub unix_milliseconds: u64,
    /// Whole states that were put there since the start.
    pub snapshots: u64,
    /// Bytes that were put there since the start.
    pub bytes: u64,
    /// Attempts that failed since the start.
    pub failures: u64,
    /// Why the last attempt failed, if it did.
    pub failing: Option<String>,
}

/// What the scrub read and found since the start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubStatus {
    /// How often everything was read.
    pub rounds: u64,
    /// Bytes that were read in all.
    pub bytes: u64,
    /// Files that were read in the last round.
    pub files: u64,
    /// When the last round ended, in wall-clock milliseconds since 1970; 0 before the first.
    pub last_unix_milliseconds: u64,
    /// Files that were found damaged.
    pub found: u64,
    /// Damaged segments that were let go since.
    pub healed: u64,
    /// Segments that are damaged at present, with file and offset.
    pub damaged: Vec<String>,
}

/// What a member is in its term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRole {
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks whether an election could be won.
    PreCandidate,
    /// Stands for election.
    Candidate,
    /// Leads.
    Leader,
    /// Receives the log without a vote.
    Learner,
}

impl MemberRole {
    /// The role's name in lower case.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            MemberRole::Follower => "follower",
            MemberRole::PreCandidate => "pre-candidate",
            MemberRole::Candidate => "candidate",
            MemberRole::Leader => "leader",
            MemberRole::Learner => "learner",
        }
    }
}

/// One member as seen from this one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// Its id.
    pub id: NodeId,
    /// Its name.
    pub name: String,
    /// Where its peers reach it.
    pub peer: String,
    /// Where clients reach it, by protocol name.
    pub client: BTreeMap<String, String>,
    /// Whether it has a vote.
    pub voter: bool,
    /// How much it is wished for as leader.
    pub priority: u8,
    /// Whether a connection to it stands (always true for this member itself).
    pub connected: bool,
    /// The last entry it is known to hold; only a leader knows.
    pub matched: Option<u64>,
    /// How long it took to answer when it was asked whether it is there.
    pub round_trips: Histogram,
    /// Its disk is full, as far as it has told this member.
    pub disk_full: bool,
    /// The version of its program and the newest peer protocol that it speaks, while a connection to it stands. The first release
    /// does not tell its version.
    pub release: Option<(String, u16)>,
}

/// A change of role, term or leader, with its cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleChange {
    /// When, in wall-clock milliseconds since 1970.
    pub unix_milliseconds: u64,
    /// What this member was from then on.
    pub role: MemberRole,
    /// In which term.
    pub term: u64,
    /// Under which leader.
    pub leader: Option<NodeId>,
    /// Why, in plain words and numbers.
    pub cause: String,
}

/// What this member did since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Requests decided here as leader.
    pub prepared: u64,
    /// Entries proposed here as leader.
    pub proposed: u64,
    /// Requests sent on to the leader.
    pub forwarded: u64,
    /// Linearizable reads answered.
    pub barriers: u64,
    /// Turns for a heartbeat that came later than the next was due, as leader.
    pub late_heartbeats: u64,
    /// Comparisons of this member's state with the leader's.
    pub digests: u64,
    /// How often this member's state differed from the leader's and was replaced.
    pub healed: u64,
    /// Requests that failed.
    pub failed: u64,
    /// Requests that the quota stood against, refused here as leader.
    pub over_quota: u64,
    /// Requests that a full disk stood against, refused here as leader.
    pub no_space: u64,
    /// Changes of leader seen.
    pub leader_changes: u64,
}
