//! Errors that several commands share. Client libraries test for these texts, so they are those of Redis.

use bytes::Bytes;

use crate::Value;

/// How much of a client's text an error repeats.
const QUOTED_BYTES: usize = 128;

/// Bytes that are no RESP, or beyond a limit. The connection cannot go on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Protocol error: {0}")]
pub struct ProtocolError(String);

impl ProtocolError {
    pub(crate) fn new(cause: impl Into<String>) -> ProtocolError {
        ProtocolError(cause.into())
    }
}

/// The first 128 bytes of a client's text, with spaces for control characters.
#[must_use]
pub fn printable(bytes: &[u8]) -> String {
    String::from_utf8_lossy(&bytes[..bytes.len().min(QUOTED_BYTES)]).replace(char::is_control, " ")
}

/// The server has no command with the first of these words as its name.
#[must_use]
pub fn unknown_command(words: &[Bytes]) -> Value {
    let name = words.first().map(|name| printable(name)).unwrap_or_default();
    let mut arguments = String::new();
    for word in words.iter().skip(1) {
        let Some(room @ 1..) = QUOTED_BYTES.checked_sub(arguments.len()) else { break };
        arguments.extend(["'", &printable(&word[..word.len().min(room)]), "' "]);
    }
    Value::Error(format!("ERR unknown command '{name}', with args beginning with: {arguments}"))
}

/// A command such as `CLIENT` has no such subcommand.
#[must_use]
pub fn unknown_subcommand(command: &str, subcommand: &[u8]) -> Value {
    let subcommand = printable(subcommand);
    let command = command.to_ascii_uppercase();
    Value::Error(format!("ERR unknown subcommand '{subcommand}'. Try {command} HELP."))
}

/// A command has too few or too many arguments. The name of a subcommand has the form `client|setname`.
#[must_use]
pub fn wrong_arity(name: &str) -> Value {
    Value::Error(format!("ERR wrong number of arguments for '{name}' command"))
}

/// An option is unknown, or contradicts another one.
#[must_use]
pub fn syntax() -> Value {
    Value::error("ERR syntax error")
}

/// An argument or a value is no whole number of 64 bits.
#[must_use]
pub fn not_an_integer() -> Value {
    Value::error("ERR value is not an integer or out of range")
}
