//! `conclave why`: the members' election diaries as one story, and first of all its point: why did the leader change?
//!
//! | module | what it does |
//! |---|---|
//! | [`sources`] | which members there are, and their diaries: asked for, or read from their files |
//! | [`timeline`] | from several diaries to one |
//! | [`answer`] | the point, in a few sentences |
//! | [`show`] | text and JSON |
//! | [`subject`] | the same for something of a protocol |

mod answer;
mod show;
pub(crate) mod sources;
mod subject;
#[cfg(test)]
mod tests;
mod timeline;

use crate::terminal::{self, Style};
use crate::time_format;

/// Shows why the leader changed.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Something of a protocol to explain instead, such as the Kafka partition `kafka/orders-0`
    #[arg(value_name = "PROTOCOL/SUBJECT")]
    subject: Option<String>,
    #[command(flatten)]
    cluster: sources::Cluster,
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
    let witnesses = sources::hear(found).await;
    let nobody = witnesses.iter().all(|witness| witness.origin == sources::Origin::Nothing);
    if nobody {
        let problems = witnesses.iter().filter_map(|witness| witness.problem.as_deref()).collect::<Vec<_>>();
        anyhow::bail!("cannot read any diary:\n{}", problems.join("\n"));
    }
    let entries = timeline::merge(witnesses.iter().map(|witness| witness.entries.clone()));
    let answer = answer::answer(&witnesses, &entries, time_format::now());
    if arguments.json {
        terminal::print_line(&show::json(&answer, &witnesses, &entries, arguments.last));
    } else {
        let moments = timeline::group(entries);
        terminal::print(&show::page(&answer, &moments, arguments.last, Style::for_output()));
    }
    Ok(())
}
