//! An ensemble of real processes that can be told where to die. It knows a member's configuration file, its ports and its
//! folder, and nothing of what a crash site means.

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output, Stdio};

use node::crash_sites::VARIABLE;
use serde_json::{Value, json};
use tempfile::TempDir;
use test_kit::{MemberProcess, http_request, wait_until};

use crate::{conclave, status};

/// The smallest limits that there are, so that segments are full and snapshots are due soon.
const SMALL: [&str; 8] = [
    "limits.segment_bytes=1MiB",
    "limits.snapshot_log_bytes=1MiB",
    "limits.entry_bytes=64KiB",
    "limits.change_bytes=64KiB",
    "limits.request_bytes=64KiB",
    "limits.history_bytes=1MiB",
    "limits.history_revisions=100",
    "etcd.max_request_bytes=60KiB",
];

/// One member.
pub(crate) struct Member {
    pub(crate) name: String,
    pub(crate) etcd: String,
    pub(crate) admin: String,
    pub(crate) config: PathBuf,
    pub(crate) data: PathBuf,
    process: Option<MemberProcess>,
}

/// Members as processes of this test; everything ends with it.
pub(crate) struct Ensemble {
    members: Vec<Member>,
    /// It chose the ports and holds them.
    _dev: MemberProcess,
    folder: TempDir,
}

fn dying_at(site: Option<&str>) -> Command {
    let mut command = conclave();
    command.env_remove(VARIABLE).envs(site.map(|site| (VARIABLE, site)));
    command
}

/// Runs the binary to its end, told to die at a site or not.
pub(crate) fn run(arguments: &[&str], crash: Option<&str>) -> Output {
    dying_at(crash).args(arguments).stdin(Stdio::null()).output().expect("the binary runs")
}

/// The process was killed at this site, and says so.
pub(crate) fn assert_died(status: ExitStatus, words: &str, site: &str) {
    let name = site.split(':').next().expect("a split gives one at least");
    let died = words.lines().any(|line| line == format!("died at the crash site {name}"));
    assert!(died && status.signal() == Some(9), "{site}: {status}\n{words}");
}

impl Ensemble {
    /// Plans so many members with small limits, and starts none of them.
    pub(crate) fn plan(count: usize) -> Ensemble {
        let folder = tempfile::tempdir().expect("a folder");
        let (dev, line) = MemberProcess::dev(&mut conclave(), &folder.path().join("ensemble"), count, &SMALL)
            .expect("the members start");
        let ready: Value = serde_json::from_str(&line).expect("it is JSON");
        let members = ready["members"].as_array().expect("members").iter().map(|member| {
            let text = |field: &str| member[field].as_str().expect("a text").to_owned();
            // Dev's own processes end: every process that is told where to die is one of this test.
            let pid = i32::try_from(member["pid"].as_u64().expect("a number")).ok();
            let pid = pid.and_then(rustix::process::Pid::from_raw).expect("the number of a process");
            rustix::process::kill_process(pid, rustix::process::Signal::KILL).expect("it is there");
            wait_until("the end of what dev started", || rustix::process::test_kill_process(pid).is_err());
            Member {
                name: text("name"),
                etcd: text("etcd"),
                admin: text("admin"),
                config: text("config").into(),
                data: text("data").into(),
                process: None,
            }
        });
        Ensemble { members: members.collect(), _dev: dev, folder }
    }

