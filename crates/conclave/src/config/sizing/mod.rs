//! Sizing of a member: the defaults that follow from `limits.memory_bytes` and the largest request, and the disk that a configuration needs.
//! Of the machine, only its memory counts.
//!
//! Only the data and the floors of the histories have memory reserved for them. The other limits are upper bounds, and draw on what is free.
//! Members with the same keys get the same limits, whichever protocols each of them serves: each holds the data that its leader admits.

#[cfg(test)]
mod tests;
mod two_copies;

use std::time::Duration;

use plumbing::human::size;
use settings::kind::read_bytes;
use settings::translation::request_limits::REQUEST_FRAME_BYTES;
use settings::{KIB, LEAST_MEMORY_BYTES, MIB, MemoryKey};

use super::advice::WINDOW_BYTES;
use super::keys::quotas::with_tables;
use super::{Configuration, Keyed as _};
use crate::protocols::{FRONT_ENDS, components};

const HARD_QUOTA: &str = "quota.hard_bytes";
const SOFT_QUOTA: &str = "quota.soft_bytes";
const HISTORY_BYTES: &str = "limits.history_bytes";
const HISTORY_REVISIONS: &str = "limits.history_revisions";
const SNAPSHOT_LOG_BYTES: &str = "limits.snapshot_log_bytes";
const REQUEST_BYTES: &str = "limits.request_bytes";
const CHANGE_BYTES: &str = "limits.change_bytes";
const SEGMENT_BYTES: &str = "limits.segment_bytes";

/// Kubernetes expects that it can resume a watch, or continue a list, for this time.
const YOUNG_HISTORY: Duration = Duration::from_secs(300);

/// The shortest `timing.election_min` that follows from `timing.election_max`.
const DERIVED_ELECTION_MIN: Duration = Duration::from_millis(300);

/// Small queues lower the default of `limits.request_bytes` to this size. It holds the usual requests of all protocols.
const LEAST_REQUEST_BYTES: u64 = 2 * MIB;

/// The largest log entry that a member with the default size of log files can store, with room to spare.
const DERIVED_ENTRY_BYTES_MAX: u64 = 56 * MIB;

/// The memory that no data get: the program, the log, and the floors of the clients.
const FIXED_BYTES: u64 = 120 * MIB;
/// The floor of etcd's history is the memory divided by the first number, and that of each other protocol by the second.
const HISTORY_PARTS: (u64, u64) = (32, 256);
/// The longest record of a decision, in its table.
const DECISION_BYTES: u64 = 1400;
/// Two snapshots are kept while a third one is written.
const SNAPSHOTS: u64 = 3;
/// Segments beside those of `limits.snapshot_log_bytes` and of the reserve: the ends of the log, and the next one.
const SPARE_SEGMENTS: u64 = 3;

/// The program's own keys that follow from the memory, but for the quota. The queues hold the largest request.
fn own_keys(limits: &node::Limits) -> [MemoryKey; 8] {
    let requests = (24 * MIB).max(4 * limits.request_bytes as u64);
    let peer_queue = (16 * MIB).max((WINDOW_BYTES + limits.entry_bytes + limits.change_bytes) as u64);
    [
        MemoryKey::new(HISTORY_BYTES, 8 * MIB),
        MemoryKey::new("limits.client_memory_bytes", requests),
        MemoryKey::new("limits.client_connections", 1200).costing(32 * KIB),
        MemoryKey::new("limits.queue_bytes", requests),
        MemoryKey::new("limits.uncommitted_bytes", 4 * MIB).costing(1),
        MemoryKey::new("limits.peer_queue_bytes", peer_queue).costing(1),
        MemoryKey::new("limits.decision_records", 128).costing(24 * KIB),
        MemoryKey::new("limits.threads", 2).costing(2 * MIB),
    ]
}

