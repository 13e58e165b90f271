//! The way of each command: into a transaction, to the leader, or to this member's state.
//!
//! **A read sees the writes before it, and none behind it.** So the waiting commands of a connection all take one [`Route`]. A read
//! behind a waiting write goes to the leader in the same stream. A write behind a read of this member's state waits for that read.

use bytes::Bytes;
use node::{Failure, Operation, Reason, StreamId};
use resp::{Answer, Client, CommandInfo, Mode, Place, Request, Service, Stage, Value, errors, select_sections};

use super::requests::{Outcome, Recipient, barrier, refusal, selection};
use super::transaction::Transaction;
use super::{Shared, keys};
use crate::prepare::{self, Access, Known, OWN};
use crate::tables::{Database, Entry};
use crate::unsupported;

/// The bounds of [`Service::pipelined_max`].
const PIPELINED: (usize, usize) = (32, 1024);
/// A read of a larger value waits for the writes before it, so that its reply takes no memory until the client reads.
const FORWARDED_VALUE_BYTES: usize = 16 << 10;

/// The state of one connection.
#[derive(Default)]
pub(crate) struct Session {
    database: Database,
    transaction: Transaction,
    /// `None` while no waiting command has taken one.
    route: Option<Route>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Route {
    /// A barrier, and then this member's state.
    Member,
    Leader,
}

impl Service for Shared {
    type Session = Session;

    const MODE: Mode = Mode::Standalone;
    const ANSWERS_PUBSUB: bool = true;

    fn outage(&self) -> Option<Value> {
        self.is_cut_off().then(|| Value::error("MASTERDOWN this member has no leader: connect to another member"))
    }

    async fn publish_earlier(&self) {
        let revision = self.member.view().revision();
        self.messages.catch_up(revision).await;
    }

    fn commands(&self) -> Vec<CommandInfo> {
        prepare::commands().map(|(name, arity, _)| CommandInfo { name, arity }).chain(OWN).collect()
    }

    fn keys(name: &str, words: &[Bytes]) -> Option<Value> {
        let keys = keys::all(name, words)?;
        let is_valid = !keys.is_empty() || name.starts_with("eval");
        Some(if is_valid { Value::bulks(keys) } else { Value::error("ERR Invalid arguments specified for command") })
    }

    /// As many of the largest replies as the memory of all clients holds.
    fn pipelined_max(&self) -> usize {
        (self.member.limits().client_memory_bytes / self.settings.limits.max_reply_bytes)
            .clamp(PIPELINED.0, PIPELINED.1)
    }

    fn begin(
        &self,
        client: &Client,
        session: &mut Session,
        request: Request,
        place: Place,
    ) -> Result<Stage<'_>, Request> {
        if place.is_first {
            session.route = None;
        }

        let name = request.name();
        let transaction = &mut session.transaction;
        if OWN.iter().any(|own| own.name == name && !own.takes(request.words.len())) {
            return Ok(transaction.refuse(errors::wrong_arity(&name)).into());
        }
        let reply = match name.as_str() {
            "multi" => transaction.open(),
            "discard" => transaction.discard(),
            "exec" => return self.begin_exec(client, session, place).ok_or(request),
            "watch" if transaction.is_open() => Value::error("ERR WATCH inside MULTI is not allowed"),
            _ if transaction.is_open() => self.queue(client, transaction, request),
            "unwatch" => transaction.clear(),
            "watch" if place.is_behind_refusal => transaction.lose_watch(behind_refusal()),
            "watch" | "info" | "role" => return Err(request),
            _ => match self.classify(client, &request.words) {
                Ok(known) if known.name == "select" => select(&mut session.database, &request.words[1]),
                Ok(_) if place.is_behind_refusal => behind_refusal(),
                Ok(known) if Self::blocks(known.name) => return Err(request),
                Ok(known) => return self.begin_single(client, session, known, request, place),
                Err(refusal) => refusal,
            },
        };
        Ok(reply.into())
    }

