//! Decisions about Eureka's instances: registration, status, metadata and removal.
//!
//! Invariant: each such instance has one row in `ids`, and a lease that holds only these two rows and its presence.

use prost::Message as _;
use state::LeaseId;

use super::{Decider, HELD_GRACE_MILLISECONDS, Reason, check_size};
use crate::command::SetOverride;
use crate::eureka::read::{find_foreign, foreign, own, own_row, removed, services_of};
use crate::eureka::rows::{LAST_SCOPE, OWN, id_key, recent_key};
use crate::eureka::{
    Cancel, Change, MergeMetadata, Register, Registration, Renew, Scope, SetStatus, Source, Standing, Status, Target,
    application_name, mapping,
};
use crate::explain::{evidence_at, instance_subject};
use crate::model::{Address, Publisher, ServiceName, SessionId};
use crate::presence::{Clients, kept_override_key};
use crate::read::{self, Listed};
use crate::reply::Refusal;
use crate::tables::{
    self, FIRST_SLOT, IDS, INSTANCES, OVERRIDES, Override, Publication, RECENT, address_key, count_publications,
    decode, endpoint_key, instance_key, is_slot, service_of, split_instance_key,
};

/// The time for which a status override stays after an expiry. Eureka evicts an instance with its override up to 150 seconds later.
const KEPT_OVERRIDE_MILLISECONDS: u64 = 180_000;

/// The shortest lease of a replica, and its interval. A peer may show the life of an instance only by its list, which is read less often.
const REPLICA_SECONDS: (u32, u32) = (90, 30);

/// The time for which a cancellation wins over a peer's registration. Eureka stops repeating one after a renewal interval.
const CANCELLED_MILLISECONDS: u64 = 60_000;

/// An instance of Eureka as its row holds it.
pub(super) struct Stored {
    pub(super) key: Vec<u8>,
    pub(super) lease: LeaseId,
    pub(super) registration: Registration,
    pub(super) standing: Standing,
    pub(super) client: String,
}

/// The status after a registration, and the reason if it is not the one that the client sent.
fn status_after(sent: Status, overridden: Option<Status>, stored: Option<Status>) -> (Status, &'static str) {
    let is_kept = |status: &Status| matches!(status, Status::Up | Status::OutOfService);
    match (overridden, stored.filter(is_kept)) {
        _ if !is_kept(&sent) => (sent, ""),
        (Some(status), _) => (status, "an override wins"),
        (None, Some(status)) => (status, "the stored status wins"),
        (None, None) => (sent, ""),
    }
}

/// Whether a registration needs no more room than the one that it replaces.
fn fits_into(new: &Registration, old: &Registration) -> bool {
    new.encoded_len() <= old.encoded_len() && new.service_name() == old.service_name()
}

fn key_of_target(target: &Target) -> Vec<u8> {
    id_key(&target.scope, &application_name(&target.application), &target.id)
}

impl Decider<'_, '_> {
    pub(super) fn stored(&self, key: &[u8]) -> Option<Stored> {
        let row = self.state().get(INSTANCES, key)?;
        let Publication { registration, standing, client, .. } = decode(row);
        Some(Stored { key: key.to_vec(), lease: row.lease(), registration: registration?, standing: standing?, client })
    }

    fn stored_by_id(&self, id_key: &[u8]) -> Option<Stored> {
        self.stored(self.state().get(IDS, id_key)?.value())
    }

    /// As in Eureka, each call that changes an instance is a sign of its life.
    fn renew(&mut self, stored: &Stored) {
        self.start_lease(stored.lease, &stored.registration, stored.standing.is_replica);
    }

    fn start_lease(&mut self, lease: LeaseId, registration: &Registration, is_replica: bool) {
        let least = if is_replica { REPLICA_SECONDS } else { (0, 0) };
        let ttl = registration.lease_seconds().max(least.0);
        let interval = registration.renewal_interval_seconds.max(least.1);
        self.hear(Clients::Renewals, lease, u64::from(ttl) * 1000, u64::from(interval) * 1000);
    }

