//! Small calls that make up nearly all traffic: a message of a few kilobytes, and an answer to it. They are decoded and encoded here.
//! Whatever is unusual about a call leaves it to the services as they stand behind all other paths.

use std::pin::{Pin, pin};
use std::sync::{Arc, LazyLock};

use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use bytes::{Buf as _, BufMut as _, Bytes};
use http2::{RequestHead, ResponsePart, header_block, trailer_block};
use prost::Message;
use tokio::time::timeout;
use tonic::Status;

use super::Service;
use crate::budget::call::{self, Barrier, Client};
use crate::budget::holding;
use crate::serve::calls::{Call, Counters, deadline_exceeded};
use crate::serve::connections::CommonName;
use crate::serve::{Credentials, ENCODING, Shared, large, leader, metering};
use crate::wire::etcdserverpb::RangeRequest;

/// What stands before a message of gRPC: whether it is compressed, and its length.
pub(super) const PREFIX: usize = 5;

const CONTENT_TYPE: &str = "application/grpc";

/// A method that is served here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    Range,
    Put,
    Transaction,
}

/// How a call is answered.
pub(super) enum Answer {
    /// By one message, with what stands before it.
    Message(Bytes),
    /// By a refusal, or by a message in pieces.
    Other(Response<Body>),
}

/// What the head of a small call says. Clients repeat their heads, so a connection keeps it for the next call.
pub(super) struct Known {
    pub(super) head: Arc<RequestHead>,
    pub(super) method: Method,
    counters: Counters,
    credentials: Credentials,
    requires_leader: bool,
}

impl Known {
    /// `None` if calls with this head are never served here.
    pub(super) fn of(head: &Arc<RequestHead>, shared: &Shared, name: &CommonName) -> Option<Known> {
        let path = std::str::from_utf8(&head.path).ok()?;
        let method = match path {
            "/etcdserverpb.KV/Range" => Method::Range,
            "/etcdserverpb.KV/Put" => Method::Put,
            "/etcdserverpb.KV/Txn" => Method::Transaction,
            _ => return None,
        };
        let headers = &head.headers;
        let is_grpc =
            headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(CONTENT_TYPE.as_bytes()));
        let is_plain = headers.get(ENCODING).is_none_or(|encoding| encoding == "identity");
        if head.method != "POST" || !is_grpc || !is_plain {
            return None;
        }
        Some(Known {
            head: Arc::clone(head),
            method,
            counters: Counters::of(shared, path, headers)?,
            credentials: Credentials::shown(headers, Some(name)),
            requires_leader: leader::requires_leader(headers),
        })
    }

    /// Whether such a call is served here at present.
    pub(super) fn is_served(&self, shared: &Shared) -> bool {
        (!self.requires_leader || shared.handle.status().leader.is_some()) && shared.handle.has_caught_up()
    }
}

/// The message, if these bytes are one that is whole and not compressed.
pub(super) fn message(mut data: &[u8]) -> Option<&[u8]> {
    if data.len() < PREFIX || data.get_u8() != 0 {
        return None;
    }
    (data.get_u32() as usize == data.len()).then_some(data)
}

/// The work of a call.
pub(super) struct Begun {
    pub(super) work: Pin<Box<dyn Future<Output = Answer> + Send>>,
    /// It seldom waits for anything.
    pub(super) is_prompt: bool,
}

/// Begins a call. `barrier` is that of the reads that arrived with it. Each method has its own future, as small as it can be.
pub(super) fn begin(
    service: Arc<Service>,
    client: Arc<Client>,
    known: Arc<Known>,
    message: Bytes,
    barrier: &mut Option<Barrier>,
) -> Begun {
    let counted = known.counters.begin();
    match known.method {
        Method::Range => {
            let request = decode::<RangeRequest>(message);
            let is_prompt = request.as_ref().is_ok_and(|request| request.serializable);
            let barrier = (!is_prompt).then(|| Arc::clone(barrier.get_or_insert_default()));
            let work = async move {
                let work = pin!(async { encode(service.shared.range_for(&known.credentials, request?).await?) });
                answer(counted, work).await
            };
            Begun { work: Box::pin(call::scope_sharing(client, barrier, work)), is_prompt }
        }
        Method::Put => {
            let work = async move {
                let work = pin!(async { encode(service.shared.put_for(&known.credentials, &decode(message)?).await?) });
                answer(counted, work).await
            };
            Begun { work: Box::pin(call::scope(client, work)), is_prompt: false }
        }
        Method::Transaction => {
            let work = async move {
                let (shared, credentials) = (&service.shared, &known.credentials);
                let work = pin!(async { encode(shared.transaction_for(credentials, decode(message)?).await?) });
                answer(counted, work).await
            };
            Begun { work: Box::pin(call::scope(client, work)), is_prompt: false }
        }
    }
}

/// Answers a call within the time that its client allows. `work` is borrowed, or this future would hold it twice.
async fn answer(call: Call, work: Pin<&mut impl Future<Output = Result<Answer, Status>>>) -> Answer {
    call.note_received();
    let answer = match call.time_limit() {
        Some(time_limit) => timeout(time_limit, work).await.unwrap_or_else(|_| Err(deadline_exceeded())),
        None => work.await,
    };
    match answer {
        Ok(Answer::Message(message)) => {
            call.note_sent();
            Answer::Message(message)
        }
        Ok(Answer::Other(response)) => Answer::Other(call.follow(response)),
        Err(status) => Answer::Other(call.follow(status.into_http())),
    }
}

fn decode<M: Message + Default>(message: Bytes) -> Result<M, Status> {
    M::decode(message).map_err(|error| Status::internal(error.to_string()))
}

fn encode<M: Message>(mut response: tonic::Response<M>) -> Result<Answer, Status> {
    if let Some(pieces) = large::held(response.extensions_mut()) {
        let mut response = Response::new(pieces);
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
        return Ok(Answer::Other(metering::charged(response, Arc::clone(&call::client()?.account))));
    }
    let message = response.get_ref();
    let length = message.encoded_len();
    // A `Vec` takes the single bytes of numbers without a call for each.
    let mut bytes = Vec::with_capacity(PREFIX + length);
    bytes.put_u8(0);
    let length = u32::try_from(length).map_err(|_| Status::resource_exhausted("the answer is too large"))?;
    bytes.put_u32(length);
    message.encode_raw(&mut bytes);
    Ok(Answer::Message(match call::take_answer() {
        Some(reserved) => holding(bytes.into(), reserved),
        None => bytes.into(),
    }))
}

/// What stands around a message that answers a call.
static AROUND: LazyLock<[Bytes; 2]> = LazyLock::new(|| {
    let kind = HeaderMap::from_iter([(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE))]);
    let status =
        HeaderMap::from_iter([(header::HeaderName::from_static("grpc-status"), HeaderValue::from_static("0"))]);
    [header_block(StatusCode::OK, &kind), trailer_block(&status)]
});

/// All parts of an answer that is one message.
pub(super) fn parts(message: Bytes) -> [ResponsePart; 3] {
    let [head, status] = &*AROUND;
    [
        ResponsePart::Head(Bytes::from_static(head)),
        ResponsePart::Data(message),
        ResponsePart::Last(Bytes::from_static(status)),
    ]
}
