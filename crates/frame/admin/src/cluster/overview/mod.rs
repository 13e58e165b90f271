//! Merges the answers of all members into one overview: the JSON of `conclave status`, and the console's first page.
//!
//! Members differ while one is behind or cut off. So facts of the replicated state come from the most current member alone.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use frontend::FrontEnd;
use frontend::view::{Fields, Problem, Severity};
use node::DiskUsage;
use serde::Serialize;

use super::source::{Source, of_report};
use crate::problems::findings::{FindingReport, STALLS_OF_LINKS};
use crate::protocols::view::NOT_CAUGHT_UP;
use crate::{ADMIN, MemberReport, MemoryReport, ProtocolReport, ProtocolState, Report, ViewReport, member_problems};

/// The answers of one member.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The member that was asked.
    pub source: Source,
    /// Its `/status`, or the reason why there is none.
    pub report: Result<Report, String>,
    /// Its `/view`, or the reason why there is none.
    pub view: Result<ViewReport, String>,
}

/// The state of a cluster.
#[derive(Debug, Serialize)]
pub struct Overview {
    /// The ensemble's name.
    pub ensemble: String,
    /// The most current member. The next fields are from its status.
    pub reported_by: String,
    /// The leader's name, if one is known.
    pub leader: Option<String>,
    /// The term.
    pub term: u64,
    /// The last applied revision.
    pub revision: u64,
    /// Writes reach a quorum.
    pub can_commit: bool,
    /// The further voters that may fail before the quorum is lost. Only voters that make progress count.
    pub failures_tolerated: usize,
    /// When an upgrade finishes by itself, at the earliest. Until then the members can go back.
    pub upgrade_finishes_unix_milliseconds: Option<u64>,
    /// All members, in the order of their IDs.
    pub members: Vec<MemberRow>,
    /// The protocols that a member serves.
    pub protocols: Vec<ProtocolRow>,
    /// The ports of the most current member that tells them, with the rights of a stranger.
    pub ports: Vec<crate::PortAccess>,
    /// The certificates that the members have in use.
    pub certificates: Vec<crate::CertificateRow>,
    /// The most urgent first.
    pub problems: Vec<OpenProblem>,
}

/// One member of the cluster.
#[derive(Debug, Serialize)]
pub struct MemberRow {
    /// Its name.
    pub name: String,
    /// Its admin address.
    pub admin: String,
    /// By its own status, or `unreachable`.
    pub role: String,
    /// Its `members.zone`, if a member tells it.
    pub zone: Option<String>,
    /// Committed entries that it lacks, if the leader or the member tells.
    pub entries_behind: Option<u64>,
    /// Bytes of all its data.
    pub state_bytes: Option<u64>,
    /// The other holders of its memory.
    pub memory: Option<MemoryReport>,
    /// The sizes of its files.
    pub disk: Option<DiskUsage>,
    /// The version of its program.
    pub version: Option<String>,
    /// The reason why its status or its summaries are missing.
    pub error: Option<String>,
    /// Its `/settings`, if the caller has asked for them.
    pub settings: Option<BTreeMap<String, String>>,
}

/// One protocol on all members.
#[derive(Debug, Serialize)]
pub struct ProtocolRow {
    /// Its name in keys and paths.
    pub name: String,
    /// `None`: no member with an address for it gives summaries.
    pub state: Option<ProtocolState>,
    /// The sum over the members that give summaries.
    pub connections: Option<u64>,
    /// Bytes of its data.
    pub bytes: Option<u64>,
    /// Bytes of its history.
    pub history_bytes: Option<u64>,
    /// The figures of the most current member that has some.
    pub figures: Fields,
}

/// One kind of problem on all members.
#[derive(Debug, Serialize)]
pub struct OpenProblem {
    /// `None` for a problem of the members.
    pub protocol: Option<String>,
    /// The problem, with the sum of its cases.
    #[serde(flatten)]
    pub problem: Problem,
    /// The members that have a local problem.
    pub members: Vec<String>,
}

/// The members that answer, the most current first.
fn ranked(answers: &[Answer]) -> Vec<(&Report, &Answer)> {
    let mut ranked: Vec<_> = answers.iter().filter_map(|answer| Some((answer.report.as_ref().ok()?, answer))).collect();
    ranked.sort_by_key(|(report, _)| {
        let leads = report.leader.as_ref() == Some(&report.name);
        Reverse((report.can_read.then_some((report.term, leads)), report.applied))
    });
    // Two addresses may lead to one member.
    let mut seen = BTreeSet::new();
    ranked.retain(|(report, _)| seen.insert(report.id));
    ranked
}

/// The members that joined after a configuration file was written.
#[must_use]
pub fn unasked(answers: &[Answer]) -> Vec<Source> {
    let mut sources = ranked(answers).first().map_or_else(Vec::new, |(current, _)| of_report(current));
    sources.retain(|source| answers.iter().all(|answer| answer.source.name != source.name));
    sources
}

