//! Serves the earlier versions of a configuration. Changes nothing: a rollback is the publication of an old version.

use std::collections::BTreeMap;

use serde::Serialize;

use super::shapes::{Basic, Info, gray_rule, optional};
use super::{key, range};
use crate::error::Error;
use crate::serve::config::{self, ConfigKey};
use crate::serve::http::response::{self, JSON, Reply, timestamp};
use crate::serve::http::{Call, Version};

/// The largest page, as in Nacos.
const MAX_PAGE_SIZE: usize = 500;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Shown<'a> {
    #[serde(flatten)]
    config: ShownConfig<'a>,
    src_ip: &'a str,
    src_user: Option<&'a str>,
    op_type: &'a str,
    publish_type: &'static str,
    gray_name: &'a str,
    ext_info: String,
}

#[derive(Serialize)]
#[serde(untagged, rename_all_fields = "camelCase")]
enum ShownConfig<'a> {
    Old {
        #[serde(flatten)]
        info: Info<'a>,
        last_id: i32,
        created_time: String,
        last_modified_time: String,
    },
    V3 {
        #[serde(flatten)]
        basic: Basic<'a>,
        content: Option<&'a str>,
        encrypted_data_key: Option<&'a str>,
    },
}

/// A list leaves out the content and its attributes.
fn show<'a>(api: Version, key: &'a ConfigKey, version: &'a config::Version, has_content: bool) -> Shown<'a> {
    let id = version.id.to_string();
    let old = &version.config;
    let [content, md5, encrypted_data_key] =
        [&old.content, &old.md5, &old.details.encrypted_data_key].map(|text| has_content.then_some(text.as_str()));

    let config = if api == Version::V3 {
        let basic = Basic { id, modify_time: version.time_milliseconds, ..Basic::new(key, old) };
        ShownConfig::V3 { basic, content, encrypted_data_key }
    } else {
        ShownConfig::Old {
            info: Info { id, content, md5, encrypted_data_key, ..Info::new(key, old) },
            last_id: -1,
            created_time: timestamp(old.created_milliseconds),
            last_modified_time: timestamp(version.time_milliseconds),
        }
    };

    Shown {
        config,
        src_ip: &version.author.address,
        src_user: optional(&version.author.user),
        op_type: &version.operation,
        publish_type: if old.variant.is_empty() { "formal" } else { "gray" },
        gray_name: &old.variant,
        ext_info: extra_attributes(old),
    }
}

/// The attributes that a console sends again with a rollback, as JSON in a string.
fn extra_attributes(config: &config::Config) -> String {
    let details = &config.details;
    let rule = gray_rule(config).unwrap_or_default();
    let attributes = [
        ("type", &details.kind),
        ("config_tags", &details.config_tags),
        ("c_desc", &details.description),
        ("c_use", &details.usage),
        ("effect", &details.effect),
        ("c_schema", &details.schema),
        ("src_user", &config.author.user),
        ("gray_name", &config.variant),
        ("gray_rule", &rule),
    ];
    let present: BTreeMap<_, _> = attributes.into_iter().filter(|(_, value)| !value.is_empty()).collect();
    serde_json::to_string(&present).unwrap_or_default()
}

pub(super) async fn list(call: &Call) -> Reply {
    let key = key(call)?;
    let mut paging = call.parameters.paging(100)?;
    paging.size = paging.size.min(MAX_PAGE_SIZE);
    let found = config::history(&call.shared, &call.caller, &key, range(paging)).await?;
    let items: Vec<_> = found.items.iter().map(|version| show(call.version, &key, version, false)).collect();
    Ok(call.data(&paging.page(found.total, items)))
}

pub(super) async fn one(call: &Call) -> Reply {
    let key = key(call)?;
    let id = call.parameters.required_number::<u64>("nid")?;
    let found = config::version(&call.shared, &call.caller, &key, id).await?;
    detail(call, &key, found.as_ref(), format!("the configuration has no version with nid {id}"))
}

pub(super) async fn previous(call: &Call) -> Reply {
    let key = key(call)?;
    let id = call.parameters.required_number::<u64>("id")?;
    let found = config::previous_version(&call.shared, &call.caller, &key, id).await?;
    detail(call, &key, found.as_ref(), format!("the configuration with id {id} has no previous version"))
}

/// The APIs v1 and v2 report an absent version by an empty answer with status 200.
fn detail(call: &Call, key: &ConfigKey, found: Option<&config::Version>, if_absent: String) -> Reply {
    match (found, call.version) {
        (Some(version), api) => Ok(call.data(&show(api, key, version, true))),
        (None, Version::V1) => Ok(response::bytes(JSON, "")),
        (None, Version::V2) => Ok(response::success(&())),
        (None, Version::V3) => Err(Error::NotFound(if_absent).into()),
    }
}
