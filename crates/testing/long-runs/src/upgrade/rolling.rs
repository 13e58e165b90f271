//! An ensemble whose members are replaced one by one, as `docs/upgrade.md` tells operators to.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::fill::{Fill, fill};
use conclave_e2e::{WAIT_TIMEOUT, admin, process};
use rustix::process::Signal;
use serde_json::Value;
use test_kit::{MemberProcess, STEADY};

use crate::command_line::say;
use crate::wait::poll;

/// Members write snapshots as often as they can, so that one that was away needs one. All clients have the same address.
const SETTINGS: [&str; 2] = ["limits.snapshot_log_bytes=1MiB", "zookeeper.connections_per_address=0"];

/// More than the log of one snapshot.
const MUCH: Fill = Fill { keys: 1500, value: 1000 };

/// Which program a member runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Version {
    Old,
    New,
}

/// Three members and their versions.
pub(super) struct Rolling {
    ensemble: Ensemble,
    old: PathBuf,
    new: PathBuf,
    versions: BTreeMap<String, Version>,
    /// The newest peer protocol of the old version.
    old_protocol: u64,
    /// Whether both versions have the same peer protocol and the same late tables. It is known once they have run together.
    has_one_level: bool,
    /// The configuration files as the old version wrote them.
    files: Vec<String>,
}

impl Rolling {
    /// Starts three members of the old version.
    pub(super) fn start(old: PathBuf, new: PathBuf) -> anyhow::Result<Rolling> {
        // The run judges the longest write, so only the elections are patient.
        let ensemble = Ensemble::start_all(&old, tempfile::tempdir()?, 3, &[&STEADY[..], &SETTINGS].concat())?;
        let versions = ensemble.members().iter().map(|member| (member.name.clone(), Version::Old)).collect();
        let old_protocol = newest_peer_protocol(&ensemble.members()[0])?;
        let files = files(&ensemble)?;
        // The changelog demands this step before the first restart.
        for member in ensemble.members() {
            process::output_of(Command::new(&new).args(["config", "check", "--config"]).arg(&member.config), "")?;
        }
        Ok(Rolling { ensemble, old, new, versions, old_protocol, has_one_level: false, files })
    }

    pub(super) fn ensemble(&self) -> &Ensemble {
        &self.ensemble
    }

    /// Stops a member and starts the other version with its data.
    pub(super) fn replace(&mut self, name: &str, version: Version) -> anyhow::Result<()> {
        self.stop_member(name)?;
        self.start_member(name, version)?;
        self.show()
    }

    /// The same, but the member is away until the log of `sender`, which leads, lacks what it needs: a snapshot brings it.
    pub(super) async fn replace_by_snapshot(
        &mut self,
        name: &str,
        version: Version,
        sender: &str,
    ) -> anyhow::Result<()> {
        self.ensemble.make_leader(sender)?;
        self.stop_member(name)?;
        let leader = self.ensemble.member(sender).clone();
        // The log reaches back to the snapshot before the newest.
        for _ in 0..2 {
            let applied = admin::status(&leader.admin)?["applied"].as_u64().context("applied is a number")?;
            fill(&leader.etcd, MUCH).await?;
            poll(&format!("a snapshot of {sender}"), || newest_snapshot(&leader), |newest| *newest > applied)?;
        }
        let sends = format!("sends a snapshot to {name}");
        let before = diary(&leader)?.matches(&sends).count();
        self.start_member(name, version)?;
        poll(&format!("{sender} {sends}"), || Ok(diary(&leader)?.matches(&sends).count()), |count| *count > before)?;
        say(&format!("{sender} ({:?}) sent a snapshot to {name} ({version:?})", self.versions[sender]))?;
        self.show()
    }

    /// Kills the leader without warning and starts it again.
    pub(super) fn kill_leader(&mut self) -> anyhow::Result<()> {
        let leader = self.ensemble.leader_known_by("m1")?;
        self.ensemble.kill(&leader)?;
        let version = self.versions[&leader];
        self.start_member(&leader, version)?;
        say(&format!("{leader} ({version:?}) led, was killed and started again"))
    }

    /// `conclave upgrade finish` says what it waits for while a member has an older peer protocol, or lacks late tables.
    pub(super) fn finish_too_early(&mut self) -> anyhow::Result<()> {
        self.ensemble.use_program(&self.new);
        self.has_one_level =
            self.has_one_protocol()? && self.ensemble.command("upgrade", &["status"])?["finished"] == true;
        if self.has_one_level {
            let report = self.ensemble.command("upgrade", &["finish"])?;
            ensure!(report["finished"] == true, "{report}");
            return say("both versions have the same peer protocol and tables, so the upgrade waits for no member");
        }
        let refused = self.ensemble.command("upgrade", &["finish"]).err().context("the upgrade finished too early")?;
        ensure!(refused.to_string().contains("Upgrade all members first"), "{refused:#}");
        say(&refused.to_string())
    }

