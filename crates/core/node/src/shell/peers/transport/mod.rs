//! The peer transport: keeps the connections to all peers, and sends the member's messages.
//!
//! # Problem
//!
//! On one TCP connection, a heartbeat can wait behind megabytes of entries. With several connections, one can lose
//! messages while the others work. The member must learn of each loss, or a forwarded request could overtake a lost
//! one.
//!
//! # Rule
//!
//! There are two *lanes*, control and bulk, each with one connection in each direction. A peer is *connected* while all
//! four are established. They form one *generation*: if one breaks, all four are closed, and the member gets one
//! `ConnectionLost`. Outgoing messages are dropped until a turn has taken the next `Connected`.
//!
//! Invariant: **a message reaches the member only once its response can be sent.** The two ends see their fourth
//! connection at different times, and an earlier response would be dropped without a `ConnectionLost`.
//!
//! # Example
//!
//! The bulk connection from A to B breaks. A closes the other three, so both members get `ConnectionLost`, and both
//! dial again. A sees its fourth connection first, and sends a heartbeat. B holds that heartbeat back until it has
//! posted its own `Connected`, so its response finds an open outbox.

mod admission;
mod reading;

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use arc_swap::ArcSwap;
use log::Folder;
use raft::{Lane, NodeId};
use tls::MaybeTls;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use self::reading::Inbounds;
pub(in crate::shell) use self::reading::READ_BYTES;
use super::channel::{self, Route};
use super::handshake::{Handshake, HandshakeError, OTHER_FOLDER, Purpose, check_release, reject_http};
use super::identity::PeerIdentities;
use super::outbox::Outbox;
use super::peer_set::{Connections, Direction, LANES, Peer, PeerSet};
use crate::handle::Shared;
use crate::questions::PeerSender;
use crate::shell::snapshots::store::Store;
use crate::{Encryption, FileBudget, LogThrottle, MemberAddress, Options, Resolver, Slot, Slots};
use member::release::Release;
use member::wire::{encode_frame, encode_frames};
use member::{Event, PeerAnswer, PeerMessage, Peers, id_of};

/// Timeout for each step of the handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// The first pause between two attempts; it doubles up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// The interval of pings on each connection. The receiver closes it after [`SILENCE_MAX`] without a byte, because a
/// machine that loses power closes no sockets.
const PING_EVERY: Duration = Duration::from_secs(1);
const SILENCE_MAX: Duration = Duration::from_secs(4);

/// Connections to a removed member stay open for this time, so that it learns of its removal.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The connections to all peers of this member.
pub(in crate::shell) struct Transport {
    own: MemberAddress,
    ensemble: String,
    /// Whether this member is configured to join an existing ensemble.
    joins: bool,
    /// The ID of this member's data folder.
    folder: u64,
    /// The formats and tables that this member supports.
    release: Release,
    identities: Arc<tokio::sync::Mutex<PeerIdentities<Folder>>>,
    /// Limits the warnings about refused peers, which dial again and again.
    refusals: LogThrottle,
    encryption: Option<Encryption>,
    /// It keeps addresses without a limit of time, since the handshake shows which member is there.
    resolver: Resolver,
    /// The configured peer addresses, by member ID. They are a fallback for the addresses in the membership.
    hints: BTreeMap<u64, String>,
    peer_set: ArcSwap<PeerSet>,
    /// Serializes the changes of `peer_set`.
    replacing: Mutex<()>,
    /// The tasks of all outbound and inbound connections.
    tasks: Mutex<JoinSet<()>>,
    /// Bounds the inbound connections that have not finished their handshake.
    pub(in crate::shell) handshakes: Arc<Slots>,
    inbounds: Inbounds,
    store: Store,
    shared: Arc<Shared>,
}

/// A connection whose handshake is accepted.
type Identified = (MaybeTls, Arc<Peer>, Purpose, Release);

/// The generation of a connection. `changes` signals when that generation is closed.
struct Generation {
    number: u64,
    changes: watch::Receiver<u64>,
}

