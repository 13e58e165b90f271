//! The leader: decides requests on a working state, proposes the changes as log entries, and releases the responses.
//!
//! To *decide* a request is to run its protocol's code. The result is a reply and a *delta*, a list of row changes.
//!
//! # Problem
//!
//! A decision must see all earlier decisions, but waiting for each commit would allow only one write per round trip.
//! Yet uncommitted changes can be lost, and a leader can be deposed without knowing it.
//!
//! # Rule
//!
//! The leader decides on its *working state*: the committed state plus all uncommitted changes ([`working`]). It keeps
//! the state after each proposed entry, and adopts that state at the commit ([`pipeline`]). A reply waits until all
//! changes that its decision saw are committed, and a majority has confirmed the leader since. [`replies`] explains
//! that, and linearizable reads. A deposed leader still answers for its entries ([`unsettled`]).
//!
//! # Example
//!
//! 1. Client A creates the key `lock`. The working state gets the key, and the leader proposes entry 8.
//! 2. Client B tries to create `lock` too. The working state has the key, so B's reply is "exists", without a delta.
//! 3. Both replies wait for the commit of entry 8. A new leader could overwrite that entry, which would make both
//!    false.
//!
//! # Terms and dependencies
//!
//! A leader is *active* while it decides requests. A member that Raft has elected is not active while it applies a long
//! log (`warm_up`), or after it has given up its state for a repair.
//!
//! This module may import `common`, `peers`, `leases`, `apply`, `consensus`, `membership` and `storage`. It sees only the
//! members that forward requests, never their clients.

pub(super) mod active;
mod background;
pub(super) mod context;
mod decision;
mod entry_times;
mod history;
mod old_versions;
mod pacing;
mod pairing;
mod pipeline;
mod quota;
mod replies;
mod report;
mod stats;
mod unsettled;
mod verdict;
mod warm_up;
mod working;

use std::collections::BTreeMap;

use bytes::Bytes;
use raft::{Index, Input, LogId, Role};
use state::{LeaseId, State};

use self::active::{LeaderState, RaftRequest};
use self::context::DecisionContext;
use self::stats::Stats;
use self::unsettled::Unsettled;
use self::warm_up::{WarmUp, short_tail};
use crate::clock::{Awake, Duration, Monotonic};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::common::job::JobResult;
use crate::member::common::request::{Request, Response};
use crate::member::consensus::Consensus;
use crate::member::leases::ages::LeaseAges;
use crate::member::peers::Connections;
use crate::roster::Roster;
use crate::{Counters, DiaryKind, Now, PeerMessage, ProtocolId, ProtocolWork, restored};

/// The leader's side of a member, in every role.
///
/// Invariant: `active` exists only while the soft state, as last drained, is leader of the same term.
#[derive(Default)]
pub(super) struct Leader {
    active: Option<LeaderState>,
    warm_up: WarmUp,
    unsettled: Unsettled,
    /// When waiting requests get their shared entry unless a commit comes first.
    gathers_until: Option<Monotonic>,
    stats: Stats,
    /// The counts of this member's work as leader. The other fields of [`Counters`] stay zero.
    counters: Counters,
    /// Bytes of the log that were applied to new working states.
    replayed: u64,
}

impl Leader {
    pub(super) fn is_active(&self) -> bool {
        self.active.is_some()
    }

    pub(super) fn active(&self) -> Option<&LeaderState> {
        self.active.as_ref()
    }

    pub(super) fn active_mut(&mut self) -> Option<&mut LeaderState> {
        self.active.as_mut()
    }

    pub(super) fn gathers_until(&self) -> Option<Monotonic> {
        self.gathers_until
    }

    pub(super) fn counters(&self) -> Counters {
        self.counters
    }

    pub(super) fn replayed(&self) -> u64 {
        self.replayed
    }

    /// See [`Stats::work`].
    pub(super) fn work(&self) -> &BTreeMap<ProtocolId, ProtocolWork> {
        self.stats.work()
    }

