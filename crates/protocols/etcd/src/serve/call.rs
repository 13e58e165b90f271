//! The connection and the memory of the call that is being polled.
//!
//! The services are shared by all connections, and their decoders get no request. So the handler runs each call within [`scope`],
//! and the functions here find it. Outside a scope they charge nothing.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use frontend::ConnectionId;
use frontend::security::audit::{self, Audit};
use grpc::budget::{Account, Reserved, Resident, SMALL_BYTES, with_guard};
use node::{Failure, Handle, Meter, Operation, Pending, Reply, StreamId, View};
use tokio::sync::OnceCell;
use tonic::Status;

use crate::error::Refusal;
use crate::settings::EtcdOptions;
use crate::tables::PROTOCOL;

/// Bytes that the gateway holds for each byte of a message: the message, and its text.
pub(crate) const JSON_FACTOR: usize = 3;

/// The common name in a connection's certificate, if it has one. It is in the extensions of the connection's requests.
#[derive(Clone, Debug)]
pub(crate) struct CommonName(pub(crate) Option<String>);

/// One connection.
pub(crate) struct Client {
    pub(crate) id: ConnectionId,
    pub(crate) address: SocketAddr,
    /// The name of the port that accepted it.
    pub(crate) port: &'static str,
    pub(crate) name: CommonName,
    pub(crate) connected: Instant,
    pub(crate) meter: Arc<Meter>,
    /// Its requests take turns with those of other connections.
    pub(crate) handle: Handle,
    pub(crate) options: Arc<EtcdOptions>,
    pub(crate) account: Arc<Account>,
}

/// One question to the leader for several reads. It is asked only after all of them have arrived, so its view is new enough for each.
pub(crate) type Barrier = Arc<OnceCell<Result<Arc<View>, Failure>>>;

struct Call {
    client: Arc<Client>,
    barrier: Option<Barrier>,
    request: Option<Arc<Reserved>>,
    answer: Option<Reserved>,
    resident: Option<Resident>,
    is_json: bool,
}

tokio::task_local! {
    static CALL: RefCell<Call>;
}

/// Runs a call of this client. Its memory is released at the end, unless [`take_answer`] took it.
pub(crate) fn scope<F: Future>(client: Arc<Client>, call: F) -> impl Future<Output = F::Output> {
    scope_sharing(client, None, call)
}

/// The same for a call that arrived together with others.
pub(crate) fn scope_sharing<F: Future>(
    client: Arc<Client>,
    barrier: Option<Barrier>,
    call: F,
) -> impl Future<Output = F::Output> {
    let state = Call { client, barrier, request: None, answer: None, resident: None, is_json: false };
    CALL.scope(RefCell::new(state), call)
}

/// The barrier that the call shares. The call gives it up, because it holds a view once another call has passed it.
pub(crate) fn take_barrier() -> Option<Barrier> {
    with(|call| call.barrier.take()).flatten()
}

fn with<T>(work: impl FnOnce(&mut Call) -> T) -> Option<T> {
    CALL.try_with(|call| work(&mut call.borrow_mut())).ok()
}

/// The connection of the call.
///
/// # Errors
/// Outside a scope.
pub(crate) fn client() -> Result<Arc<Client>, Status> {
    with(|call| Arc::clone(&call.client)).ok_or_else(|| Status::internal("the call has no connection"))
}

/// The call came through the gateway, which holds an answer whole and as text unless it comes in pieces.
pub(crate) fn mark_json() {
    with(|call| call.is_json = true);
}

pub(crate) fn is_json() -> bool {
    with(|call| call.is_json).unwrap_or(false)
}

/// Submits a request in the turn of the call's connection. Its memory stays charged while the member holds it, also if the client
/// cancels the call.
pub(crate) fn submit(otherwise: &Handle, mut request: Bytes) -> Pending<Reply> {
    let submitted = with(|call| {
        let request = std::mem::take(&mut request);
        let request = match call.request.clone() {
            Some(held) => with_guard(request, held),
            None => request,
        };
        call.client.handle.submit(PROTOCOL, StreamId::NONE, request)
    });
    submitted.unwrap_or_else(|| otherwise.submit(PROTOCOL, StreamId::NONE, request))
}

/// A line of the audit log for the call's connection, by the name in its certificate.
pub(super) fn audit(kind: audit::Kind) -> Audit {
    with(|call| Audit::of_meter(kind, &call.client.meter).user(call.client.name.0.as_deref().unwrap_or_default()))
        .unwrap_or_default()
}

/// The call is one of this user.
pub(crate) fn note_user(user: &str) {
    with(|call| call.client.meter.note_user(user));
}

