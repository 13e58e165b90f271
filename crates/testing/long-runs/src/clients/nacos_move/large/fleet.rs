//! Deployments of many services with Nacos's Java clients, and the lifetime of each instance.
//!
//! Each version of the client has one JVM, which runs `Fleet.java`. Its first line of input is the password. A port identifies an instance.
//!
//! | the JVM reads | the JVM prints |
//! |---|---|
//! | `start PORT SERVICE NAMESPACE SERVERS` | `started PORT MILLISECONDS`, with the time of the acknowledgement |
//! | `stop PORT SERVICE NAMESPACE SERVERS` | `stopped PORT MILLISECONDS` |
//! | | `failed PORT REASON`, before it tries again |

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::nacos::source;
use conclave_e2e::process::Process;
use tempfile::TempDir;
use test_kit::{Random, Wait};

use super::{Side, now};
use crate::clients::java::Java;
use crate::clients::nacos_move::ring::CLIENTS;

pub(super) const SERVICES: usize = 300;
pub(super) const NAMESPACES: [&str; 2] = ["public", "move-1"];
const FIRST_PORT: u64 = 10_000;
/// An instance stops this long after its successor has registered, as the manual advises.
const OVERLAP_MILLISECONDS: u64 = 2000;
/// The pause between two deployments.
const PAUSE: Duration = Duration::from_millis(50);

/// The name and the namespace of a service.
pub(super) fn service(number: usize) -> (String, &'static str) {
    (format!("move-{number:03}"), NAMESPACES[number % NAMESPACES.len()])
}

pub(super) struct Instance {
    pub(super) service: usize,
    pub(super) side: Side,
    /// The place in [`CLIENTS`].
    pub(super) client: usize,
    /// The time at which its registration was acknowledged.
    pub(super) registered: Option<u64>,
    /// The time at which it was told to stop.
    pub(super) stopped: Option<u64>,
}

pub(super) struct Fleet {
    jvms: Vec<(Process, Java, TempDir)>,
    /// The addresses of each [`Side`].
    servers: [String; 2],
    random: Random,
    /// All instances of the run, by port.
    pub(super) instances: BTreeMap<u64, Instance>,
    /// The ports of each service: one, or the old and the new one during a deployment.
    running: Vec<Vec<u64>>,
    last_failure: String,
}

impl Fleet {
    /// Starts the JVMs, and begins to register all services at the old server.
    pub(super) fn start(servers: [String; 2], password: &str, random: Random) -> anyhow::Result<Fleet> {
        let mut jvms = Vec::new();
        for (_, variable) in CLIENTS {
            let program = Java::compile(source, "Fleet", variable)?;
            let folder = tempfile::tempdir()?;
            let mut process = Process::start("the applications", program.command(&[]).current_dir(&folder))?;
            process.write_line(password)?;
            jvms.push((process, program, folder));
        }
        let running = vec![Vec::new(); SERVICES];
        let mut fleet =
            Fleet { jvms, servers, random, instances: BTreeMap::new(), running, last_failure: String::new() };
        for number in 0..SERVICES {
            let client = fleet.random.index(CLIENTS.len());
            fleet.register(number, Side::Old, client)?;
        }
        Ok(fleet)
    }

    /// Begins the deployment of a random service of one side, unless all of those are in a deployment. Returns whether it did.
    pub(super) fn deploy(&mut self, from: Side, to: Side) -> anyhow::Result<bool> {
        let single = self.running.iter().filter(|ports| ports.len() == 1).map(|ports| &self.instances[&ports[0]]);
        let candidates: Vec<_> = single.filter(|old| old.side == from).map(|old| (old.service, old.client)).collect();
        if candidates.is_empty() {
            return Ok(false);
        }
        let (number, client) = self.random.pick(&candidates);
        // A gRPC connection holds one instance of a service, so a successor on the same side needs the other client.
        self.register(number, to, if from == to { 1 - client } else { client })?;
        Ok(true)
    }

    /// Begins a deployment within each side, and one in each direction.
    pub(super) fn deploy_everywhere(&mut self) -> anyhow::Result<()> {
        for from in Side::BOTH {
            for to in Side::BOTH {
                self.deploy(from, to)?;
            }
        }
        Ok(())
    }

    /// Moves at most this number of services, and waits for the end of all deployments.
    pub(super) fn shift(&mut self, count: usize, from: Side, to: Side) -> anyhow::Result<()> {
        for _ in 0..count {
            if !self.deploy(from, to)? {
                break;
            }
            std::thread::sleep(PAUSE);
            self.advance()?;
        }
        self.settle()
    }

    /// Waits until each service has one registered instance.
    pub(super) fn settle(&mut self) -> anyhow::Result<()> {
        let unfinished = || {
            self.advance()?;
            Ok(self
                .running
                .iter()
                .filter(|ports| ports.len() > 1 || self.instances[&ports[0]].registered.is_none())
                .count())
        };
        let waited = Wait::new("the end of all deployments").interval(PAUSE).poll(unfinished, |count| *count == 0);
        waited.map(drop).with_context(|| format!("the last failure of a client is {:?}", self.last_failure))
    }

    /// The ports of the instances that have not deregistered.
    pub(super) fn ports(&self) -> BTreeSet<u64> {
        self.running.iter().flatten().copied().collect()
    }

    /// Reads the output of the JVMs, and stops the instances that are replaced.
    pub(super) fn advance(&mut self) -> anyhow::Result<()> {
        for (process, ..) in &mut self.jvms {
            ensure!(!process.is_gone_within(Duration::ZERO)?, "a JVM has ended");
            for line in process.rest() {
                let [event, port, details] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else { continue };
                let Ok(port) = port.parse::<u64>() else { continue };
                let Some(instance) = self.instances.get_mut(&port) else { continue };
                match event {
                    "started" => instance.registered = Some(details.parse()?),
                    "stopped" => self.running[instance.service].retain(|other| *other != port),
                    _ => details.clone_into(&mut self.last_failure),
                }
            }
        }
        for number in 0..SERVICES {
            if let [old, new] = self.running[number][..]
                && self.instances[&new].registered.is_some_and(|time| time + OVERLAP_MILLISECONDS <= now())
                && let Some(instance) = self.instances.get_mut(&old)
                && instance.stopped.is_none()
            {
                instance.stopped = Some(now());
                self.tell("stop", old)?;
            }
        }
        Ok(())
    }

    fn register(&mut self, number: usize, side: Side, client: usize) -> anyhow::Result<()> {
        let port = FIRST_PORT + self.instances.len() as u64;
        self.instances.insert(port, Instance { service: number, side, client, registered: None, stopped: None });
        self.running[number].push(port);
        self.tell("start", port)
    }

    fn tell(&mut self, command: &str, port: u64) -> anyhow::Result<()> {
        let instance = &self.instances[&port];
        let (name, namespace) = service(instance.service);
        let servers = &self.servers[instance.side as usize];
        self.jvms[instance.client].0.write_line(&format!("{command} {port} {name} {namespace} {servers}"))
    }
}
