//! Requests to the API server, through `kubectl proxy`.

use std::net::Ipv4Addr;
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use conclave_e2e::process::Process;
use conclave_e2e::{WAIT_TIMEOUT, admin};
use serde_json::Value;
use ureq::Agent;

use crate::kubernetes::Cluster;

/// The namespace of all objects.
pub(super) const NAMESPACE: &str = "infra";

#[derive(Clone)]
pub(super) struct Api {
    agent: Agent,
    proxy: String,
}

impl Api {
    /// Returns a client, and the proxy that it needs.
    pub(super) fn connect(cluster: &Cluster) -> anyhow::Result<(Api, Process)> {
        let mut process =
            Process::start("kubectl proxy", cluster.kubectl(&["proxy", "--port=0"]).stderr(Stdio::null()))?;
        let line = process.wait_for_line("address", |line| line.starts_with("Starting to serve"))?;
        let proxy = line.rsplit(' ').next().unwrap_or_default().to_owned();
        Ok((Api { agent: admin::agent(WAIT_TIMEOUT), proxy }, process))
    }

    /// Sends a request for a path below the namespace, such as `pods/web` or `apps/statefulsets`, or for an absolute path.
    /// Returns `None` if the object is missing, or exists already.
    pub(super) fn send(&self, method: &str, path: &str, body: &Value) -> anyhow::Result<Option<Value>> {
        let path = match path.split_once('/') {
            Some(("", _)) => path.to_owned(),
            Some((group, rest)) if group == "apps" || group.ends_with(".k8s.io") => {
                format!("/apis/{group}/v1/namespaces/{NAMESPACE}/{rest}")
            }
            _ => format!("/api/v1/namespaces/{NAMESPACE}/{path}"),
        };
        let request = http::Request::builder()
            .method(method)
            .uri(format!("http://{}{path}", self.proxy))
            .header("content-type", "application/json")
            .body(if body.is_null() { String::new() } else { body.to_string() })?;
        let mut response = self.agent.run(request).with_context(|| format!("{method} {path}"))?;
        let status = response.status();
        let text = response.body_mut().read_to_string()?;
        if matches!(status.as_u16(), 404 | 409) {
            return Ok(None);
        }
        ensure!(status.is_success(), "{method} {path}: {status} {text}");
        Ok(Some(serde_json::from_str(&text)?))
    }

    pub(super) fn get(&self, path: &str) -> anyhow::Result<Option<Value>> {
        self.send("GET", path, &Value::Null)
    }

    /// All objects of a kind, from the API server's cache.
    pub(super) fn list(&self, kind: &str) -> anyhow::Result<Vec<Value>> {
        let list = self.get(&format!("{kind}?resourceVersion=0"))?.with_context(|| format!("{kind} is no kind"))?;
        Ok(items(&list["items"]).to_vec())
    }

    /// The addresses of the ready pods behind a Service.
    pub(super) fn endpoints(&self, service: &str) -> anyhow::Result<Vec<Ipv4Addr>> {
        let mut slices = self.list("discovery.k8s.io/endpointslices")?;
        slices.retain(|slice| slice["metadata"]["labels"]["kubernetes.io/service-name"] == service);
        let endpoints = slices.iter().flat_map(|slice| items(&slice["endpoints"]));
        let ready = endpoints.filter(|endpoint| endpoint["conditions"]["ready"] == true);
        ready.map(|endpoint| Ok(text(&endpoint["addresses"][0]).parse()?)).collect()
    }
}

/// The text of a field; empty if it is missing.
pub(super) fn text(field: &Value) -> &str {
    field.as_str().unwrap_or_default()
}

/// The items of a list; none if it is missing.
pub(super) fn items(field: &Value) -> &[Value] {
    field.as_array().map_or(&[], Vec::as_slice)
}

/// The entries of a map; none if it is missing.
pub(super) fn entries(field: &Value) -> impl Iterator<Item = (&String, &Value)> {
    field.as_object().into_iter().flatten()
}

pub(super) fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

pub(super) fn uid(object: &Value) -> &str {
    text(&object["metadata"]["uid"])
}

pub(super) fn is_deleted(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

/// Whether a pod or a node is ready.
pub(super) fn is_ready(object: &Value) -> bool {
    let conditions = items(&object["status"]["conditions"]);
    conditions.iter().any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
}

pub(super) fn address(pod: &Value) -> Option<Ipv4Addr> {
    text(&pod["status"]["podIP"]).parse().ok()
}
