//! A rate limit for log lines that clients can cause.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The shortest time between two lines.
const INTERVAL: Duration = Duration::from_secs(10);

/// Lets one log line through in ten seconds.
#[derive(Debug, Default)]
pub struct LogThrottle(Mutex<Option<Instant>>);

impl LogThrottle {
    /// Whether a line may be written at this time.
    pub fn allows(&self, now: Instant) -> bool {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let allows = last.is_none_or(|last| now.duration_since(last) >= INTERVAL);
        if allows {
            *last = Some(now);
        }
        allows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_line_passes_in_each_interval() {
        let throttle = LogThrottle::default();
        let start = Instant::now();
        let allowed = [0, 1, 9, 10, 19, 20].map(|seconds| throttle.allows(start + Duration::from_secs(seconds)));
        assert_eq!(allowed, [true, false, false, true, false, true]);
    }
}
