//! The writes and checks of each protocol and of placement. Each function first writes data that stay as the old version wrote them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpStream;
use std::sync::{Arc, Mutex};

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::kafka::stand_in::ControllerClient;
use conclave_e2e::redis::{self, ReplicaSet, Reply};
use conclave_e2e::{WAIT_TIMEOUT, admin, eureka, nacos};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{BrokerHeartbeatRequest, CreateTopicsRequest, TopicName};
use serde_json::{Value, json};

use super::writer::{Check, Write};
use crate::bench::neighbours::cluster::{connect, exchange};
use crate::bench::neighbours::rocketmq::{Broker, PUT_KV_CONFIG, VERSION, frame, succeed};
use crate::storm::zookeeper::clients::Observer;

/// The TTL of data that nobody renews: longer than a run.
const TTL_SECONDS: u64 = 86_400;

/// The name of an item. Where it has a value, that is its name too.
fn item(number: u64) -> String {
    format!("item-{number}")
}

/// Fails unless `found` has the first `count` items.
fn has_items<'a>(found: impl IntoIterator<Item = &'a str>, count: u64) -> anyhow::Result<()> {
    let found: BTreeSet<&str> = found.into_iter().collect();
    let lost: Vec<String> = (0..count).map(item).filter(|item| !found.contains(item.as_str())).collect();
    ensure!(lost.is_empty(), "{} of {count} acknowledged writes are missing: {lost:?}", lost.len());
    Ok(())
}

/// One call of etcd's JSON gateway.
fn gateway(member: &Member, path: &str, request: &Value) -> anyhow::Result<Value> {
    let (code, body) = admin::post(&member.etcd, &format!("/v3/{path}"), &request.to_string())?;
    ensure!(code == 200, "{path}: {code} {body}");
    Ok(serde_json::from_str(&body)?)
}

/// The lease `"0"` is none.
fn put(member: &Member, key: &str, value: &str, lease: &str) -> anyhow::Result<()> {
    let [key, value] = [key, value].map(|text| BASE64_STANDARD.encode(text));
    gateway(member, "kv/put", &json!({"key": key, "value": value, "lease": lease})).map(drop)
}

/// The keys below a folder, without it, and their values.
fn range(member: &Member, folder: &str) -> anyhow::Result<BTreeMap<String, String>> {
    let [key, end] = ['/', '0'].map(|last| BASE64_STANDARD.encode(format!("{folder}{last}")));
    let answer = gateway(member, "kv/range", &json!({"key": key, "range_end": end}))?;
    let text =
        |field: &Value| anyhow::Ok(String::from_utf8(BASE64_STANDARD.decode(field.as_str().unwrap_or_default())?)?);
    let pairs = answer["kvs"].as_array().into_iter().flatten();
    pairs.map(|pair| Ok((text(&pair["key"])?.split_off(folder.len() + 1), text(&pair["value"])?))).collect()
}

/// Keys. The leases and watches are those of [`super::clients`].
pub(super) fn etcd() -> (Write, Check) {
    let write = |member: &Member, number| put(member, &format!("upgrade/{}", item(number)), &item(number), "0");
    let check = |member: &Member, count| has_items(range(member, "upgrade")?.values().map(String::as_str), count);
    (Box::new(write), Box::new(check))
}

/// Nodes. The sessions and watches are those of [`super::clients`].
pub(super) fn zookeeper(first: &Member) -> anyhow::Result<(Write, Check)> {
    let observer = |member: &Member| Observer::new(std::slice::from_ref(&member.zookeeper));
    observer(first)?.create("/upgrade", 0)?;
    let write = move |member: &Member, number| {
        let mut client = observer(member)?;
        client.create(&format!("/upgrade/{}", item(number)), 0).or_else(|error| {
            // An attempt whose answer was lost may have created it.
            if client.children("/upgrade")?.contains(&item(number)) { Ok(()) } else { Err(error) }
        })
    };
    let check = move |member: &Member, count| {
        has_items(observer(member)?.children("/upgrade")?.iter().map(String::as_str), count)
    };
    Ok((Box::new(write), Box::new(check)))
}

