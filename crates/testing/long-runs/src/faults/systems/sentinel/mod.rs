//! Sentinel in the lab: a Redis master and two replicas with append-only files. The original is three Sentinels with quorum 2.

mod clients;
mod scenarios;

use std::fs;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::redis::{Client, Reply, debian_server, master_address};
use test_kit::Wait;

use self::clients::Clients;
use super::store::REQUEST_TIMEOUT;
use crate::faults::lab::Lab;
use crate::faults::network::{Host, MEMBERS};
use crate::faults::system::{Coordinators, Engines, Losses, Side, System, Workload};

const PORT: u16 = 26379;
const SERVER_PORT: u16 = 6379;
const NAME: &str = "lab";
/// Both sides get Conclave's default. With its own 30 seconds, Sentinel would set a lower bar.
const DOWN_AFTER_MILLISECONDS: &str = "5000";

pub(super) const SYSTEM: System = System {
    name: "sentinel",
    port: PORT,
    settings: "",
    original: Some(Coordinators { start: start_sentinels, leader }),
    workload: start_set,
    engines: Engines::Asynchronous,
    hold: Duration::from_secs(20),
    scenarios: scenarios::ALL,
};

fn sentinel(host: Host) -> anyhow::Result<Client> {
    Client::connect_within(&host.address(PORT), REQUEST_TIMEOUT)
}

fn server(host: Host) -> anyhow::Result<Client> {
    Client::connect_within(&host.address(SERVER_PORT), REQUEST_TIMEOUT)
}

/// Sends a command that may be repeated, until it succeeds.
fn tell(connect: fn(Host) -> anyhow::Result<Client>, hosts: &[Host], words: &[&str]) -> anyhow::Result<()> {
    hosts.iter().try_for_each(|host| Wait::new("a command").until(|| connect(*host)?.ok(words)).map(drop))
}

fn set_down_after(milliseconds: &str) -> anyhow::Result<()> {
    tell(sentinel, &MEMBERS, &["SENTINEL", "SET", NAME, "down-after-milliseconds", milliseconds])
}

/// A Sentinel keeps its state in its file. So that is on the disk, and an empty disk gets the first one again.
fn start_sentinels(lab: &mut Lab) -> anyhow::Result<()> {
    for host in MEMBERS {
        let first = lab.file(host, "conf");
        fs::write(&first, format!("port {PORT}\n"))?;
        let mut shell = Command::new("sh");
        shell.args(["-c", r#"[ -e "$2" ] || cp "$1" "$2"; exec "$0" "$2" --sentinel"#]).arg(debian_server());
        lab.install(host, shell.arg(first).arg(lab.disk(host).join("sentinel.conf")))?;
    }
    Ok(())
}

fn leader(_: &Lab) -> anyhow::Result<Host> {
    MEMBERS.into_iter().try_for_each(|host| sentinel(host)?.ok(&["PING"]).map(drop))?;
    Ok(MEMBERS[0])
}

fn start_server(lab: &mut Lab, master: Option<Host>) -> anyhow::Result<Host> {
    let host = lab.add_host()?;
    let file = lab.file(host, "conf");
    let disk = lab.disk(host);
    let role = master.map(|master| format!("replicaof {} {SERVER_PORT}", master.ip())).unwrap_or_default();
    fs::write(&file, format!("protected-mode no\nappendonly yes\nsave \"\"\ndir \"{}\"\n{role}\n", disk.display()))?;
    lab.install(host, Command::new(debian_server()).arg(file))?;
    Ok(host)
}

fn start_set(lab: &mut Lab, side: Side) -> anyhow::Result<Box<dyn Workload>> {
    let master = start_server(lab, None)?;
    tell(server, &[master], &["PING"])?;
    let servers = vec![master, start_server(lab, Some(master))?, start_server(lab, Some(master))?];
    let monitor = ["SENTINEL", "MONITOR", NAME, &master.ip(), &SERVER_PORT.to_string(), "2"];
    for host in MEMBERS {
        let add = || sentinel(host)?.ok(&["SENTINEL", "MASTER", NAME]).or_else(|_| sentinel(host)?.ok(&monitor));
        Wait::new("the set").until(add)?;
        if side == Side::Original {
            let option = format!("sentinel down-after-milliseconds {NAME} {DOWN_AFTER_MILLISECONDS}");
            fs::write(lab.file(host, "conf"), format!("port {PORT}\n{}\n{option}\n", monitor.join(" ")))?;
        }
    }
    Ok(Box::new(Set { servers, clients: Clients::start(&lab.meter) }))
}

/// The replicas that this Sentinel lists as healthy and linked.
fn linked_replicas(host: Host) -> anyhow::Result<usize> {
    let is_linked = |it: &&Reply| it.field("flags") == Some("slave") && it.field("master-link-status") == Some("ok");
    Ok(sentinel(host)?.ok(&["SENTINEL", "REPLICAS", NAME])?.list().iter().filter(is_linked).count())
}

struct Set {
    servers: Vec<Host>,
    clients: Clients,
}

impl Set {
    /// The master that most Sentinels name.
    fn master(&self) -> anyhow::Result<Host> {
        let named = MEMBERS.map(|host| master_address(&mut sentinel(host).ok()?, NAME).ok());
        let votes = |host: &Host| named.iter().flatten().filter(|it| **it == host.address(SERVER_PORT)).count();
        self.servers.iter().copied().find(|host| votes(host) >= 2).with_context(|| format!("the masters are {named:?}"))
    }
}

impl Workload for Set {
    fn settled(&mut self) -> anyhow::Result<Vec<Host>> {
        self.clients.leave_replicas();
        let master = self.master()?;
        for host in MEMBERS {
            let set = sentinel(host)?.ok(&["SENTINEL", "MASTER", NAME])?;
            if set.field("down-after-milliseconds") != Some(DOWN_AFTER_MILLISECONDS) {
                set_down_after(DOWN_AFTER_MILLISECONDS)?;
            }
            let is_ready = set.field("ip") == Some(&master.ip())
                && set.field("flags") == Some("master")
                && !matches!(set.field("num-other-sentinels"), Some("0" | "1"))
                && set.field("conclave-mode").is_none_or(|mode| mode == "active");
            ensure!(is_ready, "{host} shows {set:?}");
            ensure!(linked_replicas(host)? >= 2, "{host} lacks a linked replica");
        }
        self.servers.sort_by_key(|host| (*host != master, *host));
        let mut client = server(master)?;
        let history = client.info("master_replid")?;
        let offset = client.info("master_repl_offset")?.parse::<u64>()?;
        for host in &self.servers[1..] {
            let mut replica = server(*host)?;
            let follows = replica.info("master_host")? == master.ip() && replica.info("master_replid")? == history;
            ensure!(follows && replica.info("slave_repl_offset")?.parse::<u64>()? >= offset, "{host} is behind");
        }
        Ok(self.servers.clone())
    }

    fn audit(&mut self) -> anyhow::Result<Losses> {
        self.clients.audit(&mut server(self.master()?)?)
    }
}