    pub(super) fn renew_target(&mut self, renew: &Renew) -> Result<(), Refusal> {
        let mut stored = self.stored_by_id(&key_of_target(&renew.target)).ok_or(Refusal::NoInstance)?;
        let has_moved = renew.is_replica.is_some_and(|is_replica| is_replica != stored.standing.is_replica);
        stored.standing.is_replica ^= has_moved;
        self.renew(&stored);
        if has_moved {
            // No client sees the side, so the delta gets no mark.
            let Stored { key, lease, registration, standing, client } = stored;
            self.put(INSTANCES, &key, &mapping::publication(registration, standing, client), lease)?;
        }
        Ok(())
    }

    /// Whether a peer's registration is older news than the stored instance, or than its removal.
    fn is_overtaken(&self, request: &Register) -> bool {
        let Registration { application, id, .. } = &request.registration;
        let scope = &request.scope;
        let application = application_name(application);
        let is_as_new = |known: &Standing| Some(known.dirty_milliseconds) >= request.dirty_milliseconds;
        let gone = || removed(self.state(), scope, &application, id).filter(is_as_new);
        match (request.source(), || self.stored_by_id(&id_key(scope, &application, id))) {
            (Source::Client, _) => false,
            (Source::PeerList, stored) => {
                stored().map_or_else(|| gone().is_some(), |stored| is_as_new(&stored.standing))
            }
            (Source::Peer, stored) => {
                let is_fresh =
                    |gone: Standing| self.now().saturating_sub(gone.removed_milliseconds) < CANCELLED_MILLISECONDS;
                stored().is_none() && gone().is_some_and(|gone| gone.is_cancelled && is_fresh(gone))
            }
        }
    }

    /// Takes the override that an instance had when it expired.
    fn take_kept_override(&mut self, id_key: &[u8]) -> Option<Status> {
        let row = self.state().get(IDS, &kept_override_key(id_key))?;
        let status = decode::<i32>(row);
        let lease = row.lease();
        self.transaction.revoke(lease);
        Status::try_from(status).ok()
    }

    fn remember_scope(&mut self, scope: &Scope) -> Result<(), Refusal> {
        self.put(RECENT, LAST_SCOPE, scope, LeaseId::NONE).map(drop)
    }

    pub(super) fn register_own(&mut self, request: Register) -> Result<(), Refusal> {
        if self.is_overtaken(&request) {
            return Ok(());
        }
        let sent = request.status();
        let is_replica = request.source() != Source::Client;
        let sent_override = request.status_override.map(|_| request.status_override());
        let Register { scope, mut registration, dirty_milliseconds, client, only_replaces, .. } = request;
        if registration.application.is_empty() || registration.id.is_empty() {
            return Err(Refusal::Invalid("the instance has no application or no ID".to_owned()));
        }
        registration.application = application_name(&registration.application);
        let by_id = id_key(&scope, &registration.application, &registration.id);
        let now = self.now();
        let old = self.stored_by_id(&by_id);
        let dirty_milliseconds = dirty_milliseconds.unwrap_or(now.cast_signed());
        if only_replaces && !old.as_ref().is_some_and(|old| fits_into(&registration, &old.registration)) {
            return Err(Refusal::NoInstance);
        }
        self.remember_scope(&scope)?;
        if let Some(old) = old.as_ref().filter(|old| old.standing.dirty_milliseconds > dirty_milliseconds) {
            self.renew(old);
            return Ok(());
        }
        let before = old.as_ref().map(|old| old.standing);
        let overridden = before.and_then(|before| before.overridden()).or_else(|| self.take_kept_override(&by_id));
        let overridden = overridden.or(sent_override.filter(|status| *status != Status::Unknown));
        let previous = if is_replica { None } else { before.map(|before| before.status()) };
        let (status, winner) = status_after(sent, overridden, previous);
        let mut standing = Standing {
            status_override: overridden.map(i32::from),
            dirty_milliseconds,
            registered_milliseconds: now,
            is_replica,
            ..before.unwrap_or_default()
        };
        self.change_standing(&mut standing, status, Change::Added);

        let service = scope.service(&registration.service_name());
        let address = registration.address();
        let in_service = count_publications(self.state(), &service.key());
        let lease = old.as_ref().map_or_else(|| self.state().unused_lease(self.random()), |old| old.lease);
        self.start_lease(lease, &registration, is_replica);
        if status == Status::Up && before.is_none_or(|before| before.up_milliseconds == 0) {
            standing.has_replaced = self.replace_earlier(&scope, &registration);
        }
        let at = address_key(&service, &address);
        let (kept, moved) = match old {
            Some(old) if split_instance_key(&old.key).0 == at => (Some(old.key), None),
            other => (None, other),
        };
        let is_new_address = kept.is_none();
        let key = kept.unwrap_or_else(|| self.free_key(&service, &address));
        check_size(&by_id, &key)?;
        self.put_if_changed(IDS, &by_id, &key, lease);
        let new = Stored { key, lease, registration, standing, client };
        self.admit_any(&service)?;
        self.set_needed(OVERRIDES, &at, true);
        if is_new_address {
            self.mark_twins(&service, &address);
        }
        if let Some(old) = &moved {
            self.record_own(old, Reason::asked("has left its address", &new.client));
        }
        let action = format!("was registered as {status}");
        let cause = format!("its client sent {sent}, but {winner}");
        let reason = Reason::asked(&action, &new.client);
        self.record_own(&new, if status == sent { reason } else { Reason { cause: &cause, ..reason } });
        // The new row comes first, so that the service is not empty in between.
        self.write(new)?;
        if let Some(old) = &moved {
            self.vacate(old);
        }
        self.check_service_size(&service.key(), in_service, true)
    }

