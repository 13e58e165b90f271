//! `conclave data restore`: reads the saved items, compares them with the cluster, asks, and writes them.
//!
//! All items are read before the question, so a compaction meanwhile takes nothing away. Each batch is safe to repeat.

use std::path::{Path, PathBuf};

use admin::time_format;
use anyhow::{bail, ensure};
use backup::{Backup, Until};
use console::data::{Operation, parse_moment};
use frontend::view::Binary;
use frontend::view::browser::restore::{Effect, Moment, Present, Saved, SavedPage, SavedQuery, Written};
use serde_json::json;

use super::client::{Client, DataPath, TooLarge};
use super::shown;
use crate::cluster::Cluster;
use crate::snapshot::{self, SecretKey};
use crate::{backup_place, config, protocols, terminal};

/// The items and the bytes of one request, unless its first item is larger.
const BATCH_ITEMS_MAX: usize = 2000;
const BATCH_BYTES_MAX: usize = 1 << 20;
/// The JSON around one item, with its version.
const ITEM_BYTES: usize = 160;
/// The JSON around the items of a request, with its path and its login.
const REQUEST_FRAME_BYTES: usize = 4096;
/// The names of each effect that the plan shows.
const NAMES_MAX: usize = 20;

// A description here would replace that of the command.
#[derive(clap::Args)]
pub(super) struct Arguments {
    #[command(flatten)]
    pub(super) path: DataPath,
    /// Moment before the mistake: a span before now such as 10m, a time such as 2026-03-01T12:30:00Z, or a revision
    #[arg(long, value_name = "MOMENT", value_parser = moment, required_unless_present = "from", allow_hyphen_values = true)]
    at: Option<Moment>,
    /// Backup file, or the folder or s3:// URL of a continuous backup [default: the history of the cluster]
    #[arg(long, value_name = "FILE|DIR|URL")]
    from: Option<PathBuf>,
    /// ID of the cluster, if the folder has backups of several [default: the last one that had the moment]
    #[arg(long, value_name = "HEX", value_parser = crate::restore::parse_ensemble, requires = "from")]
    ensemble: Option<u64>,
    #[command(flatten)]
    key: SecretKey,
    /// Also replace the values that were written since that moment. No item is deleted
    #[arg(long)]
    overwrite: bool,
    /// Only show the changes
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
}

fn moment(text: &str) -> Result<Moment, &'static str> {
    parse_moment(text, time_format::now())
        .ok_or("use a span such as 10m, a time such as 2026-03-01T12:30:00Z, or a revision")
}

/// The items that differ from the cluster's, parents first.
#[derive(Default)]
struct Plan {
    items: Vec<(Effect, Saved)>,
    leased: u64,
    /// The names of the items that fit into no request.
    too_large: Vec<Binary>,
}

pub(super) fn run(client: &mut Client, arguments: &Arguments, cluster: &Cluster, json: bool) -> anyhow::Result<()> {
    let body_bytes: usize = client.ask(Operation::BeginRestore)?;
    let plan = Plan::make(client, arguments, cluster, body_bytes)?;
    let text = plan.describe();
    if !json {
        terminal::print(&text);
    }

    let due = plan.items.iter().filter(|(effect, _)| *effect != Effect::Keep);
    let due: Vec<&Saved> = due.map(|(_, item)| item).filter(|_| !arguments.dry_run).collect();
    if !due.is_empty() && !arguments.yes {
        if json {
            terminal::print_note(text.trim_end());
        }
        terminal::confirm(json)?;
    }
    let mut too_large = plan.too_large.clone();
    let Written { restored, kept } = write(client, &due, body_bytes, &mut too_large)?;

    if json {
        let items = plan.items.iter().map(|(effect, item)| json!({ "name": item.name, "effect": effect }));
        let items: Vec<_> = items.collect();
        let report = json!({ "items": items, "leased": plan.leased, "restored": restored, "changed_meanwhile": kept });
        terminal::print_line(&report.to_string());
    } else if due.is_empty() {
        terminal::print_line("Nothing was changed.");
    } else {
        let note = if kept > 0 {
            format!(". Left out, because they or their parents have changed meanwhile: {kept}")
        } else {
            String::new()
        };
        terminal::print_line(&format!("restored: {restored}{note}"));
    }

    let names: Vec<String> = too_large.iter().take(NAMES_MAX).map(|name| shown(name)).collect();
    ensure!(
        too_large.is_empty(),
        "items that are left out, because they are too large: {} ({}). Your role may send {body_bytes} bytes in a request, and \
         the protocol's own limit applies too",
        too_large.len(),
        names.join(", ")
    );
    Ok(())
}

