//! The table of keys for people: the listing of `conclave config keys` and the page `docs/configuration.md`.

use std::fmt::Write as _;

use settings::{KeyDescription, Presence};

use super::keys::Keyed;
use super::{Configuration, Member, ports};

/// The sections of the reference, in the order of the table: the name of each, with its keys and their defaults.
fn sections() -> Vec<(&'static str, Vec<(&'static KeyDescription, String)>)> {
    let mut sections: Vec<(&str, Vec<_>)> = Vec::new();
    for described in describe::<Configuration>() {
        let section = section_of(described.0.name);
        match sections.iter_mut().find(|(name, _)| *name == section) {
            Some((_, keys)) => keys.push(described),
            None => sections.push((section, vec![described])),
        }
    }
    sections.insert(1, ("members", describe::<Member>().collect()));
    sections
}

fn describe<T: Keyed>() -> impl Iterator<Item = (&'static KeyDescription, String)> {
    let defaults = T::default();
    T::keys().iter().map(move |key| {
        let default = match key.presence {
            Presence::Own | Presence::Common => "required".to_owned(),
            Presence::Listen => "the member's address".to_owned(),
            Presence::Default | Presence::OwnDefault => defaults.show(key.name),
        };
        (key, default)
    })
}

/// The listing for a terminal.
pub(crate) fn listing() -> String {
    let mut text = String::new();
    for (KeyDescription { name, allowed, help, .. }, default) in sections().into_iter().flat_map(|(_, keys)| keys) {
        let _ = writeln!(text, "{name}\n    {help}\n    allowed: {allowed}; default: {default}\n");
    }
    text
}

const HEAD: &str = "\
# Configuration

Each member reads one TOML file: `conclave serve --config FILE`. This page lists all keys of that file, beginning with the twenty that most users set.
`conclave config init` writes the files of a secure cluster for you, and `conclave config check --config FILE` prints the errors and warnings of a file.

`conclave config keys` prints all keys in a terminal. With `--markdown`, it generates this page.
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

/// The table of [`COMMON_KEYS`]. Its rows begin with a link, so `tidy` does not take them for definitions of keys.
fn common_keys() -> String {
    let mut text = "\n## The most common keys\n\n\
                    Each key links to its section. A name such as `tls.key` stands for the line `key = …` below `[tls]`.\n\n\
                    | key | purpose |\n|---|---|\n"
        .to_owned();
    for (name, purpose) in COMMON_KEYS {
        let _ = writeln!(text, "| [`{name}`](#{}) | {purpose} |", anchor(&title(section_of(name))));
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

/// The page `docs/configuration.md`.
pub(crate) fn page() -> String {
    let mut text = format!("{HEAD}{}{EXAMPLE_HEAD}{}{RULES}", common_keys(), example());
    for (section, keys) in sections() {
        let title = title(section);
        let _ = write!(text, "\n## {title}\n\n| key | allowed | default | meaning |\n|---|---|---|---|\n");
        for (KeyDescription { name, allowed, help, .. }, default) in keys {
            let _ = writeln!(text, "| `{name}` | {allowed} | {default} | {help} |");
        }
    }
    text + &derived_defaults()
}

/// The defaults with some values of `limits.memory_bytes`.
fn derived_defaults() -> String {
    let sized = ["256MiB", "1GiB", "4GiB", "16GiB"].map(|memory| {
        let mut configuration = Configuration::default();
        configuration.read("limits.memory_bytes", memory).expect("it is within the range");
        configuration.derive_defaults();
        configuration
    });
    let row = |key| format!("| `{key}` | {} |\n", sized.each_ref().map(|one| one.show(key)).join(" | "));
    format!(
        "\n## Defaults that follow from the memory\n\n[Sizing](sizing.md) has the rules. \
         The quota is that of a cluster with one protocol.\n\n{}|---|---|---|---|---|\n{}",
        row("limits.memory_bytes"),
        sized[0].derived_keys().into_iter().map(row).collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{COMMON_KEYS, section_of, sections};

    #[test]
    fn each_common_key_exists_in_the_section_that_it_links_to() {
        let sections = sections();
        for (name, _) in COMMON_KEYS {
            let section = sections.iter().find(|(_, keys)| keys.iter().any(|(key, _)| key.name == name));
            assert_eq!(section.map(|(section, _)| *section), Some(section_of(name)), "{name}");
        }
        assert_eq!(BTreeSet::from(COMMON_KEYS.map(|(name, _)| name)).len(), COMMON_KEYS.len(), "a key stands twice");
    }
}
