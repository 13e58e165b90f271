//! `conclave data`: reads, sizes and writes of three protocols, and the restore of a prefix from the history and from backups.

use std::io::Write as _;
use std::process::{Command, Stdio};

use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::fill::{Fill, fill, key};
use conclave_e2e::load::{connect_zookeeper, open};
use conclave_e2e::nacos::http::Client;
use conclave_e2e::process::Process;
use conclave_e2e::s3::{IDENTITY, RECIPIENT};
use conclave_e2e::{admin, binary};
use serde_json::{Value, json};
use test_kit::wait_until;
use zookeeper_client::{Acl, Acls, AuthId, CreateMode, Permission};

use crate::backups::refused;
use crate::s3_backups::wait_for_backup;
use crate::storage::{revision, text, well};

/// More keys than one page of a history has.
const KEYS: usize = 6000;

/// The arguments of `conclave data` for the first member. No word has a space.
fn words<'a>(ensemble: &'a Ensemble, line: &'a str) -> Vec<&'a str> {
    ["data", "--admin", &ensemble.members()[0].admin].into_iter().chain(line.split(' ')).collect()
}

fn data(ensemble: &Ensemble, line: &str) -> String {
    well(&words(ensemble, line))
}

fn data_json(ensemble: &Ensemble, line: &str) -> Value {
    serde_json::from_str(&data(ensemble, &format!("{line} --json"))).unwrap()
}

fn refusal(ensemble: &Ensemble, line: &str) -> String {
    refused(&words(ensemble, line))
}

fn save(ensemble: &Ensemble) -> String {
    let file = ensemble.data().join("saved");
    well(&["snapshot", "save", "--admin", &ensemble.members()[0].admin, text(&file)]);
    text(&file).to_owned()
}

#[test]
fn all_bytes_pass_through_pipes_and_each_command_has_json() {
    let ensemble = Ensemble::start(1).unwrap();
    let bytes: Vec<u8> = (0..=u8::MAX).cycle().take(300_000).collect();
    for path in ["etcd//bytes", "zookeeper/bytes"] {
        let command = |task: &str| {
            let mut command = Command::new(binary());
            command.args(words(&ensemble, task)).arg(path).stdin(Stdio::piped()).stdout(Stdio::piped());
            command
        };
        let mut put = command("put").spawn().unwrap();
        put.stdin.take().unwrap().write_all(&bytes).unwrap();
        assert!(put.wait_with_output().unwrap().status.success());
        assert!(command("get").output().unwrap().stdout == bytes, "{path}");
    }

    for line in
        ["etcd//app/a/1 x", "etcd//app/a/1 y", "etcd//app/b/1 long", "etcd//app/b/2 long", "nacos/public/G/app a"]
    {
        data(&ensemble, &format!("put {line}"));
    }
    assert_eq!(data(&ensemble, "ls etcd//app/"), "/app/a/\n/app/b/\n");
    assert_eq!(data(&ensemble, "ls --recursive nacos"), "public/G/app\n");
    assert_eq!(data_json(&ensemble, "get nacos/public/G/app")["value"], "a");
    let folders = json!([{"name": "/app/b/", "items": 2, "bytes": 24}, {"name": "/app/a/", "items": 1, "bytes": 9}]);
    assert_eq!(data_json(&ensemble, "du etcd//app/"), json!({"items": 3, "bytes": 33, "folders": folders}));
    assert!(data_json(&ensemble, "du etcd")["history_bytes"].as_u64() > Some(33));

    assert!(refusal(&ensemble, "rm --recursive etcd//app").contains("nothing was changed"));
    assert_eq!(data_json(&ensemble, "rm --recursive etcd//app --yes"), json!({"deleted": 3}));
    assert!(refusal(&ensemble, "get etcd//app/a/1").contains("not found"));
    let history = data(&ensemble, "history etcd//app/a/1 --json");
    let versions: Vec<Value> = history.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(Value::from_iter(versions.iter().map(|version| version["value"].clone())), json!([null, "y", "x"]));
    assert_eq!(data(&ensemble, &format!("get etcd//app/a/1 --version {}", versions[2]["id"].as_str().unwrap())), "x");
    ensemble.stop().unwrap();
}

