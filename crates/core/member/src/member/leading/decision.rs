//! One decision on the core thread: the protocol is called within its budget, and what it decided joins the turn or is rolled back.
//! It may not know whose turn it is.

use std::sync::Arc;

use bytes::Bytes;
use raft::NodeId;
use state::{Delta, Edit, LeaseId, State};

use super::task::{Call, Decided, Task};
use super::verdict::{Decision, Growth, Verdict, stands_against};
use super::{DecisionContext, LeaderState};
use crate::containment::{Interruption, holds};
use crate::member::backlog::Request;
use crate::member::quota;
use crate::message::{Decline, LeaderResponse};
use crate::{Context, Expiry, Protocol, ProtocolId, Step};

/// A lease whose end failed is tried again after its own time, but not before so many milliseconds.
const RETRY_MILLISECONDS: u64 = 1_000;
/// Turns of deleting for which other protocols simply wait.
const SHORT_DELETION_TURNS: u64 = 8;

impl LeaderState {
    /// Decides a task, or hands it to the background if it costs too much.
    pub(super) fn decide_one(&mut self, context: &mut DecisionContext<'_>, protocol: &Arc<dyn Protocol>, task: Task) {
        let limits = context.limits;
        let id = protocol.id();
        let (origin, source, expiry) = match &task {
            Task::Request(request) => (request.asker.member, Some(request.source()), None),
            Task::Expiry(lease, is_renewed) => {
                let is_first_step = self.working.lease(*lease).is_some_and(|lease| lease.ttl_milliseconds > 0);
                let led_milliseconds = self.deadlines.led_milliseconds(context.awake);
                (NodeId(0), None, is_first_step.then_some(Expiry { led_milliseconds, is_renewed: *is_renewed }))
            }
        };
        let is_exclusive = protocol.writes_other_tables();
        let call = Call {
            context: Context { random: (context.random)(), origin, term: self.term.0, expiry },
            unix_milliseconds: context.now.unix_milliseconds,
            limit: if is_exclusive { u64::MAX } else { limits.background_cost() },
            deleted_at_once: if is_exclusive { usize::MAX } else { limits.deleted_per_turn },
        };
        let is_near = source.is_some() && quota::is_near(context, protocol.as_ref(), &self.working);
        let before = is_near.then(|| self.working.clone());
        let (decided, work) = task.run(protocol.as_ref(), &mut self.working, &call, limits);
        // A deletion is counted before it is made, so an interrupted call has counted more than it did.
        let cost = work.cost().min(call.limit);
        self.spent += cost;
        self.report.of(id).cost += cost;
        match decided {
            Ok(decided) if !decided.is_postponed => {
                self.conclude(context, protocol.as_ref(), task, decided, before, None);
            }
            Err(Interruption::Panic(message)) => {
                self.undo(context);
                self.panicked(context, id, task, message);
            }
            postponed => {
                self.undo(context);
                let deleted = postponed.ok().and_then(|decided| decided.delta);
                let most = SHORT_DELETION_TURNS * limits.deleted_per_turn as u64;
                let is_short = deleted.is_some_and(|delta| self.working.unnamed_deletions(&delta, most) <= most);
                if let Task::Request(request) = &task
                    && !request.is_urgent
                {
                    self.expire_before_background(context, protocol, request.arrived);
                }
                self.decide_in_background(context, Arc::clone(protocol), task, call, is_short);
            }
        }
        self.backlog.charge(id, source, cost);
    }

    /// Puts a decision that the working state has into the turn, behind `advance`, unless something stands against it. `before` is
    /// the state to go back to if the quota might.
    pub(super) fn conclude(
        &mut self,
        context: &DecisionContext<'_>,
        protocol: &dyn Protocol,
        task: Task,
        decided: Decided,
        before: Option<State>,
        advance: Option<Bytes>,
    ) {
        if let (Task::Request(request), Some(before)) = (&task, before)
            && let Some(refusal) = stands_against(context, protocol, &before, &self.working, decided.delta.as_ref())
            && !holds(protocol.id(), || protocol.is_essential(&request.bytes))
        {
            self.working = before;
            return self.refuse(request, refusal);
        }
        if let Some(decline) = too_large(context, &task, &decided) {
            self.undo(context);
            return self.decline(context, task, decline);
        }
        self.note(advance, context.awake);
        self.turn.uncommitted.add(protocol.id(), decided.delta.as_ref().map_or(0, Bytes::len));
        let is_idle = matches!(task, Task::Expiry(..)) && decided.delta.as_deref().is_some_and(has_one_edit);
        let going = self.note(decided.delta, context.awake);
        match (task, decided.step) {
            (Task::Request(request), Some(Step::Done(reply))) => self.reply(&request, reply, going),
            (Task::Request(request), Some(Step::More(cursor))) => {
                self.report.of(protocol.id()).steps += 1;
                self.backlog.resume(Request { cursor, ..request });
            }
            (Task::Request(_), None) => unreachable!("the call for a request gives a step"),
            (Task::Expiry(lease, is_renewed), _) => match self.working.lease(lease) {
                None => self.report.of(protocol.id()).expired += 1,
                // The protocol did nothing but leave it no time. Asking again in each turn would only fill the log.
                Some(left) if left.ttl_milliseconds == 0 && is_idle => {
                    self.deadlines.defer(lease, 0, context.awake, context.awake);
                }
                // The protocol left it no time, and is asked again. Or it did not end it.
                Some(left) if left.ttl_milliseconds == 0 && self.deadlines.knows(lease) => {}
                Some(_) => self.retry_expiry(context, lease, is_renewed),
            },
        }
    }

