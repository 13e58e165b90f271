//! The queue of requests that wait for the leader's decision.
//!
//! Protocols share the leader fairly, by bytes and counted work, and so do the connections of one protocol. Each
//! protocol has a *virtual time*, which grows by the cost of its requests. The protocol with the lowest time is next.

use std::collections::{BTreeSet, VecDeque};

use super::fair_queue::FairQueue;
use super::request::{Flow, REQUEST_COST, Request, Requester, Response, Source, not_leader};
use crate::ProtocolId;
use crate::clock::{Duration, Monotonic};

/// The number of request timeouts for which a stream with a dropped request is remembered. The requester ends the
/// stream within one timeout. The rest covers requests in transit: a connection that is silent for longer is closed.
const REMEMBERED_TIMEOUTS: u64 = 10;
/// The number of scans for expired requests in one request timeout.
const SWEEPS_PER_TIMEOUT: u64 = 8;

/// The action for the next request.
pub(in crate::member) enum Next {
    /// Decide the request.
    Decide(Request),
    /// Refuse the request, because an earlier request of its stream was dropped.
    Refuse(Requester),
}

/// Requests by protocol and connection.
///
/// Invariants:
/// - requests older than the requester's timeout are dropped, so the backlog is bounded by the requests that members
///   can send in that time;
/// - **a stream keeps its order or ends**: once one of its requests was dropped, no later one is decided;
/// - **a protocol waits for at most one step of each other protocol**, unless it has used more than its share.
#[derive(Default)]
pub(in crate::member) struct Backlog {
    queues: Vec<Queue>,
    /// The virtual time at which the last served request started.
    now: u64,
    len: usize,
    /// The number of requests with a decided step.
    begun: usize,
    /// The total size of the waiting requests.
    bytes: usize,
    /// The streams with a dropped request. `forget` has their expiry times, the earliest first.
    ended: BTreeSet<Source>,
    forget: VecDeque<(Monotonic, Source)>,
    /// The time of the next scan for expired requests.
    sweep_at: Monotonic,
}

/// The requests of one protocol.
struct Queue {
    protocol: ProtocolId,
    requests: FairQueue<Source, Request>,
    /// The virtual time at which the protocol's last request ended.
    served: u64,
    /// Whether only urgent requests are served: see [`Backlog::finish_begun`].
    is_finishing: bool,
}

impl Queue {
    fn is_ready(&self, is_open: impl Fn(ProtocolId, bool) -> bool) -> bool {
        let is_urgent = self.requests.is_urgent();
        !self.requests.is_empty() && (is_urgent || !self.is_finishing) && is_open(self.protocol, is_urgent)
    }
}

impl Backlog {
    /// Adds a request. Periodically drops the requests that are older than `timeout`.
    pub(in crate::member) fn push(&mut self, request: Request, timeout: Duration) {
        if request.arrived >= self.sweep_at {
            self.sweep(request.arrived, timeout);
        }
        let source = request.source();
        let is_urgent = request.is_urgent;
        self.add(&request).push(source, request, is_urgent);
    }

    /// Takes back a request that needs another step or attempt. It stays before the later ones of its stream.
    pub(in crate::member) fn resume(&mut self, request: Request) {
        self.add(&request).push_front(request.source(), request);
    }

    /// The protocol whose turn it is, among those that may decide now according to `is_open(protocol, is_urgent)`.
    pub(in crate::member) fn next_protocol(&self, is_open: impl Fn(ProtocolId, bool) -> bool) -> Option<ProtocolId> {
        let ready = self.queues.iter().filter(|queue| queue.is_ready(&is_open));
        ready.min_by_key(|queue| queue.served).map(|queue| queue.protocol)
    }

    /// The next request of this protocol.
    pub(in crate::member) fn pop_of(&mut self, protocol: ProtocolId) -> Option<Next> {
        let queue = self.queues.iter_mut().find(|queue| queue.protocol == protocol)?;
        let request = queue.requests.pop(Request::cost)?;
        self.now = self.now.max(queue.served);
        queue.served = self.now + request.cost();
        self.len -= 1;
        self.begun -= usize::from(request.is_begun());
        self.bytes -= request.bytes.len();
        let ended = !request.is_begun() && self.ended.contains(&request.source());
        Some(if ended { Next::Refuse(request.requester) } else { Next::Decide(request) })
    }

    /// Charges the cost of a decision to the protocol, and to the flow of the request if there is one.
    pub(in crate::member) fn charge(&mut self, protocol: ProtocolId, source: Option<Source>, cost: u64) {
        let now = self.now;
        let queue = self.queue(protocol);
        queue.served = queue.served.max(now).saturating_add(cost);
        if let Some(source) = source
            && cost > REQUEST_COST
        {
            queue.requests.charge(source, cost);
        }
    }

    /// Whether [`Backlog::pop`] would give a request.
    pub(in crate::member) fn is_ready(&self, is_open: impl Fn(ProtocolId, bool) -> bool) -> bool {
        self.queues.iter().any(|queue| queue.is_ready(&is_open))
    }

    /// The arrival of a protocol's oldest request. Skips flows whose first request has a decided step, because such a
    /// request has no timeout.
    pub(in crate::member) fn first_arrival(&self, protocol: ProtocolId) -> Option<Monotonic> {
        let queue = self.queues.iter().find(|queue| queue.protocol == protocol)?;
        queue.requests.firsts().filter(|request| !request.is_begun()).map(|request| request.arrived).min()
    }

