//! `conclave status`: the members, each protocol's summary and the open problems on one screen. It asks every member, and needs no
//! quorum.

#[cfg(test)]
pub(crate) mod tests;
mod text;

use std::collections::BTreeMap;

use admin::client::{Credentials, get_json_slow};
use admin::overview::{self, Answer, OpenProblem, Overview, ProtocolRow};
use admin::source::Source;
use admin::{QUOTA_PROBLEMS, SizesReport, ViewReport};
use anyhow::bail;
use frontend::view::Problem;
use frontend::view::browser::Size;
use plumbing::human::size;
use tokio::time::error::Elapsed;

use crate::commands::common::cluster::Cluster;
use crate::protocols::FRONT_ENDS;
use crate::terminal::{self, Style};

const LOGIN_FAILED: &str = "login_failed";
/// The prefixes that the problem of a quota names.
const LARGEST_PREFIXES: usize = 3;

/// Shows the state of the cluster.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    cluster: Cluster,
    /// Also show memory, disks, ports and certificates while there is no problem
    #[arg(long, short)]
    verbose: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// Fails only if no member answers, or if the members are of several ensembles.
pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    // The certificate only adds the subjects of problems, so a user who cannot read its key gets the rest.
    let credentials = arguments.cluster.optional_credentials()?;
    let mut answers = ask_all(arguments.cluster.find().await?, credentials.as_ref()).await?;
    overview::check_one_ensemble(&answers)?;
    answers.extend(ask_all(overview::unasked(&answers), credentials.as_ref()).await?);

    let Some(mut overview) = Overview::of(&answers, FRONT_ENDS) else {
        let reasons: Vec<&str> =
            answers.iter().filter_map(|answer| Some(answer.report.as_ref().err()?.as_str())).collect();
        bail!("no member reachable:\n{}", reasons.join("\n"));
    };
    name_largest_prefixes(&mut overview, &answers, credentials.as_ref()).await;

    if arguments.json {
        for row in &mut overview.members {
            let answer = answers.iter().find(|answer| answer.source.name == row.name && answer.view.is_ok());
            if let Some(answer) = answer {
                row.settings = settings(&answer.source, credentials.as_ref()).await;
            }
        }
        terminal::print_line(&serde_json::to_string(&overview)?);
    } else {
        terminal::print(&text::screen(&overview, arguments.verbose, Style::for_output()));
    }
    Ok(())
}

/// Adds the largest prefixes to the problem of a quota. Only a reader may know them.
async fn name_largest_prefixes(overview: &mut Overview, answers: &[Answer], credentials: Option<&Credentials>) {
    let is_of_quota = |open: &&mut OpenProblem| QUOTA_PROBLEMS.contains(&open.problem.kind.as_str());
    let Some(OpenProblem { problem, .. }) = overview.problems.iter_mut().find(is_of_quota) else { return };
    let is_named = |name: &str| problem.subjects.first().is_some_and(|key| *key == format!("{name}.quota_bytes"));
    let Some(ProtocolRow { name, .. }) = overview.protocols.iter().max_by_key(|row| (is_named(&row.name), row.bytes))
    else {
        return;
    };

    let serves = |view: &ViewReport| view.protocols.iter().any(|protocol| protocol.name == *name);
    let mut report = SizesReport::default();
    if let Some(Answer { source, .. }) = answers.iter().find(|answer| answer.view.as_ref().is_ok_and(serves)) {
        let path = format!("/view/{name}/largest");
        report = get_json_slow(&source.admin, source.authentication(credentials), &path).await.unwrap_or_default();
    }
    let describe = |folder: &Size| format!("{name}/{} ({})", String::from_utf8_lossy(&folder.name), size(folder.bytes));
    let largest: Vec<String> = report.folders.iter().take(LARGEST_PREFIXES).map(describe).collect();
    problem.advice += &match (largest.is_empty(), report.is_complete) {
        (true, _) => format!(" Most data belong to {name}."),
        (false, true) => format!(" The largest prefixes: {}. See: conclave data du {name}", largest.join(", ")),
        (false, false) => format!(" Large prefixes: {}. For all, see: conclave data du {name}", largest.join(", ")),
    };
}

/// Asks these members at the same time.
async fn ask_all(sources: Vec<Source>, credentials: Option<&Credentials>) -> anyhow::Result<Vec<Answer>> {
    let tasks: Vec<_> = sources.into_iter().map(|source| tokio::spawn(ask(source, credentials.cloned()))).collect();
    let mut answers = Vec::new();
    for task in tasks {
        answers.push(task.await?);
    }
    Ok(answers)
}

async fn ask(mut source: Source, credentials: Option<Credentials>) -> Answer {
    let mut report = source.status().await.map_err(|error| format!("{error:#}"));
    let view = match &report {
        Ok(_) => view(&source, credentials.as_ref()).await.map_err(|error| format!("{error:#}")),
        Err(reason) => Err(reason.clone()),
    };
    let is_logged_in = credentials.is_some()
        && view.as_ref().is_ok_and(|view| view.problems.iter().all(|problem| problem.kind != LOGIN_FAILED));
    if let Some(host) = report.as_mut().ok().and_then(|report| report.host.as_mut())
        && is_logged_in
    {
        let page = get_json_slow(&source.admin, source.authentication(credentials.as_ref()), "/accounts/checksums");
        let passwords: BTreeMap<String, String> = page.await.unwrap_or_default();
        host.account_checksums.extend(passwords);
    }
    if let Ok(report) = &report {
        source.name.clone_from(&report.name);
    }
    Answer { source, report, view }
}

/// `None` for a monitor.
async fn settings(source: &Source, credentials: Option<&Credentials>) -> Option<BTreeMap<String, String>> {
    let page = get_json_slow(&source.admin, source.authentication(credentials), "/settings").await;
    page.ok().filter(|settings: &BTreeMap<String, String>| !settings.is_empty())
}

/// If the credentials do not work, the view of an anonymous client still has all problems, and gets one more.
async fn view(source: &Source, credentials: Option<&Credentials>) -> anyhow::Result<ViewReport> {
    let error = match get_json_slow(&source.admin, source.authentication(credentials), "/view").await {
        Err(error) if credentials.is_some() && !error.is::<Elapsed>() => error,
        answer => return answer,
    };
    let mut view: ViewReport = get_json_slow(&source.admin, None, "/view").await?;
    let problem = Problem::warning(LOGIN_FAILED, "members at which this command cannot log in", &format!("{error:#}"));
    view.problems.push(problem.with_count(1).local());
    Ok(view)
}
