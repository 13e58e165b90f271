//! Numbers as text and as integers, by the rules of the C library that Lua 5.1 follows.

/// Drops the fraction. A number outside the range becomes the nearest integer, and NaN becomes 0.
#[expect(clippy::cast_possible_truncation, reason = "the cast saturates, and the fraction is meant to go")]
pub fn truncate(number: f64) -> i64 {
    number as i64
}

/// C's `isspace`, which includes the vertical tab.
pub(crate) fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

/// The steps of [`parse`]. With more than 19 digits, the nearest number may take arithmetic on big numbers.
pub(crate) fn parse_steps(text: &[u8]) -> usize {
    const BIG_NUMBER_STEPS: usize = 512;
    let mut digits = text.iter().take_while(|byte| !byte.is_ascii_alphabetic()).filter(|byte| byte.is_ascii_digit());
    text.len() + digits.nth(19).map_or(0, |_| BIG_NUMBER_STEPS)
}

/// A decimal or hexadecimal number between spaces.
pub(crate) fn parse(text: &[u8]) -> Option<f64> {
    let text = trim(text)?;
    let is_hexadecimal = matches!(split_sign(text).1.as_bytes(), [b'0', b'x' | b'X', ..]);
    if is_hexadecimal { parse_in_base(text.as_bytes(), 16) } else { text.parse().ok() }
}

/// An integer in a base from 2 to 36.
pub(crate) fn parse_in_base(text: &[u8], base: u32) -> Option<f64> {
    let (sign, mut digits) = split_sign(trim(text)?);
    if base == 16 {
        digits = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")).unwrap_or(digits);
    }
    if digits.is_empty() {
        return None;
    }
    let add = |sum: f64, digit: char| Some(sum * f64::from(base) + f64::from(digit.to_digit(base)?));
    digits.chars().try_fold(0.0, add).map(|magnitude| sign * magnitude)
}

fn trim(text: &[u8]) -> Option<&str> {
    Some(str::from_utf8(text).ok()?.trim_matches(|letter| u8::try_from(letter).is_ok_and(is_space)))
}

fn split_sign(text: &str) -> (f64, &str) {
    match text.strip_prefix('-') {
        Some(rest) => (-1.0, rest),
        None => (1.0, text.strip_prefix('+').unwrap_or(text)),
    }
}

/// The text of `tostring`: C's `%.14g`.
pub(crate) fn to_text(number: f64) -> String {
    if number.fract() == 0.0 && (1.0..1e14).contains(&number.abs()) {
        return truncate(number).to_string();
    }
    general(number, 14)
}

/// C's `%g`.
pub(crate) fn general(number: f64, precision: usize) -> String {
    if !number.is_finite() {
        return fixed(number, 0);
    }
    let decimals = precision.max(1) - 1;
    let (mantissa, exponent) = split_exponent(number, decimals);
    match decimals.checked_add_signed(-exponent) {
        Some(decimals) if exponent >= -4 => without_zeros(&fixed(number, decimals)).to_owned(),
        _ => format!("{}e{exponent:+03}", without_zeros(&mantissa)),
    }
}

/// C's `%e`.
pub(crate) fn scientific(number: f64, decimals: usize) -> String {
    if !number.is_finite() {
        return fixed(number, 0);
    }
    let (mantissa, exponent) = split_exponent(number, decimals);
    format!("{mantissa}e{exponent:+03}")
}

/// C's `%f`. NaN has no sign, because that sign depends on the processor.
pub(crate) fn fixed(number: f64, decimals: usize) -> String {
    if number.is_nan() { "nan".to_owned() } else { format!("{number:.decimals$}") }
}

fn split_exponent(number: f64, decimals: usize) -> (String, isize) {
    let text = format!("{number:.decimals$e}");
    let (mantissa, exponent) = text.split_once('e').expect("a finite number has an exponent");
    (mantissa.to_owned(), exponent.parse().expect("an exponent is an integer"))
}

fn without_zeros(text: &str) -> &str {
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }
}
