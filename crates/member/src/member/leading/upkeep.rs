//! What a leader decides without being asked: leases end, the log learns what is left of them, and history stays within its
//! bounds. It may not know what hangs on a lease.

use state::Lease;

use super::task::Task;
use super::{Desk, Leading};
use crate::Limits;
use crate::clock::MILLISECOND;

impl Leading {
    /// Leases that run out in one turn at most, so that a mass expiry does not delay the heartbeat.
    const EXPIRIES_PER_TURN: usize = 256;
    /// How often the age of the history is looked at, in nanoseconds.
    const AGES_EVERY: u64 = 100 * MILLISECOND;

    /// Ends leases whose time ran out, each by its protocol's own decision, as many as one turn should however much hangs on
    /// them. A turn begins here.
    pub(in crate::member) fn expire(&mut self, desk: &mut Desk<'_>) {
        let (protocols, limits) = (desk.protocols, desk.limits);
        self.spent = 0;
        if self.turn.deltas.is_empty() && !self.has_branch() {
            self.turn.savepoint = None;
        }
        self.go_on(desk);
        self.deadlines.fill(&self.working);
        if self.deadlines.is_due(desk.awake) {
            // The sign of life of an owner may be a request that waits.
            self.decide_some(desk, true);
        }
        if !self.takes_more(limits) || !self.has_room(limits) {
            return;
        }
        for id in self.deadlines.take_expired(desk.awake, Self::EXPIRIES_PER_TURN) {
            let Some(&Lease { owner, ttl_milliseconds, .. }) = self.working.lease(id) else { continue };
            let Some(protocol) = protocols.iter().find(|known| known.id().0 == owner) else {
                // Of a protocol that this version does not have; the next leader may.
                self.retry_expiry(desk, id);
                continue;
            };
            let is_open = self.is_open(protocol.id(), ttl_milliseconds > 0, protocols, limits);
            if is_open && self.spent < limits.turn_cost() && self.takes_more(limits) {
                self.decide_one(desk, protocol, Task::Expiry(id));
            } else {
                self.deadlines.ran_out(id, ttl_milliseconds, desk.awake);
            }
        }
    }

    /// Lets the log know what is left of long leases.
    pub(in crate::member) fn checkpoint(&mut self, desk: &Desk<'_>) {
        let unix_milliseconds = desk.now.unix_milliseconds;
        let delta = self.checkpoints.write(&mut self.working, &self.deadlines, desk.awake, unix_milliseconds);
        self.note(delta, desk.awake);
    }

    /// Lets the log know of long leases whose owners were heard again, whether there is room or not: the answers to them
    /// rest on the entry that this becomes.
    pub(in crate::member) fn restore_leases(&mut self, desk: &Desk<'_>) {
        let delta = self.checkpoints.restore(&mut self.working, desk.now.unix_milliseconds);
        self.note(delta, desk.awake);
    }

    /// Compacts the older half of the history when it outgrew its bounds, and what is too old.
    pub(in crate::member) fn bound_history(&mut self, desk: &Desk<'_>) {
        if self.has_branch() {
            return;
        }
        let Some(until) = self.outgrown(desk.limits).max(self.outlived(desk)) else { return };
        let mut transaction = self.working.begin(desk.now.unix_milliseconds);
        // Nothing to compact is no error: what is above the bound may all be of the newest revision.
        let _ = transaction.compact(until);
        let delta = transaction.finish();
        self.note(delta, desk.awake);
    }

    /// Up to which revision to compact because there is too much history.
    fn outgrown(&self, limits: &Limits) -> Option<u64> {
        let most = limits.history_revisions as u64;
        // This happens in every turn, and the exact number takes a walk through the feed.
        let can_be_many = self.working.revision().saturating_sub(self.working.compacted()) > most;
        let are_many = can_be_many && self.working.history_revisions() as u64 > most;
        if !are_many && self.working.history_bytes() <= limits.history_bytes {
            return None;
        }
        let by_bytes = self.working.revision_leaving(limits.history_bytes / 2);
        let by_count = self.working.revision().saturating_sub(most / 2);
        Some(if are_many { by_bytes.max(by_count) } else { by_bytes })
    }

    /// Up to which revision to compact because it is too old: looked at now and then, and only once an eighth more than the
    /// bound is over, so that a steady trickle of changes does not make an entry for each of them.
    fn outlived(&mut self, desk: &Desk<'_>) -> Option<u64> {
        let age = u64::try_from(desk.limits.history_age.as_millis()).unwrap_or(u64::MAX);
        if age == 0 || desk.awake < self.ages_due {
            return None;
        }
        self.ages_due = desk.awake + Self::AGES_EVERY;
        let now = desk.now.unix_milliseconds;
        self.working.revision_before(now.saturating_sub(age.saturating_add(age / 8)))?;
        self.working.revision_before(now.saturating_sub(age))
    }
}
