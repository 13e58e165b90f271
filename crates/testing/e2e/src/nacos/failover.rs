//! Kills of members under two programs with an official client. The programs of all languages use the same line protocol.
//!
//! A program gets the addresses of all members and a port. It listens to the configuration `shared`, subscribes to the service
//! `orders`, and registers its port there. It keeps its caches in its working directory, which is also its home.
//!
//! | the program reads | the program prints |
//! |---|---|
//! | | `ready`, once |
//! | `publish DATA_ID CONTENT` | `published`, or `refused REASON` |
//! | | `config CONTENT` for each call of its listener |
//! | | `instances PORT,PORT` with the healthy instances, for each call of its subscriber |

use std::process::Command;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use serde_json::Value;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::grpc::Connection;
use super::http;
use crate::WAIT_TIMEOUT;
use crate::ensemble::{Ensemble, Member};
use crate::process::Process;

const SERVICE: &str = "orders";
/// The ports that the two programs register. Nothing connects to an ephemeral instance.
const PORTS: [u64; 2] = [8001, 8002];
/// The first port of the instances that the test itself registers.
const MARKERS: u64 = 9000;
/// The pause before a request is repeated.
const PAUSE: Duration = Duration::from_millis(100);
/// No stall of a busy machine ends an instance.
const LONG_SESSIONS: [&str; 1] = ["nacos.session_timeout=1h"];
/// Three of the five publishers die with their members. A hold would keep their instances for minutes.
const NO_HOLDS: [&str; 1] = ["nacos.hold_time=0s"];

/// The members that are killed, one at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kills {
    /// One member, which leads and serves a subscriber. Instances have no timeout.
    Leader,
    /// Each member, so each client loses its own. The first and the last one lead. Timeouts have their defaults.
    All,
}

/// A running program, and the last that it has reported.
struct Program {
    process: Process,
    seen: Seen,
    _folder: TempDir,
}

#[derive(Default)]
struct Seen {
    ready: bool,
    content: String,
    ports: Vec<u64>,
    /// The outcome of the last publication: the reason, if it was refused.
    outcome: Option<Result<(), String>>,
    /// Whether a list has had both programs. From then on every list must have each of them once.
    complete: bool,
}

impl Seen {
    fn read(&mut self, line: &str) -> anyhow::Result<()> {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        match word {
            "ready" => self.ready = true,
            "published" => self.outcome = Some(Ok(())),
            "refused" => self.outcome = Some(Err(rest.to_owned())),
            "config" => {
                // Contents have one length and rise.
                ensure!(*rest >= *self.content, "the listener went back from {} to {rest}", self.content);
                rest.clone_into(&mut self.content);
            }
            "instances" => self.list(rest.split_terminator(',').map(str::parse).collect::<Result<_, _>>()?)?,
            // Some clients log to their standard output.
            _ => {}
        }
        Ok(())
    }

    fn list(&mut self, ports: Vec<u64>) -> anyhow::Result<()> {
        let complete = PORTS.iter().all(|own| ports.iter().filter(|port| *port == own).count() == 1);
        ensure!(complete || !self.complete, "a living instance is missing or doubled: {ports:?}");
        self.ports = ports;
        self.complete = complete;
        Ok(())
    }
}

impl Program {
    fn start(mut command: Command, servers: &str, port: u64) -> anyhow::Result<Program> {
        let folder = tempfile::tempdir()?;
        command.arg(servers).arg(port.to_string()).current_dir(folder.path()).env("HOME", folder.path());
        let process = Process::start(&format!("the client of port {port}"), &mut command)?;
        Ok(Program { process, seen: Seen::default(), _folder: folder })
    }

    fn wait_until(&mut self, what: &str, wanted: impl Fn(&Seen) -> bool) -> anyhow::Result<()> {
        let seen = &mut self.seen;
        let mut outcome = Ok(());
        if !wanted(seen) {
            self.process.wait_for_line(what, |line| {
                outcome = seen.read(line);
                outcome.is_err() || wanted(seen)
            })?;
        }
        outcome
    }

