//! The leading half of a member: deciding requests against the working state, and sending the replies.
//! It exists only while this member leads. It may not know clients, only members that ask.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use raft::{Index, NodeId, Tag, Term};
use state::{Formats, LeaseId, State};

use super::backlog::{Backlog, Next, Request};
use super::checkpoints::Checkpoints;
use super::disk_space::LowSpace;
use super::forwarding::Requester;
use super::lease_ages::LeaseAges;
use super::leases::Deadlines;
use crate::clock::Now;
use crate::message::{Decline, LeaderResponse};
use crate::{Batch, Limits, Protocol, ProtocolId, Protocols};

mod background;
mod decision;
mod entry_times;
mod history;
mod pacing;
mod replies;
mod report;
mod task;
mod upkeep;
mod verdict;

use self::background::Background;
use self::entry_times::EntryTimes;
use self::pacing::Pacing;
use self::report::{Report, Tally};
use self::task::Task;
pub use self::task::{Job, JobResult};
pub(super) use self::verdict::RefusedHere;
use self::verdict::Verdict;

/// What a leader holds besides the log.
///
/// Invariants:
/// - `working` is the committed state plus every entry of the log plus the turn under way;
/// - `in_flight` holds the state after each of those entries, in order of index, so that committing one adopts a
///   state instead of computing it again, and losing leadership drops them all;
/// - a verdict leaves only when the last entry it saw is committed and leadership was proven after it was reached:
///   by the commit of an entry appended after it, or by a read barrier begun after it.
pub(super) struct LeaderState {
    pub(super) term: Term,
    working: State,
    in_flight: VecDeque<InFlight>,
    in_flight_bytes: usize,
    /// Too many committed entries wait for this leader's own disk. Only urgent requests are decided.
    pub(super) waits_for_disk: bool,
    pub(super) times: EntryTimes,
    pub(super) pacing: Pacing,
    turn: Turn,
    backlog: Backlog,
    barriers: BTreeMap<Tag, Barrier>,
    declined: Vec<Response>,
    deadlines: Deadlines,
    checkpoints: Checkpoints,
    /// Bytes of each protocol in `in_flight`.
    uncommitted: Tally,
    /// What the decisions of this turn cost. Requests may spend one step, and so may the ends of each protocol's leases.
    spent: u64,
    /// Decisions that take long, at most one request and one expiry of each protocol.
    background: VecDeque<Background>,
    report: Report,
    /// Replies to requests that end a lease whose rows are deleted in steps. They leave with the last step.
    going: BTreeMap<LeaseId, Vec<Verdict>>,
    /// Requests that were refused since this was last asked.
    refused: RefusedHere,
    /// When the age of the history is looked at next, in nanoseconds awake.
    ages_due: u64,
    /// It chose the first revision after a restore. Reads wait for the founding, which follows that entry.
    pub(super) holds_reads: bool,
}

struct InFlight {
    index: Index,
    state: State,
    /// What leaves when the entry is committed.
    told: Vec<Response>,
    bytes: usize,
    by_protocol: Tally,
}

/// What was decided since the last entry was proposed.
#[derive(Default)]
struct Turn {
    deltas: Vec<Bytes>,
    bytes: usize,
    /// Nothing more is to be decided before this becomes an entry.
    is_closed: bool,
    uncommitted: Tally,
    /// The working state after so many of the deltas, for rollbacks.
    savepoint: Option<(State, usize)>,
    verdicts: Vec<Verdict>,
    questions: Vec<(Requester, BarrierRequest)>,
}

/// Verdicts that made no entry of their own, and questions for the read point itself.
struct Barrier {
    seen: Index,
    verdicts: Vec<Verdict>,
    questions: Vec<(Requester, BarrierRequest)>,
}

#[derive(Clone, Copy)]
enum BarrierRequest {
    Read,
    Lease(LeaseId),
}

