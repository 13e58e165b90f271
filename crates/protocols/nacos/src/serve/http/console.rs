//! Serves the probes and the server state, which need no login.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use plumbing::address::port_part;

use super::response::{self, Refusal, Reply, SERVER_ERROR};
use super::{Call, Version};
use crate::auth;

/// The version of Nacos whose APIs are served. Tools select their calls by it.
const NACOS_VERSION: &str = "2.5.1";

/// The paths that have the probes `liveness` and `readiness` below them.
const PROBES: [&str; 5] =
    ["/actuator/health", "/v1/console/health", "/v2/console/health", "/v3/console/health", "/v3/admin/core/state"];

/// Values of the state that are the same on every member. Quotas and aggregation are off, so their values are 0.
const FIXED_STATE: [(&str, &str); 18] = [
    ("version", NACOS_VERSION),
    ("startup_mode", "cluster"),
    ("auth_system_type", "nacos"),
    ("console_ui_enabled", "false"),
    ("login_page_enabled", "false"),
    ("datasource_platform", "conclave"),
    ("plugin_datasource_log_enabled", "false"),
    ("isCapacityLimitCheck", "false"),
    ("isManageCapacity", "false"),
    ("isHealthCheck", "true"),
    ("defaultClusterQuota", "0"),
    ("defaultGroupQuota", "0"),
    ("defaultMaxAggrCount", "0"),
    ("defaultMaxAggrSize", "0"),
    ("defaultMaxSize", "0"),
    ("maxHealthCheckFailCount", "0"),
    ("notifyConnectTimeout", "0"),
    ("notifySocketTimeout", "0"),
];

pub(super) async fn route(call: &Call) -> Reply {
    match call.route() {
        ("GET", "/actuator/health") => Ok(healthy(call)),
        ("GET", path) if is_probe(path, "/liveness") => Ok(healthy(call)),
        ("GET", path) if is_probe(path, "/readiness") => check_readiness(call).await.map(|()| healthy(call)),
        ("GET", "/v1/console/server/state" | "/v3/admin/core/state") => Ok(call.data(&state(call))),
        ("GET", "/v3/console/server/state") => Ok(response::json(&state(call))),
        (_, "/v1/ns/health/server") => Ok(greeting(call)),
        _ => Ok(response::unknown_path(call)),
    }
}

fn is_probe(path: &str, kind: &str) -> bool {
    path.strip_suffix(kind).is_some_and(|start| PROBES.contains(&start))
}

fn healthy(call: &Call) -> response::Response {
    if call.path.starts_with("/actuator/") {
        return response::json(&BTreeMap::from([("status", "UP")]));
    }
    if call.version == Version::V1 { response::text("OK") } else { response::success("ok") }
}

/// The message is that of Nacos, because scripts compare it.
fn greeting(call: &Call) -> response::Response {
    let services = registry::counts(&call.shared.member.view()).services;
    let port = call.shared.advice.main;
    let message = format!("Hello! I am Nacos-Naming and healthy! total services: {services}, local port:{port}");
    response::json(&BTreeMap::from([("msg", message)]))
}

/// A member without a quorum is ready, because it answers queries.
pub(super) async fn check_readiness(call: &Call) -> Result<(), Refusal> {
    let unavailable = |message: String| Refusal::new(StatusCode::SERVICE_UNAVAILABLE, SERVER_ERROR, message);
    if frontend::is_stopping(&call.shared.shutdown) {
        return Err(unavailable("the member is stopping: use another one".to_owned()));
    }
    call.caller.member.caught_up_soon().await.map_err(|error| unavailable(error.to_string()))?;
    Ok(())
}

fn state(call: &Call) -> BTreeMap<&'static str, Option<String>> {
    let shared = &*call.shared;
    let limits = &call.shared.settings.config;
    let has_login = auth::is_enabled(shared);
    // The port under which the client reaches the member. A proxy may have another one than the listener.
    let port = call.header("host").and_then(port_part);
    let values = [
        ("auth_enabled", has_login.to_string()),
        ("auth_admin_request", (has_login && !auth::has_administrator(shared)).to_string()),
        ("config_retention_days", limits.history_days.to_string()),
        ("maxContent", limits.max_content_bytes.to_string()),
        ("server_port", port.unwrap_or(8848).to_string()),
    ];
    let fixed = FIXED_STATE.map(|(name, value)| (name, value.to_owned()));
    fixed.into_iter().chain(values).map(|(name, value)| (name, Some(value))).chain([("function_mode", None)]).collect()
}
