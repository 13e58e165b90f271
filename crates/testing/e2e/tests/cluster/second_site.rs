//! The page on a second site: its commands run as they stand, with free loopback ports in place of its addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use conclave_e2e::process::{CommandOutput, run};
use conclave_e2e::{admin, binary, free_addresses};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_kit::{MemberProcess, wait_until};

use crate::manual::blocks;
use crate::storage::wait_for_words;

const PAGE: &str = include_str!("../../../../../docs/second-site.md");
const ENSEMBLE: &str = "two-sites";
/// The exit code of a removed or fenced member.
const STOPPED_FOR_GOOD: Option<i32> = Some(4);

/// Runs commands in a folder, with the program under test as `conclave`.
pub(crate) fn shell(folder: &Path, commands: &str, input: &str) -> CommandOutput {
    let script = format!("conclave() {{ \"$PROGRAM\" \"$@\"; }}\n{commands}");
    let mut sh = Command::new("sh");
    run(sh.args(["-euc", &script]).current_dir(folder).env("PROGRAM", binary().canonicalize().unwrap()), input).unwrap()
}

/// The members `m1` to `m6`, in one folder.
struct Sites {
    running: BTreeMap<u8, MemberProcess>,
    /// The ports of the test, by the addresses of the page.
    addresses: BTreeMap<String, String>,
    folder: TempDir,
}

fn on_page(member: u8, port: u16) -> String {
    format!("10.0.{}.{member}:{port}", if member <= 3 { 1 } else { 2 })
}

impl Sites {
    /// Starts a voter for each of these further lines of its entry.
    fn start(entries: &[&str]) -> Sites {
        let ports = |member| [7271, 7281, 2379].map(|port| on_page(member, port));
        let addresses = (1..=6).flat_map(ports).zip(free_addresses::<18>()).collect();
        let mut sites = Sites { running: BTreeMap::new(), addresses, folder: tempfile::tempdir().unwrap() };
        let entry = |(id, lines): (u8, &&str)| {
            let [peer, admin, etcd] = ports(id).map(|address| &sites.addresses[&address]);
            format!(
                "[[members]]\nid = {id}\nname = \"m{id}\"\npeer = {peer:?}\nadmin = {admin:?}\netcd = {etcd:?}\n{lines}\n"
            )
        };
        let members: String = (1..).zip(entries).map(entry).collect();
        let voters: Vec<u8> = (1..).take(entries.len()).collect();
        for id in &voters {
            let own = format!("ensemble = {ENSEMBLE:?}\nmember = \"m{id}\"\ndata = \"m{id}\"\n");
            fs::write(sites.file(*id, "toml"), format!("{own}{members}")).unwrap();
        }
        sites.serve(&voters);
        sites.wait_for_voters(1, entries.len());
        sites
    }

    fn file(&self, member: u8, extension: &str) -> PathBuf {
        self.folder.path().join(format!("m{member}")).with_extension(extension)
    }

    fn log(&self, member: u8) -> String {
        fs::read_to_string(self.file(member, "log")).unwrap_or_default()
    }

    fn admin(&self, member: u8) -> &str {
        &self.addresses[&on_page(member, 7281)]
    }

    fn etcd(&self, member: u8) -> &str {
        &self.addresses[&on_page(member, 2379)]
    }

    /// The variable counts only for a member whose entry has no zone.
    fn serve(&mut self, members: &[u8]) {
        for &member in members {
            let config = self.file(member, "toml");
            self.running
                .insert(member, MemberProcess::serve(Command::new(binary()).env("CONCLAVE_ZONE", "c"), &config));
        }
    }

    fn kill(&mut self, members: &[u8]) {
        self.running.retain(|member, _| !members.contains(member));
    }

    fn exit_code(&mut self, member: u8) -> Option<i32> {
        self.running.remove(&member).unwrap().wait_for_exit("the end of the member").code()
    }

    fn move_aside(&self, member: u8) {
        fs::rename(self.file(member, ""), self.file(member, "old")).unwrap();
    }

    fn try_run(&self, commands: &str) -> CommandOutput {
        let local = self.addresses.iter().fold(commands.to_owned(), |text, (listed, free)| text.replace(listed, free));
        assert!(!local.contains("10.0."), "{local}");
        shell(self.folder.path(), &local, &format!("{ENSEMBLE}\n"))
    }

    fn run(&self, commands: &str) -> String {
        let printed = self.try_run(commands);
        assert!(printed.success, "{commands}{}{}", printed.output, printed.errors);
        printed.output
    }

