//! The guards of the failure detector, with brokers whose ports close. Their heartbeat timeouts are longer than the tests.

use conclave_rocketmq::FRONT_END;
use frontend::view::Page;
use serde_json::{Value, json};

use super::broker::Broker;
use super::ensemble::{Ensemble, wait_until};

/// The master and its slave in sync, both in the routes.
async fn master_and_slave(ensemble: &Ensemble) -> (Broker, Broker) {
    let mut one = Broker::start_silent(1, ensemble).await;
    let mut two = Broker::start_silent(2, ensemble).await;
    one.joins().await;
    two.joins().await;
    assert_eq!(one.ask(1002, json!({}), Value::Null).await.code, 0);
    let in_sync = json!({"syncStateSet": [1, 2], "syncStateSetEpoch": 1});
    assert_eq!(one.ask(1001, json!({"masterBrokerId": "1", "masterEpoch": "1"}), in_sync).await.code, 0);
    let topics = json!({"topicConfigSerializeWrapper": {"topicConfigTable": {"T": {}, "U": {}}}});
    assert_eq!(one.ask(103, json!({"brokerId": "0"}), topics.clone()).await.code, 0);
    assert_eq!(two.ask(103, json!({}), topics).await.code, 0);
    (one, two)
}

fn why(ensemble: &Ensemble) -> String {
    (FRONT_END.explain)(&ensemble.handle().view(), "b").unwrap().answer.join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_master_is_replaced_after_three_refused_connections() {
    let ensemble = Ensemble::start(1).await;
    let (one, _two) = master_and_slave(&ensemble).await;
    one.dies().await;
    wait_until("broker 2 is the master", async || why(&ensemble).contains("has the master 2")).await;
    let why = why(&ensemble);
    assert!(why.contains("its port refused connections") && why.contains("refused 3 connections in a row"), "{why}");
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mass_loss_ends_routes_and_deposes_no_master() {
    let ensemble = Ensemble::start_with(1, &[("rocketmq.disconnect_timeout", "1s")]).await;
    let (one, mut two) = master_and_slave(&ensemble).await;
    two.reset_connections().await;
    two.is_examined().await;
    one.dies().await;
    wait_until("the master is gone", async || {
        ["master none", "is in no route"].iter().any(|end| why(&ensemble).contains(end))
    })
    .await;
    let why = why(&ensemble);
    assert!(why.contains("has the master 1") && why.contains("Dead: none"), "{why}");
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_fast_failover_only_the_heartbeat_timeout_ends_a_master() {
    let ensemble = Ensemble::start_with(1, &[("rocketmq.fast_failover", "false")]).await;
    let (mut one, _two) = master_and_slave(&ensemble).await;
    one.ask(904, json!({"heartbeatTimeoutMills": "1000"}), Value::Null).await;
    one.dies().await;
    wait_until("broker 2 is the master", async || why(&ensemble).contains("has the master 2")).await;
    let why = why(&ensemble);
    assert!(why.contains("the heartbeats of master 1 ended") && why.contains("last heartbeat"), "{why}");
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_firewall_that_rejects_one_member_deposes_no_master() {
    let ensemble = Ensemble::start(3).await;
    let (mut one, mut two) = master_and_slave(&ensemble).await;
    ensemble.settled().await;
    let mut clients = ensemble.clients().await;
    for client in &mut clients {
        client.ask(904, one.fields(json!({"heartbeatTimeoutMills": "110000"})), Value::Null).await;
    }
    one.close_port().await;
    clients.pop();
    // The slave's lease lasts longer than the probes of the master.
    two.ask(904, json!({"heartbeatTimeoutMills": "1000"}), Value::Null).await;
    wait_until("a broker counts as dead", async || !why(&ensemble).contains("Dead: none")).await;
    let why = why(&ensemble);
    assert!(why.contains("has the master 1") && why.contains("Dead: 2."), "{why}");
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lagging_slave_does_not_replace_its_master_until_a_tool_says_so() {
    let ensemble = Ensemble::start(1).await;
    let (mut one, mut two) = master_and_slave(&ensemble).await;
    let at =
        |end: &str| json!({"epoch": "1", "maxOffset": end, "confirmOffset": end, "heartbeatTimeoutMills": "110000"});
    wait_until("the status names the slave and the master's disk", async || {
        one.ask(904, at("1100"), Value::Null).await;
        two.ask(904, at("100"), Value::Null).await;
        ["sets_with_stalled_slave", "masters_with_full_disk"].map(|kind| ensemble.view().summary().count(kind))
            == [1, 1]
    })
    .await;
    one.dies().await;
    wait_until("the master is lost", async || !why(&ensemble).contains("has the master 1")).await;
    let why = why(&ensemble);
    assert!(why.contains("has no master") && why.contains("replica 2 lacks 1000 bytes"), "{why}");
    assert_eq!(two.ask(1002, json!({"designateElect": "true"}), Value::Null).await.code, 0);
    ensemble.stop().await;
}

#[test]
fn probes_of_silent_brokers_need_fast_failover() {
    let mut settings = (FRONT_END.settings)();
    settings.read("rocketmq.probe_after", "3s").unwrap();
    assert_eq!(settings.check(), [""; 0]);
    settings.read("rocketmq.fast_failover", "false").unwrap();
    assert!(settings.check()[0].starts_with("rocketmq.probe_after has no effect"));
}

/// The first member's clients, each from a page of its own.
pub(crate) fn clients(ensemble: &Ensemble) -> Vec<String> {
    let mut all = Vec::new();
    let mut start = Some(Vec::new());
    while let Some(first) = start {
        let mut page = Page::new(first, 1);
        ensemble.view().clients(&mut page);
        all.extend(page.items().iter().map(|client| serde_json::to_string(client).unwrap()));
        start = page.next().map(<[u8]>::to_vec);
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn the_list_of_clients_names_the_broker_of_each_connection() {
    let ensemble = Ensemble::start(1).await;
    let (one, two) = master_and_slave(&ensemble).await;
    let listed = clients(&ensemble);
    assert_eq!(listed.len(), 2);
    for broker in [one, two] {
        assert_eq!(listed.iter().filter(|client| client.contains(&format!("{:?}", broker.address))).count(), 1);
    }
    wait_until("the clients are gone", async || clients(&ensemble).is_empty()).await;
    ensemble.stop().await;
}
