//! The requests that are served, and in which versions.

use bytes::Bytes;
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AlterClientQuotasRequest, AlterConfigsRequest, AlterPartitionReassignmentsRequest,
    AlterPartitionRequest, AlterUserScramCredentialsRequest, ApiKey, ApiVersionsRequest, AssignReplicasToDirsRequest,
    BrokerHeartbeatRequest, BrokerRegistrationRequest, CreateAclsRequest, CreatePartitionsRequest, CreateTopicsRequest,
    DeleteAclsRequest, DeleteTopicsRequest, DescribeAclsRequest, DescribeClusterRequest, DescribeConfigsRequest,
    DescribeQuorumRequest, ElectLeadersRequest, EnvelopeRequest, FetchRequest, FetchSnapshotRequest,
    IncrementalAlterConfigsRequest, ListPartitionReassignmentsRequest, SaslAuthenticateRequest, SaslHandshakeRequest,
    UnregisterBrokerRequest, UpdateFeaturesRequest,
};
use kafka_protocol::protocol::Request;

use super::alter_partition::{PART_BYTES, split};
use super::bounded_decode::{check_without_arrays, decode_request};

/// A kind of request that is served.
pub(crate) struct Api {
    pub(crate) key: ApiKey,
    /// The lowest and the highest version.
    pub(crate) versions: (i16, i16),
    /// Whether a broker may forward it for a client.
    pub(crate) is_forwardable: bool,
    check: fn(&Bytes, i16) -> anyhow::Result<()>,
}

impl Api {
    const fn own<T: Request>(key: ApiKey) -> Api {
        let versions = (T::VERSIONS.min, T::VERSIONS.max);
        Api { key, versions, is_forwardable: false, check: check::<T> }
    }

    const fn forwardable<T: Request>(key: ApiKey) -> Api {
        Api { is_forwardable: true, ..Api::own::<T>(key) }
    }

    /// The same, but for its oldest versions.
    const fn from(self, min: i16) -> Api {
        Api { versions: (min, self.versions.1), ..self }
    }

    /// Whether `body` is such a request in this version, which is served.
    ///
    /// # Errors
    /// Why it is not.
    pub(crate) fn check(&self, body: &Bytes, version: i16) -> anyhow::Result<()> {
        (self.check)(body, version)
    }

    /// The kind with this key, if it is served in this version.
    pub(crate) fn find(key: i16, version: i16) -> Option<&'static Api> {
        let api = APIS.iter().find(|api| api.key as i16 == key)?;
        (api.versions.0 <= version && version <= api.versions.1).then_some(api)
    }
}

fn check<T: Request>(body: &Bytes, version: i16) -> anyhow::Result<()> {
    decode_request::<T>(body, version).map(|_| ())
}

fn check_in_parts(body: &Bytes, version: i16) -> anyhow::Result<()> {
    split(body, version, PART_BYTES)?.iter().try_for_each(|part| check::<AlterPartitionRequest>(part, version))
}

/// All of them, by their keys.
pub(crate) static APIS: &[Api] = &[
    // Older versions know neither the topic's ID nor the leader's address.
    Api::own::<FetchRequest>(ApiKey::Fetch).from(16),
    // In the oldest version, the messages behind it are no requests.
    Api::own::<SaslHandshakeRequest>(ApiKey::SaslHandshake).from(1),
    Api::own::<ApiVersionsRequest>(ApiKey::ApiVersions),
    Api::forwardable::<CreateTopicsRequest>(ApiKey::CreateTopics),
    Api::forwardable::<DeleteTopicsRequest>(ApiKey::DeleteTopics),
    Api::own::<DescribeAclsRequest>(ApiKey::DescribeAcls),
    Api::forwardable::<CreateAclsRequest>(ApiKey::CreateAcls),
    Api::forwardable::<DeleteAclsRequest>(ApiKey::DeleteAcls),
    Api::own::<DescribeConfigsRequest>(ApiKey::DescribeConfigs),
    Api::forwardable::<AlterConfigsRequest>(ApiKey::AlterConfigs),
    Api::own::<SaslAuthenticateRequest>(ApiKey::SaslAuthenticate),
    Api::forwardable::<CreatePartitionsRequest>(ApiKey::CreatePartitions),
    Api::forwardable::<ElectLeadersRequest>(ApiKey::ElectLeaders),
    Api::forwardable::<IncrementalAlterConfigsRequest>(ApiKey::IncrementalAlterConfigs),
    Api::forwardable::<AlterPartitionReassignmentsRequest>(ApiKey::AlterPartitionReassignments),
    Api::forwardable::<ListPartitionReassignmentsRequest>(ApiKey::ListPartitionReassignments),
    Api::forwardable::<AlterClientQuotasRequest>(ApiKey::AlterClientQuotas),
    Api::forwardable::<AlterUserScramCredentialsRequest>(ApiKey::AlterUserScramCredentials),
    Api::forwardable::<DescribeQuorumRequest>(ApiKey::DescribeQuorum),
    Api { check: check_in_parts, ..Api::own::<AlterPartitionRequest>(ApiKey::AlterPartition) },
    Api::forwardable::<UpdateFeaturesRequest>(ApiKey::UpdateFeatures),
    Api { check: check_without_arrays::<EnvelopeRequest>, ..Api::own::<EnvelopeRequest>(ApiKey::Envelope) },
    Api::own::<FetchSnapshotRequest>(ApiKey::FetchSnapshot),
    Api::own::<DescribeClusterRequest>(ApiKey::DescribeCluster),
    Api::own::<BrokerRegistrationRequest>(ApiKey::BrokerRegistration),
    Api::own::<BrokerHeartbeatRequest>(ApiKey::BrokerHeartbeat),
    Api::forwardable::<UnregisterBrokerRequest>(ApiKey::UnregisterBroker),
    Api::own::<AllocateProducerIdsRequest>(ApiKey::AllocateProducerIds),
    Api::own::<AssignReplicasToDirsRequest>(ApiKey::AssignReplicasToDirs),
];
