//! Sample data of all protocols: the keys, nodes, topics and services that [`super::pages`] opens.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use etcd_client::PutOptions;
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use zookeeper_client::CreateMode;

use crate::ensemble::{Ensemble, Member};
use crate::kafka::stand_in::{ControllerClient, StandInBroker};
use crate::load::{connect_zookeeper, open};
use crate::{WAIT_TIMEOUT, eureka, nacos};

/// Settings with which the stand-in brokers outlast a stall and a change of leader.
pub const SETTINGS: [&str; 2] = ["kafka.session_timeout=10m", "kafka.fast_fencing=false"];

/// The lifetime of leases and registrations, which nobody renews.
const LIFETIME_SECONDS: i64 = 3600;
/// RocketMQ's request code.
const REGISTER_BROKER: i32 = 103;
/// A RocketMQ broker registers again at this interval. No registration lasts longer than two minutes.
const RENEWAL: Duration = Duration::from_secs(10);

/// The clients that keep the data alive.
pub struct Sample {
    _brokers: Vec<StandInBroker>,
    _rocketmq: mpsc::Sender<()>,
    _zookeeper: zookeeper_client::Client,
    _runtime: Runtime,
}

impl Sample {
    /// Writes the data through `member`, which then has all of them. It must be the leader: only that one serves Kafka's brokers.
    ///
    /// # Errors
    /// Fails if a request is refused.
    pub fn write(ensemble: &Ensemble, member: &Member) -> anyhow::Result<Sample> {
        let runtime = super::runtime()?;
        let ports = [open_port()?, open_port()?];
        runtime.block_on(write_etcd(&member.etcd))?;
        let zookeeper = runtime.block_on(write_zookeeper(&ensemble.zookeeper()))?;
        write_nacos(&member.nacos, ports)?;
        write_eureka(&member.eureka, ports)?;
        // The registration ends with its connection, and the first member outlives the leader.
        let rocketmq = register_rocketmq(&ensemble.members()[0].rocketmq, ports[0])?;
        let brokers = write_kafka(ensemble, member, [("orders", 6), ("payments", 3)])?;
        Ok(Sample { _brokers: brokers, _rocketmq: rocketmq, _zookeeper: zookeeper, _runtime: runtime })
    }
}

/// A port for the members' health checks. It accepts connections until the process ends.
fn open_port() -> anyhow::Result<u16> {
    let listener = TcpListener::bind(test_kit::free_address())?;
    let port = listener.local_addr()?.port();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    Ok(port)
}

fn configuration(timeout: u32) -> String {
    format!("server:\n  port: 8080\n  timeout: {timeout}s\ndatabase:\n  host: db.example.org\n  pool: 20\n# 订单服务\n")
}

