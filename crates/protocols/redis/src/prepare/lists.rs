//! Commands on lists, for the queues of fair locks. A list lies in one row. Knows no row's format, and no command that blocks.

use bytes::Bytes;
use resp::{Value, errors};
use state::Row;

use super::arguments::{integer, places};
use super::keyspace::{Reader, Ttl, Writer};
use super::{Outcome, Refusal};
use crate::tables::Data;

#[derive(Clone, Copy)]
enum End {
    Head,
    Tail,
}

/// A missing key is an empty list.
fn list<'r>(reader: &Reader<'_>, row: Option<&'r Row>) -> Outcome<Vec<&'r [u8]>> {
    match reader.data(row)? {
        None => Ok(Vec::new()),
        Some(Data::List(elements)) => Ok(elements),
        Some(_) => Err(Refusal::wrong_type()),
    }
}

pub(super) fn llen(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let row = reader.row(&arguments[0])?;
    Ok(Value::count(list(reader, row.as_ref())?.len()))
}

pub(super) fn lindex(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let Some(row) = reader.row(&arguments[0])? else { return Ok(Value::Null) };
    let (elements, index) = (list(reader, Some(&row))?, integer(&arguments[1])?);
    Ok(elements[places(index, index, elements.len())].first().map_or(Value::Null, Value::bulk))
}

pub(super) fn lrange(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let (start, stop) = (integer(&arguments[1])?, integer(&arguments[2])?);
    let row = reader.row(&arguments[0])?;
    let elements = list(reader, row.as_ref())?;
    Ok(Value::bulks(&elements[places(start, stop, elements.len())]))
}

fn push(writer: &mut Writer<'_, '_>, arguments: &[Bytes], end: End) -> Outcome {
    let row = writer.reader().row(&arguments[0])?;
    let (present, pushed) = (list(&writer.reader(), row.as_ref())?, arguments[1..].iter().map(|element| &element[..]));
    let elements: Vec<&[u8]> = match end {
        End::Head => pushed.rev().chain(present).collect(),
        End::Tail => present.into_iter().chain(pushed).collect(),
    };
    let length = elements.len();
    writer.put(&arguments[0], row.as_ref(), &Data::List(elements), Ttl::Keep)?;
    Ok(Value::count(length))
}

pub(super) fn lpush(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    push(writer, arguments, End::Head)
}

pub(super) fn rpush(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    push(writer, arguments, End::Tail)
}

fn pop(writer: &mut Writer<'_, '_>, arguments: &[Bytes], end: End, command: &str) -> Outcome {
    let count = match arguments {
        [_] => None,
        [_, count] => {
            let count = resp::parse_integer(count).and_then(|count| usize::try_from(count).ok());
            Some(count.ok_or_else(|| Refusal::error("ERR value is out of range, must be positive"))?)
        }
        _ => return Err(errors::wrong_arity(command).into()),
    };
    let Some(row) = writer.reader().row(&arguments[0])? else {
        return Ok(if count.is_some() { Value::NullArray } else { Value::Null });
    };
    let mut elements = list(&writer.reader(), Some(&row))?;
    let taken = count.unwrap_or(1).min(elements.len());
    let popped: Vec<&[u8]> = match end {
        End::Head => elements.drain(..taken).collect(),
        End::Tail => elements.drain(elements.len() - taken..).rev().collect(),
    };
    if taken > 0 {
        writer.put(&arguments[0], Some(&row), &Data::List(elements), Ttl::Keep)?;
    }
    Ok(if count.is_some() { Value::bulks(popped) } else { popped.first().map_or(Value::Null, Value::bulk) })
}

pub(super) fn lpop(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    pop(writer, arguments, End::Head, "lpop")
}

pub(super) fn rpop(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    pop(writer, arguments, End::Tail, "rpop")
}

/// A positive count removes from the head, a negative one from the tail, and 0 removes all.
pub(super) fn lrem(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let (count, unwanted) = (integer(&arguments[1])?, &arguments[2][..]);
    let row = writer.reader().row(&arguments[0])?;
    let mut elements = list(&writer.reader(), row.as_ref())?;
    let equal = elements.iter().filter(|element| **element == unwanted).count();
    let removed = if count == 0 { equal } else { usize::try_from(count.unsigned_abs()).unwrap_or(equal).min(equal) };
    if removed > 0 {
        let (removed_matches, mut seen) = (if count < 0 { equal - removed..equal } else { 0..removed }, 0);
        elements.retain(|element| {
            let is_equal = *element == unwanted;
            seen += usize::from(is_equal);
            !is_equal || !removed_matches.contains(&(seen - 1))
        });
        writer.put(&arguments[0], row.as_ref(), &Data::List(elements), Ttl::Keep)?;
    }
    Ok(Value::count(removed))
}
