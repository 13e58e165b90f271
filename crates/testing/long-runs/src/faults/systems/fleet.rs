//! The checked clients of a service registry. All providers live, and an operator has taken the first out of service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use ureq::Agent;
use ureq::http::Request;

use crate::faults::lab::Lab;
use crate::faults::meter::locked;
use crate::faults::network::{Host, MEMBERS};
use crate::faults::system::{Losses, Workload};

/// The port of the provider that is out of service. The providers have the ports from 1 on.
pub(super) const WITHDRAWN: u16 = 1;
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);
pub(super) const PACE: Duration = Duration::from_secs(1);

/// The header `Authorization` for each port that demands a login.
pub(in crate::faults) static LOGINS: Mutex<BTreeMap<u16, String>> = Mutex::new(BTreeMap::new());

pub(super) fn authorization(port: u16) -> Option<String> {
    locked(&LOGINS).get(&port).cloned()
}

/// A client of HTTP. It stays with a server until that fails, and repeats the request at the next ones.
#[derive(Clone)]
pub(super) struct Http {
    agent: Agent,
    servers: Vec<String>,
    port: u16,
}

impl Http {
    pub(super) fn new(hosts: &[Host], port: u16) -> Http {
        Http {
            agent: conclave_e2e::admin::agent(TIMEOUT),
            servers: hosts.iter().map(|host| host.address(port)).collect(),
            port,
        }
    }

    /// The body of a success, or `None` for the status 404. `body` is JSON or a form.
    pub(super) fn call(&mut self, method: &str, path: &str, body: &str) -> anyhow::Result<Option<String>> {
        (1..self.servers.len()).fold(self.send(method, path, body), |last, _| {
            last.or_else(|_| {
                self.servers.rotate_left(1);
                self.send(method, path, body)
            })
        })
    }

    /// The body of a success.
    pub(super) fn found(&mut self, method: &str, path: &str, body: &str) -> anyhow::Result<String> {
        self.call(method, path, body)?.with_context(|| format!("{method} {path}: 404"))
    }

    fn send(&self, method: &str, path: &str, body: &str) -> anyhow::Result<Option<String>> {
        let kind = if body.starts_with('{') { "application/json" } else { "application/x-www-form-urlencoded" };
        let request = Request::builder().method(method).uri(format!("http://{}{path}", self.servers[0]));
        let mut request = request.header("Accept", "application/json");
        if let Some(login) = authorization(self.port) {
            request = request.header("Authorization", login);
        }
        let mut response = match method {
            "POST" => self.agent.run(request.header("Content-Type", kind).body(body)?),
            "PUT" => self.agent.run(request.body(body)?),
            _ => self.agent.run(request.body(())?),
        }?;
        let status = response.status();
        let text = response.body_mut().read_to_string()?;
        ensure!(status.is_success() || status == 404, "{method} {path}: {status} {text}");
        Ok(status.is_success().then_some(text))
    }
}

/// The members in the order in which the client with this number tries them.
pub(super) fn members_from(number: usize) -> [Host; 3] {
    let mut members = MEMBERS;
    members.rotate_left(number % MEMBERS.len());
    members
}

/// Sends a sign of life, and registers the instance if necessary. Calls its argument if a server has forgotten the instance.
pub(super) type Provider = Box<dyn FnMut(&dyn Fn()) -> anyhow::Result<()>>;

/// The calls of one protocol.
pub(super) struct Registry {
    pub(super) name: &'static str,
    pub(super) port: u16,
    pub(super) providers: u16,
    /// The time between two signs of life. The providers are spread over it.
    pub(super) interval: Duration,
    pub(super) provider: fn(u16) -> Provider,
    /// The ports of the instances that a consumer would call.
    pub(super) offered: fn(&mut Http) -> anyhow::Result<BTreeSet<u16>>,
    pub(super) withdraw: fn(&mut Http) -> anyhow::Result<()>,
}

