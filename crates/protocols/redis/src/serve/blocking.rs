//! `BLPOP` and `BRPOP`: a client waits at its own member, which asks the leader only once it sees an element.
//!
//! The leader keeps nothing about waiters, so a change of the leader ends no wait.

use std::future::pending;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use frontend::wait_for_shutdown;
use node::{Failure, Interest, Operation, StreamId};
use resp::{Answer, Client, Service as _, Value};
use state::State;
use tokio::time::{Sleep, sleep};
use tracing::warn;

use super::Shared;
use super::requests::{Outcome, barrier, error_code};
use super::transaction::Batch;
use super::waiters::Ticket;
use crate::command::Watch;
use crate::prepare::{self, Access, Known};
use crate::tables::{Database, Entry};

/// The most keys of one command. Each wake of a waiter visits all of them.
const KEYS_MAX: usize = 128;
/// The memory of a waiter for each key, beside two copies of the key: its place in the line, and its watch.
const KEY_BYTES: usize = 512;
/// The pause after a pop that found no leader.
const PAUSE: Duration = Duration::from_millis(100);

/// One command of a client.
struct Pop<'a> {
    shared: &'a Shared,
    client: &'a Client,
    database: Database,
    known: Known,
    keys: &'a [Bytes],
}

impl Shared {
    pub(super) async fn blocking_pop(
        &self,
        client: &Client,
        database: Database,
        known: Known,
        words: &[Bytes],
    ) -> Answer {
        let keys = &words[1..words.len() - 1];
        let timeout = match prepare::pop_timeout(&words[words.len() - 1]) {
            Ok(timeout) => timeout.map(sleep),
            Err(refusal) => return refusal.into(),
        };
        if keys.len() > KEYS_MAX {
            return Value::over_fixed_limit(format!(
                "ERR too many keys to wait for: {}, the limit is {KEYS_MAX}",
                keys.len()
            ))
            .into();
        }

        let pop = Pop { shared: self, client, database, known, keys };
        match pop.at_once().await {
            Ok((Value::NullArray, _)) => {}
            outcome => return self.answer(client, outcome).await,
        }

        let Some(ticket) = self.waiters.join(database, keys) else {
            let limit = self.settings.limits.max_waiters;
            let error = format!("ERR too many clients wait: the limit is redis.max_waiters = {limit}");
            return Value::over_limit("redis.max_waiters", error).into();
        };

        match client.member.share().try_reserve(keys.iter().map(|key| KEY_BYTES + 2 * key.len()).sum()) {
            Ok(_charge) => pop.wait(ticket, timeout).await,
            Err(reason) => Value::out_of_memory(reason).into(),
        }
    }
}

