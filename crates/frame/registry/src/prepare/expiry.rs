//! Ends of leases: sessions, instances without beats or renewals, grace periods, and marks of changes.
//!
//! The rows of a lease tell its kind. A large session ends in steps: its lease has no time meanwhile, and takes no new instance.

use state::{LeaseId, TableId};

use super::{Decider, GRACE_MILLISECONDS, Reason};
use crate::command::EndSession;
use crate::explain::service_subject;
use crate::model::{SessionId, Timeouts};
use crate::read::has_session;
use crate::tables::{
    self, INSTANCES, PROTOCOL, Publication, RECENT, SERVICES, is_slot, service_of, split_instance_key,
};

impl Decider<'_, '_> {
    pub(super) fn end_session(&mut self, end: &EndSession) {
        let session = SessionId(end.session);
        if has_session(self.state(), session) {
            self.end_lease(session.lease(), &end.cause, true);
        }
    }

    pub(super) fn expire(&mut self, lease: LeaseId) {
        let Some(ttl_milliseconds) = self.state().lease(lease).map(|lease| lease.ttl_milliseconds) else { return };
        let first = self.first_row(lease).filter(|(table, _)| *table == INSTANCES);
        if let Some((_, key)) = first.as_ref().filter(|(_, key)| is_slot(split_instance_key(key).1)) {
            return self.evict(key);
        }
        let by_beats = first.and_then(|(_, key)| {
            let Publication { instance, timeouts, .. } = tables::get(self.state(), INSTANCES, &key)?;
            Some((key, instance.healthy, timeouts?))
        });
        match by_beats {
            Some((key, true, Timeouts { unhealthy_milliseconds, removal_milliseconds, .. }))
                if removal_milliseconds > unhealthy_milliseconds =>
            {
                let rest = removal_milliseconds - unhealthy_milliseconds;
                self.grant_own(&key, rest);
                let cause = format!("no beat for {unhealthy_milliseconds} ms");
                self.change_health(&key, false, &cause, &format!("it is removed after {rest} ms more"));
            }
            Some((_, _, timeouts)) => {
                self.end_lease(lease, &format!("no beat for {} ms", timeouts.removal_milliseconds), false);
            }
            None if ttl_milliseconds == 0 => self.end_lease(lease, "the session of its connection ended", false),
            None => {
                let cause = format!("no sign of life from its connection or its member for {ttl_milliseconds} ms");
                self.end_lease(lease, &cause, false);
            }
        }
    }

    fn first_row(&self, lease: LeaseId) -> Option<(TableId, Vec<u8>)> {
        self.state().lease_rows(lease).next().map(|(table, key)| (table, key.to_vec()))
    }

    /// Deletes the rows of a lease until the step's budget is spent. `cause` is recorded for instances.
    fn end_lease(&mut self, lease: LeaseId, cause: &str, is_routine: bool) {
        while let Some((table, key)) = self.first_row(lease) {
            if table == INSTANCES {
                let client = tables::get::<Publication>(self.state(), INSTANCES, &key).unwrap_or_default().client;
                let evidence = format!("registered by {client}");
                self.remove(&key, Reason { action: "was removed", cause, evidence: &evidence, is_routine });
            } else {
                self.transaction.delete(table, &key);
            }
            if table == RECENT {
                self.raise_revision();
            }
            if table == SERVICES {
                let cause = format!("it had no instance for {} s", GRACE_MILLISECONDS / 1000);
                let reason = Reason { action: "was removed", cause: &cause, evidence: "", is_routine: true };
                self.record(&service_subject(&service_of(&key)), reason);
            }
            let is_spent = self.transaction.is_spent() || self.records >= super::RECORDS_PER_DECISION;
            if is_spent && self.state().lease_row_count(lease) > 0 {
                self.transaction.grant(lease, 0, PROTOCOL.0);
                return;
            }
        }
        self.transaction.revoke(lease);
    }
}
