//! Counts of one connection, or of all of them together. Latencies in milliseconds.

use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Stats {
    pub(crate) received: AtomicU64,
    pub(crate) sent: AtomicU64,
    answered: AtomicU64,
    latency_sum: AtomicU64,
    latency_min: AtomicU64,
    latency_max: AtomicU64,
    latency_last: AtomicU64,
    /// The size of the smallest, the largest and the last answer, 0 before the first.
    answer_min: AtomicU64,
    answer_max: AtomicU64,
    answer_last: AtomicU64,
    /// The transaction of the last answer.
    pub(crate) last_zxid: AtomicI64,
}

/// What the latencies came to.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Latency {
    pub(crate) min: u64,
    pub(crate) average: f64,
    pub(crate) max: u64,
    pub(crate) last: u64,
}

/// What the sizes of answers came to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sizes {
    pub(crate) min: u64,
    pub(crate) max: u64,
    pub(crate) last: u64,
}

/// Some numbers that are counted together.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Series {
    pub(crate) count: u64,
    pub(crate) sum: u64,
    min: u64,
    max: u64,
    last: u64,
}

impl Series {
    /// Adds a number so many times.
    pub(crate) fn add(&mut self, number: u64, times: u64) {
        self.min = if self.count == 0 { number } else { self.min.min(number) };
        self.max = self.max.max(number);
        self.last = number;
        self.count += times;
        self.sum = self.sum.saturating_add(number.saturating_mul(times));
    }

    /// Merges it into shared counts. The extremes rarely change, and a load is cheaper than an update.
    fn merge_into(&self, count: &AtomicU64, min: &AtomicU64, max: &AtomicU64, last: &AtomicU64) {
        if count.fetch_add(self.count, Ordering::Relaxed) == 0 {
            min.store(self.min, Ordering::Relaxed);
        } else if self.min < min.load(Ordering::Relaxed) {
            min.fetch_min(self.min, Ordering::Relaxed);
        }
        if self.max > max.load(Ordering::Relaxed) {
            max.fetch_max(self.max, Ordering::Relaxed);
        }
        last.store(self.last, Ordering::Relaxed);
    }
}

impl Stats {
    /// Counts answers that came so many milliseconds after their requests.
    pub(crate) fn answered(&self, latencies: &Series) {
        latencies.merge_into(&self.answered, &self.latency_min, &self.latency_max, &self.latency_last);
        if latencies.sum > 0 {
            self.latency_sum.fetch_add(latencies.sum, Ordering::Relaxed);
        }
    }

    /// Counts messages of so many bytes that leave.
    pub(crate) fn sent(&self, sizes: &Series) {
        sizes.merge_into(&self.sent, &self.answer_min, &self.answer_max, &self.answer_last);
    }

    pub(crate) fn latency(&self) -> Latency {
        let answered = self.answered.load(Ordering::Relaxed);
        let sum = self.latency_sum.load(Ordering::Relaxed);
        // Four decimals, as the real server rounds.
        let average = if answered == 0 { 0.0 } else { (sum as f64 / answered as f64 * 10_000.0).round() / 10_000.0 };
        Latency {
            min: self.latency_min.load(Ordering::Relaxed),
            average,
            max: self.latency_max.load(Ordering::Relaxed),
            last: self.latency_last.load(Ordering::Relaxed),
        }
    }

    pub(crate) fn sizes(&self) -> Sizes {
        Sizes {
            min: self.answer_min.load(Ordering::Relaxed),
            max: self.answer_max.load(Ordering::Relaxed),
            last: self.answer_last.load(Ordering::Relaxed),
        }
    }

    /// Begins anew.
    pub(crate) fn reset(&self) {
        let counts = [
            &self.received,
            &self.sent,
            &self.answered,
            &self.latency_sum,
            &self.latency_min,
            &self.latency_max,
            &self.latency_last,
            &self.answer_min,
            &self.answer_max,
            &self.answer_last,
        ];
        for count in counts {
            count.store(0, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_count_as_their_single_numbers_do() {
        let stats = Stats::default();
        for numbers in [[(5, 2), (9, 1)], [(2, 1), (3, 3)]] {
            let mut series = Series::default();
            for (number, times) in numbers {
                series.add(number, times);
            }
            stats.answered(&series);
            stats.sent(&series);
        }
        assert_eq!(stats.latency(), Latency { min: 2, average: 4.2857, max: 9, last: 3 });
        assert_eq!((stats.sizes(), stats.sent.load(Ordering::Relaxed)), (Sizes { min: 2, max: 9, last: 3 }, 7));
    }
}
