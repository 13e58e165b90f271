//! The overview as text for a terminal. All text that members send is escaped.

use std::fmt::Write as _;

use admin::overview::{MemberRow, OpenProblem, Overview, ProtocolRow};
use admin::{CertificateRow, ProtocolState, shell_word, time_format};
use frontend::view::Severity;
use plumbing::human::size;

use crate::terminal::{Paint, Style, printable, table};

/// The verdict, the problems, the members and the protocols. The further tables help with a problem, so a healthy cluster has them
/// only on request.
pub(super) fn screen(overview: &Overview, is_verbose: bool, style: Style) -> String {
    let paint = if overview.can_commit { Paint::Strong } else { Paint::Alarm };
    let mut text = format!("{}\n\n{}\n", style.paint(paint, &printable(&verdict(overview))), problems(overview, style));

    text += &members(&overview.members, style);
    for member in &overview.members {
        if let Some(error) = &member.error {
            let _ = writeln!(text, "{}", style.paint(Paint::Faint, &printable(&format!("{}: {error}", member.name))));
        }
    }
    if let Some(time) = overview.upgrade_finishes_unix_milliseconds {
        let _ = writeln!(text, "{}", crate::commands::upgrade::deadline(time));
    }
    text += "\n";
    let head = ["PROTOCOL", "CONNECTIONS", "DATA", "HISTORY", "SUMMARY"];
    text += &table(head, overview.protocols.iter().map(protocol), style);
    if overview.problems.is_empty() && !is_verbose {
        return text;
    }

    text += &footprint(&overview.members, style);
    if !overview.ports.is_empty() {
        let _ = write!(text, "\n{}", crate::config::access_table(&overview.ports, style));
    }
    if !overview.certificates.is_empty() {
        let head = ["CERTIFICATE IN USE", "SHA-256", "EXPIRES", "MEMBERS"];
        let _ = write!(text, "\n{}", table(head, overview.certificates.iter().map(certificate), style));
    }
    text
}

fn problems(overview: &Overview, style: Style) -> String {
    if !overview.problems.is_empty() {
        return overview.problems.iter().map(|open| problem(open, style)).collect();
    }
    // A member without summaries may have problems of its protocols.
    let is_complete = overview.protocols.iter().all(|protocol| protocol.state.is_some() || shared(protocol).is_some());
    let line = if is_complete { "No open problems." } else { "No open problems of the members." };
    style.paint(Paint::Good, line) + "\n"
}

fn verdict(overview: &Overview) -> String {
    let Overview { ensemble, reported_by, term, revision, .. } = overview;
    let Overview { leader: Some(leader), can_commit: true, .. } = overview else {
        return format!(
            "{ensemble}: no quorum for writes in term {term}. The figures are from {reported_by}, at revision {revision}."
        );
    };
    let margin = match overview.failures_tolerated {
        0 => "No voter may fail".to_owned(),
        1 => "1 voter may fail".to_owned(),
        voters => format!("{voters} voters may fail"),
    };
    format!("{ensemble}: {leader} leads in term {term}, at revision {revision}. {margin}.")
}

/// The zones have a column only if a member has one.
fn members(rows: &[MemberRow], style: Style) -> String {
    if rows.iter().all(|row| row.zone.is_none()) {
        return table(["MEMBER", "ROLE", "BEHIND", "DATA", "VERSION", "ADMIN"], rows.iter().map(member), style);
    }
    let with_zone = |row: &MemberRow| {
        let [name, role, behind, data, version, admin] = member(row);
        [name, cell(row.zone.as_ref()), role, behind, data, version, admin]
    };
    table(["MEMBER", "ZONE", "ROLE", "BEHIND", "DATA", "VERSION", "ADMIN"], rows.iter().map(with_zone), style)
}

fn member(row: &MemberRow) -> [String; 6] {
    let behind = cell(row.entries_behind);
    let data = cell(row.state_bytes.map(size));
    [row.name.clone(), row.role.clone(), behind, data, cell(row.version.as_ref()), row.admin.clone()]
}

