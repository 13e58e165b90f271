//! `conclave data undelete`, `export` and `import`, the file that an undo saves, and the operator's right to them.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::time::{Duration, Instant};

use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::fill::{Fill, fill};
use conclave_e2e::load::{connect_zookeeper, open};
use conclave_e2e::process::{CommandOutput, Process, run};
use conclave_e2e::{admin, binary};
use serde_json::{Value, json};
use test_kit::wait_until;
use zookeeper_client::{Acls, CreateMode};

use crate::storage::{revision, text};

/// A pause that ends a group of deletions.
const PAUSE: Duration = Duration::from_millis(5100);

/// `conclave data` in the cluster's folder. No word has a space.
fn command(ensemble: &Ensemble, line: &str) -> Command {
    let mut command = Command::new(binary());
    command.current_dir(ensemble.data()).args(["data", "--admin", &ensemble.members()[0].admin]).args(line.split(' '));
    command
}

/// All that a command prints, if it ends with this exit code.
#[track_caller]
fn ends(ensemble: &Ensemble, line: &str, input: &str, wanted: i32) -> String {
    let CommandOutput { code, output, errors, .. } = run(&mut command(ensemble, line), input).unwrap();
    assert_eq!(code, Some(wanted), "{line}:\n{output}{errors}");
    if wanted == 0 { output } else { output + &errors }
}

#[track_caller]
fn data(ensemble: &Ensemble, line: &str) -> String {
    ends(ensemble, line, "", 0)
}

#[track_caller]
fn shows(printed: &str, expected: &str) {
    assert!(printed.contains(expected), "{expected:?} is missing in:\n{printed}");
}

