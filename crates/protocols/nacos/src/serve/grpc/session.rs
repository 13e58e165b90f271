//! Sessions: gRPC connections that are set up, as operations see them. Writes to no socket.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use frontend::ConnectionId;
use node::{Handle, Share};
use tokio::sync::{Notify, oneshot};

use super::push::{Push, Queue};
use crate::serve::Labels;
use crate::serve::transport::Transport;
use crate::tables::PROTOCOL;
use crate::wire::NoFields;
use crate::wire::connection::{MODULE, Reset, Setup};

const TOO_MANY_PUSHES: &str = "its waiting pushes exceed nacos.waiting_pushes";

/// One client's connection, from its set-up until its stream ends.
pub(crate) struct Session {
    pub(crate) id: ConnectionId,
    /// The `connectionId` of Nacos.
    pub(crate) name: String,
    pub(crate) peer: SocketAddr,
    /// The address that the client states. Otherwise that of `peer`.
    pub(crate) address: IpAddr,
    pub(crate) client_version: String,
    pub(crate) tenant: String,
    pub(crate) labels: Arc<Labels>,
    pub(crate) member: Handle,
    /// The memory of its listeners and subscriptions. In the share of `member`, they could keep its requests waiting forever.
    pub(crate) watch_share: Share,
    pub(crate) opened_milliseconds: u64,
    began: Instant,
    /// The time of the client's last message, since `began`.
    active_milliseconds: AtomicU64,
    queue: Mutex<Queue>,
    queue_limit: usize,
    /// Wakes the task of the stream for a new push.
    pub(super) pushed: Notify,
    /// Numbers the keys of [`Session::deliver`].
    deliveries: AtomicU64,
    was_reset: AtomicBool,
    uses_locks: AtomicBool,
    close_cause: OnceLock<&'static str>,
    closing: Notify,
}

impl Session {
    pub(super) fn new(transport: &Transport, setup: Setup, client_ip: &str) -> Session {
        Session {
            id: transport.id,
            name: transport.name(),
            peer: transport.peer,
            address: client_ip.parse().unwrap_or(transport.peer.ip()),
            client_version: setup.client_version,
            tenant: setup.tenant,
            labels: Arc::new(setup.labels),
            member: transport.member.clone(),
            watch_share: transport.member.memory().share(PROTOCOL),
            opened_milliseconds: transport.opened_milliseconds,
            began: Instant::now(),
            active_milliseconds: AtomicU64::new(0),
            queue: Mutex::default(),
            queue_limit: transport.shared.settings.connection.waiting_pushes,
            pushed: Notify::new(),
            deliveries: AtomicU64::new(0),
            was_reset: AtomicBool::new(false),
            uses_locks: AtomicBool::new(false),
            close_cause: OnceLock::new(),
            closing: Notify::new(),
        }
    }

    /// The value of a label, unless it is empty.
    pub(crate) fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Ends the stream, so that the client connects again. The first cause counts.
    pub(crate) fn close(&self, cause: &'static str) {
        if self.close_cause.set(cause).is_ok() {
            self.closing.notify_waiters();
        }
    }