    /// Waits until `conclave status` with this member's file prints all of these words, with any number of spaces between them.
    fn wait_for_status(&self, member: u8, words: &[&str]) -> String {
        let status = || self.try_run(&format!("conclave status --config m{member}.toml")).output;
        wait_for_words("the status", || status().split_whitespace().collect::<Vec<_>>().join(" "), words)
    }

    fn wait_for_voters(&self, member: u8, voters: usize) {
        wait_until(&format!("{voters} voters"), || {
            let (_, body) = admin::get(self.admin(member), "/members")?;
            let is_settled = body.contains("\"changing\":false") && !body.contains("0000000000000000");
            anyhow::ensure!(is_settled && body.matches("\"voter\"").count() == voters, "{body}");
            Ok(())
        });
    }

    /// The read waits until the member has every acknowledged write.
    fn keys(&self, member: u8) -> BTreeSet<u64> {
        let found: Value = wait_until("the keys", || {
            let all = json!({"key": "AA==", "range_end": "AA==", "keys_only": true});
            let (code, body) = admin::post(self.etcd(member), "/v3/kv/range", &all.to_string())?;
            anyhow::ensure!(code == 200, "{body}");
            Ok(serde_json::from_str(&body)?)
        });
        let pairs = found["kvs"].as_array().into_iter().flatten();
        pairs.map(|pair| pair["key"].as_str().unwrap().parse().unwrap()).collect()
    }

    fn write(&self, member: u8, key: u64) {
        wait_until("a write", || put(self.etcd(member), key));
    }
}

impl Drop for Sites {
    fn drop(&mut self) {
        if thread::panicking() {
            use std::io::Write as _;
            let logs: Vec<String> = (1..=6).map(|member| self.log(member)).collect();
            let _ = writeln!(std::io::stderr(), "{}", logs.join("---\n"));
        }
    }
}

/// Eight digits are valid Base64.
fn put(address: &str, key: u64) -> anyhow::Result<()> {
    let (code, body) = admin::post(address, "/v3/kv/put", &json!({"key": format!("{key:08}")}).to_string())?;
    anyhow::ensure!(code == 200, "{body}");
    Ok(())
}

