//! Asks the brokers for the log end offsets of their replicas, and publishes the findings. Decides nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest, TopicName};
use tls::MaybeTls;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tracing::info;

use super::replicas::{Answer, Findings, PartitionId, ReplicaCheck};
use crate::balance::{BrokerClient, exchange};
use crate::records::{PartitionRecord, RegisterBrokerRecord};
use crate::serve::Shared;
use crate::tables::Tables;

/// The least time for the connection, the login and the answer of one broker.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// With this replica ID, followers answer too, and leaders tell their log end offset instead of the high watermark.
const DEBUGGING_REPLICA: BrokerId = BrokerId(-2);
const LATEST_TIMESTAMP: i64 = -1;
const LIST_OFFSETS_VERSION: i16 = 6;

/// Checks for as long as this future lives.
pub(crate) async fn check_replicas(shared: &Arc<Shared>) {
    let period = shared.settings.replica_check_interval;
    if period.is_zero() {
        return;
    }

    shared.findings.send_replace(Findings::default());
    let mut check = ReplicaCheck::default();
    let mut connections = BTreeMap::new();
    let mut rounds = interval(period);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);

    loop {
        rounds.tick().await;
        let view = shared.member.view();
        let mut requests = JoinSet::new();
        let tables = Tables(&view);
        let partitions = check.begin_round(tables);
        for broker in tables.brokers() {
            let id = broker.broker_id;
            let request = request(tables, &partitions, broker.broker_id);
            let connection = connections.remove(&id);
            let is_needed = !request.topics.is_empty() || connection.is_some() || check.has_failed(id);
            if is_needed && !broker.fenced && check.is_due(id) {
                let asked = ask(Arc::clone(shared), broker, connection, request);
                requests.spawn(async move { (id, timeout(period.max(ANSWER_TIMEOUT), asked).await) });
            }
        }
        drop(view);
        connections.clear();

        let mut answers = BTreeMap::new();
        for (broker, outcome) in requests.join_all().await {
            let (answer, error) = match outcome {
                Ok(Ok((connection, offsets))) => {
                    connections.insert(broker, connection);
                    (Answer::Offsets(offsets), None)
                }
                Ok(Err(error)) => (Answer::Failed, Some(format!("{error:#}"))),
                Err(_) => (Answer::TimedOut, Some("ListOffsets timed out".to_owned())),
            };
            if let Some(error) = error
                && !check.has_failed(broker)
            {
                info!(broker, "cannot check the replicas of a Kafka broker: {error}");
            }
            answers.insert(broker, answer);
        }

        shared.findings.send_replace(check.end_round(&partitions, &answers));
    }
}

/// `partitions` are in the order of their topics.
fn request(tables: Tables<'_>, partitions: &[PartitionRecord], broker: i32) -> ListOffsetsRequest {
    let own: Vec<_> = partitions.iter().filter(|partition| partition.isr.contains(&broker)).collect();
    let topics = own.chunk_by(|one, next| one.topic_id == next.topic_id).filter_map(|partitions| {
        let name = TopicName(tables.topic_name(partitions[0].topic_id)?.into());
        let latest = partitions.iter().map(|partition| {
            ListOffsetsPartition::default()
                .with_partition_index(partition.partition_id)
                .with_timestamp(LATEST_TIMESTAMP)
        });
        Some(ListOffsetsTopic::default().with_name(name).with_partitions(latest.collect()))
    });
    ListOffsetsRequest::default().with_replica_id(DEBUGGING_REPLICA).with_topics(topics.collect())
}

async fn ask(
    shared: Arc<Shared>,
    broker: RegisterBrokerRecord,
    connection: Option<MaybeTls>,
    request: ListOffsetsRequest,
) -> anyhow::Result<(MaybeTls, BTreeMap<PartitionId, i64>)> {
    let mut connection = match connection {
        Some(connection) => connection,
        None => connect(&shared, &broker).await?,
    };
    let response = exchange(&mut connection, &request, LIST_OFFSETS_VERSION).await?;

    let view = shared.member.view();
    let mut offsets = BTreeMap::new();
    for topic in response.topics {
        let Some(id) = Tables(&view).topic_id(&topic.name) else { continue };
        for partition in topic.partitions {
            ensure!(
                partition.error_code != ResponseError::TopicAuthorizationFailed.code(),
                "ListOffsets is denied: allow the members' user Describe on all topics"
            );
            if partition.error_code == 0 && partition.offset >= 0 {
                offsets.insert((id, partition.partition_index), partition.offset);
            }
        }
    }
    Ok((connection, offsets))
}

async fn connect(shared: &Arc<Shared>, broker: &RegisterBrokerRecord) -> anyhow::Result<MaybeTls> {
    let client = shared.balance.client.clone().or_else(|| BrokerClient::anonymous(broker).map(Arc::new));
    client.context("it has no PLAINTEXT listener: set kafka.broker_listener")?.connect(broker).await
}
