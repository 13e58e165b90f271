//! The fast path for Range, RangeStream, Put and Txn, which make up nearly all traffic. They are decoded and encoded here, without `tonic`.
//! An unusual call goes to the services instead.

use std::pin::{Pin, pin};
use std::sync::Arc;

use axum::body::Body;
use axum::http::{self, HeaderValue, header};
use bytes::Bytes;
use grpc::RequestHead;
use grpc::budget::with_guard;
use grpc::unary::{CONTENT_TYPE, Response, Route, UnaryCall, decode};
use prost::Message;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use tonic::codec::{BufferSettings, EncodeBody, SingleMessageCompressionOverride};
use tonic_prost::ProstEncoder;

use super::call::{self, Barrier, Client, CommonName};
use super::kv::Streamed;
use super::{Credentials, Shared, large, leader, metering};
use crate::metrics::calls::{Call, Counters, deadline_exceeded};
use crate::wire::codec::{ELEMENT_BYTES, elements};
use crate::wire::etcdserverpb::{RangeRequest, TxnRequest};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Method {
    Range,
    RangeStream,
    Put,
    Transaction,
}

/// The head of a call on the fast path.
pub(super) struct ParsedHead {
    method: Method,
    counters: Counters,
    credentials: Credentials,
    requires_leader: bool,
}

impl ParsedHead {
    /// `None` if calls with this head are never served here.
    pub(super) fn of(head: &RequestHead, shared: &Shared, name: &CommonName) -> Option<ParsedHead> {
        let path = std::str::from_utf8(&head.path).ok()?;
        let method = match path {
            "/etcdserverpb.KV/Range" => Method::Range,
            "/etcdserverpb.KV/RangeStream" => Method::RangeStream,
            "/etcdserverpb.KV/Put" => Method::Put,
            "/etcdserverpb.KV/Txn" => Method::Transaction,
            _ => return None,
        };
        Some(ParsedHead {
            method,
            counters: Counters::of(shared, path, &head.headers)?,
            credentials: Credentials::shown(&head.headers, Some(name)),
            requires_leader: leader::requires_leader(&head.headers),
        })
    }

    /// Whether such a call is served here at present.
    pub(super) fn is_available(&self, shared: &Shared) -> bool {
        (!self.requires_leader || shared.handle.status().leader.is_some()) && shared.has_caught_up()
    }

    /// The memory of the decoded elements of a message.
    pub(super) fn decoded_bytes(&self, message: &[u8]) -> usize {
        if self.method == Method::Transaction { elements::<TxnRequest>(message) * ELEMENT_BYTES } else { 0 }
    }
}

/// Begins a call. `barrier` is that of the reads that arrived with it. Each method has its own future, as small as it can be.
pub(super) fn begin(
    shared: Arc<Shared>,
    client: Arc<Client>,
    route: Arc<Route<ParsedHead>>,
    message: Bytes,
    barrier: &mut Option<Barrier>,
) -> UnaryCall {
    let counted = route.value.counters.begin();
    match route.value.method {
        Method::Range => {
            let (request, barrier) = decode_range(message, barrier);
            let is_immediate = barrier.is_none();
            let work = async move {
                let work = pin!(async { encode(shared.range_for(&route.value.credentials, request?).await?) });
                answer(counted, work).await
            };
            UnaryCall { future: Box::pin(call::scope_sharing(client, barrier, work)), is_immediate }
        }
        Method::RangeStream => {
            let (request, barrier) = decode_range(message, barrier);
            let is_immediate = barrier.is_none();
            let work = async move {
                let credentials = &route.value.credentials;
                let work = pin!(async { encode_stream(shared.range_stream_for(credentials, request?).await?) });
                answer(counted, work).await
            };
            UnaryCall { future: Box::pin(call::scope_sharing(client, barrier, work)), is_immediate }
        }
        Method::Put => {
            let work = async move {
                let work = pin!(async { encode(shared.put_for(&route.value.credentials, &decode(message)?).await?) });
                answer(counted, work).await
            };
            UnaryCall { future: Box::pin(call::scope(client, work)), is_immediate: false }
        }
        Method::Transaction => {
            let work = async move {
                let credentials = &route.value.credentials;
                let work = pin!(async { encode(shared.transaction_for(credentials, decode(message)?).await?) });
                answer(counted, work).await
            };
            UnaryCall { future: Box::pin(call::scope(client, work)), is_immediate: false }
        }
    }
}

/// A range, and the barrier of its batch if it needs one.
#[inline]
fn decode_range(message: Bytes, barrier: &mut Option<Barrier>) -> (Result<RangeRequest, Status>, Option<Barrier>) {
    let request = decode::<RangeRequest>(message);
    let is_serializable = request.as_ref().is_ok_and(|request| request.serializable);
    (request, (!is_serializable).then(|| Arc::clone(barrier.get_or_insert_default())))
}

/// Answers a call within the time that its client allows. `work` is borrowed, or this future would hold it twice.
async fn answer(call: Call, work: Pin<&mut impl Future<Output = Result<Response, Status>>>) -> Response {
    call.note_received();
    let answer = match call.time_limit() {
        Some(time_limit) => timeout(time_limit, work).await.unwrap_or_else(|_| Err(deadline_exceeded())),
        None => work.await,
    };
    match answer {
        Ok(Response::Message(message)) => {
            call.note_sent();
            Response::Message(message)
        }
        Ok(Response::Http(response)) => Response::Http(call.follow(response)),
        Err(status) => Response::Http(call.follow(status.into_http())),
    }
}

fn encode<M: Message>(mut response: tonic::Response<M>) -> Result<Response, Status> {
    if let Some(pieces) = large::held(response.extensions_mut()) {
        return in_pieces(pieces);
    }
    let bytes = grpc::unary::encode(response.get_ref())?;
    Ok(Response::Message(match call::take_answer() {
        Some(reserved) => with_guard(bytes, reserved),
        None => bytes,
    }))
}

/// On the wire, a stream of one message is the same as a unary response.
fn encode_stream(streamed: Streamed) -> Result<Response, Status> {
    match streamed {
        Streamed::Whole(piece) => encode(tonic::Response::new(piece)),
        Streamed::Pieces(pieces) => {
            let encoder = ProstEncoder::new(BufferSettings::default());
            let pieces = ReceiverStream::new(pieces);
            let compression = SingleMessageCompressionOverride::default();
            in_pieces(Body::new(EncodeBody::new_server(encoder, pieces, None, compression, None)))
        }
    }
}

fn in_pieces(body: Body) -> Result<Response, Status> {
    let mut response = http::Response::new(body);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
    Ok(Response::Http(metering::charged(response, Arc::clone(&call::client()?.account))))
}
