//! `EVAL` and the cache of scripts. The cache is replicated, so a client may load a script at one member and call it at another.

use std::ops::Bound;

use bytes::Bytes;
use resp::{Value, errors};
use state::{LeaseId, Row, Work};

use super::arguments::{integer, is, option};
use super::keyspace::Writer;
use super::{Access, Outcome, Refusal, dispatch};
use crate::script::{self, Host};
use crate::tables::{BYTES_PER_WORK, SCRIPT_ORDER, SCRIPTS};

/// The most scripts that a new one evicts. With two, the cache shrinks after its limit was lowered.
const EVICTED_AT_ONCE: usize = 2;
/// The most of its `KEYS` whose deadlines a script checks before it runs.
const KEYS_CHECKED_FIRST: usize = 16;

/// The commands of one run of a script.
struct Calls<'w, 'a, 'state> {
    writer: &'w mut Writer<'a, 'state>,
    is_read_only: bool,
    /// The work of the thread when the last command ended.
    resumed: Work,
    /// The work of the interpreter. While the script runs, only `redis.max_script_steps` limits it.
    own_work: u64,
    /// The key and the row of a `DEL` that has replied, but has not yet changed the state.
    deferred: Option<(Bytes, Row)>,
}

impl Calls<'_, '_, '_> {
    /// Runs a command, and takes the savepoint as late as possible.
    ///
    /// A script that releases a lock reads a key, deletes it and ends. Such a script needs no savepoint, because its deletion is
    /// deferred until no limit can refuse the script. If another command follows, the deletion happens before that command.
    fn run(&mut self, words: &[Bytes]) -> Outcome {
        if !self.writer.is_saved() && self.deferred.is_none() {
            if let [name, key] = words
                && is(name, "del")
                && !self.is_read_only
            {
                self.writer.reader().spend(1)?;
                self.deferred = self.writer.reader().row(key)?.map(|row| (key.clone(), row));
                return Ok(Value::Integer(self.deferred.is_some().into()));
            }
            if dispatch::classify(words).is_ok_and(|known| known.access == Access::Read) {
                return dispatch::run_in_script(self.writer, words, self.is_read_only);
            }
        }
        self.writer.save();
        self.delete_deferred();
        dispatch::run_in_script(self.writer, words, self.is_read_only)
    }

    fn delete_deferred(&mut self) {
        if let Some((key, row)) = self.deferred.take() {
            self.writer.delete(&key, Some(&row));
        }
    }
}

impl Host for Calls<'_, '_, '_> {
    fn call(&mut self, arguments: &[Bytes]) -> Result<Value, Value> {
        let own_work = Work::since(self.resumed).cost();
        self.own_work += own_work;
        self.writer.exempt_work += own_work;
        let outcome = self.run(arguments);
        self.resumed = Work::so_far();
        match outcome {
            Ok(reply) | Err(Refusal::Error(reply)) => Ok(reply),
            Err(Refusal::Limit(error)) => Err(error),
        }
    }

    fn note_unsupported(&mut self, name: &'static str) {
        self.writer.unsupported = Some(name);
    }
}

/// `KEYS` and `ARGV`, from the arguments behind the script.
fn keys_and_values(arguments: &[Bytes]) -> Outcome<(&[Bytes], &[Bytes])> {
    let keys = usize::try_from(integer(&arguments[1])?);
    let keys = keys.map_err(|_| Refusal::error("ERR Number of keys can't be negative"))?;
    let split = arguments[2..].split_at_checked(keys);
    split.ok_or_else(|| Refusal::error("ERR Number of keys can't be greater than number of args"))
}

fn run(writer: &mut Writer<'_, '_>, source: &[u8], arguments: &[Bytes], is_read_only: bool) -> Outcome {
    let (keys, values) = keys_and_values(arguments)?;
    // A long script goes to the background, which has no deadlines. So its overdue keys must end before that.
    for key in keys.iter().take(KEYS_CHECKED_FIRST) {
        writer.reader().row(key)?;
    }

    let limits = writer.limits;
    let database = writer.database;
    let mut calls = Calls { writer, is_read_only, resumed: Work::so_far(), own_work: 0, deferred: None };
    let reply = script::run(source, keys, values, limits.of_scripts(), &mut calls);
    // A `SELECT` ends with its script.
    calls.writer.database = database;
    // Otherwise a transaction could hold any number of long scripts.
    calls.writer.exempt_work -= calls.own_work;
    let reply = reply.map_err(Refusal::Limit)?;
    limits.check_reply(&reply)?;
    calls.delete_deferred();
    Ok(reply)
}

