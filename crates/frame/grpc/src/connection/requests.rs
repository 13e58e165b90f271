//! The requests of a connection, from their heads until a call has them. A request is refused here if the connection has no memory
//! for it.

use std::future::ready;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use axum::body::Body;
use axum::http::{Method, Request, Uri, Version};
use bytes::{Buf as _, Bytes};
use http2::{ErrorCode, Http2Event, RequestHead, ResponsePart, header_block};
use tokio::task::coop::has_budget_remaining;
use tonic::Status;

use super::{Call, OpenCall, Task};
use crate::body::{RequestBody, body};
use crate::handler::Handler;
use crate::message::PREFIX;
use crate::unary::{self, Response, Route, UnaryCall};
use crate::web_pages::call_unless_from_page;

/// Memory of each stream. [`Handler::call_bytes`] adds to it.
const STREAM_BYTES: usize = 2 * 1024;

/// Memory of a header field beside its text.
const FIELD_BYTES: usize = 128;

/// Memory of a head that the connection keeps for later calls.
const CACHED_HEAD_BYTES: usize = 2 * 1024;

/// The unit in which the connection charges its streams. So most calls cause no charge.
const UNIT_BYTES: usize = 8 * 1024;

/// Urgent streams that a connection may open while it has no memory for other calls.
const EXEMPT_STREAMS: usize = 8;

/// Bytes that may wait for a call while the connection has no memory.
const WAITING_BYTES: usize = 4096;

/// A request that may take the fast path, with what came of its body: one frame at most. That counts as taken, like the beginning of a
/// message in a service, because only the client can make it go on.
pub(super) struct PendingUnary<T> {
    route: Arc<Route<T>>,
    data: Bytes,
    /// When it began, see [`super::deadlines`].
    pub(super) tick: u32,
}

impl<H: Handler> Task<H> {
    pub(super) fn handle_event(&mut self, event: Http2Event) {
        match event {
            Http2Event::Request { stream, head, is_complete } => self.take_head(stream, &head, is_complete),
            Http2Event::Data { stream, data, is_complete } => self.take_data(stream, data, is_complete),
            Http2Event::Reset { stream } => self.forget(stream),
        }
    }

    /// Charges what the streams hold now. False if there is no memory for it.
    pub(super) fn charge(&mut self) -> bool {
        self.resident.try_calls(self.held_bytes())
    }

    fn held_bytes(&self) -> usize {
        self.http2.held_bytes() / UNIT_BYTES * UNIT_BYTES
    }

    /// Ends a call that has not answered yet.
    pub(super) fn refuse(&mut self, stream: u32, status: Status) {
        self.socket.meter().count_refusal();
        if matches!(self.calls.get(&stream), Some(OpenCall { call: Call::Body(_), .. })) {
            self.http2.reset(stream, ErrorCode::EnhanceYourCalm);
        } else {
            let response = status.into_http::<Body>();
            self.http2.send(stream, [ResponsePart::Last(header_block(response.status(), response.headers()))]);
        }
        self.forget(stream);
    }

    fn take_head(&mut self, stream: u32, head: &Arc<RequestHead>, is_complete: bool) {
        self.deadlines.has_request = true;
        self.socket.meter().count_requests(1);

        let fields = head.headers.iter().map(|(name, value)| FIELD_BYTES + name.as_str().len() + value.len());
        let head_bytes = head.path.len() + fields.sum::<usize>();
        self.http2.add_overhead(stream, STREAM_BYTES + head_bytes);

        let is_long_lived = self.handler.is_long_lived(&head.path);
        let fits = if is_long_lived { self.resident.try_stream(self.held_bytes()) } else { self.charge() };
        if fits {
            if !self.resident.is_overdrawn() {
                self.exempt = 0;
            }
        } else if self.handler.is_urgent(&head.path) && self.exempt < EXEMPT_STREAMS {
            self.exempt += 1;
        } else {
            return self.refuse(stream, self.account.refuse());
        }

        let route = if is_complete { None } else { self.route(head, head_bytes) };
        match route {
            Some(route) if self.handler.is_available(&route.value) => {
                self.unary_requests
                    .insert(stream, PendingUnary { route, data: Bytes::new(), tick: self.deadlines.ticks });
            }
            _ => self.call_service(stream, head, Bytes::new(), is_complete),
        }
    }

