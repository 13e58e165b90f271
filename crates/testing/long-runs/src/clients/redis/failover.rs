//! Planned and unplanned failovers of real servers, while a program with a real client of Sentinel writes.

use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::redis::{Addresses, Client, ReplicaSet, Reply, Written, debian_server, master_address};
use test_kit::Wait;

use super::program::{Answer, Program};
use super::{joined, sentinels};
use crate::clients::told;
use crate::command_line::say;
use crate::wait::poll;

const SET: &str = "orders";
const PASSWORD: &str = "for-this-test";

/// The pause after each write.
const PAUSE: Duration = Duration::from_millis(2);
/// The writes that must be acknowledged after each step.
const WRITES: usize = 20;

/// Fails if the client does not follow a failover, or if a planned one loses an acknowledged write.
pub(super) fn run(command: &dyn Fn() -> Command) -> anyhow::Result<()> {
    let servers = [
        ("Debian's Redis", debian_server(), None),
        ("Redis 8 with passwords", PathBuf::from(told("CONCLAVE_REDIS_8")?), Some(PASSWORD)),
        ("Valkey", PathBuf::from(told("CONCLAVE_VALKEY")?), None),
    ];
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, PASSWORD)?;
    let setting = format!("sentinel.password_file={}", file.path().display());
    for (title, program, password) in servers {
        let ensemble = Ensemble::start_with(3, password.map(|_| setting.as_str()).as_slice())?;
        let lines = |key| password.map(|password| format!("{key} {password}"));
        let addresses = [(); 3].map(|()| Addresses::same());
        let logins = |_: &Addresses| ["requirepass", "masterauth"].into_iter().filter_map(lines).collect();
        let set = ReplicaSet::start_at(&program, SET, &addresses, logins)?;
        Trial { ensemble, set, password, master: 0 }.run(command(), title).with_context(|| format!("with {title}"))?;
    }
    Ok(())
}

/// The record of the program's writes.
#[derive(Default)]
struct Writes {
    written: Mutex<Written>,
    last_error: Mutex<Option<String>>,
    is_over: AtomicBool,
}

fn locked<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().expect("no thread panics with the record")
}

impl Writes {
    fn write(&self, program: &mut Program) -> anyhow::Result<()> {
        for number in (0..u64::MAX).take_while(|_| !self.is_over.load(Ordering::Relaxed)) {
            match program.ask(&format!("write {number}"))? {
                Answer::Done => locked(&self.written).0.push((number, Instant::now())),
                other => *locked(&self.last_error) = Some(format!("{other:?}")),
            }
            std::thread::sleep(PAUSE);
        }
        Ok(())
    }

    /// Waits for further acknowledged writes, and returns all so far.
    fn wait_for_more(&self) -> anyhow::Result<Written> {
        let read = || {
            ensure!(!self.is_over.load(Ordering::Relaxed), "the client has ended");
            Ok((locked(&self.written).0.len(), locked(&self.last_error).clone()))
        };
        let (before, _) = read()?;
        poll("acknowledged writes", read, |(count, _)| *count >= before + WRITES)?;
        Ok(locked(&self.written).clone())
    }
}

/// Three members that watch three servers.
struct Trial {
    ensemble: Ensemble,
    set: ReplicaSet,
    password: Option<&'static str>,
    /// The index of the server that is the master.
    master: usize,
}

impl Trial {
    fn run(mut self, command: Command, title: &str) -> anyhow::Result<()> {
        let mut sentinel = self.sentinel()?;
        sentinel.ok(&["SENTINEL", "MONITOR", SET, "127.0.0.1", &self.set.servers[0].port().to_string(), "2"])?;
        if let Some(password) = self.password {
            sentinel.ok(&["SENTINEL", "SET", SET, "auth-pass", password])?;
        }
        let mut program = Program::start(command, &sentinels(&self.ensemble), SET, self.password)?;
        self.wait_for_replicas()?;
        let writes = Writes::default();
        let pauses = std::thread::scope(|scope| {
            let writer = scope.spawn(|| {
                let outcome = writes.write(&mut program);
                writes.is_over.store(true, Ordering::Relaxed);
                outcome
            });
            let pauses = self.fail_over(&writes);
            writes.is_over.store(true, Ordering::Relaxed);
            joined(writer).and(pauses)
        })?;
        let [planned, without_member, unplanned] = pauses.map(|pause| pause.as_secs_f64());
        say(&format!(
            "  {title}: no writes for {planned:.2} s (planned), {without_member:.2} s (without a member), {unplanned:.2} s (killed master)"
        ))?;
        program.stop()?;
        self.ensemble.stop()
    }

