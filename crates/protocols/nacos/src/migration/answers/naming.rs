//! The JSON of services and instances.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::wire::lenient;

/// A service in a list.
#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    #[serde(rename = "groupName")]
    pub(crate) group: String,
    pub(crate) name: String,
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
