//! Encryption between servers that trust each other: each end shows a certificate that the same authorities have signed.
//! It knows connections, no file.

use std::io::{self, IoSlice, Write};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, Connection, ServerConfig, version};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use crate::files::{Settings, TlsError};
use crate::peer::Peer;
use crate::renewal::{LOOK_PAUSE, Renewed};
use crate::signatures::provider;

/// Both ends of encrypted connections. Files that changed are taken up as by [`Acceptor`](crate::Acceptor).
pub struct Mutual {
    accepting: Renewed<Arc<ServerConfig>>,
    connecting: Renewed<Arc<ClientConfig>>,
}

impl std::fmt::Debug for Mutual {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Mutual").field("settings", self.accepting.settings()).finish_non_exhaustive()
    }
}

impl Mutual {
    /// Reads the files for the first time. The authorities of [`Settings::client_authorities`] vouch for both ends.
    ///
    /// # Errors
    /// [`TlsError`], if they are not there or do not fit together.
    pub fn new(settings: Settings) -> Result<Mutual, TlsError> {
        let accepting = Renewed::new(settings.clone(), LOOK_PAUSE, |settings| {
            let mut config = settings.load()?;
            // Whoever only listens says nothing, not even this.
            config.send_tls13_tickets = 0;
            Ok(Arc::new(config))
        })?;
        let connecting = Renewed::new(settings, LOOK_PAUSE, |settings| {
            settings.load_connecting(endless(), &[&version::TLS13]).map(Arc::new)
        })?;
        Ok(Mutual { accepting: accepting.with_warnings(), connecting })
    }

    /// The handshake of who was dialled. How long it may take is the caller's to limit.
    ///
    /// # Errors
    /// The other end speaks no TLS, or shows no certificate of the authorities.
    pub async fn accept(&self, connection: TcpStream) -> io::Result<Wire> {
        let accepted = TlsAcceptor::from(self.accepting.get()).accept(connection).await?;
        Ok(Wire::Encrypted(Box::new(accepted.into())))
    }

    /// The handshake of who dialled `address` (`host:port`), with a server that must be that host by its certificate. That the
    /// server takes this end's certificate shows only when it answers.
    ///
    /// # Errors
    /// The other end speaks no TLS, or its certificate is not of the authorities, or for somebody else.
    pub async fn connect(&self, address: &str, connection: TcpStream) -> io::Result<Wire> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let connected = TlsConnector::from(self.connecting.get()).connect(name, connection).await?;
        Ok(Wire::Encrypted(Box::new(connected.into())))
    }
}

/// The one cipher whose key never has to be changed, however much and in however small pieces it encrypts. So who listens
/// never has to answer anything.
fn endless() -> Arc<CryptoProvider> {
    let cipher_suites = vec![ring::cipher_suite::TLS13_CHACHA20_POLY1305_SHA256];
    Arc::new(CryptoProvider { cipher_suites, ..provider() })
}

/// A connection, encrypted or not.
#[derive(Debug)]
pub enum Wire {
    /// Whoever is on the way can read it.
    Plain(TcpStream),
    /// Nobody but the two ends can.
    Encrypted(Box<TlsStream<TcpStream>>),
}

impl Wire {
    /// The other end by its certificate; `None` if it showed none.
    #[must_use]
    pub fn peer(&self) -> Option<Peer> {
        let Wire::Encrypted(stream) = self else { return None };
        let (_, session) = stream.get_ref();
        Peer::read(session.peer_certificates()?.first()?)
    }

    /// The socket, and what encrypts for it: for whoever only speaks, and never waits.
    #[must_use]
    pub fn into_speaking(self) -> (TcpStream, Option<Speaker>) {
        match self {
            Wire::Plain(socket) => (socket, None),
            Wire::Encrypted(stream) => {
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
                (socket, Some(Speaker(Box::new(session))))
            }
        }
    }
}

impl AsyncRead for Wire {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Wire::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            Wire::Encrypted(stream) => Pin::new(stream).poll_read(context, buffer),
        }
    }
}

impl AsyncWrite for Wire {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Wire::Plain(stream) => Pin::new(stream).poll_write(context, bytes),
            Wire::Encrypted(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Wire::Plain(stream) => Pin::new(stream).poll_write_vectored(context, slices),
            Wire::Encrypted(stream) => Pin::new(stream).poll_write_vectored(context, slices),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Wire::Plain(stream) => stream.is_write_vectored(),
            Wire::Encrypted(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Wire::Plain(stream) => Pin::new(stream).poll_flush(context),
            Wire::Encrypted(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Wire::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            Wire::Encrypted(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}

/// Encrypts what one end says, apart from the socket that it goes onto.
pub struct Speaker(Box<Connection>);

impl Speaker {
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
            match self.0.write_tls(&mut AtOnce(socket)) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(_) => {}
                Err(full) if full.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(problem) => return Err(problem),
            }
        }
        Ok(true)
    }
}

/// A socket that takes what it takes at once.
struct AtOnce<'a>(&'a TcpStream);

impl Write for AtOnce<'_> {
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
