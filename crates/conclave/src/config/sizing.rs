//! Sizing of a member: the defaults that follow from `limits.memory_bytes` and the largest request, and the memory and disk that a configuration needs.
//! Knows no protocol by name, and of the machine only its memory.
//!
//! Members with the same keys get the same limits, whichever protocols each of them serves: each holds the data that its leader admits.

#[cfg(test)]
mod tests;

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

/// The largest log entry that a member with the default size of log files can store, with room to spare.
const DERIVED_ENTRY_BYTES_MAX: u64 = 56 * MIB;

/// The code of a release build, and the heap of an idle member.
const PROGRAM_BYTES: u64 = 32 * MIB;
/// The stack of a worker thread, and the pages that the allocator keeps for it.
const THREAD_BYTES: u64 = 256 * KIB;
/// The task and the buffers of a connection, as far as `limits.client_memory_bytes` does not count them.
const CONNECTION_BYTES: u64 = 32 * KIB;
/// The entries that wait for a continuous backup, or are read back from the disk.
const BACKUP_BYTES: usize = 10 << 20;
/// The longest record of a decision, in its table.
const DECISION_BYTES: u64 = 1400;
/// A row's place in its tree, and the head of its allocation.
const ROW_BYTES: u64 = 96;
/// A member holds its state twice while it installs a snapshot, and if clients replace all rows during a snapshot or a backup.
const COPIES: u64 = 2;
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
        MemoryKey::new("limits.client_connections", 1200),
        MemoryKey::new("limits.queue_bytes", requests),
        MemoryKey::new("limits.uncommitted_bytes", 4 * MIB),
        MemoryKey::new("limits.peer_queue_bytes", peer_queue),
        MemoryKey::new("limits.decision_records", 128),
        MemoryKey::new("limits.threads", 2),
    ]
}

/// What a member needs when all its limits are reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Need {
    /// Bytes of memory, each with its purpose.
    parts: [(&'static str, u64); 8],
    /// Bytes of disk without which no member runs, however little data it has.
    pub(crate) log_bytes: u64,
    /// Bytes of disk for the log and the snapshots.
    pub(crate) disk_bytes: u64,
}

impl Need {
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.parts.iter().map(|(_, bytes)| bytes).sum()
    }

    /// The parts of the memory for people, the largest first.
    fn shown_parts(&self) -> String {
        let mut parts = self.parts;
        parts.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
        parts.map(|(name, bytes)| format!("{name} {}", size(bytes))).join(", ")
    }
}

impl Configuration {
    /// Gives the keys that the file leaves out the defaults that follow from those that it sets.
    pub(super) fn derive_defaults(&mut self) {
        if self.states(HISTORY_BYTES) || self.states(HISTORY_REVISIONS) {
            self.limits.short_history_bytes = self.limits.history_bytes;
        }
        if self.states(HISTORY_BYTES) {
            self.limits.total_history_bytes = self.limits.history_bytes * self.served_histories();
        }
        self.derive_from_memory();
        self.derive_from_requests();
        self.fit_election_timeout();
    }

    /// The limits with the rules that follow the data, where the file sets no fixed size.
    pub(super) fn adaptive_limits(&self) -> node::Limits {
        let is_history_fixed = self.states(HISTORY_BYTES) || self.states(HISTORY_REVISIONS);
        node::Limits {
            snapshots_follow_state: !self.states(SNAPSHOT_LOG_BYTES),
            young_history: if is_history_fixed { Duration::ZERO } else { YOUNG_HISTORY },
            machine_bytes: self.memory_bytes.is_none().then(admin::container::machine_memory).flatten(),
            ..self.limits
        }
    }

    /// The number of histories that clients can fill: those of the protocols that any member serves.
    fn served_histories(&self) -> u64 {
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
        let Some(largest) = self.raised_request_bytes().filter(|_| !self.states(REQUEST_BYTES)) else { return };
        let change_max = self.change_bytes_max();
        let room = (self.limits.client_memory_bytes / 4).min(self.limits.queue_bytes / 2) as u64;
        let request = (largest + REQUEST_FRAME_BYTES).min(room).min(change_max);
        if request <= self.limits.request_bytes as u64 {
            return;
        }
        // A change can hold the new value, and the old one as an earlier version.
        let change = (2 * request).min(change_max).max(self.limits.change_bytes as u64);
        self.derive(REQUEST_BYTES, request);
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
        // No key may shrink the quota to less than half without a warning, or let it grow.
        let mut plain = Configuration::default();
        plain.fit(memory);
        let usual = plain.quota_within(memory);
        self.fit(memory);
        let quota = self.quota_within(memory).clamp(usual / 2, usual);
        self.derive(HARD_QUOTA, quota);
        self.derive(SOFT_QUOTA, self.limits.quota_hard_bytes / 4 * 3);
    }

