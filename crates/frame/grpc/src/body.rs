//! The body of a request on its way from the connection to a service, which may read it on another task. Bytes count against the
//! window of their stream until the service takes them.
//!
//! The first piece is only the prefix of a message, which says how much memory it needs. A service that reads on has that memory.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use axum::body::HttpBody;
use bytes::{Bytes, BytesMut};
use http_body::Frame;
use tonic::Status;

use crate::message::PREFIX;
use crate::wake_queue::WakeQueue;

/// The end at which the connection puts pieces in. Without it nothing more comes.
pub(crate) struct BodySender(Arc<Shared>);

/// The end at which a service takes them out.
pub(crate) struct RequestBody(Arc<Shared>);

struct Shared {
    stream: u32,
    queue: Arc<WakeQueue>,
    content: Mutex<Content>,
}

#[derive(Default)]
struct Content {
    pieces: VecDeque<Bytes>,
    /// Short pieces behind those, joined: each piece costs memory beside its bytes.
    short: BytesMut,
    end: Option<End>,
    /// The service reads no more.
    is_dropped: bool,
    reader: Option<Waker>,
    /// Bytes of the first prefix that the service took.
    prefix_taken: usize,
    is_admitted: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum End {
    Complete,
    /// The client gave up, or is gone.
    Cancelled,
}

/// Both ends of a request's body.
pub(crate) fn body(stream: u32, queue: &Arc<WakeQueue>) -> (BodySender, RequestBody) {
    let shared = Arc::new(Shared { stream, queue: Arc::clone(queue), content: Mutex::default() });
    (BodySender(Arc::clone(&shared)), RequestBody(shared))
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Content> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn end(&self, end: End) {
        let mut content = self.lock();
        if content.end.is_none() {
            content.end = Some(end);
            wake(content);
        }
    }
}

fn wake(mut content: MutexGuard<'_, Content>) {
    let reader = content.reader.take();
    drop(content);
    if let Some(reader) = reader {
        reader.wake();
    }
}

/// Shorter pieces are copied: a slice keeps the whole buffer that it was read into.
const COPIED_BYTES: usize = 4096;

impl Content {
    fn push(&mut self, piece: Bytes) {
        let is_short = piece.len() < COPIED_BYTES;
        if !self.short.is_empty() && (!is_short || self.short.len() >= COPIED_BYTES) {
            self.pieces.push_back(std::mem::take(&mut self.short).freeze());
        }
        if is_short {
            self.short.extend_from_slice(&piece);
        } else {
            self.pieces.push_back(piece);
        }
    }

    fn pop(&mut self) -> Option<Bytes> {
        self.pieces.pop_front().or_else(|| (!self.short.is_empty()).then(|| std::mem::take(&mut self.short).freeze()))
    }

    /// The next piece for the service, and whether this request admits the stream.
    fn next(&mut self) -> (Option<Bytes>, bool) {
        if self.prefix_taken == PREFIX {
            return (self.pop(), !std::mem::replace(&mut self.is_admitted, true) && self.end.is_none());
        }
        let Some(mut piece) = self.pop() else { return (None, false) };
        let prefix = piece.split_to(piece.len().min(PREFIX - self.prefix_taken));
        self.prefix_taken += prefix.len();
        if !piece.is_empty() {
            self.pieces.push_front(piece);
        }
        (Some(prefix), false)
    }
}

impl BodySender {
    /// Whether more than `bytes` wait for the service.
    pub(crate) fn exceeds(&self, bytes: usize) -> bool {
        let content = self.0.lock();
        content.short.len() + content.pieces.iter().map(Bytes::len).sum::<usize>() > bytes
    }

    pub(crate) fn put(&self, piece: Bytes) {
        let mut content = self.0.lock();
        if content.is_dropped {
            drop(content);
            self.0.queue.note_taken(self.0.stream, piece.len());
        } else if !piece.is_empty() {
            content.push(piece);
            wake(content);
        }
    }

    /// The request is complete.
    pub(crate) fn complete(&self) {
        self.0.end(End::Complete);
    }
}

impl Drop for BodySender {
    fn drop(&mut self) {
        self.0.end(End::Cancelled);
    }
}

impl HttpBody for RequestBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let mut content = self.0.lock();
        let (piece, admits) = content.next();
        if admits {
            self.0.queue.note_admitted(self.0.stream);
        }
        if let Some(piece) = piece {
            drop(content);
            self.0.queue.note_taken(self.0.stream, piece.len());
            return Poll::Ready(Some(Ok(Frame::data(piece))));
        }
        match content.end {
            Some(End::Complete) => Poll::Ready(None),
            Some(End::Cancelled) => Poll::Ready(Some(Err(Status::cancelled("the client cancelled the call")))),
            None => {
                content.reader = Some(context.waker().clone());
                Poll::Pending
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        let content = self.0.lock();
        content.pieces.is_empty() && content.short.is_empty() && content.end == Some(End::Complete)
    }
}

impl Drop for RequestBody {
    fn drop(&mut self) {
        let mut content = self.0.lock();
        content.is_dropped = true;
        let left: usize = std::iter::from_fn(|| content.pop()).map(|piece| piece.len()).sum();
        drop(content);
        if left > 0 {
            self.0.queue.note_taken(self.0.stream, left);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_pieces_are_joined_and_keep_their_order() {
        let lengths = [vec![1; COPIED_BYTES + 2], vec![COPIED_BYTES, 3]].concat();
        let sent: Vec<Bytes> =
            (0..=u8::MAX).cycle().zip(lengths).map(|(byte, length)| vec![byte; length].into()).collect();
        let mut content = Content::default();
        sent.iter().for_each(|piece| content.push(piece.clone()));
        let taken: Vec<Bytes> = std::iter::from_fn(|| content.pop()).collect();
        assert_eq!(taken.iter().map(Bytes::len).collect::<Vec<_>>(), [COPIED_BYTES, 2, COPIED_BYTES, 3]);
        assert_eq!(taken.concat(), sent.concat());
    }
}
