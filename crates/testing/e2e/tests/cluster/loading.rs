//! `conclave snapshot load`: one protocol's data come into a running ensemble, and the other protocols go on.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use conclave_e2e::clients::{etcdctl, etcdctl_going_on};
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::fill::{Fill, fill};
use conclave_e2e::nacos::http::Client;
use conclave_e2e::process::{output_of, run};
use conclave_e2e::zookeeper::connection::{Connection, Session};
use conclave_e2e::zookeeper::nodes::create;
use conclave_e2e::zookeeper::request::{NodePath, Request};
use conclave_e2e::{admin, binary};
use serde_json::{Value, json};
use test_kit::wait_until;

use crate::backups::refused;
use crate::storage::{conclave, text, wait_for_words, well};

fn save(ensemble: &Ensemble, name: &str) -> PathBuf {
    let file = ensemble.data().join(name);
    well(&["snapshot", "save", "--admin", &ensemble.members()[0].admin, text(&file)]);
    file
}

pub(crate) fn loading<'a>(
    member: &'a Member,
    backup: &'a Path,
    protocol: &'a str,
    options: &[&'a str],
) -> Vec<&'a str> {
    [&["snapshot", "load", text(backup), "--protocol", protocol, "--admin", &member.admin], options].concat()
}

/// Loads, and waits until this member has the new data. It opens its ports a moment later.
pub(crate) fn load(member: &Member, backup: &Path, protocol: &str, options: &[&str]) -> String {
    let told = well(&loading(member, backup, protocol, &[options, &["--yes"]].concat()));
    page(member, "/load");
    told
}

fn page(member: &Member, path: &str) -> String {
    wait_until(path, || {
        let (code, body) = admin::get(&member.admin, path)?;
        anyhow::ensure!(code == 200, "{path}: {code} {body}");
        Ok(body)
    })
}

fn etcd(member: &Member, path: &str, request: &Value) -> anyhow::Result<Value> {
    let (code, body) = admin::post(&member.etcd, &format!("/v3/{path}"), &request.to_string())?;
    anyhow::ensure!(code == 200, "{path}: {code} {body}");
    Ok(serde_json::from_str(&body)?)
}

/// All keys with their values and numbers. After a load, it waits until the member serves the new ones.
pub(crate) fn keys(member: &Member) -> Value {
    wait_until("the keys", || etcd(member, "kv/range", &json!({"key": "AA==", "range_end": "AA=="})))["kvs"].clone()
}

fn session(member: &Member, session: Session) -> (Connection, Session) {
    wait_until("a session", || Connection::open(&member.zookeeper, session, 40_000))
}

/// The data and numbers of a node.
fn node(connection: &mut Connection, path: &str) -> anyhow::Result<Vec<u8>> {
    Ok(connection.ask(&Request::Read { opcode: 4, place: NodePath::Exactly(path.to_owned()), watch: false })?.body)
}

fn kafka_cluster(member: &Member) -> Value {
    serde_json::from_str(&page(member, "/kafka/cluster")).unwrap()
}

/// The first bytes of the answer to a Kafka request, up to its error code.
fn ask_controller(member: &Member, request: &[u8]) -> anyhow::Result<[u8; 15]> {
    let mut stream = TcpStream::connect(&member.kafka)?;
    stream.write_all(&[&u32::try_from(request.len())?.to_be_bytes(), request].concat())?;
    let mut answer = [0; 15];
    stream.read_exact(&mut answer)?;
    Ok(answer)
}

/// Registers broker 1 by a `BrokerRegistration` of version 2.
fn register_broker(member: &Member) -> anyhow::Result<()> {
    let compact = |text: &str| [&[u8::try_from(text.len() + 1).unwrap()], text.as_bytes()].concat();
    let header = [0, 62, 0, 2, 0, 0, 0, 1, 0, 0, 0];
    let cluster = compact(kafka_cluster(member)["cluster_id"].as_str().unwrap());
    let listeners = [&[2], &compact("PLAINTEXT")[..], &compact("127.0.0.1"), &[0, 1, 0, 0, 0]].concat();
    let feature = |name, most| [&compact(name)[..], &[0, 0, 0, most, 0]].concat();
    let features = [
        vec![6],
        feature("kraft.version", 1),
        feature("metadata.version", 29),
        feature("group.version", 1),
        feature("transaction.version", 2),
        feature("eligible.leader.replicas.version", 1),
    ];
    // No rack, no migration, and one log directory.
    let rest = [&[0, 0, 2][..], &[8; 16], &[0]].concat();
    let request = [&header[..], &[0, 0, 0, 1], &cluster, &[9; 16], &listeners, &features.concat(), &rest].concat();
    // A `Fetch` of version 17 without topics begins the metadata log.
    ask_controller(member, &[&[0, 1, 0, 17, 0, 0, 0, 1, 0, 0, 0][..], &[0; 21], &[1, 1, 1, 0]].concat())?;
    let answer = ask_controller(member, &request)?;
    anyhow::ensure!(answer[13..] == [0, 0], "the registration is refused: {answer:?}");
    Ok(())
}

