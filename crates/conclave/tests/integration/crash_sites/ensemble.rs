//! An ensemble of real processes that can be told where to die. It knows a member's configuration file, its ports and its
//! folder, and nothing of what a crash site means.

use std::fs::{File, OpenOptions};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

use node::crash_sites::VARIABLE;
use serde_json::{Value, json};
use tempfile::TempDir;

/// How long to wait for anything at most.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(180);
/// How often is looked.
const EVERY: Duration = Duration::from_millis(20);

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
    process: Option<Child>,
    /// Where in its log the words of its present process begin.
    words_from: u64,
}

/// Members as processes of this test; everything ends with it.
pub(crate) struct Ensemble {
    members: Vec<Member>,
    /// It chose the ports and holds them.
    dev: Child,
    folder: TempDir,
}

pub(crate) fn wait<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(start.elapsed() < TIMEOUT, "{what} did not come within {TIMEOUT:?}");
        std::thread::sleep(EVERY);
    }
}

fn ask(address: &str, method: &str, path: &str, kind: &str, body: &str) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let length = body.len();
    write!(
        stream,
        "{method} {path} HTTP/1.1\r\nHost: conclave\r\nConnection: close\r\nContent-Type: {kind}\r\n\
         Content-Length: {length}\r\n\r\n{body}"
    )?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

