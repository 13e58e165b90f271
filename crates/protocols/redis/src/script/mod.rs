//! Scripts: Lua with the globals, conversions and error texts of Redis. It uses no command and no table.

mod conversions;
mod globals;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use lua::{Failure, Heap, Refusal};
use resp::Value;
use ring::digest;
use state::Work;

use globals::Globals;

/// The name of every script in error messages, as in Redis.
const NAME: &str = "user_script";

/// Steps that take about as long as reading one row.
const STEPS_PER_ROW: u64 = 32;

/// The commands that a script calls.
pub(crate) trait Host {
    /// Runs one command. `arguments` begins with its name, in any case. The command's own error is an `Ok` with [`Value::Error`].
    /// An `Err` ends the script past every `pcall`, and [`run`] returns it. The call may unwind.
    fn call(&mut self, arguments: &[Bytes]) -> Result<Value, Value>;

    /// The script ends, because it uses this part of Lua.
    fn note_unsupported(&mut self, _name: &'static str) {}
}

/// The budget of one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    /// A step is one instruction, or 64 bytes that are copied or compared. Compiling takes steps too.
    pub(crate) steps: u64,
    /// The sum of all allocations, with the reply.
    pub(crate) memory_bytes: u64,
}

impl Limits {
    /// Enough for a lock with 4,096 waiters or readers.
    pub(crate) const DEFAULT: Limits = Limits { steps: 4 << 20, memory_bytes: 8 << 20 };
}

/// Runs a script in a fresh state, and counts its steps as [`Work`] while it runs. So the leader can interrupt it.
///
/// After an `Ok` the writes stay, as in Redis, even if the reply is an error. After an `Err` the caller rolls them back and
/// answers with that error: the script is over a limit, or it uses an unsupported part of Lua.
pub(crate) fn run(
    source: &[u8],
    keys: &[Bytes],
    arguments: &[Bytes],
    limits: Limits,
    host: &mut dyn Host,
) -> Result<Value, Value> {
    let mut globals = Globals { keys, arguments, host, refusal: None };
    let result = with_heap(source, limits, |heap| {
        let result = match lua::run(source, NAME, heap, &mut globals) {
            Ok(value) => conversions::to_reply(heap, value),
            Err(Failure::Syntax { message, line }) => Ok(Value::Error(syntax_error(&message, line))),
            Err(Failure::Raised { value, line }) => {
                let message = conversions::to_error(heap, value)?;
                Ok(Value::Error(format!("{message} script: {}, on @{NAME}:{line}.", sha1_hex(source))))
            }
            Err(Failure::Refused(refusal)) => Err(refusal),
        };

        if let Err(Refusal::Unsupported(name)) = result {
            globals.host.note_unsupported(name);
        }
        result
    });

    globals.refusal.map_or(result, Err)
}

/// Compiles a script and does not run it. An `Err` is the error for the client.
pub(crate) fn check(source: &[u8], limits: Limits) -> Result<(), Value> {
    with_heap(source, limits, |heap| match lua::check(source, heap) {
        Ok(()) => Ok(Ok(())),
        Err(Failure::Syntax { message, line }) => Ok(Err(Value::Error(syntax_error(&message, line)))),
        Err(Failure::Raised { .. }) => unreachable!("compiling runs nothing"),
        Err(Failure::Refused(refusal)) => Err(refusal),
    })?
}

/// The SHA-1 of a script, as 40 lower-case hex digits.
pub(crate) fn sha1_hex(source: &[u8]) -> String {
    HEXLOWER.encode(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, source).as_ref())
}

fn with_heap<T>(source: &[u8], limits: Limits, work: impl FnOnce(&mut Heap) -> Result<T, Refusal>) -> Result<T, Value> {
    let mut heap = Heap::new(lua::Limits { steps: limits.steps, memory_bytes: limits.memory_bytes });
    heap.report_steps(|steps| Work::add(steps / STEPS_PER_ROW));
    let result = if source.starts_with(b"#!") { Err(Refusal::Unsupported("a shebang line")) } else { work(&mut heap) };
    Work::add(heap.unreported_steps() / STEPS_PER_ROW);
    result.map_err(|refusal| refusal_error(refusal, limits))
}

fn syntax_error(message: &str, line: usize) -> String {
    format!("ERR Error compiling script (new function): {NAME}:{line}: {}", conversions::one_line(message.as_bytes()))
}

fn refusal_error(refusal: Refusal, limits: Limits) -> Value {
    let line = |reason: &str| format!("ERR the script {reason}. Nothing was changed.");
    let over = |key: &str, limit: u64, reason: &str| {
        Value::over_limit(key, line(&format!("{reason}: the limit is {key} = {limit}")))
    };
    match refusal {
        Refusal::Host(error) => Value::Error(error),
        Refusal::Steps => over("redis.max_script_steps", limits.steps, "takes too many steps"),
        Refusal::Memory => over("redis.max_script_memory_bytes", limits.memory_bytes, "takes too much memory"),
        Refusal::Depth { of, limit } => {
            Value::over_fixed_limit(line(&format!("nests {of} too deeply: the limit is {limit} levels")))
        }
        Refusal::Unsupported(name) => Value::Error(line(&format!("uses {name}, which Conclave does not support"))),
    }
}
