//! Opening of connections to servers: names, sockets, TLS, and the limit on connections.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use frontend::liveness::failure_detector::Outcome;
use frontend::{BudgetPermit, Scope};
use node::Resolver;
use tls::MaybeTls;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::DriverSettings;
use super::connection::{Connection, LinkError, Unconfirmed};
use super::encryption::connector;
use crate::controller::{Address, Server, Topology};

/// The time for each address of a name but the last, which has all the time that is left.
const ADDRESS_TIMEOUT: Duration = Duration::from_secs(1);
/// The same for a probe, which must reach its second address within a second.
pub(super) const PROBE_ADDRESS_TIMEOUT: Duration = Duration::from_millis(400);
/// The wait for a look-up, if the row has the server's last IP address. A later answer serves the next connection.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(100);
/// How long an answer of DNS vouches for an address. That is longer than the interval of polls, so even a slow answer serves one.
const ANSWER_LIFETIME: Duration = Duration::from_secs(2);
/// The time for one probe of the failure detector.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The probes beyond the budget. The member's reserve of open files has room for them.
const SPARE_PROBES: usize = 4;
/// `ENFILE` and `EMFILE`: the member has no file descriptor left.
const TOO_MANY_FILES: [i32; 2] = [23, 24];

/// The member's means to connect to servers. Clones share the limits.
#[derive(Clone)]
pub(crate) struct Dialer {
    encryption: Option<tls::Connector>,
    connections: Arc<Semaphore>,
    connections_max: usize,
    reply_bytes: usize,
    /// It forgets addresses soon, because pods pass them on.
    pub(super) resolver: Resolver,
    /// The last IP addresses in the row of one set, each with the run ID that it must lead to.
    last_ips: Arc<Mutex<BTreeMap<Address, (IpAddr, String)>>>,
    spare_probes: Arc<Semaphore>,
    last_number: Arc<AtomicU64>,
}

/// The right to one socket at a time, in `sentinel.server_connections` and in the member's budget of connections.
///
/// A task keeps it between two connections. Each failover closes some, and clients must not take their place.
#[derive(Default)]
pub(super) struct Slot(Option<(OwnedSemaphorePermit, Option<BudgetPermit>)>);

impl Dialer {
    /// Reads the files for TLS, which are relative to `base`.
    pub(crate) fn open(settings: &DriverSettings, base: &Path) -> Result<Dialer, String> {
        let connections_max = settings.connections;
        Ok(Dialer {
            encryption: connector(settings, base)?,
            connections: Arc::new(Semaphore::new(connections_max)),
            connections_max,
            reply_bytes: settings.reply_bytes,
            resolver: Resolver::keeping(ANSWER_LIFETIME),
            last_ips: Arc::default(),
            spare_probes: Arc::new(Semaphore::new(SPARE_PROBES)),
            last_number: Arc::default(),
        })
    }

    /// A dialer that reaches the servers of this set while DNS fails.
    pub(super) fn for_set(&self, topology: &Topology) -> Dialer {
        let dialer = Dialer { last_ips: Arc::default(), ..self.clone() };
        dialer.follow(topology);
        dialer
    }

    /// Takes a newer row of that set, also for all clones.
    pub(super) fn follow(&self, topology: &Topology) {
        let entry =
            |server: &Server| Some((server.address.clone(), (server.last_ip.parse().ok()?, server.run_id.clone())));
        *self.last_ips.lock().unwrap_or_else(PoisonError::into_inner) = topology.servers().filter_map(entry).collect();
    }

    /// Fills an empty slot. Servers get at most half of the budget, so that clients can still ask for the masters.
    fn fill(&self, slot: &mut Slot) -> Result<(), LinkError> {
        if slot.0.is_some() {
            return Ok(());
        }

        let scope = Scope::current();
        let half = scope.as_ref().map_or(usize::MAX, |scope| scope.connections.limit() / 2);
        let permit = Arc::clone(&self.connections).try_acquire_owned().ok();
        let Some(permit) = permit.filter(|_| self.connections_max - self.connections.available_permits() <= half)
        else {
            let keys = if half < self.connections_max {
                "limits.client_connections and the limit on open files"
            } else {
                "sentinel.server_connections"
            };
            let limit = half.min(self.connections_max);
            return Err(LinkError::Denied(format!(
                "too many connections to servers: the limit is {limit}. Raise {keys}"
            )));
        };

        let admit = |scope: Arc<Scope>| {
            scope.connections.admit().ok_or_else(|| LinkError::Denied(scope.connections.refusal(scope.name)))
        };
        slot.0 = Some((permit, scope.map(admit).transpose()?));
        Ok(())
    }

    /// A new connection, with a number that no other one has. The caller has closed the slot's last one, and limits the time.
    /// `lookup_timeout` is shorter than that limit, so that a slow look-up is not taken for a silent server.
    pub(super) async fn connect(
        &self,
        address: &Address,
        slot: &mut Slot,
        lookup_timeout: Duration,
    ) -> Result<Connection, LinkError> {
        self.fill(slot)?;
        self.open_connection(address, lookup_timeout, ADDRESS_TIMEOUT).await
    }

