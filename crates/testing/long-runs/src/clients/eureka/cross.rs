//! Calls through Spring's load balancer between applications that know only Eureka and applications that know only Nacos.

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::eureka::http::Client;
use conclave_e2e::eureka::source;
use conclave_e2e::process::Process;
use tempfile::TempDir;

use super::free_port;
use crate::clients::java::Java;
use crate::wait::poll;

/// The names have both cases: Eureka turns names to upper case, and Nacos tells cases apart.
const EUREKA_SERVICE: &str = "orderService";
const NACOS_SERVICE: &str = "stockService";

/// The load balancer keeps its list for 35 seconds by default.
const COMMON: [&str; 3] =
    ["--server.address=127.0.0.1", "--spring.cloud.loadbalancer.cache.ttl=1s", "--logging.level.root=error"];

/// One side: a class path with one registry's client, and its properties.
struct Side {
    program: Java,
    properties: Vec<String>,
    /// The service of the other side.
    calls: &'static str,
}

/// It prints `ready`, and then `answer PORT` or `failed REASON` for each name of a service that it reads.
struct Application {
    process: Process,
    port: u16,
    calls: &'static str,
    /// Whether a call has succeeded. From then on every call must succeed.
    connected: bool,
    _folder: TempDir,
}

impl Side {
    fn eureka(ensemble: &Ensemble) -> anyhow::Result<Side> {
        let urls: Vec<_> =
            ensemble.members().iter().map(|member| format!("http://{}/eureka/", member.eureka)).collect();
        let properties = vec![
            format!("--spring.application.name={EUREKA_SERVICE}"),
            format!("--eureka.client.serviceUrl.defaultZone={}", urls.join(",")),
            "--eureka.client.registry-fetch-interval-seconds=1".to_owned(),
            "--eureka.instance.hostname=127.0.0.1".to_owned(),
            "--eureka.instance.ip-address=127.0.0.1".to_owned(),
        ];
        Ok(Side {
            program: Java::compile(source, "Cross", "CONCLAVE_EUREKA_SPRING")?,
            properties,
            calls: NACOS_SERVICE,
        })
    }

    fn nacos(ensemble: &Ensemble) -> anyhow::Result<Side> {
        let properties = vec![
            format!("--spring.application.name={NACOS_SERVICE}"),
            format!("--spring.cloud.nacos.server-addr={}", ensemble.nacos()),
            "--spring.cloud.nacos.discovery.ip=127.0.0.1".to_owned(),
        ];
        let program = Java::compile(source, "Cross", "CONCLAVE_NACOS_LOAD_BALANCER")?;
        Ok(Side { program, properties, calls: EUREKA_SERVICE })
    }

    fn start(&self) -> anyhow::Result<Application> {
        let folder = tempfile::tempdir()?;
        let port = free_port()?;
        let mut command = self.program.command(&[]);
        command.args(COMMON).args(&self.properties).arg(format!("--server.port={port}")).current_dir(folder.path());
        let process = Process::start(&format!("the caller of {}", self.calls), &mut command)?;
        Ok(Application { process, port, calls: self.calls, connected: false, _folder: folder })
    }
}

impl Application {
    /// Calls the other side until the application with this port answers.
    fn reach(&mut self, port: u16) -> anyhow::Result<()> {
        let wanted = format!("answer {port}");
        poll(&format!("{wanted} from {}", self.calls), || self.call(), |outcome| *outcome == wanted).map(drop)
    }

    fn call(&mut self) -> anyhow::Result<String> {
        self.process.write_line(self.calls)?;
        let is_outcome = |line: &str| line.starts_with("answer ") || line.starts_with("failed ");
        let outcome = self.process.wait_for_line("outcome of a call", is_outcome)?;
        let answered = outcome.starts_with("answer ");
        ensure!(answered || !self.connected, "a call of the living {} {outcome}", self.calls);
        self.connected = answered;
        Ok(outcome)
    }
}

/// Starts one application of each side, both at once.
fn start_both(sides: &[Side; 2]) -> anyhow::Result<(Application, Application)> {
    let mut applications = [sides[0].start()?, sides[1].start()?];
    for application in &mut applications {
        application.process.wait_for_line("start", |line| line == "ready")?;
    }
    Ok(applications.into())
}

/// Each side calls the other. After the leader is killed, each side also finds a new application of the other, and keeps the old one.
pub(crate) fn calls_in_both_directions() -> anyhow::Result<()> {
    let mut ensemble = Ensemble::start(3)?;
    for member in ensemble.members() {
        Client::when_up(&member.eureka)?;
    }
    let sides = [Side::eureka(&ensemble)?, Side::nacos(&ensemble)?];
    let (mut eureka, mut nacos) = start_both(&sides)?;
    eureka.reach(nacos.port)?;
    nacos.reach(eureka.port)?;

    let leader = ensemble.leader_known_by("m1")?;
    let survivor = ensemble.members().iter().find(|member| member.name != leader).context("three members")?.clone();
    ensemble.kill(&leader)?;
    ensemble.leader_other_than(&survivor.name, &leader)?;
    let (new_eureka, new_nacos) = start_both(&sides)?;
    eureka.reach(new_nacos.port)?;
    nacos.reach(new_eureka.port)?;
    eureka.reach(nacos.port)?;
    nacos.reach(eureka.port)?;
    drop((eureka, nacos, new_eureka, new_nacos));
    ensemble.restart(&leader)?;
    ensemble.stop()
}
