//! `conclave why PROTOCOL/SUBJECT` on real members. The tests with real brokers ask too, by [`last_decision`].

use std::net::TcpStream;
use std::process::Command;

use conclave_e2e::admin::get;
use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::kafka::Controllers;
use conclave_e2e::kafka::stand_in::ControllerClient;
use conclave_e2e::process::{CommandOutput, run};
use conclave_e2e::rocketmq::{SET, ask, frame};
use conclave_e2e::zookeeper::connection::{Connection, Session};
use conclave_e2e::zookeeper::request::Request;
use conclave_e2e::{binary, free_addresses};
use serde_json::{Value, json};
use test_kit::wait_until;

use crate::storage::wait_for_words;

/// Only a probe fences a Kafka broker, and only a timeout ends a RocketMQ master. ZooKeeper's sessions may be short.
const SETTINGS: &[&str] =
    &["kafka.session_timeout=600s", "rocketmq.fast_failover=false", "zookeeper.session_timeout_min=1s"];

fn why(ensemble: &Ensemble, arguments: &[&str]) -> CommandOutput {
    run(Command::new(binary()).arg("why").arg("--data").arg(ensemble.data()).args(arguments), "").unwrap()
}

/// Waits until the action of the subject's last decision has these whole words. Checks that `conclave why` prints its cause and its evidence,
/// and returns its record.
pub(crate) fn last_decision(ensemble: &Ensemble, subject: &str, action: &str) -> Value {
    // "unfenced" must not pass for "fenced".
    let words = format!(" {action} ");
    let record = wait_until(&format!("the decision {action:?} about {subject}"), || {
        let printed = why(ensemble, &[subject, "--json"]);
        let explanation: Value = serde_json::from_str(&printed.output).unwrap_or_default();
        let last = explanation["decisions"].as_array().and_then(|records| records.last());
        let has_action = |record: &&Value| format!(" {} ", record["action"].as_str().unwrap()).contains(&words);
        last.filter(has_action).cloned().ok_or_else(|| format!("{printed:?}"))
    });
    let cause = record["cause"].as_str().unwrap();
    let evidence = record["evidence"].as_str().unwrap();
    assert!(!cause.is_empty() && !evidence.is_empty(), "{record}");
    wait_for_words(subject, || why(ensemble, &[subject]).output, &[cause, evidence]);
    record
}

fn assert_has(record: &Value, field: &str, words: &str) {
    assert!(record[field].as_str().unwrap().contains(words), "no {words:?} in the {field} of {record}");
}

/// A new cluster records once its leader has met all founders.
fn wait_until_recording(leader: &str) {
    wait_until("a leader that records decisions", || {
        let (code, body) = get(leader, "/etcd/why").unwrap();
        let waits = body.contains("conclave upgrade status") || !body.contains("\"is_current\":true");
        if code == 200 && !waits { Ok(()) } else { Err(body) }
    });
}

/// Returns the ID of a new lease.
fn grant_lease(endpoint: &str, seconds: &str) -> String {
    let granted = etcdctl(endpoint, &["lease", "grant", seconds], "").unwrap();
    granted.split_whitespace().nth(1).unwrap().to_owned()
}

/// Three Kafka brokers hold `orders-0`, and broker 1 dies. Returns the connections of the others, which keep them alive.
fn lose_kafka_broker(ensemble: &Ensemble, controller: &str) -> Vec<ControllerClient> {
    let cluster_id = Controllers::of(ensemble).unwrap().cluster_id;
    let register = |broker| {
        let mut client = ControllerClient::connect(controller).unwrap();
        let epoch = client.register(&cluster_id, broker).unwrap();
        (client, epoch)
    };
    let [(dead, _), (mut second, epoch), (mut third, _)] = [1, 2, 3].map(register);
    third.create_topic("orders", 1, 3).unwrap();
    drop(dead);
    // A successor must show life after that.
    wait_until("broker 1 is fenced", || {
        assert!(!second.is_fenced(2, epoch).unwrap());
        why(ensemble, &["kafka/broker/1"]).output.starts_with("Broker 1 is fenced")
    });
    vec![second, third]
}

/// The only RocketMQ broker of a set becomes its master, and falls silent. Returns its connection.
fn lose_rocketmq_master(controller: &str) -> TcpStream {
    const APPLY_BROKER_ID: u32 = 1013;
    const REGISTER: u32 = 1003;
    const HEARTBEAT: u32 = 904;
    const ELECT_MASTER: u32 = 1002;
    let [address] = free_addresses();
    let mut stream = TcpStream::connect(controller).unwrap();
    let mut fields = json!({
        "clusterName": "C1", "brokerName": SET, "brokerId": "1", "appliedBrokerId": "1", "brokerAddr": address,
        "brokerAddress": address, "registerCheckCode": format!("{address};1"), "epoch": "0", "maxOffset": "0",
        "heartbeatTimeoutMills": "170000",
    });
    for code in [APPLY_BROKER_ID, REGISTER, HEARTBEAT, HEARTBEAT, ELECT_MASTER] {
        ask(&mut stream, &frame(code, &fields, "")).unwrap();
    }
    fields["heartbeatTimeoutMills"] = "1000".into();
    ask(&mut stream, &frame(HEARTBEAT, &fields, "")).unwrap();
    stream
}

