//! Sample requests, for the tests that every protocol gets: a value is the data of a node.

use std::collections::BTreeSet;

use bytes::BufMut as _;
use frontend::definition::sample::{
    Sample, SampleAnswer, SampleClient, SampleLogin, put_with_length, sample_value, take_with_length,
};

const CREATE: i32 = 1;
const GET_DATA: i32 = 4;
const SET_DATA: i32 = 5;
const NO_NODE: i32 = -101;
const ALL_PERMISSIONS: i32 = 31;

/// A client with a session of its own.
#[derive(Default)]
pub(crate) struct Client {
    has_session: bool,
    requests: u32,
    created: BTreeSet<String>,
}

impl Client {
    /// The header of a request, and its path.
    fn begin(&mut self, opcode: i32, key: &str, record: &mut Vec<u8>) {
        self.requests += 1;
        record.put_u32(self.requests);
        record.put_i32(opcode);
        put_with_length(format!("/{key}").as_bytes(), record);
    }
}

impl SampleClient for Client {
    fn largest_value(&self) -> usize {
        900 << 10
    }

    fn short_timeouts(&self) -> &'static [&'static str] {
        &["zookeeper.tick=50ms"]
    }

    fn login(&self) -> Option<SampleLogin> {
        let request = |password: &str| {
            let mut output = Vec::new();
            let mut record = Vec::new();
            Client::default().send(Sample::Opening, &mut output);
            // The xid of `auth`, its number, and a type without meaning.
            for number in [-4, 100, 0] {
                record.put_i32(number);
            }
            put_with_length(b"digest", &mut record);
            put_with_length(format!("app:{password}").as_bytes(), &mut record);
            put_with_length(&record, &mut output);
            output
        };
        Some(SampleLogin {
            settings: &["zookeeper.required_schemes=digest"],
            ..SampleLogin::of_file("zookeeper.digest_users", "app:", request)
        })
    }

    fn send(&mut self, sample: Sample<'_>, output: &mut Vec<u8>) {
        let mut record = Vec::new();
        match sample {
            Sample::Opening => {
                // The version and the last zxid, the longest timeout, no session and no password.
                record.put_bytes(0, 4 + 8);
                record.put_i32(i32::MAX);
                record.put_i64(0);
                put_with_length(&[0; 16], &mut record);
            }
            Sample::Write { key, bytes } => {
                let is_new = self.created.insert(key.to_owned());
                self.begin(if is_new { CREATE } else { SET_DATA }, key, &mut record);
                put_with_length(sample_value(self.requests, bytes).as_bytes(), &mut record);
                if is_new {
                    record.put_i32(1);
                    record.put_i32(ALL_PERMISSIONS);
                    put_with_length(b"world", &mut record);
                    put_with_length(b"anyone", &mut record);
                }
                // A persistent node, or any version.
                record.put_i32(if is_new { 0 } else { -1 });
            }
            Sample::Read { key, .. } => {
                self.begin(GET_DATA, key, &mut record);
                record.put_u8(0);
            }
            Sample::Oversized => return output.put_u32(1 << 30),
        }

        put_with_length(&record, output);
    }

    fn receive(&mut self, input: &mut Vec<u8>, _: &mut Vec<u8>) -> Option<SampleAnswer> {
        let reply = take_with_length(input)?;
        if !std::mem::replace(&mut self.has_session, true) {
            let is_granted = reply.get(8..16).is_some_and(|session| session != [0; 8]);
            return Some(if is_granted { SampleAnswer::Done } else { SampleAnswer::Refused });
        }
        let code = reply.get(12..).and_then(<[u8]>::first_chunk).map(|code| i32::from_be_bytes(*code));
        Some(match code {
            Some(0) => SampleAnswer::Done,
            Some(NO_NODE) => SampleAnswer::Missing,
            _ => SampleAnswer::Refused,
        })
    }
}
