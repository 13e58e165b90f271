//! A real Prometheus on the workstation, with the manual's scrape job and the shipped rules.
//!
//! The run is quicker than life, so each duration of the rules becomes a twentieth, but stays between 20 and 60 seconds.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::Context as _;
use conclave_e2e::machines::Machines;
use conclave_e2e::{admin, tool};
use serde_json::Value;

use super::manual;
use super::site::WORKSTATION;

const PORT: u16 = 9090;
const FOLDER: &str = ".prometheus";
const INTERVAL: &str = "2s";

/// These rules measure the machine that all members share. They keep their real durations, or a busy minute would decide the run.
const OF_THE_MACHINE: [&str; 2] = ["ConclaveLateHeartbeats", "ConclaveSlowDisk"];

/// Starts the server with the rules in this file, for members that serve all protocols but the `unserved` one.
pub(super) fn start(machines: &Machines, rules: &Path, unserved: Option<&str>) -> anyhow::Result<()> {
    let folder = machines.home().join(FOLDER);
    fs::create_dir(&folder)?;
    fs::write(folder.join("rules.yaml"), quickened(&fs::read_to_string(rules)?))?;
    write_job(machines, unserved)?;

    let server = tool("debian/prometheus/usr/bin/prometheus");
    let options = "--config.file prometheus.yml --storage.tsdb.path data";
    machines.succeeds(&format!("cd {FOLDER}; setsid --fork '{}' {options} > log 2>&1", server.display())).map(drop)
}

/// Adds the targets of the protocol that was not served.
pub(super) fn scrape_all(machines: &Machines) -> anyhow::Result<()> {
    write_job(machines, None)?;
    machines.succeeds("pkill -HUP prometheus").map(drop)
}

fn write_job(machines: &Machines, unserved: Option<&str>) -> anyhow::Result<()> {
    const TARGETS: &str = "      - targets:";
    let page = manual::page("monitoring")?;
    let job = page.split("```yaml\n").find(|block| block.starts_with("scrape_configs:"));
    let job = job.and_then(|block| block.split("```").next()).context("monitoring.md has no scrape job")?;

    let is_served = |targets: &&str| unserved.is_none_or(|name| !targets.contains(&format!("/metrics/{name}")));
    let job = job.split(TARGETS).filter(is_served).collect::<Vec<_>>().join(TARGETS);

    let global = format!("global: {{ scrape_interval: {INTERVAL}, scrape_timeout: {INTERVAL} }}");
    let file = machines.home().join(FOLDER).join("prometheus.yml");
    Ok(fs::write(file, format!("{global}\nrule_files: [rules.yaml]\n{job}"))?)
}

fn quickened(rules: &str) -> String {
    let rules = rules.replace("interval: 10s", &format!("interval: {INTERVAL}"));
    let keeps_its_times = |rule: &str| OF_THE_MACHINE.iter().any(|name| rule.starts_with(name));
    let each =
        rules.split("- alert: ").map(|rule| if keeps_its_times(rule) { rule.to_owned() } else { shortened(rule) });
    each.collect::<Vec<_>>().join("- alert: ")
}

fn shortened(rule: &str) -> String {
    let mut rule = rule.to_owned();
    for (unit, seconds) in [("m", 60), ("h", 3600)] {
        for count in 1..=60 {
            let quick = (count * seconds / 20).clamp(20, 60);
            rule = rule.replace(&format!("[{count}{unit}]"), &format!("[{quick}s]"));
            rule = rule.replace(&format!("for: {count}{unit}\n"), &format!("for: {quick}s\n"));
        }
    }
    rule
}

/// The alerts that have fired since that time, each as its name and the kind of its problem.
pub(super) fn fired_since(time: SystemTime) -> anyhow::Result<BTreeSet<String>> {
    let milliseconds = time.elapsed()?.as_millis() + 1;
    alerts(&format!("count_over_time(ALERTS%7Balertstate=%22firing%22%7D%5B{milliseconds}ms%5D)"))
}

/// The alerts that fire now.
pub(super) fn firing() -> anyhow::Result<BTreeSet<String>> {
    alerts("ALERTS%7Balertstate=%22firing%22%7D")
}

/// The alerts with shortened durations that fire now, or that will unless their cause ends.
pub(super) fn active() -> anyhow::Result<BTreeSet<String>> {
    let mut active = alerts("ALERTS")?;
    active.retain(|alert| !OF_THE_MACHINE.contains(&alert.as_str()));
    Ok(active)
}

fn alerts(query: &str) -> anyhow::Result<BTreeSet<String>> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64();
    let (_, body) = admin::get(&WORKSTATION.address(PORT), &format!("/api/v1/query?time={now}&query={query}"))?;
    let answer: Value = serde_json::from_str(&body).with_context(|| format!("Prometheus answers: {body}"))?;
    let series = answer["data"]["result"].as_array().with_context(|| format!("Prometheus answers: {body}"))?;
    let name = |series: &Value| {
        let labels = ["alertname", "kind", "limit"].map(|label| series["metric"][label].as_str());
        labels.into_iter().flatten().collect::<Vec<_>>().join(" ")
    };
    Ok(series.iter().map(name).collect())
}
