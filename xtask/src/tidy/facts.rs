//! Pages name metrics, configuration keys, errors and scripts as the program has them. A reader who searches for one must find it, and
//! the text that is found must be the present one.

use std::collections::BTreeSet;

use super::File;

/// The page that names every configuration key: in the first cell of a row, or in a line with nothing but names.
const KEYS: &str = "docs/configuration.md";
/// The page with errors by their text, and the heading above them.
const ERRORS: (&str, &str) = ("docs/reference/errors.md", "## Errors");
/// The page that lists every metric.
const METRICS: &str = "docs/metrics.md";
/// Sections of the configuration, beside those of the protocols.
const SECTIONS: [&str; 10] =
    ["audit", "admin", "backup", "console", "limits", "listen", "members", "peers", "quota", "timing"];
/// The protocols. `PROTOCOL` in the name of a key stands for each of them.
const PROTOCOLS: [&str; 8] = ["etcd", "eureka", "kafka", "nacos", "redis", "rocketmq", "sentinel", "zookeeper"];

/// Files and Lua functions of Redis, whose names look like keys.
const FOREIGN: [&str; 12] = [
    "sentinel.conf",
    "redis.conf",
    "redis.call",
    "redis.pcall",
    "redis.error_reply",
    "redis.status_reply",
    "redis.sha1hex",
    "redis.log",
    "redis.acl_check_cmd",
    "redis.replicate_commands",
    "redis.set_repl",
    "redis.setresp",
];

/// What the program has.
pub(super) struct Facts {
    keys: BTreeSet<String>,
    metrics: BTreeSet<String>,
    /// All sources, with texts that go on over several lines in one piece.
    sources: String,
    scripts: BTreeSet<String>,
}

impl Facts {
    /// Collects the facts. `scripts` are the commands of `cargo xtask`.
    pub(super) fn collect(files: &[File], scripts: BTreeSet<String>) -> Facts {
        let text = |path: &str| files.iter().find(|file| file.path == path).map_or("", |file| &file.text);
        let is_source = |file: &&File| file.path.starts_with("crates/") && file.path.ends_with(".rs");
        Facts {
            keys: keys(text(KEYS)),
            metrics: text(METRICS).lines().filter_map(first_cell).map(str::to_owned).collect(),
            sources: files.iter().filter(is_source).map(|file| joined(&file.text)).collect(),
            scripts,
        }
    }

    /// Checks one file; only pages have anything to say.
    pub(super) fn check(&self, file: &File) -> Vec<String> {
        if !file.path.ends_with(".md") {
            return Vec::new();
        }
        let mut findings = Vec::new();
        let mut among_errors = false;
        for (number, line) in (1..).zip(file.text.lines()) {
            if line.starts_with("## ") {
                among_errors = (file.path.as_str(), line) == ERRORS;
            }
            let missing = self.missing(line).into_iter().chain(if among_errors { self.error(line) } else { None });
            findings.extend(missing.map(|what| format!("{}:{number}: there is no {what}", file.path)));
        }
        findings
    }

    /// What a line names and the program does not have.
    fn missing(&self, line: &str) -> Vec<String> {
        let mut found = Vec::new();
        for name in line.split('`').skip(1).step_by(2).filter(|name| name.chars().all(is_of_a_name)) {
            if name.starts_with("conclave_") {
                if !self.metrics.contains(name) {
                    found.push(format!("metric {name}"));
                }
            } else if name.split_once('.').is_some_and(|(section, key)| is_section(section) && key != "md")
                && !FOREIGN.contains(&name)
                && !self.keys.contains(name)
            {
                found.push(format!("configuration key {name}"));
            }
        }
        let scripts = line
            .split("cargo xtask ")
            .skip(1)
            .filter_map(|rest| rest.split(|letter| !is_of_a_name(letter) && letter != '-').next());
        found.extend(scripts.filter(|name| !self.scripts.contains(*name)).map(|name| format!("script {name}")));
        found
    }

    /// The error in the first cell of a row, if no source has it. `…` stands for what differs from case to case.
    fn error(&self, row: &str) -> Option<String> {
        let text = first_cell(row)?;
        let is_there = text.split('…').all(|piece| self.sources.contains(piece));
        (!is_there).then(|| format!("error {text:?} in the sources"))
    }
}

/// The quoted text with which a row of a table begins.
fn first_cell(row: &str) -> Option<&str> {
    row.strip_prefix("| `")?.split('`').next()
}

/// All keys that the page of keys defines.
fn keys(page: &str) -> BTreeSet<String> {
    let mut names = Vec::new();
    for line in page.lines() {
        names.extend(first_cell(line));
        if line.split(' ').all(|word| word.starts_with('`')) {
            names.extend(line.split('`').skip(1).step_by(2));
        }
    }
    names.into_iter().flat_map(|name| PROTOCOLS.map(|protocol| name.replace("PROTOCOL", protocol))).collect()
}

fn is_section(name: &str) -> bool {
    SECTIONS.contains(&name) || PROTOCOLS.contains(&name)
}

fn is_of_a_name(letter: char) -> bool {
    letter.is_ascii_lowercase() || letter.is_ascii_digit() || matches!(letter, '_' | '.')
}

/// A source in which texts that are broken by a backslash stand in one piece.
fn joined(source: &str) -> String {
    let mut pieces = source.split("\\\n");
    let mut text = pieces.next().unwrap_or_default().to_owned();
    pieces.for_each(|piece| text += piece.trim_start());
    text
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::File;
    use super::Facts;

    #[test]
    fn what_pages_name_must_be_there() {
        let file = |path: &str, text: &str| File { path: path.to_owned(), text: text.to_owned() };
        let files = [
            file(
                "docs/configuration.md",
                "| `quota.hard_bytes` | 1 |\n| `PROTOCOL.tls_key` | 1 |\n`etcd.a`, `etcd.b`\nnot `quota.bytes`\n",
            ),
            file("docs/metrics.md", "| `conclave_leader_changes_total` | counter |\n| `conclave_a_leases` | gauge |\n"),
            file("crates/core/log/src/a.rs", "\"the disk {name} is \\\n        full\"\n"),
        ];
        let facts = Facts::collect(&files, BTreeSet::from(["tidy".to_owned()]));
        let there = "`quota.hard_bytes` `conclave_leader_changes_total` `conclave_a_leases` `cargo xtask tidy`\n## Errors\n| `the disk … is full` | x |\n";
        assert!(facts.check(&file("docs/reference/errors.md", there)).is_empty());
        assert!(facts.check(&file("docs/a.md", "`kafka.tls_key` `etcd.a` `etcd.b`\n")).is_empty());
        let gone = "`quota.bytes` `conclave_led`\n`cargo xtask clean`\n## Errors\n| `the disk is full` | x |\n";
        let expected = [
            "docs/reference/errors.md:1: there is no configuration key quota.bytes",
            "docs/reference/errors.md:1: there is no metric conclave_led",
            "docs/reference/errors.md:2: there is no script clean",
            "docs/reference/errors.md:4: there is no error \"the disk is full\" in the sources",
        ];
        assert_eq!(facts.check(&file("docs/reference/errors.md", gone)), expected);
    }
}
