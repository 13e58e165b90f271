//! Look-ups of host names, and connections to their addresses, for peers, listeners, commands and all protocols.
//!
//! # Problem
//!
//! The system's look-up blocks its thread and cannot be cancelled. While DNS hangs, look-ups on a runtime's blocking
//! threads would take them all from disks and requests. And servers that run would seem to be gone.
//!
//! # Rule
//!
//! Each look-up has a thread of its own, which no stop waits for. Callers share the look-up of one name. Each call asks
//! the system again, since pods move. If that fails or is slow, the caller gets the last known addresses.
//!
//! Invariant: **a failed look-up has its own error type**, so that no caller takes it for a silent server.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use plumbing::address::{HostPort, bare};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::warn;

use crate::LogThrottle;

/// The wait of a caller without a limit of its own. The system needs seconds to fail over to the next DNS server.
pub const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);
/// The wait of [`resolve_ahead`]. The system asks its second name server after five seconds.
const AHEAD_TIMEOUT: Duration = Duration::from_secs(7);
/// The wait for a look-up, if the name has known addresses.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(100);
/// The head start of each address of a name. RFC 8305 recommends this time.
const HEAD_START: Duration = Duration::from_millis(250);
/// How long addresses are used by default after their look-up. Later, another server may have them.
const KEEP: Duration = Duration::from_secs(30);
/// The most look-ups under way in one resolver. Further ones wait.
const LOOKUPS_MAX: usize = 64;
/// The most names with known addresses in one resolver. The oldest makes room.
const NAMES_MAX: usize = 4096;

/// At least one address, with the port 0, or the reason why there is none.
type Answer = Result<Vec<SocketAddr>, String>;
type LookUp = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;

/// A name has no known address. That says nothing about its server.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot resolve {host}: {reason}")]
pub struct LookupError {
    host: String,
    /// The system's error, or the timeout.
    pub reason: String,
}

impl From<LookupError> for io::Error {
    fn from(error: LookupError) -> io::Error {
        io::Error::other(error)
    }
}

/// Resolves names with a bounded number of threads. Clones share the threads and the known addresses.
#[derive(Clone)]
pub struct Resolver(Arc<Inner>);

struct Inner {
    look_up: Box<LookUp>,
    keep: Duration,
    threads: Arc<Semaphore>,
    names: Mutex<Names>,
    failure_lines: LogThrottle,
}

#[derive(Default)]
struct Names {
    known: BTreeMap<String, (Instant, Vec<SocketAddr>)>,
    under_way: BTreeMap<String, watch::Receiver<Option<Answer>>>,
}

impl Default for Resolver {
    /// Asks the system, and keeps addresses for 30 seconds.
    fn default() -> Resolver {
        Resolver::keeping(KEEP)
    }
}

impl Resolver {
    /// Asks the system, and keeps addresses until it gives others. For callers to which a stranger at an old address does no harm.
    #[must_use]
    pub fn lasting() -> Resolver {
        Resolver::keeping(Duration::MAX)
    }

    /// Asks the system, and keeps addresses for this time.
    #[must_use]
    pub fn keeping(keep: Duration) -> Resolver {
        Resolver::new(keep, ask_system)
    }

    /// Asks `look_up`, which may block, and uses its addresses for the time `keep` if later calls fail.
    pub fn new(
        keep: Duration,
        look_up: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static,
    ) -> Resolver {
        Resolver(Arc::new(Inner {
            look_up: Box::new(look_up),
            keep,
            threads: Arc::new(Semaphore::new(LOOKUPS_MAX)),
            names: Mutex::default(),
            failure_lines: LogThrottle::default(),
        }))
    }

