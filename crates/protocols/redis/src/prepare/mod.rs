//! Decisions of the leader, and reads of any member. Uses no connection, clock or file.
//!
//! **Invariants.**
//! - A command, an `EXEC` or a script is one decision. Over a limit, it leaves nothing. After any other error, its earlier writes
//!   stay, as in Redis.
//! - Only its lease or a command ends a key. A request that meets an overdue key has the leader end that lease first.

mod arguments;
mod decimals;
mod dispatch;
mod expiry;
mod hashes;
mod intersection;
mod keys;
mod keyspace;
mod limits;
mod lists;
pub(crate) mod load_rules;
mod scripts;
mod server;
mod sorted_sets;
mod strings;
#[cfg(test)]
mod tests;
mod transactions;

use std::cell::Cell;

use bytes::Bytes;
use node::{Context, LeaseRenewal, Protocol, ProtocolId};
use prost::Message as _;
use resp::Value;
use state::{LeaseId, State, TableId, TableSpec, Transaction};

pub(crate) use self::dispatch::{Access, Known, OWN, classify, commands, is_of_connection};
use self::keyspace::{Clock, Reader, Writer};
pub(crate) use self::limits::{LIMIT_KEYS, Limits};
pub(crate) use self::lists::pop_timeout;
pub(crate) use self::server::selected;
pub(crate) use self::sorted_sets::for_version;
use crate::command::{self, Command, Kind, UNSUPPORTED_NAMES_VERSION};
use crate::tables::{Database, PROTOCOL, SCRIPT_ORDER, SCRIPTS, SPECS};

/// The commands that start without a savepoint. A savepoint clones the state, and makes each write copy its path in the tree.
/// A script takes its savepoint when it needs one.
const WITHOUT_SAVEPOINT: [&str; 3] = ["set", "evalsha", "eval"];

/// The decisions.
pub(crate) struct Redis {
    /// The limits of this member. They count while it leads.
    pub(crate) limits: Limits,
}

/// The failure of a command.
#[derive(Debug)]
enum Refusal {
    /// An error that Redis gives too. The command wrote nothing, and an `EXEC` or a `redis.pcall` goes on.
    Error(Value),
    /// A limit is reached. The whole request is rolled back, and this is its error.
    Limit(Value),
}

impl From<Value> for Refusal {
    fn from(error: Value) -> Refusal {
        Refusal::Error(error)
    }
}

impl Refusal {
    fn error(line: impl Into<String>) -> Refusal {
        Refusal::Error(Value::error(line))
    }

    /// `name` is the key without its section.
    fn over_limit(name: &str, line: String) -> Refusal {
        Refusal::Limit(Value::over_limit(format!("redis.{name}"), line))
    }

    fn syntax() -> Refusal {
        Refusal::Error(resp::errors::syntax())
    }

    fn wrong_type() -> Refusal {
        Refusal::error("WRONGTYPE Operation against a key holding the wrong kind of value")
    }

    fn into_reply(self) -> Value {
        match self {
            Refusal::Error(error) | Refusal::Limit(error) => error,
        }
    }
}

/// The reply of a command, or its failure.
type Outcome<T = Value> = Result<T, Refusal>;

impl Protocol for Redis {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        &SPECS
    }

    /// A client releases its lock with a script.
    fn cache_tables(&self) -> &'static [TableId] {
        &[SCRIPTS, SCRIPT_ORDER]
    }

    fn lease_renewal(&self) -> LeaseRenewal {
        LeaseRenewal::Logged
    }

    fn fixed_end(&self, state: &State, lease: LeaseId) -> Option<u64> {
        expiry::fixed_end(state, lease)
    }

    /// The reply is for [`crate::command::reply`].
    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let revision = transaction.state().revision();
        let mut writer = Writer::new(transaction, &self.limits, context.random);
        let outcome = decide(&mut writer, request, true);
        if matches!(outcome, Err(Refusal::Limit(_))) {
            writer.roll_back();
            assert_eq!(writer.transaction.state().revision(), revision, "a request over a limit changes no key");
        }

        let reply = outcome.unwrap_or_else(Refusal::into_reply).to_reply();
        match writer.unsupported {
            Some(name) if writer.transaction.peer_protocol() >= UNSUPPORTED_NAMES_VERSION => {
                command::with_unsupported(name, &reply)
            }
            _ => reply,
        }
    }

    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        expiry::end_lease(context, transaction, lease);
    }
}

fn decide(writer: &mut Writer<'_, '_>, request: &[u8], may_select: bool) -> Outcome {
    match Command::decode(request).ok().and_then(|command| command.kind) {
        Some(Kind::Single(command)) => {
            if command.words.first().and_then(|name| arguments::option(name, &WITHOUT_SAVEPOINT)).is_none() {
                writer.save();
            }
            dispatch::run(writer, &command.words)
        }
        Some(Kind::Exec(exec)) => {
            writer.save();
            transactions::exec(writer, &exec)
        }
        Some(Kind::Selected(selected)) if may_select => {
            writer.database = server::database(selected.database.into())?;
            decide(writer, &selected.request, false)
        }
        _ => Err(Refusal::error("ERR the leader does not know this request: it runs another version")),
    }
}

/// Answers a command of [`Access::Read`] from a state. `None`: a key may be overdue, which only the leader knows.
pub(crate) fn read(
    state: &State,
    limits: &Limits,
    database: Database,
    words: &[Bytes],
    now_unix_milliseconds: u64,
) -> Option<Value> {
    let needs_leader = Cell::new(false);
    let clock = Clock::Member { now_unix_milliseconds, needs_leader: &needs_leader };
    let reply = dispatch::read(&Reader::new(state, limits, database, clock), words);
    (!needs_leader.get()).then(|| reply.unwrap_or_else(Refusal::into_reply))
}
