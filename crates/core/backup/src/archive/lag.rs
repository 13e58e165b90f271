//! Lag of a continuous backup: since when the oldest entry waits that cannot be restored yet. It may not know clocks.
//!
//! Invariant: **a backup that has every applied entry has no lag**, however old its last object is.

use std::sync::{Arc, Mutex, MutexGuard};

use super::{RestorePoint, UNPOISONED};

/// How far the backup of a running member is. Reading it never waits for the store.
#[derive(Clone, Debug, Default)]
pub struct Progress(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    lag: Lag,
    saved: Option<(u64, RestorePoint)>,
}

impl Progress {
    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().expect(UNPOISONED)
    }

    /// Since when the oldest entry waits that the backup lacks, in wall-clock milliseconds since 1970. `None`: it lacks none.
    #[must_use]
    pub fn lags_since(&self) -> Option<u64> {
        self.lock().lag.since
    }

    /// A recent moment that the backup has, with the number of its ensemble.
    pub(super) fn saved(&self) -> Option<(u64, RestorePoint)> {
        self.lock().saved
    }

    /// See [`Lag::observe`].
    pub(super) fn observe(&self, ensemble: u64, applied: RestorePoint, saved: u64, now: u64) {
        let mut known = self.lock();
        known.saved = known.lag.observe(applied, saved, now).map(|point| (ensemble, point)).or(known.saved);
    }
}

#[derive(Debug, Default)]
struct Lag {
    /// In wall-clock milliseconds since 1970. It may be too early by the time between two observations.
    since: Option<u64>,
    /// The member was at this point at this time. All later entries came later.
    mark: Option<(RestorePoint, u64)>,
}

impl Lag {
    /// The member is at `applied`, and the backup reaches the entry `saved`. Returns a point that it has reached meanwhile.
    fn observe(&mut self, applied: RestorePoint, saved: u64, now: u64) -> Option<RestorePoint> {
        if saved >= applied.index {
            *self = Lag::default();
            return Some(applied);
        }
        let passed = self.mark.take_if(|(point, _)| point.index <= saved);
        self.since = passed.map(|(_, time)| time).or(self.since).or(Some(now));
        self.mark.get_or_insert((applied, now));
        passed.map(|(point, _)| point)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_backup_has_no_lag_and_a_busy_one_only_that_of_its_last_rounds() {
        let mut lag = Lag::default();
        let mut since = |applied: u64, saved, now| {
            lag.observe(RestorePoint { index: applied, revision: applied, unix_milliseconds: 0 }, saved, now);
            lag.since
        };
        assert_eq!([since(5, 5, 100), since(5, 5, 9000)], [None, None]);
        assert_eq!([since(6, 5, 9100), since(9, 5, 20_000)], [Some(9100), Some(9100)], "the store is absent");
        for round in 10..20 {
            let found = since(round + 1, round, round * 5000);
            assert!(round == 10 || found == Some((round - 1) * 5000), "{round}: {found:?}");
        }
        assert_eq!(since(20, 20, 200_000), None);
    }
}
