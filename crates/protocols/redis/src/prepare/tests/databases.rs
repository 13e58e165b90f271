//! The databases 1 to 15, and the commands that replace or delete whole keys.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use prost::Message;
use resp::Value;

use super::{Bench, FIRST, words};
use crate::command::{self, Watch, Words};
use crate::tables::Database;

fn database(number: i64) -> Database {
    Database::new(number).unwrap()
}

impl Bench {
    fn ask_in(&mut self, number: i64, line: &str) -> Value {
        self.request(&command::single(database(number), words(line)))
    }
}

/// The kinds of requests that a leader without databases knows.
#[derive(Clone, PartialEq, Message)]
struct OlderCommand {
    #[prost(message, optional, tag = "1")]
    single: Option<Words>,
    #[prost(bytes = "bytes", optional, tag = "2")]
    exec: Option<Bytes>,
}

#[test]
fn an_older_leader_knows_exactly_the_requests_of_database_0() {
    let is_known = |request: Bytes| OlderCommand::decode(request).unwrap() != OlderCommand::default();
    let watching = |number| vec![Watch::new(database(number), "a".into(), 1)];
    assert!(
        is_known(command::single(FIRST, words("DEL a"))) && is_known(command::exec(FIRST, Vec::new(), watching(0)))
    );
    assert!(!is_known(command::single(database(1), words("DEL a"))));
    assert!(!is_known(command::exec(database(1), Vec::new(), Vec::new())));
    assert!(!is_known(command::exec(FIRST, Vec::new(), watching(1))));
}

#[test]
fn an_expiry_and_a_watch_concern_the_key_of_one_database() {
    let mut bench = Bench::new();
    for number in [0, 1, 10] {
        bench.ask_in(number, &format!("RPUSH a{}", " x".repeat(200)));
        bench.ask_in(number, "PEXPIRE a 1000");
    }
    let revision = bench.state.revision();
    bench.expire(database(1).get(&bench.state, b"a").unwrap().lease());
    bench.check_invariants();
    for (number, length) in [(0, 200), (1, 0), (2, 0), (10, 200)] {
        assert_eq!(bench.ask_in(number, "LLEN a"), Value::Integer(length));
        let watch = Watch::new(database(number), "a".into(), revision);
        assert_eq!(bench.request(&command::exec(FIRST, Vec::new(), vec![watch])) == Value::NullArray, number == 1);
    }
}

#[test]
fn a_renamed_key_keeps_its_lease_and_its_elements() {
    let mut bench = Bench::new();
    let push = |key| format!("RPUSH {key}{}", format!(" {key}").repeat(200));
    bench.run(&[&push("a"), &push("b"), "PEXPIRE a 1000", "PEXPIRE b 2000"]);
    let lease = bench.lease("a");
    assert!(bench.ask("RENAME a redisson_lock_token:a").is_error());
    bench.run(&["RENAME a b"]);
    bench.check_invariants();
    assert_eq!((bench.lease("b"), bench.integer("PTTL b"), bench.ask("LINDEX b 199")), (lease, 1000, Value::bulk("a")));
    bench.expire(lease);
    assert_eq!((bench.integer("DBSIZE"), bench.element_rows()), (0, 0));
}

#[test]
fn a_flush_or_an_intersection_beyond_the_limit_of_work_changes_nothing() {
    let mut bench = Bench::new();
    let pairs: String = (0..1000).map(|number| format!(" {number} {number}")).collect();
    bench.run(&[&format!("MSET{pairs}"), &format!("ZADD z{pairs}"), "ZADD s 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h"]);
    let before = bench.state.hash();
    bench.redis.limits.max_work = 1024;
    for line in ["FLUSHDB", "ZINTERSTORE y 2 z z", &format!("ZINTERSTORE y 201 missing{}", " s".repeat(200))] {
        assert!(bench.ask(line).as_error().unwrap().contains("redis.max_work"));
        assert_eq!(bench.state.hash(), before);
    }
}

#[test]
fn a_flush_deletes_10_000_locks_by_default() {
    let mut bench = Bench::new();
    for part in 0..2 {
        let script = format!("for i = 1, 5000 do redis.call('set', '{part}:' .. i, 'owner', 'px', 30000) end");
        assert_eq!(bench.eval(&script), Value::Null);
    }
    bench.run(&["FLUSHDB"]);
    assert_eq!((bench.integer("DBSIZE"), bench.state.lease_count()), (0, 0));
}

/// The scripts by which Symfony's Semaphore acquires, as their commands.
#[test]
fn a_semaphore_drops_the_weights_of_expired_holders_and_rewrites_no_other() {
    let mut bench = Bench::new();
    let holders =
        |score: fn(usize) -> usize| (0..4096).map(|holder| format!(" {} h{holder}", score(holder))).collect::<String>();
    bench.run(&[&format!("ZADD time{}", holders(|holder| holder)), &format!("ZADD weight{}", holders(|_| 2))]);
    let intersect = "ZINTERSTORE weight 2 weight time WEIGHTS 1 0";
    bench.run(&["EXPIRE weight 10"]);
    let (count, work) = state::Work::of(|| bench.integer(intersect));
    assert_eq!((count, bench.integer("TTL weight")), (4096, -1));
    assert!(work.bytes_written < 1000, "{work:?}");
    bench.run(&["ZREMRANGEBYSCORE time -inf 95"]);
    assert_eq!((bench.integer(intersect), bench.ask("ZSCORE weight h95")), (4000, Value::Null));
    assert_eq!(bench.integer("ZCOUNT weight 2 2"), 4000);
    bench.check_invariants();
}

const COMMANDS: &str = "SET a 1,SET db1:a 2 PX 1000,SET 0:a 3,INCR a,GET a,GET db1:a,DEL a l,RENAME a b,RENAME l a,PTTL b,LLEN l,\
    PEXPIRE l 500,LTRIM l 2 -1,BLPOP x l 0,KEYS *,KEYS db*,SCAN 0,SCAN 0 COUNT 1,SCAN 0 TYPE list,DBSIZE,FLUSHDB,PUSH";

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 32,
        rng_seed: RngSeed::Fixed(6379),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn each_database_answers_as_if_it_were_alone(script in vec((0..4_usize, select(Vec::from_iter(COMMANDS.split(',')))), 100)) {
        let mut together = Bench::new();
        let mut alone = [(); 4].map(|()| Bench::new());
        for (index, line) in script {
            let line = line.replace("PUSH", &format!("RPUSH l{}", " 0123456789".repeat(100)));
            prop_assert_eq!(together.ask_in([0, 1, 10, 15][index], &line), alone[index].ask(&line));
            together.check_invariants();
        }
    }
}
