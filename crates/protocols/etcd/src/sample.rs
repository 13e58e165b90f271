//! Sample requests, for the tests that every protocol gets: puts and ranges by gRPC.

use frontend::definition::sample::{Sample, SampleAnswer, SampleClient, SampleLogin, http_post, sample_value};
use grpc::sample::{Calls, Received};
use prost::Message as _;

use crate::wire::etcdserverpb::{PutRequest, RangeRequest, RangeResponse};

const PUT: &str = "/etcdserverpb.KV/Put";
const RANGE: &str = "/etcdserverpb.KV/Range";

/// A client. A call has succeeded if its answer has a message.
#[derive(Default)]
pub(crate) struct Client {
    calls: Calls,
    requests: u32,
}

impl SampleClient for Client {
    fn largest_value(&self) -> usize {
        900 << 10
    }

    fn short_timeouts(&self) -> &'static [&'static str] {
        &["etcd.receive_timeout=1s"]
    }

    fn login(&self) -> Option<SampleLogin> {
        fn post(path: &str, json: &str) -> Vec<u8> {
            http_post(&format!("/v3/auth/{path}"), "application/json", json)
        }
        fn root(password: &str) -> String {
            format!(r#"{{"name":"root","password":"{password}"}}"#)
        }
        let setup = |password: &str| {
            let grant = post("user/grant", r#"{"user":"root","role":"root"}"#);
            vec![post("user/add", &root(password)), grant, post("enable", "{}")]
        };
        let request = |password: &str| post("authenticate", &root(password));
        // Hashes have a low priority. At the usual cost, a busy machine checks too few guesses to slow them down.
        Some(SampleLogin { file: None, is_reloaded: false, settings: &["etcd.bcrypt_cost=4"], setup, request })
    }

    fn send(&mut self, sample: Sample<'_>, output: &mut Vec<u8>) {
        match sample {
            Sample::Opening => self.calls.open(output),
            Sample::Write { key, bytes } => {
                let key = key.to_owned().into();
                let value = sample_value(self.requests, bytes).into();
                self.calls.call(PUT, &PutRequest { key, value, ..PutRequest::default() }.encode_to_vec(), true);
            }
            Sample::Read { key, .. } => {
                let range = RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() };
                self.calls.call(RANGE, &range.encode_to_vec(), true);
            }
            Sample::Oversized => self.calls.call_oversized(PUT),
        }
        self.requests += 1;
        self.calls.flush(output);
    }

    fn receive(&mut self, input: &mut Vec<u8>, output: &mut Vec<u8>) -> Option<SampleAnswer> {
        self.calls.receive(input, output, |received| match received {
            Received::Begun(_) => None,
            Received::Ended(_, None) => Some(SampleAnswer::Refused),
            Received::Ended(RANGE, Some(message)) => Some(match RangeResponse::decode(message) {
                Ok(range) if range.kvs.is_empty() => SampleAnswer::Missing,
                Ok(_) => SampleAnswer::Done,
                Err(_) => SampleAnswer::Refused,
            }),
            Received::Opened | Received::Ended(..) => Some(SampleAnswer::Done),
        })
    }
}
