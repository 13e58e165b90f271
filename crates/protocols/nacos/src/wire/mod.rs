//! Messages of Nacos's gRPC protocol: a protobuf envelope around JSON.

pub(crate) mod config;
pub(crate) mod connection;
pub(crate) mod lenient;
pub(crate) mod naming;

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message as _;
use prost::encoding::{self, WireType};
use serde::Serialize;

use crate::error::Error;

/// The path of unary calls.
pub(crate) const REQUEST_PATH: &str = "/Request/request";

/// The path of the stream that carries the set-up, the pushes and their acknowledgements.
pub(crate) const STREAM_PATH: &str = "/BiRequestStream/requestBiStream";

/// The `resultCode` of a success.
pub(crate) const SUCCESS: u32 = 200;

/// The usual `resultCode` of a refusal.
const FAILURE: u32 = 500;

/// Each message in both directions.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Payload {
    #[prost(message, required, tag = "2")]
    pub(crate) metadata: Metadata,
    #[prost(message, required, tag = "3")]
    pub(crate) body: Any,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Metadata {
    /// The simple name of the body's class in Java.
    #[prost(string, tag = "3")]
    pub(crate) type_name: String,
    #[prost(btree_map = "string, string", tag = "7")]
    pub(crate) headers: BTreeMap<String, String>,
    #[prost(string, tag = "8")]
    pub(crate) client_ip: String,
}

/// `google.protobuf.Any` without its `type_url`, which no side reads.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Any {
    /// JSON in UTF-8.
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) value: Bytes,
}

/// A [`Payload`] whose metadata are not decoded yet.
#[derive(Clone, PartialEq, prost::Message)]
struct Envelope {
    #[prost(bytes = "bytes", tag = "2")]
    metadata: Bytes,
    #[prost(message, required, tag = "3")]
    body: Any,
}

impl Payload {
    /// Decodes a client's message. Its metadata may have `limit` bytes, because many short headers take far more memory than that.
    pub(crate) fn read(message: Bytes, limit: usize) -> Result<Payload, Error> {
        let unparsable = |error| Error::Unparsable(format!("cannot decode the Payload: {error}"));
        let Envelope { metadata, body } = Envelope::decode(message).map_err(unparsable)?;
        let bytes = metadata.len();
        if bytes > limit {
            return Err(Error::TooLarge(format!(
                "headers too large: {bytes} bytes exceed nacos.max_setup_bytes = {limit}"
            ))
            .by_limit("nacos.max_setup_bytes"));
        }
        Ok(Payload { metadata: Metadata::decode(metadata).map_err(unparsable)?, body })
    }

    pub(crate) fn new(type_name: &str, json: impl Into<Bytes>) -> Payload {
        let metadata = Metadata { type_name: type_name.to_owned(), ..Metadata::default() };
        Payload { metadata, body: Any { value: json.into() } }
    }

    /// The bytes of this message, with gRPC's prefix, before and behind a list of `bytes` in place of its empty `hosts`.
    ///
    /// `None`: it has no such field, or would have 4 GiB.
    pub(crate) fn around_hosts(&self, bytes: usize) -> Option<[Bytes; 2]> {
        // No string contains this, because its quotes are escaped.
        const EMPTY: &[u8] = br#""hosts":[]"#;
        let json = &self.body.value;
        let end = memchr::memmem::find(json, EMPTY)? + EMPTY.len();
        let json_bytes = json.len() - "[]".len() + bytes;
        let mut head = Vec::new();
        encoding::message::encode(2, &self.metadata, &mut head);
        let any_bytes = encoding::key_len(2) + prost::length_delimiter_len(json_bytes) + json_bytes;
        for (tag, length) in [(3, any_bytes), (2, json_bytes)] {
            encoding::encode_key(tag, WireType::LengthDelimited, &mut head);
            encoding::encode_varint(length as u64, &mut head);
        }
        let length = u32::try_from(head.len() + json_bytes).ok()?.to_be_bytes();
        Some([[&[0][..], &length, &head, &json[..end - "[]".len()]].concat().into(), json.slice(end..)])
    }
}

/// The fields of a message that has only the common ones.
#[derive(Serialize)]
pub(crate) struct NoFields {}

