//! Commands on lists, for the queues and signals of locks.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use resp::{Value, errors};
use state::Row;

use super::arguments::{double, integer, places};
use super::keyspace::{Elements, Reader, Ttl, Writer};
use super::{Outcome, Refusal};
use crate::tables::{Data, End, Shape};

type List<'a> = Elements<&'a [u8]>;

/// An element, behind a number that rises from the head to the tail.
type Found = (u64, Bytes);

/// A missing key is an empty list.
fn list<'r>(reader: &Reader<'_>, row: Option<&'r Row>) -> Outcome<List<'r>> {
    match reader.data(row)? {
        None => Ok(List::Packed(Vec::new())),
        Some(Data::List(elements)) => Ok(List::Packed(elements)),
        Some(Data::Spread(spread)) if spread.shape == Shape::List => Ok(List::Spread(spread)),
        Some(_) => Err(Refusal::wrong_type()),
    }
}

fn at(reader: &Reader<'_>, elements: &List<'_>, places: Range<usize>) -> Vec<Found> {
    match elements {
        List::Packed(elements) => places.map(|place| (place as u64, Bytes::copy_from_slice(elements[place]))).collect(),
        List::Spread(spread) => spread.ordered(reader.state, places),
    }
}

fn reply((_, element): Found) -> Value {
    Value::Bulk(element)
}

/// Stores a list without the elements `unwanted`, which are in the list's order.
fn remove(
    writer: &mut Writer<'_, '_>,
    key: &[u8],
    row: &Row,
    mut elements: List<'_>,
    unwanted: &[Found],
) -> Outcome<()> {
    match &mut elements {
        List::Packed(elements) => {
            let mut places = 0..;
            let mut unwanted = unwanted.iter().peekable();
            elements.retain(|_| {
                let place = places.next();
                unwanted.next_if(|(order, _)| Some(*order) == place).is_none()
            });
        }
        List::Spread(spread) => {
            for (order, element) in unwanted {
                writer.reader().spend(0)?;
                spread.remove_ordered(writer.transaction, *order, element);
            }
        }
    }

    writer.put(key, Some(row), &elements.into_data(Data::List), Ttl::Keep)
}

pub(super) fn llen(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let row = reader.row(&arguments[0])?;
    Ok(Value::count(list(reader, row.as_ref())?.len()))
}

pub(super) fn lindex(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let Some(row) = reader.row(&arguments[0])? else { return Ok(Value::Null) };
    let elements = list(reader, Some(&row))?;
    let index = integer(&arguments[1])?;
    Ok(at(reader, &elements, places(index, index, elements.len())).pop().map_or(Value::Null, reply))
}

pub(super) fn lrange(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    let start = integer(&arguments[1])?;
    let stop = integer(&arguments[2])?;
    let row = reader.row(&arguments[0])?;
    let elements = list(reader, row.as_ref())?;
    Ok(Value::Array(at(reader, &elements, places(start, stop, elements.len())).into_iter().map(reply).collect()))
}

fn push(writer: &mut Writer<'_, '_>, arguments: &[Bytes], end: End) -> Outcome {
    let row = writer.reader().row(&arguments[0])?;
    let present = list(&writer.reader(), row.as_ref())?;
    let pushed = arguments[1..].iter().map(|element| &element[..]);
    let elements = match (present, end) {
        (List::Packed(present), End::Head) => List::Packed(pushed.rev().chain(present).collect()),
        (List::Packed(present), End::Tail) => List::Packed(present.into_iter().chain(pushed).collect()),
        (List::Spread(mut spread), _) => {
            for element in pushed {
                writer.reader().spend(0)?;
                spread.push(writer.transaction, end, element);
            }
            List::Spread(spread)
        }
    };
    let length = elements.len();
    writer.put(&arguments[0], row.as_ref(), &elements.into_data(Data::List), Ttl::Keep)?;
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
    let elements = list(&writer.reader(), Some(&row))?;

    let taken = count.unwrap_or(1).min(elements.len());
    let first = if matches!(end, End::Head) { 0 } else { elements.len() - taken };
    let mut popped = at(&writer.reader(), &elements, first..first + taken);
    if taken > 0 {
        remove(writer, &arguments[0], &row, elements, &popped)?;
    }

    if matches!(end, End::Tail) {
        popped.reverse();
    }
    let mut replies = popped.into_iter().map(reply);
    Ok(if count.is_some() { Value::Array(replies.collect()) } else { replies.next().unwrap_or(Value::Null) })
}

pub(super) fn lpop(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    pop(writer, arguments, End::Head, "lpop")
}

pub(super) fn rpop(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    pop(writer, arguments, End::Tail, "rpop")
}

/// The timeout of `BLPOP` and `BRPOP`, from its seconds. `None` is no limit.
pub(crate) fn pop_timeout(word: &[u8]) -> Result<Option<Duration>, Value> {
    match double(word) {
        None => Err(Value::error("ERR timeout is not a float or out of range")),
        Some(0.0) => Ok(None),
        Some(..0.0) => Err(Value::error("ERR timeout is negative")),
        Some(seconds @ ..9e15) => Ok(Some(Duration::from_secs_f64(seconds))),
        Some(_) => Err(Value::error("ERR timeout is out of range")),
    }
}

/// Pops from the first key that exists. The leader never waits: the client's member does, outside transactions and scripts.
fn pop_first(writer: &mut Writer<'_, '_>, arguments: &[Bytes], end: End) -> Outcome {
    let (keys, timeout) = arguments.split_at(arguments.len() - 1);
    pop_timeout(&timeout[0])?;
    for key in keys.chunks(1) {
        if let element @ Value::Bulk(_) = pop(writer, key, end, "blpop")? {
            return Ok(Value::Array(vec![Value::Bulk(key[0].clone()), element]));
        }
    }
    Ok(Value::NullArray)
}

pub(super) fn blpop(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    pop_first(writer, arguments, End::Head)
}

pub(super) fn brpop(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    pop_first(writer, arguments, End::Tail)
}

/// It counts as a change for `WATCH` also if it removes nothing, as in Redis.
pub(super) fn ltrim(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let start = integer(&arguments[1])?;
    let stop = integer(&arguments[2])?;
    let Some(row) = writer.reader().row(&arguments[0])? else { return Ok(Value::ok()) };
    let elements = list(&writer.reader(), Some(&row))?;
    let kept = places(start, stop, elements.len());
    let mut unwanted = at(&writer.reader(), &elements, 0..kept.start);
    unwanted.extend(at(&writer.reader(), &elements, kept.end..elements.len()));
    remove(writer, &arguments[0], &row, elements, &unwanted)?;
    Ok(Value::ok())
}

/// A positive count removes from the head, a negative one from the tail, and 0 removes all.
pub(super) fn lrem(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let count = integer(&arguments[1])?;
    let unwanted = &arguments[2];
    let Some(row) = writer.reader().row(&arguments[0])? else { return Ok(Value::Integer(0)) };
    let elements = list(&writer.reader(), Some(&row))?;
    let mut found = at(&writer.reader(), &elements, 0..elements.len());
    found.retain(|(_, element)| element == unwanted);
    let equal = found.len();
    let removed = if count == 0 { equal } else { usize::try_from(count.unsigned_abs()).unwrap_or(equal).min(equal) };
    let first = if count < 0 { equal - removed } else { 0 };
    if removed > 0 {
        remove(writer, &arguments[0], &row, elements, &found[first..first + removed])?;
    }
    Ok(Value::count(removed))
}
