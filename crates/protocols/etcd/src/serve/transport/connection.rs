//! The task of one connection. It reads requests, goes on with the calls that can go on, and writes what they gave, until nothing is
//! left to do. It knows no method of the API.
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
use frontend::wait_for_shutdown;
use http2::{ErrorCode, Http2Connection, Http2Settings, ResponsePart, header_block, trailer_block};
use tokio::io::{AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _};
use tokio::sync::watch::Receiver;
use tokio::task::coop::has_budget_remaining;
use tokio::time::{Instant, Sleep, sleep};

use super::Service;
use super::body::Pieces;
use super::ready::{Alarm, Ready};
use super::unary::{self, Answer, Known};
use crate::budget::Resident;
use crate::budget::call::{Barrier, Client};
use crate::gate::Gate;
use crate::serve::connections::{CommonName, CountedConnection};
use deadlines::Deadlines;
use requests::Small;

/// Bytes of one call that may come before there is memory for its request.
const FIRST_WINDOW: u32 = 65_535;

/// Bytes of one call that may wait for its service, and bytes of all calls that may be on their way.
const WINDOW: u32 = 1024 * 1024;

/// Bytes of the fields of a request.
const HEADER_BYTES: u32 = 16 * 1024;

/// Bytes that are read at a time.
const READ_BYTES: usize = 16 * 1024;

/// Room for what is written meanwhile. It grows if need be.
const WRITE_BYTES: usize = 8 * 1024;

type Work<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// A call under way.
enum Call {
    Unary(Work<Answer>),
    Service(Work<Response<Body>>),
    /// The head of its answer was sent.
    Body(Body),
}

struct Task {
    socket: CountedConnection,
    service: Arc<Service>,
    name: CommonName,
    http2: Http2Connection,
    input: BytesMut,
    /// Most wake-ups are for answers and events. They need no room for input.
    readable: Gate,
    client: Arc<Client>,
    /// The memory of the open streams.
    resident: Resident,
    /// That of half-read frames and of unsent output.
    buffers: Resident,
    /// Streams that were let in although there is no memory.
    exempt: usize,
    deadlines: Deadlines,
    /// The requests that are not complete: those that may be small calls, and those that a service reads.
    small: BTreeMap<u32, Small>,
    bodies: BTreeMap<u32, Pieces>,
    /// The last short head of each method of small calls.
    known: [Option<Arc<Known>>; 3],
    /// That of the reads in the bytes that were read last. It is `None` whenever the socket is read.
    barrier: Option<Barrier>,
    calls: BTreeMap<u32, (Call, Arc<Alarm>, Waker)>,
    ready: Arc<Ready>,
    /// Calls that stopped because too much waits for the client.
    held_up: VecDeque<u32>,
    is_flushed: bool,
    /// Something was read since the client was last asked whether it is there.
    heard: bool,
    is_asked: bool,
    silence: Pin<Box<Sleep>>,
}

