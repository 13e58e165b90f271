//! The table of commands: names, arities, and the function of each.

use bytes::Bytes;
use resp::{CommandInfo, Value, errors};

use self::Handler::{Leader, Read, Script, Select, Write};
use super::keyspace::{Reader, Writer};
use super::{
    Outcome, Refusal, arguments, expiry, hashes, intersection, keys, lists, scripts, server, sorted_sets, strings,
};
use crate::unsupported;

/// The function of a command. It gets the arguments without the name, in a number that the arity allows.
#[derive(Clone, Copy)]
enum Handler {
    Read(fn(&Reader<'_>, &[Bytes]) -> Outcome),
    /// Reads with the leader's clock. The clocks of other members may differ from it.
    Leader(fn(&Writer<'_, '_>, &[Bytes]) -> Outcome),
    Write(fn(&mut Writer<'_, '_>, &[Bytes]) -> Outcome),
    /// Changes no key, but the database of the request.
    Select(fn(&mut Writer<'_, '_>, &[Bytes]) -> Outcome),
    /// No script may call it.
    Script(fn(&mut Writer<'_, '_>, &[Bytes]) -> Outcome),
}

/// A name, an arity and a function. The arity counts the name, and a negative one is a minimum.
type Definition = (&'static str, i32, Handler);

static COMMANDS: &[Definition] = &[
    ("get", 2, Read(strings::get)),
    ("set", -3, Write(strings::set)),
    ("setnx", 3, Write(strings::setnx)),
    ("setex", 4, Write(strings::setex)),
    ("psetex", 4, Write(strings::psetex)),
    ("getset", 3, Write(strings::getset)),
    ("getdel", 2, Write(strings::getdel)),
    ("getex", -2, Write(strings::getex)),
    ("getrange", 4, Read(strings::getrange)),
    ("strlen", 2, Read(strings::strlen)),
    ("mget", -2, Read(strings::mget)),
    ("mset", -3, Write(strings::mset)),
    ("msetnx", -3, Write(strings::msetnx)),
    ("incr", 2, Write(strings::incr)),
    ("incrby", 3, Write(strings::incrby)),
    ("incrbyfloat", 3, Write(strings::incrbyfloat)),
    ("decr", 2, Write(strings::decr)),
    ("decrby", 3, Write(strings::decrby)),
    ("delex", -2, Write(strings::delex)),
    ("delifeq", 3, Write(strings::delifeq)),
    ("del", -2, Write(keys::del)),
    ("unlink", -2, Write(keys::del)),
    ("rename", 3, Write(keys::rename)),
    ("flushdb", -1, Write(keys::flushdb)),
    ("flushall", -1, Write(keys::flushall)),
    ("exists", -2, Read(keys::exists)),
    ("type", 2, Read(keys::type_of)),
    ("dbsize", 1, Read(keys::dbsize)),
    ("keys", 2, Read(keys::keys)),
    ("scan", -2, Read(keys::scan)),
    ("expire", -3, Write(expiry::expire)),
    ("pexpire", -3, Write(expiry::pexpire)),
    ("expireat", -3, Write(expiry::expireat)),
    ("pexpireat", -3, Write(expiry::pexpireat)),
    ("persist", 2, Write(expiry::persist)),
    ("ttl", 2, Leader(expiry::ttl)),
    ("pttl", 2, Leader(expiry::pttl)),
    ("eval", -3, Script(scripts::eval)),
    ("evalsha", -3, Script(scripts::evalsha)),
    ("eval_ro", -3, Script(scripts::eval_ro)),
    ("evalsha_ro", -3, Script(scripts::evalsha_ro)),
    ("script", -2, Script(scripts::script)),
    ("publish", 3, Write(server::publish)),
    ("hset", -4, Write(hashes::hset)),
    ("hmset", -4, Write(hashes::hmset)),
    ("hsetnx", 4, Write(hashes::hsetnx)),
    ("hdel", -3, Write(hashes::hdel)),
    ("hincrby", 4, Write(hashes::hincrby)),
    ("hget", 3, Read(hashes::hget)),
    ("hmget", -3, Read(hashes::hmget)),
    ("hexists", 3, Read(hashes::hexists)),
    ("hlen", 2, Read(hashes::hlen)),
    ("hkeys", 2, Read(hashes::hkeys)),
    ("hvals", 2, Read(hashes::hvals)),
    ("hgetall", 2, Read(hashes::hgetall)),
    ("lpush", -3, Write(lists::lpush)),
    ("rpush", -3, Write(lists::rpush)),
    ("lpop", -2, Write(lists::lpop)),
    ("rpop", -2, Write(lists::rpop)),
    ("blpop", -3, Write(lists::blpop)),
    ("brpop", -3, Write(lists::brpop)),
    ("ltrim", 4, Write(lists::ltrim)),
    ("lrem", 4, Write(lists::lrem)),
    ("lindex", 3, Read(lists::lindex)),
    ("llen", 2, Read(lists::llen)),
    ("lrange", 4, Read(lists::lrange)),
    ("zadd", -4, Write(sorted_sets::zadd)),
    ("zincrby", 4, Write(sorted_sets::zincrby)),
    ("zrem", -3, Write(sorted_sets::zrem)),
    ("zremrangebyscore", 4, Write(sorted_sets::zremrangebyscore)),
    ("zremrangebyrank", 4, Write(sorted_sets::zremrangebyrank)),
    ("zinterstore", -4, Write(intersection::zinterstore)),
    ("zscore", 3, Read(sorted_sets::zscore)),
    ("zrank", -3, Read(sorted_sets::zrank)),
    ("zcard", 2, Read(sorted_sets::zcard)),
    ("zcount", 4, Read(sorted_sets::zcount)),
    ("zrange", -4, Read(sorted_sets::zrange)),
    ("zrevrange", -4, Read(sorted_sets::zrevrange)),
    ("zrangebyscore", -4, Read(sorted_sets::zrangebyscore)),
    ("time", 1, Leader(server::time)),
    ("ping", -1, Read(server::ping)),
    ("echo", 2, Read(server::echo)),
    ("select", 2, Select(server::select)),
    ("unwatch", 1, Script(server::unwatch)),
];

/// The commands of the port that never reach the leader by themselves.
pub(crate) const OWN: [CommandInfo; 7] = [
    CommandInfo { name: "discard", arity: 1 },
    CommandInfo { name: "exec", arity: 1 },
    CommandInfo { name: "info", arity: -1 },
    CommandInfo { name: "multi", arity: 1 },
    CommandInfo { name: "role", arity: 1 },
    CommandInfo { name: "unwatch", arity: 1 },
    CommandInfo { name: "watch", arity: -2 },
];

/// Whether the port has a command with this name in lower case, but neither for transactions nor for scripts.
pub(crate) fn is_of_connection(name: &str) -> bool {
    let is_elsewhere = resp::is_connection_command(name) || OWN.iter().any(|own| own.name == name);
    is_elsewhere && COMMANDS.iter().all(|(known, ..)| *known != name)
}

/// The member that answers a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// Any member, with [`read`](super::read) after a barrier.
    Read,
    Leader,
}

/// A command of the table, with a valid number of arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Known {
    /// In lower case.
    pub(crate) name: &'static str,
    pub(crate) access: Access,
}

/// Looks a command up. The error is the reply for an unknown command or a wrong number of arguments.
pub(crate) fn classify(words: &[Bytes]) -> Result<Known, Value> {
    let &(name, _, handler) = checked(words)?;
    Ok(Known { name, access: if matches!(handler, Read(_)) { Access::Read } else { Access::Leader } })
}

/// The name and the arity of each command, and whether it is a write.
pub(crate) fn commands() -> impl Iterator<Item = (&'static str, i32, bool)> {
    COMMANDS.iter().map(|&(name, arity, handler)| (name, arity, matches!(handler, Write(_))))
}

fn find(words: &[Bytes]) -> Option<&'static Definition> {
    let word = words.first()?;
    COMMANDS.iter().find(|(name, ..)| arguments::is(word, name))
}