/// Everything a decision may depend on besides the state.
pub(super) struct DecisionContext<'a> {
    pub(super) protocols: &'a Protocols,
    pub(super) limits: &'a Limits,
    /// The state that is committed and applied.
    pub(super) committed: &'a State,
    pub(super) lease_ages: &'a LeaseAges,
    /// What stands against growth beside the quota.
    pub(super) scarce: Option<LowSpace>,
    /// This member.
    pub(super) own: NodeId,
    /// Whether all members take a revision that was reserved ahead.
    pub(super) may_reserve: bool,
    /// How long a follower that applies an announced delta is waited for at least, in nanoseconds.
    pub(super) timeout: u64,
    pub(super) now: Now,
    pub(super) awake: u64,
    pub(super) random: &'a mut dyn FnMut() -> u64,
}

/// What a leader's turn wants from Raft.
pub(super) enum RaftRequest {
    /// Append this entry; say at which index with [`LeaderState::proposed`].
    Propose(Batch),
    /// Prove leadership; say so with [`LeaderState::proven`].
    Barrier(Tag),
}

/// Entries of the log, with what they change.
pub(super) type Tail = Vec<(Index, Option<Batch>)>;

/// An answer for a member.
pub(super) type Response = (Requester, LeaderResponse);

impl LeaderState {
    /// Changes that the decisions of one entry may make, but for those of the last of them.
    const CHANGES_PER_ENTRY: u64 = 10_000;

    /// Starts to lead: `committed` is applied up to some entry, `tail` is the rest of the log, `backlog` came before.
    ///
    /// # Errors
    /// The tail holds an entry that cannot be applied.
    pub(super) fn new(
        term: Term,
        committed: &State,
        tail: Tail,
        awake: u64,
        backlog: Backlog,
    ) -> Result<LeaderState, String> {
        let mut working = committed.clone();
        let mut in_flight = VecDeque::with_capacity(tail.len());
        let mut in_flight_bytes = 0;
        for (index, batch) in tail {
            let bytes = batch.as_ref().map_or(0, |batch| batch.bytes().len());
            if let Some(batch) = batch {
                super::apply_batch(&mut working, &batch).map_err(|why| format!("entry {}: {why}", index.0))?;
            }
            in_flight_bytes += bytes;
            let by_protocol = Tally::default();
            in_flight.push_back(InFlight { index, state: working.clone(), told: Vec::new(), bytes, by_protocol });
        }
        let deadlines = Deadlines::of_new_leader(awake);
        Ok(LeaderState {
            term,
            working,
            in_flight,
            in_flight_bytes,
            waits_for_disk: false,
            times: EntryTimes::default(),
            pacing: Pacing::default(),
            turn: Turn::default(),
            backlog,
            barriers: BTreeMap::new(),
            declined: Vec::new(),
            deadlines,
            checkpoints: Checkpoints::new(awake),
            uncommitted: Tally::default(),
            spent: 0,
            background: VecDeque::new(),
            report: Report::default(),
            going: BTreeMap::new(),
            refused: RefusedHere::default(),
            ages_due: 0,
            holds_reads: false,
        })
    }

    /// The state after all that was decided, to give back memory of it.
    pub(super) fn newest_mut(&mut self) -> &mut State {
        &mut self.working
    }

    /// The same, if nothing is decided that is not committed.
    pub(super) fn settled(&self) -> Option<&State> {
        (self.in_flight.is_empty() && self.turn.deltas.is_empty()).then_some(&self.working)
    }

    /// All states that it holds, to damage them on purpose.
    #[cfg(debug_assertions)]
    pub(super) fn states_mut(&mut self) -> impl Iterator<Item = &mut State> {
        let in_flight = self.in_flight.iter_mut().map(|entry| &mut entry.state);
        in_flight.chain([&mut self.working]).chain(self.turn.savepoint.as_mut().map(|(state, _)| state))
    }

    /// Takes a request of a member (perhaps this one). `timeout` is how long an asker waits for an answer, in
    /// nanoseconds: what is older need not be decided any more.
    pub(super) fn request(&mut self, request: Request, timeout: u64) {
        self.backlog.push(request, timeout);
    }

    /// Takes a question for the read point.
    pub(super) fn ask_read(&mut self, asker: Requester) {
        self.turn.questions.push((asker, BarrierRequest::Read));
    }

