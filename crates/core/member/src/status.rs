//! Status of a member, for operators, metrics and probes.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

use crate::{Histogram, NodeId, ProtocolId};

/// A member's status at one moment. Each report replaces the previous one.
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
    /// The stage of the upgrade to this member's release.
    pub upgrade: UpgradeStage,
    /// This member's role.
    pub role: MemberRole,
    /// This member's term.
    pub term: u64,
    /// The leader of that term. `None` also while this member cannot serve current data: front ends then send clients
    /// elsewhere.
    pub leader: Option<NodeId>,
    /// Entries up to here are committed, as far as this member knows.
    pub commit: u64,
    /// Entries up to here are applied here.
    pub applied: u64,
    /// The state's revision after them.
    pub revision: u64,
    /// History up to here is compacted.
    pub compacted: u64,
    /// The applied index, and the running hash over all rows at that index.
    pub hash_at: (u64, u128),
    /// Bytes of live keys, rows and leases.
    pub state_bytes: u64,
    /// The quota in force.
    pub quota: crate::Quota,
    /// The part of `state_bytes` that each protocol holds, without [`Quota::row_bytes`](crate::Quota::row_bytes).
    pub usage: crate::Usage,
    /// All members, in the order of their numbers.
    pub members: Vec<MemberStatus>,
    /// Changes of role, term or leader, the newest last; bounded.
    pub changes: Vec<RoleChange>,
    /// The running snapshot transfers from and to this member, in the order of the peers' IDs.
    pub transfers: Vec<SnapshotTransferStatus>,
    /// The results of the scrub, which rereads all files to find corruption.
    pub scrub: ScrubStatus,
    /// The progress of the continuous backup, if this member keeps one.
    pub backup: Option<BackupStatus>,
    /// Bytes of the log's entries in memory.
    pub log_memory_bytes: u64,
    /// The disk usage, once it has been measured.
    pub disk: Option<DiskUsage>,
    /// Set while this member's disk is full.
    pub shortage: Option<ShortageStatus>,
    /// This member's state has diverged. It serves no clients until the state is replaced.
    pub diverged: bool,
    /// Acknowledged writes that the cluster may lack.
    pub loss: Option<DataLoss>,
    /// The time that is added to the election timeout because members have recently stalled.
    pub election_allowance_milliseconds: u64,
    /// The known reason why this member reaches no leader: a peer's refusal, or the wait before a bootstrap.
    pub obstacle: Option<String>,
    /// The reason why this empty member refuses peers that know no ensemble: a backup may hold their data.
    pub bootstrap_veto: Option<String>,
    /// The reason why `leader` is `None` although a member leads, as a sentence.
    pub stall: Option<String>,
    /// The faults that this member sees in itself, and as leader in its followers.
    pub findings: Vec<Finding>,
    /// A leader is known and this member is not far behind it, so reads can be answered.
    pub can_read: bool,
    /// Writes can commit: this member knows a leader that reaches a majority, and full or stalled disks do not block
    /// the quorum.
    pub can_commit: bool,
    /// The number of leases that this member has expired as leader since its start, by protocol.
    pub expired: BTreeMap<ProtocolId, u64>,
    /// The cost of each protocol's decisions on this member since its start.
    pub work: BTreeMap<ProtocolId, ProtocolWork>,
    /// Counters since the start.
    pub counters: Counters,
}

/// The stage of the upgrade to a member's release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpgradeStage {
    /// The ensemble uses all features of that release.
    Finished,
    /// The member, as leader, could not finish the upgrade, for this reason.
    Waits(String),
    /// All members run that release, and can still go back.
    Ready {
        /// The time at which the leader finishes the upgrade by itself. Only the leader knows it.
        finishes_unix_milliseconds: Option<u64>,
    },
}

impl UpgradeStage {
    /// The time at which this member, as leader, finishes the upgrade. A new leader begins to count again.
    #[must_use]
    pub fn finishes_unix_milliseconds(&self) -> Option<u64> {
        match self {
            UpgradeStage::Ready { finishes_unix_milliseconds } => *finishes_unix_milliseconds,
            _ => None,
        }
    }
}

/// Acknowledged writes that the cluster may lack, by the indexes of their entries. Its text names them, and gives the
/// next step.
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
                 before you replace it: `conclave log dump --json --values` prints them"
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
    /// The observer's entries do not reach the member.
    GetsNoEntries,
    /// The member's forwarded requests do not reach the observer.
    SendsNoRequests,
    /// The member's log completes no write.
    DiskStalled,
    /// The member has lacked committed entries for too long to serve clients.
    Behind,
    /// The member has lost entries that it had acknowledged.
    LostEntries,
    /// A peer knows the member with another data folder, and refuses it permanently.
    FolderRefused {
        /// That peer.
        by: NodeId,
    },
    /// The member's wall clock differs from the observer's.
    ClockSkew {
        /// Negative if the member's clock is behind.
        ahead_seconds: i64,
    },
    /// The member leads, and has compacted [young history](crate::Limits::young_history) for lack of room.
    ShortHistory,
    /// The member has seen many elections in a short time.
    FrequentElections,
}

