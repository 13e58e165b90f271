//! Mutual TLS between servers: each end shows a certificate that the same authorities have signed. It knows connections, no file.

use std::io::{self, IoSlice, Read, Write};
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use plumbing::address::{bare, host_part};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, Connection, ServerConfig, version};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use crate::expiry;
use crate::files::{Settings, TlsError};
use crate::peer::Peer;
use crate::reloading::Reloading;
use crate::signatures::provider;

/// More than all messages of a handshake, so that neither end waits for room.
const PIPE_BYTES: usize = 1 << 20;
/// The most bytes that a [`Decryptor`] reads with one system call. rustls itself reads 4 KiB at a time.
const READ_BYTES: usize = 64 * 1024;

/// Both ends of encrypted connections. Files that changed are taken up as by [`Acceptor`](crate::Acceptor).
#[derive(Debug)]
pub struct MutualTls {
    accepting: Reloading<ServerConfig>,
    connecting: Reloading<ClientConfig>,
    /// The task that warns of certificates that expire.
    _warnings: JoinSet<()>,
}

impl MutualTls {
    /// Reads the files for the first time. The authorities of [`Settings::client_authorities`] vouch for both ends.
    ///
    /// # Errors
    /// [`TlsError`], if they are not there or do not fit together.
    pub fn new(settings: Settings) -> Result<MutualTls, TlsError> {
        let warnings = expiry::warn_daily(&settings);
        let own = settings.clone();
        let accepting = Reloading::new(own.certificate_files(), reload::INTERVAL, move || {
            let mut config = own.load()?;
            // The end that dials never reads, so it gets no session tickets.
            config.send_tls13_tickets = 0;
            Ok(config)
        })?;
        let connecting = Reloading::new(settings.certificate_files(), reload::INTERVAL, move || {
            settings.load_connecting(Arc::new(provider()), &[&version::TLS13])
        })?;
        Ok(MutualTls { accepting, connecting, _warnings: warnings })
    }

    /// The handshake of who was dialled. How long it may take is the caller's to limit.
    ///
    /// # Errors
    /// The other end speaks no TLS, or shows no certificate of the authorities.
    pub async fn accept(&self, connection: TcpStream) -> io::Result<MaybeTls> {
        let accepted = TlsAcceptor::from(self.accepting.get()).accept(connection).await?;
        Ok(MaybeTls::Encrypted(Box::new(accepted.into())))
    }

    /// The handshake of who dialled `address` (`host:port`), with a server that must be that host by its certificate. That the
    /// server takes this end's certificate shows only when it answers.
    ///
    /// # Errors
    /// The other end speaks no TLS, or its certificate is not of the authorities, or for somebody else.
    pub async fn connect(&self, address: &str, connection: TcpStream) -> io::Result<MaybeTls> {
        let connected = TlsConnector::from(self.connecting.get()).connect(name_of(address)?, connection).await?;
        Ok(MaybeTls::Encrypted(Box::new(connected.into())))
    }

    /// A handshake with itself, in memory. It shows whether a peer with the same CAs accepts this end at `address`.
    ///
    /// # Errors
    /// The certificate is of another CA, is for another host, or is not valid now.
    pub async fn check_own_certificate(&self, address: &str) -> io::Result<()> {
        let (client, server) = tokio::io::duplex(PIPE_BYTES);
        let connecting = TlsConnector::from(self.connecting.get()).connect(name_of(address)?, client);
        let (connected, accepted) = tokio::join!(connecting, TlsAcceptor::from(self.accepting.get()).accept(server));
        connected.and(accepted).map(drop)
    }
}

/// The host of `host:port`.
fn name_of(address: &str) -> io::Result<ServerName<'static>> {
    ServerName::try_from(bare(host_part(address)).to_owned()).map_err(io::Error::other)
}

/// A connection, encrypted or not.
#[derive(Debug)]
pub enum MaybeTls {
    /// Whoever is on the way can read it.
    Plain(TcpStream),
    /// Nobody but the two ends can.
    Encrypted(Box<TlsStream<TcpStream>>),
}

impl MaybeTls {
    /// The socket below any encryption.
    #[must_use]
    pub fn socket(&self) -> &TcpStream {
        match self {
            MaybeTls::Plain(socket) => socket,
            MaybeTls::Encrypted(stream) => stream.get_ref().0,
        }
    }

    /// The other end by its certificate; `None` if it showed none.
    #[must_use]
    pub fn peer(&self) -> Option<Peer> {
        let MaybeTls::Encrypted(stream) = self else { return None };
        let (_, session) = stream.get_ref();
        Peer::read(session.peer_certificates()?.first()?)
    }