    fn begin_publication(&mut self, data_id: &str, content: &str) -> anyhow::Result<()> {
        self.process.write_line(&format!("publish {data_id} {content}"))
    }

    /// Repeats a begun publication until the client reports a success. Clients report a refusal while they have no connection.
    fn finish_publication(&mut self, data_id: &str, content: &str) -> anyhow::Result<()> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            self.wait_until("outcome of a publication", |seen| seen.outcome.is_some())?;
            let Some(Err(reason)) = self.seen.outcome.take() else { return Ok(()) };
            ensure!(Instant::now() < deadline, "{data_id} is still refused after {WAIT_TIMEOUT:?}: {reason}");
            std::thread::sleep(PAUSE);
            self.begin_publication(data_id, content)?;
        }
    }

    fn publish(&mut self, data_id: &str, content: &str) -> anyhow::Result<()> {
        self.begin_publication(data_id, content)?;
        self.finish_publication(data_id, content)
    }
}

/// The programs, and the publications that were acknowledged to them.
struct Clients {
    programs: Vec<Program>,
    published: Vec<String>,
    runtime: Runtime,
}

impl Clients {
    /// Each program publishes and both listeners hear it. Then both subscribers see a new instance, whose connection is returned.
    fn exchange(&mut self, member: &str) -> anyhow::Result<(Connection, u64)> {
        for publisher in 0..self.programs.len() {
            let content = format!("version-{:03}", self.published.len());
            self.programs[publisher].publish(&content, &content)?;
            self.programs[publisher].publish("shared", &content)?;
            self.wait_until(&content, |seen| seen.content == content)?;
            self.published.push(content);
        }
        let port = MARKERS + u64::try_from(self.published.len())?;
        let mut connection = self.runtime.block_on(Connection::ready(member, "naming"))?;
        self.runtime.block_on(connection.register(SERVICE, port))?;
        self.wait_until("new instance", |seen| seen.complete && seen.ports.contains(&port))?;
        Ok((connection, port))
    }

    /// Kills a member while each program publishes.
    fn publish_during_kill(&mut self, ensemble: &mut Ensemble, victim: &str) -> anyhow::Result<()> {
        let names = PORTS.map(|port| format!("kill-{victim}-{port}"));
        for (program, name) in self.programs.iter_mut().zip(&names) {
            program.begin_publication(name, name)?;
        }
        ensemble.kill(victim)?;
        for (program, name) in self.programs.iter_mut().zip(names) {
            program.finish_publication(&name, &name)?;
            self.published.push(name);
        }
        Ok(())
    }

    fn wait_until(&mut self, what: &str, wanted: impl Fn(&Seen) -> bool) -> anyhow::Result<()> {
        self.programs.iter_mut().try_for_each(|program| program.wait_until(what, &wanted))
    }
}

/// Runs two programs on three members while members are killed.
///
/// # Errors
/// Fails if a publication is lost, a listener or subscriber stays silent, or a living instance leaves a list.
pub fn run(client: impl Fn() -> Command, kills: Kills) -> anyhow::Result<()> {
    let mut ensemble = if kills == Kills::Leader {
        Ensemble::start_with(3, &LONG_SESSIONS)?
    } else {
        Ensemble::start_with_deadlines(3, &NO_HOLDS)?
    };
    let servers = ensemble.nacos();
    let members = ensemble.members().to_vec();
    let programs = PORTS.iter().map(|&port| Program::start(client(), &servers, port)).collect::<Result<_, _>>()?;
    let mut clients = Clients { programs, published: Vec::new(), runtime: Runtime::new()? };
    clients.wait_until("start", |seen| seen.ready)?;

    let (running, end) = channel();
    let observer = std::thread::spawn(move || observe(&members, &end));
    let outcome = kill_members(&mut ensemble, &mut clients, kills).and_then(|()| check_stored(&ensemble, &clients));
    drop(running);
    observer.join().ok().context("the observer panicked")??;
    outcome?;
    drop(clients);
    ensemble.stop()
}

