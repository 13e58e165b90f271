//! One client's side of its session: its requests in order, its answers, its watches. It moves no bytes itself;
//! [`socket`] feeds it frames and empties its output.
//!
//! Order, stated once: requests are answered in the order in which they came, pings excepted. What the leader
//! decides is handed to it at once, so writes are pipelined. A read waits until everything before it is answered, and
//! then sees all of it; what comes after it is handed to the leader only then, so that a read never sees a later
//! write of its own client. Before an answer that saw revision *r* leaves, all events up to *r* leave; events after
//! *r* wait until the answer has left.
//!
//! Only this module can reach the queue, the output and the mailbox. The handlers of reads, watches and logins are
//! outside it, and use the methods that it exports.

mod answers;
mod events;
mod flow;
mod queue;
mod socket;

use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use node::{Delivery, Handle, Mailbox, Pending, StreamId, View};
use state::LeaseId;
use tokio::time::Instant;
use tracing::debug;

pub(super) use self::socket::serve_session;

use self::queue::{Queue, QueuedRequest, Stage};
use super::audit;
use super::counts::{Counts, LatencyKind};
use super::credentials::Credentials;
use super::delays::Delays;
use super::handshake::{Established, Stream, watch_binding};
use super::heartbeat::HeartbeatThrottle;
use super::long_list::UnsentResponse;
use super::memory::{MemoryWait, Output, Requests, ResponseMemory};
use super::operation;
use super::query::Query;
use super::reading::ReadWait;
use super::reconfigure::reconfigure;
use super::shared::{ClientInfo, Registration, Shared};
use super::watch_memory::WatchAccount;
use crate::command::{Command, SessionBinding};
use crate::error::Code;
use crate::prepare::PROTOCOL;
use crate::tables::{keeper, quota};
use crate::watch::Watches;
use crate::wire::{Dialect, Identity, OpCode, Reader, RequestHeader, xid};

/// The watch for the session's own row; those of the client have higher tokens.
const SESSION_TOKEN: u64 = 0;

/// How long a connection that is over may take to hand over its last answers.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Unsent bytes of answers to reads at which the next read waits. The socket has a buffer too, and a read can be done at any time.
pub(super) const READ_OUTPUT_BYTES: usize = 64 * 1024;

/// The watched paths of a client.
#[derive(Clone, Copy, Default)]
struct WatchCount {
    paths: usize,
    bytes: usize,
}

/// See the module.
pub(super) struct Client {
    shared: Arc<Shared>,
    registration: Registration,
    binding: SessionBinding,
    stream: Stream,
    /// Set if the connection only reads, while there is no leader: its session is known here only, and is over when
    /// nothing is heard of the client until then.
    silent_until: Option<Instant>,
    mailbox: Mailbox,
    /// The watches as the counters of the front end have them.
    counted_watches: WatchCount,
    watch_account: WatchAccount,
    was_refused_watch: bool,
    /// A delivery that is newer than the answers that left so far allow.
    held: Option<Delivery>,
    pub(super) credentials: Credentials,
    /// A request of a login, which waits for its check.
    login: Option<(i32, OpCode, Bytes)>,
    /// The last answer was "not authorized".
    was_denied: bool,
    /// Keeper's, once the client has asked for what only clients of Keeper know.
    dialect: Dialect,
    queue: Queue,
    requests: Requests,
    output: Output,
    /// The next request waits for memory, or the read at the head of the queue does.
    memory_wait: Option<MemoryWait>,
    /// What that read has waited for.
    room: Option<ResponseMemory>,
    pub(super) counts: Counts,
    delays: Delays,
    /// When the delays are counted next.
    check_at: Option<Instant>,
    /// Bytes for the client.
    out: BytesMut,
    /// An answer that has begun, and that nothing may interrupt.
    rest: Option<UnsentResponse>,
    /// The newest transaction that an answer told of.
    seen: i64,
    /// Events were dropped, so nothing newer is sent.
    has_lost_events: bool,
    heartbeat: HeartbeatThrottle,
    /// Nothing more is done; what is in `out` may leave until then.
    closing: Option<Instant>,
}

