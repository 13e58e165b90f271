//! Copies of the settings and the persistent instances of services, and the final comparison of all services and instances.
//!
//! A service that got its settings from the old servers has a mark. Only such a service loses its settings or is deleted with theirs.

use std::collections::BTreeSet;

use registry::{
    Action, Address, DeleteService, Deregister, Metadata, OVERRIDES, Publisher, SERVICES, ServiceName, UpdateService,
};
use state::State;

use super::compare::Comparison;
use super::data::{Round, is_mass_loss};
use super::instances::here;
use super::plan::{Endpoint, endpoint, takes_calls};
use super::{Run, keep_refusal};
use crate::migration::answers;
use crate::migration::client::Failure;
use crate::migration::convert::{self, CLIENT, Findings, instance_subject, service_subject};
use crate::migration::source::Source;
use crate::settings::Settings;
use crate::tables::bridge::{is_marked, marked};
use crate::tables::namespaces::stored_id;

/// A service of the old servers with all its instances.
pub(super) type Found = (answers::Service, Vec<answers::Instance>);

/// The state that a service should have at the members.
struct Wanted {
    /// The commands that would create it.
    actions: Vec<Action>,
    /// `None` if the old servers do not tell.
    is_persistent: Option<bool>,
}

impl Round<'_> {
    /// Copies all services, in the first and the last round. In between, the rounds of instances follow them.
    pub(super) async fn services(&mut self, namespaces: &BTreeSet<String>) -> Result<(), Failure> {
        if self.turn.is_some() {
            return Ok(());
        }
        let run = self.run;
        let (namespaces, listed) = list(run, namespaces, &mut self.findings).await?;
        for name in &listed {
            let subject = service_subject(name);
            if let Some(found) = keep_refusal(&mut self.findings, &subject, read(&run.patient, name).await)?.flatten() {
                keep_refusal(&mut self.findings, &subject, copy(run, name, found, false).await)?;
            }
        }
        remove_deleted(run, &namespaces, &listed, &mut self.findings).await
    }
}

/// The namespaces whose names the old servers accept, and their services.
async fn list(
    run: &Run,
    namespaces: &BTreeSet<String>,
    findings: &mut Findings,
) -> Result<(BTreeSet<String>, BTreeSet<ServiceName>), Failure> {
    let mut accepted = BTreeSet::new();
    let mut listed = BTreeSet::new();
    for namespace in namespaces {
        if let Some(names) = convert::keep_illegal(findings, namespace, run.patient.services(namespace).await)? {
            accepted.insert(namespace.clone());
            listed.extend(names);
        }
    }
    Ok((accepted, listed))
}

/// `None` if the service is gone: the servers delete it a minute after its last instance.
pub(super) async fn read(source: &Source, name: &ServiceName) -> Result<Option<Found>, Failure> {
    match source.service(name).await {
        Err(Failure::Refused(_)) if !source.services(stored_id(&name.namespace)).await?.contains(name) => Ok(None),
        found => found.map(Some),
    }
}

/// Copies the settings and the persistent instances of a service. The rounds of instances name those that are refused.
///
/// While the old servers recover, it postpones a copy that would take something away, and returns `false`.
pub(super) async fn copy(run: &Run, name: &ServiceName, found: Found, is_recovering: bool) -> Result<bool, Failure> {
    let member = &run.shared.member;
    let wanted = Wanted::of(&member.view(), name, found, &run.shared.settings, &mut Findings::default())?;
    let changes = wanted.changes(&member.view(), name);

    if is_recovering
        && changes
            .iter()
            .any(|action| matches!(action, Action::Deregister(_) | Action::DeleteService(_) | Action::UpdateService(_)))
    {
        return Ok(false);
    }

    if !wanted.actions.is_empty() {
        run.mark(SERVICES, &name.key(), true).await?;
    }
    match apply(run, changes).await {
        // A client or another round may have created the service meanwhile.
        Err(Failure::Refused(_)) => {
            let view = run.newest_view().await?;
            let changes = wanted.changes(&view, name);
            drop(view);
            apply(run, changes).await?;
        }
        outcome => outcome?,
    }
    Ok(true)
}

