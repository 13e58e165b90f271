//! Request forwarding: the requests of a member's own clients, from their submission to the leader's response. The leader asks
//! itself the same way it is asked by others. It may not know how a question is decided.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use raft::NodeId;

use super::in_doubt::InDoubt;
use super::numbered::Numbered;
use super::tracer::Tracer;
use super::window::Window;
use crate::clock::MILLISECOND;
use crate::member::common::event::{Answer, RequestTag};
use crate::message::{Decline, LeaderRequest, LeaderResponse};
use crate::{Failure, NumberMap, Reason, RequestTrace, StreamId};

/// Questions under way and answers that wait for their entry to be applied here.
///
/// Invariants:
/// - every posted request is answered exactly once;
/// - questions of one stream reach a leader in the order they were posted; once one of them failed, none of the
///   later ones is sent (`broken`), so nothing overtakes a lost request;
/// - a question that was sent and not answered is never sent again if deciding it twice could matter. One that the leader
///   declined was not decided, and is asked again.
#[derive(Clone, Debug)]
pub(in crate::member) struct Forwarder {
    asked: Numbered<PendingRequest>,
    /// Numbers of questions that no leader has yet; ordered, so that streams keep their order.
    unsent: BTreeSet<u64>,
    /// Requests wait here before they are `unsent`.
    window: Window,
    /// The questions under way of each stream in their order, so that breaking one does not look through all others.
    streams: NumberMap<StreamId, VecDeque<u64>>,
    broken: BTreeSet<StreamId>,
    doubts: InDoubt,
    /// Streams whose connection is closed, but which have questions under way: these still keep their order.
    forgotten: BTreeSet<StreamId>,
    /// Answers that wait until the entry they rest on is applied here.
    unapplied: BTreeMap<u64, Vec<AwaitingApply>>,
    answers: Vec<(RequestTag, Result<Answer, Failure>)>,
    /// Why nothing is asked at present, if so.
    stopped: Option<Reason>,
    next_number: u64,
    timeout: u64,
    failed: u64,
    forwarded: u64,
    pub(super) tracer: Tracer,
}

#[derive(Clone, Debug)]
struct PendingRequest {
    /// The request that waits, if one does.
    tag: Option<RequestTag>,
    /// Later requests that share a barrier.
    joined: Vec<RequestTag>,
    stream: StreamId,
    question: LeaderRequest,
    deadline: u64,
    is_urgent: bool,
    trace: RequestTrace,
}

impl PendingRequest {
    fn tags(&self) -> impl Iterator<Item = RequestTag> {
        self.tag.into_iter().chain(self.joined.iter().copied())
    }
}

/// An answer that waits until its entry is applied here.
#[derive(Clone, Debug)]
struct AwaitingApply {
    tag: RequestTag,
    answer: Result<Answer, Failure>,
    deadline: u64,
    trace: RequestTrace,
}

impl Forwarder {
    /// `first_number` must lie above every number this member used before a restart.
    pub(super) fn new(first_number: u64, timeout_nanoseconds: u64, window_bytes: usize) -> Forwarder {
        Forwarder {
            asked: Numbered::default(),
            unsent: BTreeSet::new(),
            window: Window::new(window_bytes),
            streams: NumberMap::default(),
            broken: BTreeSet::new(),
            doubts: InDoubt::default(),
            forgotten: BTreeSet::new(),
            unapplied: BTreeMap::new(),
            answers: Vec::new(),
            stopped: None,
            next_number: first_number,
            timeout: timeout_nanoseconds,
            failed: 0,
            forwarded: 0,
            tracer: Tracer::default(),
        }
    }

    /// Takes a client's question. Barriers of one turn share one question.
    pub(in crate::member) fn post(
        &mut self,
        now: u64,
        tag: RequestTag,
        stream: StreamId,
        question: LeaderRequest,
        is_urgent: bool,
    ) {
        if let Some(why) = &self.stopped {
            return self.refuse(tag, stream, why.clone());
        }
        if self.broken.contains(&stream) {
            self.fail(tag, Failure::NotApplied(Reason::StreamBroken));
            return;
        }
        if question == LeaderRequest::Barrier
            && let Some(last) = self.unsent.last()
            && let Some(shared) = self.asked.get_mut(*last)
            && shared.question == LeaderRequest::Barrier
        {
            shared.joined.push(tag);
            return;
        }
        let deadline = now + self.timeout;
        let trace = RequestTrace { posted: now, ..RequestTrace::default() };
        self.add(PendingRequest { tag: Some(tag), joined: Vec::new(), stream, question, deadline, is_urgent, trace });
    }

