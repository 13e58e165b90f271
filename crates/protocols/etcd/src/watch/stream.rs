//! The state of one watch stream: the revision of each watch, and the next response. A plain value: requests, changes and time go in,
//! responses come out. Uses no mailbox, socket, task or clock.
//!
//! Invariants of each watch:
//! - `next` is the first revision it has not been shown. It only grows, and whatever lies below it was sent, or
//!   filtered, or put into the outbox, exactly once and in order.
//! - A watch is *behind* while `next < live_from`, and stands in [`UnsyncedWatches`] just then: history shows it the revisions in
//!   between, and what arrives live in the meantime is left to history as well (`live_from` moves up). So nothing is
//!   buffered for it.
//! - No header names a revision below an earlier one. Live changes name their own revision, so `live_from` lies behind the
//!   revision that the creation or a piece of history has named. Only the end by a compaction names no revision, as in etcd.
//! - A response holds whole revisions; what is cut for its size is marked as fragments of one response.
//! - Tokens are never used twice, so what still arrives for a cancelled watch means nothing to anybody.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use node::Notice;
use state::State;

use super::events::{EventFilter, compacted, fragments, history};
use super::pending::{PendingEvents, Source};
use super::shared_scan::SharedScan;
use super::unsynced::{UnsyncedWatches, next_change};
use crate::range::key_range::KeyRange;
use crate::tables::signed;
use crate::wire::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchResponse};

/// The id in responses that concern no watch, or all.
const NO_WATCH: i64 = -1;

/// Memory of a watch beside its keys, and of a change that was gathered from history.
pub(crate) const WATCH_BYTES: usize = 448;
const CHANGE_BYTES: usize = 256;

/// Changes, and bytes of events, that a frugal step of catching up gathers.
const FRUGAL_CHANGES: usize = 16;
const FRUGAL_BYTES: usize = 4096;

/// The limits of a stream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StreamLimits {
    /// Most watches at a time.
    pub(crate) watches: usize,
    /// Most bytes of the keys that they name.
    pub(crate) key_bytes: usize,
    /// Most events that one call of [`Stream::catch_up`] gathers, for all watches together.
    pub(crate) batch_events: usize,
    /// Most bytes of events that it gathers.
    pub(crate) batch_bytes: usize,
    /// Most changes of the history that one call of [`Stream::catch_up`] looks at, whomever they concern.
    pub(crate) scan_changes: usize,
    /// Most changes that it holds. Beyond them, a watch with many changes in one revision reads that revision by itself.
    pub(crate) gathered_changes: usize,
    /// Size above which a response is made piece by piece.
    pub(crate) whole_bytes: usize,
    /// Size above which a response is cut, for watches that allow it.
    pub(crate) response_bytes: usize,
}

/// A watch that is to be announced to the change feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NewWatch {
    /// By which name its changes arrive.
    pub(crate) token: u64,
    /// What it watches.
    pub(crate) range: KeyRange,
}

/// One watch.
#[derive(Clone, Debug)]
struct Watch {
    id: i64,
    range: KeyRange,
    event_filter: EventFilter,
    /// The first revision it asked for; 0: from its creation on.
    start: u64,
    /// The first revision it has not been shown.
    next: u64,
    /// From this revision on its changes arrive live.
    live_from: u64,
    /// It wants to hear of progress when nothing else happens.
    notify: bool,
    /// Something happened since the last notice.
    heard: bool,
    /// The client can join fragments.
    fragment: bool,
}

impl Watch {
    fn is_behind(&self) -> bool {
        self.next < self.live_from
    }

    /// The response that shows these changes; `None` if there is nothing to show.
    fn owed(&mut self, token: u64, revision: u64, compacted: u64, source: Source) -> Option<QueuedResponse> {
        if let Source::ChangeBatch(notices, own) = &source
            && !notices[own.clone()].iter().any(|(_, change)| self.event_filter.keeps(change))
        {
            return None;
        }
        self.heard = true;
        let due = PendingEvents {
            token,
            id: self.id,
            revision,
            event_filter: self.event_filter,
            compacted,
            fragment: self.fragment,
            source,
        };
        Some(QueuedResponse::Events { bytes: due.bytes(), due })
    }
}

/// What waits to be sent. Events are encoded only when it is their turn, one watch after the other.
enum QueuedResponse {
    Response(WatchResponse),
    Events { due: PendingEvents, bytes: usize },
}

