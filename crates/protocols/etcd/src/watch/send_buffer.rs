//! The send buffer of a watch stream: encoded responses up to a bounded number of bytes. Further events wait as history, not as memory.
//!
//! The connection polls the stream's own work where it takes the responses ([`Events`]). So an event costs no task and no queue
//! between the two, and all responses that are there together leave as one piece.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use axum::body::HttpBody;
use axum::http::HeaderMap;
use bytes::{BufMut, Bytes, BytesMut};
use grpc::Gate;
use grpc::budget::{Account, Reserved, SMALL_BYTES, with_guard};
use http_body::Frame;
use prost::Message;
use tonic::{Code, Status};

use crate::wire::etcdserverpb::WatchResponse;

/// Bytes of responses that may wait for the connection; a larger response goes piece by piece.
pub(super) const ROOM_BYTES: usize = 128 * 1024;

/// What stands before a message of gRPC.
const PREFIX_BYTES: usize = 5;

/// About the bytes of a response beside its events.
const FRAME_BYTES: usize = 64;

/// The end at which responses are put in.
pub(crate) struct SendBuffer(Arc<Shared>);

/// The end at which they are taken out.
struct Outgoing(Arc<Shared>);

struct Shared {
    content: Mutex<Content>,
    account: Arc<Account>,
}

#[derive(Default)]
struct Content {
    /// Whole messages as gRPC frames them.
    bytes: Vec<u8>,
    /// Their memory, unless they are few.
    reserved: Option<Reserved>,
    /// Why the stream ends.
    end: Option<Status>,
    /// Waits for room.
    writer: Option<Waker>,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Content> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Content {
    fn has_room(&self, bytes: usize) -> bool {
        self.bytes.is_empty() || self.bytes.len() + bytes <= ROOM_BYTES
    }

    fn has_room_and_memory(&mut self, bytes: usize, account: &Account) -> bool {
        if !self.has_room(bytes) {
            return false;
        }
        if self.bytes.len() + bytes <= SMALL_BYTES {
            return true;
        }
        if self.reserved.is_none() {
            self.reserved = account.try_reserve(ROOM_BYTES);
        }
        self.reserved.is_some()
    }
}

/// Both ends.
fn send_buffer(account: Arc<Account>) -> (SendBuffer, Outgoing) {
    let shared = Arc::new(Shared { content: Mutex::default(), account });
    (SendBuffer(Arc::clone(&shared)), Outgoing(shared))
}

impl SendBuffer {
    /// The memory of the stream's connection.
    pub(crate) fn account(&self) -> &Account {
        &self.0.account
    }

    /// Resolves when nothing waits here. Cancel safe.
    pub(crate) async fn emptied(&self) {
        poll_fn(|context| {
            let mut content = self.0.lock();
            if content.bytes.is_empty() {
                content.reserved = None;
                return Poll::Ready(());
            }
            content.writer = Some(context.waker().clone());
            Poll::Pending
        })
        .await;
    }

    /// Resolves when a response of about so many bytes has room and memory. Cancel safe.
    pub(crate) async fn room(&self, bytes: usize) {
        self.emptied().await;
        if bytes > SMALL_BYTES {
            // Boxed, so that the future of every stream stays small.
            let reserved = Box::pin(self.account().reserve(ROOM_BYTES)).await;
            self.0.lock().reserved = Some(reserved);
        }
    }

    /// Whether a response of about so many bytes has room and memory now.
    pub(crate) fn has_room(&self, bytes: usize) -> bool {
        self.0.lock().has_room_and_memory(bytes, self.account())
    }

