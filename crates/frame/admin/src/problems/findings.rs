//! Findings of a member about stalled links, disks, clocks and the history: their JSON and their problems.

use frontend::view::Problem;
use node::{Finding, FindingKind, Status};
use serde::{Deserialize, Serialize};

use crate::Report;

const STALLED_LINKS: &str = "stalled_links";
const STALLED_DISKS: &str = "stalled_disks";
const LAGGING_MEMBERS: &str = "lagging_members";
const LOST_ENTRIES: &str = "lost_entries";
const REFUSED_FOLDERS: &str = "refused_folders";
const SHORT_HISTORY: &str = "short_history";
const CLOCK_SKEW: &str = "clock_skew";
const FREQUENT_ELECTIONS: &str = "frequent_elections";

/// The kinds that point to the network.
pub(crate) const STALLS_OF_LINKS: [&str; 2] = [STALLED_LINKS, LAGGING_MEMBERS];

/// A fault of a member that still answers heartbeats.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FindingReport {
    /// The kind of its problem.
    pub kind: String,
    /// The name of the member that has the fault.
    pub member: String,
    /// The member, link or clock, in words.
    pub subject: String,
}

pub(crate) fn reports(status: &Status) -> Vec<FindingReport> {
    let report = |finding: &Finding| {
        let member = status.member(finding.member)?;
        let own = &status.name;
        let name = &member.name;
        let (kind, subject) = match finding.kind {
            FindingKind::GetsNoEntries => (STALLED_LINKS, format!("{own} to {name}")),
            FindingKind::SendsNoRequests => (STALLED_LINKS, format!("{name} to {own}")),
            // That has a problem of its own.
            FindingKind::DiskStalled if member.disk_full => return None,
            FindingKind::DiskStalled => (STALLED_DISKS, name.clone()),
            FindingKind::Behind => (LAGGING_MEMBERS, name.clone()),
            FindingKind::LostEntries => (LOST_ENTRIES, name.clone()),
            FindingKind::FolderRefused { by } => (REFUSED_FOLDERS, format!("{name} by {}", status.member(by)?.name)),
            FindingKind::ClockSkew { ahead_seconds } => (CLOCK_SKEW, format!("{name} = {own} {ahead_seconds:+} s")),
            FindingKind::ShortHistory => (SHORT_HISTORY, name.clone()),
            FindingKind::FrequentElections => (FREQUENT_ELECTIONS, name.clone()),
        };
        Some(FindingReport { kind: kind.to_owned(), member: name.clone(), subject })
    };
    status.findings.iter().filter_map(report).collect()
}

/// One problem for each kind. Both ends of a link may report the same finding, which counts once.
pub(crate) fn problems<'a>(findings: impl IntoIterator<Item = &'a FindingReport>) -> Vec<Problem> {
    let mut problems = vec![
        Problem::warning(
            STALLED_LINKS,
            "links that carry heartbeats but no data",
            "Check the MTU and the packet filters between these members.",
        ),
        Problem::warning(STALLED_DISKS, "members whose disk finishes no sync", "Check or replace the disk."),
        Problem::warning(
            LAGGING_MEMBERS,
            "members that are too far behind to serve clients",
            "If they do not catch up, check their network, disk and CPU.",
        ),
        Problem::warning(
            LOST_ENTRIES,
            "members that started with an old or damaged disk",
            "A member that has the lost entries sends them again. Never start a member from a copy of its data folder.",
        ),
        Problem::warning(
            REFUSED_FOLDERS,
            "members that a peer refuses, because it knows them with another data folder",
            "Remove each of these members, and add it again with an empty data folder.",
        ),
        Problem::warning(
            SHORT_HISTORY,
            "leaders that have compacted history of the last five minutes",
            "Slow watchers must list again. Give all members more memory or a larger disk, or set limits.history_bytes to accept a shorter history.",
        ),
        Problem::warning(CLOCK_SKEW, "clocks that differ from the leader's", "Synchronize the clocks with NTP."),
        Problem::warning(FREQUENT_ELECTIONS, "members that see frequent elections", "`conclave why` names the causes."),
    ];

    let cases: std::collections::BTreeSet<_> = findings.into_iter().map(|case| (&case.kind, &case.subject)).collect();
    for problem in &mut problems {
        for (kind, subject) in &cases {
            if **kind == problem.kind {
                problem.add(|| (*subject).clone());
            }
        }
    }
    problems.retain(|problem| problem.count > 0);
    problems
}

impl Report {
    /// Whether a peer refuses this member for good. It is then of no use for a quorum with that peer.
    pub(crate) fn is_refused(&self) -> bool {
        self.findings.iter().any(|finding| finding.kind == REFUSED_FOLDERS)
    }

    /// Whether this status knows that the member with this name makes no progress.
    #[must_use]
    pub fn is_stalled(&self, name: &str) -> bool {
        let mut findings = self.findings.iter().filter(|finding| finding.member == name);
        findings.any(|finding| [STALLED_LINKS, STALLED_DISKS, LAGGING_MEMBERS].contains(&finding.kind.as_str()))
    }
}
