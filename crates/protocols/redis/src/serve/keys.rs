//! The keys among the words of a command, for `COMMAND GETKEYS` and the audit log. Runs no command.

use std::borrow::Cow;
use std::iter::StepBy;
use std::slice;

use bytes::Bytes;

use crate::tables::Database;

/// The commands without a key.
const WITHOUT_KEYS: [&str; 15] = [
    "dbsize", "discard", "exec", "flushall", "flushdb", "info", "keys", "multi", "publish", "role", "scan", "script",
    "select", "time", "unwatch",
];

/// The keys of a command, or its channel. Never a value or an argument of a script.
fn named_keys<'a>(name: &str, words: &'a [Bytes]) -> StepBy<slice::Iter<'a, Bytes>> {
    let keys = match name {
        "del" | "unlink" | "exists" | "watch" | "mget" | "mset" | "msetnx" | "rename" => words.get(1..),
        "blpop" | "brpop" => words.get(1..words.len() - 1),
        "select" | "flushdb" | "flushall" => None,
        _ if name.starts_with("eval") => counted(words),
        _ => words.get(1..2),
    };
    keys.unwrap_or_default().iter().step_by(if name.starts_with("mset") { 2 } else { 1 })
}

/// The keys behind their number, which is the third word.
fn counted(words: &[Bytes]) -> Option<&[Bytes]> {
    let count = usize::try_from(resp::parse_integer(words.get(2)?)?).ok()?;
    words[3..].get(..count)
}

/// All keys that a command reads or writes. `None` if it takes no key, and none if their number is invalid.
pub(super) fn all(name: &str, words: &[Bytes]) -> Option<Vec<Bytes>> {
    if WITHOUT_KEYS.contains(&name) {
        return None;
    }
    let named = named_keys(name, words);
    if name != "zinterstore" {
        return Some(named.cloned().collect());
    }
    let sources = counted(words).filter(|sources| !sources.is_empty());
    Some(sources.map(|sources| named.chain(sources).cloned().collect()).unwrap_or_default())
}

/// The keys of a write with their database, for the audit log. Channels and scripts belong to no database.
pub(super) fn subjects<'a>(
    database: Database,
    name: &str,
    words: &'a [Bytes],
) -> impl Iterator<Item = Cow<'a, [u8]>> + use<'a> {
    let owner = if matches!(name, "publish" | "script" | "flushall") { Database::FIRST } else { database };
    let flushed = matches!(name, "flushdb" | "flushall").then(|| owner.row_key(b"*"));
    named_keys(name, words).map(move |key| owner.row_key(key)).chain(flushed)
}