/// The disk that a member needs when its quota is full.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Need {
    /// Bytes of disk without which no member runs, however little data it has.
    pub(crate) log_bytes: u64,
    /// Bytes of disk for the log and the snapshots.
    pub(crate) disk_bytes: u64,
}

/// The room for the data of all protocols. The rest covers the floors of the histories, and the sizes that the allocator rounds up.
fn data_bytes_within(memory: u64) -> u64 {
    (memory.saturating_sub(FIXED_BYTES) / 3 * 2).max(memory / 3)
}

impl Configuration {
    /// Gives the keys that the file leaves out the defaults that follow from those that it sets.
    pub(super) fn derive_defaults(&mut self) {
        if self.states(HISTORY_BYTES) || self.states(HISTORY_REVISIONS) {
            self.limits.short_history_bytes = self.limits.history_bytes;
        }
        self.limits.is_quota_stated = self.states(HARD_QUOTA);
        self.derive_from_memory();
        self.derive_from_requests();
        self.fit_election_timeout();
    }

    /// The limits with the rules that follow the data and this machine, where the file sets no fixed size.
    pub(crate) fn adaptive_limits(&self) -> node::Limits {
        let memory = self.limits.memory_bytes.into_iter().chain(admin::container::machine_memory()).min();
        let is_history_fixed = self.states(HISTORY_BYTES) || self.states(HISTORY_REVISIONS);
        node::Limits {
            snapshots_follow_state: !self.states(SNAPSHOT_LOG_BYTES),
            young_history: if is_history_fixed { Duration::ZERO } else { YOUNG_HISTORY },
            is_memory_found: self.memory_bytes.is_none(),
            ..memory.map_or(self.limits, |memory| self.limits_within(memory))
        }
    }

    /// The limits of a member with this much memory.
    fn limits_within(&self, memory: u64) -> node::Limits {
        let mut limits = self.limits;
        limits.memory_bytes = Some(memory);
        limits.memory_quota_bytes = Some(self.quota_within(memory));
        if !self.states(HISTORY_BYTES) {
            limits.history_floor_bytes = memory / HISTORY_PARTS.0;
            limits.short_history_floor_bytes = memory / HISTORY_PARTS.1;
        }
        limits
    }

    /// The number of protocols with tables that clients can fill: those that any member serves.
    fn served_datasets(&self) -> u64 {
        let is_served = |name: &str| self.members.iter().any(|member| member.addresses.contains_key(name));
        let served = FRONT_ENDS.iter().filter(|front_end| is_served(front_end.name));
        let names = served.flat_map(|front_end| [Some(front_end.name), front_end.shared.map(|shared| shared.name)]);
        let names: Vec<&str> = names.flatten().collect();
        with_tables().filter(|data| names.contains(&data.name)).count().max(1) as u64
    }

    /// Keeps the default of `timing.election_min` below a short `timing.election_max`.
    fn fit_election_timeout(&mut self) {
        if !self.states("timing.election_min") {
            let fitting = (self.timing.election_max * 2 / 3).max(DERIVED_ELECTION_MIN);
            let fitting = Duration::from_millis(u64::try_from(fitting.as_millis()).unwrap_or(u64::MAX));
            self.timing.election_min = self.timing.election_min.min(fitting);
        }
    }

    /// Makes room for the largest request that a protocol's key allows.
    ///
    /// No limit of memory grows, so the quota stays. A member with an older file or program can still store and send each entry.
    fn derive_from_requests(&mut self) {
        if self.states(REQUEST_BYTES) {
            return;
        }
        let change_max = self.change_bytes_max();
        let room = ((self.limits.client_memory_bytes / 4).min(self.limits.queue_bytes / 2) as u64).min(change_max);
        let request = self.raised_request_bytes().map_or(0, |largest| largest + REQUEST_FRAME_BYTES).min(room);
        let usual = room.clamp(LEAST_REQUEST_BYTES, self.limits.request_bytes as u64);
        self.derive(REQUEST_BYTES, request.max(usual));
        if request <= LEAST_REQUEST_BYTES {
            return;
        }
        // A change can hold the new value, and the old one as an earlier version.
        let change = (2 * request).min(change_max).max(self.limits.change_bytes as u64);
        self.derive(CHANGE_BYTES, change);
        self.derive(
            SEGMENT_BYTES,
            self.limits.segment_bytes_min().next_multiple_of(MIB).max(self.limits.segment_bytes),
        );
    }

