//! Generated texts: the manual's pages of keys, commands and metrics, and the completions for shells.

#![expect(clippy::unwrap_used, reason = "a test states what must hold; when it does not, a panic is the report")]

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde_json::Value;
use test_kit::{MemberProcess, Wait, http_request};

use crate::status;

const REGENERATE: &str = "CONCLAVE_WRITE_PAGES=1 cargo test -p conclave --test integration generated::";

/// Fails unless the page has this text. With `CONCLAVE_WRITE_PAGES`, it writes the page.
fn assert_current(name: &str, text: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").join(name);
    if std::env::var_os("CONCLAVE_WRITE_PAGES").is_some() {
        std::fs::write(&path, text).unwrap();
    }
    let written = std::fs::read_to_string(&path).unwrap();
    let stale = written.lines().zip(text.lines()).find(|(old, new)| old != new);
    assert!(written == text, "docs/{name} is stale: {stale:?}\nwrite it anew: {REGENERATE}");
}

/// The output of a command that must succeed.
fn output_of(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?} failed: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn conclave(words: &[&str]) -> String {
    output_of(crate::conclave().arg0("conclave").args(words).env_clear().env("COLUMNS", "100"))
}

#[test]
fn the_page_of_keys_is_current() {
    assert_current("configuration.md", &conclave(&["config", "keys", "--markdown"]));
}

/// The help of one command, in pieces: each option with its description, and each other line.
struct Help {
    words: Vec<String>,
    pieces: Vec<String>,
}

/// The long name of the option that a piece describes.
fn option_of(piece: &str) -> Option<&str> {
    let is_option = piece.starts_with("  -") || piece.starts_with("      --");
    piece.split_whitespace().find(|word| is_option && word.starts_with("--"))
}

fn in_one_line(piece: &str) -> String {
    piece.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The help of a command, and that of all commands below it.
fn helps(words: &[&str]) -> Vec<Help> {
    let text = conclave(&[words, &["--help"]].concat());
    let lines: Vec<&str> = text.trim_end().lines().map(str::trim_end).collect();
    let mut pieces: Vec<String> = Vec::new();
    for line in &lines {
        let goes_on = line.is_empty() || line.starts_with("       ");
        match pieces.last_mut() {
            Some(last) if goes_on && option_of(last).is_some() => *last += &format!("{line}\n"),
            _ => pieces.push(format!("{line}\n")),
        }
    }
    let mut all = vec![Help { words: words.iter().map(|word| (*word).to_owned()).collect(), pieces }];

    let listed = lines.iter().skip_while(|line| **line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    // A description goes on in lines with a deeper indent.
    for name in listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next()) {
        if !name.is_empty() && name != "help" {
            all.extend(helps(&[words, &[name]].concat()));
        }
    }
    all
}

/// The most common description of each option, if at least four commands have it.
fn shared_options(helps: &[Help]) -> BTreeMap<&str, String> {
    let mut counts: BTreeMap<(&str, String), usize> = BTreeMap::new();
    for piece in helps.iter().flat_map(|help| &help.pieces) {
        if let Some(option) = option_of(piece) {
            *counts.entry((option, in_one_line(piece))).or_default() += 1;
        }
    }
    let mut common: Vec<_> = counts.into_iter().filter(|(_, count)| *count >= 4).collect();
    common.sort_by_key(|(_, count)| *count);
    common.into_iter().map(|(described, _)| described).collect()
}

/// The section of one command. It leaves out the options of its group, and the list of its subcommands, whose sections follow.
fn section(help: &Help, group: Option<&Help>, shared: &BTreeMap<&str, String>) -> String {
    let inherited: Vec<String> = group.iter().flat_map(|group| &group.pieces).map(|piece| in_one_line(piece)).collect();
    let mut own = String::new();
    let mut names = Vec::new();
    for piece in &help.pieces {
        let Some(option) = option_of(piece) else {
            own += piece;
            continue;
        };
        let line = in_one_line(piece);
        if option == "--help" || inherited.contains(&line) {
            // The blank line that ends the options belongs to the last of them.
            own += if piece.ends_with("\n\n") { "\n" } else { "" };
        } else if shared.get(option) == Some(&line) {
            names.push(format!("`{option}`"));
        } else {
            own += piece;
        }
    }

    let title = ["conclave"].into_iter().chain(help.words.iter().map(String::as_str)).collect::<Vec<_>>().join(" ");
    let adds_nothing = |paragraph: &str| {
        let usage = paragraph.strip_prefix(&format!("Usage: {title}"));
        let is_plain_usage =
            usage.is_some_and(|usage| usage.split_whitespace().all(|word| PLAIN_USAGE.contains(&word)));
        is_plain_usage
            || ["", "Options:"].contains(&paragraph)
            || (group.is_some() && paragraph.starts_with("Commands:"))
    };
    let paragraphs = own.split("\n\n").map(|paragraph| paragraph.trim_matches('\n'));
    let own = paragraphs.filter(|paragraph| !adds_nothing(paragraph)).collect::<Vec<_>>().join("\n\n");

    let level = if help.words.len() > 1 { "###" } else { "##" };
    let mut text = format!("\n{level} {title}\n\n```text\n{own}\n```\n");
    if !names.is_empty() {
        text += &format!("\n[Shared options](#shared-options): {}\n", names.join(", "));
    }
    text
}

/// A line of usage with only these words says no more than the heading.
const PLAIN_USAGE: [&str; 2] = ["[OPTIONS]", "<COMMAND>"];

const COMMANDS_HEAD: &str = "\
# Commands

Each command with its options, from `--help`. The options of a group, such as `conclave data`, hold for all its commands. This page is generated.

## Shared options

Many commands have these options. Each section below names those that its command has.

";

#[test]
fn the_page_of_commands_is_current() {
    let helps = helps(&[]);
    let shared = shared_options(&helps);
    let mut page = COMMANDS_HEAD.to_owned();
    for (option, line) in shared.iter().filter(|(option, _)| **option != "--help") {
        let (_, rest) = line.split_once(option).unwrap();
        let (value, description) =
            if rest.starts_with(" <") { rest.split_at(rest.find("> ").unwrap() + 1) } else { ("", rest) };
        page += &format!("- `{option}{value}`:{description}\n");
    }
    for help in &helps {
        let above = help.words.split_last().map(|(_, above)| above);
        page += &section(help, helps.iter().find(|group| Some(&group.words[..]) == above), &shared);
    }
    assert_current("commands.md", &page);
}

#[test]
fn completions_know_nested_commands_and_those_of_protocols() {
    for shell in ["zsh", "fish"] {
        let script = conclave(&["completions", shell]);
        assert!(["recover-majority", "if-lock"].iter().all(|word| script.contains(word)), "{shell}");
    }
    for (line, expected) in
        [("member rec", "recover-majority"), ("etcd put --if", "--if-lock"), ("config from-z", "from-zoo-cfg")]
    {
        let ask = format!(
            "COMP_WORDS=(conclave {line}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1))\n\
             _conclave conclave \"${{COMP_WORDS[-1]}}\" \"${{COMP_WORDS[-2]}}\"; echo \"${{COMPREPLY[@]}}\"\n"
        );
        let script = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&script, conclave(&["completions", "bash"]) + &ask).unwrap();
        assert_eq!(output_of(Command::new("bash").arg(script.path())).trim(), expected);
    }
}

