//! The stream of a connection: its set-up, its pushes and their acknowledgements, and the detection of dead clients.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Response, header};
use bytes::Bytes;
use frontend::wait_for_shutdown;
use grpc::budget::{Reserved, Resident, SMALL_BYTES, with_guard};
use grpc::unary;
use http_body::Frame;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{sleep, sleep_until, timeout, timeout_at};
use tonic::{Code, Status};
use tracing::{debug, info};

use super::push::Maker;
use super::reader::{Reader, incomplete};
use super::transit::{Pieces, UNREAD};
use super::{Push, Session, Stage};
use crate::serve::transport::Transport;
use crate::serve::{config, naming, ports};
use crate::wire::connection::{Acknowledgement, SETUP_ACKNOWLEDGEMENT, Setup};
use crate::wire::{self, Payload};

/// Causes for which a session ends.
pub(in crate::serve) const CLOSED_BY_CLIENT: &str = "the client closed its connection";
const STOPPING: &str = "the member stops";
pub(in crate::serve) const SILENT: &str = "the client did not answer within nacos.keepalive_timeout";
pub(in crate::serve) const UNACKNOWLEDGED: &str = "the client did not acknowledge a push in nacos.push_attempts";
const INVALID: &str = "the client sent an invalid, incomplete or oversized message";
const FAILED: &str = "the task of the connection failed";

/// The memory of a label beside its text.
const LABEL_BYTES: usize = 128;

/// Items are boxed, because a channel allocates room for 32 of them whatever its limit.
type Output = mpsc::Sender<Item>;

enum Item {
    Frame(Box<Frame<Bytes>>),
    List(Box<ListPush>),
}

impl From<Frame<Bytes>> for Item {
    fn from(frame: Frame<Bytes>) -> Item {
        Item::Frame(Box::new(frame))
    }
}

/// A push around a shared list.
struct ListPush {
    pieces: Pieces,
    session: Arc<Session>,
    /// Dropped after the last piece.
    _writing: oneshot::Sender<()>,
}

/// The body of the stream's response.
struct Frames {
    items: mpsc::Receiver<Item>,
    list: Option<Box<ListPush>>,
}

impl http_body::Body for Frames {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            if let Some(list) = &mut self.list
                && let Some(piece) = list.pieces.next()
            {
                return Poll::Ready(Some(piece.map(Frame::data).inspect_err(|_| list.session.send_away(UNREAD))));
            }
            self.list = None;
            match ready!(self.items.poll_recv(context)) {
                Some(Item::Frame(frame)) => return Poll::Ready(Some(Ok(*frame))),
                Some(Item::List(list)) => self.list = Some(list),
                None => return Poll::Ready(None),
            }
        }
    }
}

/// Answers the call that opens the stream. Its task ends with the connection.
pub(in crate::serve) fn open(transport: Arc<Transport>, body: Body) -> Response<Body> {
    if !advance(&transport, |stage| matches!(stage, Stage::NoStream), Stage::Opening) {
        return ports::note_shared_connection(&transport).into_http();
    }
    let (output, items) = mpsc::channel(1);
    tokio::spawn(async move {
        let settings = transport.shared.settings.connection;
        let mut reader =
            Reader::new(body, ("nacos.max_setup_bytes", settings.max_setup_bytes), transport.member.clone());
        let registration = Registration { transport, session: None };
        let status = match registration.serve(&mut reader, &output).await {
            // After the status OK, Python's client does not connect again.
            Ok(cause) => Status::unavailable(format!("connection closed: {cause}")),
            Err(status) => status,
        };
        // A client that reads nothing gets no status.
        let _ = timeout(settings.unread_timeout, output.send(trailers(&status).into())).await;
    });
    response(Body::new(Frames { items, list: None }))
}

/// The response to a gRPC call. `body` ends with [`trailers`].
pub(super) fn response(body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(unary::CONTENT_TYPE));
    response
}

pub(super) fn trailers(status: &Status) -> Frame<Bytes> {
    let mut fields = HeaderMap::new();
    // The code comes first, and is always valid.
    let _ = status.add_header(&mut fields);
    Frame::trailers(fields)
}

/// Sets the stage of a connection, if its present one is `expected`.
fn advance(transport: &Transport, expected: impl FnOnce(&Stage) -> bool, next: Stage) -> bool {
    transport.stage.send_if_modified(|stage| {
        let is_expected = expected(stage);
        if is_expected {
            *stage = next;
        }
        is_expected
    })
}

/// Removes all that the member keeps for a session when it is dropped, also by a panic.
struct Registration {
    transport: Arc<Transport>,
    session: Option<Arc<Session>>,
}

