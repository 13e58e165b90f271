//! The requests of a connection, from their heads until a call has them. A request is refused here if the connection has no memory
//! for it. Knows no answer.

use std::future::ready;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use axum::body::Body;
use axum::http::{Method, Request, Uri, Version};
use bytes::{Buf as _, Bytes};
use http2::{ErrorCode, Http2Event, RequestHead, ResponsePart, header_block};
use tokio::task::coop::has_budget_remaining;
use tonic::Status;

use super::{Call, Task};
use crate::serve::connections::CommonName;
use crate::serve::metering::KEEP_ALIVE;
use crate::serve::transport::Offer;
use crate::serve::transport::body::{Received, body};
use crate::serve::transport::unary::{self, Answer, Begun, Known};
use crate::wire::codec::{ELEMENT_BYTES, elements};
use crate::wire::etcdserverpb::TxnRequest;

/// Memory of each call, and what a call of the services, a stream of keep-alives, or a call of the gateway has beyond that.
const CALL_BYTES: usize = 2 * 1024;
const SERVICE_BYTES: usize = 6 * 1024;
const KEEP_ALIVE_BYTES: usize = 12 * 1024;
const GATEWAY_BYTES: usize = 32 * 1024;

/// Memory of a header field beside its text.
const FIELD_BYTES: usize = 128;

/// Memory of a head that the connection keeps for later calls.
const KNOWN_BYTES: usize = 2 * 1024;

/// The unit in which the connection charges its streams. So most calls cause no charge.
const UNIT_BYTES: usize = 8 * 1024;

/// Streams of keep-alives that a connection may open while it has no memory for other calls.
const EXEMPT_STREAMS: usize = 8;

/// Bytes that may wait for a call while the connection has no memory.
const WAITING_BYTES: usize = 4096;

/// A request that may be a small call, with what came of its body: one frame at most. That counts as taken, like the beginning of a
/// message in a service, because only the client can make it go on.
pub(super) struct Small {
    known: Arc<Known>,
    data: Bytes,
    /// When it began, see [`super::deadlines`].
    pub(super) tick: u32,
}

impl Task {
    pub(super) fn take_in(&mut self, event: Http2Event) {
        match event {
            Http2Event::Request { stream, head, is_complete } => self.take_head(stream, &head, is_complete),
            Http2Event::Data { stream, data, is_complete } => self.take_data(stream, data, is_complete),
            Http2Event::Reset { stream } => self.forget(stream),
        }
    }

    /// Charges what the streams hold now.
    ///
    /// # Errors
    /// `too many requests`.
    pub(super) fn charge(&mut self) -> Result<(), Status> {
        self.resident.try_resize(self.http2.held_bytes() / UNIT_BYTES * UNIT_BYTES)
    }

    /// Ends a call that has not answered yet.
    pub(super) fn refuse(&mut self, stream: u32, status: Status) {
        if matches!(self.calls.get(&stream), Some((Call::Body(_), ..))) {
            self.http2.reset(stream, ErrorCode::EnhanceYourCalm);
        } else {
            let response = status.into_http::<Body>();
            self.http2.send(stream, [ResponsePart::Last(header_block(response.status(), response.headers()))]);
        }
        self.forget(stream);
    }

    fn take_head(&mut self, stream: u32, head: &Arc<RequestHead>, is_complete: bool) {
        self.deadlines.has_request = true;
        let fields = head.headers.iter().map(|(name, value)| FIELD_BYTES + name.as_str().len() + value.len());
        let head_bytes = head.path.len() + fields.sum::<usize>();
        self.http2.add_overhead(stream, CALL_BYTES + head_bytes);
        match self.charge() {
            Ok(()) => self.exempt = 0,
            Err(_) if head.path == KEEP_ALIVE && self.exempt < EXEMPT_STREAMS => self.exempt += 1,
            Err(status) => return self.refuse(stream, status),
        }
        let may_be_small = !is_complete && self.service.offer == Offer::All;
        match may_be_small.then(|| self.know(head, head_bytes)).flatten() {
            Some(known) if known.is_served(&self.service.shared) => {
                self.small.insert(stream, Small { known, data: Bytes::new(), tick: self.deadlines.ticks });
            }
            _ => self.call_service(stream, head, Bytes::new(), is_complete),
        }
    }

