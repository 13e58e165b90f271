//! The KV service.

use std::sync::Arc;
use std::time::Instant;

use node::{Unconfirmed, View};
use prost::Message as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codegen::BoxStream;
use tonic::{Code, Request, Response, Status};

use super::audit;
use super::chunks::{ChunkReceiver, ChunkSender};
use super::{Credentials, Shared, large};
use crate::auth::Caller;
use crate::auth::authorize;
use crate::error::{Refusal, status_of_read_failure, unconfirmed};
use crate::metrics::Metrics;
use crate::prepare::alarms;
use crate::prepare::validation;
use crate::prepare::{self, Cost, reply};
use crate::range;
use crate::serve::call;
use crate::tables::signed;
use crate::wire::etcdserverpb::kv_server::Kv;
use crate::wire::etcdserverpb::range_request::{SortOrder, SortTarget};
use crate::wire::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse,
    RangeRequest, RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
};

/// Pieces of a streamed range that may wait for the client.
const PIECES_AHEAD: usize = 2;

/// Memory of such a piece, beyond which it takes no further key.
const PIECE_BYTES: usize = 1024 * 1024;

/// The response to a `RangeStream`.
pub(super) enum Streamed {
    /// A small result is one piece. It needs no thread, and only its own memory.
    Whole(RangeStreamResponse),
    Pieces(ChunkReceiver<RangeStreamResponse>),
}

/// How far a read came at once.
enum Read<T> {
    Done(T),
    /// It needs a thread of its own, and this view.
    Large(Arc<View>),
}

#[tonic::async_trait]
impl Kv for Shared {
    type RangeStreamStream = BoxStream<RangeStreamResponse>;

    async fn range(&self, request: Request<RangeRequest>) -> Result<Response<RangeResponse>, Status> {
        self.range_for(&Credentials::of(&request), request.into_inner()).await
    }

    async fn range_stream(&self, request: Request<RangeRequest>) -> Result<Response<Self::RangeStreamStream>, Status> {
        Ok(Response::new(match self.range_stream_for(&Credentials::of(&request), request.into_inner()).await? {
            Streamed::Whole(piece) => Box::pin(tokio_stream::once(Ok(piece))),
            Streamed::Pieces(pieces) => Box::pin(ReceiverStream::new(pieces)),
        }))
    }

    async fn put(&self, request: Request<PutRequest>) -> Result<Response<PutResponse>, Status> {
        self.put_for(&Credentials::of(&request), request.get_ref()).await
    }

    async fn delete_range(
        &self,
        request: Request<DeleteRangeRequest>,
    ) -> Result<Response<DeleteRangeResponse>, Status> {
        Metrics::add(&self.metrics.deletes);
        validation::delete_range(request.get_ref())?;
        let caller = self.caller(&request)?;
        let request = request.get_ref();
        if !request.prev_kv {
            return self.submit(&caller, request).await;
        }
        let estimate = reply::of_deletion(&self.handle.view(), request);
        self.submit_with_reply_budget(&caller, request, estimate).await
    }

    async fn txn(&self, request: Request<TxnRequest>) -> Result<Response<TxnResponse>, Status> {
        self.transaction_for(&Credentials::of(&request), request.into_inner()).await
    }

    async fn compact(&self, request: Request<CompactionRequest>) -> Result<Response<CompactionResponse>, Status> {
        self.submit(&self.caller(&request)?, request.get_ref()).await
    }
}

impl Shared {
    /// Answers a range for a client that shows these credentials.
    pub(super) async fn range_for(
        &self,
        credentials: &Credentials,
        request: RangeRequest,
    ) -> Result<Response<RangeResponse>, Status> {
        Metrics::add(&self.metrics.ranges);
        validation::range(&request)?;

        if !self.has_caught_up() {
            let refusal = |why: Unconfirmed| {
                if request.serializable { unconfirmed(Code::Unavailable, &why) } else { status_of_read_failure(&why.0) }
            };
            // Boxed, so that the future of every other range stays small.
            Box::pin(self.caught_up()).await.map_err(refusal)?;
        }
        let caller = self.identify(credentials)?;

        let asked = Instant::now();
        let key = request.key.clone();
        let view = self.view_of_keys(request.serializable, request.revision).await;
        let began = Instant::now();
        let view = view.inspect_err(|_| call::note_read(asked, began, "Range", &key))?;

        let answer = self.read_range(view, &caller, request).await;
        self.metrics.range_read(began, answer.is_ok());
        call::note_read(asked, began, "Range", &key);
        answer
    }

