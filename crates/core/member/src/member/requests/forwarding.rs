//! Request forwarding: the requests of a member's own clients, from their submission to their answer.
//!
//! # Problem
//!
//! Only the leader decides requests, and it can fail before it responds. A blind retry could apply a write twice, or
//! reorder the writes of a client. A response can also arrive before this member has applied the write.
//!
//! # Rule
//!
//! - A write is sent again only if its receiver declined it with `NotLeader`, or if the log proves that it took no
//!   effect. Otherwise it fails as [`Failure::Unknown`]. Lease requests and *barriers*, which fetch the read index, are
//!   safe to repeat.
//! - A *stream* is a connection's sequence of requests that must keep their order. A lost request *breaks* its stream:
//!   all later requests of the stream fail.
//! - The client's answer waits until this member has applied the index in the response. So clients read their own
//!   writes.
//!
//! # Example
//!
//! 1. A client sends the writes A and B on one stream, and this member forwards both.
//! 2. The leader responds to A with index 8. The client gets its answer once entry 8 is applied here.
//! 3. The connection to the leader breaks. B may still commit, so it fails with an unknown outcome.
//! 4. The client's next write C fails as not applied. Otherwise C could take effect without B.
//!
//! [`leader_change`] covers the requests that a change of the leader interrupts, and [`abandoned`] those whose client
//! has given up.

mod abandoned;
mod leader_change;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::Outgoing;
use super::in_doubt::{Destination, InDoubt};
use super::numbered::Numbered;
use super::tracer::Tracer;
use super::window::Window;
use crate::clock::{Duration, Monotonic};
use crate::member::common::event::{Answer, RequestTag};
use crate::message::{Decline, LeaderRequest, LeaderResponse};
use crate::{Failure, NumberMap, Reason, RequestTrace, StreamId};

/// The bits of a request's number. In a message, the bits above them count the request's attempts.
pub(super) const NUMBER_BITS: u32 = 56;

/// The pending requests, and the answers that wait for their entry to be applied here.
///
/// Invariants:
/// - Every posted request is answered exactly once.
/// - The requests of a stream reach a leader in the order of posting. After a lost request, no later one is sent.
/// - A request without a response is never sent again if deciding it twice could matter.
#[derive(Clone, Debug)]
pub(in crate::member) struct Forwarder {
    pending: Numbered<PendingRequest>,
    /// The numbers of the requests that are ready to be sent. They are sorted, so that streams keep their order.
    unsent: BTreeSet<u64>,
    /// Flow control: requests wait here while their protocol has too many unanswered bytes, and then join `unsent`.
    window: Window,
    /// The pending requests of each stream in order, so that breaking a stream needs no scan of all requests.
    streams: NumberMap<StreamId, VecDeque<u64>>,
    broken: BTreeSet<StreamId>,
    doubts: InDoubt,
    /// The unanswered requests whose clients have given up.
    abandoned: BTreeSet<RequestTag>,
    /// The requests with a lower number have waited for a leader, or are repeated.
    delayed_below: u64,
    /// Streams whose connection is closed, but whose pending requests must still keep their order.
    forgotten: BTreeSet<StreamId>,
    /// Answers by the index that this member must apply first.
    unapplied: BTreeMap<u64, Vec<AwaitingApply>>,
    answers: Vec<(RequestTag, Result<Answer, Failure>)>,
    /// The reason for which all requests are refused at present, if any.
    stopped: Option<Reason>,
    next_number: u64,
    timeout: Duration,
    failed: u64,
    forwarded: u64,
    pub(super) tracer: Tracer,
}

#[derive(Clone, Debug)]
struct PendingRequest {
    /// The client's tag, or `None` for a request of the member itself.
    tag: Option<RequestTag>,
    /// Later requests that share a barrier.
    joined: Vec<RequestTag>,
    stream: StreamId,
    leader_request: LeaderRequest,
    deadline: Monotonic,
    is_urgent: bool,
    /// Where the request was last sent.
    destination: Option<Destination>,
    /// How often the request was retried without a response. A late response to an earlier attempt does not count.
    attempt: u8,
    trace: RequestTrace,
}

