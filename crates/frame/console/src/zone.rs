//! Time zone of the pages: a fixed offset from UTC that the user chooses. It does not follow daylight saving time.
//!
//! Times stand in many sentences and charts, so the zone belongs to the task of the request. Other tasks and threads show UTC.

use std::fmt;

use admin::time_format;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::Response;

use crate::preferences;
use crate::query::Query;

tokio::task_local! {
    static CURRENT: Zone;
}

/// Minutes east of UTC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Zone(i16);

impl Zone {
    /// Reads the result of [`Zone::code`].
    pub(crate) fn parse(minutes: &str) -> Option<Zone> {
        minutes.parse().ok().filter(|minutes| (-12 * 60..=14 * 60).contains(minutes)).map(Zone)
    }

    /// Its name in `?zone=` and in the cookie.
    pub(crate) fn code(self) -> String {
        self.0.to_string()
    }

    /// The zone of this request.
    pub(crate) fn current() -> Zone {
        CURRENT.try_with(|zone| *zone).unwrap_or_default()
    }

    /// The moment at which a clock in UTC shows what this zone's clock shows at the given one.
    pub(crate) fn shift(self, unix_milliseconds: u64) -> u64 {
        unix_milliseconds.saturating_add_signed(i64::from(self.0) * 60_000)
    }

    /// A time as a page shows it, with or without seconds, in milliseconds since 1970. An offset in the text wins.
    pub(crate) fn read(self, time: &str) -> Option<u64> {
        let time = time.replacen(' ', "T", 1);
        let offset = self.offset();
        let ends = [String::new(), offset.clone(), format!(":00{offset}")];
        ends.iter().find_map(|end| time_format::parse(&format!("{time}{end}")))
    }

    fn offset(self) -> String {
        format!("{}{:02}:{:02}", if self.0 < 0 { '-' } else { '+' }, self.0.abs() / 60, self.0.abs() % 60)
    }
}

/// `UTC`, or `UTC+08:00`.
impl fmt::Display for Zone {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 { out.write_str("UTC") } else { write!(out, "UTC{}", self.offset()) }
    }
}

/// Renders a page in the zone of its request.
pub(crate) async fn apply(request: Request, next: Next) -> Response {
    let query = Query::parse(request.uri().query().unwrap_or_default().as_bytes());
    CURRENT.scope(preferences::zone(&query, request.headers()), next.run(request)).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::example::NOON;
    use crate::html;

    #[test]
    fn each_zone_reads_the_times_that_it_shows() {
        for zone in (-720..=840).step_by(15).map(Zone) {
            let shown = CURRENT.sync_scope(zone, || format!("{} {}", html::date(NOON), html::clock(NOON)));
            assert_eq!(zone.read(&shown), Some(NOON), "{shown} in {zone}");
            assert_eq!(zone.read("2026-03-01T12:00:00Z"), Some(NOON));
        }
        assert_eq!(Zone(-210).read("2026-03-01T08:30"), Some(NOON));
        assert_eq!([Zone(0), Zone(-210)].map(|zone| zone.to_string()), ["UTC", "UTC-03:30"]);
        assert_eq!(["", "841", "-32768", "1\r\n"].map(Zone::parse), [None; 4]);
    }
}
