//! The commands of `conclave data` that only read, and their output.

use std::io::{IsTerminal as _, Write as _};

use admin::time_format;
use anyhow::Context as _;
use console::data::{Item, Kind, Operation, Version};
use frontend::view::Fields;
use frontend::view::browser::{Size, Sizes};
use plumbing::human::size;
use serde::Serialize;

use super::client::{Client, first_report};
use super::{Arguments, shown};
use crate::protocols::components;
use crate::terminal::{self, Style};

/// The characters of a value in a history.
const EXCERPT_CHARACTERS: usize = 60;

fn as_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("names and numbers are JSON")
}

/// The protocols that any member serves, as folders.
pub(super) fn protocols(arguments: &Arguments) -> anyhow::Result<()> {
    let report = first_report(arguments)?;
    for component in components().iter().filter(|component| is_served(&report, component.base().name)) {
        let name = format!("{}/", component.name);
        let folder = Item { name: name.as_str().into(), kind: Kind::Folder, fields: Fields::default(), value: None };
        terminal::print_line(&if arguments.json { as_json(&folder) } else { name });
    }
    Ok(())
}

fn is_served(report: &admin::Report, protocol: &str) -> bool {
    report.members.iter().any(|member| member.client.contains_key(protocol))
}

/// The sizes of the protocols, as the quota counts them.
pub(super) fn protocol_sizes(arguments: &Arguments) -> anyhow::Result<()> {
    let report = first_report(arguments)?;
    let mut sizes: Vec<_> =
        report.protocol_bytes.iter().filter(|(name, bytes)| **bytes > 0 || is_served(&report, name)).collect();
    sizes.sort_by_key(|(_, bytes)| std::cmp::Reverse(**bytes));
    let history = |name: &str| report.protocol_history_bytes.get(name).copied().unwrap_or(0);
    if arguments.json {
        let row = |(name, bytes): (&String, _)| serde_json::json!({ "name": name, "bytes": bytes, "history_bytes": history(name) });
        terminal::print_line(
            &serde_json::json!({ "protocols": Vec::from_iter(sizes.into_iter().map(row)) }).to_string(),
        );
    } else {
        let rows = sizes.into_iter().map(|(name, bytes)| [size(*bytes), size(history(name)), name.clone()]);
        terminal::print(&terminal::table(["SIZE", "HISTORY", "PROTOCOL"], rows, Style::for_output()));
    }
    Ok(())
}

/// One line for each item, also in JSON, so a long list takes no memory.
pub(super) fn list(client: &mut Client, is_recursive: bool, with_deleted: bool, json: bool) -> anyhow::Result<()> {
    let line = |item: &Item| match item.kind {
        _ if json => as_json(item) + "\n",
        Kind::Deleted => format!("{} (deleted)\n", shown(&item.name)),
        Kind::Item | Kind::Folder | Kind::Parent => shown(&item.name) + "\n",
    };
    let page = |start| Operation::List { start, is_recursive, with_deleted };
    client.pages(page, |items: Vec<Item>| terminal::print(&items.iter().map(line).collect::<String>()))
}

/// A pipe gets exactly the bytes of the value. An item without a value shows its fields.
pub(super) fn get(client: &mut Client, version: Option<String>, json: bool) -> anyhow::Result<()> {
    let item: Item = client.ask(Operation::Get { version })?;
    let mut output = std::io::stdout().lock();
    let bytes = match &item.value {
        _ if json => (as_json(&item) + "\n").into_bytes(),
        Some(value) if output.is_terminal() => {
            let lines = value.strip_suffix(b"\n").unwrap_or(value).split(|byte| *byte == b'\n');
            lines.map(|line| shown(line) + "\n").collect::<String>().into_bytes()
        }
        Some(value) => value.to_vec(),
        None => {
            let lines = item.fields.iter().map(|(name, value)| terminal::printable(&format!("{name}: {value}")) + "\n");
            lines.collect::<String>().into_bytes()
        }
    };
    output.write_all(&bytes).and_then(|()| output.flush()).context("cannot write the value to standard output")
}

pub(super) fn sizes(client: &mut Client, depth: usize, json: bool) -> anyhow::Result<()> {
    let mut sizes = Sizes::default();
    client.pages(|start| Operation::Sizes { start, depth }, |page: Vec<Size>| sizes.extend(page))?;
    let folders = sizes.largest_first();
    let items: u64 = folders.iter().map(|folder| folder.items).sum();
    let bytes: u64 = folders.iter().map(|folder| folder.bytes).sum();
    // They are counted for the whole protocol, so a folder has no line for them.
    let (history, versions) =
        if client.request.name.is_empty() { (client.history_bytes(), client.old_versions()) } else { (None, None) };
    if json {
        let mut report = serde_json::json!({ "items": items, "bytes": bytes, "folders": folders });
        if let Some(bytes) = history {
            report["history_bytes"] = bytes.into();
        }
        if let Some((items, bytes)) = versions {
            report["old_versions"] = serde_json::json!({ "items": items, "bytes": bytes });
        }
        terminal::print_line(&report.to_string());
        return Ok(());
    }

    let name = |folder: &Size| if folder.name.is_empty() { "(no folder)".to_owned() } else { shown(&folder.name) };
    let rows = folders.iter().map(|folder| [size(folder.bytes), folder.items.to_string(), name(folder)]);
    let total = [size(bytes), items.to_string(), "(total)".to_owned()];
    let history = history.map(|bytes| [size(bytes), "-".to_owned(), "(history, beside the total)".to_owned()]);
    let versions =
        versions.map(|(items, bytes)| [size(bytes), items.to_string(), "(old versions, beside the total)".to_owned()]);
    terminal::print(&terminal::table(
        ["SIZE", "ITEMS", "PREFIX"],
        rows.chain([total]).chain(history).chain(versions),
        Style::for_output(),
    ));
    Ok(())
}

pub(super) fn history(client: &mut Client, json: bool) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    let take = |versions: Vec<Version>| {
        for version in versions {
            if json { terminal::print_line(&as_json(&version)) } else { rows.push(row_of(version)) }
        }
    };
    client.pages(|start| Operation::History { start }, take)?;
    if !json {
        terminal::print(&terminal::table(["VERSION", "TIME", "SIZE", "VALUE"], rows.into_iter(), Style::for_output()));
    }
    Ok(())
}

fn row_of(version: Version) -> [String; 4] {
    let time = version.unix_milliseconds.map_or_else(|| "-".to_owned(), time_format::date_and_time);
    let Some(value) = version.value else { return [version.id, time, "-".to_owned(), "(deleted)".to_owned()] };
    let text = shown(&value[..value.len().min(4 * EXCERPT_CHARACTERS + 4)]);
    let cut = if text.chars().count() > EXCERPT_CHARACTERS { "…" } else { "" };
    [version.id, time, size(value.len() as u64), format!("{text:.EXCERPT_CHARACTERS$}{cut}")]
}