async fn apply(run: &Run, changes: Vec<Action>) -> Result<(), Failure> {
    for action in changes {
        run.change_registry(action).await?;
    }
    Ok(())
}

/// Removes the copies of the services in these namespaces that the old servers no longer list.
pub(super) async fn remove_deleted(
    run: &Run,
    namespaces: &BTreeSet<String>,
    listed: &BTreeSet<ServiceName>,
    findings: &mut Findings,
) -> Result<(), Failure> {
    let member = &run.shared.member;
    let deleted = of_deleted_services(&member.view(), namespaces, listed, findings);
    for (name, changes) in deleted {
        keep_refusal(findings, &service_subject(&name), apply(run, changes).await)?;
    }
    let marks = marked(&member.view(), SERVICES);
    for key in marks {
        let is_gone = member.view().get(SERVICES, &key).is_none();
        if is_gone && ServiceName::of_key(&key).is_none_or(|name| !listed.contains(&name)) {
            run.mark(SERVICES, &key, false).await?;
        }
    }
    Ok(())
}

/// The commands for each service that the old servers have deleted. After a mass loss, it names the services instead.
fn of_deleted_services(
    state: &State,
    namespaces: &BTreeSet<String>,
    listed: &BTreeSet<ServiceName>,
    findings: &mut Findings,
) -> Vec<(ServiceName, Vec<Action>)> {
    let mut copied = 0;
    let mut deleted: Vec<(ServiceName, Vec<Action>)> = Vec::new();
    for (name, service) in registry::services(state, None, None) {
        let has_mark = is_marked(state, SERVICES, &name.key());
        if !(has_mark || service.persistent) || !namespaces.contains(stored_id(&name.namespace)) {
            continue;
        }
        copied += 1;
        // The instances of an earlier import have no mark. They stay if the old servers have nothing at all.
        if !listed.contains(&name) && (has_mark || !listed.is_empty()) {
            let changes = match removal(state, &name) {
                Some(changes) if has_mark => changes,
                _ => service_changes(state, &name, Vec::new()),
            };
            if !changes.is_empty() {
                deleted.push((name, changes));
            }
        }
    }

    if is_mass_loss(deleted.len(), copied) {
        let cause = format!(
            "the old servers lack {} of {copied} services, which stay: delete them at the members",
            deleted.len()
        );
        findings.refused.extend(deleted.drain(..).map(|(name, _)| (service_subject(&name), cause.as_str().into())));
    }
    deleted
}

/// The commands that delete a service. `None` if it has other instances than persistent copies.
fn removal(state: &State, name: &ServiceName) -> Option<Vec<Action>> {
    let mut changes = service_changes(state, name, Vec::new());
    let is_emptied = changes.len() == registry::publication_count(state, name);
    changes.push(DeleteService { service: name.clone(), client: CLIENT.to_owned() }.into());
    is_emptied.then_some(changes)
}

impl Wanted {
    fn of(
        state: &State,
        name: &ServiceName,
        found: Found,
        settings: &Settings,
        findings: &mut Findings,
    ) -> Result<Wanted, Failure> {
        let (service, instances) = &found;
        let of_instances = (!instances.is_empty()).then(|| instances.iter().any(|instance| !instance.ephemeral));
        let is_persistent = service.ephemeral.map(|ephemeral| !ephemeral).or(of_instances);
        let is_plain = service.protect_threshold == 0.0 && service.metadata.is_empty();
        let mut actions = convert::service(name, found, settings, findings)?;
        let is_configured = registry::service(state, name).is_some_and(|present| present.configured);
        if !is_configured {
            actions = convert::without_default_settings(actions);
        }
        // The old servers may have such a service only because of the copies of the members' instances.
        let is_own = !is_marked(state, SERVICES, &name.key()) && is_configured;
        if is_own && is_plain && !actions.iter().any(|action| matches!(action, Action::Register(_))) {
            actions.clear();
        }
        Ok(Wanted { actions, is_persistent })
    }

