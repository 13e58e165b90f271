//! `conclave data restore`: reads the items of a moment from the history or from a backup.

use std::path::{Path, PathBuf};

use admin::time_format;
use anyhow::{bail, ensure};
use backup::{Backup, Until};
use console::data::{Operation, parse_moment};
use frontend::view::Binary;
use frontend::view::browser::deleted::Span;
use frontend::view::browser::restore::{Moment, Saved, SavedQuery, Selection};

use super::Prefix;
use super::client::{Client, saved_pages};
use super::plan::{self, Confirmation, Source};
use crate::commands::common::backup_file::{self, SecretKey};
use crate::commands::common::cluster::Cluster;
use crate::config::backup_place;
use crate::{config, protocols, terminal};

// A description here would replace that of the command.
#[derive(clap::Args)]
pub(super) struct Arguments {
    #[command(flatten)]
    pub(super) prefix: Prefix,
    /// Moment before the mistake: a span before now such as 10m, a time such as 2026-03-01T12:30:00Z, or a revision
    #[arg(long, value_name = "MOMENT", value_parser = moment, required_unless_present = "from", allow_hyphen_values = true)]
    at: Option<Moment>,
    /// Backup file, or the folder or s3:// URL of a continuous backup [default: the history of the cluster]
    #[arg(long, value_name = "FILE|DIR|URL")]
    from: Option<PathBuf>,
    /// ID of the cluster, if the folder has backups of several [default: the last one that had the moment]
    #[arg(long, value_name = "HEX", value_parser = crate::commands::restore::parse_ensemble, requires = "from")]
    ensemble: Option<u64>,
    #[command(flatten)]
    key: SecretKey,
    /// Also replace the values that were written since that moment. No item is deleted
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

pub(super) fn moment(text: &str) -> Result<Moment, &'static str> {
    parse_moment(text, time_format::now())
        .ok_or("use a span such as 10m, a time such as 2026-03-01T12:30:00Z, or a revision")
}

pub(super) fn run(client: &mut Client, common: &super::Arguments, arguments: &Arguments) -> anyhow::Result<()> {
    let body_bytes = client.ask(Operation::BeginRestore)?;
    let overwrites = arguments.overwrite;
    let selection = arguments.prefix.selection();
    let mut source = Source { overwrites, must_be_saved: true, ..Source::default() };
    match (&arguments.from, arguments.at) {
        (Some(from), _) => {
            let protocol = &client.request.protocol;
            let backup = read_backup(from, arguments, &common.cluster, protocol)?;
            let rules = protocols::dataset(protocol)?.load_rules;
            let query = SavedQuery { prefix: client.request.name.to_vec(), start: Vec::new(), overwrites, selection };
            (source.items, source.leased) =
                saved_pages(|start| Ok(rules.saved(&backup.state, &SavedQuery { start: start.0, ..query.clone() })?))?;
        }
        (None, Some(moment)) => {
            // Older members know only the first of these requests.
            let page = |start| {
                if selection == Selection::default() {
                    Operation::Saved { start, moment, overwrites }
                } else {
                    Operation::SavedSelection { start, moment, overwrites, selection: selection.clone() }
                }
            };
            (source.items, source.leased) = saved_pages(|start| client.ask(page(start)))?;
            match changed_before_deletion(client, moment, &selection, &source.items) {
                Ok(changed) => source.changed_later = changed,
                Err(error) => {
                    terminal::print_note(&format!("warning: items may have changed after that moment: {error:#}"));
                }
            }
        }
        (None, None) => unreachable!("the command line requires --at or --from"),
    }
    plan::apply(client, common, &arguments.confirmation, source, body_bytes)
}

/// The items that were deleted after a moment with another value than they had at that moment, each with its last value.
fn changed_before_deletion(
    client: &mut Client,
    moment: Moment,
    selection: &Selection,
    at_moment: &[Saved],
) -> anyhow::Result<Vec<(Binary, Binary)>> {
    let since = match moment {
        Moment::Revision(revision) => Moment::Revision(revision + 1),
        Moment::UnixMilliseconds(time) => Moment::UnixMilliseconds(time + 1),
    };
    let span = Span { since, until_unix_milliseconds: u64::MAX };
    let (deleted, _) =
        saved_pages(|start| client.ask(Operation::Deleted { start, span, selection: selection.clone() }))?;
    let has_changed =
        |last: &Saved| !last.is_parent && plan::find(at_moment, &last.name).is_none_or(|then| then.value != last.value);
    Ok(deleted.into_iter().filter(has_changed).map(|last| (last.name, last.value)).collect())
}

fn read_backup(from: &Path, arguments: &Arguments, cluster: &Cluster, protocol: &str) -> anyhow::Result<Backup> {
    let is_continuous = from.is_dir() || from.to_string_lossy().contains("://");
    let mut backup = match arguments.at {
        None if is_continuous => bail!("missing --at: name a moment before the mistake"),
        Some(_) if !is_continuous && from.exists() => bail!("{} has only one moment: remove --at", from.display()),
        Some(moment) if is_continuous => {
            let configuration = if from.is_dir() { None } else { cluster.config().map(config::load).transpose()? };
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
                crate::commands::restore::replay(&place, arguments.ensemble, until)?;
            Backup { taken_at: (index, term), state }
        }
        _ => {
            ensure!(
                from != Path::new("-") || !arguments.confirmation.asks(),
                "cannot ask for confirmation, because standard input has the backup: add --yes. Nothing was changed"
            );
            arguments.key.read(from)?
        }
    };

    backup_file::complete(from, &mut backup, protocol)?;
    Ok(backup)
}
