//! The way of each command: into a transaction, to the leader, or to this member's state. Knows no command's effect.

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
use crate::tables::{KEYS, PROTOCOL};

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
type Outcome = Result<(Value, Arc<View>), Failure>;

impl Service for Shared {
    type Session = Transaction;

    const MODE: Mode = Mode::Standalone;
    const ANSWERS_PUBSUB: bool = true;

    fn outage(&self) -> Option<Value> {
        self.is_cut_off().then(|| Value::error("MASTERDOWN this member has no leader: connect to another member"))
    }

    fn commands(&self) -> Vec<CommandInfo> {
        prepare::commands().map(|(name, arity, _)| CommandInfo { name, arity }).chain(OWN).collect()
    }

    async fn execute(&self, client: &Client, transaction: &mut Transaction, request: Request) -> Answer {
        let name = request.name();
        if OWN.iter().any(|own| own.name == name && !own.takes(request.words.len())) {
            return transaction.refuse(errors::wrong_arity(&name)).into();
        }
        let reply = match name.as_str() {
            "multi" => transaction.open(),
            "discard" => transaction.discard(),
            "exec" => match transaction.take() {
                Ok(batch) => return self.exec(client, batch).await,
                Err(reply) => reply,
            },
            "watch" if transaction.is_open() => Value::error("ERR WATCH inside MULTI is not allowed"),
            _ if transaction.is_open() => self.queue(client, transaction, request),
            "watch" => self.watch(client, transaction, request.arguments()).await,
            "unwatch" => transaction.clear(),
            "info" => select_sections(&self.info(), request.arguments()),
            "pubsub" => self.pubsub(&request.words[1], &request.words[2..]).await,
            "role" => self.outage().unwrap_or_else(|| {
                let revision = Value::Integer(self.member.view().revision().cast_signed());
                Value::Array(vec![Value::bulk("master"), revision, Value::Array(Vec::new())])
            }),
            _ => match prepare::classify(&request.words) {
                Ok(known) => return self.single(client, &known, request.words).await,
                Err(refusal) => refusal,
            },
        };
        reply.into()
    }

    fn is_queueing(transaction: &Transaction) -> bool {
        transaction.is_open()
    }
}

impl Shared {
    async fn single(&self, client: &Client, known: &Known, words: Vec<Bytes>) -> Answer {
        let channel =
            words.get(1).filter(|name| known.name == "publish" && name.len() <= self.settings.limits.max_key_bytes);
        // On the heap, so that other commands do not pay for its size.
        let count = channel.map(|channel| Box::pin(self.count_receivers(channel.clone())));
        let count = async { Some(count?.await) };
        let (subscribers, mut outcome) = tokio::join!(count, self.dispatch(&client.member, known, words));
        if let (Some(subscribers), Ok((reply @ Value::Integer(_), _))) = (subscribers, &mut outcome) {
            *reply = subscribers;
        }
        self.answer(client, outcome).await
    }

    async fn dispatch(&self, member: &Handle, known: &Known, words: Vec<Bytes>) -> Outcome {
        // The first key of a script stands behind its text and the number of keys.
        let key = words.get(if known.name.starts_with("eval") { 3 } else { 1 });
        let operation = Operation::new(known.name).on(key.cloned().unwrap_or_default());
        match known.access {
            Access::Leader => {
                let audit = Audit::of(audit::Kind::Write, member)
                    .operation(known.name)
                    .subjects(named_keys(known.name, &words));
                submit(member, command::single(words), operation, audit).await
            }
            Access::Read => {
                // `SELECT` is part of a handshake, and reads nothing.
                let view = if known.name == "select" { member.view() } else { barrier(member, operation).await? };
                Ok((prepare::read(&view, &self.settings.limits, &words), view))
            }
        }
    }

    fn queue(&self, client: &Client, transaction: &mut Transaction, request: Request) -> Value {
        let Err(refusal) = prepare::classify(&request.words) else {
            return transaction.push(request.words, self.settings.listener.max_request_bytes, client.member.share());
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

    async fn watch(&self, client: &Client, transaction: &mut Transaction, keys: &[Bytes]) -> Value {
        let (member, max_bytes) = (&client.member, self.settings.listener.max_request_bytes);
        match barrier(member, Operation::new("watch").on(&keys[0])).await {
            Ok(view) => transaction.watch(keys, view.revision(), max_bytes, member.share()),
            Err(failure) => transaction.lose_watch(refusal(&failure)),
        }
    }

    async fn exec(&self, client: &Client, batch: Batch) -> Answer {
        let Batch { commands, watches, charges: _charges } = batch;
        let audit = Audit::of(audit::Kind::Write, &client.member).operation("exec");
        let audit = audit.subjects(commands.iter().flat_map(|words| changed_keys(words)));
        let outcome = submit(&client.member, command::exec(commands, watches), Operation::new("exec"), audit).await;
        self.answer(client, outcome).await
    }

    async fn answer(&self, client: &Client, outcome: Outcome) -> Answer {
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
        format!(
            "{}# Persistence\r\nloading:0\r\n\r\n# Replication\r\nrole:master\r\nconnected_slaves:0\r\n\r\n\
             # Cluster\r\ncluster_enabled:0\r\n\r\n# Keyspace\r\ndb0:keys={}\r\n",
            self.server.info(Self::MODE),
            self.member.view().len(KEYS)
        )
    }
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
        Value::Error(_) => audit::Outcome::Failed,
        // `SET` with `GET` has the same reply for a new key as `SET` with `NX` has for an old one.
        Value::Null if command == "set" => audit::Outcome::Unknown,
        Value::Null | Value::NullArray if command == "exec" => audit::Outcome::Failed,
        _ => audit::Outcome::Ok,
    }
}

/// The keys of a command, or its channel. Never a value or an argument of a script.
fn named_keys<'a>(name: &str, words: &'a [Bytes]) -> StepBy<slice::Iter<'a, Bytes>> {
    let keys = match name {
        "del" | "unlink" | "mset" | "msetnx" => words.get(1..),
        _ if name.starts_with("eval") => {
            let count = words.get(2).and_then(|count| usize::try_from(resp::parse_integer(count)?).ok());
            words.get(3..).zip(count).and_then(|(rest, count)| rest.get(..count))
        }
        _ => words.get(1..2),
    };
    keys.unwrap_or_default().iter().step_by(if name.starts_with("mset") { 2 } else { 1 })
}

/// The same for a command of a transaction, if it writes.
fn changed_keys(words: &[Bytes]) -> impl Iterator<Item = &Bytes> {
    let known = prepare::classify(words).ok().filter(|known| matches!(known.access, Access::Leader));
    known.into_iter().flat_map(|known| named_keys(known.name, words))
}

/// A read changes nothing, so its outcome is never unknown.
async fn barrier(member: &Handle, operation: Operation) -> Result<Arc<View>, Failure> {
    member.barrier().named(operation).await.map_err(|failure| Failure::NotApplied(failure.reason().clone()))
}

/// The error for a request that is not applied. Libraries repeat a command after `TRYAGAIN`.
fn refusal(failure: &Failure) -> Value {
    let code = match failure.reason() {
        Reason::OverQuota { .. } | Reason::NoSpace { .. } => "OOM",
        Reason::TooLarge { .. } | Reason::ChangesTooMuch { .. } | Reason::UnknownProtocol(_) | Reason::Panicked => {
            "ERR"
        }
        _ => "TRYAGAIN",
    };
    Value::Error(format!("{code} {failure}"))
}
