//! Registrations and routes on running members, with what brokers and clients of several versions send.

use conclave_rocketmq::FRONT_END;
use serde_json::{Value, json};
use test_kit::Cluster;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::ensemble::{Ensemble, TEST_TIMEOUT, wait_until};
use super::{Client, Response, frame};

/// A broker of these tests is an address and the fields of its requests. Its port accepts connections and answers nothing.
struct Broker {
    address: String,
    fields: Value,
    _port: TcpListener,
}

impl Broker {
    async fn new(set: &str, id: i64) -> Broker {
        let address = test_kit::free_address();
        let fields = json!({
            "clusterName": "C", "brokerName": set, "brokerId": id.to_string(), "brokerAddr": address,
            "enableActingMaster": "false",
        });
        Broker { _port: TcpListener::bind(&address).await.unwrap(), address, fields }
    }

    fn with(mut self, name: &str, value: Value) -> Broker {
        self.fields[name] = value;
        self
    }

    /// Registers these topics, always under the same version.
    async fn tell(&self, client: &mut Client, topics: Value) -> Response {
        let wrapper = json!({"dataVersion": {"counter": 3, "timestamp": 1}, "topicConfigTable": topics});
        client.ask(103, self.fields.clone(), json!({"topicConfigSerializeWrapper": wrapper})).await
    }

    /// Registers the topics `a` and `b`.
    async fn register(&self, client: &mut Client) -> Response {
        let answer = self.tell(client, json!({"a": {}, "b": {}})).await;
        assert_eq!(answer.code, 0, "{answer:?}");
        answer
    }
}

async fn start(keys: &[(&str, &str)]) -> (Ensemble, Client) {
    let ensemble = Ensemble::start_with(1, keys).await;
    let client = ensemble.clients().await.remove(0);
    (ensemble, client)
}

/// Null without a route.
async fn route(client: &mut Client, topic: &str) -> Value {
    client.ask(105, json!({"topic": topic}), Value::Null).await.body
}