    /// Ends the upgrade. A member that comes back with a lower level hears why it is refused.
    pub(super) fn finish(&mut self, name: &str) -> anyhow::Result<()> {
        let report = self.ensemble.command("upgrade", &["finish"])?;
        ensure!(report["finished"] == true, "{report}");
        if self.has_one_level {
            self.replace(name, Version::Old)?;
            say(&format!("the upgrade is finished, and {name} still works with the old version"))?;
            return self.replace(name, Version::New);
        }
        self.stop_member(name)?;
        let config = &self.ensemble.member(name).config;
        let refused = MemberProcess::serve_as_written(&mut Command::new(&self.old), config);
        // It finds the new level in its own log, or hears of it from its peers.
        let is_refusal = |told: &String| told.contains("Upgrade that member") || told.contains("Start a newer version");
        poll(&format!("the refusal of {name}"), || Ok(refused.log()), is_refusal)?;
        drop(refused);
        say(&format!("the upgrade is finished, and {name} was refused with the old version"))?;
        self.start_member(name, Version::New)?;
        self.show()
    }

    /// Ends all members in order.
    pub(super) fn stop(self) -> anyhow::Result<()> {
        ensure!(files(&self.ensemble)? == self.files, "the configuration files have changed");
        self.ensemble.stop()
    }

    /// Whether both versions have the same peer protocol. A member must run the new one.
    fn has_one_protocol(&self) -> anyhow::Result<bool> {
        let upgraded = self.ensemble.members().iter().find(|member| self.versions[&member.name] == Version::New);
        let protocol = newest_peer_protocol(upgraded.context("no member runs the new version")?)?;
        Ok(protocol == self.old_protocol)
    }

    fn stop_member(&mut self, name: &str) -> anyhow::Result<()> {
        process::send(self.ensemble.member(name).pid, Signal::TERM)?;
        self.ensemble.forget(name)
    }

    /// Starts a member and waits until it is ready and has the state of the others.
    fn start_member(&mut self, name: &str, version: Version) -> anyhow::Result<()> {
        let program = match version {
            Version::Old => &self.old,
            Version::New => &self.new,
        };
        self.ensemble.use_program(program);
        self.ensemble.restart(name)?;
        self.versions.insert(name.to_owned(), version);
        let member = self.ensemble.member(name);
        poll(&format!("a ready {name}"), || admin::get(&member.admin, "/health"), |(status, _)| *status == 200)?;
        self.check_status()?;
        self.compare_states()
    }

    /// All members have the same rows. Each tells its hash at its newest entry, so they are asked until two told of the same.
    fn compare_states(&self) -> anyhow::Result<()> {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        let mut told: BTreeMap<(u64, &str), String> = BTreeMap::new();
        let (first, others) = self.ensemble.members().split_first().context("three members")?;
        let mut missing: Vec<&Member> = others.iter().collect();
        while !missing.is_empty() {
            ensure!(Instant::now() < deadline, "{} and {} never told of the same entry", first.name, missing[0].name);
            for member in self.ensemble.members() {
                let status = admin::status(&member.admin)?;
                let at = status["hash_at"].as_u64().context("hash_at is a number")?;
                told.insert((at, &member.name), status["hash"].to_string());
                ensure!(status["diverged"] == false, "{} has other rows than the leader", member.name);
            }
            for other in std::mem::take(&mut missing) {
                let both = told.iter().filter(|((_, name), _)| *name == first.name);
                let mut both = both.filter_map(|((at, _), hash)| Some((at, hash, told.get(&(*at, &other.name))?)));
                match both.next() {
                    Some((at, own, others)) => {
                        ensure!(own == others, "{} and {} differ at entry {at}", first.name, other.name);
                    }
                    None => missing.push(other),
                }
            }
        }
        Ok(())
    }

    /// `conclave status` of the new version lists all members, whatever they run.
    fn check_status(&mut self) -> anyhow::Result<()> {
        self.ensemble.use_program(&self.new);
        let shown = || -> anyhow::Result<usize> {
            let status = self.ensemble.command("status", &[])?;
            let members = status["members"].as_array().context("members is a list")?;
            Ok(members.iter().filter(|member| member["version"].is_string()).count())
        };
        poll("all members in `conclave status`", shown, |count| *count == self.versions.len()).map(drop)
    }

    fn show(&self) -> anyhow::Result<()> {
        let versions: Vec<String> = self.versions.iter().map(|(name, version)| format!("{name} {version:?}")).collect();
        say(&format!("equal states: {}", versions.join(", ")))
    }
}

/// The newest peer protocol that a member supports.
fn newest_peer_protocol(member: &Member) -> anyhow::Result<u64> {
    let (_, body) = poll("a started member", || admin::get(&member.admin, "/upgrade"), |(status, _)| *status != 503)?;
    let report: Value = serde_json::from_str(&body)?;
    let own = report["members"].as_array().and_then(|lines| lines.iter().find(|line| line["name"] == member.name));
    own.and_then(|line| line["newest_peer_protocol"].as_u64()).context("the member reports no peer protocol")
}

fn files(ensemble: &Ensemble) -> std::io::Result<Vec<String>> {
    ensemble.members().iter().map(|member| std::fs::read_to_string(&member.config)).collect()
}

fn diary(member: &Member) -> anyhow::Result<String> {
    Ok(admin::get(&member.admin, "/diary?limit=100000")?.1)
}

/// The last entry of the newest snapshot that lies in a member's folder, 0 without one.
fn newest_snapshot(member: &Member) -> anyhow::Result<u64> {
    let mut newest = 0;
    for file in std::fs::read_dir(member.data.join("snapshots"))? {
        let name = file?.file_name();
        // Unfinished ones have an ending.
        let entry = name.to_str().and_then(|name| name.strip_prefix("snapshot-")?.parse().ok());
        newest = newest.max(entry.unwrap_or_default());
    }
    Ok(newest)
}
