//! The rows with little memory: all protocols write until they are refused, and the full cluster goes through steps.

use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::process::reset_peak;
use conclave_e2e::{admin, binary, eureka};
use etcd_client::DeleteOptions;
use test_kit::Wait;

use super::clients::{Item, Protocol, block_on, set_node};
use super::control_group::ControlGroups;
use super::crowd::Crowd;
use super::session::{Session, batches};
use super::{Arguments, PATIENT, chosen, line, name_of, peak_mebibytes};
use crate::bench::neighbours::cluster::connect;
use crate::bench::neighbours::zookeeper;

const NAMES: [&str; 3] = ["m1", "m2", "m3"];

/// The name, the protocol that fills the quota, and the bytes of a value. The other protocols fill their reserves.
type Row = (&'static str, Protocol, usize);

pub(super) const ROWS: &[Row] = &[
    ("limit-etcd-large", Protocol::Etcd, 100_000),
    ("limit-etcd-medium", Protocol::Etcd, 2000),
    // The allocator rounds such values up by a quarter, which is its most.
    ("limit-etcd-rounded", Protocol::Etcd, 2050),
    ("limit-etcd-small", Protocol::Etcd, 32),
    ("limit-zookeeper-large", Protocol::ZooKeeper, 100_000),
    ("limit-zookeeper-small", Protocol::ZooKeeper, 32),
    ("limit-redis", Protocol::Redis, 32),
    ("limit-nacos", Protocol::Nacos, 2000),
    ("limit-eureka", Protocol::Eureka, 2000),
    ("limit-kafka", Protocol::Kafka, 2000),
];

/// A znode whose changes make the log grow fast.
const BALLAST: Item = Item { number: usize::MAX, version: 1, bytes: 100_000 };

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Step {
    /// All values of etcd, ZooKeeper and Redis change twice
    Rewrite,
    /// 50 ZooKeeper sessions write values of 100 KB, and wait for no reply
    Flood,
    /// The values change while the leader has all the watches and connections that it takes
    Connections,
    /// The values change during a stalled download, a saved snapshot and a continuous backup
    Backup,
    /// All members are killed, and start again
    Restart,
    /// A follower returns with its old data, and gets a snapshot while the values change
    CatchUp,
    /// A fourth member joins while the values change
    Join,
    /// The cluster loads its own backup of the largest protocol
    Load,
    /// One request deletes all keys of etcd, and the same number of new ones is written
    Delete,
}

/// The acknowledged writes of one protocol.
struct Dataset {
    protocol: Protocol,
    session: Session,
    items: Vec<Item>,
}

struct Cluster {
    ensemble: Ensemble,
    datasets: Vec<Dataset>,
    is_test_build: bool,
    /// The members' peaks in this step, in MiB. A member that was killed has two.
    peaks: Vec<(String, u64)>,
    mebibytes: u64,
    /// The program under test, and the older one if there is one. Each puts a member into its control group.
    programs: (PathBuf, Option<PathBuf>),
    /// It is dropped after the ensemble.
    _groups: Option<ControlGroups>,
}

/// Prints a line for each step. Fails if a member passes its memory, a refusal is not the protocol's, or a write is lost.
pub(super) fn run((name, filler, value_bytes): Row, arguments: &Arguments) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(arguments)?;
    let mut report = |title: &str, work: &dyn Fn(&mut Cluster, &Member) -> anyhow::Result<String>| {
        let began = Instant::now();
        let leader = cluster.ensemble.member(&cluster.ensemble.leader_known_by("m1")?).clone();
        let remark = work(&mut cluster, &leader).context(title.to_owned())?;
        cluster.ensemble.members().to_vec().iter().try_for_each(|member| cluster.measure(member))?;

        let peak = cluster.peaks.iter().map(|(_, peak)| *peak).max().unwrap_or_default();
        let each: Vec<String> = cluster.peaks.drain(..).map(|(member, peak)| format!("{member} {peak}")).collect();
        let seconds = began.elapsed().as_secs();
        line(
            name,
            title,
            &peak.to_string(),
            &format!("{}; leader {}; {seconds} s. {remark}", each.join(", "), leader.name),
        )?;
        ensure!(peak <= arguments.memory, "a member has passed its memory in: {title}");
        Ok(())
    };

    report("quota", &|cluster, leader| cluster.fill(filler, value_bytes, leader))?;
    if arguments.older.is_some() {
        report("mix", &|cluster, _| cluster.mix())?;
    }
    for step in chosen(&arguments.step) {
        // `--clear-first` needs a finished upgrade.
        if step == Step::Load && arguments.older.is_some() {
            continue;
        }
        report(&name_of(&step), &|cluster, leader| cluster.step(step, leader))?;
    }
    if arguments.older.is_some() {
        report("way-back", &|cluster, _| cluster.go_back())?;
    }
    Ok(())
}

