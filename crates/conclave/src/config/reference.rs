//! The table of keys for people: the listing of `conclave config keys` and the page `docs/configuration.md`.

use std::fmt::Write as _;

use settings::{KeyDescription, Mark, Presence};

use super::keys::Keyed;
use super::{Configuration, Member, ports};

/// The values of `limits.memory_bytes` for which the reference has the defaults that follow from it.
const MEMORIES: [&str; 4] = ["256MiB", "1GiB", "4GiB", "16GiB"];

/// In the name of a row, this stands for the name of each protocol.
const PROTOCOL: &str = "PROTOCOL";

/// A key with its defaults.
struct Entry {
    key: &'static KeyDescription,
    default: String,
    /// The defaults with each of [`MEMORIES`], if they follow from the memory.
    by_memory: Option<String>,
}

impl Entry {
    fn new<T: Keyed>(key: &'static KeyDescription, defaults: &T) -> Entry {
        let default = match key.presence {
            Presence::Own | Presence::Common => "required".to_owned(),
            Presence::Listen => "the member's address".to_owned(),
            Presence::Default | Presence::OwnDefault => defaults.show(key.name),
        };
        Entry { key, default, by_memory: None }
    }

    /// The name and the help of its row on the page. The keys that every protocol has share a row.
    fn row(&self) -> (&'static str, &'static str) {
        for mark in self.key.marks {
            if let Mark::EveryProtocol { name, help } = *mark {
                return (name, help);
            }
        }
        (self.key.name, self.key.help)
    }

    /// Its defaults in a cell of that row.
    fn defaults(&self) -> String {
        match &self.by_memory {
            Some(values) => format!("{} ([by memory](#defaults-that-follow-from-the-memory): {values})", self.default),
            None => self.default.clone(),
        }
    }
}

/// All keys, in the order of the table. Those of `[[members]]` follow the keys at the top of a file.
fn entries() -> Vec<Entry> {
    let defaults = Configuration::default();
    let mut entries: Vec<Entry> = Configuration::keys().iter().map(|key| Entry::new(key, &defaults)).collect();

    let sized = MEMORIES.map(|memory| {
        let mut configuration = Configuration::default();
        configuration.read("limits.memory_bytes", memory).expect("it is within the range");
        configuration.derive_defaults();
        configuration
    });
    let derived = sized[0].derived_keys();
    for entry in &mut entries {
        let name = entry.key.name;
        if derived.contains(&name) {
            entry.by_memory = Some(sized.each_ref().map(|configuration| configuration.show(name)).join(", "));
        }
    }

    entries.extend(Member::keys().iter().map(|key| Entry::new(key, &Member::default())));
    entries.sort_by_key(|entry| match section_of(entry.key.name) {
        "" => 0,
        "members" => 1,
        _ => 2,
    });
    entries
}

/// The entries by a name, in the order in which each name first occurs.
fn grouped<'a>(
    entries: impl IntoIterator<Item = &'a Entry>,
    name_of: impl Fn(&Entry) -> &'static str,
) -> Vec<(&'static str, Vec<&'a Entry>)> {
    let mut groups: Vec<(&'static str, Vec<&'a Entry>)> = Vec::new();
    for entry in entries {
        let name = name_of(entry);
        match groups.iter_mut().find(|(known, _)| *known == name) {
            Some((_, group)) => group.push(entry),
            None => groups.push((name, vec![entry])),
        }
    }
    groups
}

/// The listing for a terminal. It has each key in full.
pub(crate) fn listing() -> String {
    let entries = entries();
    let sections = grouped(&entries, |entry| section_of(entry.key.name));
    let mut text = String::new();
    for Entry { key, default, by_memory } in sections.into_iter().flat_map(|(_, entries)| entries) {
        let _ = writeln!(text, "{}\n    {}\n    allowed: {}; default: {default}", key.name, key.help, key.allowed);
        if let Some(values) = by_memory {
            let _ = writeln!(text, "    defaults with limits.memory_bytes of {}: {values}", MEMORIES.join(", "));
        }
        text.push('\n');
    }
    text
}

const HEAD: &str = "\
# Configuration

Each member reads one TOML file: `conclave serve --config FILE`. This page describes the keys of that file, beginning with the twenty that most users set.
`conclave config init` writes the files of a secure cluster for you, and `conclave config check --config FILE` prints the errors and warnings of a file.

Few clusters need the **tuning keys**, which set rare limits, timeouts and the sizes of caches. Each section has only their names.
`conclave config keys` prints every key in full, with its range, default and meaning. With `--markdown`, it generates this page.
";

