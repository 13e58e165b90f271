//! The lag of a continuous backup: the age of the oldest applied entry that cannot be restored yet. The caller passes
//! in the time.
//!
//! Invariant: **a backup that has every applied entry has no lag**, however old its last object is.

use std::sync::{Arc, Mutex, MutexGuard};

use super::{RestorePoint, UNPOISONED};

/// The progress of a running member's backup. Reading it never waits for the store.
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

    /// The time at which the oldest entry missing from the backup was applied, in milliseconds since 1970. `None` if no
    /// entry is missing.
    #[must_use]
    pub fn lags_since(&self) -> Option<u64> {
        self.lock().lag.since
    }

    /// The ensemble's ID and a recent point that can be restored.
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
    /// The start of the lag, in milliseconds since 1970. It may be too early by the time between two observations.
    since: Option<u64>,
    /// An applied point and the time of its observation. Once the backup reaches the point, the lag starts at that
    /// time.
    mark: Option<(RestorePoint, u64)>,
}

impl Lag {
    /// Updates the lag: the member is at `applied`, and the backup reaches the index `saved`. Returns an observed point
    /// that the backup now covers.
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
    fn an_idle_backup_has_no_lag_and_a_busy_one_lags_only_by_its_latest_uploads() {
        let mut lag = Lag::default();
        let mut since = |applied: u64, saved, now| {
            lag.observe(RestorePoint { index: applied, revision: applied, unix_milliseconds: 0 }, saved, now);
            lag.since
        };
        assert_eq!([since(5, 5, 100), since(5, 5, 9000)], [None, None]);
        assert_eq!([since(6, 5, 9100), since(9, 5, 20_000)], [Some(9100), Some(9100)], "uploads are stalled");
        for round in 10..20 {
            let found = since(round + 1, round, round * 5000);
            assert!(round == 10 || found == Some((round - 1) * 5000), "{round}: {found:?}");
        }
        assert_eq!(since(20, 20, 200_000), None);
    }
}