    /// The socket, and what encrypts for it: for whoever only speaks, and never waits.
    #[must_use]
    pub fn into_sender(self) -> (TcpStream, Option<Encryptor>) {
        let (socket, session) = self.into_parts();
        (socket, session.map(Encryptor))
    }

    /// The socket, and what decrypts for it: for a reader outside the runtime. The socket never blocks.
    ///
    /// # Errors
    /// The socket cannot leave the runtime.
    pub fn into_receiver(self) -> io::Result<(std::net::TcpStream, Option<Decryptor>)> {
        let (socket, session) = self.into_parts();
        Ok((socket.into_std()?, session.map(Decryptor::new)))
    }

    fn into_parts(self) -> (TcpStream, Option<Box<Connection>>) {
        match self {
            MaybeTls::Plain(socket) => (socket, None),
            MaybeTls::Encrypted(stream) => {
                let (socket, session): (TcpStream, Connection) = match *stream {
                    TlsStream::Client(stream) => {
                        let (socket, session) = stream.into_inner();
                        (socket, session.into())
                    }
                    TlsStream::Server(stream) => {
                        let (socket, session) = stream.into_inner();
                        (socket, session.into())
                    }
                };
                (socket, Some(Box::new(session)))
            }
        }
    }
}

impl AsyncRead for MaybeTls {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            MaybeTls::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            MaybeTls::Encrypted(stream) => Pin::new(stream).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for MaybeTls {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            MaybeTls::Plain(stream) => Pin::new(stream).poll_write(context, bytes),
            MaybeTls::Encrypted(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            MaybeTls::Plain(stream) => Pin::new(stream).poll_write_vectored(context, slices),
            MaybeTls::Encrypted(stream) => Pin::new(stream).poll_write_vectored(context, slices),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            MaybeTls::Plain(stream) => stream.is_write_vectored(),
            MaybeTls::Encrypted(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            MaybeTls::Plain(stream) => Pin::new(stream).poll_flush(context),
            MaybeTls::Encrypted(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            MaybeTls::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            MaybeTls::Encrypted(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}

/// Encrypts what one end says, apart from the socket that it goes onto.
pub struct Encryptor(Box<Connection>);

impl Encryptor {
    /// Encrypts as much of these as there is room for, and says how many bytes that is. There is room for some whenever all of
    /// before was [sent](Speaker::send).
    ///
    /// # Errors
    /// The connection was ended.
    pub fn encrypt(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.writer().write_vectored(slices)
    }

    /// Writes what is encrypted, as far as the socket takes it at once; says whether that was all.
    ///
    /// # Errors
    /// Those of the socket.
    pub fn send(&mut self, socket: &TcpStream) -> io::Result<bool> {
        while self.0.wants_write() {
            match self.0.write_tls(&mut NonBlocking(socket)) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(_) => {}
                Err(full) if full.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(problem) => return Err(problem),
            }
        }
        Ok(true)
    }
}

/// Decrypts what the other end says, apart from the socket that it comes from.
pub struct Decryptor {
    session: Box<Connection>,
    received: Box<[u8]>,
    /// The bytes of `received` that the session has not taken. There are none while the session wants bytes.
    unread: Range<usize>,
    /// The last read of the socket did not fill `received`.
    was_short: bool,
}

impl Decryptor {
    fn new(session: Box<Connection>) -> Decryptor {
        Decryptor { session, received: vec![0; READ_BYTES].into(), unread: 0..0, was_short: false }
    }

    /// Reads plain text as [`Read::read`] does. A short read does not say that the socket is empty.
    ///
    /// # Errors
    /// Those of the socket, and of TLS.
    pub fn read(&mut self, mut socket: &std::net::TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
        while self.is_empty() {
            self.unread = 0..socket.read(&mut self.received)?;
            if self.unread.is_empty() {
                return Ok(0);
            }
            self.was_short = self.unread.len() < READ_BYTES;
            self.decrypt()?;
        }

        let bytes = self.session.reader().read(buffer)?;
        self.decrypt()?;
        Ok(bytes)
    }

    /// Whether the next read needs new bytes from the socket.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.session.wants_read()
    }

    /// Whether all is read that the socket had at its last read.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.was_short && self.is_empty()
    }

    /// Passes received bytes to the session, until it has plain text.
    fn decrypt(&mut self) -> io::Result<()> {
        while self.is_empty() && !self.unread.is_empty() {
            self.unread.start += self.session.read_tls(&mut &self.received[self.unread.clone()])?;
            self.session.process_new_packets().map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
        }
        Ok(())
    }
}

/// A socket that takes what it takes at once.
struct NonBlocking<'a>(&'a TcpStream);

impl Write for NonBlocking<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
