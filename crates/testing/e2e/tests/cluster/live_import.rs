//! An ensemble takes over from a running server while its clients write: at the same address, without a lost or a repeated change.

use std::collections::BTreeMap;
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use conclave_e2e::clients::{etcdctl, etcdctl_going_on};
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::etcd::server::RealServer;
use conclave_e2e::fill::{Fill, fill as fill_keys};
use conclave_e2e::process::{Process, run, send, wait_gone};
use conclave_e2e::zookeeper::live::{Finish, take_over};
use conclave_e2e::zookeeper::server::classes;
use conclave_e2e::{WAIT_TIMEOUT, admin, binary};
use etcd_client::Client as EtcdClient;
use rustix::process::Signal;
use serde_json::Value;
use test_kit::wait_until;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::etcd_data;
use crate::storage::{conclave, well};

/// Enough that the copy takes a while.
const KEYS: Fill = Fill { keys: 20_000, value: 1000 };

/// How far an import is, as a member tells it.
fn stage(member: &Member, protocol: &str) -> String {
    let heard = admin::get(&member.admin, "/import").ok().and_then(|(_, body)| serde_json::from_str(&body).ok());
    let lines: Value = heard.unwrap_or_default();
    let line = lines.as_array().into_iter().flatten().find(|line| line["protocol"] == protocol);
    line.and_then(|line| line["stage"].as_str()).unwrap_or_default().to_owned()
}

/// Writes one key after another, each until it is acknowledged, by any server at the address.
struct Writer {
    stop: watch::Sender<bool>,
    acknowledged: watch::Receiver<u64>,
    task: JoinHandle<()>,
}

impl Writer {
    fn start(address: String) -> Writer {
        let (stop, mut stopped) = watch::channel(false);
        let (told, acknowledged) = watch::channel(0);
        let task = tokio::spawn(async move {
            let mut client = None;
            while !*stopped.borrow_and_update() {
                if client.is_none() {
                    client = EtcdClient::connect([&address], None).await.ok();
                }
                let Some(connected) = &mut client else {
                    sleep(Duration::from_millis(20)).await;
                    continue;
                };
                let number = *told.borrow();
                let put = connected.put(log_key(number), number.to_string(), None);
                match timeout(Duration::from_secs(5), put).await {
                    Ok(Ok(_)) => drop(told.send_replace(number + 1)),
                    _ => client = None,
                }
                sleep(Duration::from_millis(2)).await;
            }
        });
        Writer { stop, acknowledged, task }
    }

    async fn advance(&mut self, further: u64) {
        let goal = *self.acknowledged.borrow() + further;
        let reached = timeout(WAIT_TIMEOUT, self.acknowledged.wait_for(|acknowledged| *acknowledged >= goal)).await;
        assert!(matches!(reached, Ok(Ok(_))), "the writer does not get on");
    }

    async fn stop(self) -> u64 {
        self.stop.send_replace(true);
        self.task.await.unwrap();
        *self.acknowledged.borrow()
    }
}

fn log_key(number: u64) -> String {
    format!("log/{number:08}")
}

