//! Parameters that several routes of service discovery share: names, addresses, weights and metadata.

use axum::http::StatusCode;
use registry::{Address, Metadata, ServiceName};
use serde::Deserialize;

use super::code;
use crate::error::Error;
use crate::serve::http::Call;
use crate::serve::http::response::{Refusal, excerpt};
use crate::serve::naming;
use crate::wire::lenient;

const WEIGHT_MAX: f64 = 10_000.0;
const POSITIVE_WEIGHT_MIN: f64 = 0.01;

/// As JSON, metadata has up to this multiple of its bytes.
const JSON_FACTOR: usize = 8;
/// Room for the names and the address beside the metadata of a beat.
const NAMES_BYTES: usize = 4096;

/// An instance within a JSON parameter: `beat`, or an item of `instances`.
#[derive(Debug, Deserialize)]
pub(super) struct JsonInstance {
    #[serde(deserialize_with = "lenient::text")]
    ip: String,
    #[serde(deserialize_with = "lenient::number")]
    port: i64,
    #[serde(default, deserialize_with = "lenient::text")]
    cluster: String,
    #[serde(default, rename = "clusterName", deserialize_with = "lenient::text")]
    cluster_name: String,
    #[serde(default, deserialize_with = "lenient::optional_number")]
    pub(super) weight: Option<f64>,
    #[serde(default, deserialize_with = "lenient::text_map")]
    pub(super) metadata: Metadata,
}

impl JsonInstance {
    /// Its address. `cluster` counts if it names none.
    pub(super) fn address(&self, cluster: &str) -> Result<Address, Refusal> {
        let named = [&self.cluster, &self.cluster_name].into_iter().find(|name| !name.is_empty());
        Ok(naming::address(&self.ip, self.port, named.map_or(cluster, String::as_str))?)
    }
}

#[derive(Deserialize)]
struct JsonMetadata(#[serde(deserialize_with = "lenient::text_map")] Metadata);

/// Refuses an oversized parameter before it is parsed, because its parsed form takes many times its size.
pub(super) fn check_sizes(call: &Call) -> Result<(), Error> {
    for (name, value) in call.parameters.all() {
        let (limit, key) = match name {
            "instances" => (call.shared.member.limits().request_bytes, "limits.request_bytes"),
            _ => (JSON_FACTOR * call.shared.settings.naming.metadata_bytes + NAMES_BYTES, "nacos.metadata_bytes"),
        };
        if value.len() > limit {
            let name = excerpt(name);
            let bytes = value.len();
            return Err(Error::TooLarge(format!(
                "parameter {name:?} has {bytes} bytes, and the limit is {limit}: shorten it, or raise {key}"
            ))
            .by_limit(key));
        }
    }
    Ok(())
}

/// `namespaceId`, `groupName` and `serviceName`.
pub(super) fn service(call: &Call) -> Result<ServiceName, Refusal> {
    let namespace = call.parameters.text("namespaceId");
    let group = call.parameters.text("groupName");
    Ok(naming::service_name(namespace, group, call.parameters.required("serviceName")?)?)
}

pub(super) fn namespace(call: &Call) -> &str {
    call.parameters.or("namespaceId", "public")
}

/// `clusterName` or its older name. Empty if both are absent.
pub(super) fn cluster(call: &Call) -> &str {
    call.parameters.or("clusterName", call.parameters.text("cluster"))
}

/// `ip`, `port` and the cluster.
pub(super) fn address(call: &Call) -> Result<Address, Refusal> {
    Ok(naming::address(call.parameters.required("ip")?, call.parameters.required_number("port")?, cluster(call))?)
}

/// `enabled` or its older name.
pub(super) fn enabled(call: &Call) -> Result<Option<bool>, Refusal> {
    Ok(call.parameters.flag("enabled")?.or(call.parameters.flag("enable")?))
}

/// `weight`. One out of range is refused.
pub(super) fn weight(call: &Call) -> Result<Option<f64>, Refusal> {
    match call.parameters.number::<f64>("weight")? {
        Some(weight) if !(0.0..=WEIGHT_MAX).contains(&weight) => {
            let message = "instance format invalid: The weights range from 0.0 to 10000.0";
            Err(Refusal::new(StatusCode::BAD_REQUEST, code::WEIGHT, message))
        }
        weight => Ok(weight.map(clamp_weight)),
    }
}

/// Nacos does not refuse the weight in a beat.
pub(super) fn clamp_weight(weight: f64) -> f64 {
    if weight > 0.0 { weight.clamp(POSITIVE_WEIGHT_MIN, WEIGHT_MAX) } else { 0.0 }
}

/// `metadata`.
pub(super) fn metadata(call: &Call) -> Result<Option<Metadata>, Refusal> {
    let invalid = || {
        let message = "invalid metadata: give a JSON object of strings, or KEY=VALUE pairs with commas between them";
        Refusal::new(StatusCode::BAD_REQUEST, code::METADATA, message)
    };
    call.parameters.get("metadata").map(|text| parse_metadata(text).ok_or_else(invalid)).transpose()
}

fn parse_metadata(text: &str) -> Option<Metadata> {
    // Go's client sends `null` for a map that is not set.
    if text.trim_start().starts_with('{') || text == "null" {
        return serde_json::from_str(text).ok().map(|JsonMetadata(metadata)| metadata);
    }
    let pairs = text.split(',').filter(|pair| !pair.trim().is_empty());
    pairs.map(|pair| pair.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_is_json_or_pairs() {
        let expected = Metadata::from([("a".to_owned(), "1".to_owned()), ("b".to_owned(), "true".to_owned())]);
        for text in [r#"{"a":"1","b":"true"}"#, r#" {"a":1,"b":true}"#, "a=1,b=true", "a=1,b=true,"] {
            assert_eq!(parse_metadata(text).as_ref(), Some(&expected), "{text}");
        }
        assert_eq!(parse_metadata("null"), Some(Metadata::new()));
    }

    #[test]
    fn other_metadata_is_refused() {
        let deep = format!("{{\"a\":{}", "[".repeat(100_000));
        for text in ["a", "a=1,b", r#"{"a":{"b":"c=d"}}"#, r#"{"a":"b=c""#, &deep] {
            assert_eq!(parse_metadata(text), None, "{text:.40}");
        }
    }

    #[test]
    fn a_weight_moves_into_the_range() {
        let clamped = [-1.0, 0.0, 0.001, 2.5, f64::INFINITY].map(|weight| clamp_weight(weight).to_string());
        assert_eq!(clamped, ["0", "0", "0.01", "2.5", "10000"]);
    }
}
