//! Expiry on the leader: leases end in the order of their deadlines, or earlier if a request meets them.
//!
//! # Problem
//!
//! A lease ends some time after its deadline, and much later behind a crowd. A request that meets it meanwhile would find a
//! lock taken, or renew a window of a rate limit that is over.
//!
//! # Rule
//!
//! A lease is *overdue* for a request if its deadline has passed, and no request from before that deadline waits. A decision
//! that [asks](LeaseClock) for such a lease is discarded. The lease ends, and the request is decided again. If no majority has
//! confirmed the leader since the deadline, the protocol's requests first wait for that.
//!
//! # Example
//!
//! 1. The key `lock` has its deadline at 200 ms. At 201 ms, a request arrives that sets `lock` unless it exists.
//! 2. The leader was last confirmed at 150 ms. It puts the request back, and starts a barrier.
//! 3. A majority responds. The next entry holds the end of the lease, and then the new lock.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use state::{Lease, LeaseClock, LeaseId, State, Work};

use super::LeaderState;
use crate::clock::{Awake, Monotonic};
use crate::member::common::backlog::Backlog;
use crate::member::common::job::Task;
use crate::member::common::request::Request;
use crate::member::leader::context::DecisionContext;
use crate::member::leader::report::Tally;
use crate::member::leases::deadlines::Deadlines;
use crate::{LeaseRenewal, Protocol, ProtocolId};

/// The most leases of one protocol that expire in one turn, so that a mass expiry does not delay the heartbeat.
const EXPIRIES_PER_TURN: usize = 256;
/// The connections whose first requests can be compared in the time of reading a row.
const FLOWS_PER_WORK: usize = 32;

/// The deadlines as one decision sees them.
pub(super) struct Sighting<'a> {
    context: &'a DecisionContext<'a>,
    deadlines: &'a Deadlines,
    backlog: &'a Backlog,
    request: &'a Request,
    /// The arrival of the protocol's oldest request, this one included.
    first_arrival: OnceCell<Monotonic>,
    overdue: RefCell<BTreeSet<LeaseId>>,
}

impl<'a> Sighting<'a> {
    pub(super) fn new(
        context: &'a DecisionContext<'a>,
        deadlines: &'a Deadlines,
        backlog: &'a Backlog,
        request: &'a Request,
    ) -> Sighting<'a> {
        Sighting { context, deadlines, backlog, request, first_arrival: OnceCell::new(), overdue: RefCell::default() }
    }

    /// The overdue leases that the decision has asked for.
    pub(super) fn into_overdue(self) -> BTreeSet<LeaseId> {
        self.overdue.into_inner()
    }

    fn first_arrival(&self) -> Monotonic {
        *self.first_arrival.get_or_init(|| {
            let Request { protocol, arrived, .. } = *self.request;
            Work::add((self.backlog.flow_count(protocol) / FLOWS_PER_WORK) as u64);
            self.backlog.first_arrival(protocol).map_or(arrived, |first| first.min(arrived))
        })
    }
}

impl LeaseClock for Sighting<'_> {
    fn remaining_milliseconds(&self, state: &State, lease: LeaseId) -> Option<u64> {
        let awake = self.context.awake;
        let known = self.deadlines.deadline(lease);
        if known
            .is_some_and(|deadline| deadline <= awake && !came_in_time(self.context, self.first_arrival(), deadline))
        {
            self.overdue.borrow_mut().insert(lease);
        }

        let deadline = known.or_else(|| self.deadlines.coming_deadline(state, self.context.lease_ages, lease))?;
        let whole_milliseconds = |time: Awake| time.since(Awake::START).as_millis();
        // A TTL of centuries saturates the clock.
        (deadline != Awake::NEVER).then(|| whole_milliseconds(deadline).saturating_sub(whole_milliseconds(awake)))
    }
}

