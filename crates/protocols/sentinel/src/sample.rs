//! Sample requests, for the tests that every protocol gets.

use frontend::definition::sample::{Sample, SampleAnswer, SampleClient, SampleLogin};
use resp::{Value, write_command};

/// A client. A set has no value of free size, so its name has that size. Its master has port 0, to which no member connects.
pub(crate) struct Client;

impl SampleClient for Client {
    fn largest_value(&self) -> usize {
        1000
    }

    fn short_timeouts(&self) -> &'static [&'static str] {
        &["sentinel.receive_timeout=1s"]
    }

    fn login(&self) -> Option<SampleLogin> {
        Some(SampleLogin::of_file("sentinel.password_file", "", resp::sample::login))
    }

    fn send(&mut self, sample: Sample<'_>, output: &mut Vec<u8>) {
        match sample {
            Sample::Opening => write_command(&["PING"], output),
            Sample::Write { key, bytes } => {
                write_command(&["SENTINEL", "MONITOR", &format!("{key:_<bytes$}"), "127.0.0.1", "0", "1"], output);
            }
            Sample::Read { key, bytes } => {
                write_command(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", &format!("{key:_<bytes$}")], output);
            }
            Sample::Oversized => output.extend_from_slice(resp::sample::OVERSIZED),
        }
    }

    fn receive(&mut self, input: &mut Vec<u8>, _: &mut Vec<u8>) -> Option<SampleAnswer> {
        Some(match resp::sample::receive(input)? {
            Value::Error(_) | Value::OverLimit(_) => SampleAnswer::Refused,
            Value::Null | Value::NullArray => SampleAnswer::Missing,
            _ => SampleAnswer::Done,
        })
    }
}
