//! Numbers and options in the arguments of commands, with Redis's errors.

use std::ops::Range;

use resp::errors;
use state::Work;

use super::{Outcome, Refusal};

/// The work of reading a number with many digits.
const BIG_NUMBER_WORK: u64 = 16;

/// Whether a word is this option, in any case.
pub(super) fn is(word: &[u8], option: &str) -> bool {
    word.eq_ignore_ascii_case(option.as_bytes())
}

/// The one of `options` that a word names, in any case.
pub(super) fn option(word: &[u8], options: &[&'static str]) -> Option<&'static str> {
    options.iter().copied().find(|option| is(word, option))
}

pub(super) fn integer(word: &[u8]) -> Outcome<i64> {
    resp::parse_integer(word).ok_or_else(|| errors::not_an_integer().into())
}

/// A number or an infinity, but never NaN.
pub(super) fn double(word: &[u8]) -> Option<f64> {
    // With more than 19 digits, the nearest number may take arithmetic on big numbers.
    if word.len() > 19 {
        Work::add(BIG_NUMBER_WORK);
    }
    let number: f64 = str::from_utf8(word).ok()?.parse().ok()?;
    let is_out_of_range = number.is_infinite() && word.iter().any(u8::is_ascii_digit);
    (!number.is_nan() && !is_out_of_range).then_some(number)
}

/// The sum of a counter and its increment.
pub(super) fn add(counter: i64, increment: i64) -> Outcome<i64> {
    counter.checked_add(increment).ok_or_else(|| Refusal::error("ERR increment or decrement would overflow"))
}

/// The places from `start` to `stop`, both included. Negative ones count from the end.
pub(super) fn places(start: i64, stop: i64, length: usize) -> Range<usize> {
    let signed_length = i64::try_from(length).unwrap_or(i64::MAX);
    let from_start = |place: i64| if place < 0 { place + signed_length } else { place };
    let within = |place: i64| usize::try_from(place).map_or(0, |place| place.min(length));
    let end = within(from_start(stop).saturating_add(1));
    within(from_start(start)).min(end)..end
}
