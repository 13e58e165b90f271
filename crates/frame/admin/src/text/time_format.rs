//! Time formats for people: dates and times of day in UTC, and durations.

use time::error::Format;
use time::format_description::StaticFormatDescription;
use time::format_description::well_known::{Rfc2822, Rfc3339};
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

/// The present, in milliseconds since 1970.
#[must_use]
pub fn now() -> u64 {
    milliseconds(OffsetDateTime::now_utc()).unwrap_or(0)
}

/// The time of day in UTC.
#[must_use]
pub fn time_of_day(unix_milliseconds: u64) -> String {
    shown(unix_milliseconds, format_description!("[hour]:[minute]:[second].[subsecond digits:3]"))
}

/// The date in UTC, as 2026-03-01.
#[must_use]
pub fn date(unix_milliseconds: u64) -> String {
    shown(unix_milliseconds, format_description!("[year]-[month]-[day]"))
}

/// Date and time of day in UTC.
#[must_use]
pub fn date_and_time(unix_milliseconds: u64) -> String {
    shown(unix_milliseconds, format_description!("[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:3]Z"))
}

/// What lies beyond the year 9999 stands in a damaged file, and is shown as its end.
fn shown(unix_milliseconds: u64, format: StaticFormatDescription) -> String {
    let moment = OffsetDateTime::from_unix_timestamp_nanos(i128::from(unix_milliseconds) * 1_000_000);
    let shown: Result<String, Format> = moment.unwrap_or(PrimitiveDateTime::MAX.assume_utc()).format(format);
    shown.expect("a moment has all parts of a format")
}

/// A moment as RFC 3339 has it, in milliseconds since 1970: `2026-03-01T12:30:00Z`, with a fraction of a second and with
/// another offset than Z if need be. `None` for what has no offset, and for what was before 1970.
#[must_use]
pub fn parse(text: &str) -> Option<u64> {
    milliseconds(OffsetDateTime::parse(text, &Rfc3339).ok()?)
}

/// A moment as the header `Date` of HTTP has it, in milliseconds since 1970.
#[must_use]
pub fn parse_http(text: &str) -> Option<u64> {
    milliseconds(OffsetDateTime::parse(text, &Rfc2822).ok()?)
}

fn milliseconds(moment: OffsetDateTime) -> Option<u64> {
    u64::try_from(moment.unix_timestamp_nanos() / 1_000_000).ok()
}

/// A span in its two largest units: "3 min 12 s".
#[must_use]
pub fn span(milliseconds: u64) -> String {
    let seconds = milliseconds / 1000;
    match seconds {
        0 => format!("{milliseconds} ms"),
        1..60 => format!("{seconds} s"),
        60..3_600 => format!("{} min {} s", seconds / 60, seconds % 60),
        3_600..86_400 => format!("{} h {} min", seconds / 3_600, seconds / 60 % 60),
        _ => format!("{} days {} h", seconds / 86_400, seconds / 3_600 % 24),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400_000;

    #[test]
    fn dates_are_right_around_leap_days_and_ends_of_years() {
        let at = |days: u64| date(days * DAY + DAY - 1);
        assert_eq!(at(0), "1970-01-01");
        assert_eq!(at(11_016), "2000-02-29");
        assert_eq!(at(11_017), "2000-03-01");
        assert_eq!(at(20_453), "2025-12-31");
        assert_eq!(at(20_454), "2026-01-01");
        assert_eq!(at(47_540), "2100-02-28");
        assert_eq!(at(47_541), "2100-03-01");
        assert_eq!(date(u64::MAX), "9999-12-31", "a damaged file");
    }

    #[test]
    fn moments_are_read_as_they_are_written() {
        for milliseconds in [0, 951_782_399_999, 951_782_400_000, 1_772_368_200_000, 4_107_542_399_000] {
            assert_eq!(parse(&date_and_time(milliseconds)), Some(milliseconds), "{}", date_and_time(milliseconds));
        }
        assert_eq!(parse("2026-03-01T12:30:00Z"), Some(1_772_368_200_000));
        assert_eq!(parse("2026-03-01T14:30:00.25+02:00"), Some(1_772_368_200_250));
        assert_eq!(parse("2026-03-01t10:30:00.123456-02:00"), Some(1_772_368_200_123));
        assert_eq!(parse("2026-03-01 12:30:00.123456789012z"), Some(1_772_368_200_123));
        assert!(parse("2016-12-31T23:59:60Z").is_some(), "a leap second");
        let wrong = [
            "",
            "2026-03-01",
            "2026-03-01T12:30:00",
            "2026-02-29T12:30:00Z",
            "2026-13-01T12:30:00Z",
            "2026-03-01T24:30:00Z",
            "2026-03-01T12:30:00.Z",
            "2026-03-01T12:30:00+2:00",
            "1969-12-31T23:59:59Z",
            "2026-03-01T12:3a:00Z",
            "2026-03-01T12:30:00Zx",
            "zwei-03-01T12:30:00Z",
            "äääääääääääääääääääääää",
        ];
        for text in wrong {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn dates_of_http_are_read() {
        assert_eq!(parse_http("Sun, 01 Mar 2026 12:30:00 GMT"), Some(1_772_368_200_000));
        assert_eq!(parse_http("yesterday"), None);
    }

    #[test]
    fn times_and_spans_are_readable() {
        assert_eq!(time_of_day(DAY * 3 + 3_723_004), "01:02:03.004");
        let spans = [999, 59_999, 192_000, 7_260_000, 180_000_000].map(span);
        assert_eq!(spans, ["999 ms", "59 s", "3 min 12 s", "2 h 1 min", "2 days 2 h"]);
    }
}
