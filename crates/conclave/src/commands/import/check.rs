//! `conclave import check`: compares the survey of old servers with a member's file, and prints the lines that the file lacks.
//! It asks no member.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use clap::{ArgMatches, FromArgMatches as _};
use frontend::ConnectionBudget;
use frontend::definition::command::SurveyServers;
use frontend::migration::survey::{Need, Survey, fewer_members};
use settings::MIB;
use settings::kind::read_bytes;
use settings::translation::request_limits::{CHANGE_ROOM_BYTES, REQUEST_BYTES_MAX, REQUEST_FRAME_BYTES};
use toml::{Table, Value};

use crate::commands::common::runtime;
use crate::config::{self, Configuration, Keyed as _};
use crate::{protocols, terminal};

const MEMORY: &str = "limits.memory_bytes";
const HARD_QUOTA: &str = "quota.hard_bytes";

// The program adds this to each command of `conclave import check`. A description here would replace that of the command.
#[derive(clap::Args)]
pub(crate) struct NewFile {
    /// Configuration file of a new member. The member need not run
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Accept that the file has fewer members than the old cluster has servers
    #[arg(long)]
    fewer_members: bool,
    /// Succeed although some things could not be checked, because you have checked them yourself
    #[arg(long)]
    accept_unchecked: bool,
}

/// Prints the report, and returns its last line. It fails if the file needs a change.
pub(crate) fn run(name: &str, ask: &SurveyServers, arguments: &ArgMatches) -> anyhow::Result<String> {
    let flags = NewFile::from_arg_matches(arguments)?;
    let path = flags.config;
    let file = path.display();
    let configuration = config::load(&path)?.configuration;
    ensure!(configuration.listen_on(name).is_some(), "{file} does not serve {name}: add members.{name}");
    let text = settings::text::read(&path).map_err(anyhow::Error::msg)?;
    let section = configuration.protocols.of(protocols::named(name)?);
    let mut survey = runtime()?.block_on(ask(arguments, section)).map_err(protocols::with_login_hint)?;
    let lines = compare(name, &text, &configuration, &mut survey);
    if !flags.fewer_members {
        survey.problems.extend(fewer_members(configuration.members.len(), survey.servers));
    }

    let mut report = String::new();
    for (label, texts) in [("", &survey.facts), ("not checked: ", &survey.unchecked), ("problem: ", &survey.problems)] {
        for text in texts {
            let _ = writeln!(report, "{label}{}", terminal::printable(text));
        }
    }
    if !lines.is_empty() {
        let _ = writeln!(
            report,
            "\nAdd or replace these keys, within their sections, in the file of each member:\n{}",
            as_toml(&lines)
        );
    }
    terminal::print(&report);

    ensure!(survey.problems.is_empty(), "{file} does not fit the old servers: change it, and check again");
    let warnings = survey.warnings;
    let unchecked = survey.unchecked.len();
    ensure!(
        unchecked == 0 || flags.accept_unchecked,
        "{file}: problems 0, but not checked {unchecked}. Check those yourself, and then add --accept-unchecked"
    );
    Ok(format!("{file}: problems 0, warnings {warnings}, not checked {unchecked}. This dry run changed no data\n"))
}

/// Adds a problem for each need that the file does not meet, and returns the values that meet them.
fn compare(name: &str, text: &str, configuration: &Configuration, survey: &mut Survey) -> BTreeMap<String, String> {
    let row_bytes = node::Quota::of(&configuration.limits).row_bytes;
    let data = survey.data_bytes.saturating_add(survey.rows.saturating_mul(row_bytes));
    let reason = format!("the data take about {data} bytes");
    survey.load_bytes(HARD_QUOTA, data, &reason);
    survey.load_bytes(&format!("{name}.quota_bytes"), data, &reason);
    let connections = survey.connections;
    let reason = format!("a member can get {connections} connections");
    survey.load(&format!("{name}.connections"), connections, &reason);
    let limit = configuration.clients.connections;
    let share = ConnectionBudget::new(limit, configuration.served().count(), "").largest_share();
    let least = connections.saturating_mul(limit as u64).div_ceil(share as u64);
    survey.load("limits.client_connections", least, &format!("{reason}, and {name} may have {share}"));

    let mut lines = BTreeMap::new();
    // The largest need of a key comes last, and decides its value.
    survey.needs.sort_by_key(|need| need.least);
    for need in survey.needs.iter().filter(|need| !is_met(need, configuration)) {
        let Need { key, value, reason, .. } = need;
        survey.problems.push(format!("{key} is {}, but {reason}", configuration.show(key)));
        // A quota that follows from the memory grows only with it.
        if key != HARD_QUOTA || row_bytes == 0 {
            lines.extend(config::clamped(key, value).ok().map(|(value, _)| (key.clone(), value)));
        }
    }
    let changed = with_lines(text, &configuration.member, &lines);
    add_request_limits(name, changed.as_ref().unwrap_or(configuration), survey, &mut lines);
    if !survey.problems.is_empty()
        && let Err(error) = add_memory(text, &configuration.member, &survey.needs, &mut lines)
    {
        survey.problems.push(format!("the proposed keys may not suffice: {error:#}"));
    }
    lines
}