    pub(super) fn now(&self) -> u64 {
        self.transaction.time_milliseconds()
    }

    fn change_standing(&self, standing: &mut Standing, status: Status, change: Change) {
        standing.set_status(status);
        standing.set_change(change);
        standing.updated_milliseconds = self.now();
        if status == Status::Up && standing.up_milliseconds == 0 {
            standing.up_milliseconds = self.now();
        }
    }

    /// The key for a further instance at an address.
    fn free_key(&self, service: &ServiceName, address: &Address) -> Vec<u8> {
        let slots = (0..).map(|step| SessionId(self.random().wrapping_add(step) | FIRST_SLOT));
        let mut keys = slots.map(|slot| instance_key(service, address, slot));
        keys.find(|key| self.state().get(INSTANCES, key).is_none()).expect("an address has fewer rows than slots")
    }

    fn write(&mut self, stored: Stored) -> Result<(), Refusal> {
        let Stored { key, lease, registration, standing, client } = stored;
        self.mark_own(&key, &registration, None);
        self.put(INSTANCES, &key, &mapping::publication(registration, standing, client), lease).map(drop)
    }

    fn mark_own(&mut self, key: &[u8], registration: &Registration, last: Option<Publication>) {
        let by_id = id_key(&Scope::of(&service_of(key)), &registration.application, &registration.id);
        self.mark(&recent_key(OWN, &by_id), last, false);
    }

    /// Marks the foreign instances that an instance of Eureka at this address hides.
    fn mark_twins(&mut self, service: &ServiceName, address: &Address) {
        let mut twins: Vec<Vec<u8>> = Vec::new();
        for service in services_of(self.state(), &Scope::of(service), &application_name(&service.name)) {
            let mut rows = self.state().prefix(INSTANCES, &endpoint_key(&service, address));
            while let Some((key, _)) = rows.next() {
                let (address, session) = split_instance_key(key);
                twins.extend((!is_slot(session)).then(|| address.to_vec()));
            }
        }
        twins.dedup();
        for twin in twins {
            self.mark_address(&twin, None, false);
        }
    }

    /// Marks all instances at an address, after a change of its override.
    pub(super) fn mark_all(&mut self, address_key: &[u8]) {
        let mut rows = self.state().prefix(INSTANCES, address_key);
        let mut keys = Vec::new();
        while let Some((key, _)) = rows.next() {
            keys.push(key.to_vec());
        }
        for key in keys {
            match self.stored(&key) {
                Some(stored) => self.mark_own(&key, &stored.registration, None),
                None => self.mark_address(address_key, None, false),
            }
        }
    }

    /// The evidence begins with the subject of the address, so that `conclave why` of other protocols finds the record.
    fn record_own(&mut self, stored: &Stored, reason: Reason<'_>) {
        let Registration { application, id, .. } = &stored.registration;
        let address = instance_subject(&service_of(&stored.key), &stored.registration.address());
        let evidence = evidence_at(&address, reason.evidence);
        self.record(&format!("{application}/{id}"), Reason { evidence: &evidence, ..reason });
    }

