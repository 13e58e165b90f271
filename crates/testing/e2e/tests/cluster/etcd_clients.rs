//! The clients of etcd, each against three real members: Python's, the whole of the Rust one, the rest of etcdctl; writes that
//! need a lock; and what clients meet after a failover.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use conclave_e2e::binary;
use conclave_e2e::certificates::certificates;
use conclave_e2e::clients::{etcdctl, etcdctl_going_on, go_program, script};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::{CommandOutput, run, send};
use etcd_client::{
    AlarmAction, AlarmType, Client, ConnectOptions, LockOptions, Permission, ProclaimOptions, ResignOptions,
};
use rustix::process::Signal;
use test_kit::wait_until;

/// Runs one of our Python scripts with the etcd addresses of a new ensemble.
pub(crate) fn succeeds_against_three_members(name: &str) {
    let ensemble = Ensemble::start(3).unwrap();
    let addresses = ensemble.etcd();
    let addresses: Vec<&str> = addresses.iter().map(String::as_str).collect();
    let mut python = script(name, &addresses).unwrap();
    python.wait_for_line("success", |line| line == "all well").unwrap();
    ensemble.stop().unwrap();
}

/// One member that asks for client certificates. Those of `root` and `alice` are written to the folder.
pub(crate) fn certified_member(folder: &Path) -> Ensemble {
    certificates(folder, &["root", "alice"]).unwrap();
    let settings = [
        format!("etcd.tls_certificate={}", folder.join("server.crt").display()),
        format!("etcd.tls_key={}", folder.join("server.key").display()),
        format!("etcd.tls_client_authorities={}", folder.join("ca.crt").display()),
    ];
    Ensemble::start_with(1, &settings.each_ref().map(String::as_str)).unwrap()
}

#[test]
fn the_python_client_works_against_each_member() {
    succeeds_against_three_members("etcd_everyday.py");
}

#[test]
fn the_python_client_of_the_gateway_works_against_each_member() {
    succeeds_against_three_members("etcd_gateway.py");
}

