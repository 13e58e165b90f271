//! Members on loopback, and requests to them by HTTP.

use std::fmt::Write as _;

use conclave_nacos::FRONT_END;
use test_kit::{Cluster, HttpAnswer};

test_kit::protocol_member!(cluster, grpc_address: String = |running| running.address(1));

pub(crate) fn cluster(count: usize, keys: &[(&str, &str)]) -> Cluster {
    Cluster::of(count).serving(&FRONT_END, keys)
}

impl Member {
    pub(crate) async fn with_memory(keys: &[(&str, &str)], client_memory_bytes: usize) -> Member {
        let limits = node::Limits { client_memory_bytes, ..test_kit::patient_limits() };
        Member::new(cluster(1, keys).limits(limits).start_one().await)
    }

    /// A request to the main port, with a form as its body.
    pub(crate) async fn http(&self, method: &str, path: &str, form: &[(&str, &str)]) -> HttpAnswer {
        let headers = [("content-type", "application/x-www-form-urlencoded")];
        self.http_with(method, path, &headers, encode_form(form).into_bytes()).await
    }

    pub(crate) async fn http_with(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Vec<u8>,
    ) -> HttpAnswer {
        HttpAnswer::of(&self.address, method, path, headers, body).await
    }
}

/// A form or a query.
pub(crate) fn encode_form(form: &[(&str, &str)]) -> String {
    let encode = |text: &str| {
        text.bytes().fold(String::new(), |mut encoded, byte| {
            if byte.is_ascii_alphanumeric() || b"-_.".contains(&byte) {
                encoded.push(char::from(byte));
            } else {
                write!(encoded, "%{byte:02X}").unwrap();
            }
            encoded
        })
    };
    form.iter().map(|&(name, value)| format!("{}={}", encode(name), encode(value))).collect::<Vec<_>>().join("&")
}
