//! Sample commands, for the tests that every protocol gets.

use frontend::definition::sample::{Sample, SampleAnswer, SampleClient, SampleLogin, sample_value};
use resp::{Value, write_command};

/// A client that stores strings.
#[derive(Default)]
pub(crate) struct Client {
    writes: u32,
}

impl SampleClient for Client {
    fn largest_value(&self) -> usize {
        60 << 10
    }

    fn short_timeouts(&self) -> &'static [&'static str] {
        &["redis.receive_timeout=1s"]
    }

    fn login(&self) -> Option<SampleLogin> {
        Some(SampleLogin::of_file("redis.password_file", "", resp::sample::login))
    }

    fn send(&mut self, sample: Sample<'_>, output: &mut Vec<u8>) {
        match sample {
            Sample::Opening => write_command(&["HELLO", "3"], output),
            Sample::Write { key, bytes } => {
                self.writes = self.writes.wrapping_add(1);
                write_command(&["SET", key, &sample_value(self.writes, bytes)], output);
            }
            Sample::Read { key, .. } => write_command(&["GET", key], output),
            Sample::Oversized => output.extend_from_slice(resp::sample::OVERSIZED),
        }
    }

    fn receive(&mut self, input: &mut Vec<u8>, _: &mut Vec<u8>) -> Option<SampleAnswer> {
        Some(match resp::sample::receive(input)? {
            Value::Error(_) | Value::OverLimit(_) => SampleAnswer::Refused,
            Value::Null => SampleAnswer::Missing,
            _ => SampleAnswer::Done,
        })
    }
}
