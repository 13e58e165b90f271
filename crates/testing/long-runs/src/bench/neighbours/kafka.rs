//! Requests of Kafka on plain sockets, and stand-ins for brokers: they register and send heartbeats, and read no metadata.

use std::net::{TcpListener, TcpStream};

use anyhow::{Context as _, ensure};
use bytes::{Buf as _, Bytes};
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    ApiKey, BrokerHeartbeatRequest, BrokerId, BrokerRegistrationRequest, CreateTopicsRequest, DescribeQuorumRequest,
    FetchRequest, IncrementalAlterConfigsRequest, RequestHeader, TopicName,
};
use kafka_protocol::protocol::{Decodable as _, Encodable as _, Request};
use uuid::Uuid;

use super::cluster::{Cluster, connect, exchange, with_length};
use super::quiet::{Renew, Write, reconnecting, when_ready};

/// The type of resources that need no broker and no topic.
const CLIENT_METRICS: i8 = 16;

const FEATURES: [&str; 5] =
    ["metadata.version", "group.version", "transaction.version", "eligible.leader.replicas.version", "kraft.version"];

fn ask<R: Request>(socket: &mut TcpStream, request: &R, version: i16) -> anyhow::Result<R::Response> {
    let key = ApiKey::try_from(R::KEY).ok().context("the request has no key")?;
    let header = RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
    let mut frame = Vec::new();
    header.encode(&mut frame, key.request_header_version(version))?;
    request.encode(&mut frame, version)?;
    let mut answer = Bytes::from(exchange(socket, &with_length(&frame))?);
    answer.try_get_i32()?;
    if key.response_header_version(version) > 0 {
        answer.try_get_u8()?;
    }
    R::Response::decode(&mut answer, version)
}

fn check(code: i16) -> anyhow::Result<()> {
    ensure!(code == 0, "Kafka's error {code}");
    Ok(())
}

/// Registers a broker and has it unfenced. The result sends its heartbeats. When it is dropped, the broker's connection and port close,
/// as those of a killed process do.
pub(crate) fn broker(cluster: &Cluster, id: u8) -> anyhow::Result<Renew> {
    let address = cluster.leader.kafka.clone();
    let port = TcpListener::bind(test_kit::free_address())?;
    let listener = Listener::default().with_name("PLAINTEXT".into()).with_host("127.0.0.1".into());
    let feature = |name: &'static str| Feature::default().with_name(name.into()).with_max_supported_version(i16::MAX);
    let registration = BrokerRegistrationRequest::default()
        .with_broker_id(BrokerId(id.into()))
        .with_cluster_id(cluster.kafka_cluster_id()?.to_owned().into())
        .with_incarnation_id(Uuid::from_u128(1000 + u128::from(id)))
        .with_listeners(vec![listener.with_port(port.local_addr()?.port())])
        .with_features(FEATURES.map(feature).to_vec())
        .with_log_dirs(vec![Uuid::from_u128(2000 + u128::from(id))]);
    // The metadata log begins with the first fetch.
    let topic = FetchTopic::default().with_topic_id(Uuid::from_u128(1));
    let fetch = FetchRequest::default().with_topics(vec![topic.with_partitions(vec![FetchPartition::default()])]);
    let epoch = when_ready(|| {
        let mut socket = connect(&address)?;
        ask(&mut socket, &fetch, 17)?;
        let answer = ask(&mut socket, &registration, 4)?;
        check(answer.error_code).map(|()| answer.broker_epoch)
    })?;
    let heartbeat = BrokerHeartbeatRequest::default().with_broker_id(BrokerId(id.into())).with_broker_epoch(epoch);
    let mut beat = reconnecting(
        move || connect(&address),
        move |socket, offset| {
            let _open = &port;
            let answer = ask(socket, &heartbeat.clone().with_current_metadata_offset(offset), 1)?;
            check(answer.error_code).map(|()| !answer.is_fenced)
        },
    );
    ensure!(beat(i64::MAX)?, "broker {id} stays fenced");
    // A broker that is behind stays fenced once it is, so a lost session shows.
    Ok(Box::new(move || beat(epoch - 1)))
}

/// A topic with three replicas of each partition.
pub(crate) fn topic(name: String, partitions: usize) -> anyhow::Result<CreatableTopic> {
    let topic = CreatableTopic::default().with_name(TopicName(name.into())).with_replication_factor(3);
    Ok(topic.with_num_partitions(i32::try_from(partitions)?))
}

/// The same with `min.insync.replicas`.
pub(crate) fn guarded_topic(name: String) -> anyhow::Result<CreatableTopic> {
    let setting = CreatableTopicConfig::default().with_name("min.insync.replicas".into()).with_value(Some("2".into()));
    Ok(topic(name, 1)?.with_configs(vec![setting]))
}

/// Creates these topics by one request.
pub(crate) fn create(socket: &mut TcpStream, topics: Vec<CreatableTopic>) -> anyhow::Result<()> {
    let count = topics.len();
    let answers = ask(socket, &CreateTopicsRequest::default().with_topics(topics), 7)?.topics;
    ensure!(answers.len() == count, "{} of {count} topics have an answer", answers.len());
    answers
        .iter()
        .try_for_each(|answer| check(answer.error_code).with_context(|| format!("{:?}", answer.error_message)))
}

/// The number of records that the metadata log has had.
pub(crate) fn records(socket: &mut TcpStream) -> anyhow::Result<usize> {
    let topic = TopicData::default().with_topic_name(TopicName("__cluster_metadata".into()));
    let topics = vec![topic.with_partitions(vec![PartitionData::default()])];
    let answer = ask(socket, &DescribeQuorumRequest::default().with_topics(topics), 0)?;
    check(answer.error_code)?;
    let log = answer.topics.first().and_then(|topic| topic.partitions.first()).context("the answer has no log")?;
    Ok(usize::try_from(log.high_watermark)?)
}

/// A tool that writes settings, and a broker.
pub(crate) fn quiet(cluster: &Cluster) -> anyhow::Result<(Write, Renew)> {
    let address = cluster.leader.kafka.clone();
    let write = reconnecting(
        move || connect(&address),
        |socket, number| {
            let setting = AlterableConfig::default().with_name("metrics".into()).with_value(Some("quiet".into()));
            let resource = AlterConfigsResource::default().with_resource_type(CLIENT_METRICS);
            let resource = resource.with_resource_name(format!("quiet-{number}").into()).with_configs(vec![setting]);
            let answer = ask(socket, &IncrementalAlterConfigsRequest::default().with_resources(vec![resource]), 1)?;
            check(answer.responses.first().context("the answer is empty")?.error_code)
        },
    );
    Ok((Box::new(write), broker(cluster, 1)?))
}