impl PendingRequest {
    fn new(
        tag: Option<RequestTag>,
        stream: StreamId,
        leader_request: LeaderRequest,
        deadline: Monotonic,
    ) -> PendingRequest {
        PendingRequest {
            tag,
            joined: Vec::new(),
            stream,
            leader_request,
            deadline,
            is_urgent: false,
            destination: None,
            attempt: 0,
            trace: RequestTrace::default(),
        }
    }

    /// The number of the current attempt in messages.
    fn sent_number(&self, number: u64) -> u64 {
        number | (u64::from(self.attempt) << NUMBER_BITS)
    }

    fn tags(&self) -> impl Iterator<Item = RequestTag> {
        self.tag.into_iter().chain(self.joined.iter().copied())
    }
}

/// An answer that waits until its entry is applied here.
#[derive(Clone, Debug)]
struct AwaitingApply {
    tag: RequestTag,
    answer: Result<Answer, Failure>,
    deadline: Monotonic,
    trace: RequestTrace,
}

impl Forwarder {
    /// No number from `first_number` on may have been used before a restart.
    pub(super) fn new(first_number: u64, timeout: Duration, window_bytes: usize) -> Forwarder {
        Forwarder {
            pending: Numbered::default(),
            unsent: BTreeSet::new(),
            window: Window::new(window_bytes),
            streams: NumberMap::default(),
            broken: BTreeSet::new(),
            doubts: InDoubt::default(),
            abandoned: BTreeSet::new(),
            delayed_below: first_number,
            forgotten: BTreeSet::new(),
            unapplied: BTreeMap::new(),
            answers: Vec::new(),
            stopped: None,
            next_number: first_number,
            timeout,
            failed: 0,
            forwarded: 0,
            tracer: Tracer::default(),
        }
    }

    /// Queues a client's request. Consecutive unsent barriers share one request to the leader.
    pub(in crate::member) fn post(
        &mut self,
        now: Monotonic,
        tag: RequestTag,
        stream: StreamId,
        leader_request: LeaderRequest,
        is_urgent: bool,
    ) {
        if let Some(reason) = &self.stopped {
            return self.refuse(tag, stream, reason.clone());
        }
        if self.broken.contains(&stream) {
            self.fail(tag, Failure::NotApplied(Reason::StreamBroken));
            return;
        }

        if leader_request == LeaderRequest::Barrier
            && let Some(last) = self.unsent.last()
            && let Some(shared) = self.pending.get_mut(*last)
            && shared.leader_request == LeaderRequest::Barrier
        {
            shared.joined.push(tag);
            return;
        }

        let trace = RequestTrace { posted: now.as_nanos(), ..RequestTrace::default() };
        let pending = PendingRequest::new(Some(tag), stream, leader_request, now + self.timeout);
        self.add(PendingRequest { is_urgent, trace, ..pending });
    }

    /// Fails a request that no leader has seen, and breaks its stream.
    pub(super) fn refuse(&mut self, tag: RequestTag, stream: StreamId, reason: Reason) {
        self.fail(tag, Failure::NotApplied(reason));
        if stream != StreamId::NONE {
            self.mark_stream_broken(stream);
        }
    }

    /// Answers a request that never goes to the leader.
    pub(in crate::member) fn respond_locally(&mut self, tag: RequestTag, answer: Answer) {
        self.answers.push((tag, Ok(answer)));
    }

    /// Queues a request of the member itself. The response is dropped.
    pub(in crate::member) fn post_without_reply(&mut self, now: Monotonic, leader_request: LeaderRequest) {
        self.add(PendingRequest::new(None, StreamId::NONE, leader_request, now + self.timeout));
    }

    /// Refuses all future requests of a stream, because one was refused before it was queued. Pending requests
    /// continue.
    pub(in crate::member) fn mark_stream_broken(&mut self, stream: StreamId) {
        self.broken.insert(stream);
    }

    fn add(&mut self, pending: PendingRequest) {
        let number = self.next_number;
        self.next_number += 1;
        if self.window.enter(number, &pending.leader_request, pending.is_urgent) {
            self.unsent.insert(number);
        }
        if pending.stream != StreamId::NONE {
            debug_assert!(!self.broken.contains(&pending.stream), "no request follows a lost one in its stream");
            self.streams.entry(pending.stream).or_default().push_back(number);
        }
        self.pending.push(number, pending);
    }

