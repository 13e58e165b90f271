//! The quota: what makes the state grow is refused above the hard mark, and people are warned above the soft one.
//!
//! What does not make it grow is always let through: deletions, ends of leases, compaction, and replacing a row by one that
//! is no larger. So there is nothing to disarm: as soon as something was deleted, writes go on by themselves.
//!
//! A protocol may always grow to its reserve, a sixteenth of the hard mark, so the state can pass the mark by the reserves. It never
//! grows beyond its own `NAME.quota_bytes`.
//!
//! The numbers in a row get wider when it is written again. Some stand in the value, where they look like data. So a request that adds no
//! row may add [`HEADER_BYTES`] for each row that it puts, until the state passes the mark by that much for all its rows.
//! That allowance is at most a quarter of the mark: tiny rows would otherwise multiply it.
//!
//! It knows bytes, and nothing of what they are for.

use std::collections::BTreeMap;

use bytes::Bytes;
use state::{Delta, Edit, State, TableSpec};

use super::Member;
use super::disk_space::LowSpace;
use super::leading::DecisionContext;
use crate::clock::MILLISECOND;
use crate::{DiaryKind, Failure, Limits, Now, Protocol, ProtocolId, Reason, Usage, bytes_used};

/// The diary tells of refusals of one protocol's requests at most this often.
const REFUSALS_NOTED_EVERY: u64 = 300_000 * MILLISECOND;

/// New rows of one request for which [`is_near`] leaves room. A request with more may pass the quota once, by their overhead.
const ROWS_PER_REQUEST: u64 = 16 * 1024;

/// The bytes that [`Protocol::cache_tables`] may always hold.
const CACHE_BYTES: u64 = 256 << 10;

/// A change that would make the state grow, and what stands against it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OverQuota {
    /// Bytes that the state, or the protocol's part of it, would have grown to.
    pub(super) bytes: u64,
    /// `quota.hard_bytes`, or `NAME.quota_bytes`.
    pub(super) limit: u64,
}

/// Whether one request of this protocol might be refused for lack of room, so that the state before it should be kept.
pub(super) fn is_near(context: &DecisionContext<'_>, protocol: &dyn Protocol, state: &State) -> bool {
    let limits = context.limits;
    // What a request changes is bounded by its delta, which holds every row that it puts.
    let may_pass = |bytes: u64, limit: u64| bytes.saturating_add(limits.change_bytes as u64) > limit;
    let is_near_own = |id: ProtocolId, limit: u64| {
        protocol.writes_other_tables() || (id == protocol.id() && may_pass(used(state, protocol), limit))
    };
    context.scarce.is_some()
        || may_pass(limits.counted_bytes(state) + ROWS_PER_REQUEST * limits.quota_row_bytes, limits.quota_hard_bytes)
        || limits
            .protocol_quotas
            .iter()
            .any(|quota| quota.bytes.is_some_and(|limit| is_near_own(quota.protocol, limit)))
}

/// Lets the change from one state to the other through, unless a protocol grows beyond what it may hold. An import counts for the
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

