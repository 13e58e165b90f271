//! Requests at and beyond each limit.

use resp::Value;
use state::Work;

use super::{Bench, words};
use crate::command;
use crate::script::sha1_hex;

impl Bench {
    /// Checks that a request is refused by this key, and leaves nothing.
    fn refuses(&mut self, request: &[u8], key: &str) {
        let before = self.state.hash();
        let reply = self.request(request);
        assert!(reply.as_error().is_some_and(|line| line.contains(&format!("redis.{key} = "))), "{key}: {reply:?}");
        assert_eq!(self.state.hash(), before, "{key}");
    }
}

#[test]
fn a_request_beyond_a_size_leaves_nothing() {
    let mut bench = Bench::new();
    let (key, value) = ("k".repeat(4 << 10), "v".repeat(64 << 10));
    bench.run(&[&format!("SET {key} v"), &format!("SET large {value}"), "HSET hash a b"]);
    for (line, limit) in [
        (format!("MSET fits v {key}k v"), "max_key_bytes"),
        (format!("PUBLISH {key}k v"), "max_key_bytes"),
        (format!("SET a {value}v PX 1000"), "max_value_bytes"),
        (format!("PUBLISH a {value}v"), "max_value_bytes"),
        (format!("HSET hash c {value}"), "max_value_bytes"),
        (format!("RPUSH list {value}"), "max_value_bytes"),
        (format!("ZADD set 1 {value}"), "max_value_bytes"),
        (format!("RPUSH list{}", " x".repeat(129)), "max_elements"),
        (format!("SCRIPT LOAD --{value}"), "max_script_bytes"),
        (format!("MGET{}", " large".repeat(17)), "max_reply_bytes"),
    ] {
        bench.refuses(&command::single(words(&line)), limit);
        bench.refuses(&command::exec(vec![words("DEL hash"), words(&line)], Vec::new()), limit);
    }
    bench.refuses(&command::exec(vec![words("GET large"); 17], Vec::new()), "max_reply_bytes");
}

#[test]
fn a_holder_renews_and_releases_after_the_limits_were_lowered() {
    let mut bench = Bench::new();
    bench.run(&["HSET job first 1 second 1"]);
    (bench.redis.limits.max_key_bytes, bench.redis.limits.max_value_bytes) = (1, 1);
    bench.run(&["PEXPIRE job 1000", "HINCRBY job first 1", "HDEL job second"]);
    bench.refuses(&command::single(words("HSET job third 1")), "max_value_bytes");
}

#[test]
fn no_request_costs_much_more_than_the_limit_of_work() {
    let mut bench = Bench::new();
    bench.redis.limits.max_elements = usize::MAX;
    let numbered = |count: usize| (0..count).map(|number| format!(" {number} {number}")).collect::<String>();
    bench.run(&[&format!("RPUSH list{}", " x".repeat(13_000)), &format!("SET {} v", "k".repeat(4000))]);
    for request in [
        command::single(words(&format!("MSET{}", numbered(10_000)))),
        command::single(words(&format!("HSET hash{}", numbered(10_000)))),
        command::single(words(&format!("ZADD set{}", numbered(10_000)))),
        command::single(words(&format!("EXISTS{}", numbered(10_000)))),
        command::single(words(&format!("KEYS {}", "*k".repeat(10_000)))),
        command::single(words(&format!("ZADD set XX{}", " 2.4703282292062327208e-324 a".repeat(5000)))),
        command::exec(vec![words(&format!("KEYS {}", "x".repeat(100_000))); 50], Vec::new()),
        command::exec(vec![words("LLEN list"); 100], Vec::new()),
        command::exec(vec![words("PUBLISH a b"); 10_000], Vec::new()),
    ] {
        let ((), work) = Work::of(|| bench.refuses(&request, "max_work"));
        assert!(work.cost() < 17_000, "{work:?}");
    }
}

/// Fills a key with names like those of Redisson's threads, until the limit of elements refuses one.
fn fill(bench: &mut Bench, script: &str) {
    let ask = |number| {
        let name = format!("01234567-89ab-cdef-0123-456789abcdef:{number:09}");
        command::single(vec!["EVAL".into(), script.to_owned().into(), "0".into(), name.into()])
    };
    let most = bench.redis.limits.max_elements;
    for number in 0..most {
        assert_eq!(bench.request(&ask(number)), Value::Null);
    }
    bench.refuses(&ask(most), "max_elements");
}

#[test]
fn a_fair_lock_with_the_most_waiters_serves_them_and_drops_them() {
    let mut bench = Bench::new();
    fill(&mut bench, "redis.call('zadd', 'timeouts', 1798000000123, ARGV[1]) redis.call('rpush', 'queue', ARGV[1])");
    let serve = "for _, waiter in ipairs(redis.call('zrange', 'timeouts', 0, -1)) do
        redis.call('zincrby', 'timeouts', -300000, waiter)
    end";
    assert_eq!(bench.eval(serve), Value::Null);
    let drop_all = "while true do
        local waiter = redis.call('lindex', 'queue', 0)
        if not waiter or not redis.call('zscore', 'timeouts', waiter) then return redis.call('dbsize') end
        redis.call('zrem', 'timeouts', waiter)
        redis.call('lpop', 'queue')
    end";
    assert_eq!(bench.eval(drop_all), Value::Integer(0));
}

#[test]
fn a_read_lock_with_the_most_readers_is_renewed_and_released() {
    let mut bench = Bench::new();
    fill(&mut bench, "redis.call('hincrby', 'lock', ARGV[1], 1) redis.call('psetex', ARGV[1] .. ':1', 1000, 1)");
    let visit = "local sum = 0
    for _, reader in ipairs(redis.call('hkeys', 'lock')) do
        for count = 1, tonumber(redis.call('hget', 'lock', reader)) do
            redis.call('pexpire', reader .. ':' .. count, 2000)
            sum = sum + redis.call('pttl', reader .. ':' .. count)
        end
    end
    return sum";
    assert_eq!(bench.eval(visit), Value::Integer(128 * 2000));
}

#[test]
fn a_full_cache_evicts_its_oldest_script_and_shrinks_to_a_lowered_limit() {
    let mut bench = Bench::new();
    let scripts: Vec<String> = (0..6).map(|number| format!("return {number}")).collect();
    let digests: Vec<String> = scripts.iter().map(|script| sha1_hex(script.as_bytes())).collect();
    let exists = format!("SCRIPT EXISTS {}", digests.join(" "));
    let cached = |flags: [i64; 6]| Value::Array(flags.map(Value::Integer).to_vec());
    bench.redis.limits.max_scripts = 4;
    for script in &scripts[..5] {
        assert!(!bench.eval(script).is_error());
    }
    assert_eq!(bench.ask(&exists), cached([0, 1, 1, 1, 1, 0]));
    assert!(bench.ask(&format!("EVALSHA {} 0", digests[0])).as_error().unwrap().starts_with("NOSCRIPT "));
    bench.redis.limits.max_scripts = 2;
    bench.eval(&scripts[5]);
    bench.eval(&scripts[0]);
    assert_eq!(bench.ask(&exists), cached([1, 0, 0, 0, 0, 1]));
    bench.check_invariants();
}
