//! The task of a connection that speaks HTTP/1.1.

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use axum::body::Body;
use axum::http::Request;
use frontend::wait_for_shutdown;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::Semaphore;
use tokio::sync::watch::Receiver;
use tokio::time::{sleep, timeout};

use crate::budget::{Account, StallDetector};
use crate::gate::Gate;
use crate::handler::Handler;
use crate::server::Server;
use crate::socket::{Socket, count_if_refused};
use crate::web_pages::call_unless_from_page;

/// The usual bytes of the buffer for reading, and so of the head of a request: the same limit as in HTTP/2.
pub(crate) const BUFFER_BYTES: usize = 16 * 1024;

/// About the memory of a connection with its buffers. hyper keeps them while it is idle, so the budget limits the connections.
pub(crate) const CONNECTION_BYTES: usize = 2 * BUFFER_BYTES;

const REFUSAL: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\nconnection: close\r\n\r\n\
    too many HTTP/1.1 connections: limits.client_memory_bytes allows one for each 32 KiB; close some, or raise it\n";

/// Serves a connection until it ends, or the member stops and its request is answered.
pub(crate) async fn serve(mut socket: Socket, server: Arc<Server>, handler: impl Handler, shutdown: Receiver<bool>) {
    let Ok(_permit) = server.http1_permits.try_acquire() else {
        socket.meter().note_limit("limits.client_memory_bytes");
        // To close a socket with unread bytes discards what the client has not received yet.
        let refuse = async {
            socket.write_all(REFUSAL).await?;
            socket.shutdown().await?;
            let mut unread = [0; 256];
            while socket.read(&mut unread).await? > 0 {}
            std::io::Result::Ok(())
        };
        return drop(timeout(server.settings.receive_timeout, refuse).await);
    };

    let address = socket.client();
    let meter = Arc::clone(socket.meter());
    let head_bytes = handler.head_bytes();
    let intake = Arc::new(Intake::default());
    socket.intake = (head_bytes > BUFFER_BYTES).then(|| Arc::clone(&intake));

    let answer = service_fn(|request: Request<Incoming>| {
        meter.count_requests(1);
        intake.begin_call();
        let response = call_unless_from_page(&handler, request.map(Body::new));
        let meter = &meter;
        let intake = &intake;
        async move {
            let response = response.await;
            intake.is_in_call.store(false, Ordering::Relaxed);
            count_if_refused(meter, response.status(), response.headers());
            Ok::<_, Infallible>(response)
        }
    });

    let mut builder = Builder::new();
    // With `writev`, an answer waits in its own buffer, which is charged, and not in a copy.
    builder.max_buf_size(head_bytes).writev(true);
    // Without this permit, the answer says `connection: close`. So no client sends a request into a closing connection.
    let keep_alive = server.keep_alive_permits.try_acquire();
    let head_timeout = if keep_alive.is_ok() { server.settings.idle_timeout } else { server.settings.receive_timeout };
    builder.keep_alive(keep_alive.is_ok()).timer(TokioTimer::new()).header_read_timeout(head_timeout);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(socket), answer));

    let gate = Gate::default();
    let ended = tokio::select! {
        // The connection comes first: `stalled` looks at the result of its last write.
        biased;
        ended = &mut connection => ended,
        () = stalled(handler.account(), server.settings.unread_timeout) => return server.note_stalled(&meter),
        () = outgrown(&intake, head_bytes, &server.http1_permits) => {
            meter.note_limit("limits.client_memory_bytes");
            return tracing::debug!(%address, "a connection is closed: limits.client_memory_bytes has no room for its long head");
        }
        () = gate.before(wait_for_shutdown(shutdown)) => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };

    if let Err(error) = ended {
        if error.is_parse_too_large() {
            meter.note_limit("the fixed limit on a URL with its headers");
        }
        tracing::debug!(%error, "a connection ended");
    }
}

/// Tells whether a head has made the buffer of a connection grow beyond [`BUFFER_BYTES`].
#[derive(Default)]
pub(crate) struct Intake {
    /// Bytes that arrive during a call are its body.
    is_in_call: AtomicBool,
    /// The bytes of the head so far. A long head is never forgotten, because hyper keeps the buffer.
    head_bytes: AtomicUsize,
}

impl Intake {
    /// The most bytes of one read. hyper doubles its buffer after a read that fills it, so a body would make it grow too.
    pub(crate) const READ_BYTES: usize = BUFFER_BYTES / 2;

    pub(crate) fn note_read(&self, bytes: usize) {
        if !self.is_in_call.load(Ordering::Relaxed) && !self.is_large() {
            self.head_bytes.fetch_add(bytes, Ordering::Relaxed);
        }
    }

    fn begin_call(&self) {
        self.is_in_call.store(true, Ordering::Relaxed);
        if !self.is_large() {
            self.head_bytes.store(0, Ordering::Relaxed);
        }
    }

    fn is_large(&self) -> bool {
        self.head_bytes.load(Ordering::Relaxed) > BUFFER_BYTES
    }
}

/// Holds further permits once the buffer has grown, and resolves if there are none. It must be polled after each poll of the connection.
async fn outgrown(intake: &Intake, head_bytes: usize, permits: &Semaphore) {
    let further = (2 * head_bytes.saturating_sub(BUFFER_BYTES)).div_ceil(CONNECTION_BYTES);
    poll_fn(|_| if intake.is_large() { Poll::Ready(()) } else { Poll::Pending }).await;
    if let Ok(_permits) = permits.try_acquire_many(u32::try_from(further).unwrap_or(u32::MAX)) {
        std::future::pending::<()>().await;
    }
}

/// Resolves when the client does not read while others wait for memory. It must be polled after each poll of the connection.
///
/// Its timer runs only while the socket is full, so an idle connection does not wake up.
async fn stalled(account: &Account, time_limit: Duration) {
    let mut stall_detector = StallDetector::default();
    loop {
        let is_blocked = account.is_blocked();
        if stall_detector.is_stalled(account, is_blocked, time_limit) {
            return;
        }
        if is_blocked {
            sleep(time_limit).await;
        } else {
            poll_fn(|_| if account.is_blocked() { Poll::Ready(()) } else { Poll::Pending }).await;
        }
    }
}
