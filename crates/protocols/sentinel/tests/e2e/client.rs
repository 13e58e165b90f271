//! A client of Sentinel's port, and readers of its replies.

use std::collections::BTreeMap;

use resp::{ReplyReader, Value, write_command};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use crate::within;

pub(crate) struct Client {
    socket: TcpStream,
    reader: ReplyReader,
}

impl Client {
    pub(crate) async fn connect(address: &str) -> Client {
        Client { socket: TcpStream::connect(address).await.unwrap(), reader: ReplyReader::new(64 << 20) }
    }

    /// Sends a command whose words are separated by single spaces, and returns the next value.
    pub(crate) async fn call(&mut self, line: &str) -> Value {
        self.send(line).await;
        self.receive().await
    }

    pub(crate) async fn send(&mut self, line: &str) {
        let mut request = Vec::new();
        write_command(&line.split(' ').collect::<Vec<_>>(), &mut request);
        self.socket.write_all(&request).await.unwrap();
    }

    pub(crate) async fn receive(&mut self) -> Value {
        within(self.reader.read(&mut self.socket)).await.unwrap()
    }

    /// A command that must be answered with `OK`.
    pub(crate) async fn ok(&mut self, line: &str) {
        assert_eq!(self.call(line).await, Value::ok(), "{line}");
    }

    /// A command that must be refused with an error that begins so.
    pub(crate) async fn refused(&mut self, line: &str, start: &str) {
        let reply = self.call(line).await;
        assert!(reply.as_error().is_some_and(|error| error.starts_with(start)), "{line}: {reply:?}");
    }

    /// The next message of a subscription, as channel, space and text.
    pub(crate) async fn event(&mut self) -> String {
        event(&self.receive().await)
    }

    /// The master of a set, as `host:port`.
    pub(crate) async fn master(&mut self, name: &str) -> String {
        texts(&self.call(&format!("SENTINEL get-master-addr-by-name {name}")).await).join(":")
    }
}

/// A message of a subscription, as channel, space and text.
pub(crate) fn event(message: &Value) -> String {
    let parts = texts(message);
    parts[parts.len() - 2..].join(" ")
}

/// The strings of an array.
pub(crate) fn texts(array: &Value) -> Vec<&str> {
    let items = array.as_array().unwrap_or_else(|| panic!("{array:?} is no array"));
    items.iter().map(|item| item.as_str().unwrap()).collect()
}

/// The fields of a master, a replica or a Sentinel, in either version of RESP. Each value must be a string.
pub(crate) fn fields(item: &Value) -> BTreeMap<&str, &str> {
    match item {
        Value::Map(pairs) => {
            pairs.iter().map(|(name, value)| (name.as_str().unwrap(), value.as_str().unwrap())).collect()
        }
        _ => texts(item).chunks(2).map(|pair| (pair[0], pair[1])).collect(),
    }
}

/// These fields of each item of a list, separated by spaces.
pub(crate) fn columns(list: &Value, names: &str) -> Vec<String> {
    list.as_array().unwrap_or_else(|| panic!("{list:?} is no array")).iter().map(|item| row(item, names)).collect()
}

/// These fields of one item, separated by spaces.
pub(crate) fn row(item: &Value, names: &str) -> String {
    let fields = fields(item);
    let value = |name| *fields.get(name).unwrap_or_else(|| panic!("{name} is missing in {fields:?}"));
    names.split(' ').map(value).collect::<Vec<_>>().join(" ")
}
