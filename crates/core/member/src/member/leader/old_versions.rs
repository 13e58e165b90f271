//! Old versions that a protocol keeps in its own tables. They count as data, but give way to the live data of all protocols.
//!
//! The rule: **old versions may fill a quota up to [`FILL_PERCENT`], and the quota refuses no write because of them.**
//! Beyond that mark the leader deletes them, down to a small *floor*.
//!
//! For example, the quota is 100 MiB, and old versions take 60 MiB. When live data grow to 30 MiB, about 40 MiB of
//! versions stay. From 69 MiB of live data on, only the floor of 1 MiB stays.

use state::State;

use super::background::BackgroundQueue;
use super::context::DecisionContext;
use super::decision::Decider;
use crate::{Protocol, QuotaSource, bytes_used};

/// Below the usual soft quota, so that old versions cause no warning.
const FILL_PERCENT: u64 = 70;

/// The floor has this size, or the quota divided by [`FLOORS_PER_QUOTA`] if that is less.
const FLOOR_BYTES: u64 = 1 << 20;
const FLOORS_PER_QUOTA: u64 = 64;

/// Deletes old versions that are beyond the mark, for one step of each protocol.
pub(super) fn give_way(decider: &mut Decider, background: &BackgroundQueue, context: &DecisionContext<'_>) {
    let limits = context.limits;
    for protocol in context.protocols.iter() {
        let Some((kept_bytes, floor_bytes)) = bound(context, decider.working.state(), protocol.as_ref()) else {
            continue;
        };
        // A decision in the background relies on the rows that it has seen.
        let is_busy = background.waits_for_background(decider, protocol.id(), context.protocols);
        if is_busy || !decider.working.takes_more(limits) || !decider.pipeline.has_capacity(limits) {
            continue;
        }

        let mut transaction = decider.working.state_mut().begin(context.now.unix_milliseconds);
        transaction.set_budget(limits.step_rows as u64, limits.entry_bytes.min(limits.change_bytes / 2) as u64);
        protocol.drop_old_versions(&mut transaction, kept_bytes, floor_bytes);
        let delta = transaction.finish();
        decider.note(delta, context.awake);
    }
}

/// The bytes that a protocol's old versions must shrink to, and their floor. `None`: all of them may stay.
fn bound(context: &DecisionContext<'_>, state: &State, protocol: &dyn Protocol) -> Option<(u64, u64)> {
    let bytes = table_bytes(state, protocol);
    if bytes == 0 {
        return None;
    }

    let own_quota = context.limits.quota_bytes_of(protocol.id()).unwrap_or(u64::MAX);
    let floor = FLOOR_BYTES.min(own_quota.min(context.quota.hard_bytes) / FLOORS_PER_QUOTA);
    let beyond_mark = |used: u64, quota: u64| used.saturating_sub(quota / 100 * FILL_PERCENT);
    // Full memory lowers the quota to the data, often for a moment. Versions then yield only to what is written.
    let beyond_quota = match context.quota.source {
        QuotaSource::FullMemory => context.quota.counted_bytes(state).saturating_sub(context.quota.hard_bytes),
        _ => beyond_mark(context.quota.counted_bytes(state), context.quota.hard_bytes),
    };
    let excess = beyond_quota.max(beyond_mark(bytes_used(state, protocol.id(), protocol.tables()), own_quota));
    // Freeing a little more saves the next writes an edit each.
    (excess > 0 && bytes > floor).then(|| (bytes.saturating_sub(excess + floor).max(floor), floor))
}

/// Whether a change that the quota refuses would pass if there were no old versions.
pub(super) fn fits_without_them(context: &DecisionContext<'_>, before: &State, after: &State) -> bool {
    let limits = context.limits;
    let versions = |state: &State| -> u64 {
        context.protocols.iter().map(|protocol| context.quota.old_version_bytes(state, protocol.as_ref())).sum()
    };
    if versions(after) == 0 {
        return false;
    }

    let fits = |live: &dyn Fn(&State) -> u64, quota: u64| live(after) <= quota.max(live(before));
    let fits_own_quota = |protocol: &dyn Protocol| {
        let live = |state: &State| bytes_used(state, protocol.id(), protocol.tables()) - table_bytes(state, protocol);
        limits.quota_bytes_of(protocol.id()).is_none_or(|quota| fits(&live, quota))
    };
    fits(&|state| context.quota.counted_bytes(state) - versions(state), context.quota.hard_bytes)
        && context.protocols.iter().all(|protocol| fits_own_quota(protocol.as_ref()))
}

fn table_bytes(state: &State, protocol: &dyn Protocol) -> u64 {
    protocol.old_version_tables().iter().map(|table| state.table_bytes(table.id)).sum()
}
