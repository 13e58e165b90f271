//! Routes of services: their creation, settings and names.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use registry::{Cluster, Listed, Service, ServiceName};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{clusters, code, input, ok, scan};
use crate::auth::{self, Action, Resource};
use crate::serve::http::response::{self, Refusal, Reply, Response};
use crate::serve::http::{Call, Version};
use crate::serve::naming::{self, ServiceOptions};
use crate::wire::naming::Host;

const SELECTOR_TYPES: [&str; 2] = ["none", "label"];

/// A selector is stored and shown. It filters nothing, as in a Nacos without a CMDB.
#[derive(Deserialize)]
struct Selector {
    #[serde(rename = "type")]
    kind: String,
    expression: Option<String>,
}

fn options(call: &Call) -> Result<ServiceOptions, Refusal> {
    let selector = match call.parameters.json::<Selector>("selector")? {
        Some(selector) if !SELECTOR_TYPES.contains(&selector.kind.as_str()) => {
            let message = format!("unknown selector type {:.40}: use none or label", selector.kind);
            return Err(Refusal::new(StatusCode::BAD_REQUEST, code::SELECTOR, message));
        }
        Some(selector) if selector.kind == "label" => call.parameters.text("selector").to_owned(),
        _ => String::new(),
    };
    let protect_threshold = call.parameters.number("protectThreshold")?.unwrap_or(0.0);
    Ok(ServiceOptions { protect_threshold, metadata: input::metadata(call)?.unwrap_or_default(), selector })
}

pub(super) fn selector(service: &Service) -> Value {
    match serde_json::from_str::<Selector>(&service.selector) {
        Ok(Selector { kind, expression }) if kind == "label" => {
            json!({"type": kind, "contextType": "CMDB", "expression": expression})
        }
        _ => json!({"type": "none", "contextType": "NONE"}),
    }
}

/// The threshold with the digits that the operator gave. A plain widening turns 0.1 into 0.10000000149.
pub(super) fn threshold(service: &Service) -> f64 {
    service.protect_threshold.to_string().parse().unwrap_or_default()
}

pub(super) fn selector_types(call: &Call) -> Response {
    if call.version == Version::V1 { response::rest(None, &SELECTOR_TYPES) } else { call.data(&SELECTOR_TYPES) }
}

/// Version 1 creates only persistent services.
pub(super) async fn create(call: &Call) -> Reply {
    let name = input::service(call)?;
    let options = options(call)?;
    let is_ephemeral = call.version != Version::V1 && call.parameters.flag("ephemeral")? == Some(true);
    naming::create_service(&call.shared, &call.caller, &name, is_ephemeral, options).await?;
    Ok(ok(call))
}

pub(super) async fn update(call: &Call) -> Reply {
    let name = input::service(call)?;
    let options = options(call)?;
    if call.version == Version::V1 {
        call.parameters.required("protectThreshold")?;
    }
    naming::update_service(&call.shared, &call.caller, &name, options).await?;
    Ok(ok(call))
}

pub(super) async fn delete(call: &Call) -> Reply {
    let name = input::service(call)?;
    naming::delete_service(&call.shared, &call.caller, &name).await?;
    Ok(ok(call))
}

/// A service with all of its instances.
pub(super) struct Detail {
    pub(super) name: ServiceName,
    pub(super) service: Service,
    pub(super) instances: Vec<Listed>,
}

impl Detail {
    /// The service that the call names.
    pub(super) fn read(call: &Call) -> Result<Detail, Refusal> {
        let name = input::service(call)?;
        let Some(service) = naming::service(&call.shared, &call.caller, &name)? else {
            let namespace = &name.namespace;
            let grouped = naming::grouped_name(&name);
            let message = format!("service not found, namespace: {namespace}, serviceName: {grouped}");
            return Err(Refusal::new(StatusCode::BAD_REQUEST, code::NO_SERVICE, message));
        };
        Ok(Detail { instances: naming::instances(&call.shared, &call.caller, &name)?, name, service })
    }

