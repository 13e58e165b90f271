//! Decisions on a state without a member. `tests/e2e` has the replies of each command.

mod crowds;
mod databases;
mod expiry;
mod limits;
mod random;
mod scans;
mod spread;
mod transactions;

use std::ops::Bound;

use bytes::Bytes;
use node::{Context, NodeId, Protocol as _};
use resp::Value;
use state::{LeaseId, State, Transaction};

use super::{Limits, Redis};
use crate::command;
use crate::tables::{
    Database, ELEMENTS, Entry, FIRST_ELEMENT, KEYS, MESSAGES, OTHER_KEYS, OTHER_SCAN_ORDER, SCAN_ORDER, SCRIPT_ORDER,
    SCRIPTS, SPECS, Shape,
};

const FIRST: Database = Database::FIRST;
const CONTEXT: Context = Context { random: 7, origin: NodeId(1), term: 1, expiry: None };

/// A leader, and a follower that applies its deltas.
struct Bench {
    redis: Redis,
    state: State,
    follower: State,
    now: u64,
}

fn words(line: &str) -> Vec<Bytes> {
    line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

impl Bench {
    fn new() -> Bench {
        let state = State::new(&SPECS);
        Bench { redis: Redis { limits: Limits::default() }, follower: state.clone(), state, now: 1_000_000 }
    }

    fn decide<T>(&mut self, decide: impl FnOnce(&Redis, &mut Transaction<'_>) -> T) -> T {
        let mut transaction = self.state.begin(self.now);
        let decided = decide(&self.redis, &mut transaction);
        if let Some(delta) = transaction.finish() {
            self.follower.apply(&delta).unwrap();
        }
        assert_eq!(self.follower.hash(), self.state.hash());
        decided
    }

    fn request(&mut self, request: &[u8]) -> Value {
        command::reply(&self.decide(|redis, transaction| redis.prepare(&CONTEXT, transaction, request)))
    }

    fn ask(&mut self, line: &str) -> Value {
        self.request(&command::single(FIRST, words(line)))
    }

    /// Runs commands that must succeed.
    fn run(&mut self, lines: &[&str]) {
        for line in lines {
            let reply = self.ask(line);
            assert!(!reply.is_error(), "{line}: {reply:?}");
        }
    }

    fn integer(&mut self, line: &str) -> i64 {
        self.ask(line).as_integer().unwrap()
    }

    fn eval(&mut self, script: &str) -> Value {
        self.request(&command::single(
            FIRST,
            vec!["EVAL".into(), Bytes::copy_from_slice(script.as_bytes()), "0".into()],
        ))
    }

    fn lease(&self, key: &str) -> LeaseId {
        FIRST.get(&self.state, key.as_bytes()).unwrap().lease()
    }

    fn expire(&mut self, lease: LeaseId) {
        self.decide(|redis, transaction| redis.expire(&CONTEXT, transaction, lease));
    }

    fn element_rows(&self) -> usize {
        self.state.count(ELEMENTS, Bound::Included(FIRST_ELEMENT), Bound::Unbounded)
    }

    fn check_invariants(&self) {
        let state = &self.state;
        let mut leases = 0;
        let mut elements = 0;
        for table in [KEYS, OTHER_KEYS] {
            let mut rows = state.prefix(table, &[]);
            while let Some((key, row)) = rows.next() {
                let entry = Entry::of(row);
                let (database, key) = Database::of_row(table, key).unwrap();
                assert!(
                    entry.data.elements() > 0 && state.get(database.scan_order(), &database.scan_key(key)).is_some()
                );
                assert_eq!(entry.deadline_unix_milliseconds.is_some(), entry.lease != LeaseId::NONE);
                if let Some(spread) = Entry::spread_of(row) {
                    elements += spread.elements * if spread.shape == Shape::SortedSet { 2 } else { 1 };
                }
                if entry.lease != LeaseId::NONE {
                    assert_eq!(state.lease_row_count(entry.lease), 1);
                    leases += 1;
                }
            }
        }
        assert_eq!(state.len(OTHER_SCAN_ORDER), state.len(OTHER_KEYS));
        assert_eq!((self.element_rows(), state.len(SCAN_ORDER)), (elements, elements + state.len(KEYS)));
        assert_eq!((state.lease_count(), state.len(MESSAGES)), (leases, 0));
        assert_eq!(state.len(SCRIPTS), state.len(SCRIPT_ORDER));
    }
}

#[test]
fn garbage_is_refused_and_changes_nothing() {
    let mut bench = Bench::new();
    let before = bench.state.hash();
    for request in
        [Bytes::new(), "garbage".into(), command::single(FIRST, Vec::new()), command::single(FIRST, words("SADD a b"))]
    {
        assert!(bench.request(&request).is_error());
    }
    assert_eq!(bench.state.hash(), before);
}

#[test]
fn equal_messages_are_two_events_and_leave_no_row() {
    let mut bench = Bench::new();
    let bytes = bench.state.bytes();
    let first = bench.state.revision() + 1;
    bench.request(&command::exec(FIRST, vec![words("PUBLISH free 0"); 2], Vec::new()));
    bench.run(&["PUBLISH free 0"]);
    let changes = bench.follower.changes_of(MESSAGES, first).unwrap();
    let messages: Vec<Vec<u8>> = changes.filter_map(|change| Some(change.after?.value().to_vec())).collect();
    assert_eq!(messages, vec![b"0".to_vec(); 3]);
    assert_eq!(bench.state.bytes(), bytes);
}

#[test]
fn a_failed_attempt_at_a_lock_writes_nothing() {
    let mut bench = Bench::new();
    let attempt = "return redis.call('set', 'job', 'me', 'nx', 'px', 1000)";
    assert_eq!(bench.eval(attempt), Value::ok());
    let before = bench.state.hash();
    assert_eq!((bench.eval(attempt), bench.ask("SET job other NX PX 5")), (Value::Null, Value::Null));
    bench.run(&["HDEL missing field", "DEL missing", "PEXPIRE missing 5", "PTTL job", "DELEX job IFEQ other"]);
    assert_eq!(bench.state.hash(), before);
}

#[test]
fn a_script_sees_its_own_deletion_and_keeps_it_after_an_error() {
    let mut bench = Bench::new();
    for (end, expected) in [
        ("return deleted", Some(1)),
        ("return redis.call('exists', 'job')", Some(0)),
        ("return redis.call('del', 'job')", Some(0)),
        ("redis.pcall('select', 1) return deleted", Some(1)),
        ("error('failed')", None),
    ] {
        // Only the second run finds the script in the cache, and so defers the deletion.
        for _ in 0..2 {
            bench.run(&["SET job me PX 1000"]);
            let reply = bench.eval(&format!("local deleted = redis.call('del', 'job') {end}"));
            assert_eq!((reply.as_integer(), bench.integer("EXISTS job")), (expected, 0), "{end}");
            bench.check_invariants();
        }
    }
}
