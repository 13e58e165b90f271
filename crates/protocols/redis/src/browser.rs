//! Keys and scripts in the console, with their labels. Decides nothing: a change is a transaction of the port.

use std::future::ready;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use frontend::BoxFuture;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Caller, Change, Collection, Entry, Listing, Login, Query, Row, Scan,
    Step, newest_state, readable_state,
};
use frontend::view::{Browser, ResourceKind, Text};
use node::{Handle, StreamId, View};
use resp::{Password, Value, format_double};
use state::{State, TableId};

use crate::command::{self, Watch};
use crate::tables::{self, Data, Database, PROTOCOL, Shape};
use crate::view;

const KEYS: Collection = Collection {
    separator: Some(b':'),
    has_values: true,
    searches_fields: false,
    ..Collection::new("keys", Text::new("Keys", "键"))
};
/// The name of a key begins with its database, such as `db1:`. So each database is a folder.
const DATABASES: Collection =
    Collection { name: "databases", title: Text::new("Databases 1 to 15", "数据库 1 至 15"), ..KEYS };
const SCRIPTS: Collection =
    Collection { has_values: true, ..Collection::new("scripts", Text::new("Scripts", "脚本")) };

frontend::labels! {
    problems {
        CONNECTION_LIMIT = "connection_limit": "members that refuse connections", "拒绝连接的节点";
            advice: "Raise redis.connections.", "请调大 redis.connections。";
        UNSUPPORTED_COMMANDS = "unsupported_commands": "uses of unsupported commands", "使用不支持的命令的次数";
            advice: "Change the client, or keep it on Redis. Clients may hide the error. The warning ends an hour after the last use.",
                "请修改客户端，或让它继续使用 Redis。客户端可能会隐藏该错误。最后一次使用一小时后，此警告消失。";
        WAITER_LIMIT = "waiter_limit": "members that let no further client wait for a list", "不再接受客户端等待列表的节点";
            advice: "Raise redis.max_waiters.", "请调大 redis.max_waiters。";
    }
    fields {
        channels: "Channels", "订阅的频道";
        elements: "Elements", "元素数";
        expiring_keys: "Keys with a TTL", "带 TTL 的键";
        keys: "Keys", "键";
        library: "Library", "客户端库";
        name: "Name", "名称";
        patterns: "Patterns", "订阅的模式";
        remaining_milliseconds: "Expires in", "剩余时间";
        resp: "RESP version", "RESP 版本";
        scripts: "Scripts", "脚本";
        type: "Type", "类型";
        value_bytes: "Size", "大小";
    }
}

/// The browser of one member.
pub(crate) struct RedisBrowser {
    pub(crate) member: Handle,
    pub(crate) password: Password,
    pub(crate) demands_certificates: bool,
}

impl Browser for RedisBrowser {
    fn collections(&self) -> &'static [Collection] {
        &[KEYS, DATABASES, SCRIPTS]
    }

    fn has_login(&self) -> bool {
        self.password.is_required()
    }

    fn login<'a>(&'a self, _: &'a Caller, user: &'a str, password: &'a str) -> BoxFuture<'a, BrowseResult<Login>> {
        Box::pin(ready(self.password.login(user, password)))
    }

    fn list(&self, caller: &Caller, collection: &str, query: &Query) -> BrowseResult<Listing> {
        self.admit(caller, collection).map(|_| self.list_all(collection, query))
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        &[
            ResourceKind { name: "keys", about: "keys with their types and TTLs" },
            ResourceKind { name: "databases", about: "keys of the databases 1 to 15" },
        ]
    }

    fn list_all(&self, kind: &str, query: &Query) -> Listing {
        let view = self.member.view();
        let mut scan = Scan::new(query);
        if kind == SCRIPTS.name {
            scan.table(&view, tables::SCRIPTS, None, script_row);
            return scan.finish_of(view.len(tables::SCRIPTS));
        }
        let table = if kind == DATABASES.name { tables::OTHER_KEYS } else { tables::KEYS };
        list_keys(&view, table, &mut scan, query.needs_values());
        scan.finish_of(view.len(table))
    }

    fn read(&self, caller: &Caller, collection: &str, name: &[u8]) -> BrowseResult<Entry> {
        let (view, table) = self.admit(caller, collection)?;
        let stored = view.get(table, name).ok_or_else(|| BrowseError::not_found("key or script"))?;
        if table == tables::SCRIPTS {
            return Ok(Entry { value: Some(stored.value().to_vec()), ..Entry::of(script_row(Row::new(name), stored)) });
        }
        let data = tables::Entry::of(stored).data;
        let is_string = matches!(data, Data::String(_));
        let entry = Entry {
            value: Some(text(&view, &data)),
            version: stored.modified().to_string(),
            can_put: is_string,
            can_delete: true,
            ..Entry::of(key_row(&view, name, stored))
        };
        Ok(if is_string { entry } else { entry.field("elements", data.elements()) })
    }

    fn change<'a>(
        &'a self,
        caller: &'a Caller,
        collection: &'a str,
        change: Change,
    ) -> BoxFuture<'a, BrowseResult<()>> {
        Box::pin(async move {
            let (_, table) = self.admit(caller, collection)?;
            match change {
                Change::Put { name, value, expected: Some(expected) } if table != tables::SCRIPTS => {
                    self.replace(table, &name, Some(value.into()), &expected).await
                }
                Change::Delete { name, expected } if table != tables::SCRIPTS => {
                    self.replace(table, &name, None, &expected).await
                }
                _ => Err(BrowseError::unsupported("this change")),
            }
        })
    }
}