/// Fails if the answers are from several clusters: one overview would mix their members.
///
/// # Errors
/// The error names the ensembles.
pub fn check_one_ensemble(answers: &[Answer]) -> anyhow::Result<()> {
    let reports = answers.iter().filter_map(|answer| answer.report.as_ref().ok());
    let names: BTreeSet<&str> = reports.map(|report| report.ensemble.as_str()).collect();
    anyhow::ensure!(
        names.len() <= 1,
        "cluster mismatch: the addresses belong to {names:?}. Name members of one cluster"
    );
    Ok(())
}

impl Overview {
    /// `None` if no member has answered. `front_ends` are the protocols of this program.
    #[must_use]
    pub fn of(answers: &[Answer], front_ends: &[&FrontEnd]) -> Option<Overview> {
        let mut ranked = ranked(answers);
        let current = ranked.first()?.0;
        // A configuration file may still list a member that was removed.
        let is_listed = |id| id == current.id || current.members.iter().any(|member| member.id == id);
        let outsiders: Vec<&Report> =
            ranked.extract_if(.., |(report, _)| !is_listed(report.id)).map(|(report, _)| report).collect();

        let voters = || current.members.iter().filter(|member| member.voter);
        let quorum = voters().count() / 2 + 1;
        let members = members(current, answers, &ranked);
        let makes_progress = |voter: &&MemberReport| {
            let is_cut_off = ranked.iter().any(|(own, _)| own.id == voter.id && (!own.can_read || own.is_refused()));
            let is_stalled = current.is_stalled(&voter.name);
            voter.connected
                && !voter.disk_full
                && !is_cut_off
                && !is_stalled
                && !is_catching_up(voter, current, &ranked)
        };

        let upgrade_end = |answer: &Answer| answer.report.as_ref().ok()?.upgrade_finishes_unix_milliseconds;
        Some(Overview {
            upgrade_finishes_unix_milliseconds: answers.iter().find_map(upgrade_end),
            ensemble: current.ensemble.clone(),
            reported_by: current.name.clone(),
            leader: current.leader.clone(),
            term: current.term,
            revision: current.revision,
            can_commit: current.can_commit,
            failures_tolerated: voters().filter(makes_progress).count().saturating_sub(quorum),
            protocols: protocols(current, &ranked, front_ends),
            ports: ports(&ranked).to_vec(),
            certificates: crate::security::certificates::rows(&reports(&ranked)),
            problems: problems(current, &ranked, &outsiders),
            members,
        })
    }
}

/// Whether a voter has not shown that it serves, and lacks committed entries. No write could commit with its help
/// until it has them. A member that starts is connected long before its admin address answers.
fn is_catching_up(voter: &MemberReport, current: &Report, ranked: &[(&Report, &Answer)]) -> bool {
    let says_so = |view: &ViewReport| view.problems.iter().any(|problem| problem.kind == NOT_CAUGHT_UP);
    let serves = ranked.iter().any(|(own, answer)| own.id == voter.id && !answer.view.as_ref().is_ok_and(says_so));
    !serves && voter.matched.is_some_and(|matched| matched < current.commit)
}

fn ports<'a>(ranked: &[(&Report, &'a Answer)]) -> &'a [crate::PortAccess] {
    let views = ranked.iter().filter_map(|&(_, answer)| answer.view.as_ref().ok());
    views.map(|view| view.ports.as_slice()).find(|ports| !ports.is_empty()).unwrap_or_default()
}

fn reports<'a>(ranked: &[(&'a Report, &Answer)]) -> Vec<&'a Report> {
    ranked.iter().map(|(report, _)| *report).collect()
}

fn members(current: &Report, answers: &[Answer], ranked: &[(&Report, &Answer)]) -> Vec<MemberRow> {
    let reports = reports(ranked);
    let row = |member: &MemberReport| {
        let named = answers.iter().filter(|answer| answer.source.name == member.name);
        let answer = named.max_by_key(|answer| answer.report.is_ok());
        let report = answer.and_then(|answer| answer.report.as_ref().ok());
        let has = member.matched.or(report.map(|report| report.commit));
        MemberRow {
            name: member.name.clone(),
            admin: member.client.get(ADMIN).cloned().unwrap_or_default(),
            role: report.map_or_else(|| "unreachable".to_owned(), |report| report.role.clone()),
            zone: crate::problems::zones::zone_of(&member.name, &reports).cloned(),
            entries_behind: has.map(|has| current.commit.saturating_sub(has)),
            state_bytes: report.map(|report| report.state_bytes),
            memory: report.and_then(|report| report.memory),
            disk: report.and_then(|report| report.disk),
            version: report.map(|report| report.version.clone()),
            error: answer.map_or_else(|| Some("no admin address".to_owned()), |answer| answer.view.clone().err()),
            settings: None,
        }
    };
    current.members.iter().map(row).collect()
}

