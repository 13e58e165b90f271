//! The work of an active leader: chooses the next request or expired lease, and calls its protocol within a budget.
//!
//! A *step* is the budget of one call: `limits.step_rows` rows of work. A protocol marks requests such as heartbeats as
//! *urgent*, which exempts them from its flow control. `awake` is a time, on a clock that omits pauses
//! of this process.

mod expiry;

use std::collections::BTreeSet;
use std::sync::Arc;

use raft::{Index, LogId, NodeId, Tag, Term};
use state::{LeaseClock, LeaseId, State};

use self::expiry::Sighting;
use super::background::BackgroundQueue;
use super::context::DecisionContext;
use super::decision::Decider;
use super::entry_times::EntryTimes;
use super::history::{HistoryBound, deletion_room};
use super::old_versions::give_way;
use super::pipeline::{Pipeline, Tail};
use super::quota::is_near;
use super::replies::BarrierRequest;
use super::report::Report;
use super::unsettled::Unsettled;
use super::verdict::RefusedHere;
use crate::clock::{Awake, Duration, Monotonic};
use crate::containment::Interruption;
use crate::member::common::backlog::{Backlog, Next};
use crate::member::common::job::{Call, Decided, JobResult, Task};
use crate::member::common::request::{Request, Requester, Response, not_leader};
use crate::member::leases::ages::LeaseAges;
use crate::member::leases::checkpoints::Checkpoints;
use crate::message::{Decline, LeaderResponse};
use crate::{Batch, Context, Expiry, Limits, Now, Protocol, ProtocolId};

/// A background deletion that takes at most this many turns blocks the other protocols. A longer one reserves revisions
/// for them: see [`super::background`].
const SHORT_DELETION_TURNS: u64 = 8;

/// The state of a leader besides its log. It lasts for at most one term.
pub(in crate::member) struct LeaderState {
    term: Term,
    decider: Decider,
    background: BackgroundQueue,
    checkpoints: Checkpoints,
    history: HistoryBound,
    /// The cost of this turn's decisions, in rows. Requests may spend one step, and so may each protocol's expiries.
    spent: u64,
    /// The time of the last decision. Clients use it to tell requests apart.
    unix_microseconds: u64,
}

/// The leader's next input for Raft.
pub(super) enum RaftRequest {
    /// Append this entry, and report its index to [`LeaderState::proposed`].
    Propose(Batch),
    /// Start a ReadIndex round, and report its result to [`LeaderState::barrier_confirmed`].
    Barrier(Tag),
}

impl LeaderState {
    /// An entry takes no further decision once it has this many changes.
    const CHANGES_PER_ENTRY: u64 = 10_000;

    /// Starts to lead. `tail` is the log after `committed`, and `backlog` holds the requests from the warm-up.
    ///
    /// # Errors
    /// The tail holds an entry that cannot be applied.
    pub(super) fn new(
        term: Term,
        committed: &State,
        tail: Tail,
        awake: Awake,
        backlog: Backlog,
    ) -> Result<LeaderState, String> {
        let (pipeline, working) = Pipeline::of_tail(committed, tail)?;
        Ok(LeaderState {
            term,
            decider: Decider::new(working, pipeline, backlog, awake),
            background: BackgroundQueue::default(),
            checkpoints: Checkpoints::new(awake),
            history: HistoryBound::default(),
            spent: 0,
            unix_microseconds: 0,
        })
    }

    pub(in crate::member) fn term(&self) -> Term {
        self.term
    }

    /// The working state, for changes that need no delta, such as freeing memory.
    pub(in crate::member) fn newest_mut(&mut self) -> &mut State {
        self.decider.working.state_mut()
    }

    /// All states of this leader, for fault injection.
    #[cfg(debug_assertions)]
    pub(in crate::member) fn states_mut(&mut self) -> impl Iterator<Item = &mut State> {
        self.decider.pipeline.states_mut().chain(self.decider.working.states_mut())
    }

    /// Queues a request of any member. The requester waits `timeout`, so older requests need no decision.
    pub(in crate::member) fn request(&mut self, request: Request, timeout: Duration) {
        self.decider.request(request, timeout);
    }

