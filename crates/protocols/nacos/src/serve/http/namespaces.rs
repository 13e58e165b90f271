//! Serves the namespaces in the HTTP APIs v1, v2 and v3. Checks no name and no permission.

use axum::http::StatusCode;
use serde::Serialize;

use super::response::{self, Refusal, Reply, excerpt};
use super::{Call, Version};
use crate::error::Error;
use crate::serve::namespaces::{self, Namespace};

const ILLEGAL_NAMESPACE: i32 = 22_000;

/// The number of configurations that Nacos shows as every namespace's quota. It enforces none by default.
const SHOWN_QUOTA: u32 = 200;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Shown<'a> {
    namespace: &'a str,
    namespace_show_name: &'a str,
    namespace_desc: &'a str,
    quota: u32,
    config_count: usize,
    /// 0 is the public namespace, and 2 is one that a user created.
    #[serde(rename = "type")]
    kind: u8,
}

fn show(version: Version, namespace: &Namespace) -> Shown<'_> {
    let is_public = namespace.id.is_empty();
    Shown {
        namespace: if is_public && version == Version::V3 { "public" } else { &namespace.id },
        namespace_show_name: &namespace.name,
        namespace_desc: &namespace.description,
        quota: SHOWN_QUOTA,
        config_count: namespace.config_count,
        kind: if is_public { 0 } else { 2 },
    }
}

pub(super) async fn route(call: &Call) -> Reply {
    let parameters = &call.parameters;
    match call.route() {
        ("GET", "/v1/console/namespaces") if parameters.text("checkNamespaceIdExist") == "true" => {
            Ok(call.data(&exists(call, parameters.text("customNamespaceId")).await?))
        }
        ("GET", "/v3/admin/core/namespace/check") => {
            Ok(call.data(&u8::from(exists(call, parameters.required("namespaceId")?).await?)))
        }
        ("GET", "/v1/console/namespaces") if parameters.text("show") == "all" => get(call).await,
        ("GET", "/v1/console/namespaces" | "/v2/console/namespace/list" | "/v3/admin/core/namespace/list") => {
            list(call).await
        }
        (method, "/v1/console/namespaces" | "/v2/console/namespace" | "/v3/admin/core/namespace") => match method {
            "GET" => get(call).await,
            "POST" => create(call).await,
            "PUT" => update(call).await,
            "DELETE" => {
                namespaces::remove(&call.shared, &call.caller, parameters.required("namespaceId")?).await?;
                Ok(call.data(&true))
            }
            _ => Ok(response::unknown_path(call)),
        },
        _ => Ok(response::unknown_path(call)),
    }
}

async fn exists(call: &Call, id: &str) -> Result<bool, Error> {
    Ok(!id.is_empty() && namespaces::get(&call.shared, &call.caller, id).await?.is_some())
}

async fn list(call: &Call) -> Reply {
    let all = namespaces::list(&call.shared, &call.caller).await?;
    let shown: Vec<_> = all.iter().map(|namespace| show(call.version, namespace)).collect();
    Ok(call.wrapped(None, &shown))
}

async fn get(call: &Call) -> Reply {
    let id = call.parameters.text("namespaceId");
    let namespace = namespaces::get(&call.shared, &call.caller, id).await?.ok_or_else(|| absent(id))?;
    Ok(call.data(&show(call.version, &namespace)))
}

fn absent(id: &str) -> Error {
    Error::NoNamespace(format!("namespaceId [ {} ] not exist", excerpt(id)))
}

async fn create(call: &Call) -> Reply {
    let parameters = &call.parameters;
    let is_v1 = call.version == Version::V1;
    let id = parameters.text(if is_v1 { "customNamespaceId" } else { "namespaceId" }).trim();
    let name = parameters.required("namespaceName")?;
    let description = parameters.text("namespaceDesc");
    let is_created = namespaces::create(&call.shared, &call.caller, id, name, description).await.map_err(illegal)?;
    if !is_created && !is_v1 {
        return Err(illegal(Error::Invalid(format!("the namespaceId is existed, namespaceId: {id}"))));
    }
    Ok(call.data(&is_created))
}

async fn update(call: &Call) -> Reply {
    let parameters = &call.parameters;
    let is_v1 = call.version == Version::V1;
    let (id, name) = if is_v1 { ("namespace", "namespaceShowName") } else { ("namespaceId", "namespaceName") };
    let id = parameters.required(id)?;
    let name = parameters.required(name)?;
    let description = parameters.text("namespaceDesc");
    let is_updated = namespaces::update(&call.shared, &call.caller, id, name, description).await.map_err(illegal)?;
    if !is_updated && !is_v1 {
        return Err(absent(id).into());
    }
    Ok(call.data(&is_updated))
}

/// An invalid ID or name of a namespace has a code of its own.
fn illegal(error: Error) -> Refusal {
    match error {
        Error::Invalid(message) => Refusal::new(StatusCode::BAD_REQUEST, ILLEGAL_NAMESPACE, message),
        other => other.into(),
    }
}
