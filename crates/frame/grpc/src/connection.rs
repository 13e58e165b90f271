//! The task of one HTTP/2 connection. It reads requests, polls the calls that were woken, and writes their responses, until nothing is left
//! to do.
//!
//! A client that does not read is asked nothing more: while too many bytes wait for it, no request is read and no call goes on.

mod deadlines;
mod requests;

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use axum::body::{Body, HttpBody as _};
use axum::http::Response;
use bytes::{Buf as _, BytesMut};
use frontend::{BoxFuture, wait_for_shutdown};
use http2::{ErrorCode, Http2Connection, Http2Settings, ResponsePart, header_block, trailer_block};
use tokio::io::{AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _};
use tokio::sync::watch::Receiver;
use tokio::task::coop::has_budget_remaining;
use tokio::time::{Instant, Sleep, sleep};

use crate::body::BodySender;
use crate::budget::{Account, Resident};
use crate::handler::Handler;
use crate::server::{Server, Settings};
use crate::socket::{Socket, count_if_refused};
use crate::unary::{self, Route};
use crate::wake_queue::{CallWaker, WakeQueue};
use deadlines::Deadlines;
use requests::PendingUnary;

/// Bytes of one call that may come before there is memory for its request.
const INITIAL_WINDOW: u32 = 65_535;

/// Bytes of one call that may wait for its service, and bytes of all calls that may be on their way.
const WINDOW: u32 = 1024 * 1024;

/// Bytes of the fields of a request.
const HEADER_BYTES: u32 = 16 * 1024;

/// Bytes that are read at a time.
const READ_BYTES: usize = 16 * 1024;

/// Room for what is written meanwhile. It grows if need be.
const WRITE_BYTES: usize = 8 * 1024;

/// Routes of the fast path that a connection keeps, each for another path.
const CACHED_ROUTES: usize = 4;

