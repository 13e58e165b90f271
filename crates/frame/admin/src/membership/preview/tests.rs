//! Tests of dry runs. m1 leads, m1 to m3 vote, and m4 is a learner.

use std::collections::BTreeMap;

use node::MemberAddress;

use super::*;
use crate::MemberReport;

const COMMIT: u64 = 5_000;

fn members() -> Members {
    let entry = |id: u64| MemberEntry {
        address: MemberAddress {
            id: NodeId(id),
            name: format!("m{id}"),
            peer: format!("h{id}:1"),
            client: BTreeMap::new(),
            priority: 0,
        },
        voter: id < 4,
        promoting: false,
        added_unix_milliseconds: 0,
        release: String::new(),
    };
    Members { ensemble_id: 7, version: 3, changing: false, list: (1..=4).map(entry).collect() }
}

/// The leader's status, with the last entry of each member. `None`: it is not connected.
fn status(matched: [Option<u64>; 4]) -> Report {
    let example = Report::of(&crate::status::report_tests::leading());
    let member = |(id, matched): (u64, Option<u64>)| MemberReport {
        id,
        name: format!("m{id}"),
        connected: matched.is_some(),
        matched,
        ..example.members[0].clone()
    };
    let name = "m1".to_owned();
    let members = (1..).zip(matched).map(member).collect();
    Report { leader: Some(name.clone()), name, members, commit: COMMIT, can_read: true, ..example }
}

/// Voters, majority and margin afterwards, or the refusal.
fn check(order: Order, status: &Report) -> String {
    match Preview::of(&members(), order, status, 2) {
        Ok(Preview { refusal: Some(refused), .. }) => refused.to_string(),
        Ok(Preview { after, changes_leader, .. }) => {
            let leader = if changes_leader { ", new leader" } else { "" };
            format!("{} of {}, {} may fail{leader}", after.majority(), after.voters.len(), after.margin().unwrap())
        }
        Err(failed) => failed.to_string(),
    }
}

fn add(name: &str, learner: bool) -> Order {
    Order::Add { name: name.to_owned(), peer: "h5:1".to_owned(), client: BTreeMap::new(), id: 0, priority: 0, learner }
}

fn remove(member: &str) -> Order {
    Order::Remove { member: member.to_owned() }
}

fn promote(member: &str) -> Order {
    Order::Promote { member: member.to_owned() }
}

fn lead(member: Option<&str>) -> Order {
    Order::Lead { member: member.map(str::to_owned) }
}

#[test]
fn each_order_shows_its_quorum_or_its_refusal() {
    let healthy = status([Some(COMMIT), Some(COMMIT - LAG_ENTRIES_MAX), Some(COMMIT), Some(COMMIT)]);
    for (order, expected) in [
        (add("m5", false), "3 of 4, 1 may fail"),
        (add("m5", true), "2 of 3, 1 may fail"),
        (add("m2", true), "duplicate member name \"m2\""),
        (promote("m4"), "3 of 4, 1 may fail"),
        (promote("m3"), "member 3 is already a voter"),
        (remove("m4"), "2 of 3, 1 may fail"),
        (remove("m3"), "2 of 2, 0 may fail"),
        (remove("m1"), "2 of 2, 0 may fail, new leader"),
        (remove("m9"), "unknown member m9"),
        (lead(None), "2 of 3, 1 may fail, new leader"),
        (lead(Some("m1")), "2 of 3, 1 may fail"),
        (lead(Some("m4")), "member 4 is not a voter reachable by the leader"),
    ] {
        assert_eq!(check(order.clone(), &healthy), expected, "{order:?}");
    }
}

#[test]
fn members_that_are_down_or_behind_do_not_count() {
    for down in [None, Some(0), Some(COMMIT - LAG_ENTRIES_MAX - 1)] {
        let status = status([Some(COMMIT), Some(COMMIT), down, down]);
        let lost = "the cluster would lose its quorum: 1 of the new voters are healthy, 2 are needed";
        assert_eq!(check(remove("m2"), &status), lost);
        assert_eq!(check(remove("m3"), &status), "2 of 2, 0 may fail");
        assert_eq!(check(add("m5", false), &status), "3 of 4, 0 may fail");
        assert_eq!(check(promote("m4"), &status), "member 4 is not caught up yet: try again later");
    }
    let alone = status([Some(COMMIT), None, None, Some(COMMIT)]);
    assert_eq!(check(lead(None), &alone), "no other voter is reachable by the leader");
    let failed = Preview::of(&members(), remove("m3"), &Report { leader: None, ..alone }, 2).unwrap_err();
    assert_eq!(failed, Failed::Unanswered(Failure::NotApplied(Reason::NoLeader)));
}

#[test]
fn a_full_disk_lowers_the_margin_but_refuses_no_order() {
    let mut status = status([Some(COMMIT); 4]);
    status.members[2].disk_full = true;
    let Preview { before, after, refusal, .. } = Preview::of(&members(), remove("m2"), &status, 2).unwrap();
    assert_eq!((before.margin(), after.margin(), after.is_lost(), refusal), (Some(0), None, false, None));
}

#[test]
fn the_stamp_changes_with_the_version_and_with_a_promotion() {
    let mut promoted = members();
    promoted.list[3].voter = true;
    for other in [promoted, Members { version: 4, ..members() }, Members { ensemble_id: 8, ..members() }] {
        assert_ne!(stamp(&other), stamp(&members()));
    }
}