impl Transport {
    pub(in crate::shell) fn new(
        options: &Options,
        own: MemberAddress,
        folder: u64,
        release: Release,
        identities: PeerIdentities<Folder>,
        store: Store,
        shared: Arc<Shared>,
    ) -> Arc<Transport> {
        let others = options.members.iter().filter(|member| member.id != options.id);

        Arc::new(Transport {
            own,
            ensemble: options.ensemble.clone(),
            joins: options.join,
            folder,
            release,
            encryption: options.encryption.clone(),
            resolver: Resolver::lasting(),
            identities: Arc::new(identities.into()),
            refusals: LogThrottle::default(),
            hints: others.map(|member| (id_of(member.id), member.peer.clone())).collect(),
            peer_set: ArcSwap::default(),
            replacing: Mutex::default(),
            tasks: Mutex::default(),
            handshakes: Slots::new("peer", FileBudget::of_process().peer_handshakes),
            inbounds: Inbounds::default(),
            store,
            shared,
        })
    }

    /// Accepts connections until `tasks` is shut down.
    pub(in crate::shell) fn start(self: &Arc<Self>, listener: TcpListener, tasks: &mut JoinSet<()>) {
        self.shared.questions.transport.get_or_init(|| Arc::<Self>::downgrade(self));
        tasks.spawn(self.clone().listen(listener));
    }

    /// Adopts a new membership. New peers are dialled. Removed peers are disconnected, and refused from now on.
    pub(in crate::shell) fn follow(self: &Arc<Self>, runtime: &Handle, membership: &Peers) {
        let _guard = self.replacing.lock().expect("no holder of the peer set panics");
        self.replace(runtime, self.peer_set.load().follow(self.own.id, membership));
        // The *feature level* lists the formats that the cluster uses. If it rose, a connected peer may be too old.
        for peer in self.peer_set.load().peers.values() {
            let mut connections = peer.lock();
            if connections.release.as_ref().is_some_and(|release| membership.level.check(release).is_err()) {
                self.close_all(peer, &mut connections);
            }
        }
    }

    /// Installs a new set of peers. The caller holds `replacing`.
    fn replace(self: &Arc<Self>, runtime: &Handle, peer_set: PeerSet) {
        let before = self.peer_set.swap(Arc::new(peer_set));
        let present = self.peer_set.load();
        for peer in before.without(&present) {
            let transport = self.clone();
            let peer = peer.clone();
            let disconnect_later = async move {
                sleep(CLOSE_TIMEOUT).await;
                transport.disconnect(&peer);
            };
            self.tasks().spawn_on(disconnect_later, runtime);
        }
        for peer in present.without(&before) {
            let dial = |lane| self.tasks().spawn_on(self.clone().dial(peer.clone(), lane), runtime);
            *peer.tasks() = LANES.map(dial).into();
        }
    }

    /// Ends all connections, so that no task of theirs holds the data folder. The listener must have stopped before.
    pub(in crate::shell) async fn close_down(&self) {
        // A task that admits a guest just now starts further tasks.
        while !self.tasks().is_empty() {
            let mut tasks = std::mem::take(&mut *self.tasks());
            tasks.shutdown().await;
        }
        // A thread may still be saving a peer's folder ID.
        let _ = timeout(HANDSHAKE_TIMEOUT, self.identities.lock()).await;
    }

    fn disconnect(&self, peer: &Peer) {
        peer.tasks().drain(..).for_each(|task| task.abort());
        self.close_all(peer, &mut peer.lock());
    }