    /// Queues a request for the read index.
    pub(in crate::member) fn request_read(&mut self, requester: Requester) {
        self.decider.replies.ask(requester, BarrierRequest::Read);
    }

    /// Queues a request for a lease's remaining time. With `renew`, the lease first gets its full TTL again.
    pub(in crate::member) fn request_lease(
        &mut self,
        requester: Requester,
        lease: LeaseId,
        renew: bool,
        ages: &LeaseAges,
        awake: Awake,
    ) {
        if renew {
            self.heard(lease, ages, awake);
        }
        self.decider.replies.ask(requester, BarrierRequest::Lease(lease));
    }

    /// Renews a lease after a keepalive, unless its expiry is already running in the background.
    pub(in crate::member) fn heard(&mut self, lease: LeaseId, ages: &LeaseAges, awake: Awake) {
        if self.background.is_ending(lease) {
            return;
        }
        self.decider.deadlines.fill_one(self.decider.working.state(), ages, lease);
        if self.decider.deadlines.renew(lease, awake) {
            self.checkpoints.heard(self.decider.working.state(), lease);
        }
    }

    /// Whether this leader may have lease deadlines to watch.
    pub(in crate::member) fn keeps_leases(&self) -> bool {
        !self.decider.deadlines.is_empty()
    }

    /// Whether the leader may found the ensemble, which gives the ensemble its ID. Founding clears the mark of a
    /// restore, so it waits until the first revision after the restore is committed.
    pub(in crate::member) fn is_ready_to_found(&self) -> bool {
        !self.decider.replies.holds_reads() || self.decider.settled().is_some()
    }

    /// Begins a turn: expires leases, writes their checkpoints, and compacts the history.
    ///
    /// All voters have room for `disk_bytes` of history.
    pub(in crate::member) fn upkeep(&mut self, context: &mut DecisionContext<'_>, disk_bytes: u64) {
        self.expire(context);
        self.checkpoint(context);
        self.history.bound_history(&mut self.decider, &self.background, context, disk_bytes);
        give_way(&mut self.decider, &self.background, context);
    }

    /// See [`HistoryBound::is_short`].
    pub(in crate::member) fn is_history_short(&self, limits: &Limits, awake: Awake) -> bool {
        self.history.is_short(limits, awake)
    }

    /// Decides waiting requests, as far as one entry and the limits allow.
    pub(super) fn decide(&mut self, context: &mut DecisionContext<'_>) {
        self.restore_leases(context);
        if !self.decider.gathers(context.limits, context.now) {
            self.decide_some(context, false);
        }
    }

    /// Decides requests in the backlog's fair order, until the entry is full or the budget is spent.
    fn decide_some(&mut self, context: &mut DecisionContext<'_>, urgent_only: bool) {
        let protocols = context.protocols;
        let limits = context.limits;
        let steps = self.decider.working.state().history_steps();
        while self.decider.working.takes_more(limits)
            && self.decider.working.state().history_steps().saturating_sub(steps) < Self::CHANGES_PER_ENTRY
            && self.spent < limits.step_rows as u64
            && self.decider.pipeline.has_capacity(limits)
        {
            let next = self.decider.backlog.next_protocol(|protocol, is_urgent| {
                (is_urgent || !urgent_only) && self.takes_requests(protocol, is_urgent, protocols, limits)
            });
            let mut request = match next.and_then(|protocol| self.decider.backlog.pop_of(protocol)) {
                Some(Next::Decide(request)) => request,
                Some(Next::Refuse(requester)) => {
                    self.decider.replies.decline(requester, LeaderResponse::Declined(Decline::StreamBroken));
                    continue;
                }
                None => break,
            };

            self.decider.report.requests += u64::from(request.began.is_none());
            request.began.get_or_insert(context.now.monotonic());
            let has_tables = protocols.optional_tables(request.protocol).is_subset(&context.level.tables);
            match protocols.find(request.protocol) {
                Some(protocol) if has_tables => self.decide_one(context, protocol, Task::Request(request)),
                _ => {
                    let decline = Decline::UnknownProtocol(request.protocol);
                    self.decider.replies.decline(request.requester, LeaderResponse::Declined(decline));
                }
            }
        }
    }

