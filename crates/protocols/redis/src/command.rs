//! Requests to the leader. Members of different versions exchange them, so a tag is never used twice. Knows nothing of their effects.

use bytes::Bytes;
use prost::{Message, Oneof};
use resp::Value;

/// One atomic decision.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Command {
    /// `None` for a kind that only a newer version knows.
    #[prost(oneof = "Kind", tags = "1, 2")]
    pub(crate) kind: Option<Kind>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Kind {
    #[prost(message, tag = "1")]
    Single(Words),
    #[prost(message, tag = "2")]
    Exec(Exec),
}

/// A command's name and arguments, as the client sent them.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Words {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub(crate) words: Vec<Bytes>,
}

/// The commands between `MULTI` and `EXEC`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Exec {
    #[prost(message, repeated, tag = "1")]
    pub(crate) commands: Vec<Words>,
    #[prost(message, repeated, tag = "2")]
    pub(crate) watches: Vec<Watch>,
}

/// A key that must be unchanged for an [`Exec`] to run.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Watch {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) key: Bytes,
    /// The revision of the state at `WATCH`.
    #[prost(uint64, tag = "2")]
    pub(crate) revision: u64,
}

/// The request for one command.
pub(crate) fn single(words: Vec<Bytes>) -> Bytes {
    Command { kind: Some(Kind::Single(Words { words })) }.encode_to_vec().into()
}

/// The request for `EXEC`. The reply is an array, or the null array if a watched key has changed.
pub(crate) fn exec(commands: Vec<Vec<Bytes>>, watches: Vec<Watch>) -> Bytes {
    let commands = commands.into_iter().map(|words| Words { words }).collect();
    Command { kind: Some(Kind::Exec(Exec { commands, watches })) }.encode_to_vec().into()
}

/// Decodes the leader's reply.
pub(crate) fn reply(bytes: &[u8]) -> Value {
    Value::from_bytes(bytes).unwrap_or_else(|error| {
        Value::error(format!("ERR the command ran, but this member cannot read the leader's reply: {error}"))
    })
}
