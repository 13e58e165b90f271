//! Calls about the services and instances of the old servers.

use std::collections::BTreeMap;

use hyper::Method;
use registry::{Address, ServiceName};
use serde_json::json;

use super::{Api, Source};
use crate::migration::answers::{
    CatalogService, Envelope, Hosts, Instance, ListedService, Name, Overview, Page, Service,
};
use crate::migration::client::{Call, Failure};
use crate::serve::naming::grouped_name;
use crate::tables::namespaces::shown_id;

const SERVICE_PAGE: &str = "10000";
/// Lists with instances have no order, so one page holds them all.
const INSTANCE_PAGE: &str = "1000000";
/// The code in the answer to the beat of a registered instance.
const BEAT_ACCEPTED: u64 = 10_200;

/// A request about one instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Register,
    Beat,
    Deregister,
    /// Removes the marks of a copy from the metadata that an operator has set for its address.
    Unmark,
}

impl Source {
    pub(crate) async fn services(&self, namespace: &str) -> Result<Vec<ServiceName>, Failure> {
        let query = [
            ("namespaceId", shown_id(namespace)),
            ("withInstances", "false"),
            (self.choose("hasIpCount", "ignoreEmptyService"), "false"),
            ("pageSize", SERVICE_PAGE),
        ];
        let names = self.list(self.choose("/v1/ns/catalog/services", "/v3/admin/ns/service/list"), &query).await?;
        Ok(names.iter().map(|Name { group, name }| ServiceName::new(shown_id(namespace), group, name)).collect())
    }

    /// All services of a namespace with all their instances, in one request. `None` if the server lacks or refuses this list.
    pub(crate) async fn overviews(&self, namespace: &str) -> Result<Option<Vec<(ServiceName, Overview)>>, Failure> {
        let namespace = shown_id(namespace);
        let query = [
            ("namespaceId", namespace),
            ("withInstances", "true"),
            (self.choose("hasIpCount", "ignoreEmptyService"), "false"),
            ("pageNo", "1"),
            ("pageSize", INSTANCE_PAGE),
        ];
        let answer =
            self.client.get(self.choose("/v1/ns/catalog/services", "/v3/admin/ns/service/list"), &query).await?;
        let listed: Result<Option<Vec<ListedService>>, Failure> = match self.api {
            Api::V1 => answer.json(),
            Api::V3 => self
                .unwrap::<Page<ListedService>>(&answer)
                .map(|page| (page.items.len() == page.total).then_some(page.items)),
        };
        let named =
            |one: ListedService| (ServiceName::new(namespace, &one.group_name, &one.service_name), Overview::from(one));
        match listed {
            Err(Failure::Refused(_)) => Ok(None),
            listed => Ok(listed?.map(|all| all.into_iter().map(named).collect())),
        }
    }

    /// A service with all its instances, also the disabled ones.
    pub(crate) async fn service(&self, name: &ServiceName) -> Result<(Service, Vec<Instance>), Failure> {
        let namespace = ("namespaceId", name.namespace.as_str());
        let grouped = grouped_name(name);
        let apart = [namespace, ("groupName", name.group.as_str()), ("serviceName", name.name.as_str())];
        let joined = [namespace, ("groupName", name.group.as_str()), ("serviceName", grouped.as_str())];
        let mut instances: Vec<Instance> = Vec::new();

        if self.api == Api::V3 {
            let service: Service = self.read("/v3/admin/ns/service", &apart).await?;
            for cluster in service.cluster_map.keys() {
                let query = [&apart[..], &[("clusterName", cluster.as_str())]].concat();
                instances.extend(self.read::<Vec<Instance>>("/v3/admin/ns/instance/list", &query).await?);
            }
            return Ok((service, instances));
        }

        let answer = self.client.get("/v1/ns/catalog/service", &joined).await?;
        if answer.is_absent() {
            // `rnacos` has only the routes of clients.
            return Ok((self.read("/v1/ns/service", &joined).await?, self.hosts(name).await?));
        }

        let CatalogService { mut service, clusters } = answer.json()?;
        for cluster in clusters {
            let page = [("clusterName", cluster.name.as_str()), ("pageNo", "1"), ("pageSize", INSTANCE_PAGE)];
            let page: Page<Instance> = self.read("/v1/ns/catalog/instances", &[joined, page].concat()).await?;
            if page.items.len() != page.total {
                let listed = page.items.len();
                let total = page.total;
                return Err(Failure::refused(format!("the server lists {listed} of {total} instances")));
            }
            instances.extend(page.items);
            service.cluster_map.insert(cluster.name.clone(), cluster);
        }

        if instances.is_empty() {
            // Only v2 tells the kind of an empty service. Nacos 1 has neither v2 nor kinds.
            let answer = self.client.get("/v2/ns/service", &apart).await?;
            if !answer.is_absent() {
                service.ephemeral = answer.json::<Envelope<Service>>()?.data.ephemeral;
            }
        }
        Ok((service, instances))
    }