/// A broker that keeps its epoch, and topics. Only the active controller answers, so the check asks all members.
pub(super) fn kafka(ensemble: &Ensemble) -> anyhow::Result<(Write, Check)> {
    const TOPIC_ALREADY_EXISTS: i16 = 36;
    let request = |numbers: std::ops::Range<u64>| {
        let topic = |number| CreatableTopic::default().with_name(TopicName(item(number).into()));
        let topics = numbers.map(|number| topic(number).with_num_partitions(1).with_replication_factor(1));
        CreateTopicsRequest::default().with_topics(topics.collect()).with_timeout_ms(60_000)
    };
    let mut client = ControllerClient::connect(&ensemble.member(&ensemble.leader_known_by("m1")?).kafka)?;
    let epoch = client.register(ensemble.fact("kafka_cluster_id")?, 1)?;
    let heartbeat = BrokerHeartbeatRequest::default().with_broker_id(1.into()).with_broker_epoch(epoch);
    let heartbeat = heartbeat.with_current_metadata_offset(i64::MAX);
    let mut connection = Some(client);
    let write = move |member: &Member, number| {
        let mut client = connection.take().map_or_else(|| ControllerClient::open(&member.kafka, WAIT_TIMEOUT), Ok)?;
        let code = client.ask(&heartbeat, 1)?.error_code;
        ensure!(code == 0, "the heartbeat got error {code}");
        let code = client.ask(&request(number..number + 1), 7)?.topics.first().context("no topic")?.error_code;
        ensure!(code == 0 || code == TOPIC_ALREADY_EXISTS, "the topic got error {code}");
        connection = Some(client);
        Ok(())
    };
    let members = ensemble.members().to_vec();
    let check = move |_: &Member, count| {
        let ask = |member: &Member| {
            let mut client = ControllerClient::open(&member.kafka, WAIT_TIMEOUT)?;
            client.ask(&request(0..count).with_validate_only(true), 7)
        };
        let topics: Vec<_> = members.iter().flat_map(ask).flat_map(|answer| answer.topics).collect();
        let existing = topics.iter().filter(|topic| topic.error_code == TOPIC_ALREADY_EXISTS);
        has_items(existing.map(|topic| topic.name.as_str()), count)
    };
    Ok((Box::new(write), Box::new(check)))
}

/// A broker that registers once, its route, and settings.
pub(super) fn rocketmq(first: &Member) -> anyhow::Result<(Write, Check)> {
    const GET_ROUTE: i32 = 105;
    const GET_KV_LIST: i32 = 219;
    let broker = Broker::new("upgraded")?;
    let mut socket = connect(&first.rocketmq)?;
    // A name server refuses a first registration with only one topic.
    succeed(&mut socket, &broker.registration(VERSION, 2, &[])?)?;
    let mut connection: Option<TcpStream> = Some(socket);
    let write = move |member: &Member, number| {
        let mut socket = connection.take().map_or_else(|| connect(&member.rocketmq), Ok)?;
        // It is the broker's sign of life.
        succeed(&mut socket, &broker.version_query())?;
        let fields = json!({"namespace": "upgrade", "key": item(number), "value": item(number)});
        succeed(&mut socket, &frame(PUT_KV_CONFIG, &fields, b""))?;
        connection = Some(socket);
        Ok(())
    };
    let check = |member: &Member, count| {
        let mut socket = connect(&member.rocketmq)?;
        succeed(&mut socket, &frame(GET_ROUTE, &json!({"topic": "topic-0"}), b""))?;
        let answer = exchange(&mut socket, &frame(GET_KV_LIST, &json!({"namespace": "upgrade"}), b""))?;
        let (length, rest) = answer.split_first_chunk().context("the answer has no header")?;
        let body: Value = serde_json::from_slice(rest.get(u32::from_be_bytes(*length) as usize..).context("no body")?)?;
        has_items(body["table"].as_object().context("no table")?.values().filter_map(Value::as_str), count)
    };
    Ok((Box::new(write), Box::new(check)))
}

/// A persistent instance, and configurations. The instance is at the address of the Redis server, which passes its health checks.
pub(super) fn nacos(first: &Member, port: u16) -> anyhow::Result<(Write, Check)> {
    use nacos::http::Client;
    let instance = format!("/v1/ns/instance?serviceName=kept&ip=127.0.0.1&port={port}&ephemeral=false");
    Client::when_up(&first.nacos)?.call("POST", &instance)?;
    let write = |member: &Member, number| {
        let path = format!("/v1/cs/configs?group=upgrade&dataId={0}&content={0}", item(number));
        let answer = Client::new(&member.nacos).call("POST", &path)?;
        ensure!(answer == "true", "{answer}");
        Ok(())
    };
    let check = move |member: &Member, count| {
        let client = Client::new(&member.nacos);
        let ports = client.healthy_ports("kept")?;
        ensure!(ports == [u64::from(port)], "the healthy instances have the ports {ports:?}");
        let mut found = Vec::new();
        for page in 1.. {
            let path = format!("/v1/cs/configs?search=accurate&dataId=&group=upgrade&pageSize=200&pageNo={page}");
            let answer: Value = serde_json::from_str(&client.call("GET", &path)?)?;
            found.extend_from_slice(answer["pageItems"].as_array().context("no items")?);
            if answer["pagesAvailable"].as_u64() <= Some(page) {
                break;
            }
        }
        has_items(found.iter().filter_map(|config| config["content"].as_str()), count)
    };
    Ok((Box::new(write), Box::new(check)))
}

