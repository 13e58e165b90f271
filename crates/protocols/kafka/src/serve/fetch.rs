//! Fetch of the metadata log by brokers, the observers of KIP-595: whole batches of committed records, or a snapshot where the log begins later.

use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchRequest};
use kafka_protocol::messages::fetch_response::{
    EpochEndOffset, FetchResponse, FetchableTopicResponse, LeaderIdAndEpoch, PartitionData, SnapshotId,
};
use node::Interest;
use tokio::time::sleep_until;
use tracing::error;
use uuid::Uuid;

use super::epoch::bootstrap_log;
use super::memory::RequestMemory;
use super::shared::{Observer, Shared, endpoint};
use crate::tables::{LOG, Quorum, Tables};

/// The only topic of a controller.
pub(super) const METADATA_TOPIC: &str = "__cluster_metadata";
const METADATA_TOPIC_ID: Uuid = Uuid::from_u128(1);

/// The longest wait that a request can ask for. Brokers ask for 500 ms.
const LONGEST_WAIT: Duration = Duration::from_secs(10);

/// The most bytes of records or of a snapshot in an answer, unless a single batch has more.
pub(super) const ANSWER_BYTES: usize = 1 << 20;

/// How far a broker's copy of the log agrees with the log.
#[derive(Debug, PartialEq, Eq)]
enum Position {
    /// It reads on at its end.
    Agrees,
    /// It needs a snapshot first.
    Behind,
    /// It has records that the log does not have, from the end of this epoch on.
    Diverges { epoch: i32, end_offset: i64 },
}

/// Answers a fetch, once there are records or its time is over.
pub(super) async fn fetch(shared: &Shared, request: &FetchRequest, held: &mut RequestMemory) -> FetchResponse {
    let refused = |error: ResponseError| FetchResponse::default().with_error_code(error.code());
    if shared.quorum().is_none() {
        bootstrap_log(shared).await;
    }
    let quorum = shared.quorum();

    if let (Some(named), Some(quorum)) = (&request.cluster_id, &quorum)
        && **named != *quorum.cluster_id
    {
        return refused(ResponseError::InconsistentClusterId);
    }
    let [topic] = &request.topics[..] else { return refused(ResponseError::InvalidRequest) };
    let [partition] = &topic.partitions[..] else { return refused(ResponseError::InvalidRequest) };

    let (data, quorum) = if topic.topic_id == METADATA_TOPIC_ID && partition.partition == 0 {
        read(shared, request, partition, held).await
    } else {
        let unknown = PartitionData::default().with_error_code(ResponseError::UnknownTopicId.code());
        (unknown.with_high_watermark(-1), quorum)
    };
    let data = data.with_partition_index(partition.partition);

    let leader = quorum.as_ref().and_then(|quorum| shared.leader_of(quorum));
    // NOT_LEADER_OR_FOLLOWER without a newer epoch keeps a broker here. It takes this error as a lost connection, and asks the others.
    let is_dead_end = leader.is_none()
        && data.error_code == ResponseError::NotLeaderOrFollower.code()
        && quorum.as_ref().is_some_and(|quorum| quorum.epoch <= partition.current_leader_epoch);
    let response = if is_dead_end { refused(ResponseError::BrokerNotAvailable) } else { FetchResponse::default() };
    let topic = FetchableTopicResponse::default().with_topic_id(topic.topic_id).with_partitions(vec![data]);
    let endpoints = leader.and_then(endpoint);
    response.with_responses(vec![topic]).with_node_endpoints(endpoints.into_iter().collect())
}

/// The ID of the broker that fetches, -1 for others.
pub(super) fn broker_of(request: &FetchRequest) -> i32 {
    request.replica_state.replica_id.0
}