    /// Derives all limits but the quota. Each grows in proportion to the memory, up to its usual default.
    fn fit(&mut self, memory: u64) {
        let scaled = |least: u64| least * (memory / MIB) / (LEAST_MEMORY_BYTES / MIB);
        self.limits.memory_bytes = Some(memory);
        for key in self.memory_keys() {
            if !key.unless.iter().any(|other| self.states(other)) {
                self.derive(key.name, scaled(key.least).min(self.number(key.name).unwrap_or(u64::MAX)));
            }
        }
        if !self.states(HISTORY_BYTES) {
            self.limits.total_history_bytes = self.limits.history_bytes;
        }
        if !self.states(HARD_QUOTA) {
            self.limits.quota_row_bytes = ROW_BYTES;
        }
    }

    /// The largest quota, in whole MiB, that fits beside all other limits.
    fn quota_within(&self, memory: u64) -> u64 {
        let [others, with_one] = [0, MIB].map(|quota| self.need_with(quota).memory_bytes());
        memory.saturating_sub(others) / (with_one - others) * MIB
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

    /// The memory and the disk of a member whose limits are all reached.
    pub(crate) fn need(&self) -> Need {
        self.need_with(self.limits.quota_hard_bytes)
    }

    fn need_with(&self, quota_hard_bytes: u64) -> Need {
        let limits = node::Limits { quota_hard_bytes, ..self.limits };
        let protocols = with_tables().count() as u64;
        let data = quota_hard_bytes + (protocols - 1) * limits.quota_reserve_bytes();
        // The allocator rounds sizes up. A quota that counts no rows needs room for them: as much again for rows of 80 bytes.
        let state = if limits.quota_row_bytes > 0 { data + data / 8 } else { 2 * data };
        let short_histories = (protocols - 1) * limits.short_history_bytes.min(limits.history_bytes);
        let history = (limits.history_bytes + short_histories).min(limits.total_history_bytes);
        let decisions = protocols * 2 * limits.decision_records as u64 * DECISION_BYTES;
        // Beside the budget stand open streams and waiting events: see `Memory::has_room_to_keep` and `Hub::with_half_limit`.
        let eighths = if limits.memory_bytes.is_some() { 8 + 2 + 3 } else { 8 + 7 + 2 * protocols };
        // Peers share the entries in memory. One that is fed from the disk fills at most half of its queue.
        let log = limits.uncommitted_bytes + limits.peer_queue_bytes + BACKUP_BYTES;
        let cost = |key: &MemoryKey| key.unit_bytes * self.number(key.name).unwrap_or(0);
        let parts = [
            ("data", COPIES * state),
            ("history", COPIES * history),
            ("decisions", decisions),
            ("log", log as u64),
            ("clients", limits.client_memory_bytes as u64 / 8 * eighths),
            ("connections", self.clients.connections as u64 * CONNECTION_BYTES),
            ("protocols", self.memory_keys().iter().filter(|key| key.unit_bytes > 0).map(cost).sum()),
            ("program", PROGRAM_BYTES + (FRONT_ENDS.len() * self.clients.threads) as u64 * THREAD_BYTES),
        ];
        let segments = SPARE_SEGMENTS + limits.reserve_segments as u64;
        let log_bytes = 2 * limits.snapshot_log_bytes + segments * limits.segment_bytes;
        let disk_bytes = log_bytes + limits.catch_up_log_bytes + SNAPSHOTS * (data + history + decisions);
        Need { parts, log_bytes, disk_bytes }
    }

    /// The quota and the need, in one line for people.
    pub(crate) fn sizing(&self) -> String {
        let need = self.need();
        format!(
            "quota.hard_bytes is {}. At all its limits, the member needs {} of disk and {} of memory: {}",
            size(self.limits.quota_hard_bytes),
            size(need.disk_bytes),
            size(need.memory_bytes()),
            need.shown_parts()
        )
    }

    /// The warning that the keys of the file do not fit into `limits.memory_bytes`.
    pub(crate) fn excess(&self) -> Option<String> {
        let memory = self.limits.memory_bytes?;
        let need = self.need();
        if need.memory_bytes() <= memory {
            return None;
        }
        let sizes = [REQUEST_BYTES, "limits.entry_bytes", CHANGE_BYTES];
        let keys: Vec<_> = self.derived_keys().into_iter().chain(sizes).filter(|key| self.states(key)).collect();
        Some(format!(
            "limits.memory_bytes is {}, but the other keys allow {} ({}): raise it, or lower or remove {}",
            size(memory),
            size(need.memory_bytes()),
            need.shown_parts(),
            keys.join(", ")
        ))
    }
}
