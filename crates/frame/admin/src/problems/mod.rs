//! Open problems that belong to no protocol: quorum, peers, disks, backups, quotas and versions.
//!
//! | module | job |
//! |---|---|
//! | `findings` | stalled links, disks, clocks and the history |
//! | `refusals` | the limits that have refused clients |
//! | `comparison`, `zones` | the problems that show only in the reports of several members |

pub(crate) mod comparison;
pub(crate) mod findings;
pub(crate) mod refusals;
pub(crate) mod zones;

use std::collections::BTreeSet;

use frontend::view::Problem;
use node::Status;
use plumbing::human::size;

use crate::Report;
use crate::status::footprint::{disk_advice, is_nearly_full};

/// A quota is full with less than this part of it left: it refuses a write that does not fit, so the data stay below it.
const QUOTA_LEFT: u64 = 32;

/// The kind of the problem that members run different versions.
pub const MIXED_VERSIONS: &str = "mixed_versions";

/// The kinds of the problems that a quota is full, and that the soft quota is exceeded.
pub const QUOTA_PROBLEMS: [&str; 2] = ["quota_full", "soft_quota_exceeded"];

/// The problems in a member's status. `conclave status` finds them with this also for a member whose `/view` fails.
#[must_use]
pub fn member_problems(report: &Report) -> Vec<Problem> {
    let own = |problem: Problem, holds: bool| problem.with_count(holds.into()).local();
    let mut disconnected =
        Problem::warning("disconnected_members", "members that are not connected", "Start them, or check the network.");
    for member in report.members.iter().filter(|member| !member.connected) {
        disconnected.add(|| member.name.clone());
    }

    let mut problems = vec![
        own(
            Problem::critical(
                "no_quorum",
                "members that cannot commit writes",
                "Start the stopped members, and check the network and the disks. `/health` of each affected member names the reason.",
            ),
            !report.can_commit,
        ),
        own(
            Problem::critical("disk_full", "members with a full disk", &disk_advice(report)),
            report.shortage.is_some(),
        ),
        own(
            Problem::warning("disk_nearly_full", "members whose disk is nearly full", &disk_advice(report)),
            report.shortage.is_none() && is_nearly_full(report),
        ),
        own(
            Problem::warning("state_diverged", "members that repair a diverged state", "Test the machine's memory."),
            report.diverged,
        ),
        own(
            Problem::warning(
                "damaged_log",
                "members with damaged or missing files",
                "Do not restart the member while it repairs them. If this stays, save a backup and replace the member. Test its disk.",
            ),
            !report.scrub.damaged.is_empty(),
        ),
        own(
            Problem::warning("backup_lag", "members whose backup lags", "Check the store, and the network to it."),
            report.backup.as_ref().is_some_and(crate::BackupReport::lags),
        ),
        own(
            Problem::warning(
                "memory_limit",
                "members with too little memory",
                "Delete data, close connections and watches, or add memory. limits.memory_bytes must not exceed the container's limit.",
            ),
            report.host.as_ref().is_some_and(|host| host.memory_shortage.is_some()),
        ),
        disconnected,
    ];

    let loss = |what: &String| Problem::critical("data_loss", "members that know of lost writes", what);
    problems.splice(..0, report.data_loss.iter().map(|what| own(loss(what), true)));
    problems.push(own(replaced_state(), report.disk.is_some_and(|disk| disk.has_diverged_state)));
    problems.extend(backup_failing(report));
    problems.extend(cannot_join(report));
    problems.extend(crate::status::stop::problem(report));
    problems.extend(crate::problems::findings::problems(&report.findings));
    problems.extend(quotas(report));
    problems.push(split_brain(report));
    problems.extend(crate::security::certificates::expiry(report));
    problems.extend(crate::security::certificates::refused(report));

    problems.retain(|problem| problem.count > 0);
    problems
}

/// No error of a store holds a secret. The advice names its member, because an overview keeps only one advice of each kind.
fn backup_failing(report: &Report) -> Option<Problem> {
    let cause = report.backup.as_ref()?.failing.as_ref()?;
    let advice = format!("Check the store. The cause on {}: {cause}", report.name);
    Some(Problem::warning("backup_failing", "members whose backup fails", &advice).with_count(1).local())
}

fn replaced_state() -> Problem {
    Problem::warning(
        "state_replaced",
        "members that have replaced a diverged state",
        "If a member was started from an old copy of its data folder, `snapshots/diverged.aside` may hold lost writes: it is a backup \
         file, or empty if the disk had no room. Otherwise test the machine's memory. Then remove that file.",
    )
}

fn split_brain(report: &Report) -> Problem {
    let advice = "Their clients write to a second cluster. Stop these members, and disable their services.";
    let mut problem = Problem::critical(
        "split_brain",
        "members of a replaced cluster or of its second successor that have a quorum",
        advice,
    );
    for name in report.host.iter().flat_map(|host| &host.take_over.split_brain) {
        problem.add(|| name.clone());
    }
    problem.local()
}

pub(crate) fn cannot_join(report: &Report) -> Option<Problem> {
    let why = report.obstacle.as_deref()?;
    Some(Problem::critical("cannot_join", "members that cannot join", why).with_count(1).local())
}

fn quotas(report: &Report) -> [Problem; 2] {
    let is_full = |bytes: u64, quota: u64| bytes > quota - quota / QUOTA_LEFT;
    let remedy = report.memory.map(|memory| memory.quota_source).unwrap_or_default().remedy();
    let [data, quota] = [report.state_bytes, report.quota_hard_bytes].map(size);
    let advice = format!("The data take {data} of {quota}. Delete data, or {remedy}.");
    let mut full = Problem::critical(QUOTA_PROBLEMS[0], "quotas that are full", &advice);
    let mut soft = Problem::warning(QUOTA_PROBLEMS[1], "soft quotas that are exceeded", &advice);
    if is_full(report.state_bytes, report.quota_hard_bytes) {
        full.add(|| "quota.hard_bytes".to_owned());
    } else if report.state_bytes > report.quota_soft_bytes {
        soft.add(|| "quota.soft_bytes".to_owned());
    }
    for (name, quota) in &report.protocol_quota_bytes {
        if let Some(bytes) = report.protocol_bytes.get(name).filter(|bytes| is_full(**bytes, *quota)) {
            if full.count == 0 {
                full.advice =
                    format!("{name} takes {} of {}. Delete data, or raise that key.", size(*bytes), size(*quota));
            }
            full.add(|| format!("{name}.quota_bytes"));
        }
    }
    [full, soft]
}

/// The problem of a rolling upgrade that has not reached all members.
pub(crate) fn mixed_versions(status: &Status) -> Option<Problem> {
    let releases: BTreeSet<_> = status.members.iter().filter_map(|member| member.release.as_ref()).collect();
    let advice = "Upgrade all members: `conclave upgrade status` lists them.";
    let problem = Problem::warning(MIXED_VERSIONS, "versions in the cluster", advice);
    (releases.len() > 1).then(|| problem.with_count(releases.len() as u64))
}
