//! The controller with invalid numbers, silent brokers, and brokers that come with messages.

use serde_json::{Value, json};

use super::broker::Broker;
use super::ensemble::{Ensemble, wait_until};
use super::frame;

fn fields(more: Value) -> Value {
    let mut fields = json!({
        "clusterName": "C", "brokerName": "b", "brokerAddr": "127.0.0.1:1", "brokerAddress": "127.0.0.1:1",
        "registerCheckCode": "127.0.0.1:1;1",
    });
    fields.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    fields
}

#[tokio::test(flavor = "multi_thread")]
async fn numbers_of_the_controller_have_the_sign_and_range_of_java() {
    const BEYOND_LONG: &str = "9223372036854775808";
    let ensemble = Ensemble::start(1).await;
    let mut client = ensemble.clients().await.remove(0);
    for (code, more, expected) in [
        (904, json!({}), 2005),
        (904, json!({"brokerId": "one"}), 2005),
        (904, json!({"brokerId": BEYOND_LONG}), 2005),
        (904, json!({"brokerId": "1", "epoch": "2147483648"}), 2005),
        (904, json!({"brokerId": "1", "maxOffset": "1.5"}), 2005),
        (904, json!({"brokerId": "1", "electionPriority": "2147483648"}), 2005),
        (904, json!({"brokerId": "1", "heartbeatTimeoutMills": "10s"}), 2005),
        (904, json!({"brokerId": "-1", "epoch": "-1", "maxOffset": "-1", "heartbeatTimeoutMills": "-1"}), 0),
        (1001, json!({"masterBrokerId": "1"}), 2005),
        (1001, json!({"masterBrokerId": "-1", "masterEpoch": "1"}), 2002),
        (1002, json!({"brokerId": "one", "designateElect": "true"}), 2005),
        (1003, json!({}), 2005),
        (1003, json!({"brokerId": "-1"}), 2010),
        (1006, json!({}), 2005),
        (1011, json!({"brokerControllerIdsToClean": BEYOND_LONG}), 2009),
        (1013, json!({"appliedBrokerId": BEYOND_LONG}), 2005),
        (1013, json!({"appliedBrokerId": "-1"}), 2014),
    ] {
        let answer = client.ask(code, fields(more.clone()), json!({"syncStateSet": [1], "syncStateSetEpoch": 1})).await;
        assert_eq!(answer.code, expected, "{code} {more}: {answer:?}");
    }
    ensemble.stop().await;
}

/// A broker sends its first heartbeat and its election from two threads.
#[tokio::test(flavor = "multi_thread")]
async fn an_election_that_overtakes_the_first_heartbeat_does_not_take_the_broker_for_empty() {
    let ensemble = Ensemble::start(1).await;
    let mut client = ensemble.clients().await.remove(0);
    let own = fields(json!({"brokerId": "1", "appliedBrokerId": "1", "epoch": "4", "maxOffset": "300"}));
    for code in [1013, 1003] {
        assert_eq!(client.ask(code, own.clone(), Value::Null).await.code, 0);
    }
    client.send(&frame(1002, 0, &own, b"")).await;
    client.send(&frame(904, 2, &own, b"")).await;
    assert_eq!(client.hear().await.unwrap().code, 2012);
    ensemble.stop().await;
}

/// As a slave, it would drop the messages that it may have brought.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_replica_is_told_of_no_master_before_its_first_heartbeat() {
    let ensemble = Ensemble::start(3).await;
    let mut one = Broker::start(1, &ensemble).await;
    let mut two = Broker::start_silent(2, &ensemble).await;
    one.joins().await;
    for code in [1013, 1003] {
        assert_eq!(two.ask(code, json!({}), Value::Null).await.code, 0);
    }
    // This makes its connection known, and tells nothing of its messages.
    two.ask(904, json!({"brokerId": "-1"}), Value::Null).await;
    one.ask(1002, json!({}), Value::Null).await;
    assert_eq!(one.is_told_of_master().await.0, "1");
    two.joins().await;
    let in_sync = json!({"syncStateSet": [1, 2], "syncStateSetEpoch": 1});
    assert_eq!(one.ask(1001, json!({"masterBrokerId": "1", "masterEpoch": "1"}), in_sync).await.code, 0);
    assert_eq!(two.ask(1002, json!({"designateElect": "true"}), Value::Null).await.code, 0);
    assert_eq!(two.is_told_of_master().await.0, "2", "the first message names the second master");
    ensemble.stop().await;
}

