//! ApiVersions, DescribeCluster (KIP-919) and DescribeQuorum (KIP-595): versions, members, and the offset of each in the metadata log.

use std::time::{SystemTime, UNIX_EPOCH};

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::api_versions_response::{
    ApiVersion, ApiVersionsResponse, FinalizedFeatureKey, SupportedFeatureKey,
};
use kafka_protocol::messages::describe_cluster_response::{DescribeClusterBroker, DescribeClusterResponse};
use kafka_protocol::messages::describe_quorum_response::{
    DescribeQuorumResponse, Listener, Node, PartitionData, ReplicaState, TopicData,
};
use kafka_protocol::messages::{BrokerId, DescribeClusterRequest, DescribeQuorumRequest};
use kafka_protocol::protocol::StrBytes;

use super::fetch::METADATA_TOPIC;
use super::followers::note_followers;
use super::shared::{Shared, endpoint};
use crate::releases::SUPPORTED_FEATURES;
use crate::tables::{Quorum, Tables};
use crate::wire::APIS;

/// The feature that lets controllers stand in the metadata log. It has no record of its own kind.
const KRAFT_VERSION: &str = "kraft.version";

/// The endpoint type of controllers.
const CONTROLLERS: i8 = 2;

/// The first version of ApiVersions whose clients can read a feature with the lowest level 0 (KAFKA-17492).
const KNOWS_LEVEL_ZERO: i16 = 4;

/// What is served here, and the features of the cluster. `version` is that of the answer.
pub(super) fn api_versions(shared: &Shared, version: i16) -> ApiVersionsResponse {
    let keys = APIS.iter().map(|api| {
        let (min, max) = api.versions;
        ApiVersion::default().with_api_key(api.key as i16).with_min_version(min).with_max_version(max)
    });
    let supported = SUPPORTED_FEATURES.iter().chain(&[(KRAFT_VERSION, 0, 1)]);
    let supported = supported.filter(|(_, min, _)| *min > 0 || version >= KNOWS_LEVEL_ZERO).map(|(name, min, max)| {
        let name = StrBytes::from_static_str(name);
        SupportedFeatureKey::default().with_name(name).with_min_version(*min).with_max_version(*max)
    });
    let view = shared.member.view();
    let finalized = Tables(&view).features().into_iter().chain([(KRAFT_VERSION.to_owned(), 1)]).map(|(name, level)| {
        let name = StrBytes::from_string(name);
        FinalizedFeatureKey::default().with_name(name).with_min_version_level(level).with_max_version_level(level)
    });
    let epoch = Tables(&view).quorum().map_or(-1, |quorum| quorum.end_offset - 1);
    ApiVersionsResponse::default()
        .with_api_keys(keys.collect())
        .with_supported_features(supported.collect())
        .with_finalized_features(finalized.collect())
        .with_finalized_features_epoch(epoch)
}

/// The members as controllers.
pub(super) fn describe_cluster(shared: &Shared, request: &DescribeClusterRequest) -> DescribeClusterResponse {
    let response = DescribeClusterResponse::default().with_endpoint_type(request.endpoint_type);
    if request.endpoint_type != CONTROLLERS {
        let message = "this is a controller: use the endpoint type of controllers";
        return response
            .with_error_code(ResponseError::MismatchedEndpointType.code())
            .with_error_message(Some(StrBytes::from_static_str(message)));
    }
    let Some(quorum) = shared.quorum() else {
        return response.with_error_code(ResponseError::NotController.code());
    };
    let controllers = quorum.voters.iter().filter_map(endpoint).map(|endpoint| {
        DescribeClusterBroker::default()
            .with_broker_id(endpoint.node_id)
            .with_host(endpoint.host)
            .with_port(endpoint.port)
    });
    let leader = shared.leader_of(&quorum).map_or(-1, |leader| leader.id);
    response
        .with_controller_id(BrokerId(leader))
        .with_brokers(controllers.collect())
        .with_cluster_id(StrBytes::from_string(quorum.cluster_id))
}

/// How far members and brokers have read the metadata log.
pub(super) fn describe_quorum(
    shared: &Shared,
    request: &DescribeQuorumRequest,
    version: i16,
) -> DescribeQuorumResponse {
    let failed = |error: ResponseError| DescribeQuorumResponse::default().with_error_code(error.code());
    let quorum = match shared.quorum() {
        Some(quorum) if shared.is_active() => quorum,
        _ => return failed(ResponseError::NotController),
    };

    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let data = if **topic.topic_name == *METADATA_TOPIC && partition.partition_index == 0 {
                replicas(shared, &quorum, version)
            } else {
                PartitionData::default().with_error_code(ResponseError::UnknownTopicOrPartition.code())
            };
            data.with_partition_index(partition.partition_index)
        });
        TopicData::default().with_topic_name(topic.topic_name.clone()).with_partitions(partitions.collect())
    });
    let response = DescribeQuorumResponse::default().with_topics(topics.collect());

    if version < 2 {
        return response;
    }
    let nodes = quorum.voters.iter().map(|voter| {
        let listeners = voter.endpoints.iter().map(|endpoint| {
            Listener::default()
                .with_name(StrBytes::from_string(endpoint.name.clone()))
                .with_host(StrBytes::from_string(endpoint.host.clone()))
                .with_port(endpoint.port)
        });
        Node::default().with_node_id(BrokerId(voter.id)).with_listeners(listeners.collect())
    });
    response.with_nodes(nodes.collect())
}

fn replicas(shared: &Shared, quorum: &Quorum, version: i16) -> PartitionData {
    let now = SystemTime::now();
    let unix = |time: SystemTime| {
        let elapsed = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX)
    };
    let ago = |time: std::time::Instant| unix(now.checked_sub(time.elapsed()).unwrap_or(now));

    note_followers(shared);
    let followers = shared.followers().clone();
    let voters = quorum.voters.iter().map(|voter| {
        let state = ReplicaState::default().with_replica_id(BrokerId(voter.id));
        let state = if version >= 2 { state.with_replica_directory_id(voter.directory) } else { state };
        if voter.id == quorum.leader {
            let now = unix(now);
            state
                .with_log_end_offset(quorum.end_offset)
                .with_last_fetch_timestamp(now)
                .with_last_caught_up_timestamp(now)
        } else {
            let follower = followers.get(&voter.id).copied().unwrap_or_default();
            state
                .with_log_end_offset(follower.reached.map_or(-1, |reached| reached.end_offset.min(quorum.end_offset)))
                .with_last_fetch_timestamp(follower.last_fetch.map_or(-1, ago))
                .with_last_caught_up_timestamp(follower.reached.map_or(-1, |reached| ago(reached.time)))
        }
    });

    let observers = shared.observers();
    let observers = observers.iter().map(|(&broker, observer)| {
        let state = ReplicaState::default()
            .with_replica_id(BrokerId(broker))
            .with_log_end_offset(observer.end_offset)
            .with_last_fetch_timestamp(ago(observer.last_fetch))
            .with_last_caught_up_timestamp(observer.last_caught_up.map_or(-1, ago));
        if version >= 2 { state.with_replica_directory_id(observer.directory) } else { state }
    });

    PartitionData::default()
        .with_leader_id(BrokerId(quorum.leader))
        .with_leader_epoch(quorum.epoch)
        .with_high_watermark(quorum.end_offset)
        .with_current_voters(voters.collect())
        .with_observers(observers.collect())
}
