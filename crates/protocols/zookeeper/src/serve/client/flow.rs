//! Back-pressure: when a connection takes its next request, what it waits for, and how its session lives meanwhile.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Buf;
use tokio::time::Instant;
use tracing::{info, warn};

use super::Client;
use super::queue::Stage;
use crate::serve::delays::Stalls;
use crate::serve::long_list::UnsentResponse;
use crate::serve::memory::{Granted, ResponseMemory};
use crate::watch::{WATCHED_BYTES, WatchType, listed_bytes};
use crate::wire::{Dialect, FrameError, Frames, Identity};

/// Bytes that are read from a client even while no request of it may be taken: its pings stand among them, and every
/// byte is a heartbeat.
const READ_AHEAD_BYTES: usize = 64 * 1024;

/// Bytes of watches that a connection may have, however many the others have.
const WATCH_BYTES_MIN: usize = 64 * 1024;

/// A connection may have this many bytes of watches for each byte that it leaves to the others.
const WATCH_BYTES_PER_BYTE_LEFT: usize = 3;

impl Client {
    /// See [`node::Share::uncharged`].
    pub(in crate::serve) fn uncharged(&self, usual: usize) -> usize {
        self.stream.handle.share().uncharged(usual)
    }

    /// Takes the requests that are there whole, as many as may be. Says whether there was one.
    pub(super) fn take_requests(&mut self, frames: &mut Frames) -> bool {
        let mut took = false;
        while !frames.buffer.is_empty() && self.accepts() {
            if self.answer_plain_frames(frames) {
                self.delays.request = Duration::ZERO;
                took = true;
                continue;
            }

            match self.take_request(frames) {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => {
                    if matches!(error, FrameError::TooLarge { .. }) {
                        self.client_info().meter.note_limit("zookeeper.max_request_bytes");
                    }
                    info!(session = %self.binding.session, %error, "closing a connection");
                    self.close("invalid frame");
                }
            }
            took = true;
        }

        if took {
            self.publish_counts();
        }
        took
    }

    fn take_request(&mut self, frames: &mut Frames) -> Result<bool, FrameError> {
        if self.dialect == Dialect::Keeper {
            frames.limit = self.shared.keeper_request_bytes;
        }
        if self.requests.next.is_none() {
            let Some(head) = frames.head()? else { return Ok(false) };
            if self.memory_wait.is_some() {
                return Ok(false);
            }
            let identity_bytes = self.credentials.identities().iter().map(Identity::bytes).sum();
            self.memory_wait = self.requests.admit(head, identity_bytes, self.queue.has_reads());
            if self.requests.next.is_none() {
                return Ok(false);
            }
        }
        let Some(frame) = frames.next()? else {
            frames.make_room_for_frame();
            return Ok(false);
        };
        self.delays.request = Duration::ZERO;
        let bytes = frame.len();
        self.receive(frame);
        self.requests.received(bytes);
        Ok(true)
    }

    /// Whether more bytes are read from the client.
    pub(super) fn reads_on(&self, frames: &Frames) -> bool {
        self.closing.is_none()
            && (frames.buffer.len() < self.uncharged(READ_AHEAD_BYTES)
                || (self.requests.next.is_some() && frames.is_partial()))
    }

    /// The memory that the connection waited for is there.
    pub(super) fn take_memory(&mut self, granted: Granted) {
        self.memory_wait = None;
        self.delays.memory = Duration::ZERO;
        match granted {
            Granted::Command(charge, large_read) => self.requests.grant(charge, large_read),
            Granted::Answer(room) => self.room = Some(room),
        }
    }

    /// The memory that the current read has waited for.
    pub(in crate::serve) fn room(&self) -> Option<&ResponseMemory> {
        self.room.as_ref()
    }

    pub(in crate::serve) fn take_room(&mut self) -> Option<ResponseMemory> {
        self.room.take()
    }

    /// Charges the unsent bytes to the connection's share of memory.
    pub(in crate::serve) fn charge_output(&mut self) {
        self.output.cover(self.stream.handle.share(), self.out.len());
    }

    /// The socket took so many bytes of the output.
    pub(super) fn sent(&mut self, bytes: usize, is_reading: bool) {
        self.out.advance(bytes);
        self.output.sent(bytes, &mut self.out);
        // An answer that holds memory has one deadline for all of its bytes.
        if !matches!(self.rest, Some(UnsentResponse::Whole { .. })) {
            self.delays.output = Duration::ZERO;
        }
        if !is_reading {
            self.note_heartbeat();
        }
    }

    /// Whether a state waits for this client while memory is tight: in a long list, or in an answer that cannot be taken yet.
    pub(super) fn keeps_old_state(&self) -> bool {
        let has_state =
            |stage: &Stage| matches!(stage, Stage::Decided { .. } | Stage::Synced { .. } | Stage::AfterBarrier { .. });
        (self.is_full() || !(self.queue.is_empty() || self.awaits_answer()))
            && self.shared.handle.limits().is_memory_tight()
            && (matches!(self.rest, Some(UnsentResponse::List(_))) || self.queue.stages().any(has_state))
    }