    /// The folder of all that belongs to it.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn members(&self) -> &[Member] {
        &self.members
    }

    /// Adds lines to a member's configuration, from its next start on.
    pub(crate) fn configure(&self, place: usize, lines: &str) {
        let file = OpenOptions::new().append(true).open(&self.members[place].config);
        file.and_then(|mut file| file.write_all(lines.as_bytes())).expect("the configuration can be written");
    }

    /// Bytes of a segment of a member's.
    pub(crate) fn segment_size(&self, place: usize) -> u64 {
        let text = std::fs::read_to_string(&self.members[place].config).expect("the configuration can be read");
        let line = text.lines().find_map(|line| line.strip_prefix("segment_bytes = ")).expect("it has that key");
        let size = line.trim_matches('"');
        let kibibytes = size.strip_suffix("KiB").map(|count| count.parse::<u64>().expect("a number"));
        kibibytes.unwrap_or(1024) * 1024
    }

    /// Gives a member another size of segments, from its next start on.
    pub(crate) fn set_segment_size(&self, place: usize, size: &str) {
        let config = &self.members[place].config;
        let text = std::fs::read_to_string(config).expect("the configuration can be read");
        let lines = text.lines().map(|line| match line.split_once(" = ") {
            Some((key @ "segment_bytes", _)) => format!("{key} = {size:?}\n"),
            _ => format!("{line}\n"),
        });
        let changed: String = lines.collect();
        assert_ne!(changed, text, "the configuration has that key");
        std::fs::write(config, changed).expect("the configuration can be written");
    }

    /// Starts a member's process, which dies at a site or not.
    pub(crate) fn launch(&mut self, place: usize, crash: Option<&str>) {
        let member = &mut self.members[place];
        member.process = Some(MemberProcess::serve(&mut dying_at(crash), &member.config));
    }

    /// Starts a member and waits until it answers.
    pub(crate) fn restart(&mut self, place: usize) {
        self.launch(place, None);
        let pid = self.process(place).id();
        let admin = self.members[place].admin.clone();
        wait_until("an answer", || {
            let process = self.process(place);
            assert!(process.exit_status().is_none(), "the member at {admin} ended: {}", process.log());
            status(&admin).filter(|status| status["pid"] == pid)
        });
    }

    fn process(&mut self, place: usize) -> &mut MemberProcess {
        self.members[place].process.as_mut().expect("it was started")
    }

    /// Tells a running member where to die. It may do so before it can answer; whether it did is for
    /// [`wait_for_death`](Self::wait_for_death) to say.
    pub(crate) fn arm(&self, place: usize, site: &str) {
        let answer = http_request(&self.members[place].admin, "POST /debug/crash", site).unwrap_or_default();
        assert!(answer.is_empty() || answer.starts_with("HTTP/1.0 204"), "{answer}");
    }

    /// Waits until a member has died at this site.
    pub(crate) fn wait_for_death(&mut self, place: usize, site: &str) {
        let mut process = self.members[place].process.take().expect("it was started");
        assert_died(process.wait_for_exit(site), &process.log(), site);
    }

    /// Kills a member at no place in particular.
    pub(crate) fn kill(&mut self, place: usize) {
        drop(self.members[place].process.take().expect("it was started"));
    }

    /// Asks a member to stop in order, and waits for its end.
    pub(crate) fn ask_to_stop(&mut self, place: usize) {
        self.process(place).stop();
    }

    /// The leader that all who run know, and that commits.
    pub(crate) fn leader(&self) -> usize {
        wait_until("a leader that all know", || {
            let running = self.members.iter().filter(|member| member.process.is_some());
            let mut leaders = running.map(|member| {
                let status = status(&member.admin).filter(|status| status["can_commit"] == true)?;
                let leader = status["leader"].as_str()?.to_owned();
                self.members.iter().position(|member| member.name == leader)
            });
            let first = leaders.next()??;
            leaders.all(|other| other == Some(first)).then_some(first)
        })
    }

    /// Somebody who follows, another one each turn; who leads, if nobody follows.
    pub(crate) fn follower(&self, turn: usize) -> usize {
        let leader = self.leader();
        let count = self.members.len();
        let behind = turn.checked_rem(count - 1).map_or(0, |behind| behind + 1);
        (leader + behind) % count
    }

    /// Makes a member the leader.
    pub(crate) fn make_leader(&self, place: usize) {
        let order = json!({"lead": {"member": self.members[place].name}}).to_string();
        wait_until("its leadership", || {
            let leader = self.leader();
            if leader != place {
                // A refusal is as good as an election in between: it is looked at again.
                let _ = http_request(&self.members[leader].admin, "POST /members", &order);
            }
            leader == place
        });
    }

    /// Has all members hear of a membership, the same as before.
    pub(crate) fn change_membership(&self) {
        let order = json!({"update": {"member": self.members[0].name, "priority": 0}}).to_string();
        for member in &self.members {
            // Whoever is to die of it may be gone already, or before its answer comes. One that hears it is enough.
            let _ = http_request(&member.admin, "POST /members", &order);
        }
    }

    /// Waits until all members have applied as much and asserts that their states are equal. To be called while nobody
    /// writes.
    pub(crate) fn assert_equal(&self, what: &str) {
        let seen = wait_until("equal places", || {
            let seen: Option<Vec<Value>> = self.members.iter().map(|member| status(&member.admin)).collect();
            let seen =
                seen.filter(|seen| seen.iter().all(|one| one["can_read"] == true && one["diverged"] == false))?;
            seen.iter().all(|one| one["hash_at"] == seen[0]["hash_at"]).then_some(seen)
        });
        for one in &seen {
            assert_eq!(
                one["hash"], seen[0]["hash"],
                "{what}: at {}, {} and {}",
                one["hash_at"], one["name"], seen[0]["name"]
            );
        }
    }

    /// What all members say of themselves, and the ends of their logs.
    fn told(&self) -> String {
        let mut told = String::new();
        for member in &self.members {
            let log = std::fs::read(member.config.with_extension("log")).unwrap_or_default();
            let log = String::from_utf8_lossy(&log).into_owned();
            let lines: Vec<&str> = log.lines().collect();
            let standing = status(&member.admin).map_or("none".to_owned(), |status| status.to_string());
            told += &format!("--- the status of {}: {standing}\n", member.name);
            told +=
                &format!("--- the log of {}:\n{}\n", member.name, lines[lines.len().saturating_sub(60)..].join("\n"));
        }
        told
    }
}

/// The files of a member's folder whose names end so, the oldest first.
pub(crate) fn files(member: &Member, folder: &str, end: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(member.data.join(folder)).expect("it has that folder");
    let paths = entries.map(|entry| entry.expect("it can be listed").path());
    let mut files: Vec<PathBuf> = paths.filter(|path| path.to_string_lossy().ends_with(end)).collect();
    files.sort();
    files
}

/// Changes one byte of a file.
pub(crate) fn flip(file: &Path, offset: u64) {
    use std::os::unix::fs::FileExt as _;
    let file = File::options().read(true).write(true).open(file).expect("it is there");
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).expect("it is as long");
    file.write_all_at(&[!byte[0]], offset).expect("it can be written");
}

impl Drop for Ensemble {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // A report that cannot be written is lost; the test fails all the same.
            let _ = writeln!(std::io::stderr(), "{}", self.told());
        }
    }
}
