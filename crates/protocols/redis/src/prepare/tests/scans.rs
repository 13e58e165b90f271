//! Pages of `SCAN`.

use std::collections::BTreeSet;

use resp::Value;

use super::{Bench, FIRST, words};
use crate::prepare::read;

/// The next cursor and the keys of a page, from the follower.
fn page(bench: &Bench, cursor: &str, count: usize) -> (String, Vec<String>) {
    let reply =
        read(&bench.follower, &bench.redis.limits, FIRST, &words(&format!("SCAN {cursor} COUNT {count}")), bench.now)
            .unwrap();
    let [cursor, keys] = reply.as_array().unwrap() else { panic!("{reply:?}") };
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    (text(cursor), keys.as_array().unwrap().iter().map(text).collect())
}

#[test]
fn a_scan_lists_each_lasting_key_once_while_others_come_and_go() {
    let mut bench = Bench::new();
    for number in 0..200 {
        bench.run(&[&format!("MSET lasting:{number} v passing:{number} v")]);
    }
    let mut cursor = "0".to_owned();
    let mut seen = BTreeSet::new();
    for round in 0..200 {
        let (next, keys) = page(&bench, &cursor, 7);
        assert!(next.parse::<i64>().is_ok() && keys.len() <= 7);
        for key in keys {
            assert!(seen.insert(key));
        }
        bench.run(&[&format!("DEL passing:{round}"), &format!("SET new:{round} v")]);
        cursor = next;
        if cursor == "0" {
            break;
        }
    }
    assert_eq!((cursor.as_str(), seen.iter().filter(|key| key.starts_with("lasting:")).count()), ("0", 200));
}

#[test]
fn a_page_ends_early_where_keys_is_refused() {
    let mut bench = Bench::new();
    for number in 0..300 {
        bench.run(&[&format!("SET key:{number} v")]);
    }
    bench.redis.limits.max_work = 100;
    assert!(bench.ask("KEYS *").as_error().unwrap().ends_with("SCAN lists any number of keys"));
    assert_eq!(bench.ask("KEYS key:29?").as_array().unwrap().len(), 10);
    let (cursor, keys) = page(&bench, "0", 1_000_000);
    assert!(cursor != "0" && (1..100).contains(&keys.len()), "{cursor} {keys:?}");
}
