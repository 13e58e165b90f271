//! Reads: from the newest committed state here, each in its turn, with the watches they leave.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use node::View;
use tracing::warn;

use super::client::{Client, READ_OUTPUT_BYTES};
use super::large::{LargeWorkPermit, within};
use super::long_list::{LongList, UnsentResponse};
use super::memory::{Granted, MemoryWait, ResponseMemory, SMALL_READ_BYTES};
use super::query::{BuiltResponse, Query, QueryContext};
use crate::error::Code;
use crate::tables::{NODES, zxid};
use crate::watch::WatchType;
use crate::wire::{Dialect, OpCode, Operation, Operations, ReadKind, ReadRequest, Reader};

/// The [cost](state::Work::cost) and the bytes of an answer beyond which it is built in a [`LargeWorkPermit`].
const SMALL_COST: u64 = 16 * 1024;
const SMALL_BYTES: usize = 4 * 1024 * 1024;

/// The cost beyond which a read is refused, and what each node of the state adds to it.
const LARGE_COST: u64 = 4 * 1024 * 1024;
const LARGE_COST_PER_NODE: u64 = 16;

/// What a read has to wait for. It has changed nothing, and is done anew then.
pub(super) enum ReadWait {
    Bytes(usize),
    LargeWorkPermit,
}

impl Client {
    /// Answers a request that is not the leader's to decide.
    pub(super) async fn read(&mut self, xid: i32, query: &Query) -> Result<(), ReadWait> {
        let Query { opcode, body, .. } = query;
        if body.len() > SMALL_READ_BYTES && !matches!(self.room(), Some(ResponseMemory::LargeWorkPermit(_))) {
            return Err(ReadWait::LargeWorkPermit);
        }
        match opcode {
            OpCode::SetWatches | OpCode::SetWatches2 => self.set_watches(xid, *opcode, body).await,
            OpCode::AddWatch => self.add_watch(xid, body).await,
            OpCode::CheckWatches | OpCode::RemoveWatches => self.change_watches(xid, *opcode, body).await,
            OpCode::MultiRead => self.read_many(xid, query).await?,
            _ => self.read_one(xid, query).await?,
        }
        Ok(())
    }

    /// The wait for what a read needs.
    pub(super) fn wait_for(&self, need: &ReadWait) -> MemoryWait {
        match *need {
            ReadWait::Bytes(bytes) => {
                let share = self.handle().share().clone();
                Box::pin(async move { Granted::Answer(ResponseMemory::Bytes(share.reserve(bytes).await)) })
            }
            ReadWait::LargeWorkPermit => {
                let shared = self.shared().clone();
                Box::pin(async move {
                    Granted::Answer(ResponseMemory::LargeWorkPermit(LargeWorkPermit::wait(&shared).await))
                })
            }
        }
    }

    async fn read_one(&mut self, xid: i32, query: &Query) -> Result<(), ReadWait> {
        let request = ReadRequest::read(query.opcode, &mut Reader::new(&query.body)).and_then(Result::ok);
        if let Some(request) = &request {
            self.detect_dialect(&request.path);
            if request.watch {
                return self.read_and_watch(xid, query, request).await;
            }
        }
        let view = self.shared().handle.view();
        let found = match &request {
            Some(request) => self.read_node(&view, query, request).await?,
            None => self.build(&view, query, &query.body).await?,
        };
        self.answer_read(xid, zxid(view.revision()), found).await;
        Ok(())
    }

    async fn read_node(
        &mut self,
        view: &Arc<View>,
        query: &Query,
        request: &ReadRequest<'_>,
    ) -> Result<Found, ReadWait> {
        let about = request.path.as_bytes();
        let (count, trailer) = match self.shared().read_context(&view.state, &query.identities).long_list(request) {
            Ok(Some(long)) => long,
            Ok(None) => return self.build(view, query, about).await,
            Err(code) => return Ok(Found::refused(code)),
        };
        let mut list = LongList::new(view.clone(), &request.path, count, trailer);
        let bytes = self.keep_alive_during(list.measure()).await;
        let limit = match (self.dialect(), self.shared().options.list_bytes) {
            (Dialect::ZooKeeper, Some(bytes)) => AnswerLimit { name: "zookeeper.list_bytes", bytes },
            _ => AnswerLimit { name: "the fixed limit of a response", bytes: FRAME_BYTES_MAX },
        };
        if bytes > limit.bytes {
            return Ok(Found::refused(self.refuse_size(query.opcode, about, bytes, limit)));
        }
        Ok(Found { built: BuiltResponse::of(Code::Ok), long: Some((UnsentResponse::List(list), bytes)) })
    }

