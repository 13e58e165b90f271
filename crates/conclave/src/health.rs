//! `conclave health`: the probes of the member on this machine, for checks that know its configuration file and not its address.

use std::path::PathBuf;

use admin::client::get_json;
use anyhow::Context as _;
use serde::Deserialize;

use crate::config::{self, ADMIN};
use crate::terminal;

/// Asks one member for its health.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Configuration file of a member on this machine
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Name of the member; overrides the key `member`
    #[arg(long, value_name = "NAME")]
    member: Option<String>,
    /// Check only that the process answers (liveness), also without a quorum
    #[arg(long)]
    alive: bool,
    /// Ask a member on another machine: at its address in [[members]], not that in [listen]
    #[arg(long)]
    remote: bool,
}

/// The part of a probe's answer that is shown.
#[derive(Deserialize)]
struct Answer {
    reason: String,
}

/// Fails unless the probe answers 200.
pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let configuration = config::load_as(&arguments.config, arguments.member.as_deref())?.configuration;
    // A connection to 0.0.0.0 or [::] reaches this machine.
    let listen = configuration.listen_on(ADMIN).context("members.admin is missing")?;
    let address = if arguments.remote { &configuration.own().addresses[ADMIN] } else { listen.address };
    let (path, state) = if arguments.alive { ("/health/alive", "alive") } else { ("/health", "ready") };
    let member = &configuration.member;
    let answer: Answer = get_json(address, path).await.with_context(|| format!("{member} is not {state}"))?;
    terminal::print_line(&format!("{member} is {state}: {}", answer.reason));
    Ok(())
}
