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

/// A service in the list with all instances of a namespace. That list has no threshold and no health check.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ListedService {
    pub(crate) group_name: String,
    pub(crate) service_name: String,
    #[serde(default, deserialize_with = "lenient::text_map")]
    metadata: BTreeMap<String, String>,
    cluster_map: BTreeMap<String, ListedCluster>,
}

#[derive(Deserialize)]
struct ListedCluster {
    hosts: Option<Vec<ListedHost>>,
}

#[derive(Deserialize)]
struct ListedHost {
    ip: String,
    port: u16,
    weight: f64,
    enabled: bool,
    /// The health in v1.
    valid: Option<bool>,
    /// The health in v3.
    healthy: Option<bool>,
    #[serde(default, deserialize_with = "lenient::text_map")]
    metadata: BTreeMap<String, String>,
}

/// The part of a service that the bridge reads in each round.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Overview {
    pub(crate) metadata: BTreeMap<String, String>,
    /// A [`ListedService`] does not tell their kind, so all of its instances count as ephemeral here.
    pub(crate) instances: Vec<Instance>,
    /// Whether the answer has the form of Nacos itself.
    pub(crate) is_nacos: bool,
}

impl From<ListedService> for Overview {
    fn from(listed: ListedService) -> Overview {
        let mut overview = Overview { metadata: listed.metadata, instances: Vec::new(), is_nacos: true };
        for (name, cluster) in listed.cluster_map {
            for ListedHost { ip, port, weight, enabled, valid, healthy, metadata } in cluster.hosts.unwrap_or_default()
            {
                // A member answers with both spellings.
                overview.is_nacos &= valid.is_none() || healthy.is_none();
                let healthy = healthy.or(valid).unwrap_or(true);
                let cluster_name = name.clone();
                overview.instances.push(Instance {
                    ip,
                    port,
                    cluster_name,
                    weight,
                    healthy,
                    enabled,
                    ephemeral: true,
                    metadata,
                });
            }
        }
        overview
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
#[serde(from = "serde_json::Value")]
pub(crate) struct Selector {
    pub(crate) kind: String,
}

/// Nacos may write `type` twice: first the Java class, then the kind. A `Value` keeps the last one.
impl From<serde_json::Value> for Selector {
    fn from(value: serde_json::Value) -> Selector {
        Selector { kind: value["type"].as_str().unwrap_or_default().to_owned() }
    }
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

#[derive(Clone, Deserialize, PartialEq)]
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_of_two_types_is_the_kind_of_a_selector() {
        let answer = r#"{"selector":{"type":"NoneSelector","type":"none","contextType":"NONE"},"ephemeral":true}"#;
        assert_eq!(serde_json::from_str::<Service>(answer).unwrap().selector.kind, "none");
    }
}