impl RedisBrowser {
    /// The state and the table to read, for a caller that the port would serve.
    fn admit(&self, caller: &Caller, collection: &str) -> BrowseResult<(Arc<View>, TableId)> {
        self.password.admit(caller)?;
        caller.check_certificate(self.demands_certificates)?;
        let known = [(KEYS.name, tables::KEYS), (DATABASES.name, tables::OTHER_KEYS), (SCRIPTS.name, tables::SCRIPTS)];
        let table = known.into_iter().find_map(|(name, table)| (name == collection).then_some(table));
        Ok((readable_state(&self.member)?, table.ok_or_else(|| BrowseError::not_found("collection"))?))
    }

    /// Sets a string and keeps its TTL, or deletes a key. A renewal changes the version, so the lock of a live holder is a conflict.
    async fn replace(&self, table: TableId, name: &[u8], value: Option<Bytes>, expected: &str) -> BrowseResult<()> {
        let conflict = || BrowseError::new(BrowseErrorKind::Conflict, "a client has changed or renewed the key");
        let (database, key) = Database::of_row(table, name).ok_or_else(|| BrowseError::not_found("database"))?;
        let key = Bytes::copy_from_slice(key);
        let view = newest_state(&self.member).await?;
        let stored = view.get(table, name).filter(|row| row.modified().to_string() == expected);
        let is_string = matches!(tables::Entry::header_of(stored.ok_or_else(conflict)?).data, Data::String(_));
        let words = match value {
            Some(value) if is_string => vec!["SET".into(), key.clone(), value, "KEEPTTL".into()],
            Some(_) => return Err(BrowseError::unsupported("editing a hash, a list or a sorted set")),
            None => vec!["DEL".into(), key.clone()],
        };
        let request = command::exec(database, vec![words], vec![Watch::new(database, key, view.revision())]);
        drop(view);
        let reply = command::reply(&self.member.submit(PROTOCOL, StreamId::NONE, request).await?.bytes);
        if reply == Value::NullArray {
            return Err(conflict());
        }
        let error = reply.as_array().and_then(<[Value]>::first).unwrap_or(&reply).as_error();
        error.map_or(Ok(()), |error| Err(BrowseError::new(BrowseErrorKind::Invalid, error)))
    }
}

/// [`Scan::table`], with a search that also sees the elements of spread values.
fn list_keys(state: &State, table: TableId, scan: &mut Scan<'_>, searches_values: bool) {
    /// The bytes that can be searched in the time of reading an element's row.
    const ELEMENT_BYTES: usize = 256;
    let mut rows = state.range(table, Bound::Included(&scan.start()), Bound::Unbounded);
    while let Some((name, stored)) = rows.next() {
        let spread = if searches_values { tables::Entry::spread_of(stored) } else { None };
        let lines = spread.map(|spread| text(state, &Data::Spread(spread)));
        let value = lines.as_deref().unwrap_or(stored.value());
        match scan.offer(name, value, KEYS.separator, |row| key_row(state, &row.name, stored)) {
            Step::Next => scan.charge(spread.map_or(0, |spread| spread.elements * ELEMENT_BYTES)),
            Step::Seek(next) => rows = state.range(table, Bound::Included(&next), Bound::Unbounded),
            Step::Stop => break,
        }
    }
}

/// A key without its value: the value of a lock is the token that releases it.
fn key_row(state: &State, name: &[u8], stored: &state::Row) -> Row {
    let entry = tables::Entry::header_of(stored);
    // A subject is text, so it would name another key.
    let has_subject = !name.is_empty() && str::from_utf8(name).is_ok();
    Row::new(name)
        .subject(has_subject.then(|| tables::subject(name)))
        .field("type", entry.data.type_name())
        .field("value_bytes", tables::Entry::bytes_of(stored))
        .field("remaining_milliseconds", view::remaining_milliseconds(state, &entry))
}

fn script_row(row: Row, stored: &state::Row) -> Row {
    row.field("value_bytes", stored.value().len())
}

/// A string as it is, and a collection with one line for each element.
fn text(state: &State, data: &Data<'_>) -> Vec<u8> {
    let line = |first: &[u8], second: &[u8]| [first, b" ", second, b"\n"].concat();
    match data {
        Data::String(bytes) => bytes.to_vec(),
        Data::Hash(pairs) => pairs.iter().flat_map(|(field, value)| line(field, value)).collect(),
        Data::List(elements) => elements.iter().flat_map(|element| element.iter().chain(b"\n")).copied().collect(),
        Data::SortedSet(elements) => {
            elements.iter().flat_map(|(score, member)| line(format_double(*score).as_bytes(), member)).collect()
        }
        Data::Spread(spread) => match spread.shape {
            Shape::Hash => spread.pairs(state).iter().flat_map(|(field, value)| line(field, value)).collect(),
            Shape::List => {
                let elements = spread.ordered(state, 0..spread.elements);
                text(state, &Data::List(elements.iter().map(|(_, element)| &element[..]).collect()))
            }
            Shape::SortedSet => {
                let elements = spread.scored(state, 0..spread.elements);
                text(state, &Data::SortedSet(elements.iter().map(|(score, member)| (*score, &member[..])).collect()))
            }
        },
    }
}
