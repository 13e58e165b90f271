//! The admin address tells being alive, reading and committing apart.

use conclave_e2e::admin::{self, get};
use conclave_e2e::ensemble::Ensemble;
use serde_json::Value;
use test_kit::wait_until;

/// Waits until all is well: health is proved by a read, for which a busy machine may not leave the time at once.
fn wait_until_well(address: &str) {
    wait_until("a healthy member", || {
        let codes = codes(address);
        if codes == [200; 4] { Ok(()) } else { Err(format!("{codes:?}")) }
    });
}

fn codes(address: &str) -> [u16; 4] {
    ["/health", "/health/alive", "/health/read", "/health/commit"].map(|path| get(address, path).unwrap().0)
}

#[test]
fn health_metrics_and_status_tell_a_lost_majority() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let admin = ensemble.member("m1").admin.clone();
    wait_until_well(&admin);
    let (code, metrics) = get(&admin, "/metrics").unwrap();
    assert_eq!(code, 200);
    assert!(metrics.lines().any(|line| line == "conclave_can_commit 1"), "{metrics}");

    ensemble.kill("m2").unwrap();
    ensemble.kill("m3").unwrap();
    admin::wait_until(&admin, "the loss of the majority", |report| report["can_commit"] == false).unwrap();
    let [all, alive, _, commit] = codes(&admin);
    assert_eq!([all, alive, commit], [503, 200, 503]);
    let (_, health) = get(&admin, "/health").unwrap();
    let health: serde_json::Value = serde_json::from_str(&health).unwrap();
    assert_eq!((&health["alive"], &health["can_commit"]), (&true.into(), &false.into()), "{health}");

    ensemble.restart("m2").unwrap();
    ensemble.leader_known_by("m1").unwrap();
    wait_until_well(&admin);
    ensemble.stop().unwrap();
}

#[test]
fn status_names_leader_members_and_reasons() {
    let ensemble = Ensemble::start(3).unwrap();
    let leader = ensemble.leader_known_by("m1").unwrap();
    for member in ensemble.members() {
        let status = admin::status(&member.admin).unwrap();
        assert_eq!(status["name"], member.name.as_str());
        assert_eq!(status["pid"], member.pid);
        assert_eq!(status["leader"], leader.as_str());
        assert_eq!(status["members"].as_array().unwrap().len(), 3);
        let changes = status["changes"].as_array().unwrap();
        assert!(
            changes.iter().all(|change| change["cause"].as_str().is_some_and(|cause| !cause.is_empty())),
            "{status}"
        );
    }
    ensemble.stop().unwrap();
}

#[test]
fn the_tools_of_zookeeper_find_their_commands_and_metrics() {
    let ensemble = Ensemble::start(3).unwrap();
    let leader = ensemble.leader_known_by("m1").unwrap();
    let admin = &ensemble.member(&leader).admin;
    for (path, expected) in [
        ("/commands/srvr", "\"server_state\":\"leader\""),
        ("/commands/monitor", "\"synced_followers\":2"),
        ("/commands/voting_view", "\"learner_type\":\"participant\""),
        ("/commands", "/commands/zabstate"),
        ("/metrics/zookeeper", "\nsynced_followers 2\n"),
    ] {
        // The leader can hear late that its second follower has caught up.
        wait_until(expected, || {
            let (code, text) = get(admin, path).unwrap();
            assert_eq!(code, 200, "{path}: {text}");
            if text.contains(expected) { Ok(()) } else { Err(text) }
        });
    }
    let (code, text) = get(admin, "/commands/nosuch").unwrap();
    assert!(code == 200 && text.contains("\"error\":\"Unknown command: nosuch\""), "{code}: {text}");
    assert_eq!(get(admin, "/commands/").unwrap().0, 200);

    let follower = ensemble.members().iter().find(|member| member.name != leader).unwrap();
    let monitor = || serde_json::from_str::<Value>(&get(&follower.admin, "/commands/monitor").unwrap().1).unwrap();
    assert_eq!(monitor()["quorum_size"], 3);
    // It runs since before it leads.
    ensemble.make_leader(&follower.name).unwrap();
    let monitor = monitor();
    let [leads, runs] = ["leader_uptime", "uptime"].map(|name| monitor[name].as_u64());
    assert!(leads.is_some() && leads < runs, "{monitor}");
    ensemble.stop().unwrap();
}
