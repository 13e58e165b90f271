//! Moves the messages of one watch stream between client, change feed and [`Stream`]. Decides nothing.

use std::hash::{BuildHasher, RandomState};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use grpc::Gate;
use grpc::budget::Resident;
use node::{Delivery, Mailbox, Meter};
use prost::Message as _;
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};
use tonic::{Code, Status, Streaming};

use super::large::{self, Sizes, TooLarge};
use super::permission::{self, Permissions};
use super::send_buffer::{ROOM_BYTES, SendBuffer};
use super::stream::NEGATIVE_START;
use super::unread::UnreadEvents;
use super::unsynced::interest;
use super::{NewWatch, Stream, StreamLimits};
use crate::error::{MESSAGE_LIMIT, Refusal, too_long};
use crate::metrics::{GaugeGuard, Metrics};
use crate::serve::call::Client;
use crate::serve::{Credentials, Shared, StreamGuard};
use crate::tables::{KEYS, PROTOCOL, signed};
use crate::wire::etcdserverpb::watch_request::RequestUnion;
use crate::wire::etcdserverpb::{WatchRequest, WatchResponse};

/// Requests are read no further while this many responses wait, so a client that does not read cannot fill memory.
const OUTBOX_RESPONSES: usize = 64;

/// Changes of history that one step of catching up looks at: about a millisecond of work.
const SCAN_CHANGES: usize = 10_000;

/// Changes that one step of catching up holds, unless `etcd.watch_batch_events` allows more.
const GATHERED_CHANGES: usize = 2048;

/// The reason of a watch that is refused for want of memory.
const NO_MEMORY: &str =
    "etcdserver: too many watches: limits.client_memory_bytes exceeded; cancel watches, or raise it";

/// The client of a stream.
pub(crate) struct StreamClient {
    pub(crate) credentials: Credentials,
    pub(crate) client: Arc<Client>,
    /// It came through the gateway.
    pub(crate) is_json: bool,
}

/// Serves one stream until the client ends it, or the guard does.
pub(crate) async fn serve_stream(
    shared: Arc<Shared>,
    asker: StreamClient,
    mut requests: Streaming<WatchRequest>,
    responses: SendBuffer,
    mut guard: StreamGuard,
) {
    let mut unread = UnreadEvents::new(Arc::clone(&asker.client));
    let mut session = Session::new(&shared, asker);
    let _counted = GaugeGuard::new(&shared.metrics, 1, |metrics| &metrics.watch_streams);
    let mut behind = GaugeGuard::new(&shared.metrics, 0, |metrics| &metrics.unsynced_watches);
    let mut notices = notices(shared.options.watch_progress_interval);

    // What rarely happens waits in futures that are made once, not in new ones for each event.
    let mut account_change = pin!(next_change(shared.account_changes.clone()));
    let mut refusal = pin!(guard.refusal());
    // A client may end its side of the stream and still listen.
    let mut asking = true;
    let gate = Gate::default();
    let mut heard_before = (true, true);

    loop {
        while session.stream.outgoing() == 0
            && let Some(delivery) = session.mailbox.try_recv()
        {
            session.deliver(delivery);
        }
        behind.set(session.stream.behind());

        session.send_all(&responses);
        if session.stream.outgoing() > 0 {
            unread.start(|| session.stream.outgoing_bytes());
        }
        if session.stream.is_next_large() {
            // Boxed, so that the future of every stream stays small.
            Box::pin(session.send_large(&responses)).await;
        }

        let waiting = session.stream.outgoing();
        if waiting == 0 {
            session.gathered.resize(0);
            unread.end();
        }

        let heard @ (hears_requests, hears_ticks) = (asking && waiting < OUTBOX_RESPONSES, waiting == 0);
        if std::mem::replace(&mut heard_before, heard) != heard {
            gate.open();
        }
        // Each source keeps its waker when this future is dropped.
        let rare = async {
            tokio::select! {
                request = requests.message(), if hears_requests => ControlEvent::Request(request),
                _ = notices.tick(), if hears_ticks => ControlEvent::Tick,
                changes = &mut account_change => ControlEvent::Accounts(changes),
                refusal = &mut refusal => ControlEvent::Refusal(refusal),
            }
        };

        tokio::select! {
            () = responses.room(session.room_needed()), if waiting > 0 => {}
            delivery = session.mailbox.recv(), if waiting == 0 => session.deliver(delivery),
            () = std::future::ready(()), if waiting == 0 && session.stream.is_behind() => {
                session.catch_up().await;
                tokio::task::yield_now().await;
            }
            rare = gate.before(rare) => match rare {
                ControlEvent::Request(Ok(Some(request))) => session.request(request).await,
                ControlEvent::Request(Ok(None)) => asking = false,
                ControlEvent::Request(Err(unreadable)) => {
                    if unreadable.code() != Code::Cancelled {
                        Metrics::add(&shared.metrics.watch_stream_failures);
                    }
                    let refusal = too_long(&unreadable, shared.options.listener.max_request_bytes);
                    return responses.end(refusal.inspect(|_| session.meter.note_limit("etcd.max_request_bytes")).unwrap_or(unreadable));
                }
                ControlEvent::Tick => session.tick().await,
                ControlEvent::Accounts(changes) => {
                    session.check_permissions();
                    account_change.set(next_change(changes));
                }
                ControlEvent::Refusal(refusal) => return responses.end(refusal.into()),
            },
        }
    }
}

