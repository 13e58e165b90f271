//! `conclave upgrade`: which version each member runs, and the end of a rolling upgrade, by the admin address of any member of the
//! new version. It decides nothing.

use std::cmp::Reverse;
use std::fmt::Write as _;

use admin::client::{get_json, order};
use admin::source::Source;
use admin::{UpgradeOrder, UpgradeReport, VersionLine, time_format};
use anyhow::{Context as _, bail};
use node::release::{BASE_VERSION, too_old};

use crate::commands::common::cluster::Cluster;
use crate::terminal::{self, Paint, Style};

/// Shows and finishes a rolling upgrade.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    task: Task,
    #[command(flatten)]
    cluster: Cluster,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Clone, Copy, clap::Subcommand)]
enum Task {
    /// Show the version of each member, and what the upgrade waits for
    Status,
    /// Use the new version's features. Members with an older version are refused from then on
    Finish,
}

/// Asks the ensemble and shows what it answers.
pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let found = arguments.cluster.find_own_first().await?;
    let (source, mut report) = newest(&found).await?;
    if matches!(arguments.task, Task::Finish) {
        if let Some(why) = &report.waits {
            bail!("{why}");
        }
        let credentials = arguments.cluster.credentials()?;
        report = order(&source.admin, source.authentication(credentials.as_ref()), "/upgrade", &UpgradeOrder::Finish)
            .await?;
    }
    if arguments.json {
        terminal::print_line(&serde_json::to_string(&report)?);
    } else {
        terminal::print(&text(&report, Style::for_output()));
    }
    Ok(())
}

/// The report of the member that knows most of the upgrade.
async fn newest(sources: &[Source]) -> anyhow::Result<(&Source, UpgradeReport)> {
    let mut problems = Vec::new();
    let mut reports = Vec::new();
    for source in sources {
        match get_json::<UpgradeReport>(&source.admin, "/upgrade").await {
            Ok(report) if is_of_older_member(&report) => {
                problems.push(format!("{} runs an older version", source.name));
            }
            Ok(report) => reports.push((source, report)),
            Err(problem) => problems.push(format!("{problem:#}")),
        }
    }

    let best = reports.into_iter().min_by_key(|(_, report)| Reverse(knowledge(report)));
    best.with_context(|| format!("no member of the new version reachable:\n{}", problems.join("\n")))
}

/// The rank of a report. An earlier field counts more.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Knowledge {
    /// A member that is cut off may have missed the end of the upgrade.
    peer_protocol: u16,
    /// An old member that reaches no new one calls the upgrade finished.
    is_unfinished: bool,
    /// Only the leader has the timer.
    has_timer: bool,
    waits_for_nothing: bool,
}

fn knowledge(report: &UpgradeReport) -> Knowledge {
    Knowledge {
        peer_protocol: report.peer_protocol,
        is_unfinished: !report.finished,
        has_timer: report.finishes_unix_milliseconds.is_some(),
        waits_for_nothing: report.waits.is_none(),
    }
}

/// Where versions differ, only a member of the older one sees nothing to wait for.
fn is_of_older_member(report: &UpgradeReport) -> bool {
    let versions = || report.members.iter().filter_map(|member| member.newest_peer_protocol);
    report.waits.is_none() && versions().min() != versions().max()
}

/// The sentence that tells when the way back to the old version ends.
pub(crate) fn deadline(unix_milliseconds: u64) -> String {
    let time = time_format::date_and_time(unix_milliseconds);
    format!("The upgrade finishes by itself at {time} at the earliest (upgrade.settle). Then no member can go back.")
}

