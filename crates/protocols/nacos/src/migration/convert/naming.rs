//! Conversion of services and instances.

use registry::{Action, CheckKind, CreateService, Register, ServiceName, SetCluster};

use super::Findings;
use crate::error::Error;
use crate::migration::answers;
use crate::serve::naming::names;
use crate::settings::Settings;

/// The client that `conclave why` names. It also tells the persistent copies from the members' own instances.
pub(crate) const CLIENT: &str = "conclave import nacos";

pub(crate) fn service_subject(name: &ServiceName) -> String {
    format!("service/{name}")
}

pub(crate) fn instance_subject(name: &ServiceName, ip: &str, port: u32) -> String {
    format!("instance/{name}/{ip}:{port}")
}

pub(crate) fn check_service(name: &ServiceName) -> Result<(), Error> {
    if names::service_name(&name.namespace, &name.group, &name.name)? != *name {
        return Err(Error::Invalid("clients cannot name this service".to_owned()));
    }
    Ok(())
}

pub(crate) fn instance(source: answers::Instance, settings: &Settings) -> Result<registry::Instance, Error> {
    let answers::Instance { ip, port, cluster_name, weight, healthy, enabled, metadata, .. } = source;
    let address = names::address(&ip, port.into(), &cluster_name)?;
    let mut instance = registry::Instance { weight, healthy, enabled, metadata, ..registry::Instance::new(address) };
    names::check_instance(&mut instance, settings.naming.metadata_bytes)?;
    Ok(instance)
}

/// The commands that create a service with its clusters and persistent instances. None if it is ephemeral and has no setting.
pub(crate) fn service(
    name: &ServiceName,
    (source, instances): (answers::Service, Vec<answers::Instance>),
    settings: &Settings,
    findings: &mut Findings,
) -> Result<Vec<Action>, Error> {
    let answers::Service { ephemeral, protect_threshold, metadata, selector, cluster_map } = source;
    let shown = name.to_string();
    let is_empty = instances.is_empty();
    let limit = settings.naming.metadata_bytes;
    check_service(name)?;
    names::check_metadata(&metadata, limit)?;

    let disabled = instances.iter().filter(|instance| instance.ephemeral && !instance.enabled).count();
    if disabled > 0 {
        findings.notes.push(format!("service {shown:?}: disabled ephemeral instances: {disabled}. Disable them again"));
    }

    let mut registrations = Vec::new();
    for source in instances {
        let subject = instance_subject(name, &source.ip, source.port.into());
        if !crate::bridge::has_room_for_marks(&source.metadata) {
            let cause =
                "its metadata leave no room for the mark of a bridge. Shorten them before its application moves";
            findings.notes.push(format!("{subject:?}: {cause}"));
        }
        let is_copied = !source.ephemeral && !source.metadata.contains_key(crate::bridge::ORIGIN);
        if let Some(instance) = findings.take(&subject, instance(source, settings))
            && is_copied
        {
            let service = name.clone();
            let client = CLIENT.to_owned();
            registrations.push(Action::from(Register { service, instance, timeouts: None, client }));
        }
    }

    let persistent = ephemeral.map_or(!registrations.is_empty(), |ephemeral| !ephemeral);
    if !["", "none"].contains(&selector.kind.as_str()) {
        findings.notes.push(format!("service {shown:?}: its selector is not copied"));
    }
    if !persistent && protect_threshold == 0.0 && metadata.is_empty() {
        if is_empty && ephemeral.is_none() {
            findings.notes.push(format!("service {shown:?} is not copied: it has no instance and no setting"));
        }
        return Ok(Vec::new());
    }

    let service = name.clone();
    let client = CLIENT.to_owned();
    let selector = String::new();
    let mut actions = vec![CreateService { service, persistent, protect_threshold, metadata, selector, client }.into()];

    for (cluster_name, source) in cluster_map {
        names::cluster_name(&cluster_name)?;
        names::check_metadata(&source.metadata, limit)?;
        let cluster = cluster(&shown, source, findings);
        actions
            .push(SetCluster { service: name.clone(), name: cluster_name, cluster, client: CLIENT.to_owned() }.into());
    }

    actions.extend(registrations);
    Ok(actions)
}

/// Leaves only the registrations among the [`service`] actions, if the others set nothing. A service that is created or configured has
/// protection even at the threshold 0, so it would list dead instances as healthy.
pub(crate) fn without_default_settings(mut actions: Vec<Action>) -> Vec<Action> {
    let is_registration = |action: &Action| matches!(action, Action::Register(_));
    let is_default = |action: &Action| match action {
        Action::CreateService(create) => create.protect_threshold == 0.0 && create.metadata.is_empty(),
        Action::SetCluster(SetCluster { cluster, .. }) => {
            cluster.check() == CheckKind::Tcp && cluster.check_port.is_none() && cluster.metadata.is_empty()
        }
        other => is_registration(other),
    };
    if actions.iter().any(is_registration) && actions.iter().all(is_default) {
        actions.retain(is_registration);
    }
    actions
}

fn cluster(service: &str, source: answers::Cluster, findings: &mut Findings) -> registry::Cluster {
    let port = source.check_port();
    let checks_instance_port = source.checks_instance_port();
    let checker = source.health_checker;
    let check = match checker.kind.to_uppercase().as_str() {
        "" | "TCP" => CheckKind::Tcp,
        "HTTP" => CheckKind::Http,
        "NONE" => CheckKind::None,
        other => {
            findings.notes.push(format!("service {service:?}: a TCP check replaces the check {other:?}"));
            CheckKind::Tcp
        }
    };
    registry::Cluster {
        check: check.into(),
        check_port: (!checks_instance_port).then_some(port),
        path: checker.path,
        headers: checker.headers,
        expected_status: checker.expected_response_code.unwrap_or(200),
        metadata: source.metadata,
        default_port: port,
    }
}
