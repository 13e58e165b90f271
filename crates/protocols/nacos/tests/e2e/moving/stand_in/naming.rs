//! Services of the stand-in. All instances are healthy.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{Call, Reply, metadata, ok, page_items, pick};

/// The server writes the key `type` twice.
const SELECTOR_OF_V2: &str = r#"{"type":"NoneSelector","type":"none","contextType":"NONE"}"#;

/// The cluster, the IP address and the port.
type Address = [String; 3];

/// The services by namespace and `GROUP@@NAME`.
#[derive(Default)]
pub(super) struct Naming(BTreeMap<(String, String), Service>);

#[derive(Default)]
struct Service {
    group: String,
    name: String,
    is_ephemeral: bool,
    threshold: f64,
    metadata: BTreeMap<String, String>,
    instances: BTreeMap<Address, Instance>,
    /// An operator's values outlast the instance, and apply to the next one at its address.
    edits: BTreeMap<Address, Instance>,
}

struct Instance {
    weight: f64,
    is_enabled: bool,
    metadata: BTreeMap<String, String>,
}

fn address(call: &Call) -> Address {
    ["clusterName", "ip", "port"].map(|name| call.get(name).to_owned())
}

fn instance(call: &Call) -> Instance {
    Instance {
        weight: call.get("weight").parse().unwrap_or(1.0),
        is_enabled: call.get("enabled") != "false",
        metadata: metadata(call),
    }
}

impl Naming {
    pub(super) fn answer(&mut self, call: &Call, usual: Reply) -> Option<Reply> {
        let namespace = call.get("namespaceId");
        let name = call.get("serviceName");
        let (group, name) = name.split_once("@@").unwrap_or((call.get("groupName"), name));
        let grouped = format!("{group}@@{name}");
        let key = (namespace.to_owned(), grouped.clone());
        let is_ephemeral = call.get("ephemeral") != "false";
        if call.route == "POST /v1/ns/instance" || !call.get("beat").is_empty() {
            let new = Service { group: group.to_owned(), name: name.to_owned(), is_ephemeral, ..Service::default() };
            if self.0.entry(key.clone()).or_insert(new).is_ephemeral != is_ephemeral {
                let [present, wanted] =
                    if is_ephemeral { ["persistent", "ephemeral"] } else { ["ephemeral", "persistent"] };
                let cause =
                    format!("Current service {grouped} is {present} service, can't register {wanted} instance.");
                return Some((400, format!("errCode: 400, errMsg: {cause} ")));
            }
        }
        if call.route == "GET /v1/ns/catalog/services" {
            return self.catalog(call);
        }
        Some(match (call.route.as_str(), self.0.get_mut(&key)) {
            ("GET /v1/ns/instance/list", service) => {
                let mut hosts = service.as_deref().map(Service::hosts).unwrap_or_default();
                hosts.retain(|host| host["enabled"] == true);
                ok(&json!({"name": grouped, "groupName": group, "clusters": "", "cacheMillis": 10_000, "hosts": hosts,
                    "lastRefTime": 1, "checksum": "", "allIPs": false, "reachProtectionThreshold": false, "valid": true}))
            }
            ("PUT /v1/ns/instance/beat", service) => {
                let interval = service.and_then(|service| service.beat(call));
                let code = if interval.is_some() { 10_200 } else { 20_404 };
                ok(&json!({"clientBeatInterval": interval.unwrap_or(5000), "code": code, "lightBeatEnabled": true}))
            }
            ("DELETE /v1/ns/service", Some(service)) => {
                if !service.instances.is_empty() {
                    return Some((
                        400,
                        format!("Service {grouped} is not empty, can't be delete. Please unregister instance first"),
                    ));
                }
                self.0.remove(&key);
                (200, "ok".to_owned())
            }
            ("DELETE /v1/ns/instance/metadata/batch", Some(service)) => service.remove_edited_metadata(call)?,
            (route, Some(service)) if route.starts_with("GET") => service.read(call)?,
            (_, Some(service)) => service.change(call).and(Some(usual))?,
            ("DELETE /v1/ns/instance", None) => usual,
            ("GET /v1/ns/catalog/service" | "GET /v1/ns/catalog/instances", None) => {
                (404, format!("service {grouped} is not found!"))
            }
            (route @ ("GET /v1/ns/service" | "GET /v2/ns/service"), None) => {
                let cause = format!("service not found, namespace: {namespace}, serviceName: {grouped}");
                let of_v2 = json!({"code": 21_008, "message": "service not exist", "data": cause});
                (400, if route.contains("v2") { of_v2.to_string() } else { cause })
            }
            _ => return None,
        })
    }