    /// Decides a task, or hands it to the background if it costs too much.
    fn decide_one(&mut self, context: &mut DecisionContext<'_>, protocol: &Arc<dyn Protocol>, task: Task) {
        let limits = context.limits;
        let id = protocol.id();
        let (origin, source, expiry) = match &task {
            Task::Request(request) => (request.requester.member, Some(request.source()), None),
            Task::Expiry { lease, is_renewed } => {
                let is_first_step =
                    self.decider.working.state().lease(*lease).is_some_and(|lease| lease.ttl_milliseconds > 0);
                let led_milliseconds = self.decider.deadlines.led_milliseconds(context.awake);
                (NodeId(0), None, is_first_step.then_some(Expiry { led_milliseconds, is_renewed: *is_renewed }))
            }
        };
        let is_exclusive = protocol.writes_other_tables();
        self.unix_microseconds = context.now.unix_microseconds_after(self.unix_microseconds);
        let call = Call {
            peer_protocol: context.level.version,
            deletion_room: deletion_room(context, self.decider.working.state()),
            context: Context { random: context.random.next(), origin, term: self.term.0, expiry },
            unix_microseconds: self.unix_microseconds,
            limit: if is_exclusive { u64::MAX } else { limits.background_cost() },
            deleted_at_once: if is_exclusive { usize::MAX } else { limits.deleted_per_turn },
        };
        // If the quota or a full disk may refuse the request, keep the state for a rollback.
        let is_near = source.is_some() && is_near(context, protocol.as_ref(), self.decider.working.state());
        let before = is_near.then(|| self.decider.working.state().clone());
        let revision = self.decider.working.state().revision();
        let sighting = match &task {
            Task::Request(request) => {
                Some(Sighting::new(context, &self.decider.deadlines, &self.decider.backlog, request))
            }
            Task::Expiry { .. } => None,
        };
        let clock = sighting.as_ref().map(|sighting| sighting as &dyn LeaseClock);
        let (decided, work) = task.run(protocol.as_ref(), self.decider.working.state_mut(), &call, limits, clock);
        let overdue = sighting.map(Sighting::into_overdue).unwrap_or_default();
        // A deletion is counted before it runs, so an interrupted call may report more work than it did.
        let cost = work.cost().min(call.limit);
        self.spent += cost;
        self.decider.report.of(id).cost += cost;
        if !overdue.is_empty()
            && let Task::Request(request) = task
        {
            if !matches!(decided, Ok(Decided { delta: None, .. })) {
                self.decider.undo(context);
            }
            self.decider.backlog.resume(request);
            self.decider.backlog.charge(id, source, cost);
            return self.expire_before_request(context, protocol, overdue);
        }

        match decided {
            Ok(decided) if !decided.is_postponed => {
                self.decider.conclude(context, protocol.as_ref(), task, decided, before, None);
            }
            Err(Interruption::Panic(message)) => {
                self.decider.undo(context);
                debug_assert!(self.decider.working.state().revision() == revision, "a panic is rolled back");
                self.decider.panicked(context, id, task, message);
            }
            postponed => {
                self.decider.undo(context);
                let deleted = postponed.ok().and_then(|decided| decided.delta);
                let most = SHORT_DELETION_TURNS * limits.deleted_per_turn as u64;
                let is_short =
                    deleted.is_some_and(|delta| self.decider.working.state().unnamed_deletions(&delta, most) <= most);
                if let Task::Request(request) = &task
                    && !request.is_urgent
                {
                    self.expire_before_background(context, protocol, request.arrived);
                }
                self.background.decide_in_background(
                    &mut self.decider,
                    context,
                    Arc::clone(protocol),
                    task,
                    call,
                    is_short,
                );
            }
        }
        self.decider.backlog.charge(id, source, cost);
    }

    fn takes_requests(
        &self,
        protocol: ProtocolId,
        is_urgent: bool,
        protocols: &[Arc<dyn Protocol>],
        limits: &Limits,
    ) -> bool {
        !self.decider.deadlines.is_waiting(protocol.0) && self.is_open(protocol, is_urgent, protocols, limits)
    }