    /// The commands that lead there.
    fn changes(&self, state: &State, name: &ServiceName) -> Vec<Action> {
        let actions = self.actions.clone();
        let Some(present) = registry::service(state, name) else { return actions };
        let has_mark = is_marked(state, SERVICES, &name.key());
        // The name has returned as a service of the other kind.
        if self.is_persistent == Some(!present.persistent)
            && (has_mark || !present.configured)
            && let Some(removal) = removal(state, name)
        {
            return [removal, actions].concat();
        }
        let mut changes = service_changes(state, name, actions);
        if has_mark && self.actions.is_empty() && (present.protect_threshold != 0.0 || !present.metadata.is_empty()) {
            let reset = UpdateService {
                service: name.clone(),
                protect_threshold: 0.0,
                metadata: Metadata::new(),
                selector: present.selector,
                client: CLIENT.to_owned(),
            };
            changes.push(reset.into());
        }
        changes
    }
}

/// Compares the services and instances of both sides. It writes nothing.
pub(super) async fn compare(
    run: &Run,
    namespaces: &BTreeSet<String>,
    comparison: &mut Comparison,
) -> Result<(), Failure> {
    let (namespaces, listed) = list(run, namespaces, &mut comparison.findings).await?;
    comparison.count("services", listed.len());
    comparison.count("instances", 0);

    for name in &listed {
        let subject = service_subject(name);
        if let Some(found) = keep_refusal(&mut comparison.findings, &subject, read(&run.patient, name).await)?.flatten()
        {
            let outcome = compare_service(run, name, found, comparison);
            keep_refusal(&mut comparison.findings, &subject, outcome)?;
        }
    }

    let view = run.shared.member.view();
    for (name, _) in of_deleted_services(&view, &namespaces, &listed, &mut comparison.findings) {
        comparison.differs(&service_subject(&name), "the old servers have deleted it");
    }

    for (name, service) in registry::services(&view, None, None) {
        // The members delete any other service soon.
        if !listed.contains(&name) && (service.configured || registry::publication_count(&view, &name) > 0) {
            comparison.only_here(&service_subject(&name));
        }
    }
    Ok(())
}

fn compare_service(run: &Run, name: &ServiceName, found: Found, comparison: &mut Comparison) -> Result<(), Failure> {
    let view = run.shared.member.view();
    let old: BTreeSet<Endpoint> = found.1.iter().map(|host| (host.ip.clone(), u32::from(host.port))).collect();
    comparison.count("instances", old.len());

    let wanted = Wanted::of(&view, name, found, &run.shared.settings, &mut comparison.findings)?;
    let subject = service_subject(name);
    // The members have refused this service, and its instances are left out with it.
    if !wanted.actions.is_empty()
        && registry::service(&view, name).is_none_or(|present| wanted.is_persistent == Some(!present.persistent))
    {
        comparison.differs(&subject, "the members have no such service of its kind");
        return Ok(());
    }

    let present: BTreeSet<Endpoint> =
        registry::publications(&view, name).iter().map(|listed| endpoint(&listed.instance)).collect();
    for (ip, port) in old.difference(&present) {
        comparison.differs(&instance_subject(name, ip, *port), "the members lack it");
    }

    let of_instance = |address: &Address| instance_subject(name, &address.ip, address.port);
    for own in here(run, &view, name).own {
        if takes_calls(&own) && !old.contains(&endpoint(&own.0)) {
            comparison.differs(&of_instance(&own.0.address), "the old servers lack its copy");
        } else if !old.contains(&endpoint(&own.0)) {
            comparison.only_here(&of_instance(&own.0.address));
        }
    }

    let overridden = overridden(&view, name);
    for action in wanted.changes(&view, name) {
        match action {
            Action::Register(register) => {
                let address = &register.instance.address;
                if present.contains(&endpoint(&register.instance)) && !overridden.contains(address) {
                    comparison.differs(&of_instance(address), "the members have other values");
                }
            }
            Action::Deregister(gone) => {
                comparison.differs(&of_instance(&gone.address), "the old servers have deregistered it");
            }
            Action::SetCluster(set) => {
                comparison.differs(&subject, &format!("its cluster {:?} has other settings", set.name));
            }
            _ => comparison.differs(&subject, "the members have another threshold, other metadata or another kind"),
        }
    }
    Ok(())
}