    /// Refuses a client's question that no leader has seen.
    pub(super) fn refuse(&mut self, tag: RequestTag, stream: StreamId, why: Reason) {
        self.fail(tag, Failure::NotApplied(why));
        if stream != StreamId::NONE {
            self.break_off(stream);
        }
    }

    /// Answers a request that never goes to the leader.
    pub(in crate::member) fn answer_here(&mut self, tag: RequestTag, answer: Answer) {
        self.answers.push((tag, Ok(answer)));
    }

    /// Asks something of this member's own, whose answer nobody waits for.
    pub(in crate::member) fn mention(&mut self, now: u64, question: LeaderRequest) {
        let stream = StreamId::NONE;
        let deadline = now + self.timeout;
        let trace = RequestTrace::default();
        self.add(PendingRequest { tag: None, joined: Vec::new(), stream, question, deadline, is_urgent: false, trace });
    }

    /// A request of this stream was refused at the door: none of the later ones may overtake it.
    pub(in crate::member) fn break_off(&mut self, stream: StreamId) {
        self.broken.insert(stream);
    }

    fn add(&mut self, mut asked: PendingRequest) {
        let number = self.next_number;
        asked.trace.number = number;
        self.next_number += 1;
        if self.window.enter(number, &asked.question, asked.is_urgent) {
            self.unsent.insert(number);
        }
        if asked.stream != StreamId::NONE {
            self.streams.entry(asked.stream).or_default().push_back(number);
        }
        self.asked.push(number, asked);
    }

    fn remove(&mut self, number: u64) -> Option<PendingRequest> {
        let asked = self.asked.remove(number)?;
        self.window.leave(number, &asked.question, &mut self.unsent);
        self.doubts.remove(number);
        if let Some(numbers) = self.streams.get_mut(&asked.stream) {
            if numbers.pop_front_if(|first| *first == number).is_none()
                && let Ok(position) = numbers.binary_search(&number)
            {
                numbers.remove(position);
            }
            if numbers.is_empty() {
                self.streams.remove(&asked.stream);
            }
        }
        Some(asked)
    }

    /// Puts a question back that was sent. A decision keeps its number, and with it its place in its stream: whoever
    /// declined it will not answer it later. Anything else gets a new one, so that a late answer to the old number
    /// cannot serve those who join the question in the meantime.
    fn put_back(&mut self, number: u64) {
        self.doubts.remove(number);
        let Some(asked) = self.asked.get_mut(number) else { return };
        asked.trace.sent = None;
        if asked.question.is_decision() {
            self.unsent.insert(number);
        } else if !self.unsent.contains(&number) {
            let asked = self.remove(number).expect("just seen");
            self.add(asked);
        }
    }

    /// Whether this question was sent and not answered yet.
    pub(super) fn awaits(&self, number: u64) -> bool {
        self.asked.get(number).is_some() && self.was_sent(number)
    }

    fn was_sent(&self, number: u64) -> bool {
        !self.unsent.contains(&number) && !self.window.holds(number)
    }

    /// Hands out what waits for a leader, in order, now that there is one. Each question has its number, and whether it is urgent.
    pub(super) fn send(&mut self, elsewhere: bool) -> Vec<(u64, LeaderRequest, bool)> {
        let doubted = self.doubted_streams();
        let mut sent = Vec::with_capacity(self.unsent.len());
        for number in std::mem::take(&mut self.unsent) {
            let asked = self.asked.get_mut(number).expect("an unsent question is under way");
            if doubted.contains(&asked.stream) {
                self.unsent.insert(number);
            } else {
                asked.trace.sent = Some(self.tracer.now);
                sent.push((number, asked.question.clone(), asked.is_urgent));
            }
        }
        if elsewhere {
            self.forwarded += sent.len() as u64;
        }
        sent
    }

