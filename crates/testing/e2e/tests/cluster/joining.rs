//! Members that join and replace themselves (`membership.auto_join`), and `conclave member resize`.

use std::fmt::Write as _;
use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::Command;

use conclave_e2e::process::Process;
use conclave_e2e::{admin, binary, free_addresses};
use rustix::process::{Pid, Signal, kill_process};
use test_kit::{Authority, MemberProcess, wait_until};

use crate::storage::{conclave, text, wait_for_words, well};

/// Three members, of which each file lists the first ones. IDs count from 1.
struct Pods {
    authority: Authority,
    /// For peers, etcd and admin.
    addresses: [[String; 3]; 3],
    sections: String,
}

impl Pods {
    fn new(sections: impl FnOnce(&Authority) -> String) -> Pods {
        let authority = Authority::default();
        Pods { sections: sections(&authority), authority, addresses: [(); 3].map(|()| free_addresses()) }
    }

    fn config(&self, id: usize) -> PathBuf {
        self.authority.folder().join(format!("m{id}.toml"))
    }

    fn start(&self, id: usize, listed: usize) -> MemberProcess {
        self.start_by(&mut Command::new(binary()), id, listed)
    }

    fn start_by(&self, program: &mut Command, id: usize, listed: usize) -> MemberProcess {
        let mut file = format!("ensemble = \"e\"\nmember = \"m{id}\"\ndata = \"m{id}\"\n{}", self.sections);
        file += "[membership]\nauto_join = true\nreplace_after = \"1s\"\n[bootstrap]\nwait = \"200ms\"\n";
        for ([peer, etcd, admin], id) in self.addresses.iter().zip(1..=listed) {
            writeln!(
                file,
                "[[members]]\nid = {id}\nname = \"m{id}\"\npeer = {peer:?}\netcd = {etcd:?}\nadmin = {admin:?}"
            )
            .unwrap();
        }
        std::fs::write(self.config(id), file).unwrap();
        MemberProcess::serve(program, &self.config(id))
    }

    fn lose_volume(&self, id: usize, process: MemberProcess) {
        drop(process);
        std::fs::remove_dir_all(self.authority.folder().join(format!("m{id}"))).unwrap();
    }

    fn wait_for_page(&self, id: usize, path: &str, words: &[&str]) {
        let page = || admin::get(&self.addresses[id - 1][2], path).map(|(code, body)| format!("code {code}: {body}"));
        wait_for_words(&format!("{path} of m{id}"), || page().unwrap_or_default(), words);
    }

    fn wait_for_etcd(&self, id: usize, path: &str, body: &str, word: &str) {
        let answer = || admin::post(&self.addresses[id - 1][1], path, body).unwrap_or_default().1;
        wait_for_words(&format!("{path} of m{id}"), answer, &[word]);
    }