    fn catalog(&self, call: &Call) -> Option<Reply> {
        let services = self.0.iter().filter(|(key, _)| key.0 == call.get("namespaceId")).map(|(_, service)| service);
        if call.get("withInstances") == "true" {
            return Some(ok(&page_items(call, services.map(Service::with_instances).collect())));
        }
        let items: Vec<Value> = services.map(Service::with_counts).collect();
        let count = items.len();
        (call.get("hasIpCount") == "false")
            .then(|| ok(&json!({"count": count, "serviceList": page_items(call, items)})))
    }
}

impl Service {
    fn change(&mut self, call: &Call) -> Option<()> {
        match call.route.as_str() {
            "POST /v1/ns/instance" => {
                self.instances.insert(address(call), instance(call));
            }
            "PUT /v1/ns/instance" => {
                self.edits.insert(address(call), instance(call));
            }
            "DELETE /v1/ns/instance" if self.is_ephemeral == (call.get("ephemeral") == "false") => {}
            "DELETE /v1/ns/instance" => {
                self.instances.remove(&address(call));
            }
            "PUT /v1/ns/service" => {
                self.threshold = call.get("protectThreshold").parse().ok()?;
                self.metadata = metadata(call);
            }
            _ => return None,
        }
        Some(())
    }

    /// Returns the interval of the instance's beats. Only a beat with a description registers an unknown instance.
    fn beat(&mut self, call: &Call) -> Option<u64> {
        let address = address(call);
        if let Ok(beat) = serde_json::from_str::<Value>(call.get("beat")) {
            let metadata = serde_json::from_value(beat["metadata"].clone()).unwrap_or_default();
            self.instances.entry(address.clone()).or_insert(Instance { metadata, ..instance(call) });
        }
        self.host(&address, self.instances.get(&address)?)["instanceHeartBeatInterval"].as_u64()
    }

    /// Knows only a batch of one instance.
    fn remove_edited_metadata(&mut self, call: &Call) -> Option<Reply> {
        let [named]: [Value; 1] = serde_json::from_str(call.get("instances")).ok()?;
        let address = ["clusterName", "ip", "port"].map(|name| named[name].to_string().replace('"', ""));
        let removed = metadata(call);
        let mut updated = Vec::new();
        if self.instances.contains_key(&address) {
            let [cluster, ip, port] = &address;
            updated.push(format!("{ip}:{port}:unknown:{cluster}:{}", call.get("consistencyType")));
            let plain = Instance { weight: 1.0, is_enabled: true, metadata: BTreeMap::new() };
            self.edits.entry(address).or_insert(plain).metadata.retain(|key, _| !removed.contains_key(key));
        }
        Some(ok(&json!({"updated": updated})))
    }

