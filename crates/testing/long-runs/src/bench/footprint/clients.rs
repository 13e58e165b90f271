//! A write, its refusal and a read in each of the eight protocols.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::{TcpListener, TcpStream};
use std::sync::{LazyLock, Mutex};

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::ensemble::Member;
use conclave_e2e::kafka::stand_in::ControllerClient;
use conclave_e2e::redis::Reply;
use conclave_e2e::zookeeper::connection::{Connection, Frame};
use conclave_e2e::zookeeper::request::{NodePath, Request};
use conclave_e2e::{WAIT_TIMEOUT, eureka, nacos, redis};
use etcd_client::{KvClient, Txn, TxnOp, TxnOpResponse};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{DescribeConfigsRequest, FetchRequest, IncrementalAlterConfigsRequest};
use serde_json::{Value, json};
use test_kit::Random;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

use crate::bench::neighbours::cluster::{ANSWER_TIMEOUT, connect};
use crate::bench::neighbours::{rocketmq, zookeeper};

/// ZooKeeper's numbers.
const GET_DATA: i32 = 4;
const NODE_EXISTS: i32 = -110;
pub(super) const SYSTEM_ERROR: i32 = -1;

/// Kafka's type of resources that need no broker and no topic.
const CLIENT_METRICS: i8 = 16;

/// RocketMQ's numbers.
const PUT_KV_CONFIG: u32 = 100;
const GET_KV_CONFIG: u32 = 101;
const SYSTEM_BUSY: i32 = 2;

const INSUFFICIENT_STORAGE: u16 = 507;

/// The words of a refusal, where its code also has other causes.
const QUOTA_EXCEEDED: &str = "quota exceeded";

/// Waits for a request. Between requests, one thread keeps all asynchronous connections alive.
pub(super) fn block_on<T>(request: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
        Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("one more thread can start")
    });
    RUNTIME.block_on(async { tokio::time::timeout(WAIT_TIMEOUT, request).await })?
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Etcd,
    ZooKeeper,
    Redis,
    Nacos,
    Eureka,
    Kafka,
    RocketMq,
    Sentinel,
}

impl Protocol {
    pub(super) const ALL: [Self; 8] = [
        Self::Etcd,
        Self::ZooKeeper,
        Self::Redis,
        Self::Nacos,
        Self::Eureka,
        Self::Kafka,
        Self::RocketMq,
        Self::Sentinel,
    ];

    pub(super) fn address(self, member: &Member) -> String {
        let Member { etcd, zookeeper, redis, nacos, eureka, kafka, rocketmq, sentinel, .. } = member;
        [etcd, zookeeper, redis, nacos, eureka, kafka, rocketmq, sentinel][self as usize].clone()
    }

    /// The nearest size of a value that suits the protocol. Tiny values would take minutes where writes go one by one.
    pub(super) fn value_bytes(self, wanted: usize) -> usize {
        match self {
            Self::Etcd | Self::ZooKeeper => wanted.max(32),
            Self::Redis => wanted.clamp(32, 60_000),
            Self::Nacos | Self::Kafka | Self::RocketMq => wanted.clamp(2000, 30_000),
            Self::Eureka => wanted.clamp(2000, 8000),
            Self::Sentinel => 8000,
        }
    }

    /// Whether a full quota lets values change. Most other protocols record each change, which adds data.
    pub(super) fn rewrites_in_place(self) -> bool {
        matches!(self, Self::Etcd | Self::ZooKeeper | Self::Redis)
    }
}

/// One value of one key. Version 0 creates the key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Item {
    pub(super) number: usize,
    pub(super) version: usize,
    pub(super) bytes: usize,
}

impl Item {
    /// 43 random characters. Keys without a common beginning take the most memory.
    pub(super) fn key(self) -> String {
        let mut random = Random::new(self.number as u64);
        format!("{:016x}{:016x}{:011x}", random.number(), random.number(), random.number() >> 20)
    }

    pub(super) fn path(self) -> NodePath {
        NodePath::Exactly(format!("/{}", self.key()))
    }

    fn value(self) -> String {
        let mut value = format!("{:08x}{:08x}", self.version, self.number).repeat(self.bytes.div_ceil(16));
        value.truncate(self.bytes);
        value
    }