/// A call under way.
enum Call {
    Unary(BoxFuture<'static, unary::Response>),
    Service(BoxFuture<'static, Response<Body>>),
    /// The head of its answer was sent.
    Body(Body),
}

struct OpenCall {
    call: Call,
    call_waker: Arc<CallWaker>,
    /// `call_waker` in the form that a poll needs.
    waker: Waker,
}

/// The sources that may be ready.
struct Due {
    input: bool,
    keepalive: bool,
}

impl Due {
    const ALL: Due = Due { input: true, keepalive: true };
}

struct Task<H: Handler> {
    socket: Socket,
    server: Arc<Server>,
    handler: H,
    http2: Http2Connection,
    input: BytesMut,
    /// Most wake-ups are for answers and events. So the socket and the keepalive timer are polled only after they have woken the queue.
    queue_waker: Waker,
    due: Due,
    account: Arc<Account>,
    /// The memory of the open streams.
    resident: Resident,
    /// That of half-read frames and of unsent output.
    buffers: Resident,
    /// Streams that were let in although there is no memory.
    exempt: usize,
    deadlines: Deadlines,
    /// The requests that are not complete: those that may take the fast path, and those that a service reads.
    unary_requests: BTreeMap<u32, PendingUnary<H::Route>>,
    bodies: BTreeMap<u32, BodySender>,
    /// The last short head of each path on the fast path.
    routes: [Option<Arc<Route<H::Route>>>; CACHED_ROUTES],
    calls: BTreeMap<u32, OpenCall>,
    wake_queue: Arc<WakeQueue>,
    /// Calls that stopped because too much waits for the client.
    blocked_calls: VecDeque<u32>,
    is_flushed: bool,
    /// Something was read since the client was last pinged.
    has_read: bool,
    is_ping_sent: bool,
    keepalive_timer: Pin<Box<Sleep>>,
}

/// Serves a connection whose client began as HTTP/2 does, until it ends, or the member stops and all calls are answered.
pub(crate) async fn serve(socket: Socket, server: Arc<Server>, handler: impl Handler, shutdown: Receiver<bool>) {
    let options = &server.settings;
    let account = Arc::clone(handler.account());
    let settings = Http2Settings {
        streams: options.max_streams_per_connection,
        initial_window: INITIAL_WINDOW,
        stream_window: WINDOW,
        connection_window: WINDOW,
        unconsumed_bytes: options.max_waiting_request_bytes,
        header_bytes: HEADER_BYTES,
    };

    let wake_queue = WakeQueue::new(server.idle_waker.clone());
    let mut task = Task {
        socket,
        http2: Http2Connection::new(settings),
        input: BytesMut::new(),
        queue_waker: Waker::from(Arc::clone(&wake_queue)),
        due: Due::ALL,
        resident: Resident::new(&account),
        buffers: Resident::new(&account),
        account,
        exempt: 0,
        deadlines: Deadlines::new(options),
        unary_requests: BTreeMap::new(),
        bodies: BTreeMap::new(),
        routes: Default::default(),
        calls: BTreeMap::new(),
        wake_queue,
        blocked_calls: VecDeque::new(),
        is_flushed: true,
        has_read: false,
        is_ping_sent: false,
        keepalive_timer: Box::pin(sleep(options.keepalive_interval)),
        server,
        handler,
    };

    let mut stopped = pin!(wait_for_shutdown(shutdown.clone()));
    let mut is_stopping = false;
    let mut is_first = true;
    let ended = poll_fn(|context| {
        // The future wakes this task, so it is polled again only when there is something to hear.
        let is_news = std::mem::take(&mut is_first) || shutdown.has_changed().unwrap_or(true);
        if is_news && !is_stopping && stopped.as_mut().poll(context).is_ready() {
            is_stopping = true;
            task.http2.close();
        }
        let ended = task.poll(context);
        let is_done = is_stopping && task.http2.is_idle() && task.http2.output().is_empty() && task.is_flushed;
        if is_done { Poll::Ready(Ok(())) } else { ended }
    });
    if let Err(error) = ended.await {
        tracing::debug!(%error, "a connection ended");
        return;
    }

    // To close a socket with unread bytes discards what the client has not received yet. The member's stop bounds the wait.
    let _ = task.socket.shutdown().await;
    while task.socket.read_buf(&mut task.input).await.is_ok_and(|read| read > 0) {
        task.input.clear();
    }
}

impl<H: Handler> Task<H> {
    /// Does all that can be done now. Ready when the connection is over.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            if !has_budget_remaining() {
                // It is the turn of other tasks. Until the next one, each call would only ask to be polled again.
                context.waker().wake_by_ref();
                return Poll::Pending;
            }

            let had_room = self.has_room();
            let events = self.wake_queue.take(context.waker());
            if events.is_woken {
                self.due = Due::ALL;
            }
            if self.http2.output().capacity() == 0 {
                self.http2.output().reserve(WRITE_BYTES);
            }

            events.admitted.into_iter().for_each(|stream| self.http2.admit(stream));
            for (stream, bytes) in events.taken {
                self.http2.consume(stream, bytes);
            }

            let mut has_progress = !events.calls.is_empty();
            while self.has_room()
                && let Some(stream) = self.blocked_calls.pop_front()
            {
                has_progress = true;
                self.poll_call(stream);
            }
            events.calls.into_iter().for_each(|stream| self.poll_call(stream));
            self.http2.adjust_initial_window();

            // Answers that fill the output again and again must not keep a sign of life from being read.
            if had_room && self.due.input {
                match self.read() {
                    Poll::Ready(Ok(())) => has_progress = true,
                    Poll::Ready(Err(error)) => {
                        // What the client did wrong is told to it, if it still listens.
                        let _ = self.write(context);
                        return Poll::Ready(Err(error));
                    }
                    Poll::Pending => self.due.input = false,
                }
            }

            self.http2.send_waiting();
            // Their answers waited for the client, and may go on.
            for stream in self.http2.freed() {
                self.poll_call(stream);
            }
            self.shed();

            if !has_progress {
                // What is written may make room for what was held up.
                let was_full = !self.has_room();
                if let Poll::Ready(Err(error)) = self.write(context) {
                    return Poll::Ready(Err(error));
                }
                if was_full && self.has_room() {
                    continue;
                }
                return self.wait(context);
            }

            if !self.has_room() && self.write(context)?.is_pending() {
                return self.wait(context);
            }
        }
    }

    /// Nothing can be done now. Ready if the connection is overdue.
    fn wait(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.release_buffers();
        let head_bytes = if self.http2.is_within_headers() { 4 * HEADER_BYTES as usize } else { 0 };
        if !self.buffers.try_buffers(self.input.capacity() + self.http2.output().capacity() + head_bytes) {
            self.account.refuse();
            let error = "no memory for its buffers: limits.client_memory_bytes exceeded";
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::OutOfMemory, error)));
        }
        // Without room, the next request is refused.
        self.charge();
        self.account.note_streams(self.calls.len() + self.unary_requests.len());
        if let Poll::Ready(ended) = self.poll_deadlines(context) {
            return Poll::Ready(ended);
        }
        self.poll_keepalive(context)
    }

    fn has_room(&self) -> bool {
        self.http2.has_room()
    }

    /// A connection that waits holds no memory for what it may read and write: there may be very many.
    fn release_buffers(&mut self) {
        for buffer in [&mut self.input, self.http2.output()] {
            if buffer.is_empty() {
                *buffer = BytesMut::new();
            }
        }
    }

    fn write(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut socket = Pin::new(&mut self.socket);
        let output = self.http2.output();
        while !output.is_empty() {
            let written = ready!(socket.as_mut().poll_write(context, output))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            output.advance(written);
            self.is_flushed = false;
        }
        if !self.is_flushed {
            ready!(socket.poll_flush(context))?;
            self.is_flushed = true;
        }
        Poll::Ready(Ok(()))
    }

    /// Reads once, and takes in all that came whole.
    fn read(&mut self) -> Poll<io::Result<()>> {
        self.input.reserve(READ_BYTES);
        let read =
            ready!(pin!(self.socket.read_buf(&mut self.input)).poll(&mut Context::from_waker(&self.queue_waker)))?;
        if read == 0 {
            return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
        }
        self.has_read = true;
        self.is_ping_sent = false;

        let before = self.input.len();
        let mut has_event = false;
        loop {
            match self.http2.read(&mut self.input) {
                Ok(Some(event)) => {
                    has_event = true;
                    self.handle_event(event);
                }
                Ok(None) => break,
                Err(broken) => {
                    let error = format!("the client breaks a rule of HTTP/2: {}", broken.rule);
                    return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, error)));
                }
            }
        }
        self.handler.end_batch();

        let is_within_headers = self.http2.is_within_headers();
        let Deadlines { partial_since, ticks, .. } = &mut self.deadlines;
        let is_same = !has_event && (is_within_headers || self.input.len() == before);
        let since = if is_same { partial_since.unwrap_or(*ticks) } else { *ticks };
        *partial_since = (is_within_headers || !self.input.is_empty()).then_some(since);
        Poll::Ready(Ok(()))
    }

    /// Cancels calls whose responses are not read, if too many bytes of requests wait for them.
    fn shed(&mut self) {
        let streams = self.http2.shed();
        if streams.is_empty() {
            return;
        }
        let Settings { section, max_waiting_request_bytes: limit, .. } = self.server.settings;
        self.account.note_limit(&format!("{section}.max_waiting_request_bytes"));
        tracing::warn!(
            client = %self.socket.client(),
            calls = streams.len(),
            "calls cancelled: {section}.max_waiting_request_bytes = {limit} exceeded; the client must read its responses"
        );
        streams.into_iter().for_each(|stream| self.forget(stream));
    }

    fn begin(&mut self, stream: u32, call: Call) {
        let call_waker = CallWaker::new(stream, &self.wake_queue);
        let waker = Waker::from(Arc::clone(&call_waker));
        self.calls.insert(stream, OpenCall { call, call_waker, waker });
        self.poll_call(stream);
    }

    /// Polls a call until it waits or ends.
    fn poll_call(&mut self, stream: u32) {
        let Some(OpenCall { call, call_waker, waker }) = self.calls.get_mut(&stream) else { return };
        let mut context = Context::from_waker(waker);
        loop {
            call_waker.rearm();
            let response = match call {
                Call::Unary(answer) => match answer.as_mut().poll(&mut context) {
                    Poll::Ready(unary::Response::Message(message)) => {
                        self.http2.send(stream, unary::parts(message));
                        return self.forget(stream);
                    }
                    Poll::Ready(unary::Response::Http(response)) => response,
                    Poll::Pending => return,
                },
                Call::Service(answer) => match answer.as_mut().poll(&mut context) {
                    Poll::Ready(response) => response,
                    Poll::Pending => return,
                },
                Call::Body(_) if self.http2.is_waiting(stream) => return,
                Call::Body(_) if !self.http2.has_room() => {
                    self.blocked_calls.push_back(stream);
                    return;
                }
                Call::Body(body) => match Pin::new(body).poll_frame(&mut context) {
                    Poll::Ready(frame) => {
                        let part = match frame.map(|frame| frame.map(http_body::Frame::into_data)) {
                            Some(Ok(Ok(data))) => {
                                self.http2.send(stream, [ResponsePart::Data(data)]);
                                continue;
                            }
                            Some(Ok(Err(other))) => match other.into_trailers() {
                                Ok(trailers) => {
                                    count_if_refused(self.socket.meter(), axum::http::StatusCode::OK, &trailers);
                                    ResponsePart::Last(trailer_block(&trailers))
                                }
                                // Nothing else is known yet.
                                Err(_) => continue,
                            },
                            Some(Err(_)) => {
                                self.http2.reset(stream, ErrorCode::InternalError);
                                return self.forget(stream);
                            }
                            None => ResponsePart::End,
                        };
                        self.http2.send(stream, [part]);
                        return self.forget(stream);
                    }
                    Poll::Pending => return,
                },
            };

            let (head, body) = response.into_parts();
            count_if_refused(self.socket.meter(), head.status, &head.headers);
            let block = header_block(head.status, &head.headers);
            if body.is_end_stream() {
                self.http2.send(stream, [ResponsePart::Last(block)]);
                return self.forget(stream);
            }
            self.http2.send(stream, [ResponsePart::Head(block)]);
            *call = Call::Body(body);
        }
    }

    /// Nothing more is to be done for a call.
    fn forget(&mut self, stream: u32) {
        self.calls.remove(&stream);
        self.unary_requests.remove(&stream);
        self.bodies.remove(&stream);
    }

    /// Pings an idle client. Ready if it does not answer in time.
    fn poll_keepalive(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !std::mem::take(&mut self.due.keepalive) {
            return Poll::Pending;
        }
        while self.keepalive_timer.as_mut().poll(&mut Context::from_waker(&self.queue_waker)).is_ready() {
            let options = &self.server.settings;
            if self.is_ping_sent {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            let mut pause = options.keepalive_interval;
            if !std::mem::take(&mut self.has_read) {
                self.http2.ping();
                self.is_ping_sent = true;
                pause = options.keepalive_timeout;
                if let Poll::Ready(Err(error)) = self.write(context) {
                    return Poll::Ready(Err(error));
                }
            }
            self.keepalive_timer.as_mut().reset(Instant::now() + pause);
        }
        Poll::Pending
    }
}