    /// Whether a protocol may decide now. Its uncommitted bytes delay all protocols, so they are bounded.
    fn is_open(&self, protocol: ProtocolId, is_urgent: bool, protocols: &[Arc<dyn Protocol>], limits: &Limits) -> bool {
        let uncommitted =
            self.decider.pipeline.uncommitted().of(protocol) + self.decider.working.uncommitted().of(protocol);
        let has_capacity = uncommitted < limits.protocol_window_bytes() && !self.decider.pipeline.waits_for_disk();
        (is_urgent || has_capacity) && !self.background.waits_for_background(&self.decider, protocol, protocols)
    }

    /// Schedules fresh lease checkpoints. A peer that has just connected may have lost its lease ages in a restart.
    pub(in crate::member) fn refresh_checkpoints(&mut self) {
        self.checkpoints.refresh();
    }

    /// Adds checkpoints with the remaining time of unrenewed leases to the next entry.
    fn checkpoint(&mut self, context: &DecisionContext<'_>) {
        let unix_milliseconds = context.now.unix_milliseconds;
        let delta = self.checkpoints.write(
            self.decider.working.state_mut(),
            &self.decider.deadlines,
            context.lease_ages,
            context.awake,
            unix_milliseconds,
        );
        self.decider.note(delta, context.awake);
    }

    /// Resets the checkpoints of renewed leases, even if the entry is full: the responses to the renewals depend on it.
    fn restore_leases(&mut self, context: &DecisionContext<'_>) {
        let delta = self.checkpoints.restore(self.decider.working.state_mut(), context.now.unix_milliseconds);
        self.decider.note(delta, context.awake);
    }

    /// Returns the next input for Raft. The caller carries it out, and calls again until the result is `None`.
    ///
    /// While Raft `accepts` no proposals, the deltas and their replies wait. That happens if a lease expires in the
    /// turn that starts a leadership transfer.
    pub(super) fn next_raft_request(&mut self, accepts: bool, tag: Tag, awake: Awake) -> Option<RaftRequest> {
        if !self.decider.working.is_sealed() {
            return accepts.then(|| RaftRequest::Propose(self.decider.working.seal()));
        }
        let needs_checkpoint = |lease| self.checkpoints.needs_checkpoint(lease) || self.background.is_ending(lease);
        let seen = self.decider.pipeline.last_index();
        let has_overdue_lease = self.decider.deadlines.needs_confirmation();
        let has_begun = self.decider.replies.begin_barrier(tag, seen, awake, has_overdue_lease, needs_checkpoint);
        has_begun.then_some(RaftRequest::Barrier(tag))
    }

    /// See [`super::replies::Replies::barrier_confirmed`].
    pub(in crate::member) fn barrier_confirmed(
        &mut self,
        tag: Tag,
        index: Index,
        applied: &State,
        ages: &LeaseAges,
        awake: Awake,
    ) -> Vec<Response> {
        if let Some(began) = self.decider.replies.barrier_began(tag) {
            self.decider.deadlines.confirm(began);
        }

        let needs_checkpoint = |lease| self.checkpoints.needs_checkpoint(lease) || self.background.is_ending(lease);
        let remaining = |lease| {
            self.decider.deadlines.fill_one(self.decider.working.state(), ages, lease);
            self.decider.deadlines.remaining(lease, awake)
        };
        let pipeline = &mut self.decider.pipeline;
        self.decider.replies.barrier_confirmed(pipeline, applied, tag, index, needs_checkpoint, remaining)
    }

    /// Ends the leadership, and declines the requests that were never proposed. The responses of the entries in flight
    /// move to `unsettled`.
    pub(super) fn resign(self, unsettled: &mut Unsettled, discarded: &mut Vec<State>) -> Vec<Response> {
        for (index, responses) in self.decider.pipeline.into_responses() {
            unsettled.keep(LogId::new(self.term, index), responses);
        }

        let mut responses = self.decider.replies.resign();
        responses.extend(self.background.requests().map(|request| not_leader(request.requester, request.is_begun())));
        responses.extend(self.decider.backlog.decline_all());
        discarded.extend(self.background.abandon());
        responses
    }

