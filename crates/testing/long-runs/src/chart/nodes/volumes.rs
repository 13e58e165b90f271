//! Local volumes: an empty folder on a node for each new claim.

use anyhow::Context as _;
use serde_json::{Value, json};

use super::node::Node;
use crate::chart::api::{Api, NAMESPACE, name, uid};

const CLASS: &str = "local";

pub(super) fn create_class(api: &Api) -> anyhow::Result<()> {
    let class = json!({
        "metadata": { "name": CLASS, "annotations": { "storageclass.kubernetes.io/is-default-class": "true" } },
        "provisioner": "kubernetes.io/no-provisioner",
        "volumeBindingMode": "WaitForFirstConsumer",
    });
    api.send("POST", "/apis/storage.k8s.io/v1/storageclasses", &class).map(drop)
}

/// The number of the pod that a StatefulSet's claim belongs to.
pub(super) fn number(claim: &Value) -> anyhow::Result<usize> {
    let last = name(claim).rsplit('-').next().unwrap_or_default();
    last.parse().with_context(|| format!("the claim {} belongs to no StatefulSet", name(claim)))
}

/// Creates the volume of a claim, unless it exists.
pub(super) fn provide(api: &Api, claim: &Value, node: &Node) -> anyhow::Result<()> {
    std::fs::create_dir_all(node.folder.join("lib/volumes").join(uid(claim)))?;
    let place = json!({ "key": "kubernetes.io/hostname", "operator": "In", "values": [node.name] });
    let spec = json!({
        "storageClassName": CLASS,
        "accessModes": ["ReadWriteOnce"],
        "capacity": claim["spec"]["resources"]["requests"],
        "claimRef": { "namespace": NAMESPACE, "name": name(claim), "uid": uid(claim) },
        "local": { "path": format!("/var/lib/volumes/{}", uid(claim)) },
        "nodeAffinity": { "required": { "nodeSelectorTerms": [{ "matchExpressions": [place] }] } },
    });
    let volume = json!({ "metadata": { "name": uid(claim) }, "spec": spec });
    api.send("POST", "/api/v1/persistentvolumes", &volume).map(drop)
}
