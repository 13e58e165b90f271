//! The way of each command: into a transaction, to the leader, or to this member's state. Knows no command's effect.

use std::borrow::Cow;
use std::iter::StepBy;
use std::slice;
use std::sync::Arc;

use bytes::Bytes;
use frontend::audit::{self, Audit};
use node::{Failure, Handle, Operation, Reason, StreamId, View};
use resp::{Answer, Client, CommandInfo, Mode, Request, Service, Value, errors, select_sections};

use super::Shared;
use super::transaction::{Batch, Transaction};
use crate::command;
use crate::prepare::{self, Access, Known};
use crate::tables::{Database, PROTOCOL};

/// The commands that never reach the leader by themselves.
const OWN: [CommandInfo; 7] = [
    CommandInfo { name: "discard", arity: 1 },
    CommandInfo { name: "exec", arity: 1 },
    CommandInfo { name: "info", arity: -1 },
    CommandInfo { name: "multi", arity: 1 },
    CommandInfo { name: "role", arity: 1 },
    CommandInfo { name: "unwatch", arity: 1 },
    CommandInfo { name: "watch", arity: -2 },
];

/// A reply, and a state that is at least as new as the one that it saw.
pub(super) type Outcome = Result<(Value, Arc<View>), Failure>;

/// The state of one connection.
#[derive(Default)]
pub(crate) struct Session {
    database: Database,
    transaction: Transaction,
}

impl Service for Shared {
    type Session = Session;

    const MODE: Mode = Mode::Standalone;
    const ANSWERS_PUBSUB: bool = true;

    fn outage(&self) -> Option<Value> {
        self.is_cut_off().then(|| Value::error("MASTERDOWN this member has no leader: connect to another member"))
    }

    fn commands(&self) -> Vec<CommandInfo> {
        prepare::commands().map(|(name, arity, _)| CommandInfo { name, arity }).chain(OWN).collect()
    }

    async fn execute(&self, client: &Client, session: &mut Session, request: Request) -> Answer {
        let name = request.name();
        let Session { database, transaction } = session;
        if OWN.iter().any(|own| own.name == name && !own.takes(request.words.len())) {
            return transaction.refuse(errors::wrong_arity(&name)).into();
        }
        let reply = match name.as_str() {
            "multi" => transaction.open(),
            "discard" => transaction.discard(),
            "exec" => match transaction.take() {
                Ok(batch) => return self.answer(client, exec(&client.member, database, batch).await).await,
                Err(reply) => reply,
            },
            "watch" if transaction.is_open() => Value::error("ERR WATCH inside MULTI is not allowed"),
            _ if transaction.is_open() => self.queue(client, transaction, request),
            "watch" => self.watch(client, *database, transaction, request.arguments()).await,
            "unwatch" => transaction.clear(),
            "info" => select_sections(&self.info(), request.arguments()),
            "pubsub" => self.pubsub(&request.words[1], &request.words[2..]).await,
            "role" => self.outage().unwrap_or_else(|| {
                let revision = Value::Integer(self.member.view().revision().cast_signed());
                Value::Array(vec![Value::bulk("master"), revision, Value::Array(Vec::new())])
            }),
            _ => match prepare::classify(&request.words) {
                Ok(known) if known.name == "select" => select(database, &request.words[1]),
                // On the heap, so that other commands do not pay for its size.
                Ok(known) if Self::blocks(known.name) => {
                    return Box::pin(self.blocking_pop(client, *database, known, &request.words)).await;
                }
                Ok(known) => return self.single(client, *database, &known, request.words).await,
                Err(refusal) => refusal,
            },
        };
        reply.into()
    }

    fn blocks(name: &str) -> bool {
        matches!(name, "blpop" | "brpop")
    }

    fn database(session: &Session) -> u8 {
        session.database.number()
    }

    fn is_queueing(session: &Session) -> bool {
        session.transaction.is_open()
    }
}