    /// An outcome arrived; `applied` is the last entry applied here.
    pub(in crate::member) fn told(&mut self, number: u64, outcome: LeaderResponse, applied: u64) {
        if matches!(outcome, LeaderResponse::Declined(Decline::NotLeader)) {
            self.put_back(number);
            return;
        }
        // Unknown numbers are answers to questions that timed out or were given up in the meantime.
        let Some(mut asked) = self.remove(number) else { return };
        asked.trace.responded = Some(self.tracer.now);
        // The old leader's answer may come while the question waits to be asked again: it is as good.
        self.unsent.remove(&number);
        let (outcome, failure): (_, fn(Reason) -> Failure) = match outcome {
            LeaderResponse::Unfinished(refusal) => (*refusal, Failure::Unknown),
            outcome => (outcome, Failure::NotApplied),
        };
        match outcome {
            LeaderResponse::Decided { index, reply } => self.rest(index, applied, &asked, Ok(Answer::Decided(reply))),
            LeaderResponse::Barrier { index } => self.rest(index, applied, &asked, Ok(Answer::Barrier)),
            LeaderResponse::Lease { found } => self.rest(0, applied, &asked, Ok(Answer::Lease(found))),
            LeaderResponse::Changed { index, member } => {
                self.rest(index, applied, &asked, Ok(Answer::Changed { member }));
            }
            LeaderResponse::Led { by } => self.rest(0, applied, &asked, Ok(Answer::Led { by })),
            LeaderResponse::Refused(refused) => self.rest(0, applied, &asked, Ok(Answer::Refused(refused))),
            // Decided in its turn like any other, so nothing overtakes it and its stream goes on.
            LeaderResponse::OverQuota { index, bytes, limit } => {
                self.failed += 1;
                let refusal = failure(Reason::over_quota(&asked.question, bytes, limit));
                self.rest(index, applied, &asked, Err(refusal));
            }
            LeaderResponse::NoSpace { index, bytes_left, reserve_bytes } => {
                self.failed += 1;
                let refusal = failure(Reason::NoSpace { bytes_left, reserve_bytes });
                self.rest(index, applied, &asked, Err(refusal));
            }
            LeaderResponse::Declined(Decline::UnknownProtocol(id)) => {
                let protocol = crate::ProtocolName { id, name: None };
                self.give_up(&asked, &Failure::NotApplied(Reason::UnknownProtocol(protocol)));
            }
            LeaderResponse::Declined(Decline::TooLarge { bytes, limit }) => {
                self.give_up(&asked, &failure(Reason::ChangesTooMuch { bytes, limit }));
            }
            LeaderResponse::Declined(Decline::StreamBroken) => {
                self.give_up(&asked, &Failure::NotApplied(Reason::StreamBroken));
            }
            LeaderResponse::Declined(Decline::Panicked) => {
                self.failed += 1;
                self.rest(0, applied, &asked, Err(failure(Reason::Panicked)));
            }
            // No leader says these after a step.
            LeaderResponse::Declined(Decline::NotLeader) | LeaderResponse::Unfinished(_) => {
                self.give_up(&asked, &Failure::Unknown(Reason::LeaderLost));
            }
        }
        self.tidy(asked.stream);
    }

    /// The leader that has the sent questions is gone, or the way to it is: decisions are unknown, the rest is
    /// asked again.
    pub(in crate::member) fn leader_lost(&mut self) {
        let is_sent = |number: &u64| self.was_sent(*number) && !self.doubts.contains(*number);
        let sent: Vec<u64> = self.asked.iter().map(|(number, _)| number).filter(is_sent).collect();
        for number in sent {
            // It may have been failed already, with its stream.
            let Some(asked) = self.asked.get(number) else { continue };
            match asked.question {
                LeaderRequest::Decide { .. } | LeaderRequest::Change(_) | LeaderRequest::FinishUpgrade => {
                    let asked = self.remove(number).expect("just seen");
                    self.give_up(&asked, &Failure::Unknown(Reason::LeaderLost));
                }
                // Losing the leader may be what was asked for: the next one tells.
                LeaderRequest::Lead { .. } => {}
                LeaderRequest::Barrier | LeaderRequest::Lease { .. } => self.put_back(number),
            }
        }
    }

    /// There is a leader: wishes for one are fulfilled, or it is asked to hand over.
    pub(in crate::member) fn led_by(&mut self, leader: NodeId) {
        let wish = |asked: &PendingRequest| match asked.question {
            LeaderRequest::Lead { to } => Some(to.is_none_or(|to| to == leader)),
            _ => None,
        };
        let sent = self.asked.iter().filter(|(number, _)| !self.unsent.contains(number));
        let wishes: Vec<(u64, bool)> = sent.filter_map(|(number, asked)| Some((number, wish(asked)?))).collect();
        for (number, fulfilled) in wishes {
            if fulfilled {
                self.told(number, LeaderResponse::Led { by: leader }, 0);
            } else {
                self.put_back(number);
            }
        }
    }

