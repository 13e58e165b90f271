//! Answers to requests that a quota or a full disk refuses. They carry the member's text: with a code alone, clients show "Unknown
//! broker error".

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::*;
use kafka_protocol::protocol::{Decodable, Encodable};

use super::decision::encode;
use crate::error::{ApiError, ErrorResponse};

/// The answer that tells `message` for each item of a request that adds data. `None` for other requests.
pub(crate) fn no_space(key: ApiKey, version: i16, body: &Bytes, message: String) -> Option<Bytes> {
    fn answer<M: Decodable, A: Encodable + ErrorResponse<M>>(
        version: i16,
        body: &Bytes,
        refusal: &ApiError,
    ) -> Option<Bytes> {
        encode(&A::refused(&M::decode(&mut body.clone(), version).ok()?, refusal), version)
    }
    let answer = match key {
        ApiKey::CreateTopics => answer::<CreateTopicsRequest, CreateTopicsResponse>,
        ApiKey::CreatePartitions => answer::<CreatePartitionsRequest, CreatePartitionsResponse>,
        ApiKey::IncrementalAlterConfigs => answer::<IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse>,
        ApiKey::AlterConfigs => answer::<AlterConfigsRequest, AlterConfigsResponse>,
        ApiKey::CreateAcls => answer::<CreateAclsRequest, CreateAclsResponse>,
        ApiKey::AlterClientQuotas => answer::<AlterClientQuotasRequest, AlterClientQuotasResponse>,
        ApiKey::AlterUserScramCredentials => {
            answer::<AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse>
        }
        _ => return None,
    };
    answer(version, body, &ApiError::new(ResponseError::UnknownServerError, message))
}
