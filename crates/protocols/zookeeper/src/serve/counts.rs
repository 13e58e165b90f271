//! Local counters of a connection. It updates the shared ones once for a batch of requests, and always
//! before their answers leave. Nothing is decided by it.

use std::mem::take;
use std::sync::atomic::Ordering;

use tokio::time::Instant;

use super::shared::{ClientInfo, Shared};
use crate::metrics::stats::Series;
use crate::wire::RequestHeader;

/// The summary in which the latency of a request counts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LatencyKind {
    Update,
    Read,
    Nowhere,
}

/// Answered requests of one kind that arrived together.
struct Answered {
    since: Instant,
    kind: LatencyKind,
    count: u64,
}

/// See the module.
#[derive(Default)]
pub(super) struct Counts {
    arrival: Option<Instant>,
    received: u64,
    received_bytes: u64,
    pub(super) last_request: Option<RequestHeader>,
    /// At most as long as the connection's queue.
    answered: Vec<Answered>,
    sent: Series,
    pub(super) last_zxid: Option<i64>,
    /// The length of the queue, as the shared counters have it.
    queued: usize,
}

impl Counts {
    /// When the requests of this batch arrived.
    pub(super) fn arrival(&mut self) -> Instant {
        *self.arrival.get_or_insert_with(Instant::now)
    }

    pub(super) fn received(&mut self, bytes: usize) {
        self.received += 1;
        self.received_bytes += bytes as u64;
    }

    /// Counts the answer to a request that arrived then.
    pub(super) fn answered(&mut self, since: Instant, kind: LatencyKind) {
        match self.answered.last_mut() {
            Some(last) if last.since == since && last.kind == kind => last.count += 1,
            _ => self.answered.push(Answered { since, kind, count: 1 }),
        }
    }

    pub(super) fn sent(&mut self, bytes: usize) {
        self.sent.add(bytes as u64, 1);
    }

    /// Updates the shared counters, and begins the next batch. So many requests are `queued`.
    pub(super) fn publish(&mut self, shared: &Shared, client_info: &ClientInfo, queued: usize) {
        let counters = &shared.counters;
        self.arrival = None;
        if self.received > 0 {
            counters.stats.received.fetch_add(self.received, Ordering::Relaxed);
            client_info.meter.count_requests(self.received);
            client_info.stats.received.fetch_add(take(&mut self.received), Ordering::Relaxed);
            counters.received_bytes.fetch_add(take(&mut self.received_bytes), Ordering::Relaxed);
        }

        if let Some(RequestHeader { xid, opcode }) = self.last_request.take() {
            client_info.last_xid.store(xid.into(), Ordering::Relaxed);
            client_info.last_opcode.store(opcode.into(), Ordering::Relaxed);
        }
        if queued != self.queued {
            counters.outstanding.fetch_add(queued as i64 - self.queued as i64, Ordering::Relaxed);
            client_info.queued.store(queued as u64, Ordering::Relaxed);
            self.queued = queued;
        }
        if let Some(zxid) = self.last_zxid.take() {
            client_info.stats.last_zxid.store(zxid, Ordering::Relaxed);
        }

        if self.sent.count == 0 && self.answered.is_empty() {
            return;
        }
        let now = Instant::now();
        if self.sent.count > 0 {
            let sizes = take(&mut self.sent);
            counters.stats.sent(&sizes);
            client_info.stats.sent(&sizes);
            counters.sent_bytes.fetch_add(sizes.sum, Ordering::Relaxed);
            let up = now.into_std().saturating_duration_since(shared.started);
            client_info.last_answer.store(saturated(up.as_millis()), Ordering::Relaxed);
        }

        if !self.answered.is_empty() {
            let latencies = self.take_latencies(shared, now);
            counters.stats.answered(&latencies);
            client_info.stats.answered(&latencies);
        }
    }

    /// Notes the latencies in the summaries, and gives them in milliseconds.
    fn take_latencies(&mut self, shared: &Shared, now: Instant) -> Series {
        let mut latencies = Series::default();
        let mut waits = shared.counters.waits();
        for Answered { since, kind, count } in self.answered.drain(..) {
            let latency = now.saturating_duration_since(since);
            latencies.add(saturated(latency.as_millis()), count);
            let histogram = match kind {
                LatencyKind::Update => &mut waits.updates,
                LatencyKind::Read => &mut waits.reads,
                LatencyKind::Nowhere => continue,
            };
            let nanoseconds = saturated(latency.as_nanos());
            for _ in 0..count {
                histogram.note(nanoseconds);
            }
        }
        latencies
    }
}

fn saturated(number: u128) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}
