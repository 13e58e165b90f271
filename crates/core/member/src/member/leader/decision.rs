//! The outcome of one decision: its delta joins the next entry and its reply is queued, or it is rolled back.

use bytes::Bytes;
use raft::Index;
use state::{Delta, Edit, LeaseId, State};

use super::context::DecisionContext;
use super::pairing::{Company, Pairing};
use super::pipeline::Pipeline;
use super::replies::Replies;
use super::report::Report;
use super::verdict::find_refusal;
use super::working::WorkingState;
use crate::clock::{Awake, Duration, Monotonic};
use crate::containment::holds;
use crate::member::common::backlog::Backlog;
use crate::member::common::job::{Decided, Task};
use crate::member::common::request::Request;
use crate::member::leases::deadlines::Deadlines;
use crate::message::{Decline, LeaderResponse};
use crate::{Limits, Now, Protocol, ProtocolId, Step};

/// A failed expiry is retried after the lease's TTL, but not sooner than this.
const RETRY_MILLISECONDS: u64 = 1_000;

/// The parts that a decision changes, whether it ran on the core thread or in the background.
pub(super) struct Decider {
    pub(super) working: WorkingState,
    pub(super) pipeline: Pipeline,
    pub(super) replies: Replies,
    pub(super) deadlines: Deadlines,
    pub(super) backlog: Backlog,
    pub(super) report: Report,
    pairing: Pairing,
}

impl Decider {
    pub(super) fn new(working: State, pipeline: Pipeline, backlog: Backlog, awake: Awake) -> Decider {
        Decider {
            working: WorkingState::new(working),
            pipeline,
            replies: Replies::default(),
            deadlines: Deadlines::of_new_leader(awake),
            backlog,
            report: Report::default(),
            pairing: Pairing::default(),
        }
    }

    /// Adds a decision to the next entry, or rolls it back if it exceeds a limit.
    ///
    /// The working state already has the decision's changes. `before` is the state without them, and is given if the
    /// quota or a full disk might refuse them. `advance` is a delta that moves to a reserved revision first.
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
            && let Some(refusal) =
                find_refusal(context, protocol, &before, self.working.state(), decided.delta.as_ref())
            && !holds(protocol.id(), || protocol.is_essential(&request.bytes))
        {
            self.working.roll_back_to(before);
            return self.replies.refuse(request, refusal);
        }
        if let Some(decline) = too_large(context, &task, &decided) {
            self.undo(context);
            return self.decline(context, task, decline);
        }

        self.note(advance, context.awake);
        self.working.count(protocol.id(), decided.delta.as_ref().map_or(0, Bytes::len));
        let is_idle = matches!(task, Task::Expiry { .. }) && decided.delta.as_deref().is_some_and(has_one_edit);
        let revoking = self.note(decided.delta, context.awake);

