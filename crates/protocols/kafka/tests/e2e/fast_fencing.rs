//! A dead broker is fenced at once. One that lives never is, whatever happens to its connections.

use conclave_kafka::FRONT_END;
use frontend::DecisionRecord;
use frontend::view::Page;
use kafka_protocol::messages::create_topics_request::CreatableReplicaAssignment;
use test_kit::{eventually, line_with};
use tokio::net::{TcpListener, TcpSocket};

use crate::client::{CLUSTER_ID, Client, Member, creation, registration};

/// No session ends during a test.
const LONG_SESSION: (&str, &str) = ("kafka.session_timeout", "10m");

/// Kills broker 2 while broker 1 lives. Returns the decision that fences it, its address, and the connection of broker 1.
async fn kill_second_broker(member: &Member) -> (DecisionRecord, String, Client) {
    let mut witness = member.connect().await;
    let mut killed = member.connect().await;
    // A bound port that does not listen refuses connections, and no other test can take it.
    let port = TcpSocket::new_v4().unwrap();
    port.bind(([127, 0, 0, 1], 0).into()).unwrap();
    witness.start_broker(1, member.address).await;
    killed.start_broker(2, port.local_addr().unwrap()).await;
    drop(killed);
    let mut fenced = eventually("broker 2 is fenced", async || {
        let explanation = (FRONT_END.explain)(&member.running.handle().view(), "broker/2").ok();
        explanation.filter(|explanation| explanation.answer[0].starts_with("Broker 2 is fenced"))
    })
    .await;
    (fenced.decisions.pop().unwrap(), port.local_addr().unwrap().to_string(), witness)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_without_connections_whose_port_refuses_is_fenced() {
    let member = Member::start(&[LONG_SESSION]).await;
    let (decision, address, _witness) = kill_second_broker(&member).await;
    assert!(decision.evidence.starts_with(&format!("{address} refused 3 connections in a row")), "{decision:?}");

    let view = member.running.view();
    assert_eq!(view.summary().count("fenced_brokers"), 1);
    let mut clients = Page::new(Vec::new(), 10);
    view.clients(&mut clients);
    let clients = serde_json::to_string(clients.items()).unwrap();
    assert!(clients.contains("User:ANONYMOUS") && clients.contains(r#""broker":1"#), "{clients}");
    assert!(!clients.contains(r#""broker":2"#), "{clients}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_in_sync_replica_keeps_its_session_if_an_unclean_election_would_follow() {
    let member = Member::start(&[LONG_SESSION, ("kafka.unclean_elections", "true")]).await;
    let mut behind = member.connect().await;
    let mut rejected = member.connect().await;
    let port = TcpSocket::new_v4().unwrap();
    port.bind(([127, 0, 0, 1], 0).into()).unwrap();
    rejected.start_broker(2, port.local_addr().unwrap()).await;
    // Broker 1 is still fenced when the topic is created, so it is out of sync.
    let epoch = behind.ask(&registration(CLUSTER_ID, 1, member.address), 4).await.broker_epoch;
    let mut request = creation("risky", -1);
    request.topics[0].replication_factor = -1;
    request.topics[0].assignments =
        vec![CreatableReplicaAssignment::default().with_broker_ids(vec![2.into(), 1.into()])];
    assert_eq!(behind.ask(&request, 7).await.topics[0].error_code, 0);
    assert!(!behind.heartbeat(1, epoch).await.is_fenced);
    drop(rejected);
    line_with(&["no other replica in sync is known to live", "risky-0"]).await;
    assert_eq!(member.running.view().summary().count("fenced_brokers"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_broker_is_fenced_at_once_only_if_a_replica_in_sync_shows_life() {
    for is_silent in [true, false] {
        let member = Member::start(&[LONG_SESSION]).await;
        let mut follower = member.connect().await;
        let mut killed = member.connect().await;
        let port = TcpSocket::new_v4().unwrap();
        port.bind(([127, 0, 0, 1], 0).into()).unwrap();
        follower.start_broker(1, member.address).await;
        killed.start_broker(2, port.local_addr().unwrap()).await;
        let mut request = creation("shared", -1);
        request.topics[0].replication_factor = -1;
        request.topics[0].assignments =
            vec![CreatableReplicaAssignment::default().with_broker_ids(vec![2.into(), 1.into()])];
        assert_eq!(killed.ask(&request, 7).await.topics[0].error_code, 0);
        let fenced = || member.running.view().summary().count("fenced_brokers");
        drop(killed);
        if is_silent {
            line_with(&["no other replica in sync is known to live", "shared-0"]).await;
            assert_eq!(fenced(), 0);
        } else {
            eventually("broker 2 is fenced", async || follower.fetch(1, 0).await.error_code == 0 && fenced() == 1)
                .await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_lives_is_not_fenced_when_it_loses_its_connections() {
    let member = Member::start(&[LONG_SESSION]).await;
    let mut witness = member.connect().await;
    let mut tried = member.connect().await;
    let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
    witness.start_broker(1, member.address).await;
    let epoch = tried.start_broker(2, port.local_addr().unwrap()).await;
    let before = witness.fetch(1, 0).await.high_watermark;
    drop(tried);
    // Its port is tried, and accepts.
    port.accept().await.unwrap();
    let mut back = member.connect().await;
    assert!(!back.heartbeat(2, epoch).await.is_fenced);
    assert_eq!(witness.fetch(1, 0).await.high_watermark, before, "nothing was decided");
}