impl Plan {
    fn make(client: &mut Client, arguments: &Arguments, cluster: &Cluster, body_bytes: usize) -> anyhow::Result<Plan> {
        let overwrites = arguments.overwrite;
        let protocol = client.request.protocol.clone();
        let backup =
            arguments.from.as_deref().map(|from| read_backup(from, arguments, cluster, &protocol)).transpose()?;

        let mut saved = Vec::new();
        let mut plan = Plan::default();
        let mut start = Some(Binary::default());
        while let Some(from) = start {
            let page: SavedPage = match (&backup, arguments.at) {
                (Some(backup), _) => {
                    let query = SavedQuery { prefix: client.request.name.to_vec(), start: from.0, overwrites };
                    protocols::dataset(&protocol)?.load_rules.saved(&backup.state, &query)?
                }
                (None, Some(moment)) => client.ask(Operation::Saved { start: from, moment, overwrites })?,
                (None, None) => unreachable!("the command line requires --at or --from"),
            };
            saved.extend(page.items);
            plan.leased += page.leased;
            start = page.next;
        }
        drop(backup);

        let is_too_large = |item: &mut Saved| !fits_alone(item, body_bytes);
        plan.too_large = saved.extract_if(.., is_too_large).map(|item| item.name).collect();
        let mut rest = saved.into_iter();
        while !rest.as_slice().is_empty() {
            let items = first_batch(rest.as_slice(), body_bytes);
            let present: Vec<Present> = client.ask(Operation::Compare { items })?;
            for (present, mut item) in present.into_iter().zip(&mut rest) {
                plan.items.extend(item.plan(present, overwrites).map(|effect| (effect, item)));
            }
        }
        Ok(plan)
    }

    fn describe(&self) -> String {
        let mut lines = Vec::new();
        for (wanted, title) in [
            (Effect::Create, "Items that come back"),
            (Effect::Overwrite, "Items that lose a newer value"),
            (Effect::Keep, "Items that keep a newer value, unless you add --overwrite"),
        ] {
            let names = self.items.iter().filter(|(effect, _)| *effect == wanted).map(|(_, item)| &item.name);
            let count = names.clone().count();
            if count > 0 || wanted == Effect::Create {
                lines.push(format!("{title}: {count}"));
            }
            lines.extend(names.take(NAMES_MAX).map(|name| format!("  {}", shown(name))));
            lines.extend((count > NAMES_MAX).then(|| "  … (--json lists all)".to_owned()));
        }
        lines.extend(
            (self.leased > 0).then(|| format!("Items of leases or sessions, which are left out: {}", self.leased)),
        );
        lines.join("\n") + "\n"
    }
}

fn read_backup(from: &Path, arguments: &Arguments, cluster: &Cluster, protocol: &str) -> anyhow::Result<Backup> {
    let is_continuous = from.is_dir() || from.to_string_lossy().contains("://");
    let mut backup = match arguments.at {
        None if is_continuous => bail!("missing --at: name a moment before the mistake"),
        Some(_) if !is_continuous && from.exists() => bail!("{} has only one moment: remove --at", from.display()),
        Some(moment) if is_continuous => {
            let configuration = cluster.config().filter(|_| !from.is_dir()).map(config::load).transpose()?;
            let mut place =
                backup_place::source(Some(from), configuration.as_ref().map(|loaded| &loaded.configuration))?;
            if let Some(identity) = &arguments.key.identity {
                place = backup_place::decrypting(place, identity)?;
            }
            let until = match moment {
                Moment::Revision(revision) => Until::Revision(revision),
                Moment::UnixMilliseconds(time) => Until::UnixMilliseconds(time),
            };
            let backup::Restored { state, last: (term, index), .. } =
                crate::restore::replay(&place, arguments.ensemble, until)?;
            Backup { taken_at: (index, term), state }
        }
        _ => {
            ensure!(
                from != Path::new("-") || arguments.yes || arguments.dry_run,
                "cannot ask for confirmation, because standard input has the backup: add --yes. Nothing was changed"
            );
            arguments.key.read(from)?
        }
    };
    snapshot::complete(from, &mut backup, protocol)?;
    Ok(backup)
}

fn fits_alone(item: &Saved, body_bytes: usize) -> bool {
    let encoded = || serde_json::to_vec(item).expect("an item is JSON").len();
    item.bytes() < body_bytes / 3 || encoded() + REQUEST_FRAME_BYTES <= body_bytes
}

/// Copies of the first items: at least one.
fn first_batch<'a>(items: impl IntoIterator<Item = &'a Saved>, body_bytes: usize) -> Vec<Saved> {
    // In JSON, bytes take up to twice their size.
    let bytes_max = (body_bytes / 3).min(BATCH_BYTES_MAX);
    let mut bytes = 0;
    let fits = |item: &&Saved| {
        let is_first = bytes == 0;
        bytes += ITEM_BYTES + item.bytes();
        is_first || bytes <= bytes_max
    };
    items.into_iter().take(BATCH_ITEMS_MAX).take_while(fits).cloned().collect()
}

/// Adds the items that the protocol refuses for their size to `too_large`, and goes on behind them.
fn write(
    client: &mut Client,
    items: &[&Saved],
    body_bytes: usize,
    too_large: &mut Vec<Binary>,
) -> anyhow::Result<Written> {
    let mut total = Written::default();
    let mut rest = items;
    while let [first, others @ ..] = rest {
        match client.ask(Operation::Restore { items: first_batch(rest.iter().copied(), body_bytes) }) {
            Ok(Written { restored, kept }) => {
                total = Written { restored: total.restored + restored, kept: total.kept + kept };
                rest = rest.get(restored + kept..).unwrap_or_default();
            }
            Err(error) if error.is::<TooLarge>() => {
                too_large.push(first.name.clone());
                rest = others;
            }
            Err(error) => {
                let count = total.restored;
                let all = items.len();
                return Err(error
                    .context(format!("the restore stops after {count} of {all} items. It is safe to run it again")));
            }
        }
    }
    Ok(total)
}