    /// Takes a question for a lease, which may begin its time anew.
    pub(super) fn ask_lease(&mut self, asker: Requester, lease: LeaseId, renew: bool, ages: &LeaseAges, awake: u64) {
        if renew {
            self.heard(lease, ages, awake);
        }
        self.turn.questions.push((asker, BarrierRequest::Lease(lease)));
    }

    /// A lease's owner gave a sign of life: its time begins anew.
    pub(super) fn heard(&mut self, lease: LeaseId, ages: &LeaseAges, awake: u64) {
        if self.is_ending(lease) {
            return;
        }
        self.deadlines.fill_one(&self.working, ages, lease);
        if self.deadlines.renew(lease, awake) {
            self.checkpoints.heard(&self.working, lease);
        }
    }

    /// Writes down that newer formats are in use from here on.
    pub(super) fn mark_formats(&mut self, formats: Formats, unix_milliseconds: u64) {
        // Asked again every turn, so that the mark is only put off.
        if self.working.formats() == formats || self.turn.is_closed {
            return;
        }
        self.working.write_as(formats);
        let mut transaction = self.working.begin(unix_milliseconds);
        transaction.mark();
        self.turn.deltas.extend(transaction.finish());
        self.save();
    }

    /// Moves a restored state to its [first revision](crate::restored), and compacts all before it.
    pub(super) fn begin_history(&mut self, formats: Formats, now: Now, awake: u64) {
        let revision = self.working.revision();
        let changed = self.working.time_milliseconds();
        let first = crate::restored::first_revision(revision, changed, now.unix_milliseconds);
        self.mark_formats(formats, now.unix_milliseconds);
        let mut transaction = self.working.begin(now.unix_milliseconds);
        // A state near the last possible revision stays where it is.
        if first > revision && transaction.advance(first).is_ok() {
            transaction.compact(first).expect("the state has just reached this revision");
        }
        let delta = transaction.finish();
        self.note(delta, awake);
        self.holds_reads = true;
    }

    /// Whether there is a lease whose time is counted.
    pub(super) fn keeps_leases(&self) -> bool {
        !self.deadlines.is_empty()
    }

    /// Decides what waits, as far as one entry and the bounds allow.
    pub(super) fn decide(&mut self, context: &mut DecisionContext<'_>) {
        if !self.gathers(context.limits, context.now) {
            self.decide_some(context, false);
        }
    }

    /// Decides requests in their turns: all of them, or only the urgent ones.
    fn decide_some(&mut self, context: &mut DecisionContext<'_>, urgent_only: bool) {
        let protocols = context.protocols;
        let limits = context.limits;
        let steps = self.working.history_steps();
        while self.takes_more(limits)
            && self.working.history_steps().saturating_sub(steps) < Self::CHANGES_PER_ENTRY
            && self.spent < limits.step_rows as u64
            && self.has_room(limits)
        {
            let next = self.backlog.next_protocol(|protocol, is_urgent| {
                (is_urgent || !urgent_only) && self.is_open(protocol, is_urgent, protocols, limits)
            });
            let mut request = match next.and_then(|protocol| self.backlog.pop_of(protocol)) {
                Some(Next::Decide(request)) => request,
                Some(Next::Refuse(asker)) => {
                    self.declined.push((asker, LeaderResponse::Declined(Decline::StreamBroken)));
                    continue;
                }
                None => break,
            };
            request.began.get_or_insert(context.now.nanoseconds);
            self.report.requests += u64::from(!request.is_begun());
            match protocols.find(request.protocol) {
                Some(protocol) => self.decide_one(context, protocol, Task::Request(request)),
                None => {
                    let decline = Decline::UnknownProtocol(request.protocol);
                    self.declined.push((request.asker, LeaderResponse::Declined(decline)));
                }
            }
        }
    }

    /// Whether a protocol may have a decision now. Its bytes in the log delay all protocols, so they are bounded.
    fn is_open(&self, protocol: ProtocolId, is_urgent: bool, protocols: &[Arc<dyn Protocol>], limits: &Limits) -> bool {
        let uncommitted = self.uncommitted.of(protocol) + self.turn.uncommitted.of(protocol);
        let has_room = uncommitted < limits.protocol_window_bytes() && !self.waits_for_disk;
        (is_urgent || has_room) && !self.waits_for_background(protocol, protocols)
    }