impl Cluster {
    fn start(arguments: &Arguments) -> anyhow::Result<Cluster> {
        let setting = format!("limits.memory_bytes={}MiB", arguments.memory);
        let mut settings = PATIENT.to_vec();
        if !arguments.without_key {
            settings.push(&setting);
        }
        // The probes of a full reserve of sets would take much of a member's CPU time.
        settings.push(if arguments.test_build { "sentinel.quota_bytes=64KiB" } else { "sentinel.quota_bytes=1MiB" });

        let first = arguments.older.clone().unwrap_or_else(binary);
        let groups = if arguments.test_build { None } else { Some(ControlGroups::new(arguments.memory)?) };
        let wrap =
            |program: &Path, name| groups.as_ref().map_or(Ok(program.to_owned()), |groups| groups.wrap(program, name));
        let programs =
            (wrap(&binary(), "newer")?, arguments.older.as_ref().map(|older| wrap(older, "older")).transpose()?);
        let mut ensemble = Ensemble::start_all(&first, tempfile::tempdir()?, 3, &settings)?;

        // A member reads its limit at its start.
        if groups.is_some() {
            ensemble.use_program(programs.1.as_ref().unwrap_or(&programs.0));
            NAMES.iter().try_for_each(|name| ensemble.kill(name))?;
            ensemble.restart_together(&NAMES)?;
        }
        Ok(Cluster {
            ensemble,
            datasets: Vec::new(),
            is_test_build: arguments.test_build,
            peaks: Vec::new(),
            mebibytes: arguments.memory,
            programs,
            _groups: groups,
        })
    }

    /// Lets m1 lead with the program under test, which must add no data that the older members could not hold.
    fn mix(&mut self) -> anyhow::Result<String> {
        let older = self.programs.1.clone().context("there is no older program")?;
        self.replace_program("m1", &self.programs.0.clone())?;
        self.ensemble.use_program(&older);
        self.ensemble.make_leader("m1")?;

        let Dataset { session, items, .. } = &mut self.datasets[0];
        let more = Item { number: usize::MAX / 2, version: 0, ..items[0] };
        ensure!(session.write(&[more])?.is_empty(), "the new leader admits more data than the older members");
        Ok(String::new())
    }

    fn go_back(&mut self) -> anyhow::Result<String> {
        let older = self.programs.1.clone().context("there is no older program")?;
        NAMES.iter().try_for_each(|name| self.replace_program(name, &older)).map(|()| String::new())
    }

    fn replace_program(&mut self, name: &str, program: &Path) -> anyhow::Result<()> {
        self.kill(name)?;
        self.ensemble.use_program(program);
        self.ensemble.restart(name)?;
        self.read_back(name)
    }

    fn measure(&mut self, member: &Member) -> anyhow::Result<()> {
        self.peaks.push((member.name.clone(), peak_mebibytes(member.pid, self.is_test_build)?));
        reset_peak(member.pid)
    }

    fn kill(&mut self, name: &str) -> anyhow::Result<()> {
        self.measure(&self.ensemble.member(name).clone())?;
        self.ensemble.kill(name)
    }

    fn session(&self, protocol: Protocol) -> Session {
        Session::new(protocol, self.ensemble.members().iter().map(|member| protocol.address(member)).collect())
    }

    /// Reads all acknowledged writes from this member, and Kafka's from the active controller.
    fn read_back(&self, name: &str) -> anyhow::Result<()> {
        let member = self.ensemble.member(name);
        for Dataset { protocol, items, .. } in &self.datasets {
            let mut session = match protocol {
                Protocol::Kafka => self.session(*protocol),
                _ => Session::new(*protocol, vec![protocol.address(member)]),
            };
            session.read_back(items).with_context(|| format!("reading from {name}"))?;
        }
        // Each real client of Eureka fetches the whole list, which the member then keeps.
        let list = || eureka::http::Client::new(&member.eureka).json("/apps").map(drop);
        Wait::new("Eureka's list").until(list)
    }

