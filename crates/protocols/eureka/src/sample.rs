//! Sample requests, for the tests that every protocol gets: registrations and queries by HTTP/1.1.
//!
//! A key is an application with one instance, and its value the metadata of that instance.

use frontend::definition::sample::{Sample, SampleAnswer, SampleClient, SampleLogin, sample_value};
use memchr::memmem;
use serde_json::json;

/// A client.
#[derive(Default)]
pub(crate) struct Client {
    requests: u32,
}

impl SampleClient for Client {
    fn largest_value(&self) -> usize {
        7 << 10
    }

    fn short_timeouts(&self) -> &'static [&'static str] {
        &["eureka.receive_timeout=1s", "eureka.idle_timeout=1s"]
    }

    fn login(&self) -> Option<SampleLogin> {
        let request = |password: &str| {
            let credentials = crate::auth::encode("app", password);
            format!("GET /eureka/apps HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic {credentials}\r\n\r\n")
                .into_bytes()
        };
        Some(SampleLogin {
            settings: &["eureka.user=app"],
            ..SampleLogin::of_file("eureka.password_file", "", request)
        })
    }

    fn send(&mut self, sample: Sample<'_>, output: &mut Vec<u8>) {
        let head = |request: &str, length: u64| {
            format!(
                "{request} HTTP/1.1\r\nhost: sample\r\ncontent-type: application/json\r\ncontent-length: {length}\r\n\r\n"
            )
        };
        let request = match sample {
            Sample::Opening => head("GET /", 0),
            Sample::Write { key, bytes } => {
                let body = registration(key, &sample_value(self.requests, bytes));
                head(&format!("POST /eureka/apps/{key}"), body.len() as u64) + &body
            }
            Sample::Read { key, .. } => head(&format!("GET /eureka/apps/{key}/{key}"), 0),
            Sample::Oversized => head("POST /eureka/apps/oversized", 1 << 40),
        };
        self.requests += 1;
        output.extend_from_slice(request.as_bytes());
    }

    fn receive(&mut self, input: &mut Vec<u8>, _: &mut Vec<u8>) -> Option<SampleAnswer> {
        let head_bytes = memmem::find(input, b"\r\n\r\n")? + 4;
        let head = String::from_utf8_lossy(&input[..head_bytes]).into_owned();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse::<usize>().ok());
        let end = head_bytes + length.unwrap_or(0);
        if input.len() < end {
            return None;
        }
        input.drain(..end);
        Some(match head.split(' ').nth(1) {
            Some("200" | "204") => SampleAnswer::Done,
            Some("404") => SampleAnswer::Missing,
            _ => SampleAnswer::Refused,
        })
    }
}

/// The lease outlives any test.
fn registration(key: &str, value: &str) -> String {
    let instance = json!({
        "instanceId": key,
        "app": key,
        "hostName": "localhost",
        "ipAddr": "127.0.0.1",
        "dataCenterInfo": {"name": "MyOwn"},
        "leaseInfo": {"durationInSecs": 3600},
        "metadata": {"value": value},
    });
    json!({"instance": instance}).to_string()
}