impl Pop<'_> {
    /// The first attempt. A timeout answers with its result, so it sees each earlier write.
    async fn at_once(&self) -> Outcome {
        let view = barrier(&self.client.member, Operation::new(self.known.name).on(&self.keys[0])).await?;
        if self.keys.iter().all(|key| self.database.get(&view, key).is_none()) {
            return Ok((Value::NullArray, view));
        }
        drop(view);
        self.take(self.keys).await
    }

    async fn wait(&self, ticket: Ticket<'_>, timeout: Option<Sleep>) -> Answer {
        let shared = self.shared;
        let member = &self.client.member;
        let mailbox = member.mailbox().without_large_values();
        let mut stopped = pin!(wait_for_shutdown(shared.shutdown.clone()));
        let mut timed_out = pin!(async {
            match timeout {
                Some(timeout) => timeout.await,
                None => pending().await,
            }
        });

        loop {
            // The state below shows all changes that have arrived. A watch that was lost starts again.
            while mailbox.try_recv().is_some() {}
            let leads = ticket.leads();
            for (token, key) in &leads {
                let row_key = self.database.row_key(key).into_owned();
                mailbox.watch(self.database.keys(), Interest::Exact(row_key.into()), *token);
            }

            let filled = self.lists(&member.view(), &leads);
            let mut has_failed = false;
            if !filled.is_empty() {
                match self.take(&filled).await {
                    // Another client was faster. Its change wakes this one.
                    Ok((Value::NullArray, _)) => {}
                    Ok((Value::Error(line), _)) if line.starts_with("WRONGTYPE") => {}
                    Err(failure @ Failure::NotApplied(_)) if error_code(&failure) == "TRYAGAIN" => has_failed = true,
                    outcome => return shared.answer(self.client, outcome).await,
                }
            }

            tokio::select! {
                biased;
                () = self.client.departure.wait() => return Answer::Close,
                () = &mut stopped => return Answer::Close,
                () = &mut timed_out => return Value::NullArray.into(),
                () = sleep(PAUSE), if has_failed => {}
                _ = mailbox.recv() => {}
                () = ticket.turn.notified() => {}
                () = shared.waiters.outage.notified() => {}
            }
            if let Some(outage) = shared.outage() {
                return outage.into();
            }
        }
    }

    /// The keys that hold a list.
    fn lists(&self, state: &State, keys: &[(u64, &Bytes)]) -> Vec<Bytes> {
        let is_list =
            |key| self.database.get(state, key).is_some_and(|row| Entry::header_of(row).data.type_name() == "list");
        keys.iter().filter(|(_, key)| is_list(key)).map(|(_, key)| Bytes::clone(key)).collect()
    }

    /// Has the leader pop from one of these keys, unless the client has left.
    async fn take(&self, keys: &[Bytes]) -> Outcome {
        let member = &self.client.member;
        let departure = &self.client.departure;
        let view = member.view();
        if departure.has_happened() {
            return Ok((Value::NullArray, view));
        }

        let deadline = |key: &Bytes| Entry::deadline_of(self.database.get(&view, key)?);
        let deadlines: Vec<Option<u64>> = keys.iter().map(deadline).collect();
        drop(view);

        let words = [&[self.known.name.into()], keys, &["0".into()]].concat();
        let (reply, view) = self.shared.send(member, StreamId::NONE, self.database, self.known, words).await?;

        if let (true, Some([Value::Bulk(key), Value::Bulk(element)])) = (departure.has_happened(), reply.as_array()) {
            let deadline = keys.iter().position(|own| own == key).and_then(|index| deadlines[index]);
            // The last element took the key's TTL with it.
            let lost_ttl = match deadline {
                Some(at) if self.database.get(&view, key).is_none() => Some((at, view.revision())),
                _ => None,
            };
            match self.put_back(key, element, lost_ttl).await {
                Ok((reply, _)) if reply.is_error() => {
                    let cause = reply.as_error().unwrap_or_default();
                    warn!("cannot return a popped element of a client that has left: {cause}");
                }
                Err(cause) => warn!("cannot return a popped element of a client that has left: {cause}"),
                Ok(_) => {}
            }
        }
        Ok((reply, view))
    }

    /// Returns an element to its end of the list. `lost_ttl` is a deadline for the key, if nothing has changed it since that revision.
    async fn put_back(&self, key: &Bytes, element: &Bytes, lost_ttl: Option<(u64, u64)>) -> Outcome {
        let member = &self.client.member;
        let database = self.database;
        let name = if self.known.name == "blpop" { "lpush" } else { "rpush" };
        let push = vec![name.into(), key.clone(), element.clone()];
        if let Some((deadline, revision)) = lost_ttl {
            let commands = vec![push.clone(), vec!["pexpireat".into(), key.clone(), deadline.to_string().into()]];
            let batch =
                Batch { commands, watches: vec![Watch::new(database, key.clone(), revision)], charges: Vec::new() };
            match self.shared.exec(member, StreamId::NONE, database, batch).await {
                Ok((Value::NullArray, _)) | Err(Failure::NotApplied(_)) => {}
                outcome => return outcome,
            }
        }
        self.shared.send(member, StreamId::NONE, database, Known { name, access: Access::Leader }, push).await
    }
}