    fn fill(&mut self, filler: Protocol, value_bytes: usize, leader: &Member) -> anyhow::Result<String> {
        self.session(Protocol::ZooKeeper).must_write(&[Item { version: 0, ..BALLAST }])?;
        for protocol in [filler].into_iter().chain(Protocol::ALL.into_iter().filter(|other| *other != filler)) {
            let mut session = self.session(protocol);
            let mut items = Vec::new();
            let bytes = protocol.value_bytes(value_bytes);
            for batch in batches((0..).map(|number| Item { number, version: 0, bytes })) {
                let taken = session.write(&batch)?;
                items.extend(&taken);
                if taken.len() < batch.len() {
                    break;
                }
                let written = (items.len() * bytes) as u64 >> 20;
                ensure!(written < self.mebibytes, "{protocol:?} takes {written} MiB without a refusal");
            }
            ensure!(!items.is_empty(), "{protocol:?} has no reserve");
            self.datasets.push(Dataset { protocol, session, items });
        }
        self.read_back(&leader.name)?;
        let status = admin::status(&leader.admin)?;
        let [data, quota] = ["state_bytes", "quota_hard_bytes"].map(|name| status[name].as_u64().unwrap_or(0) >> 20);
        ensure!(data >= quota, "writes are refused at {data} MiB, below the quota of {quota} MiB");
        let keys: usize = self.datasets.iter().map(|dataset| dataset.items.len()).sum();
        Ok(format!("{keys} keys in {data} MiB, with a quota of {quota} MiB"))
    }

    /// Returns a remark.
    fn step(&mut self, step: Step, leader: &Member) -> anyhow::Result<String> {
        let follower = if leader.name == "m1" { "m2" } else { "m1" };
        let mut checked = follower;
        let mut remark = String::new();
        match step {
            Step::Rewrite => (0..2).try_for_each(|_| rewrite(&mut self.datasets))?,
            Step::Flood => {
                let members = self.ensemble.members().iter().cycle().take(50);
                let frame = zookeeper::frame(&set_node(BALLAST));
                let sessions = members.map(|member| Ok((zookeeper::session(&member.zookeeper)?, frame.clone())));
                let writes = zookeeper::pipeline(sessions.collect::<anyhow::Result<_>>()?, Duration::from_secs(5))?;
                remark = format!("{writes} writes");
            }
            Step::Connections => {
                let known: Vec<_> = self.datasets.iter().map(|dataset| (dataset.protocol, dataset.items[0])).collect();
                let crowd = Crowd::gather(leader, &known)?;
                rewrite(&mut self.datasets)?;
                checked = leader.name.as_str();
                remark = crowd.summary;
            }
            Step::Backup => self.backup(leader, follower)?,
            Step::Restart => {
                NAMES.iter().try_for_each(|name| self.kill(name))?;
                self.ensemble.restart_together(&NAMES)?;
                NAMES.iter().filter(|name| **name != checked).try_for_each(|name| self.read_back(name))?;
            }
            Step::CatchUp => self.catch_up(leader, follower)?,
            Step::Join => {
                checked = "m4";
                self.while_rewriting(|ensemble| ensemble.add_with_all_protocols(checked))?;
            }
            Step::Load => self.load(leader)?,
            Step::Delete => remark = self.delete(leader)?,
        }
        self.read_back(checked).map(|()| remark)
    }

