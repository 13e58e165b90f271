//! Numbers and times for people. Times are in the user's zone. Figures are rounded down, so none shows a limit that is not reached.

use std::time::Duration;

use admin::time_format;
use frontend::view::Value;
use maud::{Markup, html};

use super::text;
use crate::words::{Language, shell as words};
use crate::zone::Zone;

const MINUTE_SECONDS: u64 = 60;
const HOUR_SECONDS: u64 = 3600;
const DAY_SECONDS: u64 = 86_400;
/// The mark of an absent figure.
const NONE: &str = "–";
/// The script replaces it with a number or a time.
pub(super) const PLACEHOLDER: &str = "#";

/// A number in groups of three digits: "1,234,567".
pub(crate) fn count(number: u64) -> String {
    match number {
        0..1000 => number.to_string(),
        _ => format!("{},{:03}", count(number / 1000), number % 1000),
    }
}

/// CPU time for each second, from thousandths of a core: "0.04".
pub(crate) fn cores(millicores: u64) -> String {
    quotient(millicores.into(), 1000)
}

/// A share: "71 %".
pub(crate) fn percent(part: u64, whole: u64) -> String {
    match (u128::from(part) * 100).checked_div(whole.into()) {
        None => NONE.to_owned(),
        Some(0) if part > 0 => "< 1 %".to_owned(),
        Some(share) => format!("{share} %"),
    }
}

/// The quotient with one decimal below 10, and two below 0.1. It ends in no ".0".
fn quotient(dividend: u128, divisor: u128) -> String {
    match dividend * 100 / divisor {
        0 if dividend > 0 => "< 0.01".to_owned(),
        hundredths @ 1..10 => format!("0.0{hundredths}"),
        hundredths @ 10..1000 if hundredths % 100 >= 10 => format!("{}.{}", hundredths / 100, hundredths / 10 % 10),
        hundredths => (hundredths / 100).to_string(),
    }
}

/// A duration in one unit: "0.9 ms", "14 min".
pub(crate) fn duration(language: Language, span: Duration) -> String {
    match span.as_secs() {
        0 => words::milliseconds(language, quotient(span.as_nanos(), 1_000_000)),
        1..10 => words::seconds(language, quotient(span.as_millis(), 1000)),
        seconds => whole_units(language, seconds),
    }
}

/// The script counts on with the same steps.
fn whole_units(language: Language, seconds: u64) -> String {
    if seconds < MINUTE_SECONDS {
        words::seconds(language, seconds)
    } else if seconds < 2 * HOUR_SECONDS {
        words::minutes(language, seconds / MINUTE_SECONDS)
    } else if seconds < 2 * DAY_SECONDS {
        words::hours(language, seconds / HOUR_SECONDS)
    } else {
        words::days(language, seconds / DAY_SECONDS)
    }
}

/// An age: "14 min ago". The script counts on from it, so the browser's clock may be wrong.
pub(crate) fn ago(language: Language, age: Duration) -> Markup {
    let seconds = age.as_secs();
    html! { c-ago data-seconds=(seconds) { (words::ago(language, whole_units(language, seconds))) } }
}

/// The texts of [`ago`] for the script: seconds, minutes, hours and days, with `|` between them.
pub(super) fn age_patterns(language: Language) -> String {
    let spans = [
        words::seconds(language, PLACEHOLDER),
        words::minutes(language, PLACEHOLDER),
        words::hours(language, PLACEHOLDER),
        words::days(language, PLACEHOLDER),
    ];
    spans.map(|span| words::ago(language, span)).join("|")
}

/// The date: "2026-03-02".
pub(crate) fn date(unix_milliseconds: u64) -> String {
    time_format::date(Zone::current().shift(unix_milliseconds))
}

/// The time of day: "03:12:07".
pub(crate) fn clock(unix_milliseconds: u64) -> String {
    let mut shown = time_format::time_of_day(Zone::current().shift(unix_milliseconds));
    shown.truncate("00:00:00".len());
    shown
}

/// The date and the time of day: "2026-03-02 03:12:07".
pub(crate) fn time(unix_milliseconds: u64) -> Markup {
    html! { time { (date(unix_milliseconds)) " " (clock(unix_milliseconds)) } }
}

/// A field of a protocol. A number may be an ID or a port, so its digits are not grouped.
pub(crate) fn value(language: Language, field: &Value) -> Markup {
    match field {
        Value::Null => html! { span.quiet { (NONE) } },
        Value::Bool(holds) => html! { (language.of(if *holds { words::YES } else { words::NO })) },
        Value::Unsigned(number) => html! { (number) },
        Value::Signed(number) => html! { (number) },
        Value::Text(content) => text(content),
        Value::List(items) if items.is_empty() => value(language, &Value::Null),
        Value::List(items) => html! {
            @for (number, item) in items.iter().enumerate() {
                @if number > 0 { ", " }
                (value(language, item))
            }
        },
    }
}
