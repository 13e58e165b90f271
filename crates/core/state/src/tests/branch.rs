//! Tests of [`Branch`], which applies a large delta to a copy of the state, and of the counting of [`Work`]. Merging a
//! branch must equal applying its delta, or change nothing.

use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;

use crate::{Branch, History, IncrementalApply, LeaseId, OverBudget, State, TableId, TableSpec, Transaction, Work};

const OWN: TableId = TableId(0x10);
const OTHER: TableId = TableId(0x20);
const SPECS: [TableSpec; 2] = [
    TableSpec { id: OWN, name: "own", history: History::Kept },
    TableSpec { id: OTHER, name: "other", history: History::Kept },
];
const KEYS: u32 = 9_000;
const LEASE: LeaseId = LeaseId(7);
const OTHER_LEASE: LeaseId = LeaseId(8);
/// The revision on which the long deltas are prepared.
const AHEAD: u64 = 100;

fn change(state: &mut State, change: impl FnOnce(&mut Transaction<'_>)) -> Bytes {
    let mut transaction = state.begin(1);
    change(&mut transaction);
    transaction.finish().expect("something changes")
}

fn full() -> State {
    let mut state = State::new(&SPECS);
    change(&mut state, |transaction| {
        transaction.grant(LEASE, 1000, 1);
        for key in 0..KEYS {
            transaction.put(OWN, &key.to_be_bytes(), b"value", if key % 2 == 0 { LEASE } else { LeaseId::NONE });
        }
    });
    state
}

fn clear(transaction: &mut Transaction<'_>) {
    transaction.put(OWN, b"\xffbefore", b"", LEASE);
    transaction.delete_range(OWN, Bound::Unbounded, Bound::Excluded(b"\xff"));
    transaction.grant(LeaseId(9), 1000, 1);
    transaction.put(OWN, b"\xffafter", b"", LeaseId(9));
}

fn revoke(transaction: &mut Transaction<'_>) {
    assert!(transaction.revoke(LEASE));
}

/// Applies `long` to a branch while `meanwhile` changes the state. Returns the finished branch, its delta, and the
/// state, advanced to the delta's revision.
fn branch_with_concurrent_change(
    long: fn(&mut Transaction<'_>),
    meanwhile: fn(&mut Transaction<'_>),
) -> (Branch, Bytes, State) {
    let mut state = full();
    let delta = change(&mut state.at_revision(AHEAD), long);
    let mut branch = Branch::new(&state, delta.clone()).unwrap();
    assert!(!branch.go_on(1_000));
    change(&mut state, meanwhile);
    while !branch.go_on(1_000) {}
    change(&mut state, |transaction| transaction.advance(AHEAD).unwrap());
    (branch, delta, state)
}

fn assert_equal(merged: &State, applied: &State) {
    merged.check();
    assert_eq!((merged.hash(), merged.recompute_hash()), (applied.hash(), applied.hash()));
    assert_eq!((merged.bytes(), merged.history_bytes()), (applied.bytes(), applied.history_bytes()));
    assert!(merged.changes(3).unwrap().eq(applied.changes(3).unwrap()));
    for revision in [2, 3, AHEAD, AHEAD + 1] {
        let count = |state: &State| state.count_at(OWN, Bound::Unbounded, Bound::Unbounded, revision);
        let row = |state: &State| state.get_at(OWN, &8_u32.to_be_bytes(), revision).map(Option::<&_>::cloned);
        assert_eq!((count(merged), row(merged)), (count(applied), row(applied)));
    }
}

#[test]
fn a_merge_equals_an_apply_although_other_tables_and_leases_changed() {
    for long in [clear, revoke] {
        let (branch, delta, mut merged) = branch_with_concurrent_change(long, |transaction| {
            transaction.grant(OTHER_LEASE, 1000, 2);
            transaction.put(OTHER, b"key", b"value", OTHER_LEASE);
            transaction.checkpoint(LEASE, 500);
        });
        let mut applied = merged.clone();
        applied.apply(&delta).unwrap();
        let (result, work) = Work::of(|| branch.merge(&mut merged));
        assert!(result.is_ok() && work.cost() < 10, "{work:?}");
        assert_equal(&merged, &applied);
        assert_eq!(merged.lease_row_count(OTHER_LEASE), 1);
    }
}

#[test]
fn a_branch_whose_tables_or_leases_changed_is_not_merged() {
    type Change = fn(&mut Transaction<'_>);
    let cases: [(Change, Change); 3] = [
        (clear, |transaction| transaction.put(OWN, b"\xffnew", b"", LeaseId::NONE)),
        (clear, |transaction| transaction.grant(LeaseId(9), 1000, 2)),
        (revoke, |transaction| transaction.put(OTHER, b"key", b"", LEASE)),
    ];
    for (long, meanwhile) in cases {
        let (branch, _, mut state) = branch_with_concurrent_change(long, meanwhile);
        let before = state.hash();
        assert!(branch.merge(&mut state).is_err());
        assert_eq!(state.hash(), before);

        let (branch, delta, mut state) = branch_with_concurrent_change(long, meanwhile);
        let mut incremental = IncrementalApply::new(&state, [delta.clone()]);
        incremental.go_on_from(branch);
        while !incremental.go_on(1_000).unwrap() {}
        state.apply(&delta).unwrap();
        assert_equal(&incremental.finish(), &state);
    }
}

#[test]
fn a_transaction_counts_its_reads_and_writes() {
    change(&mut full(), |transaction| {
        transaction.set_budget(100, u64::MAX);
        transaction.put(OTHER, b"key", b"value", LeaseId::NONE);
        assert_eq!(transaction.work(), Work { rows_written: 1, bytes_written: 8, ..Work::default() });
        assert!(!transaction.is_spent());
        let mut rows = transaction.state().prefix(OWN, b"");
        (0..99).for_each(|_| assert!(rows.next().is_some()));
        assert_eq!(transaction.work().rows_read, 100, "the search for the first row counts too");
        assert!(transaction.is_spent());
    });
}

#[test]
fn work_is_interrupted_at_its_limit_and_before_a_large_deletion() {
    let scan = |transaction: &mut Transaction<'_>| {
        let mut rows = transaction.state().prefix(OWN, b"");
        while rows.next().is_some() {}
    };
    for long in [scan, clear, revoke] {
        let mut state = full();
        let limited = AssertUnwindSafe(|| Work::limited(1_000, || change(&mut state, long)));
        let (ended, work) = Work::of(|| catch_unwind(limited));
        assert!(ended.unwrap_err().is::<OverBudget>());
        assert!(work.rows_read <= 1_001, "{work:?}");
        assert!(state.len(OWN) >= KEYS as usize, "no row was deleted");
    }
    assert_eq!(full().len(OWN), KEYS as usize, "the limit is gone afterwards");
}
