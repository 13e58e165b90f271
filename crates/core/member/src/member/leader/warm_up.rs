//! Warm-up: the time between a leader's election and its first decision.
//!
//! A leader decides nothing before its working state holds its whole log. After a restart, the commit index is unknown,
//! so all entries after the last snapshot may still be unapplied.
//!
//! A short log is applied at once. A longer log is applied as it commits, a bounded part in each turn, so that
//! heartbeats continue. One long turn would cause another election, and the next leader would have the same problem.

use raft::{Body, Entry};

use super::pipeline::Tail;
use crate::clock::Monotonic;
use crate::member::apply::StateMachine;
use crate::member::common::backlog::Backlog;
use crate::member::common::environment::Environment;
use crate::member::common::request::{Request, Response};
use crate::member::consensus::Consensus;
use crate::{DiaryKind, Now};

/// The most unapplied entries with which a leader becomes active. It holds a state for each one until the commit.
const TAIL_ENTRIES_MAX: u64 = 256;

/// The state of an elected member that is not yet active.
#[derive(Default)]
pub(super) struct WarmUp {
    /// The start of the warm-up, or `None` outside a warm-up.
    since: Option<Monotonic>,
    /// Requests of other members. If they were declined, a later request of their stream could arrive after the warm-up
    /// and overtake them.
    backlog: Backlog,
}

impl WarmUp {
    /// Aborts the warm-up after a loss of leadership, and declines the waiting requests.
    pub(super) fn end(&mut self) -> Vec<Response> {
        std::mem::take(self).backlog.decline_all().collect()
    }

    /// Whether this member is warming up as the leader of `term`.
    pub(super) fn will_lead(&self, consensus: &Consensus, term: u64) -> bool {
        self.since.is_some() && consensus.soft_state().term.0 == term
    }

    /// Queues a request until the warm-up ends.
    pub(super) fn keep_for_later(&mut self, environment: &Environment, request: Request) {
        self.backlog.push(request, environment.request_timeout());
    }

    /// Starts the warm-up, unless it is under way.
    pub(super) fn begin(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        now: Now,
    ) {
        if self.since.is_none() {
            self.since = Some(now.monotonic());
            let first = machine.applied().next();
            let last = consensus.raft().last().index;
            let line = format!("elected, applying log entries {first} to {last} before it serves");
            environment.diary.note(DiaryKind::Readiness, line);
        }
    }

    /// Completes the warm-up. Returns its start, if there was one, and the requests that waited.
    pub(super) fn finish(&mut self) -> (Option<Monotonic>, Backlog) {
        let WarmUp { since, backlog } = std::mem::take(self);
        (since, backlog)
    }
}

/// The unapplied entries and their bytes, if they are in memory and one turn can apply them.
pub(super) fn short_tail(
    environment: &Environment,
    consensus: &Consensus,
    machine: &StateMachine,
) -> Option<(Tail, usize)> {
    if machine.applied() < consensus.raft().held_from()
        || consensus.raft().last().index.ahead_of(machine.applied()) > TAIL_ENTRIES_MAX
    {
        return None;
    }

    let mut weight = 0;
    let mut tail = Vec::new();
    for (index, entry) in consensus.raft().entries_after(machine.applied()) {
        weight += Entry::weight(entry);
        let takes_long =
            |body: &Body<_>| matches!(body, Body::Command(batch) if machine.takes_long(environment, batch));
        if weight > environment.applied_per_turn() || takes_long(&entry.body) {
            return None;
        }

        tail.push(match &entry.body {
            Body::Command(batch) => (index, Some(batch.clone())),
            Body::Noop | Body::Membership(_) => (index, None),
        });
    }
    Some((tail, weight))
}
