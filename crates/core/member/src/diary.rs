//! Types of the *diary*: a member's local record of elections and faults, with their causes.
//!
//! The diary is for operators and scripts, and no decision depends on it. `member::common::diary` writes the entries.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};

/// One event in a member's diary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiaryEntry {
    /// When, in wall-clock milliseconds since 1970, by the clock of the member's machine.
    pub unix_milliseconds: u64,
    /// The name of the member whose diary this is.
    pub member: String,
    /// The member's term at that time.
    pub term: u64,
    /// The kind of the event.
    pub kind: DiaryKind,
    /// The event as one sentence whose subject is the member: "follows m2 in term 5".
    pub text: String,
    /// The event as structured data, with the measurements of that moment.
    #[serde(default, skip_serializing_if = "Facts::is_empty")]
    pub facts: Facts,
}

/// The beginning of the entry about a snapshot that failed.
pub(crate) const SNAPSHOT_FAILED: &str = "cannot write a snapshot";

impl DiaryEntry {
    /// Whether the entry is logged at level `warn`: it concerns disk space, the quota, damage, divergence, the end of an
    /// upgrade or a failed snapshot.
    #[must_use]
    pub fn is_warning(&self) -> bool {
        matches!(
            self.kind,
            DiaryKind::Space | DiaryKind::Quota | DiaryKind::Damage | DiaryKind::Divergence | DiaryKind::Upgrade
        ) || self.text.starts_with(SNAPSHOT_FAILED)
    }
}

/// The kind of event that a diary entry records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiaryKind {
    /// The member was started.
    Started,
    /// The member was asked to stop.
    Stopped,
    /// The member stops by itself, because continuing would risk a wrong reply.
    Fatal,
    /// The member's process did not run for a while.
    Paused,
    /// The member requests pre-votes or votes.
    Campaign,
    /// The member won a pre-vote or an election, or abandoned it because of a leader or a later term.
    Tally,
    /// The member's pre-vote was lost or timed out.
    PreVoteFailed,
    /// The member's election was lost or timed out.
    ElectionFailed,
    /// The member granted a pre-vote or a vote.
    Vote,
    /// The member refused a pre-vote or a vote.
    Refusal,
    /// The member was elected.
    Leader,
    /// The member lost leadership.
    StepDown,
    /// The member follows a leader, or waits for one.
    Follower,
    /// The member starts a leadership transfer.
    Transfer,
    /// A leadership transfer failed.
    TransferFailed,
    /// A connection to a peer was established.
    Connected,
    /// A connection to a peer broke.
    ConnectionLost,
    /// The disk is too slow.
    Disk,
    /// The list of members changed.
    Membership,
    /// A snapshot was written, requested or transferred, or one of these steps failed.
    Snapshot,
    /// The states of the members differ.
    Divergence,
    /// Many leases ran out at once.
    ExpiryStorm,
    /// A peer sent an invalid message.
    Unsound,
    /// Data on the member's disk is corrupt or lost.
    Damage,
    /// The lost data was recovered.
    Repaired,
    /// The state crossed the soft or the hard quota, or the quota refused a write.
    Quota,
    /// The disk is full, or has room again.
    Space,
    /// The member must apply entries before it serves clients, or has finished applying them.
    Readiness,
    /// The election timeout was extended, because members have stalled.
    Patience,
    /// A protocol reported an event that matters to more than one client.
    Protocol,
    /// An upgrade was finished, so members can no longer go back to the older version.
    Upgrade,
    /// A kind that this version does not know; only ever read, never written.
    #[serde(other)]
    Other,
}

impl DiaryKind {
    /// All kinds that are written.
    pub const ALL: [DiaryKind; 31] = [
        DiaryKind::Started,
        DiaryKind::Stopped,
        DiaryKind::Fatal,
        DiaryKind::Paused,
        DiaryKind::Campaign,
        DiaryKind::Tally,
        DiaryKind::PreVoteFailed,
        DiaryKind::ElectionFailed,
        DiaryKind::Vote,
        DiaryKind::Refusal,
        DiaryKind::Leader,
        DiaryKind::StepDown,
        DiaryKind::Follower,
        DiaryKind::Transfer,
        DiaryKind::TransferFailed,
        DiaryKind::Connected,
        DiaryKind::ConnectionLost,
        DiaryKind::Disk,
        DiaryKind::Membership,
        DiaryKind::Snapshot,
        DiaryKind::Divergence,
        DiaryKind::ExpiryStorm,
        DiaryKind::Unsound,
        DiaryKind::Damage,
        DiaryKind::Repaired,
        DiaryKind::Quota,
        DiaryKind::Space,
        DiaryKind::Readiness,
        DiaryKind::Patience,
        DiaryKind::Protocol,
        DiaryKind::Upgrade,
    ];