fn admit_growth(
    context: &DecisionContext<'_>,
    owner: &dyn Protocol,
    before: &State,
    after: &State,
    delta: Option<&Bytes>,
) -> Result<(), OverQuota> {
    let own = used(after, owner);
    let grown = own.saturating_sub(used(before, owner));
    let overhead = |state: &State, protocol: &dyn Protocol| context.limits.row_overhead(state, protocol.tables());
    if (grown == 0 && overhead(after, owner) <= overhead(before, owner)) || fills_only_cache(owner, before, after) {
        return Ok(());
    }
    let is_rewritten = |bytes: u64, limit: u64, tables: &[TableSpec]| {
        let allowance = (HEADER_BYTES * rows_in(after, tables) as u64).min(limit / 4);
        rows(after) <= rows(before)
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
    let bytes = context.limits.counted_bytes(after);
    let limit = context.limits.quota_hard_bytes;
    let reserve = context.limits.quota_reserve_bytes();
    if bytes <= limit || own + overhead(after, owner) <= reserve || bytes <= context.limits.counted_bytes(before) {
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

/// The number of rows that a delta puts, without the records of decisions.
fn puts(delta: Option<&Bytes>) -> u64 {
    let Some(Ok(delta)) = delta.map(|bytes| Delta::decode(bytes)) else { return 0 };
    delta.edits().filter(|edit| matches!(edit, Ok(Edit::Put { table, .. }) if !table.is_decision_table())).count()
        as u64
}

fn used(state: &State, protocol: &dyn Protocol) -> u64 {
    bytes_used(state, protocol.id(), protocol.tables())
}

/// When the diary last told of a refused request of each protocol, in nanoseconds.
pub(super) type RefusalsNoted = BTreeMap<Option<ProtocolId>, u64>;

impl Member {
    /// The committed data of each protocol.
    pub(super) fn usage(&self) -> Usage {
        Usage::of(&self.committed, &self.protocols, &self.options.limits)
    }

    /// Adds to each refusal by the quota among the answers which limit it is and which protocols hold the bytes. The diary tells it
    /// too, because some protocols can send their clients only a code.
    pub(super) fn explain_quota_refusals(&mut self, now: Now) {
        for (_, answer) in &mut self.effects.answers {
            let Err(Failure::NotApplied(reason) | Failure::Unknown(reason)) = answer else { continue };
            let Reason::OverQuota { limit, details, .. } = reason else { continue };
            details.usage = Usage::of(&self.committed, &self.protocols, &self.options.limits);
            let protocol = details.protocol;
            let all = &details.usage.0;
            let own = all.iter().find(|usage| Some(usage.protocol) == protocol);
            // The leader names only the value. An import reaches the limit of a protocol other than its own.
            let with_this_limit = all.iter().filter(|usage| usage.quota_bytes == Some(*limit));
            let limited = with_this_limit.max_by_key(|usage| (Some(usage.protocol) == protocol, usage.bytes));
            let is_shared = *limit == self.options.limits.quota_hard_bytes;
            details.limited = limited.filter(|_| !is_shared).map(|usage| usage.name);
            details.row_bytes = if is_shared { self.options.limits.quota_row_bytes } else { 0 };
            let name = own.map_or("a protocol", |usage| usage.name);
            if self.reports.refusals_noted.get(&protocol).is_none_or(|at| now.nanoseconds >= at + REFUSALS_NOTED_EVERY)
            {
                self.reports.refusals_noted.insert(protocol, now.nanoseconds);
                self.diary.note(DiaryKind::Quota, format!("write of {name} refused: {reason}"));
            }
        }
    }
}

/// The same for a disk that is full: nothing grows; and while it is strict, what does not make the state smaller may not
/// put anything either.
pub(super) fn admit_scarce(scarce: LowSpace, before: &State, after: &State, puts: bool) -> bool {
    let grown = after.bytes().saturating_sub(before.bytes());
    let rewritten = grown == 0 || (grown <= HEADER_BYTES && rows(after) <= rows(before));
    if scarce.is_strict() { after.bytes() < before.bytes() || !puts } else { rewritten }
}

/// What the numbers of one row take at most, beside its value.
const HEADER_BYTES: u64 = 32;

fn rows(state: &State) -> usize {
    rows_in(state, state.specs())
}

fn rows_in(state: &State, tables: &[TableSpec]) -> usize {
    tables.iter().filter(|table| !table.id.is_decision_table()).map(|table| state.len(table.id)).sum()
}

/// How full the state was when that was last looked at.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum QuotaState {
    #[default]
    BelowSoft,
    AboveSoft,
    Full,
}

impl QuotaState {
    /// Looks again; what is to be written in the diary if that changed. A mark counts as left only a little below it, so
    /// that a state that stays near it does not fill the diary.
    pub(super) fn look(&mut self, limits: &Limits, bytes: u64) -> Option<(DiaryKind, String)> {
        let soft = limits.quota_soft_bytes;
        let hard = limits.quota_hard_bytes;
        let left = |mark: u64| bytes < mark - mark / 32;
        let now = match *self {
            _ if bytes >= hard => QuotaState::Full,
            QuotaState::Full if !left(hard) => QuotaState::Full,
            _ if bytes >= soft => QuotaState::AboveSoft,
            QuotaState::AboveSoft | QuotaState::Full if !left(soft) => QuotaState::AboveSoft,
            _ => QuotaState::BelowSoft,
        };
        if now == *self {
            return None;
        }
        *self = now;
        let text = match now {
            QuotaState::Full => format!(
                "quota exceeded: data size {bytes}, quota.hard_bytes = {hard}. Protocols with more than a sixteenth of it cannot \
                 add data: delete keys or raise the quota"
            ),
            QuotaState::AboveSoft => format!(
                "data size {bytes} exceeds quota.soft_bytes = {soft}; at quota.hard_bytes = {hard} writes that add data are \
                 refused"
            ),
            QuotaState::BelowSoft => {
                format!("data size {bytes} is below quota.soft_bytes = {soft} again")
            }
        };
        Some((DiaryKind::Quota, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_told_once_when_they_are_crossed_and_once_when_they_are_left() {
        let limits = Limits { quota_soft_bytes: 320, quota_hard_bytes: 640, ..Limits::default() };
        let mut fill = QuotaState::default();
        let mut told = Vec::new();
        for bytes in [0, 319, 320, 315, 330, 640, 700, 630, 619, 311, 310, 309, 640, 0] {
            if let Some((kind, _)) = fill.look(&limits, bytes) {
                assert_eq!(kind, DiaryKind::Quota);
                told.push((bytes, fill));
            }
        }
        let expected = [
            (320, QuotaState::AboveSoft),
            (640, QuotaState::Full),
            (619, QuotaState::AboveSoft),
            (309, QuotaState::BelowSoft),
            (640, QuotaState::Full),
            (0, QuotaState::BelowSoft),
        ];
        assert_eq!(told, expected);
    }
}
