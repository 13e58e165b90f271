//! The guarantees of Redis locks on three members, while the leader hands over or one member is behind.

use std::time::{Duration, Instant};

use resp::Value;

use crate::eventually;
use crate::member::{Member, cluster};

#[tokio::test]
async fn a_member_that_is_behind_reads_no_old_key() {
    let (members, lag) = cluster(3, &[]).start_with_lag().await;
    let [leader, _other, follower] = members.map(Member::new);
    let mut writer = leader.client().await;
    let mut reader = follower.client().await;

    for (change, read, expected) in [
        ("SET job first", "GET job", Value::bulk("first")),
        ("DEL job", "EXISTS job", Value::Integer(0)),
        ("SET job second", "SETNX job third", Value::Integer(0)),
    ] {
        lag.hold();
        writer.line(change).await;
        assert_eq!(lag.release_during(reader.line(read)).await, expected, "{read} after {change}");
    }
}

#[tokio::test]
async fn no_key_ends_before_its_ttl_even_if_the_leader_hands_over() {
    let members = Member::three(&[]).await;
    members[0].take_over().await;
    let mut holder = members[1].client().await;
    let mut rival = members[2].client().await;

    // A new leader gives each key two seconds, which would hide an early end of a shorter TTL.
    for (milliseconds, leader) in [(1, 0), (50, 0), (300, 0), (3_000, 1)] {
        let asked = Instant::now();
        assert_eq!(holder.line(&format!("SET job holder PX {milliseconds}")).await, Value::ok());
        members[leader].take_over().await;

        eventually("the lock is free", async || rival.line("SET job rival NX").await == Value::ok()).await;
        let held = asked.elapsed();
        assert!(held >= Duration::from_millis(milliseconds), "a lock of {milliseconds} ms ended after {held:?}");
    }
}
