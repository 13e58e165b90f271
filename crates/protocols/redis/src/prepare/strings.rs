//! Commands on strings and counters.

use bytes::Bytes;
use resp::{Value, errors};
use state::Row;

use super::arguments::{add, integer, option, places};
use super::expiry::Time;
use super::keyspace::{Reader, Ttl, Writer};
use super::limits::Replies;
use super::{Outcome, Refusal, decimals, expiry, keys};
use crate::tables::Data;

fn string<'r>(reader: &Reader<'_>, row: Option<&'r Row>) -> Outcome<Option<&'r [u8]>> {
    match reader.data(row)? {
        None => Ok(None),
        Some(Data::String(bytes)) => Ok(Some(bytes)),
        Some(_) => Err(Refusal::wrong_type()),
    }
}

pub(super) fn get(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let row = reader.row(&arguments[0])?;
    Ok(string(reader, row.as_ref())?.map_or(Value::Null, Value::bulk))
}

pub(super) fn strlen(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let row = reader.row(&arguments[0])?;
    Ok(Value::count(string(reader, row.as_ref())?.map_or(0, <[u8]>::len)))
}

pub(super) fn getrange(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let start = integer(&arguments[1])?;
    let stop = integer(&arguments[2])?;
    let row = reader.row(&arguments[0])?;
    let bytes = string(reader, row.as_ref())?.unwrap_or_default();
    if stop < start && start < 0 {
        return Ok(Value::bulk(""));
    }
    // Unlike in a list, an end before the first byte means the first byte.
    let first = -i64::try_from(bytes.len()).unwrap_or(i64::MAX);
    Ok(Value::bulk(&bytes[places(start, stop.max(first), bytes.len())]))
}

pub(super) fn mget(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let mut replies = Replies::new(reader.limits);
    for key in arguments {
        let row = reader.row(key)?;
        replies.push(match reader.data(row.as_ref())? {
            Some(Data::String(bytes)) => Value::bulk(bytes),
            _ => Value::Null,
        })?;
    }
    Ok(replies.finish())
}

/// The options of `SET` and `GETEX`. Each has its name in lower case, and its argument or an empty one.
#[derive(Default)]
struct SetOptions<'a> {
    condition: Option<(&'static str, &'a [u8])>,
    ttl: Option<(&'static str, &'a [u8])>,
    is_get: bool,
}

impl<'a> SetOptions<'a> {
    fn parse(words: &'a [Bytes], names: &[&'static str]) -> Outcome<SetOptions<'a>> {
        let mut options = SetOptions::default();
        let mut words = words.iter();
        while let Some(word) = words.next() {
            let name = option(word, names).ok_or_else(Refusal::syntax)?;
            let place = match name {
                "get" => {
                    options.is_get = true;
                    continue;
                }
                "nx" | "xx" | "ifeq" | "ifne" => &mut options.condition,
                _ => &mut options.ttl,
            };

            let argument: &[u8] = if matches!(name, "nx" | "xx" | "keepttl" | "persist") {
                &[]
            } else {
                words.next().ok_or_else(Refusal::syntax)?
            };

            // An option may be repeated, but it excludes the others of its kind.
            if place.replace((name, argument)).is_some_and(|(earlier, _)| earlier != name) {
                return Err(Refusal::syntax());
            }
        }
        Ok(options)
    }

    fn ttl(&self, now: u64) -> Outcome<Ttl> {
        let Some((name, word)) = self.ttl else { return Ok(Ttl::None) };
        Time::of_option(name).map_or(Ok(Ttl::Keep), |time| time.positive_ttl(word, now, "set"))
    }
}

pub(super) fn set(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    const NAMES: [&str; 10] = ["nx", "xx", "ifeq", "ifne", "ex", "px", "exat", "pxat", "keepttl", "get"];
    let key = &arguments[0];
    let options = SetOptions::parse(&arguments[2..], &NAMES)?;
    let ttl = options.ttl(writer.now())?;
    let row = writer.reader().row(key)?;
    let needs_value = options.is_get || matches!(options.condition, Some(("ifeq" | "ifne", _)));
    let before = if needs_value { string(&writer.reader(), row.as_ref())? } else { None };
    let is_set = match options.condition {
        None => true,
        Some(("nx", _)) => row.is_none(),
        Some(("xx", _)) => row.is_some(),
        Some(("ifeq", expected)) => before == Some(expected),
        Some((_, unexpected)) => before != Some(unexpected),
    };
    if is_set {
        writer.put(key, row.as_ref(), &Data::String(&arguments[1]), ttl)?;
    }
    Ok(match before {
        Some(before) if options.is_get => Value::bulk(before),
        _ if is_set && !options.is_get => Value::ok(),
        _ => Value::Null,
    })
}