    fn read(&self, call: &Call) -> Option<Reply> {
        let selector = json!({"type": "none", "contextType": "NONE"});
        let mut service = json!({"name": self.name, "groupName": self.group, "protectThreshold": self.threshold,
            "selector": selector, "metadata": self.metadata});
        let clusters = self.clusters().into_iter();
        Some(match call.route.as_str() {
            "GET /v1/ns/catalog/service" => {
                let clusters = clusters.map(|name| {
                    json!({"serviceName": self.grouped(), "name": name, "healthChecker": {"type": "TCP"},
                        "defaultPort": 80, "defaultCheckPort": 80, "useIPPort4Check": true, "metadata": {}})
                });
                ok(&json!({"service": service, "clusters": clusters.collect::<Value>()}))
            }
            "GET /v1/ns/service" => {
                service["namespaceId"] = json!(call.get("namespaceId"));
                service["clusters"] = clusters
                    .map(|name| json!({"name": name, "healthChecker": {"type": "TCP"}, "metadata": {}}))
                    .collect();
                ok(&service)
            }
            "GET /v1/ns/catalog/instances" => {
                let cluster = call.get("clusterName");
                let hosts = self.hosts_of(cluster);
                match hosts.len() {
                    0 => (404, format!("cluster {cluster} is not found!")),
                    count => ok(&json!({"count": count, "list": page_items(call, hosts)})),
                }
            }
            "GET /v2/ns/service" => {
                let clusters = clusters.map(|name| {
                    (
                        name,
                        json!({"clusterName": name, "healthChecker": {"type": "TCP"}, "metadata": {}, "hosts": null}),
                    )
                });
                let data = json!({"namespace": call.get("namespaceId"), "serviceName": self.name, "groupName": self.group,
                    "clusterMap": clusters.collect::<Value>(), "metadata": self.metadata, "protectThreshold": self.threshold,
                    "selector": "SELECTOR", "ephemeral": self.is_ephemeral});
                (
                    200,
                    json!({"code": 0, "message": "success", "data": data})
                        .to_string()
                        .replace("\"SELECTOR\"", SELECTOR_OF_V2),
                )
            }
            _ => return None,
        })
    }

    fn with_counts(&self) -> Value {
        json!({"name": self.name, "groupName": self.group, "clusterCount": self.clusters().len(),
            "ipCount": self.instances.len(), "healthyInstanceCount": self.instances.len(), "triggerFlag": "false"})
    }

    fn with_instances(&self) -> Value {
        let short = |host: &Value| pick(host, "ip port metadata weight enabled", json!({"valid": true}));
        let clusters = self.clusters().into_iter().map(|name| {
            let hosts: Value = self.hosts_of(name).iter().map(short).collect();
            (name, json!({"clusterName": null, "healthChecker": null, "metadata": null, "hosts": hosts}))
        });
        json!({"namespace": null, "serviceName": self.name, "groupName": self.group, "clusterMap": clusters.collect::<Value>(),
            "metadata": self.metadata, "protectThreshold": 0.0, "selector": null, "ephemeral": null})
    }

    fn grouped(&self) -> String {
        format!("{}@@{}", self.group, self.name)
    }

    fn clusters(&self) -> BTreeSet<&str> {
        self.instances.keys().map(|[cluster, ..]| cluster.as_str()).collect()
    }

    fn hosts_of(&self, cluster: &str) -> Vec<Value> {
        self.hosts().into_iter().filter(|host| host["clusterName"] == cluster).collect()
    }

    fn hosts(&self) -> Vec<Value> {
        self.instances.iter().map(|(address, instance)| self.host(address, instance)).collect()
    }

    fn host(&self, address: &Address, registered: &Instance) -> Value {
        let [cluster, ip, port] = address;
        let shown = self.edits.get(address).unwrap_or(registered);
        let mut metadata = registered.metadata.clone();
        metadata.extend(shown.metadata.clone());
        let time = |key: &str, usual: u64| metadata.get(key).map_or(usual, |text| text.parse().unwrap());
        let mut host = json!({"instanceId": format!("{ip}#{port}#{cluster}#{}", self.grouped()), "ip": ip,
            "port": port.parse::<u16>().unwrap(), "weight": shown.weight, "healthy": true, "enabled": shown.is_enabled,
            "ephemeral": self.is_ephemeral, "clusterName": cluster, "serviceName": self.grouped(), "metadata": metadata,
            "instanceHeartBeatInterval": time("preserved.heart.beat.interval", 5000),
            "instanceHeartBeatTimeOut": time("preserved.heart.beat.timeout", 15_000),
            "ipDeleteTimeout": time("preserved.ip.delete.timeout", 30_000)});
        if !self.is_ephemeral {
            host["instanceIdGenerator"] = json!("simple");
        }
        host
    }
}
