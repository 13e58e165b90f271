//! `conclave snapshot load`: shows what the data of one protocol in a backup would replace in a running cluster, asks, and loads them.
//! The dataset that the protocol shares with others follows in a load of its own.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use admin::LoadReport;
use anyhow::{Context as _, Error, ensure};
use frontend::Dataset;
use frontend::migration::live::load::{self, DataUsage, Loaded, Mode, Source};

use super::progress::ProgressBar;
use super::room::{Room, find_room};
use super::save;
use crate::commands::common::backup_file::{self, SecretKey, pipe};
use crate::commands::common::cluster::Cluster;
use crate::commands::common::cluster_client::{ClusterClient, amount, connect_cluster, look};
use crate::{protocols, terminal};

/// The pause between two questions whether the members have ended the steps of an earlier load.
const PAUSE: Duration = Duration::from_millis(200);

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
    /// Save the present data to FILE. If old and new data do not fit into the quota together, then close the protocol and delete the
    /// old data first. If FILE exists, the name gets a number
    #[arg(long, value_name = "FILE")]
    clear_first: Option<PathBuf>,
    /// Accept a backup without data of this protocol. With --replace, this deletes the protocol's data in the cluster
    #[arg(long)]
    allow_empty: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    key: SecretKey,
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
    /// Whether the old data must go before the new ones come, or have gone.
    clears_first: bool,
}

pub(super) async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let file = pipe::shown(&arguments.file);
    let protocol = &arguments.protocol;
    ensure!(
        arguments.yes || !pipe::is_named(&arguments.file),
        "cannot ask for confirmation, because standard input has the backup: add --yes. Nothing was changed"
    );
    ensure!(
        !arguments.clear_first.as_deref().is_some_and(super::pipe::is_named),
        "--clear-first needs a file, not standard output. Nothing was changed"
    );
    let datasets = match protocols::named(protocol) {
        Ok(front_end) if !arguments.skip_shared => frontend::datasets(&[front_end]),
        _ => vec![protocols::dataset(protocol)?],
    };
    let mut backup = arguments.key.read_beside_member(&arguments.file)?;
    datasets.iter().try_for_each(|data| backup_file::complete(&arguments.file, &mut backup, data.name))?;
    let warnings = backup_file::warnings(&arguments.file, &backup.state);
    let revision = backup.state.revision();
    let has_data = datasets.iter().any(|data| usage(&backup, data).rows > 0);
    ensure!(has_data || arguments.allow_empty, "{file} has no data of {protocol}: check the file and --protocol");
    for data in &datasets {
        data.load_rules.adapt(&mut backup.state);
    }

    let reached = connect_cluster(&arguments.cluster).await?;
    let (ensemble, report) = look_when_settled(&reached, &datasets).await?;
    let mut parts = Vec::new();
    let mut shown = String::new();
    for data in &datasets {
        let name = data.name;
        let loaded = usage(&backup, data);
        let present =
            *report.protocols.get(name).with_context(|| format!("the members do not have {name}: upgrade them"))?;
        if datasets.len() > 1 && loaded.rows == 0 && !present.holds_data && !present.is_cleared {
            continue;
        }
        let replaced = match present {
            DataUsage { is_cleared: true, .. } => "the unfinished load".to_owned(),
            DataUsage { holds_data: true, .. } => amount(&present),
            _ => "no data".to_owned(),
        };
        let _ = writeln!(
            shown,
            "load:    {} of {name} from {file}, at revision {revision}\nreplace: {replaced} of {name} in the cluster {ensemble}\n{}",
            amount(&loaded),
            data.load_rules.consequences()
        );
        let source = Source { state: &backup.state, protocol: data.protocol.id(), tables: data.protocol.tables() };
        parts.push(Part { data, source, loaded, present, clears_first: false });
    }
    terminal::print(&(shown + &warnings));
    check(&reached, &mut parts, &report, arguments).await?;
    let saved = if needs_saving(&parts) { arguments.clear_first.as_deref().map(free_name) } else { None };
    show_plan(&parts, saved.as_deref());
    if !arguments.yes {
        terminal::confirm()?;
    }

    let work = async {
        if let Some(saved) = &saved {
            let saving = save::run(&arguments.cluster, save::Flags::default(), saved);
            saving.await.context("cannot save the present data, so nothing was changed")?;
        }
        send_all(&reached, &parts, arguments.replace, report.request_bytes).await
    };
    save::until_signal(work, "the load was interrupted. `conclave status` shows whether it must be repeated").await
}

