//! The protocol on running members: frames that real brokers and a real name server exchanged, and brokers that die.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]
#![allow(clippy::needless_pass_by_value, reason = "JSON is written where it is used")]

mod broker;
mod controller;
mod ensemble;
mod liveness;
mod memory;
mod name_server;
mod recorded;

use bytes::BytesMut;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use broker::Broker;
use ensemble::{Ensemble, TEST_TIMEOUT, wait_until};

/// What an answer says.
#[derive(Debug, PartialEq)]
struct Response {
    code: i64,
    remark: Value,
    fields: Value,
    body: Value,
}

/// A connection to a member.
struct Client {
    stream: TcpStream,
    input: BytesMut,
}

/// A request as a frame.
fn frame(code: i32, flag: i32, fields: &Value, body: &[u8]) -> Vec<u8> {
    let header =
        json!({"code": code, "flag": flag, "language": "JAVA", "opaque": 7, "version": 513, "extFields": fields});
    let header = header.to_string();
    let length = |bytes: usize| u32::try_from(bytes).unwrap().to_be_bytes();
    [&length(4 + header.len() + body.len()), &length(header.len()), header.as_bytes(), body].concat()
}

impl Client {
    async fn of(address: &str) -> Client {
        Client { stream: TcpStream::connect(address).await.unwrap(), input: BytesMut::new() }
    }

    async fn send(&mut self, frame: &[u8]) {
        self.stream.write_all(frame).await.unwrap();
    }

    /// The next answer; none if the member closes the connection.
    async fn hear(&mut self) -> Option<Response> {
        let heard = async {
            loop {
                let length = self.input.first_chunk().map(|length| u32::from_be_bytes(*length) as usize);
                if let Some(length) = length.filter(|length| self.input.len() >= 4 + length) {
                    return Some(read(&self.input.split_to(4 + length)));
                }
                if self.stream.read_buf(&mut self.input).await.unwrap_or(0) == 0 {
                    return None;
                }
            }
        };
        timeout(TEST_TIMEOUT, heard).await.unwrap()
    }

    async fn ask(&mut self, code: i32, fields: Value, body: Value) -> Response {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        self.send(&frame(code, 0, &fields, body.as_bytes())).await;
        self.hear().await.unwrap()
    }
}