    /// Answers a `RangeStream` for such a client.
    pub(super) async fn range_stream_for(
        &self,
        credentials: &Credentials,
        request: RangeRequest,
    ) -> Result<Streamed, Status> {
        Metrics::add(&self.metrics.ranges);
        validation::range(&request)?;
        streamable(&request)?;
        let caller = self.identify(credentials)?;
        let view = self.view_of_keys(request.serializable, request.revision).await?;

        let read = |view: &Arc<View>| self.read_if_small(view, &caller, &request, |_| (PIECES_AHEAD + 2) * PIECE_BYTES);
        let view = match self.within_budget(view, read).await? {
            Read::Done(response) => return Ok(Streamed::Whole(RangeStreamResponse { range_response: Some(response) })),
            Read::Large(view) => view,
        };

        let (pieces, taken) = self.pieces(PIECES_AHEAD, self.handle.slow_reader());
        let shared = self.clone();
        // Boxed, so that the future of a small result stays small.
        Box::pin(self.spawn_background(move || shared.send_pieces(&view, request, pieces))).await?;
        Ok(Streamed::Pieces(taken))
    }

    /// Carries out a put for such a client.
    pub(super) async fn put_for(
        &self,
        credentials: &Credentials,
        request: &PutRequest,
    ) -> Result<Response<PutResponse>, Status> {
        self.metrics.put(request);
        validation::put(request)?;
        let caller = self.identify(credentials)?;
        if !request.prev_kv {
            return self.submit(&caller, request).await;
        }
        let estimate = reply::of_put(&self.handle.view(), request);
        // Boxed, so that the future of every other put stays small.
        Box::pin(self.submit_with_reply_budget(&caller, request, estimate)).await
    }

    /// Carries out a transaction for such a client.
    pub(crate) async fn transaction_for(
        &self,
        credentials: &Credentials,
        request: TxnRequest,
    ) -> Result<Response<TxnResponse>, Status> {
        validation::transaction(&request, self.options.max_txn_operations).map_err(call::refused)?;
        let caller = self.identify(credentials)?;

        if !prepare::is_read_only(&request) {
            let estimate = reply::of_transaction(&self.handle.view(), &request);
            let response = match estimate {
                Some(estimate) => self.submit_with_reply_budget(&caller, &request, estimate).await?,
                None => self.submit(&caller, &request).await?,
            };
            self.metrics.transaction(&request, response.get_ref());
            return Ok(response);
        }

        let asked = Instant::now();
        let key = crate::command::first_key(&request).to_vec();
        let view = self.view_of_keys(prepare::is_serializable(&request), prepare::newest_revision(&request)).await;
        let began = Instant::now();
        let view = view.inspect_err(|_| call::note_read(asked, began, "Txn", &key))?;

        let answer = self.read_transaction(view, &caller, request).await;
        call::note_read(asked, began, "Txn", &key);
        answer
    }

    /// The state to read keys from, unless an alarm stands against it. A client that moves between members may ask for a
    /// revision that this one does not know yet: then even a read that would do without asks the leader first, and is
    /// refused only if that revision is new to him as well, or he cannot be asked.
    async fn view_of_keys(&self, serializable: bool, revision: i64) -> Result<Arc<View>, Status> {
        let mut view = self.view(serializable).await?;
        if serializable && revision > signed(view.revision()) {
            view = self.view_of_leader().await.unwrap_or(view);
        }
        alarms::admit_read(&view)?;
        Ok(view)
    }

    /// Answers a range at once if it is small, and piece by piece otherwise.
    async fn read_range(
        &self,
        view: Arc<View>,
        caller: &Caller,
        request: RangeRequest,
    ) -> Result<Response<RangeResponse>, Status> {
        let reservation = |cost| large::reservation(range::sorting_bytes(&request, cost));
        let read = |view: &Arc<View>| self.read_if_small(view, caller, &request, reservation);
        match self.within_budget(view, read).await? {
            Read::Done(response) => Ok(Response::new(response)),
            // Boxed, so that the future of every other range stays small.
            Read::Large(view) => Box::pin(large::range(self, view, request)).await,
        }
    }

