//! `conclave log`: what stands in the log of a member, whether it runs, is stopped or cannot start. It changes nothing.

use std::fmt::Write as _;
use std::path::PathBuf;

use anyhow::{Context as _, bail};
use node::LogLine;

use crate::{config, protocols, terminal};

/// Prints or checks a member's log.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(clap::Subcommand)]
enum Task {
    /// Print all log records with their changes
    Dump {
        #[command(flatten)]
        target: Target,
        /// First record to print
        #[arg(long, value_name = "SEQUENCE", default_value_t = 0)]
        from: u64,
        /// Also print the stored values, which can contain passwords
        #[arg(long, requires = "json")]
        values: bool,
    },
    /// Check all checksums, and report the error that a start would report
    Verify {
        #[command(flatten)]
        target: Target,
    },
}

#[derive(clap::Args)]
struct Target {
    /// Data folder of the member [default: the key `data` of --config]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Configuration file of the member
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Print JSON lines: one for each record, and a summary
    #[arg(long)]
    json: bool,
}

/// Prints what was asked for. An error if the log is damaged.
pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let (Task::Dump { target, .. } | Task::Verify { target }) = &arguments.task;
    let data = match (&target.data, &target.config) {
        (Some(data), _) => data.clone(),
        (None, Some(file)) => config::load(file)?.configuration.data_folder(),
        (None, None) => bail!("missing data folder: set --data DIR or --config FILE"),
    };

    let tell = |mut line: LogLine| {
        if !matches!(arguments.task, Task::Dump { values: true, .. }) {
            line.entries.iter_mut().flat_map(|entry| &mut entry.changes).for_each(|change| change.value = None);
        }
        let is_dumped = match arguments.task {
            Task::Dump { from, .. } => line.sequence.is_none_or(|sequence| sequence >= from),
            Task::Verify { .. } => false,
        };
        if is_dumped || line.what == "damage" {
            terminal::print(&if target.json { format!("{}\n", json(&line)) } else { describe(&line) });
        }
    };
    let summary = node::inspect_log(&data, &protocols::all(), tell)
        .with_context(|| format!("cannot read the log in {}", data.display()))?;
    if target.json {
        terminal::print_line(&json(&summary));
    } else {
        terminal::print_line(&format!(
            "{} segments, {} records, {} bytes of records",
            summary.segments, summary.records, summary.bytes
        ));
    }
    if summary.not_understood > 0 {
        bail!("{} records have an unsupported format", summary.not_understood);
    }
    match summary.refusal {
        None => Ok(()),
        Some(refusal) => bail!("{refusal}"),
    }
}

fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("a finding holds nothing that JSON cannot")
}

/// A finding as text, one line for itself and one for each change.
fn describe(line: &LogLine) -> String {
    let place = line.offset.map_or(String::new(), |offset| format!(":{offset}"));
    let number = line.sequence.map_or(String::new(), |sequence| format!(" #{sequence}"));
    let mut text = format!("{}{place}{number} {}: {}\n", line.file, line.what, line.text);
    for entry in &line.entries {
        let _ = writeln!(text, "    entry {} term {}: {}", entry.index, entry.term, entry.what);
        for change in &entry.changes {
            let table = if change.table.is_empty() { String::new() } else { format!(" {}", change.table) };
            let more = match change.rows {
                Some(rows) => format!(" and the following rows, {rows} in total"),
                None if change.what == "put" => format!(" ({} bytes)", change.value_bytes),
                None => String::new(),
            };
            let _ = writeln!(text, "        r{} {}{table} {}{more}", change.revision, change.what, change.key);
        }
    }
    text
}
