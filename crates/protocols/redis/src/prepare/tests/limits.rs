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
    let numbered = |count: usize| (0..count).map(|number| format!(" {number} {number}")).collect::<String>();
    bench.run(&[&format!("RPUSH list{}", " x".repeat(13_000)), &format!("SET {} v", "k".repeat(4000))]);
    for request in [
        command::single(words(&format!("MSET{}", numbered(10_000)))),
        command::single(words(&format!("HSET hash{}", numbered(10_000)))),
        command::single(words(&format!("ZADD set{}", numbered(10_000)))),
        command::single(words(&format!("EXISTS{}", numbered(10_000)))),
        command::single(words(&format!("KEYS {}", "*k".repeat(10_000)))),
        command::exec(vec![words("LLEN list"); 100], Vec::new()),
        command::exec(vec![words("PUBLISH a b"); 10_000], Vec::new()),
    ] {
        let ((), work) = Work::of(|| bench.refuses(&request, "max_work"));
        assert!(work.cost() < 17_000, "{work:?}");
    }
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