#[derive(Default)]
struct Record {
    /// The providers whose last sign of life was acknowledged.
    heard: BTreeSet<u16>,
    dropped: BTreeSet<u16>,
    is_override_lost: bool,
    audits: u64,
}

/// The running clients. Clones are the same.
#[derive(Clone)]
pub(super) struct Fleet {
    registry: &'static Registry,
    record: Arc<Mutex<Record>>,
}

impl Fleet {
    pub(super) fn start(lab: &Lab, registry: &'static Registry) -> Fleet {
        let fleet = Fleet { registry, record: Arc::default() };
        for port in 1..=registry.providers {
            let fleet = fleet.clone();
            spawn(move || fleet.provide(port));
        }
        for (index, host) in MEMBERS.iter().enumerate() {
            let fleet = fleet.clone();
            let service = lab.meter.service(&format!("{} consumer of {host}", registry.name));
            spawn(move || {
                loop {
                    // Real clients also return to their preferred server from time to time.
                    let mut http = Http::new(&members_from(index), registry.port);
                    for _ in 0..30 {
                        service.note(fleet.consume(&mut http).is_ok_and(|offered| !offered.is_empty()));
                        sleep(PACE);
                    }
                }
            });
        }
        fleet
    }

    fn provide(&self, port: u16) {
        let mut provider = (self.registry.provider)(port);
        let interval = self.registry.interval;
        let withdraw = || (self.registry.withdraw)(&mut Http::new(&members_from(port.into()), self.registry.port));
        while provider(&|| ()).is_err() || (port == WITHDRAWN && withdraw().is_err()) {
            sleep(PACE);
        }
        // It counts as heard only after its next sign of life, so the first fault finds them spread too.
        let mut next = Instant::now() + interval * u32::from(port) / u32::from(self.registry.providers);
        loop {
            sleep(next.saturating_duration_since(Instant::now()));
            next = Instant::now() + interval;
            if provider(&|| locked(&self.record).dropped.extend([port])).is_ok() {
                locked(&self.record).heard.insert(port);
            } else {
                locked(&self.record).heard.remove(&port);
            }
        }
    }

    fn in_service(&self) -> BTreeSet<u16> {
        (WITHDRAWN + 1..=self.registry.providers).collect()
    }

    fn consume(&self, http: &mut Http) -> anyhow::Result<BTreeSet<u16>> {
        // An answer from before an audit must not count after it.
        let audits = locked(&self.record).audits;
        let offered = (self.registry.offered)(http)?;
        let mut record = locked(&self.record);
        if record.audits == audits {
            record.dropped.extend(self.in_service().difference(&offered));
            record.is_override_lost |= offered.contains(&WITHDRAWN);
        }
        Ok(offered)
    }
}

impl Workload for Fleet {
    fn settled(&mut self) -> anyhow::Result<Vec<Host>> {
        for host in MEMBERS {
            let mut http = Http::new(&[host], self.registry.port);
            let offered = self.consume(&mut http)?;
            if offered.contains(&WITHDRAWN) {
                (self.registry.withdraw)(&mut http)?;
            }
            ensure!(offered == self.in_service(), "{host} offers the instances {offered:?}");
        }
        let heard = locked(&self.record).heard.len();
        ensure!(heard == usize::from(self.registry.providers), "only {heard} providers are heard");
        Ok(Vec::new())
    }

    /// An instance that has expired is missing from the list, or its provider has noticed it.
    fn audit(&mut self) -> anyhow::Result<Losses> {
        self.consume(&mut Http::new(&MEMBERS, self.registry.port))?;
        let mut record = locked(&self.record);
        record.audits += 1;
        Ok(Losses {
            checked: self.registry.providers.into(),
            lost_writes: std::mem::take(&mut record.is_override_lost).into(),
            dropped: std::mem::take(&mut record.dropped).len() as u64,
            ..Losses::default()
        })
    }
}
