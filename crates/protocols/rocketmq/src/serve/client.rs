//! State that the requests of one connection share: its handle to the member, its leases, and its turn on the blocking threads.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use node::{Charge, Handle, Meter, Operation, Reason, View};
use state::{LeaseId, State};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::Shared;
use crate::error::code;
use crate::prepare::PROTOCOL;
use crate::wire::Response;
use crate::wire::json::TooLarge;

/// The largest body that a connection's own task decodes or encodes.
pub(super) const INLINE_BYTES: usize = 64 << 10;
/// The most bytes of rows that a connection's own task reads for one answer.
const INLINE_ROW_BYTES: u64 = 256 << 10;
/// The largest charge that the budget counts as a small message. An answer of unknown size gets it for the first try.
const SMALL_BYTES: usize = 16 << 10;
/// What a request takes while it waits, at least.
pub(super) const WAITING_BYTES: usize = 1 << 10;
/// The most leases that are noted for one connection: a route and a replica for each broker of a container.
const LEASES_MAX: usize = 128;

/// An answer that waits for the leader, for memory or for a thread. The charge covers it until it is sent.
pub(super) type PendingResponse = Pin<Box<dyn Future<Output = (Response, Option<Charge>)> + Send>>;

/// An answer, at once or later.
pub(super) enum Reply {
    Now(Response),
    Later(PendingResponse),
    /// The request's body is dealt with first. The reply that follows holds little of it.
    Behind(Pin<Box<dyn Future<Output = Reply> + Send>>),
}

impl Reply {
    /// A small answer that comes later.
    pub(super) fn later(answer: impl Future<Output = Response> + Send + 'static) -> Reply {
        Reply::Later(Box::pin(async move { (answer.await, None) }))
    }

    /// Waits for the answer. `request` is the request's charge, and covers an answer that has none of its own.
    pub(super) async fn answer(mut self, mut request: Charge) -> (Response, Charge) {
        let (answer, charge) = loop {
            match self {
                Reply::Now(answer) => break (answer, None),
                Reply::Later(work) => break work.await,
                Reply::Behind(work) => self = work.await,
            }
            // The answer may need the connection's whole share.
            request.resize(request.bytes().min(SMALL_BYTES));
        };
        let charge = charge.unwrap_or_else(|| {
            request.resize(WAITING_BYTES + answer.body.len());
            request
        });
        (answer, charge)
    }
}

/// A broker, client or tool on one connection.
pub(super) struct Client {
    pub(super) shared: Arc<Shared>,
    /// Its details are the address of the first broker that used the connection.
    pub(super) meter: Arc<Meter>,
    /// Has the connection's share of the memory.
    pub(super) member: Handle,
    /// One request of a connection at a time waits for a thread, so connections take turns.
    turn: Semaphore,
    /// The leases that its heartbeats and registrations renewed.
    leases: Mutex<BTreeSet<LeaseId>>,
}

impl Client {
    pub(super) fn new(shared: Arc<Shared>, meter: &Arc<Meter>) -> Arc<Client> {
        let member = shared.member.client(PROTOCOL, meter);
        Arc::new(Client { shared, meter: Arc::clone(meter), member, turn: Semaphore::new(1), leases: Mutex::default() })
    }

    /// A sign of life of a broker on this connection.
    pub(super) fn touch(&self, lease: LeaseId) {
        self.member.touch(lease);
        let mut leases = self.leases();
        if leases.len() >= LEASES_MAX && !leases.contains(&lease) {
            leases.pop_first();
        }
        leases.insert(lease);
    }

    /// The member does not read this connection, so heartbeats may wait in it. Its brokers count as alive meanwhile.
    pub(super) fn touch_all(&self) {
        self.leases().iter().for_each(|lease| self.member.touch(*lease));
    }

    fn leases(&self) -> MutexGuard<'_, BTreeSet<LeaseId>> {
        self.leases.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work` on a blocking thread, once `threads` has a permit. A panic of `work` goes on in the caller.
    pub(super) async fn on_thread<T: Send + 'static>(
        &self,
        threads: &Arc<Semaphore>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let _turn = self.turn.acquire().await;
        let permit = Arc::clone(threads).acquire_owned().await;
        blocking(move || {
            let _permit = permit;
            work()
        })
        .await
    }

    /// An answer from the state, for which `query` reads about `row_bytes`. It gets the most bytes that it may allocate. A large answer
    /// is measured first, then charged, then encoded.
    pub(super) fn read(
        self: &Arc<Self>,
        view: &View,
        row_bytes: u64,
        query: impl Fn(&State, usize) -> Result<Response, TooLarge> + Send + Sync + 'static,
    ) -> Reply {
        let mut needed = 0;
        if row_bytes <= INLINE_ROW_BYTES {
            match query(view, INLINE_BYTES) {
                Ok(answer) => return Reply::Now(answer),
                Err(TooLarge(bytes)) => needed = bytes,
            }
        }

        let client = Arc::clone(self);
        let query = Arc::new(query);
        let began = Instant::now();
        Reply::Later(Box::pin(async move {
            loop {
                // The state may grow until the answer is encoded.
                let reserved = client.member.share().reserve((needed + needed / 16).max(SMALL_BYTES));
                let Ok(charge) = timeout(client.shared.settings.receive_timeout, reserved).await else {
                    return (client.out_of_memory(), None);
                };

                let query = Arc::clone(&query);
                let member = client.member.clone();
                let encode = move || query(&member.view(), charge.bytes()).map(|answer| (answer, Some(charge)));
                match client.on_thread(&client.shared.readers, encode).await {
                    Ok(answered) => {
                        client.member.note_local_read(began, || Operation::new("read"));
                        return answered;
                    }
                    Err(TooLarge(bytes)) => needed = bytes,
                }
            }
        }))
    }

    /// Charges answers that wait in the connection. Two small charges get through where one larger one would not.
    pub(super) fn charge_unread(&self, bytes: usize) -> Result<[Charge; 2], Reason> {
        let first = bytes.min(SMALL_BYTES);
        Ok([self.member.share().try_reserve(first)?, self.member.share().try_reserve(bytes - first)?])
    }

    /// The refusal of a request for which the budget has no room. The status counts it.
    pub(super) fn out_of_memory(&self) -> Response {
        self.member.note_limit("limits.client_memory_bytes");
        let limit = self.member.limits().client_memory_bytes;
        let remark = format!("too many requests: limits.client_memory_bytes = {limit} reached. Try again later");
        Response::refused(code::SYSTEM_BUSY, remark)
    }
}

/// Runs `work` on a blocking thread. A panic of `work` goes on in the caller.
pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(result) => result,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime shuts down, and drops this task too.
        Err(Err(_)) => std::future::pending().await,
    }
}
