//! `conclave status`: the members, each protocol's summary and the open problems on one screen. It asks every member, and needs no
//! quorum. Knows no protocol by name.

#[cfg(test)]
pub(crate) mod tests;
mod text;

use std::collections::BTreeMap;

use admin::ViewReport;
use admin::client::Credentials;
use admin::client::{HttpError, get_json_slow};
use admin::overview::{self, Answer, Overview};
use admin::source::Source;
use anyhow::bail;
use frontend::view::Problem;
use hyper::StatusCode;
use tokio::time::error::Elapsed;

use crate::cluster::Cluster;
use crate::protocols::FRONT_ENDS;
use crate::terminal::{self, Style};

const LOGIN_FAILED: &str = "login_failed";

/// Shows the state of the cluster.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    cluster: Cluster,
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
    if arguments.json {
        for row in &mut overview.members {
            let answer = answers.iter().find(|answer| answer.source.name == row.name && answer.view.is_ok());
            if let Some(answer) = answer {
                row.settings = settings(&answer.source, credentials.as_ref()).await;
            }
        }
        terminal::print_line(&serde_json::to_string(&overview)?);
    } else {
        terminal::print(&text::screen(&overview, Style::for_output()));
    }
    Ok(())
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
        Ok(_) => view(&source, credentials.as_ref()).await.map_err(|error| {
            let is_missing =
                error.downcast_ref::<HttpError>().is_some_and(|error| error.status == StatusCode::NOT_FOUND);
            if is_missing { "an older version, without summaries".to_owned() } else { format!("{error:#}") }
        }),
        Err(reason) => Err(reason.clone()),
    };
    let is_logged_in = credentials.is_some()
        && view.as_ref().is_ok_and(|view| view.problems.iter().all(|problem| problem.kind != LOGIN_FAILED));
    if let Some(host) = report.as_mut().ok().and_then(|report| report.host.as_mut())
        && is_logged_in
    {
        let page = get_json_slow(&source.admin, source.authentication(credentials.as_ref()), "/accounts/checksums");
        // An older version lacks the page.
        let passwords: BTreeMap<String, String> = page.await.unwrap_or_default();
        host.account_checksums.extend(passwords);
    }
    if let Ok(report) = &report {
        source.name.clone_from(&report.name);
    }
    Answer { source, report, view }
}

/// `None` for a monitor, and for a member of an older version.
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
