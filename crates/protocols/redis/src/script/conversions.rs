//! Conversions between replies and Lua's values, by the rules of Redis for RESP2.

use bytes::Bytes;
use lua::{Error, Heap, Refusal, TableId};
use resp::Value;

/// Levels of tables in a reply. It also ends a table that contains itself.
const DEPTH_MAX: usize = 32;

/// Steps of writing a number as text.
const NUMBER_STEPS: usize = 16;

/// Fields by which a table stands for a type of RESP3, with the field's type and a name for the refusal.
const RESP3_FIELDS: [(&str, &str, &str); 5] = [
    ("double", "number", "a reply with the field double"),
    ("big_number", "string", "a reply with the field big_number"),
    ("verbatim_string", "table", "a reply with the field verbatim_string"),
    ("map", "table", "a reply with the field map"),
    ("set", "table", "a reply with the field set"),
];

/// A command's reply as a script sees it.
pub(super) fn from_reply(heap: &mut Heap, reply: &Value) -> Result<lua::Value, Error> {
    Ok(match reply {
        Value::Simple(status) => record(heap, "ok", status.as_bytes())?,
        Value::Error(error) => record(heap, "err", error.as_bytes())?,
        Value::OverLimit(refusal) => record(heap, "err", refusal.error.as_bytes())?,
        Value::Integer(integer) => lua::Value::Number(*integer as f64),
        Value::Boolean(boolean) => lua::Value::Number(f64::from(u8::from(*boolean))),
        Value::Bulk(bytes) | Value::Verbatim(bytes) => heap.string(bytes)?,
        Value::Double(double) => heap.string(resp::format_double(*double).as_bytes())?,
        Value::Null | Value::NullArray => lua::Value::Boolean(false),
        Value::Array(items) | Value::Set(items) | Value::Push(items) => list(heap, items.iter())?,
        Value::Map(pairs) => list(heap, pairs.iter().flat_map(|(name, value)| [name, value]))?,
    })
}

fn list<'a>(heap: &mut Heap, items: impl Iterator<Item = &'a Value>) -> Result<lua::Value, Error> {
    let items = items.map(|item| from_reply(heap, item)).collect::<Result<Vec<_>, _>>()?;
    Ok(lua::Value::Table(heap.new_table(&items)?))
}

/// A table with one string, such as `{ok = "OK"}`.
pub(super) fn record(heap: &mut Heap, field: &str, text: &[u8]) -> Result<lua::Value, Error> {
    let text = heap.string(text)?;
    Ok(lua::Value::Table(heap.new_record(&[(field, text)])?))
}

/// An argument of `redis.call` as a word of a command. Only strings and numbers have one.
pub(super) fn to_word(heap: &mut Heap, value: lua::Value) -> Result<Option<Bytes>, Refusal> {
    Ok(match value {
        lua::Value::String(string) => {
            let bytes = heap.bytes(string);
            heap.charge_memory(size_of::<Bytes>() + bytes.len())?;
            Some(Bytes::copy_from_slice(&bytes))
        }
        // Lua's own text has only 14 digits, which is too few for a time in microseconds.
        lua::Value::Number(number) => {
            heap.charge_steps(NUMBER_STEPS)?;
            let is_integer = number.fract() == 0.0 && number.abs() < 9e18;
            let text = if is_integer { lua::truncate(number).to_string() } else { resp::format_double(number) };
            heap.charge_memory(size_of::<Bytes>() + text.len())?;
            Some(Bytes::from(text))
        }
        _ => None,
    })
}

/// A script's result as the client gets it.
pub(super) fn to_reply(heap: &mut Heap, value: lua::Value) -> Result<Value, Refusal> {
    nested_reply(heap, value, 0)
}

fn nested_reply(heap: &mut Heap, value: lua::Value, depth: usize) -> Result<Value, Refusal> {
    // A table may appear many times, so a reply can be far larger than the heap.
    heap.charge_steps(1)?;
    heap.charge_memory(2 * size_of::<Value>())?;
    Ok(match value {
        lua::Value::Nil | lua::Value::Boolean(false) | lua::Value::Function(_) => Value::Null,
        lua::Value::Boolean(true) => Value::Integer(1),
        lua::Value::Number(number) => Value::Integer(lua::truncate(number)),
        lua::Value::String(_) => to_word(heap, value)?.map_or(Value::Null, Value::Bulk),
        lua::Value::Table(_) if depth == DEPTH_MAX => {
            return Err(Refusal::Depth { of: "tables in its reply", limit: DEPTH_MAX });
        }
        lua::Value::Table(table) => table_reply(heap, table, depth)?,
    })
}

fn table_reply(heap: &mut Heap, table: TableId, depth: usize) -> Result<Value, Refusal> {
    heap.charge_steps(2 * (2 + RESP3_FIELDS.len()))?;
    if let Some(error) = line_of(heap, heap.field(table, "err"))? {
        return Ok(Value::Error(error));
    }
    if let Some(status) = line_of(heap, heap.field(table, "ok"))? {
        return Ok(Value::Simple(status));
    }
    if let Some((.., name)) = RESP3_FIELDS.iter().find(|(field, kind, _)| heap.field(table, field).type_name() == *kind)
    {
        return Err(Refusal::Unsupported(name));
    }
    let mut items = Vec::new();
    loop {
        match heap.get(table, lua::Value::count(items.len() + 1)) {
            lua::Value::Nil => return Ok(Value::Array(items)),
            item => items.push(nested_reply(heap, item, depth + 1)?),
        }
    }
}

/// The text of an error that a script did not catch, with its code.
pub(super) fn to_error(heap: &mut Heap, error: lua::Value) -> Result<String, Refusal> {
    let line = match error {
        lua::Value::Table(table) => line_of(heap, heap.field(table, "err"))?,
        lua::Value::Nil => Some("ERR nil".to_owned()),
        lua::Value::Boolean(boolean) => Some(format!("ERR {boolean}")),
        _ => heap.text(error)?.map(|text| charged_line(heap, &text)).transpose()?.map(|line| format!("ERR {line}")),
    };
    Ok(line.unwrap_or_else(|| "ERR unknown error".to_owned()))
}

/// A string as a status or an error.
fn line_of(heap: &mut Heap, value: lua::Value) -> Result<Option<String>, Refusal> {
    let lua::Value::String(string) = value else { return Ok(None) };
    let bytes = heap.bytes(string);
    charged_line(heap, &bytes).map(Some)
}

fn charged_line(heap: &mut Heap, bytes: &[u8]) -> Result<String, Refusal> {
    // A byte that is no UTF-8 becomes three.
    heap.charge_memory(3 * bytes.len())?;
    heap.charge_steps(bytes.len() / 4)?;
    Ok(one_line(bytes))
}

/// Text without line breaks.
pub(super) fn one_line(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).replace(['\r', '\n'], " ")
}
