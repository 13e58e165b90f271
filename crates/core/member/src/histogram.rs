//! Histograms of durations, from which dashboards draw percentiles. No decision depends on them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The upper bound of each bucket, in microseconds. The list is the union of the bounds of all exported metrics, so
/// each metric has exact counts. One more bucket holds all longer durations.
const UPPER_BOUNDS: [u64; BUCKETS] = [
    100, 200, 400, 800, 1000, 1600, 2000, 3200, 4000, 5000, 6400, 8000, 10_000, 12_800, 16_000, 25_000, 25_600, 32_000,
    50_000, 51_200, 64_000, 100_000, 102_400, 128_000, 200_000, 204_800, 250_000, 256_000, 400_000, 409_600, 500_000,
    512_000, 800_000, 819_200, 1_000_000, 1_024_000, 1_600_000, 1_638_400, 2_048_000, 2_500_000, 3_200_000, 3_276_800,
    4_096_000, 5_000_000, 6_400_000, 6_553_600, 8_192_000, 10_000_000, 12_800_000, 13_107_200, 25_600_000, 26_214_400,
    51_200_000, 52_428_800,
];

const BUCKETS: usize = 54;

/// Counts of durations by bucket, and their sum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Histogram {
    counts: [u64; BUCKETS + 1],
    nanoseconds: u64,
}

impl Default for Histogram {
    fn default() -> Self {
        Histogram { counts: [0; BUCKETS + 1], nanoseconds: 0 }
    }
}

impl Histogram {
    /// Records one duration.
    pub fn note(&mut self, nanoseconds: u64) {
        self.counts[bucket(nanoseconds)] += 1;
        self.nanoseconds = self.nanoseconds.saturating_add(nanoseconds);
    }

    /// The number of durations up to `longest`, which is rounded up to the bound of its bucket.
    #[must_use]
    pub fn within(&self, longest: Duration) -> u64 {
        self.counts[..=bucket(nanoseconds(longest))].iter().sum()
    }

    /// The number of recorded durations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// The durations that were noted after `earlier`, which is an older reading of the same histogram.
    #[must_use]
    pub fn since(&self, earlier: &Histogram) -> Histogram {
        let counts = std::array::from_fn(|bucket| self.counts[bucket].saturating_sub(earlier.counts[bucket]));
        Histogram { counts, nanoseconds: self.nanoseconds.saturating_sub(earlier.nanoseconds) }
    }

    /// The bound of the bucket that holds this percentile (1 to 100), in microseconds. `None` without durations.
    /// Durations beyond the last bound count as that bound.
    #[must_use]
    pub fn percentile_microseconds(&self, percent: u64) -> Option<u64> {
        let rank = self.count().saturating_mul(percent).div_ceil(100).max(1);
        let mut seen = 0;
        let bucket = self.counts.iter().position(|count| {
            seen += count;
            seen >= rank
        })?;
        Some(UPPER_BOUNDS[bucket.min(BUCKETS - 1)])
    }

    /// The sum of all durations, in seconds.
    #[must_use]
    pub fn seconds(&self) -> f64 {
        Duration::from_nanos(self.nanoseconds).as_secs_f64()
    }
}

fn bucket(nanoseconds: u64) -> usize {
    UPPER_BOUNDS.partition_point(|longest| longest * 1000 < nanoseconds)
}

fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// A [`Histogram`] that several threads can update and read.
#[derive(Debug)]
pub struct SharedHistogram {
    counts: [AtomicU64; BUCKETS + 1],
    nanoseconds: AtomicU64,
}

impl Default for SharedHistogram {
    fn default() -> Self {
        SharedHistogram { counts: [const { AtomicU64::new(0) }; BUCKETS + 1], nanoseconds: AtomicU64::new(0) }
    }
}

impl SharedHistogram {
    /// Records one duration.
    pub fn note(&self, took: Duration) {
        let nanoseconds = nanoseconds(took);
        self.counts[bucket(nanoseconds)].fetch_add(1, Ordering::Relaxed);
        self.nanoseconds.fetch_add(nanoseconds, Ordering::Relaxed);
    }

    /// A copy of the current counts.
    #[must_use]
    pub fn read(&self) -> Histogram {
        let counts = std::array::from_fn(|bucket| self.counts[bucket].load(Ordering::Relaxed));
        Histogram { counts, nanoseconds: self.nanoseconds.load(Ordering::Relaxed) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_duration_counts_in_its_bucket_and_all_above() {
        let shared = SharedHistogram::default();
        for microseconds in [0, 100, 101, 200, 3_000_000, 60_000_000] {
            shared.note(Duration::from_micros(microseconds));
        }
        let histogram = shared.read();
        let within = |microseconds| histogram.within(Duration::from_micros(microseconds));
        assert_eq!((within(100), within(200), within(400), within(8000)), (2, 4, 4, 4));
        assert_eq!((within(2_500_000), within(3_200_000), within(52_428_800)), (4, 5, 5));
        assert_eq!((histogram.within(Duration::MAX), histogram.count(), histogram.seconds()), (6, 6, 63.000_401));
        let mut own = Histogram::default();
        own.note(100_000);
        assert_eq!(own.within(Duration::from_micros(100)), 1);
    }

    #[test]
    fn percentiles_cover_only_the_time_since_an_earlier_reading() {
        let mut histogram = Histogram::default();
        histogram.note(60_000_000_000);
        let earlier = histogram;
        assert_eq!(earlier.percentile_microseconds(99), Some(52_428_800));
        assert_eq!(histogram.since(&earlier).percentile_microseconds(50), None);
        (0..99).for_each(|_| histogram.note(150_000));
        histogram.note(9_000_000);
        let percentiles = [50, 99, 100].map(|percent| histogram.since(&earlier).percentile_microseconds(percent));
        assert_eq!(percentiles, [Some(200), Some(200), Some(10_000)]);
    }

    #[test]
    fn bucket_bounds_are_sorted() {
        assert!(UPPER_BOUNDS.is_sorted_by(|one, other| one < other));
    }
}
