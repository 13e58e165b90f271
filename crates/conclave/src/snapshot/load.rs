//! `conclave snapshot load`: shows what the data of one protocol in a backup would replace in a running cluster, asks, and loads them.
//! Knows no protocol by name.

use std::io::{BufRead as _, IsTerminal as _};
use std::path::PathBuf;

use admin::{LoadReport, UpgradeReport};
use anyhow::{Context as _, Error, bail, ensure};
use frontend::Dataset;
use frontend::live::load::{self, DataUsage, Loaded, NEEDS_UPGRADE, PEER_VERSION, Source, staged_bytes};

use super::progress::ProgressBar;
use crate::admin_client::get_json_slow;
use crate::cluster::Cluster;
use crate::live_import::{ClusterClient, connect_cluster};
use crate::{protocols, terminal};

// A description here would replace that of the command.
#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The backup, from `conclave snapshot save` or `conclave import`
    #[arg(value_name = "BACKUP")]
    file: PathBuf,
    /// The protocol to load, as named in the configuration file
    #[arg(long, value_name = "NAME")]
    protocol: String,
    /// Replace the data that the cluster has of this protocol
    #[arg(long)]
    replace: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    cluster: Cluster,
}

pub(super) async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let Dataset { name, protocol, load_rules: rules, .. } = protocols::dataset(&arguments.protocol)?;
    let file = arguments.file.display();
    let mut backup = super::read_protocol(&arguments.file, name)?;
    let warnings = super::warnings(&arguments.file, &backup);
    let revision = backup.state.revision();
    let saved = DataUsage::of(&backup.state, protocol.id(), protocol.tables(), rules);
    ensure!(saved.rows > 0, "{file} has no data of {name}: check the file and --protocol");
    rules.adapt(&mut backup.state);
    let loaded = DataUsage::of(&backup.state, protocol.id(), protocol.tables(), rules);
    let source = Source { state: &backup.state, protocol: protocol.id(), tables: protocol.tables() };

    let reached = connect_cluster(&arguments.cluster).await?;
    let (ensemble, report) = look(&reached).await?;
    let present =
        report.protocols.get(name).with_context(|| format!("the members do not have {name}: upgrade them"))?;
    let replaced = if present.holds_data { amount(present) } else { "no data".to_owned() };
    terminal::print(&format!(
        "load:    {} of {name} from {file}, at revision {revision}\nreplace: {replaced} of {name} in the cluster {ensemble}\n\
         {}\n{warnings}",
        amount(&loaded),
        rules.consequences()
    ));
    ensure!(
        arguments.replace || !present.holds_data,
        "the cluster has data of {name}: add --replace to replace them. Nothing was changed"
    );
    check_room(&report, name, present, staged_bytes(&source))?;
    if !arguments.yes {
        confirm()?;
    }

    let mut bar = ProgressBar::default();
    let mut show = |progress| bar.show(progress);
    let finished = load::load(&reached, &source, arguments.replace, report.request_bytes, &mut show).await;
    bar.end();
    let Loaded { revision, renumbered_leases } = finished.map_err(Error::msg)?;
    terminal::print_line(&format!("loaded {name}: its clients are served from revision {revision} on"));
    if let Some(shared) = protocols::named(name).ok().and_then(frontend::FrontEnd::shared) {
        let (title, name) = (shared.title, shared.name);
        terminal::print_line(&format!("note: the {title} is unchanged: load it with --protocol {name}"));
    }
    if renumbered_leases > 0 {
        terminal::print_line(&format!(
            "warning: leases with a new ID, because the cluster used theirs: {renumbered_leases}. They expire after their time to live"
        ));
    }
    Ok(())
}

fn amount(holdings: &DataUsage) -> String {
    format!("{} rows ({} bytes)", holdings.rows, holdings.bytes)
}

/// The name of the cluster and what it holds, from the first member that has a quorum.
async fn look(reached: &ClusterClient) -> anyhow::Result<(String, LoadReport)> {
    let mut failures = Vec::new();
    for member in &reached.members {
        let asked = async {
            let status = member.status().await?;
            ensure!(status.can_read, "{} has no quorum", member.name);
            let versions = get_json_slow::<UpgradeReport>(&member.admin, None, "/upgrade").await;
            let versions = versions.with_context(|| format!("{} tells no version: upgrade it", member.name))?;
            if versions.peer_protocol < PEER_VERSION {
                return Ok(None);
            }
            Ok(Some((status.ensemble, get_json_slow(&member.admin, None, "/load").await?)))
        };
        match asked.await {
            Ok(found) => return found.context(NEEDS_UPGRADE),
            Err(error) => failures.push(format!("{error:#}")),
        }
    }
    bail!("no member can take the load:\n{}", failures.join("\n"))
}

/// Refuses a load that would fill the quota on its way, and keep other clients from writing until it fails.
fn check_room(report: &LoadReport, name: &str, present: &DataUsage, needed: u64) -> anyhow::Result<()> {
    if let Some(limit) = report.protocol_quotas.get(name).filter(|limit| needed > **limit) {
        bail!(
            "quota exceeded: the load needs {needed} bytes, {name}.quota_bytes = {limit}. Raise it. Nothing was changed"
        );
    }
    let (used, limit) = (report.state_bytes.saturating_sub(present.staged_bytes), report.quota_hard_bytes);
    ensure!(
        used + needed <= limit || needed <= report.quota_reserve_bytes,
        "quota exceeded: the load needs {needed} bytes beside the {used} bytes in use, quota.hard_bytes = {limit}. Delete data or \
         raise the quota. Nothing was changed"
    );
    Ok(())
}

fn confirm() -> anyhow::Result<()> {
    let input = std::io::stdin();
    terminal::print("Continue? [y/N] ");
    let mut answer = String::new();
    input.lock().read_line(&mut answer).context("cannot read the answer")?;
    let how = if input.is_terminal() { "" } else { "; without a terminal, use --yes" };
    ensure!(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"), "nothing was changed{how}");
    Ok(())
}
