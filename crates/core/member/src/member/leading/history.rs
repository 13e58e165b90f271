//! The leader keeps the history of each protocol within its limits. It may not know what the changes mean.

use state::Retained;

use super::{DecisionContext, LeaderState};
use crate::Limits;
use crate::clock::MILLISECOND;

impl LeaderState {
    /// How often the age of the history is looked at, in nanoseconds.
    const AGES_EVERY: u64 = 100 * MILLISECOND;

    /// Compacts the older half of each history that outgrew its limits, and what is too old.
    pub(in crate::member) fn bound_history(&mut self, context: &DecisionContext<'_>) {
        if self.has_branch() {
            return;
        }
        let now = context.now.unix_milliseconds;
        let age = self.age_to_check(context);
        let until = |history: Retained<'_>| {
            let too_old = age.and_then(|age| outlived(history, age, now));
            Some((history.table(), outgrown(history, context.limits).max(too_old)?))
        };
        let due: Vec<_> = self.working.histories().filter_map(until).collect();
        if due.is_empty() {
            return;
        }
        let mut transaction = self.working.begin(now);
        for (table, revision) in due {
            // Nothing to compact is no error: the compaction point may be there already.
            let _ = transaction.compact_tables(table, revision);
        }
        let delta = transaction.finish();
        self.note(delta, context.awake);
    }

    /// `limits.history_age` in milliseconds, if it is set and it is time to look at it.
    fn age_to_check(&mut self, context: &DecisionContext<'_>) -> Option<u64> {
        let age = u64::try_from(context.limits.history_age.as_millis()).unwrap_or(u64::MAX);
        if age == 0 || context.awake < self.ages_due {
            return None;
        }
        self.ages_due = context.awake + Self::AGES_EVERY;
        Some(age)
    }
}

/// Up to which revision to compact because there is too much history. Only its own revisions count: the shared revision also
/// moves with other protocols, and can jump.
fn outgrown(history: Retained<'_>, limits: &Limits) -> Option<u64> {
    let are_many = history.revisions() > limits.history_revisions;
    let revisions = if are_many { limits.history_revisions / 2 } else { usize::MAX };
    let is_over = are_many || history.bytes() > limits.history_bytes;
    is_over.then(|| history.revision_leaving(limits.history_bytes / 2, revisions))
}

/// Up to which revision to compact because it is too old. It waits until an eighth more than the limit is over, so that a steady
/// trickle of changes does not make an entry for each of them.
fn outlived(history: Retained<'_>, age_milliseconds: u64, now_milliseconds: u64) -> Option<u64> {
    history.revision_before(now_milliseconds.saturating_sub(age_milliseconds.saturating_add(age_milliseconds / 8)))?;
    history.revision_before(now_milliseconds.saturating_sub(age_milliseconds))
}
