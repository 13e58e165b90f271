//! Ends of leases: sessions, instances without beats or renewals, grace periods, and marks of changes.
//!
//! The rows of a lease tell its kind. A large session ends in steps: its lease has no time meanwhile, and takes no new instance.

use state::{LeaseId, TableId};

use super::{Decider, GRACE_MILLISECONDS, Reason};
use crate::command::EndSession;
use crate::explain::service_subject;
use crate::model::{SessionId, Timeouts};
use crate::presence::{Clients, Presence, Stage};
use crate::read::has_session;
use crate::tables::{
    self, INSTANCES, PROTOCOL, Publication, RECENT, SERVICES, is_slot, service_of, split_instance_key,
};

impl Decider<'_, '_> {
    pub(super) fn end_session(&mut self, end: &EndSession) {
        let session = SessionId(end.session);
        if !has_session(self.state(), session) {
            return;
        }
        let lease = session.lease();
        if end.is_silent {
            self.note_silence(Clients::Sessions, lease);
            let presence = Presence::of(self.state(), Clients::Sessions, lease);
            if presence.is_some_and(|presence| presence.stage() == Stage::Held || self.hold(lease, presence)) {
                return;
            }
        }
        self.forget_presence(Clients::Sessions, lease);
        self.end_lease(lease, &end.cause, true);
    }

    pub(super) fn expire(&mut self, lease: LeaseId) {
        let Some(ttl_milliseconds) = self.state().lease(lease).map(|lease| lease.ttl_milliseconds) else { return };
        if let Some(clients) = Clients::ALL.into_iter().find(|clients| self.lease_of_hold(*clients) == Some(lease)) {
            return self.review_hold(clients);
        }

        let presence = Clients::ALL.into_iter().find_map(|clients| Presence::of(self.state(), clients, lease));
        if presence.is_some_and(|presence| self.goes_on(lease, presence, ttl_milliseconds)) {
            return;
        }
        self.ends_held = presence.is_some_and(|presence| presence.was_held);

        let first = self.first_row(lease).filter(|(table, _)| *table == INSTANCES);
        if let Some((_, key)) = first.as_ref().filter(|(_, key)| is_slot(split_instance_key(key).1)) {
            return self.evict(key, presence.is_some());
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
                self.transaction.grant(lease, rest, PROTOCOL.0);
                let cause = format!("no beat for {unhealthy_milliseconds} ms");
                self.change_health(&key, false, &cause, &format!("it is removed after {rest} ms more"));
            }
            Some((_, _, timeouts)) => {
                self.end_lease(lease, &format!("no beat for {} ms", timeouts.removal_milliseconds), false);
            }
            None if ttl_milliseconds == 0 => self.end_lease(lease, "the session of its connection ended", false),
            None => {
                let ttl_milliseconds = presence.map_or(ttl_milliseconds, |presence| presence.ttl_milliseconds);
                let cause = format!("no sign of life from its connection or its member for {ttl_milliseconds} ms");
                self.end_lease(lease, &cause, false);
            }
        }
    }

    pub(super) fn first_row(&self, lease: LeaseId) -> Option<(TableId, Vec<u8>)> {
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

            let is_spent = self.transaction.is_spent() || self.records() >= super::RECORDS_PER_DECISION;
            if is_spent && self.state().lease_row_count(lease) > 0 {
                self.transaction.grant(lease, 0, PROTOCOL.0);
                return;
            }
        }

        self.transaction.revoke(lease);
    }
}
