//! The quota: above `quota.hard_bytes`, the leader refuses requests that make the state grow.
//!
//! All other changes pass: deletions, lease expiries, compaction, and replacing a row by one that is no larger. So
//! there is no alarm to disarm: writes resume as soon as enough data are deleted.
//!
//! A protocol may always grow to its *reserve*, so the state can exceed the limit by the reserves. A protocol's own
//! `NAME.quota_bytes` holds even within its reserve.
//!
//! A row's revisions and counters can take more bytes when it is rewritten. Some are part of the value, where they look
//! like data. So a request that adds no row may add [`HEADER_BYTES`] for each row that it puts. This allowance ends
//! when the state exceeds the limit by about [`HEADER_BYTES`] for each of its rows.
//!
//! This allowance is at most a quarter of the limit: tiny rows would otherwise multiply the quota.

use bytes::Bytes;
use state::{Delta, Edit, State, TableSpec};

use super::context::DecisionContext;
use crate::member::storage::disk_space::LowSpace;
use crate::{Protocol, ProtocolId, bytes_used};

/// [`is_near`] assumes that a request adds at most this many rows. A larger request may exceed the quota once, by
/// [`Quota::row_bytes`](crate::Quota::row_bytes) for each further row.
const ROWS_PER_REQUEST: u64 = 16 * 1024;

/// The bytes that [`Protocol::cache_tables`] may always hold.
const CACHE_BYTES: u64 = 256 << 10;

/// The size and the limit for which the quota refuses a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OverQuota {
    /// Bytes that the state, or the protocol's part of it, would have grown to.
    pub(super) bytes: u64,
    /// `quota.hard_bytes`, or `NAME.quota_bytes`.
    pub(super) limit: u64,
}

/// Whether the quota or a full disk might refuse this protocol's next request. The caller then keeps a state for the
/// rollback.
pub(super) fn is_near(context: &DecisionContext<'_>, protocol: &dyn Protocol, state: &State) -> bool {
    let DecisionContext { limits, quota, .. } = context;
    // A request's growth is bounded by the size of its delta, which holds every row that it puts.
    let may_pass = |bytes: u64, limit: u64| bytes.saturating_add(limits.change_bytes as u64) > limit;
    let is_near_own = |id: ProtocolId, limit: u64| {
        protocol.writes_other_tables() || (id == protocol.id() && may_pass(used(state, protocol), limit))
    };
    context.low_space.is_some()
        || may_pass(quota.counted_bytes(state) + ROWS_PER_REQUEST * quota.row_bytes, quota.hard_bytes)
        || limits
            .protocol_quotas
            .iter()
            .any(|quota| quota.bytes.is_some_and(|limit| is_near_own(quota.protocol, limit)))
}

/// Admits the change from `before` to `after`, unless a protocol grows beyond its quota. An import counts for the
/// protocols whose tables it writes.
pub(super) fn admit(
    context: &DecisionContext<'_>,
    protocol: &dyn Protocol,
    before: &State,
    after: &State,
    delta: Option<&Bytes>,
) -> Result<(), OverQuota> {
    if protocol.writes_other_tables() {
        context.protocols.iter().try_for_each(|owner| admit_growth(context, owner.as_ref(), before, after, delta))
    } else {
        admit_growth(context, protocol, before, after, delta)
    }
}

/// Checks the growth of `owner`'s data against its own quota, and then against `quota.hard_bytes`.
fn admit_growth(
    context: &DecisionContext<'_>,
    owner: &dyn Protocol,
    before: &State,
    after: &State,
    delta: Option<&Bytes>,
) -> Result<(), OverQuota> {
    let own = used(after, owner);
    let grown = own.saturating_sub(used(before, owner));
    let overhead =
        |state: &State, protocol: &dyn Protocol| context.quota.row_overhead(state, protocol.id(), protocol.tables());
    if (grown == 0 && overhead(after, owner) <= overhead(before, owner)) || fills_only_cache(owner, before, after) {
        return Ok(());
    }

    let is_rewritten = |bytes: u64, limit: u64, tables: &[TableSpec]| {
        let allowance = (HEADER_BYTES * rows_in(after, tables) as u64).min(limit / 4);
        after.rows() <= before.rows()
            && bytes <= limit + limit / 64 + allowance.max(HEADER_BYTES)
            && (grown <= HEADER_BYTES || grown <= HEADER_BYTES * puts(delta))
    };

    if let Some(limit) = context.limits.quota_bytes_of(owner.id())
        && grown > 0
        && own > limit
        && !is_rewritten(own, limit, owner.tables())
    {
        return Err(OverQuota { bytes: own, limit });
    }

    let bytes = context.quota.counted_bytes(after);
    let limit = context.quota.hard_bytes;
    let reserve = context.quota.reserve_bytes;
    if bytes <= limit || own + overhead(after, owner) <= reserve || bytes <= context.quota.counted_bytes(before) {
        return Ok(());
    }

    let others = context.protocols.iter().filter(|other| other.id() != owner.id());
    let in_reserves: u64 =
        others.map(|other| (used(after, other.as_ref()) + overhead(after, other.as_ref())).min(reserve)).sum();
    if is_rewritten(bytes - in_reserves, limit, after.specs()) { Ok(()) } else { Err(OverQuota { bytes, limit }) }
}

/// Whether only the protocol's cache has grown, and is still small.
fn fills_only_cache(owner: &dyn Protocol, before: &State, after: &State) -> bool {
    let cache = owner.cache_tables();
    let cached_bytes = |state: &State| cache.iter().map(|table| state.table_bytes(*table)).sum::<u64>();
    let cached_rows = |state: &State| cache.iter().map(|table| state.len(*table)).sum::<usize>();
    let other_bytes = |state: &State| used(state, owner) - cached_bytes(state);
    let other_rows = |state: &State| rows_in(state, owner.tables()) - cached_rows(state);
    (cached_bytes(before) + 1..=CACHE_BYTES).contains(&cached_bytes(after))
        && other_bytes(after) <= other_bytes(before)
        && other_rows(after) <= other_rows(before)
}

/// The number of rows that a delta puts outside the [decision tables](state::TableId::decision_table).
fn puts(delta: Option<&Bytes>) -> u64 {
    let Some(Ok(delta)) = delta.map(|bytes| Delta::decode(bytes)) else { return 0 };
    delta.edits().filter(|edit| matches!(edit, Ok(Edit::Put { table, .. }) if !table.is_decision_table())).count()
        as u64
}

fn used(state: &State, protocol: &dyn Protocol) -> u64 {
    bytes_used(state, protocol.id(), protocol.tables())
}

/// Whether a change is admitted although disks are full. Rows may be rewritten, but the state must not grow. If the
/// shortage is [strict](LowSpace::is_strict), a change that `puts` rows must shrink the state.
pub(super) fn admit_on_low_space(low_space: LowSpace, before: &State, after: &State, puts: bool) -> bool {
    let grown = after.bytes().saturating_sub(before.bytes());
    let rewritten = grown == 0 || (grown <= HEADER_BYTES && after.rows() <= before.rows());
    if low_space.is_strict() { after.bytes() < before.bytes() || !puts } else { rewritten }
}

/// The most bytes that the revisions and counters of one row take.
const HEADER_BYTES: u64 = 32;

fn rows_in(state: &State, tables: &[TableSpec]) -> usize {
    tables.iter().filter(|table| !table.id.is_decision_table()).map(|table| state.len(table.id)).sum()
}
