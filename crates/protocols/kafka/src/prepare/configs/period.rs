//! Periods of ISO 8601 as brokers read them (`java.time.Duration`): days, hours, minutes and seconds, but no months or weeks.

use std::sync::LazyLock;

use regex_lite::Regex;

static PERIOD: LazyLock<Regex> = LazyLock::new(|| {
    let pattern =
        r"(?i)^([-+]?)P(?:([-+]?\d+)D)?(?:T(?:([-+]?\d+)H)?(?:([-+]?\d+)M)?(?:([-+]?\d+)(?:[.,](\d{0,9}))?S)?)?$";
    Regex::new(pattern).expect("the pattern is valid")
});

/// Whether a text is a period that is not negative.
pub(super) fn is_period(text: &str) -> bool {
    !text.ends_with(['P', 'p', 'T', 't']) && nanoseconds(text).is_some_and(|length| length >= 0)
}

/// `None`: it is no period, or its seconds do not fit into 64 bits.
fn nanoseconds(text: &str) -> Option<i128> {
    let parts = PERIOD.captures(text)?;
    let part = |group: usize, otherwise| parts.get(group).map_or(otherwise, |part| part.as_str());
    let mut seconds = 0_i64;
    for (group, unit) in [(5, 1), (4, 60), (3, 3600), (2, 86_400)] {
        seconds = seconds.checked_add(part(group, "0").parse::<i64>().ok()?.checked_mul(unit)?)?;
    }
    let sign = |group: usize| if part(group, "").starts_with('-') { -1 } else { 1 };
    let fraction: i128 = format!("{:0<9}", part(6, "")).parse().ok()?;
    Some(sign(1) * (i128::from(seconds) * 1_000_000_000 + sign(5) * fraction))
}