    /// Runs `action` while all values change once. It stays on this thread, because members end with the thread that starts them.
    fn while_rewriting(&mut self, action: impl FnOnce(&mut Ensemble) -> anyhow::Result<()>) -> anyhow::Result<()> {
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| rewrite(&mut self.datasets));
            action(&mut self.ensemble)?;
            writer.join().ok().context("the writer has panicked")?
        })
    }

    fn backup(&mut self, leader: &Member, follower: &str) -> anyhow::Result<()> {
        let follower = self.ensemble.member(follower).clone();
        self.kill(&follower.name)?;
        let mut config = std::fs::File::options().append(true).open(&follower.config)?;
        writeln!(config, "\n[backup]\nfolder = \"{}\"", self.ensemble.data().join("backup").display())?;
        self.ensemble.restart(&follower.name)?;
        // A download that stalls needs the old values, while the member gets new ones for all keys.
        let mut download = connect(&leader.admin)?;
        let mut head = [0; 12];
        download.write_all(format!("GET /snapshot HTTP/1.1\r\nHost: {}\r\n\r\n", leader.admin).as_bytes())?;
        download.read_exact(&mut head)?;
        ensure!(head.ends_with(b"200"), "/snapshot: {}", head.escape_ascii());
        rewrite(&mut self.datasets)?;
        drop(download);
        let saved = self.ensemble.data().join("saved").display().to_string();
        self.while_rewriting(|_| {
            snapshot_command(&["save", &saved, "--admin", &leader.admin])?;
            snapshot_command(&["verify", &saved])
        })?;
        let has_copy = |status: &serde_json::Value| status["backup"]["snapshots"].as_u64() > Some(0);
        admin::ask_until(&follower.admin, "a full copy in the continuous backup", has_copy).map(drop)
    }

    fn load(&mut self, leader: &Member) -> anyhow::Result<()> {
        let largest =
            self.datasets.iter().map(|dataset| dataset.protocol).find(|protocol| protocol.rewrites_in_place());
        let protocol = format!("{:?}", largest.context("etcd has data")?).to_lowercase();
        let [backup, saved] =
            ["own-backup", "saved-first"].map(|name| self.ensemble.data().join(name).display().to_string());
        snapshot_command(&["save", &backup, "--admin", &leader.admin])?;
        let load = [
            "load",
            &backup,
            "--protocol",
            &protocol,
            "--replace",
            "--yes",
            "--clear-first",
            &saved,
            "--admin",
            &leader.admin,
        ];
        snapshot_command(&load)
    }

    fn delete(&mut self, leader: &Member) -> anyhow::Result<String> {
        let deleted = block_on(async {
            let mut client = etcd_client::Client::connect([&leader.etcd], None).await?;
            Ok(client.delete("", Some(DeleteOptions::new().with_all_keys())).await?.deleted())
        })?;

        // Fewer keys fit than before, because the other protocols have filled their reserves since.
        let etcd = self.datasets.iter_mut().find(|dataset| dataset.protocol == Protocol::Etcd);
        let Dataset { session, items, .. } = etcd.context("etcd has data")?;
        ensure!(usize::try_from(deleted)? == items.len(), "{deleted} of {} keys were deleted", items.len());
        let renewed = items.iter().map(|item| Item { number: item.number + items.len(), version: 0, ..*item });
        let mut taken = Vec::new();
        for batch in batches(renewed) {
            taken.extend(session.write(&batch)?);
        }
        ensure!(taken.len() >= items.len() / 2, "only {} of {deleted} keys fit again", taken.len());
        *items = taken;
        Ok(format!("{deleted} keys deleted, and {} written", items.len()))
    }

    fn catch_up(&mut self, leader: &Member, follower: &str) -> anyhow::Result<()> {
        self.kill(follower)?;
        rewrite(&mut self.datasets)?;
        let missed = admin::status(&leader.admin)?["commit"].as_u64().context("/status has no commit")?;

        // The log starts behind the older one of two snapshots.
        let mut session = self.session(Protocol::ZooKeeper);
        let write = || session.must_write(&[BALLAST; 10]).and_then(|()| snapshots_after(leader, missed));
        let wait = Wait::new("two snapshots").timeout(Duration::from_secs(900)).interval(Duration::ZERO);
        wait.poll(write, |count| *count >= 2)?;

        // A leader keeps the log for its continuous backup, and would send the follower entries instead of a snapshot.
        let written = admin::status(&leader.admin)?["commit"].as_u64();
        let is_saved =
            |status: &serde_json::Value| status["backup"].is_null() || status["backup"]["reached"].as_u64() >= written;
        admin::ask_until(&leader.admin, "a continuous backup of all entries", is_saved)?;

        self.while_rewriting(|ensemble| {
            ensemble.restart(follower)?;
            let diary = || admin::get(&ensemble.member(follower).admin, "/diary?limit=1000");
            let is_installed = || diary().is_ok_and(|(_, diary)| diary.contains("installed a snapshot"));
            Wait::new("an installed snapshot").until(is_installed)
        })
    }
}

fn snapshot_command(words: &[&str]) -> anyhow::Result<()> {
    let ended = std::process::Command::new(binary()).arg("snapshot").args(words).output()?;
    ensure!(ended.status.success(), "conclave snapshot {}: {}", words[0], String::from_utf8_lossy(&ended.stderr));
    Ok(())
}

fn rewrite(datasets: &mut [Dataset]) -> anyhow::Result<()> {
    for Dataset { session, items, .. } in datasets.iter_mut().filter(|dataset| dataset.protocol.rewrites_in_place()) {
        for item in &mut *items {
            item.version += 1;
        }
        batches(items.iter().copied()).try_for_each(|batch| session.must_write(&batch))?;
    }
    Ok(())
}

/// The number of a member's snapshots that are newer than this entry.
fn snapshots_after(member: &Member, index: u64) -> anyhow::Result<usize> {
    let files = std::fs::read_dir(member.data.join("snapshots"))?.flatten();
    let indexes = files.filter_map(|file| file.file_name().to_str()?.strip_prefix("snapshot-")?.parse::<u64>().ok());
    Ok(indexes.filter(|last| *last > index).count())
}