    /// What a head says, if it is that of a small call.
    fn know(&mut self, head: &Arc<RequestHead>, head_bytes: usize) -> Option<Arc<Known>> {
        if let Some(known) = self.known.iter().flatten().find(|known| Arc::ptr_eq(&known.head, head)) {
            return Some(Arc::clone(known));
        }
        let known = Arc::new(Known::of(head, &self.service.shared, &self.name)?);
        if head_bytes <= KNOWN_BYTES {
            self.known[known.method as usize] = Some(Arc::clone(&known));
        }
        Some(known)
    }

    fn take_data(&mut self, stream: u32, data: Bytes, is_complete: bool) {
        if let Some(small) = self.small.remove(&stream) {
            return self.take_small(stream, small, data, is_complete);
        }
        let Some(pieces) = self.bodies.get(&stream) else { return self.http2.consume(stream, data.len()) };
        pieces.put(data);
        if is_complete {
            pieces.complete();
        }
        if let Err(status) = self.charge() {
            // A call that has its memory takes the bytes at once, unless this task has used up its turn.
            self.go_on(stream);
            if has_budget_remaining() && self.bodies.get(&stream).is_some_and(|pieces| pieces.exceeds(WAITING_BYTES)) {
                return self.refuse(stream, status);
            }
        }
        if is_complete {
            self.bodies.remove(&stream);
        }
    }

    fn take_small(&mut self, stream: u32, small: Small, data: Bytes, is_complete: bool) {
        let is_first = small.data.is_empty();
        let whole = if is_first { &data } else { &small.data };
        let Some(message) = unary::message(whole).filter(|_| is_first || data.is_empty()) else {
            self.call_service(stream, &small.known.head, small.data, false);
            return self.take_data(stream, data, is_complete);
        };
        if is_first {
            let is_transaction = small.known.method == unary::Method::Transaction;
            let elements = if is_transaction { elements::<TxnRequest>(message) } else { 0 };
            self.http2.consume(stream, data.len());
            self.http2.retain(stream, 2 * data.len() + elements * ELEMENT_BYTES);
            if let Err(status) = self.charge() {
                return self.refuse(stream, status);
            }
        }
        if is_complete {
            let mut message = if is_first { data } else { small.data };
            message.advance(unary::PREFIX);
            return self.call_unary(stream, small.known, message);
        }
        // Its end comes by itself. A slice would keep the whole buffer that it was read into.
        let data = if is_first { Bytes::copy_from_slice(&data) } else { small.data };
        self.small.insert(stream, Small { data, ..small });
    }

    fn call_unary(&mut self, stream: u32, known: Arc<Known>, message: Bytes) {
        let (service, client) = (Arc::clone(&self.service), Arc::clone(&self.client));
        let Begun { mut work, is_prompt } = unary::begin(service, client, known, message, &mut self.barrier);
        if is_prompt {
            // It needs a waker and a place among the calls only if it waits.
            match work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(Answer::Message(message)) => return self.http2.send(stream, unary::parts(message)),
                Poll::Ready(other) => work = Box::pin(ready(other)),
                Poll::Pending => {}
            }
        }
        self.begin(stream, Call::Unary(work));
    }

    /// Leaves a call to the services behind its path.
    fn call_service(&mut self, stream: u32, head: &RequestHead, first: Bytes, is_complete: bool) {
        let (pieces, received) = body(stream, &self.ready);
        let Some(request) = request(head, received, &self.name) else {
            return self.http2.reset(stream, ErrorCode::ProtocolError);
        };
        let bytes = match &head.path {
            path if path == KEEP_ALIVE => KEEP_ALIVE_BYTES,
            path if path.starts_with(b"/v3")
                && !path.starts_with(b"/v3lockpb")
                && !path.starts_with(b"/v3electionpb") =>
            {
                GATEWAY_BYTES
            }
            _ => SERVICE_BYTES,
        };
        self.http2.add_overhead(stream, bytes);
        if !first.is_empty() {
            pieces.put(first);
        }
        if is_complete {
            pieces.complete();
        } else {
            self.bodies.insert(stream, pieces);
        }
        let answer = self.service.call(&self.client, request);
        self.begin(stream, Call::Service(Box::pin(answer)));
    }
}

/// The request as services take it; `None` if its method or path is none.
fn request(head: &RequestHead, body: Received, name: &CommonName) -> Option<Request<Body>> {
    let mut request = Request::new(Body::new(body));
    *request.method_mut() = Method::from_bytes(&head.method).ok()?;
    *request.uri_mut() = Uri::from_maybe_shared(head.path.clone()).ok()?;
    *request.version_mut() = Version::HTTP_2;
    *request.headers_mut() = head.headers.clone();
    request.extensions_mut().insert(name.clone());
    Some(request)
}