const METRICS_HEAD: &str = "\
# Metrics

All metrics of a member, by their page on the admin address. The etcd port also serves etcd's page, as `/metrics`.
[Monitoring](monitoring.md#alerts) has the alerts. This page is generated; a test keeps it current.

The labels of a metric follow its type. Histograms and summaries also have the usual series `_count` and `_sum`, and the label `le` or `quantile`.
A metric has no series while its subject is missing, such as a problem or a group.
";

/// The labels of the metrics that an idle cluster may show without a series, or without these labels. `*` ends a prefix.
/// A page names each of its metrics also without a series, except that ZooKeeper's names some only on the leader.
const RARE: &[(&str, &[&str])] = &[
    ("conclave_disk_*", &[]),
    ("conclave_limit_refusals*", &["protocol", "limit"]),
    ("conclave_memory_*", &[]),
    ("conclave_placement_awaited_reports", &["group"]),
    ("conclave_placement_hand_overs", &["group"]),
    ("conclave_placement_missing_replicas", &["group"]),
    ("conclave_placement_moves", &["group"]),
    ("conclave_placement_planned_copies", &["group"]),
    ("conclave_placement_shards*", &["group"]),
    ("conclave_placement_workers", &["group"]),
    ("conclave_problems", &["protocol", "kind", "severity"]),
    ("conclave_protocol_quota_bytes", &["protocol"]),
    ("etcd_debugging_server_alarms", &["server_id", "alarm_type"]),
    ("etcd_server_client_requests_total", &["type", "client_api_version"]),
    ("etcd_server_healthcheck", &["type", "name"]),
    ("etcd_server_healthchecks_total", &["type", "name", "status"]),
    ("etcd_server_learner_promote_failures", &["Reason"]),
    ("grpc_server_handled_total", &["grpc_code", "grpc_method", "grpc_service", "grpc_type"]),
    ("grpc_server_handling_seconds", &["grpc_method", "grpc_service", "grpc_type"]),
    ("grpc_server_requests_seconds", &["requestClass"]),
    ("http_server_requests_seconds", &["method", "uri"]),
    ("quota_exceeded_error_per_namespace", &["key"]),
    ("rocketmq_has_master", &["set"]),
    ("rocketmq_in_sync_replicas", &["set"]),
    ("rocketmq_master_epoch", &["set"]),
    ("sentinel_down_replicas", &["set"]),
    ("sentinel_following", &["set"]),
    ("sentinel_has_master", &["set"]),
    ("sentinel_held_servers", &["set"]),
    ("sentinel_master_epoch", &["set"]),
    ("sentinel_promotable_replicas", &["set"]),
];

#[derive(Default)]
struct Metric<'a> {
    kind: &'a str,
    help: &'a str,
    /// `None`: it has no series.
    labels: Option<BTreeSet<&'a str>>,
}

