//! Data for the admin address and `conclave status`: figures, problems and metrics. It reads the `status` key of each group, and loads no group.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use frontend::view::metrics::label;
use frontend::view::{Browser, Client, Page, Summary};
use frontend::{MetricsPage, ProtocolView};
use state::State;

use crate::driver::{Driver, Stalls};
use crate::labels::{
    BAD_WORKER_VALUES, FAILED_REPLICAS, HAND_OVERS, IGNORED_WORKERS, MISSING_REPLICAS, REFUSED_SPECS, SILENT_WORKERS,
    STALLED_GROUPS, TOO_MANY_GROUPS, UNREPORTED_PRIMARIES, WITHOUT_PRIMARY,
};
use crate::store;
use crate::values::{Counts, Health, Status};

/// The groups that have their own series in the metrics.
const METRIC_GROUPS: usize = 1000;

/// The name and the help of a gauge, and its value for a group.
type Gauge = (&'static str, &'static str, fn(&Counts) -> u64);

const GAUGES: [Gauge; 8] = [
    ("conclave_placement_workers", "Registered workers.", |counts| counts.workers),
    ("conclave_placement_shards", "Shards of the accepted spec.", |counts| counts.shards),
    ("conclave_placement_shards_without_primary", "Shards without a primary.", |counts| counts.without_primary),
    ("conclave_placement_missing_replicas", "Replicas that are missing or not in sync.", |counts| {
        counts.missing_replicas
    }),
    ("conclave_placement_awaited_reports", "Reports that workers owe.", |counts| counts.awaited_reports),
    ("conclave_placement_moves", "Moves under way.", |counts| counts.moves),
    ("conclave_placement_hand_overs", "Hand-overs under way. Their shards have no primary.", |counts| {
        counts.hand_overs
    }),
    ("conclave_placement_planned_copies", "Copies that have not started.", |counts| counts.planned_copies),
];

/// The view of one member.
pub(crate) struct PlacementView {
    pub(crate) driver: Arc<Driver>,
    pub(crate) browser: Arc<dyn Browser>,
}

fn statuses(state: &State) -> impl Iterator<Item = (String, Status)> {
    store::group_names(state).map(|name| {
        let status = store::status(state, &name).unwrap_or_default();
        (name, status)
    })
}

/// The figures and problems of a member.
pub(crate) fn summary_of(driver: &Driver) -> Summary {
    summary(statuses(&driver.member.view()), &driver.stalls())
}

/// Empty without a group.
fn summary(groups: impl Iterator<Item = (String, Status)>, stalls: &Stalls) -> Summary {
    let mut problems = [
        WITHOUT_PRIMARY.critical(),
        HAND_OVERS.warning(),
        MISSING_REPLICAS.warning(),
        REFUSED_SPECS.warning(),
        IGNORED_WORKERS.warning(),
        UNREPORTED_PRIMARIES.critical(),
        FAILED_REPLICAS.warning(),
    ];
    let mut of_workers = [SILENT_WORKERS.warning(), BAD_WORKER_VALUES.warning()];
    let mut figures = [("groups", 0_u64), ("workers", 0), ("shards", 0), ("moves", 0)];

    // A client with the permission may have written any number, so the sums saturate.
    for (name, Status { health, counts, error, ignored, silent, bad_values, .. }) in groups {
        for (problem, workers) in of_workers.iter_mut().zip([silent, bad_values]) {
            workers.keys().for_each(|worker| problem.add(|| format!("{name}/workers/{worker}")));
        }

        let unreported = if health == Health::Red { counts.unreported_primaries } else { 0 };
        for ((_, sum), count) in figures.iter_mut().zip([1, counts.workers, counts.shards, counts.moves]) {
            *sum = sum.saturating_add(count);
        }
        // A hand-over is planned, and lacks no worker. It counts if it is the reason why the group is red: it hangs.
        let unserved = match counts.without_primary.saturating_sub(counts.hand_overs) {
            0 if health == Health::Red && unreported == 0 => counts.without_primary,
            unserved => unserved,
        };
        let cases = [
            unserved,
            counts.hand_overs,
            counts.missing_replicas,
            error.is_some().into(),
            ignored.len() as u64,
            unreported,
            counts.failed_replicas,
        ];
        for (problem, cases) in problems.iter_mut().zip(cases).filter(|(_, cases)| *cases > 0) {
            let before = std::mem::take(&mut problem.count);
            problem.add(|| name.clone());
            problem.count = before.saturating_add(cases);
        }
    }

    if figures[0].1 == 0 {
        return Summary::default();
    }
    let mut stalled = STALLED_GROUPS.critical().of_cluster().local();
    stalls.reasons.keys().for_each(|name| stalled.add(|| name.clone()));
    let unserved = TOO_MANY_GROUPS.warning().with_count(stalls.has_unserved.into()).local();
    let summary = figures.into_iter().fold(Summary::default(), |summary, (name, sum)| summary.figure(name, sum));
    problems.into_iter().chain(of_workers).chain([stalled, unserved]).fold(summary, Summary::problem)
}