/// Writes one key after another, each through any member until it is acknowledged.
struct Writer {
    next: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Writer {
    fn start(sites: &Sites, first: u64) -> Writer {
        let addresses: Vec<String> = (1..=6).map(|member| sites.etcd(member).to_owned()).collect();
        let next = Arc::new(AtomicU64::new(first));
        let stop = Arc::new(AtomicBool::new(false));
        let key = Arc::clone(&next);
        let stopped = Arc::clone(&stop);
        let thread = thread::spawn(move || {
            // After a failure, the test has dropped its handle.
            let goes_on = |_: &&String| !stopped.load(Ordering::SeqCst) && Arc::strong_count(&stopped) > 1;
            for address in addresses.iter().cycle().take_while(goes_on) {
                key.fetch_add(put(address, key.load(Ordering::SeqCst)).is_ok().into(), Ordering::SeqCst);
                thread::sleep(Duration::from_millis(10));
            }
        });
        Writer { next, stop, thread }
    }

    fn advance(&self) {
        let goal = self.next.load(Ordering::SeqCst) + 5;
        wait_until("further writes", || if self.next.load(Ordering::SeqCst) >= goal { Ok(()) } else { Err("too few") });
    }

    /// The first key that was not acknowledged.
    fn stop(self) -> u64 {
        self.stop.store(true, Ordering::SeqCst);
        self.thread.join().unwrap();
        self.next.load(Ordering::SeqCst)
    }
}

fn commands() -> [String; 8] {
    let all: Vec<String> = blocks(PAGE).into_iter().map(|block| block.commands).collect();
    all.try_into().unwrap()
}

/// Starts the old voters. Once two of them are fenced, the third has no quorum.
fn the_old_site_returns(sites: &mut Sites) {
    sites.serve(&[1, 2, 3]);
    let fenced = wait_until("a fenced majority", || {
        let fenced: Vec<u8> = (1..=3).filter(|old| sites.log(*old).contains("is fenced: m4 took over")).collect();
        if fenced.len() >= 2 { Ok(fenced) } else { Err(format!("{fenced:?}")) }
    });
    for &old in &fenced {
        assert_eq!(sites.exit_code(old), STOPPED_FOR_GOOD);
    }
    sites.kill(&[1, 2, 3, 4]);
    sites.serve(&fenced);
    for &old in &fenced {
        assert_eq!(sites.exit_code(old), STOPPED_FOR_GOOD, "the fence holds without the survivor");
    }
    sites.serve(&[4]);
}

#[test]
fn a_second_site_takes_over_and_the_cluster_returns_without_a_loss() {
    let [add_learner, status, take_over, grow, add_old, shrink, add_new_learner, remove_last] = commands();
    let mut sites = Sites::start(&["zone = \"a\""; 3]);
    sites.run(&add_learner);
    sites.serve(&[4]);
    sites.write(1, 1);
    assert_eq!(sites.keys(4), [1].into());
    sites.wait_for_status(4, &["m4 b learner 0 ", "takes the quorum: 1 (a: 3 of 3 voters)"]);
    assert!(sites.run(&status).contains("BEHIND"));

    sites.kill(&[4]);
    sites.write(1, 2);
    let refused = sites.try_run(&take_over);
    assert!(!refused.success && refused.errors.contains("still has a quorum"), "{refused:?}");
    sites.kill(&[1, 2, 3]);
    let told = sites.run(&take_over);
    assert!(told.contains("last changed at") && told.contains("are lost"), "{told}");
    sites.serve(&[4]);
    assert_eq!(sites.keys(4), [1].into(), "the learner has missed the second write");
    the_old_site_returns(&mut sites);

    sites.wait_for_voters(4, 1);
    let writer = Writer::start(&sites, 100);
    sites.run(&grow);
    sites.serve(&[5, 6]);
    sites.wait_for_voters(4, 3);
    sites.wait_for_status(4, &["(b: 3 of 3 voters)"]);
    writer.advance();

    (1..=3).for_each(|old| sites.move_aside(old));
    sites.run(&add_old);
    sites.serve(&[1, 2, 3]);
    sites.wait_for_voters(1, 6);
    sites.wait_for_status(4, &["(a: 3 of 6 voters, b: 3 of 6 voters)"]);
    writer.advance();
    sites.run(&shrink);
    assert_eq!([5, 6].map(|removed| sites.exit_code(removed)), [STOPPED_FOR_GOOD; 2]);
    sites.move_aside(5);
    sites.run(&add_new_learner);
    sites.serve(&[5]);
    sites.wait_for_status(1, &["m5 b learner 0 "]);
    sites.run(&remove_last);
    assert_eq!(sites.exit_code(4), STOPPED_FOR_GOOD);
    writer.advance();

    let acknowledged: BTreeSet<u64> = (100..writer.stop()).chain([1]).collect();
    for member in [1, 2, 3, 5] {
        let keys = sites.keys(member);
        assert!(keys.is_superset(&acknowledged) && !keys.contains(&2), "m{member}: {keys:?}");
    }
    sites.wait_for_status(5, &["(a: 3 of 3 voters)", "1 voter may fail"]);
}

#[test]
fn a_drill_stops_no_member_and_shows_as_a_split_brain() {
    let mut sites = Sites::start(&["zone = \"a\""]);
    sites.run(&commands()[0]);
    sites.serve(&[4]);
    sites.write(4, 1);
    sites.wait_for_status(4, &["m4 b learner 0 "]);
    sites.kill(&[4]);
    // A repeated command takes the fence back.
    let told = sites.run("conclave member recover-majority --fence --force --config m4.toml");
    assert!(
        told.contains(&format!("{}: m1\n", sites.admin(4))) && told.contains("That cluster stops for good"),
        "{told}"
    );
    let told = sites.run("conclave member recover-majority --config m4.toml");
    assert!(told.contains("warning: the old cluster still has a quorum: m1 "), "{told}");
    sites.serve(&[4]);
    // The file of m4 lists m1, whose cluster has the same name and the longer log.
    let status = sites.wait_for_status(4, &["m4 leads", "second successor that have a quorum: 1 (m1)"]);
    let request = json!({"ensemble": ENSEMBLE, "number": 2, "name": "m2", "peer": "m2:7271", "client": {}, "priority": 0, "is_refused": false});
    let join = |sites: &Sites| {
        let post = admin::agent(test_kit::WAIT_TIMEOUT).post(format!("http://{}/members/join", sites.admin(4)));
        let mut answer = post.content_type("application/json").send(request.to_string()).unwrap();
        answer.body_mut().read_to_string().unwrap()
    };
    wait_for_words("the refusal", || join(&sites), &["this cluster is a drill", "has a quorum on m1"]);
    assert!(!status.contains("m1 a leader"), "{status}");
    (2..20).for_each(|key| sites.write(1, key));
    let saved = sites.run("conclave snapshot save --config m4.toml drill.backup");
    assert!(saved.contains("from m4"), "{saved}");
    wait_for_words("the metrics", || admin::get(sites.admin(4), "/metrics").unwrap().1, &["kind=\"split_brain\""]);
    assert_eq!((sites.keys(1).len(), sites.keys(4).len()), (19, 1));
    assert_eq!(admin::status(sites.admin(4)).unwrap()["host"]["take_over"]["fences"], json!([]));

    sites.kill(&[1]);
    let is_over = |report: &Value| report["host"]["take_over"]["split_brain"] == json!([]);
    admin::ask_until(sites.admin(4), "the end of the split brain", is_over).unwrap();
    assert!(join(&sites).contains("had a quorum at the recovery"));
}

#[test]
fn a_recovery_beside_silent_members_fences_only_as_it_is_told() {
    let mut sites = Sites::start(&["zone = \"a\""]);
    sites.run(&commands()[0]);
    sites.serve(&[4]);
    sites.write(4, 1);
    assert_eq!(sites.keys(4), [1].into());
    sites.kill(&[1, 4]);
    let recover = |option: &str, input: &str| {
        shell(sites.folder.path(), &format!("conclave member recover-majority {option} --config m4.toml"), input)
    };
    let noted = sites.file(4, "").join("replaces");

    for (option, input) in [("--yes", "yes\n"), ("", "\n"), ("", &format!("{ENSEMBLE}\n"))] {
        let refused = recover(option, input);
        assert!(!refused.success && refused.errors.contains("Add --fence to stop m1 for good"), "{refused:?}");
    }
    assert!(!recover("--fence --no-fence --yes", "").success && !noted.exists());

    // The last choice counts, until the new cluster starts.
    for (option, answer, fence) in
        [("", "yes", true), ("", "no", false), ("--fence --yes", "", true), ("--no-fence --yes", "", false)]
    {
        let told = recover(option, &format!("{answer}\n{ENSEMBLE}\n"));
        assert!(told.success, "{told:?}");
        let list: Value = serde_json::from_slice(&fs::read(&noted).unwrap()).unwrap();
        assert_eq!(list[0]["fence"], fence, "{option}{answer}");
    }

    // It was a drill behind a cut link, which returns now.
    sites.serve(&[1, 4]);
    sites.wait_for_status(4, &["m4 leads", "second successor that have a quorum: 1 (m1)"]);
    assert_eq!(admin::status(sites.admin(4)).unwrap()["host"]["take_over"]["fences"], json!([]));
    sites.write(1, 2);
}

#[test]
fn a_take_over_is_undone_with_all_writes_of_the_old_cluster() {
    let mut sites = Sites::start(&["zone = \"a\""]);
    sites.run(&commands()[0]);
    sites.serve(&[4]);
    sites.write(4, 1);
    sites.wait_for_status(4, &["m4 b learner 0 "]);
    sites.kill(&[4]);
    sites.write(1, 2);
    sites.run("conclave member recover-majority --fence --force --config m4.toml");
    sites.serve(&[4]);
    assert_eq!(sites.exit_code(1), STOPPED_FOR_GOOD);
    sites.kill(&[4]);
    let told = sites.run("conclave member recover-majority --fence --config m4.toml");
    assert!(!told.contains("stop for good"), "the new cluster has no other member: {told}");

    sites.move_aside(4);
    sites.run("rm m1/fenced");
    sites.serve(&[1]);
    sites.write(1, 3);
    sites.run(&format!("conclave member remove m4 --config m1.toml\n{}", commands()[0]));
    sites.serve(&[4]);
    assert_eq!(sites.keys(4), [1, 2, 3].into());
}

#[test]
fn three_sites_go_on_after_the_loss_of_one() {
    let a = "zone = \"a\"\npriority = 2";
    let b = "zone = \"b\"\npriority = 1";
    let mut sites = Sites::start(&[a, a, b, b, ""]);
    sites.write(1, 1);
    let status = sites.wait_for_status(1, &["2 voters may fail", "m1 a ", "m3 b ", "m5 c "]);
    assert!(!status.contains("takes the quorum"), "{status}");
    sites.kill(&[1, 2]);
    sites.write(3, 2);
    assert_eq!(sites.keys(5), [1, 2].into());
    sites.wait_for_status(3, &["m1 a unreachable", "No voter may fail"]);
}