    /// The instances that the server's clients get: the enabled ones.
    pub(crate) async fn hosts(&self, name: &ServiceName) -> Result<Vec<Instance>, Failure> {
        let grouped = grouped_name(name);
        let query = [("namespaceId", name.namespace.as_str()), ("serviceName", &grouped), ("healthyOnly", "false")];
        self.client.get("/v1/ns/instance/list", &query).await?.json().map(|Hosts { hosts }| hosts)
    }

    /// Sends a beat, and returns the interval of the HTTP instance at an address, if there is one. Lists come from a cache, but this does not.
    pub(crate) async fn beat_milliseconds(
        &self,
        service: &ServiceName,
        address: &Address,
    ) -> Result<Option<u64>, Failure> {
        let grouped = grouped_name(service);
        let port = address.port.to_string();
        let query = [
            ("namespaceId", service.namespace.as_str()),
            ("groupName", &service.group),
            ("serviceName", &grouped),
            ("clusterName", &address.cluster),
            ("ip", &address.ip),
            ("port", &port),
        ];
        let answer: serde_json::Value =
            self.client.call(Call::new(&Method::PUT, "/v1/ns/instance/beat", &query)).await?.json()?;
        Ok(if answer["code"] == BEAT_ACCEPTED { answer["clientBeatInterval"].as_u64() } else { None })
    }

    async fn unmark(&self, service: &ServiceName, address: &Address, is_ephemeral: bool) -> Result<(), Failure> {
        let grouped = grouped_name(service);
        let namespace = ("namespaceId", service.namespace.as_str());
        let group = ("groupName", service.group.as_str());
        let apart = [namespace, group, ("serviceName", service.name.as_str())];
        // Nacos 1 keeps no metadata of operators, and would remove the marks from the copy itself.
        if self.api == Api::V1 && self.client.get("/v2/ns/service", &apart).await?.is_absent() {
            return Ok(());
        }
        let instances = json!([{"ip": address.ip, "port": address.port, "clusterName": address.cluster}]).to_string();
        let marks = BTreeMap::from(crate::bridge::MARKS.map(|key| (key, "")));
        let marks = json!(marks).to_string();
        let query = [
            namespace,
            group,
            ("serviceName", if self.api == Api::V1 { grouped.as_str() } else { service.name.as_str() }),
            ("consistencyType", if is_ephemeral { "ephemeral" } else { "persist" }),
            ("instances", instances.as_str()),
            ("metadata", marks.as_str()),
        ];
        let path = self.choose("/v1/ns/instance/metadata/batch", "/v3/admin/ns/instance/metadata/batch");
        self.client.call(Call::new(&Method::DELETE, path, &query)).await?.body().map(drop)
    }

    pub(crate) async fn send(
        &self,
        verb: Verb,
        service: &ServiceName,
        instance: &registry::Instance,
        is_ephemeral: bool,
    ) -> Result<(), Failure> {
        let registry::Instance { address, weight, metadata, .. } = instance;
        let grouped = grouped_name(service);
        let port = address.port.to_string();
        let shown_weight = weight.to_string();

        let (method, path, name, value) = match verb {
            Verb::Register => (Method::POST, "/v1/ns/instance", "metadata", json!(metadata)),
            Verb::Deregister => (Method::DELETE, "/v1/ns/instance", "metadata", json!({})),
            Verb::Unmark => return self.unmark(service, address, is_ephemeral).await,
            // A server that has just lost the instance makes a new one of the beat. That one must have its origin too.
            Verb::Beat => {
                let origin = [crate::bridge::ORIGIN, crate::bridge::ENSEMBLE]
                    .into_iter()
                    .filter_map(|key| metadata.get_key_value(key));
                let beat = json!({"ip": address.ip, "port": address.port, "cluster": address.cluster, "weight": weight,
                    "serviceName": grouped, "metadata": origin.collect::<BTreeMap<_, _>>()});
                (Method::PUT, "/v1/ns/instance/beat", "beat", beat)
            }
        };

        let value = value.to_string();
        let parameters = [
            ("namespaceId", service.namespace.as_str()),
            ("groupName", &service.group),
            ("serviceName", &grouped),
            ("clusterName", &address.cluster),
            ("ip", &address.ip),
            ("port", &port),
            ("weight", &shown_weight),
            ("ephemeral", if is_ephemeral { "true" } else { "false" }),
            (name, &value),
        ];
        self.client.call(Call::new(&method, path, &parameters)).await?.body().map(drop)
    }
}
