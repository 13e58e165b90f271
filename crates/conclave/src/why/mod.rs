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

use std::path::PathBuf;

use crate::moment;
use crate::screen::{self, Style};

/// Shows why the leader changed.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Something of a protocol to explain instead, such as the Kafka partition `kafka/orders-0`
    #[arg(value_name = "PROTOCOL/SUBJECT")]
    subject: Option<String>,
    /// Admin address of a member (repeatable). The other members are found through it
    #[arg(long, value_name = "HOST:PORT")]
    admin: Vec<String>,
    /// Configuration file of a member on this machine
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Folder of `conclave dev` [default: conclave-data, without --admin and --config]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Print JSON, with all details
    #[arg(long)]
    json: bool,
    /// Number of events to show, the newest ones
    #[arg(long, value_name = "N", default_value_t = 40)]
    last: usize,
}

/// Collects the diaries and tells the story.
pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let found = sources::find(&arguments.admin, arguments.config.as_deref(), arguments.data.as_deref()).await?;
    if let Some(subject) = &arguments.subject {
        let explanation = subject::explain(&found, arguments.config.as_deref(), subject).await?;
        let shown = if arguments.json {
            format!("{}\n", serde_json::to_string(&explanation)?)
        } else {
            subject::page(&explanation, Style::for_output())
        };
        screen::print(&shown);
        return Ok(());
    }
    let witnesses = sources::hear(found).await;
    let nobody = witnesses.iter().all(|witness| witness.origin == sources::Origin::Nothing);
    if nobody {
        let problems = witnesses.iter().filter_map(|witness| witness.problem.as_deref()).collect::<Vec<_>>();
        anyhow::bail!("cannot read any diary:\n{}", problems.join("\n"));
    }
    let entries = timeline::merge(witnesses.iter().map(|witness| witness.entries.clone()));
    let answer = answer::answer(&witnesses, &entries, moment::now());
    if arguments.json {
        screen::print_line(&show::json(&answer, &witnesses, &entries, arguments.last));
    } else {
        let moments = timeline::group(entries);
        screen::print(&show::page(&answer, &moments, arguments.last, Style::for_output()));
    }
    Ok(())
}
