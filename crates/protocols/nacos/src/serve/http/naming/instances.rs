//! Routes of instances: registration, beats, queries, and changes by operators.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use axum::http::StatusCode;
use registry::{Instance, Metadata};
use serde_json::json;

use super::input::{self, JsonInstance};
use super::{code, ok};
use crate::serve::http::response::{self, Refusal, Reply};
use crate::serve::http::{Call, Version};
use crate::serve::naming::{self, InstanceUpdate, Intervals};
use crate::wire::naming::Host;

const BEAT_ACCEPTED: u32 = 10200;
/// The client registers again after this code.
const BEAT_UNKNOWN: u32 = 20404;

pub(super) async fn register(call: &Call) -> Reply {
    let service = input::service(call)?;
    let instance = Instance {
        weight: input::weight(call)?.unwrap_or(1.0),
        healthy: call.parameters.flag("healthy")?.unwrap_or(true),
        enabled: input::enabled(call)?.unwrap_or(true),
        metadata: input::metadata(call)?.unwrap_or_default(),
        ..Instance::new(input::address(call)?)
    };
    let is_ephemeral = call.parameters.flag("ephemeral")?.unwrap_or(true);
    naming::register(&call.shared, &call.caller, &service, instance, is_ephemeral).await?;
    Ok(ok(call))
}

/// Version 3 has one path for both.
pub(super) async fn register_or_beat(call: &Call) -> Reply {
    if call.parameters.flag("heartBeat")? != Some(true) {
        return register(call).await;
    }
    call.shared.counters.beats.fetch_add(1, Ordering::Relaxed);
    let service = input::service(call)?;
    let address = input::address(call)?;
    Ok(match naming::beat(&call.shared, &call.caller, &service, &address, None).await? {
        Some(_) => ok(call),
        None => response::json(&json!({"code": code::NO_INSTANCE, "message": "instance not found", "data": null})),
    })
}

pub(super) async fn deregister(call: &Call) -> Reply {
    let service = input::service(call)?;
    let address = input::address(call)?;
    naming::deregister(&call.shared, &call.caller, &service, address).await?;
    Ok(ok(call))
}

#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct BeatResponse {
    client_beat_interval: u64,
    code: u32,
    light_beat_enabled: bool,
}

/// A beat with the parameter `beat` registers an unknown instance. Version 2 also answers without its envelope.
pub(super) async fn beat(call: &Call) -> Reply {
    call.shared.counters.beats.fetch_add(1, Ordering::Relaxed);
    let service = input::service(call)?;
    let (address, instance) = match call.parameters.json::<JsonInstance>("beat")? {
        Some(beat) => {
            let address = beat.address(input::cluster(call))?;
            let weight = beat.weight.map_or(1.0, input::clamp_weight);
            let metadata = beat.metadata;
            (address.clone(), Some(Instance { weight, metadata, ..Instance::new(address) }))
        }
        None => (input::address(call)?, None),
    };
    let (code, client_beat_interval) =
        match naming::beat(&call.shared, &call.caller, &service, &address, instance).await? {
            Some(interval) => (BEAT_ACCEPTED, interval),
            None => (BEAT_UNKNOWN, Intervals::of(&Metadata::new()).beat_milliseconds),
        };
    Ok(response::json(&BeatResponse { client_beat_interval, code, light_beat_enabled: true }))
}

/// Sets the weight, the state and the metadata. An absent parameter stands for its default.
pub(super) async fn update(call: &Call) -> Reply {
    let service = input::service(call)?;
    let address = input::address(call)?;
    let update = InstanceUpdate {
        enabled: Some(input::enabled(call)?.unwrap_or(true)),
        weight: Some(input::weight(call)?.unwrap_or(1.0)),
        metadata: Some(input::metadata(call)?.unwrap_or_default()),
    };
    naming::update_instance(&call.shared, &call.caller, &service, address, update).await?;
    Ok(ok(call))
}