impl QueuedResponse {
    fn bytes(&self) -> usize {
        match self {
            QueuedResponse::Response(response) => response.events.iter().map(Bytes::len).sum(),
            QueuedResponse::Events { bytes, .. } => *bytes,
        }
    }
}

/// The state of a watch stream.
pub(crate) struct Stream {
    limits: StreamLimits,
    /// By token.
    watches: BTreeMap<u64, Watch>,
    /// Bytes of the keys that they name.
    key_bytes: usize,
    /// Id to token.
    tokens: BTreeMap<i64, u64>,
    behind: UnsyncedWatches,
    next_token: u64,
    next_id: i64,
    outbox: VecDeque<QueuedResponse>,
    /// The revision of the last changes that arrived live.
    delivered: u64,
    progress_asked: bool,
    /// The key of the limit that has refused a watch, until the task takes it.
    pub(super) exceeded_limit: Option<&'static str>,
}

/// The reason for which a watch from a negative revision is refused.
pub(super) const NEGATIVE_START: &str = "etcdserver: mvcc: required revision has been compacted";

impl Stream {
    pub(crate) fn new(limits: StreamLimits) -> Stream {
        Stream {
            limits,
            watches: BTreeMap::new(),
            key_bytes: 0,
            tokens: BTreeMap::new(),
            behind: UnsyncedWatches::default(),
            next_token: 0,
            next_id: 0,
            outbox: VecDeque::new(),
            delivered: 0,
            progress_asked: false,
            exceeded_limit: None,
        }
    }

    /// A client wants to watch. `now` is the newest revision. A watch that cannot be is refused into the outbox; any
    /// other is to be announced to the change feed, and then [`Stream::opened`].
    pub(crate) fn open(&mut self, request: WatchCreateRequest, now: u64) -> Option<NewWatch> {
        match self.admit(request) {
            Ok(watch) => {
                self.next_token += 1;
                let token = self.next_token;
                let opening = NewWatch { token, range: watch.range.clone() };
                self.tokens.insert(watch.id, token);
                self.key_bytes += watch.range.bytes();
                self.watches.insert(token, watch);
                Some(opening)
            }
            Err(cancel_reason) => {
                self.refuse(cancel_reason, now);
                None
            }
        }
    }

    /// A client wants to watch what it may not.
    pub(crate) fn refuse(&mut self, cancel_reason: String, now: u64) {
        let response = WatchResponse { created: true, canceled: true, cancel_reason, ..response(NO_WATCH, now) };
        self.outbox.push_back(QueuedResponse::Response(response));
    }

    /// The client may not watch this any more. Nothing that is not in the outbox yet is sent to it.
    pub(crate) fn withdraw(&mut self, token: u64, cancel_reason: String, now: u64) {
        if let Some(id) = self.forget(token) {
            self.outbox.push_back(QueuedResponse::Response(WatchResponse {
                canceled: true,
                cancel_reason,
                ..response(id, now)
            }));
        }
    }

    /// The watch is over. Returns its id, if it was there.
    fn forget(&mut self, token: u64) -> Option<i64> {
        let watch = self.watches.remove(&token)?;
        self.tokens.remove(&watch.id);
        self.key_bytes -= watch.range.bytes();
        self.behind.remove(watch.next, token, &watch.range);
        Some(watch.id)
    }

