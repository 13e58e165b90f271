//! The move from a running Redis Sentinel to the members.

use std::time::Duration;

use conclave_e2e::redis::{Client, ReplicaSet, Reply, debian_server};
use test_kit::wait_until;

use super::{NAME, start_members, tell, wait_for_failover, wait_for_field};

#[test]
fn members_only_follow_a_running_sentinel_and_take_over_when_it_stops() {
    let (_ensemble, member) = start_members(1, &[]);
    let mut set = ReplicaSet::start(&debian_server(), NAME, 2).unwrap();
    // Several Sentinels can split their vote. This one acts only when it is told to.
    let mut sentinel = set.start_sentinels(&debian_server(), 1, Duration::from_secs(600)).unwrap().remove(0);
    set.monitor(&member).unwrap();
    wait_for_field(&member, "conclave-mode", "following");
    let refusal = Client::connect(&member).unwrap().call(&["SENTINEL", "FAILOVER", NAME]).unwrap();
    assert!(matches!(refusal, Reply::Error(_)), "{refusal:?}");

    set.servers[0].kill();
    wait_for_field(&member, "flags", "s_down,o_down,master,disconnected");
    for replica in set.running() {
        assert!(replica.info("cmdstat_slaveof").is_err(), "{} got SLAVEOF", replica.address());
    }
    wait_until("a failover of the Sentinel", || sentinel.client()?.ok(&["SENTINEL", "FAILOVER", NAME]));
    let second = wait_for_failover(&set, &member, 0);
    assert_eq!(set.master_at(sentinel.address()).unwrap(), second);
    assert_eq!(tell(sentinel.address(), "SENTINELS", &[]).list(), [], "the Sentinel counts the member as its peer");

    sentinel.kill();
    wait_for_field(&member, "conclave-mode", "active");
    set.servers[second].kill();
    assert_eq!(wait_for_failover(&set, &member, second), 3 - second);
}