    /// Sends the response that `encode` appends, if about `bytes` have room now. `due` responses wait, this one included.
    pub(crate) fn try_encode(&self, bytes: usize, due: usize, encode: impl FnOnce(&mut Vec<u8>)) -> bool {
        let mut content = self.0.lock();
        if !content.has_room_and_memory(bytes, self.account()) {
            return false;
        }
        let start = content.bytes.len();
        let own = FRAME_BYTES + bytes;
        if content.bytes.capacity() < start + own {
            let most = if content.reserved.is_some() { ROOM_BYTES } else { SMALL_BYTES };
            content.bytes.reserve(own.saturating_mul(due).min(most.saturating_sub(start)).max(own));
        }
        content.bytes.extend_from_slice(&[0; PREFIX_BYTES]);
        encode(&mut content.bytes);
        let length =
            u32::try_from(content.bytes.len() - start - PREFIX_BYTES).expect("a large response goes in pieces");
        content.bytes[start + 1..start + PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
        true
    }

    /// Sends a response that has room.
    pub(crate) fn send(&self, response: &WatchResponse) {
        let length = response.encoded_len();
        let Ok(prefix) = u32::try_from(length) else {
            return self.end(Status::internal("a watch response is too large"));
        };
        let mut content = self.0.lock();
        content.bytes.reserve(PREFIX_BYTES + length);
        content.bytes.put_u8(0);
        content.bytes.put_u32(prefix);
        response.encode_raw(&mut content.bytes);
    }

    /// Sends a piece of a large response, once nothing else waits.
    pub(crate) fn put(&self, piece: BytesMut, reserved: Reserved) {
        let mut content = self.0.lock();
        assert!(content.bytes.is_empty(), "a piece waits until the responses before it are taken");
        content.bytes = piece.into();
        content.reserved = Some(reserved);
    }

    /// Says why the stream ends. It waits for nobody: a client that does not read will not miss the reason either.
    pub(crate) fn end(&self, reason: Status) {
        self.0.lock().end.get_or_insert(reason);
    }
}

impl Drop for SendBuffer {
    /// Without a reason the stream ends well.
    fn drop(&mut self) {
        self.end(Status::new(Code::Ok, ""));
    }
}

impl Outgoing {
    /// All responses that wait, or the reason why the stream ends. It needs no waker: only the reader's own poll adds responses.
    fn poll(&self) -> Poll<Result<Bytes, Status>> {
        let mut content = self.0.lock();
        if !content.bytes.is_empty() {
            let capacity = content.bytes.capacity();
            let mut bytes = Bytes::from(std::mem::take(&mut content.bytes));
            if let Some(mut reserved) = content.reserved.take() {
                reserved.resize(capacity);
                bytes = with_guard(bytes, reserved);
            }
            let writer = content.writer.take();
            drop(content);
            if let Some(writer) = writer {
                writer.wake();
            }
            return Poll::Ready(Ok(bytes));
        }
        if let Some(end) = &content.end {
            return Poll::Ready(Err(end.clone()));
        }
        Poll::Pending
    }
}

/// The responses of a stream as the body of an answer, with the work that makes them.
pub(crate) struct Events {
    outgoing: Outgoing,
    serving: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
    /// The connection polls once more after each piece.
    gate: Gate,
    is_over: bool,
}

impl Events {
    /// What `serve` puts in, until it is done. It is dropped with the body.
    pub(crate) fn new<F: Future<Output = ()> + Send + 'static>(
        account: Arc<Account>,
        serve: impl FnOnce(SendBuffer) -> F,
    ) -> Events {
        let (send_buffer, outgoing) = send_buffer(account);
        Events { outgoing, serving: Some(Box::pin(serve(send_buffer))), gate: Gate::default(), is_over: false }
    }
}

impl HttpBody for Events {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        if this.is_over {
            return Poll::Ready(None);
        }

        let mut outgoing = this.outgoing.poll();
        if outgoing.is_pending()
            && let Some(serving) = &mut this.serving
        {
            if this.gate.poll(context, |context| serving.as_mut().poll(context)).is_ready() {
                this.serving = None;
            }
            outgoing = this.outgoing.poll();
        }

        outgoing.map(|next| match next {
            Ok(responses) => Some(Ok(Frame::data(responses))),
            Err(end) => {
                this.is_over = true;
                let mut trailers = HeaderMap::new();
                // Its message is made of what can stand in a header.
                let _ = end.add_header(&mut trailers);
                Some(Ok(Frame::trailers(trailers)))
            }
        })
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::tables::PROTOCOL;

    /// An account with a budget of its own.
    pub(in crate::watch) fn account(limit: usize) -> Arc<Account> {
        let memory = node::Memory::new(limit);
        crate::serve::shared::budget(&memory, limit).account(memory.share(PROTOCOL), ([127, 0, 0, 1], 1).into())
    }

    fn response(bytes: usize) -> WatchResponse {
        WatchResponse { events: vec![Bytes::from(vec![0; bytes])], ..WatchResponse::default() }
    }

    fn poll_once<F: Future + Unpin>(future: &mut F) -> Poll<F::Output> {
        Pin::new(future).poll(&mut Context::from_waker(Waker::noop()))
    }

    /// Sends responses of so many bytes until there is no room; how many there were.
    fn fill(send_buffer: &SendBuffer, bytes: usize) -> usize {
        let mut count = 0;
        while send_buffer.has_room(bytes) {
            send_buffer.send(&response(bytes));
            count += 1;
        }
        count
    }

    #[test]
    fn what_waits_for_a_connection_is_bounded_by_its_bytes() {
        for (bytes, expected) in [(1024, 127), (100_000, 1), (10_000_000, 1)] {
            let (send_buffer, outgoing) = send_buffer(account(1 << 30));
            assert_eq!(fill(&send_buffer, bytes), expected, "{bytes} bytes each");
            let mut next = Box::pin(send_buffer.room(bytes));
            assert!(poll_once(&mut next).is_pending(), "there is more room than allowed");
            let Poll::Ready(Ok(taken)) = outgoing.poll() else { panic!("something waits") };
            assert!(taken.len() > expected * bytes);
            assert!(poll_once(&mut next).is_ready(), "what was taken out gave no room");
            drop(next);
            assert_eq!(fill(&send_buffer, bytes), expected);
        }
    }

    #[test]
    fn a_stream_ends_behind_its_last_response() {
        let mut events = Box::pin(Events::new(account(1 << 30), |send_buffer| async move {
            send_buffer.send(&response(3));
            send_buffer.end(Status::unavailable("the end"));
        }));
        let mut context = Context::from_waker(Waker::noop());
        let mut next = || match events.as_mut().poll_frame(&mut context) {
            Poll::Ready(frame) => frame.map(Result::unwrap),
            Poll::Pending => panic!("the stream is over"),
        };
        // The prefix, then the field of an event with three bytes.
        assert_eq!(next().unwrap().into_data().unwrap()[..], [0, 0, 0, 0, 5, 0x5a, 3, 0, 0, 0]);
        assert_eq!(next().unwrap().into_trailers().unwrap()["grpc-message"], "the%20end");
        assert!(next().is_none());
    }
}
