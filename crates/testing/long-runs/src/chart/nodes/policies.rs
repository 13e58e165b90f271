//! The ingress rules of network policies as a packet filter, in place of a network plugin that enforces them.

use serde_json::{Value, json};

use crate::chart::api::{NAMESPACE, address, entries, items, text};

/// The script for nft on each node. It covers a pod as soon as the API server has its address.
/// Packets are rejected, not dropped, so that no test waits for a timeout.
pub(super) fn filter(policies: &[Value], pods: &[Value]) -> String {
    let mut script = "table ip policies { chain forward { type filter hook forward priority 0; }; }\n".to_owned();
    script += "flush chain ip policies forward\n";
    let pods = || pods.iter().filter_map(|pod| Some((pod, address(pod)?)));
    for (receiver, to) in pods() {
        let applies = |policy: &&Value| {
            items(&policy["policyTypes"]).contains(&json!("Ingress"))
                && selects(&policy["podSelector"], &receiver["metadata"]["labels"])
        };
        let policies: Vec<&Value> = policies.iter().map(|policy| &policy["spec"]).filter(applies).collect();
        if policies.is_empty() {
            continue;
        }
        for (sender, from) in pods() {
            let pair = format!("add rule ip policies forward ip saddr {from} ip daddr {to}");
            let rules = policies.iter().flat_map(|policy| items(&policy["ingress"]));
            for ports in rules.flat_map(|rule| open_ports(rule, sender, receiver)) {
                script += &format!("{pair} tcp dport {ports} accept\n");
            }
            script += &format!("{pair} tcp flags & (syn | ack) == syn reject with tcp reset\n");
        }
    }
    script
}

fn open_ports(rule: &Value, sender: &Value, receiver: &Value) -> Vec<String> {
    let peers = items(&rule["from"]);
    if !peers.is_empty() && !peers.iter().any(|peer| admits(peer, sender)) {
        return Vec::new();
    }
    match items(&rule["ports"]) {
        [] => vec!["1-65535".to_owned()],
        ports => ports.iter().filter_map(|item| Some(port(receiver, &item["port"])?.to_string())).collect(),
    }
}

/// Whether an item of a rule's `from` covers a pod. An `ipBlock` covers none.
fn admits(peer: &Value, pod: &Value) -> bool {
    peer["ipBlock"].is_null()
        && selects(&peer["namespaceSelector"], &json!({ "kubernetes.io/metadata.name": NAMESPACE }))
        && selects(&peer["podSelector"], &pod["metadata"]["labels"])
}

fn selects(selector: &Value, labels: &Value) -> bool {
    let holds = |expression: &Value| {
        let label = &labels[text(&expression["key"])];
        match text(&expression["operator"]) {
            "In" => items(&expression["values"]).contains(label),
            "NotIn" => !items(&expression["values"]).contains(label),
            "Exists" => !label.is_null(),
            _ => label.is_null(),
        }
    };
    has(labels, &selector["matchLabels"]) && items(&selector["matchExpressions"]).iter().all(holds)
}

fn has(labels: &Value, wanted: &Value) -> bool {
    entries(wanted).all(|(key, value)| labels[key] == *value)
}

/// The number of a pod's port, which is given as a number or a name.
fn port(pod: &Value, port: &Value) -> Option<u16> {
    let mut ports = items(&pod["spec"]["containers"]).iter().flat_map(|container| items(&container["ports"]));
    let number = port.as_u64().or_else(|| ports.find(|it| it["name"] == *port)?["containerPort"].as_u64());
    u16::try_from(number?).ok()
}
