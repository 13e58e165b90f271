//! Reads that are too large to lie in memory: one message like any other, but measured first and then made and sent piece
//! by piece, all of one view. A client that reads slowly holds a thread and a few pieces, and nobody else. It knows
//! ranges and transactions that only read, and nothing of connections.
//!
//! The service gives back an empty message with the pieces beside it ([`Held`]); a layer around all services puts them in
//! the place of its body ([`unfold`]). The gateway takes its pieces by [`text`].

use std::ops::ControlFlow;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::Extensions;
use axum::middleware::Next;
use bytes::{Bytes, BytesMut};
use http_body::{Frame, SizeHint};
use node::View;
use tokio::sync::oneshot;
use tonic::{Code, Response, Status};

use super::Shared;
use super::chunks::{ChunkReceiver, ChunkSender};
use super::layout::{Format, Layout};
use crate::error::{MESSAGE_LIMIT, Refusal};
use crate::prepare;
use crate::serve::call;
use crate::wire::etcdserverpb::{RangeRequest, RangeResponse, TxnRequest, TxnResponse};

/// Answers up to this are made in one go, and hold no thread while they are sent.
pub(super) const WHOLE_BYTES: usize = 1024 * 1024;

/// The memory of an answer while it is sent: a whole one, or the largest usual value with the pieces before it.
pub(super) const HELD_BYTES: usize = 2 * WHOLE_BYTES;

/// Pieces of a larger one.
const PIECE_BYTES: usize = 64 * 1024;

/// Pieces that may wait for the connection.
const PIECES_AHEAD: usize = 4;

/// The pieces of a message.
pub(crate) struct Large {
    pieces: ChunkReceiver<Bytes>,
    /// Bytes that are still to come.
    left: usize,
    ended: bool,
    format: Format,
}

/// The body of an answer on its way out of a service.
#[derive(Clone)]
struct Held(Arc<Mutex<Option<Body>>>);

/// The same with JSON. It passes the gateway's gRPC client beside the empty message.
#[derive(Clone)]
struct Text(Held);

impl Held {
    fn new(body: Body) -> Held {
        Held(Arc::new(Mutex::new(Some(body))))
    }