/// This limit refuses the call. See [`Meter::note_limit`].
pub(crate) fn note_limit(limit: &'static str) {
    with(|call| call.client.handle.note_limit(limit));
}

/// Notes the limit behind a refusal of the call, if it has one.
pub(crate) fn refused(refusal: Refusal) -> Refusal {
    match refusal {
        Refusal::TooManyOperations => note_limit("etcd.max_txn_operations"),
        Refusal::AnswerTooLarge => note_limit("etcd.max_txn_answer_bytes"),
        Refusal::TooManyKeys => note_limit("etcd.max_txn_keys"),
        Refusal::TooManyDeletions => note_limit("etcd.max_deleted_keys"),
        _ => {}
    }
    refusal
}

/// The call has read the state. See [`Meter::note_read`].
pub(crate) fn note_read(began: Instant, confirmed: Instant, name: &'static str, key: &[u8]) {
    with(|call| call.client.meter.note_read(began, confirmed, || Operation::new(name).on(key)));
}

/// The call holds this for its request.
pub(crate) fn hold_request(reserved: Reserved) {
    with(|call| call.request = Some(Arc::new(reserved)));
}

/// The request is known to take `bytes`. A reservation that was too large shrinks, and `excess` becomes resident.
///
/// # Errors
/// `too many requests`.
pub(crate) fn note_decoded(bytes: usize, excess: usize) -> Result<(), Status> {
    let noted = with(|call| {
        if let Some(reserved) = call.request.as_mut().and_then(Arc::get_mut) {
            reserved.resize(reserved.bytes().min(bytes));
        }
        call.keep(excess)
    });
    noted.unwrap_or(Ok(()))
}

/// The call is about to wait for other calls: the memory of its request becomes resident.
///
/// # Errors
/// `too many requests`.
pub(crate) fn keep_request() -> Result<(), Status> {
    let kept = with(|call| {
        let bytes = call.request.take().map_or(0, |reserved| reserved.bytes());
        call.keep(bytes)
    });
    kept.unwrap_or(Ok(()))
}

/// Reserves memory for an answer of `bytes`, in place of an earlier reservation, if that needs no wait.
pub(crate) fn try_answer(bytes: usize) -> bool {
    bytes <= SMALL_BYTES || with(|call| call.try_answer(call.weight(bytes))).unwrap_or(true)
}

/// The same, with a wait.
///
/// # Errors
/// `too many requests`.
pub(crate) async fn reserve_answer(bytes: usize) -> Result<(), Status> {
    if try_answer(bytes) {
        return Ok(());
    }
    keep_request()?;
    let Some((client, bytes)) = with(|call| (Arc::clone(&call.client), call.weight(bytes))) else { return Ok(()) };
    // Boxed, so that the future of every call that does not wait stays small.
    let reserved = Box::pin(client.account.reserve(bytes)).await;
    with(|call| call.answer = Some(reserved));
    Ok(())
}

/// The answer is made, and has `bytes`.
pub(crate) fn note_answer(bytes: usize) {
    with(|call| {
        let bytes = call.weight(bytes);
        match &mut call.answer {
            Some(reserved) => reserved.resize(bytes),
            None if bytes > SMALL_BYTES => call.answer = Some(call.client.account.charge(bytes)),
            None => {}
        }
    });
}

/// The memory of the answer, to be held until it is sent.
pub(crate) fn take_answer() -> Option<Reserved> {
    with(|call| call.answer.take()).flatten()
}

impl Call {
    fn weight(&self, bytes: usize) -> usize {
        if self.is_json { bytes.saturating_mul(JSON_FACTOR) } else { bytes }
    }

    fn keep(&mut self, bytes: usize) -> Result<(), Status> {
        if bytes == 0 {
            return Ok(());
        }
        let resident = self.resident.get_or_insert_with(|| Resident::new(&self.client.account));
        resident.try_resize(resident.bytes() + bytes)
    }

    fn try_answer(&mut self, bytes: usize) -> bool {
        // The answer may have grown a little while the call waited. A second wait could go on for ever.
        if let Some(reserved) = self.answer.as_mut().filter(|reserved| bytes / 2 <= reserved.bytes()) {
            reserved.resize(bytes);
            return true;
        }
        self.answer = None;
        let account = &self.client.account;
        // A large request has waited already. Behind those that wait now, it would hold its memory for too long.
        let has_waited = self.request.as_ref().is_some_and(|request| bytes <= request.bytes());
        self.answer = if has_waited { Some(account.charge(bytes)) } else { account.try_reserve(bytes) };
        self.answer.is_some()
    }
}
