//! The ten operations, and the logic with which each kind of deployment stops and starts a server. Judges nothing.
//!
//! The logic of Bitnami's chart and of redis-ha is written after their behaviour.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use conclave_e2e::redis::{Client, ReplicaSet};
use test_kit::Wait;

use self::Deployment::{Bitnami, RedisHa, Systemd};

/// The time in which a machine reboots.
const REBOOT: Duration = Duration::from_secs(19);
/// The time in which Kubernetes replaces a pod.
const NEW_POD: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Deployment {
    /// Each server starts from its file.
    Systemd,
    /// Each start asks for the master. Before its stop, a master pauses its writes and asks for a failover.
    Bitnami,
    /// Only a new pod asks for the master. The master needs a replica to take writes, and asks for a failover before its stop.
    RedisHa,
}

pub(super) struct Operation {
    pub(super) name: &'static str,
    pub(super) deployment: Deployment,
    /// `down-after-milliseconds`, in seconds.
    pub(super) down_after: u64,
    pub(super) perform: fn(&mut Site) -> anyhow::Result<()>,
}

pub(super) const ALL: [Operation; 10] = [
    Operation { name: "restart", deployment: Systemd, down_after: 5, perform: restart },
    Operation { name: "oom-kill", deployment: Systemd, down_after: 5, perform: oom_kill },
    Operation { name: "oom-kill-bitnami", deployment: Bitnami, down_after: 60, perform: oom_kill },
    Operation { name: "oom-kill-redis-ha", deployment: RedisHa, down_after: 10, perform: oom_kill },
    Operation { name: "reboot", deployment: Systemd, down_after: 5, perform: reboot },
    Operation { name: "reboot-down-after-30", deployment: Systemd, down_after: 30, perform: reboot },
    Operation { name: "power-cut", deployment: Systemd, down_after: 5, perform: power_cut },
    Operation { name: "upgrade", deployment: Systemd, down_after: 5, perform: upgrade },
    Operation { name: "upgrade-bitnami", deployment: Bitnami, down_after: 60, perform: upgrade },
    Operation { name: "upgrade-redis-ha", deployment: RedisHa, down_after: 10, perform: upgrade },
];

/// A set whose first server is the master, and the address of one of its Sentinels.
pub(super) struct Site {
    pub(super) set: ReplicaSet,
    pub(super) sentinel: String,
    pub(super) deployment: Deployment,
}

impl Site {
    /// Gives a stopped server the role that follows from the Sentinel's answer.
    fn ask_for_role(&self, index: usize) -> anyhow::Result<()> {
        let master = self.set.master_at(&self.sentinel)?;
        let file = self.set.servers[index].configuration();
        let text = fs::read_to_string(&file)?;

        let role = (master != index).then(|| format!("replicaof 127.0.0.1 {}", self.set.servers[master].port()));
        let lines: Vec<&str> =
            text.lines().filter(|line| !line.starts_with("replicaof ")).chain(role.as_deref()).collect();
        Ok(fs::write(file, lines.join("\n") + "\n")?)
    }

    /// Stops a server and starts it again, as the new version does.
    fn replace(&mut self, index: usize) -> anyhow::Result<()> {
        self.set.servers[index].shut_down()?;
        if self.deployment != Systemd {
            sleep(NEW_POD);
            self.ask_for_role(index)?;
        }
        self.set.servers[index].restart()
    }
}

fn restart(site: &mut Site) -> anyhow::Result<()> {
    site.replace(0)
}

fn oom_kill(site: &mut Site) -> anyhow::Result<()> {
    site.set.servers[0].kill();
    sleep(if site.deployment == Systemd { Duration::from_millis(100) } else { Duration::from_secs(1) });
    if site.deployment == Bitnami {
        site.ask_for_role(0)?;
    }
    site.set.servers[0].restart()
}

fn reboot(site: &mut Site) -> anyhow::Result<()> {
    site.set.servers[0].shut_down()?;
    sleep(REBOOT);
    site.set.servers[0].restart()
}

/// A machine without power closes no connection.
fn power_cut(site: &mut Site) -> anyhow::Result<()> {
    site.set.servers[0].pause();
    sleep(REBOOT);
    site.set.servers[0].restart()
}

/// The replicas come first. Then the master gives up its role.
fn upgrade(site: &mut Site) -> anyhow::Result<()> {
    for index in [2, 1] {
        site.replace(index)?;
        Wait::new("the replica").interval(POLL).until(|| site.set.check_roles(0))?;
    }
    Wait::new("the replicas at the Sentinel").interval(POLL).until(|| site.set.check_replicas(&site.sentinel))?;

    if site.deployment == Bitnami {
        site.set.servers[0].client()?.ok(&["CLIENT", "PAUSE", "22000", "WRITE"])?;
    }
    let request = || Client::connect(&site.sentinel)?.ok(&["SENTINEL", "FAILOVER", &site.set.name]);
    Wait::new("a failover").interval(POLL).until(request)?;
    if site.deployment == RedisHa {
        Wait::new("the new role").interval(POLL).poll(|| site.set.servers[0].info("role"), |role| role == "slave")?;
    } else {
        Wait::new("the new master")
            .interval(POLL)
            .poll(|| site.set.master_at(&site.sentinel), |master| *master != 0)?;
    }
    site.replace(0)
}