impl Registration {
    /// Returns the cause for which the session ends.
    async fn serve(mut self, reader: &mut Reader, output: &Output) -> Result<&'static str, Status> {
        let transport = Arc::clone(&self.transport);
        let (setup, client_ip, _labels) = Box::pin(read_setup(&transport, reader)).await.inspect_err(|status| {
            if status.code() != Code::Cancelled {
                info!(client = %transport.peer, "gRPC set-up refused: {}", status.message());
            }
        })?;

        if setup.ability_table.is_some() {
            // It is the first message, so the channel has room.
            let message = unary::encode(&Payload::new("SetupAckRequest", SETUP_ACKNOWLEDGEMENT))?;
            let _ = output.try_send(Frame::data(message).into());
        }

        let session = Arc::new(Session::new(&transport, setup, &client_ip));
        transport.shared.sessions.lock().insert(session.id, Arc::clone(&session));
        self.session = Some(Arc::clone(&session));
        if !advance(&transport, |stage| matches!(stage, Stage::Opening), Stage::Open(Arc::clone(&session))) {
            session.close(CLOSED_BY_CLIENT);
        }

        reader.set_limit(("nacos.max_request_bytes", transport.shared.settings.listener.max_request_bytes));
        let stream = Stream { transport: &transport, session: &session, output, sent: Notify::new() };
        let cause = tokio::select! {
            biased;
            () = wait_for_shutdown(transport.shared.shutdown.clone()) => STOPPING,
            () = session.closed() => CLOSED_BY_CLIENT,
            cause = stream.read_acknowledgements(reader) => cause,
            cause = stream.send_pushes() => cause,
            cause = stream.detect_silence() => cause,
        };

        session.close(cause);
        // Java's client moves for the reset, and again for the end of the stream. Its second move would end its instances.
        if cause == STOPPING && !session.client_version.starts_with("Nacos-Java-Client") {
            // The member's stop bounds the wait.
            let message = unary::encode(&session.reset_request(None).payload(0))?;
            let _ = output.send(Frame::data(message).into()).await;
        }
        Ok(session.close_cause().unwrap_or(cause))
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.transport.stage.send_replace(Stage::Closed);
        let Some(session) = self.session.take() else { return };
        let shared = &self.transport.shared;
        session.close(FAILED);
        shared.sessions.lock().remove(&session.id);
        let unsent = std::mem::take(&mut *session.queue());
        drop(unsent);
        config::closed(shared, &session);
        naming::closed(shared, &session);
        match session.close_cause().unwrap_or(FAILED) {
            cause @ (CLOSED_BY_CLIENT | STOPPING) => debug!(client = %session.peer, "gRPC connection ended: {cause}"),
            cause => info!(client = %session.peer, "gRPC connection closed: {cause}"),
        }
    }
}

/// The first message of a stream, the address that the client states, and the memory of its labels.
async fn read_setup(transport: &Transport, reader: &mut Reader) -> Result<(Setup, String, Resident), Status> {
    let settings = &transport.shared.settings.connection;
    let message = timeout(settings.receive_timeout, reader.message()).await.map_err(|_| incomplete(settings))??;
    let Payload { metadata, body } = Payload::read(message, settings.max_setup_bytes)
        .inspect_err(|error| error.note_limit(&transport.member))
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    if metadata.type_name != "ConnectionSetupRequest" {
        return Err(Status::invalid_argument("the first message of the stream must be a ConnectionSetupRequest"));
    }
    let mut memory = Resident::new(&transport.account);
    memory.try_resize(body.value.len() + LABEL_BYTES * wire::count_values(&body.value))?;
    let setup = serde_json::from_slice(&body.value).map_err(|error| {
        Status::invalid_argument(format!("cannot parse ConnectionSetupRequest: {:.200}", error.to_string()))
    })?;
    transport.member.caught_up_soon().await.map_err(|error| Status::unavailable(error.to_string()))?;
    Ok((setup, metadata.client_ip, memory))
}

/// The three loops of an open session. Each returns a cause to close it.
struct Stream<'a> {
    transport: &'a Transport,
    session: &'a Arc<Session>,
    output: &'a Output,
    /// Wakes after each push that was sent.
    sent: Notify,
}

