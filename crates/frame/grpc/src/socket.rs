//! A client's socket, with its bytes counted.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};

use axum::http::{HeaderMap, StatusCode};
use bytes::{Buf as _, BytesMut};
use frontend::Connection;
use http2::PREFACE;
use node::Meter;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

use crate::budget::Account;
use crate::http1::Intake;

/// The type of a handshake record, and the major version of TLS.
const TLS_HANDSHAKE: [u8; 2] = [0x16, 3];

/// Bytes of all connections so far.
#[derive(Debug, Default)]
pub struct Traffic {
    /// From clients.
    pub received_bytes: AtomicU64,
    /// To clients.
    pub sent_bytes: AtomicU64,
}

/// A client's connection.
pub(crate) struct Socket {
    connection: Connection,
    traffic: Arc<Traffic>,
    account: Arc<Account>,
    /// Bytes that were read to see which protocol it is.
    early: BytesMut,
    /// Set if a head of HTTP/1.1 may exceed the usual buffer.
    pub(crate) intake: Option<Arc<Intake>>,
}

impl Socket {
    pub(crate) fn new(connection: Connection, traffic: &Arc<Traffic>, account: Arc<Account>) -> Socket {
        Socket { connection, traffic: Arc::clone(traffic), account, early: BytesMut::new(), intake: None }
    }

    /// The client's address.
    pub(crate) fn client(&self) -> SocketAddr {
        self.connection.client
    }

    /// The counters of the connection.
    pub(crate) fn meter(&self) -> &Arc<Meter> {
        &self.connection.meter
    }

    /// Whether the client begins as HTTP/2 does, with knowledge of the server. That beginning is taken out.
    ///
    /// # Errors
    /// The connection ends before it can be told.
    pub(crate) async fn speaks_http2(&mut self) -> io::Result<bool> {
        let mut early = BytesMut::new();
        while early.len() < PREFACE.len() && PREFACE.starts_with(&early) {
            if self.read_buf(&mut early).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let speaks_http2 = early.starts_with(PREFACE);
        if speaks_http2 {
            early.advance(PREFACE.len());
        }
        self.early = early;
        Ok(speaks_http2)
    }

    /// Whether the bytes that [`Socket::speaks_http2`] has read are the start of a TLS handshake.
    pub(crate) fn begins_with_tls(&self) -> bool {
        self.early.starts_with(&TLS_HANDSHAKE)
    }

    fn count_sent(&self, written: &Poll<io::Result<usize>>) {
        match written {
            Poll::Ready(Ok(bytes)) => {
                self.traffic.sent_bytes.fetch_add(*bytes as u64, Ordering::Relaxed);
                self.account.note_written(Some(*bytes));
            }
            Poll::Ready(Err(_)) => {}
            Poll::Pending => self.account.note_written(None),
        }
    }
}

/// Counts a response as a refusal if its head or its trailers have an error other than "not found".
pub(crate) fn count_if_refused(meter: &Meter, status: StatusCode, fields: &HeaderMap) {
    const OK_AND_NOT_FOUND: [&[u8]; 2] = [b"0", b"5"];
    let is_http_error = status.as_u16() >= 400 && status != StatusCode::NOT_FOUND;
    if is_http_error || fields.get("grpc-status").is_some_and(|code| !OK_AND_NOT_FOUND.contains(&code.as_bytes())) {
        meter.count_refusal();
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Socket { connection, traffic, early, intake, .. } = self.get_mut();
        if !early.is_empty() {
            let length = early.len().min(buffer.remaining());
            buffer.put_slice(&early.split_to(length));
            return Poll::Ready(Ok(()));
        }
        let before = buffer.filled().len();
        if let Some(intake) = intake {
            let mut part = ReadBuf::new(buffer.initialize_unfilled_to(buffer.remaining().min(Intake::READ_BYTES)));
            ready!(Pin::new(connection).poll_read(context, &mut part))?;
            let bytes = part.filled().len();
            buffer.advance(bytes);
            intake.note_read(bytes);
        } else {
            ready!(Pin::new(connection).poll_read(context, buffer))?;
        }
        traffic.received_bytes.fetch_add((buffer.filled().len() - before) as u64, Ordering::Relaxed);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.connection).poll_write(context, bytes);
        self.count_sent(&written);
        written
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.connection).poll_write_vectored(context, slices);
        self.count_sent(&written);
        written
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}
