//! `AUTH`, `HELLO` and `CLIENT`: the commands about the connection itself.

use std::collections::BTreeSet;

use bytes::Bytes;
use frontend::security::credentials::DEFAULT_USER;

use super::connection::Link;
use super::info::REDIS_VERSION;
use super::{ClientInfo, Mode, Service, count};
use crate::request::lower_case;
use crate::{Value, Version, errors, parse_integer, printable};

/// The longest name of a client or a library.
const NAME_BYTES: usize = 512;

const CLIENT_HELP: [&str; 7] = [
    "CLIENT has these subcommands:",
    "ID",
    "INFO",
    "LIST [TYPE <type> | ID <id> ...]",
    "GETNAME",
    "SETNAME <name>",
    "SETINFO LIB-NAME|LIB-VER <value>",
];

/// The client's statements about itself.
#[derive(Default)]
pub(super) struct Identity {
    pub(super) is_authenticated: bool,
    pub(super) name: String,
    pub(super) library: String,
    pub(super) library_version: String,
}

impl<S: Service> Link<'_, S> {
    pub(super) async fn auth(&mut self, arguments: &[Bytes]) -> Value {
        let result = match arguments {
            // Several libraries go on without a password after this text.
            [_] if !self.server.password().is_required() => Err(Value::error(
                "ERR AUTH <password> called without any password configured for the default user. \
                 Are you sure your configuration is correct?",
            )),
            [password] => self.log_in(DEFAULT_USER.as_bytes(), password).await,
            [user, password] => self.log_in(user, password).await,
            _ => Err(errors::syntax()),
        };
        result.err().unwrap_or_else(Value::ok)
    }

    async fn log_in(&mut self, user: &[u8], password: &[u8]) -> Result<(), Value> {
        if !self.server.password().log_in(&self.output.framed.connection.meter, user, password).await {
            count(&self.server.counters.failed_logins);
            return Err(Value::error("WRONGPASS invalid username-password pair or user is disabled."));
        }
        self.identity.is_authenticated = true;
        Ok(())
    }

    pub(super) async fn hello(&mut self, arguments: &[Bytes]) -> Result<Value, Value> {
        let version = match arguments.first().map(|number| parse_integer(number)) {
            None => self.client.version,
            Some(Some(2)) => Version::Resp2,
            Some(Some(3)) => Version::Resp3,
            Some(Some(_)) => return Err(Value::error("NOPROTO unsupported protocol version")),
            Some(None) => return Err(Value::error("ERR Protocol version is not an integer or out of range")),
        };

        let mut options = arguments.get(1..).unwrap_or_default();
        let mut credentials = None;
        let mut name = None;
        while let [option, rest @ ..] = options {
            options = match (lower_case(option).as_str(), rest) {
                ("auth", [user, password, rest @ ..]) => {
                    credentials = Some((user, password));
                    rest
                }
                ("setname", [text, rest @ ..]) => {
                    name = Some(checked_name("Client names", text)?);
                    rest
                }
                _ => return Err(Value::Error(format!("ERR Syntax error in HELLO option '{}'", printable(option)))),
            };
        }

        if let Some((user, password)) = credentials {
            self.log_in(user, password).await?;
        }
        if !self.is_admitted() {
            return Err(Value::error(
                "NOAUTH HELLO must be called with the client already authenticated, or as HELLO <proto> AUTH <user> <pass>",
            ));
        }

        if let Some(name) = name {
            self.identity.name = name;
        }
        self.client.version = version;
        self.update_list();
        Ok(self.greeting())
    }

    fn greeting(&self) -> Value {
        let fields = [
            ("server", Value::bulk("redis")),
            ("version", Value::bulk(REDIS_VERSION)),
            ("proto", Value::Integer(self.client.version.number().into())),
            ("id", Value::Integer(self.client.id.0.cast_signed())),
            ("mode", Value::bulk(S::MODE.word())),
            ("role", Value::bulk("master")),
            ("modules", Value::Array(Vec::new())),
        ];
        let shown = fields.into_iter().filter(|(name, _)| *name != "role" || S::MODE == Mode::Standalone);
        Value::Map(shown.map(|(name, value)| (Value::bulk(name), value)).collect())
    }

    pub(super) fn client_command(&mut self, subcommand: &[u8], arguments: &[Bytes]) -> Value {
        let name = lower_case(subcommand);
        match (name.as_str(), arguments) {
            ("id", []) => Value::Integer(self.client.id.0.cast_signed()),
            ("getname", []) if self.identity.name.is_empty() => Value::Null,
            ("getname", []) => Value::bulk(&self.identity.name),
            ("setname", [text]) => self.set("Client names", text, |identity| &mut identity.name),
            ("setinfo", [field, text]) => match lower_case(field).as_str() {
                "lib-name" => self.set("lib-name", text, |identity| &mut identity.library),
                "lib-ver" => self.set("lib-ver", text, |identity| &mut identity.library_version),
                _ => Value::Error(format!("ERR Unrecognized option '{}'", printable(field))),
            },
            ("info", []) => Value::Verbatim(line(&self.describe()).into()),
            ("list", filter) => match selected(self.server.clients(), filter) {
                Ok(clients) => Value::Verbatim(clients.iter().map(line).collect::<String>().into()),
                Err(refusal) => refusal,
            },
            ("help", []) => Value::Array(CLIENT_HELP.map(Value::simple).into()),
            ("id" | "getname" | "setname" | "setinfo" | "info" | "help", _) => {
                errors::wrong_arity(&format!("client|{name}"))
            }
            _ => errors::unknown_subcommand("client", subcommand),
        }
    }

    fn set(&mut self, what: &str, text: &[u8], field: fn(&mut Identity) -> &mut String) -> Value {
        match checked_name(what, text) {
            Ok(text) => *field(&mut self.identity) = text,
            Err(refusal) => return refusal,
        }
        self.update_list();
        Value::ok()
    }
}