    /// The addresses of `host:port`, at least one. An IP address needs no look-up, and no brackets.
    ///
    /// # Errors
    /// The look-up fails or exceeds `limit`, and no address is known.
    pub async fn resolve(&self, address: &str, limit: Duration) -> Result<Vec<SocketAddr>, LookupError> {
        let invalid = || LookupError { host: address.to_owned(), reason: "the form is not HOST:PORT".to_owned() };
        let HostPort { host, port } = HostPort::parse(address).ok_or_else(invalid)?;
        let host = bare(host);
        if let Ok(ip) = host.parse() {
            return Ok(vec![SocketAddr::new(ip, port)]);
        }

        let known = self.known(host);
        let limit = if known.is_some() { limit.min(REFRESH_TIMEOUT) } else { limit };
        let answer = timeout(limit, self.look_up(host)).await;
        let answer = answer.unwrap_or_else(|_| Err(format!("no answer within {limit:?}")));
        let mut found = answer.or_else(|reason| known.ok_or_else(|| LookupError { host: host.to_owned(), reason }))?;

        for address in &mut found {
            address.set_port(port);
        }
        Ok(found)
    }

    /// Takes `ip` for the host of `address`, unless an address is known. The next answer of the system replaces it.
    pub(crate) fn suggest(&self, address: &str, ip: IpAddr) {
        if let Some(host) = HostPort::parse(address).map(|parts| bare(parts.host))
            && self.known(host).is_none()
        {
            self.names().remember(host, vec![SocketAddr::new(ip, 0)]);
        }
    }

    fn names(&self) -> MutexGuard<'_, Names> {
        self.0.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn known(&self, host: &str) -> Option<Vec<SocketAddr>> {
        let names = self.names();
        let (found_at, addresses) = names.known.get(host)?;
        (found_at.elapsed() < self.0.keep).then(|| addresses.clone())
    }

    async fn look_up(&self, host: &str) -> Answer {
        let under_way = self.names().under_way.get(host).cloned();
        let mut receiver = if let Some(receiver) = under_way {
            receiver
        } else {
            let permit = Arc::clone(&self.0.threads).acquire_owned().await.expect("the semaphore is never closed");
            self.begin(host, permit).map_err(|error| format!("cannot start a thread: {error}"))?
        };
        let answer = receiver.wait_for(Option::is_some).await.ok().and_then(|answer| answer.clone());
        answer.unwrap_or_else(|| Err("the look-up has ended without an answer".to_owned()))
    }

    /// Starts the look-up, unless another caller has done so meanwhile.
    fn begin(&self, host: &str, permit: OwnedSemaphorePermit) -> io::Result<watch::Receiver<Option<Answer>>> {
        let mut names = self.names();
        if let Some(receiver) = names.under_way.get(host) {
            return Ok(receiver.clone());
        }

        let (sender, receiver) = watch::channel(None);
        let resolver = self.clone();
        let name = host.to_owned();
        std::thread::Builder::new().name("look-up".to_owned()).spawn(move || {
            sender.send_replace(Some(resolver.ask(&name)));
            drop(permit);
        })?;
        names.under_way.insert(host.to_owned(), receiver.clone());
        Ok(receiver)
    }

    /// Blocks until the system answers. The addresses are kept even if no caller waits any more.
    fn ask(&self, host: &str) -> Answer {
        let answer = match (self.0.look_up)(host) {
            Ok(found) if found.is_empty() => Err("it has no address".to_owned()),
            answer => answer.map_err(|error| error.to_string()),
        };
        if let Err(reason) = &answer
            && self.known(host).is_some()
            && self.0.failure_lines.allows(Instant::now())
        {
            warn!("cannot resolve {host}, using its last known address: {reason}");
        }

        let mut names = self.names();
        names.under_way.remove(host);
        if let Ok(found) = &answer {
            names.remember(host, found.clone());
        }
        answer
    }
}

impl Names {
    fn remember(&mut self, host: &str, addresses: Vec<SocketAddr>) {
        self.known.insert(host.to_owned(), (Instant::now(), addresses));
        if self.known.len() > NAMES_MAX
            && let Some((oldest, _)) = self.known.iter().min_by_key(|(_, (found_at, _))| found_at)
        {
            let oldest = oldest.clone();
            self.known.remove(&oldest);
        }
    }
}

fn ask_system(host: &str) -> io::Result<Vec<SocketAddr>> {
    Ok((host, 0).to_socket_addrs()?.collect())
}

