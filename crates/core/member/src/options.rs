//! Options of a member: its identity, timing and limits.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::NodeId;
use crate::clock::Timeouts;
use crate::roster::Roster;

/// The configuration of a member.
#[derive(Clone, Debug)]
pub struct MemberOptions {
    /// The ensemble's name. Members of different ensembles refuse each other.
    pub ensemble: String,
    /// This member; one of `members`.
    pub id: NodeId,
    /// The initial members, including this one. All founders have the same list. After the bootstrap, the log defines
    /// the membership, and this list only supplies addresses to dial and this member's own addresses.
    pub members: Vec<MemberAddress>,
    /// This member is not a founder: with an empty disk, it waits until it is added.
    pub join: bool,
    /// Heartbeats and elections.
    pub timing: Timing,
    /// Bounds of every queue, buffer and history.
    pub limits: Limits,
    /// Whether the effects include the applied entries, for a continuous backup.
    pub archives: bool,
    /// The newest version of the peer protocol that this member supports. Only tests set another one.
    pub peer_version: u16,
}

impl MemberOptions {
    /// The membership of an empty log: all listed members as voters, or no members if this member joins.
    #[must_use]
    pub fn initial_membership(&self) -> raft::Membership {
        if self.join { raft::Membership::default() } else { Roster::founding(&self.members) }
    }

    /// This member's entry in `members`.
    pub(crate) fn own(&self) -> Option<&MemberAddress> {
        self.members.iter().find(|member| member.id == self.id)
    }

    pub(crate) fn timeouts(&self) -> Timeouts {
        Timeouts {
            heartbeat: self.timing.heartbeat.into(),
            election_min: self.timing.election_min.into(),
            election_max: self.timing.election_max.into(),
        }
    }

    /// The settings for Raft's timer.
    pub(crate) fn pacing(&self) -> raft::TimerSettings {
        let Timeouts { heartbeat, election_min, election_max } = self.timeouts();
        raft::TimerSettings {
            heartbeat: heartbeat.as_nanos(),
            election_min: election_min.as_nanos(),
            election_max: election_max.as_nanos(),
            ..raft::TimerSettings::default()
        }
    }
}

/// One member's addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberAddress {
    /// The member's number, which the ensemble never reuses: see [`crate::numbering`].
    pub id: NodeId,
    /// The member's display name.
    pub name: String,
    /// Where its peers reach it: `host:port`.
    pub peer: String,
    /// Where clients reach it, by protocol name: `host:port`.
    pub client: BTreeMap<String, String>,
    /// Leader preference; higher wins. The default is 0.
    pub priority: u8,
}

/// Heartbeats and elections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// The interval between a leader's heartbeats.
    pub heartbeat: Duration,
    /// The shortest election timeout.
    pub election_min: Duration,
    /// The longest election timeout. Each timeout is drawn at random between the two.
    pub election_max: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Timing {
            heartbeat: Duration::from_millis(50),
            // A pause of 700 ms causes no election, and a hung leader is still replaced within 1.4 s.
            election_min: Duration::from_millis(900),
            election_max: Duration::from_millis(1400),
        }
    }
}

