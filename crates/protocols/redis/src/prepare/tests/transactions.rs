//! Watched keys of `EXEC`.

use resp::Value;

use super::{Bench, FIRST, words};
use crate::command::{self, Watch};
use crate::tables::KEYS;

/// Whether a transaction runs that watches the key `job` during `meanwhile`.
fn runs(bench: &mut Bench, meanwhile: impl FnOnce(&mut Bench)) -> bool {
    let watch = Watch::new(FIRST, "job".into(), bench.state.revision());
    meanwhile(bench);
    let before = bench.state.hash();
    let reply = bench.request(&command::exec(FIRST, vec![words("INCR runs")], vec![watch]));
    assert_eq!(reply == Value::NullArray, bench.state.hash() == before);
    reply != Value::NullArray
}

#[test]
fn each_change_of_a_watched_key_stops_the_transaction() {
    let mut bench = Bench::new();
    for change in ["SET job 1", "SET job 1", "PEXPIRE job 1000", "PERSIST job", "DEL job"] {
        assert!(runs(&mut bench, |bench| bench.run(&["SET other 1", "PUBLISH job 1", "SET job 2 IFEQ 3"])), "{change}");
        assert!(!runs(&mut bench, |bench| bench.run(&[change])), "{change}");
    }
    assert!(!runs(&mut bench, |bench| bench.run(&["SET job 1", "DEL job"])), "the key came and went");
    bench.run(&["SET job 1 PX 1000"]);
    assert!(!runs(&mut bench, |bench| bench.expire(bench.lease("job"))));
    assert!(runs(&mut bench, |_| {}));
}

#[test]
fn a_missing_key_counts_as_changed_if_its_history_is_gone_or_too_long() {
    let mut bench = Bench::new();
    assert!(!runs(&mut bench, |bench| {
        bench.run(&["SET other 1", "SET other 2"]);
        let newest = bench.state.revision();
        bench.decide(|_, transaction| transaction.compact_tables(KEYS, newest)).unwrap();
    }));
    bench.redis.limits.max_work = 100;
    assert!(!runs(&mut bench, |bench| bench.run(&["INCR other"; 1000])));
    assert!(runs(&mut bench, |bench| bench.run(&["INCR other"; 10])));
}

#[test]
fn a_command_that_the_leader_lacks_discards_the_whole_transaction() {
    let mut bench = Bench::new();
    let reply = bench.request(&command::exec(FIRST, vec![words("SET a 1"), words("NEWER a")], Vec::new()));
    assert!(reply.as_error().unwrap().starts_with("EXECABORT "));
    assert_eq!(bench.integer("DBSIZE"), 0);
}
