//! Eureka on three real members, by our own HTTP client. `cargo xtask clients` has the official clients.

use conclave_e2e::admin;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::eureka::http::{Client, JSON_BODY};
use conclave_e2e::eureka::registration;
use conclave_e2e::nacos::http::Client as NacosClient;
use serde_json::{Value, json};
use test_kit::wait_until;

use crate::storage::{conclave, wait_for_words};

/// A client of each member, in the order of their names.
fn clients(ensemble: &Ensemble) -> [Client; 3] {
    ["m1", "m2", "m3"].map(|name| Client::when_up(&ensemble.member(name).eureka).unwrap())
}

/// An instance whose lease outlasts any stall of the test.
pub(crate) fn lasting(application: &str, id: &str, port: u16) -> Value {
    let mut body = registration(application, id, port);
    body["instance"]["leaseInfo"]["durationInSecs"] = json!(3600);
    body
}

/// The first status other than 503, which a member sends while it has no leader.
fn decided(client: &mut Client, method: &str, path: &str) -> u16 {
    wait_until(path, || {
        let status = client.status(method, path)?;
        anyhow::ensure!(status != 503, "{method} {path}: 503");
        Ok(status)
    })
}

/// `ID STATUS` of each instance in the full list.
pub(crate) fn instances(list: &Value) -> Vec<String> {
    let applications = list["applications"]["application"].as_array().unwrap();
    let all = applications.iter().flat_map(|application| application["instance"].as_array().unwrap());
    all.map(|one| format!("{} {}", one["instanceId"].as_str().unwrap(), one["status"].as_str().unwrap())).collect()
}

/// The full list of a state that the leader has confirmed: a member answers the delta only from such a state.
fn current(client: &mut Client) -> Vec<String> {
    wait_until("the delta", || client.json("/apps/delta"));
    instances(&client.json("/apps").unwrap())
}

/// Waits for a full list. A write of a Nacos client can be acknowledged before Eureka's clients see it.
pub(crate) fn wait_for_list(client: &mut Client, expected: &[&str]) {
    wait_until("the full list", || {
        let listed = instances(&client.json("/apps")?);
        anyhow::ensure!(listed == expected, "Eureka lists {listed:?}");
        Ok(())
    });
}

#[test]
fn instances_and_overrides_outlast_the_leader() {
    let mut ensemble = Ensemble::start(3).unwrap();
    ensemble.make_leader("m1").unwrap();
    let [mut leader, mut second, mut third] = clients(&ensemble);
    wait_until("a registration", || leader.register(&lasting("orders", "a", 81)));
    wait_until("a registration", || second.register(&lasting("orders", "b", 82)));
    assert_eq!(decided(&mut third, "PUT", "/apps/ORDERS/b/status?value=OUT_OF_SERVICE"), 200);
    let before = ["a UP", "b OUT_OF_SERVICE"];
    for client in [&mut leader, &mut second, &mut third] {
        assert_eq!(current(client), before);
    }

    ensemble.kill("m1").unwrap();
    for client in [&mut second, &mut third] {
        assert_eq!(instances(&client.json("/apps").unwrap()), before);
        assert_eq!(decided(client, "PUT", "/apps/ORDERS/a"), 200);
    }
    wait_until("a registration", || third.register(&lasting("orders", "c", 83)));
    ensemble.restart("m1").unwrap();
    let deltas = clients(&ensemble).map(|mut client| wait_until("the delta", || client.json("/apps/delta")));
    for delta in &deltas {
        assert_eq!(delta["applications"]["apps__hashcode"], "OUT_OF_SERVICE_1_UP_2_");
        assert!(instances(delta).contains(&"c UP".to_owned()), "{delta}");
    }
}

#[test]
fn a_member_without_a_quorum_serves_its_last_full_list_and_refuses_the_rest() {
    let mut ensemble = Ensemble::start_with_deadlines(3, &[]).unwrap();
    ensemble.make_leader("m1").unwrap();
    let [_, _, mut last] = clients(&ensemble);
    wait_until("a registration", || last.register(&lasting("orders", "a", 81)));
    ensemble.kill("m2").unwrap();
    ensemble.kill("m1").unwrap();
    admin::ask_until(&ensemble.member("m3").admin, "no leader", |status| status["leader"].is_null()).unwrap();

    assert_eq!(instances(&last.json("/apps").unwrap()), ["a UP"]);
    assert!(last.send("GET", "/apps", &[], "").unwrap().text().unwrap().contains("<instanceId>a</instanceId>"));
    for (method, path) in [("PUT", "/apps/ORDERS/a"), ("PUT", "/apps/ORDERS/other"), ("GET", "/apps/delta")] {
        assert_eq!(last.status(method, path).unwrap(), 503, "{method} {path}");
    }
    let body = lasting("orders", "b", 82).to_string();
    assert_eq!(last.send("POST", "/apps/ORDERS", &[JSON_BODY], &body).unwrap().status, 503);

    ensemble.restart("m2").unwrap();
    assert_eq!(decided(&mut last, "PUT", "/apps/ORDERS/a"), 200);
}