impl ProtocolView for PlacementView {
    fn summary(&self) -> Summary {
        summary_of(&self.driver)
    }

    fn metrics(&self, page: &mut MetricsPage) {
        let view = self.driver.member.view();
        page.gauge("conclave_placement_groups", "Groups with a spec.", store::group_names(&view).count());
        let groups = statuses(&view).take(METRIC_GROUPS).map(|(name, status)| (label("group", &name), status.counts));
        let groups: Vec<_> = groups.collect();
        for (name, help, value) in GAUGES {
            page.head(name, "gauge", help);
            groups.iter().for_each(|(labels, counts)| page.line(name, labels, value(counts)));
        }
        let counters = &self.driver.counters;
        for (name, help, counter) in [
            ("conclave_placement_transactions_total", "Committed transactions.", &counters.transactions),
            ("conclave_placement_conflicts_total", "Transactions whose premises had changed.", &counters.conflicts),
            ("conclave_placement_failures_total", "Transactions that were refused or lost.", &counters.failures),
            ("conclave_placement_listings_total", "Readings of all keys of a group.", &counters.listings),
        ] {
            page.counter(name, help, counter.load(Relaxed));
        }
    }

    /// Workers are clients of etcd.
    fn clients(&self, _: &mut Page<Client>) {}

    fn explain_local(&self, subject: &str) -> Vec<String> {
        let group = subject.split_once('/').map_or(subject, |(group, _)| group);
        let reason = self.driver.stalls().reasons.remove(group);
        Vec::from_iter(reason.map(|reason| format!("{group} is stalled, because {reason}.")))
    }

    fn browser(&self) -> Option<Arc<dyn Browser>> {
        Some(Arc::clone(&self.browser))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_adds_up_the_groups_and_is_empty_without_one() {
        assert_eq!(summary(std::iter::empty(), &Stalls::default()), Summary::default());
        let group = |name: &str, without_primary| {
            let counts = Counts { shards: 4, without_primary, ..Counts::default() };
            (name.to_owned(), Status { counts, ..Status::default() })
        };
        let found = summary([group("a", 2), group("b", 0), group("c", 1)].into_iter(), &Stalls::default());
        assert_eq!([found.value("groups"), found.value("shards")], [Some(&3_u64.into()), Some(&12_u64.into())]);
        let [problem] = &found.problems[..] else { panic!("{found:?}") };
        assert_eq!((problem.count, problem.subjects.join(" ")), (3, "a c".to_owned()));
        let huge = summary([group("a", u64::MAX), group("b", u64::MAX)].into_iter(), &Stalls::default());
        assert_eq!(huge.count(WITHOUT_PRIMARY.kind), u64::MAX);
    }

    #[test]
    fn a_silent_worker_is_named_and_its_unserved_shard_is_critical() {
        let counts = Counts { unreported_primaries: 2, ..Counts::default() };
        let status = Status { counts, silent: [("w2".to_owned(), String::new())].into(), ..Status::default() };
        let found = summary([("a".to_owned(), status)].into_iter(), &Stalls::default());
        assert_eq!([found.count(UNREPORTED_PRIMARIES.kind), found.count(SILENT_WORKERS.kind)], [2, 1]);
        assert!(found.problems.iter().any(|problem| problem.subjects == ["a/workers/w2"]), "{found:?}");
    }

    #[test]
    fn a_hand_over_is_no_critical_problem() {
        let counts = Counts { shards: 4, without_primary: 3, hand_overs: 2, ..Counts::default() };
        let group = ("a".to_owned(), Status { counts, ..Status::default() });
        let found = summary([group].into_iter(), &Stalls::default());
        assert_eq!([found.count(WITHOUT_PRIMARY.kind), found.count(HAND_OVERS.kind)], [1, 2]);
    }

    #[test]
    fn a_hand_over_that_hangs_is_critical() {
        for (health, critical) in [(Health::Yellow, 0), (Health::Red, 1)] {
            let counts = Counts { without_primary: 1, hand_overs: 1, ..Counts::default() };
            let group = ("a".to_owned(), Status { health, counts, ..Status::default() });
            assert_eq!(summary([group].into_iter(), &Stalls::default()).count(WITHOUT_PRIMARY.kind), critical);
        }
    }
}
