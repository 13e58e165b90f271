//! Timestamps of the leader's entries, from their first request to their commit, for traces.

use std::collections::VecDeque;

use raft::{Index, Ticket};

use crate::EntryTrace;
use crate::clock::{Duration, Monotonic};
use crate::member::common::request::{Request, Response};

/// The entries in flight, the oldest first.
#[derive(Default)]
pub(in crate::member) struct EntryTimes {
    next: Option<Earliest>,
    in_flight: VecDeque<Timed>,
}

/// The earliest arrival and the earliest first step of the requests that one entry answers.
struct Earliest {
    arrived: Monotonic,
    began: Monotonic,
}

struct Timed {
    trace: EntryTrace,
    /// The write that holds the entry.
    ticket: Option<Ticket>,
    /// Whether the turn that proposed the entry has ended, so that `trace.proposed` is final.
    is_turn_over: bool,
}

impl EntryTimes {
    /// Records a request whose reply waits for the next entry.
    pub(super) fn decided(&mut self, request: &Request) {
        let arrived = request.arrived;
        let began = request.began.unwrap_or(arrived);
        let next = self.next.get_or_insert(Earliest { arrived, began });
        next.arrived = next.arrived.min(arrived);
        next.began = next.began.min(began);
    }

    /// Forgets the recorded requests, which changed nothing and get no entry.
    pub(super) fn skip(&mut self) {
        self.next = None;
    }

    pub(super) fn proposed(&mut self, index: Index, now: Monotonic) {
        let Earliest { arrived, began } = self.next.take().unwrap_or(Earliest { arrived: now, began: now });
        let trace = EntryTrace {
            index: index.0,
            arrived: arrived.as_nanos(),
            began: began.as_nanos(),
            proposed: now.as_nanos(),
            ..EntryTrace::default()
        };
        self.in_flight.push_back(Timed { trace, ticket: None, is_turn_over: false });
    }

    /// Dates this turn's proposals at the turn's end. Otherwise a long turn would count as the disk's time.
    pub(in crate::member) fn turn_ended(&mut self, now: Monotonic) {
        for entry in self.in_flight.iter_mut().rev().take_while(|entry| !entry.is_turn_over) {
            entry.trace.proposed = now.as_nanos();
            entry.is_turn_over = true;
        }
    }

    /// Assigns a log write to all entries that no earlier write holds.
    pub(in crate::member) fn began_to_write(&mut self, ticket: Ticket) {
        for entry in self.in_flight.iter_mut().rev().take_while(|entry| entry.ticket.is_none()) {
            entry.ticket = Some(ticket);
        }
    }

    /// Records that this write and all earlier ones are durable.
    pub(in crate::member) fn written(&mut self, ticket: Ticket, now: Monotonic) {
        let unwritten = self.in_flight.iter_mut().rev().take_while(|entry| entry.trace.written.is_none());
        for entry in unwritten.filter(|entry| entry.ticket.is_some_and(|own| own <= ticket)) {
            entry.trace.written = Some(now.as_nanos());
        }
    }

    /// The trace of an entry that is committed `now`, if it has responses and took `threshold` or more.
    pub(in crate::member) fn committed(
        &mut self,
        index: Index,
        responses: &[Response],
        now: Monotonic,
        threshold: Duration,
    ) -> Option<EntryTrace> {
        let mut trace = self.in_flight.pop_front_if(|entry| entry.trace.index == index.0)?.trace;
        if responses.is_empty() || now.since(Monotonic::from_nanos(trace.arrived)) < threshold {
            return None;
        }
        trace.committed = now.as_nanos();
        for (requester, _) in responses {
            match trace.requests.iter_mut().find(|(member, ..)| *member == requester.member) {
                Some((_, first, last)) => (*first, *last) = (requester.number.min(*first), requester.number.max(*last)),
                None => trace.requests.push((requester.member, requester.number, requester.number)),
            }
        }
        Some(trace)
    }
}
