//! A list of the slowest items of the last hour, in bounded memory. The time is passed in.
//!
//! Each period of ten minutes has its own list. So when a burst of very slow items expires, later items are still
//! there.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

/// The most items that are listed.
pub const SLOWEST_MAX: usize = 256;

const HOUR: Duration = Duration::from_secs(3600);
const PERIOD: Duration = Duration::from_secs(600);

/// Items with their times, by duration and serial number.
type Period<T> = BTreeMap<(Duration, u64), (Instant, T)>;

pub(super) struct Slowest<T> {
    /// The periods with their start times, the oldest first. Never empty.
    periods: VecDeque<(Instant, Period<T>)>,
    serial: u64,
}

impl<T: Clone> Slowest<T> {
    pub(super) fn new(now: Instant) -> Slowest<T> {
        Slowest { periods: VecDeque::from([(now, Period::new())]), serial: 0 }
    }

    /// Keeps an item that ended `now`, if it is among the slowest. `item` is called only then.
    pub(super) fn offer(&mut self, now: Instant, took: Duration, item: impl FnOnce() -> T) {
        if self.periods.back().is_none_or(|(start, _)| now.saturating_duration_since(*start) >= PERIOD) {
            self.periods.retain(|(start, _)| now.saturating_duration_since(*start) < HOUR + PERIOD);
            self.periods.push_back((now, Period::new()));
        }
        let (_, items) = self.periods.back_mut().expect("the present period exists");
        if items.len() >= SLOWEST_MAX {
            let Some(fastest) = items.first_entry().filter(|fastest| fastest.key().0 < took) else { return };
            fastest.remove();
        }
        self.serial += 1;
        items.insert((took, self.serial), (now, item()));
    }

    /// The items of the last hour, the slowest first.
    pub(super) fn read(&self, now: Instant) -> Vec<T> {
        let all = self.periods.iter().flat_map(|(_, items)| items);
        let mut recent: Vec<_> = all.filter(|(_, (ended, _))| now.saturating_duration_since(*ended) < HOUR).collect();
        recent.sort_by_key(|(key, _)| std::cmp::Reverse(**key));
        recent.into_iter().take(SLOWEST_MAX).map(|(_, (_, item))| item.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slowest_stay_for_an_hour_and_then_uncover_later_ones() {
        let start = Instant::now();
        let mut slowest = Slowest::new(start);
        for milliseconds in (1000..1500).chain((1500..2000).rev()) {
            slowest.offer(start, Duration::from_millis(milliseconds), || milliseconds);
        }
        slowest.offer(start, Duration::from_millis(1), || unreachable!("it is faster than all that are kept"));
        slowest.offer(start + HOUR / 2, Duration::from_millis(7), || 7);
        assert_eq!(slowest.read(start + HOUR / 2), (0..2000).rev().take(SLOWEST_MAX).collect::<Vec<u64>>());
        assert_eq!(slowest.read(start + HOUR), [7]);
        assert!(slowest.read(start + 2 * HOUR).is_empty());
    }

    #[test]
    fn old_periods_are_dropped() {
        let start = Instant::now();
        let mut slowest = Slowest::new(start);
        (0..100).for_each(|period| slowest.offer(start + PERIOD * period, Duration::ZERO, || period));
        assert_eq!(slowest.periods.len(), 7);
    }
}
