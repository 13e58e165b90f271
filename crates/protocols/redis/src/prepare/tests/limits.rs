//! Requests at and beyond each limit.

use resp::Value;
use state::Work;

use super::{Bench, FIRST, words};
use crate::command;
use crate::script::sha1_hex;

impl Bench {
    /// Checks that a request is refused by this key, and leaves nothing.
    pub(super) fn refuses(&mut self, request: &[u8], key: &str) {
        let before = self.state.hash();
        let reply = self.request(request);
        assert!(reply.as_error().is_some_and(|line| line.contains(&format!("redis.{key} = "))), "{key}: {reply:?}");
        assert_eq!(self.state.hash(), before, "{key}");
    }
}

#[test]
fn a_request_beyond_a_size_leaves_nothing() {
    let mut bench = Bench::new();
    let key = "k".repeat(4 << 10);
    let value = "v".repeat(256 << 10);
    bench.run(&[&format!("SET {key} v"), &format!("SET large {value}"), "HSET hash a b"]);
    for (line, limit) in [
        (format!("MSET fits v {key}k v"), "max_key_bytes"),
        (format!("SET {key}k v NX PX 1000"), "max_key_bytes"),
        (format!("SET hash {value}v"), "max_value_bytes"),
        (format!("PUBLISH {key}k v"), "max_key_bytes"),
        (format!("SET a {value}v PX 1000"), "max_value_bytes"),
        (format!("PUBLISH a {value}v"), "max_value_bytes"),
        (format!("HSET hash c {value}"), "max_value_bytes"),
        (format!("RPUSH list {value}"), "max_value_bytes"),
        (format!("ZADD set 1 {value}"), "max_value_bytes"),
        (format!("RPUSH list{}", " x".repeat(4097)), "max_elements"),
        (format!("SCRIPT LOAD --{value}"), "max_script_bytes"),
        (format!("MGET{}", " large".repeat(5)), "max_reply_bytes"),
    ] {
        bench.refuses(&command::single(FIRST, words(&line)), limit);
        bench.refuses(&command::exec(FIRST, vec![words("DEL hash"), words(&line)], Vec::new()), limit);
    }
    bench.refuses(&command::exec(FIRST, vec![words("GET large"); 5], Vec::new()), "max_reply_bytes");
}

#[test]
fn a_holder_renews_and_releases_after_the_limits_were_lowered() {
    let mut bench = Bench::new();
    bench.run(&["HSET job first 1 second 1"]);
    bench.redis.limits.max_key_bytes = 1;
    bench.redis.limits.max_value_bytes = 1;
    bench.run(&["PEXPIRE job 1000", "HINCRBY job first 1", "HDEL job second"]);
    bench.refuses(&command::single(FIRST, words("HSET job third 1")), "max_value_bytes");
}

#[test]
fn no_request_costs_much_more_than_the_limit_of_work() {
    let mut bench = Bench::new();
    let read = "LRANGE list 0 499";
    bench.redis.limits.max_elements = usize::MAX;
    let numbered = |count: usize| (0..count).map(|number| format!(" {number} {number}")).collect::<String>();
    bench.run(&[&format!("RPUSH list{}", " x".repeat(13_000)), &format!("SET {} v", "k".repeat(4000))]);
    bench.redis.limits.max_work = 16_384;
    for request in [
        command::single(FIRST, words(&format!("MSET{}", numbered(10_000)))),
        command::single(FIRST, words(&format!("HSET hash{}", numbered(10_000)))),
        command::single(FIRST, words(&format!("ZADD set{}", numbered(10_000)))),
        command::single(FIRST, words(&format!("EXISTS{}", numbered(10_000)))),
        command::single(FIRST, words(&format!("KEYS {}", "*k".repeat(10_000)))),
        command::single(FIRST, words(&format!("ZADD set XX{}", " 2.4703282292062327208e-324 a".repeat(5000)))),
        command::exec(FIRST, vec![words(&format!("KEYS {}", "x".repeat(100_000))); 50], Vec::new()),
        command::exec(FIRST, vec![words(read); 100], Vec::new()),
        command::exec(FIRST, vec![words("PUBLISH a b"); 10_000], Vec::new()),
    ] {
        let ((), work) = Work::of(|| bench.refuses(&request, "max_work"));
        assert!(work.cost() < 17_000, "{work:?}");
    }
}

#[test]
fn a_request_writes_a_bounded_number_of_bytes() {
    let mut bench = Bench::new();
    bench.run(&[&format!("SET large {}", "v".repeat(256 << 10))]);
    let request = command::exec(FIRST, vec![words("PEXPIRE large 1000"); 100], Vec::new());
    let ((), work) = Work::of(|| bench.refuses(&request, "max_work"));
    assert!(work.bytes_written < 9 << 20, "{work:?}");
}

#[test]
fn the_steps_of_a_script_use_up_only_the_work_of_later_commands() {
    let mut bench = Bench::new();
    bench.redis.limits.max_work = 100;
    let script = "for i = 1, 10000 do end return redis.call('incr', 'runs')";
    assert_eq!(bench.eval(script), Value::Integer(1));
    bench.refuses(
        &command::exec(FIRST, vec![vec!["EVAL".into(), script.into(), "0".into()]; 2], Vec::new()),
        "max_work",
    );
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

#[test]
fn a_script_over_a_limit_leaves_nothing_whether_or_not_it_is_cached() {
    let mut bench = Bench::new();
    bench.redis.limits.max_script_steps = 100_000;
    bench.redis.limits.max_reply_bytes = 100;
    bench.run(&["SET job me PX 1000"]);
    for writes in
        ["redis.call('del', 'job')", "redis.call('del', 'job') redis.call('get', 'job')", "redis.call('set', 'a', 1)"]
    {
        for (end, limit) in
            [("while true do end", "max_script_steps"), ("return string.rep('x', 101)", "max_reply_bytes")]
        {
            let script = format!("{writes} {end}");
            let request = command::single(FIRST, vec!["EVAL".into(), script.clone().into(), "0".into()]);
            bench.refuses(&request, limit);
            assert!(
                !bench.request(&command::single(FIRST, vec!["SCRIPT".into(), "LOAD".into(), script.into()])).is_error()
            );
            bench.refuses(&request, limit);
        }
    }
}
