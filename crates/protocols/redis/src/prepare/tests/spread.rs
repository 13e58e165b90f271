//! Spread values: their rows, their end, and their replies beside those of values in one row.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use resp::Value;

use super::{Bench, FIRST, words};
use crate::command::{self, Watch};
use crate::tables::{ELEMENTS, FIRST_ELEMENT, KEYS};

/// The hash `h`, the list `l` and the sorted set `z`, each with the one element `a`. They were large before.
fn shrunk() -> Bench {
    let mut bench = Bench::new();
    let others =
        |before: &str, after: &str| (0..9).map(|name| format!(" {before}{name:0200}{after}")).collect::<String>();
    bench.run(&[&format!("HSET h a 1{}", others("", " v")), &format!("HDEL h{}", others("", ""))]);
    bench.run(&[&format!("RPUSH l a{}", others("", "")), "RPOP l 9"]);
    bench.run(&[&format!("ZADD z 2 a{}", others("9 ", "")), "ZREMRANGEBYSCORE z 9 9"]);
    bench
}

#[test]
fn the_format_of_spread_values_stays() {
    let bench = shrunk();
    let expected: [(&[u8], &[u8]); 4] = [
        (b"\x80\0\0\0\0\0\0\0\0a", b"\0\0\0\0\0\0\0\x011"),
        (b"\x80\0\0\0\0\0\0\x01\x01\x80\0\0\0\0\0\0\x01a", b""),
        (b"\x80\0\0\0\0\0\0\x02\0a", b"\x40\0\0\0\0\0\0\0"),
        (b"\x80\0\0\0\0\0\0\x02\x01\xc0\0\0\0\0\0\0\0a", b""),
    ];
    let mut rows = bench.state.prefix(ELEMENTS, FIRST_ELEMENT);
    for (key, value) in expected {
        assert_eq!(rows.next().map(|(key, row)| (key, row.value())), Some((key, value)));
    }
    for (key, kind, id, insertions, bytes) in [(b"h", 4, 0, 10, 10), (b"l", 5, 1, 10, 5), (b"z", 6, 2, 0, 13)] {
        let numbers = [0, (1 << 63) + id, insertions, 1, bytes].map(u64::to_be_bytes);
        assert_eq!(bench.state.get(KEYS, key).unwrap().value(), [&[kind], numbers.as_flattened()].concat());
    }
}

#[test]
fn the_elements_end_with_their_key() {
    for end in [Some("DEL z"), Some("SET z text"), Some("PEXPIRE z 0"), Some("ZREM z a"), None] {
        let mut bench = shrunk();
        bench.run(&["PEXPIRE z 1000"]);
        match end {
            Some(line) => bench.run(&[line]),
            None => bench.expire(bench.lease("z")),
        }
        assert_eq!(bench.element_rows(), 2, "{end:?}");
        bench.check_invariants();
    }
}

#[test]
fn a_change_of_one_element_stops_a_transaction_that_watches_its_key() {
    let mut bench = shrunk();
    for (key, change) in [("z", "ZINCRBY z 1 a"), ("h", "HSET h a 2")] {
        let watch = Watch::new(FIRST, key.into(), bench.state.revision());
        bench.run(&[change]);
        assert_eq!(bench.request(&command::exec(FIRST, vec![words("PING")], vec![watch])), Value::NullArray);
    }
}

#[test]
fn the_rows_of_elements_keep_no_request_from_creating_or_deleting_many_keys() {
    let mut bench = Bench::new();
    bench.redis.limits.max_work = 2000;
    let pushes = (0..20).map(|key| words(&format!("RPUSH {key}{}", " 0123456789".repeat(100))));
    let request = command::exec(FIRST, pushes.collect(), Vec::new());
    assert!(!bench.request(&request).is_error() && bench.element_rows() > 0);
    bench.redis.limits.max_work = 100;
    assert_eq!(bench.integer("DEL 0 1 2"), 3);
    bench.check_invariants();
}

/// Commands, separated by commas. `#` stands for a name, `%` for an integer and `$` for a score.
const COMMANDS: &str = "HSET h # % # #,HSETNX h # %,HDEL h #,HINCRBY h # %,HMGET h # #,HEXISTS h #,HLEN h,HKEYS h,HVALS h,\
    HGETALL h,LPUSH l # # #,RPUSH l # # #,LPOP l,RPOP l %,LREM l % #,LTRIM l 1 -1,LTRIM l % %,BRPOP x l 0,ZINTERSTORE z 2 z z WEIGHTS $ %,ZINTERSTORE z 1 z,\
    LINDEX l %,LRANGE l % %,LRANGE l 0 -1,ZADD z $ # $ #,\
    ZADD z GT CH $ # $ #,ZINCRBY z $ #,ZREM z #,ZREMRANGEBYSCORE z ($ %,ZSCORE z #,ZCOUNT z $ ($,ZCOUNT z ($ $,ZREVRANGE z % %,\
    ZRANGE z 0 -1 WITHSCORES,ZRANGEBYSCORE z $ $ LIMIT % %,ZRANGE z $ $ BYSCORE REV LIMIT % %,PEXPIRE h 1000,PERSIST h,PTTL h,\
    TYPE l,GET z,LLEN h,HLEN z,ZCARD l,SCAN 0,SCAN 0 TYPE zset,SCAN 18446744073709551615";

fn any_line() -> impl Strategy<Value = String> {
    (select(COMMANDS.split(',').collect::<Vec<_>>()), vec(0..8_usize, 4)).prop_map(|(form, mut choices)| {
        let mut line = String::new();
        for letter in form.chars() {
            let options = match letter {
                '#' => ["", "a", "ab", "b", "c", "d", "\0", "\u{ff}"],
                '%' => ["0", "0", "1", "2", "3", "-1", "-2", "-9"],
                '$' => ["-inf", "-2.5", "-1", "-0", "0", "1", "2", "inf"],
                _ => {
                    line.push(letter);
                    continue;
                }
            };
            line.push_str(options[choices.pop().unwrap()]);
        }
        line
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 32,
        rng_seed: RngSeed::Fixed(6379),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_spread_value_answers_as_one_in_a_single_row(lines in vec(any_line(), 150)) {
        let mut spread = shrunk();
        let mut packed = Bench::new();
        packed.run(&["HSET h a 1", "RPUSH l a", "ZADD z 2 a"]);
        for line in lines {
            prop_assert_eq!(spread.ask(&line).to_bytes(), packed.ask(&line).to_bytes(), "{}", line);
            for key in [b"h", b"l", b"z"] {
                let bytes = |bench: &Bench| bench.state.get(KEYS, key).map(crate::tables::Entry::bytes_of);
                prop_assert_eq!(bytes(&spread), bytes(&packed));
            }
            spread.check_invariants();
        }
    }
}