async fn read(
    shared: &Shared,
    request: &FetchRequest,
    partition: &FetchPartition,
    held: &mut RequestMemory,
) -> (PartitionData, Option<Quorum>) {
    let broker = broker_of(request);
    let epoch = partition.current_leader_epoch;
    shared.contacts().fetched(Tables(&shared.member.view()), broker, epoch, Instant::now());

    let wait = Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0)).min(LONGEST_WAIT);
    let mut deadline = tokio::time::Instant::now() + wait;
    let mut active = shared.active.subscribe();
    let mailbox = shared.member.mailbox().without_large_values();
    loop {
        // Set before each look, because the watch may have lost its place.
        mailbox.watch(LOG, Interest::Prefix(Bytes::new()), 0);

        let view = shared.member.view();
        let tables = Tables(&view);
        let Some(quorum) = tables.quorum() else {
            return (refusal(ResponseError::NotLeaderOrFollower, -1, 0), None);
        };

        let leader = shared.leader_of(&quorum).map_or(-1, |leader| leader.id);
        let error = match partition.current_leader_epoch {
            _ if !shared.is_active() => Some(ResponseError::NotLeaderOrFollower),
            epoch if epoch < quorum.epoch => Some(ResponseError::FencedLeaderEpoch),
            epoch if epoch > quorum.epoch => Some(ResponseError::UnknownLeaderEpoch),
            _ => None,
        };
        if let Some(error) = error {
            return (refusal(error, leader, quorum.epoch), Some(quorum));
        }

        let answer = PartitionData::default()
            .with_high_watermark(quorum.end_offset)
            .with_log_start_offset(quorum.start_offset)
            .with_current_leader(leader_of_epoch(leader, quorum.epoch))
            .with_records(Some(Bytes::new()));
        let answer = match position(tables, &quorum, partition.fetch_offset, partition.last_fetched_epoch) {
            Position::Agrees => {
                note(shared, request, partition, &quorum);
                let batches = batches(tables, partition.fetch_offset, request.max_bytes);
                // A waiting fetch keeps no old state in memory.
                drop(view);
                if batches.is_empty() && tokio::time::Instant::now() < deadline {
                    tokio::select! {
                        _ = mailbox.recv() => {}
                        // The sender lives in `shared`.
                        _ = active.wait_for(|active| !active) => {}
                        () = sleep_until(deadline) => {}
                        () = shared.end_fetches.notified() => deadline = tokio::time::Instant::now(),
                    }
                    continue;
                }

                // The records are copied here, and again into the encoded answer.
                held.make_room(2 * batches.iter().map(Bytes::len).sum::<usize>()).await;
                answer.with_records(Some(batches.concat().into()))
            }
            Position::Behind => match shared.snapshots.newest(&shared.member, quorum.start_offset).await {
                Some(id) => {
                    answer.with_snapshot_id(SnapshotId::default().with_end_offset(id.end_offset).with_epoch(id.epoch))
                }
                None => answer.with_error_code(ResponseError::UnknownServerError.code()),
            },
            Position::Diverges { epoch, end_offset } => {
                error!(
                    broker,
                    "a broker has read the metadata log up to offset {} of epoch {}, and the log ends at {end_offset}: \
                     the cluster lost records. Delete the folder `__cluster_metadata-0` of the broker",
                    partition.fetch_offset,
                    partition.last_fetched_epoch,
                );
                answer.with_diverging_epoch(EpochEndOffset::default().with_epoch(epoch).with_end_offset(end_offset))
            }
        };
        return (answer, Some(quorum));
    }
}

fn refusal(error: ResponseError, leader: i32, epoch: i32) -> PartitionData {
    PartitionData::default()
        .with_error_code(error.code())
        .with_high_watermark(-1)
        .with_log_start_offset(0)
        .with_current_leader(leader_of_epoch(leader, epoch))
        .with_records(Some(Bytes::new()))
}

fn leader_of_epoch(leader: i32, epoch: i32) -> LeaderIdAndEpoch {
    LeaderIdAndEpoch::default().with_leader_id(leader.into()).with_leader_epoch(epoch)
}

fn position(tables: Tables<'_>, quorum: &Quorum, offset: i64, last_epoch: i32) -> Position {
    if offset < quorum.start_offset {
        return Position::Behind;
    }
    // The snapshot that ends here has the epoch of the record before it, which is no longer there to compare.
    if offset == quorum.start_offset {
        return Position::Agrees;
    }
    let last = tables.log_from(offset.min(quorum.end_offset) - 1).next();
    let last = last.expect("the log holds each offset from its start to its end");
    if offset <= quorum.end_offset && last.epoch() == last_epoch {
        return Position::Agrees;
    }
    // A snapshot of a later epoch replaces whatever the broker has.
    if quorum.epoch > last_epoch && offset <= quorum.end_offset {
        return Position::Behind;
    }
    Position::Diverges { epoch: last.epoch(), end_offset: quorum.end_offset.min(offset - 1) }
}

/// Batches from the one with this offset on: as many as fit, and one at least.
fn batches(tables: Tables<'_>, offset: i64, most_bytes: i32) -> Vec<Bytes> {
    let most_bytes = usize::try_from(most_bytes).unwrap_or(0).min(ANSWER_BYTES);
    let mut bytes = 0;
    let fitting = tables.log_from(offset).map(|batch| batch.bytes).take_while(|batch| {
        bytes += batch.len();
        bytes <= most_bytes || bytes == batch.len()
    });
    fitting.collect()
}

/// Remembers what a registered broker has, for DescribeQuorum. Early in an epoch, it also renews the session.
fn note(shared: &Shared, request: &FetchRequest, partition: &FetchPartition, quorum: &Quorum) {
    let broker = broker_of(request);
    if Tables(&shared.member.view()).broker(broker).is_none() {
        return;
    }

    let view = shared.member.view();
    let now = Instant::now();
    if shared.contacts().awaits_heartbeat(Tables(&view), broker, now)
        && let Some(session) = Tables(&view).session(broker)
    {
        shared.member.touch(session);
    }

    let mut observers = shared.observers();
    let before = observers.get(&broker);
    let last_caught_up = if partition.fetch_offset >= quorum.end_offset {
        Some(now)
    } else {
        before.and_then(|before| before.last_caught_up)
    };
    let observer = Observer {
        directory: partition.replica_directory_id,
        end_offset: partition.fetch_offset,
        last_fetch: now,
        last_caught_up,
        applied_offset: before.and_then(|before| before.applied_offset),
    };
    observers.insert(broker, observer);
}
