//! Deletes a namespace, and brings it back with the commands of `docs/data.md`.
//!
//! The page stops the controllers meanwhile. Their garbage collector remembers deleted owners (its `absentOwnerCache`),
//! and deletes a restored object of such an owner whenever it has a reason to examine it.

use std::process::Command;

use anyhow::{Context as _, ensure};
use conclave_e2e::binary;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::manual::blocks;
use conclave_e2e::process::output_of;
use serde_json::{Value, json};

use super::{Cluster, PODS};
use crate::command_line::say;

const PAGE: &str = include_str!("../../../../../docs/data.md");

/// The objects of the namespace with their identities. A controller that makes one anew gives it another.
const OBJECTS: [&str; 4] = [
    "get",
    "configmaps,deployments,pods,replicasets,serviceaccounts",
    "--namespace=trial",
    "--output=custom-columns=NAME:.metadata.name,UID:.metadata.uid,DELETED:.metadata.deletionTimestamp",
];

pub(super) fn run(cluster: &mut Cluster, ensemble: &Ensemble) -> anyhow::Result<()> {
    let shell = |line: &str| {
        let line = line.replace("shop", "trial").replacen("conclave", &binary().display().to_string(), 1);
        output_of(Command::new("sh").args(["-c", &line]).env("CONCLAVE_ADMIN", &ensemble.members()[0].admin), "y\n")
    };
    let recipe = blocks(PAGE).into_iter().find(|block| block.commands.contains("/registry/"));
    let recipe = recipe.context("the page has the recipe")?.commands;
    let (history, restores) = recipe.split_once('\n').context("the recipe has several lines")?;

    create_owner_and_part(cluster)?;
    let before = cluster.call(&OBJECTS)?;
    cluster.call(&["delete", "namespace", "trial"])?;
    let versions = shell(&format!("{history} --json"))?;
    let oldest_first = versions.lines().rev().map(serde_json::from_str).collect::<Result<Vec<Value>, _>>()?;
    // The first version is the namespace's creation, and the second marks it as deleted.
    let marked: u64 =
        oldest_first.get(1).and_then(|version| version["id"].as_str()).context("a second version")?.parse()?;

    cluster.stop_controllers();
    for line in restores.lines() {
        shell(&line.replace("MOMENT", &(marked - 1).to_string()))?;
    }
    cluster.until(&format!("the same objects as before:\n{before}"), &OBJECTS, |objects| objects == before)?;
    cluster.start_controllers()?;

    have_part_examined(cluster)?;
    cluster.call(&["scale", "deployment", "web", "--namespace=trial", &format!("--replicas={}", PODS + 1)])?;
    cluster.until("a further pod", &OBJECTS, |objects| objects.lines().count() > before.lines().count())?;
    let after = cluster.call(&OBJECTS)?;
    let words = |line: &str| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    let has_stayed = |old: &str| after.lines().any(|new| words(new) == words(old));
    ensure!(before.lines().all(has_stayed), "the controllers have replaced objects:\n{before}\n{after}");
    say("the deleted namespace is back with the same objects, and its controllers work")
}

/// Objects of one kind are deleted in the order of their names. So the garbage collector sees this owner go before its part.
fn create_owner_and_part(cluster: &Cluster) -> anyhow::Result<()> {
    let create =
        |name| cluster.call(&["create", "configmap", name, "--namespace=trial", "--output=jsonpath={.metadata.uid}"]);
    let owner = create("owner")?;
    create("part")?;
    add_owner(cluster, "owner", &owner)
}

/// The garbage collector examines an object that has an absent owner. It removes that reference if it believes in another
/// owner, and else deletes the object.
fn have_part_examined(cluster: &Cluster) -> anyhow::Result<()> {
    add_owner(cluster, "absent", "00000000-0000-0000-0000-000000000000")?;
    let owners =
        ["get", "configmap", "part", "--namespace=trial", "--output=jsonpath={.metadata.ownerReferences[*].name}"];
    cluster.until("a part that has kept its restored owner", &owners, |names| names == "owner")
}

fn add_owner(cluster: &Cluster, name: &str, uid: &str) -> anyhow::Result<()> {
    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": uid});
    let patch = json!({"metadata": {"ownerReferences": [owner]}}).to_string();
    cluster.call(&["patch", "configmap", "part", "--namespace=trial", "--patch", &patch]).map(drop)
}
