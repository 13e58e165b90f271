//! The JSON of a source server, in the spellings of v1 and v3. Knows no path and no row.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::tables::configs::md5_of;
use crate::wire::lenient;

/// The envelope of all answers of v2 and v3, and of some of v1.
#[derive(Deserialize)]
pub(crate) struct Envelope<T> {
    pub(crate) data: T,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Login {
    pub(crate) access_token: String,
}

#[derive(Deserialize)]
pub(crate) struct Page<T> {
    #[serde(rename = "totalCount", alias = "count")]
    pub(crate) total: usize,
    #[serde(rename = "pageItems", alias = "serviceList", alias = "list", default = "Vec::new")]
    pub(crate) items: Vec<T>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Namespace {
    #[serde(rename = "namespace", deserialize_with = "lenient::text")]
    pub(crate) id: String,
    #[serde(rename = "namespaceShowName", deserialize_with = "lenient::text")]
    pub(crate) name: String,
    #[serde(rename = "namespaceDesc", deserialize_with = "lenient::text")]
    pub(crate) description: String,
}

/// A service in a list.
#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    #[serde(rename = "groupName")]
    pub(crate) group: String,
    pub(crate) name: String,
}

/// A configuration in a list.
#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ListedConfig {
    #[serde(alias = "groupName")]
    pub(crate) group: String,
    pub(crate) data_id: String,
    /// The MD5 of the content, if the list has that. The servers leave their own field `md5` empty.
    #[serde(default, rename = "content", deserialize_with = "checksum")]
    pub(crate) md5: Option<String>,
}

fn checksum<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    Ok(Option::<String>::deserialize(input)?.as_deref().map(md5_of))
}

/// A version in a list.
#[derive(Deserialize)]
pub(crate) struct ListedVersion {
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) id: String,
}

/// An item of the lists of users, roles and permissions. Each list has some of the fields.
#[derive(Default, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(default)]
pub(crate) struct Account {
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) username: String,
    #[serde(rename = "password", deserialize_with = "lenient::text")]
    pub(crate) hash: String,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) role: String,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) resource: String,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) action: String,
}

pub(crate) struct Accounts {
    pub(crate) users: BTreeSet<Account>,
    pub(crate) bindings: BTreeSet<Account>,
    pub(crate) permissions: BTreeSet<Account>,
}

/// A configuration, its beta variant, or one of its versions.
#[derive(Default, Deserialize)]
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

/// The instances that a client gets.
#[derive(Deserialize)]
pub(crate) struct Hosts {
    pub(crate) hosts: Vec<Instance>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Service {
    /// Absent in v1.
    pub(crate) ephemeral: Option<bool>,
    pub(crate) protect_threshold: f32,
    #[serde(deserialize_with = "lenient::text_map")]
    pub(crate) metadata: BTreeMap<String, String>,
    #[serde(deserialize_with = "lenient::or_default")]
    pub(crate) selector: Selector,
    #[serde(deserialize_with = "lenient::or_default")]
    pub(crate) cluster_map: BTreeMap<String, Cluster>,
}

/// A service in the catalog of v1.
#[derive(Deserialize)]
pub(crate) struct CatalogService {
    pub(crate) service: Service,
    pub(crate) clusters: Vec<Cluster>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Selector {
    #[serde(rename = "type", deserialize_with = "lenient::text")]
    pub(crate) kind: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Cluster {
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) name: String,
    #[serde(deserialize_with = "lenient::or_default")]
    pub(crate) health_checker: Checker,
    #[serde(deserialize_with = "lenient::text_map")]
    pub(crate) metadata: BTreeMap<String, String>,
    healthy_check_port: Option<u16>,
    /// Nacos 1 checks this port, and leaves `defaultCheckPort` at 80.
    #[serde(rename = "defCkport")]
    port_of_version_1: Option<u16>,
    default_check_port: Option<u16>,
    use_instance_port_for_check: Option<bool>,
    #[serde(rename = "useIPPort4Check")]
    use_port_of_version_2: Option<bool>,
    #[serde(rename = "useIpPort4Check")]
    use_port_of_version_3: Option<bool>,
}

impl Cluster {
    pub(crate) fn check_port(&self) -> u32 {
        self.healthy_check_port.or(self.port_of_version_1).or(self.default_check_port).unwrap_or(80).into()
    }

    pub(crate) fn checks_instance_port(&self) -> bool {
        self.use_instance_port_for_check.or(self.use_port_of_version_2).or(self.use_port_of_version_3).unwrap_or(true)
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Checker {
    #[serde(rename = "type", deserialize_with = "lenient::text")]
    pub(crate) kind: String,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) path: String,
    #[serde(deserialize_with = "lenient::text")]
    pub(crate) headers: String,
    pub(crate) expected_response_code: Option<u32>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Instance {
    pub(crate) ip: String,
    pub(crate) port: u16,
    pub(crate) cluster_name: String,
    pub(crate) weight: f64,
    pub(crate) healthy: bool,
    pub(crate) enabled: bool,
    pub(crate) ephemeral: bool,
    #[serde(default, deserialize_with = "lenient::text_map")]
    pub(crate) metadata: BTreeMap<String, String>,
}