    fn take(&self) -> Option<Body> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

/// Takes the length of a body, or the reason why there is none.
type LengthSender = oneshot::Sender<Result<usize, Status>>;

/// The bytes to reserve for an answer in pieces. The gateway's reservations are multiplied for copies that it does not make here.
pub(super) fn reservation(working_bytes: usize) -> usize {
    HELD_BYTES.saturating_add(working_bytes) / if call::is_json() { call::JSON_FACTOR } else { 1 }
}

/// Answers a range piece by piece.
pub(super) async fn range(
    shared: &Shared,
    view: Arc<View>,
    request: RangeRequest,
) -> Result<Response<RangeResponse>, Status> {
    let header = shared.header_at(crate::tables::signed(view.revision()), view.term);
    answer(shared, move |format, length, pieces| {
        send(Layout::of_range(&view.state, format, &request, header), length, pieces);
    })
    .await
}

/// Answers a transaction that only reads, piece by piece.
pub(super) async fn transaction(
    shared: &Shared,
    view: Arc<View>,
    request: TxnRequest,
) -> Result<Response<TxnResponse>, Status> {
    let header = Some(shared.header_at(crate::tables::signed(view.revision()), view.term));
    let metrics = Arc::clone(&shared.metrics);
    answer(shared, move |format, length, pieces| {
        let layout = match prepare::outline(&view.state, &request) {
            Ok(outline) => {
                metrics.transaction(&request, &outline);
                let outline = TxnResponse { header, ..outline };
                Layout::of_transaction(&view.state, format, &request, &outline, &|| pieces.is_abandoned())
            }
            Err(refusal) => Err(refusal.into()),
        };
        send(layout, length, pieces);
    })
    .await
}

async fn answer<M: Default>(
    shared: &Shared,
    work: impl FnOnce(Format, LengthSender, ChunkSender<Bytes>) + Send + 'static,
) -> Result<Response<M>, Status> {
    let format = if call::is_json() { Format::Json } else { Format::Grpc };
    let (tell_length, length) = oneshot::channel::<Result<usize, Status>>();
    let (sender, pieces) = shared.pieces(PIECES_AHEAD, shared.handle.slow_reader());
    shared.spawn_background(move || work(format, tell_length, sender)).await?;
    let left = length.await.map_err(|_| Refusal::Stopped)?.inspect_err(|status| {
        if status.code() == Code::ResourceExhausted {
            call::note_limit(MESSAGE_LIMIT);
        }
    })?;
    let body = Body::new(Large { pieces, left, ended: false, format });
    let mut response = Response::new(M::default());
    if format == Format::Json {
        response.extensions_mut().insert(Text(Held::new(body)));
    } else {
        hold(response.extensions_mut(), body);
    }
    Ok(response)
}

/// Says how long the body is, and makes it.
fn send(layout: Result<Layout<'_>, Status>, length: LengthSender, mut pieces: ChunkSender<Bytes>) {
    let layout = match layout {
        Ok(layout) => layout,
        // The client may be gone.
        Err(status) => return drop(length.send(Err(status))),
    };

    let bytes = layout.bytes();
    if length.send(Ok(bytes)).is_err() {
        return;
    }

    let capacity = if bytes <= WHOLE_BYTES { bytes } else { 2 * PIECE_BYTES };
    let piece_bytes = if bytes <= WHOLE_BYTES { usize::MAX } else { PIECE_BYTES };
    let mut buffer = BytesMut::with_capacity(capacity);
    let is_whole = layout.write(&mut buffer, |buffer| {
        // A large value goes in several pieces, so the next one is not copied before it has nearly left.
        while buffer.len() >= piece_bytes {
            if !pieces.send(buffer.split_to(buffer.len().min(2 * piece_bytes)).freeze()) {
                return ControlFlow::Break(());
            }
        }
        // Ranges that sort much and show little may never fill a piece.
        if pieces.is_abandoned() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });

    if is_whole && !buffer.is_empty() {
        // A client that left needs no end.
        pieces.send(buffer.freeze());
    }
}

/// Puts the pieces of a large answer in the place of its empty one.
pub(super) async fn unfold(request: Request, next: Next) -> axum::response::Response {
    let mut response = next.run(request).await;
    if let Some(body) = held(response.extensions_mut()) {
        *response.body_mut() = body;
    }
    response
}

/// Gives an answer a body that takes the place of its message: whole frames of gRPC, and the status behind them.
pub(super) fn hold(extensions: &mut Extensions, body: Body) {
    extensions.insert(Held::new(body));
}

/// The body that an answer was given.
pub(super) fn held(extensions: &mut Extensions) -> Option<Body> {
    extensions.remove::<Held>()?.take()
}

/// The JSON that stands for the empty message of a large answer to the gateway.
pub(super) fn text(extensions: &mut Extensions) -> Option<Body> {
    extensions.remove::<Text>()?.0.take()
}

impl HttpBody for Large {
    type Data = Bytes;
    type Error = Status;

    /// The pieces, and that the call succeeded. One that stops before its end is broken off: the client must not take it
    /// for whole.
    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let large = self.get_mut();
        if large.left == 0 {
            let trailers = axum::http::HeaderMap::from_iter([(
                axum::http::HeaderName::from_static("grpc-status"),
                axum::http::HeaderValue::from_static("0"),
            )]);
            let ended = std::mem::replace(&mut large.ended, true);
            return Poll::Ready((!ended && large.format == Format::Grpc).then(|| Ok(Frame::trailers(trailers))));
        }
        large.pieces.poll_recv(context).map(|piece| match piece {
            Some(Ok(piece)) => {
                large.left -= piece.len();
                Some(Ok(Frame::data(piece)))
            }
            Some(Err(reason)) => Some(Err(reason)),
            None => Some(Err(Refusal::Stopped.into())),
        })
    }

