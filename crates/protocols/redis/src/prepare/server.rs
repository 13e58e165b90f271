//! Commands without a key: messages, the time, and those of a connection that a transaction may queue.

use bytes::Bytes;
use resp::{Value, errors};
use state::LeaseId;

use super::arguments::integer;
use super::keyspace::{Reader, Writer};
use super::{Outcome, Refusal};
use crate::tables::{Database, MESSAGES};

/// Each member takes the message from the feed. No row stays, so a full quota stops no message.
///
/// The reply is 0: the leader does not know the subscribers of other members.
pub(super) fn publish(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let channel = &arguments[0];
    let message = &arguments[1];
    writer.limits.check_name("channel", channel)?;
    writer.limits.check_value("message", message.len())?;
    writer.transaction.put(MESSAGES, channel, message, LeaseId::NONE);
    writer.transaction.delete(MESSAGES, channel);
    Ok(Value::Integer(0))
}

pub(super) fn time(writer: &Writer<'_, '_>, _: &[Bytes]) -> Outcome {
    let now = writer.transaction.time_microseconds();
    Ok(Value::bulks([now / 1_000_000, now % 1_000_000].map(|part| part.to_string())))
}

pub(super) fn ping(reader: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    match arguments {
        [] => Ok(Value::simple("PONG")),
        [_] => echo(reader, arguments),
        _ => Err(errors::wrong_arity("ping").into()),
    }
}

pub(super) fn echo(_: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    Ok(Value::Bulk(arguments[0].clone()))
}

pub(super) fn database(number: i64) -> Outcome<Database> {
    Database::new(number).ok_or_else(|| Refusal::error("ERR DB index is out of range"))
}

/// The database that the argument of `SELECT` names, or the reply that refuses it.
pub(crate) fn selected(word: &[u8]) -> Result<Database, Value> {
    integer(word).and_then(database).map_err(Refusal::into_reply)
}

/// For the rest of a transaction or a script.
pub(super) fn select(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    writer.database = database(integer(&arguments[0])?)?;
    Ok(Value::ok())
}

/// Inside a transaction it does nothing: the watches were checked before the first command.
pub(super) fn unwatch(_: &mut Writer<'_, '_>, _: &[Bytes]) -> Outcome {
    Ok(Value::ok())
}
