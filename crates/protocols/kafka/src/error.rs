//! Errors in answers: for one item of a request, or for the whole.

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::alter_client_quotas_response::{EntityData, EntryData};
use kafka_protocol::messages::alter_configs_response::AlterConfigsResourceResponse as ReplacedConfigs;
use kafka_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_acls_response::DeleteAclsFilterResult;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::StrBytes;

/// An error and its text for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ApiError {
    pub(crate) code: ResponseError,
    message: Option<String>,
}

impl ApiError {
    pub(crate) fn new(code: ResponseError, message: impl Into<String>) -> ApiError {
        ApiError { code, message: Some(message.into()) }
    }

    fn message(&self) -> Option<StrBytes> {
        self.message.clone().map(StrBytes::from_string)
    }
}

impl From<ResponseError> for ApiError {
    fn from(code: ResponseError) -> ApiError {
        ApiError { code, message: None }
    }
}

/// A name for a message, cut at the length of the longest topic name. A request can have one long name in many messages.
pub(crate) fn shown(name: &str) -> &str {
    &name[..name.floor_char_boundary(249)]
}

/// The two fields of an answer that tell the outcome of an item.
pub(crate) type Outcome = (i16, Option<StrBytes>);

pub(crate) fn outcome<T>(result: &Result<T, ApiError>) -> Outcome {
    match result {
        Ok(_) => (0, None),
        Err(refusal) => (refusal.code.code(), refusal.message()),
    }
}

/// An answer that says the same error of the whole request.
pub(crate) trait ErrorResponse<M> {
    /// How many items the request names.
    fn items(_: &M) -> usize {
        0
    }

    fn refused(request: &M, refusal: &ApiError) -> Self;
}

/// Answers with a field for the error of the whole request.
macro_rules! by_one_code {
    ($($request:ident => $response:ident,)*) => {$(
        impl ErrorResponse<$request> for $response {
            fn refused(_: &$request, refusal: &ApiError) -> $response {
                $response::default().with_error_code(refusal.code.code())
            }
        }
    )*};
}

by_one_code! {
    BrokerRegistrationRequest => BrokerRegistrationResponse,
    BrokerHeartbeatRequest => BrokerHeartbeatResponse,
    AlterPartitionRequest => AlterPartitionResponse,
    AllocateProducerIdsRequest => AllocateProducerIdsResponse,
    AssignReplicasToDirsRequest => AssignReplicasToDirsResponse,
    ElectLeadersRequest => ElectLeadersResponse,
}

/// The same with a text.
macro_rules! by_code_and_text {
    ($($request:ident => $response:ident,)*) => {$(
        impl ErrorResponse<$request> for $response {
            fn refused(_: &$request, refusal: &ApiError) -> $response {
                $response::default().with_error_code(refusal.code.code()).with_error_message(refusal.message())
            }
        }
    )*};
}

by_code_and_text! {
    AlterPartitionReassignmentsRequest => AlterPartitionReassignmentsResponse,
    ListPartitionReassignmentsRequest => ListPartitionReassignmentsResponse,
    UpdateFeaturesRequest => UpdateFeaturesResponse,
    UnregisterBrokerRequest => UnregisterBrokerResponse,
}

/// Answers that tell the error of each item.
macro_rules! by_item {
    ($($request:ident.$items:ident => $response:ident.$set:ident, $item:ident -> $result:expr;)*) => {$(
        impl ErrorResponse<$request> for $response {
            fn items(request: &$request) -> usize {
                request.$items.len()
            }

            fn refused(request: &$request, refusal: &ApiError) -> $response {
                let results = request.$items.iter().map(|$item| {
                    $result.with_error_code(refusal.code.code()).with_error_message(refusal.message())
                });
                $response::default().$set(results.collect())
            }
        }
    )*};
}

by_item! {
    CreateTopicsRequest.topics => CreateTopicsResponse.with_topics,
        topic -> CreatableTopicResult::default().with_name(topic.name.clone());
    CreatePartitionsRequest.topics => CreatePartitionsResponse.with_results,
        topic -> CreatePartitionsTopicResult::default().with_name(topic.name.clone());
    IncrementalAlterConfigsRequest.resources => IncrementalAlterConfigsResponse.with_responses,
        resource -> AlterConfigsResourceResponse::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name.clone());
    AlterConfigsRequest.resources => AlterConfigsResponse.with_responses,
        resource -> ReplacedConfigs::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name.clone());
    CreateAclsRequest.creations => CreateAclsResponse.with_results, _entry -> AclCreationResult::default();
    DeleteAclsRequest.filters => DeleteAclsResponse.with_filter_results, _filter -> DeleteAclsFilterResult::default();
    AlterClientQuotasRequest.entries => AlterClientQuotasResponse.with_entries,
        entry -> EntryData::default().with_entity(entry.entity.iter().map(|entity| {
            EntityData::default()
                .with_entity_type(entity.entity_type.clone())
                .with_entity_name(entity.entity_name.clone())
        }).collect());
}

impl ErrorResponse<AlterUserScramCredentialsRequest> for AlterUserScramCredentialsResponse {
    fn items(request: &AlterUserScramCredentialsRequest) -> usize {
        request.deletions.len() + request.upsertions.len()
    }

    fn refused(request: &AlterUserScramCredentialsRequest, refusal: &ApiError) -> AlterUserScramCredentialsResponse {
        let deleted = request.deletions.iter().map(|deletion| &deletion.name);
        let names = deleted.chain(request.upsertions.iter().map(|upsertion| &upsertion.name));
        let results = names.map(|name| {
            AlterUserScramCredentialsResult::default()
                .with_user(name.clone())
                .with_error_code(refusal.code.code())
                .with_error_message(refusal.message())
        });
        AlterUserScramCredentialsResponse::default().with_results(results.collect())
    }
}

impl ErrorResponse<DeleteTopicsRequest> for DeleteTopicsResponse {
    fn items(request: &DeleteTopicsRequest) -> usize {
        request.topic_names.len() + request.topics.len()
    }

    fn refused(request: &DeleteTopicsRequest, refusal: &ApiError) -> DeleteTopicsResponse {
        let result = || {
            DeletableTopicResult::default().with_error_code(refusal.code.code()).with_error_message(refusal.message())
        };
        // Old clients send names alone.
        let by_name = request.topic_names.iter().map(|name| result().with_name(Some(name.clone())));
        let others =
            request.topics.iter().map(|topic| result().with_name(topic.name.clone()).with_topic_id(topic.topic_id));
        DeleteTopicsResponse::default().with_responses(by_name.chain(others).collect())
    }
}