impl Client {
    pub(super) fn new(
        shared: Arc<Shared>,
        registration: Registration,
        established: Established,
        peer: Option<&tls::Peer>,
        out: BytesMut,
    ) -> Client {
        let Established { attached, stream, zxid, is_read_only } = established;
        registration.client_info.session.store(attached.binding.session.0, Ordering::Relaxed);
        registration.client_info.timeout.store(attached.timeout_milliseconds.into(), Ordering::Relaxed);

        let credentials = Credentials::new(&shared, &registration.client_info, peer);
        let mailbox = shared.handle.mailbox().without_large_values().with_guards(crate::watch::ACCESS_LISTS);
        let timeout = Duration::from_millis(attached.timeout_milliseconds.into());
        let is_held = is_read_only || watch_binding(&shared, &mailbox, &attached, SESSION_TOKEN);
        if !is_read_only {
            shared.handle.touch(attached.binding.session);
        }

        let mut client = Client {
            requests: Requests::new(stream.handle.share().clone(), shared.requests.clone()),
            output: Output::default(),
            memory_wait: None,
            room: None,
            counts: Counts::default(),
            delays: Delays::default(),
            check_at: None,
            credentials,
            login: None,
            was_denied: false,
            watch_account: shared.watch_memory.account(registration.client_info.peer.ip()),
            shared,
            registration,
            binding: attached.binding,
            stream,
            silent_until: is_read_only.then(|| Instant::now() + timeout),
            mailbox,
            counted_watches: WatchCount::default(),
            was_refused_watch: false,
            held: None,
            dialect: Dialect::default(),
            queue: Queue::default(),
            out,
            rest: None,
            seen: zxid,
            has_lost_events: false,
            heartbeat: HeartbeatThrottle::new(timeout, Instant::now()),
            closing: None,
        };

        if !is_held {
            client.close("its session ended or moved before it began");
        }
        client
    }

