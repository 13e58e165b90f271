//! A cluster of three with the addresses of `packaging/conclave.toml`, used by real clients before and after its leader is killed.
//! This module does not know where the program comes from.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{bail, ensure};
use test_kit::{MemberProcess, Wait, with_patience};

use super::script;
use crate::package::output;
use crate::package::program::Architecture;
use crate::screen::say;

/// The names and hosts of the members.
const MEMBERS: [(&str, &str); 3] = [("m1", "10.0.0.1"), ("m2", "10.0.0.2"), ("m3", "10.0.0.3")];
/// The data folder of the example.
pub(super) const DATA: &str = "/var/lib/conclave";

/// For etcd, ZooKeeper, Redis and Nacos: a command that writes `$VALUE` under `$KEY`, and one that prints it on a line of its own.
const CLIENTS: [[&str; 2]; 4] = [
    ["etcdctl --endpoints $HOST:2379 put $KEY $VALUE", "etcdctl --endpoints $HOST:2379 get $KEY"],
    ["zkCli.sh -server $HOST:2181 create /$KEY $VALUE", "zkCli.sh -server $HOST:2181 get /$KEY"],
    ["redis-cli -e -h $HOST set $KEY $VALUE nx px 3600000", "redis-cli -e -h $HOST get $KEY"],
    [
        "curl --fail --silent $HOST:8848/nacos/v1/cs/configs -d dataId=$KEY -d group=trial -d content=$VALUE",
        "curl --fail --silent --get $HOST:8848/nacos/v1/cs/configs -d dataId=$KEY -d group=trial",
    ],
];

/// The example as the file of a member, with patient timeouts.
pub(super) fn for_member(example: &str, member: &str) -> String {
    with_patience(example).replace("\nmember = \"m1\"", &format!("\nmember = \"{member}\""))
}

/// Writes the file of a member whose data lie in the current folder, and returns its name.
pub(super) fn configure(example: &str, member: &str) -> anyhow::Result<String> {
    let file = format!("{member}.toml");
    fs::write(&file, for_member(example, member).replace(DATA, member))?;
    Ok(file)
}

pub(super) fn serve(program: &Path, architecture: Architecture, configuration: &str) -> Command {
    let mut serve = architecture.start(program);
    serve.args(["serve", "--config", configuration]).env("CONCLAVE_LOG", "warn");
    serve
}

/// Tries a cluster in the current folder.
pub(super) fn of_program(program: &Path, architecture: Architecture, example: &str) -> anyhow::Result<()> {
    run(|member| Ok(serve(program, architecture, &configure(example, member)?)))
}

/// Tries a cluster. `command` gets the name of a member, and returns the command that starts it.
pub(super) fn run(command: impl Fn(&str) -> anyhow::Result<Command>) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(&command)?;
    cluster.try_clients(&command)?;
    cluster.stop()
}

/// The processes of [`MEMBERS`].
pub(super) struct Cluster {
    pub(super) members: Vec<MemberProcess>,
}

impl Cluster {
    pub(super) fn start(command: &impl Fn(&str) -> anyhow::Result<Command>) -> anyhow::Result<Self> {
        let members = MEMBERS.iter().map(|(name, _)| Ok(MemberProcess::spawn(&mut command(name)?)));
        let mut members = members.collect::<anyhow::Result<Vec<_>>>()?;
        members.iter_mut().zip(MEMBERS).try_for_each(|(member, (_, host))| wait_until_ready(member, host))?;
        Ok(Self { members })
    }

    /// The writes of all clients survive the leader, and the old leader catches up after its restart.
    pub(super) fn try_clients(&mut self, command: &impl Fn(&str) -> anyhow::Result<Command>) -> anyhow::Result<()> {
        let old = leader()?;
        let (name, host) = MEMBERS[old];
        write("before", MEMBERS[(old + 1) % MEMBERS.len()].1)?;
        self.members[old].kill();
        let (successor, other_host) = MEMBERS[leader()?];
        check("before", other_host)?;
        write("after", other_host)?;
        self.members[old] = MemberProcess::spawn(&mut command(name)?);
        wait_until_ready(&mut self.members[old], host)?;
        check("after", host)?;
        say(&format!(
            "  etcdctl, zkCli.sh, redis-cli and curl are served; {name} was killed, and {successor} took over"
        ));
        Ok(())
    }

    pub(super) fn stop(mut self) -> anyhow::Result<()> {
        self.members.iter_mut().try_for_each(stop)
    }
}

fn client(command: &str, key: &str, host: &str) -> anyhow::Result<String> {
    output(script(command).env("HOST", host).env("KEY", key).env("VALUE", format!("value-{key}")))
}

fn write(key: &str, host: &str) -> anyhow::Result<()> {
    CLIENTS.iter().try_for_each(|[write, _]| client(write, key, host).map(drop))
}

fn check(key: &str, host: &str) -> anyhow::Result<()> {
    for [_, read] in CLIENTS {
        let text = client(read, key, host)?;
        ensure!(text.lines().any(|line| line == format!("value-{key}")), "`{read}` for {key} at {host} prints: {text}");
    }
    Ok(())
}

/// Waits for a member that is ready and leads, and returns its place in [`MEMBERS`].
fn leader() -> anyhow::Result<usize> {
    // The fifth column is "is leader".
    let status = |host| client("etcdctl --endpoints $HOST:2379 endpoint status", "", host);
    let leads = |host| is_ready(host) && status(host).is_ok_and(|line| line.split(", ").nth(4) == Some("true"));
    Wait::new("a leader").until(|| MEMBERS.iter().position(|(_, host)| leads(host)))
}

fn is_ready(host: &str) -> bool {
    client("curl --fail --silent --max-time 5 $HOST:7281/health", "", host).is_ok()
}

pub(super) fn wait_until_ready(member: &mut MemberProcess, host: &str) -> anyhow::Result<()> {
    let ask = || match member.exit_status() {
        Some(status) => bail!("the member at {host} has ended: {status}"),
        None => Ok(is_ready(host)),
    };
    Wait::new(&format!("the member at {host}")).poll(ask, |is_ready| *is_ready).map(drop)
}

/// Stops a member as systemd does.
pub(super) fn stop(member: &mut MemberProcess) -> anyhow::Result<()> {
    let status = member.stop();
    ensure!(status.success(), "a member ends with {status} after SIGTERM");
    Ok(())
}
