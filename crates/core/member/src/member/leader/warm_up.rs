//! From being elected to leading. A leader decides nothing before its working state holds its whole log, and after a restart
//! that is all of the log behind the last snapshot, for nobody knows yet how much of it is committed.
//!
//! What a turn can apply is applied at once. A longer log is applied as it is committed, a bounded part in each turn, and so
//! heartbeats go out all the while: were it applied in one turn, the others would elect another leader meanwhile, who would
//! begin with the same. It may not know what requests ask for.

use raft::{Body, Entry};

use super::pipeline::Tail;
use crate::member::apply::StateMachine;
use crate::member::common::backlog::Backlog;
use crate::member::common::environment::Environment;
use crate::member::common::request::{Request, Response};
use crate::member::consensus::Consensus;
use crate::message::{Decline, LeaderResponse};
use crate::{DiaryKind, Now};

/// The most entries that a leader begins with. It holds a state for each one until its commit.
const TAIL_ENTRIES_MAX: u64 = 256;

/// What waits while an elected member does not lead yet.
#[derive(Default)]
pub(super) struct WarmUp {
    /// Since when it waits for its state, in nanoseconds; none if it does not.
    since: Option<u64>,
    /// Requests of other members. Were they declined, a later one of their stream could arrive once this member leads, and
    /// overtake them.
    backlog: Backlog,
}

impl WarmUp {
    /// Another term has begun: whoever asked is to ask its leader.
    pub(super) fn end(&mut self) -> Vec<Response> {
        let WarmUp { backlog, .. } = std::mem::take(self);
        backlog.into_requesters().map(|asker| (asker, LeaderResponse::Declined(Decline::NotLeader))).collect()
    }

    /// Whether it is elected for this term, and waits for its state to lead.
    pub(super) fn will_lead(&self, consensus: &Consensus, term: u64) -> bool {
        self.since.is_some() && consensus.soft_state().term.0 == term
    }

    /// Takes a request that is decided once this member leads.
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
            self.since = Some(now.nanoseconds);
            let first = machine.applied().next();
            let last = consensus.raft().last().index;
            let line = format!("elected, applying log entries {first} to {last} before it serves");
            environment.diary.note(DiaryKind::Readiness, line);
        }
    }

    /// Completes the warm-up. Returns its start in nanoseconds, if there was one, and the requests that waited.
    pub(super) fn finish(&mut self) -> (Option<u64>, Backlog) {
        let WarmUp { since, backlog } = std::mem::take(self);
        (since, backlog)
    }
}

/// What of the log is not applied, and how much that is, if it is in memory and no more than a turn may apply.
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
