//! The module `string`, and its functions without patterns.

use super::{Call, Entry, Returned, format, search, signed, unsigned};
use crate::{Refusal, Value};

pub(super) const FUNCTIONS: &[Entry] = &[
    ("byte", byte),
    ("char", from_codes),
    ("dump", |_| Err(Refusal::Unsupported("string.dump").into())),
    ("find", search::find),
    ("format", format::format),
    ("gfind", search::gmatch),
    ("gmatch", search::gmatch),
    ("gsub", search::gsub),
    ("len", |call| Ok(vec![Value::count(call.text(0)?.len())])),
    ("lower", |call| changed(call, <[u8]>::make_ascii_lowercase)),
    ("match", search::first_match),
    ("rep", rep),
    ("reverse", |call| changed(call, <[u8]>::reverse)),
    ("sub", sub),
    ("upper", |call| changed(call, <[u8]>::make_ascii_uppercase)),
];

/// Bytes that are changed one by one in a step.
const BYTES_PER_STEP: usize = 8;

/// A position from 1. A negative one counts from the end.
pub(super) fn absolute(position: i64, text: &[u8]) -> usize {
    unsigned(if position < 0 { signed(text.len()) + position + 1 } else { position })
}

/// The bytes between two positions, both included.
fn between(text: &[u8], first: i64, last: i64) -> &[u8] {
    text.get(absolute(first, text).saturating_sub(1)..absolute(last, text).min(text.len())).unwrap_or_default()
}

fn sub(call: &mut Call<'_, '_>) -> Returned {
    let text = call.text(0)?;
    let first = call.integer(1)?;
    let last = call.integer_or(2, -1)?;
    call.return_string(between(&text, first, last))
}

fn byte(call: &mut Call<'_, '_>) -> Returned {
    let text = call.text(0)?;
    let first = call.integer_or(1, 1)?;
    let bytes = between(&text, first, call.integer_or(2, first)?);
    call.heap().charge_memory(bytes.len() * size_of::<Value>())?;
    Ok(bytes.iter().map(|byte| Value::Number(f64::from(*byte))).collect())
}

fn from_codes(call: &mut Call<'_, '_>) -> Returned {
    let mut bytes = Vec::new();
    for index in 0..call.arguments.len() {
        bytes.push(u8::try_from(call.integer(index)?).map_err(|_| call.bad_argument(index, "invalid value"))?);
    }
    call.return_string(&bytes)
}

fn changed(call: &mut Call<'_, '_>, change: fn(&mut [u8])) -> Returned {
    let text = call.text(0)?;
    call.heap().charge_steps(text.len() / BYTES_PER_STEP)?;
    let mut bytes = Vec::new();
    call.heap().append(&mut bytes, &text)?;
    change(&mut bytes);
    call.return_string(&bytes)
}

fn rep(call: &mut Call<'_, '_>) -> Returned {
    let text = call.text(0)?;
    let count = unsigned(call.integer(1)?);
    call.heap().charge_memory(text.len().saturating_mul(count))?;
    call.return_string(&text.repeat(if text.is_empty() { 0 } else { count }))
}
