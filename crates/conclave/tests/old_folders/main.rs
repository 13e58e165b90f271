//! The data folders and backups of each older release open whole. `archives/README.md` describes their content.

mod cluster;
mod data;
mod unfinished;
mod wire;

use cluster::{Cluster, MEMBERS, Release, TODAY};

/// The tests of one release share its addresses, so they run in one function.
macro_rules! releases {
    ($($test:ident: $commit:literal, $peer_protocol:literal;)*) => {
        const RELEASES: &[Release] = &[$(Release { commit: $commit, peer_protocol: $peer_protocol }),*];

        $(#[test]
        fn $test() {
            let release = Release { commit: $commit, peer_protocol: $peer_protocol };
            all_folders_open(release);
            two_folders_open_and_the_third_catches_up(release);
            a_backup_restores(release, &["snapshot", "restore", "single.snapshot"]);
            a_backup_restores(release, &["restore", "--from", "continuous"]);
        })*
    };
}

releases! {
    the_folders_and_backups_of_82c7595_open_whole: "82c7595", 3;
    the_folders_and_backups_of_00e08fa_open_whole: "00e08fa", 5;
    the_folders_and_backups_of_d22321b_open_whole: "d22321b", 8;
    the_folders_and_backups_of_d1fb5d7d_open_whole: "d1fb5d7d", 9;
    the_folders_and_backups_of_1f8c53f7_open_whole: "1f8c53f7", 10;
    the_folders_and_backups_of_f4b347c1_open_whole: "f4b347c1", 11;
}

fn all_folders_open(release: Release) {
    let mut cluster = Cluster::unpack(release);
    cluster.start(TODAY, &MEMBERS);

    data::check_old(&cluster, 1);
    data::check_history(&cluster, 1);
    data::write(&cluster, 2, "new");
    data::check_written(&cluster, 3, "new");
    cluster.wait_for_equal_states();
}

fn two_folders_open_and_the_third_catches_up(release: Release) {
    let mut cluster = Cluster::unpack(release);
    cluster.start(TODAY, &[2, 3]);
    data::check_old(&cluster, 3);
    data::write(&cluster, 3, "new");

    cluster.start(TODAY, &[1]);
    cluster.wait_for_equal_states();
    cluster.lead(1);
    data::check_old(&cluster, 1);
    data::check_history(&cluster, 1);
    data::check_written(&cluster, 1, "new");
}

fn a_backup_restores(release: Release, command: &[&str]) {
    let mut cluster = Cluster::unpack(release);
    cluster.restore_alone(command);
    cluster.start(TODAY, &[1]);

    data::check_old(&cluster, 1);
    data::write(&cluster, 1, "new");
    data::check_written(&cluster, 1, "new");
}
