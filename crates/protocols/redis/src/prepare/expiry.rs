//! TTLs of keys: the commands that set and read them, and the end of a key's lease. Reads no clock of its own.

use bytes::Bytes;
use frontend::Decision;
use node::Context;
use resp::Value;
use state::{LeaseId, Row, State, Transaction};

use super::arguments::{integer, option};
use super::keyspace::{self, Deadline, Ttl, Writer};
use super::{Outcome, Refusal};
use crate::tables::{self, DECISIONS, Database, Entry};

/// The unit of a time in a command.
#[derive(Clone, Copy)]
pub(super) enum Time {
    Seconds,
    Milliseconds,
    UnixSeconds,
    UnixMilliseconds,
}

impl Time {
    /// The unit of the option `ex`, `px`, `exat` or `pxat`.
    pub(super) fn of_option(name: &str) -> Option<Time> {
        match name {
            "ex" => Some(Time::Seconds),
            "px" => Some(Time::Milliseconds),
            "exat" => Some(Time::UnixSeconds),
            "pxat" => Some(Time::UnixMilliseconds),
            _ => None,
        }
    }

    /// A time before 1970 gives 0.
    fn deadline(self, number: i64, now: u64, command: &str) -> Outcome<Deadline> {
        let (factor, base) = match self {
            Time::Seconds => (1000, now),
            Time::Milliseconds => (1, now),
            Time::UnixSeconds => (1000, 0),
            Time::UnixMilliseconds => (1, 0),
        };
        let deadline = number.checked_mul(factor).and_then(|milliseconds| milliseconds.checked_add_unsigned(base));
        let unix_milliseconds = u64::try_from(deadline.ok_or_else(|| invalid_time(command))?).unwrap_or(0);
        Ok(Deadline { unix_milliseconds, is_absolute: matches!(self, Time::UnixSeconds | Time::UnixMilliseconds) })
    }

    /// The TTL of `SET` and its relatives, which refuse 0 and less.
    pub(super) fn positive_ttl(self, word: &[u8], now: u64, command: &str) -> Outcome<Ttl> {
        match integer(word)? {
            ..=0 => Err(invalid_time(command)),
            number => self.deadline(number, now, command).map(Ttl::Until),
        }
    }
}

fn invalid_time(command: &str) -> Refusal {
    Refusal::error(format!("ERR invalid expire time in '{command}' command"))
}

/// Whether each of `NX`, `XX`, `GT` and `LT` is given.
fn conditions(words: &[Bytes]) -> Outcome<[bool; 4]> {
    const NAMES: [&str; 4] = ["nx", "xx", "gt", "lt"];
    if let Some(word) = words.iter().find(|word| option(word, &NAMES).is_none()) {
        return Err(Refusal::error(format!("ERR Unsupported option {}", resp::printable(word))));
    }
    match NAMES.map(|name| words.iter().any(|word| option(word, &[name]).is_some())) {
        [true, others @ ..] if others.contains(&true) => {
            Err(Refusal::error("ERR NX and XX, GT or LT options at the same time are not compatible"))
        }
        [_, _, true, true] => Err(Refusal::error("ERR GT and LT options at the same time are not compatible")),
        given => Ok(given),
    }
}

/// The deadline for `GT` and `LT`. Outages move it, unless it is absolute.
fn present_deadline(writer: &Writer<'_, '_>, row: &Row) -> Option<u64> {
    let stated = Entry::deadline_of(row)?;
    let by_lease = writer.now().saturating_add(writer.remaining_milliseconds(row)?);
    // The two clocks begin their milliseconds at different moments.
    Some(if Entry::is_absolute(row) || stated.abs_diff(by_lease) <= 1 { stated } else { by_lease })
}