    /// Builds an answer whole, and charges it if it is long. `about` is for the log.
    async fn build(&mut self, view: &Arc<View>, query: &Query, about: &[u8]) -> Result<Found, ReadWait> {
        let limit = self.answer_limit();
        let hides_super = self.shared().options.skip_access_lists;
        let query_context = QueryContext {
            session: self.session(),
            dialect: self.dialect(),
            hides_super,
            bytes_max: limit.bytes,
            keeper_request_bytes: self.shared().keeper_request_bytes,
        };
        let (mut built, room) = match self.take_room() {
            Some(ResponseMemory::LargeWorkPermit(turn)) => self.build_large(turn, view, query, query_context).await,
            room => {
                let query_context = QueryContext { bytes_max: limit.bytes.min(SMALL_BYTES), ..query_context };
                let built = within(SMALL_COST, || query.answer(&view.state, query_context));
                (built.filter(|built| built.reply.len() <= SMALL_BYTES).ok_or(ReadWait::LargeWorkPermit)?, room)
            }
        };

        // One node's data was small enough to be written, so it is to be read.
        let is_list = !matches!(query.opcode, OpCode::GetData | OpCode::Exists | OpCode::GetAcl | OpCode::WhoAmI);
        let bytes = built.reply.len();
        let share = self.handle().share();
        if is_list && bytes > limit.bytes {
            return Ok(Found::refused(self.refuse_size(query.opcode, about, bytes, limit)));
        }

        if bytes <= share.uncharged(READ_OUTPUT_BYTES) {
            return Ok(Found { built, long: None });
        }
        let charge = match room {
            None => share.try_reserve(bytes).map_err(|_| ReadWait::Bytes(bytes))?,
            Some(ResponseMemory::LargeWorkPermit(_turn)) => share.charge(bytes),
            Some(ResponseMemory::Bytes(mut charge)) => {
                charge.resize(bytes);
                charge
            }
        };
        let rest = UnsentResponse::Whole { bytes: std::mem::take(&mut built.reply), _charge: charge };
        Ok(Found { built, long: Some((rest, bytes)) })
    }

    async fn build_large(
        &mut self,
        turn: LargeWorkPermit,
        view: &Arc<View>,
        query: &Query,
        query_context: QueryContext,
    ) -> (BuiltResponse, Option<ResponseMemory>) {
        let view = view.clone();
        let query = query.clone();
        let opcode = query.opcode;
        let cost = LARGE_COST + LARGE_COST_PER_NODE * view.len(NODES) as u64;
        let work = turn.run(move || within(cost, || query.answer(&view.state, query_context)));
        match self.keep_alive_during(work).await {
            Some((Some(built), turn)) => (built, Some(ResponseMemory::LargeWorkPermit(turn))),
            Some((None, _)) => {
                self.client_info().meter.note_limit("the fixed limit of 4 million rows in one read");
                self.shared().counters.too_large.fetch_add(1, Ordering::Relaxed);
                warn!(?opcode, "request refused: it reads more than {cost} rows. Split it");
                (BuiltResponse::of(Code::MarshallingError), None)
            }
            None => (BuiltResponse::of(Code::SystemError), None),
        }
    }

    async fn answer_read(&mut self, xid: i32, zxid: i64, found: Found) {
        match found.long {
            Some((rest, bytes)) => self.answer_at_length(xid, zxid, rest, bytes).await,
            None => self.answer_after_events(xid, zxid, found.built.code, &found.built.reply).await,
        }
    }

    /// A read that leaves a watch. How that is done without missing or doubling an event is told in
    /// [`crate::watch`].
    async fn read_and_watch(&mut self, xid: i32, query: &Query, request: &ReadRequest<'_>) -> Result<(), ReadWait> {
        let path = request.path.as_ref();
        let watch_type = mark_of(request.wanted);
        if !self.has_room_for([(path, watch_type)]) {
            self.answer_now(xid, Code::SystemError, &[]).await;
            return Ok(());
        }
        let subscriptions = self.watches().reserve(path, watch_type);
        self.update_subscriptions(subscriptions);
        let view = self.view_for_watches([path]);
        self.settle(zxid(view.revision())).await;
        let found = self.read_node(&view, query, request).await;
        if found.as_ref().is_ok_and(|found| leaves_watch(request.wanted, found.built.code)) {
            self.watches().set(path, watch_type);
        } else {
            let subscriptions = self.watches().release(path, watch_type);
            self.update_subscriptions(subscriptions);
        }
        self.answer_read(xid, zxid(view.revision()), found?).await;
        Ok(())
    }

