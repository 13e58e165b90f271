//! The fast path for Range, Put and Txn, which make up nearly all traffic. They are decoded and encoded here, without `tonic`. An unusual
//! call goes to the services instead.

use std::pin::{Pin, pin};
use std::sync::Arc;

use axum::http::{self, HeaderValue, header};
use bytes::Bytes;
use grpc::RequestHead;
use grpc::budget::with_guard;
use grpc::unary::{CONTENT_TYPE, Response, Route, UnaryCall, decode};
use prost::Message;
use tokio::time::timeout;
use tonic::Status;

use super::call::{self, Barrier, Client, CommonName};
use super::{Credentials, Shared, large, leader, metering};
use crate::metrics::calls::{Call, Counters, deadline_exceeded};
use crate::wire::codec::{ELEMENT_BYTES, elements};
use crate::wire::etcdserverpb::{RangeRequest, TxnRequest};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Method {
    Range,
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
            let request = decode::<RangeRequest>(message);
            let is_immediate = request.as_ref().is_ok_and(|request| request.serializable);
            let barrier = (!is_immediate).then(|| Arc::clone(barrier.get_or_insert_default()));
            let work = async move {
                let work = pin!(async { encode(shared.range_for(&route.value.credentials, request?).await?) });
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
        let mut response = http::Response::new(pieces);
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
        return Ok(Response::Http(metering::charged(response, Arc::clone(&call::client()?.account))));
    }
    let bytes = grpc::unary::encode(response.get_ref())?;
    Ok(Response::Message(match call::take_answer() {
        Some(reserved) => with_guard(bytes, reserved),
        None => bytes,
    }))
}
