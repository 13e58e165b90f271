//! What a leader decides without being asked: leases end, and the log learns what is left of them.
//! It may not know what hangs on a lease.

use std::collections::BTreeMap;

use raft::NodeId;
use state::Lease;

use super::large::Cause;
use super::{Desk, Leading};
use crate::{Context, ProtocolId};

impl Leading {
    /// Leases that run out in one turn at most, so that a mass expiry does not delay the heartbeat.
    const EXPIRIES_PER_TURN: usize = 256;

    /// Ends leases whose time ran out, each by its protocol's own decision, as many as one turn should however much hangs on
    /// them. Returns how many of each.
    pub(in crate::member) fn expire(&mut self, desk: &mut Desk<'_>) -> BTreeMap<ProtocolId, u64> {
        let mut counts: BTreeMap<ProtocolId, u64> = self.go_on(desk).into_iter().map(|owner| (owner, 1)).collect();
        self.deadlines.fill(&self.working);
        if !self.takes_more(desk.limits) || !self.has_room(desk.limits) {
            return counts;
        }
        let expired = self.deadlines.take_expired(desk.awake, Self::EXPIRIES_PER_TURN);
        let before = self.working.history_steps();
        for id in expired {
            let Some(&Lease { owner, ttl_milliseconds, .. }) = self.working.lease(id) else { continue };
            let changes = self.working.history_steps().saturating_sub(before);
            if changes >= Self::CHANGES_PER_ENTRY || !self.takes_more(desk.limits) {
                self.deadlines.ran_out(id, ttl_milliseconds, desk.awake);
                continue;
            }
            let Some(protocol) = desk.protocols.iter().find(|known| known.id().0 == owner) else {
                // Of a protocol that this version does not have; the next leader may.
                self.deadlines.granted(id, ttl_milliseconds, desk.awake);
                continue;
            };
            let context = Context { random: (desk.random)(), origin: NodeId(0), term: self.term.0 };
            let mut transaction = self.working.begin(desk.now.unix_milliseconds);
            transaction.postpone_above(desk.limits.deleted_per_turn);
            protocol.expire(&context, &mut transaction, id);
            let is_postponed = transaction.is_postponed();
            let delta = transaction.finish();
            if is_postponed && let Some(delta) = delta {
                self.begin_large(desk, delta, Cause::RanOut { lease: id, owner: protocol.id() });
                continue;
            }
            let left = self.working.lease(id).map(|lease| lease.ttl_milliseconds);
            assert!(left.is_none_or(|ttl| ttl == 0), "expiring a lease revokes it, or leaves it no time");
            if let Ok(delta) = self.fits(delta, desk) {
                self.note(delta, desk.awake);
                if left.is_none() {
                    *counts.entry(protocol.id()).or_default() += 1;
                }
            } else {
                // More rows hang on it than one entry can delete. It stays, and is tried again when fewer do.
                self.deadlines.granted(id, ttl_milliseconds, desk.awake);
            }
        }
        counts
    }

    /// Lets the log know what is left of long leases.
    pub(in crate::member) fn checkpoint(&mut self, desk: &Desk<'_>) {
        if self.large.is_some() {
            return;
        }
        let unix_milliseconds = desk.now.unix_milliseconds;
        let delta = self.checkpoints.write(&mut self.working, &self.deadlines, desk.awake, unix_milliseconds);
        self.note(delta, desk.awake);
    }

    /// Lets the log know of long leases whose owners were heard again, whether there is room or not: the answers to them
    /// rest on the entry that this becomes.
    pub(in crate::member) fn restore_leases(&mut self, desk: &Desk<'_>) {
        if self.large.is_some() {
            return;
        }
        let delta = self.checkpoints.restore(&mut self.working, desk.now.unix_milliseconds);
        self.note(delta, desk.awake);
    }
}