    /// The clusters that have instances or settings.
    pub(super) fn clusters(&self) -> BTreeMap<String, Cluster> {
        let mut clusters = self.service.clusters.clone();
        for listed in &self.instances {
            clusters.entry(listed.instance.address.cluster.clone()).or_default();
        }
        clusters
    }

    /// Nacos's `ServiceDetailInfo`. Only version 3 calls the namespace `namespaceId`.
    pub(super) fn to_json(&self, version: Version, has_hosts: bool) -> Value {
        let mut hosts: BTreeMap<&str, Vec<Host>> = BTreeMap::new();
        if has_hosts {
            for listed in &self.instances {
                let host = Host { valid: Some(listed.instance.healthy), ..Host::new(&self.name, listed.clone()) };
                hosts.entry(&listed.instance.address.cluster).or_default().push(host);
            }
        }

        let clusters = self.clusters().into_iter().map(|(name, cluster)| {
            let described = json!({
                "clusterName": name,
                "healthChecker": clusters::checker(&cluster),
                "healthyCheckPort": clusters::check_port(&cluster),
                "useInstancePortForCheck": cluster.check_port.is_none(),
                "metadata": cluster.metadata,
                "hosts": hosts.get(name.as_str()),
            });
            (name, described)
        });

        let namespace_key = if version == Version::V3 { "namespaceId" } else { "namespace" };
        json!({
            namespace_key: self.name.namespace,
            "groupName": self.name.group,
            "serviceName": self.name.name,
            "ephemeral": !self.service.persistent,
            "protectThreshold": threshold(&self.service),
            "metadata": self.service.metadata,
            "selector": selector(&self.service),
            "clusterMap": clusters.collect::<BTreeMap<_, _>>(),
        })
    }
}

pub(super) fn get(call: &Call) -> Reply {
    let detail = Detail::read(call)?;
    if call.version != Version::V1 {
        return Ok(call.data(&detail.to_json(call.version, false)));
    }
    let clusters = detail.clusters().into_iter().map(
        |(name, cluster)| json!({"name": name, "healthChecker": clusters::checker(&cluster), "metadata": cluster.metadata}),
    );
    Ok(call.data(&json!({
        "namespaceId": detail.name.namespace,
        "groupName": detail.name.group,
        "name": detail.name.name,
        "protectThreshold": threshold(&detail.service),
        "metadata": detail.service.metadata,
        "selector": selector(&detail.service),
        "clusters": clusters.collect::<Vec<_>>(),
    })))
}

/// A page of the names in one group.
pub(super) async fn list(call: &Call) -> Reply {
    let namespace = input::namespace(call);
    let group = call.parameters.or("groupName", "DEFAULT_GROUP");
    let paging = call.parameters.paging(20)?;
    let (count, names) =
        naming::service_page(&call.shared, &call.caller, namespace, group, paging.offset(), paging.size).await?;
    let names_key = if call.version == Version::V1 { "doms" } else { "services" };
    Ok(call.data(&json!({"count": count, names_key: names})))
}

/// The names that contain `expr`, by namespace. Only an administrator searches all namespaces.
pub(super) async fn search(call: &Call) -> Reply {
    let namespace = call.parameters.get("namespaceId").map(str::to_owned);
    let part = call.parameters.text("expr").to_owned();
    scan(call, move |shared, caller| {
        let services = if let Some(namespace) = namespace {
            naming::services(shared, caller, &namespace, None)?
        } else {
            auth::authorize(shared, caller, Action::Read, Resource::Admin)?;
            registry::services(&shared.member.view(), None, None).collect()
        };
        let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (name, _) in services {
            let grouped = naming::grouped_name(&name);
            if grouped.contains(&part) {
                found.entry(name.namespace).or_default().push(grouped);
            }
        }
        let count: usize = found.values().map(Vec::len).sum();
        // Nacos 1 calls the list `services`, and later versions have this key.
        Ok(response::json(&json!({"count": count, "META-INF/services": found})))
    })
    .await
}
