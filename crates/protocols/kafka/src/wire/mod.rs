//! Frames of Kafka's protocol: requests with their headers, and answers.

mod alter_partition;
mod apis;
mod bounded_decode;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{ApiKey, ApiVersionsResponse, RequestHeader};
use kafka_protocol::protocol::{Encodable, StrBytes};
use tracing::error;

pub(crate) use alter_partition::{JoinedResponse, PART_BYTES, split};
pub(crate) use apis::{APIS, Api};
pub(crate) use bounded_decode::{decode, decode_request, decoded_bytes};

/// A request behind its length.
#[derive(Clone, Debug)]
pub(crate) struct Frame {
    pub(crate) key: ApiKey,
    pub(crate) version: i16,
    /// Whether a broker may forward it for a client.
    pub(crate) is_forwardable: bool,
    /// The answer has the same one.
    pub(crate) correlation_id: i32,
    /// Empty if the client has none.
    pub(crate) client_id: StrBytes,
    pub(crate) body: Bytes,
}

/// Bytes that get no answer of their own.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FrameError {
    /// The client is too new, and asks again in an old version after an answer in the oldest one.
    #[error("unsupported version of ApiVersions")]
    TooNew { correlation_id: i32 },
    #[error("unsupported request: key {key}, version {version}")]
    Unsupported { key: i16, version: i16 },
    #[error("invalid request: {0}")]
    Invalid(anyhow::Error),
}

impl FrameError {
    /// The limit that has refused the request, if one has.
    pub(crate) fn limit(&self) -> Option<&'static str> {
        match self {
            FrameError::Invalid(error) if error.is::<bounded_decode::TooManyElements>() => {
                Some("the fixed limit on the elements of a request")
            }
            _ => None,
        }
    }
}

impl Frame {
    /// Reads the header, and checks that the body is the request that the header names.
    pub(crate) fn read(mut bytes: Bytes) -> Result<Frame, FrameError> {
        let Some((&[key_high, key_low, version_high, version_low], _)) = bytes.split_first_chunk() else {
            return Err(FrameError::Invalid(anyhow::anyhow!("{} bytes are too short for a header", bytes.len())));
        };
        let key = i16::from_be_bytes([key_high, key_low]);
        let version = i16::from_be_bytes([version_high, version_low]);

        let Some(api) = Api::find(key, version) else {
            let correlation_id = bytes.get(4..8).map(|mut id| id.get_i32());
            return Err(match correlation_id {
                Some(correlation_id) if key == ApiKey::ApiVersions as i16 => FrameError::TooNew { correlation_id },
                _ => FrameError::Unsupported { key, version },
            });
        };

        let header: RequestHeader = bounded_decode::decode_front(&mut bytes, api.key.request_header_version(version))
            .map_err(FrameError::Invalid)?;
        api.check(&bytes, version).map_err(FrameError::Invalid)?;
        Ok(Frame {
            key: api.key,
            version,
            is_forwardable: api.is_forwardable,
            correlation_id: header.correlation_id,
            client_id: header.client_id.unwrap_or_default(),
            body: bytes,
        })
    }

    /// The frame of an answer to this request, without its length. `body` is the answer in the request's version.
    pub(crate) fn answer(&self, body: &[u8]) -> Bytes {
        let mut frame = BytesMut::with_capacity(body.len() + 5);
        frame.put_i32(self.correlation_id);
        if self.key.response_header_version(self.version) > 0 {
            // No tagged fields.
            frame.put_u8(0);
        }
        frame.put_slice(body);
        frame.freeze()
    }
}

/// The answer to an ApiVersions request of an unsupported version: in version 0, which all clients read.
pub(crate) fn answer_too_new(correlation_id: i32, versions: ApiVersionsResponse) -> Option<Bytes> {
    let mut frame = BytesMut::new();
    frame.put_i32(correlation_id);
    frame.put_slice(&encode(&versions.with_error_code(ResponseError::UnsupportedVersion.code()), 0)?);
    Some(frame.freeze())
}

/// A message in this version. `None`: it has a field that this version does not have. Then the connection closes.
pub(crate) fn encode(message: &impl Encodable, version: i16) -> Option<Bytes> {
    let mut bytes = BytesMut::new();
    match message.encode(&mut bytes, version) {
        Ok(()) => Some(bytes.freeze()),
        Err(error) => {
            error!(version, "cannot encode an answer: {error}");
            None
        }
    }
}

#[cfg(test)]
mod tests;