    /// Fails what waited too long.
    pub(in crate::member) fn expire(&mut self, now: u64) {
        // Nearly in the order of deadlines: a question with a new number may fail a little late, never early.
        while let Some((number, asked)) = self.asked.first() {
            if asked.deadline > now {
                break;
            }
            let is_held = self.window.holds(number);
            let asked = self.remove(number).expect("just seen");
            let failure = match (self.unsent.remove(&number), &asked.question) {
                _ if is_held => Failure::NotApplied(self.timed_out()),
                (true, _) => Failure::NotApplied(Reason::NoLeader),
                (false, LeaderRequest::Barrier | LeaderRequest::Lease { .. }) => Failure::NotApplied(self.timed_out()),
                (false, _) => Failure::Unknown(self.timed_out()),
            };
            self.give_up(&asked, &failure);
        }
        self.expire_doubts(now);
        self.expire_resting(now);
    }

    /// Fails what was answered in time by the leader, but not applied here in time: this member is cut off, or far
    /// behind.
    fn expire_resting(&mut self, now: u64) {
        let mut late = Vec::new();
        for resting in self.unapplied.values_mut() {
            late.extend(resting.extract_if(.., |resting| resting.deadline <= now));
        }
        self.unapplied.retain(|_, resting| !resting.is_empty());
        for resting in late {
            let why = self.timed_out();
            self.fail_resting(resting, &why);
        }
    }

    fn timed_out(&self) -> Reason {
        Reason::TimedOut { milliseconds: self.timeout / MILLISECOND }
    }

    /// Entries up to `applied` are applied here: gives the answers that wait for them.
    pub(in crate::member) fn applied(&mut self, applied: u64) {
        while let Some(entry) = self.unapplied.first_entry() {
            if *entry.key() > applied {
                break;
            }
            for resting in entry.remove() {
                self.tracer.finish([resting.tag], resting.trace);
                self.answers.push((resting.tag, resting.answer));
            }
        }
    }

    /// The stream's connection is closed. What it has under way goes on as before, in order or not at all, though
    /// nobody waits for it; the stream is remembered until that is over.
    pub(in crate::member) fn forget(&mut self, stream: StreamId) {
        self.forgotten.insert(stream);
        self.tidy(stream);
    }

    /// Remembers nothing of a closed stream that has nothing under way any more.
    fn tidy(&mut self, stream: StreamId) {
        if self.forgotten.contains(&stream) && !self.streams.contains_key(&stream) {
            self.forgotten.remove(&stream);
            self.broken.remove(&stream);
        }
    }

    /// Fails everything, and from now on whatever is asked: the member stops, or must not serve.
    pub(in crate::member) fn stop(&mut self, why: &Reason) {
        self.stopped = Some(why.clone());
        self.streams.clear();
        for (number, asked) in std::mem::take(&mut self.asked).into_items() {
            let failure = if self.was_sent(number) { Failure::Unknown } else { Failure::NotApplied }(why.clone());
            self.give_up(&asked, &failure);
        }
        self.unsent.clear();
        self.window.clear();
        self.doubts = InDoubt::default();
        for (_, waiting) in std::mem::take(&mut self.unapplied) {
            // Decided and committed, but the state they are to be read from is not to be trusted.
            waiting.into_iter().for_each(|resting| self.fail_resting(resting, why));
        }
    }

    /// Fails what is decided, but of which nobody can be told for this reason.
    fn fail_resting(&mut self, resting: AwaitingApply, why: &Reason) {
        let failure = match resting.answer {
            Ok(Answer::Barrier | Answer::Lease(_)) => Failure::NotApplied(why.clone()),
            Ok(_) => Failure::Unknown(why.clone()),
            Err(failure) => failure,
        };
        self.tracer.finish([resting.tag], resting.trace);
        self.fail(resting.tag, failure);
    }

    /// Takes questions again. Streams that were broken stay so.
    pub(in crate::member) fn start_again(&mut self) {
        self.stopped = None;
    }

