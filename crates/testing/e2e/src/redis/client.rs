//! A blocking client of RESP2, for servers, Sentinels and members.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::WAIT_TIMEOUT;

/// A reply, or a message of a subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// A null bulk string or a null array.
    Nil,
    /// A simple string.
    Status(String),
    /// An error, with its code.
    Error(String),
    /// An integer.
    Integer(i64),
    /// A bulk string.
    Text(String),
    /// An array.
    List(Vec<Reply>),
}

impl Reply {
    /// The text of a simple or bulk string.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match self {
            Reply::Status(text) | Reply::Text(text) => Some(text),
            _ => None,
        }
    }

    /// The items of an array. Other replies have none.
    #[must_use]
    pub fn list(&self) -> &[Reply] {
        if let Reply::List(items) = self { items } else { &[] }
    }

    /// The value of a field in an array of names and values.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<&str> {
        self.list().chunks_exact(2).find(|pair| pair[0].text() == Some(name))?[1].text()
    }
}

/// One connection.
pub struct Client(BufReader<TcpStream>);

impl Client {
    /// Connects to `host:port`. A reply may take [`WAIT_TIMEOUT`].
    ///
    /// # Errors
    /// Fails if nothing listens there.
    pub fn connect(address: &str) -> anyhow::Result<Client> {
        let socket = TcpStream::connect(address).with_context(|| format!("cannot connect to {address}"))?;
        socket.set_nodelay(true)?;
        Client(BufReader::new(socket)).with_timeout(WAIT_TIMEOUT)
    }

    /// Connects to `IP:port`, with this timeout for the connection and for each reply.
    ///
    /// # Errors
    /// Fails if nothing answers there in time.
    pub fn connect_within(address: &str, timeout: Duration) -> anyhow::Result<Client> {
        let socket = TcpStream::connect_timeout(&address.parse()?, timeout)?;
        socket.set_nodelay(true)?;
        Client(BufReader::new(socket)).with_timeout(timeout)
    }

    /// Sets the longest wait for a reply. The connection is useless after a timeout.
    ///
    /// # Errors
    /// Fails for a timeout of zero.
    pub fn with_timeout(self, timeout: Duration) -> anyhow::Result<Client> {
        self.0.get_ref().set_read_timeout(Some(timeout))?;
        Ok(self)
    }

    /// Sends a command and reads its reply, which may be [`Reply::Error`].
    ///
    /// # Errors
    /// Fails if the connection does.
    pub fn call(&mut self, words: &[&str]) -> anyhow::Result<Reply> {
        self.send(words)?;
        self.receive().with_context(|| format!("no reply to {words:?}"))
    }

    /// Sends a command that must succeed.
    ///
    /// # Errors
    /// Fails if the connection does, or if the reply is an error.
    pub fn ok(&mut self, words: &[&str]) -> anyhow::Result<Reply> {
        match self.call(words)? {
            Reply::Error(error) => bail!("{words:?}: {error}"),
            reply => Ok(reply),
        }
    }

    /// The value of one field of `INFO all`.
    ///
    /// # Errors
    /// Fails if the connection does, or if the field is missing.
    pub fn info(&mut self, field: &str) -> anyhow::Result<String> {
        let reply = self.ok(&["INFO", "all"])?;
        let mut lines = reply.text().context("INFO is no text")?.lines();
        let value = lines.find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
        Ok(value.with_context(|| format!("INFO has no {field}"))?.to_owned())
    }

    /// Sends a command without reading its reply.
    ///
    /// # Errors
    /// Fails if the connection does.
    pub fn send(&mut self, words: &[&str]) -> anyhow::Result<()> {
        let mut bytes = Vec::new();
        write!(bytes, "*{}\r\n", words.len())?;
        for word in words {
            write!(bytes, "${}\r\n{word}\r\n", word.len())?;
        }
        Ok(self.0.get_mut().write_all(&bytes)?)
    }

    /// Waits until one of the connections has input, and returns the indexes of all that have.
    ///
    /// # Errors
    /// Fails after [`WAIT_TIMEOUT`].
    pub fn readable(clients: &[Client]) -> anyhow::Result<Vec<usize>> {
        let buffered: Vec<usize> = (0..clients.len()).filter(|index| !clients[*index].0.buffer().is_empty()).collect();
        if !buffered.is_empty() {
            return Ok(buffered);
        }
        let mut waits: Vec<_> = clients.iter().map(|client| PollFd::new(client.0.get_ref(), PollFlags::IN)).collect();
        let timeout = Timespec { tv_sec: i64::try_from(WAIT_TIMEOUT.as_secs())?, tv_nsec: 0 };
        let ready = rustix::io::retry_on_intr(|| poll(&mut waits, Some(&timeout)))?;
        ensure!(ready > 0, "no server replies within {WAIT_TIMEOUT:?}");
        Ok((0..waits.len()).filter(|index| !waits[*index].revents().is_empty()).collect())
    }

    /// Reads the next reply or message.
    ///
    /// # Errors
    /// Fails if the connection closes, the timeout ends, or the bytes are no RESP2.
    pub fn receive(&mut self) -> anyhow::Result<Reply> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        ensure!(line.ends_with("\r\n"), "the connection closed");
        Ok(match line.trim_end().split_at_checked(1).unwrap_or_default() {
            ("+", text) => Reply::Status(text.to_owned()),
            ("-", text) => Reply::Error(text.to_owned()),
            (":", number) => Reply::Integer(number.parse()?),
            ("$" | "*", "-1") => Reply::Nil,
            ("$", length) => {
                let length: usize = length.parse()?;
                let mut bytes = vec![0; length + 2];
                self.0.read_exact(&mut bytes)?;
                Reply::Text(String::from_utf8_lossy(&bytes[..length]).into_owned())
            }
            ("*", count) => {
                Reply::List((0..count.parse::<usize>()?).map(|_| self.receive()).collect::<anyhow::Result<_>>()?)
            }
            _ => bail!("{line:?} is no reply of RESP2"),
        })
    }
}
