//! Calls of all users to one server, over HTTP and gRPC. It may be Nacos or a member.

use std::collections::BTreeSet;

use serde_json::json;

use super::table::User;
use crate::client::{Payload, Transport};
use crate::{HttpAnswer, encode_form, eventually};

/// `path` has a query.
pub(super) async fn http(address: &str, token: &str, method: &str, path: &str) -> HttpAnswer {
    let path = format!("/nacos{path}&accessToken={token}");
    HttpAnswer::of(address, method, &path, &[("Long-Pulling-Timeout", "30000")], Vec::new()).await
}

/// Nacos knows a new user after up to 15 seconds.
pub(super) async fn token(address: &str, username: &str, password: &str) -> String {
    let query = encode_form(&[("username", username), ("password", password)]);
    let log_in = async || {
        for path in ["/v1/auth/users/login", "/v3/auth/user/login"] {
            let answer = http(address, "", "POST", &format!("{path}?{query}")).await;
            if answer.status == 200 {
                return answer.json()["accessToken"].as_str().map(str::to_owned);
            }
        }
        None
    };
    eventually("the login", log_in).await
}

pub(super) struct Server {
    address: String,
    tokens: Vec<(char, String)>,
    transport: Transport,
}

impl Server {
    pub(super) async fn log_in(address: &str, grpc_address: &str, users: &[User]) -> Server {
        let mut tokens = Vec::new();
        for user in users {
            tokens.push((user.letter, token(address, &user.name, "secret").await));
        }
        let transport = Transport::to(grpc_address).await;
        transport.call(Payload::new("ServerCheckRequest", &"{}")).await.unwrap();
        let setup =
            json!({"clientVersion": "Nacos-Java-Client:v2.2.3", "labels": {"source": "sdk", "module": "naming"}});
        transport.acknowledge_all(Payload::new("ConnectionSetupRequest", &setup)).await;
        // Nacos 2.2 does not acknowledge the set-up.
        let is_set_up = async || {
            let checked = transport.call(Payload::new("HealthCheckRequest", &"{}")).await;
            checked.is_ok_and(|answer| answer.body["resultCode"] == 200)
        };
        eventually("the set-up", is_set_up).await;
        Server { address: address.to_owned(), tokens, transport }
    }

    /// The letters of the users whose request passes the check of rights. It may still fail, as for an absent item.
    pub(super) async fn allowed(&self, request: &str) -> BTreeSet<char> {
        let (verb, rest) = request.split_once(' ').unwrap();
        let mut allowed = BTreeSet::new();
        for (letter, token) in &self.tokens {
            let is_allowed = if rest.starts_with('/') {
                http(&self.address, token, verb, rest).await.status != 403
            } else {
                self.transport.call(Payload::new(verb, &rest).with_token(token)).await.unwrap().body["errorCode"] != 403
            };
            if is_allowed {
                allowed.insert(*letter);
            }
        }
        allowed
    }
}
