//! Lines of the member's log that operators look for.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::{CreateAclsRequest, DeleteTopicsRequest, TopicName};
use test_kit::line_with;

use crate::client::{Member, creation};
use crate::login::plain;

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_is_fenced_by_its_session_has_a_line() {
    let member = Member::start(&[("kafka.session_timeout", "500ms")]).await;
    let mut silent = member.connect().await;
    silent.start_broker(77, member.address).await;
    line_with(&["broker fenced: no heartbeat within kafka.session_timeout", "broker=77"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_topic_and_a_denied_request_have_lines_with_the_principal() {
    let supers = ("kafka.super_users", "User:ANONYMOUS;User:root");
    let member = Member::start(&[("kafka.authorization", "true"), supers, ("kafka.session_timeout", "10m")]).await;
    let mut broker = member.connect().await;
    broker.start_broker(1, member.address).await;
    assert_eq!(broker.ask(&creation("ledger", 1), 7).await.topics[0].error_code, 0);
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![TopicName("ledger".into())]);
    assert_eq!(broker.forward("eve", &deletion, 5).await.unwrap().responses[0].error_code, 29);
    line_with(&["request denied by ACLs: Delete on topic \"ledger\"", "User:eve", "::1", "DeleteTopics"]).await;
    assert_eq!(broker.forward("root", &deletion, 5).await.unwrap().responses[0].error_code, 0);
    line_with(&["topic deleted", "ledger", "User:root"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_with_keys_that_the_metadata_contradicts_has_warnings() {
    let folder = tempfile::tempdir().unwrap();
    let users = folder.path().join("users");
    std::fs::write(&users, "guest:guest\n").unwrap();
    let member = Member::start(&[("kafka.authorization", "true"), ("kafka.super_users", "User:ANONYMOUS")]).await;
    let mut admin = member.connect().await;
    admin.fetch(1, 0).await;
    let entry = AclCreation::default()
        .with_resource_type(2)
        .with_resource_name("ledger".into())
        .with_resource_pattern_type(3)
        .with_principal("User:*".into())
        .with_host("*".into())
        .with_operation(2)
        .with_permission_type(2);
    assert_eq!(admin.ask(&CreateAclsRequest::default().with_creations(vec![entry]), 3).await.results[0].error_code, 0);

    let member = member.restart(&[("kafka.authorization", "false"), ("kafka.min_in_sync_replicas", "3")]).await;
    line_with(&["WARN", "has ACLs, but kafka.authorization = false"]).await;
    line_with(&["WARN", "kafka.min_in_sync_replicas = 3 does not apply"]).await;

    let member = member.restart(&[("kafka.sasl_users", users.to_str().unwrap())]).await;
    line_with(&["WARN", "has ACLs, but kafka.authorization is not set", "can act as a broker"]).await;
    let mut guest = member.connect().await;
    plain(&mut guest, "guest", "guest").await.unwrap();
    assert_eq!(guest.forward("root", &creation("mine", 1), 7).await.err(), Some(31), "only brokers forward");
    line_with(&["request denied by ACLs: ClusterAction", "kafka.super_users", "User:guest"]).await;
}