impl LeaderState {
    /// Resets the turn's budget, continues the background decision, and lets the protocols end their expired leases.
    /// The work is bounded, however many rows are attached to the leases.
    pub(in crate::member) fn expire(&mut self, context: &mut DecisionContext<'_>) {
        let protocols = context.protocols;
        let limits = context.limits;
        self.spent = 0;

        if self.decider.working.is_sealed() && !self.background.has_branch() {
            self.decider.working.drop_savepoint();
        }
        self.background.advance(&mut self.decider, context);

        self.decider.deadlines.fill(self.decider.working.state(), context.lease_ages);
        if self.decider.deadlines.is_due(context.awake) {
            // A waiting urgent request may be the heartbeat that renews a lease.
            self.decide_some(context, true);
            self.spent = 0;
        }

        if !self.decider.working.takes_more(limits) || !self.decider.pipeline.has_capacity(limits) {
            return;
        }
        let mut spent = Tally::default();
        let mut arrivals = BTreeMap::new();
        for (id, is_renewed, deadline) in self.decider.deadlines.take_due(context.awake, EXPIRIES_PER_TURN) {
            let Some(&Lease { owner, ttl_milliseconds, .. }) = self.decider.working.state().lease(id) else { continue };
            let Some(protocol) = protocols.find(ProtocolId(owner)) else {
                // This release lacks the lease's protocol. The next leader may have it.
                self.decider.retry_expiry(context, id, is_renewed);
                continue;
            };

            // A logged renewal looks like any other request, so the lease waits for requests from before its deadline.
            let may_be_renewed = ttl_milliseconds > 0
                && protocol.lease_renewal() == LeaseRenewal::Logged
                && arrivals
                    .entry(owner)
                    .or_insert_with(|| self.decider.backlog.first_arrival(protocol.id()))
                    .is_some_and(|arrived| came_in_time(context, arrived, deadline));

            if may_be_renewed || !self.is_open(protocol.id(), ttl_milliseconds > 0, protocols, limits) {
                self.decider.deadlines.defer(id, owner, ttl_milliseconds, deadline, context.awake);
                self.decider.deadlines.restore_renewed(id, is_renewed);
            } else if spent.of(protocol.id()) < limits.step_rows && self.decider.working.takes_more(limits) {
                self.decide_one(context, protocol, Task::Expiry { lease: id, is_renewed });
                spent.add(protocol.id(), usize::try_from(std::mem::take(&mut self.spent)).unwrap_or(limits.step_rows));
            } else {
                self.decider.deadlines.ran_out(id, owner, ttl_milliseconds, deadline, context.awake);
                self.decider.deadlines.restore_renewed(id, is_renewed);
            }
        }
    }

    /// Spends one step on a protocol's overdue leases, before its next request goes to the background. Otherwise a
    /// series of long requests would keep them alive for ever. Leases with keepalives stay, because a keepalive may
    /// wait behind that request.
    pub(super) fn expire_before_background(
        &mut self,
        context: &mut DecisionContext<'_>,
        protocol: &Arc<dyn Protocol>,
        arrived: Monotonic,
    ) {
        if protocol.lease_renewal() != LeaseRenewal::Logged {
            return;
        }
        let limits = context.limits;
        let owner = protocol.id();
        let most = self.spent.saturating_add(limits.step_rows as u64);
        let arrived = self.decider.backlog.first_arrival(owner).map_or(arrived, |first| first.min(arrived));
        for (id, is_renewed, deadline) in self.decider.deadlines.overdue(owner.0, context.awake).collect::<Vec<_>>() {
            if self.spent >= most || !self.has_room_to_expire(context, owner) {
                break;
            }
            if !came_in_time(context, arrived, deadline) && self.decider.working.state().lease(id).is_some() {
                self.decider.deadlines.forget(id);
                self.decide_one(context, protocol, Task::Expiry { lease: id, is_renewed });
            }
        }
    }

    /// Ends the overdue leases that a request has met, or has its protocol wait for a confirmation. Leases beyond one step
    /// stay for the request's next attempt.
    pub(super) fn expire_before_request(
        &mut self,
        context: &mut DecisionContext<'_>,
        protocol: &Arc<dyn Protocol>,
        overdue: BTreeSet<LeaseId>,
    ) {
        let most = self.spent.saturating_add(context.limits.step_rows as u64);
        for id in overdue {
            if self.spent >= most || !self.has_room_to_expire(context, protocol.id()) {
                break;
            }
            if let Some(is_renewed) = self.decider.deadlines.take_early(id) {
                self.decide_one(context, protocol, Task::Expiry { lease: id, is_renewed });
            }
        }
    }

    fn has_room_to_expire(&self, context: &DecisionContext<'_>, protocol: ProtocolId) -> bool {
        self.decider.working.takes_more(context.limits)
            && !self.background.waits_for_background(&self.decider, protocol, context.protocols)
    }
}

/// Whether a request arrived before a deadline that has passed. The two times are of different clocks, so their ages
/// are compared.
fn came_in_time(context: &DecisionContext<'_>, arrived: Monotonic, deadline: Awake) -> bool {
    context.now.monotonic().since(arrived) > context.awake.since(deadline)
}