/// Sets only the given parameters. Version 2 answers like version 1.
pub(super) async fn patch(call: &Call) -> Reply {
    let service = input::service(call)?;
    let address = input::address(call)?;
    let update = InstanceUpdate {
        enabled: input::enabled(call)?,
        weight: input::weight(call)?,
        metadata: input::metadata(call)?,
    };
    naming::patch_instance(&call.shared, &call.caller, &service, address, update).await?;
    Ok(if call.version == Version::V3 { ok(call) } else { response::text("ok") })
}

/// Adds or removes metadata of the listed instances, or of all. Nacos takes an invalid list for all; here it is refused.
pub(super) async fn change_metadata(call: &Call, is_added: bool) -> Reply {
    let shared = &*call.shared;
    let caller = &call.caller;
    let service = input::service(call)?;
    call.parameters.required("metadata")?;
    let metadata = input::metadata(call)?.unwrap_or_default();
    let listed = call.parameters.json::<Vec<JsonInstance>>("instances")?.unwrap_or_default();
    let addresses = listed.iter().map(|instance| instance.address("")).collect::<Result<BTreeSet<_>, _>>()?;
    let addresses = Vec::from_iter(addresses);
    let changed = if is_added {
        naming::update_metadata(shared, caller, &service, addresses, metadata).await?
    } else {
        naming::remove_metadata(shared, caller, &service, addresses, metadata.into_keys().collect()).await?
    };
    let is_persistent = registry::service(&shared.member.view(), &service).is_some_and(|service| service.persistent);
    let kind = if is_persistent { "persist" } else { "ephemeral" };
    let updated = changed.iter().map(|address| format!("{address}:unknown:{}:{kind}", address.cluster));
    Ok(call.data(&json!({"updated": updated.collect::<Vec<_>>()})))
}

/// The list for clients of the versions 1 and 2.
pub(super) fn list(call: &Call) -> Reply {
    let service = input::service(call)?;
    let clusters = call.parameters.or("clusters", call.parameters.text("clusterName"));
    let healthy_only = call.parameters.flag("healthyOnly")?.unwrap_or(false);
    let mut list = naming::query(&call.shared, &call.caller, &service, clusters, healthy_only)?;
    list.name = naming::grouped_name(&service);
    Ok(call.data(&list))
}

/// The list for clients of version 3.
pub(super) fn list_hosts(call: &Call) -> Reply {
    let healthy_only = call.parameters.flag("healthyOnly")?.unwrap_or(false);
    let list = naming::query(&call.shared, &call.caller, &input::service(call)?, input::cluster(call), healthy_only)?;
    Ok(call.data(&list.hosts))
}

pub(super) fn get(call: &Call) -> Reply {
    let service = input::service(call)?;
    let address = input::address(call)?;
    let Some(listed) = naming::instance(&call.shared, &call.caller, &service, &address)? else {
        return Err(Refusal::new(StatusCode::NOT_FOUND, code::NOT_FOUND, "no matched ip found!"));
    };
    let service_key = match call.version {
        Version::V1 => "service",
        Version::V2 => "serviceName",
        Version::V3 => return Ok(call.data(&Host::new(&service, listed))),
    };
    Ok(call.data(&json!({
        service_key: naming::grouped_name(&service),
        "ip": address.ip,
        "port": address.port,
        "clusterName": address.cluster,
        "weight": listed.instance.weight,
        "healthy": listed.instance.healthy,
        "instanceId": naming::instance_id(&service, &listed.instance),
        "metadata": listed.instance.metadata,
    })))
}

/// The health of all instances. `key` is `NAMESPACE##GROUP@@SERVICE`, and the namespace is optional.
pub(super) fn statuses(call: &Call, key: &str) -> Reply {
    let (namespace, name) = key.split_once("##").unwrap_or(("", key));
    let instances = naming::instances(&call.shared, &call.caller, &naming::service_name(namespace, "", name)?)?;
    let statuses = instances.iter().map(|listed| format!("{}_{}", listed.instance.address, listed.instance.healthy));
    Ok(response::json(&json!({"ips": statuses.collect::<Vec<_>>()})))
}