    /// A protocol's code panicked, and what it wrote is rolled back.
    pub(super) fn panicked(
        &mut self,
        context: &DecisionContext<'_>,
        protocol: ProtocolId,
        task: Task,
        message: String,
    ) {
        self.report.of(protocol).panics += 1;
        self.report.panics.insert(protocol, message);
        self.decline(context, task, Decline::Panicked);
    }

    /// Ends a task of which the working state has nothing but earlier steps.
    pub(super) fn decline(&mut self, context: &DecisionContext<'_>, task: Task, decline: Decline) {
        match task {
            Task::Request(request) => {
                self.declined.push((request.asker, LeaderResponse::Declined(decline).after_steps(request.is_begun())));
            }
            Task::Expiry(lease, is_renewed) => self.retry_expiry(context, lease, is_renewed),
        }
    }

    pub(super) fn retry_expiry(&mut self, context: &DecisionContext<'_>, id: LeaseId, is_renewed: bool) {
        if let Some(lease) = self.working.lease(id) {
            self.deadlines.postpone(id, lease.ttl_milliseconds, RETRY_MILLISECONDS, context.awake);
            self.deadlines.restore_renewed(id, is_renewed);
        }
    }

    fn refuse(&mut self, request: &Request, refusal: Growth) {
        match refusal {
            Growth::OverQuota(_) => self.refused.over_quota += 1,
            Growth::NoSpace(_) => self.refused.no_space += 1,
        }
        self.times.decided(request);
        let decision = Decision::Refused(refusal);
        self.turn.verdicts.push(Verdict { asker: request.asker, decision, is_begun: request.is_begun() });
    }

    /// Gives a protocol's reply, once the lease `going` has lost all its rows if the decision left it some.
    fn reply(&mut self, request: &Request, reply: Bytes, going: Option<LeaseId>) {
        self.times.decided(request);
        let is_begun = going.is_some() || request.is_begun();
        let verdict = Verdict { asker: request.asker, decision: Decision::Reply(reply), is_begun };
        match going {
            Some(lease) => self.going.entry(lease).or_default().push(verdict),
            None => self.turn.verdicts.push(verdict),
        }
    }

    /// Takes back what was prepared last: the working state is the last entry's again, with what this turn decided before.
    fn undo(&mut self, context: &DecisionContext<'_>) {
        let last_entry = self.in_flight.back().map_or(context.committed, |last| &last.state);
        let (state, has) = self.turn.savepoint.as_ref().map_or((last_entry, 0), |(state, has)| (state, *has));
        let undone = std::mem::replace(&mut self.working, state.clone());
        // No delta enables a table, so the earlier state may not know of it.
        self.working.enable_tables(|table| undone.may_write(table));
        for earlier in &self.turn.deltas[has..] {
            self.working.apply(earlier).expect("what this turn decided applies to what it was decided on");
        }
        // The next rollback in this turn does not repeat these.
        self.save();
    }

    /// Lets rollbacks go back to the working state as it is now.
    pub(super) fn save(&mut self) {
        self.turn.savepoint = Some((self.working.clone(), self.turn.deltas.len()));
    }

    /// Puts a finished transaction into the turn, and takes note of the leases it began and ended. Gives one that it left no time
    /// but some rows: those go by and by.
    pub(super) fn note(&mut self, delta: Option<Bytes>, awake: u64) -> Option<LeaseId> {
        let delta = delta?;
        let mut timeless = None;
        let decoded = Delta::decode(&delta).expect("a delta that was just encoded is well formed");
        for edit in decoded.edits() {
            match edit.expect("a delta that was just encoded is well formed") {
                Edit::Grant { lease, ttl_milliseconds, .. } => {
                    self.deadlines.granted(lease, ttl_milliseconds, awake);
                    timeless = Some(lease).filter(|_| ttl_milliseconds == 0);
                }
                Edit::Revoke { lease } => {
                    self.deadlines.forget(lease);
                    self.turn.verdicts.extend(self.going.remove(&lease).into_iter().flatten());
                }
                _ => {}
            }
        }
        self.turn.bytes += delta.len();
        self.turn.deltas.push(delta);
        timeless.filter(|&lease| self.working.lease_row_count(lease) > 0)
    }
}

/// Whether the change does not fit an entry, or the reply does not fit the connection to the member that asked.
pub(super) fn too_large(context: &DecisionContext<'_>, task: &Task, decided: &Decided) -> Option<Decline> {
    let exceeds = |bytes: usize, limit: usize| {
        (bytes > limit).then_some(Decline::TooLarge { bytes: bytes as u64, limit: limit as u64 })
    };
    let reply = match (task, &decided.step) {
        (Task::Request(request), Some(Step::Done(reply))) if request.asker.member != context.own => reply.len(),
        _ => 0,
    };
    exceeds(decided.delta.as_ref().map_or(0, Bytes::len), context.limits.change_bytes)
        .or_else(|| exceeds(reply, context.limits.peer_queue_bytes))
}

fn has_one_edit(delta: &[u8]) -> bool {
    Delta::decode(delta).is_ok_and(|delta| delta.edits().nth(1).is_none())
}