/// The metrics of a page. The series of each follow its type.
fn metrics(page: &str) -> BTreeMap<&str, Metric<'_>> {
    let mut metrics = BTreeMap::<&str, Metric<'_>>::new();
    let mut current = "";
    for line in page.lines() {
        if let Some((name, help)) = line.strip_prefix("# HELP ").and_then(|rest| rest.split_once(' ')) {
            metrics.entry(name).or_default().help = help;
        } else if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            metrics.entry(name).or_default().kind = kind;
            current = name;
        } else if !line.starts_with('#') {
            let pairs = line.split_once('{').into_iter().flat_map(|(_, labels)| labels.split("\","));
            let labels = pairs.filter_map(|pair| Some(pair.split_once('=')?.0));
            let known = metrics.get_mut(current).unwrap().labels.get_or_insert_default();
            known.extend(labels.filter(|label| !["le", "quantile"].contains(label)));
        }
    }
    metrics
}

fn table(page: &str) -> String {
    let mut text = "| metric | type | meaning |\n|---|---|---|\n".to_owned();
    for (name, Metric { kind, help, mut labels }) in metrics(page) {
        let is_meant = |rare: &str| rare.strip_suffix('*').map_or(rare == name, |prefix| name.starts_with(prefix));
        if let Some((_, rare)) = RARE.iter().find(|(rare, _)| is_meant(rare)) {
            labels.get_or_insert_default().extend(*rare);
        }
        let labels = labels.unwrap_or_else(|| panic!("{name} has no series: add its labels to RARE"));
        assert!(!help.is_empty(), "{name} has no help");
        let labels =
            if labels.is_empty() { String::new() } else { format!(" by `{}`", Vec::from_iter(labels).join("`, `")) };
        // In OpenMetrics, only the series of a counter has the ending.
        let ending = if kind == "counter" && page.ends_with("# EOF\n") { "_total" } else { "" };
        let help = help.trim_end_matches('.').replace('|', "\\|");
        text += &format!("| `{name}{ending}` | {kind}{labels} | {help} |\n");
    }
    text
}

/// The body of a page of an admin address.
fn get(admin: &str, path: &str) -> anyhow::Result<String> {
    let answer = http_request(admin, &format!("GET {path}"), "")?;
    let (head, body) = answer.split_once("\r\n\r\n").context("the answer has no body")?;
    ensure!(head.starts_with("HTTP/1.0 200"), "{answer}");
    Ok(body.to_owned())
}

fn is_leader(admin: &str) -> bool {
    status(admin).is_some_and(|report| report["role"] == "leader")
}

#[test]
fn the_page_of_metrics_is_current() {
    let folder = tempfile::tempdir().unwrap();
    let (mut dev, line) = MemberProcess::dev(&mut crate::conclave(), &folder.path().join("cluster"), 3, &[]).unwrap();
    let described: Value = serde_json::from_str(&line).unwrap();
    let members = described["members"].as_array().unwrap();
    let admins: Vec<&str> = members.iter().map(|member| member["admin"].as_str().unwrap()).collect();

    let mut text = METRICS_HEAD.to_owned();
    let index = get(admins[0], "/").unwrap();
    let listed = index.lines().filter_map(|line| line.trim().split_once(" metrics of "));
    let listed = listed.filter(|(path, _)| path.starts_with("/metrics/"));
    for (path, title) in [("/metrics", "Member")].into_iter().chain(listed) {
        let path = path.trim();
        let page = Wait::new(&format!("{path} of the leader")).until(|| -> anyhow::Result<String> {
            let leader = admins.iter().copied().find(|admin| is_leader(admin)).context("no member leads")?;
            let page = get(leader, path)?;
            ensure!(is_leader(leader), "the leader has changed");
            Ok(page)
        });
        text += &format!("\n## {title}\n\n`{path}`\n\n{}", table(&page.unwrap()));
    }

    assert!(dev.stop().success(), "{}", dev.log());
    assert_current("metrics.md", &text);
}
