//! Kills of each member, as the leader, under two programs with a real client. Members ask for a password.

use std::process::Command;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::eureka::http::Client;
use conclave_e2e::nacos::grpc::Connection;
use serde_json::Value;
use tokio::runtime::Runtime;

use super::program::{Instance, LEASE_SECONDS, NOTE, Program, View};
use super::prometheus::{MONITOR, Prometheus};
use super::server::{LONG_LEASE_SECONDS, PASSWORD, Server, USER, up};
use super::{PAUSE, free_port};

/// The ports of the instances that the test registers, one after each kill. Nothing connects to them.
const MARKERS: [u16; 3] = [9001, 9002, 9003];
/// The port of an instance that a client of Nacos registers.
const NACOS_PORT: u16 = 9004;

/// All that read the registry.
struct Clients {
    living: [u16; 2],
    programs: Vec<Program>,
    prometheus: Option<Prometheus>,
}

impl Clients {
    /// Waits until each client has the instances of the programs, these others, and no more.
    fn wait_for(&mut self, others: &[u16]) -> anyhow::Result<()> {
        let instance = |&port: &u16| (port, if port == NACOS_PORT { "" } else { NOTE }.to_owned());
        let mut wanted: Vec<Instance> = self.living.iter().chain(others).map(instance).collect();
        wanted.sort();
        self.programs.iter_mut().try_for_each(|program| program.wait_for(&wanted))?;
        self.prometheus.iter_mut().try_for_each(|prometheus| prometheus.wait_for(&wanted))
    }
}

/// Runs the two programs, and the Prometheus at this path. Fails if a client misses a change, or a living instance leaves a list.
pub(super) fn run(commands: [Command; 2], prometheus: Option<&str>) -> anyhow::Result<()> {
    let password = tempfile::NamedTempFile::new()?;
    std::fs::write(&password, PASSWORD)?;
    let settings = [format!("eureka.user={USER}"), format!("eureka.password_file={}", password.path().display())];
    let mut ensemble = Ensemble::start_with(3, &settings.each_ref().map(String::as_str))?;
    let members = ensemble.members().to_vec();
    for member in &members {
        Server::when_up(&member.eureka)?;
        let status = Client::new(&member.eureka).status("GET", "/apps")?;
        ensure!(status == 401, "{} answers a request without a password with {status}", member.name);
    }
    let mut clients = start_clients(&members, commands, prometheus)?;
    clients.wait_for(&[])?;

    let living = clients.living;
    let (running, end) = channel();
    let observed = members.clone();
    let observer = std::thread::spawn(move || observe(&observed, living, &end));
    let outcome = kill_leaders(&mut ensemble, &mut clients).and_then(|()| end_markers(&members[0], &mut clients));
    drop(running);
    observer.join().ok().context("the observer panicked")??;
    outcome?;

    for (program, port) in clients.programs.into_iter().zip(living) {
        program.stop()?;
        let left = Server::new(&members[0].eureka).instance(port)?;
        ensure!(left.is_none(), "a client has stopped, and its instance is still listed: {left:?}");
    }
    ensemble.stop()
}

fn start_clients(members: &[Member], commands: [Command; 2], prometheus: Option<&str>) -> anyhow::Result<Clients> {
    let living = [free_port()?, free_port()?];
    let mut clients = Clients { living, programs: Vec::new(), prometheus: None };
    let monitor = prometheus.map(|program| anyhow::Ok((program, free_port()?))).transpose()?;
    // The Python client cannot take a new application from a delta, and would report a mismatch.
    if let Some((_, port)) = monitor {
        Server::new(&members[0].eureka).register(MONITOR, port, LONG_LEASE_SECONDS)?;
    }
    let urls: Vec<_> =
        members.iter().map(|member| format!("http://{USER}:{PASSWORD}@{}/eureka/", member.eureka)).collect();
    for (command, port) in commands.into_iter().zip(living) {
        clients.programs.push(Program::start(command, &urls.join(","), port, living)?);
    }
    clients.prometheus =
        monitor.map(|(program, port)| Prometheus::start(program, members, port, living)).transpose()?;
    Ok(clients)
}

/// Checks the list of each member until the end. Clients fetch each second, and would miss a shorter gap.
fn observe(members: &[Member], living: [u16; 2], end: &Receiver<()>) -> anyhow::Result<()> {
    let mut servers: Vec<_> = members.iter().map(|member| (Server::new(&member.eureka), View::new(living))).collect();
    while end.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
        for (member, (server, view)) in members.iter().zip(&mut servers) {
            if let Some(instances) = server.orders()? {
                view.update(up(&instances)?).with_context(|| format!("the list of {}", member.name))?;
            }
        }
    }
    Ok(())
}

/// Each member leads and is killed, so each client loses its own. Clients see a new instance while that member is down.
fn kill_leaders(ensemble: &mut Ensemble, clients: &mut Clients) -> anyhow::Result<()> {
    let members = ensemble.members().to_vec();
    for (round, victim) in members.iter().enumerate() {
        let survivor = &members[(round + 1) % members.len()];
        ensemble.make_leader(&victim.name)?;
        ensemble.kill(&victim.name)?;
        ensemble.leader_other_than(&survivor.name, &victim.name)?;
        Server::when_up(&survivor.eureka)?.register("ORDERS", MARKERS[round], LONG_LEASE_SECONDS)?;
        clients.wait_for(&MARKERS[..=round]).with_context(|| format!("after the kill of {}", victim.name))?;
        ensemble.restart(&victim.name)?;
        Server::when_up(&victim.eureka)?;
    }
    Ok(())
}

/// Clients see an override, a cancellation, an expiry and an instance of Nacos.
/// The lease that expires is as long as those of the programs and began later. So only renewals keep their instances.
fn end_markers(member: &Member, clients: &mut Clients) -> anyhow::Result<()> {
    let [overridden, cancelled, expiring] = MARKERS;
    let mut server = Server::new(&member.eureka);
    let runtime = Runtime::new()?;
    let before = registration_times(&mut server, clients.living)?;
    server.register("ORDERS", expiring, LEASE_SECONDS)?;
    server.call("PUT", &format!("/apps/ORDERS/{overridden}/status?value=OUT_OF_SERVICE"), "")?;
    server.call("DELETE", &format!("/apps/ORDERS/{cancelled}"), "")?;
    let mut publisher = runtime.block_on(Connection::ready(&member.nacos, "naming"))?;
    runtime.block_on(publisher.register("orders", NACOS_PORT.into()))?;
    clients.wait_for(&[NACOS_PORT])?;
    let after = registration_times(&mut server, clients.living)?;
    ensure!(before == after, "a client has registered again without a kill: at {before:?}, then at {after:?}");
    Ok(())
}

fn registration_times(server: &mut Server, living: [u16; 2]) -> anyhow::Result<Vec<Value>> {
    let time = |port| {
        let mut instance = server.instance(port)?.with_context(|| format!("port {port} is not listed"))?;
        Ok(instance["leaseInfo"]["registrationTimestamp"].take())
    };
    living.into_iter().map(time).collect()
}