/// Instances with a long lease.
pub(super) fn eureka() -> (Write, Check) {
    use eureka::http::Client;
    let write = |member: &Member, number| {
        let mut registration = eureka::registration("upgrade", &item(number), 8080);
        registration["instance"]["leaseInfo"]["durationInSecs"] = TTL_SECONDS.into();
        Client::new(&member.eureka).register(&registration)
    };
    let check = |member: &Member, count| {
        let answer = Client::new(&member.eureka).json("/apps/UPGRADE")?;
        let instances = answer["application"]["instance"].as_array().context("no instances")?;
        has_items(
            instances.iter().filter(|one| one["status"] == "UP").filter_map(|one| one["instanceId"].as_str()),
            count,
        )
    };
    (Box::new(write), Box::new(check))
}

/// A set of real servers that keeps its master and its replica. Each write raises one of its options.
pub(super) fn sentinel(first: &Member, set: &ReplicaSet) -> anyhow::Result<(Write, Check)> {
    const OPTION: &str = "failover-timeout";
    const FIRST_MILLISECONDS: u64 = 200_000;
    // A busy machine causes no failover.
    set.monitor_with(&first.sentinel, &["down-after-milliseconds", "600000"])?;
    let name = set.name.clone();
    let write = move |member: &Member, number: u64| {
        let value = (FIRST_MILLISECONDS + number + 1).to_string();
        redis::Client::connect(&member.sentinel)?.ok(&["SENTINEL", "SET", &name, OPTION, &value]).map(drop)
    };
    let name = set.name.clone();
    let master = set.servers[0].address().to_owned();
    let check = move |member: &Member, count: u64| {
        let mut client = redis::Client::connect(&member.sentinel)?;
        let named = redis::master_address(&mut client, &name)?;
        let shown = client.ok(&["SENTINEL", "MASTER", &name])?;
        let value: u64 = shown.field(OPTION).context("the option is missing")?.parse()?;
        let is_kept = named == master && shown.field("num-slaves") == Some("1") && value >= FIRST_MILLISECONDS + count;
        ensure!(is_kept, "after {count} writes the set is {shown:?}");
        Ok(())
    };
    Ok((Box::new(write), Box::new(check)))
}

/// A lock that stays held, and keys.
pub(super) fn redis(first: &Member) -> anyhow::Result<(Write, Check)> {
    redis::Client::connect(&first.redis)?.ok(&["SET", "lock", "held", "NX", "EX", &TTL_SECONDS.to_string()])?;
    let write = |member: &Member, number| {
        redis::Client::connect(&member.redis)?.ok(&["SET", &item(number), &item(number)]).map(drop)
    };
    let check = |member: &Member, count| {
        let mut client = redis::Client::connect(&member.redis)?;
        let lock = (client.ok(&["GET", "lock"])?, client.ok(&["TTL", "lock"])?);
        ensure!(lock.0.text() == Some("held") && matches!(lock.1, Reply::Integer(1..)), "the lock is {lock:?}");
        let keys: Vec<String> = (0..count).map(item).collect();
        let command: Vec<&str> = ["MGET"].into_iter().chain(keys.iter().map(String::as_str)).collect();
        has_items(client.ok(&command)?.list().iter().filter_map(Reply::text), count)
    };
    Ok((Box::new(write), Box::new(check)))
}

/// A group with two workers. Each write adds a shard, and reports its assignment. That keeps its worker and its epoch.
pub(super) fn placement(first: &Member) -> anyhow::Result<(Write, Check)> {
    const GROUP: &str = "/conclave/placement/upgrade";
    for worker in ["a", "b"] {
        let lease = gateway(first, "lease/grant", &json!({"TTL": TTL_SECONDS}))?;
        put(first, &format!("{GROUP}/workers/{worker}"), "{}", lease["ID"].as_str().context("no lease")?)?;
    }
    let reported = Arc::<Mutex<BTreeMap<String, String>>>::default();
    let known = Arc::clone(&reported);
    let write = move |member: &Member, number: u64| {
        let spec = json!({"shards": {"item": number + 1}, "stateful": false, "rebalance": "none"});
        put(member, &format!("{GROUP}/spec"), &spec.to_string(), "0")?;
        let mut assignments = range(member, &format!("{GROUP}/assignments"))?.into_iter();
        let (key, value) =
            assignments.find(|(key, _)| key[2..] == item(number)).context("the shard has no worker yet")?;
        let assigned: Value = serde_json::from_str(&value)?;
        let report = json!({"role": assigned["role"], "epoch": assigned["epoch"], "in_sync": assigned["replicas"]});
        put(member, &format!("{GROUP}/reports/{key}"), &report.to_string(), "0")?;
        reported.lock().expect("no thread panics with this lock").insert(key, value);
        Ok(())
    };
    let check = move |member: &Member, count| {
        let known = known.lock().expect("no thread panics with this lock").clone();
        let assignments = range(member, &format!("{GROUP}/assignments"))?;
        for (key, value) in &known {
            ensure!(assignments.get(key) == Some(value), "{key} was {value}, and is {:?}", assignments.get(key));
        }
        has_items(range(member, &format!("{GROUP}/reports"))?.keys().map(|key| &key[2..]), count)
    };
    Ok((Box::new(write), Box::new(check)))
}
