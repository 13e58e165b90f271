//! Routes the HTTP calls on configurations. Checks no name and no permission: `serve::config` does.

mod archive;
mod content;
mod history;
mod inspect;
mod listeners;
mod long_poll;
mod manifest;
mod shapes;
pub(crate) mod transfer;

use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, PRAGMA};
use axum::http::{HeaderName, HeaderValue};

use super::parameters::Paging;
use super::response::{self, JSON, JSON_UTF8, Refusal, Reply, Response};
use super::{Call, Version, console};
use crate::auth::{self, Action, Resource};
use crate::error::Error;
use crate::serve::config::{self, ConfigKey};

pub(super) async fn route(call: &Call) -> Reply {
    let response = route_by_path(call).await?;
    Ok(if call.version == Version::V1 { with_charset(response) } else { response })
}

async fn route_by_path(call: &Call) -> Reply {
    match call.route() {
        (_, "/v1/cs/configs") => route_by_parameters(call).await,
        ("POST", "/v1/cs/configs/listener") => long_poll::answer(call).await,
        ("GET", "/v2/cs/config" | "/v3/client/cs/config") => content::query(call).await,
        ("POST", "/v2/cs/config" | "/v3/admin/cs/config") => content::publish(call).await,
        ("DELETE", "/v2/cs/config" | "/v3/admin/cs/config") => content::remove(call).await,
        ("DELETE", "/v3/admin/cs/config/batch") => content::remove_by_ids(call).await,
        ("DELETE", "/v3/admin/cs/config/beta") => content::stop_beta(call).await,
        ("GET", "/v3/admin/cs/config") => inspect::detail(call).await,
        ("GET", "/v3/admin/cs/config/beta") => inspect::beta(call).await,
        ("GET", "/v1/cs/configs/catalog") => inspect::catalog(call).await,
        ("GET", "/v2/cs/config/searchDetail" | "/v3/admin/cs/config/list") => inspect::search(call).await,
        ("GET", "/v1/cs/history/configs" | "/v2/cs/history/configs" | "/v3/admin/cs/history/configs") => {
            inspect::names(call).await
        }
        ("GET", "/v1/cs/capacity" | "/v3/admin/cs/capacity") => inspect::capacity(call),
        ("POST", "/v1/cs/capacity" | "/v3/admin/cs/capacity") => Err(Refusal::invalid(
            "quotas of groups and namespaces are not supported: set nacos.quota_bytes in the configuration file",
        )),
        ("GET", "/v3/admin/cs/config/export") => transfer::export(call).await,
        ("POST", "/v3/admin/cs/config/import") => transfer::import(call).await,
        ("POST", "/v3/admin/cs/config/clone") => transfer::clone(call).await,
        ("GET", "/v1/cs/history") if call.parameters.get("search").is_some() => history::list(call).await,
        ("GET", "/v2/cs/history/list" | "/v3/admin/cs/history/list") => history::list(call).await,
        ("GET", "/v1/cs/history" | "/v2/cs/history" | "/v2/cs/history/detail" | "/v3/admin/cs/history") => {
            history::one(call).await
        }
        ("GET", "/v1/cs/history/previous" | "/v2/cs/history/previous" | "/v3/admin/cs/history/previous") => {
            history::previous(call).await
        }
        ("GET", "/v1/cs/configs/listener" | "/v3/admin/cs/config/listener") => listeners::of_config(call),
        ("GET", "/v1/cs/listener" | "/v3/admin/cs/listener") => listeners::at_address(call),
        (
            "GET",
            "/v1/cs/metrics/cluster"
            | "/v1/cs/metrics/current"
            | "/v3/admin/cs/metrics/cluster"
            | "/v3/admin/cs/metrics/ip",
        ) => listeners::client_metrics(call).await,
        ("GET", "/v1/cs/health") => console::check_readiness(call).await.map(|()| response::text("UP")),
        _ => Ok(response::unknown_path(call)),
    }
}

/// API v1 selects most calls on configurations by a parameter.
async fn route_by_parameters(call: &Call) -> Reply {
    let has = |name: &str, value: &str| call.parameters.text(name) == value;
    match call.method.as_str() {
        "GET" if has("show", "all") => inspect::detail(call).await,
        "GET" if has("search", "accurate") || has("search", "blur") => inspect::search(call).await,
        "GET" if has("export", "true") || has("exportV2", "true") => transfer::export(call).await,
        "GET" if has("beta", "true") => inspect::beta(call).await,
        "GET" => content::query(call).await,
        "POST" if has("import", "true") => transfer::import(call).await,
        "POST" if has("clone", "true") => transfer::clone(call).await,
        "POST" => content::publish(call).await,
        "DELETE" if has("delType", "ids") => content::remove_by_ids(call).await,
        "DELETE" if has("beta", "true") => content::stop_beta(call).await,
        "DELETE" => content::remove(call).await,
        _ => Ok(response::unknown_path(call)),
    }
}

/// The namespace of a call. Some calls of API v2 keep the name of v1, so each API takes both.
fn namespace(call: &Call) -> &str {
    let (usual, other) =
        if call.version == Version::V1 { ("tenant", "namespaceId") } else { ("namespaceId", "tenant") };
    call.parameters.get(usual).unwrap_or_else(|| call.parameters.text(other))
}

/// The name of the parameter with the group.
fn group_parameter(call: &Call) -> &'static str {
    if call.version == Version::V3 { "groupName" } else { "group" }
}

/// The configuration that a call names.
fn key(call: &Call) -> Result<ConfigKey, Refusal> {
    let data_id = call.parameters.required("dataId")?;
    Ok(ConfigKey::new(namespace(call), call.parameters.required(group_parameter(call))?, data_id))
}

/// The parameter `ids`. It needs a login, because an unknown ID has no permission to check.
fn ids(call: &Call) -> Result<Vec<u64>, Refusal> {
    auth::authorize(&call.shared, &call.caller, Action::Read, Resource::Any)?;
    call.parameters.numbers("ids", call.shared.settings.http.max_zip_entries)
}

/// The refusal of a call by IDs. A user without the permission may not learn the name of the configuration.
fn without_names(error: Error) -> Error {
    match error {
        Error::Denied(_) => {
            Error::Denied("authorization failed! The user lacks the permission for one of the IDs".to_owned())
        }
        other => other,
    }
}

/// The author that a call states.
fn source_user(call: &Call) -> String {
    call.parameters.get("src_user").unwrap_or_else(|| call.parameters.text("srcUser")).to_owned()
}

fn range(paging: Paging) -> config::Paging {
    config::Paging { number: paging.number, size: paging.size }
}

/// Sets a header whose value may come from a client. `name` is in lower case.
fn set_header(response: &mut Response, name: &'static str, value: &str) -> Result<(), Error> {
    let value = HeaderValue::from_str(value)
        .map_err(|_| Error::Invalid(format!("the value of the header {name} contains a control character")))?;
    response.headers_mut().insert(HeaderName::from_static(name), value);
    Ok(())
}

/// Names the charset of JSON, as Nacos does for configurations. Without it, older HTTP libraries read ISO-8859-1.
fn with_charset(mut response: Response) -> Response {
    if let Some(content_type) = response.headers_mut().get_mut(CONTENT_TYPE).filter(|value| **value == JSON) {
        *content_type = HeaderValue::from_static(JSON_UTF8);
    }
    response
}

/// Forbids proxies to keep the response.
fn uncached(mut response: Response) -> Response {
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache,no-store"));
    response.headers_mut().insert(PRAGMA, HeaderValue::from_static("no-cache"));
    response
}
