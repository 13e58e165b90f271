//! An ensemble of real processes: started by `conclave dev`, killed and brought back by name.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;
use test_kit::{MemberProcess, PATIENT, STEADY, Wait};

use crate::{admin, binary, free_addresses, process};

/// How a member ends that was removed.
const REMOVED: i32 = 4;

/// One member, as `conclave dev --json` describes it.
#[derive(Clone, Debug, Default)]
pub struct Member {
    /// Its name.
    pub name: String,
    /// The number of its process; changes when it is brought back.
    pub pid: u32,
    /// Where ZooKeeper's clients reach it.
    pub zookeeper: String,
    /// Where etcd's clients reach it.
    pub etcd: String,
    /// Where Kafka's brokers reach it; empty if they do not.
    pub kafka: String,
    /// Where RocketMQ's brokers and clients reach it; empty if they do not.
    pub rocketmq: String,
    /// The main address for Nacos's clients; empty if it serves none.
    pub nacos: String,
    /// Where Eureka's clients reach it; empty if it serves none.
    pub eureka: String,
    /// Its Sentinel port; empty if it has none.
    pub sentinel: String,
    /// Its port for Redis locks; empty if it has none.
    pub redis: String,
    /// Where it answers by HTTP.
    pub admin: String,
    /// Its configuration file.
    pub config: PathBuf,
    /// Its data folder.
    pub data: PathBuf,
}

impl Member {
    /// Its log, over all of its starts.
    ///
    /// # Panics
    /// If it has never started.
    #[must_use]
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.config.with_extension("log")).expect("a member that has started has a log")
    }
}

/// An ensemble in a folder of its own. Everything is stopped and removed when it is dropped; members' logs are shown then
/// if a test is failing.
pub struct Ensemble {
    dev: MemberProcess,
    members: Vec<Member>,
    /// What `conclave dev --json` said.
    ready: Value,
    /// Members that were brought back by hand.
    by_hand: BTreeMap<String, MemberProcess>,
    /// What members that are started from now on run, and what `conclave member` is run by.
    program: PathBuf,
    folder: TempDir,
}

/// [`MemberProcess::serve`] with the program under test.
#[must_use]
pub fn serve(config: &Path) -> MemberProcess {
    MemberProcess::serve(&mut Command::new(binary()), config)
}

/// Reads the line that `conclave dev --json` prints when all is ready.
///
/// # Errors
/// Fails if a field is missing.
pub fn members(line: &str) -> anyhow::Result<Vec<Member>> {
    let ready: Value = serde_json::from_str(line).with_context(|| format!("{line:?} is no JSON"))?;
    let members = ready["members"].as_array().context("no members")?;
    let read = |member: &Value| {
        let text = |field: &str| member[field].as_str().map(str::to_owned).with_context(|| format!("no {field}"));
        let pid = member["pid"].as_u64().and_then(|pid| u32::try_from(pid).ok()).context("no pid")?;
        let config = text("config")?.into();
        let data = text("data")?.into();
        Ok(Member {
            name: text("name")?,
            pid,
            zookeeper: text("zookeeper")?,
            etcd: text("etcd")?,
            kafka: text("kafka").unwrap_or_default(),
            rocketmq: text("rocketmq").unwrap_or_default(),
            nacos: text("nacos").unwrap_or_default(),
            eureka: text("eureka").unwrap_or_default(),
            sentinel: text("sentinel").unwrap_or_default(),
            redis: text("redis").unwrap_or_default(),
            admin: text("admin")?,
            config,
            data,
        })
    };
    members.iter().map(read).collect()
}

impl Ensemble {
    /// Starts that many members with the [`PATIENT`] settings, and waits until they serve.
    ///
    /// # Errors
    /// Fails if they do not.
    pub fn start(count: usize) -> anyhow::Result<Ensemble> {
        Ensemble::start_with(count, &[])
    }