/// Deletes all keys and restores them. Between the plan and the writes, a client writes one key, and the asked leader is killed.
fn restore_across_a_failover(ensemble: &mut Ensemble, source: &str, newer: &str) {
    ensemble.make_leader("m1").unwrap();
    let endpoint = ensemble.member("m2").etcd.clone();
    let moment = revision(ensemble.member("m1"));
    etcdctl(&endpoint, &["del", "--prefix", "bench/"], "").unwrap();
    wait_for_backup(ensemble.member("m2"));

    let line = format!("restore etcd/bench/ --at {moment}{source}");
    let mut restore = Process::start("the restore", Command::new(binary()).args(words(ensemble, &line))).unwrap();
    restore.wait_for_line("the plan", |line| line == format!("Items that come back: {KEYS}")).unwrap();
    etcdctl(&endpoint, &["put", &key(1000), newer], "").unwrap();
    ensemble.kill("m1").unwrap();
    ensemble.leader_other_than("m2", "m1").unwrap();
    restore.write_line("y").unwrap();
    let (status, lines) = restore.ended().unwrap();
    let summary = format!("restored: {}. Left out, because they or their parents have changed meanwhile: 1", KEYS - 1);
    assert!(status.success() && lines.last().is_some_and(|line| line.ends_with(&summary)), "{lines:?}");

    ensemble.restart("m1").unwrap();
    ensemble.make_leader("m1").unwrap();
    assert_eq!(data_json(ensemble, "du etcd/bench/")["items"], KEYS);
    assert_eq!(data(ensemble, &format!("get etcd/{}", key(1000))), newer);
    let before = revision(ensemble.member("m1"));
    let again = data_json(ensemble, &line);
    assert_eq!((&again["restored"], &again["items"]), (&json!(0), &json!([{"name": key(1000), "effect": "keep"}])));
    assert_eq!(revision(ensemble.member("m1")), before, "a second run changes nothing");
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_keys_come_back_from_the_history_and_an_encrypted_backup_and_newer_writes_stay() {
    let folder = tempfile::tempdir().unwrap();
    let [backups, identity] = ["backups", "identity"].map(|name| text(&folder.path().join(name)).to_owned());
    std::fs::create_dir(&backups).unwrap();
    std::fs::write(&identity, IDENTITY).unwrap();
    let mut ensemble = Ensemble::start(3).unwrap();
    let keys = format!("\n[backup]\nfolder = \"{backups}/{{member}}\"\nrecipients = \"{RECIPIENT}\"\n");
    for member in ensemble.members().to_vec() {
        ensemble.kill(&member.name).unwrap();
        std::fs::write(&member.config, std::fs::read_to_string(&member.config).unwrap() + &keys).unwrap();
    }
    ensemble.restart_together(&["m1", "m2", "m3"]).unwrap();
    ensemble.leader_known_by("m1").unwrap();
    fill(&ensemble.member("m1").etcd, Fill { keys: KEYS, value: 20 }).await.unwrap();

    restore_across_a_failover(&mut ensemble, "", "newer");
    restore_across_a_failover(&mut ensemble, &format!(" --from {backups} --identity {identity}"), "newest");

    let newest = revision(ensemble.member("m1"));
    etcdctl(&ensemble.member("m1").etcd, &["compact", &newest.to_string()], "").unwrap();
    let gone = refusal(&ensemble, &format!("restore etcd/bench/ --at {}", newest - 1));
    assert!(gone.contains(&format!("conclave data restore --from {backups}")), "{gone}");
    ensemble.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_needs_the_rights_of_a_client_and_leaves_out_leased_keys() {
    let ensemble = Ensemble::start(1).unwrap();
    let member = &ensemble.members()[0];
    let mut client = etcd_client::Client::connect([&member.etcd], None).await.unwrap();
    let lease = client.lease_grant(600, None).await.unwrap().id();
    client.put("app/lock", "held", Some(etcd_client::PutOptions::new().with_lease(lease))).await.unwrap();
    let etcd = |line: &str| etcdctl(&member.etcd, &line.split(' ').collect::<Vec<_>>(), "").unwrap();
    etcd("put app/a old");
    etcd("put app/b old");
    let line = format!("restore etcd/app/ --at {} --yes", revision(member));
    let leased = format!("put app/b newer --lease {lease:x}");
    for line in ["del --prefix app/", &leased, "user add root:root", "user grant-role root root"] {
        etcd(line);
    }
    for line in
        ["user add app:app", "role add app", "role grant-permission app --prefix read app/", "user grant-role app app"]
    {
        etcd(line);
    }
    etcd("auth enable");

    assert!(refusal(&ensemble, &line).contains("add --user NAME:PASSWORD"));
    assert!(refusal(&ensemble, &format!("{line} --user app:app")).contains("permission denied"));
    assert!(refusal(&ensemble, &format!("{line} --user root:wrong")).contains("authentication failed"));
    let report = data_json(&ensemble, &format!("{line} --user root:root --overwrite"));
    let items = json!([{"name": "app/a", "effect": "create"}, {"name": "app/b", "effect": "overwrite"}]);
    assert_eq!(report, json!({"items": items, "leased": 1, "restored": 2, "changed_meanwhile": 0}));
    assert_eq!(etcd("--user app:app get --prefix app/"), "app/a\nold\napp/b\nold\n");
    assert!(!etcd("--user app:app get app/b --write-out json").contains("lease"));
    wait_until("the audit line", || {
        admin::get(&member.admin, "/audit").unwrap().1.contains("keys app/: 2 items from app/a")
    });
    ensemble.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subtree_comes_back_with_its_acls_and_its_sequence_numbers_go_on() {
    let ensemble = Ensemble::start(1).unwrap();
    let member = &ensemble.members()[0];
    let client = connect_zookeeper(&member.zookeeper).await.unwrap();
    client.auth("digest", b"app:secret").await.unwrap();
    let own = CreateMode::Persistent.with_acls(Acls::creator_all());
    for path in ["/apple", "/app"] {
        client.create(path, b"", &open(CreateMode::Persistent)).await.unwrap();
    }
    client.create("/app/queue", b"data", &own).await.unwrap();
    let numbered = open(CreateMode::PersistentSequential);
    let push = async || client.create("/app/queue/job-", b"", &numbered).await.unwrap().1.into_i64();
    assert_eq!([push().await, push().await, push().await], [0, 1, 2]);
    client.delete("/app/queue/job-0000000000", None).await.unwrap();
    client.create("/app/queue/lock", b"", &open(CreateMode::Ephemeral)).await.unwrap();
    let acl = client.get_acl("/app/queue").await.unwrap().0;
    let sources = [format!("--at {}", revision(member)), format!("--from {}", save(&ensemble))];
    client.delete("/apple", None).await.unwrap();

    for source in sources {
        data(&ensemble, "rm --recursive zookeeper/app --yes --user app:secret");
        data(&ensemble, "rm zookeeper/app");
        let line = format!("restore zookeeper/app/queue {source} --yes");
        if source.starts_with("--at") {
            assert!(refusal(&ensemble, &line).contains("NoAuth"));
        }
        let report = data_json(&ensemble, &format!("{line} --user app:secret"));
        assert_eq!((&report["restored"], &report["leased"]), (&json!(4), &json!(1)), "{report}");

        client.sync("/").await.unwrap();
        assert_eq!(client.get_acl("/app/queue").await.unwrap().0, acl);
        assert_eq!(client.get_data("/app/queue").await.unwrap().0, b"data");
        assert!(client.check_stat("/apple").await.unwrap().is_none());
        assert!(push().await >= 4, "a new node follows the restored ones");
        assert_eq!(data_json(&ensemble, &format!("{line} --user app:secret"))["restored"], 0);
    }
    ensemble.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recreated_node_gets_its_acl_back_and_only_its_administrator_raises_its_counter() {
    let ensemble = Ensemble::start(1).unwrap();
    let client = connect_zookeeper(&ensemble.zookeeper()).await.unwrap();
    client.auth("digest", b"app:secret").await.unwrap();
    let anyone = |permission| Acl::new(permission, AuthId::anyone());
    let without_admin = anyone(Permission::READ | Permission::CREATE | Permission::DELETE);
    client.create("/queue", b"", &CreateMode::Persistent.with_acls(Acls::creator_all())).await.unwrap();
    let numbered = open(CreateMode::PersistentSequential);
    let push = async || client.create("/queue/job-", b"", &numbered).await.unwrap().1.into_i64();
    for _ in 0..10 {
        push().await;
    }
    let acl = client.get_acl("/queue").await.unwrap().0;
    let backup = save(&ensemble);
    let recreate = async |acl: Acl| {
        data(&ensemble, "rm --recursive zookeeper/queue --yes --user app:secret");
        client.delete("/queue", None).await.unwrap();
        client.create("/queue", b"", &CreateMode::Persistent.with_acls(Acls::new(&[acl]))).await.unwrap();
    };

    recreate(without_admin).await;
    data(&ensemble, &format!("restore zookeeper/queue/job-0000000009 --from {backup} --yes"));
    assert_eq!(push().await, 1);

    recreate(anyone(Permission::ALL)).await;
    let line = format!("restore zookeeper/queue --from {backup} --yes --user app:secret");
    assert_eq!(data_json(&ensemble, &line)["items"][0], json!({"name": "/queue", "effect": "keep"}));
    assert_eq!(data_json(&ensemble, &format!("{line} --overwrite"))["restored"], 1);
    client.sync("/").await.unwrap();
    assert_eq!(client.get_acl("/queue").await.unwrap().0, acl);
    assert_eq!(data_json(&ensemble, &format!("{line} --overwrite"))["restored"], 0);
    ensemble.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_waits_for_its_first_child_and_a_node_of_the_largest_size_comes_back() {
    let ensemble = Ensemble::start(1).unwrap();
    let client = connect_zookeeper(&ensemble.zookeeper()).await.unwrap();
    client.create("/box", b"", &open(CreateMode::Container)).await.unwrap();
    client.create("/box/lock", b"", &open(CreateMode::Ephemeral)).await.unwrap();
    client.create("/large", &vec![0xff; 1_048_520], &open(CreateMode::Persistent)).await.unwrap();
    let line = format!("restore zookeeper --from {} --yes", save(&ensemble));
    for path in ["/box/lock", "/box", "/large"] {
        client.delete(path, None).await.unwrap();
    }

    assert_eq!(data_json(&ensemble, &line)["restored"], 2);
    client.sync("/").await.unwrap();
    // An empty container that has had a child would be deleted.
    assert_eq!(client.check_stat("/box").await.unwrap().unwrap().cversion, 0);
    ensemble.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_fits_no_transaction_is_named_and_the_others_come_back() {
    let ensemble = Ensemble::start(1).unwrap();
    let member = &ensemble.members()[0];
    let mut client = etcd_client::Client::connect([&member.etcd], None).await.unwrap();
    for (key, bytes) in [("a", 1), ("b", 1_572_850), ("c", 1_572_000)] {
        client.put(key, vec![0xff; bytes], None).await.unwrap();
    }
    let line = format!("restore etcd/ --at {} --yes", revision(member));
    client.delete("", Some(etcd_client::DeleteOptions::new().with_all_keys())).await.unwrap();

    let error = refusal(&ensemble, &line);
    assert!(error.contains("because they are too large: 1 (b)"), "{error}");
    std::fs::remove_file(crate::undo::saved_file(&error)).expect("the file with its value stays");
    assert_eq!(data(&ensemble, "ls etcd"), "a\nc\n");
    ensemble.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_that_was_compacted_and_then_overwritten_needs_a_backup() {
    let ensemble = Ensemble::start_with(1, &["limits.history_revisions=100"]).unwrap();
    let client = connect_zookeeper(&ensemble.zookeeper()).await.unwrap();
    for path in ["/old", "/busy"] {
        client.create(path, b"data", &open(CreateMode::Persistent)).await.unwrap();
    }
    let backup = save(&ensemble);
    for _ in 0..300 {
        client.set_data("/busy", b"", None).await.unwrap();
    }
    wait_until("a compaction", || data(&ensemble, "history zookeeper/busy").lines().count() < 200);
    let moment = revision(&ensemble.members()[0]);
    client.set_data("/old", b"newer", None).await.unwrap();
    client.delete("/old", None).await.unwrap();

    let gone = refusal(&ensemble, &format!("restore zookeeper/old --at {moment} --yes"));
    assert!(gone.contains("no longer has the last write of /old") && gone.contains("--from FILE"), "{gone}");
    data(&ensemble, &format!("restore zookeeper/old --from {backup} --yes"));
    assert_eq!(data(&ensemble, "get zookeeper/old"), "data");
    ensemble.stop().unwrap();
}

#[test]
fn a_group_of_configurations_comes_back_with_its_types() {
    let ensemble = Ensemble::start(1).unwrap();
    let nacos = Client::when_up(&ensemble.members()[0].nacos).unwrap();
    let call = |method, query: &str| nacos.call(method, &format!("/v1/cs/configs?{query}")).unwrap();
    for query in
        ["group=G&dataId=a&content=first", "group=G&dataId=a&content=old&type=yaml", "group=G2&dataId=b&content=b"]
    {
        call("POST", query);
    }
    let backup = save(&ensemble);
    // The time of the newest version, as `history` shows it. The deletion must be later.
    let history = data(&ensemble, "history nacos/public/G2/b");
    let time = history.lines().nth(1).unwrap().split_whitespace().nth(1).unwrap().to_owned();
    let written = data_json(&ensemble, "history nacos/public/G2/b")["unix_milliseconds"].as_u64().unwrap();
    wait_until("a later time", || std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() > written.into());
    call("DELETE", "group=G2&dataId=b");

    for source in [format!("--at {time}"), format!("--from {backup}")] {
        call("DELETE", "group=G&dataId=a");
        let report = data_json(&ensemble, &format!("restore nacos/public/G {source} --yes"));
        assert_eq!(report["items"], json!([{"name": "public/G/a", "effect": "create"}]));
        let restored = data_json(&ensemble, "get nacos/public/G/a");
        assert_eq!((&restored["value"], &restored["fields"]["type"]), (&json!("old"), &json!("yaml")));
    }
    ensemble.stop().unwrap();
}
