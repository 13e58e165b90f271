//! Requests to the leader. Members of different versions exchange them, so a tag is never used twice.

use bytes::Bytes;
use prost::{Message, Oneof};
use resp::Value;

use crate::tables::Database;

/// The peer protocol from which all members read the replies of [`with_unsupported`].
pub(crate) const UNSUPPORTED_NAMES_VERSION: u16 = 12;

/// One atomic decision.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Command {
    /// `None` for a kind that only a newer version knows.
    #[prost(oneof = "Kind", tags = "1, 2, 3")]
    pub(crate) kind: Option<Kind>,
}

#[derive(Clone, PartialEq, Oneof)]
pub(crate) enum Kind {
    #[prost(message, tag = "1")]
    Single(Words),
    #[prost(message, tag = "2")]
    Exec(Exec),
    #[prost(message, tag = "3")]
    Selected(Selected),
}

/// A request that names a database other than 0.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Selected {
    /// The database in which the request starts.
    #[prost(uint32, tag = "1")]
    pub(crate) database: u32,
    /// A [`Command`] of another kind.
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) request: Bytes,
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
    #[prost(uint32, tag = "3")]
    pub(crate) database: u32,
}

impl Watch {
    pub(crate) fn new(database: Database, key: Bytes, revision: u64) -> Watch {
        Watch { key, revision, database: database.number().into() }
    }
}

fn encode(database: Database, kind: Kind) -> Bytes {
    let watches_others = matches!(&kind, Kind::Exec(exec) if exec.watches.iter().any(|watch| watch.database != 0));
    let request = Command { kind: Some(kind) }.encode_to_vec().into();
    if database == Database::FIRST && !watches_others {
        return request;
    }
    Command { kind: Some(Kind::Selected(Selected { database: database.number().into(), request })) }
        .encode_to_vec()
        .into()
}

/// The request for one command.
pub(crate) fn single(database: Database, words: Vec<Bytes>) -> Bytes {
    encode(database, Kind::Single(Words { words }))
}

/// The request for `EXEC`. The reply is an array, or the null array if a watched key has changed.
pub(crate) fn exec(database: Database, commands: Vec<Vec<Bytes>>, watches: Vec<Watch>) -> Bytes {
    let commands = commands.into_iter().map(|words| Words { words }).collect();
    encode(database, Kind::Exec(Exec { commands, watches }))
}

/// The reply to a script that has missed a command or a part of Lua: `?`, that name, a line feed, and the usual reply.
pub(crate) fn with_unsupported(name: &str, reply: &[u8]) -> Bytes {
    [b"?", name.as_bytes(), b"\n", reply].concat().into()
}

/// The name and the usual reply in the result of [`with_unsupported`].
pub(crate) fn split_unsupported(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let mut parts = bytes.strip_prefix(b"?")?.splitn(2, |byte| *byte == b'\n');
    Some((str::from_utf8(parts.next()?).ok()?, parts.next()?))
}

/// Decodes the leader's reply.
pub(crate) fn reply(bytes: &[u8]) -> Value {
    Value::from_bytes(split_unsupported(bytes).map_or(bytes, |(_, reply)| reply)).unwrap_or_else(|error| {
        Value::error(format!("ERR the command ran, but this member cannot read the leader's reply: {error}"))
    })
}