/// The backup that `conclave import` makes of one protocol's data in the files of its original.
fn imported(backup: &Path, protocol: &str) -> PathBuf {
    let original = backup.with_file_name(if protocol == "kafka" { "__cluster_metadata-0" } else { protocol });
    let output = backup.with_extension(protocol);
    let (exporting, importing): (&[&str], &[&str]) = match protocol {
        "kafka" => (
            &["--initial-controllers", "3000@127.0.0.1:9093:3Db5QLSqSZieL3rJBUUegA"],
            &["--cluster-id", "the-old-cluster", "--allow-incomplete"],
        ),
        "zookeeper" => (&[], &["--log-dir", text(&original)]),
        _ => (&[], &[]),
    };
    well(&[&["export", protocol, text(backup), "--output", text(&original)], exporting].concat());
    well(&[&["import", protocol, text(&original), "--output", text(&output)], importing].concat());
    output
}

#[test]
fn three_protocols_move_into_one_cluster_in_any_order() {
    let source = Ensemble::start_with(1, &["kafka.cluster_id=the-old-cluster", "first_revision=5000000000"]).unwrap();
    let from = &source.members()[0];
    etcdctl(&from.etcd, &["put", "key", "value"], "").unwrap();
    let (mut client, _) = session(from, Session::default());
    client.ask(&create(1, "/node", Some(b"data"), 0, 0)).unwrap();
    let saved_node = node(&mut client, "/node").unwrap();
    wait_until("a registration", || register_broker(from));
    let backup = save(&source, "all");
    // The first load has a higher revision than the cluster, and the later ones have a lower one.
    for (order, imports) in [(["etcd", "zookeeper", "kafka"], true), (["kafka", "zookeeper", "etcd"], false)] {
        let ensemble = Ensemble::start(1).unwrap();
        let member = &ensemble.members()[0];
        // A session brings built-in nodes, which are no data.
        session(member, Session::default());
        for protocol in order {
            let file = if imports { imported(&backup, protocol) } else { backup.clone() };
            let told = load(member, &file, protocol, &[]);
            assert!(told.contains(&format!("replace: no data of {protocol}")) && told.contains("100%"), "{told}");
        }
        assert_eq!(keys(member), keys(from));
        assert_eq!(node(&mut session(member, Session::default()).0, "/node").unwrap(), saved_node);
        // The export and the load each raise Kafka's epoch by 100,000. The loads of other protocols do not.
        let raised = 100_000 * (1 + u64::from(imports));
        let cluster = wait_until("the new epoch", || {
            let cluster = kafka_cluster(member);
            anyhow::ensure!(cluster["epoch"].as_u64() > Some(raised), "the epoch has not begun: {cluster}");
            Ok(cluster)
        });
        assert!(
            cluster["cluster_id"] == "the-old-cluster" && cluster["epoch"].as_u64() < Some(raised + 100),
            "{cluster}"
        );
        assert!(page(member, "/metrics/kafka").contains("fencedbrokercount 1"));
    }
}

