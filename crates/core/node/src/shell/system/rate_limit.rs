//! Rate limit for background work, in bytes a second. Unused time earns no burst. It reads no clock and waits for nobody.

use std::time::Duration;

/// How far ahead of its time the work may get before it has to wait: short enough to be even, long enough to wait for.
const AHEAD_MAX: Duration = Duration::from_millis(20);

/// The pace of some work.
#[derive(Clone, Copy, Debug)]
pub(in crate::shell) struct RateLimiter {
    /// 0: as fast as it can.
    bytes_per_second: u64,
    /// When the work so far would be over at this pace, on the clock of whoever asks.
    over_at: Duration,
}

impl RateLimiter {
    pub(in crate::shell) fn new(bytes_per_second: u64) -> RateLimiter {
        RateLimiter { bytes_per_second, over_at: Duration::ZERO }
    }

    /// So many bytes were worked on by `now`: how long to wait before going on.
    pub(in crate::shell) fn worked(&mut self, bytes: usize, now: Duration) -> Duration {
        if self.bytes_per_second == 0 {
            return Duration::ZERO;
        }
        let nanoseconds = (bytes as u128 * 1_000_000_000 / u128::from(self.bytes_per_second)).min(u128::from(u64::MAX));
        let takes = Duration::from_nanos(u64::try_from(nanoseconds).expect("just bounded"));
        self.over_at = self.over_at.max(now.saturating_sub(AHEAD_MAX)) + takes;
        let ahead = self.over_at.saturating_sub(now);
        if ahead > AHEAD_MAX { ahead } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_takes_as_long_as_its_pace_says_and_a_pause_is_not_caught_up_on() {
        let mut pace = RateLimiter::new(1_000_000);
        let mut now = Duration::ZERO;
        let mut work = |bytes: usize, now: &mut Duration| {
            for _ in 0..bytes / 10_000 {
                *now += pace.worked(10_000, *now);
            }
        };
        work(1_000_000, &mut now);
        assert!((0.95..=1.05).contains(&now.as_secs_f64()), "{now:?}");
        let before = now + Duration::from_secs(3600);
        now = before;
        work(1_000_000, &mut now);
        assert!((0.95..=1.05).contains(&(now - before).as_secs_f64()), "{now:?}");
    }

    #[test]
    fn without_a_limit_nothing_waits() {
        assert_eq!(RateLimiter::new(0).worked(usize::MAX, Duration::ZERO), Duration::ZERO);
    }
}
