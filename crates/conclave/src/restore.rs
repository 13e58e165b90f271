//! `conclave restore`: from a continuous backup, the state of any moment that it holds becomes the data folder of a member of
//! a new ensemble. It knows nothing of what stands in a backup.

use std::path::{Path, PathBuf};

use admin::time_format;
use anyhow::{Context as _, anyhow, bail};
use backup::{ArchiveState, Backup, FolderStore, RestoreError, Until};

use crate::config::{self, Configuration};
use crate::{file_owner, protocols, snapshot, terminal};

/// Restores a member's folder from a continuous backup.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Folder of the continuous backup (`backup.folder`)
    #[arg(long, value_name = "DIR")]
    from: PathBuf,
    /// Revision, or time as in 2026-03-01T12:30:00Z [default: the newest]
    #[arg(long, value_name = "REVISION|TIME")]
    at: Option<String>,
    /// ID of the cluster, if the folder has backups of several [default: the one that changed last]
    #[arg(long, value_name = "HEX", value_parser = parse_ensemble)]
    ensemble: Option<u64>,
    /// Configuration file of the new member. Its data folder must be empty. Run it for each member, with the same
    /// revision or time
    #[arg(long, value_name = "FILE", required_unless_present = "list")]
    config: Option<PathBuf>,
    /// Folder to restore to [default: the key `data`]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    #[command(flatten)]
    bump: Bump,
    /// Only list the content of the folder
    #[arg(long)]
    list: bool,
}

/// The jump of the revision in a restore.
#[derive(Clone, Copy, clap::Args)]
pub(crate) struct Bump {
    /// Start at least so many revisions above the backup. Use the same number for each member
    #[arg(long = "bump-revision", value_name = "NUMBER", default_value_t = backup::REVISIONS_AHEAD)]
    #[arg(value_parser = clap::value_parser!(u64).range(BUMPS))]
    pub(crate) revisions: u64,
}

/// Protocols tell a restore by a jump of at least the lower bound.
const BUMPS: std::ops::RangeInclusive<u64> = 1_000_000_000..=1_000_000_000_000_000_000;

fn parse_ensemble(text: &str) -> Result<u64, String> {
    u64::from_str_radix(text, 16).map_err(|_| "use up to 16 hexadecimal digits".to_owned())
}

/// Does what was asked for.
pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let shown = arguments.from.display();
    if arguments.from.is_file() {
        bail!("{shown} is a file: use the folder of backup.folder, or `conclave snapshot restore` for a single backup");
    }
    let mut vault = FolderStore::look(&arguments.from).with_context(|| format!("cannot read {shown}"))?;
    let Some(config) = arguments.config.as_deref().filter(|_| !arguments.list) else {
        return list(&mut vault, &arguments.from);
    };
    let until = arguments.at.as_deref().map_or(Ok(Until::Newest), moment_wanted)?;
    let configuration = config::load(config)?.configuration;
    let restored = backup::restore_archive(&mut vault, &protocols::all(), arguments.ensemble, until)
        .map_err(explain)
        .with_context(|| format!("cannot restore this moment from {shown}"))?;
    let (revision, time) = (restored.state.revision(), restored.state.time_milliseconds());
    let backup = Backup { taken_at: (restored.last.1, restored.last.0), state: restored.state };
    let warnings = snapshot::warnings(&arguments.from, &backup);
    let (folder, advice) = found(&configuration, arguments.data.as_deref(), backup, arguments.bump)?;
    terminal::print(&format!(
        "restored revision {revision} to {} (last change at {}, entry {} of cluster {:016x}); the new cluster starts at \
         revision {} or above. Restore the same moment for every member of {} before you start any\n{advice}{warnings}",
        folder.display(),
        time_format::date_and_time(time),
        restored.last.1,
        restored.ensemble_id,
        revision.saturating_add(arguments.bump.revisions),
        configuration.ensemble
    ));
    if until == Until::Newest {
        terminal::print_line(&format!(
            "warning: the backup ends at {}. If the cluster acknowledged later writes, they are missing",
            time_format::date_and_time(time)
        ));
    }
    Ok(())
}