    async fn execute(&self, client: &Client, session: &mut Session, request: Request) -> Answer {
        let name = request.name();
        let Session { database, transaction, .. } = session;
        let reply = match name.as_str() {
            "exec" => return Box::pin(self.exec_with_select(client, database, transaction)).await,
            // `RESET` with an argument.
            _ if transaction.is_open() => self.queue(client, transaction, request),
            "watch" => self.watch(client, *database, transaction, request.arguments()).await,
            "info" => select_sections(&self.info(), request.arguments()),
            "pubsub" => self.pubsub(&request.words[1], &request.words[2..]).await,
            "role" => self.outage().unwrap_or_else(|| {
                let revision = Value::Integer(self.member.view().revision().cast_signed());
                Value::Array(vec![Value::bulk("master"), revision, Value::Array(Vec::new())])
            }),
            _ => match prepare::classify(&request.words) {
                // On the heap, so that other commands do not pay for its size.
                Ok(known) if Self::blocks(known.name) => {
                    return Box::pin(self.blocking_pop(client, *database, known, &request.words)).await;
                }
                Ok(_) => unreachable!("each other command begins if it is the first"),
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
    fn classify(&self, client: &Client, words: &[Bytes]) -> Result<Known, Value> {
        prepare::classify(words).inspect_err(|_| {
            if let Some(name) = unsupported::command(&words[0]) {
                self.unsupported.note(client.address.ip(), name);
            }
        })
    }

    fn begin_single(
        &self,
        client: &Client,
        session: &mut Session,
        known: Known,
        request: Request,
        place: Place,
    ) -> Result<Stage<'_>, Request> {
        let database = session.database;
        match (known.access, session.route) {
            (Access::Read, None | Some(Route::Member)) => {
                session.route = Some(Route::Member);
                return Ok(self.read(client, database, known, request.words));
            }
            (Access::Read, Some(Route::Leader)) if self.reads_much(database, known, &request.words) => {
                return Err(request);
            }
            (Access::Leader, Some(Route::Member)) => return Err(request),
            _ => {}
        }

        let is_counted = known.name == "publish" && request.words[1].len() <= self.settings.limits.max_key_bytes;
        let permit = if is_counted && !place.is_first {
            let Ok(permit) = self.counts.try_acquire() else { return Err(request) };
            Some(permit)
        } else {
            None
        };

        session.route = Some(Route::Leader);
        // On the heap, so that other commands do not pay for its size.
        let count = is_counted.then(|| Box::pin(self.count_receivers(&request.words[1])));
        let decided = self.send(&client.member, place.stream, database, known, request.words);
        let Some(count) = count else { return Ok(self.stage(client, decided)) };
        Ok(self.stage(client, async move {
            let _permit = permit;
            let (subscribers, mut outcome) = tokio::join!(count, decided);
            if let Ok((reply @ Value::Integer(_), _)) = &mut outcome {
                *reply = subscribers;
            }
            outcome
        }))
    }

    /// Whether the reply to a read is likely to be large.
    fn reads_much(&self, database: Database, known: Known, words: &[Bytes]) -> bool {
        let view = self.member.view();
        let Some(keys) = keys::all(known.name, words) else { return true };
        let rows = keys.iter().filter_map(|key| database.get(&view, key));
        rows.map(Entry::bytes_of).sum::<usize>() > FORWARDED_VALUE_BYTES
    }

    /// `None` if the transaction must wait. With `SELECT`, the database of the next command depends on its outcome.
    fn begin_exec(&self, client: &Client, session: &mut Session, place: Place) -> Option<Stage<'_>> {
        let selects = session.transaction.queued().iter().any(|words| selection(words).is_some());
        if !place.is_behind_refusal && (selects || session.route == Some(Route::Member)) {
            return None;
        }
        Some(match session.transaction.take() {
            Ok(_) if place.is_behind_refusal => behind_refusal().into(),
            Ok(batch) => {
                session.route = Some(Route::Leader);
                self.stage(client, self.exec(&client.member, place.stream, session.database, batch))
            }
            Err(reply) => reply.into(),
        })
    }

    /// A `SELECT` in a transaction that runs stays in force after it.
    async fn exec_with_select(
        &self,
        client: &Client,
        database: &mut Database,
        transaction: &mut Transaction,
    ) -> Answer {
        let batch = match transaction.take() {
            Ok(batch) => batch,
            Err(reply) => return reply.into(),
        };
        let last = batch.commands.iter().rev().find_map(|words| selection(words)).unwrap_or(*database);
        let outcome = self.exec(&client.member, StreamId::NONE, *database, batch).await;
        if let Ok((Value::Array(_), _)) = outcome {
            *database = last;
        }
        self.answer(client, outcome).await
    }

    fn stage<'a>(&'a self, client: &Client, decided: impl Future<Output = Outcome> + Send + 'a) -> Stage<'a> {
        let recipient = Recipient::from(client);
        Stage::Waiting(Box::pin(async move { self.answer(recipient, decided.await).await.into() }))
    }

    fn queue(&self, client: &Client, transaction: &mut Transaction, request: Request) -> Value {
        let Err(refusal) = self.classify(client, &request.words) else {
            return transaction.push(request.words, self.settings.request_bytes(), client.member.share());
        };
        transaction.refuse(if prepare::is_of_connection(&request.name()) {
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

fn behind_refusal() -> Value {
    refusal(&Failure::NotApplied(Reason::StreamBroken))
}