    fn remove(&mut self, number: u64) -> Option<PendingRequest> {
        let pending = self.pending.remove(number)?;
        self.window.leave(number, &pending.leader_request, &mut self.unsent);
        self.doubts.remove(number);
        if let Some(numbers) = self.streams.get_mut(&pending.stream) {
            if numbers.pop_front_if(|first| *first == number).is_none()
                && let Ok(position) = numbers.binary_search(&number)
            {
                numbers.remove(position);
            }
            if numbers.is_empty() {
                self.streams.remove(&pending.stream);
            }
        }
        Some(pending)
    }

    /// Queues a sent request again.
    ///
    /// A write keeps its number, and so its position in its stream: the member that declined it sends no second
    /// response. Other requests get a new number. Otherwise a late response could serve a read that has joined the
    /// barrier since.
    fn put_back(&mut self, number: u64) {
        self.doubts.remove(number);
        let Some(pending) = self.pending.get_mut(number) else { return };
        pending.trace.sent = None;
        if pending.leader_request.is_decision() {
            self.unsent.insert(number);
            self.note_delay();
        } else if !self.unsent.contains(&number) {
            let pending = self.remove(number).expect("the request was just found");
            self.add(pending);
        }
    }

    /// The pending request whose current attempt has this number in messages.
    fn current(&self, sent_number: u64) -> Option<u64> {
        let number = sent_number & ((1 << NUMBER_BITS) - 1);
        (self.pending.get(number)?.sent_number(number) == sent_number).then_some(number)
    }

    /// Whether the request with this number in messages was sent, and has no response yet.
    pub(super) fn awaits(&self, sent_number: u64) -> bool {
        self.current(sent_number).is_some_and(|number| self.was_sent(number))
    }

    fn was_sent(&self, number: u64) -> bool {
        !self.unsent.contains(&number) && !self.window.holds(number)
    }

    /// Takes the requests to send, in order. `is_remote`: the leader is a peer.
    pub(super) fn send(&mut self, destination: Destination, is_remote: bool) -> Vec<Outgoing> {
        self.drop_abandoned();

        let doubted = self.doubted_streams();
        let mut sent = Vec::with_capacity(self.unsent.len());
        for number in std::mem::take(&mut self.unsent) {
            let pending = self.pending.get_mut(number).expect("an unsent request is pending");
            if doubted.contains(&pending.stream) {
                self.unsent.insert(number);
            } else {
                pending.destination = Some(destination);
                pending.trace.sent = Some(self.tracer.now.as_nanos());
                pending.trace.number = pending.sent_number(number);
                let leader_request = pending.leader_request.clone();
                sent.push(Outgoing { number: pending.trace.number, leader_request, is_urgent: pending.is_urgent });
            }
        }
        if is_remote {
            self.forwarded += sent.len() as u64;
        }
        sent
    }

