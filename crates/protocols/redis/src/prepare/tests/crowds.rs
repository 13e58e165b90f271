//! Locks with many waiters, readers or permits. The scripts make the calls that Redisson's scripts make.

use bytes::Bytes;
use node::Protocol as _;
use resp::Value;
use state::Work;

use super::{Bench, CONTEXT, FIRST, words};
use crate::command;
use crate::tables::KEYS;

/// The default limit of elements.
const MOST: usize = 4096;

const SERVE: &str = "
    redis.call('zrem', 'timeouts', redis.call('lpop', 'queue'))
    for _, waiter in ipairs(redis.call('zrange', 'timeouts', 0, -1)) do
        redis.call('zincrby', 'timeouts', -tonumber('300000'), waiter)
    end";

const ENQUEUE: &str = "
    local last = redis.call('zscore', 'timeouts', redis.call('lindex', 'queue', -1))
    redis.call('zadd', 'timeouts', last + 300000, 'newcomer')
    redis.call('rpush', 'queue', 'newcomer')";

/// A name like that of Redisson's threads.
fn thread(number: usize) -> String {
    format!("01234567-89ab-cdef-0123-456789abcdef:{number:09}")
}

/// A command with arguments for each of `count` threads.
fn for_threads(start: &str, count: usize, arguments: impl Fn(&str) -> String) -> String {
    (0..count).fold(start.to_owned(), |line, number| line + " " + &arguments(&thread(number)))
}

fn eval(script: &str) -> Bytes {
    command::single(FIRST, vec!["EVAL".into(), script.to_owned().into(), "0".into()])
}

fn fair_lock(mut bench: Bench, waiters: usize) -> Bench {
    bench.run(&[
        &for_threads("RPUSH queue", waiters, str::to_owned),
        &for_threads("ZADD timeouts", waiters, |waiter| format!("1798000000123 {waiter}")),
    ]);
    bench
}

/// The work of a script, the bytes that it writes, and its changes in the history.
fn costs(bench: &mut Bench, script: &str) -> (u64, u64, usize) {
    let first = bench.state.revision() + 1;
    let (reply, work) =
        bench.decide(|redis, transaction| Work::of(|| redis.prepare(&CONTEXT, transaction, &eval(script))));
    assert_eq!(command::reply(&reply), Value::Null);
    (work.cost(), work.bytes_written, bench.state.changes_of(KEYS, first).unwrap().count())
}

#[test]
fn a_new_waiter_costs_the_same_in_any_queue_and_a_turn_grows_with_its_length() {
    for waiters in [40, 1000] {
        let mut bench = fair_lock(Bench::new(), waiters);
        let (work, bytes, changes) = costs(&mut bench, ENQUEUE);
        assert!(work < 150 && bytes < 600 && changes == 2, "{waiters}: {work} {bytes} {changes}");
        let (work, bytes, changes) = costs(&mut bench, SERVE);
        let waiters = waiters as u64;
        assert!(work < 28 * waiters && bytes < 220 * waiters && changes == 2, "{waiters}: {work} {bytes} {changes}");
    }
}

#[test]
fn a_fair_lock_with_the_most_waiters_serves_them_and_drops_them() {
    let drop_all = "while true do
        local waiter = redis.call('lindex', 'queue', 0)
        if not waiter or not tonumber(redis.call('zscore', 'timeouts', waiter)) then return redis.call('dbsize') end
        redis.call('zrem', 'timeouts', waiter)
        redis.call('lpop', 'queue')
    end";
    let mut lowered = Bench::new();
    lowered.redis.limits.max_work = 16_384;
    for (bench, most) in [(Bench::new(), MOST), (lowered, 256)] {
        let mut bench = fair_lock(bench, most);
        bench.refuses(&eval(ENQUEUE), "max_elements");
        assert_eq!((bench.eval(SERVE), bench.eval(drop_all)), (Value::Null, Value::Integer(0)));
        bench.check_invariants();
    }
}

#[test]
fn a_read_lock_with_the_most_readers_is_renewed_and_released() {
    let mut bench = Bench::new();
    let lock = "n".repeat(50);
    let readers = MOST / 8;
    // An eighth of each limit keeps the test short.
    let limits = &mut bench.redis.limits;
    for limit in [&mut limits.max_work, &mut limits.max_script_steps, &mut limits.max_script_memory_bytes] {
        *limit /= 8;
    }
    // The tables `redis` and `math` take 8 KiB or more with any number of readers.
    limits.max_script_memory_bytes += 4 << 10;
    bench.run(&[&for_threads(&format!("HSET {lock}"), readers, |reader| format!("{reader} 3"))]);
    bench.refuses(&command::single(FIRST, words(&format!("HINCRBY {lock} newcomer 1"))), "max_elements");
    for (call, each) in [("'incr', key", 1), ("'pexpire', key, 2000", 1), ("'pttl', key", 2000)] {
        let visit = format!(
            "local sum = 0
            for _, reader in ipairs(redis.call('hkeys', '{lock}')) do
                for hold = 1, tonumber(redis.call('hget', '{lock}', reader)) do
                    local key = '{lock}' .. ':' .. reader .. ':rwlock_timeout:' .. hold
                    sum = sum + math.max(0, redis.call({call}))
                end
            end
            return sum"
        );
        assert_eq!(bench.eval(&visit), Value::count(readers * 3 * each), "{call}");
    }
}

#[test]
fn all_permits_of_a_semaphore_expire_at_once() {
    let mut bench = Bench::new();
    bench.run(&[&for_threads("ZADD permits", MOST, |permit| format!("5 {permit}"))]);
    let (work, ..) = costs(
        &mut bench,
        "redis.call('zcount', 'permits', 0, '+inf') redis.call('zrangebyscore', 'permits', 0, 9, 'limit', 0, 1)",
    );
    assert!(work < 100, "{work}");
    let end = "return redis.call('zrem', 'permits', unpack(redis.call('zrangebyscore', 'permits', 0, 9)))";
    assert_eq!(bench.eval(end), Value::count(MOST));
    bench.check_invariants();
}
