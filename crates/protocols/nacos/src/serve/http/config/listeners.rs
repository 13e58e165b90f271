//! Serves the lists of listeners, and the clients' own reports. Sees only the clients of this member.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};

use super::shapes::optional;
use super::{group_parameter, key, namespace};
use crate::auth::{self, Action, Resource};
use crate::serve::config::{self, ConfigKey};
use crate::serve::grpc::Push;
use crate::serve::http::response::{Refusal, Reply, Response};
use crate::serve::http::{Call, Version};

/// The MD5 that each listening address has of one configuration.
pub(super) fn of_config(call: &Call) -> Reply {
    let listeners = config::listeners_of(&call.shared, &call.caller, &key(call)?)?;
    Ok(statuses(call, "config", listeners.into_iter().map(|listener| (listener.address, listener.md5)).collect()))
}

/// The MD5 that one address has of each configuration.
pub(super) fn at_address(call: &Call) -> Reply {
    let is_all = call.parameters.flag("all")?.unwrap_or(false);
    let namespace = (!is_all).then(|| namespace(call));
    let listeners = config::listeners_at(&call.shared, &call.caller, call.parameters.required("ip")?, namespace)?;
    let md5s = listeners.into_iter().map(|listener| (group_key(call, &listener.key), listener.md5));
    Ok(statuses(call, "ip", md5s.collect()))
}

fn group_key(call: &Call, key: &ConfigKey) -> String {
    key.group_key(optional(&key.namespace).unwrap_or(if call.version == Version::V3 { "public" } else { "" }))
}

fn statuses(call: &Call, query_type: &'static str, md5s: BTreeMap<String, String>) -> Response {
    #[derive(Serialize)]
    #[serde(untagged, rename_all_fields = "camelCase")]
    enum Statuses {
        /// The misspelling is that of Nacos.
        V1 {
            collect_status: u32,
            lisenters_groupkey_status: BTreeMap<String, String>,
        },
        V3 {
            query_type: &'static str,
            listeners_status: BTreeMap<String, String>,
        },
    }
    call.data(&match call.version {
        Version::V3 => Statuses::V3 { query_type, listeners_status: md5s },
        Version::V1 | Version::V2 => Statuses::V1 { collect_status: 200, lisenters_groupkey_status: md5s },
    })
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct MetricsRequest<'a> {
    metrics_keys: Vec<MetricsKey<'a>>,
}

#[derive(Serialize)]
struct MetricsKey<'a> {
    #[serde(rename = "type")]
    kind: &'static str,
    key: &'a str,
}

#[derive(Deserialize)]
struct MetricsResponse {
    metrics: BTreeMap<String, String>,
}

/// Asks the clients at an address for their cached copies of a configuration. A client that does not answer in time is left out.
pub(super) async fn client_metrics(call: &Call) -> Reply {
    auth::authorize(&call.shared, &call.caller, Action::Read, Resource::Admin)?;
    let address: IpAddr =
        call.parameters.required("ip")?.parse().map_err(|_| Refusal::invalid("parameter 'ip' is not an IP address"))?;

    let group = call.parameters.text(group_parameter(call));
    let data_id = call.parameters.text("dataId");
    let key = ConfigKey::new(namespace(call), group, data_id).group_key(namespace(call));
    let kinds: &[&str] = if data_id.is_empty() { &[] } else { &["cacheData", "snapshotData"] };
    let request = MetricsRequest { metrics_keys: kinds.iter().map(|&kind| MetricsKey { kind, key: &key }).collect() };
    let push = Push::new("ClientConfigMetricRequest", "config", &request);

    let deadline = Instant::now() + call.shared.settings.connection.push_timeout;
    let mut metrics = BTreeMap::new();
    for session in call.shared.sessions.all() {
        // Only Java clients acknowledge this push. Other clients would lose their connection by its repetitions.
        let knows_request =
            session.client_version.starts_with("Nacos-Java-Client") && session.label("module") == Some("config");
        if session.address == address
            && knows_request
            && let Ok(Some(answer)) = timeout_at(deadline, session.deliver(push.clone())).await
            && let Ok(answer) = serde_json::from_slice::<MetricsResponse>(&answer)
        {
            metrics.extend(answer.metrics);
        }
    }
    Ok(call.data(&metrics))
}