impl Payload {
    /// Whether this response has an error other than a missing configuration. [`refusal_with`] writes the codes first.
    pub(crate) fn is_refusal(&self) -> bool {
        let codes = self.body.value.strip_prefix(br#"{"resultCode":"#);
        codes.is_some_and(|codes| !codes.starts_with(b"200,") && !codes.starts_with(br#"500,"errorCode":300,"#))
    }
}

/// A response. `fields` is a struct with the fields beside the common ones.
pub(crate) fn success(type_name: &str, fields: &impl Serialize) -> Payload {
    Payload::new(type_name, object(br#"{"resultCode":200,"errorCode":0,"success":true"#, fields))
}

/// A refusal in the type of the response, as clients expect it of an operation.
pub(crate) fn refusal(type_name: &str, error: &Error, fields: &impl Serialize) -> Payload {
    refusal_with(type_name, FAILURE, error.grpc_code(), &error.to_string(), fields)
}

/// A refusal with given codes. Java reads `result_code`, and Python `error_code`.
pub(crate) fn refusal_with(
    type_name: &str,
    result_code: u32,
    error_code: u32,
    message: &str,
    fields: &impl Serialize,
) -> Payload {
    let mut head =
        format!(r#"{{"resultCode":{result_code},"errorCode":{error_code},"success":false,"message":"#).into_bytes();
    serde_json::to_writer(&mut head, message).expect("a string has a form in JSON");
    Payload::new(type_name, object(&head, fields))
}

/// A refusal of the type `ErrorResponse`.
pub(crate) fn error_response(error: &Error) -> Payload {
    let code = error.grpc_code();
    let result_code = if code == 400 { code } else { FAILURE };
    refusal_with("ErrorResponse", result_code, code, &error.to_string(), &NoFields {})
}

/// A JSON object that begins with `head` and goes on with `fields`. `head` has the opening brace and at least one field.
pub(crate) fn object(head: &[u8], fields: &impl Serialize) -> Vec<u8> {
    let mut json = Vec::with_capacity(head.len() + 256);
    json.extend_from_slice(head);
    serde_json::to_writer(&mut json, fields).expect("the maps of messages have strings as keys");
    if matches!(json[head.len()..], [b'{', b'"', ..]) {
        json[head.len()] = b',';
    } else {
        json.truncate(head.len());
        json.push(b'}');
    }
    json
}

/// An upper bound on the number of values in a JSON text.
pub(crate) fn count_values(json: &[u8]) -> usize {
    let mut count = 1;
    let mut is_in_string = false;
    let mut is_escaped = false;
    for byte in json {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            b',' | b'{' | b'[' if !is_in_string => count += 1,
            _ => {}
        }
    }
    count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_content_of_a_string_counts_as_one_value() {
        assert_eq!(count_values(br#"{"content":"{\"a\":[1,2,3]}\\","tag":""}"#), 3);
        assert_eq!(count_values(b"[{},{}]"), 5);
    }

    #[test]
    fn a_response_has_the_common_fields_before_its_own() {
        let own = BTreeMap::from([("count", 2)]);
        assert_eq!(success("A", &own).body.value, r#"{"resultCode":200,"errorCode":0,"success":true,"count":2}"#);
        assert_eq!(success("A", &NoFields {}).body.value, r#"{"resultCode":200,"errorCode":0,"success":true}"#);
    }

    #[test]
    fn a_message_around_a_list_equals_the_whole_message() {
        let message = |hosts: &str| Payload::new("A", format!(r#"{{"name":"\"hosts\":[]","hosts":{hosts},"a":1}}"#));
        for bytes in (80..130).chain(16_330..16_390) {
            let hosts = "1".repeat(bytes);
            let [before, behind] = message("[]").around_hosts(bytes).unwrap();
            let whole = grpc::unary::encode(&message(&hosts)).unwrap();
            assert_eq!([&before[..], hosts.as_bytes(), &behind[..]].concat(), whole);
        }
    }

    #[test]
    fn the_message_of_a_refusal_stays_text() {
        let refused = error_response(&Error::Invalid("\",\"success\":true".to_owned()));
        let expected = r#"{"resultCode":400,"errorCode":400,"success":false,"message":"\",\"success\":true"}"#;
        assert_eq!(refused.body.value, expected);
    }
}
