//! Serves the query, publication and removal of a configuration.

use std::time::{Duration, UNIX_EPOCH};

use axum::http::StatusCode;
use serde::Serialize;

use super::{ids, key, set_header, source_user, uncached, with_charset, without_names};
use crate::error::Error;
use crate::serve::config::{self, Config, Details, Publication, Variant};
use crate::serve::http::parameters::encode;
use crate::serve::http::response::{self, JSON, Refusal, Reply, TEXT};
use crate::serve::http::{Call, Version};

pub(super) async fn query(call: &Call) -> Reply {
    let found = config::query(&call.shared, &call.caller, &key(call)?, call.parameters.text("tag")).await?;
    let response = match (found, call.version) {
        (Some(config), Version::V3) => response::success(&Queried::new(&config)),
        (Some(config), _) => with_headers(call, config)?,
        (None, Version::V1) => {
            response::with_status(StatusCode::NOT_FOUND, response::bytes(JSON, format!("{}\n", Error::NoConfig)))
        }
        (None, Version::V2) => Refusal::from(Error::NoConfig).into_response(Version::V2),
        // Here Nacos reports the absence only by the code.
        (None, Version::V3) => response::envelope(20_004, Some("resource not found"), &()),
    };
    Ok(uncached(response))
}

/// The content, with its attributes in headers.
fn with_headers(call: &Call, mut config: Config) -> Reply {
    let content = std::mem::take(&mut config.content);
    let mut response = match (call.version, config.details.kind.as_str()) {
        (Version::V1, "json") => response::bytes(JSON, content),
        // HTML and XML are plain text too, so that a browser runs no script of a configuration.
        (Version::V1, _) => response::bytes(TEXT, content),
        _ => with_charset(response::success(&content)),
    };

    set_header(&mut response, "content-md5", &config.md5)?;
    set_header(
        &mut response,
        "config-type",
        if config.details.kind.is_empty() { "text" } else { &config.details.kind },
    )?;
    let modified = UNIX_EPOCH + Duration::from_millis(config.modified_milliseconds);
    set_header(&mut response, "last-modified", &httpdate::fmt_http_date(modified))?;

    if !config.details.encrypted_data_key.is_empty() {
        set_header(&mut response, "encrypted-data-key", &config.details.encrypted_data_key)?;
    }
    if config.is_beta() {
        set_header(&mut response, "isbeta", "true")?;
    }
    if let Some(tag) = config.tag() {
        set_header(&mut response, "tag", &encode(tag))?;
    }
    Ok(response)
}

/// The answer of API v3, which has the fields of the gRPC response.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Queried<'a> {
    result_code: u32,
    error_code: u32,
    success: bool,
    content: &'a str,
    content_type: &'a str,
    md5: &'a str,
    encrypted_data_key: &'a str,
    last_modified: u64,
    beta: bool,
    tag: Option<String>,
}

impl Queried<'_> {
    fn new(config: &Config) -> Queried<'_> {
        Queried {
            result_code: 200,
            error_code: 0,
            success: true,
            content: &config.content,
            content_type: &config.details.kind,
            md5: &config.md5,
            encrypted_data_key: &config.details.encrypted_data_key,
            last_modified: config.modified_milliseconds,
            beta: config.is_beta(),
            tag: config.tag().map(encode),
        }
    }
}

pub(super) async fn publish(call: &Call) -> Reply {
    let parameters = &call.parameters;
    let text = |name: &str| parameters.text(name).to_owned();
    // Nacos reads only the headers. To ignore such a parameter would publish to all clients, or without the comparison.
    let condition = |name: &str| match call.headers.get(name) {
        Some(value) if !value.is_empty() => String::from_utf8_lossy(value.as_bytes()).into_owned(),
        _ => text(name),
    };

    let publication = Publication {
        key: key(call)?,
        content: parameters.required("content")?.to_owned(),
        details: Details {
            kind: text("type"),
            app_name: text("appName"),
            description: text("desc"),
            config_tags: parameters.or("config_tags", parameters.text("configTags")).to_owned(),
            usage: text("use"),
            effect: text("effect"),
            schema: text("schema"),
            encrypted_data_key: text("encryptedDataKey"),
        },
        tag: text("tag"),
        beta_addresses: condition("betaIps"),
        cas_md5: condition("casMd5"),
        source_user: source_user(call),
    };

    config::publish(&call.shared, &call.caller, publication).await?;
    Ok(call.data(&true))
}

pub(super) async fn remove(call: &Call) -> Reply {
    config::remove(&call.shared, &call.caller, &key(call)?, &Variant::of_tag(call.parameters.text("tag"))).await?;
    Ok(call.data(&true))
}

pub(super) async fn remove_by_ids(call: &Call) -> Reply {
    call.parameters.required("ids")?;
    config::remove_by_ids(&call.shared, &call.caller, &ids(call)?).await.map_err(without_names)?;
    Ok(call.wrapped(None, &true))
}

pub(super) async fn stop_beta(call: &Call) -> Reply {
    config::remove(&call.shared, &call.caller, &key(call)?, &Variant::Beta).await?;
    Ok(call.wrapped(Some("stop beta ok"), &true))
}
