//! `conclave snapshot load`: shows what the data of one protocol in a backup would replace in a running cluster, asks, and loads them.
//! The dataset that the protocol shares with others follows in a load of its own. Knows no protocol by name.

use std::fmt::Write as _;
use std::path::PathBuf;

use admin::LoadReport;
use admin::client::get_json_slow;
use anyhow::{Context as _, Error, bail, ensure};
use frontend::Dataset;
use frontend::live::load::{self, DataUsage, Loaded, Source, staged_bytes};

use super::progress::ProgressBar;
use crate::cluster::Cluster;
use crate::live_import::{ClusterClient, connect_cluster};
use crate::{protocols, terminal};

// A description here would replace that of the command.
#[derive(clap::Args)]
pub(super) struct Arguments {
    /// The backup, from `conclave snapshot save` or `conclave import`, or - for standard input
    #[arg(value_name = "BACKUP")]
    file: PathBuf,
    /// The protocol to load, as named in the configuration file
    #[arg(long, value_name = "NAME")]
    protocol: String,
    /// Leave the dataset that this protocol shares with others as it is, such as the service registry
    #[arg(long)]
    skip_shared: bool,
    /// Replace the data that the cluster has of this protocol
    #[arg(long)]
    replace: bool,
    /// Accept a backup without data of this protocol. With --replace, this deletes the protocol's data in the cluster
    #[arg(long)]
    allow_empty: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    key: super::SecretKey,
    #[command(flatten)]
    cluster: Cluster,
}

/// One dataset of a load.
struct Part<'a> {
    data: &'a Dataset,
    source: Source<'a>,
    /// The data of the backup, and those of the cluster.
    loaded: DataUsage,
    present: DataUsage,
}

pub(super) async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let file = super::pipe::shown(&arguments.file);
    let protocol = &arguments.protocol;
    ensure!(
        arguments.yes || !super::pipe::is_named(&arguments.file),
        "cannot ask for confirmation, because standard input has the backup: add --yes. Nothing was changed"
    );
    let datasets = match protocols::named(protocol) {
        Ok(front_end) if !arguments.skip_shared => frontend::datasets(&[front_end]),
        _ => vec![protocols::dataset(protocol)?],
    };
    let mut backup = arguments.key.read(&arguments.file)?;
    datasets.iter().try_for_each(|data| super::complete(&arguments.file, &mut backup, data.name))?;
    let warnings = super::warnings(&arguments.file, &backup);
    let revision = backup.state.revision();
    let has_data = datasets.iter().any(|data| usage(&backup, data).rows > 0);
    ensure!(has_data || arguments.allow_empty, "{file} has no data of {protocol}: check the file and --protocol");
    for data in &datasets {
        data.load_rules.adapt(&mut backup.state);
    }

    let reached = connect_cluster(&arguments.cluster).await?;
    let (ensemble, report) = look(&reached).await?;
    let mut parts = Vec::new();
    let mut shown = String::new();
    for data in &datasets {
        let name = data.name;
        let loaded = usage(&backup, data);
        let present =
            *report.protocols.get(name).with_context(|| format!("the members do not have {name}: upgrade them"))?;
        if datasets.len() > 1 && loaded.rows == 0 && !present.holds_data {
            continue;
        }
        let replaced = if present.holds_data { amount(&present) } else { "no data".to_owned() };
        let _ = writeln!(
            shown,
            "load:    {} of {name} from {file}, at revision {revision}\nreplace: {replaced} of {name} in the cluster {ensemble}\n{}",
            amount(&loaded),
            data.load_rules.consequences()
        );
        let source = Source { state: &backup.state, protocol: data.protocol.id(), tables: data.protocol.tables() };
        parts.push(Part { data, source, loaded, present });
    }
    terminal::print(&(shown + &warnings));
    check(&parts, &report, arguments.replace)?;
    if !arguments.yes {
        terminal::confirm(false)?;
    }

    let mut done = None;
    for part in &parts {
        let name = part.data.name;
        let sent = send(&reached, part, arguments.replace, report.request_bytes).await;
        match done.replace(name) {
            None => sent?,
            Some(done) => {
                sent.with_context(|| format!("{done} is loaded, but {name} failed (repeat with --protocol {name})"))?;
            }
        }
    }
    Ok(())
}