/// Makes `data`, or else the member's data folder, the beginning of a new cluster. Returns the folder, and a line with what is
/// left to do for it.
pub(crate) fn found(
    configuration: &Configuration,
    data: Option<&Path>,
    backup: Backup,
    bump: Bump,
) -> anyhow::Result<(PathBuf, String)> {
    let (revision, limit) = (backup.state.revision().saturating_add(bump.revisions), 4 * BUMPS.end());
    if revision > limit && bump.revisions > backup::REVISIONS_AHEAD {
        bail!("the new cluster would start at revision {revision}, the limit is {limit}: lower --bump-revision");
    }
    let own = configuration.data_folder();
    let options = node::Options { data: data.unwrap_or(&own).to_owned(), ..configuration.node_options() };
    file_owner::write_as_owner(&options.data, || {
        Ok(backup::bootstrap_from(&options, &protocols::all(), backup.state, bump.revisions)?)
    })
    .with_context(|| format!("cannot restore to {}", options.data.display()))?;
    let folder = options.data.canonicalize().with_context(|| format!("cannot find {}", options.data.display()))?;
    let advice = if own.canonicalize().is_ok_and(|own| own == folder) {
        String::new()
    } else {
        format!("Before the start, set data = \"{}\", or move the folder to {}\n", folder.display(), own.display())
    };
    Ok((options.data, advice))
}

/// A gap or the end in times of day, with the nearest moments that can be had.
fn explain(error: RestoreError) -> anyhow::Error {
    if let RestoreError::Ended { end } = error {
        return anyhow!(
            "the backup ends at {} (revision {}), and later writes may be missing. Use --at {} for its last moment",
            time_format::date_and_time(end.unix_milliseconds),
            end.revision,
            end.revision
        );
    }
    let RestoreError::Hole { before, behind } = error else { return error.into() };
    let begins = time_format::date_and_time(before.unix_milliseconds);
    let instead = format!("Use --at {} for the last moment before the gap", before.revision);
    match behind {
        Some(behind) => anyhow!(
            "gap in the backup from {begins} (revision {}) to {} (revision {}). {instead}, or --at {} for the first one after it",
            before.revision,
            time_format::date_and_time(behind.unix_milliseconds),
            behind.revision,
            behind.revision
        ),
        None => anyhow!(
            "gap in the backup after {begins} (revision {}): nothing later can be restored. {instead}",
            before.revision
        ),
    }
}

/// A number is a revision; everything else has to be a time.
fn moment_wanted(text: &str) -> anyhow::Result<Until> {
    if let Ok(revision) = text.parse() {
        return Ok(Until::Revision(revision));
    }
    match time_format::parse(text) {
        Some(unix_milliseconds) => Ok(Until::UnixMilliseconds(unix_milliseconds)),
        None => {
            bail!(
                "invalid --at {text}: use a revision, or a time as in 2026-03-01T12:30:00Z or 2026-03-01T12:30:00+02:00"
            )
        }
    }
}

fn list(vault: &mut FolderStore, folder: &Path) -> anyhow::Result<()> {
    let states = backup::archive_states(vault).with_context(|| format!("cannot read {}", folder.display()))?;
    if states.is_empty() {
        bail!("no continuous backup in {}", folder.display());
    }
    for (at, state) in states.iter().enumerate() {
        let next = states.get(at + 1).filter(|next| next.ensemble_id == state.ensemble_id);
        terminal::print_line(&describe(state, next));
    }
    Ok(())
}

fn describe(state: &ArchiveState, next: Option<&ArchiveState>) -> String {
    let hole = next.filter(|next| next.index > state.reaches);
    let hole = hole.map_or("", |_| "; then a gap up to the next one");
    format!(
        "cluster {:016x}: from revision {} ({}, entry {}) to entry {}{hole}",
        state.ensemble_id,
        state.revision,
        time_format::date_and_time(state.unix_milliseconds),
        state.index,
        state.reaches
    )
}