/// What comes with the Go client beside its `concurrency` package, each thing through each member.
#[test]
fn the_go_clients_recipes_wrappers_and_naming_work_across_members() {
    let ensemble = Ensemble::start(3).unwrap();
    let mut recipes = go_program("recipes", &ensemble.etcd()).unwrap();
    for address in ensemble.etcd() {
        recipes.wait_for_line("all of it", |line| line == format!("through {address}")).unwrap();
    }
    recipes.wait_for_line("success", |line| line == "all well").unwrap();
    ensemble.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rust_client_locks_elects_and_operates() {
    let ensemble = Ensemble::start(3).unwrap();
    let mut clients = Vec::new();
    for address in ensemble.etcd() {
        clients.push(Client::connect([address], None).await.unwrap());
    }
    let [one, two, three] = clients.try_into().unwrap_or_else(|_| panic!("three members were started"));
    lock_and_elect(one.clone(), two.clone(), three.clone()).await;
    operate(one.clone(), two).await;
    administer(&ensemble.etcd(), one, three).await;
    ensemble.stop().unwrap();
}

async fn lock_and_elect(mut one: Client, mut two: Client, mut three: Client) {
    let first = one.lease_grant(60, None).await.unwrap().id();
    let second = two.lease_grant(60, None).await.unwrap().id();
    let held = one.lock("lock", Some(LockOptions::new().with_lease(first))).await.unwrap();
    let waiting = tokio::spawn(async move {
        let passed = two.lock("lock", Some(LockOptions::new().with_lease(second))).await.unwrap();
        (two, passed.key().to_vec())
    });
    three.unlock(held.key()).await.unwrap();
    let (mut two, passed) = waiting.await.unwrap();
    assert_eq!(passed, format!("lock/{second:x}").into_bytes());

    let mut seen = three.observe("election").await.unwrap();
    let won = one.campaign("election", "one", first).await.unwrap();
    let leader = won.leader().unwrap().clone();
    assert_eq!(seen.message().await.unwrap().unwrap().kv().unwrap().value(), b"one");
    one.proclaim("still one", Some(ProclaimOptions::new().with_leader(leader.clone()))).await.unwrap();
    assert_eq!(two.leader("election").await.unwrap().kv().unwrap().value(), b"still one");
    one.resign(Some(ResignOptions::new().with_leader(leader.clone()))).await.unwrap();
    let next = two.campaign("election", "two", second).await.unwrap();
    assert!(next.leader().unwrap().rev() > leader.rev(), "the token of an elected leader grows");
}

async fn operate(mut one: Client, mut two: Client) {
    let status = one.status().await.unwrap();
    assert!(status.leader() != 0 && status.db_size() > 0 && !status.is_learner());
    assert_eq!(one.member_list().await.unwrap().members().len(), 3);
    let alarms = one.alarm(AlarmAction::Get, AlarmType::None, None).await.unwrap();
    assert!(alarms.alarms().is_empty());
    one.defragment().await.unwrap();
    let revision = one.put("operate", "", None).await.unwrap().header().unwrap().revision();
    // A hash is of what a member has itself: once it has answered a read, that is in it.
    two.get("operate", None).await.unwrap();
    let here = one.hash_kv(revision).await.unwrap();
    let there = two.hash_kv(revision).await.unwrap();
    assert_eq!(here.hash(), there.hash());
    one.hash().await.unwrap();
    let mut snapshot = two.snapshot().await.unwrap();
    let mut bytes = 0;
    while let Some(piece) = snapshot.message().await.unwrap() {
        bytes += piece.blob().len();
    }
    assert_eq!(bytes % 512, 32, "whole units and a checksum");
}

async fn administer(endpoints: &[String], mut one: Client, mut three: Client) {
    one.user_add("root", "r", None).await.unwrap();
    one.role_add("root").await.unwrap();
    one.user_grant_role("root", "root").await.unwrap();
    one.user_add("alice", "a", None).await.unwrap();
    one.role_add("reader").await.unwrap();
    one.role_grant_permission("reader", Permission::read("a")).await.unwrap();
    one.user_grant_role("alice", "reader").await.unwrap();
    one.put("a", "1", None).await.unwrap();
    one.auth_enable().await.unwrap();
    assert!(three.get("a", None).await.unwrap_err().to_string().contains("user name is empty"));
    let as_user = |name: &str, password: &str| ConnectOptions::new().with_user(name, password);
    for endpoint in endpoints {
        let mut alice = Client::connect([endpoint], Some(as_user("alice", "a"))).await.unwrap();
        assert_eq!(alice.get("a", None).await.unwrap().kvs()[0].value(), b"1");
        assert!(alice.put("a", "2", None).await.unwrap_err().to_string().contains("permission denied"));
    }
    let mut root = Client::connect([&endpoints[1]], Some(as_user("root", "r"))).await.unwrap();
    assert_eq!(root.user_get("alice").await.unwrap().roles(), ["reader"]);
    assert_eq!(root.role_get("reader").await.unwrap().permissions().len(), 1);
    root.user_change_password("alice", "b").await.unwrap();
    assert!(Client::connect([&endpoints[2]], Some(as_user("alice", "a"))).await.is_err());
    root.role_revoke_permission("reader", "a", None).await.unwrap();
    root.user_revoke_role("alice", "reader").await.unwrap();
    root.role_delete("reader").await.unwrap();
    root.user_delete("alice").await.unwrap();
    assert_eq!(root.role_list().await.unwrap().roles(), ["root"]);
    assert_eq!(root.user_list().await.unwrap().users(), ["root"]);
    root.auth_disable().await.unwrap();
    three.get("a", None).await.unwrap();
}

/// What other tests leave out: ranges in all shapes, interactive transactions and watches, measuring.
#[test]
fn the_rest_of_etcdctl_works() {
    let ensemble = Ensemble::start(3).unwrap();
    let all = ensemble.etcd().join(",");
    let call = |arguments: &[&str]| etcdctl(&all, arguments, "").unwrap();
    for (key, value) in [("k1", "c"), ("k2", "b"), ("k3", "a")] {
        call(&["put", key, value]);
    }
    assert_eq!(call(&["get", "k1", "k3", "--print-value-only"]), "c\nb\n");
    assert_eq!(call(&["get", "--from-key", "k2", "--keys-only"]), "k2\n\nk3\n\n");
    assert_eq!(call(&["get", "--prefix", "k", "--sort-by=VALUE", "--order=ASCEND", "--limit=1"]), "k3\na\n");
    assert_eq!(call(&["get", "k1", "--rev=2"]), "k1\nc\n");
    // Any member may get the serializable read. A linearizable one makes each catch up.
    for endpoint in ensemble.etcd() {
        etcdctl(&endpoint, &["get", "k1"], "").unwrap();
    }
    assert_eq!(call(&["get", "k1", "--consistency=s"]), "k1\nc\n");
    assert_eq!(call(&["get", "k1", "--hex"]), "\\x6b\\x31\n\\x63\n");
    assert!(call(&["get", "k1", "-w", "fields"]).contains("\"Version\" : 1"));
    assert_eq!(call(&["put", "k1", "--ignore-value", "--lease=0"]), "OK\n");
    assert_eq!(call(&["del", "k1", "k3", "--prev-kv"]), "2\nk1\nc\nk2\nb\n");
    assert_eq!(call(&["del", "--from-key", "k3"]), "1\n");
    assert_eq!(etcdctl(&all, &["put", "read"], "from standard input").unwrap(), "OK\n");
    assert_eq!(call(&["get", "read", "--print-value-only"]), "from standard input\n");
    let asked = etcdctl(&all, &["txn", "-i"], "mod(\"read\") > \"0\"\n\ndel read\n\n\n").unwrap();
    assert!(asked.contains("SUCCESS"), "{asked}");

    let mut watch = etcdctl_going_on(&all, &["watch", "-i"]).unwrap();
    watch.write_line("watch w --rev=2").unwrap();
    watch.write_line("progress").unwrap();
    call(&["put", "w", "seen"]);
    watch.wait_for_line("the event", |line| line == "seen").unwrap();
    let command = ["watch", "w", "--rev=2", "--", "sh", "-c", "echo ran $ETCD_WATCH_VALUE"];
    let mut executing = etcdctl_going_on(&all, &command).unwrap();
    executing.wait_for_line("the command's output", |line| line == "ran \"seen\"").unwrap();

    let granted = call(&["lease", "grant", "60"]);
    let lease = granted.split(' ').nth(1).unwrap();
    let mut keeping = etcdctl_going_on(&all, &["lease", "keep-alive", lease]).unwrap();
    keeping.wait_for_line("a renewal", |line| line == format!("lease {lease} keepalived with TTL(60)")).unwrap();
    assert!(call(&["version"]).contains("API version: 3.4"));
    ensemble.stop().unwrap();
}

/// It reads a member's memory from its metrics, before and after ten thousand keys, and takes a change of the leader for a
/// failure: so there is one member only.
#[test]
fn etcdctl_measures_the_memory_of_a_member() {
    let ensemble = Ensemble::start(1).unwrap();
    let measured =
        etcdctl(&ensemble.members()[0].etcd, &["check", "datascale", "--load=s", "--auto-compact"], "").unwrap();
    assert!(measured.contains("PASS: Approximate system memory used"), "{measured}");
    ensemble.stop().unwrap();
}

/// Runs `conclave etcd …`; its exit code, and what it said.
fn conclave_etcd(arguments: &[&str], variables: &[(&str, &str)]) -> (Option<i32>, String) {
    let mut command = Command::new(binary());
    command.arg("etcd").args(arguments).envs(variables.iter().copied());
    let CommandOutput { code, output, errors, .. } = run(&mut command, "").unwrap();
    (code, format!("{output}{errors}"))
}

#[test]
fn a_write_needs_the_current_lock() {
    let ensemble = Ensemble::start(3).unwrap();
    let all = ensemble.etcd().join(",");
    let call = |arguments: &[&str]| etcdctl(&all, arguments, "").unwrap();
    let put = |value: &str, lock: &str, token: &str| {
        conclave_etcd(&["put", "guarded", value, "--if-lock", lock, "--token", token, "--endpoints", &all], &[])
    };
    let token_of = |key: &str| -> String {
        let read: serde_json::Value = serde_json::from_str(&call(&["get", key, "-w", "json"])).unwrap();
        read["kvs"][0]["create_revision"].to_string()
    };
    // A holder that stalls, and loses its lock meanwhile to one that waits.
    let mut stalled = etcdctl_going_on(&ensemble.members()[0].etcd, &["lock", "name", "--ttl=600"]).unwrap();
    let old_key = stalled.wait_for_line("its key", |_| true).unwrap();
    let old_token = token_of(&old_key);
    assert_eq!(put("first", &old_key, &old_token).0, Some(0));
    let mut waiting = etcdctl_going_on(&ensemble.members()[1].etcd, &["lock", "name", "--ttl=600"]).unwrap();
    let lease = old_key.strip_prefix("name/").unwrap();
    call(&["lease", "revoke", lease]);
    let new_key = waiting.wait_for_line("its key", |_| true).unwrap();
    let (code, said) = put("stale", &old_key, &old_token);
    assert!(code == Some(3) && said.contains("is gone. Nothing was written"), "{code:?} {said}");
    assert_eq!(call(&["get", "guarded", "--print-value-only"]), "first\n");
    assert_eq!(put("second", &new_key, &token_of(&new_key)).0, Some(0));
    // The same key again, created anew: the name alone is not enough.
    call(&["put", &old_key, ""]);
    let (code, said) = put("stale", &old_key, &old_token);
    assert!(code == Some(3) && said.contains("was created again at revision"), "{code:?} {said}");
    assert_eq!(call(&["get", "guarded", "--print-value-only"]), "second\n");

    // What `etcdctl lock` tells the command that it runs is enough.
    let program = binary();
    let command = [program.to_str().unwrap(), "etcd", "put", "guarded", "by etcdctl", "--endpoints", &all];
    call(&[&["lock", "other", "--"], &command[..]].concat());
    assert_eq!(call(&["get", "guarded", "--print-value-only"]), "by etcdctl\n");
    let deleting = ["delete", "guarded", "--if-lock", &new_key, "--token", &token_of(&new_key), "--endpoints", &all];
    assert_eq!(conclave_etcd(&deleting, &[]).0, Some(0));
    assert_eq!(call(&["get", "guarded"]), "");
    let (code, said) = conclave_etcd(&["put", "k", "v", "--if-lock", "l", "--endpoints", "127.0.0.1:1"], &[]);
    assert!(code == Some(1) && said.contains("missing token: set --token REVISION"), "{code:?} {said}");
}

/// Over an encrypted connection, and by somebody: in etcdctl's words, by flags or by its variables.
#[test]
fn a_write_that_needs_a_lock_goes_over_tls_and_says_who_asks() {
    let folder = tempfile::tempdir().unwrap();
    let ensemble = certified_member(folder.path());
    let path = |name: &str| folder.path().join(name).to_str().unwrap().to_owned();
    let address = &ensemble.members()[0].etcd;
    let endpoint = format!("https://{address}");
    let authority = path("ca.crt");
    let files = |name: &str| [path(&format!("{name}.crt")), path(&format!("{name}.key"))];
    let call = |name: &str, arguments: &[&str]| {
        let [certificate, key] = files(name);
        let certified = ["--cert", &certificate, "--key", &key, "--cacert", &authority];
        etcdctl(&endpoint, &[&certified, arguments].concat(), "").unwrap()
    };
    call("root", &["put", "lock", ""]);
    let lock = ["put", "guarded", "x", "--if-lock", "lock", "--token", "2", "--endpoints"];
    let put = |endpoint: &str, arguments: &[&str], variables: &[(&str, &str)]| {
        conclave_etcd(&[&lock[..], &[endpoint], arguments].concat(), variables)
    };
    let [certificate, key] = files("alice");
    let certified = ["--cacert", &authority, "--cert", &certificate, "--key", &key];
    let written = put(&endpoint, &certified, &[]);
    assert_eq!(written, (Some(0), "written at revision 3\n".to_owned()));
    // Without a scheme the files say that the connection is encrypted; the variables are etcdctl's.
    let variables = [("ETCDCTL_CACERT", &*authority), ("ETCDCTL_CERT", &*certificate), ("ETCDCTL_KEY", &*key)];
    assert_eq!(put(address, &[], &variables).0, Some(0));
    for (arguments, reason) in [(&certified[..2], "written"), (&[][..], "missing CA: set --cacert FILE")] {
        let (code, said) = put(&endpoint, arguments, &[]);
        assert!(code == Some(1) && said.contains(reason), "{code:?} {said}");
    }

    for arguments in [
        &["user", "add", "root:r"][..],
        &["user", "add", "alice:a"],
        &["role", "add", "role"],
        &["role", "grant-permission", "role", "readwrite", "guarded"],
        &["role", "grant-permission", "role", "read", "lock"],
        &["user", "grant-role", "alice", "role"],
        &["auth", "enable"],
    ] {
        call("root", arguments);
    }
    // Who asks: the certificate's common name, a name and a password, a token.
    assert_eq!(put(&endpoint, &certified, &[]).0, Some(0));
    let root = files("root");
    let as_root = ["--cacert", &authority, "--cert", &root[0], "--key", &root[1]];
    assert_eq!(put(&endpoint, &[&as_root[..], &["--user", "alice:a"]].concat(), &[]).0, Some(0));
    assert_eq!(put(&endpoint, &as_root, &[("ETCDCTL_USER", "alice"), ("ETCDCTL_PASSWORD", "a")]).0, Some(0));
    let (code, said) = put(&endpoint, &[&as_root[..], &["--user", "alice:b"]].concat(), &[]);
    assert!(code == Some(1) && said.contains("authentication failed"), "{code:?} {said}");
    let (code, said) = put(&endpoint, &[&as_root[..], &["--auth-jwt-token", "nonsense"]].concat(), &[]);
    assert!(code == Some(1) && said.contains("invalid auth token. Nothing was written"), "{code:?} {said}");
    let elsewhere = ["put", "other", "x", "--if-lock", "lock", "--token", "2", "--endpoints", &endpoint];
    let (code, said) = conclave_etcd(&[&elsewhere[..], &certified].concat(), &[]);
    assert!(code == Some(1) && said.contains("permission denied. Nothing was written"), "{code:?} {said}");
    ensemble.stop().unwrap();
}

#[test]
fn a_new_leader_gives_a_short_lease_its_full_time() {
    const TTL: i64 = 15;
    let mut ensemble = Ensemble::start(3).unwrap();
    let leader = ensemble.leader_known_by("m1").unwrap();
    let other = ensemble.members().iter().find(|member| member.name != leader).unwrap().clone();
    let remaining = || -> i64 {
        let lease = LEASE_ID.to_string();
        let told = etcdctl(&other.etcd, &["lease", "timetolive", &format!("{LEASE_ID:x}"), "-w", "json"], "").unwrap();
        let told: serde_json::Value = serde_json::from_str(&told).unwrap();
        assert_eq!(told["id"].to_string(), lease);
        told["ttl"].as_i64().unwrap()
    };
    let granted = Command::new("curl")
        .args(["-s", &format!("http://{}/v3/lease/grant", other.etcd), "-d"])
        .arg(format!("{{\"TTL\": {TTL}, \"ID\": {LEASE_ID}}}"))
        .output()
        .unwrap();
    assert!(granted.status.success());
    // Time is what this is about: much of the lease's passes without a word from its owner.
    wait_until("a third of the TTL", || remaining() <= TTL * 2 / 3);
    let killed = Instant::now();
    ensemble.kill(&leader).unwrap();
    ensemble.leader_other_than(&other.name, &leader).unwrap();
    let left = remaining();
    let since = killed.elapsed();
    // What is left is told in whole seconds.
    assert!(
        since + Duration::from_secs(left.unsigned_abs() + 1) >= Duration::from_secs(TTL.unsigned_abs()),
        "{left} s, {since:?}"
    );
    // Nobody keeps it alive: it ends all the same.
    wait_until("the end of the lease", || remaining() < 0);
}

/// Time that a member does not have is not counted: neither where it leads alone, nor where others took over meanwhile.
#[test]
fn a_member_that_stood_still_revokes_nothing() {
    const TTL: u32 = 12;
    for members in [1, 3] {
        let ensemble = Ensemble::start(members).unwrap();
        let leader = ensemble.member(&ensemble.leader_known_by("m1").unwrap()).clone();
        let other = ensemble.members().iter().find(|member| member.name != leader.name).unwrap_or(&leader).clone();
        let granted = etcdctl(&other.etcd, &["lease", "grant", &TTL.to_string()], "").unwrap();
        let lease = granted.split(' ').nth(1).unwrap();
        etcdctl(&other.etcd, &["put", "held", "", &format!("--lease={lease}")], "").unwrap();
        let revision = revision_of(&other.etcd, "held");
        send(leader.pid, Signal::STOP).unwrap();
        // Who can reach a leader keeps the lease alive; the owner on a member alone stands still with it.
        let keeper = (members > 1).then(|| {
            // Earlier stalls can make the election longer than etcdctl waits for its first renewal.
            ensemble.leader_other_than(&other.name, &leader.name).unwrap();
            let mut keeper = etcdctl_going_on(&other.etcd, &["lease", "keep-alive", lease]).unwrap();
            keeper.wait_for_line("a renewal by another leader", |line| line.contains("keepalived")).unwrap();
            keeper
        });
        // Longer than the lease may be silent: time is what this is about.
        std::thread::sleep(Duration::from_secs(u64::from(TTL) * 3 / 2));
        send(leader.pid, Signal::CONT).unwrap();
        if members > 1 {
            // The renewals below may all be from the pause, so they do not show that the member is back.
            ensemble.leader_other_than(&leader.name, &leader.name).unwrap();
        }
        let mut keeper =
            keeper.unwrap_or_else(|| etcdctl_going_on(&leader.etcd, &["lease", "keep-alive", lease]).unwrap());
        let mut renewals = 0;
        keeper
            .wait_for_line("renewals", |line| {
                assert!(line.contains(&format!("keepalived with TTL({TTL})")), "{line}");
                renewals += 1;
                renewals > 3
            })
            .unwrap();
        for endpoint in ensemble.etcd() {
            assert_eq!(revision_of(&endpoint, "held"), revision, "the key of a lease that was kept alive is another");
        }
        drop(keeper);
        ensemble.stop().unwrap();
    }
}

fn revision_of(endpoint: &str, key: &str) -> String {
    let read = etcdctl(endpoint, &["get", key, "-w", "json"], "").unwrap();
    let read: serde_json::Value = serde_json::from_str(&read).unwrap();
    read["kvs"][0]["mod_revision"].to_string()
}

/// A lease's number that is easy to read in both notations.
const LEASE_ID: i64 = 7;
