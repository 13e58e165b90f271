//! `conclave restore`: from a continuous backup, the state of any moment that it holds becomes the data folder of a member of
//! a new ensemble.

use std::path::{Path, PathBuf};

use admin::time_format;
use anyhow::{Context as _, anyhow, bail};
use backup::{ArchiveSnapshot, Backup, Place, RestoreError, Restored, Until};

use crate::commands::common::backup_file;
use crate::config::backup_place;
use crate::config::{self, Configuration};
use crate::server::file_owner;
use crate::{protocols, terminal};

/// Restores a member's folder from a continuous backup.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Folder or s3:// URL of the continuous backup. Of several members below it, the one that reaches furthest is used
    /// [default: `backup.url` or `backup.folder`]
    #[arg(long, value_name = "DIR|URL")]
    from: Option<PathBuf>,
    /// Revision, or time as in 2026-03-01T12:30:00Z [default: the newest]
    #[arg(long, value_name = "REVISION|TIME")]
    at: Option<String>,
    /// ID of the cluster, if the folder has backups of several [default: the last one that had the moment]
    #[arg(long, value_name = "HEX", value_parser = parse_ensemble)]
    ensemble: Option<u64>,
    /// Configuration file of the new member. Its data folder must be empty. Run it for each member, with the same
    /// revision or time. For a URL it also gives the keys `backup.s3_*`
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Name of the member; overrides the key `member`
    #[arg(long, value_name = "NAME")]
    member: Option<String>,
    /// File with the secret key of an encrypted backup, in the format of age. Plain objects are then refused
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
    /// Only list the content of the backup
    #[arg(long)]
    list: bool,
    /// Only replay the backup in memory, and write nothing
    #[arg(long, conflicts_with = "list")]
    check: bool,
}

// A description here would replace that of the command.
#[derive(clap::Args)]
pub(crate) struct Target {
    /// Folder to restore to [default: the key `data`]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Make a cluster of only this member. The others start empty and join it
    #[arg(long)]
    alone: bool,
    #[command(flatten)]
    bump: Bump,
}

// The jump of the revision in a restore.
#[derive(Clone, Copy, clap::Args)]
struct Bump {
    /// Start at least so many revisions above the backup. Use the same number for each member [default: by the clock]
    #[arg(long = "bump-revision", value_name = "NUMBER")]
    #[arg(value_parser = clap::value_parser!(u64).range(BUMPS))]
    revisions: Option<u64>,
}

/// The warning for a cluster whose first revision does not follow from the clock alone.
const AHEAD_OF_CLOCK: &str = "This revision is ahead of the clock, so a later restore of another cluster's backup can start lower. Give that \
                              restore --bump-revision with the highest revision that clients have seen\n";

/// The range of `--bump-revision`.
const BUMPS: std::ops::RangeInclusive<u64> = node::EVIDENT_JUMP..=1_000_000_000_000_000_000;

/// The steps after a restore or a recovery of one pod.
pub(crate) const STEPS_IN_POD: &str = "Start the pods, with the Helm chart by `helm upgrade RELEASE CHART --reuse-values --set \
                                       stopped=false`. The other pods start empty and join by membership.auto_join";

/// Whether the command runs in Kubernetes, for members that join by themselves as those of the chart do.
pub(crate) fn is_in_pod(configuration: &Configuration) -> bool {
    configuration.limits.auto_join && std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
}

/// The state of a new cluster has no time before its first change.
pub(crate) fn time_of_change(unix_milliseconds: u64) -> String {
    if unix_milliseconds == 0 {
        "the start of the cluster".to_owned()
    } else {
        time_format::date_and_time(unix_milliseconds)
    }
}

pub(crate) fn parse_ensemble(text: &str) -> Result<u64, String> {
    u64::from_str_radix(text, 16).map_err(|_| "use up to 16 hexadecimal digits".to_owned())
}

/// Does what was asked for.
pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let is_reading = arguments.list || arguments.check;
    let is_folder = arguments.from.as_ref().is_some_and(|from| !from.to_string_lossy().contains("://"));
    let config = if is_reading && is_folder { None } else { arguments.config.as_deref() };
    let configuration = config.map(|file| config::load_as(file, arguments.member.as_deref())).transpose()?;
    let configuration = configuration.map(|loaded| loaded.configuration);

    let mut place = backup_place::source(arguments.from.as_deref(), configuration.as_ref())?;
    if arguments.list {
        return list(&place).with_context(|| format!("cannot read {place}"));
    }

    if let Some(identity) = &arguments.identity {
        place = backup_place::decrypting(place, identity)?;
    }
    let until = arguments.at.as_deref().map_or(Ok(Until::Newest), moment_wanted)?;

    let configuration = if arguments.check {
        None
    } else {
        Some(configuration.context("missing --config: give the file of the new member, or --check or --list")?)
    };
    if let Some(configuration) = &configuration {
        // Before the download, which may take long.
        let options = arguments.target.options(configuration);
        backup::check_target(&options, &protocols::all())
            .with_context(|| format!("cannot restore to {}", options.data.display()))?;
    }

    let Restored { state, last: (term, index), ensemble_id, from, others } = replay(&place, arguments.ensemble, until)?;
    let revision = state.revision();
    let time = state.time_milliseconds();
    let backup = Backup { taken_at: (index, term), state };

    let warnings = backup_file::warnings(Path::new(&from.to_string()), &backup.state);
    let origin = format!("last change at {}, entry {index} of cluster {ensemble_id:016x}", time_of_change(time));
    terminal::print(&match &configuration {
        None => format!("{from}: OK, revision {revision} ({origin}), hash {:032x}\n{warnings}", backup.state.hash()),
        Some(configuration) => {
            let (folder, advice) = found(configuration, &arguments.target, backup, "moment")?;
            format!("restored revision {revision} to {} ({origin}, from {from}); {advice}{warnings}", folder.display())
        }
    });

    for (other, changed) in others {
        terminal::print_line(&format!(
            "warning: the backup also holds cluster {other:016x}, last changed at {}. --ensemble selects it",
            time_of_change(changed)
        ));
    }
    if until == Until::Newest {
        terminal::print_line(&format!(
            "warning: the backup ends at {}. If the cluster acknowledged later writes, they are missing",
            time_of_change(time)
        ));
    }
    Ok(())
}

