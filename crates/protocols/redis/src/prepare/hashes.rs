//! Commands on hashes. A hash lies in one row, with its fields in the order of insertion. Knows no row's format.

use bytes::Bytes;
use resp::{Value, errors};
use state::Row;

use super::arguments::{add, integer};
use super::keyspace::{BYTES_PER_WORK, Reader, Ttl, Writer};
use super::limits::Replies;
use super::{Outcome, Refusal};
use crate::tables::Data;

type Pair<'a> = (&'a [u8], &'a [u8]);

/// A missing key is an empty hash.
fn hash<'r>(reader: &Reader<'_>, row: Option<&'r Row>) -> Outcome<Vec<Pair<'r>>> {
    match reader.data(row)? {
        None => Ok(Vec::new()),
        Some(Data::Hash(pairs)) => Ok(pairs),
        Some(_) => Err(Refusal::wrong_type()),
    }
}

fn place(reader: &Reader<'_>, pairs: &[Pair<'_>], field: &[u8]) -> Outcome<Option<usize>> {
    reader.spend_on_search(pairs.len(), field)?;
    Ok(pairs.iter().position(|(present, _)| *present == field))
}

fn value(reader: &Reader<'_>, pairs: &[Pair<'_>], field: &[u8]) -> Outcome {
    Ok(place(reader, pairs, field)?.map_or(Value::Null, |place| Value::bulk(pairs[place].1)))
}

/// Answers from the hash that the first argument names.
fn read(reader: &Reader<'_>, arguments: &[Bytes], answer: impl FnOnce(&[Pair<'_>]) -> Outcome) -> Outcome {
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
    read(reader, arguments, |pairs| Ok(Value::Integer(place(reader, pairs, &arguments[1])?.is_some().into())))
}

pub(super) fn hlen(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    read(reader, arguments, |pairs| Ok(Value::count(pairs.len())))
}

pub(super) fn hkeys(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    read(reader, arguments, |pairs| Ok(Value::bulks(pairs.iter().map(|(field, _)| field))))
}

pub(super) fn hvals(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    read(reader, arguments, |pairs| Ok(Value::bulks(pairs.iter().map(|(_, value)| value))))
}

pub(super) fn hgetall(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    read(reader, arguments, |pairs| Ok(Value::fields(pairs.iter().copied())))
}

/// Sets the fields and values behind the key, and counts the new fields.
fn set_fields(writer: &mut Writer<'_, '_>, arguments: &[Bytes], command: &str) -> Outcome {
    if arguments.len().is_multiple_of(2) {
        return Err(errors::wrong_arity(command).into());
    }
    let row = writer.reader().row(&arguments[0])?;
    let mut pairs = hash(&writer.reader(), row.as_ref())?;
    let before = pairs.len();
    for pair in arguments[1..].chunks(2) {
        match place(&writer.reader(), &pairs, &pair[0])? {
            Some(place) => pairs[place].1 = &pair[1],
            None => pairs.push((&pair[0], &pair[1])),
        }
    }
    let added = pairs.len() - before;
    writer.put(&arguments[0], row.as_ref(), &Data::Hash(pairs), Ttl::Keep)?;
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
        if let Some(place) = place(&writer.reader(), &pairs, field)? {
            pairs.remove(place);
        }
    }
    let deleted = before - pairs.len();
    if deleted > 0 {
        writer.put(&arguments[0], row.as_ref(), &Data::Hash(pairs), Ttl::Keep)?;
    }
    Ok(Value::count(deleted))
}

pub(super) fn hincrby(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let (key, field, increment) = (&arguments[0], &arguments[1], integer(&arguments[2])?);
    let row = writer.reader().row(key)?;
    let mut pairs = hash(&writer.reader(), row.as_ref())?;
    let place = place(&writer.reader(), &pairs, field)?;
    let before = place.map_or(Some(0), |place| resp::parse_integer(pairs[place].1));
    let counter = add(before.ok_or_else(|| Refusal::error("ERR hash value is not an integer"))?, increment)?;
    let text = counter.to_string();
    match place {
        Some(place) => pairs[place].1 = text.as_bytes(),
        None => pairs.push((field, text.as_bytes())),
    }
    writer.put(key, row.as_ref(), &Data::Hash(pairs), Ttl::Keep)?;
    Ok(Value::Integer(counter))
}