    pub(crate) fn close_cause(&self) -> Option<&'static str> {
        self.close_cause.get().copied()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.close_cause().is_some()
    }

    /// Waits until [`Session::is_closed`].
    pub(crate) async fn closed(&self) {
        // It hears of `notify_waiters` from its creation on.
        let closing = self.closing.notified();
        if !self.is_closed() {
            closing.await;
        }
    }

    /// Queues a push, and repeats it until the client acknowledges it. Pushes with one key collapse into the newest.
    ///
    /// `make` runs for each attempt, without a lock of the session. With `None` the push is dropped.
    pub(crate) fn push(&self, key: String, make: impl Fn() -> Option<Push> + Send + Sync + 'static) {
        let mut queue = self.queue();
        // Under the lock, because the queue is emptied once after the close.
        if self.is_closed() {
            return;
        }
        let _replaced = queue.add(key.into(), Arc::new(make));
        let is_full = queue.len() > self.queue_limit;
        drop(queue);
        if is_full {
            self.member.note_limit("nacos.waiting_pushes");
            self.close(TOO_MANY_PUSHES);
        }
        self.pushed.notify_one();
    }

    /// Sends one push until the client acknowledges it, and returns the JSON of the acknowledgement. `None`: the session is closed.
    /// The repetitions end if the future is dropped.
    pub(crate) async fn deliver(&self, push: Push) -> Option<Bytes> {
        let (sender, response) = oneshot::channel();
        let sender = Mutex::new(Some(sender));
        let push = push.on_response(move |json| {
            if let Some(sender) = sender.lock().unwrap_or_else(PoisonError::into_inner).take() {
                // The caller may have stopped waiting.
                let _ = sender.send(json.clone());
            }
        });
        let number = self.deliveries.fetch_add(1, Ordering::Relaxed);
        let waiting = Arc::new(());
        let waiter = Arc::downgrade(&waiting);
        self.push(format!("\0delivery {number}"), move || waiter.upgrade().map(|_| push.clone()));
        response.await.ok()
    }

    /// Asks the client whether it lives.
    pub(crate) fn detect(&self) {
        self.push("\0detection".to_owned(), || Some(Push::new("ClientDetectionRequest", MODULE, &NoFields {})));
    }

    /// Asks the client to move to this host and main port, or to any other server of its list.
    pub(crate) fn reset(&self, to: Option<(&str, u16)>) {
        self.was_reset.store(true, Ordering::Release);
        let push = self.reset_request(to);
        self.push("\0reset".to_owned(), move || Some(push.clone()));
    }

    /// Whether the member has asked the client to move. The client then registers its instances elsewhere.
    pub(crate) fn was_reset(&self) -> bool {
        self.was_reset.load(Ordering::Acquire)
    }

    /// Closes the session of a living client. Its instances stay while it connects again.
    pub(super) fn send_away(&self, cause: &'static str) {
        self.was_reset.store(true, Ordering::Release);
        self.close(cause);
    }

    pub(super) fn note_lock(&self) {
        self.uses_locks.store(true, Ordering::Relaxed);
    }

    /// Whether the client may be moved for the balance. On a new connection, it could not release its locks.
    pub(crate) fn is_movable(&self) -> bool {
        !self.was_reset() && !self.uses_locks.load(Ordering::Relaxed)
    }

    pub(crate) fn waiting_pushes(&self) -> usize {
        self.queue().len()
    }

    pub(super) fn reset_request(&self, to: Option<(&str, u16)>) -> Push {
        let (server_ip, server_port) = to.map(|(host, port)| (host, port.to_string())).unzip();
        Push::new("ConnectResetRequest", MODULE, &Reset { server_ip, server_port, connection_id: &self.name })
    }

    pub(super) fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note_activity(&self, now: Instant) {
        let elapsed = now.saturating_duration_since(self.began).as_millis();
        self.active_milliseconds.fetch_max(u64::try_from(elapsed).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    pub(crate) fn last_activity(&self) -> Instant {
        self.began + Duration::from_millis(self.active_milliseconds.load(Ordering::Relaxed))
    }
}

/// The open sessions of this member.
#[derive(Default)]
pub(crate) struct Sessions(Mutex<BTreeMap<ConnectionId, Arc<Session>>>);

impl Sessions {
    pub(crate) fn by_name(&self, name: &str) -> Option<Arc<Session>> {
        self.lock().values().find(|session| session.name == name).cloned()
    }

    /// All sessions, the oldest first.
    pub(crate) fn all(&self) -> Vec<Arc<Session>> {
        self.lock().values().cloned().collect()
    }

    pub(crate) fn len(&self) -> usize {
        self.lock().len()
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<ConnectionId, Arc<Session>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
