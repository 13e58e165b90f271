//! Routes of health checks: the check of a service's cluster, and the health of an instance without a check.

use axum::http::StatusCode;
use registry::{CheckKind, Cluster};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{code, input, ok};
use crate::error::Error;
use crate::serve::http::response::{Refusal, Reply, Response, SERVER_ERROR};
use crate::serve::http::{Call, Version};
use crate::serve::naming;

pub(super) const DEFAULT_CHECK_PORT: u32 = 80;
const DEFAULT_STATUS: u16 = 200;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Checker {
    #[serde(rename = "type")]
    kind: String,
    path: Option<String>,
    headers: Option<String>,
    expected_response_code: Option<u16>,
}

pub(super) async fn update(call: &Call) -> Reply {
    let parameters = &call.parameters;
    let service = input::service(call)?;
    let name = parameters.required("clusterName")?;
    let port = u32::from(parameters.required_number::<u16>("checkPort")?);
    parameters.required("useInstancePort4Check")?;
    let Some(checker) = parameters.json::<Checker>("healthChecker")? else {
        return Err(Refusal::invalid("Param 'healthChecker' is required."));
    };

    let mut cluster = Cluster {
        check_port: (parameters.flag("useInstancePort4Check")? == Some(false)).then_some(port),
        default_port: port,
        path: checker.path.unwrap_or_default(),
        headers: checker.headers.unwrap_or_default(),
        expected_status: checker.expected_response_code.unwrap_or(DEFAULT_STATUS).into(),
        metadata: input::metadata(call)?.unwrap_or_default(),
        ..Cluster::default()
    };
    cluster.set_check(match checker.kind.to_ascii_uppercase().as_str() {
        "TCP" => CheckKind::Tcp,
        "HTTP" => CheckKind::Http,
        "NONE" => CheckKind::None,
        kind => return Err(Refusal::invalid(format!("unsupported health check {kind:.40}: use TCP, HTTP or NONE"))),
    });

    naming::update_cluster(&call.shared, &call.caller, &service, name, cluster).await?;
    Ok(ok(call))
}

pub(super) async fn set_health(call: &Call) -> Reply {
    let service = input::service(call)?;
    let address = input::address(call)?;
    let Some(is_healthy) = call.parameters.flag("healthy")?.or(call.parameters.flag("valid")?) else {
        return Err(Refusal::invalid("Param 'healthy' is required."));
    };
    match naming::set_health(&call.shared, &call.caller, &service, address, is_healthy).await {
        Ok(()) => Ok(ok(call)),
        // The cluster has a health check.
        Err(Error::Invalid(message)) => {
            let code = if call.version == Version::V3 { code::HEALTH_CHECK_RUNNING } else { SERVER_ERROR };
            Err(Refusal::new(StatusCode::BAD_REQUEST, code, message))
        }
        Err(error) => Err(error.into()),
    }
}

/// The supported checks with their defaults.
pub(super) fn checkers(call: &Call) -> Response {
    let http = json!({"path": "", "headers": "", "expectedResponseCode": DEFAULT_STATUS});
    call.data(&json!({"TCP": {}, "HTTP": http, "NONE": {}}))
}

/// The check of a cluster, as [`update`] takes it.
pub(super) fn checker(cluster: &Cluster) -> Value {
    match cluster.check() {
        CheckKind::Tcp => json!({"type": "TCP"}),
        CheckKind::None => json!({"type": "NONE"}),
        CheckKind::Http => json!({
            "type": "HTTP",
            "path": cluster.path,
            "headers": cluster.headers,
            "expectedResponseCode": cluster.expected_status,
        }),
    }
}

/// The port that consoles show. It is not used while the check takes the instance's port.
pub(super) fn check_port(cluster: &Cluster) -> u32 {
    cluster.check_port.unwrap_or(if cluster.default_port == 0 { DEFAULT_CHECK_PORT } else { cluster.default_port })
}
