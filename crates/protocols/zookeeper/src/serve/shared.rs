//! State that the connections of one member share: settings, counters and the list of clients.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use data_encoding::HEXLOWER;
use frontend::{Connection, ConnectionLimiter};
use node::{Handle, Histogram, LogThrottle, Meter, SharedHistogram, StreamId};
use state::LeaseId;
use tokio::sync::watch;
use tracing::{debug, info, warn};

use super::gssapi::KerberosLogins;
use super::handshake::NewerClients;
use super::memory::AllRequests;
use super::watch_memory::WatchMemory;
use crate::auth;
use crate::command::Command;
use crate::metrics::stats::Stats;
use crate::prepare::PROTOCOL;
use crate::settings::ZooKeeperOptions;
use crate::tables::members::{self, Advertised};
use crate::tables::read::ReadContext;
use crate::tables::{Tree, path};
use crate::watch::Watches;
use crate::wire::{Identity, Password};

/// Shared by all connections.
pub(crate) struct Shared {
    pub(crate) handle: Handle,
    pub(crate) options: ZooKeeperOptions,
    /// See [`ZooKeeperOptions::keeper_request_bytes`].
    pub(super) keeper_request_bytes: usize,
    /// The client addresses that `/zookeeper/config` shows.
    pub(super) advertised: Advertised,
    /// Where clients connect.
    pub(super) address: SocketAddr,
    /// The port for encrypted connections, -1 if there is none.
    pub(super) secure_port: AtomicI64,
    pub(super) started: Instant,
    pub(crate) counters: Counters,
    pub(crate) newer_clients: NewerClients,
    /// Whether there is no leader for longer than an election takes.
    pub(super) leaderless: watch::Sender<bool>,
    /// Whether there is no leader, and clients that allow it are served nevertheless.
    read_only: watch::Sender<bool>,
    /// Closes all connections.
    pub(super) closing: watch::Sender<()>,
    /// How many connections there may be.
    pub(crate) limiter: Arc<ConnectionLimiter>,
    pub(super) requests: Arc<AllRequests>,
    pub(crate) watch_memory: Arc<WatchMemory>,
    pub(super) refused_sessions: LogThrottle,
    pub(crate) kerberos: KerberosLogins,
    /// Held during a [turn](super::large::LargeWorkPermit).
    pub(super) large_work: Arc<tokio::sync::Mutex<()>>,
    /// By the ID of the connection.
    clients: Mutex<BTreeMap<u64, Arc<ClientInfo>>>,
    /// Keyed afresh by the operating system for each process: what it makes of a counter cannot be foretold.
    secret: RandomState,
    passwords: AtomicU64,
}

/// Counts since the start.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    /// Of all connections together.
    pub(crate) stats: Stats,
    /// Bytes of requests, and of what was answered.
    pub(crate) received_bytes: AtomicU64,
    pub(crate) sent_bytes: AtomicU64,
    /// Clients that asked for a session, those that went on with one, and those that were sent away for want of a leader.
    pub(crate) connected: AtomicU64,
    pub(crate) resumed: AtomicU64,
    pub(crate) refused_without_leader: AtomicU64,
    /// Members that were found connected by this one as their leader.
    pub(crate) learners: AtomicU64,
    /// What quotas refused, by the first part of the path.
    quota_errors: Mutex<BTreeMap<String, u64>>,
    pub(crate) auth_failed: AtomicU64,
    /// Requests refused because their answers would be too large.
    pub(crate) too_large: AtomicU64,
    waits: Mutex<Latencies>,
    /// How long this member knew no leader, each time that it found one.
    pub(crate) elections: SharedHistogram,
    /// Requests that wait for their answers.
    pub(crate) outstanding: AtomicI64,
    /// Paths with watches, over all connections.
    pub(crate) watches: AtomicI64,
    /// What people set and read back; nothing is traced by it.
    pub(crate) trace_mask: AtomicU64,
}

/// How long clients waited for what the leader decides, and for everything else.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Latencies {
    pub(crate) updates: Histogram,
    pub(crate) reads: Histogram,
}

/// The most parts of paths that are told apart.
const NAMESPACES_MAX: usize = 1000;

impl Counters {
    pub(crate) fn waits(&self) -> MutexGuard<'_, Latencies> {
        self.waits.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts what a quota refused.
    pub(crate) fn note_quota_error(&self, namespace: &str) {
        let mut refused = self.quota_errors.lock().unwrap_or_else(PoisonError::into_inner);
        if refused.len() < NAMESPACES_MAX || refused.contains_key(namespace) {
            *refused.entry(namespace.to_owned()).or_default() += 1;
        }
    }