/// [`Resolver::resolve`] by the default resolver of the process.
///
/// # Errors
/// The look-up fails or exceeds `limit`, and no address is known.
pub async fn resolve(address: &str, limit: Duration) -> Result<Vec<SocketAddr>, LookupError> {
    static SHARED: LazyLock<Resolver> = LazyLock::new(Resolver::default);
    SHARED.resolve(address, limit).await
}

/// Looks `host:port` up before an exchange with a short time limit, which a silent name server would use up. [`connect`] reuses the answer.
///
/// # Errors
/// Neither of the first two name servers gives an address, and none is known.
pub async fn resolve_ahead(address: &str) -> Result<(), LookupError> {
    resolve(address, AHEAD_TIMEOUT).await.map(drop)
}

/// Looks `host:port` up, and connects to [any of its addresses](connect_to_any). The caller limits the time.
///
/// # Errors
/// The name has no address, or all of its addresses fail.
pub async fn connect(address: &str) -> io::Result<TcpStream> {
    connect_within(address, Duration::MAX).await
}

/// [`connect`] with a time limit, which begins after the look-up.
///
/// # Errors
/// The name has no address, or none of its addresses accepts in time.
pub async fn connect_within(address: &str, limit: Duration) -> io::Result<TcpStream> {
    let found = resolve(address, LOOKUP_TIMEOUT).await?;
    let connected = timeout(limit, connect_to_any(&found)).await;
    let connected = connected.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));

    // The wildcard stands for this machine, which may have no IPv6.
    match found.iter().find(|found| found.ip() == Ipv6Addr::UNSPECIFIED) {
        Some(wildcard) if connected.is_err() => TcpStream::connect((Ipv4Addr::LOCALHOST, wildcard.port())).await,
        _ => connected,
    }
}

/// Connects to the first address that accepts. The caller limits the time.
///
/// The next attempt begins when one fails, or after a short head start. So a silent address only delays the connection.
///
/// # Errors
/// All addresses fail. The error is a refusal only if each one refuses, because callers take that for a stopped server.
pub async fn connect_to_any(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    if let [only] = addresses {
        return TcpStream::connect(only).await;
    }

    let mut untried = addresses.iter();
    let mut attempts = JoinSet::new();
    let mut problem = None;
    loop {
        if let Some(&address) = untried.next() {
            attempts.spawn(TcpStream::connect(address));
        }
        let Ok(ended) = timeout(HEAD_START, attempts.join_next()).await else { continue };
        match ended.transpose()? {
            Some(Ok(socket)) => return Ok(socket),
            Some(Err(error)) => problem = Some(reported(problem, error)),
            None => return Err(problem.unwrap_or_else(|| io::Error::other("the name has no address"))),
        }
    }
}

