//! Files of items: `conclave data export`, `conclave data import`, and the file that an undo saves before its first write.
//!
//! Each item is one object of JSON on a line, with its path, its value, and the fields of its protocol.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufWriter, ErrorKind, Read as _, Write};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail, ensure};
use console::data::Operation;
use frontend::view::Binary;
use frontend::view::browser::restore::{ItemFormat, Properties, Saved, Selection, settle};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::client::{Client, not_found, saved_pages, split_path};
use super::plan::{self, Confirmation, Source};
use super::shown;
use crate::{protocols, terminal};

// A description here would replace that of the command.
#[derive(clap::Args)]
pub(super) struct Arguments {
    /// File with one item on each line, or - for standard input
    file: PathBuf,
    /// Also replace the values of items that exist. No item is deleted
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    confirmation: Confirmation,
}

#[derive(Serialize)]
struct Line<'a> {
    path: Binary,
    value: Option<&'a Binary>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    only_if_missing: bool,
    #[serde(flatten)]
    properties: Properties,
}

/// A [`Line`] as a person may have typed it.
#[derive(Deserialize)]
#[serde(expecting = "an object such as {\"path\": \"etcd/KEY\", \"value\": \"TEXT\"} on each line")]
struct Typed {
    path: Value,
    value: Value,
    #[serde(default)]
    only_if_missing: bool,
    #[serde(flatten)]
    properties: Properties,
}

/// The lines of one protocol.
#[derive(Clone, Copy)]
pub(super) struct Format {
    protocol: &'static str,
    items: &'static dyn ItemFormat,
}

impl Format {
    pub(super) fn of(protocol: &str) -> anyhow::Result<Format> {
        let format = |dataset: frontend::Dataset| {
            Some(Format { protocol: dataset.name, items: dataset.load_rules.item_format()? })
        };
        let formats: Vec<Format> = protocols::datasets().into_iter().filter_map(format).collect();
        formats.iter().copied().find(|format| format.protocol == protocol).with_context(|| {
            let names: Vec<&str> = formats.iter().map(|format| format.protocol).collect();
            format!("{protocol} has no items to export or to restore: use one of {}", names.join(", "))
        })
    }

    /// The fields that differ if `restored` overwrites `now`, each with both values.
    pub(super) fn changed_fields(self, now: &Saved, restored: &Saved) -> Vec<String> {
        let fields = |item| self.items.describe(item).map(|(_, fields)| fields).unwrap_or_default();
        let [now, restored] = [now, restored].map(fields);
        let text =
            |value: Option<&Value>| value.map_or("the default".to_owned(), |value| shown(value.to_string().as_bytes()));

        let names: BTreeSet<&String> = now.keys().chain(restored.keys()).collect();
        let changed =
            names.into_iter().filter(|name| self.items.overwrites(name) && now.get(*name) != restored.get(*name));
        changed
            .map(|name| format!("{name} now {}, restored {}", text(now.get(name)), text(restored.get(name))))
            .collect()
    }

    pub(super) fn is_tree(self) -> bool {
        self.items.is_tree()
    }

    fn write(self, items: &[Saved], output: impl Write) -> std::io::Result<()> {
        let mut output = BufWriter::new(output);
        let separator: &[u8] = if self.is_tree() { b"" } else { b"/" };
        for item in items {
            let path = [self.protocol.as_bytes(), separator, &item.name].concat().into();
            let (value, properties) = self.items.describe(item).map_err(std::io::Error::other)?;
            serde_json::to_writer(&mut output, &Line { path, value, only_if_missing: item.is_parent, properties })?;
            output.write_all(b"\n")?;
        }
        output.flush()
    }

