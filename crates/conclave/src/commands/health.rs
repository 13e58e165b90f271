//! `conclave health`: the probes of the member of a configuration file, of those at `--admin`, or of all members of `conclave dev`.

use admin::client::get_json;
use anyhow::Context as _;
use serde::Deserialize;

use crate::commands::common::cluster::Cluster;
use crate::config::{self, ADMIN};
use crate::terminal;

/// Asks one member for its health.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    cluster: Cluster,
    /// Name of the member; overrides the key `member`
    #[arg(long, value_name = "NAME")]
    member: Option<String>,
    /// Check only that the process answers (liveness), also without a quorum
    #[arg(long)]
    alive: bool,
    /// Ask a member on another machine: at its address in [[members]], not that in [listen]
    #[arg(long)]
    remote: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// The part of a probe's answer that is shown.
#[derive(Deserialize)]
struct Answer {
    reason: String,
}

/// Fails unless each probe answers 200.
pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let (path, state) = if arguments.alive { ("/health/alive", "alive") } else { ("/health", "ready") };
    for (member, address) in targets(&arguments).await? {
        let answer: Answer = get_json(&address, path).await.with_context(|| format!("{member} is not {state}"))?;
        terminal::print_line(&if arguments.json {
            serde_json::json!({ "member": member, "state": state, "reason": answer.reason }).to_string()
        } else {
            format!("{member} is {state}: {}", answer.reason)
        });
    }
    Ok(())
}

/// The names and addresses of the members to ask.
async fn targets(arguments: &Arguments) -> anyhow::Result<Vec<(String, String)>> {
    let addresses = arguments.cluster.addresses()?;
    if !addresses.is_empty() {
        return Ok(addresses.into_iter().map(|address| (address.clone(), address)).collect());
    }
    let Some(file) = arguments.cluster.config() else {
        let mut sources = arguments.cluster.find().await?;
        sources.retain(|source| arguments.member.as_ref().is_none_or(|member| *member == source.name));
        anyhow::ensure!(!sources.is_empty(), "unknown member: see `conclave member list`");
        return Ok(sources.into_iter().map(|source| (source.name, source.admin)).collect());
    };

    let configuration = config::load_as(file, arguments.member.as_deref())?.configuration;
    // A connection to 0.0.0.0 or [::] reaches this machine.
    let listen = configuration.listen_on(ADMIN).context("members.admin is missing")?;
    let address = if arguments.remote { &configuration.own().addresses[ADMIN] } else { listen.address };
    Ok(vec![(configuration.member.clone(), address.to_owned())])
}