    /// Records a decision about a client. A session's first instance stands for all of them.
    pub(super) fn record_first_instance(&mut self, lease: LeaseId, reason: Reason<'_>) {
        let Some((INSTANCES, key)) = self.first_row(lease) else { return };
        if let Some(stored) = self.stored(&key) {
            self.record_own(&stored, reason);
        } else if let Some(address) = Address::of_key(&key) {
            self.record(&instance_subject(&service_of(&key), &address), reason);
        }
    }

    /// Deletes the row of an instance, and begins the grace periods of its override and its service.
    fn vacate(&mut self, stored: &Stored) {
        self.transaction.delete(INSTANCES, &stored.key);
        let service = service_of(&stored.key);
        let address_key = split_instance_key(&stored.key).0;
        self.mark_twins(&service, &stored.registration.address());
        self.release_address(&service, address_key);
    }

    fn remove_own(&mut self, stored: Stored, reason: Reason<'_>) {
        self.record_own(&stored, reason);
        self.vacate(&stored);
        self.transaction.revoke(stored.lease);
        let Stored { key, registration, standing, .. } = stored;
        let standing = Standing { updated_milliseconds: self.now(), removed_milliseconds: self.now(), ..standing };
        let last = mapping::publication(registration.clone(), standing, String::new());
        self.mark_own(&key, &registration, Some(last));
    }

    pub(super) fn cancel(&mut self, cancel: &Cancel) -> Result<(), Refusal> {
        let by_id = key_of_target(&cancel.target);
        if self.take_kept_override(&by_id).is_some() {
            return Ok(());
        }
        let mut stored = self.stored_by_id(&by_id).ok_or(Refusal::NoInstance)?;
        let Standing { is_replica, dirty_milliseconds, .. } = stored.standing;
        // A peer's cancellation has no timestamp. It may be that of a predecessor with the same ID.
        if cancel.replica_dirty_milliseconds.is_some_and(|newest| !is_replica || dirty_milliseconds > newest) {
            return Err(Refusal::NoInstance);
        }
        stored.standing.is_cancelled = cancel.replica_dirty_milliseconds.is_none();
        self.remove_own(stored, Reason::asked("was cancelled", &cancel.client));
        Ok(())
    }

    /// Removes the instance with this key in `instances`, whose lease has ended.
    pub(super) fn evict(&mut self, key: &[u8], keeps_override: bool) {
        let stored = self.stored(key).expect("the row in a slot is an instance of Eureka");
        if let Some(status) = stored.standing.status_override
            && keeps_override
        {
            let by_id = id_key(&Scope::of(&service_of(key)), &stored.registration.application, &stored.registration.id);
            let lease =
                self.grant_new(if self.ends_held { HELD_GRACE_MILLISECONDS } else { KEPT_OVERRIDE_MILLISECONDS });
            self.transaction.put(IDS, &kept_override_key(&by_id), &status.encode_to_vec(), lease);
        }
        let cause = format!("no renewal for {} s", stored.registration.lease_seconds());
        let evidence = format!("registered by {}", stored.client);
        self.remove_own(
            stored,
            Reason { action: "was removed", cause: &cause, evidence: &evidence, is_routine: false },
        );
    }

    fn foreign_target(&self, target: &Target) -> Result<(ServiceName, Listed), Refusal> {
        let services = services_of(self.state(), &target.scope, &application_name(&target.application));
        let (service, listed) = find_foreign(self.state(), &services, &target.id).ok_or(Refusal::NoInstance)?;
        Ok((service.clone(), listed))
    }