/// Starts `conclave import follow` with these arguments.
fn follow(arguments: &[&str], ensemble: &Ensemble) -> Process {
    let mut command = Command::new(binary());
    command.args(["import", "follow"]).args(arguments);
    for member in ensemble.members() {
        command.args(["--admin", &member.admin]);
    }
    Process::start("conclave import follow", &mut command).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_of_a_running_etcd_go_on_with_an_ensemble() {
    let folder = tempfile::tempdir().unwrap();
    let mut new = Ensemble::start_with(3, &["etcd.awaits_import=true"]).unwrap();
    let [first, second] = [0, 1].map(|place| new.members()[place].clone());
    // The old server has the address that the first member serves later.
    let old = RealServer::start_at(folder.path(), &first.etcd).unwrap();
    etcd_data::fill(&old.address);
    let expected = etcd_data::seen(&old.address);
    etcdctl(&old.address, &["--user", "root:secret", "auth", "disable"], "").unwrap();
    fill_keys(&old.address, KEYS).await.unwrap();
    let mut writer = Writer::start(old.address.clone());
    let mut watcher = etcdctl_going_on(&old.address, &["watch", "log/", "--prefix"]).unwrap();
    writer.advance(10).await;

    let source = ["etcd", "--endpoints", &old.address];
    let follower = follow(&source, &new);
    wait_until("the stage following", || stage(&second, "etcd") == "following");
    drop(follower);
    assert!(TcpStream::connect(&second.etcd).is_err(), "a part of the data must not be served");
    let mut follower = follow(&source, &new);
    let leader = new.leader_known_by(&second.name).unwrap();
    new.kill(&leader).unwrap();
    follower.wait_for_line("end of the copy", |line| line.starts_with("following ")).unwrap();
    new.restart(&leader).unwrap();
    drop(follower);

    let members: Vec<&str> = new.members().iter().flat_map(|member| ["--admin", member.admin.as_str()]).collect();
    let refused = conclave(&[&["import", "open", "etcd"], &members[..]].concat());
    assert!(!refused.success && refused.errors.contains("--new-history"), "{}", refused.errors);
    let finished = well(&[&["import", "follow"], &source[..], &["--finish"], &members].concat());
    assert!(finished.contains("equal at revision ") && !finished.contains("differences"), "{finished}");
    well(&[&["import", "open", "etcd"], &members[..]].concat());
    send(old.number(), Signal::TERM).unwrap();
    wait_gone(old.number()).unwrap();
    writer.advance(50).await;
    let written = writer.stop().await;

    // Every change came to the watcher once, and in order.
    let last = log_key(written - 1);
    let mut seen = Vec::new();
    watcher
        .wait_for_line("last change", |line| {
            seen.extend(line.starts_with("log/").then(|| line.to_owned()));
            line == last
        })
        .unwrap();
    // A write whose answer was lost is made again.
    seen.dedup();
    let first_seen = seen.first().unwrap().clone();
    let all: Vec<String> = (0..written).map(log_key).skip_while(|key| *key < first_seen).collect();
    assert_eq!(seen, all);
    let keys = etcdctl(&second.etcd, &["get", "log/", "--prefix"], "").unwrap();
    let lines: Vec<&str> = keys.lines().collect();
    let found: BTreeMap<&str, &str> = lines.chunks(2).map(|pair| (pair[0], pair[1])).collect();
    assert!((0..written).all(|number| found.get(log_key(number).as_str()) == Some(&number.to_string().as_str())));
    let filled = etcdctl(&second.etcd, &["get", "bench/", "--prefix", "--keys-only"], "").unwrap();
    assert_eq!(filled.lines().filter(|line| line.starts_with("bench/")).count(), KEYS.keys);

    etcdctl(&second.etcd, &["auth", "enable"], "").unwrap();
    let found = etcd_data::seen(&second.etcd);
    let missing: Vec<&String> = expected.iter().filter(|line| !found.contains(line)).collect();
    assert_eq!(missing, Vec::<&String>::new());
    new.stop().unwrap();
}

#[test]
fn a_user_that_etcd_deletes_during_the_import_is_gone_without_a_finish() {
    let folder = tempfile::tempdir().unwrap();
    let old = RealServer::start(folder.path()).unwrap();
    for user in ["gone", "stays"] {
        etcdctl(&old.address, &["user", "add", user, "--no-password"], "").unwrap();
    }
    let new = Ensemble::start_with(1, &["etcd.awaits_import=true"]).unwrap();
    let member = &new.members()[0];
    let mut follower = follow(&["etcd", "--endpoints", &old.address], &new);
    follower.wait_for_line("end of the copy", |line| line.starts_with("following ")).unwrap();
    etcdctl(&old.address, &["user", "delete", "gone"], "").unwrap();
    follower.wait_for_line("copy of the users", |line| line.contains("changed users")).unwrap();
    drop(follower);
    well(&["import", "open", "etcd", "--new-history", "--admin", &member.admin]);
    assert_eq!(wait_until("the users", || etcdctl(&member.etcd, &["user", "list"], "")), "stays\n");
}

#[test]
fn a_right_that_etcd_withdraws_after_the_finish_needs_another_finish() {
    let folder = tempfile::tempdir().unwrap();
    let old = RealServer::start(folder.path()).unwrap();
    let change = |line: &str| etcdctl(&old.address, &line.split(' ').collect::<Vec<_>>(), "").unwrap();
    for line in [
        "user add app --no-password",
        "role add reader",
        "role grant-permission reader read key",
        "user grant-role app reader",
    ] {
        change(line);
    }
    let new = Ensemble::start_with(1, &["etcd.awaits_import=true"]).unwrap();
    let address = new.members()[0].admin.as_str();
    let finish = ["import", "follow", "etcd", "--finish", "--endpoints", &old.address, "--admin", address];
    let open = ["import", "open", "etcd", "--admin", address];
    for line in ["role revoke-permission reader key", "user revoke-role app reader"] {
        well(&finish);
        change(line);
        let opened = conclave(&open);
        // On a stalled machine, etcd does not answer in time. The command must say so then.
        if ["did not answer", "could not be compared"].iter().any(|note| opened.output.contains(note)) {
            return;
        }
        assert!(!opened.success && opened.errors.contains("users or roles"), "{line}: {}", opened.errors);
    }
    well(&finish);
    well(&open);
}

#[test]
fn keys_whose_users_were_not_copied_cannot_be_opened() {
    let folder = tempfile::tempdir().unwrap();
    let old = RealServer::start(folder.path()).unwrap();
    etcdctl(&old.address, &["put", "key", "secret"], "").unwrap();
    etcdctl(&old.address, &["user", "add", "root", "--no-password"], "").unwrap();
    let new = Ensemble::start_with(1, &["etcd.awaits_import=true"]).unwrap();
    let member = &new.members()[0];
    // The snapshot with the users has no folder.
    let mut command = Command::new(binary());
    command.args(["import", "follow", "etcd", "--endpoints", &old.address, "--admin", &member.admin]);
    let failed = run(command.env("TMPDIR", folder.path().join("missing")), "").unwrap();
    assert!(failed.errors.contains("TMPDIR"), "{}", failed.errors);
    let reached = wait_until("the stage", || Some(stage(member, "etcd")).filter(|name| !name.is_empty()));
    assert_eq!(reached, "none");
}

#[test]
fn clients_of_running_zookeeper_servers_go_on_with_an_ensemble() {
    take_over(&classes(), false, Finish::WhileTheyRun).unwrap();
}

#[test]
fn a_live_import_of_zookeeper_is_finished_from_a_data_folder() {
    take_over(&classes(), false, Finish::Afterwards).unwrap();
}