    /// Whether requests wait for the next commit, to share an entry then. Each entry costs every member a sync, messages, and a copy of
    /// each tree node that it changes. Below `entries_in_flight`, no request waits. Over a long distance, [`Pacing`] ends the wait sooner.
    fn gathers(&self, limits: &Limits, now: Now) -> bool {
        self.in_flight.len() >= limits.entries_in_flight
            && self.turn.deltas.is_empty()
            && self.backlog.bytes() < limits.entry_bytes / 4
            && self.pacing.next_entry_at().is_none_or(|at| now.nanoseconds < at)
    }

    /// The future time at which requests that gather get their entry without a commit, in nanoseconds.
    pub(super) fn gathers_until(&self, limits: &Limits, now: Now) -> Option<u64> {
        self.pacing.next_entry_at().filter(|_| self.gathers(limits, now) && self.backlog.is_ready(|_, _| true))
    }

    /// Whether another decision may go into the entry in the making.
    fn takes_more(&self, limits: &Limits) -> bool {
        !self.turn.is_closed && self.turn.bytes < limits.entry_bytes
    }

    /// What the turns have left for the member, since this was last asked.
    pub(super) fn take_report(&mut self) -> Report {
        std::mem::take(&mut self.report)
    }

    /// How many requests were refused, since this was last asked.
    pub(super) fn take_refused(&mut self) -> RefusedHere {
        std::mem::take(&mut self.refused)
    }

    /// Closes the turn: hands over what to ask of Raft for it, if anything. To be called until it gives nothing, each
    /// time after what it gave was done. While Raft accepts no proposals what was decided waits, and all that rests on it: a
    /// lease may run out in the very turn that begins to hand leadership over.
    pub(super) fn want(&mut self, accepts: bool, new_tag: impl FnOnce() -> Tag) -> Option<RaftRequest> {
        if !self.turn.deltas.is_empty() {
            if !accepts {
                return None;
            }
            let batch = Batch::seal(&self.turn.deltas);
            self.turn.deltas.clear();
            return Some(RaftRequest::Propose(batch));
        }
        if self.holds_reads {
            return None;
        }
        let questions = self.answerable_requests();
        if self.turn.verdicts.is_empty() && questions.is_empty() {
            return None;
        }
        let tag = new_tag();
        self.times.skip();
        let barrier = Barrier {
            seen: self.in_flight.back().map_or(Index(0), |last| last.index),
            verdicts: std::mem::take(&mut self.turn.verdicts),
            questions,
        };
        self.barriers.insert(tag, barrier);
        Some(RaftRequest::Barrier(tag))
    }

    /// Takes the questions of this turn, but for those about leases of which the log knows less than would be answered.
    fn answerable_requests(&mut self) -> Vec<(Requester, BarrierRequest)> {
        let mut questions = std::mem::take(&mut self.turn.questions);
        let owes = |lease| self.checkpoints.owes(lease) || self.is_ending(lease);
        let owed = |question| matches!(question, BarrierRequest::Lease(lease) if owes(lease));
        self.turn.questions = questions.extract_if(.., |(_, question)| owed(*question)).collect();
        questions
    }

    /// Refusals that rest on nothing but the request itself.
    pub(super) fn take_declined(&mut self) -> Vec<Response> {
        std::mem::take(&mut self.declined)
    }

    /// Whether there is something to decide and room for it.
    pub(super) fn has_work(&self, protocols: &[Arc<dyn Protocol>], limits: &Limits, now: Now, awake: u64) -> bool {
        let is_open = |protocol, is_urgent| self.is_open(protocol, is_urgent, protocols, limits);
        let has_requests = self.backlog.is_ready(is_open) && !self.gathers(limits, now);
        let waits = has_requests || self.leases_are_due(awake) || self.checkpoints.is_due(awake);
        self.has_background_work() || (waits && self.has_room(limits))
    }

    fn leases_are_due(&self, awake: u64) -> bool {
        self.deadlines.is_filling() || self.deadlines.is_due(awake)
    }

    fn has_room(&self, limits: &Limits) -> bool {
        self.in_flight_bytes < limits.uncommitted_bytes
    }
}
