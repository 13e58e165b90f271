//! Large requests, the memory that connections hold, and their deadlines.

use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use kafka_protocol::messages::{AlterPartitionRequest, ApiVersionsRequest};
use kafka_protocol::protocol::Message as _;
use test_kit::{eventually, within};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::client::{Member, creation};

#[tokio::test(flavor = "multi_thread")]
async fn changes_of_in_sync_sets_may_be_larger_than_other_requests() {
    let member = Member::start(&[("kafka.max_request_bytes", "64KiB"), ("kafka.session_timeout", "10m")]).await;
    let mut broker = member.connect().await;
    let epoch = broker.start_broker(1, member.address).await;
    let topic_id = broker.ask(&creation("orders", 3), 7).await.topics[0].topic_id;
    for version in AlterPartitionRequest::VERSIONS.min..=AlterPartitionRequest::VERSIONS.max {
        let change = |index| match PartitionData::default().with_partition_index(index) {
            change if version < 3 => change.with_new_isr(vec![1.into()]),
            change => change.with_new_isr_with_epochs(vec![
                BrokerState::default().with_broker_id(1.into()).with_broker_epoch(epoch),
            ]),
        };
        let topic = TopicData::default().with_topic_id(topic_id).with_partitions((0..4000).map(change).collect());
        let request = AlterPartitionRequest::default().with_broker_id(1.into()).with_topics(vec![topic; 2]);
        let answer = broker.ask(&request.clone().with_broker_epoch(epoch), version).await;
        let results = answer.topics.iter().flat_map(|topic| &topic.partitions);
        let expected = (0..4000).chain(0..4000).map(|index| (index, if index < 3 { 0 } else { 3 }));
        assert!(results.map(|result| (result.partition_index, result.error_code)).eq(expected));
        assert!(answer.topics.iter().all(|topic| topic.topic_id == topic_id));
        assert_eq!(broker.ask(&request.with_broker_epoch(epoch + 1), version).await.error_code, 77);
    }
}

/// A connection that has sent the beginning of a CreateTopics of 2 MiB.
async fn half_sent(member: &Member, bytes: usize) -> TcpStream {
    let mut socket = TcpStream::connect(member.address).await.unwrap();
    socket.write_all(&[0, 0x20, 0, 0, 0, 19, 0, 7][..bytes]).await.unwrap();
    socket
}

#[tokio::test(flavor = "multi_thread")]
async fn a_half_sent_request_ends_its_connection() {
    let member = Member::start(&[("kafka.receive_timeout", "100ms")]).await;
    for bytes in [1, 5, 8] {
        let mut socket = half_sent(&member, bytes).await;
        assert_eq!(within(socket.read(&mut [0])).await.unwrap(), 0);
        assert!(bytes == 8 || member.running.handle().limit_refusals().is_empty(), "a port scanner counts");
    }
    let is_noted = async || {
        within(half_sent(&member, 8).await.read(&mut [0])).await.unwrap();
        member.running.handle().limit_refusals().iter().any(|refusal| refusal.limit == "kafka.receive_timeout")
    };
    test_kit::eventually("the refusal is noted", is_noted).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn half_sent_requests_stay_within_the_budget_and_heartbeats_pass() {
    let member = Member::start(&[("kafka.receive_timeout", "1h"), ("kafka.session_timeout", "10m")]).await;
    let mut broker = member.connect().await;
    let epoch = broker.start_broker(1, member.address).await;
    let mut sockets = Vec::new();
    for _ in 0..100 {
        sockets.push(half_sent(&member, 8).await);
    }
    // The common part and the protocol's reserve hold 54 of them.
    let used = member.wait_for_memory(|used| used.waits >= 46 && used.bytes >= 100 << 20).await;
    assert!(used.bytes <= 109 << 20, "{used:?}");
    assert_eq!(broker.heartbeat(1, epoch).await.error_code, 0);
    assert!(!member.connect().await.ask(&ApiVersionsRequest::default(), 4).await.api_keys.is_empty());
    drop(sockets);
    member.wait_for_memory(|used| used.bytes == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_by_limits_are_reported() {
    let member = Member::start(&[("kafka.max_request_bytes", "64KiB"), ("kafka.session_timeout", "10m")]).await;
    let is_reported =
        |limit: &str| member.running.handle().limit_refusals().iter().any(|one| one.limit.contains(limit));
    let mut broker = member.connect().await;
    broker.start_broker(1, member.address).await;
    assert_eq!(broker.ask(&creation("wide", 10_001), 7).await.topics[0].error_code, 44);
    assert!(is_reported("the items of a request"));
    let _socket = half_sent(&member, 8).await;
    eventually("the key is reported", async || is_reported("kafka.max_request_bytes")).await;
}
