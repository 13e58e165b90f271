//! An ensemble whose members are replaced one by one, as `docs/operations.md` tells operators to.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::command_line::say;
use conclave_e2e::ensemble::{Ensemble, Member, serve_by};
use conclave_e2e::fill::{Fill, fill};
use conclave_e2e::{WAIT_TIMEOUT, admin, process};
use rustix::process::Signal;

/// Members write snapshots as often as they can, so that one that was away needs one. All clients have the same address.
const SETTINGS: [&str; 2] = ["limits.snapshot_log_bytes=1MiB", "zookeeper.connections_per_address=0"];

/// More than the log of one snapshot.
const MUCH: Fill = Fill { keys: 1500, value: 1000 };

/// Between two questions to a member.
const PAUSE: Duration = Duration::from_millis(20);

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
}

impl Rolling {
    /// Starts three members of the old version.
    pub(super) fn start(old: PathBuf, new: PathBuf) -> anyhow::Result<Rolling> {
        let ensemble = Ensemble::start_by(&old, 3, &SETTINGS)?;
        let versions = ensemble.members().iter().map(|member| (member.name.clone(), Version::Old)).collect();
        Ok(Rolling { ensemble, old, new, versions })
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
            wait_until(&format!("{sender} wrote a snapshot"), || Ok(newest_snapshot(&leader)? > applied))?;
        }
        let sends = format!("sends a snapshot to {name}");
        let before = diary(&leader)?.matches(&sends).count();
        self.start_member(name, version)?;
        ensure!(diary(&leader)?.matches(&sends).count() > before, "{sender} did not send a snapshot to {name}");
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

    /// `conclave upgrade finish` says what it waits for while a member runs the old version.
    pub(super) fn finish_too_early(&mut self) -> anyhow::Result<()> {
        self.ensemble.use_program(&self.new);
        let refused = self.ensemble.command("upgrade", &["finish"]).err().context("the upgrade finished too early")?;
        ensure!(refused.to_string().contains("Upgrade all members first"), "{refused:#}");
        say(&refused.to_string())
    }

    /// Ends the upgrade. A member that comes back with the old version hears why it is refused.
    pub(super) fn finish(&mut self, name: &str) -> anyhow::Result<()> {
        let report = self.ensemble.command("upgrade", &["finish"])?;
        ensure!(report["finished"] == true, "{report}");
        self.stop_member(name)?;
        let (config, log) = (&self.ensemble.member(name).config, self.ensemble.data().join("refused.log"));
        let refused = serve_by(&self.old, config, &log)?;
        wait_until(&format!("{name} was refused"), || {
            // A version that knows of levels finds the new one in its own log.
            let told = std::fs::read_to_string(&log)?;
            Ok(told.contains("Upgrade that member") || told.contains("Start a newer version"))
        })?;
        drop(refused);
        say(&format!("the upgrade is finished, and {name} was refused with the old version"))?;
        self.start_member(name, Version::New)?;
        self.show()
    }

    /// Ends all members in order.
    pub(super) fn stop(self) -> anyhow::Result<()> {
        self.ensemble.stop()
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
        wait_until(&format!("{name} was ready"), || Ok(admin::get(&member.admin, "/health")?.0 == 200))?;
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
        wait_until("`conclave status` showed all members", || {
            let status = self.ensemble.command("status", &[])?;
            let members = status["members"].as_array().context("members is a list")?;
            Ok(members.iter().filter(|member| member["version"].is_string()).count() == self.versions.len())
        })
    }

    fn show(&self) -> anyhow::Result<()> {
        let versions: Vec<String> = self.versions.iter().map(|(name, version)| format!("{name} {version:?}")).collect();
        say(&format!("equal states: {}", versions.join(", ")))
    }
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

fn wait_until(what: &str, happened: impl Fn() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while !happened()? {
        ensure!(Instant::now() < deadline, "waited {WAIT_TIMEOUT:?} until {what}");
        std::thread::sleep(PAUSE);
    }
    Ok(())
}