    pub(super) fn log_eviction(&self) {
        self.client_info().meter.note_limit("limits.memory_bytes");
        let session = self.binding.session;
        let peer = self.client_info().peer;
        info!(%session, %peer, "connection closed: memory is short, and has no room for its unread responses");
    }

    /// When [`Client::check`] is due.
    pub(super) fn next_check(&mut self, frames: &Frames) -> Option<Instant> {
        if self.check_at.is_none() && (!self.out.is_empty() || !frames.buffer.is_empty() || self.memory_wait.is_some())
        {
            self.check_at = Some(Instant::now() + self.heartbeat.pause());
        }
        self.check_at.into_iter().chain(self.heartbeat.due()).min()
    }

    /// Keeps the session alive while the member holds the connection up, and ends a connection that is held up for too long.
    pub(super) fn check(&mut self, frames: &mut Frames) {
        self.forward_heartbeat();
        if self.check_at.take_if(|at| *at <= Instant::now()).is_none() || self.closing.is_some() {
            return;
        }

        let is_reading = self.reads_on(frames);
        let stalls = Stalls {
            output: !self.out.is_empty(),
            request: is_reading && frames.is_partial(),
            memory: self.memory_wait.is_some(),
        };
        let options = &self.shared.options;
        let client_limit = self.heartbeat.timeout().max(options.receive_timeout);
        // Longer than other connections can hold memory.
        let memory_limit = 2 * options.client_deadline_max();
        if let Some(reason) = self.delays.check(stalls, self.heartbeat.pause(), client_limit, memory_limit) {
            info!(session = %self.binding.session, peer = %self.client_info().peer, "connection closed: {reason}");
            let lacks_memory = self.delays.memory > memory_limit;
            let limit = if lacks_memory { "limits.client_memory_bytes" } else { "zookeeper.receive_timeout" };
            self.client_info().meter.note_limit(limit);
            return self.close(reason);
        }

        if stalls.output {
            return;
        }
        if !is_reading {
            // Its pings may wait in the socket.
            self.note_heartbeat();
        }
        if self.credentials.is_admitted() {
            let has_begun = self.requests.next.is_some() || (self.memory_wait.is_some() && !self.queue.has_reads());
            for ping in frames.take_pings(has_begun) {
                self.receive(ping);
            }
        }
    }

    /// Awaits work for this client, during which its pings are not read.
    pub(in crate::serve) async fn keep_alive_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            match tokio::time::timeout(self.heartbeat.pause(), &mut work).await {
                Ok(result) => return result,
                Err(_) => self.note_heartbeat(),
            }
        }
    }

    /// Whether less than half of `zookeeper.watch_bytes` is left.
    pub(in crate::serve) fn is_near_watch_limit(&self) -> bool {
        let limit = self.shared.options.watch_bytes;
        self.watch_account.left(limit) < limit / 2
    }

    /// Whether `zookeeper.watch_bytes` has room for these watches. It also decides whether reports list their paths.
    pub(in crate::serve) fn has_room_for<'p>(
        &mut self,
        watches: impl IntoIterator<Item = (&'p str, WatchType)>,
    ) -> bool {
        let limit = self.shared.options.watch_bytes;
        let least = self.uncharged(WATCH_BYTES_MIN);
        // All watches of a path share its memory. Only a recursive one adds to it.
        let shared_type =
            |watch_type: WatchType| if watch_type == WatchType::Recursive { watch_type } else { WatchType::Data };
        let watches: BTreeSet<_> =
            watches.into_iter().map(|(path, watch_type)| (path, shared_type(watch_type))).collect();
        // The request itself counts. Otherwise watches that fit one by one would not fit in the batches of a reconnect.
        let listed: usize = watches.iter().map(|(path, _)| WATCHED_BYTES + listed_bytes(path)).sum();
        let mut present = self.watches();
        let own = present.bytes();
        present.omits_paths = own + listed > least / 3 && self.watch_account.is_scarce(limit, listed);
        let more: usize = watches.into_iter().map(|(path, watch_type)| present.growth(path, watch_type)).sum();
        drop(present);
        if more > 0 && own + more > least && !self.shared.handle.memory().has_free(more) {
            self.client_info().meter.note_limit("limits.memory_bytes");
            return false;
        }

        let left = self.watch_account.left(limit).saturating_sub(more);
        let fits = more == 0 || own + more <= least.max(left.saturating_mul(WATCH_BYTES_PER_BYTE_LEFT));
        if !fits {
            self.client_info().meter.note_limit(self.watch_account.tighter_key(limit));
        }
        if !fits && !std::mem::replace(&mut self.was_refused_watch, true) {
            let total = self.shared.watch_memory.total(limit);
            warn!(
                session = %self.binding.session, peer = %self.client_info().peer,
                "watch refused: the watches of this connection take {own} bytes and {left} are left for its address, zookeeper.watch_bytes = {limit}, \
                 zookeeper.total_watch_bytes = {total}. Set fewer watches, or raise the limit"
            );
        }
        fits
    }
}
