//! Holders of a member's memory and disk, for `/status`, `/metrics` and `conclave status`. Nothing is counted here.

use node::Handle;
use plumbing::human::size;
use serde::{Deserialize, Serialize};

use crate::Report;

/// The part `memory` of `/status`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemoryReport {
    /// The resident memory of the process, if the system tells it.
    pub resident_bytes: Option<u64>,
    /// The memory that the member may use: `limits.memory_bytes`, or that of its container or machine.
    pub limit_bytes: Option<u64>,
    /// The limit that decides the quota.
    pub quota_source: node::QuotaSource,
    /// The history of all protocols.
    pub history_bytes: u64,
    /// Entries of the log.
    pub log_bytes: u64,
    /// Requests, answers and watches of all clients.
    pub client_bytes: u64,
}

impl MemoryReport {
    pub(crate) fn of(member: &Handle) -> MemoryReport {
        let status = member.status();
        MemoryReport {
            resident_bytes: node::resident_bytes(),
            limit_bytes: member.limits().memory_bytes,
            quota_source: status.quota.source,
            history_bytes: status.usage.0.iter().map(|usage| usage.history_bytes).sum(),
            log_bytes: status.log_memory_bytes,
            client_bytes: member.memory().uses().values().map(|used| used.bytes as u64).sum(),
        }
    }
}

/// Whether no further log file fits, or the room is less than twice the need of that file and the next snapshot.
pub(crate) fn is_nearly_full(report: &Report) -> bool {
    let Some(host) = &report.host else { return false };
    let Some((free, segment)) = host.disk_free_bytes.zip(host.segment_bytes) else { return false };
    let parts = report.protocol_history_bytes.values().copied().chain([report.state_bytes, segment]);
    let need = parts.fold(0, u64::saturating_add);

    // The next snapshot can take the place of the older ones.
    let older = report.disk.map_or(0, |disk| disk.snapshot_bytes.saturating_sub(disk.largest_snapshot_bytes));
    free < segment || free.saturating_add(older) / 2 < need
}

/// The advice for a full disk, with what takes the room.
pub(crate) fn disk_advice(report: &Report) -> String {
    let Some(disk) = report.disk else { return "Free space.".to_owned() };
    let history = report.protocol_history_bytes.values().copied().fold(0, u64::saturating_add);
    let [snapshots, log, reserve, free, data, history] =
        [disk.snapshot_bytes, disk.log_bytes, disk.reserve_bytes, disk.free_bytes, report.state_bytes, history]
            .map(size);
    let aside = if disk.set_aside_bytes > 0 {
        " Keep the files `log/*.aside`: they may hold the only copy of writes, and their repair needs free space."
    } else {
        ""
    };
    format!(
        "{} has snapshots {snapshots}, log {log}, reserve {reserve}, free {free}. The next snapshot needs room for data {data} and \
         history {history}. Remove other files, enlarge the disk, or delete data. While the disk of a voter is full, all members \
         compact nearly all old revisions.{aside}",
        report.name
    )
}