#[test]
fn clients_of_eureka_and_of_nacos_find_each_other() {
    let ensemble = Ensemble::start(3).unwrap();
    let [mut eureka, ..] = clients(&ensemble);
    let nacos = NacosClient::when_up(&ensemble.member("m2").nacos).unwrap();
    let wait_for_ports = |expected: &[u64]| {
        wait_until("the list of Nacos", || {
            let ports = nacos.healthy_ports("orders")?;
            anyhow::ensure!(ports == expected, "Nacos lists the ports {ports:?}");
            Ok(())
        });
    };
    wait_until("a registration", || eureka.register(&lasting("orders", "a", 81)));
    wait_for_ports(&[81]);

    let lease = "metadata=preserved.heart.beat.timeout%3D3600000,preserved.ip.delete.timeout%3D3600000";
    let stock = "/v1/ns/instance?serviceName=stock&ip=127.0.0.1&port=82";
    wait_until("a registration", || nacos.call("POST", &format!("{stock}&{lease}")));
    wait_for_list(&mut eureka, &["a UP", "127.0.0.1:stock:82 UP"]);
    let found = &eureka.json("/apps/STOCK").unwrap()["application"]["instance"][0];
    assert_eq!([&found["hostName"], &found["vipAddress"]], ["127.0.0.1", "stock"]);
    assert_eq!(found["port"]["$"], 82);
    assert_eq!(decided(&mut eureka, "DELETE", "/apps/STOCK/127.0.0.1:stock:82"), 404);

    assert_eq!(decided(&mut eureka, "PUT", "/apps/ORDERS/a/status?value=OUT_OF_SERVICE"), 200);
    wait_for_ports(&[]);
    wait_until("the deletion", || nacos.call("DELETE", stock));
    wait_for_list(&mut eureka, &["a OUT_OF_SERVICE"]);
}

#[test]
fn why_names_an_override_and_an_expiry_in_the_configured_namespace() {
    let ensemble = Ensemble::start_with(3, &["eureka.namespace=dev", "eureka.group=G"]).unwrap();
    let [mut client, ..] = clients(&ensemble);
    let mut silent = registration("orders", "silent", 82);
    silent["instance"]["leaseInfo"] = json!({"renewalIntervalInSecs": 1, "durationInSecs": 1});
    wait_until("a registration", || client.register(&silent));
    wait_until("a registration", || client.register(&lasting("orders", "a", 81)));
    assert_eq!(decided(&mut client, "PUT", "/apps/ORDERS/a/status?value=OUT_OF_SERVICE"), 200);

    let admin = ensemble.member("m2").admin.as_str();
    let why = |subject: &str| conclave(&["why", subject, "--admin", admin]).output;
    wait_for_words("why", || why("eureka/ORDERS/silent"), &["is gone", "no renewal"]);
    wait_for_words("why", || why("eureka/ORDERS/a"), &["OUT_OF_SERVICE", "override"]);
    wait_for_words("why", || why("eureka/orders"), &["ORDERS", "OUT_OF_SERVICE", "silent", "no renewal"]);
    wait_for_words("status", || conclave(&["status", "--admin", admin]).output, &["\neureka ", "instances 1"]);
    wait_for_list(&mut Client::new(&ensemble.member("m3").eureka), &["a OUT_OF_SERVICE"]);
}

#[test]
fn a_hold_shows_in_the_status_outlasts_the_leader_and_ends_by_command() {
    let mut ensemble = Ensemble::start(3).unwrap();
    ensemble.make_leader("m1").unwrap();
    let [_, mut client, _] = clients(&ensemble);
    let admin = ensemble.member("m2").admin.clone();
    let run = |words: &[&str]| conclave(&[words, &["--admin", &admin]].concat()).output;
    // A hold needs both instances late at once, and each is late for 6 seconds. After a longer stall, the first one registers again.
    wait_until("two held instances", || {
        for (id, port) in [("a", 81), ("b", 82)] {
            if client.status("GET", &format!("/apps/ORDERS/{id}"))? == 404 {
                let mut brief = registration("orders", id, port);
                brief["instance"]["leaseInfo"] = json!({"renewalIntervalInSecs": 1, "durationInSecs": 9});
                client.register(&brief)?;
            }
        }
        let why = run(&["why", "eureka/ORDERS"]);
        anyhow::ensure!(why.matches("stays listed without a sign of life").count() >= 2, "{why}");
        Ok(())
    });
    ensemble.kill("m1").unwrap();
    assert_eq!(current(&mut client), ["a UP", "b UP"]);
    wait_for_words("status", || run(&["status"]), &["fell silent together", "conclave eureka end-hold"]);
    wait_for_words("the command", || run(&["eureka", "end-hold"]), &["No instance is held"]);
    wait_for_list(&mut client, &[]);
    wait_for_words("why", || run(&["why", "eureka/ORDERS/a"]), &["an operator ended the hold"]);
}
