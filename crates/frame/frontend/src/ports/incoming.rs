//! Connections of clients as they come: within the limits on their number, and encrypted where the port asks for it.

use std::fmt;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use futures_core::Stream;
use node::{Handle, LogThrottle, Meter};
use tls::{Acceptor, MaybeTls};
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Sleep, sleep, sleep_until, timeout};
use tracing::{debug, info, warn};

use crate::ports::limits::{ConnectionLimiter, ConnectionPermit};
use crate::security::audit::{Audit, Kind, Outcome};
use crate::{Listener, Metered, Scope};

/// The most TLS handshakes at a time on the ports of one [`Incoming`]. Further clients wait.
const HANDSHAKES: usize = 1024;

/// The pause after the system refuses to hand over a connection, for instance for want of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How often a connection with unread requests is checked for its end, while one of its requests waits.
const CLOSE_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A client that has closed its side counts as having given up once its request has waited so long. It may still read the
/// answers, as `nc` does, and a hand-over must not fail them.
const PATIENCE_MIN: Duration = Duration::from_millis(250);

/// Whether the connections of a port are encrypted.
#[derive(Clone, Debug, Default)]
pub enum TlsMode {
    /// None is.
    #[default]
    Off,
    /// Each is.
    Required(Arc<Acceptor>),
    /// Each client chooses.
    Optional(Arc<Acceptor>),
}

/// How connections are accepted.
#[derive(Clone, Debug)]
pub struct AcceptOptions {
    /// Whether they are encrypted.
    pub tls: TlsMode,
    /// How long a client may take to complete its TLS handshake. Outside a [`Scope`], it has as long again to begin it.
    pub handshake_timeout: Duration,
    /// How long a client may take to send its first byte, if that is less than the [`Scope`] allows.
    pub first_byte_timeout: Option<Duration>,
    /// The protocol's own limits. Those of the [`Scope`] apply as well.
    pub limiter: Arc<ConnectionLimiter>,
}

impl Default for AcceptOptions {
    /// Plain connections without a limit on their number.
    fn default() -> AcceptOptions {
        AcceptOptions {
            tls: TlsMode::Off,
            handshake_timeout: Duration::from_secs(10),
            first_byte_timeout: None,
            limiter: Arc::default(),
        }
    }
}

/// The identity of a connection. It is unique in the process, and later connections have higher ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