    /// The route of a head, if it is one of the fast path.
    fn route(&mut self, head: &Arc<RequestHead>, head_bytes: usize) -> Option<Arc<Route<H::Route>>> {
        if let Some(route) = self.routes.iter().flatten().find(|route| Arc::ptr_eq(&route.head, head)) {
            return Some(Arc::clone(route));
        }
        if !unary::is_plain_call(head) {
            return None;
        }

        let value = self.handler.route(head)?;
        let route = Arc::new(Route { head: Arc::clone(head), value });
        let slot = self.routes.iter_mut().find(|slot| slot.as_ref().is_none_or(|cached| cached.head.path == head.path));
        if let Some(slot) = slot
            && head_bytes <= CACHED_HEAD_BYTES
        {
            *slot = Some(Arc::clone(&route));
        }
        Some(route)
    }

    fn take_data(&mut self, stream: u32, data: Bytes, is_complete: bool) {
        if let Some(pending) = self.unary_requests.remove(&stream) {
            return self.take_unary(stream, pending, data, is_complete);
        }
        let Some(pieces) = self.bodies.get(&stream) else { return self.http2.consume(stream, data.len()) };
        pieces.put(data);
        if is_complete {
            pieces.complete();
        }
        if !self.charge() {
            // A call that has its memory takes the bytes at once, unless this task has used up its turn.
            self.poll_call(stream);
            if has_budget_remaining() && self.bodies.get(&stream).is_some_and(|pieces| pieces.exceeds(WAITING_BYTES)) {
                return self.refuse(stream, self.account.refuse());
            }
        }
        if is_complete {
            self.bodies.remove(&stream);
        }
    }

    fn take_unary(&mut self, stream: u32, pending: PendingUnary<H::Route>, data: Bytes, is_complete: bool) {
        let is_first = pending.data.is_empty();
        let whole = if is_first { &data } else { &pending.data };
        let message = if is_first || data.is_empty() { unary::message(whole) } else { None };
        let Some(message) = message else {
            self.call_service(stream, &pending.route.head, pending.data, false);
            return self.take_data(stream, data, is_complete);
        };
        if is_first {
            let decoded_bytes = self.handler.decoded_bytes(&pending.route.value, message);
            self.http2.consume(stream, data.len());
            self.http2.retain(stream, 2 * data.len() + decoded_bytes);
            if !self.charge() {
                return self.refuse(stream, self.account.refuse());
            }
        }
        if is_complete {
            let mut message = if is_first { data } else { pending.data };
            message.advance(PREFIX);
            return self.call_unary(stream, pending.route, message);
        }
        // Its end comes by itself. A slice would keep the whole buffer that it was read into.
        let data = if is_first { Bytes::copy_from_slice(&data) } else { pending.data };
        self.unary_requests.insert(stream, PendingUnary { data, ..pending });
    }

    fn call_unary(&mut self, stream: u32, route: Arc<Route<H::Route>>, message: Bytes) {
        let UnaryCall { mut future, is_immediate } = self.handler.begin(route, message);
        if is_immediate {
            // It needs a waker and a place among the calls only if it waits.
            match future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(Response::Message(message)) => return self.http2.send(stream, unary::parts(message)),
                Poll::Ready(other) => future = Box::pin(ready(other)),
                Poll::Pending => {}
            }
        }
        self.begin(stream, Call::Unary(future));
    }

    /// Leaves a call to the services behind its path.
    fn call_service(&mut self, stream: u32, head: &RequestHead, first: Bytes, is_complete: bool) {
        let (pieces, received) = body(stream, &self.wake_queue);
        let Some(request) = request(head, received) else {
            return self.http2.reset(stream, ErrorCode::ProtocolError);
        };
        self.http2.add_overhead(stream, self.handler.call_bytes(&head.path));
        if !first.is_empty() {
            pieces.put(first);
        }
        if is_complete {
            pieces.complete();
        } else {
            self.bodies.insert(stream, pieces);
        }
        let response = call_unless_from_page(&self.handler, request);
        self.begin(stream, Call::Service(response));
    }
}

/// The request as services take it; `None` if its method or path is none.
fn request(head: &RequestHead, body: RequestBody) -> Option<Request<Body>> {
    let mut request = Request::new(Body::new(body));
    *request.method_mut() = Method::from_bytes(&head.method).ok()?;
    *request.uri_mut() = Uri::from_maybe_shared(head.path.clone()).ok()?;
    *request.version_mut() = Version::HTTP_2;
    *request.headers_mut() = head.headers.clone();
    Some(request)
}