/// The keys that most users set, each with its purpose in a few words.
const COMMON_KEYS: [(&str, &str); 20] = [
    ("ensemble", "the name of the cluster"),
    ("member", "the name of the member that reads this file"),
    ("data", "the folder for the member's log and snapshots"),
    ("join", "makes an empty member join an existing cluster, and never start a new one"),
    ("members.id", "a number for each member"),
    ("members.name", "a name for each member"),
    ("members.peer", "the address on which the other members reach it"),
    ("members.admin", "its address for probes, metrics, commands and the console"),
    ("members.etcd", "its address for etcd clients; each other protocol has such a key too"),
    ("limits.memory_bytes", "the memory that a member may use; the other limits follow from it"),
    ("timing.heartbeat", "the interval of the leader's heartbeats, for members that are far apart"),
    ("peers.tls_certificate", "the member's certificate for TLS between members"),
    ("peers.tls_key", "the private key of the member's certificate"),
    ("peers.tls_authorities", "the CA that signs the members' certificates, and no others"),
    ("tls.certificate", "the certificate that the client ports show"),
    ("tls.key", "the private key for the client ports"),
    ("tls.client_authorities", "the CA that signs the clients' certificates"),
    ("admin.operators_file", "the names and passwords of the operators"),
    ("backup.folder", "a folder for the continuous backup"),
    ("backup.url", "an S3 bucket for the continuous backup, in place of a folder"),
];

/// The list of [`COMMON_KEYS`].
fn common_keys() -> String {
    let mut text = "\n## The most common keys\n\n\
                    Each key links to its section. A name such as `tls.key` stands for the line `key = …` below `[tls]`.\n\n"
        .to_owned();
    for (name, purpose) in COMMON_KEYS {
        let _ = writeln!(text, "- [`{name}`](#{}): {purpose}", anchor(&title(section_of(name))));
    }
    text
}

/// The section of a key. It is empty for the keys at the top of a file.
fn section_of(name: &str) -> &str {
    name.split_once('.').map_or("", |(section, _)| section)
}

/// The heading of a section on the page.
fn title(section: &str) -> String {
    match section {
        "" => "This member".to_owned(),
        "members" => "`[[members]]`: all members, the same in every file".to_owned(),
        PROTOCOL => "Keys of every protocol".to_owned(),
        name => format!("`[{name}]`"),
    }
}

/// The name of a heading in a link.
fn anchor(title: &str) -> String {
    title.to_lowercase().replace(' ', "-").replace(['`', '[', ']', ':', ','], "")
}

const EXAMPLE_HEAD: &str = "
## An example

This is the file of `m1` in a cluster of three members that serve all protocols. It has no TLS and no authentication.

```toml
";

/// The example of a whole file.
pub(super) fn example() -> String {
    let mut text = "ensemble = \"example\"\nmember = \"m1\"\ndata = \"data\"\n".to_owned();
    for id in 1..=3 {
        let _ = write!(text, "\n[[members]]\nid = {id}\nname = \"m{id}\"\n");
        for port in ports() {
            let _ = writeln!(text, "{} = \"10.0.0.{id}:{}\"", port.name, port.standard());
        }
    }
    text + "\n[timing]\nheartbeat = \"50ms\"\n"
}

const RULES: &str = "\
```

## Rules of the file

- An unknown key is an error.
- Times need a unit (`ms`, `s`, `m`, `h`, `d`), and sizes may have one (`B`, `KiB`, `MiB`, `GiB`). Put a value with a unit in quotes.
- A member serves only the protocols for which its entry under `[[members]]` has an address.

The list under `[[members]]` bootstraps the cluster. From then on the cluster stores its members itself, so add and remove them with
[`conclave member`](membership.md), and not in these files.
If you change a member's own addresses in its file, it reports them to the cluster at its next start.

One file can serve all members. Leave out `member`, and start each one with `conclave serve --member NAME`.

## Environment variables

