//! Tests of a leader that stops, on links with a delay.

use std::time::Duration;

use bytes::Bytes;
use conclave_node::StreamId;
use test_kit::notes::{NOTES, protocols, small_limits};
use test_kit::{Cluster, within};

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_stops_fails_no_write_of_a_distant_member() {
    let mut cluster = Cluster::of(3).protocols(&protocols()).limits(small_limits());
    let _relays: Vec<_> = (0..3).map(|place| cluster.relay(place, Duration::from_millis(60))).collect();
    let mut members = cluster.start().await;
    let leader = members.remove(members.iter().position(test_kit::Member::is_leader).unwrap());

    // Some writes are always on their way.
    let mut pace = tokio::time::interval(Duration::from_millis(5));
    let mut writes = Vec::new();
    let mut stopped = leader.stop();
    loop {
        tokio::select! {
            biased;
            _ = &mut stopped, if writes.len() > 50 => break,
            _ = pace.tick() => {}
        }
        for member in &members {
            writes.push(member.handle().submit(NOTES, StreamId::NONE, Bytes::from_static(b"note")));
        }
    }

    for write in writes {
        assert_eq!(within(write).await.err(), None);
    }
    for member in members {
        member.stop().await;
    }
}