/// The limits of a member, each with the behaviour when it is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The memory that the process may use: see [`crate::memory`]. `None` if it is unknown.
    pub memory_bytes: Option<u64>,
    /// Whether `memory_bytes` is that of the machine or its control group, because no key sets it.
    pub is_memory_found: bool,
    /// The quota for which that memory has room.
    pub memory_quota_bytes: Option<u64>,
    /// The quota that holds while members may need memory for two copies of the data: see [`crate::release`].
    pub two_copies_quota_bytes: Option<u64>,
    /// Bytes of one request; a larger one is refused (`Reason::TooLarge`).
    pub request_bytes: usize,
    /// How long a request may wait for a leader and its answer; then it fails (`Reason::TimedOut`).
    pub request_timeout: Duration,
    /// A request that takes this long is listed as slow.
    pub slow_request: Duration,
    /// Requests of this member's clients that are not answered yet; more are refused (`Reason::Overloaded`).
    pub queue_items: usize,
    /// Bytes of those requests; more are refused (`Reason::Overloaded`).
    pub queue_bytes: usize,
    /// Bytes that requests, answers and watches of all clients may hold. At the limit, the member stops reading or
    /// refuses.
    pub client_memory_bytes: usize,
    /// How many protocols have a port on this member. A share of `client_memory_bytes` is reserved for each.
    pub served_protocols: usize,
    /// The [cost](state::Work::cost) of one step of a decision. A decision that costs four times as much runs in the
    /// background.
    pub step_rows: usize,
    /// Bytes of entries the leader prepared that are not committed yet; at the bound requests wait in the queue.
    pub uncommitted_bytes: usize,
    /// With this many uncommitted entries, requests wait for a commit and then share an entry, unless they fill a
    /// quarter of one.
    pub entries_in_flight: usize,
    /// Bytes of one entry of the log: a turn's requests beyond it go into further entries.
    pub entry_bytes: usize,
    /// Bytes of the row changes of one request; more are refused (`Reason::ChangesTooMuch`). The limit is far above
    /// `request_bytes`, but a deletion of many rows can reach it.
    pub change_bytes: usize,
    /// The most rows that one turn deletes. Each 4 KiB of a row count as one more row. Later turns delete the rest, and
    /// no reader sees the deletion before its end. The same limit applies to the other edits of a long delta.
    pub deleted_per_turn: usize,
    /// Bytes that wait for one peer on one lane; beyond it the member closes the connection and reconnects.
    pub peer_queue_bytes: usize,
    /// Bytes of history (old rows and changes) beyond which the leader compacts the older half.
    pub history_bytes: u64,
    /// The history limit of a protocol whose clients read no old revisions. It is capped by `history_bytes`.
    pub short_history_bytes: u64,
    /// The part of `history_bytes` that stays when the data need the room.
    pub history_floor_bytes: u64,
    /// The same part of `short_history_bytes`.
    pub short_history_floor_bytes: u64,
    /// Revisions of history beyond which the leader compacts the older half.
    pub history_revisions: usize,
    /// The age beyond which the leader compacts history, however little it is. Zero: no such bound.
    pub history_age: Duration,
    /// In a protocol whose clients read old revisions, history of up to this age may exceed its limits by the free part
    /// of the quota.
    pub young_history: Duration,
    /// The most records in each queue of a [decision table](state::TableId::decision_table). The oldest is evicted.
    pub decision_records: usize,
    /// `quota.soft_bytes`. The [`Quota`](crate::Quota) in force may be lower.
    pub quota_soft_bytes: u64,
    /// `quota.hard_bytes`. The [`Quota`](crate::Quota) in force may be lower.
    pub quota_hard_bytes: u64,
    /// Whether the file sets `quota.hard_bytes`, so that it does not follow the memory of the voters.
    pub is_quota_stated: bool,
    /// The name of each protocol, and the bytes above which its own growth is refused (`Reason::OverQuota`).
    pub protocol_quotas: &'static [crate::ProtocolQuota],
    /// Changes that wait in a watcher's mailbox; after an overflow the watcher catches up from history. An empty
    /// mailbox accepts all changes of one revision.
    pub mailbox_changes: usize,
    /// Members without a vote; a further one is refused (`Refused::TooManyLearners`).
    pub learners: usize,
    /// How long all members must support the next feature level before the leader raises it automatically. Until then,
    /// each member can be downgraded.
    pub upgrade_settle: Duration,
    /// How long a member without data waits for all listed members, before a majority bootstraps an ensemble without
    /// the others.
    pub bootstrap_wait: Duration,
    /// No ensemble is bootstrapped before all listed members have answered.
    pub bootstrap_requires_all: bool,
    /// An empty member first listens for this time, so that members with data can call although its file does not list them.
    pub bootstrap_listen: Duration,
    /// No ensemble is bootstrapped before [`Archived::Checked`](crate::Archived::Checked) allows it.
    pub bootstrap_checks_backup: bool,
    /// A member with an empty data folder asks the leader to add it: see [`crate::join`]. It implies
    /// `bootstrap_requires_all`.
    pub auto_join: bool,
    /// How long a member must leave this leader without an answer, before an empty member with its ID replaces it.
    pub replace_after: Duration,
    /// Bytes of one segment of the log.
    pub segment_bytes: u64,
    /// Segments of the log that are kept free for the time when the disk is full. 0: none, and nothing can be written
    /// then.
    pub reserve_segments: usize,
    /// Bytes of log after which the member writes a snapshot and purges the log up to the previous snapshot.
    pub snapshot_log_bytes: u64,
    /// Whether the log between two snapshots may grow to the size of the state, if that exceeds `snapshot_log_bytes`.
    pub snapshots_follow_state: bool,
    /// Bytes by which a leader's log may exceed `snapshot_log_bytes` while a member catches up by a snapshot; then it
    /// is compacted.
    pub catch_up_log_bytes: u64,
    /// Bytes of the newest entries that stay in memory, or more while a follower or the state lags. Older ones are read
    /// from the disk.
    pub log_memory_bytes: u64,
    /// The rate limit for sending a snapshot to a peer. 0 means no limit.
    pub transfer_bytes_per_second: u64,
    /// The rate limit of the scrub, which rereads all files to find corruption. 0 means no limit.
    pub scrub_bytes_per_second: u64,
    /// The pause between two rounds of the scrub. Zero disables the scrub.
    pub scrub_interval: Duration,
}