    fn application(self) -> String {
        format!("APP{}", self.number / 100)
    }

    fn configuration(self) -> String {
        format!("/v1/cs/configs?group=bench&dataId={}", self.key())
    }
}

/// One connection.
pub(super) enum Client {
    Etcd(Box<KvClient>),
    ZooKeeper(Connection),
    Redis(redis::Client),
    Nacos(nacos::http::Client),
    Eureka(eureka::http::Client),
    Kafka(ControllerClient),
    RocketMq(TcpStream),
    Sentinel(redis::Client),
}

impl Client {
    pub(super) fn connect(protocol: Protocol, address: &str) -> anyhow::Result<Client> {
        Ok(match protocol {
            Protocol::Etcd => {
                let client = block_on(async { Ok(etcd_client::Client::connect([address], None).await?) })?;
                Client::Etcd(Box::new(client.kv_client()))
            }
            Protocol::ZooKeeper => Client::ZooKeeper(zookeeper::session(address)?),
            Protocol::Redis => Client::Redis(redis::Client::connect(address)?),
            Protocol::Nacos => Client::Nacos(nacos::http::Client::new(address)),
            Protocol::Eureka => Client::Eureka(eureka::http::Client::new(address)),
            Protocol::Kafka => {
                let mut client = ControllerClient::open(address, ANSWER_TIMEOUT)?;
                // The first fetch begins the metadata log.
                client.ask(&FetchRequest::default(), 17)?;
                client.high_watermark()?;
                Client::Kafka(client)
            }
            Protocol::RocketMq => Client::RocketMq(connect(address)?),
            Protocol::Sentinel => Client::Sentinel(redis::Client::connect(address)?),
        })
    }

    /// Whether each write is acknowledged. False stands only for the documented refusal at the quota. A batch can be repeated.
    pub(super) fn write(&mut self, batch: &[Item]) -> anyhow::Result<Vec<bool>> {
        let items = batch.iter().copied();
        match self {
            Client::Etcd(client) => block_on(put(client, batch)),
            Client::ZooKeeper(connection) => {
                let is_taken = |reply: &Frame| match reply.code {
                    0 | NODE_EXISTS => Ok(true),
                    SYSTEM_ERROR => Ok(false),
                    code => bail!("error {code}"),
                };
                ask_all(connection, items.map(set_node))?.iter().map(is_taken).collect()
            }
            Client::Redis(client) => {
                items.clone().try_for_each(|item| client.send(&["SET", &item.key(), &item.value(), "EX", "86400"]))?;
                items.map(|_| is_ok(client.receive()?, "OOM ")).collect()
            }
            Client::Nacos(client) => items.map(|item| publish(client, item)).collect(),
            Client::Eureka(client) => items.map(|item| register(client, item)).collect(),
            Client::Kafka(client) => items.map(|item| alter(client, item)).collect(),
            Client::RocketMq(socket) => items.map(|item| put_setting(socket, item)).collect(),
            Client::Sentinel(client) => items.map(|item| monitor(client, item)).collect(),
        }
    }

    /// Fails unless the member has these values.
    pub(super) fn check(&mut self, batch: &[Item]) -> anyhow::Result<()> {
        let values = self.read(batch)?;
        ensure!(values.len() == batch.len(), "{} of {} reads have an answer", values.len(), batch.len());
        for (item, value) in batch.iter().zip(values) {
            ensure!(value == item.value(), "{item:?} is lost: {} has the value \"{value:.40}\"", item.key());
        }
        Ok(())
    }

    fn read(&mut self, batch: &[Item]) -> anyhow::Result<Vec<String>> {
        let items = batch.iter().copied();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        match self {
            Client::Etcd(client) => block_on(get(client, batch)),
            Client::ZooKeeper(connection) => {
                let reads = items.map(|item| Request::Read { opcode: GET_DATA, place: item.path(), watch: false });
                ask_all(connection, reads)?.iter().map(data_of).collect()
            }
            Client::Redis(client) => {
                items.clone().try_for_each(|item| client.send(&["GET", &item.key()]))?;
                items.map(|_| Ok(client.receive()?.text().unwrap_or_default().to_owned())).collect()
            }
            Client::Nacos(client) => items.map(|item| client.call("GET", &item.configuration())).collect(),
            Client::Eureka(client) => {
                let paths = items.map(|item| format!("/apps/{}/{}", item.application(), item.key()));
                paths.map(|path| Ok(text(&client.json(&path)?["instance"]["metadata"]["value"]))).collect()
            }
            Client::Kafka(client) => items.map(|item| describe(client, item)).collect(),
            Client::RocketMq(socket) => {
                items.map(|item| Ok(text(&setting(socket, GET_KV_CONFIG, item, "")?["extFields"]["value"]))).collect()
            }
            Client::Sentinel(client) => items.map(|item| monitored(client, item)).collect(),
        }
    }
}

