//! Problems that show only in the reports of several members: silent admin addresses, broken links, zones, and settings or
//! files that differ.
//!
//! `conclave status` and the console have all reports anyway. For `/metrics`, a scrape makes the member ask the others in the
//! background, and the next scrape has the result. So a silent member delays no scrape, and an unwatched member asks nobody.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use frontend::view::Problem;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use super::zones::{Placement, quorum_in_one_zone, zone_of};
use crate::cluster::source::{Source, check_identity, of_report};
use crate::{Admin, Report};

/// The shortest time between two comparisons.
const PAUSE: Duration = Duration::from_secs(5);

/// The members that have each content, by the key of the file or setting.
type Groups<'a> = BTreeMap<&'a str, BTreeMap<&'a str, BTreeSet<&'a str>>>;

/// The problems between the members that `current` lists. `reports` are those of all members that answer.
pub(crate) fn problems(current: &Report, reports: &[&Report]) -> Vec<Problem> {
    let zones = current
        .members
        .iter()
        .map(|member| Placement { zone: zone_of(&member.name, reports).map(String::as_str), is_voter: member.voter });
    let mut problems =
        vec![unreachable(current, reports), broken_links(reports), files_differ(reports), settings_differ(reports)];
    problems.extend(quorum_in_one_zone(&zones.collect::<Vec<_>>()));
    problems.retain(|problem| problem.count > 0);
    problems
}

fn unreachable(current: &Report, reports: &[&Report]) -> Problem {
    let text = "connected members whose admin address does not answer";
    let mut silent =
        Problem::warning("unreachable_members", text, "Their problems are unknown: run this command there.");
    for member in &current.members {
        if member.connected && reports.iter().all(|report| report.name != member.name) {
            silent.add(|| member.name.clone());
        }
    }
    silent
}

/// Pairs of members that both run, and have no connection. No single member can tell that from a stopped peer.
fn broken_links(reports: &[&Report]) -> Problem {
    let mut broken = Problem::warning("broken_links", "broken links between running members", "Check the network.");
    let mut reports = reports.to_vec();
    reports.retain(|report| report.obstacle.is_none() && !report.is_refused());
    reports.sort_by_key(|report| report.id);
    let misses = |one: &Report, other: &Report| one.members.iter().any(|peer| peer.id == other.id && !peer.connected);
    for (position, one) in reports.iter().enumerate() {
        for other in reports[position + 1..].iter().filter(|other| misses(one, other) && misses(other, one)) {
            broken.add(|| format!("{} to {}", one.name, other.name));
        }
    }
    broken
}

/// CAs, accounts and passwords that are not the same on all members: a revoked client still gets in through one of them.
fn files_differ(reports: &[&Report]) -> Problem {
    let mut groups = Groups::new();
    for report in reports {
        let Some(host) = &report.host else { continue };
        let authorities = host.certificate_fingerprints.iter().filter(|(key, _)| admits_clients(key));
        for (key, content) in authorities.chain(&host.account_checksums) {
            groups.entry(key).or_default().entry(content).or_default().insert(&report.name);
        }
    }

    let mut problem = Problem::warning(
        "access_files_differ",
        "files of accounts or CAs that differ between members",
        "Copy the right file to all members. A removed account or CA still works at each member that has it.",
    );
    add_differences(&mut problem, &groups);
    problem
}

/// The CAs of outgoing connections are often those of the operating system, and may differ.
fn admits_clients(key: &str) -> bool {
    key.ends_with("client_authorities") || key == "peers.tls_authorities"
}

/// Only members of one version are compared, because another version may have other keys and defaults.
fn settings_differ(reports: &[&Report]) -> Problem {
    let mut versions = BTreeMap::<&str, Vec<_>>::new();
    for report in reports {
        if let Some(settings) = report.host.as_ref().and_then(|host| host.setting_checksums.as_ref()) {
            versions.entry(&report.version).or_default().push((report.name.as_str(), settings));
        }
    }

    let mut problem = Problem::warning(
        "settings_differ",
        "settings that differ between members",
        "Give these keys the same value in all files, and restart the members that you changed. `conclave status --json` has \
         the values.",
    );
    for members in versions.values() {
        let mut groups = Groups::new();
        for key in members.iter().flat_map(|(_, settings)| settings.keys()) {
            for (name, settings) in members {
                let content = settings.get(key).map_or("default", String::as_str);
                groups.entry(key).or_default().entry(content).or_default().insert(name);
            }
        }
        add_differences(&mut problem, &groups);
    }
    problem
}

fn add_differences(problem: &mut Problem, groups: &Groups<'_>) {
    for (key, by_content) in groups.iter().filter(|(_, by_content)| by_content.len() > 1) {
        let equal = |names: &BTreeSet<&str>| names.iter().copied().collect::<Vec<_>>().join(" = ");
        let mut members: Vec<String> = by_content.values().map(equal).collect();
        members.sort();
        problem.add(|| format!("{key}: {}", members.join(" ≠ ")));
    }
}

/// The member's own comparison with the others.
#[derive(Default)]
pub(crate) struct Comparison {
    wanted: Notify,
    problems: Mutex<Vec<Problem>>,
}

impl Comparison {
    /// The problems of the last comparison. The call begins the next one.
    pub(crate) fn latest(&self) -> Vec<Problem> {
        self.wanted.notify_one();
        self.problems.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Compares when it is wanted, until it is dropped.
pub(crate) async fn run(admin: Arc<Admin>) -> Infallible {
    loop {
        admin.comparison.wanted.notified().await;
        if let Some(mut own) = admin.report() {
            let others = of_report(&own).into_iter().filter(|source| source.name != own.name);
            let asked: JoinSet<_> = others.map(|source| ask(Arc::clone(&admin), source)).collect();
            let others = asked.join_all().await;

            add_passwords(&mut own, admin.password_checksums());
            let reports: Vec<&Report> = others.iter().flatten().chain([&own]).collect();
            *admin.comparison.problems.lock().unwrap_or_else(PoisonError::into_inner) = problems(&own, &reports);
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn ask(admin: Arc<Admin>, source: Source) -> Option<Report> {
    let mut report = admin.ask(&source.admin, "/status").await.ok()?;
    check_identity(&source, &report).ok()?;
    // Only a member's certificate gets these.
    if admin.encryption.is_some() {
        add_passwords(&mut report, admin.ask(&source.admin, "/accounts/checksums").await.unwrap_or_default());
    }
    Some(report)
}

fn add_passwords(report: &mut Report, checksums: BTreeMap<String, String>) {
    if let Some(host) = &mut report.host {
        host.account_checksums.extend(checksums);
    }
}
