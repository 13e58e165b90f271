//! The module `table`. Each item that moves or is compared costs steps.

use std::cmp::Ordering;

use super::{Call, Entry, Returned, key, signed};
use crate::{Error, TableId, Value};

pub(super) const FUNCTIONS: &[Entry] = &[
    ("concat", concat),
    ("foreach", foreach),
    ("foreachi", foreachi),
    ("getn", |call| Ok(vec![key(list(call)?.1)])),
    ("insert", insert),
    ("maxn", maxn),
    ("remove", remove),
    ("sort", sort),
];

/// The first argument, and its length.
fn list(call: &mut Call<'_, '_>) -> Result<(TableId, i64), Error> {
    let table = call.table(0)?;
    Ok((table, signed(call.heap().length(table))))
}

fn concat(call: &mut Call<'_, '_>) -> Returned {
    let (table, length) = list(call)?;
    let separator = if call.get(1) == Value::Nil { None } else { Some(call.text(1)?) };
    let first = call.integer_or(2, 1)?;
    let last = call.integer_or(3, length)?;
    let heap = call.heap();
    let mut joined = Vec::new();
    for index in first..=last {
        let item = heap.get(table, key(index));
        let text = heap.text(item)?.ok_or_else(|| {
            Error::Message(format!("invalid value ({}) at index {index} in table for 'concat'", item.type_name()))
        })?;
        heap.append(&mut joined, &text)?;
        if index < last {
            heap.append(&mut joined, separator.as_deref().unwrap_or_default())?;
        }
    }
    call.return_string(&joined)
}

/// The second argument, which visits the entries.
fn visitor(call: &Call<'_, '_>) -> Result<Value, Error> {
    if let function @ Value::Function(_) = call.get(1) { Ok(function) } else { Err(call.wrong_type(1, "function")) }
}

/// Visits an entry. Any result but `nil` ends the visits.
fn visit(call: &mut Call<'_, '_>, function: Value, key: Value, value: Value) -> Result<Option<Value>, Error> {
    Ok(call.machine.call(function, &[key, value])?.first().copied().filter(|result| *result != Value::Nil))
}

fn foreach(call: &mut Call<'_, '_>) -> Returned {
    let table = call.table(0)?;
    let function = visitor(call)?;
    let mut last = Value::Nil;
    while let Some((key, value)) = call.heap().entry_after(table, last)? {
        if let Some(result) = visit(call, function, key, value)? {
            return Ok(vec![result]);
        }
        last = key;
    }
    Ok(Vec::new())
}

fn foreachi(call: &mut Call<'_, '_>) -> Returned {
    let (table, length) = list(call)?;
    let function = visitor(call)?;
    for index in 1..=length {
        let value = call.heap().get(table, key(index));
        if let Some(result) = visit(call, function, key(index), value)? {
            return Ok(vec![result]);
        }
    }
    Ok(Vec::new())
}

fn insert(call: &mut Call<'_, '_>) -> Returned {
    let (table, length) = list(call)?;
    let (position, value) = match *call.arguments {
        [_, value] => (length + 1, value),
        [_, _, value] => (call.integer(1)?, value),
        _ => return Err(Error::message("wrong number of arguments to 'insert'")),
    };
    let heap = call.heap();
    for index in (position..=length).rev() {
        heap.set(table, key(index + 1), heap.get(table, key(index)))?;
    }
    heap.set(table, key(position), value)?;
    Ok(Vec::new())
}

fn remove(call: &mut Call<'_, '_>) -> Returned {
    let (table, length) = list(call)?;
    let position = call.integer_or(1, length)?;
    if !(1..=length).contains(&position) {
        return Ok(Vec::new());
    }
    let heap = call.heap();
    let removed = heap.get(table, key(position));
    for index in position..=length {
        heap.set(table, key(index), heap.get(table, key(index + 1)))?;
    }
    Ok(vec![removed])
}

fn maxn(call: &mut Call<'_, '_>) -> Returned {
    let table = call.table(0)?;
    let mut key = Value::Nil;
    let mut greatest = 0.0;
    while let Some((next, _)) = call.heap().entry_after(table, key)? {
        key = next;
        if let Value::Number(number) = key {
            greatest = number.max(greatest);
        }
    }
    Ok(vec![Value::Number(greatest)])
}

/// A merge sort of a copy. Rust's own sorts cannot stop at an error, and may panic if the order is not total.
fn sort(call: &mut Call<'_, '_>) -> Returned {
    let (table, length) = list(call)?;
    if !matches!(call.get(1), Value::Nil | Value::Function(_)) {
        return Err(call.wrong_type(1, "function"));
    }
    let heap = call.heap();
    heap.charge_memory(2 * heap.length(table) * size_of::<Value>())?;
    let mut items: Vec<Value> = (1..=length).map(|index| heap.get(table, key(index))).collect();
    let mut width = 1;
    while width < items.len() {
        let mut merged = Vec::with_capacity(items.len());
        for pair in items.chunks(2 * width) {
            let (left, right) = pair.split_at(width.min(pair.len()));
            merge(call, left, right, &mut merged)?;
        }
        items = merged;
        width *= 2;
    }
    for (index, item) in (1..).zip(items) {
        call.heap().set(table, key(index), item)?;
    }
    Ok(Vec::new())
}

fn merge(call: &mut Call<'_, '_>, mut left: &[Value], mut right: &[Value], into: &mut Vec<Value>) -> Result<(), Error> {
    call.heap().charge_steps(left.len() + right.len())?;
    while let ([first, left_rest @ ..], [second, right_rest @ ..]) = (left, right) {
        if is_less(call, *second, *first)? {
            into.push(*second);
            right = right_rest;
        } else {
            into.push(*first);
            left = left_rest;
        }
    }
    into.extend(left.iter().chain(right));
    Ok(())
}

fn is_less(call: &mut Call<'_, '_>, left: Value, right: Value) -> Result<bool, Error> {
    Ok(match call.get(1) {
        Value::Nil => call.machine.order(left, right)?.is_some_and(Ordering::is_lt),
        function => call.machine.call(function, &[left, right])?.first().is_some_and(|result| result.is_true()),
    })
}