/// News for a stream, other than changes of keys.
enum ControlEvent {
    Request(Result<Option<WatchRequest>, Status>),
    Tick,
    Accounts(Receiver<u64>),
    Refusal(Refusal),
}

/// Resolves at the next change, with what tells of those behind it.
async fn next_change(mut changes: Receiver<u64>) -> Receiver<u64> {
    if changes.changed().await.is_err() {
        // The member stops, which ends the stream by itself.
        std::future::pending::<()>().await;
    }
    changes
}

/// One stream's parts that work together.
struct Session<'d> {
    shared: &'d Shared,
    mailbox: Mailbox,
    stream: Stream,
    permissions: Permissions,
    /// The memory of its watches, and that of the last step of catching up.
    watches: Resident,
    gathered: Resident,
    meter: Arc<Meter>,
    is_json: bool,
}

impl<'d> Session<'d> {
    fn new(shared: &'d Shared, StreamClient { credentials, client, is_json }: StreamClient) -> Session<'d> {
        let options = &shared.options;
        let stream = Stream::new(StreamLimits {
            watches: options.max_watches_per_stream,
            key_bytes: options.max_watched_key_bytes,
            batch_events: options.watch_batch_events,
            batch_bytes: options.watch_batch_bytes,
            scan_changes: SCAN_CHANGES,
            gathered_changes: GATHERED_CHANGES.max(options.watch_batch_events),
            whole_bytes: ROOM_BYTES,
            response_bytes: options.listener.max_request_bytes,
        });
        Session {
            shared,
            mailbox: shared.handle.mailbox(),
            stream,
            watches: Resident::new(&client.account),
            gathered: Resident::new(&client.account),
            meter: Arc::clone(&client.meter),
            permissions: Permissions::new(shared, client, credentials),
            is_json,
        }
    }

    /// The bytes that the next response must wait for. A large one waits by itself.
    fn room_needed(&self) -> usize {
        if self.stream.is_next_large() { 0 } else { self.stream.next_bytes() }
    }

    /// Sends the next response piece by piece, or cancels its watch if no message holds it.
    async fn send_large(&mut self, responses: &SendBuffer) {
        let Some((due, mut frame)) = self.stream.pop_large() else { return };
        self.shared.complete(&mut frame, self.shared.handle.view().term);
        let options = &self.shared.options;
        let (message_bytes, limit) = if self.is_json {
            (options.max_gateway_answer_bytes, "etcd.max_gateway_answer_bytes")
        } else {
            (u32::MAX as usize, "the limit of gRPC")
        };
        let sizes =
            Sizes { fragment_bytes: options.listener.max_request_bytes, message_bytes, is_gathered: self.is_json };
        match large::send(&due, frame, sizes, responses).await {
            Ok(events) => drop(self.shared.metrics.events.fetch_add(events as u64, Ordering::Relaxed)),
            Err(TooLarge(bytes)) => {
                self.meter.note_limit(if self.is_json { limit } else { MESSAGE_LIMIT });
                let reason = format!(
                    "etcdserver: response too large: {bytes} bytes exceed {limit} = {message_bytes}; watch with `fragment`, or fewer keys"
                );
                self.stream.give_up(&due, reason, self.now());
                self.close(due.token);
            }
        }
    }

    /// A watch is over.
    fn close(&mut self, token: u64) {
        self.permissions.closed(token);
        self.mailbox.unwatch(token);
        self.watches.resize(self.stream.resident_bytes(None));
    }

    /// Sends what has room now.
    fn send_all(&mut self, responses: &SendBuffer) {
        if self.stream.outgoing() == 0 {
            return;
        }
        let term = self.shared.handle.view().term;
        let mut events = 0;
        // Most responses differ only in their watch, so their header is encoded once for each revision.
        let mut header = Vec::new();
        let mut header_revision = None;

        while self.stream.outgoing() > 0 {
            let waiting = self.stream.outgoing();
            let is_sent = self.stream.send_events(|due, bytes| {
                if header_revision.replace(due.revision) != Some(due.revision) {
                    let fields = Some(self.shared.header_at(signed(due.revision), term));
                    header = WatchResponse { header: fields, ..WatchResponse::default() }.encode_to_vec();
                }
                responses.try_encode(bytes, waiting, |output| {
                    output.extend_from_slice(&header);
                    events += due.encode_behind_header(output);
                })
            });
            if is_sent {
                continue;
            }

            let has_room = !self.stream.is_next_large() && responses.has_room(self.stream.next_bytes());
            if !has_room {
                break;
            }
            let Some(mut response) = self.stream.pop() else { break };
            events += response.events.len();
            self.shared.complete(&mut response, term);
            responses.send(&response);
        }

        self.shared.metrics.events.fetch_add(events as u64, Ordering::Relaxed);
    }

    async fn request(&mut self, request: WatchRequest) {
        match request.request_union {
            Some(RequestUnion::CreateRequest(request)) => {
                let now = self.now();
                // etcd checks this before the permission.
                if request.start_revision < 0 {
                    return self.stream.refuse(NEGATIVE_START.to_owned(), now);
                }
                let caller = match self.permissions.admit(self.shared, &request) {
                    Ok(caller) => caller,
                    Err(refusal) => return self.stream.refuse(permission::reason(refusal), now),
                };
                if self.watches.try_resize(self.stream.resident_bytes(Some(&request))).is_err() {
                    return self.stream.refuse(NO_MEMORY.to_owned(), now);
                }

                let opening = self.stream.open(request, now);
                if let Some(limit) = self.stream.exceeded_limit.take() {
                    self.meter.note_limit(limit);
                }
                self.watches.resize(self.stream.resident_bytes(None));

                if let Some(opening) = opening {
                    self.permissions.opened(&opening, caller);
                    let live_from = self.announce(&opening);
                    // Not older than the announcement, so what it shows as the present is all behind the watch.
                    let now = self.now();
                    self.stream.opened(opening.token, live_from, now);
                }
            }
            Some(RequestUnion::CancelRequest(request)) => {
                let now = self.now();
                if let Some(token) = self.stream.cancel(request.watch_id, now) {
                    self.close(token);
                }
            }
            Some(RequestUnion::ProgressRequest(_)) => {
                self.stream.ask_progress();
                self.progress().await;
            }
            None => {}
        }
    }

    /// What is about to be sent is of the present view or older, and so are the permissions that are looked at here: no
    /// event leaves that was written after its reader lost the right to it.
    fn check_permissions(&mut self) {
        for (token, reason) in self.permissions.lost(self.shared, &self.stream) {
            let now = self.now();
            self.stream.withdraw(token, reason, now);
            self.mailbox.unwatch(token);
        }
    }

    fn deliver(&mut self, delivery: Delivery) {
        self.check_permissions();
        match delivery {
            Delivery::Changes { revision, changes } => self.stream.deliver(revision, changes),
            Delivery::Lost { token, from_revision, .. } => {
                if let Some(opening) = self.stream.lost(token, from_revision) {
                    let live_from = self.announce(&opening);
                    self.stream.reopened(token, live_from);
                }
            }
        }
    }

    async fn catch_up(&mut self) {
        self.check_permissions();
        let scan = &self.shared.history_scan;
        let is_frugal = !self.gathered.try_spare(self.stream.step_bytes());
        let (cancelled, bytes) = self.stream.catch_up(&self.shared.handle.view(), scan, is_frugal);
        scan.account(|| self.shared.handle.memory().share(PROTOCOL));
        self.gathered.resize(bytes);
        cancelled.into_iter().for_each(|token| self.close(token));
        if self.stream.owes_progress() {
            self.progress().await;
        }
    }

    async fn progress(&mut self) {
        let now = self.settle().await;
        self.stream.progress(now);
    }

    async fn tick(&mut self) {
        let now = self.settle().await;
        self.stream.tick(now);
    }

    /// Takes in everything up to the present, which is returned, and perhaps newer changes. What it adds to the outbox is
    /// bounded by what the mailbox may hold.
    async fn settle(&mut self) -> u64 {
        let now = self.now();
        self.mailbox.settled(now).await;
        while let Some(delivery) = self.mailbox.try_recv() {
            self.deliver(delivery);
        }
        now
    }

    /// Returns the first revision that will arrive live.
    fn announce(&self, opening: &NewWatch) -> u64 {
        self.mailbox.watch(KEYS, interest(&opening.range), opening.token).live_from
    }

    fn now(&self) -> u64 {
        self.shared.handle.view().revision()
    }
}

/// The interval of progress notices, spread a little, so that streams opened together do not speak together.
fn notices(interval: Duration) -> Interval {
    let spread = RandomState::new().hash_one(()) % 100;
    let first = interval + interval * u32::try_from(spread).expect("below 100") / 1000;
    let mut notices = interval_at(Instant::now() + first, first);
    notices.set_missed_tick_behavior(MissedTickBehavior::Delay);
    notices
}
