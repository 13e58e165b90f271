//! A fixed sample of the cases of recovery. `cargo xtask recovery` runs all of them.

use conclave_sim::recovery::{FAMILIES, Tally};

fn run(name: &str, cases: impl IntoIterator<Item = u64>) -> Tally {
    let family = FAMILIES.iter().find(|family| family.name == name).unwrap();
    family.run(cases).unwrap_or_else(|broken| panic!("{broken}"))
}

/// The case of `sequences` with the steps of these numbers.
fn sequence(first: u64, second: u64, third: u64) -> u64 {
    first * 169 + second * 13 + third
}

#[test]
fn members_that_each_lack_another_entry_repair_each_other() {
    assert_eq!(run("entries", [0x421, 0x3c5, 0x7e9]), Tally { served: 3, named: 0 });
}

#[test]
fn an_entry_without_an_intact_copy_is_named_and_the_entries_behind_it_stay() {
    assert_eq!(run("entries", [0x111, 0x222, 0x888]), Tally { served: 0, named: 3 });
}

#[test]
fn damage_that_a_snapshot_covers_costs_nothing() {
    assert_eq!(run("files", [111, 222, 333]), Tally { served: 3, named: 0 });
}

#[test]
fn snapshots_are_repaired_from_a_peer_without_a_leader() {
    assert_eq!(run("files", [884, 947]), Tally { served: 2, named: 0 });
}

#[test]
fn a_member_keeps_committed_writes_that_the_leader_lacks() {
    // An old copy is restored while the partitioned leader runs on or restarts. Two more old copies follow.
    assert_eq!(run("sequences", [sequence(4, 3, 3), sequence(5, 3, 3)]), Tally { served: 0, named: 2 });
}

#[test]
fn a_member_keeps_committed_writes_after_the_others_have_purged_their_logs_and_restarted() {
    assert_eq!(run("sequences", [sequence(12, 3, 3)]), Tally { served: 0, named: 1 });
}

#[test]
fn a_member_without_its_disk_joins_no_drill() {
    // A fourth member joins and becomes a drill. Then the first one loses its disk.
    assert_eq!(run("sequences", [sequence(6, 8, 0)]), Tally { served: 1, named: 0 });
    // A member waits to join beside a drill, and production is silent for a while.
    run("sequences", [sequence(7, 6, 4)]);
    // Production loses its last disk beside a drill. Its members wait, and say why.
    assert_eq!(run("sequences", [sequence(7, 9, 0)]), Tally { served: 0, named: 1 });
}

#[test]
fn a_sample_of_each_family_loses_no_write_that_a_disk_held() {
    for family in &FAMILIES {
        // In the last case, everything is damaged.
        let tally = run(family.name, (0..family.cases).step_by(67).chain([family.cases - 1]));
        assert!(tally.served > 0 && tally.named > 0, "{}: {tally:?}", family.name);
    }
}