impl Stream<'_> {
    async fn read_acknowledgements(&self, reader: &mut Reader) -> &'static str {
        let shared = &self.transport.shared;
        loop {
            // A response can be large: the metrics of Java's client hold the content of a configuration.
            let read = match reader.length().await {
                // Boxed, so that the task of an idle connection stays small.
                Ok(_) => Box::pin(reader.charged_message(self.transport)).await,
                Err(status) => Err(status),
            };

            let (message, _reserved) = match read {
                Ok(read) => read,
                Err(status) if status.code() == Code::Cancelled => return CLOSED_BY_CLIENT,
                Err(_) => return INVALID,
            };
            let payload = Payload::read(message, shared.settings.connection.max_setup_bytes);
            let Ok(Payload { body, .. }) = payload else { return INVALID };

            let now = Instant::now();
            self.session.note_activity(now);

            // A refused push stays under way, and is repeated after its timeout.
            let response = serde_json::from_slice(&body.value).ok().filter(Acknowledgement::is_success);
            let attempt = response.and_then(|response| self.session.queue().acknowledge(response.request_id, now));
            if let Some(attempt) = attempt {
                shared.counters.push(now.saturating_duration_since(attempt.sent), true);
                if let Some(action) = attempt.action {
                    action(&body.value);
                }
                self.session.pushed.notify_one();
            }

            tokio::task::coop::consume_budget().await;
        }
    }

    async fn send_pushes(&self) -> &'static str {
        let shared = &self.transport.shared;
        let session = self.session;
        let settings = &shared.settings.connection;
        loop {
            let failures = session.queue().expire(settings.push_timeout, Instant::now());
            if let Some(failures) = failures {
                shared.counters.push(settings.push_timeout, false);
                if failures >= settings.push_attempts {
                    return UNACKNOWLEDGED;
                }
                continue;
            }

            let has_ready = session.queue().has_ready(settings.pushes_in_flight);
            if has_ready {
                if let Err(cause) = Box::pin(self.send_next()).await {
                    return cause;
                }
                continue;
            }

            let deadline = session.queue().deadline(settings.push_timeout);
            let pushed = session.pushed.notified();
            match deadline {
                Some(deadline) => timeout_at(deadline.into(), pushed).await.unwrap_or_default(),
                None => pushed.await,
            }
        }
    }

    /// Makes the next push once the stream has room for it.
    async fn send_next(&self) -> Result<(), &'static str> {
        let settings = &self.transport.shared.settings.connection;
        let patience = settings.push_timeout.saturating_mul(u32::try_from(settings.push_attempts).unwrap_or(u32::MAX));
        let room = timeout(patience, self.output.reserve()).await.map_err(|_| UNACKNOWLEDGED)?;
        let room = room.map_err(|_| CLOSED_BY_CLIENT)?;

        let next = self.session.queue().take();
        let Some((key, make)) = next else { return Ok(()) };
        let Some((push, reserved)) = self.charged_push(&make).await else {
            self.session.queue().finish(&key);
            return Ok(());
        };

        let request_id = self.session.queue().begin(key, &push, Instant::now());
        let payload = push.payload(request_id);
        self.sent.notify_waiters();

        let Some(loan) = push.list else {
            let message = unary::encode(&payload).map_err(|_| FAILED)?;
            room.send(Frame::data(if reserved.is_some() { with_guard(message, reserved) } else { message }).into());
            return Ok(());
        };

        let pieces = Pieces::new(payload.around_hosts(loan.bytes).ok_or(FAILED)?, loan, &self.transport.account);
        let (writing, written) = oneshot::channel();
        let session = Arc::clone(self.session);
        room.send(Item::List(Box::new(ListPush { pieces, session, _writing: writing })));
        // So a connection sends one list at a time, and a slow one gets no repetition of a list that it still reads.
        let _ = timeout(patience, written).await.map_err(|_| UNACKNOWLEDGED)?;
        self.session.queue().note_written(Instant::now());
        Ok(())
    }

    /// A push with its memory. It is made again after a wait, so that a waiting connection holds no old one.
    async fn charged_push(&self, make: &Maker) -> Option<(Push, Option<Reserved>)> {
        let account = &self.transport.account;
        let push = make()?;
        let bytes = push.bytes();
        if bytes <= SMALL_BYTES {
            return Some((push, None));
        }
        if let Some(reserved) = account.try_reserve(bytes) {
            return Some((push, Some(reserved)));
        }
        drop(push);
        let mut reserved = account.reserve(bytes).await;
        let push = make()?;
        reserved.resize(push.bytes());
        Some((push, Some(reserved)))
    }

    /// Asks the client itself, because a proxy may answer the pings of HTTP/2 for a dead one.
    async fn detect_silence(&self) -> &'static str {
        let settings = &self.transport.shared.settings.connection;
        loop {
            let seen = self.session.last_activity();
            sleep_until((seen + settings.keepalive_interval).into()).await;
            if self.session.last_activity() > seen {
                continue;
            }
            self.session.detect();
            // The request may wait behind a push that waits for memory. That time is no silence of the client.
            let sent = self.sent.notified();
            let awaits_answer = self.session.queue().awaits_answer();
            if !awaits_answer {
                sent.await;
            }
            sleep(settings.keepalive_timeout).await;
            if self.session.last_activity() == seen {
                return SILENT;
            }
        }
    }
}