fn run_source(writer: &mut Writer<'_, '_>, arguments: &[Bytes], is_read_only: bool) -> Outcome {
    keys_and_values(arguments)?;
    load(writer, &arguments[0])?;
    run(writer, &arguments[0], arguments, is_read_only)
}

fn run_cached(writer: &mut Writer<'_, '_>, arguments: &[Bytes], is_read_only: bool) -> Outcome {
    keys_and_values(arguments)?;
    let row = writer.transaction.state().get(SCRIPTS, &arguments[0].to_ascii_lowercase()).cloned();
    let row = row.ok_or_else(|| Refusal::error("NOSCRIPT No matching script. Please use EVAL."))?;
    run(writer, row.value(), arguments, is_read_only)
}

pub(super) fn eval(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    run_source(writer, arguments, false)
}

pub(super) fn eval_ro(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    run_source(writer, arguments, true)
}

pub(super) fn evalsha(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    run_cached(writer, arguments, false)
}

pub(super) fn evalsha_ro(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    run_cached(writer, arguments, true)
}

/// Puts a script into the cache if it compiles, and gives its SHA-1. A client loads an evicted script again after `NOSCRIPT`.
fn load(writer: &mut Writer<'_, '_>, source: &[u8]) -> Outcome<String> {
    writer.limits.check_script(source)?;
    writer.reader().spend(source.len() / BYTES_PER_WORK)?;
    let digest = script::sha1_hex(source);
    if writer.transaction.state().get(SCRIPTS, digest.as_bytes()).is_some() {
        return Ok(digest);
    }
    script::check(source, writer.limits.of_scripts()).map_err(Refusal::Error)?;
    writer.save();
    let transaction = &mut *writer.transaction;
    let mut order = transaction.state().prefix(SCRIPT_ORDER, &[]);
    let newest = order.next_back().and_then(|(number, _)| number.try_into().ok()).map_or(0, u64::from_be_bytes);
    transaction.put(SCRIPT_ORDER, &(newest + 1).to_be_bytes(), digest.as_bytes(), LeaseId::NONE);
    transaction.put(SCRIPTS, digest.as_bytes(), source, LeaseId::NONE);
    let excess = transaction.state().len(SCRIPTS).saturating_sub(writer.limits.max_scripts);
    for _ in 0..excess.min(EVICTED_AT_ONCE) {
        let (number, oldest) = transaction.state().nth(SCRIPT_ORDER, 0).expect("each script has a number");
        let oldest = oldest.clone();
        transaction.delete(SCRIPTS, oldest.value());
        transaction.delete(SCRIPT_ORDER, &number);
    }
    Ok(digest)
}

fn exists(writer: &Writer<'_, '_>, digests: &[Bytes]) -> Outcome {
    let reader = writer.reader();
    let is_cached = |digest: &Bytes| {
        reader.spend(0)?;
        Ok(Value::Integer(reader.state.get(SCRIPTS, &digest.to_ascii_lowercase()).is_some().into()))
    };
    digests.iter().map(is_cached).collect::<Outcome<Vec<Value>>>().map(Value::Array)
}

fn flush(writer: &mut Writer<'_, '_>, options: &[Bytes]) -> Outcome {
    if options.len() > 1 || options.iter().any(|word| option(word, &["sync", "async"]).is_none()) {
        return Err(Refusal::error("ERR SCRIPT FLUSH only support SYNC|ASYNC option"));
    }
    for table in [SCRIPTS, SCRIPT_ORDER] {
        writer.transaction.delete_range(table, Bound::Unbounded, Bound::Unbounded);
    }
    Ok(Value::ok())
}

pub(super) fn script(writer: &mut Writer<'_, '_>, arguments: &[Bytes]) -> Outcome {
    match (option(&arguments[0], &["load", "exists", "flush", "kill"]), &arguments[1..]) {
        (Some("load"), [source]) => load(writer, source).map(Value::bulk),
        (Some("exists"), digests @ [_, ..]) => exists(writer, digests),
        (Some("flush"), options) => flush(writer, options),
        // A script ends at its limit of steps, before any other command is decided.
        (Some("kill"), []) => Err(Refusal::error("NOTBUSY No scripts in execution right now.")),
        (Some(name), _) => Err(errors::wrong_arity(&format!("script|{name}")).into()),
        (None, _) => Err(errors::unknown_subcommand("SCRIPT", &arguments[0]).into()),
    }
}