        match (task, decided.step) {
            (Task::Request(request), Some(Step::Done(reply))) => self.replies.reply(&request, reply, revoking),
            (Task::Request(request), Some(Step::More(cursor))) => {
                self.report.of(protocol.id()).steps += 1;
                self.backlog.resume(Request { cursor, ..request });
            }
            (Task::Request(_), None) => unreachable!("the call for a request gives a step"),
            (Task::Expiry { lease, is_renewed }, _) => match self.working.state().lease(lease) {
                None => self.report.of(protocol.id()).expired += 1,
                // The protocol only set the TTL to zero. Calling it again in each turn would only fill the log.
                Some(left) if left.ttl_milliseconds == 0 && is_idle => {
                    self.deadlines.defer(lease, left.owner, 0, context.awake, context.awake);
                }
                // A TTL of zero means an expiry in steps, and the next step is scheduled. Otherwise the expiry failed.
                Some(left) if left.ttl_milliseconds == 0 && self.deadlines.knows(lease) => {}
                Some(_) => self.retry_expiry(context, lease, is_renewed),
            },
        }
    }

    /// Records a protocol's panic, and fails the task. The caller has rolled back the changes.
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

    /// Fails a task whose last call was rolled back. Its earlier steps stay in effect.
    pub(super) fn decline(&mut self, context: &DecisionContext<'_>, task: Task, decline: Decline) {
        match task {
            Task::Request(request) => {
                self.replies
                    .decline(request.requester, LeaderResponse::Declined(decline).after_steps(request.is_begun()));
            }
            Task::Expiry { lease, is_renewed } => self.retry_expiry(context, lease, is_renewed),
        }
    }

    /// Schedules another attempt to end a lease, if the lease still exists.
    pub(super) fn retry_expiry(&mut self, context: &DecisionContext<'_>, id: LeaseId, is_renewed: bool) {
        if let Some(lease) = self.working.state().lease(id) {
            self.deadlines.postpone(id, lease.owner, lease.ttl_milliseconds, RETRY_MILLISECONDS, context.awake);
            self.deadlines.restore_renewed(id, is_renewed);
        }
    }

    /// Rolls back the transaction that ran last.
    pub(super) fn undo(&mut self, context: &DecisionContext<'_>) {
        self.working.undo(self.pipeline.last_state().unwrap_or(context.committed));
    }

    /// Adds a delta to the next entry, and updates the deadlines of the leases that it grants or revokes. Returns a
    /// lease that now has a TTL of zero but still has rows: later steps delete those.
    pub(super) fn note(&mut self, delta: Option<Bytes>, awake: Awake) -> Option<LeaseId> {
        let delta = delta?;
        let mut without_ttl = None;
        let decoded = Delta::decode(&delta).expect("a delta that was just encoded is well formed");
        for edit in decoded.edits() {
            match edit.expect("a delta that was just encoded is well formed") {
                Edit::Grant { lease, ttl_milliseconds, owner } => {
                    self.deadlines.granted(lease, owner, ttl_milliseconds, awake);
                    without_ttl = (ttl_milliseconds == 0).then_some(lease);
                }
                Edit::Revoke { lease } => {
                    self.deadlines.forget(lease);
                    self.replies.revoked(lease);
                }
                _ => {}
            }
        }
        self.working.push(delta);
        without_ttl.filter(|&lease| self.working.state().lease_row_count(lease) > 0)
    }

    /// Puts the sealed entry in flight, after Raft has appended it at `index`.
    pub(super) fn proposed(&mut self, index: Index, bytes: usize, now: Now) {
        let responses = self.replies.for_entry(index, now);
        let (state, by_protocol) = self.working.proposed();
        self.pipeline.push(index, state, responses, bytes, by_protocol, now);
    }

    /// The working state, if all its changes are committed.
    pub(super) fn settled(&self) -> Option<&State> {
        (self.pipeline.is_empty() && self.working.is_sealed()).then_some(self.working.state())
    }

    /// Queues a request, for at most `timeout`.
    pub(super) fn request(&mut self, request: Request, timeout: Duration) {
        let company = match (self.backlog.is_empty(), self.pipeline.is_empty()) {
            (false, _) => Company::Queued,
            (true, false) => Company::InFlight,
            (true, true) => Company::None,
        };
        self.pairing.arrived(request.source(), company, request.arrived);
        self.backlog.push(request, timeout);
    }

    /// Whether requests *gather*: they wait, and then share an entry. Each entry costs every member a sync, messages,
    /// and a copy of each tree node that it changes.
    pub(super) fn gathers(&self, limits: &Limits, now: Now) -> bool {
        let has_room = self.working.is_sealed() && self.backlog.bytes() < limits.entry_bytes / 4;
        has_room && (self.waits_for_commit(limits, now) || self.waits_for_partner(now).is_some())
    }

    fn waits_for_partner(&self, now: Now) -> Option<Monotonic> {
        self.pairing.waits_until(!self.pipeline.is_empty(), now.monotonic())
    }

    /// From `entries_in_flight` on, requests wait for the next commit. On links with a high latency,
    /// [`super::pacing`] ends the wait sooner.
    fn waits_for_commit(&self, limits: &Limits, now: Now) -> bool {
        self.pipeline.len() >= limits.entries_in_flight
            && self.pipeline.pacing().next_entry_at().is_none_or(|at| now.monotonic() < at)
    }

    /// The future time at which requests that gather stop waiting without another event.
    pub(super) fn gathers_until(&self, limits: &Limits, now: Now) -> Option<Monotonic> {
        if !self.gathers(limits, now) || !self.backlog.is_ready(|_, _| true) {
            return None;
        }
        if self.waits_for_commit(limits, now) {
            self.pipeline.pacing().next_entry_at()
        } else {
            self.waits_for_partner(now)
        }
    }

    /// Moves a restored state to its [first revision](crate::restored), and compacts all before it.
    pub(super) fn begin_history(&mut self, now: Now, awake: Awake) {
        let revision = self.working.state().revision();
        let changed = self.working.state().time_milliseconds();
        let first = crate::restored::first_revision(revision, changed, now.unix_milliseconds);
        let mut transaction = self.working.state_mut().begin(now.unix_milliseconds);
        // A state near the last possible revision stays where it is.
        if first > revision && transaction.advance(first).is_ok() {
            transaction.compact(first).expect("the state has just reached this revision");
        }
        let delta = transaction.finish();
        self.note(delta, awake);
        self.replies.hold_reads();
    }
}

/// Whether the change does not fit an entry, or the reply does not fit the connection to the member that asked.
pub(super) fn too_large(context: &DecisionContext<'_>, task: &Task, decided: &Decided) -> Option<Decline> {
    let exceeds = |bytes: usize, limit: usize| {
        (bytes > limit).then_some(Decline::TooLarge { bytes: bytes as u64, limit: limit as u64 })
    };
    let reply = match (task, &decided.step) {
        (Task::Request(request), Some(Step::Done(reply))) if request.requester.member != context.own => reply.len(),
        _ => 0,
    };
    exceeds(decided.delta.as_ref().map_or(0, Bytes::len), context.limits.change_bytes)
        .or_else(|| exceeds(reply, context.limits.peer_queue_bytes))
}

fn has_one_edit(delta: &[u8]) -> bool {
    Delta::decode(delta).is_ok_and(|delta| delta.edits().nth(1).is_none())
}
