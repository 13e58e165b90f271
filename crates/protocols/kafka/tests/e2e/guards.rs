//! Guards of the port and of the active controller: quotas, users of certificates, and keys that are checked together.

use conclave_kafka::FRONT_END;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::{AlterClientQuotasRequest, ApiVersionsRequest};
use test_kit::{Authority, eventually, patient_limits};
use tls::{ClientCertificates, MutualTls};
use tokio::task::JoinSet;

use crate::client::{CLUSTER_ID, Member, creation, fetch};

#[tokio::test(flavor = "multi_thread")]
async fn the_mutation_quota_holds_over_requests_at_the_same_time() {
    let member = Member::start(&[("kafka.session_timeout", "10m")]).await;
    let mut broker = member.connect().await;
    broker.start_broker(1, member.address).await;
    let user = EntityData::default().with_entity_type("user".into()).with_entity_name(Some("ada".into()));
    let rate = OpData::default().with_key("controller_mutation_rate".into()).with_value(0.001);
    let entry = EntryData::default().with_entity(vec![user]).with_ops(vec![rate]);
    let set = broker.ask(&AlterClientQuotasRequest::default().with_entries(vec![entry]), 1).await;
    assert_eq!(set.entries[0].error_code, 0);
    let mut asking = JoinSet::new();
    for topic in ["a", "b", "c"] {
        let mut other = member.connect().await;
        asking.spawn(async move { other.forward("ada", &creation(topic, 30), 7).await.unwrap() });
    }
    let answers = asking.join_all().await;
    let mut outcomes: Vec<_> =
        answers.iter().map(|answer| (answer.topics[0].error_code, answer.throttle_time_ms > 0)).collect();
    outcomes.sort_unstable();
    assert_eq!(outcomes, [(0, false), (89, true), (89, true)]);
    assert_eq!(broker.forward("bob", &creation("d", 30), 7).await.unwrap().topics[0].error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_beyond_the_quota_of_bytes_is_refused_with_a_message() {
    let limits = node::Limits { quota_hard_bytes: 20_000, ..patient_limits() };
    let member = Member::limited(&[("kafka.session_timeout", "10m")], limits).await;
    let mut broker = member.connect().await;
    broker.start_broker(1, member.address).await;
    let refused = broker.forward("ada", &creation("large", 500), 7).await.unwrap().topics.remove(0);
    let message = refused.error_message.unwrap();
    assert!(refused.error_code == -1 && message.contains("quota.hard_bytes = 20000. Bytes by protocol: "), "{message}");
    assert_eq!(broker.forward("ada", &creation("small", 1), 7).await.unwrap().topics[0].error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quiet_log_gets_records_if_the_key_asks_for_them() {
    let member = Member::start(&[("kafka.idle_interval", "10ms")]).await;
    let mut client = member.connect().await;
    let first = client.fetch(1, 0).await.high_watermark;
    eventually("three more records", async || client.fetch(1, 0).await.high_watermark >= first + 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_has_no_more_connections_than_its_limit() {
    let member = Member::start(&[("kafka.connections_per_address", "1")]).await;
    let mut first = member.connect().await;
    first.ask(&ApiVersionsRequest::default(), 4).await;
    assert_eq!(member.connect().await.receive().await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn rules_map_the_subject_of_a_certificate_to_its_user() {
    let authority = Authority::default();
    let file = |name: &str| authority.file(name);
    authority.sign("member", "127.0.0.1", None);
    let member = Member::start(&[
        ("kafka.tls_certificate", &file("member.pem")),
        ("kafka.tls_key", &file("member.key")),
        ("kafka.tls_client_authorities", &file("authority.pem")),
        ("kafka.tls_principal_rules", r"RULE:^CN=(\w+)-\d$/$1/L"),
        ("kafka.authorization", "true"),
        ("kafka.super_users", "User:broker"),
    ])
    .await;
    let holder = |name: &str| {
        let [certificate, key] = authority.sign(name, "127.0.0.1", None).map(Into::into);
        let client_authorities = Some(file("authority.pem").into());
        let clients = ClientCertificates::Required;
        MutualTls::new(tls::Settings {
            certificate,
            key,
            client_authorities,
            clients,
            application_protocols: Vec::new(),
        })
        .unwrap()
    };
    let request = fetch(CLUSTER_ID, 1, 0, 0);
    assert_eq!(member.connect_as(&holder("Broker-1")).await.ask(&request, 17).await.error_code, 0);
    assert_eq!(member.connect_as(&holder("guest-1")).await.ask(&request, 17).await.error_code, 31);
    assert_eq!(member.connect_as(&holder("stranger")).await.receive().await, None, "no rule matches");
}

#[test]
fn keys_and_their_files_are_checked_before_the_start() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("wrong"), "user=password\n").unwrap();
    for (key, value, problem) in [
        ("kafka.sasl_users", "wrong", "line 1 is invalid"),
        ("kafka.first_scram_users", "missing", "cannot read the file"),
        ("kafka.sasl_mechanisms", "PLAIN", "requires kafka.sasl_users"),
        ("kafka.tls_principal_rules", "RULE:a", "is invalid"),
        ("kafka.group_limits", "size=1", "is unknown"),
    ] {
        let mut settings = (FRONT_END.settings)();
        settings.read(key, value).unwrap();
        let found = [settings.check(), settings.check_files(folder.path())].concat();
        assert!(found.first().is_some_and(|found| found.contains(key) && found.contains(problem)), "{found:?}");
    }
}
