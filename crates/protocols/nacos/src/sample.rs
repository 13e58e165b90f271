//! Sample requests, for the tests that every protocol gets: a set-up, publications and queries by gRPC.
//!
//! A key with the registry's name as its prefix is a service, and its value the metadata of an ephemeral instance.

use frontend::definition::sample::{Sample, SampleAnswer, SampleClient, SampleLogin, http_post, sample_value};
use grpc::sample::{Calls, Received};
use prost::Message as _;
use serde::Deserialize;
use serde::de::IgnoredAny;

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
    service_info: Option<Service>,
}

#[derive(Deserialize)]
struct Service {
    hosts: Vec<IgnoredAny>,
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

    fn login(&self) -> Option<SampleLogin> {
        let request = |password: &str| {
            http_post(
                "/nacos/v1/auth/login",
                "application/x-www-form-urlencoded",
                &format!("username=nacos&password={password}"),
            )
        };
        // Hashes have a low priority. At the usual cost, a busy machine checks too few guesses to slow them down.
        Some(SampleLogin {
            is_reloaded: false,
            settings: &["nacos.password_cost=4"],
            ..SampleLogin::of_file("nacos.admin_password_file", "", request)
        })
    }

    fn send(&mut self, sample: Sample<'_>, output: &mut Vec<u8>) {
        match sample {
            Sample::Opening => {
                self.calls.open(output);
                let setup = r#"{"clientVersion":"sample","labels":{"module":"config"},"abilityTable":{}}"#;
                self.call(STREAM_PATH, "ConnectionSetupRequest", setup.to_owned());
            }
            Sample::Write { key, bytes } if key.starts_with(registry::SHARED.name) => {
                let value = sample_value(self.requests, bytes);
                let instance = format!(r#"{{"ip":"127.0.0.1","port":80,"metadata":{{"value":"{value}"}}}}"#);
                let json = format!(r#"{{"serviceName":"{key}","type":"registerInstance","instance":{instance}}}"#);
                self.call(REQUEST_PATH, "InstanceRequest", json);
            }
            Sample::Read { key, .. } if key.starts_with(registry::SHARED.name) => {
                self.call(REQUEST_PATH, "ServiceQueryRequest", format!(r#"{{"serviceName":"{key}"}}"#));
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
            Received::Ended(_, message) => Some(message.and_then(judge).unwrap_or(SampleAnswer::Refused)),
        })
    }
}

fn judge(message: &[u8]) -> Option<SampleAnswer> {
    let Outcome { error_code, service_info } =
        serde_json::from_slice(&Payload::decode(message).ok()?.body.value).ok()?;
    Some(match error_code {
        0 if service_info.is_some_and(|service| service.hosts.is_empty()) => SampleAnswer::Missing,
        0 => SampleAnswer::Done,
        code if code == Error::NoConfig.grpc_code() => SampleAnswer::Missing,
        _ => SampleAnswer::Refused,
    })
}
