//! The JSON of a configuration in the lists and details of the HTTP APIs. Reads no state.

use serde::Serialize;

use crate::serve::config::{Config, ConfigKey};

/// Nacos writes `null` for an attribute that was never set.
pub(super) fn optional(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// A configuration in the APIs v1 and v2.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Info<'a> {
    pub(super) id: String,
    pub(super) data_id: &'a str,
    pub(super) group: &'a str,
    pub(super) tenant: &'a str,
    pub(super) app_name: &'a str,
    pub(super) content: Option<&'a str>,
    pub(super) md5: Option<&'a str>,
    pub(super) encrypted_data_key: Option<&'a str>,
}

impl<'a> Info<'a> {
    pub(super) fn new(key: &'a ConfigKey, config: &'a Config) -> Info<'a> {
        Info {
            id: config.id.to_string(),
            data_id: &key.data_id,
            group: &key.group,
            tenant: &key.namespace,
            app_name: &config.details.app_name,
            content: Some(config.content.as_str()),
            md5: Some(config.md5.as_str()),
            encrypted_data_key: Some(config.details.encrypted_data_key.as_str()),
        }
    }
}

/// A configuration in the lists of API v3.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Basic<'a> {
    pub(super) id: String,
    pub(super) namespace_id: &'a str,
    pub(super) group_name: &'a str,
    pub(super) data_id: &'a str,
    pub(super) md5: &'a str,
    #[serde(rename = "type")]
    pub(super) kind: &'a str,
    pub(super) app_name: &'a str,
    pub(super) create_time: u64,
    pub(super) modify_time: u64,
}

impl<'a> Basic<'a> {
    pub(super) fn new(key: &'a ConfigKey, config: &'a Config) -> Basic<'a> {
        Basic {
            id: config.id.to_string(),
            namespace_id: optional(&key.namespace).unwrap_or("public"),
            group_name: &key.group,
            data_id: &key.data_id,
            md5: &config.md5,
            kind: &config.details.kind,
            app_name: &config.details.app_name,
            create_time: config.created_milliseconds,
            modify_time: config.modified_milliseconds,
        }
    }
}

/// The rule that selects the clients of a variant, as JSON in a string. `None` for the formal configuration.
pub(super) fn gray_rule(config: &Config) -> Option<String> {
    #[derive(Serialize)]
    struct Rule<'a> {
        #[serde(rename = "type")]
        kind: &'static str,
        version: &'static str,
        expr: &'a str,
        priority: i32,
    }
    let (kind, expr, priority) = if config.is_beta() {
        ("beta", config.beta_addresses.as_str(), i32::MAX)
    } else {
        ("tag", config.tag()?, i32::MAX - 1)
    };
    serde_json::to_string(&Rule { kind, version: "1.0.0", expr, priority }).ok()
}