fn set_ttl(writer: &mut Writer<'_, '_>, arguments: &[Bytes], time: Time, command: &str) -> Outcome {
    let [needs_none, needs_one, must_grow, must_shrink] = conditions(&arguments[2..])?;
    let key = &arguments[0];
    let deadline = time.deadline(integer(&arguments[1])?, writer.now(), command)?;
    let row = writer.reader().row(key)?;
    let Some(data) = writer.reader().data(row.as_ref())? else { return Ok(Value::Integer(0)) };
    let wanted = deadline.unix_milliseconds;
    let is_refused = match row.as_ref().and_then(|row| present_deadline(writer, row)) {
        None => needs_one || must_grow,
        Some(present) => needs_none || (must_grow && wanted <= present) || (must_shrink && wanted >= present),
    };
    if !is_refused {
        writer.put(key, row.as_ref(), &data, Ttl::Until(deadline))?;
    }
    Ok(Value::Integer((!is_refused).into()))
}

pub(super) fn expire(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    set_ttl(writer, arguments, Time::Seconds, "expire")
}

pub(super) fn pexpire(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    set_ttl(writer, arguments, Time::Milliseconds, "pexpire")
}

pub(super) fn expireat(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    set_ttl(writer, arguments, Time::UnixSeconds, "expireat")
}

pub(super) fn pexpireat(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    set_ttl(writer, arguments, Time::UnixMilliseconds, "pexpireat")
}

pub(super) fn persist(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    let row = writer.reader().row(&arguments[0])?.filter(|row| row.lease() != LeaseId::NONE);
    let Some(data) = writer.reader().data(row.as_ref())? else { return Ok(Value::Integer(0)) };
    writer.put(&arguments[0], row.as_ref(), &data, Ttl::None)?;
    Ok(Value::Integer(1))
}

/// The remaining time, rounded to `unit_milliseconds`. -2 for a missing key, and -1 for a key without a TTL.
fn remaining(writer: &Writer<'_, '_>, key: &[u8], unit_milliseconds: u64) -> Outcome {
    let Some(row) = writer.reader().row(key)? else { return Ok(Value::Integer(-2)) };
    let left = writer.remaining_milliseconds(&row);
    let units = left.map(|left| (left + unit_milliseconds / 2) / unit_milliseconds);
    Ok(Value::Integer(units.map_or(-1, |units| i64::try_from(units).unwrap_or(i64::MAX))))
}

pub(super) fn ttl(writer: &Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    remaining(writer, &arguments[0], 1000)
}

pub(super) fn pttl(writer: &Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    remaining(writer, &arguments[0], 1)
}

/// The deadline of a lease's key, if it is absolute.
pub(super) fn fixed_end(state: &State, lease: LeaseId) -> Option<u64> {
    let mut rows = state.lease_rows(lease);
    let (table, row_key) = rows.next()?;
    state.get(table, row_key).filter(|row| Entry::is_absolute(row)).and_then(Entry::deadline_of)
}

/// Deletes the key of a lease that ran out. The record has no value: a lock's value is the token that releases it.
pub(super) fn end_lease(context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
    let state = transaction.state();
    let owned = |(table, row_key)| Database::of_row(table, row_key).map(|(database, key)| (database, key.to_vec()));
    let key = state.lease_rows(lease).next().and_then(owned);
    if let (Some((database, key)), Some(granted)) = (key, state.lease(lease)) {
        let row = database.get(state, &key);
        let kind = row.map_or("none", |row| Entry::header_of(row).data.type_name());
        let spread = row.and_then(Entry::spread_of);
        let evidence = format!("type {kind}, TTL {} ms", granted.ttl_milliseconds);
        let subject = tables::subject(&database.row_key(&key));
        let action = "expired";
        let cause = "no renewal or deletion within the TTL";
        // A renewal of a key is a new grant, which the leader's facts about renewals do not count.
        let context = Context { expiry: None, ..*context };
        let decision = Decision { subject: &subject, action, cause, evidence: &evidence, is_routine: false };
        DECISIONS.record(&context, transaction, decision);
        if let Some(spread) = spread {
            spread.delete(transaction);
        }
        keyspace::remove(transaction, database, &key, lease);
    }
    transaction.revoke(lease);
}
