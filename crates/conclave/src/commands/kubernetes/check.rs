//! `conclave kubernetes check`: refuses an upgrade that could cost the quorum, before any pod sees it.
//!
//! The Job has the new image, configuration and Secrets, and the ConfigMap of the running pods.
//! A cluster without a quorum is not compared with the new configuration, because the upgrade may be its repair.

use std::fs;
use std::path::{Path, PathBuf};

use admin::Report;
use admin::client::{Credentials, get_json_slow};
use admin::source::Source;
use anyhow::{Context as _, bail, ensure};

use super::members::{ANSWER_TIMEOUT, ask_until, have_quorum};
use super::read_unchecked;
use crate::commands::common::runtime;
use crate::config::{self, Configuration};
use crate::server::peer_status::{is_healthy, one_may_stop};
use crate::terminal;

/// The file beside a configuration file with the checksum of the pods' template, or with the word `stopped`.
const POD_CHECKSUM: &str = "pod-checksum";

const OTHER_CA: &str = "cannot reach the running members with the new certificate. If it has another CA, set stopped=true together \
                        with this change, and then stopped=false";

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// New configuration file
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Configuration file of the running pods
    #[arg(long, value_name = "FILE")]
    running: PathBuf,
    /// Folder of a Secret that the new pods need (repeatable)
    #[arg(long, value_name = "DIR")]
    secret: Vec<PathBuf>,
    /// The members' certificate may be missing, because cert-manager issues it later
    #[arg(long)]
    cert_manager: bool,
}

pub(super) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    runtime()?.block_on(check(arguments)).context("the upgrade is refused, and no pod was changed")?;
    terminal::print_line("the upgrade may go on");
    Ok(())
}

async fn check(arguments: &Arguments) -> anyhow::Result<()> {
    let new = config::load_to_serve(&arguments.config, None)?.configuration;
    let Some(running) = read_unchecked(&arguments.running)? else { return Ok(()) };

    let ensemble = running.get("ensemble").and_then(toml::Value::as_str).unwrap_or_default();
    ensure!(
        ensemble == new.ensemble,
        "ensemble is {:?}, and the members' data belong to {ensemble:?}. If they have no data, set forceUpgrade=true",
        new.ensemble
    );

    check_files(&new, arguments).await?;
    if !restarts_pods(&arguments.running, &arguments.config) {
        return Ok(());
    }

    let sources = new.sources();
    let are_ready = |reports: &[Report]| have_quorum(reports) && check_voters(&new, reports).is_ok();
    let reports = ask_until(&sources, ANSWER_TIMEOUT, are_ready).await;
    if !have_quorum(&reports) {
        terminal::print_line("no member with a quorum answers");
    }

    let serves = |source: &&Source| reports.iter().any(|report| report.name == source.name && report.can_commit);
    for source in sources.iter().filter(serves) {
        check_peer_tls(&new, &running, source).await?;
    }
    check_voters(&new, &reports)
}

async fn check_files(new: &Configuration, arguments: &Arguments) -> anyhow::Result<()> {
    for folder in &arguments.secret {
        // The kubelet's own entries begin with two dots.
        let is_key = |entry: fs::DirEntry| !entry.file_name().as_encoded_bytes().starts_with(b"..");
        ensure!(
            fs::read_dir(folder).is_ok_and(|entries| entries.flatten().any(is_key)),
            "the Secret for {} is missing or empty. If this upgrade creates it, set forceUpgrade=true",
            folder.display()
        );
    }
    let unreadable = config::unreadable_files(new);
    let mut problems = config::invalid_files(new, &unreadable);
    problems.extend(config::unusable_certificates(new).await);
    // The audit log is on the member's volume, which the Job does not have.
    let comes_later = |key: &str| key == "audit.file" || arguments.cert_manager && key.starts_with("peers.");
    problems.extend(unreadable.into_iter().filter(|(key, _)| !comes_later(key)).map(|(_, problem)| problem));
    ensure!(problems.is_empty(), "{}", problems.join("\n"));
    Ok(())
}

/// An older chart wrote no checksum.
fn restarts_pods(running: &Path, new: &Path) -> bool {
    let checksum = |file: &Path| fs::read_to_string(file.with_file_name(POD_CHECKSUM)).unwrap_or_default();
    let before = checksum(running);
    let after = checksum(new);
    before != after && before != "stopped" && after != "stopped"
}

/// Old and new pods run side by side during the upgrade, so they must accept each other.
async fn check_peer_tls(new: &Configuration, running: &toml::Table, member: &Source) -> anyhow::Result<()> {
    let running_key = |key: &str| running.get("peers")?.get(key);
    let had_tls = running_key("tls_certificate").is_some();
    if had_tls && new.peers_tls.certificate.is_some() {
        let credentials = new.encryption().context(OTHER_CA)?.map(Credentials::Member);
        let status = get_json_slow::<Report>(&member.admin, member.authentication(credentials.as_ref()), "/status");
        return status.await.map(drop).context(OTHER_CA);
    }
    let was_optional = running_key("tls_optional").and_then(toml::Value::as_bool) == Some(true);
    if new.requires_peer_tls() || had_tls && !was_optional {
        bail!(
            "members with and without TLS would refuse each other: first make one upgrade with TLS and tls.peersOptional=true"
        );
    }
    Ok(())
}

/// Only the voters of the new file count, because the others are removed before a pod restarts.
fn check_voters(new: &Configuration, reports: &[Report]) -> anyhow::Result<()> {
    let current = reports.iter().filter(|report| report.can_commit).max_by_key(|report| report.applied);
    let Some(current) = current else { return Ok(()) };
    let stays = |name: &str| new.members.iter().any(|member| member.name == name);
    let voters: Vec<_> = current.members.iter().filter(|member| member.voter && stays(&member.name)).collect();
    // Kubernetes replaces the last pod first, and goes on only when that is ready.
    let is_last = |name: &str| new.members.last().is_some_and(|last| last.name == name);
    let unhealthy = voters.iter().filter(|voter| !is_healthy(voter.id, reports) && !is_last(&voter.name));
    let unhealthy: Vec<&str> = unhealthy.map(|voter| voter.name.as_str()).collect();
    ensure!(
        one_may_stop(voters.len() - unhealthy.len(), voters.len()),
        "it restarts the pods, and no voter may fail. Not healthy: {}. See `conclave status`. If this upgrade is the repair, set \
         forceUpgrade=true, and then delete the pods that are not healthy",
        unhealthy.join(", ")
    );
    Ok(())
}