    pub(super) fn take_answers(&mut self) -> Vec<(RequestTag, Result<Answer, Failure>)> {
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

    fn rest(&mut self, index: u64, applied: u64, asked: &PendingRequest, answer: Result<Answer, Failure>) {
        let trace = RequestTrace { index, ..asked.trace };
        // The last request gets the answer itself: the first clone of a reply allocates.
        let count = usize::from(asked.tag.is_some()) + asked.joined.len();
        let answers = asked.tags().zip(std::iter::repeat_n(answer, count));
        if index <= applied {
            self.answers.extend(answers);
            self.tracer.finish(asked.tags(), trace);
        } else {
            let resting = |(tag, answer)| AwaitingApply { tag, answer, deadline: asked.deadline, trace };
            self.unapplied.entry(index).or_default().extend(answers.map(resting));
        }
    }

    fn give_up(&mut self, asked: &PendingRequest, failure: &Failure) {
        self.tracer.finish(asked.tags(), asked.trace);
        for tag in asked.tags() {
            self.fail(tag, failure.clone());
        }
        if asked.stream != StreamId::NONE {
            // A refusal at the door may have broken it already. That leaves the earlier requests under way.
            self.broken.insert(asked.stream);
            self.break_stream(asked.stream);
        }
        self.tidy(asked.stream);
    }

    fn break_stream(&mut self, stream: StreamId) {
        for number in self.streams.remove(&stream).unwrap_or_default() {
            let asked = self.asked.remove(number).expect("streams name questions under way");
            self.doubts.remove(number);
            let failure =
                if self.was_sent(number) { Failure::Unknown } else { Failure::NotApplied }(Reason::StreamBroken);
            self.window.leave(number, &asked.question, &mut self.unsent);
            self.unsent.remove(&number);
            self.tracer.finish(asked.tags(), asked.trace);
            for tag in asked.tags() {
                self.fail(tag, failure.clone());
            }
        }
    }

    fn fail(&mut self, tag: RequestTag, failure: Failure) {
        self.failed += 1;
        self.answers.push((tag, Err(failure)));
    }

    /// Another member leads, or none does. What the leader before was asked is in doubt for up to `timeout` nanoseconds if it
    /// is connected. Gives the number of the probe for it, if there is a doubt.
    pub(super) fn leader_changed(&mut self, now: u64, former: Option<NodeId>, timeout: u64) -> Option<u64> {
        if former.is_some() && self.doubts.of != former {
            self.give_up_doubts();
        }
        let is_sent = |number: &u64| self.was_sent(*number) && !self.doubts.contains(*number);
        let is_decision = |asked: &PendingRequest| matches!(asked.question, LeaderRequest::Decide { .. });
        let sent = self.asked.iter().filter(|(number, asked)| is_sent(number) && is_decision(asked));
        let sent: Vec<u64> = sent.map(|(number, _)| number).collect();
        let doubted = former.is_some() && !sent.is_empty();
        if doubted {
            self.doubts.of = former;
            self.doubts.numbers.extend(sent.into_iter().map(|number| (number, now.saturating_add(timeout))));
        }
        self.leader_lost();
        doubted.then(|| self.probe(false))
    }

    fn probe(&mut self, another_was_answered: bool) -> u64 {
        let number = self.next_number;
        self.next_number += 1;
        self.doubts.probe = Some((number, another_was_answered));
        number
    }

    /// An answer came. If it is that to a probe, gives the former leader and the next probe for it, if there is to be one.
    pub(super) fn probe_answered(&mut self, number: u64) -> Option<(NodeId, Option<u64>)> {
        let (_, is_second) = self.doubts.probe.filter(|(probe, _)| *probe == number)?;
        let former = self.doubts.of?;
        self.doubts.probe = None;
        if is_second || self.doubts.numbers.is_empty() {
            self.give_up_doubts();
            return Some((former, None));
        }
        Some((former, Some(self.probe(true))))
    }

    /// The connection to a peer broke: if it is the former leader, it will answer nothing any more.
    pub(in crate::member) fn parted(&mut self, peer: NodeId) {
        if self.doubts.of == Some(peer) {
            self.give_up_doubts();
        }
    }

    /// Gives up what was in doubt for too long.
    fn expire_doubts(&mut self, now: u64) {
        if self.doubts.numbers.values().any(|until| *until <= now) {
            self.give_up_doubts();
        }
    }

    fn give_up_doubts(&mut self) {
        for number in std::mem::take(&mut self.doubts).numbers.into_keys() {
            // It may have been failed already, with its stream.
            if let Some(asked) = self.remove(number) {
                self.give_up(&asked, &Failure::Unknown(Reason::LeaderLost));
            }
        }
    }

    /// Streams of which something is in doubt: nothing else of them is sent, for it would overtake that.
    fn doubted_streams(&self) -> BTreeSet<StreamId> {
        let asked = self.doubts.numbers.keys().filter_map(|number| self.asked.get(*number));
        asked.map(|asked| asked.stream).filter(|stream| *stream != StreamId::NONE).collect()
    }
}
