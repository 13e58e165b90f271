//! Sample requests, for the tests that every protocol gets.

use frontend::definition::sample::{Sample, SampleAnswer, SampleClient, SampleLogin};

/// A client. A counter has no value of free size, so its name has that size.
pub(crate) struct Client;

impl SampleClient for Client {
    fn largest_value(&self) -> usize {
        900
    }

    fn short_timeouts(&self) -> &'static [&'static str] {
        &["counter.receive_timeout=1s"]
    }

    fn login(&self) -> Option<SampleLogin> {
        Some(SampleLogin::of_file("counter.password_file", "", |password| format!("auth default {password}\n").into()))
    }

    fn send(&mut self, sample: Sample<'_>, output: &mut Vec<u8>) {
        let line = match sample {
            Sample::Opening => "watch opening\n".to_owned(),
            Sample::Write { key, bytes } => format!("add {key:_<bytes$} 1\n"),
            Sample::Read { key, bytes } => format!("get {key:_<bytes$}\n"),
            Sample::Oversized => "x".repeat(128 << 10),
        };
        output.extend(line.into_bytes());
    }

    fn receive(&mut self, input: &mut Vec<u8>, _: &mut Vec<u8>) -> Option<SampleAnswer> {
        let end = input.iter().position(|byte| *byte == b'\n')?;
        let line: Vec<u8> = input.drain(..=end).collect();
        Some(match &line[..] {
            b"0\n" => SampleAnswer::Missing,
            line if line.starts_with(b"error:") => SampleAnswer::Refused,
            _ => SampleAnswer::Done,
        })
    }
}
