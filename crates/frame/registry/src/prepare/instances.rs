//! Decisions about instances: publications of sessions, registrations, and health.

use std::collections::BTreeMap;

use prost::Message as _;
use state::{LeaseId, Row};

use super::{Decider, Reason, check_weight, exceeds};
use crate::command::{Confirm, Deregister, Publish, Register, Revive, SetHealth};
use crate::explain::instance_subject;
use crate::model::{Address, ServiceName, SessionId, Timeouts};
use crate::presence::{Clients, Presence};
use crate::read::has_session;
use crate::reply::Refusal;
use crate::tables::{
    self, INSTANCES, NO_SESSION, OVERRIDES, PROTOCOL, Publication, address_key, count_publications, decode,
    has_more_instances, instance_key, is_slot, is_superseded, service_of, split_instance_key,
};

/// A client that moves has two publications for a while. So the publications may exceed the limit of a service by this factor.
const MOVING_FACTOR: u64 = 4;

/// A time to live between a second and a day.
pub(super) fn clamp_ttl(milliseconds: u64) -> u64 {
    milliseconds.clamp(1000, 86_400_000)
}

impl Timeouts {
    fn clamped(self) -> Timeouts {
        let removal_milliseconds = clamp_ttl(self.removal_milliseconds);
        let unhealthy_milliseconds = clamp_ttl(self.unhealthy_milliseconds).min(removal_milliseconds);
        Timeouts { unhealthy_milliseconds, removal_milliseconds, ..self }
    }
}

impl Decider<'_, '_> {
    pub(super) fn publish(&mut self, publish: Publish) -> Result<(), Refusal> {
        let Publish { service, session, ttl_milliseconds, instances, client, deregistered } = publish;
        let session = SessionId(session);
        let prefix = service.key();
        let limit = self.limits().session_instances;
        if !instances.is_empty() {
            self.open_session(session, clamp_ttl(ttl_milliseconds))?;
            self.admit(&service, false)?;
        } else if !has_session(self.state(), session) {
            if let Some(address) = deregistered
                && self.supersede(&address_key(&service, &address))
            {
                self.record(&instance_subject(&service, &address), Reason::asked("was deregistered", &client));
            }
            return Ok(());
        }

        let lease = session.lease();
        let in_service = count_publications(self.state(), &prefix);
        let other_rows = usize::from(Presence::of(self.state(), Clients::Sessions, lease).is_some());
        let in_session = self.state().lease_row_count(lease) - other_rows;
        let service_limit = self.limits().service_instances;
        if exceeds(in_service, instances.len(), service_limit) {
            return Err(Refusal::TooManyServiceInstances { limit: service_limit });
        }

        let keyed =
            instances.into_iter().map(|instance| (instance_key(&service, &instance.address, session), instance));
        let new: BTreeMap<_, _> = keyed.collect();
        let old = self.keys_of_session(session, &prefix);
        if exceeds(in_session, in_session - old.len() + new.len(), limit) {
            return Err(Refusal::TooManySessionInstances { limit });
        }

        let displaced = Reason {
            action: "was replaced",
            cause: "its connection published another list: a connection has one list for each service",
            evidence: &client,
            is_routine: false,
        };
        let reason = if new.is_empty() { Reason::asked("was deregistered", &client) } else { displaced };
        let dropped: Vec<Vec<u8>> = old.into_iter().filter(|key| !new.contains_key(key)).collect();

        let mut adds_instance = false;
        // New instances come first, so that the service is not empty in between.
        for (key, instance) in new {
            let address = split_instance_key(&key).0;
            if count_publications(self.state(), address) == 0 {
                adds_instance = true;
            } else if self.state().get(INSTANCES, &key).is_none() {
                self.supersede(address);
            }
            let publication = Publication { instance, client: client.clone(), ..Publication::default() };
            self.store(&service, &key, publication, lease)?;
        }

        for key in dropped {
            let removed = self.remove(&key, reason);
            self.outcome.affected.extend(removed);
        }

        self.check_service_size(&prefix, in_service, adds_instance)
    }

    /// Supersedes the newest publication that a session has at an address, and says whether that changed it.
    fn supersede(&mut self, address: &[u8]) -> bool {
        let mut rows = self.state().prefix(INSTANCES, address);
        let mut newest = None;
        while let Some((key, row)) = rows.next() {
            let session = split_instance_key(key).1;
            if session != NO_SESSION && !is_slot(session) {
                newest = newest.max(Some((row.created(), session)));
            }
        }
        let Some((_, session)) = newest else { return false };
        self.note_move(session.lease());
        self.set_superseded(&[address, &session.0.to_be_bytes()].concat(), true)
    }

