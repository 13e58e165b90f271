//! Routes of the catalog: services and instances as consoles list them, with disabled instances and without the protection threshold.

use registry::Listed;
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};

use super::services::{self, Detail};
use super::{clusters, input, scan};
use crate::error::{CLIENT_MEMORY, Error};
use crate::serve::http::response::{self, Reply};
use crate::serve::http::{Call, Version};
use crate::serve::naming;
use crate::wire::naming::Host;

const PAGE_SIZE: usize = 100;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Overviews {
    count: usize,
    service_list: Vec<Box<RawValue>>,
}

/// A page of the services whose name and group contain the given parts.
pub(super) async fn services(call: &Call) -> Reply {
    let parameters = &call.parameters;
    let version = call.version;
    let namespace = input::namespace(call).to_owned();
    let [name_part, group_part] = ["serviceNameParam", "groupNameParam"].map(|key| parameters.text(key).to_owned());
    let is_empty_hidden = parameters.flag("hasIpCount")?.or(parameters.flag("ignoreEmptyService")?) == Some(true);
    let has_hosts = parameters.flag("withInstances")? == Some(true);
    let paging = parameters.paging(PAGE_SIZE)?;

    scan(call, move |shared, caller| {
        let mut services = naming::services(shared, caller, &namespace, None)?;
        let view = shared.member.view();
        services.retain(|(name, _)| {
            name.name.contains(&name_part)
                && name.group.contains(&group_part)
                && (!is_empty_hidden || registry::publication_count(&view, name) > 0)
        });

        let page = paging.cut(services);
        let mut items = Vec::new();
        let mut bytes = 0;
        let limit = caller.member.share().limit();
        for (name, service) in page.page_items {
            let detail = Detail { instances: registry::instances(&view, &name), name, service };
            // As text, a service takes a tenth of the memory of its `Value`.
            let item = to_raw_value(&if has_hosts { detail.to_json(version, true) } else { overview(&detail) });
            let item = item.map_err(|error| Error::Internal(format!("cannot encode JSON: {error}")))?;
            bytes += item.get().len();
            if bytes > limit {
                let message = format!(
                    "the page has more than {limit} bytes: lower pageSize, or raise limits.client_memory_bytes"
                );
                return Err(Error::TooLarge(message).by_limit(CLIENT_MEMORY).into());
            }
            items.push(item);
        }

        Ok(match version {
            Version::V1 if has_hosts => response::json(&items),
            Version::V1 => response::json(&Overviews { count: page.total_count, service_list: items }),
            Version::V2 | Version::V3 => response::success(&paging.page(page.total_count, items)),
        })
    })
    .await
}

/// Nacos's `ServiceView`.
fn overview(detail: &Detail) -> Value {
    let all = detail.instances.len();
    let healthy = detail.instances.iter().filter(|one| one.instance.healthy).count();
    let is_protected = all > 0 && healthy as f64 / all as f64 <= f64::from(detail.service.protect_threshold);
    json!({
        "name": detail.name.name,
        "groupName": detail.name.group,
        "clusterCount": detail.clusters().len(),
        "ipCount": all,
        "healthyInstanceCount": healthy,
        "triggerFlag": is_protected.to_string(),
    })
}

pub(super) fn service(call: &Call) -> Reply {
    let detail = Detail::read(call)?;
    let clusters = detail.clusters().into_iter().map(|(name, cluster)| {
        json!({
            "serviceName": naming::grouped_name(&detail.name),
            "name": name,
            "healthChecker": clusters::checker(&cluster),
            "defaultPort": clusters::DEFAULT_CHECK_PORT,
            "defaultCheckPort": clusters::check_port(&cluster),
            "useIPPort4Check": cluster.check_port.is_none(),
            "metadata": cluster.metadata,
        })
    });
    let service = json!({
        "name": detail.name.name,
        "groupName": detail.name.group,
        "protectThreshold": services::threshold(&detail.service),
        "selector": services::selector(&detail.service),
        "metadata": detail.service.metadata,
    });
    Ok(response::json(&json!({"service": service, "clusters": clusters.collect::<Vec<_>>()})))
}

/// A page of instances, in the versions 1 and 2. Version 2 leaves out an empty list.
pub(super) fn instances(call: &Call) -> Reply {
    let healthy = call.parameters.flag("healthyOnly")?;
    let enabled = call.parameters.flag("enabledOnly")?;
    let hosts = hosts(call, |listed| {
        healthy.is_none_or(|wanted| listed.instance.healthy == wanted)
            && enabled.is_none_or(|wanted| listed.instance.enabled == wanted)
    })?;
    let page = call
        .parameters
        .paging(PAGE_SIZE)?
        .cut(hosts.into_iter().map(|host| Host { instance_id_generator: Some("simple"), ..host }));
    Ok(call.data(&match call.version {
        Version::V1 => json!({"count": page.total_count, "list": page.page_items}),
        _ if page.page_items.is_empty() => json!({"count": page.total_count}),
        _ => json!({"count": page.total_count, "instances": page.page_items}),
    }))
}

/// The instances for operators, in version 3.
pub(super) fn all_instances(call: &Call) -> Reply {
    let healthy_only = call.parameters.flag("healthyOnly")? == Some(true);
    Ok(call.data(&hosts(call, |listed| listed.instance.healthy || !healthy_only)?))
}

/// The wanted instances of the call's cluster, or of all clusters if it names none.
fn hosts(call: &Call, is_wanted: impl Fn(&Listed) -> bool) -> Result<Vec<Host>, response::Refusal> {
    let name = input::service(call)?;
    let cluster = input::cluster(call);
    let mut instances = naming::instances(&call.shared, &call.caller, &name)?;
    instances.retain(|listed| (cluster.is_empty() || listed.instance.address.cluster == cluster) && is_wanted(listed));
    Ok(instances.into_iter().map(|listed| Host::new(&name, listed)).collect())
}