/// A name that can stand between the spaces of `CLIENT LIST`.
fn checked_name(what: &str, text: &[u8]) -> Result<String, Value> {
    if text.len() > NAME_BYTES {
        return Err(Value::Error(format!("ERR {what} cannot have more than {NAME_BYTES} bytes.")));
    }
    if !text.iter().all(u8::is_ascii_graphic) {
        return Err(Value::Error(format!("ERR {what} cannot contain spaces, newlines or special characters.")));
    }
    Ok(String::from_utf8_lossy(text).into_owned())
}

/// The clients that the arguments of `CLIENT LIST` ask for.
fn selected(mut clients: Vec<ClientInfo>, filter: &[Bytes]) -> Result<Vec<ClientInfo>, Value> {
    let [option, values @ ..] = filter else { return Ok(clients) };
    match (lower_case(option).as_str(), values) {
        ("id", [_, ..]) => {
            let ids: Option<BTreeSet<i64>> = values.iter().map(|id| parse_integer(id)).collect();
            let ids = ids.ok_or_else(|| Value::error("ERR Invalid client ID"))?;
            clients.retain(|client| ids.contains(&client.id.0.cast_signed()));
        }
        ("type", [kind]) => match lower_case(kind).as_str() {
            "normal" => clients.retain(|client| client.channels + client.patterns == 0),
            "pubsub" => clients.retain(|client| client.channels + client.patterns > 0),
            "master" | "replica" | "slave" => clients.clear(),
            _ => return Err(Value::Error(format!("ERR Unknown client type '{}'", printable(kind)))),
        },
        _ => return Err(errors::syntax()),
    }
    Ok(clients)
}

fn line(client: &ClientInfo) -> String {
    let ClientInfo { id, address, name, library, version, database, channels, patterns } = client;
    let (library, release) = library.split_once(' ').unwrap_or((library, ""));
    let version = version.number();
    format!(
        "id={id} addr={address} name={name} db={database} sub={channels} psub={patterns} resp={version} \
         lib-name={library} lib-ver={release}\n"
    )
}
