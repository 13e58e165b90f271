//! `conclave why`: the cause of the last leader change from the members' election diaries, or the decisions about a protocol's subject.
//!
//! | module | job |
//! |---|---|
//! | [`sources`] | fetches the diaries, or reads their files |
//! | [`timeline`] | merges the diaries |
//! | [`answer`] | summarizes the last leader change |
//! | [`show`] | prints text and JSON |
//! | [`subject`] | asks the members about a subject of a protocol |

mod answer;
mod show;
mod sources;
mod subject;
#[cfg(test)]
mod tests;
mod timeline;

use crate::cluster::Cluster;
use crate::terminal::{self, Style};
use crate::time_format;

/// Shows why the leader changed.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Something of a protocol to explain instead, such as the Kafka partition `kafka/orders-0`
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

/// Collects the diaries and tells the story.
pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let found = arguments.cluster.find().await?;
    if let Some(subject) = &arguments.subject {
        let explanation = subject::explain(&found, subject, || arguments.cluster.encryption()).await?;
        let shown = if arguments.json {
            format!("{}\n", serde_json::to_string(&explanation)?)
        } else {
            subject::page(&explanation, Style::for_output())
        };
        terminal::print(&shown);
        return Ok(());
    }
    let diaries = sources::collect_diaries(found).await;
    let nobody = diaries.iter().all(|diary| diary.origin == sources::Origin::Nothing);
    if nobody {
        let problems = diaries.iter().filter_map(|diary| diary.problem.as_deref()).collect::<Vec<_>>();
        anyhow::bail!("cannot read any diary:\n{}", problems.join("\n"));
    }
    let entries = timeline::merge(diaries.iter().map(|diary| diary.entries.clone()));
    let answer = answer::answer(&diaries, &entries, time_format::now());
    if arguments.json {
        terminal::print_line(&show::json(&answer, &diaries, &entries, arguments.last));
    } else {
        let moments = timeline::group(entries);
        terminal::print(&show::page(&answer, &moments, arguments.last, Style::for_output()));
    }
    Ok(())
}
