//! Search of the change feed for changes of nodes, from the newest backwards, within a budget.
//!
//! The feed can only be read forwards. So the search reads windows of revisions, each twice as long as the one before.

use std::ops::{ControlFlow, RangeInclusive};

use state::{Change, ChangeRef, State};

use crate::tables::NODES;

/// The changes that one search reads.
pub(super) const COST_MAX: usize = 500_000;
/// The further cost of a change that is found.
const FOUND_COST: usize = 8;
/// The bytes of a key that cost as much as a change.
const KEY_BYTES_PER_COST: usize = 256;

/// Calls `visit` with the wanted changes within `revisions`, the newest first, until it breaks.
/// Returns the newest revision that is not searched, if the cost passes `cost_max`. The first revision is always searched.
pub(super) fn search(
    state: &State,
    revisions: RangeInclusive<u64>,
    cost_max: usize,
    is_wanted: impl Fn(&ChangeRef<'_>) -> bool,
    mut visit: impl FnMut(Change) -> ControlFlow<()>,
) -> Option<u64> {
    let (oldest, newest) = revisions.into_inner();
    let oldest = oldest.max(state.compacted_of(NODES));
    let mut last = newest.min(state.revision());

    let mut window = 1_u64;
    let mut cost = 0;
    while last >= oldest {
        let first = last.saturating_sub(window - 1).max(oldest);
        let mut changes = state.changes_of(NODES, first).ok()?;
        let mut found = Vec::new();
        while let Some((revision, change)) = changes.next_ref().filter(|(revision, _)| *revision <= last) {
            cost += 1 + change.key.len() / KEY_BYTES_PER_COST;
            if cost > cost_max && window > 1 {
                return Some(last);
            }
            if change.table == NODES && is_wanted(&change) {
                cost += FOUND_COST;
                found.push(change.to_change(revision));
            }
        }

        if found.into_iter().rev().try_for_each(&mut visit).is_break() {
            return None;
        }

        last = first.checked_sub(1)?;
        window = window.saturating_mul(2);
    }
    None
}

#[cfg(test)]
mod tests {
    use state::LeaseId;

    use super::*;
    use crate::tables::SPECS;

    #[test]
    fn searches_with_any_budget_find_each_change_once_from_the_newest() {
        let mut state = State::new(&SPECS);
        let mut expected = Vec::new();
        for number in 0..300 {
            let mut transaction = state.begin(0);
            let key = if number % 7 == 0 { b"\0a" } else { b"\0b" };
            transaction.put(NODES, key, b"", LeaseId::NONE);
            if number % 7 == 0 {
                expected.insert(0, transaction.revision());
            }
            transaction.finish();
        }
        for (cost_max, is_one_search) in [(0, false), (50, false), (COST_MAX, true)] {
            let mut found = Vec::new();
            let mut next = Some(u64::MAX);
            let mut searches = 0;
            while let Some(newest) = next {
                let visit = |change: Change| {
                    found.push(change.revision);
                    ControlFlow::Continue(())
                };
                next = search(&state, 0..=newest, cost_max, |change| change.key == b"\0a", visit);
                searches += 1;
            }
            assert_eq!((&found, searches == 1), (&expected, is_one_search), "{cost_max}");
        }
    }
}