/// After a power cut, its lease still runs while it starts. Told before it has read its ID, it would never copy the master.
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_with_a_lease_from_before_its_start_is_told_of_no_master() {
    let mut ensemble = Ensemble::start_with(1, &[("rocketmq.fast_failover", "false")]).await;
    let mut one = Broker::start_silent(1, &ensemble).await;
    let mut two = Broker::start_silent(2, &ensemble).await;
    one.joins().await;
    two.joins().await;
    ensemble.restart().await;
    one.connect(&ensemble).await;
    one.joins().await;
    assert_eq!(one.ask(1002, json!({}), Value::Null).await.code, 0);
    assert_eq!(one.is_told_of_master().await.0, "1");
    two.connect(&ensemble).await;
    two.joins().await;
    let in_sync = json!({"syncStateSet": [1, 2], "syncStateSetEpoch": 1});
    assert_eq!(one.ask(1001, json!({"masterBrokerId": "1", "masterEpoch": "1"}), in_sync).await.code, 0);
    assert_eq!(two.ask(1002, json!({"designateElect": "true"}), Value::Null).await.code, 0);
    assert_eq!(two.is_told_of_master().await.0, "2", "the first message names the second master");
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_whose_connection_has_just_broken_is_told_of_its_master() {
    let ensemble = Ensemble::start_with(1, &[("rocketmq.fast_failover", "false")]).await;
    let mut one = Broker::start_silent(1, &ensemble).await;
    let mut two = Broker::start_silent(2, &ensemble).await;
    one.joins().await;
    two.joins().await;
    two.reset_connections().await;
    wait_until("its connection is closed", async || super::liveness::clients(&ensemble).len() == 1).await;
    assert_eq!(one.ask(1002, json!({}), Value::Null).await.code, 0);
    assert_eq!(two.is_told_of_master().await.0, "1");
    ensemble.stop().await;
}

/// It may be starting, and not know its own ID yet.
#[tokio::test(flavor = "multi_thread")]
async fn a_master_that_was_lost_earlier_is_not_told_of_its_successor() {
    let ensemble = Ensemble::start(3).await;
    let mut one = Broker::start_silent(1, &ensemble).await;
    let mut two = Broker::start_silent(2, &ensemble).await;
    one.joins().await;
    two.joins().await;
    one.ask(1002, json!({}), Value::Null).await;
    let both = |epoch: i32| json!({"syncStateSet": [1, 2], "syncStateSetEpoch": epoch});
    assert_eq!(one.ask(1001, json!({"masterBrokerId": "1", "masterEpoch": "1"}), both(1)).await.code, 0);
    for (broker, place) in [(&mut two, 1), (&mut one, 0)] {
        assert_eq!(broker.is_told_of_master().await.0, "1");
        broker.ask(904, json!({"heartbeatTimeoutMills": "1000"}), Value::Null).await;
        let alive = format!("/replicasInfoTable/b/inSyncReplicas/{place}/alive");
        wait_until("the broker counts as dead", async || {
            broker.ask(1006, json!({}), json!(["b"])).await.body.pointer(&alive).unwrap() != true
        })
        .await;
    }
    assert_eq!(one.ask(1002, json!({"brokerId": "-1"}), Value::Null).await.code, 2004);
    one.reset_connections().await;
    wait_until("its connection is closed", async || super::liveness::clients(&ensemble).len() == 1).await;
    // The leader must hear it during its wait for the lost master.
    two.connect(&ensemble).await;
    two.joins().await;
    assert_eq!(two.is_told_of_master().await, ("2".to_owned(), "3".to_owned()));
    one.connect(&ensemble).await;
    one.joins().await;
    assert_eq!(two.ask(1001, json!({"masterBrokerId": "2", "masterEpoch": "3"}), both(3)).await.code, 0);
    assert_eq!(one.ask(1002, json!({"designateElect": "true"}), Value::Null).await.code, 0);
    assert_eq!(one.is_told_of_master().await, ("1".to_owned(), "4".to_owned()));
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_master_has_its_own_time_and_is_told_of_its_successor() {
    let ensemble = Ensemble::start(3).await;
    let mut one = Broker::start_for(1, &ensemble, 6000).await;
    let mut two = Broker::start(2, &ensemble).await;
    one.joins().await;
    two.joins().await;
    one.ask(1002, json!({}), Value::Null).await;
    for broker in [&mut one, &mut two] {
        assert_eq!(broker.is_told_of_master().await.0, "1");
    }
    let in_sync = json!({"syncStateSet": [1, 2], "syncStateSetEpoch": 1});
    assert_eq!(one.ask(1001, json!({"masterBrokerId": "1", "masterEpoch": "1"}), in_sync).await.code, 0);
    let silent = std::time::Instant::now();
    one.is_heard_by_all(&ensemble).await;
    one.hangs();
    assert_eq!(two.is_told_of_master().await.0, "2");
    assert!(silent.elapsed().as_millis() > 5000, "{:?}", silent.elapsed());
    one.wakes_up();
    assert_eq!(one.is_told_of_master().await, ("2".to_owned(), "2".to_owned()));
    ensemble.stop().await;
}
