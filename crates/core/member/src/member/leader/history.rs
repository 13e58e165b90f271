//! Automatic compaction: the leader keeps the history of each protocol within its limits of size and age.

use state::Retained;

use super::background::BackgroundQueue;
use super::context::DecisionContext;
use super::decision::Decider;
use crate::Limits;
use crate::clock::MILLISECOND;

/// The leader's automatic compaction.
#[derive(Default)]
pub(super) struct HistoryBound {
    /// The next check of the history's age, in nanoseconds of the awake clock.
    ages_due: u64,
}

impl HistoryBound {
    /// The interval between checks of the history's age, in nanoseconds.
    const AGES_EVERY: u64 = 100 * MILLISECOND;

    /// Compacts each oversized history to half its limit, and drops revisions that are too old. `disk_bytes` is the
    /// size of history that fits the disks of all voters.
    pub(super) fn bound_history(
        &mut self,
        decider: &mut Decider,
        background: &BackgroundQueue,
        context: &DecisionContext<'_>,
        disk_bytes: u64,
    ) {
        if background.has_branch() {
            return;
        }
        let now = context.now.unix_milliseconds;
        let limits = context.limits;
        let age = self.age_to_check(context);
        let state = decider.working.state();
        let total = limits.total_history_bytes.min(disk_bytes);
        let mut long = limits.history_bytes;
        if state.history_bytes() > total {
            long = long.min(fair_share(state.histories().map(|history| history.bytes()).collect(), total));
        }
        let short = if state.has_separate_histories() { long.min(limits.short_history_bytes) } else { long };
        let until = |history: Retained<'_>| {
            let table = history.table();
            let bytes = if context.protocols.has_long_history(table) { long } else { short };
            let too_old = age.and_then(|age| outlived(history, age, now));
            // Watchers read changes from committed states, so compaction stops at the committed revision.
            let due = outgrown(history, bytes, limits).max(too_old).map(|due| due.min(context.committed.revision()));
            // The history keeps the rows that were deleted at the compacted revision. On a full disk, compact one more
            // revision to free them.
            let holds_deleted_rows =
                context.low_space.is_some() && history.bytes_at_point() > disk_bytes && background.is_empty();
            Some((table, due.max(holds_deleted_rows.then(|| state.compacted_of(table) + 1))?))
        };
        let due: Vec<_> = state.histories().filter_map(until).collect();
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

    /// `limits.history_age` in milliseconds, if that limit is set and its check is due.
    fn age_to_check(&mut self, context: &DecisionContext<'_>) -> Option<u64> {
        let age = u64::try_from(context.limits.history_age.as_millis()).unwrap_or(u64::MAX);
        if age == 0 || context.awake < self.ages_due {
            return None;
        }
        self.ages_due = context.awake + Self::AGES_EVERY;
        Some(age)
    }
}

/// The most bytes that one history may have, if all together may have `total`. Small histories stay whole, and the
/// others share the rest equally.
fn fair_share(mut sizes: Vec<u64>, mut total: u64) -> u64 {
    sizes.sort_unstable();
    for (position, size) in sizes.iter().enumerate() {
        let share = total / (sizes.len() - position) as u64;
        if *size > share {
            return share;
        }
        total -= size;
    }
    u64::MAX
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
