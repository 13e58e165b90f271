//! The limits of `[placement]`, divided among the groups in the order of asking.

use std::collections::BTreeMap;

use crate::group::Limits;
use crate::settings::Settings;

/// The sums over all groups.
#[derive(Clone, Copy, Debug, Default)]
struct Usage {
    replicas: u64,
    workers: u64,
}

/// The use of all groups.
#[derive(Debug)]
pub(super) struct Budget {
    settings: Settings,
    replicas: BTreeMap<String, u64>,
    /// Groups without an accepted spec have workers too.
    workers: BTreeMap<String, u64>,
    total: Usage,
}

impl Budget {
    pub(super) fn new(settings: Settings) -> Budget {
        Budget { settings, replicas: BTreeMap::new(), workers: BTreeMap::new(), total: Usage::default() }
    }

    /// The replicas that a group holds or has reserved.
    pub(super) fn replicas_of(&self, group: &str) -> u64 {
        self.replicas.get(group).copied().unwrap_or(0)
    }

    /// The limits of a group: all that the others leave.
    pub(super) fn limits_of(&self, group: &str) -> Limits {
        let others = self.total.workers - self.workers.get(group).copied().unwrap_or(0);
        let workers = self.settings.workers.saturating_sub(usize::try_from(others).unwrap_or(usize::MAX));
        Limits { replicas: self.replicas_left(group), workers, refusal: self.refusal(group), ..Limits::default() }
    }

    fn replicas_left(&self, group: &str) -> u64 {
        (self.settings.replicas as u64).saturating_sub(self.total.replicas - self.replicas_of(group))
    }

    fn refusal(&self, group: &str) -> Option<String> {
        let limit = self.settings.groups;
        let is_full = self.replicas.len() >= limit && !self.replicas.contains_key(group);
        is_full.then(|| format!("too many groups (placement.groups = {limit}): delete a group, or raise the limit"))
    }

    /// Reserves room for a spec. The group keeps what it has beyond that until the next [`Budget::record`].
    ///
    /// # Errors
    /// The sentence names the limit.
    pub(super) fn reserve(&mut self, group: &str, replicas: u64) -> Result<(), String> {
        if let Some(refusal) = self.refusal(group) {
            return Err(refusal);
        }
        let left = self.replicas_left(group);
        let limit = self.settings.replicas;
        if replicas > left {
            return Err(format!(
                "the spec has {replicas} replicas, and {left} are left (placement.replicas = {limit}): raise the limit"
            ));
        }
        let replicas = replicas.max(self.replicas_of(group));
        replace(&mut self.replicas, &mut self.total.replicas, group, Some(replicas));
        Ok(())
    }

    /// Records the use of a group. `replicas` is `None` without an accepted spec. Returns whether room has become free.
    pub(super) fn record(&mut self, group: &str, replicas: Option<u64>, workers: u64) -> bool {
        let workers = (workers > 0).then_some(workers);
        let had_replicas = replace(&mut self.replicas, &mut self.total.replicas, group, replicas);
        let had_workers = replace(&mut self.workers, &mut self.total.workers, group, workers);
        replicas < had_replicas || workers < had_workers
    }
}

/// Sets the part of a group in a total, and returns the part before.
fn replace(parts: &mut BTreeMap<String, u64>, total: &mut u64, group: &str, part: Option<u64>) -> Option<u64> {
    let before = match part {
        Some(part) => parts.insert(group.to_owned(), part),
        None => parts.remove(group),
    };
    *total = *total - before.unwrap_or(0) + part.unwrap_or(0);
    before
}

#[cfg(test)]
mod tests {
    use super::*;

    fn budget() -> Budget {
        Budget::new(Settings { groups: 2, replicas: 100, workers: 10 })
    }

    #[test]
    fn a_group_may_use_all_that_the_others_leave() {
        let mut budget = budget();
        assert!(!budget.record("a", Some(60), 7));
        let left = |budget: &Budget, group| (budget.limits_of(group).replicas, budget.limits_of(group).workers);
        assert_eq!([left(&budget, "a"), left(&budget, "b")], [(100, 10), (40, 3)]);
        assert!(budget.record("a", Some(60), 6));
        assert!(budget.record("a", None, 6));
        assert_eq!(left(&budget, "b"), (100, 4));
    }

    #[test]
    fn two_specs_that_fit_only_alone_are_not_both_reserved() {
        let mut budget = budget();
        assert_eq!(budget.reserve("a", 60), Ok(()));
        assert!(budget.reserve("b", 41).unwrap_err().contains("40 are left (placement.replicas = 100)"));
        // The write of a smaller spec may fail, so the room is free only once it is recorded.
        assert_eq!(budget.reserve("a", 10), Ok(()));
        assert!(budget.reserve("b", 41).is_err());
        assert!(budget.record("a", Some(10), 0));
        assert_eq!(budget.reserve("b", 90), Ok(()));
    }

    #[test]
    fn only_groups_with_an_accepted_spec_count_as_groups() {
        let mut budget = budget();
        budget.record("refused", None, 1);
        assert_eq!([budget.reserve("a", 0), budget.reserve("b", 1)], [Ok(()), Ok(())]);
        assert!(budget.reserve("c", 1).unwrap_err().contains("placement.groups = 2"));
        assert!(budget.limits_of("c").refusal.is_some() && budget.limits_of("b").refusal.is_none());
    }
}