/// The cost of one protocol's decisions on a leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProtocolWork {
    /// Their counted work: see [`state::Work::cost`].
    pub cost: u64,
    /// Steps that did not finish their request.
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
    /// The number of this protocol's leases that this member has expired as leader since its start.
    #[must_use]
    pub fn expired_of(&self, protocol: ProtocolId) -> u64 {
        self.expired.get(&protocol).copied().unwrap_or(0)
    }

    /// Whether this member knows that other members have had newer data for a while. `leader` is `None` then.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.stall.is_some() && self.findings.contains(&Finding { member: self.id, kind: FindingKind::Behind })
    }

    /// The member with this number.
    #[must_use]
    pub fn member(&self, id: NodeId) -> Option<&MemberStatus> {
        self.members.iter().find(|member| member.id == id)
    }
}

/// The progress of a snapshot transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotTransferStatus {
    /// The other member of the transfer.
    pub peer: NodeId,
    /// Whether this member is the sender.
    pub sending: bool,
    /// The bytes transferred so far.
    pub bytes: u64,
    /// The size of the snapshot in bytes.
    pub total: u64,
    /// How often the transfer resumed after a broken connection.
    pub resumed: u64,
}

/// The files of a member, and the free disk space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskUsage {
    /// The segments of the log.
    pub log_bytes: u64,
    /// Empty segments: those for a full disk, and purged ones that wait to be used again.
    pub reserve_bytes: u64,
    /// The snapshots, with the file for the next one.
    pub snapshot_bytes: u64,
    /// The largest of those files. It must stay until the next snapshot is complete.
    pub largest_snapshot_bytes: u64,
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
    /// The reserve is used up, so the member acknowledges no entries until space is free.
    pub waits: bool,
    /// The operating system's error message.
    pub why: String,
}

/// The progress of a continuous backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupStatus {
    /// The last index that the backup covers; 0 until the first upload since the member's start.
    pub reached: u64,
    /// When the backup reached that index, in wall-clock milliseconds since 1970.
    pub unix_milliseconds: u64,
    /// Full copies of the state that were stored since the start.
    pub snapshots: u64,
    /// Bytes that were stored since the start.
    pub bytes: u64,
    /// Attempts that failed since the start.
    pub failures: u64,
    /// Why the last attempt failed, if it did.
    pub failing: Option<String>,
}

/// The results of the scrub since the member's start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubStatus {
    /// Completed passes over all files.
    pub rounds: u64,
    /// Bytes that were read in all.
    pub bytes: u64,
    /// Files that were read in the last round.
    pub files: u64,
    /// When the last round ended, in wall-clock milliseconds since 1970; 0 before the first.
    pub last_unix_milliseconds: u64,
    /// Files that were found damaged.
    pub found: u64,
    /// Damaged segments that have since been removed from the log.
    pub healed: u64,
    /// The damaged or missing files that no snapshot has replaced yet, with file and offset.
    pub damaged: Vec<String>,
}

/// A member's Raft role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRole {
    /// Follows a leader, or waits for one.
    Follower,
    /// Runs a pre-vote.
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
    /// The member's number: see [`crate::numbering`].
    pub id: NodeId,
    /// Its name.
    pub name: String,
    /// Where its peers reach it.
    pub peer: String,
    /// Where clients reach it, by protocol name.
    pub client: BTreeMap<String, String>,
    /// Whether it has a vote.
    pub voter: bool,
    /// Leader preference; higher wins.
    pub priority: u8,
    /// Whether the member is connected. Always true for the reporting member.
    pub connected: bool,
    /// The member's match index. Only a leader knows it.
    pub matched: Option<u64>,
    /// The round-trip times of pings to the member.
    pub round_trips: Histogram,
    /// Whether the member has reported a full disk.
    pub disk_full: bool,
    /// The program version and the newest peer protocol of a connected member.
    pub release: Option<(String, u16)>,
}

/// A change of role, term or leader, with its cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleChange {
    /// When, in wall-clock milliseconds since 1970.
    pub unix_milliseconds: u64,
    /// The new role.
    pub role: MemberRole,
    /// The new term.
    pub term: u64,
    /// The new leader, if known.
    pub leader: Option<NodeId>,
    /// The cause, as text.
    pub cause: String,
}

/// Counters since this member's start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Requests decided here as leader.
    pub prepared: u64,
    /// Entries proposed here as leader.
    pub proposed: u64,
    /// Requests sent on to the leader.
    pub forwarded: u64,
    /// Linearizable reads that this member's clients have requested.
    pub barriers: u64,
    /// Heartbeats that this leader sent more than one interval late.
    pub late_heartbeats: u64,
    /// Comparisons of this member's state with the leader's.
    pub digests: u64,
    /// How often a repair has replaced this member's state.
    pub healed: u64,
    /// Requests that failed.
    pub failed: u64,
    /// Requests that this leader refused because of the quota.
    pub over_quota: u64,
    /// Requests that this leader refused because of a full disk.
    pub no_space: u64,
    /// Changes of leader seen.
    pub leader_changes: u64,
}