fn text(report: &UpgradeReport, style: Style) -> String {
    let title = format!("{} uses peer protocol {}", report.ensemble, report.peer_protocol);
    let mut text = format!("{}\n", style.paint(Paint::Strong, &title));
    for member in &report.members {
        let _ = writeln!(text, "{:>3}  {:<12}  {}", member.id, member.name, version(member));
    }
    let oldest = report.members.iter().filter_map(|member| member.newest_peer_protocol).min();
    if let Some(version) = oldest.filter(|version| *version < BASE_VERSION) {
        return format!("{text}Too old: {}.\n", too_old(version));
    }

    text += &match &report.waits {
        _ if report.finished => "No upgrade is in progress. Versions that cannot read this cluster are refused.\n".to_owned(),
        Some(why) => format!("Waiting: {why}.\n"),
        None => "All members are upgraded. Finish with `conclave upgrade finish`; until then, they can go back to the old version.\n"
            .to_owned(),
    };
    if let Some(time) = report.finishes_unix_milliseconds {
        let _ = writeln!(text, "{}", deadline(time));
    }
    text
}

fn version(member: &VersionLine) -> String {
    match (&member.version, member.newest_peer_protocol) {
        (Some(version), Some(protocol)) if member.connected => {
            format!("{version:<13}  supports peer protocol {protocol}")
        }
        _ => "not connected".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(versions: [Option<(&str, u16)>; 2]) -> UpgradeReport {
        let line = |(id, version): (u64, Option<(&str, u16)>)| VersionLine {
            id,
            name: format!("m{id}"),
            connected: version.is_some(),
            version: version.map(|(version, _)| version.to_owned()),
            newest_peer_protocol: version.map(|(_, protocol)| protocol),
        };
        let members = (1..).zip(versions).map(line).collect();
        UpgradeReport {
            ensemble: "e".to_owned(),
            peer_protocol: 11,
            finished: false,
            waits: None,
            finishes_unix_milliseconds: None,
            members,
        }
    }

    #[test]
    fn an_older_member_is_not_believed_that_the_upgrade_is_finished() {
        let finished = |newest| UpgradeReport { finished: true, ..report([Some(("0.3.0", 11)), newest]) };
        let mixed = finished(Some(("0.4.0", 12)));
        assert!(is_of_older_member(&mixed) && is_of_older_member(&UpgradeReport { finished: false, ..mixed.clone() }));
        assert!(!is_of_older_member(&UpgradeReport { finished: false, waits: Some("m1 is old".to_owned()), ..mixed }));
        assert!(!is_of_older_member(&finished(Some(("0.3.0", 11)))) && !is_of_older_member(&finished(None)));
    }

    #[test]
    fn what_an_upgrade_waits_for_is_shown() {
        let shown = |report: &UpgradeReport| text(report, Style::for_stream(false));
        let mixed =
            UpgradeReport { waits: Some("m2 is old".to_owned()), ..report([Some(("0.4.0", 12)), Some(("0.3.0", 11))]) };
        let expected = "e uses peer protocol 11\n\
                        \u{20} 1  m1            0.4.0          supports peer protocol 12\n\
                        \u{20} 2  m2            0.3.0          supports peer protocol 11\n\
                        Waiting: m2 is old.\n";
        assert_eq!(shown(&mixed), expected);
        assert!(shown(&report([Some(("0.4.0", 12)), None])).contains("  2  m2            not connected\n"));
        assert!(shown(&report([Some(("0.3.0", 10)); 2])).contains("Too old: a member supports only peer protocol 10"));
        let ready = report([Some(("0.4.0", 12)); 2]);
        assert!(shown(&ready).contains("Finish with `conclave upgrade finish`"));
        let of_leader = UpgradeReport { finishes_unix_milliseconds: Some(1_800_000_000_000), ..ready.clone() };
        assert!(shown(&of_leader).contains("finishes by itself at 2027-01-15T08:00:00.000Z at the earliest"));
        assert!(knowledge(&of_leader) > knowledge(&ready) && knowledge(&ready) > knowledge(&mixed));
        let finished = UpgradeReport { finished: true, ..ready };
        assert!(
            shown(&finished)
                .ends_with("No upgrade is in progress. Versions that cannot read this cluster are refused.\n")
        );
    }
}