fn certificate(row: &CertificateRow) -> [String; 4] {
    let fingerprint = format!("{:.16}", row.fingerprint);
    [row.key.clone(), fingerprint, time_format::date(row.end_unix_milliseconds), row.members.join(", ")]
}

/// The holders of memory and disk.
fn footprint(members: &[MemberRow], style: Style) -> String {
    let memory = |row: &MemberRow| {
        let used = row.memory?;
        let [resident, limit, data] =
            [used.resident_bytes, used.limit_bytes, row.state_bytes].map(|bytes| cell(bytes.map(size)));
        let [history, log, clients] = [used.history_bytes, used.log_bytes, used.client_bytes].map(size);
        Some([row.name.clone(), resident, limit, data, history, log, clients])
    };
    let disk = |row: &MemberRow| {
        let used = row.disk?;
        let [log, snapshots, reserve, free, set_aside] =
            [used.log_bytes, used.snapshot_bytes, used.reserve_bytes, used.free_bytes, used.set_aside_bytes].map(size);
        Some([row.name.clone(), log, snapshots, reserve, free, set_aside])
    };
    if members.iter().all(|row| row.memory.is_none()) {
        return String::new();
    }
    let head = ["MEMORY", "RESIDENT", "LIMIT", "DATA", "HISTORY", "LOG", "CLIENTS"];
    let memory = table(head, members.iter().filter_map(memory), style);
    let disk =
        table(["DISK", "LOG", "SNAPSHOTS", "RESERVE", "FREE", "SET ASIDE"], members.iter().filter_map(disk), style);
    format!("\n{memory}\n{disk}")
}

/// The shared protocol that a row stands for. It has no server, and so no state.
fn shared(row: &ProtocolRow) -> Option<&'static frontend::SharedProtocol> {
    frontend::shared_protocols(crate::protocols::FRONT_ENDS).into_iter().find(|shared| shared.name == row.name)
}

fn protocol(row: &ProtocolRow) -> [String; 5] {
    let figures = row.figures.iter().map(|(name, value)| format!("{} {value}", name.replace('_', " ")));
    let summary = match row.state {
        Some(ProtocolState::Serving) => figures.collect::<Vec<_>>().join(", "),
        Some(ProtocolState::AwaitingImport) => format!("closed until `conclave import open {}`", row.name),
        Some(ProtocolState::Closed) => "closed".to_owned(),
        None => match shared(row) {
            Some(shared) => format!("data of the {}", shared.title),
            None => "unknown: no member that serves it gives a summary".to_owned(),
        },
    };
    [row.name.clone(), cell(row.connections), cell(row.bytes.map(size)), cell(row.history_bytes.map(size)), summary]
}

fn problem(open: &OpenProblem, style: Style) -> String {
    let OpenProblem { protocol, problem, members } = open;
    let mut line = protocol.as_ref().map_or_else(String::new, |protocol| format!("{protocol}: "));
    let _ = write!(line, "{}: {}", problem.text, problem.count);
    if problem.limit.is_some() && !problem.subjects.is_empty() {
        let _ = write!(line, " (last clients: {})", problem.subjects.join(", "));
    } else if !problem.subjects.is_empty() {
        let more = if problem.count > problem.subjects.len() as u64 { ", …" } else { "" };
        let _ = write!(line, " ({}{more})", problem.subjects.join(", "));
    }
    if !members.is_empty() {
        let _ = write!(line, ", on {}", members.join(", "));
    }
    let mut advice = problem.advice.clone();
    if !problem.lists_causes
        && let Some(protocol) = protocol
        && let Some(subject) = problem.subjects.first()
    {
        let _ = write!(advice, " See: conclave why {}", shell_word(&format!("{protocol}/{subject}")));
    }
    let paint = if problem.severity == Severity::Critical { Paint::Alarm } else { Paint::Warning };
    let severity = style.paint(paint, &format!("{:<8}", problem.severity.name()));
    format!("{severity}  {}\n{:10}{}\n", printable(&line), "", style.paint(Paint::Faint, &printable(&advice)))
}

fn cell(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}