    /// Handles the leader's response to a request. `applied` is the last index applied here.
    pub(in crate::member) fn handle_response(&mut self, sent_number: u64, outcome: LeaderResponse, applied: u64) {
        // An unknown number belongs to a request that has timed out, failed or been retried meanwhile.
        let Some(number) = self.current(sent_number) else { return };
        if matches!(outcome, LeaderResponse::Declined(Decline::NotLeader)) {
            return self.put_back(number);
        }

        let mut pending = self.remove(number).expect("the request was just found");
        pending.trace.responded = Some(self.tracer.now.as_nanos());
        // The old leader's response is valid even if the request is already queued for a retry.
        self.unsent.remove(&number);

        let (outcome, failure): (_, fn(Reason) -> Failure) = match outcome {
            LeaderResponse::Unfinished(refusal) => (*refusal, Failure::Unknown),
            outcome => (outcome, Failure::NotApplied),
        };
        match outcome {
            LeaderResponse::Decided { index, reply } => {
                self.complete(index, applied, &pending, Ok(Answer::Decided(reply)));
            }
            LeaderResponse::Barrier { index } => self.complete(index, applied, &pending, Ok(Answer::Barrier)),
            LeaderResponse::Lease { found } => self.complete(0, applied, &pending, Ok(Answer::Lease(found))),
            LeaderResponse::Changed { index, member } => {
                self.complete(index, applied, &pending, Ok(Answer::Changed { member }));
            }
            LeaderResponse::Led { by } => self.complete(0, applied, &pending, Ok(Answer::Led { by })),
            LeaderResponse::Refused(refused) => self.complete(0, applied, &pending, Ok(Answer::Refused(refused))),
            // The leader refused the request in its proper order, so the stream stays intact.
            LeaderResponse::OverQuota { index, bytes, limit } => {
                self.failed += 1;
                let refusal = failure(Reason::over_quota(&pending.leader_request, bytes, limit));
                self.complete(index, applied, &pending, Err(refusal));
            }
            LeaderResponse::NoSpace { index, bytes_left, reserve_bytes } => {
                self.failed += 1;
                let refusal = failure(Reason::NoSpace { bytes_left, reserve_bytes });
                self.complete(index, applied, &pending, Err(refusal));
            }
            LeaderResponse::Declined(Decline::UnknownProtocol(id)) => {
                let protocol = crate::ProtocolName { id, name: None };
                self.give_up(&pending, &Failure::NotApplied(Reason::UnknownProtocol(protocol)));
            }
            LeaderResponse::Declined(Decline::TooLarge { bytes, limit }) => {
                self.failed += 1;
                self.complete(0, applied, &pending, Err(failure(Reason::ChangesTooMuch { bytes, limit })));
            }
            LeaderResponse::Declined(Decline::StreamBroken) => {
                self.give_up(&pending, &Failure::NotApplied(Reason::StreamBroken));
            }
            LeaderResponse::Declined(Decline::Panicked) => {
                self.failed += 1;
                self.complete(0, applied, &pending, Err(failure(Reason::Panicked)));
            }
            // A former leader cannot finish a request of several steps, or does not know the fate of its entry.
            LeaderResponse::Declined(Decline::NotLeader) | LeaderResponse::Unfinished(_) => {
                self.give_up(&pending, &Failure::Unknown(Reason::LeaderLost));
            }
        }

        self.prune_stream(pending.stream);
    }

    /// Fails the requests that have timed out.
    pub(in crate::member) fn expire(&mut self, now: Monotonic) {
        // Numbers are nearly in the order of deadlines: a renumbered request may fail a little late, but never early.
        while let Some((number, pending)) = self.pending.first() {
            if pending.deadline > now {
                break;
            }
            let is_held = self.window.holds(number);
            let pending = self.remove(number).expect("the request was just found");
            let failure = match (self.unsent.remove(&number), &pending.leader_request) {
                _ if is_held => Failure::NotApplied(self.timed_out()),
                (true, _) => Failure::NotApplied(Reason::NoLeader),
                (false, LeaderRequest::Barrier | LeaderRequest::Lease { .. }) => Failure::NotApplied(self.timed_out()),
                (false, _) => Failure::Unknown(self.timed_out()),
            };
            self.give_up(&pending, &failure);
        }
        self.expire_unapplied(now);
    }

    /// Fails the answers whose entry was not applied here in time, because this member is cut off or far behind.
    fn expire_unapplied(&mut self, now: Monotonic) {
        let mut late = Vec::new();
        for awaiting_apply in self.unapplied.values_mut() {
            late.extend(awaiting_apply.extract_if(.., |awaiting_apply| awaiting_apply.deadline <= now));
        }
        self.unapplied.retain(|_, awaiting_apply| !awaiting_apply.is_empty());
        for awaiting_apply in late {
            let reason = self.timed_out();
            self.fail_unapplied(awaiting_apply, &reason);
        }
    }

    fn timed_out(&self) -> Reason {
        Reason::TimedOut { milliseconds: self.timeout.as_millis() }
    }

    /// Releases the answers that wait for entries up to `applied`.
    pub(in crate::member) fn applied(&mut self, applied: u64) {
        while let Some(entry) = self.unapplied.first_entry() {
            if *entry.key() > applied {
                break;
            }
            for awaiting_apply in entry.remove() {
                self.tracer.finish([awaiting_apply.tag], awaiting_apply.trace);
                self.answers.push((awaiting_apply.tag, awaiting_apply.answer));
            }
        }
    }

    /// Records that a stream's connection is closed. Its pending requests still run in order or not at all, so the
    /// stream is kept until they end.
    pub(in crate::member) fn forget(&mut self, stream: StreamId) {
        self.forgotten.insert(stream);
        self.prune_stream(stream);
    }

    /// Drops a closed stream that has no pending request.
    fn prune_stream(&mut self, stream: StreamId) {
        if self.forgotten.contains(&stream) && !self.streams.contains_key(&stream) {
            self.forgotten.remove(&stream);
            self.broken.remove(&stream);
        }
    }

