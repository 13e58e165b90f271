//! Limits of keys, values, scripts and requests, and their errors.

use resp::Value;
use settings::{KIB, MIB};

use super::{Outcome, Refusal};
use crate::script;
use crate::settings::Settings;

/// The memory of a reply's element, beside its bytes.
const ELEMENT_BYTES: usize = size_of::<Value>();

/// The elements of a value that lies in one row. Scripts of locks run a command for each element, and each command reads that row.
pub(super) const PACKED_ELEMENTS: usize = 128;

/// The work, the steps and the memory that a script of a lock has for each element. That covers a reader with three holds.
const WORK_PER_ELEMENT: usize = 64;
const STEPS_PER_ELEMENT: usize = 1024;
const MEMORY_BYTES_PER_ELEMENT: usize = 2048;

settings::section! {
    /// The limits of requests and scripts.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(crate) struct Limits {}
    pub(crate) const LIMIT_KEYS: "redis" in Settings[limits] {
        /// Maximum size of a key, and of the channel of `PUBLISH`.
        max_key_bytes: usize = 4 << 10 => Bytes(64, 64 * KIB);
        /// Maximum size of a string, a message, or a whole hash, list or sorted set.
        max_value_bytes: usize = 256 << 10 => Bytes(KIB, MIB);
        /// Maximum number of elements in a hash, list or sorted set.
        /// With 0, it follows from the limits of work, steps and memory: 4096 by default.
        max_elements: usize = 0 => Count(0, 100_000);
        /// Maximum number of clients that wait in `BLPOP` or `BRPOP` at one member. A client counts once for each 256 bytes of each key.
        max_waiters: usize = 10_000 => Count(1, 1_000_000);
        /// Maximum size of the reply to a command, a transaction or a script.
        max_reply_bytes: usize = 1 << 20 => Bytes(64 * KIB, 16 * MIB) [Tuning];
        // Beyond an eighth of the default, the leader decides in the background.
        /// Maximum work of a command, a transaction or a script, in the unit of `limits.step_rows`. Beyond it the request is rolled back.
        max_work: usize = 256 << 10 => Count(1024, 1_000_000);
        /// Maximum number of cached scripts. Beyond it the oldest one is evicted, and its clients get `NOSCRIPT`.
        max_scripts: usize = 1000 => Count(16, 100_000) [Tuning];
        /// Maximum size of a script.
        max_script_bytes: usize = 64 << 10 => Bytes(KIB, MIB) [Tuning];
        /// Maximum number of steps of one run of a script. Beyond it the script is rolled back.
        max_script_steps: usize = usize::try_from(script::Limits::DEFAULT.steps).unwrap_or(usize::MAX) => Count(1000, 16_000_000);
        /// Maximum memory of one run of a script. Beyond it the script is rolled back.
        max_script_memory_bytes: usize = usize::try_from(script::Limits::DEFAULT.memory_bytes).unwrap_or(usize::MAX) => Bytes(64 * KIB, 64 * MIB);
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

    /// The most elements of a value. By default, a lock gains no more waiters or readers than one script can visit.
    pub(super) fn elements(&self, may_spread: bool) -> usize {
        match self.max_elements {
            0 if may_spread => (self.max_work / WORK_PER_ELEMENT)
                .min(self.max_script_steps / STEPS_PER_ELEMENT)
                .min(self.max_script_memory_bytes / MEMORY_BYTES_PER_ELEMENT)
                .max(PACKED_ELEMENTS),
            0 => PACKED_ELEMENTS,
            stated => stated,
        }
    }

    pub(super) fn check_elements(&self, type_name: &str, elements: usize, may_spread: bool) -> Outcome<()> {
        let limit = self.elements(may_spread);
        if elements <= limit {
            return Ok(());
        }
        Err(Refusal::over_limit(
            "max_elements",
            format!(
                "ERR {type_name} too large: {elements} elements, the limit is redis.max_elements = {limit}. Nothing was changed"
            ),
        ))
    }

    /// The written bytes that use up a request's work. The leader holds them in memory before it checks `limits.change_bytes`.
    pub(super) fn written_bytes(&self) -> u64 {
        (self.max_work as u64).saturating_mul(32).max(8 << 20)
    }

    pub(super) fn check_script(&self, source: &[u8]) -> Outcome<()> {
        check_bytes("script", source.len(), "max_script_bytes", self.max_script_bytes)
    }

    pub(super) fn check_reply(&self, reply: &Value) -> Outcome<()> {
        check_bytes("reply", reply.held_bytes(), "max_reply_bytes", self.max_reply_bytes)
    }

    pub(super) fn too_much_work(&self) -> Refusal {
        Refusal::over_limit(
            "max_work",
            format!(
                "ERR request reads or writes too much: the limit is redis.max_work = {}. Nothing was changed. Use fewer keys or \
             elements in one request",
                self.max_work
            ),
        )
    }
}

fn check_bytes(what: &str, bytes: usize, key: &str, limit: usize) -> Outcome<()> {
    if bytes <= limit {
        return Ok(());
    }
    Err(Refusal::over_limit(
        key,
        format!("ERR {what} too large: {bytes} bytes, the limit is redis.{key} = {limit}. Nothing was changed"),
    ))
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
        self.bytes += ELEMENT_BYTES + value.held_bytes();
        self.values.push(value);
        check_bytes("reply", self.bytes, "max_reply_bytes", self.limit)
    }

    pub(super) fn finish(self) -> Value {
        Value::Array(self.values)
    }
}