/// The state of a continuous backup at one moment, in memory.
pub(crate) fn replay(place: &Place, ensemble: Option<u64>, until: Until) -> anyhow::Result<Restored> {
    let restored = backup::restore_archive(place, &protocols::all(), ensemble, until);
    restored.map_err(explain).with_context(|| format!("cannot restore this moment from {place}"))
}

impl Target {
    fn options(&self, configuration: &Configuration) -> node::Options {
        let mut options = configuration.node_options();
        options.data = self.data.clone().unwrap_or(options.data);
        options.members.retain(|member| !self.alone || member.id == options.id);
        options
    }
}

/// Makes the target the beginning of a new cluster. Returns its folder, and lines with what is left to do. All members need the same
/// `source`: a file, or a moment.
pub(crate) fn found(
    configuration: &Configuration,
    target: &Target,
    backup: Backup,
    source: &str,
) -> anyhow::Result<(PathBuf, String)> {
    let jump = target.bump.revisions.unwrap_or_else(|| backup.revisions_ahead());
    let revision = backup.state.revision().saturating_add(jump);
    let limit = 4 * BUMPS.end();
    if revision > limit && jump > backup::REVISIONS_AHEAD {
        bail!("the new cluster would start at revision {revision}, the limit is {limit}: lower --bump-revision");
    }
    let is_ahead = node::lead_over_clock(revision, backup.state.time_milliseconds(), time_format::now()) > 0;

    let own = configuration.data_folder();
    let options = target.options(configuration);
    file_owner::write_as_owner(&options.data, || {
        Ok(backup::bootstrap_from(&options, &protocols::all(), backup.state, jump)?)
    })
    .with_context(|| format!("cannot restore to {}", options.data.display()))?;

    let folder = options.data.canonicalize().with_context(|| format!("cannot find {}", options.data.display()))?;
    let advice = if own.canonicalize().is_ok_and(|own| own == folder) {
        String::new()
    } else {
        format!("Before the start, set data = \"{}\", or move the folder to {}\n", folder.display(), own.display())
    };
    let ahead = if is_ahead { AHEAD_OF_CLOCK } else { "" };
    let others = if !target.alone {
        format!("Restore the same {source} for every member of {} before you start any", configuration.ensemble)
    } else if is_in_pod(configuration) {
        format!("It has only this member. {STEPS_IN_POD}")
    } else {
        "It has only this member. Start the others with empty data folders, and let them join".to_owned()
    };
    Ok((options.data, format!("the new cluster starts at revision {revision} or above. {others}\n{advice}{ahead}")))
}

/// A gap or the end in times of day, with the nearest moments that can be had.
fn explain(error: RestoreError) -> anyhow::Error {
    if let RestoreError::Ended { end } = error {
        return anyhow!(
            "the backup ends at {} (revision {}), and later writes may be missing. Use --at {} for its last moment",
            time_of_change(end.unix_milliseconds),
            end.revision,
            end.revision
        );
    }

    let RestoreError::Gap { before, after, missing } = error else { return error.into() };
    let begins = time_of_change(before.unix_milliseconds);
    let instead = format!("Use --at {} for the last moment before the gap", before.revision);
    match after {
        Some(after) => anyhow!(
            "gap in the backup from {begins} (revision {}) to {} (revision {}): missing {missing}. {instead}, or --at {} for the first one after it",
            before.revision,
            time_of_change(after.unix_milliseconds),
            after.revision,
            after.revision
        ),
        None => anyhow!(
            "gap in the backup after {begins} (revision {}): nothing later can be restored, missing {missing}. {instead}",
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

fn list(place: &Place) -> anyhow::Result<()> {
    let mut is_empty = true;
    for (number, folder) in place.with_folders()?.iter().enumerate() {
        let states = backup::archive_states(&mut *folder.read()?)?;
        if number > 0 && !states.is_empty() {
            terminal::print_line(&format!("{folder}:"));
        }
        for (at, state) in states.iter().enumerate() {
            let next = states.get(at + 1).filter(|next| next.ensemble_id == state.ensemble_id);
            terminal::print_line(&describe(state, next));
        }
        is_empty &= states.is_empty();
    }
    if is_empty {
        bail!("no continuous backup in {place}");
    }
    Ok(())
}

fn describe(state: &ArchiveSnapshot, next: Option<&ArchiveSnapshot>) -> String {
    let has_gap = next.is_some_and(|next| next.index > state.reaches);
    let gap = if has_gap { "; then a gap up to the next one" } else { "" };
    format!(
        "cluster {:016x}: from revision {} ({}, entry {}) to entry {}{gap}",
        state.ensemble_id,
        state.revision,
        time_of_change(state.unix_milliseconds),
        state.index,
        state.reaches
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_from_before_the_first_change_has_no_date() {
        let first = ArchiveSnapshot { ensemble_id: 1, index: 1, revision: 1, unix_milliseconds: 0, reaches: 5 };
        assert!(describe(&first, None).contains("(the start of the cluster, entry 1)"));
        let later = ArchiveSnapshot { unix_milliseconds: 1_780_000_000_000, ..first };
        assert!(describe(&later, None).contains("(2026-"));
    }
}
