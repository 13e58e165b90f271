//! `cargo xtask bench clusters`: memory and CPU time of many idle clusters for etcd. `contributing/measurements.md` has the method.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::process::processor_time;
use conclave_e2e::{admin, binary, free_addresses};
use test_kit::{MemberProcess, Wait};

use crate::command_line::{numbers, say};

/// The most memory that a member may take, as its proportional set size.
const TARGET_KIBIBYTES: u32 = 20 << 10;

/// The titles of the figures, and their fields in `/proc/PID/smaps_rollup`.
const FIGURES: [(&str, &str); 3] =
    [("proportional (PSS), MiB", "Pss:"), ("without files, MiB", "Anonymous:"), ("resident (RSS), MiB", "Rss:")];

struct Member {
    process: MemberProcess,
    etcd: String,
    admin: String,
}

pub(crate) fn main() -> anyhow::Result<()> {
    let [clusters, seconds] = numbers([("--clusters", 30), ("--seconds", 20)])?;
    ensure!(clusters > 0 && seconds > 0, "--clusters and --seconds must be at least 1");
    let folder = tempfile::tempdir()?;
    let mut members = Vec::new();
    for number in 1..=clusters {
        members.extend(start(folder.path(), &format!("c{number}"))?);
    }
    // The first request loads the code of the protocol.
    members.iter().try_for_each(put)?;

    let terms = each(&members, term)?;
    let before = each(&members, cpu_time)?;
    let began = Instant::now();
    std::thread::sleep(Duration::from_secs(seconds));
    let after = each(&members, cpu_time)?;
    let idle = began.elapsed();

    say(&format!("{clusters} clusters of three members, idle for {seconds} s\n"))?;
    say("| for each member | mean | largest | all members |\n|---|---|---|---|")?;
    for (title, field) in FIGURES {
        let sizes = each(&members, |member| Ok(f64::from(kibibytes(member, field)?) / 1024.0))?;
        row(title, &sizes)?;
    }
    let percent = |(after, before): (&Duration, Duration)| 100.0 * after.saturating_sub(before).div_duration_f64(idle);
    row("CPU, % of one core", &after.iter().zip(before).map(percent).collect::<Vec<_>>())?;
    let largest = each(&members, |member| kibibytes(member, "Pss:"))?.into_iter().max().unwrap_or_default();

    let moved = each(&members, term)?.iter().zip(terms).filter(|(now, before)| **now != *before).count();
    say(&format!("\nmembers that saw an election: {moved}"))?;
    members.iter().try_for_each(put)?;
    ensure!(largest <= TARGET_KIBIBYTES, "a member takes {largest} KiB, and the target is {TARGET_KIBIBYTES} KiB");
    Ok(())
}

/// Starts three members with the default settings, and does not wait for them.
fn start(folder: &Path, name: &str) -> anyhow::Result<Vec<Member>> {
    let addresses = [(); 3].map(|()| free_addresses::<3>());
    let mut list = String::new();
    for (id, [peer, etcd, admin]) in (1..).zip(&addresses) {
        writeln!(
            list,
            "[[members]]\nid = {id}\nname = \"m{id}\"\npeer = {peer:?}\netcd = {etcd:?}\nadmin = {admin:?}"
        )?;
    }
    let mut members = Vec::new();
    for (id, [_, etcd, admin]) in (1..).zip(addresses) {
        let file = folder.join(format!("{name}-m{id}.toml"));
        std::fs::write(&file, format!("ensemble = {name:?}\nmember = \"m{id}\"\ndata = \"{name}-m{id}\"\n{list}"))?;
        members.push(Member {
            process: MemberProcess::serve_as_written(&mut Command::new(binary()), &file),
            etcd,
            admin,
        });
    }
    Ok(members)
}

/// Waits until the member has written a key.
fn put(member: &Member) -> anyhow::Result<()> {
    Wait::new(&format!("a put at {}", member.etcd)).interval(Duration::from_millis(100)).until(|| {
        let (code, answer) = admin::post(&member.etcd, "/v3/kv/put", r#"{"key":"a2V5","value":"dmFsdWU="}"#)?;
        ensure!(code == 200, "{code} {answer}");
        Ok(())
    })
}

fn each<T>(members: &[Member], measure: impl Fn(&Member) -> anyhow::Result<T>) -> anyhow::Result<Vec<T>> {
    members.iter().map(measure).collect()
}

fn term(member: &Member) -> anyhow::Result<u64> {
    admin::status(&member.admin)?["term"].as_u64().context("the status has no term")
}

fn cpu_time(member: &Member) -> anyhow::Result<Duration> {
    processor_time(member.process.id())
}

fn kibibytes(member: &Member, field: &str) -> anyhow::Result<u32> {
    let file = format!("/proc/{}/smaps_rollup", member.process.id());
    let text = std::fs::read_to_string(&file).with_context(|| format!("cannot read {file}"))?;
    let number = text.lines().find_map(|line| line.strip_prefix(field)?.split_whitespace().next());
    Ok(number.with_context(|| format!("{file} has no {field}"))?.parse()?)
}

fn row(title: &str, values: &[f64]) -> anyhow::Result<()> {
    let sum = values.iter().sum::<f64>();
    let largest = values.iter().copied().fold(0.0, f64::max);
    let mean = sum / f64::from(u32::try_from(values.len())?);
    say(&format!("| {title} | {mean:.1} | {largest:.1} | {sum:.0} |"))
}
