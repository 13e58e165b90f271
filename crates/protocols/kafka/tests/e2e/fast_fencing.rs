//! A dead broker is fenced at once. One that lives never is, whatever happens to its connections.

use std::time::Duration;

use tokio::net::TcpListener;
use tokio::time::sleep;

use crate::client::{Client, Member};

/// No session ends during a test.
const LONG_SESSION: (&str, &str) = ("kafka.session_timeout", "10m");

/// Two brokers on ports of this process: the second one, which is tried, and its port.
async fn brokers(member: &Member) -> (Client, Client, TcpListener, i64) {
    let (mut witness, mut tried) = (member.connect().await, member.connect().await);
    let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
    witness.start_broker(1, member.address).await;
    let epoch = tried.start_broker(2, port.local_addr().unwrap()).await;
    (witness, tried, port, epoch)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_without_connections_whose_port_refuses_is_fenced() {
    let member = Member::start(&[LONG_SESSION]).await;
    let (mut witness, tried, port, _) = brokers(&member).await;
    let before = witness.fetch(1, 0).await.high_watermark;
    drop((tried, port));
    // The log grows by the fencing, and by nothing else.
    while witness.fetch(1, 0).await.high_watermark == before {
        sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broker_that_lives_is_not_fenced_when_it_loses_its_connections() {
    let member = Member::start(&[LONG_SESSION]).await;
    let (mut witness, tried, port, epoch) = brokers(&member).await;
    let before = witness.fetch(1, 0).await.high_watermark;
    drop(tried);
    // Its port is tried, and accepts.
    port.accept().await.unwrap();
    let mut back = member.connect().await;
    assert!(!back.heartbeat(2, epoch).await.is_fenced);
    assert_eq!(witness.fetch(1, 0).await.high_watermark, before, "nothing was decided");
}