    fn size_hint(&self) -> SizeHint {
        if self.format == Format::Json { SizeHint::with_exact(self.left as u64) } else { SizeHint::default() }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use prost::Message as _;
    use state::{LeaseId, State};
    use tokio::sync::Semaphore;

    use super::*;
    use crate::serve::chunks::pieces;
    use crate::tables::{KEYS, TABLES};
    use crate::wire::etcdserverpb::{RequestOp, ResponseHeader, request_op};

    const COUNT: u32 = 100_000;
    const FRAME_BYTES: usize = 5;

    /// Pieces of an answer whose place nobody else needs.
    fn unhurried(runtime: &tokio::runtime::Runtime) -> (ChunkSender<Bytes>, ChunkReceiver<Bytes>) {
        let _within = runtime.enter();
        pieces(PIECES_AHEAD, &Arc::new(Semaphore::new(1)), 1, Duration::ZERO, Box::pin(std::future::pending()))
    }

    fn pieces_of(state: &State, request: &RangeRequest) -> (usize, Vec<Bytes>) {
        let (tell_length, length) = oneshot::channel();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let (sender, mut pieces) = unhurried(&runtime);
        let reader = std::thread::spawn(move || {
            let mut all = Vec::new();
            while let Some(piece) = pieces.blocking_recv() {
                all.push(piece.unwrap());
            }
            all
        });
        let header = ResponseHeader { raft_term: 7, ..ResponseHeader::default() };
        send(Layout::of_range(state, Format::Grpc, request, header), tell_length, sender);
        (length.blocking_recv().unwrap().unwrap(), reader.join().unwrap())
    }

    /// However many keys there are: what lies in memory is a few pieces.
    #[test]
    fn a_large_range_is_one_message_in_small_pieces() {
        let mut state = State::new(TABLES);
        let mut transaction = state.begin(0);
        for key in 0..COUNT {
            transaction.put(KEYS, &key.to_be_bytes(), &[b'v'; 50], LeaseId::NONE);
        }
        transaction.finish();
        let all = RangeRequest { key: "\0".into(), range_end: "\0".into(), ..RangeRequest::default() };
        let sorted = RangeRequest { sort_order: 2, sort_target: 4, limit: 60_000, ..all.clone() };
        for (request, count, more) in [(all, COUNT, false), (sorted, 60_000, true)] {
            let (bytes, pieces) = pieces_of(&state, &request);
            assert!(pieces.iter().all(|piece| piece.len() <= 2 * PIECE_BYTES) && pieces.len() > 20);
            let message = pieces.concat();
            assert_eq!(message.len(), bytes);
            assert_eq!(message[..FRAME_BYTES], [&[0][..], &u32::try_from(bytes - 5).unwrap().to_be_bytes()].concat());
            let answer = RangeResponse::decode(&message[FRAME_BYTES..]).unwrap();
            assert_eq!((answer.kvs.len(), answer.count, answer.more), (count as usize, i64::from(COUNT), more));
            assert_eq!(answer.header.unwrap().raft_term, 7);
        }
    }

    #[test]
    fn a_refusal_is_told_before_anything_is_sent() {
        let state = State::new(TABLES);
        let (tell_length, length) = oneshot::channel();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let (sender, mut pieces) = unhurried(&runtime);
        let future = RangeRequest { key: "a".into(), revision: 99, ..RangeRequest::default() };
        send(Layout::of_range(&state, Format::Grpc, &future, ResponseHeader::default()), tell_length, sender);
        assert_eq!(length.blocking_recv().unwrap().unwrap_err().message(), Refusal::FutureRevision.text());
        assert!(pieces.try_recv().is_err());
    }

    #[test]
    fn a_transaction_is_not_measured_for_a_client_that_left() {
        let state = State::new(TABLES);
        let range = request_op::Request::RequestRange(RangeRequest { key: "a".into(), ..RangeRequest::default() });
        let request = TxnRequest { success: vec![RequestOp { request: Some(range) }], ..TxnRequest::default() };
        let outline = prepare::outline(&state, &request).unwrap();
        for has_left in [false, true] {
            assert_eq!(
                Layout::of_transaction(&state, Format::Grpc, &request, &outline, &|| has_left).is_err(),
                has_left
            );
        }
    }

    #[tokio::test]
    async fn a_cut_body_announces_its_whole_length_and_ends_with_an_error() {
        let (sender, pieces) = tokio::sync::mpsc::channel(1);
        sender.try_send(Ok(Bytes::from_static(b"{}"))).unwrap();
        drop(sender);
        let body = Body::new(Large { pieces, left: 9, ended: false, format: Format::Json });
        assert_eq!(body.size_hint().exact(), Some(9));
        axum::body::to_bytes(body, usize::MAX).await.unwrap_err();
    }
}