/// Different keys share a transaction, which saves CPU time. Each change of one key is a put of its own.
async fn put(client: &mut KvClient, batch: &[Item]) -> anyhow::Result<Vec<bool>> {
    let outcome = if batch.iter().all(|item| item.number == batch[0].number) {
        let mut puts = JoinSet::new();
        for &item in batch {
            let mut client = client.clone();
            puts.spawn(async move { client.put(item.key(), item.value(), None).await.map(drop) });
        }
        puts.join_all().await.into_iter().collect()
    } else {
        let puts: Vec<TxnOp> = batch.iter().map(|item| TxnOp::put(item.key(), item.value(), None)).collect();
        client.txn(Txn::new().and_then(puts)).await.map(drop)
    };
    match outcome {
        Err(error) if !error.to_string().contains("mvcc: database space exceeded") => Err(error.into()),
        outcome => Ok(vec![outcome.is_ok(); batch.len()]),
    }
}

async fn get(client: &mut KvClient, batch: &[Item]) -> anyhow::Result<Vec<String>> {
    let gets: Vec<TxnOp> = batch.iter().map(|item| TxnOp::get(item.key(), None)).collect();
    let value = |answer: &TxnOpResponse| match answer {
        TxnOpResponse::Get(found) => found.kvs().iter().map(|pair| String::from_utf8_lossy(pair.value())).collect(),
        _ => String::new(),
    };
    Ok(client.txn(Txn::new().and_then(gets)).await?.op_responses().iter().map(value).collect())
}

pub(super) fn set_node(item: Item) -> Request {
    let place = item.path();
    let data = Some(item.value().into_bytes());
    if item.version == 0 {
        Request::Create { opcode: 1, place, data, access: vec![(31, "world", "anyone")], flags: 0, ttl: 0 }
    } else {
        Request::SetData { place, data, version: -1 }
    }
}

/// Sends all requests, and then reads their replies.
pub(super) fn ask_all(
    connection: &mut Connection,
    requests: impl Iterator<Item = Request>,
) -> anyhow::Result<Vec<Frame>> {
    let frames: Vec<Vec<u8>> = requests.map(|request| zookeeper::frame(&request)).collect();
    connection.send(&frames.concat())?;
    frames.iter().map(|_| connection.receive()?.context("the connection is closed")).collect()
}

fn data_of(reply: &Frame) -> anyhow::Result<String> {
    let (length, rest) = reply.body.split_first_chunk().with_context(|| format!("error {}", reply.code))?;
    Ok(str::from_utf8(rest.get(..u32::from_be_bytes(*length) as usize).context("the node has no data")?)?.to_owned())
}

fn is_ok(reply: Reply, refusal: &str) -> anyhow::Result<bool> {
    match reply {
        Reply::Status(_) => Ok(true),
        Reply::Error(error) if error.contains(refusal) => Ok(false),
        other => bail!("{other:?}"),
    }
}

fn publish(client: &nacos::http::Client, item: Item) -> anyhow::Result<bool> {
    let answer =
        client.send("POST", &item.configuration(), &[nacos::http::FORM], &format!("content={}", item.value()))?;
    ensure!(answer.body == "true" || answer.status == INSUFFICIENT_STORAGE, "{} {}", answer.status, answer.body);
    Ok(answer.body == "true")
}

