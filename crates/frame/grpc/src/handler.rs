//! The interface between the transport and a protocol.

use std::sync::Arc;

use axum::body::Body;
use axum::http::{Request, Response};
use bytes::Bytes;
use frontend::BoxFuture;
use http2::RequestHead;

use crate::budget::Account;
use crate::unary::{Route, UnaryCall};

/// The usual memory of a call of a `tonic` service, beside its messages.
pub const CALL_BYTES: usize = 6 * 1024;

/// The calls of one connection. All methods run on the connection's task, so none may block.
pub trait Handler: Send + Sync + 'static {
    /// The parsed head of a call on the fast path. A protocol without one takes [`std::convert::Infallible`].
    type Route: Send + Sync + 'static;

    /// The memory of the connection.
    fn account(&self) -> &Arc<Account>;

    /// Serves a call. The future and the response's body are dropped if the client cancels it.
    fn call(&self, request: Request<Body>) -> BoxFuture<'static, Response<Body>>;

    /// The memory that [`Handler::call`] holds for this path while the call is open, beside its messages.
    fn call_bytes(&self, _path: &[u8]) -> usize {
        CALL_BYTES
    }

    /// The largest head of an HTTP/1.1 request, in bytes. No URL exceeds 64 KiB, whatever this is.
    fn head_bytes(&self) -> usize {
        crate::http1::BUFFER_BYTES
    }

    /// Whether calls of this path carry heartbeats. A connection may open a few of them although it has no memory for other calls.
    fn is_urgent(&self, _path: &[u8]) -> bool {
        false
    }

    /// Whether calls of this path may stay open for ever. They get nothing of the room that a connection has for short calls.
    fn is_long_lived(&self, _path: &[u8]) -> bool {
        false
    }

    /// Selects a head for the fast path. The result is cached for later calls with the same head.
    ///
    /// A call still goes to [`Handler::call`] if its message is compressed or spans several frames.
    fn route(&self, _head: &RequestHead) -> Option<Self::Route> {
        None
    }

    /// Whether the fast path serves this route at present. It is asked for each call.
    fn is_available(&self, _route: &Self::Route) -> bool {
        true
    }

    /// The memory that a decoded message takes beyond twice its length.
    fn decoded_bytes(&self, _route: &Self::Route, _message: &[u8]) -> usize {
        0
    }

    /// Begins a call on the fast path. `message` has no prefix. The call must observe [`crate::GrpcTimeout`] by itself.
    fn begin(&mut self, route: Arc<Route<Self::Route>>, message: Bytes) -> UnaryCall;

    /// Ends a batch: the calls that began since the last end arrived in one read of the socket.
    fn end_batch(&mut self) {}
}