impl Shared {
    async fn single(&self, client: &Client, database: Database, known: &Known, words: Vec<Bytes>) -> Answer {
        let channel =
            words.get(1).filter(|name| known.name == "publish" && name.len() <= self.settings.limits.max_key_bytes);
        // On the heap, so that other commands do not pay for its size.
        let count = channel.map(|channel| Box::pin(self.count_receivers(channel.clone())));
        let count = async { Some(count?.await) };
        let (subscribers, mut outcome) = tokio::join!(count, self.dispatch(&client.member, database, known, words));
        if let (Some(subscribers), Ok((reply @ Value::Integer(_), _))) = (subscribers, &mut outcome) {
            *reply = subscribers;
        }
        self.answer(client, outcome).await
    }

    pub(super) async fn dispatch(
        &self,
        member: &Handle,
        database: Database,
        known: &Known,
        words: Vec<Bytes>,
    ) -> Outcome {
        // The first key of a script stands behind its text and the number of keys.
        let key = words.get(if known.name.starts_with("eval") { 3 } else { 1 });
        let operation = Operation::new(known.name).on(key.cloned().unwrap_or_default());
        match known.access {
            Access::Leader => {
                let audit = Audit::of(audit::Kind::Write, member)
                    .operation(known.name)
                    .subjects(subjects(database, known.name, &words));
                submit(member, command::single(database, words), operation, audit).await
            }
            Access::Read => {
                let view = barrier(member, operation).await?;
                Ok((prepare::read(&view, &self.settings.limits, database, &words), view))
            }
        }
    }

    fn queue(&self, client: &Client, transaction: &mut Transaction, request: Request) -> Value {
        let Err(refusal) = prepare::classify(&request.words) else {
            return transaction.push(request.words, self.settings.request_bytes(), client.member.share());
        };
        let name = request.name();
        let is_elsewhere = resp::is_connection_command(&name) || OWN.iter().any(|own| own.name == name);
        let is_forbidden = is_elsewhere && prepare::commands().all(|(known, ..)| known != name);
        transaction.refuse(if is_forbidden {
            Value::error("ERR Command not allowed inside a transaction")
        } else {
            refusal
        })
    }

    async fn watch(&self, client: &Client, database: Database, transaction: &mut Transaction, keys: &[Bytes]) -> Value {
        let member = &client.member;
        let max_bytes = self.settings.request_bytes();
        match barrier(member, Operation::new("watch").on(&keys[0])).await {
            Ok(view) => transaction.watch(database, keys, view.revision(), max_bytes, member.share()),
            Err(failure) => transaction.lose_watch(refusal(&failure)),
        }
    }

    pub(super) async fn answer(&self, client: &Client, outcome: Outcome) -> Answer {
        match outcome {
            Ok((reply, view)) => {
                if client.is_subscribed {
                    self.messages.catch_up(view.revision()).await;
                }
                prepare::for_version(reply, client.version).into()
            }
            Err(Failure::Unknown(_)) => Answer::Close,
            Err(failure) => refusal(&failure).into(),
        }
    }

    /// All sections of `INFO`. Each member takes writes, so each is a master.
    fn info(&self) -> String {
        let view = self.member.view();
        let counts = Database::all().map(|database| (database.number(), database.key_count(&view)));
        let shown = counts.filter(|(number, keys)| *number == 0 || *keys > 0);
        format!(
            "{}# Persistence\r\nloading:0\r\n\r\n# Replication\r\nrole:master\r\nconnected_slaves:0\r\n\r\n\
             # Cluster\r\ncluster_enabled:0\r\n\r\n# Keyspace\r\n{}",
            self.server.info(Self::MODE, self.waiters.count()),
            shown.map(|(number, keys)| format!("db{number}:keys={keys}\r\n")).collect::<String>()
        )
    }
}

/// `SELECT` is part of a handshake, so it needs no leader.
fn select(database: &mut Database, word: &[u8]) -> Value {
    prepare::selected(word).map(|selected| *database = selected).err().unwrap_or_else(Value::ok)
}

/// The database of a valid `SELECT`.
fn selection(words: &[Bytes]) -> Option<Database> {
    let [name, number] = words else { return None };
    name.eq_ignore_ascii_case(b"select").then(|| Database::new(resp::parse_integer(number)?))?
}