fn register(client: &mut eureka::http::Client, item: Item) -> anyhow::Result<bool> {
    let mut body = eureka::registration(&item.application(), &item.key(), u16::try_from(1 + item.number % 100)?);
    body["instance"]["leaseInfo"] = json!({"renewalIntervalInSecs": 43_200, "durationInSecs": 86_400});
    body["instance"]["metadata"] = json!({"value": item.value()});
    let path = format!("/apps/{}", item.application());
    let answer = client.send("POST", &path, &[eureka::http::JSON_BODY], &body.to_string())?;
    ensure!(matches!(answer.status, 204 | INSUFFICIENT_STORAGE), "{} {}", answer.status, answer.text()?);
    Ok(answer.status == 204)
}

fn alter(client: &mut ControllerClient, item: Item) -> anyhow::Result<bool> {
    let setting = AlterableConfig::default().with_name("metrics".into()).with_value(Some(item.value().into()));
    let resource = AlterConfigsResource::default().with_resource_type(CLIENT_METRICS);
    let resource = resource.with_resource_name(item.key().into()).with_configs(vec![setting]);
    let answer = client.ask(&IncrementalAlterConfigsRequest::default().with_resources(vec![resource]), 1)?;
    let answer = answer.responses.first().context("the answer is empty")?;
    let code = answer.error_code;
    let message = answer.error_message.as_deref().unwrap_or_default();
    ensure!(code == 0 || (code == -1 && message.contains(QUOTA_EXCEEDED)), "error {code}: {message}");
    Ok(code == 0)
}

fn describe(client: &mut ControllerClient, item: Item) -> anyhow::Result<String> {
    let resource = DescribeConfigsResource::default().with_resource_type(CLIENT_METRICS);
    let resource = resource.with_resource_name(item.key().into()).with_configuration_keys(Some(vec!["metrics".into()]));
    let answer = client.ask(&DescribeConfigsRequest::default().with_resources(vec![resource]), 4)?;
    let value = answer.results.first().and_then(|result| result.configs.first()?.value.as_deref());
    Ok(value.unwrap_or_default().to_owned())
}

fn setting(socket: &mut TcpStream, code: u32, item: Item, value: &str) -> anyhow::Result<Value> {
    let fields = json!({"namespace": item.key(), "key": "key", "value": value});
    rocketmq::ask(socket, &conclave_e2e::rocketmq::frame(code, &fields, ""))
}

fn put_setting(socket: &mut TcpStream, item: Item) -> anyhow::Result<bool> {
    let answer = setting(socket, PUT_KV_CONFIG, item, &item.value())?;
    let is_refused = answer["code"] == SYSTEM_BUSY && answer["remark"].to_string().contains(QUOTA_EXCEEDED);
    ensure!(answer["code"] == 0 || is_refused, "{answer}");
    Ok(!is_refused)
}

/// A set's `down-after-milliseconds`. It outlasts the run, so the silent master causes no failover.
const DOWN_AFTER: &str = "86400000";

/// Monitors a set, whose renamed commands hold the value.
fn monitor(client: &mut redis::Client, item: Item) -> anyhow::Result<bool> {
    /// Members connect to each master, so this process holds the ports.
    static MASTERS: Mutex<BTreeMap<usize, TcpListener>> = Mutex::new(BTreeMap::new());
    let master = match MASTERS.lock().expect("no thread panics while it holds this").entry(item.number) {
        Entry::Occupied(known) => known.get().local_addr()?,
        Entry::Vacant(new) => new.insert(TcpListener::bind("127.0.0.1:0")?).local_addr()?,
    };
    let name = item.key();
    let value = item.value();
    let mut options = format!("SENTINEL SET {name} down-after-milliseconds {DOWN_AFTER}");
    for (number, part) in value.as_bytes().chunks(250).enumerate() {
        options += &format!(" rename-command {number:0250} {}", str::from_utf8(part)?);
    }
    let mut call = |command: &str| is_ok(client.call(&command.split(' ').collect::<Vec<_>>())?, QUOTA_EXCEEDED);
    Ok(call(&format!("SENTINEL MONITOR {name} 127.0.0.1 {} 2", master.port()))? && call(&options)?)
}

/// No reply shows renamed commands. The other option of the same write stands for them.
fn monitored(client: &mut redis::Client, item: Item) -> anyhow::Result<String> {
    let set = client.ok(&["SENTINEL", "MASTER", &item.key()])?;
    Ok(if set.field("down-after-milliseconds") == Some(DOWN_AFTER) { item.value() } else { String::new() })
}
