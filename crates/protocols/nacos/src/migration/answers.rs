//! The JSON of a source server, in the spellings of v1 and v3. Knows no path and no row.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::wire::lenient;

/// The envelope of all answers of v2 and v3, and of some of v1.
#[derive(Deserialize)]
pub(super) struct Envelope<T> {
    pub(super) data: T,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Login {
    pub(super) access_token: String,
}

#[derive(Deserialize)]
pub(super) struct Page<T> {
    #[serde(rename = "totalCount", alias = "count")]
    pub(super) total: usize,
    #[serde(rename = "pageItems", alias = "serviceList", alias = "list", default = "Vec::new")]
    pub(super) items: Vec<T>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Namespace {
    #[serde(rename = "namespace", deserialize_with = "lenient::text")]
    pub(super) id: String,
    #[serde(rename = "namespaceShowName", deserialize_with = "lenient::text")]
    pub(super) name: String,
    #[serde(rename = "namespaceDesc", deserialize_with = "lenient::text")]
    pub(super) description: String,
}

/// A configuration or a service in a list.
#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    #[serde(rename = "groupName", alias = "group")]
    pub(super) group: String,
    #[serde(alias = "dataId")]
    pub(super) name: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Config {
    pub(super) content: String,
    pub(super) md5: Option<String>,
    #[serde(rename = "type")]
    pub(super) kind: Option<String>,
    pub(super) app_name: Option<String>,
    pub(super) desc: Option<String>,
    pub(super) config_tags: Option<String>,
    #[serde(rename = "use")]
    pub(super) usage: Option<String>,
    pub(super) effect: Option<String>,
    pub(super) schema: Option<String>,
    pub(super) encrypted_data_key: Option<String>,
    pub(super) create_user: Option<String>,
    pub(super) create_ip: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Service {
    /// Absent in v1.
    pub(super) ephemeral: Option<bool>,
    pub(super) protect_threshold: f32,
    #[serde(deserialize_with = "lenient::text_map")]
    pub(super) metadata: BTreeMap<String, String>,
    #[serde(deserialize_with = "lenient::or_default")]
    pub(super) selector: Selector,
    #[serde(deserialize_with = "lenient::or_default")]
    pub(super) cluster_map: BTreeMap<String, Cluster>,
}

/// A service in the catalog of v1.
#[derive(Deserialize)]
pub(super) struct CatalogService {
    pub(super) service: Service,
    pub(super) clusters: Vec<Cluster>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Selector {
    #[serde(rename = "type", deserialize_with = "lenient::text")]
    pub(super) kind: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Cluster {
    #[serde(deserialize_with = "lenient::text")]
    pub(super) name: String,
    #[serde(deserialize_with = "lenient::or_default")]
    pub(super) health_checker: Checker,
    #[serde(deserialize_with = "lenient::text_map")]
    pub(super) metadata: BTreeMap<String, String>,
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
    pub(super) fn check_port(&self) -> u32 {
        self.healthy_check_port.or(self.port_of_version_1).or(self.default_check_port).unwrap_or(80).into()
    }

    pub(super) fn checks_instance_port(&self) -> bool {
        self.use_instance_port_for_check.or(self.use_port_of_version_2).or(self.use_port_of_version_3).unwrap_or(true)
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Checker {
    #[serde(rename = "type", deserialize_with = "lenient::text")]
    pub(super) kind: String,
    #[serde(deserialize_with = "lenient::text")]
    pub(super) path: String,
    #[serde(deserialize_with = "lenient::text")]
    pub(super) headers: String,
    pub(super) expected_response_code: Option<u32>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Instance {
    pub(super) ip: String,
    pub(super) port: u16,
    pub(super) cluster_name: String,
    pub(super) weight: f64,
    pub(super) healthy: bool,
    pub(super) enabled: bool,
    pub(super) ephemeral: bool,
    #[serde(default, deserialize_with = "lenient::text_map")]
    pub(super) metadata: BTreeMap<String, String>,
}
