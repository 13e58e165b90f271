//! Sample requests, for the tests that every protocol gets: a set-up, publications and queries by gRPC. Knows no socket.

use frontend::sample::{Sample, SampleAnswer, SampleClient, sample_value};
use grpc::sample::{Calls, Received};
use prost::Message as _;
use serde::Deserialize;

use crate::error::Error;
use crate::wire::{Payload, REQUEST_PATH, STREAM_PATH};

/// A client. It answers no push.
#[derive(Default)]
pub(crate) struct Client {
    calls: Calls,
    requests: u32,
    is_set_up: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Outcome {
    error_code: u32,
}

impl Client {
    fn call(&mut self, path: &'static str, type_name: &str, json: String) {
        self.calls.call(path, &Payload::new(type_name, json).encode_to_vec(), path == REQUEST_PATH);
    }
}

impl SampleClient for Client {
    fn largest_value(&self) -> usize {
        900 << 10
    }

    fn short_timeouts(&self) -> &'static [&'static str] {
        &["nacos.receive_timeout=1s", "nacos.keepalive_interval=1s"]
    }

    fn send(&mut self, sample: Sample<'_>, output: &mut Vec<u8>) {
        match sample {
            Sample::Opening => {
                self.calls.open(output);
                let setup = r#"{"clientVersion":"sample","labels":{"module":"config"},"abilityTable":{}}"#;
                self.call(STREAM_PATH, "ConnectionSetupRequest", setup.to_owned());
            }
            Sample::Write { key, bytes } => {
                let content = sample_value(self.requests, bytes);
                let json = format!(r#"{{"dataId":"{key}","group":"sample","content":"{content}"}}"#);
                self.call(REQUEST_PATH, "ConfigPublishRequest", json);
            }
            Sample::Read { key, .. } => {
                self.call(REQUEST_PATH, "ConfigQueryRequest", format!(r#"{{"dataId":"{key}","group":"sample"}}"#));
            }
            Sample::Oversized => self.calls.call_oversized(REQUEST_PATH),
        }
        self.requests += 1;
        self.calls.flush(output);
    }

    fn receive(&mut self, input: &mut Vec<u8>, output: &mut Vec<u8>) -> Option<SampleAnswer> {
        let Client { calls, is_set_up, .. } = self;
        calls.receive(input, output, |received| match received {
            Received::Begun(STREAM_PATH) => {
                *is_set_up = true;
                Some(SampleAnswer::Done)
            }
            Received::Opened | Received::Begun(_) => None,
            Received::Ended(STREAM_PATH, _) => (!*is_set_up).then_some(SampleAnswer::Refused),
            Received::Ended(_, message) => Some(match message.and_then(error_code) {
                Some(0) => SampleAnswer::Done,
                Some(code) if code == Error::NoConfig.grpc_code() => SampleAnswer::Missing,
                _ => SampleAnswer::Refused,
            }),
        })
    }
}

fn error_code(message: &[u8]) -> Option<u32> {
    let outcome: Outcome = serde_json::from_slice(&Payload::decode(message).ok()?.body.value).ok()?;
    Some(outcome.error_code)
}