    /// The kind in one or two words.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            DiaryKind::Started => "started",
            DiaryKind::Stopped => "stopped",
            DiaryKind::Fatal => "fatal",
            DiaryKind::Paused => "paused",
            DiaryKind::Campaign => "campaign",
            DiaryKind::Tally => "tally",
            DiaryKind::PreVoteFailed => "pre-vote failed",
            DiaryKind::ElectionFailed => "election failed",
            DiaryKind::Vote => "vote",
            DiaryKind::Refusal => "refusal",
            DiaryKind::Leader => "leader",
            DiaryKind::StepDown => "step-down",
            DiaryKind::Follower => "follower",
            DiaryKind::Transfer => "transfer",
            DiaryKind::TransferFailed => "transfer failed",
            DiaryKind::Connected => "connected",
            DiaryKind::ConnectionLost => "connection lost",
            DiaryKind::Disk => "disk",
            DiaryKind::Membership => "membership",
            DiaryKind::Snapshot => "snapshot",
            DiaryKind::Divergence => "divergence",
            DiaryKind::ExpiryStorm => "expiry storm",
            DiaryKind::Unsound => "unsound",
            DiaryKind::Damage => "damage",
            DiaryKind::Repaired => "repaired",
            DiaryKind::Quota => "quota",
            DiaryKind::Space => "space",
            DiaryKind::Readiness => "readiness",
            DiaryKind::Patience => "patience",
            DiaryKind::Protocol => "protocol",
            DiaryKind::Upgrade => "upgrade",
            DiaryKind::Other => "other",
        }
    }
}

impl Display for DiaryKind {
    fn fmt(&self, formatter: &mut Formatter<'_>) -> fmt::Result {
        formatter.pad(self.name())
    }
}

/// The cause of an entry, for programs that translate the diary. `peer` and `count` below are fields of [`Facts`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiaryCause {
    /// The member was just started.
    Started,
    /// The election timeout ended without a message of the leader, `peer`.
    LeaderSilent,
    /// The election timeout ended, and no leader was known.
    NoLeader,
    /// The connection to the leader, `peer`, broke.
    ConnectionLost,
    /// The leader, `peer`, asked the member to take over.
    AskedToLead,
    /// The member lost leadership, and there is no other leader.
    Deposed,
    /// The member is the only voter.
    OnlyVoter,
    /// The member heard from the leader, `peer`.
    HeardLeader,
    /// A snapshot, or `peer`, has a later term.
    LaterTerm,
    /// The leader had contact to only `count` voters.
    LostQuorum,
    /// An operator or a shutdown requested the transfer to `peer`.
    TransferRequested,
    /// The leader transfers to `peer`, because its disk has stalled.
    SlowDisk,
    /// The leader transfers to `peer`, which has a higher priority.
    HigherPriority,
    /// The leader transfers to `peer`, because it is no longer a voter.
    NoLongerVoter,
    /// The member was removed from the cluster.
    Removed,
    /// The member lost a pre-vote or an election.
    NotElected,
    /// The member voted for `peer`.
    Voted,
    /// A learner became a voter, or the reverse.
    MembershipChanged,
    /// A cause that this version does not know; only ever read, never written.
    #[serde(other)]
    Other,
}

/// The structured data of a diary entry. Fields that are unknown or do not apply are omitted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Facts {
    /// The cause as text: "m1's connection was lost 2 ms ago".
    #[serde(skip_serializing_if = "Option::is_none")]
    pub because: Option<String>,
    /// The cause as a type, for changes of role and for transfers. Older versions do not write it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<DiaryCause>,
    /// The member's role from then on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// The known leader from then on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The other member that the entry is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// The time since the last message from `peer`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent_milliseconds: Option<u64>,
    /// How long ago the connection to `peer` broke.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost_milliseconds_ago: Option<u64>,
    /// The duration of a pause, or of an election including its pre-vote.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub took_milliseconds: Option<u64>,
    /// The number of leases in an expiry storm, or of reachable voters when the quorum was lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The members that granted their vote, including the candidate.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub yes: Vec<String>,
    /// The members that refused their vote, each with its reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub no: BTreeMap<String, String>,
    /// The voters that did not respond.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub silent: Vec<String>,
    /// The number of occurrences of a repeated event. Only the 1st, 2nd, 4th, 8th … occurrence gets an entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub times: Option<u64>,
    /// The disk's latencies at that moment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<DiskFacts>,
    /// The connections to the other members at that moment, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub peers: BTreeMap<String, PeerFacts>,
}

impl Facts {
    /// Whether no field is set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Facts::default()
    }
}

/// The latencies of the disk that holds the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskFacts {
    /// How long the newest write of the log took, its sync included, in microseconds.
    pub newest_microseconds: u64,
    /// The longest such time of the last half minute to minute, in microseconds.
    pub worst_microseconds: u64,
    /// How long the oldest write that is not durable yet has waited by then, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_microseconds: Option<u64>,
}

/// The connection to a peer, as the diary's member measured it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PeerFacts {
    /// Whether the peer was connected.
    pub connected: bool,
    /// The time since the peer's last message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heard_milliseconds_ago: Option<u64>,
    /// The newest round trip of a ping within the last ten seconds. It includes the queueing in both members.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub round_trip_microseconds: Option<u64>,
    /// The age of the oldest unanswered ping.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unanswered_microseconds: Option<u64>,
}

/// A diary that was read back.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Diary {
    /// Its entries, in the order in which they were written.
    pub entries: Vec<DiaryEntry>,
    /// How many lines were damaged and left out.
    pub damaged: u64,
}
