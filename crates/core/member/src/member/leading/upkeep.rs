//! Periodic decisions of the leader: lease expiry and lease checkpoints. It may not know what hangs on a lease.

use std::collections::BTreeMap;
use std::sync::Arc;

use state::Lease;

use super::report::Tally;
use super::task::Task;
use super::{DecisionContext, LeaderState};
use crate::{LeaseRenewal, Protocol, ProtocolId};

impl LeaderState {
    /// Leases that run out in one turn at most, so that a mass expiry does not delay the heartbeat.
    const EXPIRIES_PER_TURN: usize = 256;

    /// Ends leases whose time ran out, each by its protocol's own decision, as many as one turn should however much hangs on
    /// them. A turn begins here.
    pub(in crate::member) fn expire(&mut self, context: &mut DecisionContext<'_>) {
        let protocols = context.protocols;
        let limits = context.limits;
        self.spent = 0;
        if self.turn.deltas.is_empty() && !self.has_branch() {
            self.turn.savepoint = None;
        }
        self.go_on(context);
        self.deadlines.fill(&self.working, context.lease_ages);
        if self.deadlines.is_due(context.awake) {
            // The sign of life of an owner may be a request that waits.
            self.decide_some(context, true);
            self.spent = 0;
        }
        if !self.takes_more(limits) || !self.has_room(limits) {
            return;
        }
        let mut spent = Tally::default();
        let mut arrivals = BTreeMap::new();
        for (id, is_renewed, deadline) in self.deadlines.take_due(context.awake, Self::EXPIRIES_PER_TURN) {
            let Some(&Lease { owner, ttl_milliseconds, .. }) = self.working.lease(id) else { continue };
            let Some(protocol) = protocols.find(ProtocolId(owner)) else {
                // Of a protocol that this version does not have; the next leader may.
                self.retry_expiry(context, id, is_renewed);
                continue;
            };
            // A logged renewal looks like any other request.
            let may_be_renewed = ttl_milliseconds > 0
                && protocol.lease_renewal() == LeaseRenewal::Logged
                && arrivals
                    .entry(owner)
                    .or_insert_with(|| self.backlog.first_arrival(protocol.id()))
                    .is_some_and(|arrived| came_in_time(context, arrived, deadline));
            if may_be_renewed || !self.is_open(protocol.id(), ttl_milliseconds > 0, protocols, limits) {
                self.deadlines.defer(id, ttl_milliseconds, deadline, context.awake);
                self.deadlines.restore_renewed(id, is_renewed);
            } else if spent.of(protocol.id()) < limits.step_rows && self.takes_more(limits) {
                self.decide_one(context, protocol, Task::Expiry(id, is_renewed));
                spent.add(protocol.id(), usize::try_from(std::mem::take(&mut self.spent)).unwrap_or(limits.step_rows));
            } else {
                self.deadlines.ran_out(id, ttl_milliseconds, deadline, context.awake);
                self.deadlines.restore_renewed(id, is_renewed);
            }
        }
    }

    /// Ends one step's worth of a protocol's overdue leases, before its next request goes to the background. Otherwise a row of long
    /// requests would keep them for ever. Leases with keep-alives stay, because these may wait behind that request.
    pub(super) fn expire_before_background(
        &mut self,
        context: &mut DecisionContext<'_>,
        protocol: &Arc<dyn Protocol>,
        arrived: u64,
    ) {
        if protocol.lease_renewal() != LeaseRenewal::Logged {
            return;
        }
        let limits = context.limits;
        let owner = protocol.id();
        let most = self.spent.saturating_add(limits.step_rows as u64);
        let arrived = self.backlog.first_arrival(owner).map_or(arrived, |first| first.min(arrived));
        for (id, is_renewed, deadline) in self.deadlines.overdue(context.awake).collect::<Vec<_>>() {
            if self.spent >= most || !self.takes_more(limits) || self.waits_for_background(owner, context.protocols) {
                break;
            }
            if !came_in_time(context, arrived, deadline)
                && self.working.lease(id).is_some_and(|lease| lease.owner == owner.0)
            {
                self.deadlines.forget(id);
                self.decide_one(context, protocol, Task::Expiry(id, is_renewed));
            }
        }
    }

    /// A member has connected, perhaps after a restart. The log tells it the time of the leases.
    pub(in crate::member) fn refresh_checkpoints(&mut self) {
        self.checkpoints.refresh();
    }

    /// Lets the log know what is left of silent leases.
    pub(in crate::member) fn checkpoint(&mut self, context: &DecisionContext<'_>) {
        let unix_milliseconds = context.now.unix_milliseconds;
        let delta = self.checkpoints.write(
            &mut self.working,
            &self.deadlines,
            context.lease_ages,
            context.awake,
            unix_milliseconds,
        );
        self.note(delta, context.awake);
    }

    /// Lets the log know of leases whose owners were heard again, whether there is room or not: the answers to them
    /// rest on the entry that this becomes.
    pub(in crate::member) fn restore_leases(&mut self, context: &DecisionContext<'_>) {
        let delta = self.checkpoints.restore(&mut self.working, context.now.unix_milliseconds);
        self.note(delta, context.awake);
    }
}

/// Whether a request arrived before a deadline that has passed. The two times are of different clocks, so their ages are compared.
fn came_in_time(context: &DecisionContext<'_>, arrived: u64, deadline: u64) -> bool {
    context.now.nanoseconds.saturating_sub(arrived) > context.awake.saturating_sub(deadline)
}
