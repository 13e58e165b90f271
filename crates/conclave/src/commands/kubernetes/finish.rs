//! `conclave kubernetes finish`: the steps that follow an installation, an upgrade or a rollback. They need running pods.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde_json::json;

use super::members::{ANSWER_TIMEOUT, ask_until, have_quorum};
use super::{Api, RunCommand, object_name, resize};
use crate::commands::common::runtime;
use crate::{config, terminal};

/// The wait for a new cluster. Helm gives a hook 5 minutes.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(240);

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Number of pods
    #[arg(value_parser = clap::value_parser!(u16).range(1..))]
    pods: u16,
    /// Name of the StatefulSet
    #[arg(long, value_name = "NAME", value_parser = object_name)]
    service: String,
    /// Configuration file of the pods
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Wait for the cluster, and set the key `join` of this ConfigMap, unless `CONCLAVE_JOIN` is true already
    #[arg(long, value_name = "NAME", value_parser = object_name)]
    record: Option<String>,
}

pub(super) fn run(arguments: &Arguments, run_command: RunCommand) -> anyhow::Result<()> {
    let sources = config::load(&arguments.config)?.configuration.sources();
    // A mounted file can be stale, and an edited manifest can have more members than its Job knows.
    let size = u64::from(arguments.pods).max(sources.len() as u64);
    let record = if config::joins_by_environment() { None } else { arguments.record.as_deref() };
    let reports = runtime()?.block_on(async {
        let Some(name) = record else { return Ok(ask_until(&sources, ANSWER_TIMEOUT, |reports| !reports.is_empty()).await) };
        let reports = ask_until(&sources, BOOTSTRAP_TIMEOUT, have_quorum).await;
        ensure!(
            have_quorum(&reports),
            "the pods have no quorum after {BOOTSTRAP_TIMEOUT:?}, so nothing keeps them from starting an empty cluster later. Check \
             their events and `conclave status`, then upgrade or apply again"
        );
        record_cluster(&Api::of_pod()?, name).await.map(|()| reports)
    })?;
    let mut members = reports.iter().flat_map(|report| &report.members);
    if members.any(|member| is_of_deleted_pod(member.id, &member.name, &arguments.service, size)) {
        return resize(size, &arguments.config, run_command);
    }
    // The upgrade may be the repair of these pods, so it must not fail.
    terminal::print_line(if reports.is_empty() { "no member answers" } else { "no member to remove" });
    Ok(())
}

pub(super) async fn record_cluster(api: &Api, name: &str) -> anyhow::Result<()> {
    let merged = api.merge("configmaps", name, &json!({ "data": { "join": "true" } })).await;
    merged.with_context(|| format!("cannot record the cluster in the ConfigMap {name}"))
}

/// An empty pod can join again between its removal and the scale-down. A member with another name was added by hand.
pub(super) fn is_of_deleted_pod(id: u64, name: &str, service: &str, pods: u64) -> bool {
    id > pods && name == format!("{service}-{}", id - 1)
}