    /// The largest request of those protocols whose key is above its default.
    fn raised_request_bytes(&self) -> Option<u64> {
        let usual = super::Sections::default();
        let raised = FRONT_ENDS.iter().filter_map(|&front_end| {
            let (_, bytes) = self.protocols.of(front_end).largest_request()?;
            let (_, usual_bytes) = usual.of(front_end).largest_request()?;
            (bytes > usual_bytes).then_some(bytes as u64)
        });
        raised.max()
    }

    /// The largest `limits.change_bytes` that contradicts no other key.
    fn change_bytes_max(&self) -> u64 {
        if self.states(CHANGE_BYTES) {
            return self.limits.change_bytes as u64;
        }
        let sent = self.limits.peer_queue_bytes.saturating_sub(WINDOW_BYTES) as u64;
        let stored = if self.states(SEGMENT_BYTES) { self.limits.segment_bytes / 8 } else { u64::MAX };
        sent.min(stored).min(DERIVED_ENTRY_BYTES_MAX).saturating_sub(self.limits.entry_bytes as u64)
    }

    fn derive_from_memory(&mut self) {
        let Some(memory) = self.memory_bytes.map(|bytes| bytes as u64) else { return };
        self.scale_to(memory);
        self.limits = self.limits_within(memory);
        self.limits.two_copies_quota_bytes = self.two_copies_quota(memory);
        self.derive(HARD_QUOTA, self.quota_within(memory));
        self.derive(SOFT_QUOTA, self.limits.quota_hard_bytes / 4 * 3);
    }

    /// Lets each limit grow in proportion to the memory, up to its usual default.
    fn scale_to(&mut self, memory: u64) {
        let scaled = |least: u64| least * (memory / MIB) / (LEAST_MEMORY_BYTES / MIB);
        for key in self.memory_keys() {
            if !key.unless.iter().any(|other| self.states(other)) {
                self.derive(key.name, scaled(key.least).min(self.number(key.name).unwrap_or(u64::MAX)));
            }
        }
    }

    /// The quota, in whole MiB, that leaves room for the reserves of the further protocols.
    fn quota_within(&self, memory: u64) -> u64 {
        let reserves = (self.served_datasets() - 1) * (memory / node::RESERVES_PER_MEMORY);
        let usual = data_bytes_within(memory) - reserves;
        let quota = usual - self.history_beyond_floors(memory).min(usual / 2);
        (quota / MIB).max(1) * MIB
    }

    /// A history that the file sets never gives way, so it takes its further room from the quota. Without
    /// `limits.memory_bytes`, only the measured process limits both.
    fn history_beyond_floors(&self, memory: u64) -> u64 {
        if !self.states(HISTORY_BYTES) || self.memory_bytes.is_none() {
            return 0;
        }
        let served = self.served_datasets();
        let floors = memory / HISTORY_PARTS.0 + (served - 1) * (memory / HISTORY_PARTS.1);
        (served * self.limits.history_bytes).saturating_sub(floors)
    }

    /// Sets a key, unless the file does.
    fn derive(&mut self, name: &'static str, value: u64) {
        if !self.states(name) {
            let (value, _) = super::clamped(name, &value.to_string()).expect("the key takes a number");
            self.read(name, &value).expect("the value is within the key's range");
            self.stated.remove(name);
        }
    }

    /// Whether the file sets this key.
    pub(crate) fn states(&self, name: &str) -> bool {
        self.stated.contains(name)
    }