    /// Whether a request is partly applied. No other leader could finish it.
    pub(super) fn has_unfinished_work(&self) -> bool {
        self.decider.backlog.has_begun()
            || self.decider.replies.has_begun()
            || self.background.requests().any(Request::is_begun)
    }

    /// See [`Backlog::finish_begun`].
    pub(super) fn finish_begun(&mut self, is_transferring: bool) {
        self.decider.backlog.finish_begun(is_transferring);
    }

    /// Whether another turn could make progress at once.
    pub(super) fn has_work(&self, protocols: &[Arc<dyn Protocol>], limits: &Limits, now: Now, awake: Awake) -> bool {
        let is_open = |protocol, is_urgent| self.takes_requests(protocol, is_urgent, protocols, limits);
        let has_requests = self.decider.backlog.is_ready(is_open) && !self.decider.gathers(limits, now);
        let waits = has_requests || self.leases_are_due(awake) || self.checkpoints.is_due(awake);
        self.background.has_background_work() || (waits && self.decider.pipeline.has_capacity(limits))
    }

    fn leases_are_due(&self, awake: Awake) -> bool {
        self.decider.deadlines.is_filling() || self.decider.deadlines.is_due(awake)
    }

    /// Takes the effects and counts since the last call.
    pub(super) fn take_report(&mut self) -> Report {
        std::mem::take(&mut self.decider.report)
    }

    /// See [`Decider::settled`].
    pub(in crate::member) fn settled(&self) -> Option<&State> {
        self.decider.settled()
    }

    /// See [`Decider::begin_history`].
    pub(super) fn begin_history(&mut self, now: Now, awake: Awake) {
        self.decider.begin_history(now, awake);
    }

    /// See [`Decider::gathers_until`].
    pub(in crate::member) fn gathers_until(&self, limits: &Limits, now: Now) -> Option<Monotonic> {
        self.decider.gathers_until(limits, now)
    }

    /// See [`Decider::proposed`].
    pub(super) fn proposed(&mut self, index: Index, bytes: usize, now: Now) {
        self.decider.proposed(index, bytes, now);
    }

    /// See [`Pipeline::committed`].
    pub(in crate::member) fn committed(&mut self, index: Index, now: Now) -> Option<(State, Vec<Response>)> {
        self.decider.pipeline.committed(index, now)
    }

    /// See [`Pipeline::throttle`].
    pub(in crate::member) fn throttle(&mut self, is_disk_behind: bool) {
        self.decider.pipeline.throttle(is_disk_behind);
    }

    /// See [`super::replies::Replies::barrier_failed`].
    pub(in crate::member) fn barrier_failed(&mut self, tag: Tag) -> Vec<Response> {
        self.decider.replies.barrier_failed(tag)
    }

    /// See [`super::replies::Replies::release_reads`].
    pub(super) fn release_reads(&mut self) {
        self.decider.replies.release_reads();
    }

    /// See [`super::replies::Replies::take_declined`].
    pub(super) fn take_declined(&mut self) -> Vec<Response> {
        self.decider.replies.take_declined()
    }

    /// See [`super::replies::Replies::take_refused`].
    pub(super) fn take_refused(&mut self) -> RefusedHere {
        self.decider.replies.take_refused()
    }

    /// See [`super::replies::Replies::times_mut`].
    pub(in crate::member) fn times_mut(&mut self) -> &mut EntryTimes {
        self.decider.replies.times_mut()
    }

    /// See [`BackgroundQueue::has_branch`].
    pub(in crate::member) fn has_branch(&self) -> bool {
        self.background.has_branch()
    }

    /// See [`BackgroundQueue::job_done`].
    pub(in crate::member) fn job_done(&mut self, result: Box<JobResult>) {
        self.background.job_done(result);
    }

    /// See [`BackgroundQueue::announced`].
    pub(super) fn announced(&mut self, after: u64, followers: BTreeSet<NodeId>) {
        self.background.announced(after, followers);
    }

    /// See [`BackgroundQueue::branched`].
    pub(in crate::member) fn branched(&mut self, follower: NodeId, after: Option<u64>) {
        self.background.branched(follower, after);
    }
}
