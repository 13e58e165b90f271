//! Durations as text: one or several numbers, each with its unit, such as `1h30m`. Only `0` needs no unit.

/// The units, each with its nanoseconds.
const UNITS: [(&str, u128); 9] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000),
    ("ms", MILLISECOND),
    ("s", 1_000 * MILLISECOND),
    ("m", 60_000 * MILLISECOND),
    ("h", 3_600_000 * MILLISECOND),
    ("d", DAY),
];
const MILLISECOND: u128 = 1_000_000;
const DAY: u128 = 86_400_000 * MILLISECOND;

/// A duration in Go's syntax (`1h30m`, `1.5h`, `20us`), in milliseconds, rounded up. Go has no unit for days.
#[must_use]
pub fn go_milliseconds(text: &str) -> Option<u64> {
    milliseconds(text.strip_prefix('+').unwrap_or(text), |unit| unit < DAY)
}

/// A duration in whole numbers of `ms`, `s`, `m`, `h` and `d`, in milliseconds. It has no point, because `1.000ms` has two readings.
#[must_use]
pub fn whole_milliseconds(text: &str) -> Option<u64> {
    if text.contains('.') { None } else { milliseconds(text.trim(), |unit| unit >= MILLISECOND) }
}

fn milliseconds(mut rest: &str, allows: fn(u128) -> bool) -> Option<u64> {
    if rest == "0" {
        return Some(0);
    }

    let is_numeric = |sign: char| sign.is_ascii_digit() || sign == '.';
    let mut total: u128 = 0;
    loop {
        let (number, behind) = rest.split_at(rest.find(|sign| !is_numeric(sign))?);
        let (name, behind) = behind.split_at(behind.find(is_numeric).unwrap_or(behind.len()));
        let (_, unit) = UNITS.into_iter().find(|(known, unit)| *known == name.trim() && allows(*unit))?;
        total = total.checked_add(nanoseconds(number, unit)?)?;
        if behind.is_empty() {
            return u64::try_from(total.div_ceil(MILLISECOND)).ok();
        }
        rest = behind;
    }
}

/// The product of a decimal number and a unit.
fn nanoseconds(number: &str, unit: u128) -> Option<u128> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    // Further digits are less than a nanosecond.
    let fraction = &fraction[..fraction.len().min(15)];
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    Some(digits.checked_mul(unit)? / 10_u128.pow(u32::try_from(fraction.len()).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_as_go_reads_them() {
        let read = [
            ("1.5h", 5_400_000),
            ("1h30m", 5_400_000),
            ("+100ms", 100),
            ("1us", 1),
            ("0", 0),
            (".5s", 500),
            ("2m0.5s", 120_500),
        ];
        for (text, span) in read {
            assert_eq!(go_milliseconds(text), Some(span), "{text}");
        }
        for text in ["", "+", "5", "-1s", "1d", ".s", "1.2.3s", "1h30", "99999999999999h"] {
            assert_eq!(go_milliseconds(text), None, "{text}");
        }
    }

    #[test]
    fn whole_durations_have_days_and_no_fractions() {
        for (text, span) in [("0", 0), (" 50 ms ", 50), ("1h 30m", 5_400_000), ("7d", 604_800_000)] {
            assert_eq!(whole_milliseconds(text), Some(span), "{text}");
        }
        for text in ["", "s", "50", "+1s", "1.000ms", "1,5s", "1us", "1M", "99999999999999999d"] {
            assert_eq!(whole_milliseconds(text), None, "{text}");
        }
    }
}
