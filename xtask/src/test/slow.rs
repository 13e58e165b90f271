//! The list of the slow tests, which only `cargo xtask test --slow` runs. Each tries every case of something, or moves many data.

/// Programs of tests, with the beginning of the names of their slow tests. An empty beginning stands for all tests.
const SLOW: &[(&str, &str)] = &[
    ("integration", "crash_sites::"),
    ("integration", "corruption::"),
    ("integration", "damage::"),
    ("integration", "salvage::"),
    ("integration", "drill::"),
    ("integration", "model::"),
    ("integration", "worlds::"),
    ("integration", "kit::"),
    ("conclave_backup", "archive::tests::faults::"),
    ("conclave_kafka", "prepare::tests::large::the_largest"),
    ("conclave_kafka", "testing::replication::"),
    ("conclave_zookeeper", "migration::follow::"),
    ("cluster", "backups::a_backup_comes"),
    ("cluster", "browser::"),
    ("cluster", ALONE[0].1),
    ("cluster", ALONE[1].1),
    ("cluster", "live_import::"),
    ("cluster", "loading::slow::"),
    ("cluster", "placement::slow::"),
    ("cluster", "redis::"),
    ("cluster", "secure_cluster::"),
    ("cluster", "sentinel::"),
    ("cluster", "storm::"),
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
        let slow: Vec<&str> = SLOW.iter().filter(|(name, _)| *name == program).map(|(_, tests)| *tests).collect();
        match self {
            Selection::Slow => (!slow.is_empty()).then_some(slow),
            Selection::Ordinary if slow.contains(&"") => None,
            Selection::Ordinary => Some(slow.into_iter().flat_map(|tests| ["--skip", tests]).collect()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Selection;

    #[test]
    fn each_test_is_in_exactly_one_selection() {
        let both = |program| [Selection::Ordinary, Selection::Slow].map(|selection| selection.arguments(program));
        assert_eq!(both("healing"), [Some(vec![]), None]);
        let slow = [
            "backups::a_backup_comes",
            "browser::",
            "kafka_balance::",
            "large_values::",
            "live_import::",
            "loading::slow::",
            "placement::slow::",
            "redis::",
            "secure_cluster::",
            "sentinel::",
            "storm::",
        ];
        let skipped = slow.iter().flat_map(|tests| ["--skip", tests]).collect();
        assert_eq!(both("cluster"), [Some(skipped), Some(slow.to_vec())]);
    }
}
