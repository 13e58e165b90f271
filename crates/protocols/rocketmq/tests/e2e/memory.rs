//! Large requests and answers on a running member: what they are charged, and what goes on beside them.

use node::{Limits, ProtocolId};
use serde_json::{Value, json};
use test_kit::patient_limits;
use tokio::io::AsyncWriteExt as _;

use super::broker::Broker;
use super::ensemble::{Ensemble, wait_until};
use super::{Client, frame};

const ROCKETMQ: ProtocolId = ProtocolId(9);
const BUDGET: usize = 8 << 20;

async fn start(keys: &[(&str, &str)]) -> (Ensemble, Client) {
    let ensemble = Ensemble::start_within(1, keys, Limits { client_memory_bytes: BUDGET, ..patient_limits() }).await;
    let client = ensemble.clients().await.remove(0);
    (ensemble, client)
}

fn held(ensemble: &Ensemble) -> node::MemoryUse {
    ensemble.handle().memory().uses()[&ROCKETMQ]
}

fn broker(address: &str) -> Value {
    json!({"clusterName": "C", "brokerName": "s", "brokerId": "0", "brokerAddr": address})
}

/// Topics with names of 100 bytes.
fn topics(count: usize) -> Value {
    let table: serde_json::Map<_, _> = (0..count).map(|n| (format!("{n:0100}"), json!({}))).collect();
    json!({"topicConfigSerializeWrapper": {"topicConfigTable": table}})
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_set_registers_loses_its_permission_and_leaves() {
    const COUNT: usize = 5000;
    let (ensemble, mut client) = start(&[("rocketmq.delete_topics_with_registration", "true")]).await;
    let broker = broker(&test_kit::free_address());
    // Its answer needs memory of its own, behind a request that is larger than the share of the connection.
    let order = json!({"namespace": "ORDER_TOPIC_CONFIG", "key": "a", "value": "s:4;".repeat(30_000)});
    assert_eq!(client.ask(100, order.clone(), Value::Null).await.code, 0);
    assert_eq!(client.ask(101, order.clone(), Value::Null).await.fields["value"], order["value"]);
    for count in [COUNT + 9, COUNT] {
        assert_eq!(client.ask(103, broker.clone(), topics(count)).await.body["table"]["a"], order["value"]);
    }
    let index = ensemble.settled().await;
    for _ in 0..2 {
        assert_eq!(client.ask(103, broker.clone(), topics(COUNT)).await.code, 0);
    }
    assert_eq!(ensemble.settled().await, index);
    assert_eq!(client.ask(206, json!({}), Value::Null).await.body["topicList"].as_array().unwrap().len(), COUNT);
    assert_eq!(client.ask(205, broker.clone(), Value::Null).await.fields["wipeTopicCount"], COUNT.to_string());
    assert_eq!(client.ask(104, broker, Value::Null).await.code, 0);
    assert_eq!(client.ask(206, json!({}), Value::Null).await.body["topicList"], json!([]));
    wait_until("the memory is released", async || held(&ensemble).bytes == 0).await;
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registration_beyond_the_limit_keeps_its_broker_and_tells_the_key() {
    let (ensemble, mut client) = start(&[("rocketmq.topics", "10")]).await;
    let broker = broker(&test_kit::free_address());
    let answer = client.ask(103, broker.clone(), topics(5000)).await;
    assert!(answer.code == 1 && answer.remark.as_str().unwrap().contains("rocketmq.topics = 10"), "{answer:?}");
    assert!(ensemble.handle().limit_refusals().iter().any(|refusal| refusal.limit == "rocketmq.topics"));
    assert_eq!(client.ask(206, json!({}), Value::Null).await.body["topicList"].as_array().unwrap().len(), 10);
    assert_eq!(client.ask(322, broker, json!({})).await.fields["changed"], "false", "the last part has arrived");
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn half_sent_requests_stay_within_the_budget_and_small_ones_go_on() {
    const CLIENTS: u64 = 24;
    let (ensemble, mut bystander) = start(&[("rocketmq.receive_timeout", "1000s")]).await;
    let request = frame(103, 0, &json!({}), &vec![b' '; 256 << 10]);
    let mut clients = Vec::new();
    for _ in 0..CLIENTS {
        let mut client = ensemble.clients().await.remove(0);
        client.send(&request[..1000]).await;
        clients.push(client);
    }
    assert_eq!(bystander.ask(106, json!({}), Value::Null).await.code, 0);
    // Each is charged three times its size, and half of the budget is open to them.
    wait_until("clients wait for memory", async || held(&ensemble).waits == CLIENTS - 5).await;
    assert!(held(&ensemble).bytes <= BUDGET / 2);
    assert_eq!(bystander.ask(103, broker(&test_kit::free_address()), topics(2)).await.code, 0);
    // All of them are served in the end.
    let mut served = tokio::task::JoinSet::new();
    for mut client in clients {
        let rest = request[1000..].to_vec();
        served.spawn(async move {
            client.send(&rest).await;
            client.hear().await.unwrap().code
        });
    }
    assert!(served.join_all().await.iter().all(|code| *code == 1));
    wait_until("the memory is released", async || held(&ensemble).bytes == 0).await;
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_half_sent_request_has_a_deadline() {
    let (ensemble, small) = start(&[("rocketmq.receive_timeout", "1s")]).await;
    let mut clients = [small, ensemble.clients().await.remove(0)];
    for (client, bytes) in clients.iter_mut().zip([100, 100_000]) {
        client.send(&frame(103, 0, &json!({}), &vec![b' '; bytes])[..bytes]).await;
    }
    // The idle timeout is longer than this waits.
    for mut client in clients {
        assert_eq!(client.hear().await, None);
    }
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_never_reads_holds_its_share_at_most() {
    let (ensemble, mut bystander) = start(&[("rocketmq.receive_timeout", "1000s")]).await;
    let setting = json!({"namespace": "n", "key": "k", "value": "v".repeat(200_000)});
    assert_eq!(bystander.ask(100, setting, Value::Null).await.code, 0);
    let mut deaf = ensemble.clients().await.remove(0);
    deaf.stream.write_all(&frame(219, 0, &json!({"namespace": "n"}), b"").repeat(200)).await.unwrap();
    wait_until("a client waits for memory", async || held(&ensemble).waits > 0).await;
    assert_eq!(bystander.ask(219, json!({"namespace": "n"}), Value::Null).await.code, 0);
    // Its share, its small messages, and the answer that the bystander has just got.
    assert!(held(&ensemble).bytes <= BUDGET / 8 + (64 << 10) + 250_000, "{:?}", held(&ensemble));
    drop(deaf);
    wait_until("the memory is released", async || held(&ensemble).bytes == 0).await;
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_stays_alive_while_its_heartbeats_wait_behind_a_request_without_memory() {
    let (ensemble, mut client) = start(&[("rocketmq.receive_timeout", "1000s")]).await;
    let member = ensemble.handle();
    let broker = broker(&test_kit::free_address());
    assert_eq!(client.ask(103, broker.clone(), topics(2)).await.code, 0);
    assert_eq!(client.ask(322, broker.clone(), json!({})).await.code, 0);
    let all = member.connection(ProtocolId(1)).share().charge(BUDGET);
    let large = frame(103, 0, &broker, topics(3000).to_string().as_bytes());
    client.send(&large[..1000]).await;
    wait_until("a client waits for memory", async || held(&ensemble).waits > 0).await;
    // Only a renewal gives a lease more time than it had before. The third one is not that of an earlier request.
    let lease = member.view().leases().next().unwrap().0;
    let mut renewals = 0;
    let mut before = u64::MAX;
    wait_until("three renewals", async || {
        let left = member.remaining(lease).await.unwrap().unwrap().ttl_milliseconds;
        renewals += u32::from(left > std::mem::replace(&mut before, left));
        renewals == 3
    })
    .await;
    drop(all);
    client.send(&large[1000..]).await;
    assert_eq!(client.hear().await.unwrap().code, 0);
    ensemble.stop().await;
}

/// The master's registration may need that memory.
#[tokio::test(flavor = "multi_thread")]
async fn a_slave_that_waits_for_its_master_holds_no_memory_for_its_registration() {
    const COUNT: usize = 2000;
    let (ensemble, _) = start(&[]).await;
    let mut one = Broker::start(1, &ensemble).await;
    let mut two = Broker::start(2, &ensemble).await;
    one.joins().await;
    two.joins().await;
    assert_eq!(one.ask(1002, json!({}), Value::Null).await.fields["masterBrokerId"], "1");
    let registers = async {
        wait_until("the slave is listed", async || {
            one.ask(901, json!({}), Value::Null).await.body["brokerMemberGroup"]["brokerAddrs"]["2"].is_string()
        })
        .await;
        // The names of the topics alone take this much.
        wait_until("the memory is released", async || held(&ensemble).bytes < COUNT * 100).await;
        one.ask(103, json!({"brokerId": "0", "haServerAddr": "127.0.0.1:1"}), topics(2)).await
    };
    let (slave, master) = tokio::join!(two.ask(103, json!({}), topics(COUNT)), registers);
    assert_eq!((master.code, slave.code), (0, 0));
    assert_eq!(slave.fields["haServerAddr"], "127.0.0.1:1", "the slave still waited when its memory was free");
    ensemble.stop().await;
}
