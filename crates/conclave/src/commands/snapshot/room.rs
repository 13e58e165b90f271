//! Room for a load in the quota: beside the old data, or only in their place.

use admin::LoadReport;
use anyhow::{bail, ensure};
use frontend::migration::live::load::{DataUsage, Source, staged_bytes};

/// Where the rows of a load fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Room {
    Beside,
    InPlace,
}

/// Refuses a load that would fill the quota on its way, and keep other clients from writing until it fails.
pub(super) fn find_room(
    report: &LoadReport,
    name: &str,
    present: &DataUsage,
    source: &Source<'_>,
    may_clear: bool,
) -> anyhow::Result<Room> {
    let needed = staged_bytes(source);
    if let Some(limit) = report.protocol_quotas.get(name).filter(|limit| needed > **limit) {
        bail!(
            "quota exceeded: the load needs {needed} bytes, {name}.quota_bytes = {limit}. Raise it. Nothing was changed"
        );
    }

    let quota = node::Quota { row_bytes: report.quota_row_bytes, ..node::Quota::of(&node::Limits::default()) };
    let needed = needed + quota.row_overhead(source.state, source.protocol, source.tables);
    let used = report.state_bytes.saturating_sub(present.staged_bytes);
    let limit = report.quota_hard_bytes;
    let is_small = needed <= report.quota_reserve_bytes;
    if !present.is_cleared && (used + needed <= limit || is_small) {
        return Ok(Room::Beside);
    }

    // An older member does not report the bytes that it would free.
    let freed = report.freed_bytes.get(name).copied().unwrap_or(present.bytes + present.rows * report.quota_row_bytes);
    let staying = report.state_bytes.saturating_sub(freed);
    let raised = if report.quota_row_bytes > 0 { "the members' memory, finish an open upgrade" } else { "the quota" };
    ensure!(
        staying + needed <= report.refill_limit_bytes.max(limit) || is_small,
        "quota exceeded: the load needs {needed} bytes beside the {staying} bytes that it does not replace, quota.hard_bytes = \
         {limit}. Delete data or raise {raised}, or bring back only the missing items with `conclave data restore --from`. Nothing \
         was changed"
    );
    ensure!(
        may_clear || present.is_cleared,
        "quota exceeded: the load needs {needed} bytes beside the {used} bytes in use, quota.hard_bytes = {limit}. Add \
         --clear-first FILE: it saves the present data to FILE, and deletes them before the load. Nothing was changed"
    );
    Ok(Room::InPlace)
}
