//! Output of a development ensemble: the table, the lines to paste, and the same as JSON for scripts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use admin::Report;
use frontend::{Ensemble, FrontEnd};
use serde::Serialize;

use super::narration::ClusterState;
use super::plan::{Plan, Planned};
use crate::config::{ADMIN, PEER, Port, ports};
use crate::protocols::FRONT_ENDS;
use crate::terminal::{Paint, Style};

/// How this program is called in lines to paste: as it was called itself.
pub(super) fn program() -> String {
    let called = std::env::args().next().unwrap_or_default();
    if called.contains('/') { called } else { "conclave".to_owned() }
}

#[derive(Serialize)]
struct Ready<'a> {
    members: Vec<ReadyMember<'a>>,
    /// The link that opens the console, once.
    #[serde(skip_serializing_if = "Option::is_none")]
    console: Option<&'a str>,
    /// What clients of a protocol must know beside the addresses, as `PROTOCOL_NAME`.
    #[serde(flatten)]
    facts: BTreeMap<String, String>,
}

#[derive(Serialize)]
struct ReadyMember<'a> {
    name: &'a str,
    pid: u32,
    role: &'a str,
    /// The address of each port for clients, by the port's full name.
    #[serde(flatten)]
    clients: BTreeMap<String, String>,
    config: PathBuf,
    data: PathBuf,
}

/// The ports of a member but the one for its peers.
fn client_ports(member: &Planned) -> impl Iterator<Item = Port> {
    ports().filter(|port| port.name != PEER && member.addresses.contains_key(port.name))
}

/// The addresses of these ports and of their further ones, by their full names.
fn client_addresses(member: &Planned) -> impl Iterator<Item = (String, String)> {
    client_ports(member).flat_map(|port| port.expand(&member.addresses[port.name]))
}

/// The titles of a port and of its further ones.
fn titles(port: Port) -> impl Iterator<Item = String> {
    let further = port.offset_ports().map(move |further| format!("{} {}", port.title, further.name));
    [port.title.to_owned()].into_iter().chain(further)
}

/// One line of JSON with everything a script needs.
pub(super) fn json(plan: &Plan, scene: &ClusterState, console: Option<&str>) -> String {
    let members = plan.members.iter().enumerate().filter_map(|(place, member)| {
        let report = scene.report(place)?;
        Some(ReadyMember {
            name: &member.name,
            pid: report.pid,
            role: &report.role,
            clients: client_addresses(member).collect(),
            config: absolute(&member.config),
            data: absolute(&member.data),
        })
    });
    let facts = for_each_protocol(plan, |front_end, ensemble| {
        let facts = (front_end.facts)(ensemble).into_iter();
        facts.map(|(name, value)| (format!("{}_{name}", front_end.name), value)).collect::<Vec<_>>()
    });
    serde_json::to_string(&Ready { members: members.collect(), console, facts: facts.into_iter().flatten().collect() })
        .expect("names, numbers and paths made here are JSON")
}

fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// The table of the members: a column for each, and a row for each port. Five members fit into 100 columns.
fn members_table(running: &[(&Planned, &Report)], style: Style) -> String {
    let ports = running.iter().take(1).flat_map(|(member, _)| client_ports(member));
    let head = ["member", "role", "pid"].map(str::to_owned).into_iter().chain(ports.flat_map(titles));
    let mut columns = vec![(head.collect::<Vec<_>>(), Some(Paint::Faint))];
    for (member, report) in running {
        let standing = [member.name.clone(), report.role.clone(), report.pid.to_string()];
        let cells = standing.into_iter().chain(client_addresses(member).map(|(_, address)| address));
        columns.push((cells.collect(), (report.role == "leader").then_some(Paint::Good)));
    }
    let mut lines = vec![String::new(); columns[0].0.len()];
    for (cells, paint) in columns {
        let width = cells.iter().map(String::len).max().unwrap_or(0);
        for (line, cell) in lines.iter_mut().zip(cells) {
            let painted = paint.map_or_else(|| cell.clone(), |paint| style.paint(paint, &cell));
            line.push_str(&format!("  {painted}{}", " ".repeat(width - cell.len())));
        }
    }
    lines.iter().map(|line| line.trim_end().to_owned() + "\n").collect()
}

/// The table and the lines to paste.
pub(super) fn welcome(plan: &Plan, scene: &ClusterState, console: Option<&str>, style: Style) -> String {
    let running = plan.members.iter().enumerate().filter_map(|(place, member)| Some((member, scene.report(place)?)));
    let running: Vec<(&Planned, &Report)> = running.collect();
    let leader = running.iter().find(|(_, report)| report.role == "leader");
    let leader = leader.map(|(member, report)| (&member.name, report.pid));
    let mut text = format!("\n{}", members_table(&running, style));
    let mut paste = for_each_protocol(plan, |front_end, ensemble| (front_end.title, (front_end.example)(ensemble)));
    paste.push(("status", format!("curl http://{}/status", plan.members[0].addresses[ADMIN])));
    paste.extend(console.map(|link| ("console", link.to_owned())));
    if let Some((name, pid)) = leader
        && plan.members.len() > 1
    {
        paste.push(("failover", format!("kill -9 {pid}    # kills the leader, {name}")));
    }
    text.push('\n');
    for (title, lines) in paste {
        for (number, line) in lines.lines().enumerate() {
            let title = if number == 0 { title } else { "" };
            text.push_str(&format!("  {} {line}\n", style.paint(Paint::Faint, &format!("{title:<10}"))));
        }
    }
    let folder = plan.folder.display();
    text.push_str(&format!("\nData, configuration and logs: {folder}. Ctrl-C stops all members.\n\n"));
    text
}

/// Asks each served protocol about the ensemble.
fn for_each_protocol<T>(plan: &Plan, ask: impl Fn(&FrontEnd, &Ensemble<'_>) -> T) -> Vec<T> {
    let configuration = plan.common();
    let served = FRONT_ENDS.iter().filter(|front_end| plan.members[0].addresses.contains_key(front_end.name));
    let asked = served.map(|&front_end| {
        let addresses: Vec<&str> = plan.members.iter().map(|member| &*member.addresses[front_end.name]).collect();
        let name = &*configuration.ensemble;
        let settings = configuration.protocols.of(front_end);
        ask(front_end, &Ensemble { name, addresses: &addresses.join(","), settings })
    });
    asked.collect()
}
