//! Automatic compaction: the leader keeps the history of each protocol within its limits of size and age.
//!
//! A history beyond its limit loses its older half. For clients that read old revisions, *young* history, up to
//! [`Limits::young_history`], may exceed that limit. So may the last [`DELETIONS_AGE`] of a history that has kept a
//! deleted row in that time, so that an operator can undo the deletion.
//!
//! Each history has a *floor* that no other takes. Beyond their floors, the histories share the free part of the quota.
//! That room shrinks when the data grow, so history never costs a write.

use std::collections::BTreeMap;

use state::{Retained, State, TableId};

use super::background::BackgroundQueue;
use super::context::DecisionContext;
use super::decision::Decider;
use crate::Limits;
use crate::clock::{Awake, Duration};

const DELETIONS_AGE: std::time::Duration = std::time::Duration::from_secs(15 * 60);

/// The leader's automatic compaction.
#[derive(Default)]
pub(super) struct HistoryBound {
    /// The next check of the history's age.
    ages_due: Awake,
    /// The last time at which young history was compacted for lack of room.
    cut_young_at: Option<Awake>,
    /// The compaction point of each history that has filled the memory, and the time when it first did.
    filling_since: BTreeMap<TableId, (u64, Awake)>,
}

impl HistoryBound {
    /// The interval between checks of the history's age.
    const AGES_EVERY: Duration = Duration::from_millis(100);
    /// The time that watchers get to begin reading a large deletion, unless memory is short.
    const WATCHERS_TIME: Duration = Duration::from_millis(3000);

    /// Compacts each oversized history, and drops revisions that are too old. `voters_bytes` is the size of history
    /// that all voters can hold.
    pub(super) fn bound_history(
        &mut self,
        decider: &mut Decider,
        background: &BackgroundQueue,
        context: &DecisionContext<'_>,
        voters_bytes: u64,
    ) {
        if background.has_branch() {
            return;
        }
        let now = context.now.unix_milliseconds;
        let limits = context.limits;
        let checks_ages = self.is_age_check_due(context);
        let state = decider.working.state();

        let floor = |history: &Retained<'_>| floor_bytes(context, history);
        let spare = context.spare_bytes(state);
        let in_memory =
            fair_share(state.histories().map(|history| history.bytes().saturating_sub(floor(&history))), spare);
        let on_disk = fair_share(state.histories().map(|history| history.bytes()), voters_bytes);

        let mut due = Vec::new();
        for history in state.histories() {
            let memory_room = floor(&history).saturating_add(in_memory);
            let room = memory_room.min(on_disk);
            let long = limits.history_bytes.min(room);
            let short = long.min(limits.short_history_bytes);

            let table = history.table();
            let is_long = context.protocols.has_long_history(table);
            let usual = if is_long { long } else { short };
            let age = if is_long { limits.young_history } else { age_for_deletions(history, limits, now) };
            let young = Young { milliseconds: milliseconds(age), room };
            let too_large = if young.milliseconds == 0 {
                outgrown(history, usual, limits)
            } else if history.bytes() > young.room {
                let (revision, cuts_young) = young.make_room(history, outgrown(history, usual, limits), now);
                // No client depends on the kept deletions, so their loss is no problem to report.
                if cuts_young && is_long {
                    self.cut_young_at = Some(context.awake);
                }
                Some(revision)
            } else if checks_ages {
                outgrown(history, usual, limits).min(outlived(history, young.milliseconds, now))
            } else {
                None
            };
            let has_age_limit = checks_ages && !limits.history_age.is_zero();
            let too_old = if has_age_limit { outlived(history, milliseconds(limits.history_age), now) } else { None };

            // Watchers read changes from committed states, so compaction stops at the committed revision.
            let revision = too_large.max(too_old).map(|revision| revision.min(context.committed.revision()));

            // The history keeps the rows that were deleted at the compacted revision. One more revision frees them.
            let at_point = history.bytes_at_point();
            let fills_disk = context.low_space.is_some() && at_point > voters_bytes;
            let fills_memory = at_point > memory_room / 16
                && at_point + history.bytes() > memory_room
                && state.compacted_of(table) <= context.committed.revision()
                && self.has_waited_for_watchers(table, state.compacted_of(table), context);
            let frees_point = (fills_disk || fills_memory) && background.is_empty();
            let revision = revision.max(frees_point.then(|| state.compacted_of(table) + 1));
            due.extend(revision.map(|revision| (table, revision)));
        }

        let Some(newest) = due.iter().map(|(_, revision)| *revision).max() else { return };
        let mut transaction = decider.working.state_mut().begin(now);
        // Compacting past a deletion at the newest revision needs a new revision. That fails only at the last possible
        // revision, and the deletion then stays.
        let _ = transaction.advance(newest);
        for (table, revision) in due {
            // Nothing to compact is no error: the compaction point may be there already.
            let _ = transaction.compact_tables(table, revision);
        }
        let delta = transaction.finish();
        decider.note(delta, context.awake);
    }