/// A `SELECT` in a transaction that runs stays in force after it.
pub(super) async fn exec(member: &Handle, database: &mut Database, batch: Batch) -> Outcome {
    let Batch { commands, watches, charges: _charges } = batch;
    let mut audit = Audit::of(audit::Kind::Write, member).operation("exec");
    let mut last = *database;
    for words in &commands {
        last = selection(words).unwrap_or(last);
        if audit.is_on()
            && let Ok(Known { name, access: Access::Leader }) = prepare::classify(words)
        {
            audit = audit.subjects(subjects(last, name, words));
        }
    }
    let outcome = submit(member, command::exec(*database, commands, watches), Operation::new("exec"), audit).await;
    if let Ok((Value::Array(_), _)) = outcome {
        *database = last;
    }
    outcome
}

/// A connection has one request under way, so there is no order to keep.
async fn submit(member: &Handle, request: Bytes, operation: Operation, audit: Audit) -> Outcome {
    let reply = member.submit(PROTOCOL, StreamId::NONE, request).named(operation).await;
    match &reply {
        Ok(reply) if audit.is_on() => {
            audit.revision(reply.view.revision()).end(outcome_of(&operation.name(), &command::reply(&reply.bytes)));
        }
        Ok(_) => {}
        Err(failure) => audit.end(failure.into()),
    }
    let reply = reply?;
    Ok((command::reply(&reply.bytes), reply.view))
}

fn outcome_of(command: &str, reply: &Value) -> audit::Outcome {
    match reply {
        // A script keeps the writes before its error.
        Value::Error(_) if command.starts_with("eval") => audit::Outcome::Unknown,
        Value::Error(_) | Value::OverLimit(_) => audit::Outcome::Failed,
        // `SET` with `GET` has the same reply for a new key as `SET` with `NX` has for an old one.
        Value::Null if command == "set" => audit::Outcome::Unknown,
        Value::Null | Value::NullArray if command == "exec" => audit::Outcome::Failed,
        _ => audit::Outcome::Ok,
    }
}

/// The keys of a command, or its channel. Never a value or an argument of a script.
fn named_keys<'a>(name: &str, words: &'a [Bytes]) -> StepBy<slice::Iter<'a, Bytes>> {
    let keys = match name {
        "del" | "unlink" | "mset" | "msetnx" | "rename" => words.get(1..),
        "blpop" | "brpop" => words.get(1..words.len() - 1),
        "select" | "flushdb" => None,
        _ if name.starts_with("eval") => {
            let count = words.get(2).and_then(|count| usize::try_from(resp::parse_integer(count)?).ok());
            words.get(3..).zip(count).and_then(|(rest, count)| rest.get(..count))
        }
        _ => words.get(1..2),
    };
    keys.unwrap_or_default().iter().step_by(if name.starts_with("mset") { 2 } else { 1 })
}

/// The same with their database, for the audit log. Channels and scripts belong to no database.
fn subjects<'a>(database: Database, name: &str, words: &'a [Bytes]) -> impl Iterator<Item = Cow<'a, [u8]>> + use<'a> {
    let owner = if matches!(name, "publish" | "script") { Database::FIRST } else { database };
    let flushed = (name == "flushdb").then(|| database.row_key(b"*"));
    named_keys(name, words).map(move |key| owner.row_key(key)).chain(flushed)
}

/// A read changes nothing, so its outcome is never unknown.
pub(super) async fn barrier(member: &Handle, operation: Operation) -> Result<Arc<View>, Failure> {
    member.barrier().named(operation).await.map_err(|failure| Failure::NotApplied(failure.reason().clone()))
}

/// The error for a request that is not applied. Libraries repeat a command after `TRYAGAIN`.
fn refusal(failure: &Failure) -> Value {
    Value::Error(format!("{} {failure}", error_code(failure)))
}

pub(super) fn error_code(failure: &Failure) -> &'static str {
    match failure.reason() {
        Reason::OverQuota { .. } | Reason::NoSpace { .. } => "OOM",
        Reason::TooLarge { .. } | Reason::ChangesTooMuch { .. } | Reason::UnknownProtocol(_) | Reason::Panicked => {
            "ERR"
        }
        _ => "TRYAGAIN",
    }
}