impl ConnectionId {
    fn next() -> ConnectionId {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        ConnectionId(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

impl fmt::Display for ConnectionId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

/// A client's connection, ready for its first request.
#[derive(Debug)]
pub struct Connection {
    /// Its identity.
    pub id: ConnectionId,
    /// The name of the port that accepted it.
    pub port: &'static str,
    /// The client's address. IPv4 addresses have their own form on every port.
    pub client: SocketAddr,
    /// The connection itself.
    pub wire: MaybeTls,
    /// Its counters, for [`node::Handle::client`]. The connection counts its bytes; the protocol counts requests and refusals.
    pub meter: Arc<Meter>,
    /// Its permit among the limits, to be kept as long as the connection. [`ConnectionPermit::closed`] is its close event.
    pub permit: ConnectionPermit,
}

impl Connection {
    /// Waits for the answer to a request. If the client gives up meanwhile, the request is
    /// [finished without it](Handle::finish_without_client).
    pub async fn watch_during<F: Future>(&self, answered: Pin<&mut F>, member: &Handle) -> F::Output {
        self.watch_since(None, answered, member).await
    }

    /// [`Connection::watch_during`] for a request that may have begun earlier.
    pub async fn watch_since<F: Future>(
        &self,
        began: Option<tokio::time::Instant>,
        mut answered: Pin<&mut F>,
        member: &Handle,
    ) -> F::Output {
        let given_up = async {
            let began = began.unwrap_or_else(tokio::time::Instant::now);
            self.until_closed().await;
            sleep_until(began + PATIENCE_MIN).await;
        };
        tokio::select! {
            biased;
            answer = &mut answered => answer,
            () = given_up => member.finish_without_client(answered).await,
        }
    }

    /// Resolves once the client has closed its side, also behind requests that are not read yet.
    async fn until_closed(&self) {
        while self.wire.socket().ready(Interest::READABLE).await.is_ok_and(|ready| !ready.is_read_closed()) {
            // Unread bytes keep the socket ready, so no event tells of a later close.
            sleep(CLOSE_CHECK_INTERVAL).await;
        }
    }

    fn metered(&mut self) -> Metered<'_, &mut MaybeTls> {
        Metered { wire: &mut self.wire, meter: &self.meter }
    }
}

/// Accepts the connections that come to some ports. A slow handshake delays no other client. The ports close when this value is
/// dropped.
///
/// In a [`Scope`], a connection is handed out only once its client has sent a byte. So silent ones cost the protocol nothing.
#[derive(Debug)]
pub struct Incoming {
    listeners: Vec<Listener>,
    options: AcceptOptions,
    handshakes: JoinSet<Option<Connection>>,
    handshake_permits: Arc<Semaphore>,
    pause: Option<Pin<Box<Sleep>>>,
    scope: Option<Arc<Scope>>,
    refusal_lines: LogThrottle,
}

impl Incoming {
    /// The connections that come to `listeners`.
    #[must_use]
    pub fn new(listeners: Vec<Listener>, options: AcceptOptions) -> Incoming {
        let handshake_permits = Arc::new(Semaphore::new(HANDSHAKES));
        let scope = Scope::current();
        let refusal_lines = LogThrottle::default();
        if let Some(scope) = &scope {
            scope.paths.listen_on(listeners.iter().filter_map(|listener| listener.local_addr().ok()));
        }
        Incoming {
            listeners,
            options,
            handshakes: JoinSet::new(),
            handshake_permits,
            pause: None,
            scope,
            refusal_lines,
        }
    }

    /// The next connection. Nothing is lost if the future is dropped.
    pub async fn accept(&mut self) -> Connection {
        poll_fn(|context| self.poll_accept(context)).await
    }

    fn poll_accept(&mut self, context: &mut Context<'_>) -> Poll<Connection> {
        loop {
            while let Poll::Ready(Some(finished)) = self.handshakes.poll_join_next(context) {
                if let Ok(Some(connection)) = finished {
                    return Poll::Ready(connection);
                }
            }

            if let Some(pause) = &mut self.pause {
                ready!(pause.as_mut().poll(context));
                self.pause = None;
            }

            let mut accepted = self.listeners.iter().map(|listener| {
                listener.socket.poll_accept(context).map_ok(|(socket, client)| (listener.name, socket, client))
            });
            match ready!(accepted.find(Poll::is_ready).unwrap_or(Poll::Pending)) {
                Ok((port, socket, client)) => {
                    // A busy port keeps no other waiting.
                    self.listeners.rotate_left(1);
                    if let Some(connection) = self.admit(port, socket, client) {
                        return Poll::Ready(connection);
                    }
                }
                Err(error) => {
                    warn!(%error, "cannot accept a connection");
                    self.pause = Some(Box::pin(sleep(ACCEPT_PAUSE)));
                }
            }
        }
    }

    /// A permit within the protocol's own limits and those of all protocols.
    fn permit(&self, client: SocketAddr) -> Option<ConnectionPermit> {
        let refused = |reason: &dyn Fn() -> String| {
            if self.refusal_lines.allows(Instant::now()) {
                warn!(%client, "{}", reason());
            }
        };

        let mut permit = match self.options.limiter.acquire(client.ip()) {
            Ok(permit) => permit,
            Err(error) => {
                if let Some(scope) = &self.scope {
                    scope.connections.count_refusal();
                    let key = format!("{}.{}", scope.name, error.limit);
                    scope.refused_connections.note(Instant::now(), &key, client.ip(), None);
                }
                refused(&|| error.to_string());
                return None;
            }
        };

        if let Some(scope) = &self.scope {
            scope.paths.accepted(client.ip());
            permit.budget = scope.connections.admit_client();
            if permit.budget.is_none() {
                scope.refused_connections.note(Instant::now(), crate::ports::connection_budget::KEY, client.ip(), None);
                refused(&|| scope.connections.refusal(scope.name));
                return None;
            }
        }
        Some(permit)
    }

    /// The connection, if there is a permit for it and nothing to wait for. First bytes and handshakes are awaited in tasks.
    fn admit(&mut self, port: &'static str, socket: TcpStream, client: SocketAddr) -> Option<Connection> {
        let client = SocketAddr::new(client.ip().to_canonical(), client.port());
        let mut permit = self.permit(client)?;
        let id = ConnectionId::next();
        let connection = move |wire| {
            let meter = Meter::new(id.0, client);
            permit.meter = Some(Arc::clone(&meter));
            Connection { id, port, client, wire, meter, permit }
        };

        // Small answers must not wait for the acknowledgement of earlier ones. A lost connection fails at its first read.
        let _ = socket.set_nodelay(true);
        let own = self.options.first_byte_timeout;
        let silence = self.scope.as_ref().map(|scope| scope.first_byte_timeout.min(own.unwrap_or(Duration::MAX)));
        let (acceptor, is_required) = match (&self.options.tls, silence) {
            (TlsMode::Off, None) => return Some(connection(MaybeTls::Plain(socket))),
            (TlsMode::Off, Some(silence)) => {
                self.handshakes.spawn(async move {
                    has_first_byte(&socket, client, silence).await.then(|| connection(MaybeTls::Plain(socket)))
                });
                return None;
            }
            (TlsMode::Required(acceptor), _) => (Arc::clone(acceptor), true),
            (TlsMode::Optional(acceptor), _) => (Arc::clone(acceptor), false),
        };

        let handshake_timeout = self.options.handshake_timeout;
        let permits = Arc::clone(&self.handshake_permits);
        self.handshakes.spawn(async move {
            if !has_first_byte(&socket, client, silence.unwrap_or(handshake_timeout)).await {
                return None;
            }
            // On the heap, so that a silent client does not cost the memory of a handshake.
            match Box::pin(encrypt(socket, &acceptor, is_required, handshake_timeout, &permits)).await {
                Ok(wire) => return Some(connection(wire)),
                Err(error) => match tls::certificate_refusal(&error) {
                    Some(reason) => {
                        warn!(%client, reason, "client certificate rejected");
                        let audit = Scope::current().map(|scope| Audit::new(Kind::Refusal, scope.name, &client));
                        audit.unwrap_or_default().operation("TLS handshake").end(Outcome::Denied);
                    }
                    None if error.kind() == io::ErrorKind::TimedOut => {
                        info!(%client, "TLS handshake timed out after {handshake_timeout:?}");
                    }
                    None => info!(%client, %error, "TLS handshake failed"),
                },
            }
            None
        });
        None
    }
}

/// Waits for the client's first byte, and leaves it in the socket. False if the client closes or is silent for too long.
async fn has_first_byte(socket: &TcpStream, client: SocketAddr, silence: Duration) -> bool {
    let peeked = timeout(silence, socket.peek(&mut [0])).await;
    if peeked.is_err() {
        debug!(%client, "connection closed: no first byte within {silence:?}");
    }
    matches!(peeked, Ok(Ok(1)))
}

async fn encrypt(
    socket: TcpStream,
    acceptor: &Acceptor,
    is_required: bool,
    handshake_timeout: Duration,
    handshakes: &Semaphore,
) -> io::Result<MaybeTls> {
    let is_encrypted = tls::begins_encrypted(&socket).await?;
    if !is_encrypted && !is_required {
        return Ok(MaybeTls::Plain(socket));
    }
    let _permit = handshakes.acquire().await.map_err(io::Error::other)?;
    let explain = |error: io::Error| {
        if is_encrypted {
            return error;
        }
        io::Error::new(error.kind(), format!("{error}: this port requires TLS, but the client does not use it"))
    };
    let encrypted = timeout(handshake_timeout, acceptor.accept(socket)).await?.map_err(explain)?;
    Ok(MaybeTls::Encrypted(Box::new(encrypted.into())))
}

impl Stream for Incoming {
    type Item = io::Result<Connection>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<io::Result<Connection>>> {
        self.get_mut().poll_accept(context).map(|connection| Some(Ok(connection)))
    }
}

impl AsyncRead for Connection {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().metered()).poll_read(context, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().metered()).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().metered()).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.wire.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().metered()).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().metered()).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
    use tls::{ClientCertificates, MutualTls, Settings};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;
    use crate::ports::limits::ConnectionLimits;

    const PORTS: [&str; 2] = ["first", "second"];

    async fn ports(options: AcceptOptions) -> (Incoming, Vec<SocketAddr>) {
        let mut listeners = Vec::new();
        let mut addresses = Vec::new();
        for name in PORTS {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            addresses.push(listener.local_addr().unwrap());
            listeners.push(Listener { name, socket: listener });
        }
        (Incoming::new(listeners, options), addresses)
    }

    /// One certificate for both ends, and the authority that signed it.
    fn certificates(folder: &Path) -> Settings {
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = CertifiedIssuer::self_signed(parameters, KeyPair::generate().unwrap()).unwrap();
        let key = KeyPair::generate().unwrap();
        let parameters = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        let certificate = parameters.signed_by(&key, &authority).unwrap();
        fs::write(folder.join("authority.pem"), authority.pem()).unwrap();
        fs::write(folder.join("both.pem"), certificate.pem() + &key.serialize_pem()).unwrap();
        Settings {
            certificate: folder.join("both.pem"),
            key: folder.join("both.pem"),
            client_authorities: Some(folder.join("authority.pem")),
            clients: ClientCertificates::Required,
            application_protocols: Vec::new(),
        }
    }

    #[tokio::test]
    async fn connections_come_from_all_ports_within_the_limits() {
        let limiter = ConnectionLimiter::new(ConnectionLimits { connections: 2, connections_per_address: 0 });
        let (mut incoming, addresses) = ports(AcceptOptions { limiter, ..AcceptOptions::default() }).await;
        let mut clients = Vec::new();
        let mut accepted = Vec::new();
        for address in &addresses {
            clients.push(TcpStream::connect(address).await.unwrap());
            accepted.push(incoming.accept().await);
            assert_eq!(accepted.last().unwrap().client, clients.last().unwrap().local_addr().unwrap());
        }
        assert_eq!([accepted[0].port, accepted[1].port], PORTS);
        assert!(accepted[0].id < accepted[1].id);
        let mut refused = TcpStream::connect(addresses[0]).await.unwrap();
        tokio::select! {
            _ = incoming.accept() => panic!("there are two already"),
            read = refused.read_u8() => assert!(read.is_err(), "the connection is closed"),
        }
        accepted.remove(0);
        let _again = TcpStream::connect(addresses[0]).await.unwrap();
        incoming.accept().await;
    }

    #[test]
    fn a_refusal_by_the_limit_of_the_protocol_counts_in_its_scope() {
        let limiter = ConnectionLimiter::new(ConnectionLimits { connections: 0, connections_per_address: 1 });
        let share = crate::ConnectionBudget::new(16, 1, "").share();
        let mut incoming = Incoming::new(Vec::new(), AcceptOptions { limiter, ..AcceptOptions::default() });
        incoming.scope = Some(Scope::new("test", Arc::clone(&share), Duration::MAX));
        let permits = [1, 2, 3].map(|port| incoming.permit(SocketAddr::from(([127, 0, 0, 1], port))));
        assert_eq!(permits.each_ref().map(Option::is_some), [true, false, false]);
        assert_eq!((share.open(), share.refused()), (1, 2));
        let noted = incoming.scope.as_ref().unwrap().refused_connections.read().remove(0);
        assert_eq!((noted.limit.as_str(), noted.count), ("test.connections_per_address", 2));
    }

    #[tokio::test]
    async fn a_client_that_sends_nothing_delays_no_handshake() {
        let folder = tempfile::tempdir().unwrap();
        let settings = certificates(folder.path());
        let client = MutualTls::new(settings.clone()).unwrap();
        let acceptor = Arc::new(Acceptor::new(settings).unwrap());
        for tls in [TlsMode::Required(Arc::clone(&acceptor)), TlsMode::Optional(acceptor)] {
            let is_optional = matches!(tls, TlsMode::Optional(_));
            let handshake_timeout = Duration::from_secs(3600);
            let options = AcceptOptions { tls, handshake_timeout, ..AcceptOptions::default() };
            let (mut incoming, addresses) = ports(options).await;
            let mut silent = TcpStream::connect(addresses[0]).await.unwrap();
            let connect = async {
                let socket = TcpStream::connect(addresses[0]).await.unwrap();
                let mut wire = client.connect("localhost:1", socket).await.unwrap();
                wire.write_u8(7).await.unwrap();
                wire
            };
            let (mut accepted, _client) = tokio::join!(incoming.accept(), connect);
            assert_eq!(accepted.read_u8().await.unwrap(), 7);
            assert!(accepted.wire.peer().is_some(), "the client showed a certificate");

            silent.write_all(b"plain").await.unwrap();
            if is_optional {
                let accepted = incoming.accept().await;
                assert!(matches!(accepted.wire, MaybeTls::Plain(_)));
            } else {
                let mut alert = Vec::new();
                tokio::select! {
                    _ = incoming.accept() => panic!("the port takes encrypted connections alone"),
                    _ = silent.read_to_end(&mut alert) => {}
                }
            }
        }
    }

    #[tokio::test]
    async fn a_client_that_never_begins_its_handshake_is_closed() {
        let folder = tempfile::tempdir().unwrap();
        let acceptor = Arc::new(Acceptor::new(certificates(folder.path())).unwrap());
        let tls = TlsMode::Required(acceptor);
        let options = AcceptOptions { tls, handshake_timeout: Duration::from_millis(10), ..AcceptOptions::default() };
        let (mut incoming, addresses) = ports(options).await;
        let mut silent = TcpStream::connect(addresses[1]).await.unwrap();
        tokio::select! {
            _ = incoming.accept() => panic!("the handshake never began"),
            read = silent.read_u8() => assert!(read.is_err(), "the connection is closed"),
        }
    }
}
