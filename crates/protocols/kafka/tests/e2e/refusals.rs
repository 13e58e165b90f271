//! Refusals: by the protocol's own codes, and without harm to others.

use kafka_protocol::messages::{ApiVersionsRequest, BrokerRegistrationResponse, DescribeClusterRequest};

use crate::client::{CLUSTER_ID, Member, fetch, registration};

#[tokio::test(flavor = "multi_thread")]
async fn garbage_ends_its_own_connection_only() {
    let member = Member::start(&[("kafka.max_request_bytes", "64KiB")]).await;
    let mut bystander = member.connect().await;
    let frames: [&[u8]; 6] = [
        b"",
        b"\0",
        &[0xff; 64],
        // Produce, which no controller serves.
        &[0, 0, 0, 9, 0, 0, 0, 1, 0xff, 0xff, 0],
        // CreateTopics with 2^31 - 1 topics.
        &[0, 19, 0, 2, 0, 0, 0, 1, 0xff, 0xff, 0x7f, 0xff, 0xff, 0xff],
        &[0; 65 * 1024],
    ];
    for frame in frames {
        let mut client = member.connect().await;
        client.send(frame).await;
        assert_eq!(client.receive().await, None, "{:?}", &frame[..frame.len().min(20)]);
        assert!(!bystander.ask(&ApiVersionsRequest::default(), 4).await.api_keys.is_empty());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn newer_clients_are_told_the_versions() {
    let member = Member::start(&[]).await;
    let mut client = member.connect().await;
    client.send(&[0, 18, 0, 9, 0, 0, 0, 7]).await;
    let answer = client.receive().await.unwrap();
    // Correlation ID and code 35, in version 0.
    assert_eq!(answer[..6], [0, 0, 0, 7, 0, 35]);
    assert!(!client.ask(&ApiVersionsRequest::default(), 0).await.api_keys.is_empty(), "the connection stays");
}

#[tokio::test(flavor = "multi_thread")]
async fn older_clients_are_told_no_feature_from_level_zero() {
    let member = Member::start(&[]).await;
    let mut client = member.connect().await;
    let old = client.ask(&ApiVersionsRequest::default(), 3).await.supported_features;
    assert_eq!(old.iter().map(|feature| &*feature.name).collect::<Vec<_>>(), ["metadata.version"]);
    let new = client.ask(&ApiVersionsRequest::default(), 4).await.supported_features;
    assert!(new.iter().any(|feature| *feature.name == *"kraft.version" && feature.min_version == 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn brokers_of_another_cluster_are_refused() {
    let member = Member::start(&[]).await;
    let mut client = member.connect().await;
    let first = client.fetch(1, 0).await;
    assert!(first.high_watermark > 0 && !first.records.unwrap().is_empty());
    let other = "AAAAAAAAAAAAAAAAAAAAAA";
    assert_eq!(client.ask(&fetch(other, 1, 0, 0), 17).await.error_code, 104);
    let address = member.address;
    let refused: BrokerRegistrationResponse = client.ask(&registration(other, 1, address), 4).await;
    assert_eq!(refused.error_code, 104);
    let mut old = registration(CLUSTER_ID, 1, address);
    old.features[0].max_supported_version = 20;
    let refused: BrokerRegistrationResponse = client.ask(&old, 4).await;
    assert_eq!(refused.error_code, 35, "a broker that does not know the finalized metadata.version");
    assert_eq!(client.ask(&registration(CLUSTER_ID, 1, address), 4).await.error_code, 0);
    // Tools ask brokers for brokers, and controllers for controllers.
    let refused = client.ask(&DescribeClusterRequest::default().with_endpoint_type(1), 2).await;
    assert_eq!(refused.error_code, 114);
    let described = client.ask(&DescribeClusterRequest::default().with_endpoint_type(2), 2).await;
    assert_eq!((&*described.cluster_id, described.controller_id.0, described.brokers.len()), (CLUSTER_ID, 3001, 1));
}
