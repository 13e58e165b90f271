//! The transaction of one connection: its watched keys and its queued commands, until `EXEC`. Runs no command.

use std::collections::BTreeMap;

use bytes::Bytes;
use node::{Charge, Share};
use resp::Value;

use crate::command::Watch;
use crate::tables::Database;

/// The size of a word beside its bytes, about as on the wire.
const WORD_BYTES: usize = 8;
/// The memory of a word beside its bytes.
const WORD_MEMORY_BYTES: usize = 96;
/// The copies of a transaction: in its queue, and in the request to the leader.
const COPIES: usize = 2;

/// The state of a connection between `WATCH` or `MULTI` and `EXEC`.
#[derive(Default)]
pub(crate) struct Transaction {
    /// `Some` after `MULTI`.
    queue: Option<Vec<Vec<Bytes>>>,
    /// The revision of each key's first `WATCH`.
    watches: BTreeMap<(Database, Bytes), u64>,
    /// A command was refused, so `EXEC` runs none.
    has_error: bool,
    /// A `WATCH` failed. A client that sends ahead must not write without its check.
    has_lost_watch: bool,
    bytes: usize,
    charges: Vec<Charge>,
}

/// The contents of an `EXEC`.
pub(super) struct Batch {
    pub(super) commands: Vec<Vec<Bytes>>,
    pub(super) watches: Vec<Watch>,
    pub(super) charges: Vec<Charge>,
}

impl Transaction {
    pub(super) fn is_open(&self) -> bool {
        self.queue.is_some()
    }

    pub(super) fn queued(&self) -> &[Vec<Bytes>] {
        self.queue.as_deref().unwrap_or_default()
    }

    /// `MULTI`.
    pub(super) fn open(&mut self) -> Value {
        if self.is_open() {
            return Value::error("ERR MULTI calls can not be nested");
        }
        self.queue = Some(Vec::new());
        Value::ok()
    }

    /// `DISCARD`.
    pub(super) fn discard(&mut self) -> Value {
        if self.is_open() { self.clear() } else { Value::error("ERR DISCARD without MULTI") }
    }

    /// `UNWATCH` outside a transaction.
    pub(super) fn clear(&mut self) -> Value {
        *self = Transaction::default();
        Value::ok()
    }

    /// Makes the `EXEC` of an open transaction fail, and returns the error.
    pub(super) fn refuse(&mut self, error: Value) -> Value {
        self.has_error |= self.is_open();
        error
    }

    /// Makes the next `EXEC` answer as if a watched key had changed, and returns the error.
    pub(super) fn lose_watch(&mut self, error: Value) -> Value {
        self.has_lost_watch = true;
        error
    }

    /// `WATCH` at this revision.
    pub(super) fn watch(
        &mut self,
        database: Database,
        keys: &[Bytes],
        revision: u64,
        max_bytes: usize,
        share: &Share,
    ) -> Value {
        let new: Vec<Bytes> =
            keys.iter().filter(|key| !self.watches.contains_key(&(database, Bytes::clone(key)))).cloned().collect();
        if let Err(error) = self.reserve(&new, max_bytes, share) {
            return self.lose_watch(error);
        }
        self.watches.extend(new.iter().map(|key| ((database, Bytes::copy_from_slice(key)), revision)));
        Value::ok()
    }

    /// Adds a known command to the open transaction.
    pub(super) fn push(&mut self, words: Vec<Bytes>, max_bytes: usize, share: &Share) -> Value {
        if !self.has_error {
            if let Err(error) = self.reserve(&words, max_bytes, share) {
                return self.refuse(error);
            }
            self.queue.get_or_insert_default().push(words);
        }
        Value::simple("QUEUED")
    }

    /// `EXEC`: ends the transaction. The error is the reply, if the leader has nothing to decide.
    pub(super) fn take(&mut self) -> Result<Batch, Value> {
        let commands = self.queue.take().ok_or_else(|| Value::error("ERR EXEC without MULTI"))?;
        let Transaction { watches, has_error, has_lost_watch, charges, .. } = std::mem::take(self);
        if has_error {
            return Err(Value::error("EXECABORT Transaction discarded because of previous errors."));
        }
        if has_lost_watch {
            return Err(Value::NullArray);
        }
        let watches =
            watches.into_iter().map(|((database, key), revision)| Watch::new(database, key, revision)).collect();
        Ok(Batch { commands, watches, charges })
    }

    /// The connection holds the charge of its command, so it must not wait for another one.
    fn reserve(&mut self, words: &[Bytes], max_bytes: usize, share: &Share) -> Result<(), Value> {
        if words.is_empty() {
            return Ok(());
        }
        let bytes: usize = words.iter().map(|word| word.len() + WORD_BYTES).sum();
        if self.bytes + bytes > max_bytes {
            let refusal =
                format!("ERR the transaction is too large: the limit is redis.max_request_bytes = {max_bytes}");
            return Err(Value::over_limit("redis.max_request_bytes", refusal));
        }
        let charge = share.try_reserve(COPIES * bytes + WORD_MEMORY_BYTES * words.len());
        self.charges.push(charge.map_err(Value::out_of_memory)?);
        self.bytes += bytes;
        Ok(())
    }
}