/// Raises the limits that the largest request passes, if they do not follow from the protocol's key.
fn add_request_limits(
    name: &str,
    configuration: &Configuration,
    survey: &mut Survey,
    lines: &mut BTreeMap<String, String>,
) {
    let limits = &configuration.limits;
    let request_key = format!("{name}.max_request_bytes");
    let largest = survey.needs.iter().rfind(|need| need.key == request_key);
    let Some(Need { least: Some(least), value, reason, .. }) = largest else { return };
    if *least <= limits.request_bytes as u64 {
        return;
    }
    survey.problems.push(format!("limits.request_bytes is {}, but {reason}", limits.request_bytes));

    let request = read_bytes(value).unwrap_or(*least).min(REQUEST_BYTES_MAX) + REQUEST_FRAME_BYTES;
    let change = (request + CHANGE_ROOM_BYTES).max(limits.change_bytes as u64);
    let entry = change + limits.entry_bytes as u64;

    for (key, bytes) in [
        ("limits.request_bytes", request),
        ("limits.change_bytes", change),
        ("limits.segment_bytes", (8 * entry).next_multiple_of(MIB)),
        ("limits.peer_queue_bytes", 4 * entry),
        ("limits.queue_bytes", 4 * request),
        ("limits.client_memory_bytes", 4 * request),
    ] {
        // These two stop following from the protocol's key once the file has `limits.request_bytes`.
        let is_derived = ["limits.change_bytes", "limits.segment_bytes"].contains(&key) && !configuration.states(key);
        if is_derived || read_bytes(&configuration.show(key)).is_ok_and(|limit| limit < bytes) {
            lines.extend(config::clamped(key, &bytes.to_string()).ok().map(|(value, _)| (key.to_owned(), value)));
        }
    }
}

fn is_met(need: &Need, configuration: &Configuration) -> bool {
    let limit = read_bytes(&configuration.show(&need.key)).ok().filter(|limit| *limit > 0);
    need.least.is_some_and(|least| limit.is_none_or(|limit| limit >= least))
}

/// Raises `limits.memory_bytes` until it has room for the other lines and for the data.
fn add_memory(text: &str, member: &str, needs: &[Need], lines: &mut BTreeMap<String, String>) -> anyhow::Result<()> {
    loop {
        let changed = with_lines(text, member, lines)?;
        let Some(memory) = changed.limits.memory_bytes else { return Ok(()) };
        if changed.excess().is_none() && needs.iter().all(|need| need.key != HARD_QUOTA || is_met(need, &changed)) {
            return Ok(());
        }
        let more = (memory + memory / 4).next_multiple_of(256 * MIB);
        let (value, is_within) = config::clamped(MEMORY, &more.to_string()).map_err(anyhow::Error::msg)?;
        ensure!(is_within, "no value of {MEMORY} has room for them");
        lines.insert(MEMORY.to_owned(), value);
    }
}

/// The configuration of a file in which these values replace its own.
fn with_lines(text: &str, member: &str, lines: &BTreeMap<String, String>) -> anyhow::Result<Configuration> {
    Ok(config::parse(Path::new("the changed file"), &text_with_lines(text, member, lines)?)?.configuration)
}

fn text_with_lines(text: &str, member: &str, lines: &BTreeMap<String, String>) -> anyhow::Result<String> {
    // The parser's error would quote the line, which may hold a secret.
    let mut file: Table = text.parse().ok().context("the file is not strict TOML")?;
    file.insert("member".to_owned(), Value::String(member.to_owned()));
    for (section, values) in as_toml(lines).parse::<Table>()? {
        let stated = file.entry(section).or_insert_with(|| Value::Table(Table::new()));
        if let (Value::Table(stated), Value::Table(values)) = (stated, values) {
            stated.extend(values);
        }
    }
    Ok(file.to_string())
}

fn as_toml(lines: &BTreeMap<String, String>) -> String {
    let mut text = String::new();
    for (section, lines) in config::written(lines).sections {
        let _ = write!(text, "\n[{section}]\n{lines}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lines and the number of problems for a small member's file with these lines.
    fn check(mut survey: Survey, lines: &BTreeMap<String, String>) -> (BTreeMap<String, String>, usize) {
        let name = protocols::FRONT_ENDS[0].name;
        let text = format!(
            "ensemble = 'e'\ndata = 'd'\n[[members]]\nid = 1\nname = 'm1'\npeer = '127.0.0.1:1'\nadmin = '127.0.0.1:2'\n\
             {name} = '127.0.0.1:3'\n[limits]\nmemory_bytes = '256MiB'\n"
        );
        let text = text_with_lines(&text, "m1", lines).unwrap();
        let configuration = config::parse(Path::new("m1.toml"), &text).unwrap().configuration;
        assert_eq!(configuration.excess(), None);
        (compare(name, &text, &configuration, &mut survey), survey.problems.len())
    }

    #[test]
    fn the_proposed_lines_pass_the_next_check_and_fit_into_the_memory() {
        let survey = || Survey { data_bytes: MIB, rows: 1_000_000, connections: 1300, ..Survey::default() };
        let (lines, problems) = check(survey(), &BTreeMap::new());
        assert_eq!(problems, 2);
        assert_eq!(lines.keys().collect::<Vec<_>>(), ["limits.client_connections", MEMORY]);
        assert_eq!(check(survey(), &lines), (BTreeMap::new(), 0));
    }

    #[test]
    fn a_large_request_gets_the_lines_of_all_its_limits() {
        let survey = || {
            let mut survey = Survey::default();
            survey.load_bytes(
                &format!("{}.max_request_bytes", protocols::FRONT_ENDS[0].name),
                10 * MIB,
                "a large value",
            );
            survey
        };
        let (lines, _) = check(survey(), &BTreeMap::new());
        assert_eq!(check(survey(), &lines), (BTreeMap::new(), 0));
    }
}