    pub(super) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }

    /// The handle that charges memory and work to this connection.
    pub(super) fn handle(&self) -> &Handle {
        &self.stream.handle
    }

    pub(super) fn session(&self) -> LeaseId {
        self.binding.session
    }

    pub(super) fn is_read_only(&self) -> bool {
        self.silent_until.is_some()
    }

    pub(super) fn dialect(&self) -> Dialect {
        self.dialect
    }

    /// Switches to Keeper's dialect for good if only clients of Keeper read this path.
    pub(super) fn detect_dialect(&mut self, path: &str) {
        if keeper::is_asked_by_its_clients(path) {
            self.dialect = Dialect::Keeper;
        }
    }

    /// See [`Credentials::adopt`].
    pub(super) fn adopt(&mut self, proven: &Identity) -> bool {
        self.credentials.adopt(&self.shared, &self.registration.client_info, proven)
    }

    /// Whether no request is queued or admitted.
    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.requests.next.is_none()
    }

    /// Whether another request may be taken.
    fn accepts(&self) -> bool {
        let options = &self.shared.options;
        self.closing.is_none()
            && self.login.is_none()
            && !self.is_full()
            && self.queue.len() < options.outstanding_requests
            && self.queue.bytes() < options.outstanding_bytes
            && (self.queue.is_empty() || !self.has_watches() || self.queue.changes() < self.mailbox.room())
    }

    /// Whether the client must read before anything more is done for it.
    fn is_full(&self) -> bool {
        self.rest.is_some() || self.output.is_over_budget || self.out.len() >= self.shared.options.output_bytes
    }

    /// Whether the request at the head of the queue waits for an answer of which nobody here knows yet what it saw.
    fn awaits_answer(&self) -> bool {
        let stage = self.queue.stage(0);
        matches!(
            stage,
            Some(
                Stage::Decided { .. } | Stage::Synced { .. } | Stage::AfterBarrier { .. } | Stage::Reconfigured { .. }
            )
        )
    }

    /// Ends the connection, not the session.
    pub(super) fn close(&mut self, reason: &str) {
        if self.closing.is_none() {
            debug!(session = %self.binding.session, peer = %self.client_info().peer, "closing a connection: {reason}");
            self.closing = Some(Instant::now() + CLOSE_TIMEOUT);
            self.memory_wait = None;
        }
    }

    /// Gives a closing connection the whole [`CLOSE_TIMEOUT`] again.
    pub(super) fn restart_close_timeout(&mut self) {
        self.closing = self.closing.map(|_| Instant::now() + CLOSE_TIMEOUT);
    }

    /// The client gave a heartbeat.
    pub(super) fn note_heartbeat(&mut self) {
        if let Some(silent_until) = &mut self.silent_until {
            *silent_until = Instant::now() + self.heartbeat.timeout();
        } else if self.heartbeat.note_heartbeat(Instant::now()) {
            self.shared.handle.touch(self.binding.session);
        }
    }

    /// A heartbeat that was held back is due.
    fn forward_heartbeat(&mut self) {
        if self.heartbeat.pass_if_due(Instant::now()) {
            self.shared.handle.touch(self.binding.session);
        }
    }

    /// Takes a request in.
    fn receive(&mut self, frame: Bytes) {
        self.counts.received(frame.len());
        let Ok(header @ RequestHeader { xid, opcode: number }) = RequestHeader::read(&mut Reader::new(&frame)) else {
            return self.close("a request without a header");
        };
        self.counts.last_request = Some(header);
        let mut body = frame;
        body.advance(RequestHeader::BYTES);
        let weight = body.len();

        let opcode = OpCode::from_number(number);
        if !matches!(opcode, Some(OpCode::Auth | OpCode::Sasl)) && !self.credentials.is_admitted() {
            audit::refuse(self, opcode.map(|opcode| operation::of(opcode, &body)).as_ref());
            return self.reply_with_code(xid, Code::SessionClosedRequireSaslAuth, true);
        }

        if self.silent_until.is_some()
            && let Some(code) = opcode.and_then(answer_without_leader)
        {
            return self.reply_with_code(xid, code, opcode == Some(OpCode::CloseSession));
        }

        match opcode {
            Some(OpCode::Ping) => self.answer(xid::PING, self.seen, Code::Ok, &[]),
            Some(opcode @ (OpCode::Auth | OpCode::Sasl)) => self.login = Some((xid, opcode, body)),
            Some(OpCode::Sync) => self.sync(xid, &body),
            Some(OpCode::Reconfig) if self.shared.options.reconfig => {
                let line = audit::begin(self, OpCode::Reconfig, &body);
                let pending = Box::pin(audit::reconfigured(
                    line,
                    reconfigure(self.shared.clone(), self.credentials.identities().clone(), body),
                ));
                self.enqueue(xid, weight, Stage::Reconfigured { pending });
            }
            Some(opcode) if opcode.is_decided_by_leader() => {
                let stage = if self.queue.has_reads() {
                    Stage::Unsent { opcode, body, identities: self.credentials.identities().clone() }
                } else {
                    self.submit(opcode, &body, self.credentials.identities())
                };
                self.enqueue(xid, weight, stage);
            }
            // The real server answers these two so, and keeps the connection only for the first.
            Some(OpCode::DeleteContainer) => self.reply_with_code(xid, Code::Unimplemented, false),
            None => self.reply_with_code(xid, Code::Unimplemented, true),
            Some(opcode) => {
                let query = Query { opcode, body, identities: self.credentials.identities().clone() };
                // Raised now, so that what was written anywhere before the client asked is seen.
                let barrier = self.needs_barrier().then(|| self.barrier(opcode, &query.body));
                let stage = match barrier {
                    Some(pending) => Stage::AfterBarrier { query, pending },
                    None => Stage::Read(query),
                };
                self.enqueue(xid, weight, stage);
            }
        }
    }

    /// Whether a read waits for everything that was committed when the client asked.
    pub(super) fn needs_barrier(&self) -> bool {
        self.shared.options.linearizable_reads && self.silent_until.is_none()
    }

    fn barrier(&self, opcode: OpCode, body: &[u8]) -> Pending<Arc<View>> {
        self.stream.handle.barrier().named(operation::of(opcode, body))
    }

    fn submit(&self, opcode: OpCode, body: &[u8], identities: &[Identity]) -> Stage {
        let request = Command::encode_operation(self.binding, opcode.number(), identities, body);
        let pending = self.stream.handle.submit(PROTOCOL, self.stream.id, request).named(operation::of(opcode, body));
        Stage::Decided {
            opcode,
            namespace: quota::namespace(opcode, body),
            pending,
            audit: audit::begin(self, opcode, body),
        }
    }

    /// Whether the client has asked for the end of its session.
    fn is_leaving(&self) -> bool {
        self.queue.stages().any(|stage| matches!(stage, Stage::Decided { opcode: OpCode::CloseSession, .. }))
    }

    /// Lets a close of the session outlive the connection. Otherwise the session's locks would stay until its timeout.
    fn finish_leaving(&mut self) {
        let Some(pending) = self.queue.take_close() else { return };
        let handle = self.shared.handle.clone();
        let request = Command::encode_operation(self.binding, OpCode::CloseSession.number(), &[], &[]);
        tokio::spawn(async move {
            // The close fails with an earlier write that the member has dropped. It applies only if the session has not moved.
            if pending.await.is_err() {
                let _ = handle.submit(PROTOCOL, StreamId::NONE, request).await;
            }
        });
    }

    /// Hands the leader what no read stands before any more.
    fn submit_unsent(&mut self) {
        for at in 0..self.queue.len() {
            match self.queue.stage(at) {
                Some(Stage::Unsent { opcode, body, identities }) => {
                    let submitted = self.submit(*opcode, body, identities);
                    self.queue.mark_submitted(at, submitted);
                }
                Some(stage) if stage.holds_back_writes() => return,
                _ => {}
            }
        }
    }

    fn sync(&mut self, xid: i32, body: &Bytes) {
        match Reader::new(body).string() {
            Ok(path) => {
                let pending = self.barrier(OpCode::Sync, body);
                self.enqueue(xid, body.len(), Stage::Synced { path: path.into_owned(), pending });
            }
            Err(_) => self.reply_with_code(xid, Code::MarshallingError, false),
        }
    }

    fn reply_with_code(&mut self, xid: i32, code: Code, is_last: bool) {
        self.enqueue(xid, 0, Stage::CodeOnly { code, is_last });
    }

    fn enqueue(&mut self, xid: i32, weight: usize, state: Stage) {
        self.queue.push(xid, weight, self.counts.arrival(), self.requests.next.take(), state);
    }

    /// Counts a request that left the queue as answered.
    fn finish(&mut self, waiting: &mut QueuedRequest) {
        self.requests.release(&mut waiting.memory);
        self.queue.finish(waiting);
        let kind = match &waiting.state {
            Stage::Decided { .. } | Stage::Reconfigured { .. } => LatencyKind::Update,
            Stage::Read(_) | Stage::AfterBarrier { .. } | Stage::Synced { .. } => LatencyKind::Read,
            Stage::Unsent { .. } | Stage::CodeOnly { .. } => LatencyKind::Nowhere,
        };
        self.counts.answered(waiting.since, kind);
    }

    /// Updates the counters that reports show.
    fn publish_counts(&mut self) {
        self.counts.publish(&self.shared, &self.registration.client_info, self.queue.len());
    }

    /// Whether the output has room for the answer to a read.
    pub(super) fn has_room_to_read(&self) -> bool {
        !self.is_full() && self.memory_wait.is_none() && self.output.read_bytes < self.uncharged(READ_OUTPUT_BYTES)
    }

    /// Whether the request at the head of the queue can be answered now.
    fn may_advance(&self) -> bool {
        match self.queue.stage(0) {
            Some(Stage::Read(_)) => self.room.is_some() || self.has_room_to_read(),
            Some(Stage::CodeOnly { .. }) => !self.is_full(),
            _ => false,
        }
    }

    /// Does all that waits only for its turn.
    async fn advance(&mut self) {
        if let Some((xid, opcode, body)) = self.login.take() {
            Box::pin(self.log_in(xid, opcode, body)).await;
        }

        while self.closing.is_none() && self.may_advance() {
            let Some(mut waiting) = self.queue.take_head() else { return };
            match &waiting.state {
                Stage::Read(query) if self.answer_plain_query(waiting.xid, query) => {}
                Stage::Read(query) => {
                    let before = self.out.len();
                    let began = std::time::Instant::now();
                    self.was_denied = false;
                    let read = self.read(waiting.xid, query).await;
                    if self.was_denied {
                        audit::refuse(self, Some(&operation::of(query.opcode, &query.body)));
                    }
                    self.client_info().meter.note_read(began, began, || operation::of(query.opcode, &query.body));
                    self.room = None;
                    self.output.read_bytes += self.out.len() - before;

                    if let Err(need) = read {
                        if matches!(need, ReadWait::Bytes(_)) {
                            // A small request. Its charge could keep an answer larger than the share waiting for ever.
                            self.requests.release(&mut waiting.memory);
                        }
                        self.memory_wait = self.closing.is_none().then(|| self.wait_for(&need));
                        return self.queue.put_back(waiting);
                    }
                }
                &Stage::CodeOnly { code, is_last } => {
                    self.answer(waiting.xid, self.seen, code, &[]);
                    if is_last {
                        self.close("its last request is answered");
                    }
                }
                _ => unreachable!("only reads and codes wait for nothing but their turn"),
            }
            self.finish(&mut waiting);
        }

        if self.closing.is_none() && self.queue.has_unsent() {
            self.submit_unsent();
        }
    }

    /// Whether it watches a path. This takes no lock: [`Client::update_subscriptions`] follows each change of the paths.
    pub(super) fn has_watches(&self) -> bool {
        debug_assert_eq!(self.counted_watches.paths == 0, self.watches().is_empty());
        self.counted_watches.paths > 0
    }

    /// Its watches. Never held while anything is waited for.
    pub(super) fn watches(&self) -> MutexGuard<'_, Watches> {
        self.registration.client_info.watches()
    }

    pub(super) fn client_info(&self) -> &ClientInfo {
        &self.registration.client_info
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.counts.publish(&self.shared, &self.registration.client_info, 0);
        self.count_watches(WatchCount::default());
        self.finish_leaving();
    }
}

/// What a client that only reads is told where a leader would be needed. Its session is nowhere but here, so it can end
/// it.
fn answer_without_leader(opcode: OpCode) -> Option<Code> {
    match opcode {
        OpCode::CloseSession => Some(Code::Ok),
        OpCode::Sync => Some(Code::NotReadOnly),
        opcode if opcode.is_decided_by_leader() => Some(Code::NotReadOnly),
        _ => None,
    }
}