impl Limits {
    /// Whether no ensemble is bootstrapped before all listed members have answered.
    #[must_use]
    pub fn bootstrap_waits_for_all(&self) -> bool {
        self.bootstrap_requires_all || self.auto_join
    }

    /// The cost from which on a decision runs in the background.
    pub(crate) fn background_cost(&self) -> u64 {
        (self.step_rows as u64).saturating_mul(4)
    }

    /// The limit for one protocol's bytes in flight to the leader, and also for its bytes in uncommitted entries. It
    /// bounds the delay for the requests of other protocols.
    pub(crate) fn protocol_window_bytes(&self) -> usize {
        (self.uncommitted_bytes / 64).max(self.entry_bytes)
    }

    /// The minimum of `segment_bytes`: a segment must hold several of the largest entries.
    #[must_use]
    pub fn segment_bytes_min(&self) -> u64 {
        8 * (self.entry_bytes as u64 + self.change_bytes as u64)
    }
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            memory_bytes: None,
            is_memory_found: false,
            memory_quota_bytes: None,
            two_copies_quota_bytes: None,
            request_bytes: (4096 + 64) * 1024,
            request_timeout: Duration::from_secs(7),
            slow_request: Duration::from_millis(100),
            queue_items: 64 * 1024,
            queue_bytes: 128 * 1024 * 1024,
            client_memory_bytes: 192 * 1024 * 1024,
            served_protocols: 1,
            step_rows: 8192,
            uncommitted_bytes: 64 * 1024 * 1024,
            entries_in_flight: 2,
            entry_bytes: 1024 * 1024,
            change_bytes: 7 * 1024 * 1024,
            deleted_per_turn: 2048,
            peer_queue_bytes: 64 * 1024 * 1024,
            history_bytes: 512 * 1024 * 1024,
            short_history_bytes: 16 * 1024 * 1024,
            history_floor_bytes: u64::MAX,
            short_history_floor_bytes: u64::MAX,
            history_revisions: 1_000_000,
            decision_records: state::DEFAULT_DECISION_RECORDS,
            history_age: Duration::ZERO,
            young_history: Duration::ZERO,
            quota_soft_bytes: 6 * 1024 * 1024 * 1024,
            quota_hard_bytes: 8 * 1024 * 1024 * 1024,
            is_quota_stated: false,
            protocol_quotas: &[],
            mailbox_changes: 16 * 1024,
            learners: 8,
            upgrade_settle: Duration::from_secs(86_400),
            bootstrap_wait: Duration::from_secs(5),
            bootstrap_requires_all: true,
            bootstrap_listen: Duration::ZERO,
            bootstrap_checks_backup: false,
            auto_join: false,
            replace_after: Duration::from_secs(10),
            segment_bytes: 64 * 1024 * 1024,
            reserve_segments: 1,
            snapshot_log_bytes: 256 * 1024 * 1024,
            snapshots_follow_state: false,
            catch_up_log_bytes: 2 * 1024 * 1024 * 1024,
            log_memory_bytes: 1024 * 1024,
            transfer_bytes_per_second: 256 * 1024 * 1024,
            scrub_bytes_per_second: 8 * 1024 * 1024,
            scrub_interval: Duration::from_secs(3600),
        }
    }
}
