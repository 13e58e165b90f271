//! `conclave member resize`: removes the members above an ID, one at a time. The leader decides each removal.

use std::time::Duration;

use admin::client::{Credentials, HttpError, get_json, order};
use admin::source::{Source, of_report};
use admin::{MemberLine, MembersReport, Order, Report};
use anyhow::{anyhow, bail};
use node::join::{Seat, next_removal};
use tokio::time::{Instant, sleep, timeout_at};

use crate::terminal;

/// The pause after a refusal or a failure. Both are usual while the leader changes.
const PAUSE: Duration = Duration::from_millis(250);

enum Step {
    Removed(String),
    Done(MembersReport),
    /// No member can commit, and none lists an ID above the size.
    NothingKnown,
    Impossible(String),
}

/// Reads `--timeout` as the configuration reads a time.
pub(super) fn parse_timeout(text: &str) -> Result<Duration, String> {
    let text = &if text.parse::<u64>().is_ok() { format!("{text}s") } else { text.to_owned() };
    let mut time = Duration::ZERO;
    settings::Kind::<Duration>::Time(|time| time, settings::seconds(1), settings::seconds(86_400))
        .read(&mut time, text)?;
    Ok(time)
}

/// Removes members until no ID is above `size`. Gives the members that stay, if a leader confirms them.
pub(super) async fn run(
    mut sources: Vec<Source>,
    credentials: Option<&Credentials>,
    size: u64,
    limit: Duration,
    quiet: bool,
) -> anyhow::Result<Option<MembersReport>> {
    let deadline = Instant::now() + limit;
    let mut problem = anyhow!("no answer");
    let mut has_seen_more = false;
    while let Ok(outcome) = timeout_at(deadline, step(&mut sources, credentials, size, &mut has_seen_more)).await {
        match outcome {
            Ok(Step::Removed(name)) if !quiet => terminal::print_line(&format!("removed {name}")),
            Ok(Step::Removed(_)) => {}
            Ok(Step::Done(report)) => return Ok(Some(report)),
            Ok(Step::NothingKnown) => return Ok(None),
            Ok(Step::Impossible(why)) => bail!(why),
            Err(error) if is_denied(&error) => return Err(error),
            Err(error) => {
                problem = error;
                sleep(PAUSE).await;
                if Instant::now() >= deadline {
                    break;
                }
            }
        }
    }
    Err(problem.context(format!("members with an ID above {size} may be left after {limit:?}")))
}

fn is_denied(error: &anyhow::Error) -> bool {
    error.downcast_ref::<HttpError>().is_some_and(|error| matches!(error.status.as_u16(), 401 | 403))
}

/// At most one removal. `sources` grows by the members that the others list.
async fn step(
    sources: &mut Vec<Source>,
    credentials: Option<&Credentials>,
    size: u64,
    has_seen_more: &mut bool,
) -> anyhow::Result<Step> {
    let mut problems = Vec::new();
    let mut has_answer = false;
    let mut chosen = None;
    for source in sources.clone() {
        match source.status().await {
            Ok(report) => {
                has_answer = true;
                *has_seen_more |= report.members.iter().any(|member| member.voter && member.id > size);

                let is_new =
                    |found: &Source| sources.iter().all(|known| known.name != found.name && known.admin != found.admin);
                let found: Vec<Source> = of_report(&report).into_iter().filter(is_new).collect();
                sources.extend(found);

                // A member that is to go would stop before it answers.
                if report.can_commit && report.id <= size {
                    chosen = Some((source, report));
                    break;
                }
                problems.push(format!(
                    "{}: {}",
                    report.name,
                    if report.can_commit { "is to be removed" } else { "no quorum" }
                ));
            }
            Err(problem) => problems.push(format!("{problem:#}")),
        }
    }

    let Some((source, status)) = chosen else {
        if has_answer && !*has_seen_more {
            return Ok(Step::NothingKnown);
        }
        bail!("no member with an ID of at most {size} has a quorum:\n{}", problems.join("\n"));
    };

    let report: MembersReport = get_json(&source.admin, "/members").await?;
    let name = match next_removal(&seats(&report, &status), size) {
        Err(why) => return Ok(Step::Impossible(why)),
        Ok(None) => return Ok(Step::Done(report)),
        Ok(Some(id)) => report.members.into_iter().find(|member| member.id == id).expect("it is one of the list").name,
    };

    let removal = Order::Remove { member: name.clone() };
    order::<MembersReport>(&source.admin, source.authentication(credentials), "/members", &removal).await?;
    Ok(Step::Removed(name))
}

/// Learners that stay learners have no seat: they are not counted among the replicas.
fn seats(report: &MembersReport, status: &Report) -> Vec<Seat> {
    let seat = |member: &MemberLine| Seat {
        id: member.id,
        is_voter: member.standing == "voter",
        is_connected: status.members.iter().any(|seen| seen.id == member.id && seen.connected),
        is_leader: report.leader.as_ref() == Some(&member.name),
    };
    report.members.iter().filter(|member| member.standing != "learner").map(seat).collect()
}
