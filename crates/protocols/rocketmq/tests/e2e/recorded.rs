//! Recorded requests of real brokers and tools to a name server and a controller of RocketMQ 5.5.0. The members give the same
//! responses. `tests/recorded` has the frames.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::ensemble::Ensemble;
use super::{Client, Response, frame};

const NAME_SERVER: &str = include_str!("../recorded/name-server.jsonl");
const BROKER: &str = include_str!("../recorded/broker-start.jsonl");

/// The addresses of the recorded brokers and of the real controller.
const RECORDED: [&str; 5] =
    ["127.0.0.1:24020", "127.0.0.1:24021", "127.0.0.1:24030", "127.0.0.1:24031", "127.0.0.1:24042"];

fn lines(file: &str) -> impl Iterator<Item = Value> {
    file.lines().map(|line| serde_json::from_str(line).unwrap())
}

/// Addresses of this test in place of the recorded ones. They have the same length, so the frames stay whole.
struct Addresses(BTreeMap<&'static str, String>);

impl Addresses {
    fn new() -> Addresses {
        let addresses = RECORDED.map(|recorded| (recorded, test_kit::free_address()));
        assert!(addresses.iter().all(|(recorded, own)| recorded.len() == own.len()), "{addresses:?}");
        Addresses(addresses.into())
    }

    fn put(&self, text: &str) -> String {
        String::from_utf8(self.put_bytes(text.as_bytes().to_vec())).unwrap()
    }

    fn frame(&self, hex: &str) -> Vec<u8> {
        let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        self.put_bytes((0..hex.len()).step_by(2).map(byte).collect())
    }

    /// Goes over the bytes once: an address of this test may be another recorded one.
    fn put_bytes(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        let mut at = 0;
        while at < bytes.len() {
            let found = self.0.iter().find(|(recorded, _)| bytes[at..].starts_with(recorded.as_bytes()));
            if let Some((_, own)) = found {
                bytes[at..at + own.len()].copy_from_slice(own.as_bytes());
            }
            at += found.map_or(1, |(_, own)| own.len());
        }
        bytes
    }
}

/// The registration of a master with this address and the topics of a new broker.
pub(crate) fn registration(master: &str) -> Vec<u8> {
    let first = lines(NAME_SERVER).next().unwrap();
    let mut addresses = Addresses::new();
    addresses.0.insert(RECORDED[0], master.to_owned());
    addresses.frame(first["request"].as_str().unwrap())
}

/// Lists whose order says nothing, in one order.
fn sorted(mut body: Value) -> Value {
    if let Some(topics) = body.get_mut("topicList").and_then(Value::as_array_mut) {
        topics.sort_by_key(ToString::to_string);
    }
    body
}

/// A body as text. The real server writes numbers as keys without quotes.
fn body(text: &str) -> Value {
    if text.is_empty() {
        return Value::Null;
    }
    let quoted = (0..10).fold(text.to_owned(), |text, id| {
        text.replace(&format!("{{{id}:"), &format!("{{\"{id}\":")).replace(&format!(",{id}:"), &format!(",\"{id}\":"))
    });
    sorted(serde_json::from_str(&quoted).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_answers_as_the_real_name_server() {
    let ensemble = Ensemble::start(1).await;
    let mut client = ensemble.clients().await.remove(0);
    let addresses = Addresses::new();
    for line in lines(NAME_SERVER) {
        client.send(&addresses.frame(line["request"].as_str().unwrap())).await;
        let Response { code, remark, fields, body: found } = client.hear().await.unwrap();
        let expected = &line["answer_reads"];
        let expected_fields = expected["extFields"].as_object().cloned().unwrap_or_default();
        let expected_fields = addresses.put(&Value::Object(expected_fields).to_string());
        let expected_body = body(&addresses.put(expected["body"].as_str().unwrap()));
        assert_eq!(
            (json!(code), remark, fields.to_string(), sorted(found)),
            (expected["code"].clone(), expected["remark"].clone(), expected_fields, expected_body),
            "{}",
            line["what"]
        );
    }
    ensemble.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_answers_a_starting_broker_as_the_real_controller() {
    let ensemble = Ensemble::start(1).await;
    let mut client = ensemble.clients().await.remove(0);
    let addresses = Addresses::new();
    for line in lines(BROKER) {
        let request = &line["request"];
        let code = i32::try_from(request["code"].as_i64().unwrap()).unwrap();
        if code == 1001 {
            second_replica(&mut client).await;
        }
        let flag = i32::try_from(request["flag"].as_i64().unwrap()).unwrap();
        let fields: Value = serde_json::from_str(&addresses.put(&request["extFields"].to_string())).unwrap();
        client.send(&frame(code, flag, &fields, line["body"].as_str().unwrap().as_bytes())).await;
        if line["answer"].is_null() {
            continue;
        }
        let answer = client.hear().await.unwrap();
        assert_eq!(json!(answer.code), line["answer"]["code"], "{line}");
        let expected = line["answer"]["extFields"].as_object().cloned().unwrap_or_default();
        let expected: Value = serde_json::from_str(&addresses.put(&Value::Object(expected).to_string())).unwrap();
        if code == 1005 {
            // The names of the group and its members are the ensemble's own.
            let own = &ensemble.addresses()[0];
            assert_eq!(
                (&answer.fields["controllerLeaderAddress"], &answer.fields["isLeader"]),
                (&json!(own), &json!("true"))
            );
            assert_eq!(answer.fields["peers"], json!(format!("m1:{own};")));
            continue;
        }
        assert_eq!(answer.fields, expected, "{line}");
        if code != 103 {
            assert_eq!(answer.body, body(&addresses.put(line["answer_body"].as_str().unwrap_or_default())), "{line}");
        }
    }
    ensemble.stop().await;
}

/// The recorded master reports a slave whose own start is not recorded.
async fn second_replica(client: &mut Client) {
    let address = test_kit::free_address();
    let fields = json!({
        "clusterName": "C1", "brokerName": "bset", "appliedBrokerId": "2", "brokerId": "2", "brokerAddress": address,
        "registerCheckCode": format!("{address};1"),
    });
    for code in [1013, 1003] {
        assert_eq!(client.ask(code, fields.clone(), Value::Null).await.code, 0);
    }
}
