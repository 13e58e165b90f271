//! The commands that the server answers by itself, and the reply to `COMMAND`. Runs none of them.

use bytes::Bytes;

use super::CommandInfo;
use crate::request::lower_case;
use crate::{Value, errors};

const OWN: [CommandInfo; 13] = [
    CommandInfo { name: "auth", arity: -2 },
    CommandInfo { name: "client", arity: -2 },
    CommandInfo { name: "command", arity: -1 },
    CommandInfo { name: "echo", arity: 2 },
    CommandInfo { name: "hello", arity: -1 },
    CommandInfo { name: "ping", arity: -1 },
    CommandInfo { name: "psubscribe", arity: -2 },
    CommandInfo { name: "pubsub", arity: -2 },
    CommandInfo { name: "punsubscribe", arity: -1 },
    CommandInfo { name: "quit", arity: -1 },
    CommandInfo { name: "reset", arity: 1 },
    CommandInfo { name: "subscribe", arity: -2 },
    CommandInfo { name: "unsubscribe", arity: -1 },
];

/// The most names of one `COMMAND INFO`. Each has a reply of a hundred times its size.
const NAMES_MAX: usize = 1024;

/// The server's own command with this name in lower case.
pub(super) fn own(name: &str) -> Option<CommandInfo> {
    OWN.iter().find(|command| command.name == name).copied()
}

/// Whether the server answers the command with this name, in lower case, without its [`Service`](crate::Service).
#[must_use]
pub fn is_connection_command(name: &str) -> bool {
    own(name).is_some()
}

/// See [`Service::keys`](crate::Service::keys).
type Keys = fn(&str, &[Bytes]) -> Option<Value>;

/// Answers `COMMAND`. `commands` are those of the service.
pub(super) fn reply(mut commands: Vec<CommandInfo>, keys: Keys, arguments: &[Bytes]) -> Value {
    commands.extend(OWN);
    commands.sort_by_key(|command| command.name);
    commands.dedup_by_key(|command| command.name);

    let all = || Value::Array(commands.iter().map(describe).collect());
    let [subcommand, names @ ..] = arguments else { return all() };
    match (lower_case(subcommand).as_str(), names.len()) {
        ("count", 0) => Value::count(commands.len()),
        ("list", 0) => Value::bulks(commands.iter().map(|command| command.name)),
        ("info", 0) => all(),
        ("info", ..=NAMES_MAX) => {
            let find =
                |name: &Bytes| commands.iter().find(|command| name.eq_ignore_ascii_case(command.name.as_bytes()));
            Value::Array(names.iter().map(|name| find(name).map_or(Value::Null, describe)).collect())
        }
        ("getkeys", 1..) => keys_in(&commands, keys, names),
        ("help", 0) => Value::Array(
            ["COMMAND has these subcommands:", "COUNT", "LIST", "INFO [<name> ...]", "GETKEYS <command>"]
                .map(Value::simple)
                .into(),
        ),
        (name @ ("count" | "list" | "info" | "getkeys" | "help"), _) => errors::wrong_arity(&format!("command|{name}")),
        _ => errors::unknown_subcommand("command", subcommand),
    }
}

fn keys_in(commands: &[CommandInfo], keys: Keys, words: &[Bytes]) -> Value {
    let name = lower_case(&words[0]);
    let Some(command) = commands.iter().find(|command| command.name == name) else {
        return Value::error("ERR Invalid command specified");
    };
    let found = if own(&name).is_none() { keys(&name, words) } else { None };
    match found {
        None => Value::error("ERR The command has no key arguments"),
        Some(keys) if command.takes(words.len()) => keys,
        Some(_) => Value::error("ERR Invalid number of arguments specified for command"),
    }
}

/// The ten fields of Redis 7. Flags and the places of keys serve clusters, and stay empty.
fn describe(command: &CommandInfo) -> Value {
    let mut fields = vec![Value::bulk(command.name), Value::Integer(command.arity.into()), Value::Set(Vec::new())];
    fields.resize(6, Value::Integer(0));
    fields.resize(10, Value::Set(Vec::new()));
    Value::Array(fields)
}