    /// See [`WarmUp::will_lead`].
    pub(super) fn will_lead(&self, consensus: &Consensus, term: u64) -> bool {
        self.warm_up.will_lead(consensus, term)
    }

    /// See [`WarmUp::keep_for_later`].
    pub(super) fn keep_for_later(&mut self, environment: &Environment, request: Request) {
        self.warm_up.keep_for_later(environment, request);
    }

    /// See [`WarmUp::end`].
    #[must_use]
    pub(super) fn end_warm_up(&mut self) -> Vec<Response> {
        self.warm_up.end()
    }

    /// Activates the leader if one turn can apply the rest of its log. Otherwise the warm-up begins or continues.
    pub(super) fn start(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        machine: &StateMachine,
        lease_ages: &mut LeaseAges,
        now: Now,
    ) {
        assert!(consensus.soft_state().role == Role::Leader, "only an elected member starts to lead");
        assert!(!self.is_active(), "an active leader does not start again");

        let Some((tail, weight)) = short_tail(environment, consensus, machine) else {
            return self.warm_up.begin(environment, consensus, machine, now);
        };
        let unapplied = consensus.raft().last().index.ahead_of(machine.applied());
        debug_assert!(tail.len() as u64 == unapplied, "a new leader starts from its whole log");

        self.replayed += weight as u64;
        let (since, backlog) = self.warm_up.finish();
        lease_ages.begin_to_lead(tail.iter().filter_map(|(_, batch)| batch.as_ref()), now.unix_milliseconds);
        match LeaderState::new(consensus.soft_state().term, machine.state(), tail, environment.clock.awake(), backlog) {
            Ok(mut leading) => {
                if restored::is_marked(&Roster::of(consensus.raft().membership())) {
                    leading.begin_history(now, environment.clock.awake());
                }
                self.active = Some(leading);
            }
            Err(reason) => return environment.fail(DiaryKind::Fatal, reason),
        }

        if let Some(since) = since {
            let took = now.monotonic().since(since).as_millis();
            environment.diary.note(DiaryKind::Readiness, format!("log applied after {took} ms, serving"));
        }
    }

    /// Stops deciding. Returns the responses to the requests that were never proposed.
    #[must_use]
    pub(super) fn resign(&mut self, environment: &mut Environment) -> Vec<Response> {
        self.active
            .take()
            .map_or_else(Vec::new, |leading| leading.resign(&mut self.unsettled, &mut environment.effects.discarded))
    }

    /// See [`Unsettled::settle`].
    #[must_use]
    pub(super) fn settle(&mut self, committed: LogId) -> Vec<Response> {
        self.unsettled.settle(committed)
    }

    /// See [`Unsettled::abandon`].
    #[must_use]
    pub(super) fn abandon_unsettled(&mut self, last: Index) -> Vec<Response> {
        self.unsettled.abandon(last)
    }

    /// Tells Raft whether a leadership transfer must wait for a partly applied request.
    pub(super) fn report_unfinished_work(&self, consensus: &mut Consensus) {
        consensus.step(Input::Unfinished(self.active.as_ref().is_some_and(LeaderState::has_unfinished_work)));
    }

    /// Drops the deadline of the previous turn.
    pub(super) fn begin_turn(&mut self) {
        self.gathers_until = None;
    }

    /// See [`LeaderState::upkeep`].
    pub(super) fn upkeep(&mut self, context: &mut DecisionContext<'_>, disk_bytes: u64) {
        self.active.as_mut().expect("only an active leader expires leases").upkeep(context, disk_bytes);
    }

    /// Decides the waiting requests that fit one entry.
    pub(super) fn decide(&mut self, context: &mut DecisionContext<'_>) {
        let leading = self.active.as_mut().expect("only an active leader decides");
        leading.decide(context);
        let refused = leading.take_refused();
        self.counters.over_quota += refused.over_quota;
        self.counters.no_space += refused.no_space;
    }