/// Sets a key of any type.
fn overwrite(writer: &mut Writer<'_, '_>, key: &[u8], value: &[u8], ttl: Ttl) -> Outcome {
    let row = writer.reader().row(key)?;
    writer.put(key, row.as_ref(), &Data::String(value), ttl)?;
    Ok(Value::ok())
}

pub(super) fn setex(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let ttl = Time::Seconds.positive_ttl(&arguments[1], writer.now(), "setex")?;
    overwrite(writer, &arguments[0], &arguments[2], ttl)
}

pub(super) fn psetex(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let ttl = Time::Milliseconds.positive_ttl(&arguments[1], writer.now(), "psetex")?;
    overwrite(writer, &arguments[0], &arguments[2], ttl)
}

pub(super) fn setnx(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    msetnx(writer, arguments)
}

pub(super) fn mset(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    if !arguments.len().is_multiple_of(2) {
        return Err(errors::wrong_arity("mset").into());
    }
    for pair in arguments.chunks(2) {
        overwrite(writer, &pair[0], &pair[1], Ttl::None)?;
    }
    Ok(Value::ok())
}

pub(super) fn msetnx(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    if !arguments.len().is_multiple_of(2) {
        return Err(errors::wrong_arity("msetnx").into());
    }
    for key in arguments.iter().step_by(2) {
        if writer.reader().row(key)?.is_some() {
            return Ok(Value::Integer(0));
        }
    }
    mset(writer, arguments)?;
    Ok(Value::Integer(1))
}

pub(super) fn getset(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let before = get(&writer.reader(), arguments)?;
    overwrite(writer, &arguments[0], &arguments[1], Ttl::None)?;
    Ok(before)
}

pub(super) fn getdel(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let before = get(&writer.reader(), arguments)?;
    keys::del(writer, arguments)?;
    Ok(before)
}

pub(super) fn getex(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let key = &arguments[0];
    let options = SetOptions::parse(&arguments[1..], &["ex", "px", "exat", "pxat", "persist"])?;
    let row = writer.reader().row(key)?;
    let Some(value) = string(&writer.reader(), row.as_ref())? else { return Ok(Value::Null) };

    if let Some((name, word)) = options.ttl {
        match Time::of_option(name) {
            Some(time) => {
                writer.put(key, row.as_ref(), &Data::String(value), time.positive_ttl(word, writer.now(), "getex")?)?;
            }
            None => drop(expiry::persist(writer, arguments)?),
        }
    }
    Ok(Value::bulk(value))
}

/// Redis's compare-and-delete.
pub(super) fn delex(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let (key, condition, value) = match arguments {
        [_] => return keys::del(writer, arguments),
        [key, condition, value] => (key, condition, value),
        _ => return Err(errors::wrong_arity("delex").into()),
    };
    let row = writer.reader().row(key)?;
    let is_equal = match writer.reader().data(row.as_ref())? {
        None => return Ok(Value::Integer(0)),
        Some(Data::String(present)) => present == &value[..],
        Some(_) => return Err(Refusal::error("ERR Key should be of string type if conditions are specified")),
    };
    let condition = option(condition, &["ifeq", "ifne"]);
    let condition = condition.ok_or_else(|| Refusal::error("ERR Invalid condition. Use IFEQ or IFNE"))?;
    Ok(Value::Integer((is_equal == (condition == "ifeq") && writer.delete(key, row.as_ref())).into()))
}

/// Valkey's compare-and-delete.
pub(super) fn delifeq(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let row = writer.reader().row(&arguments[0])?;
    let is_equal = string(&writer.reader(), row.as_ref())? == Some(&arguments[1][..]);
    Ok(Value::Integer((is_equal && writer.delete(&arguments[0], row.as_ref())).into()))
}

fn increase(writer: &mut Writer<'_, '_>, key: &[u8], increment: i64) -> Outcome {
    let row = writer.reader().row(key)?;
    let counter = add(string(&writer.reader(), row.as_ref())?.map_or(Ok(0), integer)?, increment)?;
    writer.put(key, row.as_ref(), &Data::String(counter.to_string().as_bytes()), Ttl::Keep)?;
    Ok(Value::Integer(counter))
}

pub(super) fn incr(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    increase(writer, &arguments[0], 1)
}

pub(super) fn decr(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    increase(writer, &arguments[0], -1)
}

pub(super) fn incrby(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    increase(writer, &arguments[0], integer(&arguments[1])?)
}

pub(super) fn decrby(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let increment = integer(&arguments[1])?.checked_neg();
    increase(writer, &arguments[0], increment.ok_or_else(|| Refusal::error("ERR decrement would overflow"))?)
}

pub(super) fn incrbyfloat(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let key = &arguments[0];
    let row = writer.reader().row(key)?;
    let sum = decimals::sum(string(&writer.reader(), row.as_ref())?.unwrap_or(b"0"), &arguments[1])?;
    writer.put(key, row.as_ref(), &Data::String(sum.as_bytes()), Ttl::Keep)?;
    Ok(Value::bulk(sum))
}