async fn write_etcd(address: &str) -> anyhow::Result<()> {
    let mut client = etcd_client::Client::connect([address], None).await?;
    for timeout in [5, 10, 30] {
        client.put("/shop/config", configuration(timeout), None).await?;
    }
    client.put("/shop/flags", r#"{"checkout":{"enabled":true,"timeout":30},"regions":["eu","cn"]}"#, None).await?;
    client.put("/shop/logo", (0..=255).collect::<Vec<u8>>(), None).await?;
    for key in ["greeting", "/registry/pods/default/web-5d8f7c9b64-x2k7q", "/shop/prices/eu", "/shop/prices/cn"] {
        client.put(key, "hello", None).await?;
    }
    let lease = client.lease_grant(LIFETIME_SECONDS, None).await?.id();
    client.put("/shop/leader", "web-1", Some(PutOptions::new().with_lease(lease))).await?;
    Ok(())
}

async fn write_zookeeper(servers: &str) -> anyhow::Result<zookeeper_client::Client> {
    let client = connect_zookeeper(servers).await?;
    for path in ["/jobs", "/jobs/leader", "/jobs/queue", "/locks"] {
        client.create(path, b"worker-1", &open(CreateMode::Persistent)).await?;
    }
    client.create("/locks/report", b"", &open(CreateMode::Ephemeral)).await?;
    Ok(client)
}

fn write_nacos(address: &str, ports: [u16; 2]) -> anyhow::Result<()> {
    let client = nacos::http::Client::when_up(address)?;
    for timeout in [5, 30] {
        let content: String = configuration(timeout).bytes().map(|byte| format!("%{byte:02x}")).collect();
        client.call("POST", &format!("/v1/cs/configs?dataId=orders.yaml&group=DEFAULT_GROUP&content={content}"))?;
    }
    for port in ports {
        client.call("POST", &format!("/v1/ns/instance?serviceName=orders&ip=127.0.0.1&port={port}&ephemeral=false"))?;
    }
    Ok(())
}

fn write_eureka(address: &str, ports: [u16; 2]) -> anyhow::Result<()> {
    let mut client = eureka::http::Client::when_up(address)?;
    for (number, port) in (1..).zip(ports) {
        let mut registration = eureka::registration("billing", &format!("billing-{number}"), port);
        registration["instance"]["leaseInfo"]["durationInSecs"] = LIFETIME_SECONDS.into();
        client.register(&registration)?;
    }
    Ok(())
}

/// Registers a master with two topics. A thread renews that until the result is dropped.
fn register_rocketmq(address: &str, port: u16) -> anyhow::Result<mpsc::Sender<()>> {
    let fields = json!({
        "clusterName": "DefaultCluster",
        "brokerName": "broker-a",
        "brokerId": "0",
        "brokerAddr": format!("127.0.0.1:{port}"),
    });
    let header = json!({"code": REGISTER_BROKER, "opaque": 1, "version": 513, "extFields": fields}).to_string();
    let queues = json!({"readQueueNums": 8, "writeQueueNums": 8, "perm": 6});
    let body = json!({"topicConfigSerializeWrapper": {"topicConfigTable": {"orders": queues, "refunds": queues}}});
    let with_length = |bytes: &[u8]| anyhow::Ok([&u32::try_from(bytes.len())?.to_be_bytes()[..], bytes].concat());
    let mut socket = TcpStream::connect(address)?;
    socket.set_read_timeout(Some(WAIT_TIMEOUT))?;
    let request = with_length(&[with_length(header.as_bytes())?, body.to_string().into_bytes()].concat())?;
    socket.write_all(&request)?;

    let mut length = [0; 4];
    socket.read_exact(&mut length)?;
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    socket.read_exact(&mut frame)?;
    let mut headers = serde_json::Deserializer::from_slice(frame.get(4..).unwrap_or_default()).into_iter::<Value>();
    let answer = headers.next().context("RocketMQ's answer has no header")??;
    ensure!(answer["code"] == 0, "the registration of a RocketMQ broker is refused: {answer}");
    let (alive, dropped) = mpsc::channel();
    // The later answers stay unread: those of an hour fit into the socket's buffer.
    std::thread::spawn(move || {
        while dropped.recv_timeout(RENEWAL) == Err(RecvTimeoutError::Timeout) && socket.write_all(&request).is_ok() {}
    });
    Ok(alive)
}

/// Starts three stand-in brokers at the leader, and creates these topics with their numbers of partitions.
///
/// # Errors
/// Fails if a request is refused.
pub fn write_kafka(
    ensemble: &Ensemble,
    leader: &Member,
    topics: impl IntoIterator<Item = (impl AsRef<str>, i32)>,
) -> anyhow::Result<Vec<StandInBroker>> {
    let cluster_id = ensemble.fact("kafka_cluster_id")?;
    let brokers = (1..=3).map(|id| StandInBroker::start(&leader.kafka, cluster_id, id)).collect::<Result<_, _>>()?;
    let mut client = ControllerClient::connect(&leader.kafka)?;
    for (name, partitions) in topics {
        client.create_topic(name.as_ref(), partitions, 3)?;
    }
    Ok(brokers)
}

/// Waits until `member` has applied all that `leader` has.
///
/// # Errors
/// Fails after [`WAIT_TIMEOUT`].
pub fn catch_up(member: &Member, leader: &Member) -> anyhow::Result<()> {
    let revision = crate::admin::status(&leader.admin)?["revision"].as_u64().context("the status has no revision")?;
    crate::admin::ask_until(&member.admin, "the leader's revision", |own| own["revision"].as_u64() >= Some(revision))?;
    Ok(())
}
