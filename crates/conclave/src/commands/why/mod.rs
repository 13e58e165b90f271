//! `conclave why`: the cause of the last leader change from the members' election diaries, or the decisions about a protocol's subject.
//!
//! | module | job |
//! |---|---|
//! | [`sources`] | fetches the diaries, or reads their files |
//! | [`show`] | prints text and JSON |
//! | [`subject`] | asks the members about a subject of a protocol |

mod show;
mod sources;
mod subject;
#[cfg(test)]
mod tests;

use admin::{time_format, why};

use crate::commands::common::cluster::Cluster;
use crate::terminal::{self, Style};

/// Shows why the leader changed, or the causes of a protocol's decisions.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Subject to explain instead of the leader change, such as `kafka/orders-0` or `etcd/lease/ID`. A protocol alone lists
    /// its last decisions
    #[arg(value_name = "PROTOCOL/SUBJECT")]
    subject: Option<String>,
    #[command(flatten)]
    cluster: Cluster,
    /// Print JSON, with all details
    #[arg(long)]
    json: bool,
    /// Number of events to show, the newest ones
    #[arg(long, value_name = "N", default_value_t = 40)]
    last: usize,
}

/// Explains the subject, or else the last leader change.
pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let subject = arguments.subject.as_deref().map(subject::Subject::parse).transpose()?;
    let members = arguments.cluster.find().await?;

    if let Some(subject) = &subject {
        let response = subject::explain(&members, subject, || arguments.cluster.credentials()).await?;
        let shown = if arguments.json {
            format!("{}\n", serde_json::to_string(&response)?)
        } else {
            subject::page(&response.explanation, arguments.last, Style::for_output())
        };
        terminal::print(&shown);
        return Ok(());
    }

    let diaries = sources::collect_diaries(members.clone()).await;
    let nobody = diaries.iter().all(|diary| diary.origin == why::Origin::Nothing);
    if nobody {
        let problems = diaries.iter().filter_map(|diary| diary.problem.as_deref()).collect::<Vec<_>>();
        anyhow::bail!("cannot read any election log:\n{}", problems.join("\n"));
    }

    let entries = why::merge(diaries.iter().map(|diary| diary.entries.clone()));
    let mut answer = why::answer(&diaries, &entries, time_format::now());
    let reachable = members.into_iter().zip(&diaries).filter(|(_, diary)| diary.report.is_some());
    let reachable: Vec<_> = reachable.map(|(member, _)| member).collect();
    // The election logs need no certificate, so an unreadable one costs only these lines.
    let credentials = arguments.cluster.optional_credentials()?;
    answer.extend(subject::last_decisions(&reachable, credentials.as_ref()).await);

    if arguments.json {
        terminal::print_line(&show::json(&answer, &diaries, &entries, arguments.last));
    } else {
        let moments = why::group(entries);
        terminal::print(&show::page(&answer, &moments, arguments.last, Style::for_output()));
    }
    Ok(())
}
