//! Commands without a key: messages, the time, and those of a connection that a transaction may queue. Knows no subscriber.

use bytes::Bytes;
use resp::{Value, errors};
use state::LeaseId;

use super::arguments::integer;
use super::keyspace::{Reader, Writer};
use super::{Outcome, Refusal};
use crate::tables::MESSAGES;

/// Each member takes the message from the feed. No row stays, so a full quota stops no message.
///
/// The reply is 0: the leader does not know the subscribers of other members.
pub(super) fn publish(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let (channel, message) = (&arguments[0], &arguments[1]);
    writer.limits.check_name("channel", channel)?;
    writer.limits.check_value("message", message.len())?;
    writer.transaction.put(MESSAGES, channel, message, LeaseId::NONE);
    writer.transaction.delete(MESSAGES, channel);
    Ok(Value::Integer(0))
}

pub(super) fn time(writer: &Writer<'_, '_>, _: &[Bytes]) -> Outcome {
    let (seconds, microseconds) = (writer.now() / 1000, writer.now() % 1000 * 1000);
    Ok(Value::bulks([seconds.to_string(), microseconds.to_string()]))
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

/// There is one database.
pub(super) fn select(_: &Reader<'_>, arguments: &[Bytes]) -> Outcome {
    match integer(&arguments[0])? {
        0 => Ok(Value::ok()),
        _ => Err(Refusal::error("ERR DB index is out of range")),
    }
}

/// Inside a transaction it does nothing: the watches were checked before the first command.
pub(super) fn unwatch(_: &mut Writer<'_, '_>, _: &[Bytes]) -> Outcome {
    Ok(Value::ok())
}
