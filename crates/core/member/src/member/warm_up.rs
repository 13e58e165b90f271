//! From being elected to leading. A leader decides nothing before its working state holds its whole log, and after a restart
//! that is all of the log behind the last snapshot, for nobody knows yet how much of it is committed.
//!
//! What a turn can apply is applied at once. A longer log is applied as it is committed, a bounded part in each turn, and so
//! heartbeats go out all the while: were it applied in one turn, the others would elect another leader meanwhile, who would
//! begin with the same. It may not know what requests ask for.

use raft::{Body, Entry, Input, NodeId, Role};

use super::Member;
use super::backlog::{Backlog, Request};
use super::leading::{LeaderState, Response, Tail};
use crate::clock::MILLISECOND;
use crate::message::{Decline, LeaderResponse};
use crate::roster::Roster;
use crate::{DiaryKind, Now, restored};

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
}

impl Member {
    /// Whether it is elected for this term, and waits for its state to lead.
    pub(super) fn will_lead(&self, term: u64) -> bool {
        self.warm_up.since.is_some() && self.soft_state.term.0 == term
    }

    /// Takes a request that is decided once this member leads.
    pub(super) fn keep_for_later(&mut self, request: Request) {
        self.warm_up.backlog.push(request, self.forwarder.timeout());
    }

    /// Begins to lead as soon as what is left to apply of its log is little enough for this turn.
    pub(super) fn start_leading(&mut self, now: Now) {
        if self.soft_state.role != Role::Leader || self.leading.is_some() {
            return;
        }
        if self.integrity.repair.is_under_way() {
            return self.hand_leadership_on();
        }
        let Some((tail, weight)) = self.short_tail() else {
            if self.warm_up.since.is_none() {
                self.warm_up.since = Some(now.nanoseconds);
                let first = self.applied.next();
                let last = self.raft.last().index;
                let line = format!("elected, applying log entries {first} to {last} before it serves");
                self.diary.note(DiaryKind::Readiness, line);
            }
            return;
        };
        self.reports.replayed += weight as u64;
        let WarmUp { since, backlog } = std::mem::take(&mut self.warm_up);
        self.lease_ages.begin_to_lead(tail.iter().filter_map(|(_, batch)| batch.as_ref()));
        match LeaderState::new(self.soft_state.term, &self.committed, tail, self.clock.awake(), backlog) {
            Ok(mut leading) => {
                if restored::is_marked(&Roster::of(self.raft.membership())) {
                    leading.begin_history(self.level().formats(), now, self.clock.awake());
                }
                self.leading = Some(leading);
            }
            Err(why) => return self.fail(DiaryKind::Fatal, why),
        }
        if let Some(since) = since {
            let took = now.nanoseconds.saturating_sub(since) / MILLISECOND;
            self.diary.note(DiaryKind::Readiness, format!("log applied after {took} ms, serving"));
        }
    }

    /// What of the log is not applied, and how much that is, if it is in memory and no more than a turn may apply.
    fn short_tail(&self) -> Option<(Tail, usize)> {
        if self.applied < self.raft.held_from() || self.raft.last().index.ahead_of(self.applied) > TAIL_ENTRIES_MAX {
            return None;
        }
        let mut weight = 0;
        let mut tail = Vec::new();
        for (index, entry) in self.raft.entries_after(self.applied) {
            weight += Entry::weight(entry);
            let takes_long = |body: &Body<_>| matches!(body, Body::Command(batch) if self.takes_long(batch));
            if weight > self.applied_per_turn() || takes_long(&entry.body) {
                return None;
            }
            tail.push(match &entry.body {
                Body::Command(batch) => (index, Some(batch.clone())),
                Body::Noop | Body::Membership(_) => (index, None),
            });
        }
        Some((tail, weight))
    }

    /// Elected at another's wish while its state is being replaced: it hands leadership on, and decides nothing meanwhile.
    fn hand_leadership_on(&mut self) {
        let voters = self.raft.membership().all_voters().into_iter();
        let others: Vec<NodeId> = voters.filter(|id| *id != self.options.id).collect();
        if let Some(to) = self.integrity.repair.hands_on(self.clock.awake(), &others) {
            let tag = self.new_tag();
            self.raft.step(Input::TransferLeader(tag, to));
        }
    }
}