fn fits(arity: i32, words: &[Bytes]) -> bool {
    let least = arity.unsigned_abs() as usize;
    words.len() == least || (arity < 0 && words.len() > least)
}

fn checked(words: &[Bytes]) -> Result<&'static Definition, Value> {
    match find(words) {
        Some(definition) if fits(definition.1, words) => Ok(definition),
        Some((name, ..)) => Err(errors::wrong_arity(name)),
        None if words.is_empty() => Err(errors::unknown_command(&[Bytes::new()])),
        None => Err(errors::unknown_command(words)),
    }
}

pub(super) fn read(reader: &Reader<'_>, words: &[Bytes]) -> Outcome {
    match checked(words)? {
        (_, _, Read(handler)) => handler(reader, &words[1..]),
        (name, ..) => Err(Refusal::error(format!("ERR only the leader answers the '{name}' command"))),
    }
}

/// Runs a command of a client.
pub(super) fn run(writer: &mut Writer<'_, '_>, words: &[Bytes]) -> Outcome {
    writer.reader().spend(1)?;
    call(writer, checked(words)?.2, &words[1..])
}

/// Runs a command of a script.
pub(super) fn run_in_script(writer: &mut Writer<'_, '_>, words: &[Bytes], is_read_only: bool) -> Outcome {
    writer.reader().spend(1)?;
    let line = match find(words) {
        None => {
            let word = words.first().map_or(&[][..], |word| word);
            writer.unsupported = writer.unsupported.or_else(|| unsupported::command(word));
            let name = resp::printable(word);
            if !is_of_connection(&name.to_ascii_lowercase()) {
                return Err(Refusal::error(format!("ERR Unknown Redis command called from script: '{name}'")));
            }
            "ERR This Redis command is not allowed from script"
        }
        Some(&(_, arity, _)) if !fits(arity, words) => "ERR Wrong number of args calling Redis command from script",
        Some((_, _, Script(_))) => "ERR This Redis command is not allowed from script",
        Some((_, _, Write(_))) if is_read_only => "ERR Write commands are not allowed from read-only scripts.",
        Some(&(_, _, handler)) => return call(writer, handler, &words[1..]),
    };
    Err(Refusal::error(line))
}

fn call(writer: &mut Writer<'_, '_>, handler: Handler, arguments: &[Bytes]) -> Outcome {
    match handler {
        Read(handler) => handler(&writer.reader(), arguments),
        Leader(handler) => handler(writer, arguments),
        Write(handler) | Select(handler) | Script(handler) => handler(writer, arguments),
    }
}