    /// Waits until the member is ready. It votes then, and has the key.
    fn wait_for_voter(&self, id: usize) {
        self.wait_for_page(id, "/health", &["code 200"]);
        let list = || admin::get(&self.addresses[id - 1][2], "/members").unwrap().1;
        let list = wait_for_words("the members", list, &["standing"]);
        assert!(list.contains(&format!(r#""name":"m{id}","standing":"voter""#)), "{list}");
        self.wait_for_etcd(id, "/v3/kv/range", r#"{"key":"a2V5"}"#, "dmFsdWU=");
    }

    /// Starts a cluster of one member, with one key.
    fn found(&self) -> MemberProcess {
        let first = self.start(1, 1);
        self.wait_for_etcd(1, "/v3/kv/put", r#"{"key":"a2V5","value":"dmFsdWU="}"#, "revision");
        first
    }
}

impl Drop for Pods {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for id in 1..=self.addresses.len() {
            let log = std::fs::read_to_string(self.config(id).with_extension("log")).unwrap_or_default();
            // The test fails with or without this report.
            let _ = writeln!(std::io::stderr(), "--- the log of m{id}:\n{log}");
        }
    }
}

fn with_tls(authority: &Authority) -> String {
    let [certificate, key] = authority.sign("member", "127.0.0.1", None);
    let authorities = authority.file("authority.pem");
    format!("[peers]\ntls_certificate = {certificate:?}\ntls_key = {key:?}\ntls_authorities = {authorities:?}\n")
}

/// Three voters, of which the first has founded the cluster.
fn three_voters(pods: &Pods) -> [MemberProcess; 3] {
    let members = [pods.found(), pods.start(2, 3), pods.start(3, 3)];
    [2, 3].into_iter().for_each(|id| pods.wait_for_voter(id));
    members
}

#[test]
fn a_member_that_has_lost_its_disk_joins_no_drill() {
    let pods = Pods::new(with_tls);
    let [first, _second, third] = three_voters(&pods);
    drop(third);
    well(&["member", "recover-majority", "--yes", "--config", text(&pods.config(3))]);
    let _drill = pods.start(3, 3);
    pods.wait_for_voter(3);
    pods.lose_volume(1, first);
    let _emptied = pods.start(1, 3);
    pods.wait_for_page(1, "/health", &["code 503", "the listed members belong to different clusters"]);
    assert!(!admin::get(&pods.addresses[2][2], "/members").unwrap().1.contains("\"m1\""));
}

#[test]
fn a_member_that_moves_is_dialled_at_its_new_address() {
    let mut pods = Pods::new(|_| String::new());
    let [_first, _second, third] = three_voters(&pods);
    drop(third);
    [pods.addresses[2][0]] = free_addresses();
    let _moved = pods.start(3, 3);
    pods.wait_for_voter(3);
    pods.wait_for_page(1, "/members", &[&pods.addresses[2][0]]);
}

#[test]
fn an_old_folder_stops_as_removed_although_all_members_that_it_knows_are_replaced() {
    let pods = Pods::new(|_| String::new());
    let mut members = three_voters(&pods).map(Some);
    let [folder, old] = ["m1", "old"].map(|name| pods.authority.folder().join(name));
    for id in 1..=3 {
        members[id - 1] = None;
        let volume = pods.authority.folder().join(format!("m{id}"));
        std::fs::rename(&volume, if id == 1 { old.clone() } else { volume.with_extension("lost") }).unwrap();
        members[id - 1] = Some(pods.start(id, 3));
        pods.wait_for_voter(id);
    }
    pods.lose_volume(1, members[0].take().unwrap());
    std::fs::rename(old, folder).unwrap();
    assert_eq!(pods.start(1, 3).wait_for_exit("its removal").code(), Some(4));
    let warnings = members.iter().flatten().map(|member| member.log().matches("peer refused: wrong member").count());
    assert_eq!(warnings.sum::<usize>(), 0, "a join is no reason for a warning");
}

#[test]
fn a_cluster_grows_heals_and_shrinks_without_an_operator() {
    let pods = Pods::new(with_tls);
    let [first, second, third] = three_voters(&pods);

    pods.lose_volume(1, first);
    let first = pods.start(1, 3);
    pods.wait_for_voter(1);

    pods.lose_volume(2, second);
    pods.lose_volume(3, third);
    let removed = [pods.start(2, 3), pods.start(3, 3)];
    pods.wait_for_page(2, "/health", &["code 503", "membership.auto_join: no leader has taken the request"]);
    drop(first);
    let config = pods.config(1);
    well(&["member", "recover-majority", "--fence", "--yes", "--config", text(&config)]);
    let _first = pods.start(1, 3);
    [2, 3, 1].into_iter().for_each(|id| pods.wait_for_voter(id));

    let lead = || conclave(&["member", "lead", "m3", "--config", text(&config)]).output;
    wait_for_words("the transfer", lead, &["m3 is the leader"]);
    let resize = || well(&["member", "resize", "1", "--config", text(&config)]);
    assert!(resize().contains("(1 members)"));
    // A repeated command succeeds at once, but it lists no members while the leader's disk stalls.
    wait_for_words("the repeated command", resize, &["(1 members)"]);
    for mut member in removed {
        assert_eq!(member.wait_for_exit("its removal").code(), Some(4));
    }
    pods.wait_for_voter(1);
}

/// A new member restarts within its process to take its number. This starts m2, and returns once its restart waits for a sync of
/// `file`. The sync hangs until the returned tracer is dropped.
fn join_while_a_sync_hangs(pods: &Pods, file: &str) -> ([MemberProcess; 3], Process) {
    drop(pods.found());
    let second = pods.start(2, 3);
    pods.wait_for_page(2, "/health", &["no leader has taken the request"]);

    let [file, calls, notes] = [file, "calls", "notes"].map(|name| pods.authority.folder().join(name));
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    let mut tracer = Command::new("strace");
    tracer.args(["-f", "-e", "trace=fdatasync,fsync", "-e", "inject=fdatasync,fsync:delay_enter=600000000"]);
    tracer.args(["-p", &second.id().to_string(), "-P", text(&file), "-o", text(&calls)]);
    let tracer = Process::start("strace", tracer.stderr(File::create(&notes).unwrap())).unwrap();
    wait_for_words("the tracer", || read(&notes), &["attached"]);
    // The member saves the ID of this peer's folder, and notes the connection in its election log.
    let third = pods.start(3, 3);
    wait_for_words("the hanging sync", || read(&calls), &["sync("]);

    let first = pods.start(1, 1);
    let line = format!("the restart waits for a thread that still uses {}", text(file.parent().unwrap()));
    wait_until("the restart", || {
        let log = second.log();
        assert!(!log.contains("is locked"), "{log}");
        log.contains(&line)
    });
    ([first, second, third], tracer)
}

#[test]
fn a_hanging_sync_only_delays_a_join() {
    for file in ["m2/peers/known.replacing", "m2/diary/diary.jsonl"] {
        let pods = Pods::new(|_| String::new());
        let (_members, tracer) = join_while_a_sync_hangs(&pods, file);
        drop(tracer);
        pods.wait_for_voter(2);
    }
}

#[test]
fn a_hanging_sync_keeps_no_new_member_from_stopping() {
    let pods = Pods::new(|_| String::new());
    let ([_first, mut second, _third], tracer) = join_while_a_sync_hangs(&pods, "m2/peers/known.replacing");
    kill_process(Pid::from_raw(second.id().try_into().unwrap()).unwrap(), Signal::TERM).unwrap();
    wait_for_words("its log", || second.log(), &["SIGTERM: stopped during the start"]);
    drop(tracer);
    assert!(second.wait_for_exit("the signal").success());
    let _second = pods.start(2, 3);
    pods.wait_for_voter(2);
}

#[test]
fn a_member_without_tls_joins_with_an_account_and_else_says_why_not() {
    let pods = Pods::new(|authority| {
        std::fs::write(authority.file("operators"), "joiner:a-long-password-for-tests\n").unwrap();
        format!("[admin]\noperators_file = {:?}\n", authority.file("operators"))
    });
    let _first = pods.found();
    let refused = pods.start(2, 2);
    let reason = "requires the role operator: set peers.tls_certificate, or CONCLAVE_CREDENTIALS";
    pods.wait_for_page(2, "/health", &["code 503", reason]);
    wait_for_words("its log", || refused.log(), &[reason]);
    wait_for_words(
        "the status",
        || conclave(&["status", "--config", text(&pods.config(2))]).output,
        &["CONCLAVE_CREDENTIALS"],
    );
    drop(refused);
    let _second =
        pods.start_by(Command::new(binary()).env("CONCLAVE_CREDENTIALS", pods.authority.file("operators")), 2, 2);
    pods.wait_for_voter(2);
}

#[test]
fn a_member_of_a_recorded_cluster_starts_no_empty_one() {
    let pods = Pods::new(|_| String::new());
    let start = || pods.start_by(Command::new(binary()).env("CONCLAVE_JOIN", "true"), 1, 1);
    drop(pods.found());
    let first = start();
    pods.wait_for_voter(1);
    pods.lose_volume(1, first);
    let _first = start();
    pods.wait_for_page(1, "/health", &["code 503"]);
    pods.wait_for_page(1, "/status", &["starts no new cluster because CONCLAVE_JOIN is true"]);
}
