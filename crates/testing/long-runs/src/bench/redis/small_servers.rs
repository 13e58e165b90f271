//! Thousands of real servers on one machine, in sets of three.
//!
//! `conclave_e2e::redis::Server` takes a thread, a queue of 2 MB and a reserved port for each process. These servers share one port,
//! and each has its own loopback address.

use std::fs::File;
use std::net::Ipv4Addr;
use std::process::{Child, Command, Stdio};

use anyhow::{Context as _, ensure};
use conclave_e2e::free_addresses;
use conclave_e2e::process::pid;
use conclave_e2e::redis::{Client, debian_server};
use rustix::process::setpriority_process;
use tempfile::TempDir;
use test_kit::Wait;

/// With Redis's default of 10 timer runs a second, 3,000 idle servers take four cores.
const SETTINGS: [(&str, &str); 7] = [
    ("--hz", "1"),
    ("--save", ""),
    ("--repl-diskless-sync-delay", "0"),
    ("--maxclients", "32"),
    ("--jemalloc-bg-thread", "no"),
    ("--latency-tracking", "no"),
    ("--loglevel", "warning"),
];
/// The memory of one server, with the kernel's part.
const SERVER_KIBIBYTES: usize = 3 << 10;
/// The servers that start at once.
const BATCH: usize = 48;
/// The servers stand for other machines, so the members get the CPU first.
const NICENESS: i32 = 10;
const FIRST_HOST: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 1);

/// The servers, which are killed when this value is dropped. Each third one is a master, and the next two are its replicas.
pub(crate) struct SmallServers {
    children: Vec<Child>,
    hosts: Vec<String>,
    pub(crate) port: String,
    folder: TempDir,
}

impl SmallServers {
    /// Returns when all servers listen. The replicas may still copy their masters.
    pub(crate) fn start(sets: usize) -> anyhow::Result<SmallServers> {
        let needed = 3 * sets * SERVER_KIBIBYTES;
        let available = available_kibibytes()?;
        ensure!(
            needed < available,
            "{sets} sets need {needed} KiB of memory, and {available} KiB are free: lower --sets"
        );
        let hosts = (FIRST_HOST.to_bits()..).take(3 * sets).map(|bits| Ipv4Addr::from_bits(bits).to_string()).collect();
        let [address] = free_addresses();
        let port = address.rsplit_once(':').context("an address has a port")?.1.to_owned();
        let mut servers = SmallServers { children: Vec::new(), hosts, port, folder: tempfile::tempdir()? };
        for first in (0..3 * sets).step_by(BATCH) {
            let batch = first..(first + BATCH).min(3 * sets);
            batch.clone().try_for_each(|number| servers.spawn(number))?;
            for number in batch {
                servers.wait_until_up(number)?;
            }
        }
        Ok(servers)
    }

    pub(crate) fn master_hosts(&self) -> impl Iterator<Item = &String> {
        self.hosts.iter().step_by(3)
    }

    pub(crate) fn processes(&self) -> Vec<u32> {
        self.children.iter().map(Child::id).collect()
    }

    fn spawn(&mut self, number: usize) -> anyhow::Result<()> {
        let host = &self.hosts[number];
        let master = &self.hosts[number - number % 3];
        let mut command = Command::new(debian_server());
        command.args(["--bind", host, "--port", &self.port, "--replica-announce-ip", host]);
        command.args(["--dbfilename", &format!("{number}.rdb")]).current_dir(self.folder.path());
        command.args(SETTINGS.into_iter().flat_map(|(name, value)| [name, value]));
        if host != master {
            command.args(["--replicaof", master, &self.port]);
        }
        let log = File::create(self.folder.path().join(format!("{number}.log")))?;
        let child = command.stdin(Stdio::null()).stdout(log).spawn().context("cannot start a Redis server")?;
        let process = pid(child.id());
        self.children.push(child);
        // It fails if this program has a lower priority already.
        let _ = setpriority_process(Some(process?), NICENESS);
        Ok(())
    }

    fn wait_until_up(&mut self, number: usize) -> anyhow::Result<()> {
        let address = format!("{}:{}", self.hosts[number], self.port);
        let child = &mut self.children[number];
        let ended = Wait::new("a listening server").until(|| match child.try_wait()? {
            None => Client::connect(&address).map(|_| None),
            ended => Ok(ended),
        })?;
        let log = || std::fs::read_to_string(self.folder.path().join(format!("{number}.log"))).unwrap_or_default();
        ensure!(ended.is_none(), "the server at {address} has ended:\n{}", log());
        Ok(())
    }
}

impl Drop for SmallServers {
    fn drop(&mut self) {
        // Both calls fail only for a process that is gone already.
        self.children.iter_mut().for_each(|child| drop(child.kill()));
        self.children.iter_mut().for_each(|child| drop(child.wait()));
    }
}

fn available_kibibytes() -> anyhow::Result<usize> {
    let text = std::fs::read_to_string("/proc/meminfo")?;
    let line = text.lines().find_map(|line| line.strip_prefix("MemAvailable:")).context("no MemAvailable")?;
    Ok(line.trim().trim_end_matches(" kB").parse()?)
}