/// The file in the command that finishes an interrupted run.
pub(crate) fn saved_file(printed: &str) -> &str {
    printed.split_once("conclave data import ").unwrap().1.split_whitespace().next().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_latest_deletion_of_an_old_subtree_is_undone_and_nothing_else() {
    let ensemble = Ensemble::start(1).unwrap();
    let client = connect_zookeeper(&ensemble.zookeeper()).await.unwrap();
    client.auth("digest", b"app:secret").await.unwrap();
    let plain = open(CreateMode::Persistent);
    for path in ["/busy", "/cfg", "/cfg/obsolete", "/cfg/again"] {
        client.create(path, b"old", &plain).await.unwrap();
    }
    client.create("/cfg/queue", b"\xff", &CreateMode::Persistent.with_acls(Acls::creator_all())).await.unwrap();
    client.create("/cfg/queue/job-", b"", &open(CreateMode::PersistentSequential)).await.unwrap();
    client.create("/cfg/lock", b"", &open(CreateMode::Ephemeral)).await.unwrap();
    let write_history = async || {
        for _ in 0..20 {
            client.set_data("/busy", &vec![7; 1_000_000], None).await.unwrap();
        }
    };
    write_history().await;
    wait_until("a compaction", || data(&ensemble, "history zookeeper/busy").lines().count() < 20);

    client.delete("/cfg/obsolete", None).await.unwrap();
    let deleted = Instant::now();
    let before = data(&ensemble, "export zookeeper/cfg --user app:secret");
    wait_until("the end of a group", || deleted.elapsed() > PAUSE);
    let mut recursive = client.new_multi_writer();
    for path in ["/cfg/queue/job-0000000000", "/cfg/queue", "/cfg/lock", "/cfg/again", "/cfg"] {
        recursive.add_delete(path, None).unwrap();
    }
    recursive.commit().await.unwrap();
    write_history().await;

    shows(&ends(&ensemble, "undelete zookeeper/cfg", "y\n", 1), "NoAuth");
    let line = "undelete zookeeper/cfg --user app:secret";
    shows(&ends(&ensemble, line, "y\n", 0), "left out: 1\nContinue? [y/N] restored: 4");
    assert_eq!(data(&ensemble, "export zookeeper/cfg --user app:secret"), before);

    data(&ensemble, "put zookeeper/cfg/again newer");
    shows(&data(&ensemble, line), "/cfg/again: now \"newer\", restored \"old\"\n");
    shows(&data(&ensemble, &format!("{line} --since 0 --exact --yes")), "Nothing was changed");
    assert_eq!(data(&ensemble, "ls zookeeper/cfg"), "/cfg/again\n/cfg/queue\n");
    shows(&data(&ensemble, "undelete zookeeper/cfg/obsolete --yes"), "restored: 1");
    ensemble.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_container_comes_back_only_as_a_parent() {
    let ensemble = Ensemble::start(1).unwrap();
    let client = connect_zookeeper(&ensemble.zookeeper()).await.unwrap();
    for (parent, mode) in [("/locks", CreateMode::Ephemeral), ("/settings", CreateMode::Persistent)] {
        client.create(parent, b"", &open(CreateMode::Container)).await.unwrap();
        client.create(&format!("{parent}/a"), b"", &open(mode)).await.unwrap();
    }
    for path in ["/locks/a", "/locks", "/settings/a", "/settings"] {
        // The leader may have deleted an empty container already.
        assert!(matches!(client.delete(path, None).await, Ok(()) | Err(zookeeper_client::Error::NoNode)));
    }

    shows(&data(&ensemble, "undelete zookeeper --yes"), "come back: 2\n  /settings\n  /settings/a\n");
    ensemble.stop().unwrap();
}

#[test]
fn undelete_brings_last_values_and_restore_names_those_that_it_would_miss() {
    let ensemble = Ensemble::start(1).unwrap();
    let member = &ensemble.members()[0];
    let put = |lines: &[&str]| lines.iter().for_each(|line| drop(data(&ensemble, &format!("put etcd/{line}"))));
    put(&["/app/password old", "/app/password2 old", "/app/x/shop/a 1", "/app/x/Shop/a 1"]);
    let moment = revision(member);
    put(&["/app/password new", "/app/later 1"]);
    data(&ensemble, "rm --recursive etcd//app --yes");

    let plan = data(&ensemble, &format!("restore etcd//app/ --at {moment} --dry-run"));
    shows(
        &plan,
        ": 2\n  /app/later: created later, and not restored\n  /app/password: last \"new\", restored \"old\"\n",
    );
    shows(&data(&ensemble, "undelete etcd//app/password --exact --yes"), "restored: 1");
    shows(&data(&ensemble, &format!("restore etcd//app/ --match /app/*/shop/* --at {moment} --yes")), "restored: 1");
    assert_eq!(data(&ensemble, "ls --recursive etcd"), "/app/password\n/app/x/shop/a\n");
    shows(&data(&ensemble, &format!("undelete etcd//app/ --since {} --yes", moment + 3)), "restored: 3");
    assert_eq!(data(&ensemble, "get etcd//app/password"), "new");
    shows(&ends(&ensemble, "undelete etcd//other --yes", "", 3), "no deletion of etcd//other");

    etcdctl(&member.etcd, &["del", "/app/later"], "").unwrap();
    etcdctl(&member.etcd, &["compact", &revision(member).to_string()], "").unwrap();
    let cut = ends(&ensemble, "undelete etcd//app/ --yes", "", 1);
    for words in ["restored: 1", "may be incomplete", "conclave data restore etcd//app/ --from"] {
        shows(&cut, words);
    }
    ensemble.stop().unwrap();
}

#[test]
fn a_group_of_configurations_is_deleted_and_one_comes_back_or_rolls_back() {
    let ensemble = Ensemble::start(1).unwrap();
    for name in ["G/order", "G/order-prod.yaml", "G2/order"] {
        data(&ensemble, &format!("put nacos/public/{name} old"));
    }
    let before = data(&ensemble, "export nacos");
    assert_eq!(data(&ensemble, "rm --recursive nacos/public/G --yes"), "deleted: 2\n");
    shows(&data(&ensemble, "undelete nacos/public/G/order --exact --yes"), "come back: 1\n  public/G/order\n");
    shows(&data(&ensemble, "undelete nacos/public/G --yes"), "come back: 1\n  public/G/order-prod.yaml\n");
    assert_eq!(data(&ensemble, "export nacos"), before);
    ensemble.stop().unwrap();
}

#[test]
fn a_plan_names_each_field_that_an_overwrite_replaces() {
    let ensemble = Ensemble::start(1).unwrap();
    let import = |line: Value| ends(&ensemble, "import - --overwrite --yes", &line.to_string(), 0);
    import(json!({ "path": "zookeeper/s", "value": "old", "acl": ["world:anyone:rwa"] }));
    shows(
        &import(json!({ "path": "zookeeper/s", "value": "new" })),
        r#"/s: now "old", restored "new"; acl now ["world:anyone:rwa"], restored the default"#,
    );

    let config = |kind: &str| json!({ "path": "nacos/public/G/a", "value": "a: 1", "type": kind });
    import(config("text"));
    shows(&import(config("YAML")), "restored: 1");
    shows(&import(config("YAML")), "Nothing was changed");
    shows(&data(&ensemble, "export nacos"), r#""type":"yaml""#);
    ensemble.stop().unwrap();
}

#[test]
fn an_import_refuses_the_name_of_a_namespace() {
    let ensemble = Ensemble::start(1).unwrap();
    let nacos = conclave_e2e::nacos::http::Client::when_up(&ensemble.members()[0].nacos).unwrap();
    nacos.call("POST", "/v1/console/namespaces?customNamespaceId=id1&namespaceName=prod").unwrap();
    shows(&ends(&ensemble, "import - --yes", r#"{"path":"nacos/prod/G/a","value":"1"}"#, 1), "use its ID, id1");
    shows(&ends(&ensemble, "export nacos/prod", "", 3), "no item");
    ensemble.stop().unwrap();
}

#[test]
fn an_item_that_was_deleted_twice_gets_its_last_value_with_a_warning() {
    let ensemble = Ensemble::start(1).unwrap();
    for line in ["put etcd/a real", "rm etcd/a", "put etcd/a default", "rm etcd/a"] {
        data(&ensemble, line);
    }
    let undone = run(&mut command(&ensemble, "undelete etcd/a --since 1h --yes"), "").unwrap();
    shows(&undone.errors, "items such as a were deleted several times");
    assert_eq!(data(&ensemble, "get etcd/a"), "default");
    ensemble.stop().unwrap();
}

#[test]
fn empty_input_and_wrong_names_are_told_apart() {
    let ensemble = Ensemble::start(1).unwrap();
    data(&ensemble, "put etcd/a 1");
    shows(&ends(&ensemble, "put etcd/a", "", 1), "standard input is empty");
    assert_eq!(data(&ensemble, "get etcd/a"), "1");
    data(&ensemble, "put etcd/a ");
    assert_eq!(data(&ensemble, "get etcd/a"), "");

    shows(&ends(&ensemble, "get etcd/b", "", 3), "not found");
    shows(&ends(&ensemble, "ls etcd --collection lease", "", 1), "use one of keys, leases");
    shows(&data(&ensemble, "ls"), "etcd/\n");
    assert!(data(&ensemble, "du").lines().nth(1).is_some_and(|largest| largest.ends_with("etcd")));

    let line = |name: String| json!({ "path": format!("etcd/{name}/key"), "value": "0123456789" }).to_string() + "\n";
    let jobs = (0..200).map(|number| format!("/srv/jobs/{number}"));
    ends(&ensemble, "import - --yes", &jobs.chain(["/srv/other".to_owned()]).map(line).collect::<String>(), 0);
    let (_, largest) = admin::get(&ensemble.members()[0].admin, "/view/etcd/largest").unwrap();
    assert_eq!(serde_json::from_str::<Value>(&largest).unwrap()["folders"][0]["name"], "/srv/jobs/");
    ensemble.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_gives_an_empty_cluster_the_same_names_values_and_acls() {
    let [source, target] = [(); 2].map(|()| Ensemble::start(1).unwrap());
    let bytes: Vec<u8> = (0..=u8::MAX).collect();
    let mut etcd = etcd_client::Client::connect(source.etcd(), None).await.unwrap();
    etcd.put(&bytes[1..], &bytes[..], None).await.unwrap();
    let client = connect_zookeeper(&source.zookeeper()).await.unwrap();
    client.auth("digest", b"app:secret").await.unwrap();
    client.create("/top", b"", &open(CreateMode::Persistent)).await.unwrap();
    client.create("/top/app", &bytes, &CreateMode::Persistent.with_acls(Acls::creator_all())).await.unwrap();
    data(&source, "put nacos/public/G/app.yaml a:\t\"ä\"\r\n");

    shows(&ends(&source, "export zookeeper/top/app", "", 1), "NoAuth");
    let orphan = r#"{"path":"zookeeper/a","value":""} {"path":"zookeeper/top/app","value":""}"#;
    shows(&ends(&target, "import - --yes", orphan, 1), "create /top first. Nothing was changed");
    for (path, user) in [("etcd", ""), ("zookeeper/top/app", " --user app:secret"), ("nacos", "")] {
        let lines = data(&source, &format!("export {path}{user}"));
        std::fs::write(target.data().join("items"), format!("\u{feff}{}", lines.replace('\n', "\r\n"))).unwrap();
        ends(&target, &format!("import items{user}"), "y\n", 0);
        assert_eq!(data(&target, &format!("export {path}{user}")), lines);
    }

    let mut etcd = etcd_client::Client::connect(target.etcd(), None).await.unwrap();
    assert_eq!(etcd.get(&bytes[1..], None).await.unwrap().kvs()[0].value(), bytes);
    let other = connect_zookeeper(&target.zookeeper()).await.unwrap();
    other.auth("digest", b"app:secret").await.unwrap();
    assert_eq!(other.get_data("/top/app").await.unwrap().0, bytes);
    assert_eq!(other.get_acl("/top/app").await.unwrap().0, client.get_acl("/top/app").await.unwrap().0);
    assert_eq!(data(&target, "get nacos/public/G/app.yaml"), "a:\t\"ä\"\r\n");
    source.stop().unwrap();
    target.stop().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_saved_file_finishes_a_run_whose_history_is_gone() {
    const KEYS: usize = 6000;
    let ensemble = Ensemble::start_with(1, &["quota.hard_bytes=4MiB"]).unwrap();
    let member = &ensemble.members()[0];
    fill(&member.etcd, Fill { keys: KEYS, value: 100 }).await.unwrap();
    let before = data(&ensemble, "export etcd/bench/");
    data(&ensemble, "rm --recursive etcd/bench --yes");

    // The run reads all keys. Then the history is compacted, and other data fill the quota, which stops the run.
    let mut undelete = Process::start("the undo", &mut command(&ensemble, "undelete etcd/bench/")).unwrap();
    undelete.wait_for_line("the plan", |line| line == format!("Items that come back: {KEYS}")).unwrap();
    let mut etcd = etcd_client::Client::connect([&member.etcd], None).await.unwrap();
    for number in 0..39 {
        etcd.put(format!("large/{number}"), vec![7; 100_000], None).await.unwrap();
    }
    etcdctl(&member.etcd, &["compact", &revision(member).to_string()], "").unwrap();
    undelete.write_line("y").unwrap();
    assert!(!undelete.ended().unwrap().0.success());

    let files = || std::fs::read_dir(ensemble.data()).unwrap().map(|entry| entry.unwrap().path());
    let saved = || files().filter(|path| path.extension().is_some_and(|end| end == "jsonl")).collect::<Vec<_>>();
    let [file] = &saved()[..] else { panic!("no single file is saved: {:?}", saved()) };
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    data(&ensemble, "rm --recursive etcd/large --yes");
    wait_until("room for the keys", || etcdctl(&member.etcd, &["put", "room", "1"], "").is_ok());
    data(&ensemble, &format!("import {} --yes", text(file)));
    assert_eq!(data(&ensemble, "export etcd/bench/"), before);

    std::fs::remove_file(file).unwrap();
    data(&ensemble, "rm etcd/room");
    shows(&data(&ensemble, "undelete etcd/room --exact --yes"), "restored: 1");
    assert!(saved().is_empty(), "a run that succeeds removes its file");
    ensemble.stop().unwrap();
}

#[test]
fn only_an_authenticated_operator_needs_no_login_and_the_audit_log_names_it() {
    let folder = tempfile::tempdir().unwrap();
    let [operators, readers] = [("operators", "olga:first"), ("readers", "rita:second")].map(|(name, account)| {
        std::fs::write(folder.path().join(name), account).unwrap();
        text(&folder.path().join(name)).to_owned()
    });
    let files = [format!("admin.operators_file={operators}"), format!("admin.readers_file={readers}")];
    let ensemble = Ensemble::start_with(1, &[&files[0], &files[1], "admin.anonymous_role=operator"]).unwrap();
    let member = &ensemble.members()[0];
    for line in ["put a 1", "del a", "user add root:root", "user grant-role root root", "auth enable"] {
        etcdctl(&member.etcd, &line.split(' ').collect::<Vec<_>>(), "").unwrap();
    }

    for task in ["undelete etcd/a --yes", "restore etcd/a --at 2 --yes", "import - --yes", "export etcd"] {
        for account in [String::new(), format!(" --credentials {readers}")] {
            ends(&ensemble, &format!("{task}{account}"), r#"{"path":"etcd/a","value":"2"}"#, 1);
        }
    }
    shows(&data(&ensemble, &format!("undelete etcd/a --yes --credentials {operators}")), "restored: 1");
    shows(&ends(&ensemble, &format!("rm etcd/a --credentials {operators}"), "", 1), "--user");
    wait_until("the audit line", || {
        let (_, lines) = admin::get(&member.admin, "/audit").unwrap();
        let is_named = lines.split('}').any(|line| line.contains("1 items from a") && line.contains("olga"));
        if is_named { Ok(()) } else { Err(lines) }
    });
    ensemble.stop().unwrap();
}
