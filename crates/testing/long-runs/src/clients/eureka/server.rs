//! Requests of the test itself to the Eureka port of a member that asks for a password.

use anyhow::{Context as _, ensure};
use conclave_e2e::eureka::http::{ACCEPT_JSON, Client, JSON_BODY};
use conclave_e2e::eureka::registration;
use serde_json::{Value, json};

use super::program::{Instance, NOTE};
use crate::wait::poll;

pub(super) const USER: &str = "trial";
pub(super) const PASSWORD: &str = "password-of-the-trial";
/// [`USER`] and [`PASSWORD`] in Base64.
const AUTHORIZATION: (&str, &str) = ("Authorization", "Basic dHJpYWw6cGFzc3dvcmQtb2YtdGhlLXRyaWFs");

/// A lease that outlasts a run.
pub(super) const LONG_LEASE_SECONDS: u64 = 3600;

/// One member.
pub(super) struct Server(Client);

impl Server {
    pub(super) fn new(address: &str) -> Server {
        Server(Client::new(address))
    }

    /// The same, once the member serves deltas. It needs a leader for that.
    pub(super) fn when_up(address: &str) -> anyhow::Result<Server> {
        let mut server = Server::new(address);
        poll(&format!("delta at {address}"), || Ok(server.call("GET", "/apps/delta", "")), Result::is_ok)??;
        Ok(server)
    }

    /// The body of the response. Fails unless the status is 200 or 204.
    pub(super) fn call(&mut self, method: &str, path: &str, body: &str) -> anyhow::Result<String> {
        let response = self.0.send(method, path, &[AUTHORIZATION, ACCEPT_JSON, JSON_BODY], body)?;
        let text = response.text()?;
        ensure!(matches!(response.status, 200 | 204), "{method} {path}: {} {text}", response.status);
        Ok(text)
    }

    /// Registers an instance that is never renewed. Its ID is its port.
    pub(super) fn register(&mut self, application: &str, port: u16, lease_seconds: u64) -> anyhow::Result<()> {
        let mut body = registration(application, &port.to_string(), port);
        body["instance"]["metadata"]["note"] = json!(NOTE);
        body["instance"]["leaseInfo"] = json!({"renewalIntervalInSecs": 1, "durationInSecs": lease_seconds});
        self.call("POST", &format!("/apps/{application}"), &body.to_string()).map(drop)
    }

    /// All instances of `orders` in the full list. `None` if the member gives no list, as when it is killed or starts.
    pub(super) fn orders(&mut self) -> anyhow::Result<Option<Vec<Value>>> {
        let response = match self.0.send("GET", "/apps", &[AUTHORIZATION, ACCEPT_JSON], "") {
            Ok(response) if response.status != 503 => response,
            _ => return Ok(None),
        };
        ensure!(response.status == 200, "GET /apps: {} {}", response.status, response.text()?);
        let list: Value = serde_json::from_str(&response.text()?)?;
        let applications = list["applications"]["application"].as_array().context("the list has no applications")?;
        let orders = applications.iter().find(|application| application["name"] == "ORDERS");
        Ok(Some(orders.and_then(|orders| orders["instance"].as_array()).cloned().unwrap_or_default()))
    }

    /// The instance of `orders` with this port, in any status.
    pub(super) fn instance(&mut self, port: u16) -> anyhow::Result<Option<Value>> {
        let instances = self.orders()?.context("the member gives no list")?;
        Ok(instances.into_iter().find(|instance| instance["port"]["$"] == port))
    }
}

/// The instances that are UP.
pub(super) fn up(instances: &[Value]) -> anyhow::Result<Vec<Instance>> {
    let read = |instance: &Value| {
        let port = instance["port"]["$"].as_u64().with_context(|| format!("{instance} has no port"))?;
        Ok((u16::try_from(port)?, instance["metadata"]["note"].as_str().unwrap_or_default().to_owned()))
    };
    instances.iter().filter(|instance| instance["status"] == "UP").map(read).collect()
}