    /// What quotas refused so far, by the first part of the path.
    pub(crate) fn quota_errors(&self) -> BTreeMap<String, u64> {
        self.quota_errors.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// One connection, as reports show it.
pub(crate) struct ClientInfo {
    pub(crate) peer: SocketAddr,
    pub(crate) meter: Arc<Meter>,
    /// The name of the port that accepted it.
    pub(crate) port: &'static str,
    /// Its first identity beside its address, as `scheme:name`.
    pub(crate) user: OnceLock<String>,
    /// Closes the connection, so that its client saves the session at another member.
    pub(super) send_away: tokio::sync::Notify,
    /// Whether that port accepts only TLS.
    pub(crate) is_secure: bool,
    pub(crate) stats: Stats,
    pub(crate) queued: AtomicU64,
    /// 0 until it has one.
    pub(crate) session: AtomicI64,
    /// What was negotiated, in milliseconds.
    pub(crate) timeout: AtomicU64,
    /// When it came, in milliseconds since 1970.
    pub(crate) established: u64,
    /// Number and operation of the last request.
    pub(crate) last_xid: AtomicI64,
    pub(crate) last_opcode: AtomicI64,
    /// When the last answer left, after the start of the front end.
    pub(crate) last_answer: AtomicU64,
    /// Its watches; the connection works with them, reports look at them.
    pub(crate) watches: Mutex<Watches>,
}

/// A connection's entry in the list of clients, removed when it is dropped.
pub(super) struct Registration {
    shared: Arc<Shared>,
    number: u64,
    pub(super) client_info: Arc<ClientInfo>,
}

impl Shared {
    /// Reads `state` for a client with these identities.
    pub(super) fn read_context<'a>(&self, state: &'a state::State, identities: &'a [Identity]) -> ReadContext<'a> {
        ReadContext { state, identities, keeper_request_bytes: self.keeper_request_bytes }
    }

    pub(super) fn new(handle: Handle, options: ZooKeeperOptions, address: SocketAddr) -> Arc<Shared> {
        let advertised = options.advertised().unwrap_or_else(|error| {
            warn!(%error, "no client address to advertise");
            Advertised::Nothing
        });
        let limiter = options.listener.limiter();

        Arc::new(Shared {
            keeper_request_bytes: options.keeper_request_bytes(handle.limits().request_bytes),
            requests: AllRequests::new(handle.share()),
            watch_memory: WatchMemory::new(options.total_watch_bytes),
            refused_sessions: LogThrottle::default(),
            kerberos: KerberosLogins::new(&options),
            handle,
            advertised,
            options,
            address,
            secure_port: AtomicI64::new(-1),
            started: Instant::now(),
            counters: Counters::default(),
            newer_clients: NewerClients::default(),
            leaderless: watch::Sender::new(false),
            read_only: watch::Sender::new(false),
            closing: watch::Sender::new(()),
            limiter,
            large_work: Arc::default(),
            clients: Mutex::default(),
            secret: RandomState::new(),
            passwords: AtomicU64::new(0),
        })
    }

    /// Whether this member can only be read at present, by clients that allow it.
    pub(super) fn is_read_only(&self) -> bool {
        *self.read_only.borrow()
    }

    /// Whether any client is served here.
    pub(super) fn is_serving(&self) -> bool {
        self.is_read_only() || self.handle.status().can_read
    }

    pub(super) fn set_read_only(&self, read_only: bool) {
        let was_read_only = self.read_only.send_replace(read_only);
        if read_only != was_read_only {
            info!(read_only, "read-only mode changed (zookeeper.read_only_mode)");
        }
    }

    /// Waits until this member is without a leader for longer than an election takes.
    pub(super) async fn wait_until_leaderless(&self) {
        // The front end lives as long as its connections.
        let _ = self.leaderless.subscribe().wait_for(|leaderless| *leaderless).await;
    }

    /// Waits until this member is more than something to be read.
    pub(super) fn leader_is_back(&self) -> impl Future<Output = ()> + use<> {
        let mut read_only = self.read_only.subscribe();
        async move {
            // The front end lives as long as its connections.
            let _ = read_only.wait_for(|read_only| !read_only).await;
        }
    }

    /// Adds a connection to the list.
    pub(super) fn register(self: &Arc<Shared>, connection: &Connection, is_secure: bool) -> Registration {
        let number = connection.id.0;
        self.handle.track(PROTOCOL, &connection.meter);
        let client_info = Arc::new(ClientInfo {
            peer: connection.client,
            meter: Arc::clone(&connection.meter),
            port: connection.port,
            user: OnceLock::new(),
            send_away: tokio::sync::Notify::new(),
            is_secure,
            stats: Stats::default(),
            queued: AtomicU64::new(0),
            session: AtomicI64::new(0),
            timeout: AtomicU64::new(0),
            established: unix_milliseconds(),
            last_xid: AtomicI64::new(0),
            last_opcode: AtomicI64::new(0),
            last_answer: AtomicU64::new(0),
            watches: Mutex::default(),
        });
        self.clients().insert(number, client_info.clone());
        Registration { shared: self.clone(), number, client_info }
    }

    /// Has the ensemble's members written down where clients read them, if something else stands there. Servers that a
    /// client just `stated` are told in its words. Says whether it is done, or not yet to be done.
    pub(super) async fn update_config_node(&self, stated: &str) -> bool {
        let view = self.handle.view();
        let Some(node) = Tree(&view.state).node(path::CONFIG) else { return true };
        let present = String::from_utf8_lossy(node.value.data.unwrap_or_default());
        let lines = members::lines(&view.members, &self.advertised);
        let lines = members::as_stated(&lines, &format!("{stated}\n{present}"));
        if members::lines_of(&present) == lines {
            return true;
        }
        let request = Command::Configure { lines };
        let written = self.handle.submit(PROTOCOL, StreamId::NONE, request.encode()).await;
        if let Err(failure) = &written {
            debug!(%failure, "/zookeeper/config not updated");
        }
        written.is_ok()
    }

    /// The first session brings the node for the members: they are written into it now. Later on that is the leader's to do.
    pub(crate) async fn initialize_config_node(&self) {
        let is_written = {
            let view = self.handle.view();
            let node = Tree(&view.state).node(path::CONFIG);
            node.is_none_or(|node| node.value.data.is_some_and(|data| !data.is_empty()))
        };
        if !is_written {
            self.update_config_node("").await;
        }
    }

    /// All connections, in the order in which they came.
    pub(crate) fn connected(&self) -> Vec<Arc<ClientInfo>> {
        self.clients().values().cloned().collect()
    }

    /// The connections from this ID on. The list is locked for one step at a time.
    pub(crate) fn clients_from(&self, first: u64) -> impl Iterator<Item = (u64, Arc<ClientInfo>)> {
        let find = |from: u64| self.clients().range(from..).next().map(|(id, client_info)| (*id, client_info.clone()));
        std::iter::successors(find(first), move |(id, _)| find(id.checked_add(1)?))
    }

    /// What somebody is who has proven to be this: perhaps one who may do anything.
    pub(crate) fn identities_of(&self, proven: Identity) -> Vec<Identity> {
        let options = &self.options;
        let named = match proven.scheme.as_str() {
            auth::DIGEST => options.super_digest.as_ref(),
            auth::X509 => options.super_x509.as_ref(),
            auth::SASL => options.super_sasl.as_ref(),
            _ => None,
        };
        let is_super = named.is_some_and(|id| *id == proven.id);
        if is_super { vec![Identity::new(auth::SUPER, ""), proven] } else { vec![proven] }
    }

    /// A password for a new session.
    pub(crate) fn random_password(&self) -> Password {
        let draw =
            |half: u64| self.secret.hash_one((self.passwords.fetch_add(1, Ordering::Relaxed), half)).to_be_bytes();
        let mut password = Password::default();
        password[..8].copy_from_slice(&draw(0));
        password[8..].copy_from_slice(&draw(1));
        password
    }

    /// A number for a session that only this member knows.
    pub(super) fn random_session_id(&self) -> LeaseId {
        loop {
            let id = LeaseId((self.random_password().iter().fold(0, |id, &byte| id << 8 | i64::from(byte))) & i64::MAX);
            if id != LeaseId::NONE && self.handle.view().lease(id).is_none() {
                return id;
            }
        }
    }

    /// What nobody can foretell, as text.
    pub(super) fn random_nonce(&self) -> String {
        HEXLOWER.encode(&self.random_password())
    }

    /// How long ago the front end started.
    pub(crate) fn uptime_milliseconds(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn clients(&self) -> MutexGuard<'_, BTreeMap<u64, Arc<ClientInfo>>> {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClientInfo {
    /// Notes the first identity that the client proves.
    pub(super) fn note_user(&self, identity: &Identity) {
        self.meter.note_user(self.user.get_or_init(|| identity.user()));
    }

    /// Its watches.
    pub(crate) fn watches(&self) -> MutexGuard<'_, Watches> {
        self.watches.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// For reports: nothing is decided by it.
pub(crate) fn unix_milliseconds() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.shared.clients().remove(&self.number);
    }
}