    /// The same, with further `KEY=VALUE` settings on all members.
    ///
    /// # Errors
    /// Fails if they do not serve.
    pub fn start_with(count: usize, settings: &[&str]) -> anyhow::Result<Ensemble> {
        Ensemble::start_as_shipped(count, &[PATIENT, settings].concat())
    }

    /// The same for a test that waits for the product's deadlines, such as those without a quorum. Only the elections are patient.
    ///
    /// # Errors
    /// Fails if they do not serve.
    pub fn start_with_deadlines(count: usize, settings: &[&str]) -> anyhow::Result<Ensemble> {
        Ensemble::start_as_shipped(count, &[&STEADY, settings].concat())
    }

    /// Starts that many members with these settings alone: with the timing that users have, for measurements.
    ///
    /// # Errors
    /// Fails if they do not serve.
    pub fn start_as_shipped(count: usize, settings: &[&str]) -> anyhow::Result<Ensemble> {
        Ensemble::start_all(&binary(), tempfile::tempdir()?, count, settings)
    }

    /// [`Ensemble::start_with`], with everything in this folder.
    ///
    /// # Errors
    /// Fails if they do not serve.
    pub fn start_in(folder: TempDir, count: usize, settings: &[&str]) -> anyhow::Result<Ensemble> {
        Ensemble::start_all(&binary(), folder, count, &[PATIENT, settings].concat())
    }

    /// [`Ensemble::start_as_shipped`], by this program and in this folder.
    ///
    /// # Errors
    /// Fails if they do not serve.
    pub fn start_all(program: &Path, folder: TempDir, count: usize, settings: &[&str]) -> anyhow::Result<Ensemble> {
        let data = folder.path().join("ensemble");
        let (dev, line) = MemberProcess::dev_as_shipped(&mut Command::new(program), &data, count, settings)?;
        let members = members(&line)?;
        let ready = serde_json::from_str(&line)?;
        let program = program.to_owned();
        Ok(Ensemble { dev, members, ready, by_hand: BTreeMap::new(), program, folder })
    }

    /// Members that are started from now on run this program.
    pub fn use_program(&mut self, program: &Path) {
        program.clone_into(&mut self.program);
    }

    /// All members, in the order of their names.
    #[must_use]
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// The member of this name.
    ///
    /// # Panics
    /// If there is none.
    #[must_use]
    pub fn member(&self, name: &str) -> &Member {
        let member = self.members.iter().find(|member| member.name == name);
        member.unwrap_or_else(|| panic!("there is no member {name}"))
    }

    /// The process of `conclave dev`.
    #[must_use]
    pub fn dev(&self) -> &MemberProcess {
        &self.dev
    }

