//! Rate limit for background work, in bytes per second. Idle time earns no burst. The caller supplies the time, and
//! does the waiting.

use std::time::Duration;

/// The work may run this far ahead of the rate. That keeps the rate even, and avoids very short sleeps.
const AHEAD_MAX: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, Debug)]
pub(in crate::shell) struct RateLimiter {
    /// 0 means no limit.
    bytes_per_second: u64,
    /// The time at which the work so far would end at this rate, on the caller's clock.
    over_at: Duration,
}

impl RateLimiter {
    pub(in crate::shell) fn new(bytes_per_second: u64) -> RateLimiter {
        RateLimiter { bytes_per_second, over_at: Duration::ZERO }
    }

    /// Accounts for `bytes` of work done by `now`. Returns how long the caller must wait.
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
    fn work_follows_the_rate_and_idle_time_earns_no_burst() {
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