/// The error of a name, from those of two of its addresses.
fn reported(earlier: Option<io::Error>, later: io::Error) -> io::Error {
    match earlier {
        Some(earlier) if later.kind() == io::ErrorKind::ConnectionRefused => earlier,
        _ => later,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    /// No test reaches this limit.
    const LONG: Duration = Duration::from_secs(3600);

    /// A resolver whose look-ups hang until the test sends an address, or `None` for a failure.
    fn scripted(keep: Duration) -> (Resolver, mpsc::Sender<Option<[u8; 4]>>) {
        let (answers, queue) = mpsc::channel::<Option<[u8; 4]>>();
        let queue = Mutex::new(queue);
        let resolver = Resolver::new(keep, move |_| {
            let ip = queue.lock().unwrap().recv().ok().flatten();
            ip.map(|ip| vec![(ip, 0).into()]).ok_or_else(|| io::Error::other("SERVFAIL"))
        });
        (resolver, answers)
    }

    async fn shown(resolver: &Resolver, address: &str, limit: Duration) -> String {
        resolver.resolve(address, limit).await.map_or_else(|error| error.to_string(), |found| found[0].to_string())
    }

    #[tokio::test]
    async fn a_name_keeps_its_last_address_while_look_ups_fail_or_hang() {
        let (resolver, answers) = scripted(Duration::MAX);
        answers.send(None).unwrap();
        assert_eq!(shown(&resolver, "a:1", LONG).await, "cannot resolve a: SERVFAIL");
        answers.send(Some([10, 0, 0, 1])).unwrap();
        assert_eq!(shown(&resolver, "a:1", LONG).await, "10.0.0.1:1");

        answers.send(None).unwrap();
        resolver.suggest("a:1", [10, 0, 0, 9].into());
        for _ in ["fails", "hangs"] {
            assert_eq!(shown(&resolver, "a:2", LONG).await, "10.0.0.1:2");
        }

        answers.send(Some([10, 0, 0, 2])).unwrap();
        test_kit::eventually("the new address", async || shown(&resolver, "a:1", LONG).await == "10.0.0.2:1").await;
    }

    #[tokio::test]
    async fn an_address_is_not_used_after_its_time() {
        let (resolver, answers) = scripted(Duration::ZERO);
        answers.send(Some([10, 0, 0, 1])).unwrap();
        assert_eq!(shown(&resolver, "a:1", LONG).await, "10.0.0.1:1");
        answers.send(None).unwrap();
        assert_eq!(shown(&resolver, "a:1", LONG).await, "cannot resolve a: SERVFAIL");
    }

    #[test]
    fn hanging_look_ups_are_shared_and_bounded_and_block_neither_other_work_nor_a_stop() {
        let (resolver, _answers) = scripted(KEEP);
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().max_blocking_threads(1).build().unwrap();
        runtime.block_on(async {
            for _ in 0..3 {
                assert_eq!(shown(&resolver, "a:1", Duration::ZERO).await, "cannot resolve a: no answer within 0ns");
            }
            assert_eq!(resolver.0.threads.available_permits(), LOOKUPS_MAX - 1);

            for number in 0..2 * LOOKUPS_MAX {
                resolver.resolve(&format!("host{number}:1"), Duration::ZERO).await.unwrap_err();
            }
            assert_eq!(resolver.names().under_way.len(), LOOKUPS_MAX);
            assert_eq!(shown(&resolver, "[::1]:1", LONG).await, "[::1]:1");
            assert_eq!(shown(&resolver, "::1:1", LONG).await, "[::1]:1");
            tokio::task::spawn_blocking(|| ()).await.unwrap();
        });
        drop(runtime);
    }

    #[test]
    fn known_names_are_bounded() {
        let mut names = Names::default();
        for number in 0..=NAMES_MAX {
            names.remember(&format!("{number:05}"), Vec::new());
        }
        assert!(names.known.len() == NAMES_MAX && !names.known.contains_key("00000"));
    }

    #[tokio::test]
    async fn a_silent_or_closed_address_only_delays_a_connection() {
        // The system drops further attempts once the queue of a listener is full.
        let silent = tokio::net::TcpSocket::new_v4().unwrap();
        silent.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let silent = silent.listen(0).unwrap();
        let _queued = TcpStream::connect(silent.local_addr().unwrap()).await.unwrap();
        let closed: SocketAddr = test_kit::free_address().parse().unwrap();
        let open = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();

        let addresses = [silent.local_addr().unwrap(), closed, open.local_addr().unwrap()];
        let socket = test_kit::within(connect_to_any(&addresses)).await.unwrap();
        assert_eq!(socket.peer_addr().unwrap(), addresses[2]);
        assert_eq!(connect_to_any(&[closed; 2]).await.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);

        let limited = connect_within(&addresses[0].to_string(), Duration::from_millis(10)).await;
        assert_eq!(limited.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }

    #[test]
    fn a_name_with_an_unreachable_address_does_not_refuse() {
        use io::ErrorKind::{ConnectionRefused, HostUnreachable};
        for [earlier, later] in [[ConnectionRefused, HostUnreachable], [HostUnreachable, ConnectionRefused]] {
            assert_eq!(reported(Some(earlier.into()), later.into()).kind(), HostUnreachable);
        }
    }

    #[tokio::test]
    async fn the_wildcard_reaches_a_port_that_has_only_ipv4() {
        let listener = tokio::net::TcpListener::bind(test_kit::free_address()).await.unwrap();
        connect(&format!("[::]:{}", listener.local_addr().unwrap().port())).await.unwrap();
    }
}
