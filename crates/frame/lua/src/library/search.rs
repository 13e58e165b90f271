//! Searches in strings: `find`, `match`, `gmatch` and `gsub`.

use std::rc::Rc;

use super::pattern::{self, Match};
use super::string::absolute;
use super::{Call, Returned, signed};
use crate::value::Callee;
use crate::{Error, Heap, Value};

/// A pattern without any of these bytes is plain text.
const SPECIAL: &[u8] = b"^$*+?.([%-";

/// The state of an iterator of `gmatch`.
pub(crate) struct Search {
    text: Rc<[u8]>,
    pattern: Rc<[u8]>,
    position: usize,
}

impl Search {
    pub(super) fn next_match(&mut self, heap: &mut Heap) -> Returned {
        let Some(found) = pattern::search(heap, &self.text, &self.pattern, self.position, false)? else {
            return Ok(Vec::new());
        };
        self.position = found.range.end + usize::from(found.range.is_empty());
        found.captures(heap, &self.text, 1)
    }
}

pub(super) fn gmatch(call: &mut Call<'_, '_>) -> Returned {
    let search = Search { text: call.text(0)?, pattern: call.text(1)?, position: 0 };
    call.heap().charge_memory(4 * size_of::<Search>())?;
    call.machine.searches.push(search);
    Ok(vec![Value::function(Callee::NextMatch(call.machine.searches.len() - 1))])
}

/// The first match from `start`, by a pattern that may begin with `^`.
fn search(heap: &mut Heap, text: &[u8], pattern: &[u8], start: usize) -> Result<Option<Match>, Error> {
    let anchored = pattern.strip_prefix(b"^");
    pattern::search(heap, text, anchored.unwrap_or(pattern), start, anchored.is_some())
}

/// The offset that the third argument names.
fn start(call: &mut Call<'_, '_>, text: &[u8]) -> Result<usize, Error> {
    Ok(absolute(call.integer_or(2, 1)?, text).saturating_sub(1).min(text.len()))
}

pub(super) fn first_match(call: &mut Call<'_, '_>) -> Returned {
    let text = call.text(0)?;
    let pattern = call.text(1)?;
    let start = start(call, &text)?;
    match search(call.heap(), &text, &pattern, start)? {
        Some(found) => found.captures(call.heap(), &text, 1),
        None => Ok(vec![Value::Nil]),
    }
}

pub(super) fn find(call: &mut Call<'_, '_>) -> Returned {
    let text = call.text(0)?;
    let pattern = call.text(1)?;
    let start = start(call, &text)?;
    call.heap().charge_steps(pattern.len())?;
    if call.get(3).is_true() || !pattern.iter().any(|byte| SPECIAL.contains(byte)) {
        return find_plain(call.heap(), &text, &pattern, start);
    }
    let Some(found) = search(call.heap(), &text, &pattern, start)? else { return Ok(vec![Value::Nil]) };
    let mut results = vec![Value::count(found.range.start + 1), Value::count(found.range.end)];
    results.extend(found.captures(call.heap(), &text, 0)?);
    Ok(results)
}

fn find_plain(heap: &mut Heap, text: &[u8], needle: &[u8], start: usize) -> Returned {
    for offset in start..=text.len() {
        heap.charge_steps(1)?;
        heap.charge_bytes(needle.len())?;
        if text[offset..].starts_with(needle) {
            return Ok(vec![Value::count(offset + 1), Value::count(offset + needle.len())]);
        }
    }
    Ok(vec![Value::Nil])
}

pub(super) fn gsub(call: &mut Call<'_, '_>) -> Returned {
    let text = call.text(0)?;
    let pattern = call.text(1)?;
    if matches!(call.get(2), Value::Nil | Value::Boolean(_)) {
        return Err(call.bad_argument(2, "string/function/table expected"));
    }
    let most = call.integer_or(3, signed(text.len()) + 1)?.min(if pattern.starts_with(b"^") { 1 } else { i64::MAX });
    let mut output = Vec::new();
    let mut copied = 0;
    let mut position = 0;
    let mut count = 0;
    while signed(count) < most
        && let Some(found) = search(call.heap(), &text, &pattern, position)?
    {
        call.heap().append(&mut output, &text[copied..found.range.start])?;
        replace(call, &text, &found, &mut output)?;
        copied = found.range.end;
        position = copied + usize::from(found.range.is_empty());
        count += 1;
    }
    call.heap().append(&mut output, &text[copied..])?;
    Ok(vec![call.heap().string(&output)?, Value::count(count)])
}

/// Appends the replacement of one match.
fn replace(call: &mut Call<'_, '_>, text: &[u8], found: &Match, output: &mut Vec<u8>) -> Result<(), Error> {
    let value = match call.get(2) {
        Value::Table(table) => {
            let key = found.capture(call.heap(), text, 0)?;
            call.heap().get(table, key)
        }
        function @ Value::Function(_) => {
            let captures = found.captures(call.heap(), text, 1)?;
            call.machine.call(function, &captures)?.first().copied().unwrap_or(Value::Nil)
        }
        _ => {
            let template = call.text(2)?;
            return expand(call.heap(), &template, text, found, output);
        }
    };
    if value.is_true() {
        append_value(call.heap(), value, output)
    } else {
        Ok(call.heap().append(output, &text[found.range.clone()])?)
    }
}

/// Appends a template, with the captures in place of `%0` to `%9`.
fn expand(heap: &mut Heap, mut template: &[u8], text: &[u8], found: &Match, output: &mut Vec<u8>) -> Result<(), Error> {
    loop {
        template = match template {
            [] => return Ok(()),
            [b'%', b'0', rest @ ..] => {
                heap.append(output, &text[found.range.clone()])?;
                rest
            }
            [b'%', digit @ b'1'..=b'9', rest @ ..] => {
                let capture = found.capture(heap, text, usize::from(digit - b'1'))?;
                append_value(heap, capture, output)?;
                rest
            }
            [b'%', byte, rest @ ..] | [byte, rest @ ..] => {
                heap.append(output, &[*byte])?;
                rest
            }
        };
    }
}

fn append_value(heap: &mut Heap, value: Value, output: &mut Vec<u8>) -> Result<(), Error> {
    let invalid = || Error::Message(format!("invalid replacement value (a {})", value.type_name()));
    let text = heap.text(value)?.ok_or_else(invalid)?;
    Ok(heap.append(output, &text)?)
}
