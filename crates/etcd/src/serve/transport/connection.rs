//! The task of one connection. It reads requests, goes on with the calls that can go on, and writes what they gave, until nothing is
//! left to do. It knows no method of the API.
//!
//! A client that does not read is asked nothing more: while too many bytes wait for it, no request is read and no call goes on.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use axum::body::{Body, HttpBody as _};
use axum::http::{Method, Request, Response, Uri, Version};
use bytes::{Buf as _, Bytes, BytesMut};
use http2::{ErrorCode, Head, Http2Connection, Http2Event, Http2Settings, Part, head_block, trailer_block};
use server::told_to_stop;
use tokio::io::{AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _};
use tokio::sync::watch::Receiver;
use tokio::task::coop::has_budget_remaining;
use tokio::time::{Instant, Sleep, sleep};
use tonic::codegen::Service as _;

use super::body::{Pieces, Received, body};
use super::ready::{Alarm, Ready};
use super::unary::{self, Answer};
use super::{Offer, Service};
use crate::gate::Gate;
use crate::serve::connections::{CertifiedName, CountedConnection};

/// Bytes of one call that may wait for its service, and bytes of all calls that may be on their way.
const WINDOW: u32 = 1024 * 1024;

/// Bytes of the fields of a request.
const HEADER_BYTES: u32 = 16 * 1024;

/// Bytes that are read at a time.
const READ_BYTES: usize = 16 * 1024;

/// Room for what is written meanwhile. It grows if need be.
const WRITE_BYTES: usize = 8 * 1024;

/// While more bytes wait for the client, nothing is added that can wait.
const OUTPUT_BYTES: usize = 64 * 1024;

type Work<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A call under way.
enum Call {
    Unary(Work<Answer>),
    Service(Work<Result<Response<Body>, Infallible>>),
    /// The head of its answer was sent.
    Body(Body),
}

/// A request that is not complete.
enum Asking {
    /// One that may be a small call, with what came of its body: one frame at most. That counts as taken, like the
    /// beginning of a message in a service, because only the client can make it go on.
    Unary(unary::Method, Arc<Head>, Bytes),
    Service(Pieces),
}

struct Task {
    socket: CountedConnection,
    service: Arc<Service>,
    name: CertifiedName,
    http2: Http2Connection,
    input: BytesMut,
    /// Most wake-ups are for answers and events. They need no room for input.
    readable: Gate,
    asking: BTreeMap<u32, Asking>,
    calls: BTreeMap<u32, (Call, Arc<Alarm>, Waker)>,
    ready: Arc<Ready>,
    /// Calls that stopped because too much waits for the client.
    held_up: BTreeSet<u32>,
    is_flushed: bool,
    /// Something was read since the client was last asked whether it is there.
    heard: bool,
    is_asked: bool,
    silence: Pin<Box<Sleep>>,
}

