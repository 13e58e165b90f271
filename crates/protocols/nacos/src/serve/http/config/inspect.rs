//! Serves the details of configurations, searches and counts, as consoles and tools ask for them. Changes nothing.

use axum::http::StatusCode;
use serde::Serialize;

use super::shapes::{Basic, Info, gray_rule, optional};
use super::{group_parameter, key, namespace, range};
use crate::auth::{self, Action, Resource};
use crate::error::Error;
use crate::serve::config::{self, Config, ConfigKey, Search, Variant};
use crate::serve::http::response::{self, JSON, Refusal, Reply};
use crate::serve::http::{Call, Version};

/// The attributes of a configuration in API v1.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Attributes<'a> {
    create_time: u64,
    modify_time: u64,
    create_user: Option<&'a str>,
    create_ip: &'a str,
    desc: Option<&'a str>,
    #[serde(rename = "use")]
    usage: Option<&'a str>,
    effect: Option<&'a str>,
    #[serde(rename = "type")]
    kind: &'a str,
    schema: Option<&'a str>,
    config_tags: Option<&'a str>,
}

fn attributes(config: &Config) -> Attributes<'_> {
    let details = &config.details;
    Attributes {
        create_time: config.created_milliseconds,
        modify_time: config.modified_milliseconds,
        // Nacos shows the author of the last change under these names.
        create_user: optional(&config.author.user),
        create_ip: &config.author.address,
        desc: optional(&details.description),
        usage: optional(&details.usage),
        effect: optional(&details.effect),
        kind: &details.kind,
        schema: optional(&details.schema),
        config_tags: optional(&details.config_tags),
    }
}

/// A configuration or a variant in API v3.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Detail<'a> {
    #[serde(flatten)]
    basic: Basic<'a>,
    content: &'a str,
    desc: Option<&'a str>,
    encrypted_data_key: &'a str,
    create_user: Option<&'a str>,
    create_ip: &'a str,
    config_tags: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gray_name: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gray_rule: Option<String>,
}

fn detail_v3(key: &ConfigKey, found: Option<&Config>, if_absent: &str) -> Reply {
    let config = found.ok_or_else(|| Error::NotFound(if_absent.to_owned()))?;
    Ok(response::success(&Detail {
        basic: Basic::new(key, config),
        content: &config.content,
        desc: optional(&config.details.description),
        encrypted_data_key: &config.details.encrypted_data_key,
        create_user: optional(&config.author.user),
        create_ip: &config.author.address,
        config_tags: optional(&config.details.config_tags),
        gray_name: optional(&config.variant),
        gray_rule: gray_rule(config),
    }))
}

/// A configuration with its type, in the APIs v1 and v2.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Typed<'a> {
    #[serde(flatten)]
    info: Info<'a>,
    #[serde(rename = "type")]
    kind: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    beta_ips: Option<&'a str>,
}

pub(super) async fn detail(call: &Call) -> Reply {
    #[derive(Serialize)]
    struct All<'a> {
        #[serde(flatten)]
        info: Info<'a>,
        #[serde(flatten)]
        attributes: Attributes<'a>,
    }
    let key = key(call)?;
    let found = config::detail(&call.shared, &call.caller, &key, &Variant::Formal).await?;
    if call.version == Version::V3 {
        return detail_v3(&key, found.as_ref(), "config data not exist");
    }
    // Nacos reports the absence by an empty body with status 200.
    let Some(config) = found else { return Ok(response::bytes(JSON, "")) };
    Ok(response::json(&All { info: Info::new(&key, &config), attributes: attributes(&config) }))
}

pub(super) async fn catalog(call: &Call) -> Reply {
    let found = config::detail(&call.shared, &call.caller, &key(call)?, &Variant::Formal).await?;
    Ok(response::rest(None, &found.as_ref().map(attributes)))
}

pub(super) async fn beta(call: &Call) -> Reply {
    let key = key(call)?;
    let found = config::detail(&call.shared, &call.caller, &key, &Variant::Beta).await?;
    if call.version == Version::V3 {
        return detail_v3(&key, found.as_ref(), "the configuration has no beta variant");
    }
    let shown = found.as_ref().map(|config| Typed {
        info: Info { encrypted_data_key: optional(&config.details.encrypted_data_key), ..Info::new(&key, config) },
        kind: None,
        beta_ips: Some(config.beta_addresses.as_str()),
    });
    Ok(response::rest(Some("query beta ok"), &shown))
}

