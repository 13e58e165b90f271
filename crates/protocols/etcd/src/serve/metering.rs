//! Charges the bodies of calls to their connections: a request before it is read, and an answer until it is sent. A request that
//! has begun must end within `etcd.receive_timeout`.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::extract::Request;
use axum::response::Response;
use grpc::MessageCounter;
use grpc::budget::{Account, Reserved, Resident, SMALL_BYTES, with_guard};
use http_body::{Frame, SizeHint};
use tokio::time::{Instant, Sleep, sleep};
use tonic::Status;

use super::MESSAGE_OVERHEAD_BYTES;
use crate::error::{Refusal, limited, naming_limit};
use crate::serve::call::{self, Client};
use crate::wire::codec::request_bytes;

pub(super) const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
const WATCH: &str = "/etcdserverpb.Watch/Watch";
const TRANSACTION: &str = "/etcdserverpb.KV/Txn";
const REFLECTION: &str = "/grpc.reflection.";

/// The most bytes that gzip makes of one.
const GZIP_FACTOR: usize = 1032;

/// A message of a stream up to this length is never refused. A keep-alive is no longer, also if it is compressed.
const SIGN_OF_LIFE_BYTES: usize = 64;

/// The status of a request that is not complete in time.
pub(super) fn incomplete(timeout: Duration) -> Status {
    let status = Status::deadline_exceeded(format!(
        "etcdserver: request is incomplete: etcd.receive_timeout = {timeout:?} exceeded; send it faster, or raise it"
    ));
    naming_limit(status, "etcd.receive_timeout", u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX))
}

/// Refuses such a request of this client.
pub(super) fn overdue(client: &Client) -> Status {
    client.handle.note_limit("etcd.receive_timeout");
    incomplete(client.options.receive_timeout)
}

/// Runs a call of a client, and charges its answer.
pub(super) fn serve<F: Future<Output = Response>>(
    client: Arc<Client>,
    request: Request,
    service: impl FnOnce(Request) -> F,
) -> impl Future<Output = Response> {
    // A watch stream charges its responses by itself.
    let account = (request.uri().path() != WATCH).then(|| Arc::clone(&client.account));
    let response = service(request);
    call::scope(client, async move {
        let response = response.await;
        let Some(account) = account else { return response };
        charged(response, account)
    })
}

/// The answer of the present call, with its memory.
pub(super) fn charged(response: Response, account: Arc<Account>) -> Response {
    let reserved = call::take_answer().map(Arc::new);
    response.map(|body| Body::new(Answer { body, account, reserved }))
}

/// Admits the messages of a gRPC request as there is memory for them.
pub(super) async fn admit(request: Request) -> Result<Request, Response> {
    let client = call::client().map_err(Status::into_http::<Body>)?;
    let path = request.uri().path();
    let is_stream = path == WATCH || path == KEEP_ALIVE || path.starts_with(REFLECTION);
    let kind = if is_stream {
        Kind::Stream(Resident::new(&client.account))
    } else {
        Kind::Single { is_transaction: path == TRANSACTION, has_begun: false }
    };
    let frames = MessageCounter::default();
    Ok(request.map(|body| {
        Body::new(Messages { body, client, kind, frames, admission: None, is_admitted: false, deadline: None })
    }))
}

enum Kind {
    /// One message, which waits for its memory.
    Single { is_transaction: bool, has_begun: bool },
    /// Any number of messages. The buffers for the largest one stay until the stream ends.
    Stream(Resident),
}

type Admission = Pin<Box<dyn Future<Output = Reserved> + Send>>;

/// The body of a gRPC request.
struct Messages {
    body: Body,
    client: Arc<Client>,
    kind: Kind,
    frames: MessageCounter,
    /// The wait for memory, and the piece that says how much is needed.
    admission: Option<(Admission, Bytes)>,
    is_admitted: bool,
    deadline: Option<Deadline>,
}

/// The time since a message began, in ticks. So a stall of the member counts as one tick, and not against the client.
struct Deadline {
    timer: Pin<Box<Sleep>>,
    ticks: u32,
    /// Ticks since the last piece.
    silent_ticks: u32,
}

