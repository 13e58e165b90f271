//! Decisions about services, their clusters, and operators' overrides.

use std::ops::Bound;

use state::LeaseId;

use super::{Decider, GRACE_MILLISECONDS, Reason, check_weight, exceeds};
use crate::command::{CreateService, DeleteService, SetCluster, SetOverride, UpdateService};
use crate::explain::{instance_subject, service_subject};
use crate::model::{Address, Service, ServiceName};
use crate::read;
use crate::reply::Refusal;
use crate::tables::{
    self, INSTANCES, OVERRIDES, Override, SERVICES, address_key, count_publications, end_of, is_slot,
    split_instance_key,
};

impl Decider<'_, '_> {
    /// Makes sure that a service exists and stays for an instance of this kind.
    pub(super) fn admit(&mut self, name: &ServiceName, persistent: bool) -> Result<(), Refusal> {
        match read::service(self.state(), name) {
            Some(service) if service.persistent == persistent => {
                self.set_needed(SERVICES, &name.key(), true);
                Ok(())
            }
            Some(service) if !service.configured && self.has_only_slots(name) => {
                self.put_service(name, &Service { persistent, ..service }).map(drop)
            }
            Some(service) => Err(Refusal::WrongKind { persistent: service.persistent }),
            None => self.put_service(name, &Service { persistent, ..Service::default() }).map(drop),
        }
    }

    /// Makes sure that a service exists and stays for an instance of Eureka.
    pub(super) fn admit_any(&mut self, name: &ServiceName) -> Result<(), Refusal> {
        self.admit(name, read::service(self.state(), name).is_some_and(|service| service.persistent))
    }

    /// Whether a service has instances, and all are Eureka's. They do not decide its kind.
    fn has_only_slots(&self, name: &ServiceName) -> bool {
        let mut rows = self.state().prefix(INSTANCES, &name.key());
        let mut slots = std::iter::from_fn(|| rows.next().map(|(key, _)| is_slot(split_instance_key(key).1)));
        slots.next() == Some(true) && slots.all(|is_own| is_own)
    }

    /// Begins the grace period of a service, if it is empty and not configured.
    pub(super) fn release(&mut self, name: &ServiceName) {
        let key = name.key();
        let is_empty = count_publications(self.state(), &key) == 0;
        if is_empty && read::service(self.state(), name).is_some_and(|service| !service.configured) {
            self.set_needed(SERVICES, &key, false);
        }
    }

    fn put_service(&mut self, name: &ServiceName, service: &Service) -> Result<bool, Refusal> {
        if !service.protect_threshold.is_finite() {
            let threshold = service.protect_threshold;
            return Err(Refusal::Invalid(format!("invalid protection threshold {threshold}: use 0 to 1")));
        }
        let before = self.state().len(SERVICES);
        let limit = self.limits().services;
        let is_changed = self.put(SERVICES, &name.key(), service, LeaseId::NONE)?;
        if exceeds(before, self.state().len(SERVICES), limit) {
            return Err(Refusal::TooManyServices { limit });
        }
        Ok(is_changed)
    }

    fn configure(&mut self, name: &ServiceName, service: Service, reason: Reason<'_>) -> Result<(), Refusal> {
        if self.put_service(name, &Service { configured: true, ..service })? {
            self.record(&service_subject(name), reason);
        }
        Ok(())
    }

    fn existing(&self, name: &ServiceName) -> Result<Service, Refusal> {
        read::service(self.state(), name).ok_or(Refusal::NoService)
    }

    pub(super) fn create_service(&mut self, create: CreateService) -> Result<(), Refusal> {
        let CreateService { service: name, persistent, protect_threshold, metadata, selector, client } = create;
        if self.existing(&name).is_ok() {
            return Err(Refusal::ServiceExists);
        }
        let service = Service { persistent, protect_threshold, metadata, selector, ..Service::default() };
        self.configure(&name, service, Reason::asked("was created", &client))
    }

