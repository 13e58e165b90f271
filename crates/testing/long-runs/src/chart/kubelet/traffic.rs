//! Names of pods and Services in a hosts file, and the ingress rules of network policies as packet filters.

use std::path::Path;

use anyhow::ensure;
use serde_json::{Value, json};

use super::{Running, State};
use crate::chart::api::{NAMESPACE, entries, items, name, text};
use crate::faults::network::{self, CLIENTS};

/// Brings the hosts file and all filters up to date.
pub(super) fn publish(state: &mut State, folder: &Path) -> anyhow::Result<()> {
    let rules: Vec<_> = state.running.values().map(|running| rules(state, &running.pod)).collect::<Result<_, _>>()?;
    for (running, rules) in state.running.values_mut().zip(rules) {
        if running.rules != rules {
            network::set_rules(running.host, &rules)?;
            running.rules = rules;
        }
    }
    let hosts = hosts(state);
    if state.hosts != hosts {
        std::fs::write(folder.join("names/next"), &hosts)?;
        std::fs::rename(folder.join("names/next"), folder.join("names/hosts"))?;
        state.hosts = hosts;
    }
    Ok(())
}

pub(super) fn endpoints<'a>(state: &'a State, service: &'a Value) -> impl Iterator<Item = &'a Running> {
    let spec = &service["spec"];
    let is_listed = move |running: &&Running| running.is_ready || spec["publishNotReadyAddresses"] == true;
    state
        .running
        .values()
        .filter(is_listed)
        .filter(|running| has(&running.pod["metadata"]["labels"], &spec["selector"]))
}

fn hosts(state: &State) -> String {
    let api = "kubernetes.default.svc.cluster.local kubernetes.default.svc";
    let mut lines = format!("127.0.0.1 localhost\n{} {api}\n", CLIENTS.ip());
    for service in &state.services {
        for Running { pod, host, .. } in endpoints(state, service) {
            let own = (pod["spec"]["subdomain"] == name(service) && service["spec"]["clusterIP"] == "None")
                .then(|| format!("{}.{}", text(&pod["spec"]["hostname"]), name(service)));
            for short in own.into_iter().chain([name(service).to_owned()]) {
                let long = format!("{short}.{NAMESPACE}");
                lines += &format!("{} {long}.svc.cluster.local {long}.svc {long} {short}\n", host.ip());
            }
        }
    }
    lines
}

/// The filter of a pod. Its node always reaches it. Other packets are rejected, not dropped, so that no test waits for a timeout.
fn rules(state: &State, pod: &Value) -> anyhow::Result<Vec<String>> {
    let mut rules = Vec::new();
    for policy in state.policies.iter().map(|policy| &policy["spec"]) {
        ensure!(policy["policyTypes"] == json!(["Ingress"]), "only ingress policies are supported: {policy}");
        if !selects(&policy["podSelector"], &pod["metadata"]["labels"]) {
            continue;
        }
        rules.push(format!("ip saddr {{ 127.0.0.1, {} }} accept", CLIENTS.ip()));
        for rule in items(&policy["ingress"]) {
            let peers = items(&rule["from"]);
            let senders = state
                .running
                .values()
                .filter(|other| peers.is_empty() || peers.iter().any(|peer| admits(peer, &other.pod)));
            let senders: Vec<String> = senders.map(|other| other.host.ip()).collect();
            let ports: Vec<String> =
                items(&rule["ports"]).iter().filter_map(|it| port(pod, &it["port"])).map(|it| it.to_string()).collect();
            let ports = if items(&rule["ports"]).is_empty() { "1-65535".to_owned() } else { ports.join(", ") };
            if !senders.is_empty() && !ports.is_empty() {
                rules.push(format!("ip saddr {{ {} }} tcp dport {{ {ports} }} accept", senders.join(", ")));
            }
        }
    }
    if !rules.is_empty() {
        rules.push("iif != lo tcp flags & (syn | ack) == syn reject with tcp reset".to_owned());
    }
    Ok(rules)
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
pub(super) fn port(pod: &Value, port: &Value) -> Option<u16> {
    let mut ports = items(&pod["spec"]["containers"]).iter().flat_map(|container| items(&container["ports"]));
    let number = port.as_u64().or_else(|| ports.find(|it| it["name"] == *port)?["containerPort"].as_u64());
    u16::try_from(number?).ok()
}
