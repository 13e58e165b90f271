//! Operations on services and their clusters.

use registry::{Cluster, CreateService, DeleteService, Metadata, Service, ServiceName, SetCluster, UpdateService};

use super::{authorize, describe, names, probe, scan, submit};
use crate::auth::{self, Action, Resource};
use crate::error::Error;
use crate::serve::{Caller, Shared};

/// The values of a service that an operator sets.
#[derive(Clone, Debug, Default)]
pub(crate) struct ServiceOptions {
    /// From 0 to 1. If at most this part of the instances is healthy, clients get all of them as healthy.
    pub(crate) protect_threshold: f32,
    pub(crate) metadata: Metadata,
    /// Stored and shown, but not applied.
    pub(crate) selector: String,
}

impl ServiceOptions {
    pub(crate) fn check(&self, metadata_bytes: usize) -> Result<(), Error> {
        if !(0.0..=1.0).contains(&self.protect_threshold) {
            return Err(Error::Invalid(format!("invalid protectThreshold {:?}: use 0 to 1", self.protect_threshold)));
        }
        names::check_size("selector", self.selector.len(), metadata_bytes)?;
        names::check_metadata(&self.metadata, metadata_bytes)
    }
}

/// Creates a service, which stays without instances.
pub(crate) async fn create_service(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    is_ephemeral: bool,
    options: ServiceOptions,
) -> Result<(), Error> {
    authorize(shared, caller, Action::Write, service)?;
    options.check(shared.settings.naming.metadata_bytes)?;
    let ServiceOptions { protect_threshold, metadata, selector } = options;
    let persistent = !is_ephemeral;
    let client = describe(caller);
    let create = CreateService { service: service.clone(), persistent, protect_threshold, metadata, selector, client };
    submit(shared, caller, service, create).await.map(drop)
}

/// Replaces the options of a service.
pub(crate) async fn update_service(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    options: ServiceOptions,
) -> Result<(), Error> {
    authorize(shared, caller, Action::Write, service)?;
    options.check(shared.settings.naming.metadata_bytes)?;
    let ServiceOptions { protect_threshold, metadata, selector } = options;
    let client = describe(caller);
    let update = UpdateService { service: service.clone(), protect_threshold, metadata, selector, client };
    submit(shared, caller, service, update).await.map(drop)
}

/// Deletes a service that has no instances.
pub(crate) async fn delete_service(shared: &Shared, caller: &Caller, service: &ServiceName) -> Result<(), Error> {
    authorize(shared, caller, Action::Write, service)?;
    let delete = DeleteService { service: service.clone(), client: describe(caller) };
    submit(shared, caller, service, delete).await.map(drop)
}

/// Replaces the health check and the metadata of a cluster.
pub(crate) async fn update_cluster(
    shared: &Shared,
    caller: &Caller,
    service: &ServiceName,
    name: &str,
    cluster: Cluster,
) -> Result<(), Error> {
    authorize(shared, caller, Action::Write, service)?;
    let name = names::cluster_name(name)?.to_owned();
    let limit = shared.settings.naming.metadata_bytes;
    names::check_metadata(&cluster.metadata, limit)?;
    names::check_size("healthChecker", cluster.path.len() + cluster.headers.len(), limit)?;
    probe::validate(&cluster).map_err(Error::Invalid)?;
    let change = SetCluster { service: service.clone(), name, cluster, client: describe(caller) };
    submit(shared, caller, service, change).await.map(drop)
}

/// A service with its clusters.
pub(crate) fn service(shared: &Shared, caller: &Caller, service: &ServiceName) -> Result<Option<Service>, Error> {
    authorize(shared, caller, Action::Read, service)?;
    Ok(registry::service(&caller.member.view(), service))
}

/// The services of a namespace, or of one of its groups, in order. An empty name is the default one.
pub(crate) fn services(
    shared: &Shared,
    caller: &Caller,
    namespace: &str,
    group: Option<&str>,
) -> Result<Vec<(ServiceName, Service)>, Error> {
    let namespace = names::namespace_or_default(namespace);
    let group = group.map(names::group_or_default);
    let resource = Resource::Naming { namespace, group: group.unwrap_or_default(), name: "" };
    auth::authorize(shared, caller, Action::Read, resource)?;
    let view = caller.member.view();
    Ok(registry::services(&view, Some(namespace), group).collect())
}

/// The number of services in a group, and the names of at most `size` of them behind the first `skipped` ones.
pub(crate) async fn service_page(
    shared: &Shared,
    caller: &Caller,
    namespace: &str,
    group: &str,
    skipped: usize,
    size: usize,
) -> Result<(usize, Vec<String>), Error> {
    let namespace = names::namespace_or_default(namespace);
    let group = names::group_or_default(group);
    auth::authorize(shared, caller, Action::Read, Resource::Naming { namespace, group, name: "" })?;
    let view = caller.member.view();
    let namespace = namespace.to_owned();
    let group = group.to_owned();
    let page = scan(move || {
        let (count, services) = registry::service_page(&view, &namespace, &group, skipped, size);
        (count, services.into_iter().map(|service| service.name).collect())
    });
    page.await.ok_or_else(|| Error::Unavailable("cannot list the services: retry".to_owned()))
}
