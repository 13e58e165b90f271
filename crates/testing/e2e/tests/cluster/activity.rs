//! The console's pages Clients and Slow requests, and their JSON, on three members.

use conclave_e2e::admin;
use conclave_e2e::clients::{etcdctl, etcdctl_going_on};
use conclave_e2e::ensemble::Ensemble;
use serde_json::Value;
use test_kit::wait_until;

/// Asks a member again and again, until its answer is as wanted.
fn wait_for(ensemble: &Ensemble, member: &str, path: &str, wanted: impl Fn(&str) -> bool) {
    wait_until(&format!("{path} of {member}"), || {
        let (status, answer) = admin::get(&ensemble.member(member).admin, path).unwrap();
        assert_eq!(status, 200, "{answer}");
        if wanted(&answer) { Ok(()) } else { Err(answer) }
    });
}

/// A figure of etcd in an answer of `/clients`.
fn figure(answer: &str, name: &str) -> u64 {
    let report: Value = serde_json::from_str(answer).unwrap();
    let protocols = report["protocols"].as_array().unwrap();
    protocols.iter().find(|protocol| protocol["name"] == "etcd").unwrap()[name].as_u64().unwrap()
}

#[test]
fn one_member_shows_the_clients_and_slow_requests_of_all_and_names_a_silent_one() {
    // Every request is slow, so the test waits for none.
    let mut ensemble = Ensemble::start_with(3, &["limits.slow_request=0ms"]).unwrap();
    for name in ["m1", "m2", "m3"] {
        etcdctl(&ensemble.member(name).etcd, &["put", &format!("<through {name}>"), "secret value"], "").unwrap();
    }
    wait_for(&ensemble, "m1", "/console/slow", |page| {
        assert!(!page.contains("secret value") && !page.contains("<through"), "{page}");
        let has_keys = ["m1", "m2", "m3"].iter().all(|name| page.contains(&format!("&lt;through {name}&gt;")));
        has_keys && page.contains("Forwarding") && page.contains("Deciding")
    });

    let endpoint = ensemble.member("m3").etcd.clone();
    let watcher = etcdctl_going_on(&endpoint, &["watch", "key"]).unwrap();
    wait_for(&ensemble, "m3", "/clients", |answer| figure(answer, "watches") == 1);
    wait_for(&ensemble, "m1", "/console/clients?protocol=etcd&order=watches", |page| page.contains("<bdi>m3</bdi>"));
    drop(watcher);
    wait_for(&ensemble, "m3", "/clients", |answer| {
        // A refusal leaves the window after 40 s, so each attempt makes one.
        etcdctl(&endpoint, &["compaction", "1000000"], "").expect_err("the revision is in the future");
        figure(answer, "watches") == 0 && figure(answer, "refusals") > 0 && figure(answer, "closed_connections") > 0
    });

    ensemble.kill("m3").unwrap();
    for page in ["/console/clients", "/console/slow"] {
        wait_for(&ensemble, "m1", page, |page| page.contains("m3 does not answer"));
    }
}

#[test]
fn clients_and_slow_requests_need_the_role_reader() {
    let ensemble = Ensemble::start_with(1, &["admin.anonymous_role=monitor"]).unwrap();
    for path in ["/clients", "/slow", "/console/clients", "/console/slow"] {
        assert_eq!(admin::get(&ensemble.member("m1").admin, path).unwrap().0, 403, "{path}");
    }
}
