//! Limits of keys, values, scripts and requests, and their errors. Knows no configuration file.

use resp::Value;

use super::{Outcome, Refusal};
use crate::script;

/// The memory of a reply's element, beside its bytes.
const ELEMENT_BYTES: usize = size_of::<Value>();

/// Each field has the key `redis.FIELD`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    /// Of a new key, and of the channel of a message.
    pub(crate) max_key_bytes: usize,
    /// Of a string, a message, and a whole hash, list or sorted set.
    pub(crate) max_value_bytes: usize,
    /// Of a hash, list or sorted set. Scripts of locks run a command for each element, and each command reads all elements.
    pub(crate) max_elements: usize,
    /// Of a reply that joins several values.
    pub(crate) max_reply_bytes: usize,
    /// Of one request, in the unit of `limits.step_rows`.
    pub(crate) max_work: usize,
    /// Cached scripts. A further one evicts the oldest.
    pub(crate) max_scripts: usize,
    /// Of a script's source.
    pub(crate) max_script_bytes: usize,
    /// Of one run of a script.
    pub(crate) max_script_steps: usize,
    /// Of one run of a script.
    pub(crate) max_script_memory_bytes: usize,
}

impl Default for Limits {
    fn default() -> Limits {
        let word = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
        Limits {
            max_key_bytes: 4 << 10,
            max_value_bytes: 64 << 10,
            // The root of `max_work`. Otherwise a lock could gain more waiters or readers than any script can remove.
            max_elements: 128,
            max_reply_bytes: 1 << 20,
            // Two default steps. With one script's steps on top, a request stays below the four that the leader decides at once.
            max_work: 16_384,
            max_scripts: 1000,
            max_script_bytes: 64 << 10,
            max_script_steps: word(script::Limits::DEFAULT.steps),
            max_script_memory_bytes: word(script::Limits::DEFAULT.memory_bytes),
        }
    }
}

impl Limits {
    pub(super) fn of_scripts(&self) -> script::Limits {
        script::Limits { steps: self.max_script_steps as u64, memory_bytes: self.max_script_memory_bytes as u64 }
    }

    /// `what` is `key` or `channel`.
    pub(super) fn check_name(&self, what: &str, name: &[u8]) -> Outcome<()> {
        check_bytes(what, name.len(), "max_key_bytes", self.max_key_bytes)
    }

    /// `what` is a type's name, or `message`.
    pub(super) fn check_value(&self, what: &str, bytes: usize) -> Outcome<()> {
        check_bytes(what, bytes, "max_value_bytes", self.max_value_bytes)
    }

    pub(super) fn check_elements(&self, type_name: &str, elements: usize) -> Outcome<()> {
        if elements <= self.max_elements {
            return Ok(());
        }
        Err(Refusal::Limit(format!(
            "ERR {type_name} too large: {elements} elements, the limit is redis.max_elements = {}. Nothing was changed",
            self.max_elements
        )))
    }

    pub(super) fn check_script(&self, source: &[u8]) -> Outcome<()> {
        check_bytes("script", source.len(), "max_script_bytes", self.max_script_bytes)
    }

    pub(super) fn check_reply(&self, reply: &Value) -> Outcome<()> {
        check_bytes("reply", reply_bytes(reply), "max_reply_bytes", self.max_reply_bytes)
    }

    pub(super) fn too_much_work(&self) -> Refusal {
        Refusal::Limit(format!(
            "ERR request reads or writes too much: the limit is redis.max_work = {}. Nothing was changed. Use fewer keys or \
             elements in one request",
            self.max_work
        ))
    }
}

fn check_bytes(what: &str, bytes: usize, key: &str, limit: usize) -> Outcome<()> {
    if bytes <= limit {
        return Ok(());
    }
    Err(Refusal::Limit(format!(
        "ERR {what} too large: {bytes} bytes, the limit is redis.{key} = {limit}. Nothing was changed"
    )))
}

/// An array reply that stops growing at `redis.max_reply_bytes`.
pub(super) struct Replies {
    values: Vec<Value>,
    bytes: usize,
    limit: usize,
}

impl Replies {
    pub(super) fn new(limits: &Limits) -> Replies {
        Replies { values: Vec::new(), bytes: 0, limit: limits.max_reply_bytes }
    }

    pub(super) fn push(&mut self, value: Value) -> Outcome<()> {
        self.bytes += ELEMENT_BYTES + reply_bytes(&value);
        self.values.push(value);
        check_bytes("reply", self.bytes, "max_reply_bytes", self.limit)
    }

    pub(super) fn finish(self) -> Value {
        Value::Array(self.values)
    }
}

/// The memory of a reply. The engine bounds the depth of a script's reply.
fn reply_bytes(reply: &Value) -> usize {
    match reply {
        Value::Simple(text) | Value::Error(text) => text.len(),
        Value::Bulk(bytes) | Value::Verbatim(bytes) => bytes.len(),
        Value::Array(values) | Value::Set(values) | Value::Push(values) => {
            values.iter().map(|value| ELEMENT_BYTES + reply_bytes(value)).sum()
        }
        Value::Map(pairs) => {
            pairs.iter().map(|(name, value)| 2 * ELEMENT_BYTES + reply_bytes(name) + reply_bytes(value)).sum()
        }
        Value::Integer(_) | Value::Null | Value::NullArray | Value::Double(_) | Value::Boolean(_) => 0,
    }
}
