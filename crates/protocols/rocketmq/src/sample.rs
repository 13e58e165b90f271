//! Sample requests, for the tests that every protocol gets: a value is a key-value setting.

use bytes::BufMut as _;
use frontend::definition::sample::{
    Sample, SampleAnswer, SampleClient, put_with_length, sample_value, take_with_length,
};
use serde::Deserialize;

use crate::error::code;

const PUT_KV_CONFIG: i32 = 100;
const GET_KV_CONFIG: i32 = 101;
const GET_BROKER_CLUSTER_INFO: i32 = 106;

/// A client that writes its headers in JSON.
#[derive(Default)]
pub(crate) struct Client {
    requests: u32,
}

#[derive(Deserialize)]
struct Header {
    code: i32,
}

impl SampleClient for Client {
    fn largest_value(&self) -> usize {
        900 << 10
    }

    fn short_timeouts(&self) -> &'static [&'static str] {
        &["rocketmq.receive_timeout=1s"]
    }

    fn send(&mut self, sample: Sample<'_>, output: &mut Vec<u8>) {
        self.requests += 1;
        let (code, key, bytes) = match sample {
            Sample::Opening => (GET_BROKER_CLUSTER_INFO, "", 0),
            Sample::Write { key, bytes } => (PUT_KV_CONFIG, key, bytes),
            Sample::Read { key, .. } => (GET_KV_CONFIG, key, 0),
            Sample::Oversized => return output.put_u32(1 << 30),
        };
        let opaque = self.requests;
        let value = sample_value(self.requests, bytes);
        let fields = format!(r#"{{"namespace":"{key}","key":"sample","value":"{value}"}}"#);
        let mut frame = Vec::new();
        put_with_length(format!(r#"{{"code":{code},"opaque":{opaque},"extFields":{fields}}}"#).as_bytes(), &mut frame);
        put_with_length(&frame, output);
    }

    fn receive(&mut self, input: &mut Vec<u8>, _: &mut Vec<u8>) -> Option<SampleAnswer> {
        let header = take_with_length(&mut take_with_length(input)?);
        Some(match header.and_then(|header| serde_json::from_slice(&header).ok()) {
            Some(Header { code: code::SUCCESS }) => SampleAnswer::Done,
            Some(Header { code: code::QUERY_NOT_FOUND }) => SampleAnswer::Missing,
            _ => SampleAnswer::Refused,
        })
    }
}