fn protocols(current: &Report, ranked: &[(&Report, &Answer)], front_ends: &[&FrontEnd]) -> Vec<ProtocolRow> {
    let views = ranked.iter().filter_map(|(_, answer)| answer.view.as_ref().ok());
    let reports: Vec<&ProtocolReport> = views.flat_map(|view| &view.protocols).collect();
    // Members may have protocols that this program lacks, and a member whose view fails tells only its addresses.
    let is_listed = |name: &&str| current.members.iter().any(|member| member.client.contains_key(*name));
    let mut names: Vec<&str> = front_ends.iter().map(|front_end| front_end.name).filter(is_listed).collect();
    for report in &reports {
        if !names.contains(&report.name.as_str()) {
            names.push(&report.name);
        }
    }
    // A shared protocol has no server, so its row has only bytes.
    for shared in frontend::shared_protocols(front_ends) {
        names.extend(current.protocol_bytes.get(shared.name).filter(|bytes| **bytes > 0).map(|_| shared.name));
    }

    let row = |name: &str| {
        let own = || reports.iter().filter(|report| report.name == name);
        let best = own().min_by_key(|report| !has_summary(report));
        ProtocolRow {
            name: name.to_owned(),
            state: best.map(|best| best.state),
            connections: best.map(|_| own().map(|report| report.connections).sum()),
            bytes: ranked.iter().find_map(|(report, _)| report.protocol_bytes.get(name).copied()),
            history_bytes: ranked.iter().find_map(|(report, _)| report.protocol_history_bytes.get(name).copied()),
            figures: best.map(|best| best.summary.figures.clone()).unwrap_or_default(),
        }
    };
    names.into_iter().map(row).collect()
}

/// A protocol whose ports are closed, or whose summary has failed, has no figures.
fn has_summary(report: &ProtocolReport) -> bool {
    report.summary.figures.iter().next().is_some()
}

/// `outsiders` answer, and are not in the cluster's list. An empty one waits to be added.
fn problems(current: &Report, ranked: &[(&Report, &Answer)], outsiders: &[&Report]) -> Vec<OpenProblem> {
    let mut open = OpenProblems::default();
    for report in outsiders.iter().filter(|report| report.applied == 0) {
        open.add(None, &report.name, crate::problems::cannot_join(report).as_slice(), false);
    }

    let mut summarised = Vec::new();
    for (report, answer) in ranked {
        let is_current = report.id == current.id;
        let Ok(view) = &answer.view else {
            open.add(None, &report.name, &member_problems(report), is_current);
            continue;
        };
        open.add(None, &report.name, &view.problems, is_current);
        for protocol in &view.protocols {
            let is_first = has_summary(protocol) && !summarised.contains(&&protocol.name);
            if is_first {
                summarised.push(&protocol.name);
            }
            open.add(Some(&protocol.name), &report.name, &protocol.summary.problems, is_first);
        }
    }

    // The findings of all members replace those of the most current one.
    // A member that knows of lost writes takes no entries. Its peers take that for a fault of the network.
    let knows_of_loss = |name: &str| ranked.iter().any(|(report, _)| report.name == name && report.data_loss.is_some());
    let findings = ranked.iter().flat_map(|(report, _)| &report.findings);
    let is_explained =
        |finding: &&FindingReport| STALLS_OF_LINKS.contains(&&*finding.kind) && knows_of_loss(&finding.member);
    open.0.retain(|open| open.protocol.is_some() || !STALLS_OF_LINKS.contains(&&*open.problem.kind));
    let mut found = crate::problems::findings::problems(findings.filter(|finding| !is_explained(finding)));
    found.extend(crate::problems::comparison::problems(current, &reports(ranked)));
    found.extend(crate::security::ports::open_steps(ports(ranked)));
    open.0.retain(|open| open.protocol.is_some() || found.iter().all(|found| found.kind != open.problem.kind));
    open.add(None, &current.name, &found, true);

    open.0.sort_by_key(|open| (open.problem.severity != Severity::Critical, open.protocol.is_some()));
    open.0
}

#[derive(Default)]
struct OpenProblems(Vec<OpenProblem>);

impl OpenProblems {
    /// Adds up local problems. Takes the others only from a member that `is_current`.
    fn add(&mut self, protocol: Option<&str>, member: &str, problems: &[Problem], is_current: bool) {
        for problem in problems.iter().filter(|problem| problem.is_local || is_current) {
            let members = if problem.is_local { vec![member.to_owned()] } else { Vec::new() };
            let is_same = |open: &&mut OpenProblem| {
                open.protocol.as_deref() == protocol
                    && open.problem.kind == problem.kind
                    && open.problem.limit == problem.limit
            };

            match self.0.iter_mut().find(is_same) {
                Some(open) => {
                    open.problem.count = open.problem.count.saturating_add(problem.count);
                    open.members.extend(members);
                    open.members.sort();
                    if problem.limit.is_some() {
                        open.members.dedup();
                        open.problem.subjects.extend_from_slice(&problem.subjects);
                        open.problem.subjects.sort();
                        open.problem.subjects.dedup();
                    }
                }
                None => self.0.push(OpenProblem {
                    protocol: protocol.map(str::to_owned),
                    problem: problem.clone(),
                    members,
                }),
            }
        }
    }
}

#[cfg(test)]
mod tests;