    /// Answers a range if it is small. Also returns the memory to reserve: for a large one, `reservation` of its cost.
    fn read_if_small(
        &self,
        view: &Arc<View>,
        caller: &Caller,
        request: &RangeRequest,
        reservation: impl FnOnce(usize) -> usize,
    ) -> Result<(Read<RangeResponse>, usize), Status> {
        audit::read(caller, "Range", &request.key, authorize::range(view, caller, request))?;
        let cost = range::cost(view, request);
        if cost <= self.options.range_inline_keys {
            let (mut response, is_cut) = range::answer_up_to(view, request, large::WHOLE_BYTES)?;
            let bytes = response.encoded_len();
            if !is_cut && bytes <= large::WHOLE_BYTES {
                self.complete(&mut response, view.term);
                return Ok((Read::Done(response), bytes));
            }
        }
        Ok((Read::Large(Arc::clone(view)), reservation(cost)))
    }

    /// Evaluates a transaction that only reads: here if it is small, and piece by piece otherwise.
    async fn read_transaction(
        &self,
        view: Arc<View>,
        caller: &Caller,
        request: TxnRequest,
    ) -> Result<Response<TxnResponse>, Status> {
        let read = |view: &Arc<View>| {
            audit::read(
                caller,
                "Txn",
                crate::command::first_key(&request),
                authorize::transaction(view, caller, &request),
            )?;
            if Cost::of_transaction(view, &request).read <= self.options.range_inline_keys {
                let read = prepare::read(view, &request, large::WHOLE_BYTES).ok_or(Refusal::Unreadable)?;
                if !matches!(read, Err(Refusal::AnswerTooLarge)) {
                    let mut response = read?;
                    self.complete(&mut response, view.term);
                    let bytes = response.encoded_len();
                    return Ok((Read::Done(response), bytes));
                }
            }

            // The request stays in memory until the last piece is made.
            let working_bytes = prepare::working_bytes(view, &request).saturating_add(request.encoded_len());
            Ok((Read::Large(Arc::clone(view)), large::reservation(working_bytes)))
        };

        match self.within_budget(view, read).await? {
            Read::Done(response) => {
                self.metrics.transaction(&request, &response);
                Ok(Response::new(response))
            }
            // Boxed, so that the future of every other transaction stays small.
            Read::Large(view) => Box::pin(large::transaction(self, view, request)).await,
        }
    }

    /// Sends a range piece by piece, all of one view, so that it never lies in memory whole.
    fn send_pieces(&self, view: &View, mut request: RangeRequest, mut pieces: ChunkSender<RangeStreamResponse>) {
        let limit = (request.limit > 0).then_some(request.limit);
        let mut total = None;
        let mut sent = 0;
        loop {
            request.limit = limit.map_or(0, |limit| limit - sent);
            let mut piece = match range::answer_up_to(view, &request, PIECE_BYTES) {
                Ok((piece, _)) => piece,
                Err(refusal) => return pieces.end(refusal.into()),
            };

            let total = *total.get_or_insert(piece.count);
            sent += crate::tables::signed_count(piece.kvs.len());
            let next = match piece.kvs.last() {
                Some(last) if piece.more && limit != Some(sent) => Some([&last.key, &b"\0"[..]].concat()),
                _ => None,
            };
            if next.is_none() {
                piece.count = total;
                self.complete(&mut piece, view.term);
            } else {
                piece = RangeResponse { kvs: piece.kvs, ..RangeResponse::default() };
            }

            let piece = RangeStreamResponse { range_response: Some(piece) };
            match (pieces.send(piece), next) {
                (true, Some(next)) => request.key = next.into(),
                _ => return,
            }
        }
    }
}

/// What can be sent before all of it is known: keys in their order, unfiltered.
fn streamable(request: &RangeRequest) -> Result<(), Status> {
    // A target sorts without an order too. The next piece would then begin at a wrong key.
    if request.sort_target() != SortTarget::Key || request.sort_order() == SortOrder::Descend {
        return Err(Status::unimplemented("RangeStream does not support custom sort orders"));
    }
    let filters =
        [request.min_mod_revision, request.max_mod_revision, request.min_create_revision, request.max_create_revision];
    if filters != [0; 4] {
        return Err(Status::unimplemented("RangeStream does not support revision filters"));
    }
    Ok(())
}