/// Serves a connection whose client began as HTTP/2 does, until it ends, or the member stops and all calls are answered.
pub(super) async fn serve(socket: CountedConnection, service: Arc<Service>, shutdown: Receiver<bool>) {
    let options = &service.door.options;
    let settings = Http2Settings {
        streams: options.max_streams_per_connection,
        stream_window: WINDOW,
        connection_window: WINDOW,
        untaken_bytes: options.max_waiting_request_bytes,
        header_bytes: HEADER_BYTES,
    };
    let mut task = Task {
        name: socket.name(),
        socket,
        http2: Http2Connection::new(settings),
        input: BytesMut::new(),
        readable: Gate::new(),
        asking: BTreeMap::new(),
        calls: BTreeMap::new(),
        ready: Arc::default(),
        held_up: BTreeSet::new(),
        is_flushed: true,
        heard: false,
        is_asked: false,
        silence: Box::pin(sleep(options.keepalive_interval)),
        service,
    };
    let mut stopped = pin!(told_to_stop(shutdown.clone()));
    let (mut is_stopping, mut is_first) = (false, true);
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

impl Task {
    /// Does all that can be done now. Ready when the connection is over.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            if !has_budget_remaining() {
                // It is the turn of other tasks. Until the next one, each call would only ask to be polled again.
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            let news = self.ready.news(context.waker());
            if self.http2.output().capacity() == 0 {
                self.http2.output().reserve(WRITE_BYTES);
            }
            for (stream, bytes) in news.taken {
                self.http2.take(stream, bytes);
            }
            let mut goes_on = !news.calls.is_empty();
            news.calls.into_iter().for_each(|stream| self.go_on(stream));
            if self.has_room() {
                goes_on |= !self.held_up.is_empty();
                std::mem::take(&mut self.held_up).into_iter().for_each(|stream| self.go_on(stream));
                match self.read(context) {
                    Poll::Ready(Ok(())) => goes_on = true,
                    Poll::Ready(Err(error)) => {
                        // What the client did wrong is told to it, if it still listens.
                        let _ = self.write(context);
                        return Poll::Ready(Err(error));
                    }
                    Poll::Pending => {}
                }
            }
            self.shed();
            if !goes_on {
                // What is written may make room for what was held up.
                let was_full = !self.has_room();
                if let Poll::Ready(Err(error)) = self.write(context) {
                    return Poll::Ready(Err(error));
                }
                if was_full && self.has_room() {
                    continue;
                }
                self.rest();
                return self.keep_alive(context);
            }
            if !self.has_room() && self.write(context)?.is_pending() {
                return self.keep_alive(context);
            }
        }
    }

    fn has_room(&mut self) -> bool {
        self.http2.output().len() < OUTPUT_BYTES
    }

    /// A connection that waits holds no memory for what it may read and write: there may be very many.
    fn rest(&mut self) {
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
    fn read(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let read = ready!(self.readable.poll(context, |context| {
            self.input.reserve(READ_BYTES);
            pin!(self.socket.read_buf(&mut self.input)).poll(context)
        }))?;
        if read == 0 {
            return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
        }
        (self.heard, self.is_asked) = (true, false);
        loop {
            match self.http2.read(&mut self.input) {
                Ok(Some(event)) => self.take_in(event),
                Ok(None) => break,
                Err(broken) => {
                    let error = format!("the client breaks a rule of HTTP/2: {}", broken.rule);
                    return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, error)));
                }
            }
        }
        // Their answers waited for the client, and may go on.
        for stream in self.http2.freed() {
            self.go_on(stream);
        }
        Poll::Ready(Ok(()))
    }

    /// Cancels calls whose responses are not read, if too many bytes of requests wait for them.
    fn shed(&mut self) {
        let streams = self.http2.shed();
        if streams.is_empty() {
            return;
        }
        let (client, limit) = (self.socket.client(), self.service.door.options.max_waiting_request_bytes);
        tracing::warn!(
            %client,
            calls = streams.len(),
            "calls cancelled: etcd.max_waiting_request_bytes = {limit} exceeded; the client must read its responses"
        );
        streams.into_iter().for_each(|stream| self.forget(stream));
    }

    fn take_in(&mut self, event: Http2Event) {
        match event {
            Http2Event::Request { stream, head, is_complete } => match unary::Method::of(&head, &self.service.door) {
                Some(method) if !is_complete && self.service.offer == Offer::All => {
                    self.asking.insert(stream, Asking::Unary(method, head, Bytes::new()));
                }
                _ => self.call_service(stream, &head, Bytes::new(), is_complete),
            },
            Http2Event::Data { stream, data, is_complete } => self.take_data(stream, data, is_complete),
            Http2Event::Reset { stream } => self.forget(stream),
        }
    }

    fn take_data(&mut self, stream: u32, data: Bytes, is_complete: bool) {
        match self.asking.remove(&stream) {
            Some(Asking::Unary(method, head, before)) => {
                let is_first = before.is_empty();
                let whole = if is_first { data.clone() } else { before.clone() };
                let message = (is_first || data.is_empty()).then(|| unary::message(whole)).flatten();
                match message {
                    Some(message) if is_complete => {
                        self.http2.take(stream, data.len());
                        self.call_unary(stream, method, head, message);
                    }
                    // Its end comes by itself.
                    Some(_) if is_first => {
                        self.http2.take(stream, data.len());
                        self.asking.insert(stream, Asking::Unary(method, head, data));
                    }
                    _ => {
                        self.call_service(stream, &head, before, false);
                        self.take_data(stream, data, is_complete);
                    }
                }
            }
            Some(Asking::Service(pieces)) => {
                pieces.put(data);
                if is_complete {
                    pieces.complete();
                } else {
                    self.asking.insert(stream, Asking::Service(pieces));
                }
            }
            None => self.http2.take(stream, data.len()),
        }
    }

    fn call_unary(&mut self, stream: u32, method: unary::Method, head: Arc<Head>, message: Bytes) {
        let (service, name) = (Arc::clone(&self.service), self.name.clone());
        let answer = async move { unary::answer(&service.door, method, &head, &name, message).await };
        self.begin(stream, Call::Unary(Box::pin(answer)));
    }

    /// Leaves a call to the services behind its path.
    fn call_service(&mut self, stream: u32, head: &Head, first: Bytes, is_complete: bool) {
        let (pieces, received) = body(stream, &self.ready);
        let Some(request) = request(head, received, &self.name) else {
            return self.http2.reset(stream, ErrorCode::ProtocolError);
        };
        if !first.is_empty() {
            pieces.put(first);
        }
        if is_complete {
            pieces.complete();
        } else {
            self.asking.insert(stream, Asking::Service(pieces));
        }
        let answer = self.service.router.clone().call(request);
        self.begin(stream, Call::Service(Box::pin(answer)));
    }

    fn begin(&mut self, stream: u32, call: Call) {
        let alarm = Alarm::new(stream, &self.ready);
        let waker = Waker::from(Arc::clone(&alarm));
        self.calls.insert(stream, (call, alarm, waker));
        self.go_on(stream);
    }

    /// Goes on with a call as far as possible.
    fn go_on(&mut self, stream: u32) {
        let Some((call, alarm, waker)) = self.calls.get_mut(&stream) else { return };
        let mut context = Context::from_waker(waker);
        loop {
            alarm.rearm();
            let response = match call {
                Call::Unary(answer) => match answer.as_mut().poll(&mut context) {
                    Poll::Ready(Answer::Message(message)) => {
                        self.http2.send(stream, unary::parts(message));
                        return self.forget(stream);
                    }
                    Poll::Ready(Answer::Other(response)) => response,
                    Poll::Pending => return,
                },
                Call::Service(answer) => match answer.as_mut().poll(&mut context) {
                    Poll::Ready(Ok(response)) => response,
                    Poll::Pending => return,
                },
                Call::Body(_) if self.http2.is_waiting(stream) => return,
                Call::Body(_) if self.http2.output().len() >= OUTPUT_BYTES => {
                    self.held_up.insert(stream);
                    return;
                }
                Call::Body(body) => match Pin::new(body).poll_frame(&mut context) {
                    Poll::Ready(frame) => {
                        let part = match frame.map(|frame| frame.map(http_body::Frame::into_data)) {
                            Some(Ok(Ok(data))) => {
                                self.http2.send(stream, [Part::Data(data)]);
                                continue;
                            }
                            Some(Ok(Err(other))) => match other.into_trailers() {
                                Ok(trailers) => Part::Last(trailer_block(&trailers)),
                                // Nothing else is known yet.
                                Err(_) => continue,
                            },
                            Some(Err(_)) => {
                                self.http2.reset(stream, ErrorCode::InternalError);
                                return self.forget(stream);
                            }
                            None => Part::End,
                        };
                        self.http2.send(stream, [part]);
                        return self.forget(stream);
                    }
                    Poll::Pending => return,
                },
            };
            let (head, body) = response.into_parts();
            let block = head_block(head.status, &head.headers);
            if body.is_end_stream() {
                self.http2.send(stream, [Part::Last(block)]);
                return self.forget(stream);
            }
            self.http2.send(stream, [Part::Head(block)]);
            *call = Call::Body(body);
        }
    }

    /// Nothing more is to be done for a call.
    fn forget(&mut self, stream: u32) {
        self.calls.remove(&stream);
        self.asking.remove(&stream);
    }

    /// Asks a silent client whether it is there. Ready if it does not say so in time.
    fn keep_alive(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.silence.as_mut().poll(context).is_ready() {
            let options = &self.service.door.options;
            if self.is_asked {
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
            let mut pause = options.keepalive_interval;
            if !std::mem::take(&mut self.heard) {
                self.http2.ping();
                self.is_asked = true;
                pause = options.keepalive_timeout;
                if let Poll::Ready(Err(error)) = self.write(context) {
                    return Poll::Ready(Err(error));
                }
            }
            self.silence.as_mut().reset(Instant::now() + pause);
        }
        Poll::Pending
    }
}

/// The request as services take it; `None` if its method or path is none.
fn request(head: &Head, body: Received, name: &CertifiedName) -> Option<Request<Body>> {
    let mut request = Request::new(Body::new(body));
    *request.method_mut() = Method::from_bytes(&head.method).ok()?;
    *request.uri_mut() = Uri::from_maybe_shared(head.path.clone()).ok()?;
    *request.version_mut() = Version::HTTP_2;
    *request.headers_mut() = head.headers.clone();
    request.extensions_mut().insert(name.clone());
    Some(request)
}
