//! A client on a socket, and replies as short texts.

use resp::{ReplyReader, Value, write_command};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::within;

pub(crate) struct Client<S = TcpStream> {
    socket: S,
    replies: ReplyReader,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Client<S> {
    pub(crate) fn new(socket: S) -> Client<S> {
        Client { socket, replies: ReplyReader::new(64 << 20) }
    }

    pub(crate) async fn send_bytes(&mut self, bytes: &[u8]) {
        within(self.socket.write_all(bytes)).await.unwrap();
        within(self.socket.flush()).await.unwrap();
    }

    pub(crate) async fn send(&mut self, words: &[&str]) {
        let mut bytes = Vec::new();
        write_command(words, &mut bytes);
        self.send_bytes(&bytes).await;
    }

    /// The next reply or message. `None`: the connection is closed.
    pub(crate) async fn receive(&mut self) -> Option<Value> {
        let read = within(self.replies.read(&mut self.socket)).await;
        read.inspect_err(|error| assert_ne!(error.kind(), std::io::ErrorKind::InvalidData, "{error}")).ok()
    }

    pub(crate) async fn next(&mut self) -> Value {
        self.receive().await.expect("the connection is open")
    }

    /// Whether the connection ends without a further reply.
    pub(crate) async fn is_closed(&mut self) -> bool {
        self.receive().await.is_none()
    }

    pub(crate) async fn ask(&mut self, words: &[&str]) -> Value {
        self.send(words).await;
        self.next().await
    }

    /// Sends an inline command, which may have quotes.
    pub(crate) async fn line(&mut self, line: &str) -> Value {
        self.send_bytes(format!("{line}\r\n").as_bytes()).await;
        self.next().await
    }

    /// Like [`Client::check`], but sends all lines before it reads a reply.
    pub(crate) async fn check_pipeline(&mut self, dialogue: &[(&str, &str)]) {
        let lines: Vec<&str> = dialogue.iter().flat_map(|(line, _)| [*line, "\r\n"]).collect();
        self.send_bytes(lines.concat().as_bytes()).await;
        let replies: Vec<_> = dialogue.iter().map(|(_, reply)| ("", *reply)).collect();
        self.check(&replies).await;
    }

    pub(crate) async fn shown(&mut self, line: &str) -> String {
        show(&self.line(line).await)
    }

    /// Sends each line and compares its reply. An empty line only receives, and a final `*` stands for any rest.
    pub(crate) async fn check(&mut self, dialogue: &[(&str, &str)]) {
        for (line, expected) in dialogue {
            let reply = if line.is_empty() { show(&self.next().await) } else { self.shown(line).await };
            let fits = expected.strip_suffix('*').map_or(reply == *expected, |start| reply.starts_with(start));
            assert!(fits, "{line}\n   reply: {reply}\nexpected: {expected}");
        }
    }
}

pub(crate) fn show(value: &Value) -> String {
    let list = |items: &[Value]| items.iter().map(show).collect::<Vec<_>>().join(", ");
    match value {
        Value::Simple(text) => text.clone(),
        Value::Error(text) => format!("-{text}"),
        Value::OverLimit(refusal) => format!("-{}", refusal.error),
        Value::Integer(number) => number.to_string(),
        Value::Bulk(bytes) | Value::Verbatim(bytes) => format!("{:?}", String::from_utf8_lossy(bytes)),
        Value::Null | Value::NullArray => "nil".to_owned(),
        Value::Array(items) | Value::Set(items) => format!("[{}]", list(items)),
        Value::Push(items) => format!(">[{}]", list(items)),
        Value::Map(pairs) => {
            let pairs: Vec<_> = pairs.iter().map(|(name, value)| format!("{}: {}", show(name), show(value))).collect();
            format!("{{{}}}", pairs.join(", "))
        }
        Value::Double(number) => number.to_string(),
        Value::Boolean(is_true) => is_true.to_string(),
    }
}