    /// Writes a new file that only its owner can read. In a container, only the member's data folder may be writable.
    pub(super) fn save(self, items: &[Saved], data_folder: Option<&Path>) -> anyhow::Result<PathBuf> {
        let name = format!("conclave-undo-{}-{}.jsonl", admin::time_format::now(), std::process::id());
        let folders = [std::env::current_dir().ok(), Some(std::env::temp_dir()), data_folder.map(Path::to_owned)];
        let mut problems = Vec::new();
        for path in folders.into_iter().flatten().map(|folder| folder.join(&name)) {
            let saved = File::options().write(true).create_new(true).mode(0o600).open(&path).and_then(|file| {
                let written = self.write(items, &file).and_then(|()| file.sync_all());
                written.inspect_err(|_| drop(std::fs::remove_file(&path)))
            });
            match saved {
                Ok(()) => return Ok(path),
                Err(error) => problems.push(format!("{}: {error}", path.display())),
            }
        }
        bail!(
            "cannot save the items, so nothing was changed: set TMPDIR to a writable folder.\n{}",
            problems.join("\n")
        )
    }

    fn item(self, name: &[u8], line: Typed) -> anyhow::Result<Saved> {
        let Typed { value, only_if_missing, mut properties, .. } = line;
        let root: &[u8] = if self.is_tree() && !name.starts_with(b"/") { b"/" } else { b"" };
        let value = if value.is_null() { None } else { Some(bytes_of("value", value)?) };
        let item =
            self.items.parse([root, name].concat().into(), value, &mut properties).map_err(anyhow::Error::msg)?;
        if let Some(unknown) = properties.keys().next() {
            bail!("unknown field {} for an item of {}", terminal::printable(unknown), self.protocol);
        }
        ensure!(
            self.is_tree() || !only_if_missing,
            "only_if_missing is for parents, which {} does not have",
            self.protocol
        );
        Ok(Saved { is_parent: only_if_missing, ..item })
    }
}