impl Messages {
    /// Looks at a piece before the service gets it. Returns the bytes that must be reserved first.
    fn look_at(&mut self, piece: &[u8]) -> Result<usize, Status> {
        let limit = self.client.options.listener.max_request_bytes + MESSAGE_OVERHEAD_BYTES;
        let mut begun = 0;
        let mut largest = 0;
        let mut longest = 0;
        let ended = self.frames.pass_with(piece, |is_compressed, length| {
            let inflated = if is_compressed { length.saturating_mul(GZIP_FACTOR).min(limit) } else { 0 };
            begun += 1;
            // The service refuses a longer one by its length alone.
            if length <= limit {
                largest = largest.max(length + inflated);
                longest = longest.max(length);
            }
        });

        match &mut self.kind {
            Kind::Single { has_begun, .. } if begun + usize::from(*has_begun) > 1 => {
                Err(Status::internal("the method takes one request message, and got more"))
            }
            Kind::Single { is_transaction, has_begun } => {
                *has_begun |= begun > 0;
                Ok(request_bytes(largest, *is_transaction))
            }
            Kind::Stream(resident) => {
                if ended > 0 {
                    self.deadline = None;
                    self.client.meter.count_requests(ended);
                }
                let bytes = (2 * largest).max(piece.len()).saturating_sub(SMALL_BYTES).max(resident.bytes());
                if longest > SIGN_OF_LIFE_BYTES {
                    resident.try_resize(bytes)?;
                } else {
                    resident.resize(bytes);
                }
                Ok(0)
            }
        }
    }

    /// Ready when a request that has begun is overdue, or is silent while others wait for its memory.
    fn poll_deadline(&mut self, context: &mut Context<'_>) -> Poll<Status> {
        if matches!(self.kind, Kind::Stream(_)) && !self.frames.is_within_message() {
            return Poll::Pending;
        }
        let Client { options, account, .. } = &*self.client;
        let period = (options.receive_timeout / 4).min(options.unread_timeout / 2);
        let deadline =
            self.deadline.get_or_insert_with(|| Deadline { timer: Box::pin(sleep(period)), ticks: 0, silent_ticks: 0 });
        loop {
            ready!(deadline.timer.as_mut().poll(context));
            deadline.ticks += 1;
            deadline.silent_ticks += 1;
            if period * deadline.ticks >= options.receive_timeout {
                return Poll::Ready(overdue(&self.client));
            }
            if self.is_admitted && period * deadline.silent_ticks > options.unread_timeout && account.is_contended() {
                self.client.handle.note_limit("etcd.unread_timeout");
                let milliseconds = u64::try_from(options.unread_timeout.as_millis()).unwrap_or(u64::MAX);
                return Poll::Ready(limited(Refusal::TooManyRequests, "etcd.unread_timeout", milliseconds));
            }
            deadline.timer.as_mut().reset(Instant::now() + period);
        }
    }
}

impl HttpBody for Messages {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        loop {
            if let Some((admission, piece)) = &mut this.admission {
                call::hold_request(ready!(admission.as_mut().poll(context)));
                let piece = std::mem::take(piece);
                this.admission = None;
                this.is_admitted = true;
                // The wait was not the client's fault.
                this.deadline = None;
                return Poll::Ready(Some(Ok(Frame::data(piece))));
            }

            let frame = match Pin::new(&mut this.body).poll_frame(context) {
                Poll::Ready(Some(frame)) => frame.map_err(|error| Status::from_error(error.into_inner()))?,
                Poll::Ready(None) => return Poll::Ready(None),
                Poll::Pending => return this.poll_deadline(context).map(|status| Some(Err(status))),
            };
            let Some(piece) = frame.data_ref() else { return Poll::Ready(Some(Ok(frame))) };

            this.deadline.iter_mut().for_each(|deadline| deadline.silent_ticks = 0);
            let bytes = this.look_at(piece)?;
            if bytes <= 2 * SMALL_BYTES {
                return Poll::Ready(Some(Ok(frame)));
            }

            let account = Arc::clone(&this.client.account);
            this.admission = Some((Box::pin(async move { account.reserve(bytes).await }), piece.clone()));
        }
    }

    fn is_end_stream(&self) -> bool {
        self.admission.is_none() && self.body.is_end_stream()
    }
}

/// The body of an answer. Each piece holds its memory until it is sent.
struct Answer {
    body: Body,
    account: Arc<Account>,
    reserved: Option<Arc<Reserved>>,
}

impl HttpBody for Answer {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Answer { body, account, reserved } = self.get_mut();
        let hold = |piece: Bytes| {
            let beyond = piece.len().saturating_sub(reserved.as_ref().map_or(0, |reserved| reserved.bytes()));
            if piece.len() <= SMALL_BYTES {
                return piece;
            }
            with_guard(piece, (reserved.clone(), (beyond > SMALL_BYTES).then(|| account.charge(beyond))))
        };
        Pin::new(body).poll_frame(context).map_ok(|frame| frame.map_data(hold))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
