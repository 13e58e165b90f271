//! The header `grpc-timeout`: the time that a client allows for a call.

use std::time::Duration;

use axum::http::HeaderMap;

/// In which a client says how long it will wait: up to eight digits and a unit.
const TIMEOUT: &str = "grpc-timeout";

/// The time that a client allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GrpcTimeout(Duration);

impl GrpcTimeout {
    /// `None` if the client sets no limit, or none that can be read.
    pub fn of(headers: &HeaderMap) -> Option<GrpcTimeout> {
        let text = headers.get(TIMEOUT)?.to_str().ok()?;
        let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
        if !(1..=8).contains(&digits.len()) || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let count: u64 = digits.parse().ok()?;
        let time = match unit {
            "H" => Duration::from_secs(count * 3600),
            "M" => Duration::from_secs(count * 60),
            "S" => Duration::from_secs(count),
            "m" => Duration::from_millis(count),
            "u" => Duration::from_micros(count),
            "n" => Duration::from_nanos(count),
            _ => return None,
        };
        Some(GrpcTimeout(time))
    }

    /// The time limit of the call.
    pub fn time_limit(self) -> Duration {
        self.0
    }

    /// Whether a client that gave up after this time did so because its own was over. Its clock began earlier, so the last tenth
    /// counts as the end.
    pub fn is_over(self, elapsed: Duration) -> bool {
        elapsed >= self.0 - self.0 / 10
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allowed(text: &str) -> Option<Duration> {
        let headers = HeaderMap::from_iter([(TIMEOUT.parse().unwrap(), text.parse().unwrap())]);
        GrpcTimeout::of(&headers).map(|allowed| allowed.0)
    }

    #[test]
    fn a_time_is_digits_and_a_unit() {
        assert_eq!(allowed("1S"), Some(Duration::from_secs(1)));
        assert_eq!(allowed("999970u"), Some(Duration::from_micros(999_970)));
        assert_eq!(allowed("99999999H"), Some(Duration::from_secs(99_999_999 * 3600)));
        for bad in ["", "S", "1", "1s", "-1S", "+1S", "123456789n", "1.5S", "1 S"] {
            assert_eq!(allowed(bad), None, "{bad:?}");
        }
        assert_eq!(GrpcTimeout::of(&HeaderMap::new()), None);
    }

    #[test]
    fn the_last_tenth_is_the_end() {
        let second = GrpcTimeout(Duration::from_secs(1));
        assert!(!second.is_over(Duration::from_millis(899)) && second.is_over(Duration::from_millis(900)));
    }
}
