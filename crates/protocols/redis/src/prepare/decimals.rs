//! The sums of `INCRBYFLOAT`.
//!
//! Redis adds in the processor's `long double`, and prints 17 decimal places. So 0.1 and 0.2 give 0.3, which an `f64` does not.
//! Members add in decimal with 17 places, and use an `f64` only beyond 10^21.

use super::arguments::double;
use super::{Outcome, Refusal};

const PLACES: usize = 17;
const ONE: u128 = 100_000_000_000_000_000;
/// Redis takes no longer text for a number.
const NUMBER_BYTES: usize = 5119;

pub(super) fn sum(left: &[u8], right: &[u8]) -> Outcome<String> {
    let number = |word: &[u8]| {
        let number = if word.len() <= NUMBER_BYTES { double(word) } else { None };
        number.ok_or_else(|| Refusal::error("ERR value is not a valid float"))
    };
    let rough = number(left)? + number(right)?;
    if !rough.is_finite() {
        return Err(Refusal::error("ERR increment would produce NaN or Infinity"));
    }

    let Some(exact) = units(left).zip(units(right)).and_then(|(left, right)| left.checked_add(right)) else {
        return Ok(rough.to_string());
    };
    let sign = if exact < 0 { "-" } else { "" };
    let text = format!("{sign}{}.{:0PLACES$}", exact.unsigned_abs() / ONE, exact.unsigned_abs() % ONE);
    Ok(text.trim_end_matches('0').trim_end_matches('.').to_owned())
}

/// A valid and finite number, rounded to units of the last place. `None` if it is too large.
fn units(word: &[u8]) -> Option<i128> {
    let text = str::from_utf8(word).ok()?;
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let unsigned = mantissa.trim_start_matches(['+', '-']);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let exponent = isize::from(exponent.parse::<i16>().ok()?);
    let Some(kept) = (whole.len() + PLACES).checked_add_signed(exponent) else { return Some(0) };

    let mut digits = whole.bytes().chain(fraction.bytes()).map(|digit| i128::from(digit - b'0'));
    let mut units = 0_i128;
    for _ in 0..kept.min(NUMBER_BYTES + PLACES) {
        units = units.checked_mul(10)?.checked_add(digits.next().unwrap_or(0))?;
    }
    let rounded = units.checked_add(digits.next().is_some_and(|digit| digit >= 5).into())?;
    Some(if mantissa.starts_with('-') { -rounded } else { rounded })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sums_are_exact_to_seventeen_places() {
        for (left, right, expected) in [
            ("0.1", "0.2", "0.3"),
            ("5.0e3", "2.0E2", "5200"),
            ("+.5e1", "-5.", "0"),
            ("-0.25", "-0", "-0.25"),
            ("0", "-1e-18", "0"),
            ("0", "6e-18", "0.00000000000000001"),
            ("1e-400", "10", "10"),
            ("9223372036854775807", "1", "9223372036854775808"),
            ("1e25", "1", "10000000000000000000000000"),
        ] {
            assert_eq!(sum(left.as_bytes(), right.as_bytes()).unwrap(), expected, "{left} + {right}");
        }
        for right in ["", " 1", "1e", "nan", "inf", "1.7e308"] {
            assert!(sum(b"1.7e308", right.as_bytes()).is_err(), "{right}");
        }
    }
}
