//! `conclave kubernetes`: the commands of the Helm chart's Jobs, so that they need no other image.
//! [`crate::server`] has the part that runs in a member: `keep_quorum`.

mod api;
mod check;
mod finish;
mod members;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use serde_json::{Value, json};

use crate::commands::common::runtime;
use crate::commands::config::init::certificates::Authority;
use crate::commands::config::init::password;
use crate::terminal;
use api::Api;

/// Nothing renews the members' certificate, and its end would stop the cluster.
const CERTIFICATE_DAYS: i64 = 36_500;

/// The chart's limit on `replicas`.
const PODS: u8 = 9;

#[derive(clap::Subcommand)]
pub(crate) enum Task {
    /// Create the Secret with the members' certificate and password, unless it exists
    Secret {
        /// Name of the Secret
        #[arg(value_parser = object_name)]
        name: String,
        /// Name of the StatefulSet and of its headless Service
        #[arg(long, value_name = "NAME", value_parser = object_name)]
        service: String,
    },
    /// Refuse an upgrade with an invalid configuration, or one that could cost the quorum
    Check(check::Arguments),
    /// Run `conclave member resize` if the configuration file exists and lists more members
    Shrink {
        /// Number of members that stay
        #[arg(value_parser = clap::value_parser!(u16).range(1..))]
        members: u16,
        /// Configuration file of the running pods
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
    },
    /// Remove the members of pods that are gone, and record that the cluster exists
    Finish(finish::Arguments),
    /// Run a command that starts a new cluster on one volume, unless the claim of another member exists
    Alone {
        /// Claim of another member (repeatable)
        #[arg(long, value_name = "NAME", value_parser = object_name)]
        other_claim: Vec<String>,
        /// The command, without the word `conclave`
        #[arg(last = true, required = true)]
        command: Vec<String>,
    },
}

/// Names go into URLs and certificates as they are.
fn object_name(text: &str) -> Result<String, &'static str> {
    let is_plain = |letter: u8| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == b'-';
    let is_name = (1..=253).contains(&text.len()) && text.bytes().all(is_plain);
    if is_name { Ok(text.to_owned()) } else { Err("use 1 to 253 small letters, digits and hyphens") }
}

/// Runs another command of the program, given without the word `conclave`.
type RunCommand = fn(&[&str]) -> anyhow::Result<()>;

pub(crate) fn run(task: Task, run_command: RunCommand) -> anyhow::Result<()> {
    match task {
        Task::Secret { name, service } => {
            let is_new = runtime()?.block_on(create_secret(&Api::of_pod()?, &name, &service))?;
            terminal::print_line(&format!(
                "the Secret {name} {}",
                if is_new { "is created" } else { "exists already" }
            ));
            Ok(())
        }
        Task::Check(arguments) => check::run(&arguments),
        Task::Shrink { members, config } => {
            if listed_members(&config)? <= usize::from(members) {
                terminal::print_line("no member to remove");
                return Ok(());
            }
            resize(members.into(), &config, run_command)
        }
        Task::Finish(arguments) => finish::run(&arguments, run_command),
        Task::Alone { other_claim, command } => {
            if !other_claim.is_empty() {
                runtime()?.block_on(refuse_claims(&Api::of_pod()?, &other_claim))?;
            }
            run_command(&command.iter().map(String::as_str).collect::<Vec<_>>())
        }
    }
}

fn resize(members: u64, config: &Path, run_command: RunCommand) -> anyhow::Result<()> {
    run_command(&["member", "resize", &members.to_string(), "--config", &config.to_string_lossy()])
}

/// The running pods' file, if it exists. Checks no key: after a rollback, this program is older than the file.
fn read_unchecked(file: &Path) -> anyhow::Result<Option<toml::Table>> {
    let failed = || format!("cannot read {}", file.display());
    match std::fs::read_to_string(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => text.with_context(failed)?.parse().map(Some).with_context(failed),
    }
}

fn listed_members(file: &Path) -> anyhow::Result<usize> {
    let table = read_unchecked(file)?.unwrap_or_default();
    Ok(table.get("members").and_then(toml::Value::as_array).map_or(0, Vec::len))
}

/// Returns whether the Secret is new. The CA's key is dropped, so the CA signs nothing else.
async fn create_secret(api: &Api, name: &str, service: &str) -> anyhow::Result<bool> {
    // The short names are those of the plain manifest. TLS allows no wildcard in a name of two parts.
    let short = (0..PODS).map(|pod| format!("{service}-{pod}.{service}"));
    let hosts = short.chain([format!("*.{service}.{}.svc", api.namespace)]).collect();
    let authority = Authority::lasting(&format!("{service} members"), CERTIFICATE_DAYS)?;
    let pair = authority.issue_lasting(service, hosts, CERTIFICATE_DAYS)?;
    let account = format!("members:{}\n", password()?);
    let secret: Value = json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "type": "kubernetes.io/tls",
        "metadata": { "name": name },
        "stringData": {
            "ca.crt": authority.own().certificate,
            "tls.crt": pair.certificate,
            "tls.key": pair.key,
            // Users may add lines to the second one.
            "credentials": account,
            "operators": account,
        },
    });
    api.create("secrets", &secret).await.with_context(|| format!("cannot create the Secret {name}"))
}

/// Members with old data would go on as the old cluster, behind the same Service as the new one.
async fn refuse_claims(api: &Api, claims: &[String]) -> anyhow::Result<()> {
    let mut present = Vec::new();
    for claim in claims {
        let exists = api.exists("persistentvolumeclaims", claim).await;
        if exists.with_context(|| format!("cannot check the claim {claim}; nothing was changed"))? {
            present.push(claim.as_str());
        }
    }
    if !present.is_empty() {
        bail!(
            "other members still have claims; nothing was changed. Members with old data would continue the old cluster (split \
             brain). If you need no data of these claims, run `kubectl -n {} delete pvc {}`, and create the Job again",
            api.namespace,
            present.join(" ")
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests;
