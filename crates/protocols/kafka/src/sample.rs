//! Sample requests, for the tests that every protocol gets.
//!
//! A value is a list in subscriptions of client metrics, which need no broker. A long value takes several subscriptions.

use std::collections::VecDeque;

use bytes::{BufMut as _, Bytes};
use frontend::definition::sample::{
    Sample, SampleAnswer, SampleClient, SampleLogin, put_with_length, sample_value, take_with_length,
};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    ApiKey, DescribeConfigsRequest, DescribeConfigsResponse, FetchRequest, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse, RequestHeader, SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::{Decodable as _, Encodable, StrBytes};
use uuid::Uuid;

/// The type of the resources, and the most bytes in each.
const CLIENT_METRICS: i8 = 16;
const PART_BYTES: usize = 30_000;

/// The versions of the requests for settings. Their answers have a header of four bytes.
const DESCRIBE_VERSION: i16 = 1;
const ALTER_VERSION: i16 = 0;

/// A tool that asks the controller directly.
#[derive(Default)]
pub(crate) struct Client {
    requests: u32,
    unanswered: VecDeque<ApiKey>,
}

impl Client {
    fn put(&mut self, key: ApiKey, version: i16, request: &impl Encodable, output: &mut Vec<u8>) {
        self.unanswered.push_back(key);
        let header = RequestHeader::default().with_request_api_key(key as i16).with_request_api_version(version);
        let header = header.with_correlation_id(self.requests.cast_signed());
        let mut frame = Vec::new();
        let encoded = header.encode(&mut frame, key.request_header_version(version));
        encoded.and_then(|()| request.encode(&mut frame, version)).expect("the version has all fields of the sample");
        put_with_length(&frame, output);
    }
}

/// The names of the subscriptions that hold a value, each with the size of its part.
fn parts(key: &str, bytes: usize) -> impl Iterator<Item = (StrBytes, usize)> {
    (0..bytes).step_by(PART_BYTES).map(move |start| (format!("{key}.{start}").into(), PART_BYTES.min(bytes - start)))
}

impl SampleClient for Client {
    fn largest_value(&self) -> usize {
        900 << 10
    }

    fn short_timeouts(&self) -> &'static [&'static str] {
        &["kafka.receive_timeout=1s"]
    }

    fn login(&self) -> Option<SampleLogin> {
        let request = |password: &str| {
            let mut client = Client::default();
            let mut output = Vec::new();
            client.put(
                ApiKey::SaslHandshake,
                1,
                &SaslHandshakeRequest::default().with_mechanism("PLAIN".into()),
                &mut output,
            );
            let token = SaslAuthenticateRequest::default().with_auth_bytes(format!("\0app\0{password}").into());
            client.put(ApiKey::SaslAuthenticate, 1, &token, &mut output);
            output
        };
        Some(SampleLogin::of_file("kafka.sasl_users", "app:", request))
    }

    fn send(&mut self, sample: Sample<'_>, output: &mut Vec<u8>) {
        self.requests += 1;
        match sample {
            // The metadata log begins with the first fetch.
            Sample::Opening => {
                let topic = FetchTopic::default().with_topic_id(Uuid::from_u128(1));
                let topics = vec![topic.with_partitions(vec![FetchPartition::default()])];
                self.put(ApiKey::Fetch, 17, &FetchRequest::default().with_topics(topics), output);
            }
            Sample::Write { key, bytes } => {
                let resources = parts(key, bytes).map(|(name, bytes)| {
                    let value = Some(sample_value(self.requests, bytes).into());
                    let setting = AlterableConfig::default().with_name("metrics".into()).with_value(value);
                    let resource = AlterConfigsResource::default().with_resource_type(CLIENT_METRICS);
                    resource.with_resource_name(name).with_configs(vec![setting])
                });
                let request = IncrementalAlterConfigsRequest::default().with_resources(resources.collect());
                self.put(ApiKey::IncrementalAlterConfigs, ALTER_VERSION, &request, output);
            }
            Sample::Read { key, bytes } => {
                let resource = DescribeConfigsResource::default().with_resource_type(CLIENT_METRICS);
                let resources = parts(key, bytes).map(|(name, _)| resource.clone().with_resource_name(name));
                let request = DescribeConfigsRequest::default().with_resources(resources.collect());
                self.put(ApiKey::DescribeConfigs, DESCRIBE_VERSION, &request, output);
            }
            Sample::Oversized => output.put_u32(1 << 30),
        }
    }

    fn receive(&mut self, input: &mut Vec<u8>, _: &mut Vec<u8>) -> Option<SampleAnswer> {
        let frame = Bytes::from(take_with_length(input)?);
        let mut body = frame.slice(frame.len().min(4)..);
        let answer = match self.unanswered.pop_front() {
            Some(ApiKey::Fetch) => Some(SampleAnswer::Done),
            Some(ApiKey::IncrementalAlterConfigs) => written(&mut body),
            Some(ApiKey::DescribeConfigs) => read(&mut body),
            _ => None,
        };
        Some(answer.unwrap_or(SampleAnswer::Refused))
    }
}

fn written(body: &mut Bytes) -> Option<SampleAnswer> {
    let results = IncrementalAlterConfigsResponse::decode(body, ALTER_VERSION).ok()?.responses;
    (!results.is_empty() && results.iter().all(|result| result.error_code == 0)).then_some(SampleAnswer::Done)
}

fn read(body: &mut Bytes) -> Option<SampleAnswer> {
    let results = DescribeConfigsResponse::decode(body, DESCRIBE_VERSION).ok()?.results;
    if results.is_empty() || results.iter().any(|result| result.error_code != 0) {
        return None;
    }
    let is_missing = results.iter().any(|result| result.configs.is_empty());
    Some(if is_missing { SampleAnswer::Missing } else { SampleAnswer::Done })
}