    pub(super) fn confirm(&mut self, confirm: &Confirm) {
        let session = SessionId(confirm.session);
        if has_session(self.state(), session) {
            for key in self.keys_of_session(session, &confirm.service.key()) {
                self.set_superseded(&key, false);
            }
        }
    }

    fn set_superseded(&mut self, key: &[u8], value: bool) -> bool {
        let Some(row) = self.state().get(INSTANCES, key).filter(|row| is_superseded(row) != value) else {
            return false;
        };
        let publication = Publication { is_superseded: value, ..decode(row) };
        let lease = row.lease();
        self.transaction.put(INSTANCES, key, &publication.encode_to_vec(), lease);
        self.mark_loss(split_instance_key(key).0, publication);
        true
    }

    /// Marks an address that may have lost its last listed publication.
    fn mark_loss(&mut self, address: &[u8], publication: Publication) {
        let Publication { instance, registered_milliseconds, .. } = publication;
        let last = Publication { instance, registered_milliseconds, ..Publication::default() };
        let lost = if self.is_listed(address) { None } else { Some(last) };
        self.mark_address(address, lost, false);
    }

    /// Whether readers see an address, apart from Eureka's instances.
    fn is_listed(&self, address: &[u8]) -> bool {
        let mut rows = self.state().prefix(INSTANCES, address);
        std::iter::from_fn(|| rows.next().map(|(key, row)| is_slot(split_instance_key(key).1) || is_superseded(row)))
            .any(|is_skipped| !is_skipped)
    }

    fn open_session(&mut self, session: SessionId, ttl_milliseconds: u64) -> Result<(), Refusal> {
        let exists = self.state().lease(session.lease()).is_some();
        if session == NO_SESSION || is_slot(session) || (exists && !has_session(self.state(), session)) {
            return Err(Refusal::Unavailable(format!("session {session} has ended: connect again")));
        }
        if !exists {
            self.hear(Clients::Sessions, session.lease(), ttl_milliseconds, 0);
            self.outcome.opened_session = true;
        }
        Ok(())
    }

    /// The keys of a session's publications in one service. It visits the rows of the session or of the service, whichever are fewer.
    fn keys_of_session(&self, session: SessionId, prefix: &[u8]) -> Vec<Vec<u8>> {
        let state = self.state();
        let lease = session.lease();
        let mut keys = Vec::new();
        if state.lease_row_count(lease) < count_publications(state, prefix) {
            let mut rows = state.lease_rows(lease);
            while let Some((table, key)) = rows.next() {
                keys.extend((table == INSTANCES && key.starts_with(prefix)).then(|| key.to_vec()));
            }
        } else {
            let mut rows = state.prefix(INSTANCES, prefix);
            while let Some((key, row)) = rows.next() {
                keys.extend((row.lease() == lease).then(|| key.to_vec()));
            }
        }
        keys
    }

    pub(super) fn register(&mut self, register: Register) -> Result<(), Refusal> {
        let Register { service, instance, timeouts, client } = register;
        self.admit(&service, timeouts.is_none())?;
        let prefix = service.key();
        let key = instance_key(&service, &instance.address, NO_SESSION);
        let in_service = count_publications(self.state(), &prefix);
        let timeouts = timeouts.map(Timeouts::clamped);
        let lease = timeouts.map_or(LeaseId::NONE, |timeouts| self.grant_own(&key, timeouts, instance.healthy));
        let adds_instance = count_publications(self.state(), split_instance_key(&key).0) == 0;
        self.store(&service, &key, Publication { instance, timeouts, client, ..Publication::default() }, lease)?;
        self.check_service_size(&prefix, in_service, adds_instance)
    }

    /// Starts the time of an instance that lives by beats. It keeps its lease.
    fn grant_own(&mut self, key: &[u8], timeouts: Timeouts, is_healthy: bool) -> LeaseId {
        let own = self.state().get(INSTANCES, key).map(Row::lease).filter(|lease| *lease != LeaseId::NONE);
        let lease = own.unwrap_or_else(|| self.state().unused_lease(self.random()));
        if is_healthy {
            self.hear(Clients::Beats, lease, timeouts.unhealthy_milliseconds, timeouts.beat_milliseconds);
        } else {
            self.forget_presence(Clients::Beats, lease);
            self.transaction.grant(lease, timeouts.removal_milliseconds, PROTOCOL.0);
        }
        lease
    }

    pub(super) fn deregister(&mut self, deregister: &Deregister) {
        let key = instance_key(&deregister.service, &deregister.address, NO_SESSION);
        let Some(lease) = self.state().get(INSTANCES, &key).map(Row::lease) else { return };
        let removed = self.remove(&key, Reason::asked("was deregistered", &deregister.client));
        self.outcome.affected.extend(removed);
        if lease != LeaseId::NONE {
            self.transaction.revoke(lease);
        }
    }

