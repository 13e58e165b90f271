//! Leases of keys, and the answers about their remaining time.

use std::cell::RefCell;

use node::Protocol as _;
use resp::Value;
use state::{LeaseClock, LeaseId, State};

use super::{Bench, CONTEXT, FIRST, words};
use crate::command;
use crate::prepare::read;
use crate::tables::{DECISIONS, Data};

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

/// A long script goes on in the background, where no clock tells that a key is overdue.
#[test]
fn a_script_shows_its_keys_to_the_leaders_clock_before_it_uses_them() {
    #[derive(Default)]
    struct Asked(RefCell<Vec<LeaseId>>);

    impl LeaseClock for Asked {
        fn remaining_milliseconds(&self, _: &State, lease: LeaseId) -> Option<u64> {
            self.0.borrow_mut().push(lease);
            None
        }
    }

    let mut bench = Bench::new();
    bench.run(&["SET named 1 PX 20", "SET other 1 PX 20"]);
    let named = bench.lease("named");

    let asked = Asked::default();
    let mut transaction = bench.state.begin(bench.now);
    transaction.set_lease_clock(&asked);
    let reply =
        bench.redis.prepare(&CONTEXT, &mut transaction, &command::single(FIRST, words("EVAL return(7) 1 named")));
    drop(transaction.finish());
    assert_eq!(command::reply(&reply), Value::Integer(7));
    assert_eq!(*asked.0.borrow(), [named]);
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

#[test]
fn only_an_absolute_time_is_a_fixed_end_and_only_after_the_upgrade() {
    let mut bench = Bench::new();
    for (lines, is_fixed) in [
        (&["SET a 1 PXAT 2000000"][..], true),
        (&["INCR a", "RENAME a b", "RENAME b a", "SET a 2 KEEPTTL"], true),
        (&["PEXPIRE a 1000000"], false),
        (&["GETEX a EXAT 2000"], true),
        (&["DEL a", "RPUSH a 1", "EXPIREAT a 2000", "RPUSH a 2"], true),
    ] {
        bench.run(lines);
        assert_eq!(bench.redis.fixed_end(&bench.state, bench.lease("a")), is_fixed.then_some(2_000_000), "{lines:?}");
        assert_eq!(bench.integer("PTTL a"), 1_000_000);
    }

    bench.decide(|redis, transaction| {
        transaction.set_peer_protocol(11);
        redis.prepare(&CONTEXT, transaction, &command::single(FIRST, words("SET a v PXAT 2000000")))
    });
    assert_eq!(FIRST.get(&bench.state, b"a").unwrap().value(), Data::String(b"v").encode(Some(2_000_000)));
}

#[test]
fn the_clock_of_a_follower_ends_no_key_but_asks_the_leader() {
    let mut bench = Bench::new();
    bench.run(&["SET a v PX 200"]);
    let read = |after: u64| read(&bench.follower, &bench.redis.limits, FIRST, &words("GET a"), bench.now + after);
    assert_eq!([read(199), read(200)], [Some(Value::bulk("v")), None]);
}

#[test]
fn an_old_member_gets_no_reply_with_an_unsupported_name() {
    let mut bench = Bench::new();
    let request = command::single(FIRST, words("EVAL cjson.encode(1) 0"));
    for (version, expected) in [(11, None), (12, Some("cjson"))] {
        let reply = bench.decide(|redis, transaction| {
            transaction.set_peer_protocol(version);
            redis.prepare(&CONTEXT, transaction, &request)
        });
        assert_eq!(command::split_unsupported(&reply).map(|(name, _)| name), expected);
        assert_eq!(Value::from_bytes(&reply).is_ok(), version == 11);
    }
}