/// A repeat has nothing to save, unless it is about to clear another dataset.
fn needs_saving(parts: &[Part<'_>]) -> bool {
    !parts.iter().any(|part| part.present.is_cleared)
        || parts.iter().any(|part| part.clears_first && !part.present.is_cleared)
}

/// The name, with the first number that makes it free. An existing file may be the last copy of its data, and does not prove that
/// the present ones are saved.
fn free_name(file: &Path) -> PathBuf {
    let mut name = file.to_owned();
    let mut number = 1;
    while name.symlink_metadata().is_ok() {
        number += 1;
        name = file.to_owned();
        name.as_mut_os_string().push(format!(".{number}"));
    }
    name
}

fn show_plan(parts: &[Part<'_>], saved: Option<&Path>) {
    if let Some(saved) = saved {
        terminal::print_line(&format!("save:    the present data to {}", saved.display()));
    }
    for part in parts.iter().filter(|part| part.clears_first && !part.present.is_cleared) {
        terminal::print_line(&format!("clear:   {} first. It stays closed until a load is complete", part.data.name));
    }
}

async fn send_all(
    reached: &ClusterClient,
    parts: &[Part<'_>],
    may_replace: bool,
    request_bytes: usize,
) -> anyhow::Result<()> {
    let mut done = None;
    for part in parts {
        let name = part.data.name;
        let mut sent = send(reached, part, Mode { may_replace, clears_first: part.clears_first }, request_bytes).await;
        if part.clears_first {
            sent = sent.with_context(|| {
                format!("{name} may be cleared and closed: repeat the command. Its last request failed")
            });
        }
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

/// Checks all parts before the first one changes the cluster, and notes which of them clear first.
async fn check(
    reached: &ClusterClient,
    parts: &mut [Part<'_>],
    report: &LoadReport,
    arguments: &Arguments,
) -> anyhow::Result<()> {
    let mut report = report.clone();
    for Part { data: Dataset { name, .. }, source, loaded, present, clears_first } in parts {
        ensure!(
            arguments.replace || !present.holds_data || present.is_cleared,
            "the cluster has data of {name}: add --replace to replace them. Nothing was changed"
        );
        load::check_row_sizes(source, report.request_bytes).map_err(Error::msg)?;
        *clears_first = find_room(&report, name, present, source, arguments.clear_first.is_some())? == Room::InPlace;
        if *clears_first {
            load::check_clearing(reached, source.protocol).await.map_err(Error::msg)?;
        }
        report.state_bytes = (report.state_bytes + loaded.bytes).saturating_sub(present.bytes + present.staged_bytes);
    }
    Ok(())
}

async fn send(reached: &ClusterClient, part: &Part<'_>, mode: Mode, request_bytes: usize) -> anyhow::Result<()> {
    let mut bar = ProgressBar::default();
    let mut show = |progress| bar.show(progress);
    let finished = load::load(reached, &part.source, mode, request_bytes, &mut show).await;
    bar.end();
    let Loaded { revision, renumbered_leases } = finished.map_err(Error::msg)?;
    terminal::print_line(&format!("loaded {}: its clients are served from revision {revision} on", part.data.name));
    if renumbered_leases > 0 {
        let cause = if mode.clears_first { "the protocol was cleared first" } else { "the cluster used theirs" };
        terminal::print_line(&format!(
            "warning: leases with a new ID, because {cause}: {renumbered_leases}. They expire after their time to live"
        ));
    }
    Ok(())
}

/// [`look`], once the members have ended the steps of an earlier load of these datasets.
async fn look_when_settled(reached: &ClusterClient, datasets: &[Dataset]) -> anyhow::Result<(String, LoadReport)> {
    let mut is_told = false;
    loop {
        let (ensemble, report) = look(reached).await?;
        if !datasets.iter().filter_map(|data| report.protocols.get(data.name)).any(|present| present.is_changing) {
            return Ok((ensemble, report));
        }
        if !std::mem::replace(&mut is_told, true) {
            terminal::print_line("waiting: the members still work on an earlier load");
        }
        tokio::time::sleep(PAUSE).await;
    }
}