fn usage(backup: &backup::Backup, data: &Dataset) -> DataUsage {
    DataUsage::of(&backup.state, data.protocol.id(), data.protocol.tables(), data.load_rules)
}

/// Checks all parts before the first one changes the cluster.
fn check(parts: &[Part<'_>], report: &LoadReport, may_replace: bool) -> anyhow::Result<()> {
    let mut report = report.clone();
    for Part { data: Dataset { name, .. }, source, loaded, present } in parts {
        ensure!(
            may_replace || !present.holds_data,
            "the cluster has data of {name}: add --replace to replace them. Nothing was changed"
        );
        load::check_row_sizes(source, report.request_bytes).map_err(Error::msg)?;
        check_room(&report, name, present, source)?;
        report.state_bytes = (report.state_bytes + loaded.bytes).saturating_sub(present.bytes + present.staged_bytes);
    }
    Ok(())
}

async fn send(reached: &ClusterClient, part: &Part<'_>, may_replace: bool, request_bytes: usize) -> anyhow::Result<()> {
    let mut bar = ProgressBar::default();
    let mut show = |progress| bar.show(progress);
    let finished = load::load(reached, &part.source, may_replace, request_bytes, &mut show).await;
    bar.end();
    let Loaded { revision, renumbered_leases } = finished.map_err(Error::msg)?;
    terminal::print_line(&format!("loaded {}: its clients are served from revision {revision} on", part.data.name));
    if renumbered_leases > 0 {
        terminal::print_line(&format!(
            "warning: leases with a new ID, because the cluster used theirs: {renumbered_leases}. They expire after their time to live"
        ));
    }
    Ok(())
}

pub(crate) fn amount(holdings: &DataUsage) -> String {
    format!("{} rows ({} bytes)", holdings.rows, holdings.bytes)
}

/// The name of the cluster and what it holds, from the first member that has a quorum.
pub(crate) async fn look(reached: &ClusterClient) -> anyhow::Result<(String, LoadReport)> {
    let mut failures = Vec::new();
    for member in &reached.members {
        let asked = async {
            let status = member.status().await?;
            ensure!(status.can_read, "{} has no quorum", member.name);
            Ok((status.ensemble, get_json_slow(&member.admin, None, "/load").await?))
        };
        match asked.await {
            Ok(found) => return Ok(found),
            Err(error) => failures.push(format!("{error:#}")),
        }
    }
    bail!("no member can take the load:\n{}", failures.join("\n"))
}

/// Refuses a load that would fill the quota on its way, and keep other clients from writing until it fails.
fn check_room(report: &LoadReport, name: &str, present: &DataUsage, source: &Source<'_>) -> anyhow::Result<()> {
    let needed = staged_bytes(source);
    if let Some(limit) = report.protocol_quotas.get(name).filter(|limit| needed > **limit) {
        bail!(
            "quota exceeded: the load needs {needed} bytes, {name}.quota_bytes = {limit}. Raise it. Nothing was changed"
        );
    }
    let limits = node::Quota { row_bytes: report.quota_row_bytes, ..node::Quota::of(&node::Limits::default()) };
    let needed = needed + limits.row_overhead(source.state, source.tables);
    let raised = if report.quota_row_bytes > 0 { "limits.memory_bytes" } else { "the quota" };
    let used = report.state_bytes.saturating_sub(present.staged_bytes);
    let limit = report.quota_hard_bytes;
    ensure!(
        used + needed <= limit || needed <= report.quota_reserve_bytes,
        "quota exceeded: the load needs {needed} bytes beside the {used} bytes in use, quota.hard_bytes = {limit}. The old data stay \
         until the new ones are complete. Delete data or raise {raised}, or bring back only the missing items with `conclave data \
         restore --from`, or use `conclave snapshot restore`. Nothing was changed"
    );
    Ok(())
}