    /// The value of a key. `None`: it has no limit.
    fn number(&self, name: &str) -> Option<u64> {
        read_bytes(&self.show(name)).ok()
    }

    fn memory_keys(&self) -> Vec<MemoryKey> {
        let of_components = components().into_iter().flat_map(|one| self.protocols.holding(one.name).memory_keys());
        own_keys(&self.limits).into_iter().chain(of_components).collect()
    }

    /// The keys whose defaults follow from the memory.
    pub(super) fn derived_keys(&self) -> Vec<&'static str> {
        [HARD_QUOTA, SOFT_QUOTA].into_iter().chain(self.memory_keys().iter().map(|key| key.name)).collect()
    }

    /// The keys for which it matters whether the file sets them, even to their usual defaults.
    pub(super) fn sizing_keys(&self) -> Vec<&'static str> {
        let mut keys = vec![HISTORY_BYTES, HISTORY_REVISIONS, SNAPSHOT_LOG_BYTES];
        if self.raised_request_bytes().is_some() {
            keys.extend([REQUEST_BYTES, CHANGE_BYTES, SEGMENT_BYTES]);
        }
        if self.memory_bytes.is_some() {
            keys.extend(self.derived_keys());
            keys.extend(self.memory_keys().iter().flat_map(|key| key.unless));
        }
        keys
    }

    /// The limits of the member that this file describes. Without `limits.memory_bytes`, it runs on this machine.
    fn planned_limits(&self) -> node::Limits {
        if self.memory_bytes.is_some() { self.limits } else { self.adaptive_limits() }
    }

    /// The disk of a member whose quota is full.
    pub(crate) fn need(&self) -> Need {
        let limits = self.planned_limits();
        let quota = node::Quota::of(&limits);
        let served = self.served_datasets();
        let data = quota.hard_bytes + (served - 1) * quota.reserve_bytes;
        let short_history = limits.short_history_bytes.min(limits.short_history_floor_bytes);
        let history = limits.history_bytes.min(limits.history_floor_bytes) + (served - 1) * short_history;
        let decisions = served * 2 * limits.decision_records as u64 * DECISION_BYTES;

        let segments = SPARE_SEGMENTS + limits.reserve_segments as u64;
        let log_bytes = 2 * limits.snapshot_log_bytes + segments * limits.segment_bytes;
        let disk_bytes = log_bytes + limits.catch_up_log_bytes + SNAPSHOTS * (data + history + decisions);
        Need { log_bytes, disk_bytes }
    }

    /// The quota, the memory and the disk, in one line for people.
    pub(crate) fn sizing(&self) -> String {
        let limits = self.planned_limits();
        let place = if limits.is_memory_found { " that this machine allows" } else { "" };
        let memory = limits.memory_bytes.map(|bytes| format!(" for the {} of memory{place}", size(bytes)));
        format!(
            "quota.hard_bytes is {}{}. With a full quota, the member needs {} of disk",
            size(node::Quota::of(&limits).hard_bytes),
            memory.unwrap_or_default(),
            size(self.need().disk_bytes)
        )
    }

    /// The warning that the quota or the history that the file sets does not fit into `limits.memory_bytes`.
    pub(crate) fn excess(&self) -> Option<String> {
        let memory = self.limits.memory_bytes?;
        let allowed = self.limits.quota_hard_bytes + self.history_beyond_floors(memory);
        let room = data_bytes_within(memory);
        if allowed <= room {
            return None;
        }

        let keys: Vec<_> = [HARD_QUOTA, HISTORY_BYTES].into_iter().filter(|key| self.states(key)).collect();
        Some(format!(
            "limits.memory_bytes is {}, which has room for {} of data and history, but the other keys allow {}: raise it, or lower \
             or remove {}",
            size(memory),
            size(room),
            size(allowed),
            keys.join(", ")
        ))
    }
}