#[test]
fn why_explains_a_partition_a_broker_set_a_lease_and_a_session_also_without_a_quorum() {
    let mut ensemble = Ensemble::start_with(3, SETTINGS).unwrap();
    let leader = ensemble.member(&ensemble.leader_known_by("m1").unwrap()).clone();
    wait_until_recording(&leader.admin);
    let (connection, session) = Connection::open(&leader.zookeeper, Session::default(), 1).unwrap();
    drop(connection);
    let session = format!("zookeeper/session/{:#x}", session.id);
    let lease = format!("etcd/lease/{}", grant_lease(&leader.etcd, "1"));
    let _living_brokers = lose_kafka_broker(&ensemble, &leader.kafka);
    let _silent_master = lose_rocketmq_master(&leader.rocketmq);

    let fenced = last_decision(&ensemble, "kafka/orders-0", "fenced");
    assert_has(&fenced, "subject", "broker/1");
    assert_has(&fenced, "cause", "refused");
    assert_has(&fenced, "evidence", "127.0.0.1:");
    let set = format!("rocketmq/{SET}");
    assert_has(&last_decision(&ensemble, &set, "lost its master"), "cause", "heartbeat");
    let expired = last_decision(&ensemble, &lease, "expired");
    assert_has(&expired, "cause", "keep-alive");
    assert_has(&expired, "evidence", "s earlier and received no renewal");
    assert_has(&last_decision(&ensemble, &session, "expired"), "cause", "timeout");
    // The lease and the session held nothing, so their ends are routine and not listed.
    let all = ["Decision of kafka", "Decision of rocketmq"];
    wait_for_words("why", || why(&ensemble, &[]).output, &all);
    let (_, diary) = get(&leader.admin, "/diary").unwrap();
    assert!(!diary.contains(SET) && !diary.contains("\"protocol\""), "decisions stay out of the diary: {diary}");

    // A follower alone still has the records, and says that it may lack newer ones.
    let follower = ensemble.members().iter().find(|member| member.name != leader.name).unwrap().clone();
    let page = format!("/zookeeper/why?of={}", session.strip_prefix("zookeeper/").unwrap());
    wait_for_words("the follower", || get(&follower.admin, &page).unwrap().1, &["\"is_current\":true"]);
    for member in ensemble.members().to_vec().iter().filter(|member| member.name != follower.name) {
        ensemble.kill(&member.name).unwrap();
    }
    for subject in ["kafka/orders-0", &set, &lease, &session] {
        wait_for_words(subject, || why(&ensemble, &[subject]).output, &["Cause: ", "Evidence: ", "may be outdated"]);
    }

    // After a restart it cannot apply its log, and must not conclude that an upgrade is open.
    ensemble.kill(&follower.name).unwrap();
    ensemble.restart(&follower.name).unwrap();
    wait_for_words("why", || why(&ensemble, &["etcd"]).output, &["may be outdated"]);
    let printed = why(&ensemble, &["etcd"]);
    assert!(!printed.output.contains("conclave upgrade status"), "{printed:?}");
    let (code, body) = get(&follower.admin, "/etcd/why?of=1").unwrap();
    assert!(code == 503 && body.contains("cannot know") && !body.contains("does not exist"), "{code}: {body}");
}

#[test]
fn why_explains_requests_of_clients_and_lists_the_forms_for_an_unknown_subject() {
    let ensemble = Ensemble::start_with(1, &["limits.decision_records=1"]).unwrap();
    let member = ensemble.member("m1");
    wait_until_recording(&member.admin);
    let revision = || {
        let read: Value =
            serde_json::from_str(&etcdctl(&member.etcd, &["get", "a", "-w", "json"], "").unwrap()).unwrap();
        read["header"]["revision"].as_u64().unwrap()
    };
    let [evicted, revoked] = [(); 2].map(|()| grant_lease(&member.etcd, "1000"));
    let before = revision();
    for lease in [&evicted, &revoked] {
        etcdctl(&member.etcd, &["lease", "revoke", lease], "").unwrap();
    }
    assert_eq!(revision(), before, "a record is no revision");
    assert_eq!(last_decision(&ensemble, &format!("etcd/lease/{revoked}"), "revoked")["is_routine"], true);

    let (mut connection, session) = Connection::open(&member.zookeeper, Session::default(), 40_000).unwrap();
    connection.ask(&Request::Close).unwrap();
    last_decision(&ensemble, &format!("zookeeper/session/{:#x}", session.id), "closed");

    let forms = ["etcd/lease/", "zookeeper/session/", "kafka/TOPIC-PARTITION", "rocketmq/SET"];
    let evicted = format!("etcd/lease/{evicted}");
    for (subject, error, forms) in [
        ("orders-0", "invalid subject", &forms[..]),
        ("etcd/no/such/form", "invalid subject", &forms[..1]),
        (&evicted, "limits.decision_records = 1", &forms[..1]),
        ("zookeeper/session/0x1", "unknown ", &forms[1..2]),
        ("kafka/orders-0", "unknown Kafka partition orders-0", &forms[2..3]),
        ("rocketmq/bset", "unknown RocketMQ broker set bset", &forms[3..]),
        ("rocketmq/\u{1b}[2J", "[2J", &forms[3..]),
    ] {
        wait_for_words(subject, || why(&ensemble, &[subject]).errors, &[&[error], forms].concat());
        let printed = why(&ensemble, &[subject]);
        assert!(!printed.success && !printed.errors.contains('\u{1b}'), "{printed:?}");
    }
    wait_for_words(
        "the route",
        || format!("{:?}", get(&member.admin, "/kafka/why?of=x").unwrap()),
        &["(404, ", forms[2]],
    );
    ensemble.stop().unwrap();
}
