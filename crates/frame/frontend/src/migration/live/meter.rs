//! The rates in the lines that show progress.

use std::time::{Duration, Instant};

/// How often a line is shown, if there is news.
const EVERY: Duration = Duration::from_secs(2);

/// Turns counters into rates, once per line.
#[derive(Debug)]
pub struct Meter<const N: usize> {
    shown_at: Instant,
    shown: [u64; N],
}

impl<const N: usize> Meter<N> {
    /// Begins with counters of zero.
    #[must_use]
    pub fn begin() -> Meter<N> {
        Meter { shown_at: Instant::now(), shown: [0; N] }
    }

    /// The growth of each counter per second since the last line. `None` if it is too early for a line, or no counter changed.
    pub fn rates(&mut self, counters: [u64; N]) -> Option<[u64; N]> {
        self.rates_at(counters, Instant::now())
    }

    fn rates_at(&mut self, counters: [u64; N], now: Instant) -> Option<[u64; N]> {
        let spent = now.saturating_duration_since(self.shown_at);
        if spent < EVERY || counters == self.shown {
            return None;
        }
        let milliseconds = u64::try_from(spent.as_millis()).unwrap_or(u64::MAX);
        let grown = |index: usize| counters[index].saturating_sub(self.shown[index]);
        let rates = std::array::from_fn(|index| grown(index).saturating_mul(1000) / milliseconds);
        self.shown_at = now;
        self.shown = counters;
        Some(rates)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_come_at_intervals_and_only_with_news() {
        let mut meter = Meter::begin();
        let begin = meter.shown_at;
        let mut at = |seconds, counters| meter.rates_at(counters, begin + Duration::from_secs(seconds));
        assert_eq!(at(1, [4000, 20]), None, "it is too early");
        assert_eq!(at(4, [4000, 20]), Some([1000, 5]));
        assert_eq!(at(8, [4000, 20]), None, "there is no news");
        assert_eq!(at(9, [0, 30]), Some([0, 2]), "a counter began anew");
    }
}