/// The addresses for which an operator has set values at the members. Those win over the copied ones.
fn overridden(state: &State, name: &ServiceName) -> BTreeSet<Address> {
    let mut rows = state.prefix(OVERRIDES, &name.key());
    std::iter::from_fn(|| rows.next().map(|(key, _)| Address::of_key(key))).flatten().collect()
}

/// Leaves out the commands that would change nothing, or replace a client's own instance. The members check the health themselves.
fn service_changes(state: &State, name: &ServiceName, wanted: Vec<Action>) -> Vec<Action> {
    let present = registry::service(state, name);
    let mut listed = registry::publications(state, name);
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

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use state::LeaseId;

    use super::*;
    use crate::tables::bridge::mark_key;
    use crate::tables::{COUNTERS, SPECS};

    fn name() -> ServiceName {
        ServiceName::new("public", "G", "web")
    }

    fn follow(state: &mut State, service: Value) {
        let found = (serde_json::from_value(service).unwrap(), Vec::new());
        let wanted = Wanted::of(state, &name(), found, &Settings::default(), &mut Findings::default()).unwrap();
        for action in wanted.changes(state, &name()) {
            registry::decide(state, 0, action).unwrap();
        }
        assert!(wanted.changes(state, &name()).is_empty());
    }

    #[test]
    fn a_copied_persistent_service_has_protection_only_with_a_setting() {
        for (threshold, is_configured) in [(0.0, false), (0.5, true)] {
            let mut state = members_with(json!({}), false);
            let service = json!({"ephemeral": false, "protectThreshold": threshold});
            let instances = json!([{"ip": "10.0.0.1", "port": 1, "weight": 1.0, "clusterName": "C",
                "healthy": true, "enabled": true, "ephemeral": false}]);
            let found = (serde_json::from_value(service).unwrap(), serde_json::from_value(instances).unwrap());
            let wanted = Wanted::of(&state, &name(), found, &Settings::default(), &mut Findings::default()).unwrap();
            for action in wanted.changes(&state, &name()) {
                registry::decide(&mut state, 0, action).unwrap();
            }
            let copy = registry::service(&state, &name()).unwrap();
            assert_eq!((copy.persistent, copy.configured), (true, is_configured));
            assert!(wanted.changes(&state, &name()).is_empty());
        }
    }

    fn members_with(service: Value, has_mark: bool) -> State {
        let mut state = State::new(&[(registry::SHARED.protocol)().tables(), &SPECS[..]].concat());
        follow(&mut state, service);
        if has_mark {
            let mut transaction = state.begin(0);
            transaction.put(COUNTERS, &mark_key(SERVICES, &name().key()), &[], LeaseId::NONE);
            transaction.finish();
        }
        state
    }

    #[test]
    fn only_a_copied_service_loses_its_settings_with_that_of_the_old_servers() {
        for has_mark in [true, false] {
            let mut state = members_with(json!({"protectThreshold": 0.6, "metadata": {"a": "b"}}), has_mark);
            follow(&mut state, json!({"ephemeral": true}));
            let service = registry::service(&state, &name()).unwrap();
            assert_eq!([service.protect_threshold == 0.0, service.metadata.is_empty()], [has_mark; 2]);
        }
    }

    #[test]
    fn only_a_copied_service_is_deleted_or_gives_way_to_one_of_the_other_kind() {
        for has_mark in [true, false] {
            let mut state = members_with(json!({"ephemeral": false}), has_mark);
            let namespaces = BTreeSet::from([String::new()]);
            let deleted = of_deleted_services(&state, &namespaces, &BTreeSet::new(), &mut Findings::default());
            assert_eq!(deleted.len(), usize::from(has_mark));
            follow(&mut state, json!({"ephemeral": true}));
            assert_eq!(registry::service(&state, &name()).is_none(), has_mark);
        }
    }
}
