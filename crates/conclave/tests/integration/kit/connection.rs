//! A socket with a protocol's sample client. Knows no protocol by name.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context as _, ensure};
use frontend::FrontEnd;
use frontend::definition::sample::{Sample, SampleAnswer, SampleClient};
use test_kit::WAIT_TIMEOUT;
use tokio::io::{AsyncWriteExt as _, Interest};
use tokio::net::{TcpSocket, TcpStream};

use super::member::Member;

/// The most bytes of one read.
const READ_BYTES: usize = 64 << 10;

/// The largest value for a shared protocol, whose rows may be small.
const SHARED_VALUE_BYTES: usize = 4 << 10;

/// One connection. An answer of `None` means that the member has closed it.
pub(crate) struct Connection {
    socket: TcpStream,
    client: Box<dyn SampleClient>,
    /// The name of the shared protocol that stores its values. It stands before each key.
    shared: Option<&'static str>,
    input: Vec<u8>,
    /// Bytes that the socket has not taken yet.
    pub(crate) output: Vec<u8>,
}

impl Connection {
    /// Connects and sends nothing. Each `host` is another address of this machine, since limits count connections by address.
    pub(crate) async fn connect(member: &Member, protocol: &FrontEnd, host: u8) -> anyhow::Result<Connection> {
        let shared = protocol.shared.map(|shared| shared.name).filter(|name| member.shared == Some(*name));
        Connection::connect_to(member.address(protocol.name)?, protocol, shared, host).await
    }

    /// The same for any port of the protocol. `shared` names the shared protocol that stores the values.
    pub(crate) async fn connect_to(
        address: SocketAddr,
        protocol: &FrontEnd,
        shared: Option<&'static str>,
        host: u8,
    ) -> anyhow::Result<Connection> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((Ipv4Addr::new(127, 0, 0, 1 + host), 0).into())?;
        let socket = socket.connect(address).await.context("the port is closed")?;
        socket.set_nodelay(true)?;
        Ok(Connection { socket, client: (protocol.sample_client)(), shared, input: Vec::new(), output: Vec::new() })
    }

    /// Connects and sends the opening. `None`: the member refuses the connection.
    pub(crate) async fn open(member: &Member, protocol: &FrontEnd, host: u8) -> anyhow::Result<Option<Connection>> {
        let mut connection = Connection::connect(member, protocol, host).await?;
        Ok((connection.ask(Sample::Opening).await? == Some(SampleAnswer::Done)).then_some(connection))
    }

    /// The client's own address.
    pub(crate) fn address(&self) -> std::io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    pub(crate) fn largest_value(&self) -> usize {
        if self.shared.is_some() { SHARED_VALUE_BYTES } else { self.client.largest_value() }
    }

    /// Adds a request to the output.
    pub(crate) fn queue(&mut self, sample: Sample<'_>) {
        let output = &mut self.output;
        match (self.shared, sample) {
            (Some(name), Sample::Write { key, bytes }) => {
                self.client.send(Sample::Write { key: &format!("{name}-{key}"), bytes }, output);
            }
            (Some(name), Sample::Read { key, bytes }) => {
                self.client.send(Sample::Read { key: &format!("{name}-{key}"), bytes }, output);
            }
            _ => self.client.send(sample, output),
        }
    }

    /// Sends as much of the output as the socket takes without waiting. False: the connection is closed.
    pub(crate) fn push(&mut self) -> bool {
        while !self.output.is_empty() {
            match self.socket.try_write(&self.output) {
                Ok(written) => drop(self.output.drain(..written)),
                Err(error) => return error.kind() == ErrorKind::WouldBlock,
            }
        }
        true
    }

    /// Sends the output and waits for the next answer. Nothing is lost if the future is dropped.
    pub(crate) async fn answer(&mut self) -> anyhow::Result<Option<SampleAnswer>> {
        loop {
            if let Some(answer) = self.client.receive(&mut self.input, &mut self.output) {
                return Ok(Some(answer));
            }
            if !self.exchange().await? {
                return Ok(None);
            }
        }
    }

    /// Sends and reads what the socket allows next. False: the connection is closed.
    async fn exchange(&mut self) -> anyhow::Result<bool> {
        // An answer may have come before the member closed the connection.
        if !self.push() {
            self.output.clear();
        }
        let interest =
            if self.output.is_empty() { Interest::READABLE } else { Interest::READABLE | Interest::WRITABLE };
        let ready = tokio::time::timeout(WAIT_TIMEOUT, self.socket.ready(interest)).await;
        ready.with_context(|| {
            format!("the member neither answers nor closes the connection within {WAIT_TIMEOUT:?}")
        })??;
        self.input.reserve(READ_BYTES);
        Ok(match self.socket.try_read_buf(&mut self.input) {
            Ok(read) => read > 0,
            Err(error) => error.kind() == ErrorKind::WouldBlock,
        })
    }

    /// Waits until the member sends bytes or closes the connection, and reads nothing.
    pub(crate) async fn has_unread(&self) -> anyhow::Result<()> {
        // An error of the socket is a closed connection.
        let _ = tokio::time::timeout(WAIT_TIMEOUT, self.socket.peek(&mut [0])).await.context("no answer begins")?;
        Ok(())
    }

    /// Sends the output, and waits until the member closes the connection. With `ends`, the client closes its own half first.
    pub(crate) async fn closed(mut self, ends: bool) -> anyhow::Result<()> {
        loop {
            if ends && (!self.push() || self.output.is_empty()) {
                // It fails if either side has closed before.
                let _ = self.socket.shutdown().await;
            }
            if !self.exchange().await? {
                return Ok(());
            }
            self.input.clear();
        }
    }

    pub(crate) async fn ask(&mut self, sample: Sample<'_>) -> anyhow::Result<Option<SampleAnswer>> {
        self.queue(sample);
        self.answer().await
    }

    pub(crate) async fn write(&mut self, key: &str, bytes: usize) -> anyhow::Result<Option<SampleAnswer>> {
        self.ask(Sample::Write { key, bytes }).await
    }

    /// A new key is missing, is written, and is found.
    pub(crate) async fn writes_and_reads(&mut self, key: &str, bytes: usize) -> anyhow::Result<()> {
        let read = Sample::Read { key, bytes };
        let write = Sample::Write { key, bytes };
        for (sample, expected) in
            [(read, SampleAnswer::Missing), (write, SampleAnswer::Done), (read, SampleAnswer::Done)]
        {
            let answer = self.ask(sample).await?;
            ensure!(answer == Some(expected), "{sample:?} is answered with {answer:?}, not {expected:?}");
        }
        Ok(())
    }
}
