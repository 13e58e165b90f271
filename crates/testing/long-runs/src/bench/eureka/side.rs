//! Servers of one product, and the instances that are registered with them. Instances have Spring's fields and its default lease.

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::eureka::http::{ACCEPT_GZIP, ACCEPT_JSON, Client};
use conclave_e2e::eureka::registration;
use conclave_e2e::process::resident_bytes;
use serde_json::{Value, json};

use crate::bench::rounds::side_by_side;

/// The connections to a side. Each has one request at a time.
pub(crate) const CLIENTS: usize = 48;
/// The headers of Spring's renewals and of its requests for lists.
pub(crate) const SPRING_HEADERS: [(&str, &str); 3] =
    [ACCEPT_JSON, ACCEPT_GZIP, ("User-Agent", "Apache-HttpClient/5.4.4 (Java/17)")];
const INSTANCES_PER_APPLICATION: usize = 10;
/// All instances are renewed between rounds, once half of their lease has passed.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(45);

pub(crate) struct Side {
    addresses: Vec<String>,
    pub(crate) processes: Vec<u32>,
    /// The number of registered instances.
    pub(crate) instances: usize,
    renewed: Instant,
}

impl Side {
    /// Takes the address and the process of each server, and waits until all of them serve.
    pub(crate) fn new(servers: impl IntoIterator<Item = (String, u32)>) -> anyhow::Result<Side> {
        let (addresses, processes): (Vec<_>, _) = servers.into_iter().unzip();
        addresses.iter().try_for_each(|address| Client::when_up(address).map(drop))?;
        Ok(Side { addresses, processes, instances: 0, renewed: Instant::now() })
    }

    /// The address for the client with this number. Clients spread evenly.
    pub(crate) fn address(&self, client: usize) -> &str {
        &self.addresses[client % self.addresses.len()]
    }

    /// All clients. None has a connection yet.
    pub(crate) fn clients(&self) -> Vec<Client> {
        (0..CLIENTS).map(|number| Client::new(self.address(number))).collect()
    }

    /// Renews the present instances, and registers further ones up to this number.
    pub(crate) fn grow(&mut self, instances: usize) -> anyhow::Result<()> {
        self.renew_all()?;
        on_each(&mut self.clients(), |first, client| {
            (self.instances + first..instances).step_by(CLIENTS).try_for_each(|number| client.register(&body(number)))
        })?;
        self.instances = instances;
        Ok(())
    }

    /// Renews all instances if that is due.
    pub(crate) fn keep_alive(&mut self) -> anyhow::Result<()> {
        if self.renewed.elapsed() < RENEWAL_INTERVAL { Ok(()) } else { self.renew_all() }
    }

    fn renew_all(&mut self) -> anyhow::Result<()> {
        self.renewed = Instant::now();
        on_each(&mut self.clients(), |first, client| {
            (first..self.instances).step_by(CLIENTS).try_for_each(|number| renew(client, number))
        })?;
        Ok(())
    }

    /// Whether the hashes of the lists and of the delta count all instances, and the list in XML has them.
    pub(crate) fn lists_all(&self) -> anyhow::Result<bool> {
        let mut client = Client::new(self.address(0));
        let hash = format!("UP_{}_", self.instances);
        let mut text = |path, headers| client.send("GET", path, headers, "")?.text();
        Ok(text("/apps/delta", &SPRING_HEADERS)?.contains(&hash)
            && text("/apps/", &SPRING_HEADERS)?.matches("\"instanceId\"").count() == self.instances
            && text("/apps/", &[ACCEPT_GZIP])?.matches("<instanceId>").count() == self.instances)
    }

    /// The number of instances in the delta.
    pub(crate) fn delta_instances(&self) -> anyhow::Result<usize> {
        let delta = Client::new(self.address(0)).send("GET", "/apps/delta", &SPRING_HEADERS, "")?;
        Ok(delta.text()?.matches("\"instanceId\"").count())
    }

    /// The memory of the largest process.
    pub(crate) fn resident_bytes(&self) -> anyhow::Result<u64> {
        let sizes = self.processes.iter().map(|&process| resident_bytes(process));
        sizes.collect::<anyhow::Result<Vec<_>>>()?.into_iter().max().context("a side has no process")
    }
}

/// Runs `work` for all clients at once, each with its number.
pub(crate) fn on_each<C: Send, T: Send>(
    clients: &mut [C],
    work: impl Fn(usize, &mut C) -> anyhow::Result<T> + Sync,
) -> anyhow::Result<Vec<T>> {
    side_by_side(clients.iter_mut().enumerate(), |(number, client)| work(number, client))
}

/// The application and the ID of an instance.
fn names(number: usize) -> (String, String) {
    let application = number / INSTANCES_PER_APPLICATION;
    (format!("SERVICE-{application}"), format!("host-{number}:service-{application}:8080"))
}

pub(crate) fn path(number: usize) -> String {
    let (application, id) = names(number);
    format!("/apps/{application}/{id}")
}

fn dirty_timestamp(number: usize) -> u64 {
    1_700_000_000_000 + 7919 * number as u64
}

fn body(number: usize) -> Value {
    let (application, id) = names(number);
    let mut body = registration(&application, &id, 8080);
    let instance = &mut body["instance"];
    let host = format!("host-{number}");
    instance["ipAddr"] = json!(format!("127.{}.{}.{}", 1 + number / 65_536, number / 256 % 256, number % 256));
    instance["lastDirtyTimestamp"] = json!(dirty_timestamp(number).to_string());
    for (field, page) in
        [("homePageUrl", ""), ("statusPageUrl", "actuator/info"), ("healthCheckUrl", "actuator/health")]
    {
        instance[field] = json!(format!("http://{host}:8080/{page}"));
    }
    instance["hostName"] = json!(host);
    body
}

pub(crate) fn renew(client: &mut Client, number: usize) -> anyhow::Result<()> {
    let path = format!("{}?status=UP&lastDirtyTimestamp={}", path(number), dirty_timestamp(number));
    let status = client.send("PUT", &path, &SPRING_HEADERS, "")?.status;
    ensure!(status == 200, "PUT {path} gives {status}");
    Ok(())
}
