//! Leases of keys, and the answers about their remaining time.

use resp::Value;

use super::Bench;
use crate::tables::DECISIONS;

#[test]
fn only_the_lease_ends_a_key_and_an_overdue_key_makes_no_waiter_spin() {
    let mut bench = Bench::new();
    bench.run(&["SET job secret NX PX 30000"]);
    bench.now += 10_400;
    assert_eq!((bench.integer("PTTL job"), bench.integer("TTL job")), (19_600, 20));
    bench.now += 86_400_000;
    assert_eq!((bench.integer("PTTL job"), bench.ask("SET job next NX")), (50, Value::Null));
    bench.expire(bench.lease("job"));
    assert_eq!((bench.integer("PTTL job"), bench.state.bytes()), (-2, Bench::new().state.bytes()));
    let records: Vec<String> = DECISIONS.about(&bench.state, "job").iter().map(ToString::to_string).collect();
    assert_eq!(
        records,
        ["job expired. Cause: no renewal or deletion within the TTL. Evidence: type string, TTL 30000 ms"]
    );
}

#[test]
fn a_clock_that_was_set_back_promises_no_more_than_the_lease() {
    let mut bench = Bench::new();
    bench.run(&["SET job me PX 30000"]);
    bench.now -= 500_000;
    assert_eq!(bench.integer("PTTL job"), 30_000);
}

#[test]
fn a_renewal_grants_the_lease_anew_and_other_writes_leave_it_running() {
    let mut bench = Bench::new();
    bench.run(&["HSET job me 1", "PEXPIRE job 300000"]);
    let lease = bench.lease("job");
    bench.decide(|_, transaction| transaction.checkpoint(lease, 100_000));
    bench.run(&["HINCRBY job me 1"]);
    assert_eq!(bench.state.lease(lease).unwrap().remaining_milliseconds, 100_000);
    bench.run(&["PEXPIRE job 400000"]);
    assert_eq!((bench.lease("job"), bench.state.lease(lease).unwrap().remaining_milliseconds), (lease, 400_000));
}

#[test]
fn the_lease_of_an_earlier_holder_ends_with_its_ttl_or_its_key() {
    for end in ["DEL job", "SET job 2", "PERSIST job", "GETSET job 2", "PEXPIRE job 0", "SET job 2 EXAT 1"] {
        let mut bench = Bench::new();
        bench.run(&["SET job 1 PX 1000", "INCR job", "SET job 3 KEEPTTL"]);
        assert_eq!(bench.integer("PTTL job"), 1000);
        bench.run(&[end]);
        assert_eq!(bench.state.lease_count(), 0, "{end}");
        bench.check_invariants();
    }
}

#[test]
fn each_key_of_one_script_gets_a_lease_of_its_own() {
    let mut bench = Bench::new();
    assert_eq!(bench.eval("for i = 1, 200 do redis.call('set', 'k' .. i, 'v', 'px', i) end"), Value::Null);
    bench.expire(bench.lease("k7"));
    assert_eq!((bench.integer("DBSIZE"), bench.integer("PTTL k8")), (199, 8));
    bench.check_invariants();
}

#[test]
fn absolute_times_count_from_the_clock_of_the_leader() {
    let mut bench = Bench::new();
    bench.now = 1_000_250;
    bench.run(&["SET a v EXAT 1002", "SET b v", "PEXPIREAT b 1000251"]);
    let ttl = |key| bench.state.lease(bench.lease(key)).unwrap().ttl_milliseconds;
    assert_eq!((ttl("a"), ttl("b")), (1750, 1));
    assert_eq!(bench.ask("TIME"), Value::bulks(["1000", "250000"]));
}
