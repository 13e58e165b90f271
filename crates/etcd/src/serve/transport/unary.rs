//! Small calls that make up nearly all traffic: a message of a few kilobytes, and an answer to it. They are decoded and encoded here.
//! Whatever is unusual about a call leaves it to the services as they stand behind all other paths.

use std::sync::{Arc, LazyLock};

use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use http2::{Head, Part, head_block, trailer_block};
use prost::Message;
use tokio::time::timeout;
use tonic::Status;

use crate::budget::{call, holding};
use crate::serve::calls::{Call, late};
use crate::serve::connections::CertifiedName;
use crate::serve::{Credentials, Door, ENCODING, large, leader, metering};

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

impl Method {
    /// The method of a call, if it is served here.
    pub(super) fn of(head: &Head, door: &Door) -> Option<Method> {
        let method = match &head.path[..] {
            b"/etcdserverpb.KV/Range" => Method::Range,
            b"/etcdserverpb.KV/Put" => Method::Put,
            b"/etcdserverpb.KV/Txn" => Method::Transaction,
            _ => return None,
        };
        let headers = &head.headers;
        let is_grpc =
            headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(CONTENT_TYPE.as_bytes()));
        let is_plain = headers.get(ENCODING).is_none_or(|encoding| encoding == "identity");
        let is_led = || !leader::requires_leader(headers) || door.handle.status().leader.is_some();
        (head.method == "POST" && is_grpc && is_plain && is_led() && door.handle.has_caught_up()).then_some(method)
    }
}

/// The message, if these bytes are one that is whole and not compressed.
pub(super) fn message(mut data: Bytes) -> Option<Bytes> {
    if data.len() < PREFIX || data.get_u8() != 0 {
        return None;
    }
    (data.get_u32() as usize == data.len()).then_some(data)
}

/// Answers a call.
pub(super) async fn answer(door: &Door, method: Method, head: &Head, name: &CertifiedName, message: Bytes) -> Answer {
    let path = std::str::from_utf8(&head.path).expect("it is the path of a method");
    let call = Call::begin(door, path, &head.headers).expect("the API has the method");
    call.note_received();
    let credentials = Credentials::shown(&head.headers, Some(name));
    let work = async {
        match method {
            Method::Range => encode(door.range_for(&credentials, decode(message)?).await?),
            Method::Put => encode(door.put_for(&credentials, &decode(message)?).await?),
            Method::Transaction => encode(door.transaction_for(&credentials, decode(message)?).await?),
        }
    };
    let answer = match call.patience() {
        Some(patience) => timeout(patience, work).await.unwrap_or_else(|_| Err(late())),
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
    let mut bytes = BytesMut::with_capacity(PREFIX + length);
    bytes.put_u8(0);
    let length = u32::try_from(length).map_err(|_| Status::resource_exhausted("the answer is too large"))?;
    bytes.put_u32(length);
    message.encode_raw(&mut bytes);
    Ok(Answer::Message(match call::take_answer() {
        Some(reserved) => holding(bytes.freeze(), reserved),
        None => bytes.freeze(),
    }))
}

/// What stands around a message that answers a call.
static AROUND: LazyLock<[Bytes; 2]> = LazyLock::new(|| {
    let kind = HeaderMap::from_iter([(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE))]);
    let status =
        HeaderMap::from_iter([(header::HeaderName::from_static("grpc-status"), HeaderValue::from_static("0"))]);
    [head_block(StatusCode::OK, &kind), trailer_block(&status)]
});

/// All parts of an answer that is one message.
pub(super) fn parts(message: Bytes) -> [Part; 3] {
    let [head, status] = &*AROUND;
    [Part::Head(head.clone()), Part::Data(message), Part::Last(status.clone())]
}
