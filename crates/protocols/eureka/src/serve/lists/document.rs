//! A rendered answer, and the bodies that send it. All connections share its bytes.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::Body;
use bytes::Bytes;
use grpc::budget::{Reserved, with_guard};
use http_body::{Frame, SizeHint};

use super::parts::{self, PART_BYTES, Part};

/// The answer to one query in one format.
pub(super) struct Document {
    parts: Vec<Arc<Part>>,
    gzip: Option<Bytes>,
    /// Whether it has no instance.
    pub(super) is_empty: bool,
    plain_bytes: usize,
    /// The memory of its compressed forms.
    pub(super) packed_bytes: usize,
}

impl Document {
    pub(super) fn new(parts: Vec<Arc<Part>>, offers_gzip: bool, is_empty: bool) -> Document {
        let gzip = offers_gzip.then(|| parts::gzip(&parts));
        let plain_bytes = parts.iter().map(|part| part.plain_bytes()).sum();
        let deflated_bytes: usize = parts.iter().map(|part| size_of::<Part>() + part.deflated_bytes()).sum();
        let packed_bytes = deflated_bytes + gzip.as_ref().map_or(0, Bytes::len);
        Document { parts, gzip, is_empty, plain_bytes, packed_bytes }
    }

    /// The gzip body, if the client accepts one and the document has one.
    pub(super) fn gzip(&self, accepts_gzip: bool) -> Option<&Bytes> {
        if accepts_gzip { self.gzip.as_ref() } else { None }
    }

    /// The memory that a client keeps alive while it does not read, after the caches have dropped the document.
    pub(super) fn held_bytes(&self, accepts_gzip: bool) -> usize {
        self.gzip(accepts_gzip).map_or(self.packed_bytes + self.plain_bytes.min(PART_BYTES), Bytes::len)
    }

    /// The body holds `reserved` until the socket has taken its last byte. `cache_bytes` is the limit of the plain cache.
    pub(super) fn body(self: Arc<Self>, accepts_gzip: bool, reserved: Option<Reserved>, cache_bytes: usize) -> Body {
        if let Some(gzip) = self.gzip(accepts_gzip) {
            return Body::from(with_guard(gzip.clone(), reserved));
        }
        let remaining_bytes = self.plain_bytes;
        Body::new(PlainBody { document: self, next: 0, remaining_bytes, reserved: Arc::new(reserved), cache_bytes })
    }
}

/// Sends one part at a time, so that a connection never holds a whole plain list.
struct PlainBody {
    document: Arc<Document>,
    next: usize,
    remaining_bytes: usize,
    reserved: Arc<Option<Reserved>>,
    cache_bytes: usize,
}

impl http_body::Body for PlainBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let body = self.get_mut();
        let Some(part) = body.document.parts.get(body.next) else { return Poll::Ready(None) };
        let plain = part.plain(body.cache_bytes);
        body.next += 1;
        body.remaining_bytes -= plain.len();
        Poll::Ready(Some(Ok(Frame::data(with_guard(plain, Arc::clone(&body.reserved))))))
    }

    fn is_end_stream(&self) -> bool {
        self.remaining_bytes == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.remaining_bytes as u64)
    }
}