/// Serves a connection whose client began as HTTP/2 does, until it ends, or the member stops and all calls are answered.
pub(super) async fn serve(
    socket: CountedConnection,
    service: Arc<Service>,
    client: Arc<Client>,
    shutdown: Receiver<bool>,
) {
    let options = &service.shared.options;
    let settings = Http2Settings {
        streams: options.max_streams_per_connection,
        initial_window: FIRST_WINDOW,
        stream_window: WINDOW,
        connection_window: WINDOW,
        unconsumed_bytes: options.max_waiting_request_bytes,
        header_bytes: HEADER_BYTES,
    };
    let mut task = Task {
        name: socket.name(),
        socket,
        http2: Http2Connection::new(settings),
        input: BytesMut::new(),
        readable: Gate::new(),
        resident: Resident::new(&client.account),
        buffers: Resident::new(&client.account),
        client,
        exempt: 0,
        deadlines: Deadlines::new(options),
        small: BTreeMap::new(),
        bodies: BTreeMap::new(),
        known: Default::default(),
        barrier: None,
        calls: BTreeMap::new(),
        ready: Arc::default(),
        held_up: VecDeque::new(),
        is_flushed: true,
        heard: false,
        is_asked: false,
        silence: Box::pin(sleep(options.keepalive_interval)),
        service,
    };
    let mut stopped = pin!(wait_for_shutdown(shutdown.clone()));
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
            let had_room = self.has_room();
            let news = self.ready.news(context.waker());
            if self.http2.output().capacity() == 0 {
                self.http2.output().reserve(WRITE_BYTES);
            }
            news.admitted.into_iter().for_each(|stream| self.http2.admit(stream));
            for (stream, bytes) in news.taken {
                self.http2.consume(stream, bytes);
            }
            let mut goes_on = !news.calls.is_empty();
            while self.has_room()
                && let Some(stream) = self.held_up.pop_front()
            {
                goes_on = true;
                self.go_on(stream);
            }
            news.calls.into_iter().for_each(|stream| self.go_on(stream));
            self.http2.adjust_initial_window();
            // Answers that fill the output again and again must not keep a sign of life from being read.
            if had_room {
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
            self.http2.send_waiting();
            // Their answers waited for the client, and may go on.
            for stream in self.http2.freed() {
                self.go_on(stream);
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
                return self.wait(context);
            }
            if !self.has_room() && self.write(context)?.is_pending() {
                return self.wait(context);
            }
        }
    }

    /// Nothing can be done now. Ready if the connection is overdue.
    fn wait(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.rest();
        let head_bytes = if self.http2.is_within_headers() { 4 * HEADER_BYTES as usize } else { 0 };
        if !self.buffers.try_buffers(self.input.capacity() + self.http2.output().capacity() + head_bytes) {
            let error = "no memory for its buffers: limits.client_memory_bytes exceeded";
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::OutOfMemory, error)));
        }
        // Without room, the next request is refused.
        let _ = self.charge();
        if let Poll::Ready(ended) = self.keep_deadlines(context) {
            return Poll::Ready(ended);
        }
        self.keep_alive(context)
    }

    fn has_room(&self) -> bool {
        self.http2.has_room()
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
        let (before, mut has_event) = (self.input.len(), false);
        loop {
            match self.http2.read(&mut self.input) {
                Ok(Some(event)) => {
                    has_event = true;
                    self.take_in(event);
                }
                Ok(None) => break,
                Err(broken) => {
                    let error = format!("the client breaks a rule of HTTP/2: {}", broken.rule);
                    return Poll::Ready(Err(io::Error::new(io::ErrorKind::InvalidData, error)));
                }
            }
        }
        // A read that arrives later may follow a write that this barrier has not seen.
        self.barrier = None;
        let is_within_headers = self.http2.is_within_headers();
        let Deadlines { partial_since, ticks, .. } = &mut self.deadlines;
        let is_same = !has_event && (is_within_headers || self.input.len() == before);
        let since = partial_since.filter(|_| is_same).unwrap_or(*ticks);
        *partial_since = (is_within_headers || !self.input.is_empty()).then_some(since);
        Poll::Ready(Ok(()))
    }

    /// Cancels calls whose responses are not read, if too many bytes of requests wait for them.
    fn shed(&mut self) {
        let streams = self.http2.shed();
        if streams.is_empty() {
            return;
        }
        let (client, limit) = (self.socket.client(), self.service.shared.options.max_waiting_request_bytes);
        tracing::warn!(
            %client,
            calls = streams.len(),
            "calls cancelled: etcd.max_waiting_request_bytes = {limit} exceeded; the client must read its responses"
        );
        streams.into_iter().for_each(|stream| self.forget(stream));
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
                    Poll::Ready(response) => response,
                    Poll::Pending => return,
                },
                Call::Body(_) if self.http2.is_waiting(stream) => return,
                Call::Body(_) if !self.http2.has_room() => {
                    self.held_up.push_back(stream);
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
                                Ok(trailers) => ResponsePart::Last(trailer_block(&trailers)),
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
        self.small.remove(&stream);
        self.bodies.remove(&stream);
    }

    /// Asks a silent client whether it is there. Ready if it does not say so in time.
    fn keep_alive(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.silence.as_mut().poll(context).is_ready() {
            let options = &self.service.shared.options;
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