    pub(super) fn revive(&mut self, revive: &Revive) -> Result<(), Refusal> {
        let key = instance_key(&revive.service, &revive.address, NO_SESSION);
        let publication: Publication = tables::get(self.state(), INSTANCES, &key).ok_or(Refusal::NoInstance)?;
        if let Some(timeouts) = publication.timeouts {
            self.grant_own(&key, timeouts, true);
            self.change_health(&key, true, "a beat arrived", "");
        }
        Ok(())
    }

    pub(super) fn set_health(&mut self, change: &SetHealth) -> Result<(), Refusal> {
        let key = instance_key(&change.service, &change.address, NO_SESSION);
        if self.state().get(INSTANCES, &key).is_none_or(|row| row.lease() != LeaseId::NONE) {
            return Err(Refusal::NoInstance);
        }
        self.change_health(&key, change.healthy, &change.cause, &change.evidence);
        Ok(())
    }

    pub(super) fn change_health(&mut self, key: &[u8], healthy: bool, cause: &str, evidence: &str) {
        let Some(row) = self.state().get(INSTANCES, key) else { return };
        let mut publication = decode::<Publication>(row);
        let lease = row.lease();
        if publication.instance.healthy != healthy {
            publication.instance.healthy = healthy;
            self.transaction.put(INSTANCES, key, &publication.encode_to_vec(), lease);
            self.mark_address(split_instance_key(key).0, None, false);
            let action = if healthy { "became healthy" } else { "became unhealthy" };
            let subject = instance_subject(&service_of(key), &publication.instance.address);
            self.record(&subject, Reason { action, cause, evidence, is_routine: healthy });
        }
    }

    fn store(
        &mut self,
        service: &ServiceName,
        key: &[u8],
        mut publication: Publication,
        lease: LeaseId,
    ) -> Result<(), Refusal> {
        // A repeated registration keeps its time, so that it writes nothing.
        let stored = tables::get::<Publication>(self.state(), INSTANCES, key).map(|old| old.registered_milliseconds);
        publication.registered_milliseconds =
            stored.filter(|time| *time > 0).unwrap_or_else(|| self.transaction.time_milliseconds());
        let Publication { instance, client, .. } = &publication;
        check_weight(instance.weight)?;
        if self.put(INSTANCES, key, &publication, lease)? {
            let address = split_instance_key(key).0;
            self.set_needed(OVERRIDES, address, true);
            let is_created = self.state().get(INSTANCES, key).is_some_and(|row| row.version() == 1);
            self.mark_address(address, None, is_created && count_publications(self.state(), address) == 1);
            let action = if instance.healthy { "was registered" } else { "was registered as unhealthy" };
            self.record(&instance_subject(service, &instance.address), Reason::asked(action, client));
        }
        Ok(())
    }

    /// Deletes one publication, and begins the grace periods of its override and its service. Returns its address.
    pub(super) fn remove(&mut self, key: &[u8], reason: Reason<'_>) -> Option<Address> {
        let publication: Publication = tables::get(self.state(), INSTANCES, key)?;
        self.transaction.delete(INSTANCES, key);
        let service = service_of(key);
        let address_key = split_instance_key(key).0;
        let subject = instance_subject(&service, &publication.instance.address);
        if self.is_listed(address_key) {
            let action = "lost one registration and stays listed by another";
            self.record(&subject, Reason { action, is_routine: true, ..reason });
        } else if !publication.is_superseded {
            self.record(&subject, reason);
        }
        self.release_address(&service, address_key);
        let address = publication.instance.address.clone();
        self.mark_loss(address_key, publication);
        Some(address)
    }

    /// Begins the grace periods of an override and its service, if the address has no publication.
    pub(super) fn release_address(&mut self, service: &ServiceName, address_key: &[u8]) {
        if count_publications(self.state(), address_key) == 0 {
            self.set_needed(OVERRIDES, address_key, false);
            self.release(service);
        }
    }

    /// `before` counts the publications of the service before this decision.
    pub(super) fn check_service_size(&self, prefix: &[u8], before: usize, adds_instance: bool) -> Result<(), Refusal> {
        let limit = self.limits().service_instances;
        let after = count_publications(self.state(), prefix);
        let is_exceeded = exceeds(before, after, limit.saturating_mul(MOVING_FACTOR))
            || adds_instance && exceeds(before, after, limit) && has_more_instances(self.state(), prefix, limit);
        if is_exceeded { Err(Refusal::TooManyServiceInstances { limit }) } else { Ok(()) }
    }
}
