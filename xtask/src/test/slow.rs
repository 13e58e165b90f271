//! The list of the slow tests, which only `cargo xtask test --slow` runs. Each tries every case of something, or moves many data.

use crate::long::OLD_VERSIONS;

/// Programs of tests as `CRATE/TARGET` or `CRATE/`, with a part of the names of their slow tests. An empty part stands for all tests.
const SLOW: &[(&str, &[&str])] = &[
    ("conclave/integration", &["crash_sites::", "kit::"]),
    ("node/integration", &["corruption::"]),
    ("log/integration", &["damage::", "salvage::"]),
    ("sim/integration", &["drill::", "worlds::"]),
    ("model/", &[""]),
    ("backup/conclave_backup", &["archive::tests::faults::"]),
    ("kafka/conclave_kafka", &["prepare::tests::large::the_largest", "testing::replication::"]),
    ("zookeeper/conclave_zookeeper", &["migration::follow::"]),
    (
        "e2e/cluster",
        &[
            "backups::a_backup_comes",
            "browser::",
            "chart::",
            ALONE[0].1,
            ALONE[1].1,
            "kerberos::",
            "live_import::",
            "loading::slow::",
            "many_clusters::slow::",
            "placement::slow::",
            "redis::",
            "s3_backups::",
            "secure_cluster::",
            "sentinel::",
            "storm::",
        ],
    ),
];

/// Commands of `cargo xtask` that belong to the slow tests, with their titles. Their options turn off the checks of durations.
pub(super) const COMMANDS: [(&str, &[&str]); 11] = [
    ("rolling upgrade", &["upgrade", OLD_VERSIONS[0], "--", "--writes", "10", "--longest-write", "180", "--ttl", "30"]),
    ("lints of other languages", &["lint"]),
    ("site of the manual", &["manual"]),
    ("oracle of etcd", &["oracle", "etcd", "--operations", "3000", "--quiet-seconds", "0"]),
    ("oracle of ZooKeeper", &["oracle", "zookeeper", "--operations", "3000"]),
    ("oracle of Kafka", &["oracle", "kafka", "--operations", "100"]),
    ("oracle of Eureka", &["oracle", "eureka", "--cases", "3"]),
    ("fault lab", &["faults", "--guards"]),
    ("peaks of memory", &["bench", "footprint", "--guards"]),
    ("sanitizer", &["sanitize"]),
    ("known bugs, put back", &["mutants", "--scripts"]),
];

/// The slow tests that run after all others, each kind alone, with their titles. Five brokers use both cores, and would starve a test
/// beside them. A snapshot of large values is written with low priority, so other tests would starve it.
pub(super) const ALONE: [(&str, &str); 2] =
    [("real brokers, alone", "kafka_balance::"), ("large values, alone", "large_values::")];

/// The tests that a run has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Selection {
    Ordinary,
    Slow,
}

impl Selection {
    /// The arguments with which a program runs these tests. `None`: it has none of them.
    pub(super) fn arguments(self, program: &str) -> Option<Vec<&'static str>> {
        let slow = SLOW.iter().find(|(name, _)| program.starts_with(name)).map_or(&[][..], |(_, tests)| tests);
        match self {
            Selection::Slow => (!slow.is_empty()).then(|| slow.to_vec()),
            Selection::Ordinary if slow.contains(&"") => None,
            Selection::Ordinary => Some(slow.iter().flat_map(|tests| ["--skip", tests]).collect()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Selection;

    #[test]
    fn each_test_is_in_exactly_one_selection() {
        let both = |program| [Selection::Ordinary, Selection::Slow].map(|selection| selection.arguments(program));
        assert_eq!(both("state/integration"), [Some(vec![]), None]);
        assert_eq!(both("model/model"), [None, Some(vec![""])]);
        let (skipped, slow) = (vec!["--skip", "drill::", "--skip", "worlds::"], vec!["drill::", "worlds::"]);
        assert_eq!(both("sim/integration"), [Some(skipped), Some(slow)]);
    }
}