/// Checks the list of each member until the end. Clients that poll would miss a short gap.
fn observe(members: &[Member], end: &Receiver<()>) -> anyhow::Result<()> {
    let mut servers: Vec<_> =
        members.iter().map(|member| (http::Client::new(&member.nacos), Seen::default())).collect();
    while end.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
        for (member, (server, seen)) in members.iter().zip(&mut servers) {
            // A member that is killed or starts gives no list.
            if let Ok(ports) = server.healthy_ports(SERVICE) {
                seen.list(ports).with_context(|| format!("the list of {}", member.name))?;
            }
        }
    }
    Ok(())
}

fn kill_members(ensemble: &mut Ensemble, clients: &mut Clients, kills: Kills) -> anyhow::Result<()> {
    let members = ensemble.members().to_vec();
    let victims = if kills == Kills::All { members.clone() } else { vec![member_of_a_subscriber(&members)?] };
    let mut orphans = Vec::new();
    for (round, victim) in victims.iter().enumerate() {
        let survivor = members.iter().find(|member| member.name != victim.name).context("three members")?;
        ensemble.make_leader(if round == 1 { &survivor.name } else { &victim.name })?;
        // This instance loses its member and never returns, like a client that dies at the same time.
        let (_connection, orphan) = clients.exchange(&victim.nacos)?;
        orphans.push(orphan);
        clients.publish_during_kill(ensemble, &victim.name)?;
        ensemble.leader_other_than(&survivor.name, &victim.name)?;
        let (connection, port) = clients.exchange(&survivor.nacos)?;
        drop(connection);
        clients.wait_until("end of a closed connection's instance", |seen| !seen.ports.contains(&port))?;
        ensemble.restart(&victim.name)?;
        ensemble.leader_known_by(&victim.name)?;
        http::Client::when_up(&victim.nacos)?;
    }
    if kills == Kills::All {
        // The last new leader starts all leases again. So those of the programs' former connections end at the same time.
        clients
            .wait_until("end of the dead instances", |seen| orphans.iter().all(|port| !seen.ports.contains(port)))?;
    }
    clients.exchange(&victims[0].nacos).map(drop)
}

fn member_of_a_subscriber(members: &[Member]) -> anyhow::Result<Member> {
    for member in members {
        let path = format!("/v1/ns/service/subscribers?serviceName={SERVICE}");
        let page: Value = serde_json::from_str(&http::Client::new(&member.nacos).call("GET", &path)?)?;
        if page["count"].as_u64().context("the list of subscribers has no count")? > 0 {
            return Ok(member.clone());
        }
    }
    anyhow::bail!("no member lists a subscriber of {SERVICE}")
}

/// Checks that each member has each acknowledged publication.
fn check_stored(ensemble: &Ensemble, clients: &Clients) -> anyhow::Result<()> {
    for member in ensemble.members() {
        // A member that has acknowledged a registration has applied all earlier changes.
        clients
            .runtime
            .block_on(async { Connection::ready(&member.nacos, "naming").await?.register("barrier", MARKERS).await })?;
        let server = http::Client::new(&member.nacos);
        for content in &clients.published {
            let stored = server.call("GET", &format!("/v1/cs/configs?dataId={content}&group=DEFAULT_GROUP"))?;
            ensure!(stored == *content, "{} has {stored:?} in the place of {content}", member.name);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::Seen;

    fn read(lines: &[&str]) -> anyhow::Result<()> {
        let mut seen = Seen::default();
        lines.iter().try_for_each(|line| seen.read(line))
    }

    #[test]
    fn a_flapping_instance_and_older_content_are_found() {
        read(&["instances ", "instances 8001", "instances 8002,8001", "instances 8001,8002,9002"]).unwrap();
        assert!(read(&["instances 8001,8002", "instances 8001"]).is_err());
        assert!(read(&["instances 8001,8002", "instances 8001,8002,8002"]).is_err());
        read(&["config version-001", "config version-001", "config version-002"]).unwrap();
        assert!(read(&["config version-002", "config version-001"]).is_err());
    }
}