    /// The number of a protocol's connections and streams that have a request here.
    pub(in crate::member) fn flow_count(&self, protocol: ProtocolId) -> usize {
        self.queues.iter().find(|queue| queue.protocol == protocol).map_or(0, |queue| queue.requests.flow_count())
    }

    pub(in crate::member) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(in crate::member) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Whether a request with a decided step waits for its next one.
    pub(in crate::member) fn has_begun(&self) -> bool {
        self.begun > 0
    }

    /// A leadership transfer waits for the requests with a decided step, and new ones could follow them for ever. So while
    /// `is_transferring`, such requests are urgent, and their protocols begin no other ordinary request. Other protocols go on.
    pub(in crate::member) fn finish_begun(&mut self, is_transferring: bool) {
        for queue in &mut self.queues {
            queue.is_finishing =
                is_transferring && (queue.requests.make_urgent(Request::is_begun) || queue.is_finishing);
        }
    }

    /// Declines all requests at the end of the leadership.
    pub(in crate::member) fn decline_all(self) -> impl Iterator<Item = Response> {
        let requests = self.queues.into_iter().flat_map(|queue| queue.requests.into_items());
        requests.map(|request| not_leader(request.requester, request.is_begun()))
    }

    /// Adds a request to the totals, and returns the queue of its protocol.
    fn add(&mut self, request: &Request) -> &mut FairQueue<Source, Request> {
        self.len += 1;
        self.begun += usize::from(request.is_begun());
        self.bytes += request.bytes.len();
        &mut self.queue(request.protocol).requests
    }

    fn queue(&mut self, protocol: ProtocolId) -> &mut Queue {
        let position = self.queues.iter().position(|queue| queue.protocol == protocol).unwrap_or_else(|| {
            self.queues.push(Queue { protocol, requests: FairQueue::default(), served: 0, is_finishing: false });
            self.queues.len() - 1
        });
        &mut self.queues[position]
    }

    /// Drops the requests that have timed out. A request with a decided step stays until its last step.
    fn sweep(&mut self, now: Monotonic, timeout: Duration) {
        self.sweep_at = now.saturating_add(timeout / SWEEPS_PER_TIMEOUT);
        while let Some((_, stream)) = self.forget.pop_front_if(|(until, _)| *until < now) {
            self.ended.remove(&stream);
        }
        let is_old = |request: &Request| now.since(request.arrived) > timeout && !request.is_begun();
        for old in self.queues.iter_mut().flat_map(|queue| queue.requests.extract(is_old)) {
            self.len -= 1;
            self.bytes -= old.bytes.len();
            if matches!(old.flow, Flow::Stream(_)) && self.ended.insert(old.source()) {
                self.forget.push_back((now.saturating_add(timeout.saturating_mul(REMEMBERED_TIMEOUTS)), old.source()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use raft::NodeId;

    use super::*;
    use crate::StreamId;

    const TIMEOUT: Duration = Duration::from_secs(1);

    fn request(number: u64, stream: u64, arrived: u64) -> Request {
        let requester = Requester { member: NodeId(2), number };
        Request::new(requester, ProtocolId(1), 0, StreamId(stream), Bytes::new(), Monotonic::from_millis(arrived))
    }

    /// Drains the backlog, and returns the numbers of the requests. A refused request's number is negated.
    fn rest(backlog: &mut Backlog) -> Vec<i64> {
        let mut rest = Vec::new();
        while let Some(next) = backlog.next_protocol(|_, _| true).and_then(|protocol| backlog.pop_of(protocol)) {
            rest.push(match next {
                Next::Decide(request) => request.requester.number.cast_signed(),
                Next::Refuse(requester) => -requester.number.cast_signed(),
            });
        }
        rest
    }

    #[test]
    fn once_a_request_was_dropped_no_later_one_of_its_stream_is_decided() {
        let mut backlog = Backlog::default();
        backlog.push(request(1, 7, 0), TIMEOUT);
        backlog.push(request(2, 8, 500), TIMEOUT);
        backlog.push(request(3, 7, 600), TIMEOUT);
        backlog.push(request(4, 0, 700), TIMEOUT);
        // Request 1 has timed out, and request 3 belongs to the same stream.
        backlog.push(request(5, 8, 1_001), TIMEOUT);
        assert_eq!(rest(&mut backlog), [-3, 2, 4, 5]);
        // A request of that stream that was delayed in transit is refused as well.
        backlog.push(request(6, 7, 5_000), TIMEOUT);
        assert_eq!(rest(&mut backlog), [-6]);
        backlog.push(request(7, 7, 5_000 + TIMEOUT.as_millis() * REMEMBERED_TIMEOUTS), TIMEOUT);
        assert_eq!(rest(&mut backlog), [7], "the ended stream is forgotten");
        assert!(backlog.ended.is_empty() && backlog.forget.is_empty());
    }

    #[test]
    fn requests_without_a_stream_end_nothing() {
        let mut backlog = Backlog::default();
        backlog.push(request(1, 0, 0), TIMEOUT);
        backlog.push(request(2, 0, 600), TIMEOUT);
        backlog.push(request(3, 0, 1_100), TIMEOUT);
        assert_eq!(rest(&mut backlog), [2, 3]);
    }
}