    fn tasks(&self) -> MutexGuard<'_, JoinSet<()>> {
        let mut tasks = self.tasks.lock().expect("no holder of the tasks panics");
        while tasks.try_join_next().is_some() {}
        tasks
    }

    fn peer(&self, id: NodeId) -> Option<Arc<Peer>> {
        self.peer_set.load().peers.get(&id).cloned()
    }

    /// Sends messages, in order for each peer and lane. Messages to a disconnected peer are dropped.
    pub(in crate::shell) fn send(&self, messages: &[(NodeId, PeerMessage)]) {
        if messages.is_empty() {
            return;
        }

        let peer_set = self.peer_set.load();
        let limit = self.shared.limits.peer_queue_bytes;
        let outboxes = peer_set.peers.values().flat_map(|peer| peer.lanes.iter().map(move |lane| (peer, lane)));
        for (peer, (lane, outbox)) in outboxes {
            let own = messages.iter().filter(|(to, message)| *to == peer.id && message.lane() == *lane);
            if own.clone().next().is_none() {
                continue;
            }

            let frames = || {
                let parts = encode_frames(own.map(|(_, message)| message));
                self.shared.traffic.with(peer.id).count_sent(&parts);
                parts
            };
            if outbox.push(frames, limit) {
                let name = &peer.address().name;
                warn!("slow peer {name}: limits.peer_queue_bytes = {limit} exceeded, reconnecting");
                self.close_all(peer, &mut peer.lock());
            }
            outbox.flush();
        }
    }

    /// Opens a separate connection for one snapshot transfer.
    pub(super) async fn dial_for_snapshot(&self, to: NodeId) -> Result<MaybeTls, HandshakeError> {
        let peer = self.peer(to).ok_or_else(|| io::Error::other("unknown member"))?;
        let mut problem = HandshakeError::TimedOut;
        for route in self.routes(&peer) {
            match self.greet(&peer, &route, Purpose::Snapshot).await {
                Err(
                    unreached @ (HandshakeError::Broken(_) | HandshakeError::Handshake(_) | HandshakeError::TimedOut),
                ) => {
                    problem = unreached;
                }
                greeted => return greeted.map(|(stream, _)| stream),
            }
        }
        Err(problem)
    }

    /// The routes to a peer: its address in the membership, then in its last handshake, then in the configuration.
    fn routes(&self, peer: &Peer) -> Vec<Route> {
        let mut addresses = vec![peer.address().peer.clone()];
        for other in peer.announced().into_iter().chain(self.hints.get(&id_of(peer.id)).cloned()) {
            if !addresses.contains(&other) {
                addresses.push(other);
            }
        }
        channel::routes(addresses.into_iter(), self.encryption.as_ref())
    }

    /// A peer's name, for log lines.
    pub(in crate::shell) fn name(&self, id: NodeId) -> String {
        self.peer(id).map_or_else(|| format!("member {}", id.0), |peer| peer.address().name.clone())
    }

    async fn listen(self: Arc<Self>, listener: TcpListener) {
        loop {
            match listener.accept().await {
                Ok((stream, address)) => {
                    let transport = self.clone();
                    let source = address.ip().to_canonical();
                    let slot = self.handshakes.take(source).await;
                    self.tasks().spawn(async move {
                        if let Err(problem) = transport.serve_inbound(stream, source, slot).await {
                            debug!("peer connection from {address} ended: {problem}");
                        }
                    });
                }
                Err(problem) => {
                    warn!("peer connection failed: {problem}");
                    sleep(PAUSE_MIN).await;
                }
            }
        }
    }

    /// Reads and checks the greeting of an inbound connection. `None` means that it was an HTTP request, and got a 404.
    /// A refusal is always an error.
    async fn identify(self: &Arc<Self>, socket: TcpStream) -> Result<Option<Identified>, HandshakeError> {
        let mut stream = channel::take(socket, self.encryption.as_ref()).await?;
        let handshake = match timeout(HANDSHAKE_TIMEOUT, Handshake::receive(&mut stream))
            .await
            .map_err(|_| HandshakeError::TimedOut)?
        {
            Err(HandshakeError::Http) => {
                let rejected = timeout(HANDSHAKE_TIMEOUT, reject_http(&mut stream, &self.own.client)).await;
                rejected.map_err(|_| HandshakeError::TimedOut)??;
                return Ok(None);
            }
            Err(problem @ (HandshakeError::Version(_) | HandshakeError::TooOld(_))) => {
                return self.refuse(&mut stream, problem).await.map(|()| None);
            }
            received => received?,
        };

        let release = handshake.release.clone();
        let must_encrypt = self.encryption.as_ref().is_some_and(|encryption| !encryption.optional);
        let admitted = if must_encrypt && matches!(stream, MaybeTls::Plain(_)) {
            Err(HandshakeError::Plain(handshake.from))
        } else {
            self.admit(handshake).await
        };

        match admitted {
            Ok((peer, purpose)) => Ok(Some((stream, peer, purpose, release))),
            Err(problem) => self.refuse(&mut stream, problem).await.map(|()| None),
        }
    }

    /// Serves one inbound connection, from its handshake to its end.
    async fn serve_inbound(
        self: Arc<Self>,
        socket: TcpStream,
        source: IpAddr,
        slot: Slot,
    ) -> Result<(), HandshakeError> {
        let identified = slot.unless_evicted(self.identify(socket)).await.ok_or(HandshakeError::TimedOut)??;
        drop(slot);
        let Some((mut stream, peer, purpose, release)) = identified else { return Ok(()) };
        Handshake::welcome(&mut stream, &self.release).await?;

        let lane = match purpose {
            Purpose::Lane(lane) => lane,
            Purpose::Snapshot => return Ok(self.store.receive(peer.id, &mut stream).await?),
        };

        // A member that starts while DNS is down has no other way to learn where its peers are.
        self.resolver.suggest(&peer.address().peer, source);
        let mut generation = self.establish(&peer, lane, Direction::Inbound, release, || {});
        peer.is_up.notify_waiters();

        let ended = tokio::select! {
            ended = self.read_frames(&peer, lane, generation.number, stream) => ended,
            _ = generation.changes.changed() => return Ok(()),
        };
        self.close(&peer, &generation);
        ended.map_err(HandshakeError::Broken)
    }

    /// Maintains the outbound connection of one lane, and reconnects with backoff.
    async fn dial(self: Arc<Self>, peer: Arc<Peer>, lane: Lane) {
        let mut pause = PAUSE_MIN;
        let mut last_problem = String::new();
        let mut attempt = 0;
        loop {
            let routes = self.routes(&peer);
            let route = &routes[attempt % routes.len()];
            attempt += 1;

            match self.greet(&peer, route, Purpose::Lane(lane)).await {
                Ok((stream, release)) => {
                    attempt = 0;
                    pause = PAUSE_MIN;
                    last_problem.clear();
                    self.serve_outbound(&peer, lane, stream, release).await;
                }
                Err(problem) => {
                    self.report_dial_failure(peer.id, &problem);
                    let problem =
                        format!("cannot connect to member {} at {}: {problem}", peer.address().name, route.address);
                    if problem != last_problem && lane == Lane::Control {
                        info!("{problem}");
                        last_problem = problem;
                    }
                }
            }

            // An inbound connection from the peer ends the pause early.
            let _ = timeout(pause, peer.is_up.notified()).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    /// Posts the events for a failed dial to this member's inbox.
    fn report_dial_failure(&self, peer: NodeId, problem: &HandshakeError) {
        let inbox = &self.shared.inbox;
        let refusal = match problem {
            HandshakeError::Expelled(_) => return inbox.post(Event::Removed { by: peer }),
            HandshakeError::Refused(reason) => Some(reason.clone()),
            HandshakeError::TooOld(_) => {
                // Such a member tells no more of itself, and an ensemble must not be founded beside it.
                inbox.post(Event::PeerHasData { peer, has_data: true });
                Some(problem.to_string())
            }
            _ => None,
        };
        if refusal.as_ref().is_some_and(|reason| reason.starts_with(OTHER_FOLDER)) {
            inbox.post(Event::PeerHasData { peer, has_data: true });
            inbox.post(Event::FolderRefused { by: peer });
        }
        inbox.post(Event::DialFailed { peer, refusal });
    }

    /// Connects and does the handshake. Returns the peer's release too.
    async fn greet(&self, peer: &Peer, route: &Route, purpose: Purpose) -> Result<(MaybeTls, Release), HandshakeError> {
        let mut stream = channel::dial(route, &self.resolver, self.encryption.as_ref()).await?;
        let handshake = Handshake {
            ensemble: self.ensemble.clone(),
            ensemble_id: self.peer_set.load().membership.ensemble_id,
            from: self.own.id,
            to: peer.id,
            purpose,
            folder: self.folder,
            name: self.own.name.clone(),
            address: self.own.peer.clone(),
            release: self.release.clone(),
        };
        let greeted = timeout(HANDSHAKE_TIMEOUT, handshake.send(&mut stream)).await;
        let release = greeted.map_err(|_| HandshakeError::TimedOut)??;
        check_release(&self.peer_set.load().membership.level, peer.id, &release)?;
        Ok((stream, release))
    }

    async fn serve_outbound(&self, peer: &Peer, lane: Lane, stream: MaybeTls, release: Release) {
        let (socket, encryptor) = stream.into_sender();
        let stream = Arc::new(socket);
        let outbox = &peer.lanes[&lane];
        let mut generation =
            self.establish(peer, lane, Direction::Outbound, release, || outbox.attach(&stream, encryptor));
        tokio::select! {
            // The peer never sends on this connection, so a readable socket means that it has ended.
            () = ended(&stream) => {}
            _ = outbox.serve(&stream, PING_EVERY) => {}
            _ = generation.changes.changed() => {}
        }
        self.close(peer, &generation);
    }

    /// Opens the outboxes, when a turn takes `Event::Connected`. If they opened earlier, the successors of lost
    /// messages could leave on the new connection.
    pub(in crate::shell) fn open(&self, to: NodeId) {
        let Some(peer) = self.peer(to) else { return };
        let mut connections = peer.lock();
        let level = &self.peer_set.load().membership.level;
        if connections.release.as_ref().is_some_and(|release| level.check(release).is_err()) {
            // The feature level rose while the peer connected.
            self.close_all(&peer, &mut connections);
        } else if *peer.connected.borrow() {
            peer.lanes.values().for_each(Outbox::open);
        }
    }

    /// Registers one of the four connections, and returns its generation. The fourth one posts `Event::Connected`.
    /// `attach` runs under the peer's lock, so no other thread closes or opens the outbox meanwhile.
    fn establish(
        &self,
        peer: &Peer,
        lane: Lane,
        direction: Direction,
        release: Release,
        attach: impl FnOnce(),
    ) -> Generation {
        let mut connections = peer.lock();
        if !connections.established.insert((lane, direction)) {
            // The peer has reconnected before this member noticed the end of the old connection.
            self.close_all(peer, &mut connections);
            connections.established.insert((lane, direction));
        }
        attach();

        if connections.established.len() == LANES.len() * 2 && !*peer.connected.borrow() {
            self.shared.inbox.post(Event::PeerRelease { peer: peer.id, release: release.clone() });
            self.shared.inbox.post(Event::Connected(peer.id));
            peer.connected.send_replace(true);
        }
        connections.release = Some(release);

        let changes = peer.generation.subscribe();
        let number = *changes.borrow();
        Generation { number, changes }
    }

    /// Closes all four connections of a peer, unless those of this generation are closed already.
    fn close(&self, peer: &Peer, generation: &Generation) {
        let mut connections = peer.lock();
        if *peer.generation.borrow() == generation.number {
            self.close_all(peer, &mut connections);
        }
    }

    /// Ends the current generation. The caller holds the peer's lock, so later connections belong to the next
    /// generation.
    fn close_all(&self, peer: &Peer, connections: &mut Connections) {
        peer.lanes.values().for_each(Outbox::close);
        // The generation changes first, so that no reader posts a message after `ConnectionLost`.
        peer.generation.send_modify(|generation| *generation += 1);
        *connections = Connections::default();
        if peer.connected.send_replace(false) {
            self.shared.traffic.with(peer.id).count_disconnected();
            self.shared.questions.connection_lost(peer.id);
            self.shared.inbox.post(Event::ConnectionLost(peer.id));
        }
    }
}

impl PeerSender for Transport {
    /// Sends a message between protocol servers (see `questions`). It is dropped long before the queue is full, so that
    /// it never breaks a connection.
    fn offer(&self, to: NodeId, message: &PeerMessage) -> Result<(), PeerAnswer> {
        let peer = self.peer(to).ok_or(PeerAnswer::Silent)?;
        let outbox = &peer.lanes[&message.lane()];
        let parts = encode_frame(message);
        if !outbox.has_room(self.shared.limits.peer_queue_bytes / 8) {
            return Err(PeerAnswer::Silent);
        }
        self.shared.traffic.with(to).count_sent(&parts);
        outbox.push(|| parts, usize::MAX);
        outbox.flush();
        Ok(())
    }
}

/// Resolves when the other side sends a byte or closes the connection.
async fn ended(stream: &TcpStream) {
    while stream.readable().await.is_ok() {
        match stream.try_read(&mut [0]) {
            Err(spurious) if spurious.kind() == io::ErrorKind::WouldBlock => {}
            _ => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::sync::Arc;

    use test_kit::notes::protocols;

    use super::Transport;
    use crate::shell::start;
    use crate::shell::tests::options;

    /// Starts an endless task at the last moment of the task that holds it.
    struct SpawnsOnDrop(Arc<Transport>);

    impl Drop for SpawnsOnDrop {
        fn drop(&mut self) {
            self.0.tasks().spawn(pending());
        }
    }

    #[tokio::test]
    async fn a_stop_ends_the_tasks_that_start_during_it() {
        let folder = tempfile::tempdir().unwrap();
        let running = start(options(folder.path()), protocols()).await.unwrap();
        let transport = Arc::clone(&running.transport);
        let guard = SpawnsOnDrop(Arc::clone(&transport));
        transport.tasks().spawn(async move {
            pending::<()>().await;
            drop(guard);
        });
        running.stop().await;
        assert!(transport.tasks().is_empty());
    }
}