/// Runs the binary to its end, told to die at a site or not.
pub(crate) fn run(arguments: &[&str], crash: Option<&str>) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_conclave"));
    command.args(arguments).env_remove(VARIABLE).envs(crash.map(|site| (VARIABLE, site)));
    command.stdin(Stdio::null()).output().expect("the binary runs")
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
        let mut command = Command::new(env!("CARGO_BIN_EXE_conclave"));
        command.args(["dev", "--json", "--fresh", "--members", &count.to_string()]);
        command.args(["--parent", &std::process::id().to_string(), "--data"]).arg(folder.path().join("ensemble"));
        command.args(SMALL.iter().flat_map(|setting| ["--set", setting]));
        let mut dev = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it starts");
        let mut line = String::new();
        BufReader::new(dev.stdout.take().expect("it is piped")).read_line(&mut line).expect("a line of JSON");
        let ready: Value = serde_json::from_str(&line).expect("it is JSON");
        let members = ready["members"].as_array().expect("members").iter().map(|member| {
            let text = |field: &str| member[field].as_str().expect("a text").to_owned();
            // Dev's own processes end: every process that is told where to die is one of this test.
            let pid = i32::try_from(member["pid"].as_u64().expect("a number")).ok();
            let pid = pid.and_then(rustix::process::Pid::from_raw).expect("the number of a process");
            rustix::process::kill_process(pid, rustix::process::Signal::KILL).expect("it is there");
            wait("the end of what dev started", || rustix::process::test_kill_process(pid).is_err().then_some(()));
            Member {
                name: text("name"),
                etcd: text("etcd"),
                admin: text("admin"),
                config: text("config").into(),
                data: text("data").into(),
                process: None,
                words_from: 0,
            }
        });
        Ensemble { members: members.collect(), dev, folder }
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
        let log = member.config.with_extension("log");
        let errors = OpenOptions::new().create(true).append(true).open(&log).expect("its log can be written");
        member.words_from = errors.metadata().expect("it has a length").len();
        let mut command = Command::new(env!("CARGO_BIN_EXE_conclave"));
        command.arg("serve").arg("--config").arg(&member.config);
        command.args(["--parent", &std::process::id().to_string()]);
        command.env_remove(VARIABLE).envs(crash.map(|site| (VARIABLE, site)));
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(errors).spawn();
        member.process = Some(child.expect("it starts"));
    }

    /// Starts a member and waits until it answers.
    pub(crate) fn restart(&mut self, place: usize) {
        self.launch(place, None);
        let pid = self.process(place).id();
        let admin = self.members[place].admin.clone();
        wait("an answer", || {
            let ended = self.process(place).try_wait().expect("it can be waited for");
            assert!(ended.is_none(), "{} ended: {}", self.members[place].name, self.words(place));
            status(&admin).filter(|status| status["pid"] == pid)
        });
    }

    fn process(&mut self, place: usize) -> &mut Child {
        self.members[place].process.as_mut().expect("it was started")
    }

    /// What its present process, or its last one, wrote to standard error.
    fn words(&self, place: usize) -> String {
        let member = &self.members[place];
        let all = std::fs::read(member.config.with_extension("log")).expect("its log can be read");
        let from = usize::try_from(member.words_from).expect("it fits memory");
        String::from_utf8_lossy(&all[from..]).into_owned()
    }

    /// Tells a running member where to die. It may do so before it can answer; whether it did is for
    /// [`wait_for_death`](Self::wait_for_death) to say.
    pub(crate) fn arm(&self, place: usize, site: &str) {
        let answer = ask(&self.members[place].admin, "POST", "/debug/crash", "text/plain", site).unwrap_or_default();
        assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 204"), "{answer}");
    }

    /// Waits until a member has died at this site.
    pub(crate) fn wait_for_death(&mut self, place: usize, site: &str) {
        let start = Instant::now();
        let status = loop {
            if let Some(status) = self.process(place).try_wait().expect("it can be waited for") {
                break status;
            }
            let words = || self.words(place);
            assert!(start.elapsed() < TIMEOUT, "{site} was not reached in time:\n{}", words());
            std::thread::sleep(EVERY);
        };
        self.members[place].process = None;
        assert_died(status, &self.words(place), site);
    }

    /// Kills a member at no place in particular.
    pub(crate) fn kill(&mut self, place: usize) {
        let mut process = self.members[place].process.take().expect("it was started");
        process.kill().expect("it is there");
        process.wait().expect("it can be waited for");
    }

    /// Asks a member to stop in order.
    pub(crate) fn ask_to_stop(&mut self, place: usize) {
        let pid = i32::try_from(self.process(place).id()).ok().and_then(rustix::process::Pid::from_raw);
        let pid = pid.expect("the number of a process");
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).expect("it is there");
    }

    /// The leader that all who run know, and that commits.
    pub(crate) fn leader(&self) -> usize {
        wait("a leader that all know", || {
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
        let (leader, count) = (self.leader(), self.members.len());
        let behind = turn.checked_rem(count - 1).map_or(0, |behind| behind + 1);
        (leader + behind) % count
    }

    /// Makes a member the leader.
    pub(crate) fn make_leader(&self, place: usize) {
        let order = json!({"lead": {"member": self.members[place].name}}).to_string();
        wait("its leadership", || {
            let leader = self.leader();
            if leader != place {
                // A refusal is as good as an election in between: it is looked at again.
                let _ = ask(&self.members[leader].admin, "POST", "/members", "application/json", &order);
            }
            (leader == place).then_some(())
        });
    }

    /// Has all members hear of a membership, the same as before.
    pub(crate) fn change_membership(&self) {
        let order = json!({"update": {"member": self.members[0].name, "priority": 0}}).to_string();
        for member in &self.members {
            // Whoever is to die of it may be gone already, or before its answer comes. One that hears it is enough.
            let _ = ask(&member.admin, "POST", "/members", "application/json", &order);
        }
    }

    /// Waits until all members have applied as much and asserts that their states are equal. To be called while nobody
    /// writes.
    pub(crate) fn assert_equal(&self, what: &str) {
        let seen = wait("equal places", || {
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

/// A member's report on itself, if it answers.
pub(crate) fn status(admin: &str) -> Option<Value> {
    let answer = ask(admin, "GET", "/status", "text/plain", "").ok()?;
    serde_json::from_str(answer.split_once("\r\n\r\n")?.1).ok()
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
        for child in self.members.iter_mut().filter_map(|member| member.process.as_mut()).chain([&mut self.dev]) {
            // It fails only for a process that is gone, which is what is wanted.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