    /// multiRead. In Keeper's dialect each of its reads may leave a watch; in ZooKeeper's the flag means nothing.
    async fn read_many(&mut self, xid: i32, query: &Query) -> Result<(), ReadWait> {
        let watching = if self.dialect() == Dialect::Keeper { watching_reads(&query.body) } else { Vec::new() };
        if !self.has_room_for(watching.iter().map(|(_, request)| (request.path.as_ref(), mark_of(request.wanted)))) {
            self.answer_now(xid, Code::SystemError, &[]).await;
            return Ok(());
        }

        for (_, request) in &watching {
            let subscriptions = self.watches().reserve(&request.path, mark_of(request.wanted));
            self.update_subscriptions(subscriptions);
        }

        let view = self.view_for_watches(watching.iter().map(|(_, request)| request.path.as_ref()));
        self.settle(zxid(view.revision())).await;
        let found = self.build(&view, query, &query.body).await;

        let codes = found.as_ref().map_or(&[][..], |found| &found.built.codes);
        for (index, request) in &watching {
            let watch_type = mark_of(request.wanted);
            let is_left = codes.get(*index).is_some_and(|code| leaves_watch(request.wanted, *code));
            // Two of the reads may leave the same watch: one is enough.
            if is_left && self.watches().is_reserved(&request.path, watch_type) {
                self.watches().set(&request.path, watch_type);
            }
        }
        for (_, request) in &watching {
            let subscriptions = self.watches().release(&request.path, mark_of(request.wanted));
            self.update_subscriptions(subscriptions);
        }

        self.answer_read(xid, zxid(view.revision()), found?).await;
        Ok(())
    }

    /// What an answer may have that is built whole, by whose client asks.
    fn answer_limit(&self) -> AnswerLimit {
        let options = &self.shared().options;
        match (self.dialect(), options.list_bytes) {
            (Dialect::ZooKeeper, Some(bytes)) => AnswerLimit { name: "zookeeper.list_bytes", bytes },
            _ => AnswerLimit { name: "zookeeper.keeper_answer_bytes", bytes: options.keeper_answer_bytes },
        }
    }

    /// Refuses a list that is too large.
    fn refuse_size(&self, opcode: OpCode, about: &[u8], bytes: usize, limit: AnswerLimit) -> Code {
        let AnswerLimit { name, bytes: limit } = limit;
        self.client_info().meter.note_limit(name);
        self.shared().counters.too_large.fetch_add(1, Ordering::Relaxed);
        let shown = String::from_utf8_lossy(&about[..about.len().min(SHOWN_BYTES)]);
        warn!(?opcode, about = %shown, "response too large: at least {bytes} bytes, {name} = {limit}");
        Code::MarshallingError
    }
}

/// What a read found.
struct Found {
    built: BuiltResponse,
    /// A reply that leaves piece by piece, and its bytes. It takes the place of the one in `built`.
    long: Option<(UnsentResponse, usize)>,
}

impl Found {
    fn refused(code: Code) -> Found {
        Found { built: BuiltResponse::of(code), long: None }
    }
}

/// Lengths in the protocol are numbers with a sign. Something stands around each answer.
const FRAME_BYTES_MAX: usize = i32::MAX as usize - 1024;

/// Bytes that a list may have, and the option that says so.
#[derive(Clone, Copy)]
struct AnswerLimit {
    name: &'static str,
    bytes: usize,
}

/// Bytes of a request that a log line shows.
const SHOWN_BYTES: usize = 200;

/// What a read leaves at its node, if it is to leave something.
fn mark_of(wanted: ReadKind) -> WatchType {
    match wanted {
        ReadKind::Stat | ReadKind::Data => WatchType::Data,
        ReadKind::Children
        | ReadKind::ChildrenAndStat
        | ReadKind::Filtered(_)
        | ReadKind::FilteredWith(..)
        | ReadKind::Subtree(_) => WatchType::Children,
    }
}

/// Whether a read leaves its watch. `exists` also watches a missing node, for its creation.
fn leaves_watch(wanted: ReadKind, code: Code) -> bool {
    code == Code::Ok || (wanted == ReadKind::Stat && code == Code::NoNode)
}

/// The reads of a multiRead that ask for a watch, each with its place.
fn watching_reads(body: &[u8]) -> Vec<(usize, ReadRequest<'_>)> {
    let operations = Operations::read(&mut Reader::new(body)).map_or(Vec::new(), |Operations(operations)| operations);
    let watching = operations.into_iter().enumerate().filter_map(|(index, operation)| match operation {
        Operation::Read(request) if request.watch => Some((index, request)),
        _ => None,
    });
    watching.collect()
}
