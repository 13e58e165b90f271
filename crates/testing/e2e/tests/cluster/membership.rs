//! Members come and go while clients work.

use conclave_e2e::admin;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::load::Load;
use serde_json::Value;
use test_kit::wait_until;

/// Writes that every writer must have been acknowledged after each change.
const WRITES: u64 = 20;

#[tokio::test(flavor = "multi_thread")]
async fn one_member_grows_to_three_to_five_and_back_to_three() {
    let mut ensemble = Ensemble::start(1).unwrap();
    let mut load = Load::start(&ensemble.etcd(), &ensemble.zookeeper(), 1).await.unwrap();
    for name in ["m2", "m3", "m4", "m5"] {
        ensemble.add(name).unwrap();
        load.advance(WRITES).await.unwrap();
    }
    for name in ["m4", "m2"] {
        ensemble.remove(name).unwrap();
        load.advance(WRITES).await.unwrap();
    }
    wait_for_standings(&ensemble, &[("m1", "voter"), ("m3", "voter"), ("m5", "voter")]);

    let promised = load.stop().await.unwrap();
    for member in ensemble.members() {
        promised.check(&member.name, &member.etcd, &member.zookeeper).await.unwrap();
    }
    // Two of the three are enough, whoever they are.
    ensemble.kill("m1").unwrap();
    ensemble.leader_other_than("m3", "m1").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_member_is_replaced_and_the_leader_itself_removed() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let mut load = Load::start(&ensemble.etcd(), &ensemble.zookeeper(), 1).await.unwrap();
    let leader = ensemble.leader_known_by("m1").unwrap();
    let others: Vec<String> = ensemble.members().iter().map(|member| member.name.clone()).collect();
    let others: Vec<&String> = others.iter().filter(|name| **name != leader).collect();

    ensemble.kill(others[0]).unwrap();
    load.advance(WRITES).await.unwrap();
    ensemble.remove(others[0]).unwrap();
    ensemble.add("m4").unwrap();
    load.advance(WRITES).await.unwrap();

    // Leadership goes where it is wanted, the leader's own removal included.
    ensemble.make_leader("m4").unwrap();
    load.advance(WRITES).await.unwrap();
    ensemble.remove("m4").unwrap();
    load.advance(WRITES).await.unwrap();
    ensemble.add("m5").unwrap();
    load.advance(WRITES).await.unwrap();
    let stay = [leader.as_str(), others[1], "m5"];
    wait_for_standings(&ensemble, &stay.map(|name| (name, "voter")));
    wait_until("the end of the removed members' series", || {
        let page = admin::get(&ensemble.member(&leader).admin, "/metrics/etcd").unwrap().1;
        page.lines().filter(|line| line.starts_with("etcd_network_peer_sent_bytes_total{")).count() == 2
    });

    let promised = load.stop().await.unwrap();
    for name in stay {
        let member = ensemble.member(name);
        promised.check(name, &member.etcd, &member.zookeeper).await.unwrap();
    }
    // A removed member that is started again is told so, and ends.
    let refusal = ensemble.member_command(&["promote", others[0]]).unwrap_err().to_string();
    assert!(refusal.contains("unknown member"), "{refusal}");
}

#[test]
fn what_may_not_be_is_refused_and_a_preferred_member_leads() {
    let mut ensemble = Ensemble::start(1).unwrap();
    ensemble.start_new("m2", &["--learner"]).unwrap();
    ensemble.wait_for_role("m2", "learner").unwrap();
    let refused = |arguments: &[&str]| ensemble.member_command(arguments).unwrap_err().to_string();
    let address = ensemble.member("m1").admin.clone();
    let same = format!("peer={address}");
    let all = ["--set", &same, "--set", "etcd=h:1", "--set", "zookeeper=h:2", "--set", "admin=h:3"];
    let add = |name: &'static str, more: &[&'static str]| {
        let arguments = [&["add", name][..], &all, more].concat();
        refused(&arguments)
    };
    assert!(add("m1", &[]).contains("duplicate member name \"m1\""));
    assert!(add("m3", &["--set", "id=2"]).contains("member 2 already exists"));
    assert!(refused(&["remove", "m1"]).contains("member 1 is the only voter"));
    assert!(refused(&["promote", "m1"]).contains("member 1 is already a voter"));
    assert!(refused(&["lead", "m2"]).contains("member 2 is not a voter"));
    wait_for_standings(&ensemble, &[("m1", "voter"), ("m2", "learner")]);

    // Refused until it has the whole log, which nobody but the leader sees coming.
    wait_until("the promotion", || {
        ensemble
            .member_command(&["promote", "m2"])
            .inspect_err(|refusal| assert!(refusal.to_string().contains("member 2 is not caught up yet"), "{refusal}"))
    });
    // Whoever is wished for as leader takes over, once it was well for a while.
    ensemble.member_command(&["update", "m2", "--set", "priority=9"]).unwrap();
    ensemble.wait_for_list("its priority", |members| members[1]["priority"] == 9).unwrap();
    assert_eq!(ensemble.leader_other_than("m1", "m1").unwrap(), "m2");
}

/// Waits until these are the members, and no others.
fn wait_for_standings(ensemble: &Ensemble, expected: &[(&str, &str)]) {
    let listed = |members: &[Value]| {
        let there = |(name, standing): &(&str, &str)| {
            members.iter().any(|member| member["name"] == *name && member["standing"] == *standing)
        };
        members.len() == expected.len() && expected.iter().all(there)
    };
    ensemble.wait_for_list(&format!("{expected:?}"), listed).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_was_away_while_all_others_were_replaced_comes_back() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let mut load = Load::start(&ensemble.etcd(), &ensemble.zookeeper(), 1).await.unwrap();
    load.advance(WRITES).await.unwrap();
    let before = load.stop().await.unwrap();
    // What it knows of the others from here on is wrong, and none of those it knows is left to tell it.
    ensemble.kill("m3").unwrap();
    for name in ["m4", "m5"] {
        ensemble.add(name).unwrap();
    }
    for name in ["m1", "m2"] {
        ensemble.remove(name).unwrap();
    }
    ensemble.restart("m3").unwrap();
    let member = ensemble.member("m3");
    // It knows the leader only by its number, until it has caught up with the new members.
    let follows = |report: &Value| {
        report["can_commit"] == true && ["m3", "m4", "m5"].iter().any(|name| report["leader"] == *name)
    };
    admin::wait_until(&member.admin, "a leader among the present members", follows).unwrap();
    before.check("m3", &member.etcd, &member.zookeeper).await.unwrap();
}
