//! The features, records, requests and settings that this crate knows, as lines that `Inventory.java` also prints from Kafka's jars.

use std::collections::BTreeSet;

use crate::prepare::known_settings;
use crate::records::Record;
use crate::releases::{NEW_RECORDS, RELEASES, SUPPORTED_FEATURES, first_features};
use crate::wire::APIS;

/// The beginnings of lines that are left out on purpose.
const LEFT_OUT: [(&str, &[&str]); 7] = [
    (
        "members have their own elections, and `conclave member`",
        &[
            "request Vote ",
            "request BeginQuorumEpoch ",
            "request EndQuorumEpoch ",
            "request AddRaftVoter ",
            "request RemoveRaftVoter ",
            "request UpdateRaftVoter ",
            "request ControllerRegistration ",
            "request UnregisterController ",
        ],
    ),
    (
        "there are no delegation tokens",
        &[
            "request CreateDelegationToken ",
            "request RenewDelegationToken ",
            "request ExpireDelegationToken ",
            "request DescribeDelegationToken ",
        ],
    ),
    ("Kafka's controller lists this request, but has no handler for it", &["request DescribeUserScramCredentials "]),
    ("only releases before 3.3-IV3 write these", &["record 7 ", "record 8 "]),
    ("members always have the level 1", &["feature kraft.version "]),
    ("no supported cluster is below the lowest level", &["new records at 7"]),
    ("a new cluster of 4.0 has eligible replicas here", &["release 4.0 eligible.leader.replicas.version "]),
];

fn ours() -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    lines.extend(
        SUPPORTED_FEATURES.iter().map(|(name, lowest, highest)| format!("feature {name} {lowest} to {highest}")),
    );
    lines.extend(NEW_RECORDS.iter().map(|level| format!("new records at {level}")));
    for release in RELEASES {
        lines.extend(first_features(release).iter().map(|(name, level)| format!("release {release} {name} {level}")));
    }

    lines.extend(Record::KINDS.iter().map(|(number, name, version)| format!("record {number} {name} up to {version}")));
    lines.extend(APIS.iter().map(|api| format!("request {:?} up to {}", api.key, api.versions.1)));

    lines.extend(known_settings().map(|(kind, name, default)| format!("{kind} setting {name}={default}")));
    let of_servers = include_str!("../../translate/kafka_settings.txt").lines();
    lines.extend(of_servers.map(|name| format!("server setting {name}")));
    lines
}

/// The lines that only one side has, each behind the name of that side.
#[must_use]
pub fn differences(printed: &str) -> Vec<String> {
    let theirs: BTreeSet<String> = printed.lines().map(str::to_owned).collect();
    let ours = ours();
    let left_out: Vec<&str> = LEFT_OUT.iter().flat_map(|(_, beginnings)| beginnings.iter().copied()).collect();

    let differing =
        theirs.symmetric_difference(&ours).filter(|line| !left_out.iter().any(|left| line.starts_with(left)));
    let side = |line| if ours.contains(line) { "Conclave" } else { "Kafka" };
    differing.map(|line| format!("only in {}: {line}", side(line))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_release_shows_as_the_lines_that_differ() {
        let same: String = ours().iter().flat_map(|line| [line, "\n"]).collect();
        assert_eq!(differences(&format!("{same}request Vote up to 2\n")), [""; 0]);

        let newer = same.replace("group.version 0 to 1", "group.version 0 to 2");
        let expected =
            ["only in Conclave: feature group.version 0 to 1", "only in Kafka: feature group.version 0 to 2"];
        assert_eq!(differences(&newer), expected);
    }
}