    pub(super) fn update_service(&mut self, update: UpdateService) -> Result<(), Refusal> {
        let UpdateService { service: name, protect_threshold, metadata, selector, client } = update;
        let service = Service { protect_threshold, metadata, selector, ..self.existing(&name)? };
        let action = format!("got new settings, with the protection threshold {protect_threshold}");
        self.configure(&name, service, Reason::asked(&action, &client))
    }

    pub(super) fn set_cluster(&mut self, change: SetCluster) -> Result<(), Refusal> {
        let mut service = self.existing(&change.service)?;
        let action = format!("got new settings for cluster {}", change.name);
        service.clusters.insert(change.name, change.cluster);
        self.configure(&change.service, service, Reason::asked(&action, &change.client))
    }

    pub(super) fn delete_service(&mut self, delete: &DeleteService) -> Result<(), Refusal> {
        self.existing(&delete.service)?;
        let key = delete.service.key();
        if count_publications(self.state(), &key) > 0 {
            return Err(Refusal::ServiceNotEmpty);
        }
        self.transaction.delete(SERVICES, &key);
        self.transaction.delete_range(OVERRIDES, Bound::Included(&key), Bound::Excluded(&end_of(&key)));
        let reason = Reason { is_routine: false, ..Reason::asked("was deleted", &delete.client) };
        self.record(&service_subject(&delete.service), reason);
        Ok(())
    }

    pub(super) fn set_override(&mut self, change: &SetOverride) -> Result<(), Refusal> {
        self.existing(&change.service)?;
        change.weight.map_or(Ok(()), check_weight)?;
        let prefix = change.service.key();
        let limit = self.limits().service_instances;
        let before = self.count_overrides(&prefix);
        for address in &change.addresses {
            let key = address_key(&change.service, address);
            let is_listed = count_publications(self.state(), &key) > 0;
            if change.listed_only && !is_listed {
                continue;
            }
            let values = changed(tables::get(self.state(), OVERRIDES, &key).unwrap_or_default(), change);
            self.store_override(&change.service, address, &values, &change.client)?;
            if exceeds(before, self.count_overrides(&prefix), limit) {
                return Err(Refusal::TooManyServiceInstances { limit });
            }
            self.outcome.affected.push(address.clone());
        }
        Ok(())
    }

    /// Replaces the override of an address. One without values is deleted.
    pub(super) fn store_override(
        &mut self,
        service: &ServiceName,
        address: &Address,
        values: &Override,
        client: &str,
    ) -> Result<(), Refusal> {
        let key = address_key(service, address);
        let is_changed = if values.is_empty() {
            self.transaction.delete(OVERRIDES, &key)
        } else {
            let lease = self.lease_for(OVERRIDES, &key, count_publications(self.state(), &key) > 0);
            let grace_milliseconds = match self.limits().override_milliseconds {
                Some(GRACE_MILLISECONDS) => None,
                stated => stated.or(values.grace_milliseconds),
            };
            self.put(OVERRIDES, &key, &Override { grace_milliseconds, ..values.clone() }, lease)?
        };
        if is_changed {
            self.mark_all(&key);
            let action = format!("got the override {}", values.describe());
            let cause = "an operator asked for it";
            let reason = Reason { action: &action, cause, evidence: client, is_routine: false };
            self.record(&instance_subject(service, address), reason);
        }
        Ok(())
    }

    fn count_overrides(&self, prefix: &[u8]) -> usize {
        self.state().count(OVERRIDES, Bound::Included(prefix), Bound::Excluded(&end_of(prefix)))
    }
}

fn changed(mut values: Override, change: &SetOverride) -> Override {
    if change.clear_metadata {
        values.metadata.clear();
    }
    values.metadata.extend(change.metadata.clone());
    for key in &change.remove_keys {
        values.metadata.remove(key);
    }
    Override { enabled: change.enabled.or(values.enabled), weight: change.weight.or(values.weight), ..values }
}