fn bytes_of(field: &str, value: Value) -> anyhow::Result<Binary> {
    serde_json::from_value(value).map_err(|_| anyhow!(r#"invalid {field}: use a text in quotes, or {{"base64": "…"}}"#))
}

/// The settled items of a file, and their protocol if there are any. The error names the first bad line.
fn parse(bytes: Vec<u8>) -> anyhow::Result<Option<(Format, Vec<Saved>)>> {
    let text = settings::text::decode(&bytes).map_err(anyhow::Error::msg)?;
    drop(bytes);
    let mut format: Option<Format> = None;
    let mut items = Vec::new();
    let mut objects = serde_json::Deserializer::from_str(&text).into_iter::<Typed>();
    let mut number = 1;
    let mut counted = 0;
    loop {
        // An editor may have spread an object over several lines.
        let start = text.len() - text[objects.byte_offset()..].trim_start().len();
        number += text[counted..start].matches('\n').count();
        counted = start;
        let Some(line) = objects.next() else { break };

        let item = line.map_err(anyhow::Error::new).and_then(|mut line| {
            let path = bytes_of("path", line.path.take())?;
            let (protocol, name) = split_path(&path)?;
            let first = format.map_or_else(|| Format::of(protocol), Ok)?;
            ensure!(
                first.protocol == protocol,
                "the item is of {protocol}, and earlier ones are of {}: use two files",
                first.protocol
            );
            format.insert(first).item(name, line)
        });
        items.push((item.with_context(|| format!("line {number}"))?, number));
    }

    items.sort_by(|(one, _), (other, _)| (&one.name, one.is_parent).cmp(&(&other.name, other.is_parent)));
    // Several exports may have the same parent.
    let is_repeated =
        |pair: &&[(Saved, usize)]| pair[0].0.name == pair[1].0.name && !pair[0].0.is_parent && !pair[1].0.is_parent;
    if let Some([(item, first), (_, second)]) = items.windows(2).find(is_repeated) {
        bail!("line {second}: {} is in line {first} too", shown(&item.name));
    }
    let mut items = settle(items.into_iter().map(|(item, _)| item).collect());
    Ok(format.inspect(|format| format.items.link(&mut items)).map(|format| (format, items)))
}

pub(super) fn export(client: &mut Client, selection: &Selection) -> anyhow::Result<()> {
    let format = Format::of(&client.request.protocol)?;
    let (items, leased) = saved_pages(|start| client.ask(Operation::Export { start, selection: selection.clone() }))?;
    if leased > 0 {
        terminal::print_note(&format!("Items of leases or sessions, which are left out: {leased}"));
    } else if items.is_empty() {
        return Err(not_found(format!("no item of {} is selected", client.shown_path())));
    }
    match format.write(&items, std::io::stdout().lock()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(error).context("cannot write to standard output"),
        _ => Ok(()),
    }
}

pub(super) fn import(common: &super::Arguments, arguments: &Arguments) -> anyhow::Result<()> {
    let Arguments { file, overwrite, confirmation } = arguments;
    let mut bytes = Vec::new();
    let read = if file == Path::new("-") {
        ensure!(
            !confirmation.asks(),
            "cannot ask for confirmation, because standard input has the items: add --yes. Nothing was changed"
        );
        std::io::stdin().read_to_end(&mut bytes)
    } else {
        File::open(file).and_then(|mut file| file.read_to_end(&mut bytes))
    };
    read.with_context(|| format!("cannot read {}", file.display()))?;

    let parsed = parse(bytes).map_err(|error| anyhow!("{}: {error:#}. Nothing was changed", file.display()))?;
    let (format, items) = parsed.with_context(|| format!("{} has no items", file.display()))?;
    let client = &mut Client::new(common, format.protocol, b"")?;
    let body_bytes = client.ask(Operation::BeginRestore)?;
    plan::apply(client, common, confirmation, Source { items, overwrites: *overwrite, ..Source::default() }, body_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: &str = r#"{"path":"zookeeper/a","value":null,"only_if_missing":true,"container":true,"next_sequence":7}
{"path":"zookeeper/a/b","value":"ä\r\n","acl":["digest:app:aGFzaA==:cdrwa","ip:::1:r","world:anyone:64"]}
{"path":"zookeeper/a/c","value":{"base64":"/wA="},"ttl_milliseconds":5}
"#;

    fn written_again(bytes: impl Into<Vec<u8>>) -> anyhow::Result<String> {
        let (format, items) = parse(bytes.into())?.expect("there are items");
        let mut output = Vec::new();
        format.write(&items, &mut output)?;
        Ok(String::from_utf8(output)?)
    }

    #[test]
    fn a_file_as_editors_save_it_has_the_same_items() {
        let utf16 = format!("\u{feff}{NODES}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let reversed = NODES.lines().rev().collect::<Vec<_>>().join("\r");
        let windows = format!("\u{feff}{}\r\n", NODES.replace('\n', " \r\n\r\n"));
        for bytes in
            [NODES.into(), utf16, reversed.into(), windows.into(), NODES.replace(",\"", ",\n  \"").into_bytes()]
        {
            assert_eq!(written_again(bytes).unwrap(), NODES);
        }
    }

    #[test]
    fn a_bad_line_is_named() {
        for (line, words) in [
            (r#"{"path":"zookeeper/d","value":"x""#, "EOF"),
            (r#"{"path":"zookeeper/d"}"#, "missing field `value`"),
            (r#"{"path":"zookeeper/d","value":3}"#, "invalid value"),
            (r#"{"path":"zookeeper/d/","value":""}"#, "invalid path"),
            (r#"{"path":"zookeeper/d","value":"","acls":[]}"#, "unknown field acls"),
            (r#"{"path":"zookeeper/d","value":"","acl":["world:all:r"]}"#, "invalid acl"),
            (r#"{"path":"zookeeper/a/b","value":""}"#, "in line 2 too"),
            (r#"{"path":"etcd/d","value":""}"#, "use two files"),
            ("[]", "on each line"),
        ] {
            let error = format!("{:#}", written_again(format!("{NODES}\n{line}")).unwrap_err());
            assert!(error.starts_with("line 5: ") && error.contains(words), "{error}");
        }
    }
}