    /// Fills the slot, or waits for one of a few spare sockets. A member that is full of clients must still confirm a death.
    pub(super) async fn spare_unless_filled(&self, slot: &mut Slot) -> Option<SemaphorePermit<'_>> {
        if self.fill(slot).is_ok() { None } else { self.spare_probes.acquire().await.ok() }
    }

    /// A new connection, for a caller that holds a slot or a spare socket.
    pub(super) async fn open_connection(
        &self,
        address: &Address,
        lookup_timeout: Duration,
        address_timeout: Duration,
    ) -> Result<Connection, LinkError> {
        let (socket, unconfirmed) = self.socket(address, lookup_timeout, address_timeout).await?;
        socket.set_nodelay(true)?;
        let is_named = address.host.parse::<IpAddr>().is_err();
        let ip = is_named.then_some(socket.peer_addr()?.ip());

        let stream = match &self.encryption {
            Some(encryption) => {
                encryption.connect(&address.host, socket).await.map_err(|error| match &unconfirmed {
                    Some(unconfirmed) => unconfirmed.discount(error.into()),
                    None => error.into(),
                })?
            }
            None => MaybeTls::Plain(socket),
        };
        let number = self.last_number.fetch_add(1, Ordering::Relaxed) + 1;
        Ok(Connection::new(number, stream, self.reply_bytes, ip, unconfirmed))
    }

    /// Opens a socket and closes it at once. While the member's budget is full, it waits for one of a few spare sockets.
    pub(super) async fn probe(&self, address: &Address) -> Outcome {
        let permit = Scope::current().and_then(|scope| scope.connections.admit());
        let _spare = if permit.is_none() { self.spare_probes.acquire().await.ok() } else { None };
        match timeout(PROBE_TIMEOUT, self.socket(address, PROBE_TIMEOUT / 2, PROBE_ADDRESS_TIMEOUT)).await {
            Ok(Ok(_)) => Outcome::Answered,
            Ok(Err(LinkError::Refused)) => Outcome::Refused,
            Ok(Err(LinkError::Unresolved(_))) => Outcome::Unresolved,
            Ok(Err(_)) | Err(_) => Outcome::Unanswered,
        }
    }

    /// Whether a recent look-up of the name has succeeded. It starts another one, and waits for none.
    pub(super) async fn resolves_again(&self, Address { host, port }: &Address) -> bool {
        self.resolver.resolve(&format!("{host}:{port}"), Duration::ZERO).await.is_ok()
    }

    /// The error is [`LinkError::Refused`] only if each address of the name refuses.
    ///
    /// Unlike [`node::connect_to_any`], it tries one address at a time, because a [`Slot`] is the right to one socket.
    async fn socket(
        &self,
        address: &Address,
        lookup_timeout: Duration,
        address_timeout: Duration,
    ) -> Result<(TcpStream, Option<Unconfirmed>), LinkError> {
        let (found, unconfirmed) = self.resolve(address, lookup_timeout).await?;
        let mut found = found.into_iter().peekable();
        let mut problem = LinkError::Refused;
        while let Some(target) = found.next() {
            let connected = if found.peek().is_some() {
                let in_time = timeout(address_timeout, TcpStream::connect(target)).await;
                in_time.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
            } else {
                TcpStream::connect(target).await
            };

            match connected {
                // TCP connects a socket with itself if the system gives it the closed port that it dials.
                Ok(socket) if socket.local_addr().is_ok_and(|own| own == target) => {}
                Ok(socket) => return Ok((socket, unconfirmed)),
                Err(error) if error.kind() == ErrorKind::ConnectionRefused => {}
                Err(error) if error.raw_os_error().is_some_and(|code| TOO_MANY_FILES.contains(&code)) => {
                    return Err(LinkError::Denied(format!("the member cannot open a socket: {error}")));
                }
                Err(error) => problem = error.into(),
            }
        }
        Err(problem)
    }

    /// At least one address. A name is looked up for each connection, since pods move. If that fails, the last IP address stands in.
    async fn resolve(
        &self,
        address: &Address,
        limit: Duration,
    ) -> Result<(Vec<SocketAddr>, Option<Unconfirmed>), LinkError> {
        let Address { host, port } = address;
        let Some(port) = u16::try_from(*port).ok().filter(|port| *port != 0) else {
            return Err(LinkError::Failed(format!("no server can have port {port}")));
        };

        let last = self.last_ips.lock().unwrap_or_else(PoisonError::into_inner).get(address).cloned();
        let limit = if last.is_some() { limit.min(REFRESH_TIMEOUT) } else { limit };
        match (self.resolver.resolve(&format!("{host}:{port}"), limit).await, last) {
            (Ok(found), _) => Ok((found, None)),
            (Err(error), Some((ip, run_id))) => {
                Ok((vec![SocketAddr::new(ip, port)], Some(Unconfirmed { run_id, error })))
            }
            (Err(error), None) => Err(LinkError::Unresolved(error)),
        }
    }
}
