//! A histogram of the TTLs that clients request for leases.

use std::sync::atomic::{AtomicU64, Ordering};

/// Sizes with a longest time: 1, 2, 4 … seconds, up to 97 days. There is one more, for whatever lives longer.
const SIZES: usize = 24;

/// The longest time to live that is granted.
const SECONDS_MAX: u64 = 9_000_000_000;

/// Counts times to live.
#[derive(Debug, Default)]
pub(crate) struct TtlHistogram {
    counts: [AtomicU64; SIZES + 1],
    seconds: AtomicU64,
}

impl TtlHistogram {
    /// Somebody wished for so many seconds; none and less count as nothing at all, and more than there can be as the most.
    pub(crate) fn note(&self, seconds: i64) {
        let seconds = u64::try_from(seconds).unwrap_or(0).min(SECONDS_MAX);
        let size = (0..SIZES).find(|size| seconds <= 1 << size).unwrap_or(SIZES);
        self.counts[size].fetch_add(1, Ordering::Relaxed);
        self.seconds.fetch_add(seconds, Ordering::Relaxed);
    }

    /// By the longest time of each size, in seconds: how many were that long at most, shorter ones included. Then how
    /// many there were, and their sum.
    pub(super) fn read(&self) -> (Vec<(f64, u64)>, (u64, f64)) {
        let mut count = 0;
        let mut at_most = Vec::with_capacity(SIZES);
        for (size, one) in self.counts.iter().enumerate() {
            count += one.load(Ordering::Relaxed);
            if size < SIZES {
                at_most.push((f64::from(1_u32 << size), count));
            }
        }
        let seconds = self.seconds.load(Ordering::Relaxed);
        #[expect(clippy::cast_precision_loss, reason = "a sum for people to read")]
        let sum = seconds as f64;
        (at_most, (count, sum))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_time_to_live_counts_in_its_size_and_all_above() {
        let lease_ttls = TtlHistogram::default();
        for seconds in [-1, 0, 1, 2, 3, 60, i64::MAX / 4] {
            lease_ttls.note(seconds);
        }
        let (at_most, (count, _)) = lease_ttls.read();
        assert_eq!(at_most[..3], [(1.0, 3), (2.0, 4), (4.0, 5)]);
        assert_eq!((at_most[SIZES - 1], count), ((8_388_608.0, 6), 7));
    }
}
