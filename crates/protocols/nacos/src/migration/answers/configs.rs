//! The JSON of configurations and their versions.

use serde::{Deserialize, Deserializer};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::tables::configs::md5_of;
use crate::wire::lenient;

/// A configuration in a list.
#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ListedConfig {
    #[serde(alias = "groupName")]
    pub(crate) group: String,
    pub(crate) data_id: String,
    /// The MD5 of the content, if the list has that.
    #[serde(default, rename = "content", deserialize_with = "checksum")]
    content_md5: Option<String>,
    /// Only v3 fills it.
    md5: Option<String>,
    #[serde(default, deserialize_with = "lenient::number")]
    last_modified: i64,
    #[serde(default, deserialize_with = "lenient::number")]
    modify_time: i64,
}

impl ListedConfig {
    pub(crate) fn md5(&self) -> Option<String> {
        self.content_md5.as_ref().or(self.md5.as_ref()).filter(|md5| !md5.is_empty()).cloned()
    }

    /// The time of the last change, if the list has that.
    pub(crate) fn modified_milliseconds(&self) -> Option<i64> {
        Some(self.last_modified.max(self.modify_time)).filter(|time| *time > 0)
    }
}

/// A configuration in a search over all namespaces.
#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FoundConfig {
    #[serde(default, alias = "namespaceId", deserialize_with = "lenient::text")]
    pub(crate) tenant: String,
    #[serde(alias = "groupName")]
    pub(crate) group: String,
    pub(crate) data_id: String,
}

fn checksum<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    Ok(Option::<String>::deserialize(input)?.as_deref().map(md5_of))
}

/// A version in a list.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ListedVersion {
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) id: String,
    pub(crate) publish_type: Option<String>,
    pub(crate) gray_name: Option<String>,
}

/// A configuration, one of its variants, or one of its versions.
#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Config {
    pub(crate) content: String,
    /// The server tells nothing but the content.
    #[serde(skip)]
    pub(crate) is_bare: bool,
    pub(crate) md5: Option<String>,
    #[serde(rename = "type")]
    pub(crate) kind: Option<String>,
    pub(crate) app_name: Option<String>,
    pub(crate) desc: Option<String>,
    pub(crate) config_tags: Option<String>,
    #[serde(rename = "use")]
    pub(crate) usage: Option<String>,
    pub(crate) effect: Option<String>,
    pub(crate) schema: Option<String>,
    pub(crate) encrypted_data_key: Option<String>,
    pub(crate) create_user: Option<String>,
    pub(crate) create_ip: Option<String>,
    pub(crate) src_user: Option<String>,
    pub(crate) src_ip: Option<String>,
    pub(crate) op_type: Option<String>,
    pub(crate) gray_name: Option<String>,
    beta_ips: Option<String>,
    gray_rule: Option<String>,
    #[serde(default, deserialize_with = "lenient::text")]
    last_modified_time: String,
    #[serde(default, deserialize_with = "lenient::text")]
    modify_time: String,
    #[serde(default, deserialize_with = "lenient::text")]
    pub(crate) create_time: String,
}

impl Config {
    pub(crate) fn bare(content: String, kind: &str) -> Config {
        Config { content, kind: Some(kind.to_owned()), is_bare: true, ..Config::default() }
    }

    /// The addresses of a beta variant. v3 has them within a rule.
    pub(crate) fn beta_addresses(&self) -> String {
        let of_rule = || {
            let rule: serde_json::Value = serde_json::from_str(self.gray_rule.as_deref()?).ok()?;
            rule["expr"].as_str().map(str::to_owned)
        };
        self.beta_ips.clone().or_else(of_rule).unwrap_or_default()
    }

    /// The time of a version. Servers write milliseconds, or a date whose offset may lack its colon.
    pub(crate) fn time_milliseconds(&self) -> Option<u64> {
        let text = if self.modify_time.is_empty() { &self.last_modified_time } else { &self.modify_time };
        let with_colon =
            || text.split_at_checked(text.len().checked_sub(2)?).map(|(start, end)| format!("{start}:{end}"));
        let parse = |text: &str| OffsetDateTime::parse(text, &Rfc3339).ok();
        let date = || parse(text).or_else(|| parse(&with_colon()?));
        text.parse().ok().or_else(|| u64::try_from(date()?.unix_timestamp_nanos() / 1_000_000).ok())
    }
}