    /// Fails all pending and future requests, because the member shuts down or must not serve.
    pub(in crate::member) fn stop(&mut self, reason: &Reason) {
        self.stopped = Some(reason.clone());
        self.streams.clear();
        for (number, pending) in std::mem::take(&mut self.pending).into_items() {
            let failure = if self.was_sent(number) { Failure::Unknown } else { Failure::NotApplied }(reason.clone());
            self.give_up(&pending, &failure);
        }
        self.unsent.clear();
        self.window.clear();
        self.doubts.clear();
        for (_, waiting) in std::mem::take(&mut self.unapplied) {
            // These requests are committed, but their clients must not read from this member's state.
            waiting.into_iter().for_each(|awaiting_apply| self.fail_unapplied(awaiting_apply, reason));
        }
    }

    /// Fails a request whose answer waits for an entry. A successful write is reported as an unknown outcome.
    fn fail_unapplied(&mut self, awaiting_apply: AwaitingApply, reason: &Reason) {
        let failure = match awaiting_apply.answer {
            Ok(Answer::Barrier | Answer::Lease(_)) => Failure::NotApplied(reason.clone()),
            Ok(_) => Failure::Unknown(reason.clone()),
            Err(failure) => failure,
        };
        self.tracer.finish([awaiting_apply.tag], awaiting_apply.trace);
        self.fail(awaiting_apply.tag, failure);
    }

    /// Accepts requests again. Broken streams stay broken.
    pub(in crate::member) fn start_again(&mut self) {
        self.stopped = None;
    }

    pub(super) fn take_answers(&mut self) -> Vec<(RequestTag, Result<Answer, Failure>)> {
        if !self.abandoned.is_empty() {
            for (tag, _) in &self.answers {
                self.abandoned.remove(tag);
            }
        }
        std::mem::take(&mut self.answers)
    }

    pub(super) fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    pub(in crate::member) fn failed(&self) -> u64 {
        self.failed
    }

    pub(in crate::member) fn forwarded(&self) -> u64 {
        self.forwarded
    }

    /// Answers a request now if `index` is applied, or else keeps the answer until then.
    fn complete(&mut self, index: u64, applied: u64, pending: &PendingRequest, answer: Result<Answer, Failure>) {
        let trace = RequestTrace { index, ..pending.trace };
        // The last request gets the answer itself: the first clone of a reply allocates.
        let count = usize::from(pending.tag.is_some()) + pending.joined.len();
        let answers = pending.tags().zip(std::iter::repeat_n(answer, count));
        if index <= applied {
            self.answers.extend(answers);
            self.tracer.finish(pending.tags(), trace);
        } else {
            let awaiting_apply = |(tag, answer)| AwaitingApply { tag, answer, deadline: pending.deadline, trace };
            self.unapplied.entry(index).or_default().extend(answers.map(awaiting_apply));
        }
    }

    /// Fails a removed request, and breaks its stream.
    fn give_up(&mut self, pending: &PendingRequest, failure: &Failure) {
        self.tracer.finish(pending.tags(), pending.trace);
        for tag in pending.tags() {
            self.fail(tag, failure.clone());
        }
        if pending.stream != StreamId::NONE {
            // `mark_stream_broken` may have marked the stream already, but it leaves the earlier requests pending.
            self.broken.insert(pending.stream);
            self.break_stream(pending.stream);
        }
        self.prune_stream(pending.stream);
    }

    /// Fails all pending requests of a stream.
    fn break_stream(&mut self, stream: StreamId) {
        for number in self.streams.remove(&stream).unwrap_or_default() {
            let pending = self.pending.remove(number).expect("streams list only pending requests");
            self.doubts.remove(number);
            let failure =
                if self.was_sent(number) { Failure::Unknown } else { Failure::NotApplied }(Reason::StreamBroken);
            self.window.leave(number, &pending.leader_request, &mut self.unsent);
            self.unsent.remove(&number);
            self.tracer.finish(pending.tags(), pending.trace);
            for tag in pending.tags() {
                self.fail(tag, failure.clone());
            }
        }
    }

    fn fail(&mut self, tag: RequestTag, failure: Failure) {
        self.failed += 1;
        self.answers.push((tag, Err(failure)));
    }
}
