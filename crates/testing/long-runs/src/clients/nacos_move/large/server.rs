//! Requests of one user to a server of either side.

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::nacos::http::{Client, FORM, Response};
use serde_json::Value;
use test_kit::Wait;

/// A server and a token for it.
pub(super) struct Server {
    client: Client,
    token: String,
}

impl Server {
    pub(super) fn log_in(address: &str, user: &str, password: &str) -> anyhow::Result<Server> {
        let client = Client::new(address);
        let escaped: Vec<_> = password.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let form = format!("username={user}&password={}", escaped.concat());
        let Response { status, body, .. } = client.send("POST", "/v1/auth/users/login", &[FORM], &form)?;
        ensure!(status == 200, "{address} refuses the login of {user}: {status} {body}");
        let answer: Value = serde_json::from_str(&body)?;
        Ok(Server { client, token: answer["accessToken"].as_str().context("the login has no token")?.to_owned() })
    }

    /// Waits until the user `nacos` can log in.
    pub(super) fn as_administrator(address: &str, password: &str) -> anyhow::Result<Server> {
        Wait::new("a login").until(|| Server::log_in(address, "nacos", password))
    }

    /// Sends one request. `path` has a query, which a POST carries as its form.
    pub(super) fn send(&self, method: &str, path: &str, headers: &[(&str, &str)]) -> anyhow::Result<Response> {
        let token = &self.token;
        match path.split_once('?').filter(|_| method == "POST") {
            Some((route, form)) => {
                self.client.send(method, &format!("{route}?accessToken={token}"), &[headers, &[FORM]].concat(), form)
            }
            None => self.client.send(method, &format!("{path}&accessToken={token}"), headers, ""),
        }
    }

    /// The body of the response, or `None` for status 404.
    pub(super) fn get(&self, path: &str) -> anyhow::Result<Option<String>> {
        let Response { status, body, .. } = self.send("GET", path, &[])?;
        match status {
            200 => Ok(Some(body)),
            404 => Ok(None),
            _ => bail!("GET {path}: {status} {body}"),
        }
    }

    pub(super) fn json(&self, path: &str) -> anyhow::Result<Value> {
        let body = self.get(path)?.with_context(|| format!("GET {path}: 404"))?;
        serde_json::from_str(&body).with_context(|| format!("GET {path}: {body}"))
    }

    /// Succeeds if the server acknowledges the change.
    pub(super) fn change(&self, method: &str, path: &str, headers: &[(&str, &str)]) -> anyhow::Result<()> {
        let Response { status, body, .. } = self.send(method, path, headers)?;
        let is_acknowledged =
            serde_json::from_str::<Value>(&body).is_ok_and(|answer| answer == true || answer["code"] == 200);
        ensure!(status == 200 && is_acknowledged, "{method} {path}: {status} {body}");
        Ok(())
    }
}