/// The filter that the parameters of a search or an export describe.
pub(super) fn filter(call: &Call) -> Search {
    let parameters = &call.parameters;
    let either = |name: &str, other: &str| parameters.or(name, parameters.text(other)).to_owned();
    Search {
        namespace: namespace(call).to_owned(),
        group: parameters.text(group_parameter(call)).to_owned(),
        data_id: parameters.text("dataId").to_owned(),
        app_name: parameters.text("appName").to_owned(),
        config_tags: either("config_tags", "configTags"),
        kinds: either("types", "type"),
        content: either("config_detail", "configDetail"),
        is_blurred: parameters.or("search", "blur") == "blur",
    }
}

pub(super) async fn search(call: &Call) -> Reply {
    let filter = filter(call);
    let paging = call.parameters.paging(100)?;
    let is_blurred = filter.is_blurred;
    let found = config::search(&call.shared, &call.caller, filter, range(paging)).await?;
    if call.version == Version::V3 {
        let items: Vec<_> = found.items.iter().map(|(key, config)| Basic::new(key, config)).collect();
        return Ok(response::success(&paging.page(found.total, items)));
    }
    let items = found.items.iter().map(|(key, config)| {
        let encrypted_data_key =
            Some(config.details.encrypted_data_key.as_str()).filter(|text| is_blurred || !text.is_empty());
        let info = Info { md5: None, encrypted_data_key, ..Info::new(key, config) };
        Typed { info, kind: Some(config.details.kind.as_str()), beta_ips: None }
    });
    // API v2 does not wrap this page.
    Ok(response::json(&paging.page(found.total, items.collect::<Vec<_>>())))
}

/// All configurations of a namespace, without their content.
pub(super) async fn names(call: &Call) -> Reply {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Dated<'a> {
        #[serde(flatten)]
        typed: Typed<'a>,
        last_modified: u64,
    }
    let filter = Search { namespace: namespace(call).to_owned(), ..Search::default() };
    let found = config::search(&call.shared, &call.caller, filter, config::Paging::ALL).await?;
    if call.version == Version::V3 {
        return Ok(call.data(&found.items.iter().map(|(key, config)| Basic::new(key, config)).collect::<Vec<_>>()));
    }
    let items = found.items.iter().map(|(key, config)| {
        let info = Info { content: None, encrypted_data_key: None, ..Info::new(key, config) };
        let typed = Typed { info, kind: Some(config.details.kind.as_str()), beta_ips: None };
        Dated { typed, last_modified: config.modified_milliseconds }
    });
    Ok(call.data(&items.collect::<Vec<_>>()))
}

/// The number of configurations in a namespace, or in a group of the public namespace. Neither has a quota.
pub(super) fn capacity(call: &Call) -> Reply {
    #[derive(Default, Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Capacity<'a> {
        id: &'static str,
        #[serde(skip_serializing_if = "Option::is_none")]
        group: Option<&'a str>,
        #[serde(skip_serializing_if = "Option::is_none")]
        tenant: Option<&'a str>,
        quota: i32,
        usage: usize,
        max_size: usize,
        max_aggr_count: u32,
        max_aggr_size: u32,
        gmt_create: Option<u64>,
        gmt_modified: Option<u64>,
    }

    let tenant = optional(namespace(call));
    let group = if tenant.is_none() { call.parameters.get(group_parameter(call)) } else { None };
    if tenant.is_none() && group.is_none() {
        if call.version == Version::V1 {
            let refusal =
                response::envelope(400, Some("the parameters group and tenant are missing: give one of them"), &());
            return Ok(response::with_status(StatusCode::BAD_REQUEST, refusal));
        }
        return Err(Refusal::missing(group_parameter(call)));
    }

    let key = ConfigKey::new(namespace(call), group.unwrap_or_default(), "");
    let resource = Resource::Config { namespace: &key.namespace, group: &key.group, name: "" };
    auth::authorize(&call.shared, &call.caller, Action::Read, resource)?;

    let usage = config::count(&call.caller.member.view().state, &key.namespace, group);
    let max_size = call.shared.settings.config.max_content_bytes;
    Ok(call
        .wrapped(None, &Capacity { id: "0", group, tenant, quota: i32::MAX, usage, max_size, ..Capacity::default() }))
}
