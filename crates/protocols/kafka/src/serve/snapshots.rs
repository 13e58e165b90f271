//! FetchSnapshot (KIP-630) for brokers that are behind its start. A snapshot is made when a broker needs one, and its bytes stay
//! the same while brokers read them.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::fetch_snapshot_request::{FetchSnapshotRequest, PartitionSnapshot as Asked};
use kafka_protocol::messages::fetch_snapshot_response::{
    FetchSnapshotResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionSnapshot, SnapshotId as WireId, TopicSnapshot,
};
use node::Handle;
use tracing::info;

use super::fetch::{ANSWER_BYTES, METADATA_TOPIC};
use super::shared::{Shared, endpoint};
use crate::tables::Tables;
use crate::tables::snapshot::snapshot;

/// The most snapshots that are kept: the newest one, and the one before it for brokers that still read it.
const KEPT: usize = 2;

/// The name of a snapshot: the first offset that is not in it, and the epoch of the offset before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SnapshotId {
    pub(super) end_offset: i64,
    pub(super) epoch: i32,
}

/// The snapshots of this member, the newest last.
#[derive(Default)]
pub(super) struct Snapshots {
    kept: Mutex<Vec<(SnapshotId, Bytes)>>,
    /// RequestMemory while one is made, so that brokers that come together share it.
    making: tokio::sync::Mutex<()>,
}

impl Snapshots {
    /// The newest snapshot that the log from `start` on continues. Makes one if there is none.
    pub(super) async fn newest(&self, member: &Handle, start: i64) -> Option<SnapshotId> {
        let _making = self.making.lock().await;
        if let Some((id, _)) = self.kept().last()
            && id.end_offset >= start
        {
            return Some(*id);
        }
        let view = member.view();
        let quorum = Tables(&view).quorum()?;
        let id = SnapshotId { end_offset: quorum.end_offset, epoch: quorum.epoch };
        let bytes = tokio::task::spawn_blocking(move || snapshot(&view)).await.ok()?;
        info!(end_offset = id.end_offset, epoch = id.epoch, bytes = bytes.len(), "made a snapshot for brokers");
        let mut kept = self.kept();
        kept.push((id, bytes));
        if kept.len() > KEPT {
            kept.remove(0);
        }
        Some(id)
    }

    fn find(&self, id: SnapshotId) -> Option<Bytes> {
        self.kept().iter().find(|(kept, _)| *kept == id).map(|(_, bytes)| bytes.clone())
    }

    fn kept(&self) -> MutexGuard<'_, Vec<(SnapshotId, Bytes)>> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Answers with a piece of a snapshot.
pub(super) fn fetch_snapshot(shared: &Shared, request: &FetchSnapshotRequest, version: i16) -> FetchSnapshotResponse {
    let refused = |error: ResponseError| FetchSnapshotResponse::default().with_error_code(error.code());
    let Some(quorum) = shared.quorum() else { return refused(ResponseError::NotLeaderOrFollower) };
    if request.cluster_id.as_ref().is_some_and(|named| **named != *quorum.cluster_id) {
        return refused(ResponseError::InconsistentClusterId);
    }
    let [topic] = &request.topics[..] else { return refused(ResponseError::InvalidRequest) };
    let [asked] = &topic.partitions[..] else { return refused(ResponseError::InvalidRequest) };

    let leader = shared.leader_of(&quorum);
    let most_bytes = usize::try_from(request.max_bytes).unwrap_or(0).min(ANSWER_BYTES);
    let answer = if **topic.name != *METADATA_TOPIC || asked.partition != 0 {
        Err(ResponseError::UnknownTopicOrPartition)
    } else if !shared.is_active() {
        Err(ResponseError::NotLeaderOrFollower)
    } else if asked.current_leader_epoch < quorum.epoch {
        Err(ResponseError::FencedLeaderEpoch)
    } else if asked.current_leader_epoch > quorum.epoch {
        Err(ResponseError::UnknownLeaderEpoch)
    } else {
        shared.contacts().fetched(Tables(&shared.member.view()), request.replica_id.0, quorum.epoch, Instant::now());
        piece(&shared.snapshots, asked, most_bytes)
    };

    let current = LeaderIdAndEpoch::default()
        .with_leader_id(leader.map_or(-1, |leader| leader.id).into())
        .with_leader_epoch(quorum.epoch);
    let answer = answer.unwrap_or_else(|error| PartitionSnapshot::default().with_error_code(error.code()));
    let answer = answer.with_index(asked.partition).with_current_leader(current);
    let topic = TopicSnapshot::default().with_name(topic.name.clone()).with_partitions(vec![answer]);
    let response = FetchSnapshotResponse::default().with_topics(vec![topic]);
    match leader.and_then(endpoint) {
        Some(leader) if version >= 1 => response.with_node_endpoints(vec![
            NodeEndpoint::default()
                .with_node_id(leader.node_id)
                .with_host(leader.host)
                .with_port(u16::try_from(leader.port).expect("made from a port")),
        ]),
        _ => response,
    }
}

fn piece(snapshots: &Snapshots, asked: &Asked, most_bytes: usize) -> Result<PartitionSnapshot, ResponseError> {
    let id = SnapshotId { end_offset: asked.snapshot_id.end_offset, epoch: asked.snapshot_id.epoch };
    let bytes = snapshots.find(id).ok_or(ResponseError::SnapshotNotFound)?;
    let position = usize::try_from(asked.position).ok().filter(|position| *position < bytes.len());
    let position = position.ok_or(ResponseError::PositionOutOfRange)?;
    let end = bytes.len().min(position.saturating_add(most_bytes));
    Ok(PartitionSnapshot::default()
        .with_snapshot_id(WireId::default().with_end_offset(id.end_offset).with_epoch(id.epoch))
        .with_size(i64::try_from(bytes.len()).expect("a length in memory"))
        .with_position(asked.position)
        .with_unaligned_records(bytes.slice(position..end)))
}
