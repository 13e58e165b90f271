//! The fast path for unary calls: one uncompressed message in one frame, and a response to it.

use std::sync::{Arc, LazyLock};

use axum::body::Body;
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use bytes::{Buf as _, BufMut as _, Bytes};
use frontend::BoxFuture;
use http2::{RequestHead, ResponsePart, header_block, trailer_block};
use prost::Message;
use tonic::Status;

use crate::message::PREFIX;

/// The content type of gRPC.
pub const CONTENT_TYPE: &str = "application/grpc";

/// The header that names the compression of a call's messages.
pub const ENCODING: &str = "grpc-encoding";

/// A head that [`crate::Handler::route`] selected. Clients repeat their heads, so a connection keeps it for the next call.
pub struct Route<T> {
    pub(crate) head: Arc<RequestHead>,
    /// The handler's result for this head.
    pub value: T,
}

/// A call that has begun.
pub struct UnaryCall {
    /// Computes the response. It is dropped if the client cancels the call.
    pub future: BoxFuture<'static, Response>,
    /// The future is usually ready at its first poll. The connection then allocates no waker for it.
    pub is_immediate: bool,
}

/// The response to a call.
pub enum Response {
    /// One message with its prefix, see [`encode`]. The status is OK.
    Message(Bytes),
    /// An error, or a message in chunks.
    Http(axum::http::Response<Body>),
}

/// Decodes a request.
///
/// # Errors
/// `INTERNAL`, as gRPC specifies for a message that cannot be parsed.
pub fn decode<M: Message + Default>(message: Bytes) -> Result<M, Status> {
    M::decode(message).map_err(|error| Status::internal(error.to_string()))
}

/// Encodes a message behind its prefix.
///
/// # Errors
/// `RESOURCE_EXHAUSTED`, if it has 4 GiB or more.
pub fn encode<M: Message>(message: &M) -> Result<Bytes, Status> {
    let length = message.encoded_len();
    let prefix = u32::try_from(length).map_err(|_| Status::resource_exhausted("the answer is too large"))?;
    // A `Vec` takes the single bytes of numbers without a call for each.
    let mut bytes = Vec::with_capacity(PREFIX + length);
    bytes.put_u8(0);
    bytes.put_u32(prefix);
    message.encode_raw(&mut bytes);
    Ok(bytes.into())
}

/// Whether a head begins a gRPC call without compression, which no web page has sent.
pub(crate) fn is_plain_call(head: &RequestHead) -> bool {
    let content_type = head.headers.get(header::CONTENT_TYPE);
    head.method == "POST"
        && content_type.is_some_and(|kind| kind.as_bytes().starts_with(CONTENT_TYPE.as_bytes()))
        && head.headers.get(ENCODING).is_none_or(|encoding| encoding == "identity")
        && !head.headers.contains_key(header::ORIGIN)
}

/// The message, if these bytes are exactly one uncompressed message.
#[inline]
pub(crate) fn message(mut data: &[u8]) -> Option<&[u8]> {
    if data.len() < PREFIX || data.get_u8() != 0 {
        return None;
    }
    (data.get_u32() as usize == data.len()).then_some(data)
}

/// The headers and the trailers of a successful response.
static HEADER_BLOCKS: LazyLock<[Bytes; 2]> = LazyLock::new(|| {
    let kind = HeaderMap::from_iter([(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE))]);
    let status = HeaderMap::from_iter([(HeaderName::from_static("grpc-status"), HeaderValue::from_static("0"))]);
    [header_block(StatusCode::OK, &kind), trailer_block(&status)]
});

/// All parts of a response that is one message.
#[inline]
pub(crate) fn parts(message: Bytes) -> [ResponsePart; 3] {
    let [head, status] = HEADER_BLOCKS.each_ref().map(|block| Bytes::from_static(block));
    [ResponsePart::Head(head), ResponsePart::Data(message), ResponsePart::Last(status)]
}
