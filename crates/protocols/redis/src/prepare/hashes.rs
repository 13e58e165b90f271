//! Commands on hashes. A hash keeps its fields in the order of insertion.

use bytes::Bytes;
use resp::{Value, errors};
use state::Row;

use super::arguments::{add, integer};
use super::keyspace::{Elements, Reader, Ttl, Writer};
use super::limits::{PACKED_ELEMENTS, Replies};
use super::{Outcome, Refusal};
use crate::tables::{BYTES_PER_WORK, Data, Shape};

type Pair<'a> = (&'a [u8], &'a [u8]);
type Hash<'a> = Elements<Pair<'a>>;

/// A missing key is an empty hash.
fn hash<'r>(reader: &Reader<'_>, row: Option<&'r Row>) -> Outcome<Hash<'r>> {
    match reader.data(row)? {
        None => Ok(Hash::Packed(Vec::new())),
        Some(Data::Hash(pairs)) => Ok(Hash::Packed(pairs)),
        Some(Data::Spread(spread)) if spread.shape == Shape::Hash => Ok(Hash::Spread(spread)),
        Some(_) => Err(Refusal::wrong_type()),
    }
}

fn place(reader: &Reader<'_>, pairs: &[Pair<'_>], field: &[u8]) -> Outcome<Option<usize>> {
    reader.spend_on_search(pairs.len(), field)?;
    Ok(pairs.iter().position(|(present, _)| *present == field))
}

fn find<'a>(reader: &Reader<'a>, pairs: &Hash<'a>, field: &[u8]) -> Outcome<Option<&'a [u8]>> {
    match pairs {
        Hash::Packed(pairs) => Ok(place(reader, pairs, field)?.map(|place| pairs[place].1)),
        Hash::Spread(spread) => reader.spend(0).map(|()| spread.field(reader.state, field)),
    }
}

fn value(reader: &Reader<'_>, pairs: &Hash<'_>, field: &[u8]) -> Outcome {
    Ok(find(reader, pairs, field)?.map_or(Value::Null, Value::bulk))
}

fn all<'a>(reader: &Reader<'a>, pairs: &Hash<'a>) -> impl Iterator<Item = (Bytes, &'a [u8])> {
    let pairs = match pairs {
        Hash::Packed(pairs) => pairs.iter().map(|(field, value)| (Bytes::copy_from_slice(field), *value)).collect(),
        Hash::Spread(spread) => spread.pairs(reader.state),
    };
    pairs.into_iter()
}

fn set<'a>(writer: &mut Writer<'_, '_>, pairs: &mut Hash<'a>, field: &'a [u8], value: &'a [u8]) -> Outcome<()> {
    match pairs {
        Hash::Packed(pairs) => match place(&writer.reader(), pairs, field)? {
            Some(place) => pairs[place].1 = value,
            None => pairs.push((field, value)),
        },
        Hash::Spread(spread) => {
            writer.reader().spend(0)?;
            spread.set_field(writer.transaction, field, value);
        }
    }
    Ok(())
}

/// Answers from the hash that the first argument names.
fn read(reader: &Reader<'_>, arguments: &[Bytes], answer: impl FnOnce(&Hash<'_>) -> Outcome) -> Outcome {
    let row = reader.row(&arguments[0])?;
    answer(&hash(reader, row.as_ref())?)
}

pub(super) fn hget(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    read(reader, arguments, |pairs| value(reader, pairs, &arguments[1]))
}

pub(super) fn hmget(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    read(reader, arguments, |pairs| {
        let mut replies = Replies::new(reader.limits);
        for field in &arguments[1..] {
            let value = value(reader, pairs, field)?;
            // One large field can be named many times.
            reader.spend(value.as_bytes().map_or(0, <[u8]>::len) / BYTES_PER_WORK)?;
            replies.push(value)?;
        }
        Ok(replies.finish())
    })
}

pub(super) fn hexists(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    read(reader, arguments, |pairs| Ok(Value::Integer(find(reader, pairs, &arguments[1])?.is_some().into())))
}

pub(super) fn hlen(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    read(reader, arguments, |pairs| Ok(Value::count(pairs.len())))
}

pub(super) fn hkeys(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    read(reader, arguments, |pairs| Ok(Value::Array(all(reader, pairs).map(|(field, _)| Value::Bulk(field)).collect())))
}

pub(super) fn hvals(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    read(reader, arguments, |pairs| Ok(Value::bulks(all(reader, pairs).map(|(_, value)| value))))
}

pub(super) fn hgetall(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    read(reader, arguments, |pairs| {
        Ok(Value::Map(all(reader, pairs).map(|(field, value)| (Value::Bulk(field), Value::bulk(value))).collect()))
    })
}

/// Sets the fields and values behind the key, and counts the new fields.
fn set_fields(writer: &mut Writer<'_, '_>, arguments: &[Bytes], command: &str) -> Outcome {
    if arguments.len().is_multiple_of(2) {
        return Err(errors::wrong_arity(command).into());
    }
    let mut added = 0;
    // In parts, so that the hash is spread before searches in its row take long.
    for part in arguments[1..].chunks(2 * PACKED_ELEMENTS) {
        let row = writer.reader().row(&arguments[0])?;
        let mut pairs = hash(&writer.reader(), row.as_ref())?;
        let before = pairs.len();
        for pair in part.chunks(2) {
            set(writer, &mut pairs, &pair[0], &pair[1])?;
        }
        added += pairs.len() - before;
        writer.put(&arguments[0], row.as_ref(), &pairs.into_data(Data::Hash), Ttl::Keep)?;
    }
    Ok(Value::count(added))
}

pub(super) fn hset(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    set_fields(writer, arguments, "hset")
}

pub(super) fn hmset(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    set_fields(writer, arguments, "hmset").map(|_| Value::ok())
}

pub(super) fn hsetnx(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    match hexists(&writer.reader(), arguments)? {
        Value::Integer(0) => hset(writer, arguments),
        _ => Ok(Value::Integer(0)),
    }
}

pub(super) fn hdel(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let row = writer.reader().row(&arguments[0])?;
    let mut pairs = hash(&writer.reader(), row.as_ref())?;
    let before = pairs.len();
    for field in &arguments[1..] {
        match &mut pairs {
            Hash::Packed(pairs) => {
                if let Some(place) = place(&writer.reader(), pairs, field)? {
                    pairs.remove(place);
                }
            }
            Hash::Spread(spread) => {
                writer.reader().spend(0)?;
                spread.remove_field(writer.transaction, field);
            }
        }
    }
    let deleted = before - pairs.len();
    if deleted > 0 {
        writer.put(&arguments[0], row.as_ref(), &pairs.into_data(Data::Hash), Ttl::Keep)?;
    }
    Ok(Value::count(deleted))
}

pub(super) fn hincrby(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let key = &arguments[0];
    let field = &arguments[1];
    let increment = integer(&arguments[2])?;
    let row = writer.reader().row(key)?;
    let mut pairs = hash(&writer.reader(), row.as_ref())?;
    let before = find(&writer.reader(), &pairs, field)?.map_or(Some(0), resp::parse_integer);
    let counter = add(before.ok_or_else(|| Refusal::error("ERR hash value is not an integer"))?, increment)?;
    let text = counter.to_string();
    set(writer, &mut pairs, field, text.as_bytes())?;
    writer.put(key, row.as_ref(), &pairs.into_data(Data::Hash), Ttl::Keep)?;
    Ok(Value::Integer(counter))
}