async fn topics(client: &mut Client) -> Value {
    client.ask(206, json!({}), Value::Null).await.body["topicList"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_under_a_known_version_get_routes_and_a_repetition_costs_no_entry() {
    let (ensemble, mut client) = start(&[]).await;
    let master = Broker::new("s", 0).await;
    let slave = Broker::new("s", 1).await;
    let parts = [json!({"a": {}, "b": {}}), json!({"c": {}}), json!({"d": {}, "e": {}})];
    for part in &parts {
        assert_eq!(master.tell(&mut client, part.clone()).await.code, 0);
    }
    slave.register(&mut client).await;
    assert_eq!(topics(&mut client).await, json!(["a", "b", "c", "d", "e"]));

    assert_eq!(client.ask(205, json!({"brokerName": "s"}), Value::Null).await.code, 0);
    let index = ensemble.settled().await;
    for part in parts {
        assert_eq!(master.tell(&mut client, part).await.code, 0);
    }
    assert_eq!(slave.tell(&mut client, json!({"of-the-slave": {}})).await.code, 0);
    assert_eq!(ensemble.settled().await, index);
    assert_eq!(route(&mut client, "a").await["queueDatas"][0]["perm"], 4, "a tool took the permission");

    master.tell(&mut client, json!({"c": {"readQueueNums": 32}})).await;
    assert_eq!(route(&mut client, "c").await["queueDatas"][0]["readQueueNums"], 32);
    ensemble.stop().await;
}

/// Sends a header as it is, and returns the body of the answer as text.
async fn raw(client: &mut Client, encoding: u8, header: &[u8]) -> String {
    let length = u32::try_from(header.len()).unwrap();
    let frame = [&(length + 4).to_be_bytes()[..], &[encoding], &length.to_be_bytes()[1..], header].concat();
    client.stream.write_all(&frame).await.unwrap();
    let answer = async {
        let mut answer = vec![0; client.stream.read_u32().await.unwrap() as usize - 4];
        let header = client.stream.read_u32().await.unwrap() as usize;
        client.stream.read_exact(&mut answer).await.unwrap();
        String::from_utf8(answer.split_off(header)).unwrap()
    };
    timeout(TEST_TIMEOUT, answer).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn old_clients_get_broker_ids_without_quotes() {
    let (ensemble, mut client) = start(&[]).await;
    let master = Broker::new("7", 0).await;
    let slave = Broker::new("7", 1).await;
    master.register(&mut client).await;
    slave.register(&mut client).await;
    let master = &master.address;
    let slave = &slave.address;
    let bare = format!(r#""brokerAddrs":{{0:"{master}",1:"{slave}"}},"brokerName":"7""#);
    let quoted = format!(r#""brokerAddrs":{{"0":"{master}","1":"{slave}"}},"brokerName":"7""#);
    let cases = [
        (317, Value::Null, &bare),
        (401, Value::Null, &quoted),
        (400, json!("false"), &bare),
        (317, json!("TRUE"), &quoted),
        (317, json!(true), &quoted),
    ];
    for (version, strict, expected) in cases {
        let fields = json!({"topic": "a", "acceptStandardJsonOnly": strict});
        let header = json!({"code": 105, "version": version, "extFields": fields}).to_string();
        let body = raw(&mut client, 0, header.as_bytes()).await;
        assert!(body.contains(expected), "{header}: {body}");
    }
    for (version, expected) in [(317_i16, &bare), (401, &quoted)] {
        let header = [&[0, 105, 9][..], &version.to_be_bytes(), &[0; 12], b"\0\0\0\x0c\0\x05topic\0\0\0\x01a"].concat();
        let body = raw(&mut client, 1, &header).await;
        assert!(body.contains(expected), "binary header of {version}: {body}");
    }
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn numbers_and_booleans_in_fields_are_read_as_their_text() {
    let (ensemble, mut client) = start(&[]).await;
    let key = json!({"namespace": "n", "key": "12"});
    for (value, text) in [(json!(-3), "-3"), (json!(1.5), "1.5"), (json!(false), "false"), (json!("\"é\n"), "\"é\n")]
    {
        assert_eq!(client.ask(100, json!({"namespace": "n", "key": 12, "value": value}), Value::Null).await.code, 0);
        assert_eq!(client.ask(101, key.clone(), Value::Null).await.fields["value"], text);
    }
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_odd_topic_takes_no_other_topic_along() {
    let (ensemble, mut client) = start(&[]).await;
    let broker = Broker::new("s", 0).await;
    let odd = json!({
        "negative": {"writeQueueNums": -1}, "huge": {"perm": 1_u64 << 31}, "word": {"readQueueNums": "x"}, "none": null,
        "": {}, "n".repeat(1025): {},
    });
    assert_eq!(broker.tell(&mut client, odd).await.code, 0);
    assert_eq!(topics(&mut client).await, json!(["negative"]));
    assert_eq!(route(&mut client, "negative").await["queueDatas"][0]["writeQueueNums"], -1);

    let queues = json!({"brokerName": "s", "perm": 6, "readQueueNums": -2, "writeQueueNums": 1});
    assert_eq!(client.ask(217, json!({"topic": "single"}), json!({"queueDatas": [queues]})).await.code, 0);
    assert_eq!(route(&mut client, "single").await["queueDatas"][0]["readQueueNums"], -2);
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_negative_or_unreadable_broker_id_is_never_the_master() {
    let (ensemble, mut client) = start(&[]).await;
    let master = Broker::new("s", 0).await;
    let undecided = Broker::new("s", -1).await;
    master.register(&mut client).await;
    undecided.register(&mut client).await;
    let unreadable = [
        ("brokerId", Value::Null),
        ("brokerId", json!("one")),
        ("brokerId", json!("9223372036854775808")),
        ("bodyCrc32", json!("x")),
        ("heartbeatTimeoutMillis", json!("1.5")),
    ];
    for (field, value) in unreadable {
        let answer = Broker::new("s", 0).await.with(field, value).tell(&mut client, json!({})).await;
        assert!(answer.code == 1 && answer.remark.as_str().unwrap().contains(field), "{answer:?}");
    }
    assert_eq!(client.ask(322, master.fields.clone(), json!({"counter": "x"})).await.code, 1);
    let addresses = json!({"-1": undecided.address, "0": master.address});
    assert_eq!(route(&mut client, "a").await["brokerDatas"][0]["brokerAddrs"], addresses);
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_broker_leaves_the_routes_with_its_last_connection() {
    let (ensemble, mut client) = start(&[("rocketmq.disconnect_timeout", "1s")]).await;
    let mut bystander = ensemble.clients().await.remove(0);
    let remaining = Broker::new("u", 0).await;
    remaining.register(&mut bystander).await;
    // The brokers of a container share a connection. Their leases last longer than this waits.
    let mut shared = ensemble.clients().await.remove(0);
    let brokers = [Broker::new("s", 0).await, Broker::new("t", 0).await];
    for broker in &brokers {
        broker.register(&mut shared).await;
    }
    drop(shared);
    wait_until("their routes end", async || route(&mut client, "a").await["brokerDatas"][0]["brokerName"] == "u").await;
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn brokers_that_all_vanish_together_keep_their_routes() {
    let (ensemble, mut client) = start(&[("rocketmq.disconnect_timeout", "1s")]).await;
    let mut shared = ensemble.clients().await.remove(0);
    let brokers = [Broker::new("s", 0).await, Broker::new("t", 0).await];
    for broker in &brokers {
        broker.register(&mut shared).await;
    }
    drop(shared);
    wait_until("both are suspected", async || ensemble.view().summary().count("suspected_brokers") == 2).await;
    // This lease begins later, and is longer than the disconnect timeout.
    let later = Broker::new("u", 0).await.with("heartbeatTimeoutMillis", json!("1500"));
    later.register(&mut client).await;
    wait_until("its route ends", async || !route(&mut client, "a").await.to_string().contains(&later.address)).await;
    assert_eq!(route(&mut client, "a").await["brokerDatas"].as_array().unwrap().len(), 2);
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_broker_stays_while_another_member_has_its_connection() {
    let ensemble = Ensemble::start_with(3, &[("rocketmq.disconnect_timeout", "100s")]).await;
    let mut clients = ensemble.clients().await;
    let broker = Broker::new("s", 0).await;
    for client in &mut clients {
        broker.register(client).await;
    }
    let index = ensemble.settled().await;
    clients.pop();
    // One entry for the suspicion, and one for the objection.
    wait_until("two more entries", async || ensemble.settled().await >= index + 2).await;
    let index = ensemble.settled().await;
    assert_eq!(route(&mut clients[0], "a").await["brokerDatas"][0]["brokerAddrs"]["0"], broker.address);
    broker.register(&mut clients[0]).await;
    assert_eq!(ensemble.settled().await, index, "the broker's row is as before");
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn routes_tell_zones_and_a_client_may_ask_for_one() {
    let (ensemble, mut client) = start(&[]).await;
    for (set, id, zone) in [("s", 0, "east"), ("t", 0, "west"), ("u", 1, "west"), ("v", 0, "")] {
        Broker::new(set, id).await.with("__ZONE_NAME", json!(zone)).register(&mut client).await;
    }
    assert_eq!(route(&mut client, "a").await["brokerDatas"][0]["zoneName"], "east");
    for (mode, expected) in [(true, "su"), (false, "stuv")] {
        let fields = json!({"topic": "a", "__ZONE_MODE": mode.to_string(), "__ZONE_NAME": "East"});
        let route = client.ask(105, fields, Value::Null).await.body;
        for list in ["brokerDatas", "queueDatas"] {
            let sets = route[list].as_array().unwrap().iter().map(|set| set["brokerName"].as_str().unwrap());
            assert_eq!(sets.collect::<String>(), expected, "a set without a master is in every zone");
        }
    }
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_set_with_an_acting_master_is_read_only_until_its_master_is_back() {
    for (setting, shown_id) in [("false", "1"), ("true", "0")] {
        let (ensemble, mut client) = start(&[("rocketmq.acting_master", setting)]).await;
        let master = Broker::new("s", 0).await.with("enableActingMaster", json!("true"));
        let slave = Broker::new("s", 1).await.with("enableActingMaster", json!("true"));
        let members = "rmq_sys_SYNC_BROKER_MEMBER_s";
        master.tell(&mut client, json!({"a": {}, members: {}})).await;
        slave.register(&mut client).await;
        assert_eq!(client.ask(104, master.fields.clone(), Value::Null).await.code, 0);
        let without = route(&mut client, "a").await;
        assert_eq!(without["queueDatas"][0]["perm"], 4);
        assert_eq!(without["brokerDatas"][0]["brokerAddrs"], json!({shown_id: slave.address}));
        assert_eq!(route(&mut client, members).await["brokerDatas"][0]["brokerAddrs"], json!({"1": slave.address}));
        master.register(&mut client).await;
        assert_eq!(route(&mut client, "a").await["queueDatas"][0]["perm"], 6);
        ensemble.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lists_of_topics_can_be_forbidden() {
    for (key, forbidden) in [("rocketmq.list_all_topics", &[206][..]), ("rocketmq.list_topics", &[224, 311, 312, 313])]
    {
        let (ensemble, mut client) = start(&[(key, "false")]).await;
        for code in [206, 224, 304, 311, 312, 313] {
            let answer = client.ask(code, json!({"cluster": "C"}), Value::Null).await;
            assert_eq!(answer.code, i64::from(forbidden.contains(&code)), "{key}, request {code}");
        }
        ensemble.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registration_deletes_the_topics_that_it_lacks_if_that_is_wanted() {
    let (ensemble, mut client) = start(&[("rocketmq.delete_topics_with_registration", "true")]).await;
    let master = Broker::new("s", 0).await;
    let slave = Broker::new("s", 1).await;
    master.tell(&mut client, json!({"a": {}, "b": {}, "c": {}, "d": {}})).await;
    master.tell(&mut client, json!({"e": {}})).await;
    slave.register(&mut client).await;
    assert_eq!(topics(&mut client).await, json!(["a", "b", "c", "d", "e"]));
    master.tell(&mut client, json!({"a": {}, "b": {}, "c": "unreadable"})).await;
    assert_eq!(topics(&mut client).await, json!(["a", "b", "c"]));
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn brokers_learn_the_order_of_queues_unless_that_is_off_and_old_ones_get_no_empty_table() {
    for (setting, expected) in [("true", json!({"table": {"a": "s:4"}})), ("false", Value::Null)] {
        let (ensemble, mut client) = start(&[("rocketmq.order_to_brokers", setting)]).await;
        let old = Broker::new("s", 0).await.with("enableActingMaster", Value::Null);
        assert_eq!(old.register(&mut client).await.body, Value::Null);
        client.ask(100, json!({"namespace": "ORDER_TOPIC_CONFIG", "key": "a", "value": "s:4"}), Value::Null).await;
        assert_eq!(old.register(&mut client).await.body, expected);
        ensemble.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_one_way_request_waits_for_a_leader_although_its_client_has_closed() {
    const ONE_WAY: i32 = 2;
    let [member, other] = Cluster::of(2).serving(&FRONT_END, &[]).start_array().await;
    let mut client = Client::of(&member.address(0)).await;
    let other = other.stop().await;
    member.until_alone().await;

    let fields = json!({"namespace": "n", "key": "k", "value": "v"});
    client.send(&frame(100, ONE_WAY, &fields, b"")).await;
    client.stream.shutdown().await.unwrap();
    assert_eq!(client.hear().await, None);

    let _other = other.start().await;
    member.until_ready().await;
    let is_stored = async || Client::of(&member.address(0)).await.ask(101, fields.clone(), Value::Null).await.code == 0;
    wait_until("the value", is_stored).await;
}