- `CONCLAVE_CONFIG` stands for `--config` in all commands. A command with `--admin`, or with the `--data` of `conclave dev`, ignores it.
- `CONCLAVE_MEMBER` stands for `--member`. [`packaging/kubernetes.yaml`](../packaging/kubernetes.yaml) is an example.
- `CONCLAVE_JOIN=true` stands for `join = true`.
- With `CONCLAVE_KEEP_QUORUM=true`, a member that gets SIGTERM [serves on while the quorum needs it](kubernetes.md#a-pod-that-stays-terminating).
  SIGINT stops it at once.
- `CONCLAVE_LOG` sets the log level: `error`, `warn`, `info` (the default) or `debug`. A module can have its own, as in `info,conclave_node=debug`.
";

const EVERY_PROTOCOL: &str = "\
The section of each protocol has these keys, as in `etcd.tls_mode`. `conclave config keys` adds each protocol's notes, and the names of the original's settings.
[Security](security.md) has the TLS mode that each protocol takes with its own certificate.

";

/// The page `docs/configuration.md`.
pub(crate) fn page() -> String {
    let entries = entries();
    let mut text = format!("{HEAD}{}{EXAMPLE_HEAD}{}{RULES}", common_keys(), example());
    for (section, entries) in grouped(&entries, |entry| section_of(entry.row().0)) {
        let _ = write!(text, "\n## {}\n\n", title(section));
        if section == PROTOCOL {
            text.push_str(EVERY_PROTOCOL);
        } else if Member::find(&format!("members.{section}")).is_some_and(is_of_every_protocol) {
            let _ =
                writeln!(text, "This section also has the [keys of every protocol](#{}).\n", anchor(&title(PROTOCOL)));
        }

        let (tuning, described): (Vec<&Entry>, Vec<&Entry>) =
            entries.into_iter().partition(|entry| entry.key.has(Mark::Tuning));
        text.push_str(&table(described));
        text.push_str(&tuning_keys(&tuning));
    }

    let _ = write!(
        text,
        "\n## Defaults that follow from the memory\n\n\
         A default with the note \"by memory\" follows from `limits.memory_bytes`. Its four values are those for {}.\n\
         The quota is that of a cluster with one protocol. `conclave config keys` has these values for the tuning keys too, \
         and [Sizing](sizing.md) has the rules.\n",
        MEMORIES.join(", ")
    );
    text
}

fn is_of_every_protocol(key: &KeyDescription) -> bool {
    key.marks.iter().any(|mark| matches!(mark, Mark::EveryProtocol { .. }))
}

fn table(entries: Vec<&Entry>) -> String {
    let mut text = "| key | allowed | default | meaning |\n|---|---|---|---|\n".to_owned();
    for (name, row) in grouped(entries, |entry| entry.row().0) {
        let (_, help) = row[0].row();
        let allowed = cell(&row, |entry| entry.key.allowed.clone());
        let default = cell(&row, Entry::defaults);
        let _ = writeln!(text, "| `{name}` | {allowed} | {default} | {help} |");
    }
    text
}

/// A cell of a row that several keys may share: the value of most of them, and then each other value with its section.
fn cell(row: &[&Entry], value_of: impl Fn(&Entry) -> String) -> String {
    let values: Vec<String> = row.iter().map(|&entry| value_of(entry)).collect();
    let usual = values.iter().find(|&value| 2 * values.iter().filter(|&other| other == value).count() > values.len());

    let mut parts: Vec<String> = usual.into_iter().cloned().collect();
    for (entry, value) in row.iter().zip(&values) {
        if Some(value) != usual {
            parts.push(format!("`[{}]` {value}", section_of(entry.key.name)));
        }
    }
    parts.join("; ")
}

/// The names of tuning keys. `tidy` learns them from lines that have nothing but names.
fn tuning_keys(entries: &[&Entry]) -> String {
    if entries.is_empty() {
        return String::new();
    }

    let names: Vec<String> = entries.iter().map(|entry| format!("`{}`", entry.key.name)).collect();
    let lines: Vec<String> = names.chunks(3).map(|line| line.join(", ")).collect();
    format!("\nTuning keys:\n{}\n", lines.join(",\n"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{COMMON_KEYS, entries, listing, page};

    #[test]
    fn each_common_key_exists() {
        let entries = entries();
        for (name, _) in COMMON_KEYS {
            assert!(entries.iter().any(|entry| entry.key.name == name), "{name}");
        }
        assert_eq!(BTreeSet::from(COMMON_KEYS.map(|(name, _)| name)).len(), COMMON_KEYS.len(), "a key stands twice");
    }

    #[test]
    fn the_page_names_each_key_and_the_listing_has_it_in_full() {
        let page = page();
        let listing = listing();
        for entry in entries() {
            let key = entry.key;
            assert!(page.contains(&format!("`{}`", entry.row().0)), "{}", key.name);
            assert!(
                listing.contains(&format!("{}\n    {}\n    allowed: {}", key.name, key.help, key.allowed)),
                "{}",
                key.name
            );
        }
        assert!(page.contains("| `PROTOCOL.connections` | 0 to 10000000 | 0; `[kafka]` 10000 |"));
        assert!(!page.contains("| `etcd.connections` |") && !page.contains("| `etcd.watch_batch_bytes` |"));
    }
}
