//! Copies of the settings and the persistent instances of services.

use std::collections::BTreeSet;

use registry::{Action, Deregister, Publisher, ServiceName, UpdateService};
use state::State;

use super::data::{Round, is_mass_loss};
use super::{Run, keep_refusal};
use crate::migration::client::Failure;
use crate::migration::convert::{self, CLIENT, Findings};
use crate::tables::namespaces::stored_id;

impl Round<'_> {
    pub(super) async fn services(&mut self, namespaces: &BTreeSet<String>) -> Result<(), Failure> {
        let (run, mut services) = (self.run, BTreeSet::new());
        for namespace in namespaces {
            services.extend(run.patient.services(namespace).await?);
        }
        for (place, name) in services.iter().enumerate() {
            let subject = convert::service_subject(name);
            if self.is_due(place, services.len()) {
                keep_refusal(&mut self.findings, &subject, copy_service(run, name).await)?;
            } else {
                self.repeat(&subject);
            }
        }
        let deregistrations = of_deleted_services(&run.shared.member.view(), namespaces, &services);
        for action in deregistrations {
            run.change_registry(action).await?;
        }
        Ok(())
    }
}

/// Copies the settings and the persistent instances of a service. The rounds of instances name those that are refused.
async fn copy_service(run: &Run, name: &ServiceName) -> Result<(), Failure> {
    let found = match run.patient.service(name).await {
        // The servers delete a service a minute after its last instance.
        Err(Failure::Refused(_)) if !run.patient.services(stored_id(&name.namespace)).await?.contains(name) => {
            return Ok(());
        }
        found => found?,
    };
    let wanted = convert::service(name, found, &run.shared.settings, &mut Findings::default())?;
    let changes = service_changes(&run.shared.member.view(), name, wanted);
    for action in changes {
        run.change_registry(action).await?;
    }
    Ok(())
}

/// Deregisters the persistent copies of services that the old servers have deleted between two turns.
fn of_deleted_services(state: &State, namespaces: &BTreeSet<String>, listed: &BTreeSet<ServiceName>) -> Vec<Action> {
    let persistent = registry::services(state, None, None).filter(|(_, service)| service.persistent);
    let names: Vec<_> =
        persistent.map(|(name, _)| name).filter(|name| namespaces.contains(stored_id(&name.namespace))).collect();
    let changes =
        names.iter().filter(|name| !listed.contains(name)).map(|name| service_changes(state, name, Vec::new()));
    let changes: Vec<_> = changes.filter(|changes| !changes.is_empty()).collect();
    if listed.is_empty() || is_mass_loss(changes.len(), names.len()) { Vec::new() } else { changes.concat() }
}

/// Leaves out the commands that would change nothing, or replace a client's own instance. The members check the health themselves.
fn service_changes(state: &State, name: &ServiceName, wanted: Vec<Action>) -> Vec<Action> {
    let (present, mut listed) = (registry::service(state, name), registry::publications(state, name));
    listed.retain(|listed| listed.publisher == Publisher::Persistent);
    let mut changes = Vec::new();
    for action in wanted {
        match (action, &present) {
            (Action::CreateService(create), Some(present)) => {
                let registry::CreateService { service, protect_threshold, metadata, selector, client, .. } = create;
                if (protect_threshold, &metadata) != (present.protect_threshold, &present.metadata) {
                    changes.push(UpdateService { service, protect_threshold, metadata, selector, client }.into());
                }
            }
            (Action::SetCluster(set), Some(present)) if present.clusters.get(&set.name) == Some(&set.cluster) => {}
            (Action::Register(mut register), _) => {
                let place = listed.iter().position(|listed| listed.instance.address == register.instance.address);
                let present = place.map(|place| listed.swap_remove(place));
                register.instance.healthy =
                    present.as_ref().map_or(register.instance.healthy, |one| one.instance.healthy);
                if present.is_none_or(|present| present.client == CLIENT && present.instance != register.instance) {
                    changes.push(register.into());
                }
            }
            (action, _) => changes.push(action),
        }
    }
    let gone = listed.into_iter().filter(|listed| listed.client == CLIENT).map(|listed| listed.instance.address);
    changes.extend(gone.map(|address| Deregister { service: name.clone(), address, client: CLIENT.to_owned() }.into()));
    changes
}