    /// The folder that holds data, configurations and logs.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.folder.path().join("ensemble")
    }

    /// What `conclave dev --json` said of the whole ensemble under this name.
    ///
    /// # Errors
    /// Fails if it said nothing.
    pub fn fact(&self, name: &str) -> anyhow::Result<&str> {
        self.ready[name].as_str().with_context(|| format!("no {name}"))
    }

    /// All addresses for etcd's clients.
    #[must_use]
    pub fn etcd(&self) -> Vec<String> {
        self.members.iter().map(|member| member.etcd.clone()).collect()
    }

    /// All addresses for ZooKeeper's clients, separated by commas.
    #[must_use]
    pub fn zookeeper(&self) -> String {
        self.members.iter().map(|member| member.zookeeper.as_str()).collect::<Vec<_>>().join(",")
    }

    /// All addresses for RocketMQ's brokers and clients, separated by semicolons.
    #[must_use]
    pub fn rocketmq(&self) -> String {
        self.members.iter().map(|member| member.rocketmq.as_str()).collect::<Vec<_>>().join(";")
    }

    /// All main addresses for Nacos's clients, separated by commas.
    #[must_use]
    pub fn nacos(&self) -> String {
        self.members.iter().map(|member| member.nacos.as_str()).collect::<Vec<_>>().join(",")
    }

    /// The name of the leader that the member knows; waits until it knows one that commits.
    ///
    /// # Errors
    /// Fails if there is none in time.
    pub fn leader_known_by(&self, name: &str) -> anyhow::Result<String> {
        self.leader_other_than(name, "")
    }

    /// The same, but waits for another leader than `other`.
    ///
    /// # Errors
    /// Fails if there is none in time.
    pub fn leader_other_than(&self, name: &str, other: &str) -> anyhow::Result<String> {
        let report = admin::wait_until(&self.member(name).admin, "a leader", |report| {
            report["can_commit"] == true && report["leader"].as_str().is_some_and(|leader| leader != other)
        })?;
        Ok(report["leader"].as_str().context("it was just seen")?.to_owned())
    }

    /// Has a member lead. Whoever is told to take over loses the vote now and then, if the machine is busy, and is told again.
    ///
    /// # Errors
    /// Fails if it does not lead in time.
    pub fn make_leader(&self, name: &str) -> anyhow::Result<()> {
        let hand_over = || Ok((self.leader_known_by(name)? != name).then(|| self.member_command(&["lead", name])));
        Wait::new(&format!("{name} as the leader")).poll(hand_over, Option::is_none).map(drop)
    }

    /// Kills a member without warning and waits until it is gone.
    ///
    /// # Errors
    /// Fails if it was not there.
    pub fn kill(&mut self, name: &str) -> anyhow::Result<()> {
        process::send(self.member(name).pid, Signal::KILL)?;
        self.forget(name)
    }

    /// A member ended in order, as it was told to: waits until it is gone.
    ///
    /// # Errors
    /// Fails if it is still there after a while.
    pub fn forget(&mut self, name: &str) -> anyhow::Result<()> {
        process::wait_gone(self.member(name).pid)?;
        self.by_hand.remove(name);
        Ok(())
    }

    /// Brings a member back as `conclave dev` says: `conclave serve --config FILE`. Waits until it answers.
    ///
    /// # Errors
    /// Fails if it does not.
    pub fn restart(&mut self, name: &str) -> anyhow::Result<()> {
        self.restart_together(&[name])
    }

    /// The same for several members at once, none of which waits for another.
    ///
    /// # Errors
    /// Fails if one of them does not answer.
    pub fn restart_together(&mut self, names: &[&str]) -> anyhow::Result<()> {
        for &name in names {
            let member = self.members.iter_mut().find(|member| member.name == name).context("no such member")?;
            let process = MemberProcess::serve_as_written(&mut Command::new(&self.program), &member.config);
            member.pid = process.id();
            self.by_hand.insert(name.to_owned(), process);
        }
        for &name in names {
            let member = self.member(name);
            admin::wait_until(&member.admin, "its own answer", |report| report["pid"] == member.pid)?;
        }
        Ok(())
    }

    /// What `conclave member … --json` answers, asked of the first member that is there.
    ///
    /// # Errors
    /// Fails with what the command says.
    pub fn member_command(&self, arguments: &[&str]) -> anyhow::Result<Value> {
        self.command("member", arguments)
    }

    /// The same for another command that asks an ensemble.
    ///
    /// # Errors
    /// Fails with what the command says.
    pub fn command(&self, name: &str, arguments: &[&str]) -> anyhow::Result<Value> {
        let mut command = Command::new(&self.program);
        command.arg(name).args(arguments).arg("--json");
        for member in &self.members {
            command.args(["--admin", &member.admin]);
        }
        let output = command.output()?;
        let told = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "conclave {name} {}: {}", arguments.join(" "), told.trim());
        Ok(serde_json::from_slice(&output.stdout)?)
    }

    /// Adds a member with an empty disk, starts it as it is told to, and waits until it votes.
    ///
    /// # Errors
    /// Fails if it is refused, or does not get its vote.
    pub fn add(&mut self, name: &str) -> anyhow::Result<()> {
        self.start_new(name, &[])?;
        self.wait_for_role(name, "voter")
    }

    /// The same for a member that serves all protocols. Its gRPC port of Nacos is not at the usual offset.
    ///
    /// # Errors
    /// Fails if it is refused, or does not get its vote.
    pub fn add_with_all_protocols(&mut self, name: &str) -> anyhow::Result<()> {
        let ports = ["kafka", "nacos", "eureka", "sentinel", "redis"];
        let addresses = free_addresses::<5>();
        let settings: [String; 5] = std::array::from_fn(|at| format!("--set={}={}", ports[at], addresses[at]));
        let lines = format!("\n[listen]\nnacos_grpc = \"{}\"\n", test_kit::free_address());
        self.start_at(free_addresses(), name, &settings.each_ref().map(String::as_str), &lines)?;
        let new = self.members.last_mut().context("it was just added")?;
        [new.kafka, new.nacos, new.eureka, new.sentinel, new.redis] = addresses;
        self.wait_for_role(name, "voter")
    }

    /// Adds a member with an empty disk, with these further arguments, and starts it as it is told to.
    ///
    /// # Errors
    /// Fails if it is refused, or does not start.
    pub fn start_new(&mut self, name: &str, arguments: &[&str]) -> anyhow::Result<()> {
        self.start_at(free_addresses::<5>(), name, arguments, "")
    }

    /// Adds a member that its peers reach at another address than where it listens, and starts it.
    ///
    /// # Errors
    /// Fails if it is refused, or does not start.
    pub fn start_new_behind(
        &mut self,
        name: &str,
        arguments: &[&str],
        peer: &str,
        listens: &str,
    ) -> anyhow::Result<()> {
        let [_, etcd, zookeeper, rocketmq, admin] = free_addresses::<5>();
        let lines = format!("\n[listen]\npeer = \"{listens}\"\n");
        self.start_at([peer.to_owned(), etcd, zookeeper, rocketmq, admin], name, arguments, &lines)
    }

    fn start_at(&mut self, addresses: [String; 5], name: &str, arguments: &[&str], lines: &str) -> anyhow::Result<()> {
        let settings: Vec<String> = PORTS.iter().zip(&addresses).map(|(port, at)| format!("{port}={at}")).collect();
        // It gets the settings of those that are there.
        let like = self.members.first().context("an ensemble has members")?.config.clone();
        let mut all = vec!["add", name, "--config", like.to_str().context("its path is no text")?];
        settings.iter().for_each(|setting| all.extend(["--set", setting]));
        all.extend(arguments);
        let added = self.member_command(&all)?;
        let text = added["configuration"].as_str().context("no configuration")?;
        self.start_with_configuration(name, &format!("{text}{lines}"), addresses)
    }

    /// Starts a member with an empty disk that nobody has added yet: its configuration is that of the others, with a line
    /// for itself. It waits. Gives its address for peers.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub fn start_without_add(&mut self, name: &str, id: u64) -> anyhow::Result<String> {
        let addresses = free_addresses::<5>();
        let known = self.members.first().context("an ensemble has members")?;
        let [own, data] =
            ["member", "data"].map(|key| (format!("{key} = {:?}", known.name), format!("{key} = {name:?}")));
        let text = std::fs::read_to_string(&known.config)?;
        let text = text.replace(&own.0, &format!("join = true\n{}", own.1)).replace(&data.0, &data.1);
        let mut line = format!("\n[[members]]\nid = {id}\nname = {name:?}\n");
        PORTS.iter().zip(&addresses).for_each(|(port, at)| line += &format!("{port} = {at:?}\n"));
        let peer = addresses[0].clone();
        self.start_with_configuration(name, &(text + &line), addresses)?;
        Ok(peer)
    }

    fn start_with_configuration(&mut self, name: &str, text: &str, addresses: [String; 5]) -> anyhow::Result<()> {
        let config = self.data().join(format!("{name}.toml"));
        std::fs::write(&config, text)?;
        let [_, etcd, zookeeper, rocketmq, admin] = addresses;
        let data = self.data().join(name);
        let name = name.to_owned();
        let new = Member { name: name.clone(), zookeeper, etcd, rocketmq, admin, config, data, ..Member::default() };
        self.members.push(new);
        self.restart(&name)
    }

    /// Waits until the ensemble knows this member as a `voter`, `learner` or `joining`.
    ///
    /// # Errors
    /// Fails if that does not come.
    pub fn wait_for_role(&self, name: &str, standing: &str) -> anyhow::Result<()> {
        let voter = standing == "voter";
        admin::wait_until(&self.member(name).admin, standing, |report| {
            let members = report["members"].as_array().into_iter().flatten();
            report["can_commit"] == true
                && members.filter(|member| member["name"] == name).any(|member| member["voter"] == voter)
        })?;
        self.wait_for_list(&format!("{name} as {standing}"), |members| {
            members.iter().any(|member| member["name"] == name && member["standing"] == standing)
        })
    }

    /// Waits until `conclave member list` shows members as they are `wanted`: whoever is asked may hear of a change a little
    /// later than others.
    ///
    /// # Errors
    /// Fails if that does not come.
    pub fn wait_for_list(&self, what: &str, wanted: impl Fn(&[Value]) -> bool) -> anyhow::Result<()> {
        let members = || self.member_command(&["list"])?["members"].as_array().cloned().context("no members");
        Wait::new(what).poll(members, |members| wanted(members)).map(drop)
    }

    /// Removes a member and waits until its process is gone, by itself if it lives.
    ///
    /// # Errors
    /// Fails if the removal is refused, or the process stays.
    pub fn remove(&mut self, name: &str) -> anyhow::Result<()> {
        self.member_command(&["remove", name])?;
        let gone = self.member(name).clone();
        match self.by_hand.remove(name) {
            Some(mut process) => {
                let status = process.wait_for_exit("the end of a removed member");
                ensure!(status.code() == Some(REMOVED), "{name} was removed and ended with {status}");
            }
            None => process::wait_gone(gone.pid)?,
        }
        self.members.retain(|member| member.name != name);
        Ok(())
    }

    /// Stops everything cleanly.
    ///
    /// # Errors
    /// Fails if anything does not end well.
    pub fn stop(mut self) -> anyhow::Result<()> {
        for (name, mut process) in std::mem::take(&mut self.by_hand) {
            let status = process.stop();
            ensure!(status.success(), "{name} ended with {status}");
        }
        let status = self.dev.stop();
        ensure!(status.success(), "conclave dev ended with {status}:\n{}", self.dev.log());
        Ok(())
    }

    /// The ends of all members' logs, for the report of a failure.
    fn logs(&self) -> String {
        let mut text = String::new();
        for member in &self.members {
            let log = std::fs::read(member.config.with_extension("log")).unwrap_or_default();
            let log = String::from_utf8_lossy(&log);
            let lines: Vec<&str> = log.lines().collect();
            text.push_str(&format!("--- the log of {}:\n", member.name));
            text.push_str(&lines[lines.len().saturating_sub(SHOWN)..].join("\n"));
            text.push('\n');
        }
        text
    }
}

/// The ports of a member, as `--set` names them.
const PORTS: [&str; 5] = ["peer", "etcd", "zookeeper", "rocketmq", "admin"];

/// Lines of each member's log that the report of a failure shows.
const SHOWN: usize = 40;

impl Drop for Ensemble {
    fn drop(&mut self) {
        if std::thread::panicking() {
            use std::io::Write as _;
            // A report that cannot be written is lost; the test fails all the same.
            let _ = writeln!(std::io::stderr(), "{}", self.logs());
        }
        // The members go with dev; the folder is removed only after them.
        self.by_hand.clear();
        self.dev.kill();
        for member in &self.members {
            let _ = process::wait_gone(member.pid);
        }
    }
}
