//! One bit of one member's state turns, in an ensemble of real processes: it is noticed within a second, the member stops
//! serving, says so in its diary, status and metrics, and gets the state of the others. A follower first, then the leader.
//!
//! It lies here and not among the end-to-end tests because it needs a build that can damage itself: that of the tests.

use serde_json::Value;
use test_kit::{MemberProcess, http_request, wait_until};

use crate::{conclave, status};

/// The names and admin addresses of all members, the leader's first.
fn leader_first(admins: &[(String, String)]) -> Vec<(String, String)> {
    let mut leader = None;
    wait_until("a leader that all know", || {
        let known: Vec<Option<String>> = admins
            .iter()
            .map(|(_, admin)| status(admin).and_then(|status| status["leader"].as_str().map(str::to_owned)))
            .collect();
        leader = known[0].clone();
        leader.is_some() && known.iter().all(|other| *other == leader)
    });
    let mut sorted = admins.to_vec();
    sorted.sort_by_key(|(name, _)| Some(name.clone()) != leader);
    sorted
}

/// How often the member's state was healed since it started.
fn healed_by(admin: &str) -> u64 {
    let metrics = http_request(admin, "GET /metrics", "").expect("it answers");
    let line = metrics.lines().find_map(|line| line.strip_prefix("conclave_states_healed_total "));
    line.expect("it is a metric").parse().expect("a number")
}

fn check(victim: &(String, String), others: &[(String, String)]) {
    let (_, admin) = victim;
    let before = http_request(admin, "GET /diary", "").expect("it answers").matches("\"divergence\"").count();
    let healed = healed_by(admin);
    http_request(admin, "POST /debug/damage", "").expect("it answers");
    let divergences =
        || http_request(admin, "GET /diary", "").map_or(0, |diary| diary.matches("\"divergence\"").count());
    wait_until("a word in the diary", || divergences() > before);
    wait_until("healing", || {
        status(admin).is_some_and(|status| status["diverged"] == false && status["can_read"] == true)
    });
    wait_until("equal states", || {
        let seen = |admin: &String| status(admin).map(|status| (status["hash_at"].clone(), status["hash"].clone()));
        let own = seen(admin);
        own.is_some() && others.iter().all(|(_, other)| seen(other) == own)
    });
    wait_until("the repair in the diary", || {
        http_request(admin, "GET /diary", "").expect("it answers").contains("\"repaired\"")
    });
    wait_until("the count of the repair", || healed_by(admin) > healed);
}

#[test]
fn a_member_whose_bit_turned_notices_and_heals_whether_it_follows_or_leads() {
    let folder = tempfile::tempdir().expect("a folder");
    let (_dev, line) =
        MemberProcess::dev(&mut conclave(), &folder.path().join("ensemble"), 3, &[]).expect("the members start");
    let ready: Value = serde_json::from_str(&line).expect("it is JSON");
    let admins: Vec<(String, String)> = ready["members"]
        .as_array()
        .expect("members")
        .iter()
        .map(|member| {
            let text = |field: &str| member[field].as_str().expect("a text").to_owned();
            (text("name"), text("admin"))
        })
        .collect();
    // One row at least, put by way of the JSON gateway.
    let gateway = ready["members"][0]["etcd"].as_str().expect("a text");
    let put = http_request(gateway, "POST /v3/kv/put", r#"{"key":"a2V5","value":"dmFsdWU="}"#).expect("it answers");
    assert!(put.contains("revision"), "{put}");
    for (_, admin) in &admins {
        wait_until("the row on each member", || status(admin).filter(|status| status["revision"].as_u64() >= Some(2)));
    }
    let sorted = leader_first(&admins);
    check(&sorted[1], &[sorted[0].clone(), sorted[2].clone()]);
    let sorted = leader_first(&admins);
    check(&sorted[0], &sorted[1..]);
    assert_ne!(leader_first(&admins)[0], sorted[0], "another one leads");
}
