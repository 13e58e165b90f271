//! Global functions: types, conversions, iteration and errors.

use super::{Call, Entry, Returned, functions, key, signed, unsigned};
use crate::value::{Callee, Function};
use crate::{Error, Value, number};

pub(super) const FUNCTIONS: &[Entry] = &[
    ("assert", assert),
    ("error", error),
    ("ipairs", |call| Ok(vec![Value::function(Callee::NextItem), Value::Table(call.table(0)?), key(0)])),
    ("next", next),
    ("pairs", pairs),
    ("pcall", pcall),
    ("rawequal", |call| Ok(vec![Value::Boolean(call.any(0)? == call.any(1)?)])),
    ("rawget", |call| Ok(vec![call.machine.heap.get(call.table(0)?, call.any(1)?)])),
    ("rawset", rawset),
    ("select", select),
    ("tonumber", tonumber),
    ("tostring", tostring),
    ("type", |call| call.return_string(call.any(0)?.type_name().as_bytes())),
    ("unpack", unpack),
    ("xpcall", xpcall),
];

fn assert(call: &mut Call<'_, '_>) -> Returned {
    if call.any(0)?.is_true() {
        return Ok(call.arguments.to_vec());
    }
    if call.get(1) == Value::Nil {
        return Err(Error::message("assertion failed!"));
    }
    let message = call.text(1)?;
    Err(Error::Raised(call.machine.with_position(1, &message)?))
}

fn error(call: &mut Call<'_, '_>) -> Returned {
    let value = call.get(0);
    let level = unsigned(call.integer_or(1, 1)?);
    Err(Error::Raised(match call.heap().text(value)? {
        Some(message) if level > 0 => call.machine.with_position(level, &message)?,
        _ => value,
    }))
}

fn next(call: &mut Call<'_, '_>) -> Returned {
    let table = call.table(0)?;
    let key = call.get(1);
    Ok(call.heap().entry_after(table, key)?.map_or_else(|| vec![Value::Nil], |(key, value)| vec![key, value]))
}

fn pairs(call: &mut Call<'_, '_>) -> Returned {
    let (_, next) = functions(0).find(|(name, _)| *name == "next").expect("the library has next");
    Ok(vec![next, Value::Table(call.table(0)?), Value::Nil])
}

/// The iterator of `ipairs`.
pub(super) fn next_item(call: &mut Call<'_, '_>) -> Returned {
    let table = call.table(0)?;
    let key = key(call.integer(1)? + 1);
    let value = call.heap().get(table, key);
    Ok(if value == Value::Nil { Vec::new() } else { vec![key, value] })
}

fn pcall(call: &mut Call<'_, '_>) -> Returned {
    let function = call.any(0)?;
    Ok(match call.machine.protected_call(function, &call.arguments[1..])? {
        Ok(results) => [&[Value::Boolean(true)], &results[..]].concat(),
        Err(error) => vec![Value::Boolean(false), call.machine.host.caught(call.machine.heap, error)],
    })
}

fn xpcall(call: &mut Call<'_, '_>) -> Returned {
    let function = call.get(0);
    let handler = call.any(1)?;
    let error = match call.machine.protected_call(function, &[])? {
        Ok(results) => return Ok([&[Value::Boolean(true)], &results[..]].concat()),
        Err(error) => error,
    };
    let handled = match call.machine.protected_call(handler, &[error])? {
        Ok(results) => results.first().copied().unwrap_or(Value::Nil),
        Err(_) => call.heap().string(b"error in error handling")?,
    };
    Ok(vec![Value::Boolean(false), handled])
}

fn rawset(call: &mut Call<'_, '_>) -> Returned {
    let table = call.table(0)?;
    let key = call.any(1)?;
    let value = call.any(2)?;
    call.heap().set(table, key, value)?;
    Ok(vec![Value::Table(table)])
}

fn select(call: &mut Call<'_, '_>) -> Returned {
    if let Value::String(selector) = call.get(0)
        && call.heap().bytes(selector).starts_with(b"#")
    {
        return Ok(vec![Value::count(call.arguments.len() - 1)]);
    }
    let index = call.integer(0)?;
    let first = if index < 0 { signed(call.arguments.len()) + index } else { index };
    if first < 1 {
        return Err(call.bad_argument(0, "index out of range"));
    }
    Ok(call.arguments.get(unsigned(first)..).unwrap_or_default().to_vec())
}

fn tonumber(call: &mut Call<'_, '_>) -> Returned {
    let value = call.any(0)?;
    let number = match u32::try_from(call.integer_or(1, 10)?) {
        Ok(10) => call.heap().number(value)?,
        Ok(base @ 2..=36) => {
            let text = call.text(0)?;
            call.heap().charge_steps(text.len())?;
            number::parse_in_base(&text, base)
        }
        _ => return Err(call.bad_argument(1, "base out of range")),
    };
    Ok(vec![number.map_or(Value::Nil, Value::Number)])
}

fn tostring(call: &mut Call<'_, '_>) -> Returned {
    let text = match call.any(0)? {
        string @ Value::String(_) => return Ok(vec![string]),
        Value::Number(_) => {
            let text = call.text(0)?;
            return call.return_string(&text);
        }
        Value::Nil => "nil".to_owned(),
        Value::Boolean(boolean) => boolean.to_string(),
        Value::Table(table) => format!("table: {:#010x}", table.0),
        Value::Function(Function(Callee::Closure(closure))) => format!("function: {closure:#010x}"),
        Value::Function(_) => "function: builtin".to_owned(),
    };
    call.return_string(text.as_bytes())
}

fn unpack(call: &mut Call<'_, '_>) -> Returned {
    let table = call.table(0)?;
    let length = signed(call.heap().length(table));
    let first = call.integer_or(1, 1)?;
    let last = call.integer_or(2, length)?;
    let heap = call.heap();
    heap.charge_memory(unsigned(last - first + 1).saturating_mul(size_of::<Value>()))?;
    heap.charge_steps(unsigned(last - first + 1))?;
    Ok((first..=last).map(|index| heap.get(table, key(index))).collect())
}