    /// Passes the next entry or read barrier to Raft. Returns false if there is none. `may_decide` is set once the
    /// ensemble has its ID.
    #[must_use]
    pub(super) fn propose(&mut self, consensus: &mut Consensus, now: Now, awake: Awake, may_decide: bool) -> bool {
        let leading = self.active.as_mut().expect("only an active leader proposes");
        if may_decide {
            leading.release_reads();
        }
        let tag = consensus.new_tag();
        match leading.next_raft_request(consensus.may_propose(), tag, awake) {
            Some(RaftRequest::Propose(batch)) => {
                let bytes = batch.bytes().len();
                let last = consensus.raft().last().index;
                consensus.step(Input::Propose(tag, batch));
                let index = consensus.raft().last().index;
                assert!(index == last.next(), "Raft appends a proposal that it accepts");
                self.counters.proposed += 1;
                leading.proposed(index, bytes, now);
            }
            Some(RaftRequest::Barrier(tag)) => consensus.step(Input::ReadIndex(tag)),
            None => return false,
        }
        true
    }

    /// Emits the effects of the decisions, and schedules the next turn. Returns the responses to declined requests.
    #[must_use]
    pub(super) fn finish_turn(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        connections: &Connections,
        now: Now,
        may_decide: bool,
    ) -> Vec<Response> {
        self.take_report(environment, consensus, connections);
        let leading = self.active.as_mut().expect("only an active leader has a turn to finish");
        let declined = leading.take_declined();
        leading.finish_begun(consensus.raft().is_transferring());
        let more =
            leading.has_work(&environment.protocols, &environment.options.limits, now, environment.clock.awake());
        self.gathers_until = leading.gathers_until(&environment.options.limits, now);
        environment.needs_next_turn = more && may_decide && consensus.may_propose();
        declined
    }

    /// Emits the effects in the active leader's report, and adds its counts to the totals.
    fn take_report(&mut self, environment: &mut Environment, consensus: &Consensus, connections: &Connections) {
        let Some(leading) = &mut self.active else { return };
        let report = leading.take_report();
        self.counters.prepared += report.requests;
        self.stats.record(environment, &report);
        environment.effects.jobs.extend(report.job);
        environment.effects.discarded.extend(report.discarded);
        if let Some(delta) = report.announcement {
            self.announce(environment, consensus, connections, &delta);
        }
    }

    /// Sends a long delta to the followers before its proposal, so that they can apply it ahead of the commit.
    fn announce(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        connections: &Connections,
        delta: &Bytes,
    ) {
        let after = consensus.raft().last().index.0;
        let followers = connections.connected().clone();
        let messages = followers.iter().map(|peer| (*peer, PeerMessage::Announce { after, delta: delta.clone() }));
        environment.effects.send.extend(messages);
        if let Some(leading) = &mut self.active {
            leading.announced(after, followers);
        }
    }

    /// Takes the state after a committed entry and the responses that waited for it, if the entry was in flight.
    ///
    /// An entry that took at least `threshold` leaves a trace.
    #[must_use]
    pub(super) fn committed(
        &mut self,
        environment: &mut Environment,
        index: Index,
        now: Now,
        threshold: Duration,
    ) -> Option<(State, Vec<Response>)> {
        let leading = self.active.as_mut()?;
        let (state, responses) = leading.committed(index, now)?;
        let trace = leading.times_mut().committed(index, &responses, now.monotonic(), threshold);
        environment.effects.entry_traces.extend(trace);
        Some((state, responses))
    }

    /// Renews leases whose keepalives need no response. Only an active leader does so.
    pub(super) fn touched_here(&mut self, environment: &Environment, lease_ages: &LeaseAges, leases: &[LeaseId]) {
        if let Some(leading) = &mut self.active {
            for &lease in leases {
                leading.heard(lease, lease_ages, environment.clock.awake());
            }
        }
    }

    /// Passes the result of a background job to the active leader, if there is one.
    pub(super) fn job_done(&mut self, result: Box<JobResult>) {
        if let Some(leading) = &mut self.active {
            leading.job_done(result);
        }
    }

    pub(super) fn note_late_heartbeat(&mut self) {
        self.counters.late_heartbeats += 1;
    }
}