    pub(super) fn set_status(&mut self, change: &SetStatus) -> Result<(), Refusal> {
        self.remember_scope(&change.target.scope)?;
        let by_id = key_of_target(&change.target);
        let status = change.status();
        if (change.ends_override || status == Status::Up) && self.take_kept_override(&by_id).is_some() {
            return Ok(());
        }

        let Some(mut stored) = self.stored_by_id(&by_id) else { return self.set_foreign_status(change) };
        self.renew(&stored);
        let shown = own_row(self.state(), &by_id).map(|(key, row)| own(self.state(), key, row).standing.status());
        if !change.ends_override && shown == Some(status) {
            return Ok(());
        }

        if change.ends_override || status == Status::Up {
            self.end_disabling(&service_of(&stored.key), &stored.registration.address(), &change.client)?;
        }
        self.override_other_spellings(&stored, change)?;

        let action = if change.ends_override {
            if stored.standing.status_override.take().is_none() {
                return Ok(());
            }
            // Eureka notes the first `UP` only at a registration or an override.
            let up_milliseconds = stored.standing.up_milliseconds;
            self.change_standing(&mut stored.standing, status, Change::Modified);
            stored.standing.up_milliseconds = up_milliseconds;
            format!("lost its override and became {status}")
        } else {
            stored.standing.set_status_override(status);
            self.change_standing(&mut stored.standing, status, Change::Modified);
            format!("got the override {status}")
        };

        let dirty = &mut stored.standing.dirty_milliseconds;
        *dirty = change.dirty_milliseconds.map_or(*dirty, |sent| sent.max(*dirty));
        self.record_own(&stored, Reason { is_routine: false, ..Reason::asked(&action, &change.client) });
        self.write(stored)
    }

    /// Readers see an override within its service. A twin in a service with another spelling needs one of its own.
    fn override_other_spellings(&mut self, stored: &Stored, change: &SetStatus) -> Result<(), Refusal> {
        let own_service = service_of(&stored.key);
        let endpoint = stored.registration.address();
        let services = services_of(self.state(), &change.target.scope, &stored.registration.application);
        for service in services.into_iter().filter(|service| *service != own_service) {
            let twins = read::publications_below(self.state(), &endpoint_key(&service, &endpoint)).into_iter();
            let twins = twins.filter(|listed| listed.publisher != Publisher::Renewals);
            let addresses: Vec<Address> = twins.map(|listed| listed.instance.address).collect();
            if change.ends_override || change.status() == Status::Up {
                addresses.iter().try_for_each(|address| self.end_disabling(&service, address, &change.client))?;
            } else {
                let enabled = Some(false);
                let client = change.client.clone();
                self.set_override(&SetOverride { service, addresses, enabled, client, ..SetOverride::default() })?;
            }
        }
        Ok(())
    }

    fn set_foreign_status(&mut self, change: &SetStatus) -> Result<(), Refusal> {
        let (service, listed) = self.foreign_target(&change.target)?;
        let address = listed.instance.address.clone();
        if change.ends_override {
            return self.end_disabling(&service, &address, &change.client);
        }
        if foreign(self.state(), &service, listed).standing.status() == change.status() {
            return Ok(());
        }
        let is_up = change.status() == Status::Up;
        if is_up {
            self.end_disabling(&service, &address, &change.client)?;
            if read::foreign_instance(self.state(), &service, &address).is_some_and(|listed| listed.instance.enabled) {
                return Ok(());
            }
        }
        let addresses = vec![address];
        let enabled = Some(is_up);
        let client = change.client.clone();
        self.set_override(&SetOverride { service, addresses, enabled, client, ..SetOverride::default() })
    }

    /// Takes the values that disable an address out of its override.
    fn end_disabling(&mut self, service: &ServiceName, address: &Address, client: &str) -> Result<(), Refusal> {
        let values = tables::get::<Override>(self.state(), OVERRIDES, &address_key(service, address));
        let Some(values) = values.filter(Override::disables) else { return Ok(()) };
        let values = Override { enabled: None, weight: values.weight.filter(|weight| *weight > 0.0), ..values };
        self.store_override(service, address, &values, client)
    }

    pub(super) fn merge_metadata(&mut self, change: MergeMetadata) -> Result<(), Refusal> {
        let MergeMetadata { target, metadata, client } = change;
        self.remember_scope(&target.scope)?;
        let Some(mut stored) = self.stored_by_id(&key_of_target(&target)) else {
            let (service, listed) = self.foreign_target(&target)?;
            let addresses = vec![listed.instance.address];
            return self.set_override(&SetOverride { service, addresses, metadata, client, ..SetOverride::default() });
        };
        // Metadata may hold secrets, so the record only counts them.
        let action = format!("got metadata, keys: {}", metadata.len());
        stored.registration.metadata.extend(metadata);
        // Eureka registers the instance again.
        self.renew(&stored);
        let status = stored.standing.status();
        stored.standing.registered_milliseconds = self.now();
        self.change_standing(&mut stored.standing, status, Change::Added);
        self.record_own(&stored, Reason::asked(&action, &client));
        self.write(stored)
    }
}