/// An answer's frame.
fn read(frame: &[u8]) -> Response {
    let header = u32::from_be_bytes(frame[4..8].try_into().unwrap()) as usize;
    let (header, body) = frame[8..].split_at(header);
    let header: Value = serde_json::from_slice(header).unwrap();
    let body = if body.is_empty() { Value::Null } else { serde_json::from_slice(body).unwrap() };
    let fields = header.get("extFields").cloned().unwrap_or_else(|| json!({}));
    Response { code: header["code"].as_i64().unwrap(), remark: header["remark"].clone(), fields, body }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_route_is_known_on_all_members_costs_the_log_one_entry_and_survives_a_restart() {
    let mut ensemble = Ensemble::start(3).await;
    let master = test_kit::free_address();
    let mut clients = ensemble.clients().await;
    let register = recorded::registration(&master);
    for client in &mut clients {
        client.send(&register).await;
        assert_eq!(client.hear().await.unwrap().code, 0);
    }
    let index = ensemble.settled().await;
    for client in &mut clients {
        client.send(&register).await;
        assert_eq!(client.hear().await.unwrap().code, 0);
    }
    assert_eq!(ensemble.settled().await, index, "an unchanged registration costs no entry");
    let route = clients[0].ask(105, json!({"topic": "TBW102"}), Value::Null).await;
    assert_eq!(route.body["brokerDatas"][0]["brokerAddrs"], json!({"0": master}));

    // The members stop before their clients, so no broken connection is the broker's.
    ensemble.restart().await;
    for mut client in ensemble.clients().await {
        assert_eq!(client.ask(105, json!({"topic": "TBW102"}), Value::Null).await, route);
    }
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn garbage_closes_its_connection_alone() {
    let ensemble = Ensemble::start(1).await;
    let mut bystander = ensemble.clients().await.remove(0);
    let length = |bytes: u32| bytes.to_be_bytes();
    let garbage: [&[u8]; 6] = [
        b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
        &[length(u32::MAX), length(0)].concat(),
        &[length(0)].concat(),
        &[length(4), length(1000)].concat(),
        &[&length(6)[..], &length(2), b"{}"].concat(),
        &[&length(7)[..], &[1, 0, 0, 3], &[0, 105, 0]].concat(),
    ];
    for garbage in garbage {
        let mut client = ensemble.clients().await.remove(0);
        client.send(garbage).await;
        assert_eq!(client.hear().await, None, "{garbage:?}");
        assert_eq!(bystander.ask(106, json!({}), Value::Null).await.code, 0);
    }
    // A body that cannot be read is refused, and the connection goes on.
    let fields =
        json!({"brokerName": "b", "clusterName": "C", "brokerAddr": test_kit::free_address(), "brokerId": "0"});
    bystander.send(&frame(103, 0, &fields, b"{1:")).await;
    assert_eq!(bystander.hear().await.unwrap().code, 1);
    assert_eq!(bystander.ask(106, json!({}), Value::Null).await.body["brokerAddrTable"], json!({}));
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_master_is_replaced_and_a_reset_connection_replaces_nobody() {
    let ensemble = Ensemble::start(3).await;
    let mut one = Broker::start(1, &ensemble).await;
    let mut two = Broker::start(2, &ensemble).await;
    one.joins().await;
    two.joins().await;
    let elected = one.ask(1002, json!({"designateElect": "false"}), Value::Null).await;
    assert_eq!((elected.code, &elected.fields["masterBrokerId"]), (0, &json!("1")));
    assert_eq!(two.is_told_of_master().await, ("1".to_owned(), "1".to_owned()));
    let fields = json!({"masterBrokerId": "1", "masterEpoch": "1"});
    let altered = one.ask(1001, fields, json!({"syncStateSet": [1, 2], "syncStateSetEpoch": 1})).await;
    assert_eq!(altered.fields["newSyncStateSetEpoch"], "2");

    // Each member looks whether the port still answers, and leaves the master alone.
    one.reset_connections().await;
    for _ in 0..3 {
        one.is_examined().await;
    }
    one.connect(&ensemble).await;
    assert_eq!(one.ask(1004, json!({}), Value::Null).await.fields["masterEpoch"], "1");

    two.is_heard_by_all(&ensemble).await;
    one.dies().await;
    assert_eq!(two.is_told_of_master().await, ("2".to_owned(), "2".to_owned()));
    let replicas = two.ask(1006, json!({}), json!(["b", "unknown"])).await;
    let set = &replicas.body["replicasInfoTable"]["b"];
    assert_eq!((&set["masterBrokerId"], &set["inSyncReplicas"][0]["alive"]), (&json!(2), &json!(true)));
    assert_eq!(set["notInSyncReplicas"][0]["alive"], json!(false));
    ensemble.stop().await;
}

/// The system accepts connections for a stopped process, so only an answer proves that a broker works.
#[tokio::test(flavor = "multi_thread")]
async fn a_master_that_accepts_connections_and_answers_nothing_is_replaced() {
    // The slave counts as silent after a stall of two thirds of this time.
    let ensemble = Ensemble::start_with(3, &[("rocketmq.probe_after", "9s")]).await;
    let mut one = Broker::start(1, &ensemble).await;
    let mut two = Broker::start(2, &ensemble).await;
    one.joins().await;
    two.joins().await;
    one.ask(1002, json!({}), Value::Null).await;
    assert_eq!(two.is_told_of_master().await.0, "1");
    one.ask(
        1001,
        json!({"masterBrokerId": "1", "masterEpoch": "1"}),
        json!({"syncStateSet": [1, 2], "syncStateSetEpoch": 1}),
    )
    .await;
    one.hangs();
    // The lease of its heartbeats lasts longer than this waits.
    assert_eq!(two.is_told_of_master().await, ("2".to_owned(), "2".to_owned()));
    ensemble.stop().await;
}

/// Slaves learn only here where to get messages, and ask again after 30 seconds.
#[tokio::test(flavor = "multi_thread")]
async fn a_slave_that_registers_before_its_new_master_is_told_where_it_is() {
    let ensemble = Ensemble::start(3).await;
    let mut one = Broker::start(1, &ensemble).await;
    let mut two = Broker::start(2, &ensemble).await;
    one.joins().await;
    two.joins().await;
    one.ask(1002, json!({}), Value::Null).await;
    let topics = json!({"topicConfigSerializeWrapper": {"topicConfigTable": {"T": {}, "U": {}}}});
    let registers = async {
        let in_route = |answer: Response| answer.body["brokerMemberGroup"]["brokerAddrs"]["2"].is_string();
        while !in_route(one.ask(901, json!({}), Value::Null).await) {}
        one.ask(103, json!({"brokerId": "0", "haServerAddr": "127.0.0.1:1"}), topics.clone()).await
    };
    let (slave, master) = tokio::join!(two.ask(103, json!({}), topics.clone()), registers);
    assert_eq!((slave.code, &slave.fields["haServerAddr"]), (0, &json!("127.0.0.1:1")));
    assert_eq!((master.code, master.fields), (0, json!({})));
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_without_a_majority_names_no_leader_of_the_controllers() {
    let mut ensemble = Ensemble::start(3).await;
    ensemble.settled().await;
    ensemble.isolate_leader().await;
    let member = ensemble.handle();
    let mut client = ensemble.clients().await.remove(0);
    let fields = loop {
        wait_until("the confirmation ends", async || !member.is_confirmed_leader()).await;
        let fields = client.ask(1005, json!({}), Value::Null).await.fields;
        // A member that notices its own stall lets the last confirmation count for longer.
        if !member.is_confirmed_leader() {
            break fields;
        }
    };
    assert_eq!((&fields["isLeader"], &fields["controllerLeaderAddress"]), (&json!("false"), &Value::Null));
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_a_leader_answers_routes_and_then_sends_the_client_on() {
    let mut ensemble = Ensemble::start(3).await;
    ensemble.settled().await;
    ensemble.isolate_leader().await;
    wait_until("the member has no leader", async || !ensemble.handle().status().can_read).await;
    let mut client = ensemble.clients().await.remove(0);
    assert_eq!(client.ask(105, json!({"topic": "T"}), Value::Null).await.code, 17);
    assert_eq!(client.hear().await, None);
    ensemble.stop().await;
}