    /// Returns the longest time between two acknowledged writes in each of three failovers.
    fn fail_over(&mut self, writes: &Writes) -> anyhow::Result<[Duration; 3]> {
        let planned = self.planned(writes).context("in a planned failover")?;
        // Most clients ask the first address.
        let [first, _, last] = [0, 1, 2].map(|index| self.ensemble.members()[index].name.clone());
        self.ensemble.make_leader(&first)?;
        self.ensemble.kill(&first)?;
        self.ensemble.leader_other_than(&last, &first)?;
        let without_member = self.planned(writes).context("in a planned failover after the kill of the leader")?;
        self.ensemble.restart(&first)?;
        Ok([planned, without_member, self.unplanned(writes).context("after the kill of the master")?])
    }

    fn planned(&mut self, writes: &Writes) -> anyhow::Result<Duration> {
        let before = writes.wait_for_more()?;
        self.sentinel()?.ok(&["SENTINEL", "FAILOVER", SET])?;
        self.wait_for_new_master()?;
        let after = writes.wait_for_more()?;
        self.check(&after)?;
        self.wait_for_replicas()?;
        Ok(longest_pause(&after.0[before.0.len() - 1..]))
    }

    /// Replication is asynchronous, so writes of the last moment before the kill may be lost.
    fn unplanned(&mut self, writes: &Writes) -> anyhow::Result<Duration> {
        let before = writes.wait_for_more()?;
        for server in &self.set.servers {
            poll("copy of the writes", || before.lost_at(&mut server.client()?), Vec::is_empty)?;
        }
        self.set.servers[self.master].kill();
        self.wait_for_new_master()?;
        let uncertain = writes.wait_for_more()?.0.len();
        let after = writes.wait_for_more()?;
        self.check(&Written([&before.0, &after.0[uncertain..]].concat()))?;
        Ok(longest_pause(&after.0[before.0.len() - 1..]))
    }

    fn check(&self, written: &Written) -> anyhow::Result<()> {
        let lost = written.lost_at(&mut self.set.servers[self.master].client()?)?;
        ensure!(lost.is_empty(), "the new master lacks {} acknowledged writes: {lost:?}", lost.len());
        Ok(())
    }

    /// A connection to the last member, which is never killed.
    fn sentinel(&self) -> anyhow::Result<Client> {
        let mut client = Client::connect(&self.ensemble.members()[2].sentinel)?;
        if let Some(password) = self.password {
            client.ok(&["AUTH", password])?;
        }
        Ok(client)
    }

    fn wait_for_new_master(&mut self) -> anyhow::Result<()> {
        let mut sentinel = self.sentinel()?;
        let old = self.set.servers[self.master].address();
        let new = poll("new master", || master_address(&mut sentinel, SET), |address| address != old)?;
        let index = self.set.servers.iter().position(|server| server.address() == new);
        self.master = index.with_context(|| format!("the new master {new} is no server of the set"))?;
        Ok(())
    }

    /// Waits until both replicas follow the master, and a failover can begin.
    fn wait_for_replicas(&self) -> anyhow::Result<()> {
        let mut sentinel = self.sentinel()?;
        let port = self.set.servers[self.master].port().to_string();
        let follows = |replica: &&Reply| {
            let fields = ["flags", "master-link-status", "master-port"].map(|name| replica.field(name));
            fields == [Some("slave"), Some("ok"), Some(port.as_str())]
        };
        Wait::new("two linked replicas").until(|| -> anyhow::Result<_> {
            let replicas = sentinel.ok(&["SENTINEL", "REPLICAS", SET])?;
            ensure!(replicas.list().iter().filter(follows).count() == 2, "the replicas are {replicas:?}");
            let master = sentinel.ok(&["SENTINEL", "MASTER", SET])?;
            let state = ["flags", "conclave-mode"].map(|name| master.field(name));
            ensure!(state == [Some("master"), Some("active")], "the master is {master:?}");
            let mut others = self.set.servers.iter().filter(|server| server.port().to_string() != port);
            others.try_for_each(|server| {
                let link = [server.info("master_port")?, server.info("master_link_status")?];
                ensure!(link == [port.as_str(), "up"], "{} follows {link:?}", server.address());
                Ok(())
            })
        })
    }
}

fn longest_pause(writes: &[(u64, Instant)]) -> Duration {
    writes.windows(2).map(|pair| pair[1].1 - pair[0].1).max().unwrap_or_default()
}
