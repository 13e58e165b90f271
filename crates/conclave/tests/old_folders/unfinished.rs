//! Members of f4b347c1 work beside new ones, also if they have never finished the upgrade from an older release.

use std::path::Path;

use super::cluster::{Cluster, MEMBERS, Release, TODAY};
use super::{RELEASES, data};

/// `cargo xtask` builds it.
const PREVIOUS: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../target/tools/commits/f4b347c19b359818e8ed9a35e4d6d669b94f0a7a-dev/conclave"
);

#[test]
fn members_of_f4b347c1_work_beside_new_ones_under_either_leader_although_their_last_upgrade_is_unfinished() {
    assert!(Path::new(PREVIOUS).exists(), "{PREVIOUS} is missing: `cargo xtask test old-folders` builds it");

    std::thread::scope(|scope| {
        for &release in RELEASES.iter().filter(|release| release.commit != "f4b347c1") {
            scope.spawn(move || replace_and_go_back(release));
        }
    });
}

fn replace_and_go_back(release: Release) {
    let mut cluster = Cluster::unpack(release);
    cluster.start(PREVIOUS, &MEMBERS);
    cluster.lead(1);

    // Each step writes through a follower, and reads at a member of the other program if there is one.
    let step = |cluster: &Cluster, name: &str, writer: usize, reader: usize| {
        data::write(cluster, writer, name);
        data::check_written(cluster, reader, name);
        cluster.wait_for_equal_states();
    };

    cluster.replace(3, TODAY);
    step(&cluster, "old-leader", 3, 2);
    assert_eq!(cluster.peer_protocol(1), release.peer_protocol, "the last upgrade is still unfinished");

    cluster.lead(3);
    step(&cluster, "new-leader", 2, 3);
    assert_eq!(cluster.peer_protocol(1), 11, "a new leader raises the cluster to the base level, and no further");

    cluster.replace(2, TODAY);
    cluster.lead(1);
    step(&cluster, "old-leader-again", 2, 1);

    cluster.replace(1, TODAY);
    cluster.lead(1);
    step(&cluster, "all-new", 2, 3);

    for member in MEMBERS {
        cluster.replace(member, PREVIOUS);
    }
    step(&cluster, "all-old", 1, 2);
    data::check_old(&cluster, 3);
    data::check_history(&cluster, 3);
    for name in ["old-leader", "new-leader", "old-leader-again", "all-new"] {
        data::check_written(&cluster, 3, name);
    }
}
