//! The fault lab's checked clients and engines, connected to the machines through [sidecars](super::sidecar).

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use conclave_e2e::fault_outcome::Losses;
use test_kit::{WAIT_TIMEOUT, Wait};

use super::manual;
use super::site::{PATIENCE, SPARE, Site};
use crate::faults::lab::Lab;
use crate::faults::meter::locked;
use crate::faults::network::{CLIENTS, MEMBERS, run};
use crate::faults::system::{Side, System, Workload};
use crate::faults::systems::LOGINS;
use crate::faults::trial;

const POLL: Duration = Duration::from_millis(500);
const NACOS_PORT: u16 = 8848;
const EUREKA_PORT: u16 = 8761;

pub(super) struct Clients {
    pub(super) lab: Lab,
    workloads: Vec<Box<dyn Workload>>,
}

impl Clients {
    /// Starts the sidecars. Brokers learn the machines' names from the members, so in the lab those names lead to the sidecars.
    pub(super) fn new(mut lab: Lab, site: &Site) -> anyhow::Result<Clients> {
        let spare = lab.add_host()?;
        let mut names = vec!["127.0.0.1 localhost\n".to_owned()];
        for (node, host) in (1..=SPARE).zip(MEMBERS.into_iter().chain([spare])) {
            let mut sidecar = Command::new(std::env::current_exe()?);
            lab.install(host, sidecar.args(["operations", "sidecar"]).arg(site.home()).arg(format!("node{node}")))?;
            names.push(format!("{} node{node}\n", host.ip()));
        }
        let hosts = lab.file(CLIENTS, "hosts");
        fs::write(&hosts, names.concat())?;
        run(Command::new("mount").arg("--bind").arg(hosts).arg("/etc/hosts"), "")?;

        // Nacos's token lasts five hours, which is longer than any run.
        let login = manual::steps("client-logins", "Nacos")?.remove(0);
        let token = site.run(&format!("cd clients\n{login}printf %s \"$token\""))?;
        let eureka = site.run("printf eureka:%s $(cat clients/eureka.password)")?;
        let basic = format!("Basic {}", BASE64_STANDARD.encode(eureka));
        locked(&LOGINS).extend([(NACOS_PORT, format!("Bearer {token}")), (EUREKA_PORT, basic)]);

        lab.is_shared = true;
        Ok(Clients { lab, workloads: Vec::new() })
    }

    /// Starts the clients of these protocols, and waits until all are ready for an operation.
    pub(super) fn start(&mut self, systems: &[&System]) -> anyhow::Result<()> {
        for system in systems {
            self.workloads.push((system.workload)(&mut self.lab, Side::Conclave).context(system.name)?);
        }
        self.served(3 * WAIT_TIMEOUT)?;
        self.settled()?;
        self.audit().map(drop)
    }

    /// Waits until each client gets an answer.
    fn served(&self, timeout: Duration) -> anyhow::Result<()> {
        let now = Instant::now();
        Wait::new("service").timeout(timeout).poll(|| Ok(self.lab.meter.missing_since(now)), Vec::is_empty).map(drop)
    }

    /// The same after an operation.
    pub(super) fn served_again(&self) -> anyhow::Result<()> {
        self.served(PATIENCE)
    }

    /// Waits until all replicas are in sync, and each client is back at its own member.
    pub(super) fn settled(&mut self) -> anyhow::Result<()> {
        self.workloads.iter_mut().try_for_each(|workload| {
            Wait::new("clients that are ready").interval(POLL).until(|| workload.settled()).map(drop)
        })
    }

    pub(super) fn audit(&mut self) -> anyhow::Result<Losses> {
        Ok(trial::audit(&mut self.workloads)?.into_iter().sum())
    }
}
