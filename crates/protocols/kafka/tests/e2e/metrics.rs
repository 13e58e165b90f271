//! The metrics that the usual alerts for Kafka's controllers read.

use frontend::MetricsPage;
use kafka_protocol::messages::BrokerHeartbeatRequest;
use kafka_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use test_kit::{eventually, line_with};

use crate::client::{CLUSTER_ID, Member, creation, registration};

const UNCLEAN: &str = "controllerstats_uncleanleaderelections_total";

fn shows(member: &Member, name: &str, value: u64) -> bool {
    let mut page = MetricsPage::default();
    member.running.view().metrics(&mut page);
    page.into_text().contains(&format!("\nkafka_controller_{name} {value}\n"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_without_brokers_raises_no_alert() {
    let member = Member::start(&[]).await;
    for (name, value) in [("activecontrollercount", 1), ("metadataerrorcount", 0), ("lastappliedrecordlagms", 0)] {
        eventually(name, async || shows(&member, &format!("kafkacontroller_{name}"), value)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unclean_election_is_counted_and_logged() {
    let member = Member::start(&[("kafka.session_timeout", "10m"), ("kafka.unclean_elections", "true")]).await;
    let mut leading = member.connect().await;
    let leading_epoch = leading.start_broker(2, member.address).await;
    // Broker 1 is still fenced when the topic is created, so it is out of sync.
    let mut behind = member.connect().await;
    let epoch = behind.ask(&registration(CLUSTER_ID, 1, member.address), 4).await.broker_epoch;
    let mut request = creation("lossy", -1);
    request.topics[0].replication_factor = -1;
    request.topics[0].assignments =
        vec![CreatableReplicaAssignment::default().with_broker_ids(vec![2.into(), 1.into()])];
    assert_eq!(behind.ask(&request, 7).await.topics[0].error_code, 0);
    assert!(!behind.heartbeat(1, epoch).await.is_fenced);
    assert!(shows(&member, UNCLEAN, 0));

    let heartbeat = BrokerHeartbeatRequest::default().with_broker_id(2.into()).with_broker_epoch(leading_epoch);
    assert!(leading.ask(&heartbeat.with_want_fence(true), 1).await.is_fenced);
    line_with(&["unclean leader election", "lossy-0", "broker=1"]).await;
    assert!(shows(&member, UNCLEAN, 1));
}