    /// Whether young history goes for lack of room. While the cause lasts, that repeats within a sixteenth of its age.
    pub(super) fn is_short(&self, limits: &Limits, awake: Awake) -> bool {
        self.cut_young_at.is_some_and(|at| (awake - at).as_millis() < milliseconds(limits.young_history / 5))
    }

    fn has_waited_for_watchers(&mut self, table: TableId, point: u64, context: &DecisionContext<'_>) -> bool {
        let since = self.filling_since.entry(table).or_insert((point, context.awake));
        if since.0 != point {
            *since = (point, context.awake);
        }
        context.is_memory_short || context.awake >= since.1 + Self::WATCHERS_TIME
    }

    fn is_age_check_due(&mut self, context: &DecisionContext<'_>) -> bool {
        let is_due = context.awake >= self.ages_due;
        if is_due {
            self.ages_due = context.awake + Self::AGES_EVERY;
        }
        is_due
    }
}

/// The age up to which history is young, and the bytes that a history may take for it.
struct Young {
    milliseconds: u64,
    room: u64,
}

impl Young {
    /// The revision to compact a history to that exceeds the room, and whether young history goes.
    ///
    /// `usual` is the revision that the usual limits give. Only old history goes that far. Young history goes until a
    /// sixteenth of the room is free, so that the next compaction is not due at once.
    fn make_room(&self, history: Retained<'_>, usual: Option<u64>, now_milliseconds: u64) -> (u64, bool) {
        let old = history.revision_before(now_milliseconds.saturating_sub(self.milliseconds)).unwrap_or(0);
        let needed = history.revision_leaving(self.room - self.room / 16, usize::MAX);
        (needed.max(old.min(usual.unwrap_or(0))), needed > old)
    }
}

/// The age up to which a history is young for the sake of its deleted rows. A history of a fixed size has no young part.
fn age_for_deletions(history: Retained<'_>, limits: &Limits, now_milliseconds: u64) -> std::time::Duration {
    let is_young = |time: u64| now_milliseconds.saturating_sub(time) < milliseconds(DELETIONS_AGE);
    if !limits.young_history.is_zero() && history.last_kept_deletion_milliseconds().is_some_and(is_young) {
        DELETIONS_AGE
    } else {
        std::time::Duration::ZERO
    }
}

fn milliseconds(time: std::time::Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// The memory that the history of one deletion may take: see [`state::Transaction::set_deletion_room`].
pub(super) fn deletion_room(context: &DecisionContext<'_>, state: &State) -> u64 {
    let limits = context.limits;
    let room = context.spare_bytes(state).saturating_add(limits.history_floor_bytes.min(limits.history_bytes));
    room.saturating_sub(state.history_bytes()).saturating_add(limits.memory_margin_bytes())
}

/// The bytes of a history that stay, however large the data and the other histories are.
fn floor_bytes(context: &DecisionContext<'_>, history: &Retained<'_>) -> u64 {
    let limits = context.limits;
    if context.protocols.has_long_history(history.table()) {
        limits.history_floor_bytes.min(limits.history_bytes)
    } else {
        limits.short_history_floor_bytes.min(limits.short_history_bytes).min(limits.history_bytes)
    }
}

/// The most bytes that one history may have, if all together may have `total`. Small histories stay whole, and the
/// others share the rest equally.
fn fair_share(sizes: impl Iterator<Item = u64> + Clone, total: u64) -> u64 {
    if sizes.clone().sum::<u64>() <= total {
        return total;
    }

    let mut sizes: Vec<u64> = sizes.collect();
    sizes.sort_unstable();
    let mut left = total;
    for (position, size) in sizes.iter().enumerate() {
        let share = left / (sizes.len() - position) as u64;
        if *size > share {
            return share;
        }
        left -= size;
    }
    unreachable!("the sizes exceed the total")
}

/// The revision to compact to, if the history is too large. Only the history's own revisions count: the shared revision
/// also moves with other protocols, and can jump.
fn outgrown(history: Retained<'_>, bytes: u64, limits: &Limits) -> Option<u64> {
    let are_many = history.revisions() > limits.history_revisions;
    let revisions = if are_many { limits.history_revisions / 2 } else { usize::MAX };
    let is_over = are_many || history.bytes() > bytes;
    is_over.then(|| history.revision_leaving(bytes / 2, revisions))
}

/// The revision to compact to, if the history is too old. The age must exceed the limit by an eighth, so that a steady
/// trickle of changes does not cause one compaction each.
fn outlived(history: Retained<'_>, age_milliseconds: u64, now_milliseconds: u64) -> Option<u64> {
    history.revision_before(now_milliseconds.saturating_sub(age_milliseconds.saturating_add(age_milliseconds / 8)))?;
    history.revision_before(now_milliseconds.saturating_sub(age_milliseconds))
}
