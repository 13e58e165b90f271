//! Requests to the HTTP API of Nacos, on connections that stay open.

use anyhow::{Context as _, ensure};
use serde_json::Value;
use test_kit::Wait;
use ureq::Agent;
use ureq::http::{HeaderMap, Request};

use crate::WAIT_TIMEOUT;

/// The header of a body with parameters.
pub const FORM: (&str, &str) = ("Content-Type", "application/x-www-form-urlencoded");

/// A client of one server.
pub struct Client {
    agent: Agent,
    address: String,
}

/// The response to one request.
#[derive(Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// All headers.
    pub headers: HeaderMap,
    /// The body as text.
    pub body: String,
}

impl Client {
    /// A client of the server at this main address.
    #[must_use]
    pub fn new(address: &str) -> Client {
        Client { agent: crate::admin::agent(WAIT_TIMEOUT), address: address.to_owned() }
    }

    /// The same, once the server reports that it is up.
    ///
    /// # Errors
    /// Fails after [`WAIT_TIMEOUT`], with the last response.
    pub fn when_up(address: &str) -> anyhow::Result<Client> {
        let client = Client::new(address);
        Wait::new(&format!("Nacos at {address}")).until(|| match client.call("GET", "/v1/ns/operator/metrics") {
            Ok(body) if body.contains("\"UP\"") => Ok(()),
            last => Err(format!("{last:?}")),
        })?;
        Ok(client)
    }

    /// Sends one request. `path` lies below `/nacos` and includes the query. Only POST and PUT carry `body`.
    ///
    /// # Errors
    /// Fails if the server does not answer.
    pub fn send(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> anyhow::Result<Response> {
        let mut request = Request::builder().method(method).uri(format!("http://{}/nacos{path}", self.address));
        for &(name, value) in headers {
            request = request.header(name, value);
        }
        let response = match method {
            "POST" | "PUT" => self.agent.run(request.body(body.as_bytes())?),
            _ => self.agent.run(request.body(())?),
        };
        let (head, mut body) = response.with_context(|| format!("{} does not answer", self.address))?.into_parts();
        Ok(Response { status: head.status.as_u16(), headers: head.headers, body: body.read_to_string()? })
    }

    /// The body of the response to a request whose parameters are in its query.
    ///
    /// # Errors
    /// Fails unless the status is 200.
    pub fn call(&self, method: &str, path: &str) -> anyhow::Result<String> {
        let Response { status, body, .. } = self.send(method, path, &[FORM], "")?;
        ensure!(status == 200, "{method} {path} at {}: {status} {body}", self.address);
        Ok(body)
    }

    /// The token of the user `nacos`.
    ///
    /// # Errors
    /// Fails if the server refuses the login.
    pub fn login(&self, password: &str) -> anyhow::Result<String> {
        let answer = self.call("POST", &format!("/v1/auth/login?username=nacos&password={password}"))?;
        let answer: Value = serde_json::from_str(&answer)?;
        Ok(answer["accessToken"].as_str().context("the login has no token")?.to_owned())
    }

    /// The sorted ports of the healthy instances of a service.
    ///
    /// # Errors
    /// Fails if the server refuses the query.
    pub fn healthy_ports(&self, service: &str) -> anyhow::Result<Vec<u64>> {
        let list = self.call("GET", &format!("/v1/ns/instance/list?serviceName={service}"))?;
        let list: Value = serde_json::from_str(&list)?;
        let hosts = list["hosts"].as_array().context("the list has no hosts")?;
        let healthy = hosts.iter().filter(|host| host["healthy"] == true);
        let mut ports: Vec<u64> = healthy.filter_map(|host| host["port"].as_u64()).collect();
        ports.sort_unstable();
        Ok(ports)
    }
}