#[test]
fn a_load_replaces_one_protocol_and_the_others_notice_nothing() {
    let ensemble = Ensemble::start(1).unwrap();
    let member = &ensemble.members()[0];
    let (mut client, old_session) = session(member, Session::default());
    client.ask(&create(1, "/saved", Some(b""), 0, 0)).unwrap();
    client.ask(&create(1, "/saved/lock", Some(b""), 1, 0)).unwrap();
    etcd(member, "lease/grant", &json!({"ID": 7, "TTL": 1000})).unwrap();
    let first = etcd(member, "kv/put", &json!({"key": "a2V5", "lease": 7})).unwrap()["header"]["revision"].clone();
    let first = first.as_str().unwrap();
    let backup = save(&ensemble, "backup");
    let saved_keys = keys(member);
    client.ask(&create(1, "/later", Some(b""), 0, 0)).unwrap();
    let mut watcher = etcdctl_going_on(&member.etcd, &["watch", "--prefix", "", "--rev", first]).unwrap();
    watcher.wait_for_line("the first key", |line| line == "key").unwrap();

    assert!(refused(&loading(member, &backup, "zookeeper", &["--yes"])).contains("add --replace"));
    assert!(refused(&loading(member, &backup, "kafka", &["--yes"])).contains("has no data of kafka"));
    assert!(refused(&loading(member, &backup, "consul", &["--yes"])).contains("use one of etcd, zookeeper"));
    let asking =
        |answer| run(Command::new(binary()).args(loading(member, &backup, "zookeeper", &["--replace"])), answer);
    assert!(asking("").unwrap().errors.contains("use --yes"));
    node(&mut client, "/later").unwrap();
    assert!(asking("y\n").unwrap().success);

    assert!(!matches!(client.receive(), Ok(Some(_))), "the connection is closed");
    let (mut client, _) = session(member, Session::default());
    assert_eq!(["/saved", "/saved/lock", "/later"].map(|path| node(&mut client, path).is_ok()), [true, false, false]);
    assert!(!Connection::open(&member.zookeeper, old_session, 40_000).is_ok_and(|(_, new)| new.id == old_session.id));
    etcdctl(&member.etcd, &["put", "second", "value"], "").unwrap();
    watcher.wait_for_line("the second key", |line| line == "second").unwrap();
    assert!(etcdctl(&member.etcd, &["get", "key", "--rev", first], "").unwrap().contains("key"));

    // And the other way round.
    client.ask(&create(1, "/lock", Some(b""), 1, 0)).unwrap();
    load(member, &backup, "etcd", &["--replace"]);
    assert_eq!(keys(member), saved_keys);
    assert_eq!(etcd(member, "lease/timetolive", &json!({"ID": 7})).unwrap()["grantedTTL"], "1000");
    assert_eq!(watcher.ended().unwrap().0.code(), Some(5), "etcdctl resumes its watch, which the member cancels");
    let resumed = etcdctl(&member.etcd, &["watch", "key", "--rev", first], "").unwrap_err();
    assert!(resumed.to_string().contains("required revision has been compacted"), "{resumed}");
    node(&mut client, "/lock").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_load_that_the_quota_has_no_room_for_changes_nothing() {
    let ensemble = Ensemble::start_with(1, &["quota.soft_bytes=1MiB", "quota.hard_bytes=1MiB"]).unwrap();
    let member = &ensemble.members()[0];
    fill(&member.etcd, Fill { keys: 60, value: 10_000 }).await.unwrap();
    let backup = save(&ensemble, "backup");
    let before = page(member, "/load");
    let errors = refused(&loading(member, &backup, "etcd", &["--replace", "--yes"]));
    assert!(errors.contains("quota.hard_bytes = 1048576") && errors.contains("Add --clear-first FILE"), "{errors}");
    let nowhere = ensemble.data().join("missing/saved");
    let errors = refused(&loading(member, &backup, "etcd", &["--replace", "--yes", "--clear-first", text(&nowhere)]));
    assert!(errors.contains("cannot save the present data"), "{errors}");
    assert_eq!(page(member, "/load"), before);
    let limited = Ensemble::start_with(1, &["etcd.quota_bytes=512KiB"]).unwrap();
    let errors = refused(&loading(&limited.members()[0], &backup, "etcd", &["--yes"]));
    assert!(errors.contains("etcd.quota_bytes = 524288"), "{errors}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_cluster_takes_its_own_backup_and_no_saved_file_is_overwritten() {
    let ensemble = Ensemble::start_with(1, &["quota.soft_bytes=1MiB", "quota.hard_bytes=1MiB"]).unwrap();
    let member = &ensemble.members()[0];
    fill(&member.etcd, Fill { keys: 10_000, value: 200 }).await.unwrap_err();
    let backup = save(&ensemble, "backup");
    let saved_keys = keys(member);
    etcdctl(&member.etcd, &["del", "--prefix", "bench/0000000000"], "").unwrap();
    let present_keys = keys(member);
    assert_ne!(present_keys, saved_keys);

    let saved = ensemble.data().join("saved");
    let options = ["--replace", "--clear-first", text(&saved)];
    assert!(load(member, &backup, "etcd", &options).contains("clear:   etcd first"));
    assert_eq!(keys(member), saved_keys);
    assert!(load(member, &saved, "etcd", &options).contains("saved.2"));
    assert_eq!(keys(member), present_keys);
}

/// Clears etcd as a command does that is killed before it sends a row.
fn clear_etcd(member: &Member) {
    // Format, protocol, task, kind, run, leave to replace, and revision.
    let request = "\x01\x01\x04\x08abcdefgh\x01\x01\0\0\0\0\0\0\0";
    assert_eq!(admin::post(&member.admin, "/import", request).unwrap().0, 200);
}

#[test]
fn a_cleared_protocol_stays_closed_until_the_command_is_repeated() {
    let mut ensemble = Ensemble::start(1).unwrap();
    let member = ensemble.members()[0].clone();
    etcdctl(&member.etcd, &["put", "key", "value"], "").unwrap();
    let backup = save(&ensemble, "backup");
    let saved_keys = keys(&member);
    clear_etcd(&member);
    ensemble.kill("m1").unwrap();
    ensemble.restart("m1").unwrap();

    let status = || conclave(&["status", "--admin", &member.admin]).output;
    wait_for_words("status", status, &["etcd: members on which an unfinished load", "repeat it"]);
    assert!(TcpStream::connect(&member.etcd).is_err());
    let emptied = save(&ensemble, "emptied");
    assert!(well(&["snapshot", "verify", text(&emptied)]).contains("an unfinished load had cleared etcd"));
    assert!(refused(&loading(&member, &emptied, "etcd", &["--yes", "--allow-empty"])).contains("was unfinished"));

    let saved = ensemble.data().join("saved");
    load(&member, &backup, "etcd", &["--replace", "--clear-first", text(&saved)]);
    assert!(keys(&member) == saved_keys && !saved.exists());
}

/// The peak memory of `snapshot save` and of `snapshot verify` for the member's present data, in KiB.
fn peaks(member: &Member, file: &Path) -> [u64; 2] {
    let measure = "import resource, subprocess, sys; subprocess.run(sys.argv[1:], check=True); \
                   print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)";
    [&["save", "--admin", &member.admin][..], &["verify"]].map(|task| {
        let mut command = Command::new("python3");
        command.args(["-c", measure]).arg(binary()).arg("snapshot").args(task).arg(file);
        let told = output_of(&mut command, "").unwrap();
        assert!(told.contains("OK, revision"), "{told}");
        told.lines().last().unwrap().parse().unwrap()
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_saved_and_verified_without_holding_its_data() {
    let ensemble = Ensemble::start(1).unwrap();
    let member = &ensemble.members()[0];
    let small = peaks(member, &ensemble.data().join("small"));
    fill(&member.etcd, Fill { keys: 10_000, value: 10_000 }).await.unwrap();
    let large = peaks(member, &ensemble.data().join("large"));
    assert!(large.iter().zip(small).all(|(large, small)| *large < small + 50_000), "{small:?} and {large:?} KiB");
}

mod slow {
    use std::collections::BTreeSet;
    use std::sync::atomic::{AtomicBool, Ordering};

    use conclave_e2e::kafka::{Brokers, ask};
    use conclave_e2e::process::Process;
    use rustix::process::Signal;

    use super::*;

    const KEYS: usize = 10_000;

    /// Stops the reader.
    static IS_OVER: AtomicBool = AtomicBool::new(false);

    /// The number of keys in a member's own state.
    fn count(member: &Member) -> anyhow::Result<usize> {
        let all = json!({"key": "AA==", "range_end": "AA==", "count_only": true, "serializable": true});
        Ok(etcd(member, "kv/range", &all)?["count"].as_str().unwrap_or("0").parse()?)
    }

    /// Kills the command once it prints a line.
    fn kill_load_at(member: &Member, backup: &Path, words: &str) {
        let mut command = Command::new(binary());
        let mut load =
            Process::start("load", command.args(loading(member, backup, "etcd", &["--replace", "--yes"]))).unwrap();
        load.wait_for_line(words, |line| line.starts_with(words)).unwrap();
        // It may have ended by now.
        let _ = load.signal(Signal::KILL);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn readers_see_all_old_or_all_new_keys_though_the_command_and_the_leader_are_killed() {
        let mut ensemble = Ensemble::start(3).unwrap();
        ensemble.make_leader("m1").unwrap();
        let members = ensemble.members().to_vec();
        fill(&members[0].etcd, Fill { keys: KEYS - 1, value: 10 }).await.unwrap();
        etcd(&members[0], "lease/grant", &json!({"ID": 7, "TTL": 1000})).unwrap();
        etcd(&members[0], "kv/put", &json!({"key": "a2V5", "lease": 7})).unwrap();
        let backup = save(&ensemble, "backup");
        etcdctl(&members[2].etcd, &["put", "later", "value"], "").unwrap();

        let read = members[2].clone();
        let reader = std::thread::spawn(move || {
            let reads = std::iter::repeat_with(|| count(&read)).take_while(|_| !IS_OVER.load(Ordering::Relaxed));
            reads.flatten().collect::<BTreeSet<usize>>()
        });
        kill_load_at(&members[1], &backup, "sending");
        kill_load_at(&members[1], &backup, "committed");
        ensemble.kill("m1").unwrap();
        let wait_for_new_keys = |member: &Member| {
            wait_until("the new keys", || {
                anyhow::ensure!(count(member)? == KEYS, "{} still has the old keys", member.name);
                Ok(())
            });
        };
        members[1..].iter().for_each(wait_for_new_keys);
        IS_OVER.store(true, Ordering::Relaxed);
        let seen = reader.join().unwrap();
        assert!(seen.is_subset(&[KEYS, KEYS + 1].into()), "{seen:?}");
        ensemble.restart("m1").unwrap();
        wait_for_new_keys(&members[0]);
    }

    #[test]
    fn a_running_broker_follows_the_metadata_of_a_load() {
        let ensemble = Ensemble::start(1).unwrap();
        let brokers = Brokers::start(&ensemble, 1).unwrap();
        let mut client = brokers.client().unwrap();
        assert_eq!(ask(&mut client, "create saved 1 1 1").unwrap(), "created");
        let backup = save(&ensemble, "backup");
        assert_eq!(ask(&mut client, "create later 1 1 1").unwrap(), "created");
        load(&ensemble.members()[0], &backup, "kafka", &["--replace"]);
        assert_eq!(ask(&mut client, "create later 1 1 1").unwrap(), "created");
        assert_eq!(ask(&mut client, "start later").unwrap(), "started");
        ask(&mut client, "advance 10").unwrap();
    }
}

#[test]
fn the_registry_of_a_backup_replaces_the_services_and_leaves_the_configurations() {
    let ensemble = Ensemble::start_with(1, &["nacos.health_checks=false"]).unwrap();
    let member = &ensemble.members()[0];
    let nacos = Client::when_up(&member.nacos).unwrap();
    let lasting = "metadata=preserved.heart.beat.timeout%3D3600000,preserved.ip.delete.timeout%3D3600000";
    let database = "serviceName=database&ip=127.0.0.1&ephemeral=false";
    let web = "serviceName=web&ip=127.0.0.1&port=80";
    let change = |method: &str, query: String| nacos.call(method, &format!("/v1/ns/instance?{query}")).unwrap();
    change("POST", format!("{database}&port=1"));
    change("POST", format!("{database}&port=2"));
    change("PUT", format!("{database}&port=2&enabled=false"));
    change("POST", format!("{web}&{lasting}"));
    let backup = save(&ensemble, "services");
    change("DELETE", format!("{database}&port=1"));
    change("PUT", format!("{database}&port=2&enabled=true"));
    change("POST", format!("{database}&port=3"));
    change("DELETE", web.to_owned());
    nacos.call("POST", "/v1/cs/configs?dataId=a&group=G&content=later").unwrap();

    load(member, &backup, "registry", &["--replace"]);
    wait_until("the loaded instances", || {
        let ports = nacos.healthy_ports("database")?;
        anyhow::ensure!(ports == [1], "the member lists {ports:?}");
        Ok(())
    });
    assert_eq!(nacos.healthy_ports("web").unwrap(), [80]);
    assert!(nacos.call("PUT", &format!("/v1/ns/instance/beat?{web}")).unwrap().contains("10200"));
    assert_eq!(nacos.call("GET", "/v1/cs/configs?dataId=a&group=G").unwrap(), "later");
    change("DELETE", web.to_owned());
    assert!(nacos.healthy_ports("web").unwrap().is_empty());
}

#[test]
fn a_load_names_each_row_that_is_too_large_before_it_asks() {
    let source = Ensemble::start_with(1, &["etcd.max_request_bytes=3MiB"]).unwrap();
    let from = &source.members()[0];
    // The keys `first`, `second` and `small`, in Base64.
    for (key, length) in [("Zmlyc3Q=", 2_800_000), ("c2Vjb25k", 2_800_000), ("c21hbGw=", 4)] {
        let put = json!({"key": key, "value": "A".repeat(length)});
        wait_until("the put", || etcd(from, "kv/put", &put));
    }
    let backup = save(&source, "large");
    let target = Ensemble::start_with(1, &["limits.request_bytes=2MiB"]).unwrap();
    let errors = refused(&loading(&target.members()[0], &backup, "etcd", &[]));
    for part in ["limits.request_bytes = 2097152: 2", " first: 2100", " second: 2100"] {
        assert!(errors.contains(part), "{errors}");
    }
}
