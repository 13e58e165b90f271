//! Requests to the leader and reads of this member's state, with their audit lines and their errors.

use std::sync::Arc;

use bytes::Bytes;
use frontend::security::audit::{self, Audit};
use node::{Failure, Handle, Operation, Reason, StreamId, View};
use resp::{Answer, Client, Stage, Value, Version};

use super::Shared;
use super::keys::subjects;
use super::transaction::Batch;
use crate::command;
use crate::prepare::{self, Access, Known};
use crate::tables::{Database, PROTOCOL};
use crate::view::now_unix_milliseconds;

/// A reply, and a state that is at least as new as the one that it saw.
pub(super) type Outcome = Result<(Value, Arc<View>), Failure>;

/// The facts about a client that shape its replies.
#[derive(Clone, Copy)]
pub(super) struct Recipient {
    version: Version,
    is_subscribed: bool,
}

impl From<&Client> for Recipient {
    fn from(client: &Client) -> Recipient {
        Recipient { version: client.version, is_subscribed: client.is_subscribed }
    }
}

impl Shared {
    /// Sends a command to the leader at once, and not at the first poll.
    pub(super) fn send(
        &self,
        member: &Handle,
        stream: StreamId,
        database: Database,
        known: Known,
        words: Vec<Bytes>,
    ) -> impl Future<Output = Outcome> + use<'_> {
        let is_read = known.access == Access::Read;
        let audit = if is_read {
            Audit::default()
        } else {
            Audit::of(audit::Kind::Write, member).operation(known.name).subjects(subjects(database, known.name, &words))
        };
        let operation = operation(known, &words);
        let decided = self.submit(member, stream, command::single(database, words), operation, audit);
        async move { decided.await.map_err(|failure| if is_read { not_applied(&failure) } else { failure }) }
    }

    /// The same for a transaction.
    pub(super) fn exec(
        &self,
        member: &Handle,
        stream: StreamId,
        database: Database,
        batch: Batch,
    ) -> impl Future<Output = Outcome> + use<'_> {
        let Batch { commands, watches, charges } = batch;
        let mut audit = Audit::of(audit::Kind::Write, member).operation("exec");
        if audit.is_on() {
            let mut selected = database;
            for words in &commands {
                selected = selection(words).unwrap_or(selected);
                if let Ok(Known { name, access: Access::Leader }) = prepare::classify(words) {
                    audit = audit.subjects(subjects(selected, name, words));
                }
            }
        }

        let decided =
            self.submit(member, stream, command::exec(database, commands, watches), Operation::new("exec"), audit);
        async move {
            let _charges = charges;
            decided.await
        }
    }

    fn submit(
        &self,
        member: &Handle,
        stream: StreamId,
        request: Bytes,
        operation: Operation,
        audit: Audit,
    ) -> impl Future<Output = Outcome> + use<'_> {
        let address = member.meter().map(|meter| meter.address.ip());
        let pending = member.submit(PROTOCOL, stream, request).named(operation);

        async move {
            let reply = match pending.await {
                Ok(reply) => reply,
                Err(failure) => {
                    audit.end((&failure).into());
                    return Err(failure);
                }
            };

            let value = command::reply(&reply.bytes);
            if audit.is_on() {
                audit.revision(reply.view.revision()).end(outcome_of(&operation.name(), &value));
            }
            if let Some((address, (name, _))) = address.zip(command::split_unsupported(&reply.bytes)) {
                self.unsupported.note(address, name);
            }
            Ok((value, reply.view))
        }
    }

    /// Reads this member's state after a barrier. The caller begins no later write before the reply.
    pub(super) fn read(&self, client: &Client, database: Database, known: Known, words: Vec<Bytes>) -> Stage<'_> {
        let recipient = Recipient::from(client);
        let member = client.member.clone();
        let confirmed = barrier(&member, operation(known, &words));

        let read = async move {
            // The newest state, because the leader may have answered the read before this one.
            let view = member.view();
            let outcome = if let Some(reply) =
                prepare::read(&view, &self.settings.limits, database, &words, now_unix_milliseconds())
            {
                Ok((reply, view))
            } else {
                drop(view);
                // On the heap, so that other reads do not pay for its size.
                Box::pin(self.send(&member, StreamId::NONE, database, known, words)).await
            };
            self.answer(recipient, outcome).await
        };

        Stage::Waiting(Box::pin(async move {
            match confirmed.await {
                Ok(_) => Stage::InTurn(Box::pin(read)),
                Err(failure) => failed(&failure).into(),
            }
        }))
    }

    pub(super) async fn answer(&self, recipient: impl Into<Recipient>, outcome: Outcome) -> Answer {
        let Recipient { version, is_subscribed } = recipient.into();
        match outcome {
            Ok((reply, view)) => {
                if is_subscribed {
                    self.messages.catch_up(view.revision()).await;
                }
                prepare::for_version(reply, version).into()
            }
            Err(failure) => failed(&failure),
        }
    }
}

fn operation(known: Known, words: &[Bytes]) -> Operation {
    // The first key of a script stands behind its text and the number of keys.
    let key = words.get(if known.name.starts_with("eval") { 3 } else { 1 });
    Operation::new(known.name).on(key.cloned().unwrap_or_default())
}

/// The database of a valid `SELECT`.
pub(super) fn selection(words: &[Bytes]) -> Option<Database> {
    let [name, number] = words else { return None };
    name.eq_ignore_ascii_case(b"select").then(|| Database::new(resp::parse_integer(number)?))?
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

/// Asks for the read index at once, and not at the first poll.
pub(super) fn barrier(
    member: &Handle,
    operation: Operation,
) -> impl Future<Output = Result<Arc<View>, Failure>> + use<> {
    let pending = member.barrier().named(operation);
    async { pending.await.map_err(|failure| not_applied(&failure)) }
}

/// A read changes nothing, so its outcome is never unknown.
fn not_applied(failure: &Failure) -> Failure {
    Failure::NotApplied(failure.reason().clone())
}

fn failed(failure: &Failure) -> Answer {
    match failure {
        Failure::Unknown(_) => Answer::Close,
        // The leader has refused the request in its turn, and decides the later ones.
        Failure::NotApplied(
            Reason::OverQuota { .. } | Reason::NoSpace { .. } | Reason::ChangesTooMuch { .. } | Reason::Panicked,
        ) => refusal(failure).into(),
        Failure::NotApplied(_) => Answer::Refused(refusal(failure)),
    }
}

/// The error for a request that is not applied. Libraries repeat a command after `TRYAGAIN`.
pub(super) fn refusal(failure: &Failure) -> Value {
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
