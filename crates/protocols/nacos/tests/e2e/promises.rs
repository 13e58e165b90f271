//! The guarantee of Nacos's locks on three members, while the leader hands over.

use std::time::{Duration, Instant};

use crate::auth::lock;
use crate::{Client, Member, eventually};

#[tokio::test]
async fn no_lock_ends_before_its_duration_even_if_the_leader_hands_over() {
    let members = Member::three(&[]).await;
    members[0].take_over().await;
    let holder = Client::connect(&members[1], "lock").await;
    let rival = Client::connect(&members[2], "lock").await;

    // A new leader gives each lock two seconds, which would hide an early end of a shorter one.
    for (milliseconds, leader) in [(300, 0), (3_000, 1)] {
        let asked = Instant::now();
        assert_eq!(lock(&holder, "ACQUIRE", milliseconds).await["result"], true);
        members[leader].take_over().await;

        eventually("the lock is free", async || lock(&rival, "ACQUIRE", 600_000).await["result"] == true).await;
        let held = asked.elapsed();
        let duration = Duration::from_millis(milliseconds.cast_unsigned());
        assert!(held >= duration, "a lock of {duration:?} ended after {held:?}");
        assert_eq!(lock(&rival, "RELEASE", -1).await["result"], true);
    }
}