    /// What each watch watches, by its token.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = (u64, &KeyRange)> {
        self.watches.iter().map(|(token, watch)| (*token, &watch.range))
    }

    fn admit(&mut self, request: WatchCreateRequest) -> Result<Watch, String> {
        let start = u64::try_from(request.start_revision).map_err(|_| NEGATIVE_START.to_owned())?;
        let limit = self.limits.watches;
        if self.watches.len() >= limit {
            self.exceeded_limit = Some("etcd.max_watches_per_stream");
            return Err(format!("etcdserver: the stream has {limit} watches, max_watches_per_stream allows no more"));
        }

        let key = if request.key.is_empty() { Bytes::from_static(b"\0") } else { request.key };
        let range = KeyRange::new(key, request.range_end);
        if range.is_empty() {
            return Err("mvcc: watcher range is empty".to_owned());
        }

        let limit = self.limits.key_bytes;
        if self.key_bytes + range.bytes() > limit {
            self.exceeded_limit = Some("etcd.max_watched_key_bytes");
            return Err(format!(
                "etcdserver: the keys that the stream's watches name would have more than {limit} bytes, \
                 max_watched_key_bytes allows no more"
            ));
        }

        let id = self.id_for(request.watch_id)?;
        Ok(Watch {
            id,
            range: range.copied(),
            event_filter: EventFilter::new(&request.filters, request.prev_kv),
            start,
            next: start,
            live_from: 0,
            notify: request.progress_notify,
            heard: false,
            fragment: request.fragment,
        })
    }

    /// 0 asks for any free id.
    fn id_for(&mut self, wanted: i64) -> Result<i64, String> {
        if wanted != 0 {
            let free = !self.tokens.contains_key(&wanted);
            return if free {
                Ok(wanted)
            } else {
                Err("mvcc: duplicate watch ID provided on the WatchStream".to_owned())
            };
        }
        while self.tokens.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        Ok(self.next_id - 1)
    }

    /// The watch is announced: changes from `live_from` on will arrive. `now` is a revision not older than that
    /// announcement; a watch without a start begins behind it.
    pub(crate) fn opened(&mut self, token: u64, live_from: u64, now: u64) {
        let watch = self.watches.get_mut(&token).expect("a watch is announced once, right after it was opened");
        if watch.start == 0 {
            watch.next = now + 1;
        }
        let created = WatchResponse { created: true, ..response(watch.id, now) };
        self.outbox.push_back(QueuedResponse::Response(created));
        self.announced(token, live_from.max(now + 1));
    }

    /// The feed lost the watch's place; `from_revision` is the first revision it did not deliver. If the watch still
    /// matters it is to be announced again, and then [`Stream::reopened`].
    pub(crate) fn lost(&mut self, token: u64, from_revision: u64) -> Option<NewWatch> {
        let watch = self.watches.get_mut(&token)?;
        if !watch.is_behind() {
            watch.next = watch.next.max(from_revision);
        }
        Some(NewWatch { token, range: watch.range.clone() })
    }

    /// A lost watch is announced again: changes from `live_from` on will arrive.
    pub(crate) fn reopened(&mut self, token: u64, live_from: u64) {
        self.announced(token, live_from);
    }

    fn announced(&mut self, token: u64, live_from: u64) {
        let Some(watch) = self.watches.get_mut(&token) else { return };
        watch.live_from = watch.live_from.max(live_from);
        self.place(token);
    }

    /// Lets a watch stand among those that are behind just if it is.
    fn place(&mut self, token: u64) {
        let Some(watch) = self.watches.get(&token) else { return };
        if watch.is_behind() {
            self.behind.insert(watch.next, token, &watch.range);
        } else {
            self.behind.remove(watch.next, token, &watch.range);
        }
    }

    /// A client wants a watch no more. Returns what is to be told to the feed; an id that nobody has is ignored.
    pub(crate) fn cancel(&mut self, id: i64, now: u64) -> Option<u64> {
        let token = *self.tokens.get(&id)?;
        self.forget(token);
        self.outbox.push_back(QueuedResponse::Response(WatchResponse { canceled: true, ..response(id, now) }));
        Some(token)
    }

    /// All changes of one revision that concern this stream, each with the token of a watch.
    pub(crate) fn deliver(&mut self, revision: u64, mut changes: Vec<(u64, Arc<Notice>)>) {
        self.delivered = revision;
        // Stable: the changes of one watch keep their order.
        changes.sort_by_key(|(token, _)| *token);
        let changes = Arc::new(changes);
        let mut end = 0;
        for own in changes.chunk_by(|(one, _), (other, _)| one == other) {
            let token = own[0].0;
            let start = end;
            end += own.len();
            let Some(watch) = self.watches.get_mut(&token) else { continue };
            if revision < watch.next {
                continue;
            }
            if watch.is_behind() {
                watch.live_from = watch.live_from.max(revision + 1);
                continue;
            }
            watch.next = revision + 1;
            self.outbox.extend(watch.owed(token, revision, 0, Source::ChangeBatch(Arc::clone(&changes), start..end)));
        }
    }

    /// Whether some watch must be shown history.
    pub(crate) fn is_behind(&self) -> bool {
        !self.behind.is_empty()
    }

    /// How many watches must be shown history.
    pub(crate) fn behind(&self) -> usize {
        self.behind.len()
    }

    /// Shows the watches that are behind a bounded piece of history, the last of them first. Those whose history is gone
    /// are cancelled; their tokens are returned, to be told to the feed.
    ///
    /// A step that is `frugal` gathers only a few changes. Returns also about the bytes that the step holds until its responses are sent.
    pub(crate) fn catch_up(&mut self, state: &State, scan: &SharedScan, frugal: bool) -> (Vec<u64>, usize) {
        let Some(can_skip) = self.skip_unchanged(state, scan) else { return (Vec::new(), 0) };
        let wants = |token: u64, revision: u64| {
            let watch = self.watches.get(&token)?;
            (revision >= watch.next).then_some((watch.event_filter, &watch.range))
        };
        let few = StreamLimits { gathered_changes: FRUGAL_CHANGES, batch_bytes: FRUGAL_BYTES, ..self.limits };
        let limits = if frugal { few } else { self.limits };
        let Ok(mut walk) = self.behind.walk(state, &limits, can_skip, wants) else {
            return (self.cancel_whose_history_is_gone(state), 0);
        };
        let compacted = compacted(state);
        let now = state.revision();
        let mut shared = None;
        for token in self.behind.below(walk.until) {
            let watch = self.watches.get_mut(&token).expect("a watch that is gone is not behind");
            self.behind.remove(watch.next, token, &watch.range);

            // The header names the present, so that the client sees how far it is behind. History then owes it all up to there.
            if let Some(notices) = walk.notices.remove(&token) {
                let all = 0..notices.len();
                watch.live_from = watch.live_from.max(now + 1);
                self.outbox.extend(watch.owed(token, now, compacted, Source::ChangeBatch(Arc::new(notices), all)));
            }
            if let Some(&revision) = walk.large.get(&token) {
                let state = Arc::clone(shared.get_or_insert_with(|| Arc::new(state.clone())));
                let source = Source::History { state, revision, range: watch.range.clone() };
                self.outbox.extend(watch.owed(token, now, compacted, source));
            }

            watch.next = walk.until.min(watch.live_from);
            self.place(token);
        }
        (Vec::new(), walk.changes * CHANGE_BYTES + walk.bytes.min(limits.batch_bytes))
    }

    /// Moves the watches that are furthest behind to the next change of their keys, so that no scan reads the history before it.
    /// Returns whether that has worked, or `None` if the step is over.
    fn skip_unchanged(&mut self, state: &State, scan: &SharedScan) -> Option<bool> {
        let mut work_left = self.limits.scan_changes;
        while work_left > 0 {
            let (place, token) = self.behind.first()?;
            let watch = self.watches.get_mut(&token).expect("a watch that is gone is not behind");
            let change = next_change(state, scan, &self.limits, &watch.range, place, &mut work_left);
            let Some(change) = change.filter(|change| *change > place) else { return Some(change.is_some()) };

            self.behind.remove(place, token, &watch.range);
            watch.next = change.min(watch.live_from);
            self.place(token);
        }
        None
    }

    /// The most bytes that a step of catching up holds, unless it is frugal.
    pub(crate) fn step_bytes(&self) -> usize {
        self.limits.gathered_changes * CHANGE_BYTES + self.limits.batch_bytes
    }

    /// About the memory of its watches, here and in the change feed, with one more if `opening` is given.
    pub(crate) fn resident_bytes(&self, opening: Option<&WatchCreateRequest>) -> usize {
        let more = opening.map_or(0, |request| WATCH_BYTES + 2 * (request.key.len() + request.range_end.len()));
        self.watches.len() * WATCH_BYTES + 2 * self.key_bytes + more
    }

    fn cancel_whose_history_is_gone(&mut self, state: &State) -> Vec<u64> {
        let mut cancelled = Vec::new();
        while let Some((place, token)) = self.behind.first()
            && history(state, place).is_err()
        {
            let id = self.forget(token).expect("a watch that is gone is not behind");
            let compact_revision = signed(compacted(state));
            self.outbox.push_back(QueuedResponse::Response(WatchResponse {
                canceled: true,
                compact_revision,
                ..response(id, 0)
            }));
            cancelled.push(token);
        }
        cancelled
    }

    /// The client asks how far the stream is.
    pub(crate) fn ask_progress(&mut self) {
        self.progress_asked = true;
    }

    /// Whether that question can be answered now, once everything up to the present was delivered.
    pub(crate) fn owes_progress(&self) -> bool {
        self.progress_asked && !self.is_behind()
    }

    /// Everything up to `now` was delivered. Answers the client's question, unless a watch is still behind; a stream
    /// without watches, or with one that begins in the future, has no progress to tell.
    pub(crate) fn progress(&mut self, now: u64) {
        if !self.owes_progress() {
            return;
        }
        self.progress_asked = false;

        // Newer changes can arrive while the task waits for `now`. They come in order, so none before them is missing.
        // A client resumes behind the revision named here, and would get their events twice after an older one.
        let now = now.max(self.delivered);
        if !self.watches.is_empty() && self.watches.values().all(|watch| watch.start <= now) {
            self.outbox.push_back(QueuedResponse::Response(response(NO_WATCH, now)));
        }
    }

    /// The interval of notices passed, and everything up to `now` was delivered: watches that asked for it and were
    /// sent nothing in the meantime are told how far they are.
    pub(crate) fn tick(&mut self, now: u64) {
        for watch in self.watches.values_mut() {
            if watch.notify && !watch.heard && !watch.is_behind() && watch.start <= now {
                self.outbox.push_back(QueuedResponse::Response(response(watch.id, now)));
            }
            watch.heard = false;
        }
    }

    /// Whether something waits to be sent.
    pub(crate) fn outgoing(&self) -> usize {
        self.outbox.len()
    }

    /// About the bytes of the events of the next response.
    pub(crate) fn next_bytes(&self) -> usize {
        self.outbox.front().map_or(0, QueuedResponse::bytes)
    }

    /// The same for all responses that wait.
    pub(crate) fn outgoing_bytes(&self) -> usize {
        self.outbox.iter().map(QueuedResponse::bytes).fold(0, usize::saturating_add)
    }

    /// Whether the next response is too large to be made in one go.
    pub(crate) fn is_next_large(&self) -> bool {
        matches!(self.outbox.front(), Some(QueuedResponse::Events { bytes, .. }) if *bytes > self.limits.whole_bytes)
    }

    /// The next response, unless it is large. Its header says only the revision.
    pub(crate) fn pop(&mut self) -> Option<WatchResponse> {
        if self.is_next_large() {
            return None;
        }
        let due = match self.outbox.pop_front()? {
            QueuedResponse::Response(response) => return Some(response),
            QueuedResponse::Events { due, .. } => due,
        };
        let response =
            WatchResponse { events: due.shared_events().cloned().collect(), ..response(due.id, due.revision) };
        if !due.fragment {
            return Some(response);
        }
        for fragment in fragments(response, self.limits.response_bytes).into_iter().rev() {
            self.outbox.push_front(QueuedResponse::Response(fragment));
        }
        self.pop()
    }

    /// Offers the next response and about its bytes to `send`, if it is one message of events. It is sent if `send` says so.
    pub(crate) fn send_events(&mut self, send: impl FnOnce(&PendingEvents, usize) -> bool) -> bool {
        let Some(QueuedResponse::Events { due, bytes }) = self.outbox.front() else { return false };
        !due.fragment && *bytes <= self.limits.whole_bytes && send(due, *bytes) && self.outbox.pop_front().is_some()
    }

    /// The events of the next response if it is large, and the response without them.
    pub(crate) fn pop_large(&mut self) -> Option<(PendingEvents, WatchResponse)> {
        let QueuedResponse::Events { due, .. } = self.is_next_large().then(|| self.outbox.pop_front())?? else {
            return None;
        };
        let frame = response(due.id, due.revision);
        Some((due, frame))
    }

    /// A response cannot be sent. Its watch ends, and none of its later events is sent either.
    pub(crate) fn give_up(&mut self, failed: &PendingEvents, cancel_reason: String, now: u64) {
        self.outbox.retain(|owed| !matches!(owed, QueuedResponse::Events { due, .. } if due.token == failed.token));
        if self.forget(failed.token).is_none() {
            // The watch has ended meanwhile. This cancellation replaces the one that waits, which names an older revision.
            let is_its_end = |owed: &QueuedResponse| matches!(owed, QueuedResponse::Response(end) if end.canceled && end.watch_id == failed.id);
            if let Some(place) = self.outbox.iter().position(is_its_end) {
                self.outbox.remove(place);
            }
        }
        // First, so that no progress is told beyond the events that are missing.
        let cancelled = WatchResponse { canceled: true, cancel_reason, ..response(failed.id, now) };
        self.outbox.push_front(QueuedResponse::Response(cancelled));
    }
}

fn response(watch_id: i64, revision: u64) -> WatchResponse {
    let header = Some(ResponseHeader { revision: signed(revision), ..ResponseHeader::default() });
    WatchResponse { header, watch_id, ..WatchResponse::default() }
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
