//! Deltas that delete very many rows: in parts or at once, the state is the same.

use std::ops::Bound;

use bytes::Bytes;

use super::script::{KEPT as ROWS, SPECS};
use crate::{IncrementalApply, LeaseId, State, Transaction};

const KEYS: u32 = 20_000;
const LEASE: LeaseId = LeaseId(7);

/// Rows of which every other one is attached to a lease.
fn full() -> State {
    let mut state = State::new(&SPECS);
    let mut transaction = state.begin(1);
    transaction.grant(LEASE, 1000, 1);
    for key in 0..KEYS {
        let lease = if key % 2 == 0 { LEASE } else { LeaseId::NONE };
        transaction.put(ROWS, &key.to_be_bytes(), b"value", lease);
    }
    transaction.finish();
    state
}

/// Prepares a change on a copy, postponing deletions above `at_once` rows. Returns the delta, the copy, and whether a
/// deletion was postponed.
fn prepare(state: &State, at_once: usize, change: &dyn Fn(&mut Transaction<'_>)) -> (Bytes, State, bool) {
    let mut state = state.clone();
    let mut transaction = state.begin(2);
    transaction.postpone_above(at_once);
    transaction.allow_postponing();
    change(&mut transaction);
    let postponed = transaction.is_postponed();
    (transaction.finish().expect("rows are deleted"), state, postponed)
}

fn check(change: &dyn Fn(&mut Transaction<'_>)) {
    let before = full();
    let (delta, at_once, postponed) = prepare(&before, usize::MAX, change);
    assert!(!postponed);
    let (same, _, postponed) = prepare(&before, 100, change);
    assert!(postponed);
    assert_eq!(same, delta, "postponing does not change the delta");
    assert!(before.unnamed_deletions(&delta, u64::MAX) > 100);
    for most in [1_000, 4_096, 5_000, u64::MAX] {
        let mut incremental = IncrementalApply::new(&before, [delta.clone()]);
        let mut turns = 1;
        while !incremental.go_on(most).expect("the delta is of this state") {
            turns += 1;
        }
        assert!(turns >= before.unnamed_deletions(&delta, u64::MAX) / most, "{turns} turns of {most} changes");
        let after = incremental.finish();
        after.check();
        assert_eq!((after.hash(), after.recompute_hash()), (at_once.hash(), at_once.hash()));
        assert_eq!(after.history_bytes(), at_once.history_bytes());
        let one = after.changes(3).unwrap();
        let other = at_once.changes(3).unwrap();
        assert!(one.eq(other), "the feed has the same changes, in the same order");
        assert_eq!(after.get_at(ROWS, &8_u32.to_be_bytes(), 2).unwrap().map(crate::Row::value), Some(&b"value"[..]));
    }
    assert_eq!(before.len(ROWS), KEYS as usize, "the original state is unchanged");
}

#[test]
fn deleting_a_range_in_parts_equals_deleting_it_at_once() {
    check(&|transaction| {
        let from = 3_u32.to_be_bytes();
        let to = 15_003_u32.to_be_bytes();
        assert_eq!(transaction.delete_range(ROWS, Bound::Included(&from), Bound::Excluded(&to)), 15_000);
        transaction.put(ROWS, b"another", b"", LeaseId::NONE);
    });
}

#[test]
fn revoking_a_lease_in_parts_equals_revoking_it_at_once() {
    check(&|transaction| assert!(transaction.revoke(LEASE)));
    check(&|transaction| {
        transaction.grant(LEASE, 0, 1);
        transaction.delete_attached(LEASE, 9_000);
    });
}

#[test]
fn a_deletion_of_few_long_rows_is_postponed_and_applied_in_parts() {
    const LONG: usize = 64 << 10;
    const TURN: u64 = 100;
    let deletions: [&dyn Fn(&mut Transaction<'_>); 2] = [
        &|transaction| assert_eq!(transaction.delete_range(ROWS, Bound::Unbounded, Bound::Unbounded), 60),
        &|transaction| assert!(transaction.revoke(LEASE)),
    ];
    for (key_bytes, value_bytes) in [(LONG, 0), (1, LONG)] {
        let mut before = State::new(&SPECS);
        let mut transaction = before.begin(1);
        transaction.grant(LEASE, 1000, 1);
        (0..60).for_each(|key| transaction.put(ROWS, &vec![key; key_bytes], &vec![0; value_bytes], LEASE));
        transaction.finish();
        for deletion in deletions {
            let (delta, _, postponed) = prepare(&before, 100, deletion);
            assert!(postponed && before.unnamed_deletions(&delta, TURN) > TURN);
            let mut incremental = IncrementalApply::new(&before, [delta]);
            let mut turns = 1;
            while !incremental.go_on(TURN).expect("the delta is of this state") {
                turns += 1;
            }
            assert_eq!(turns, 11, "a row costs 17, so a turn deletes six");
            assert_eq!(incremental.finish().hash(), prepare(&before, usize::MAX, deletion).1.hash());
        }
    }
}

#[test]
fn a_large_revision_is_reclaimed_in_bounded_steps() {
    const BUDGET: usize = 5_000;
    let mut state = full();
    let steps = state.history_steps();
    let mut transaction = state.begin(2);
    transaction.delete_range(ROWS, Bound::Unbounded, Bound::Unbounded);
    transaction.finish();
    assert!(state.history_steps() - steps >= u64::from(KEYS));
    let mut transaction = state.begin(3);
    transaction.put(ROWS, b"last", b"", LeaseId::NONE);
    transaction.compact(4).expect("there is something to compact");
    transaction.finish();
    let mut turns = 0;
    while !state.is_reclaimed() {
        state.reclaim(BUDGET);
        state.check();
        turns += 1;
        assert!(turns < 100, "reclaiming terminates");
    }
    assert!(turns >= 2 * 2 * KEYS as usize / BUDGET - 4, "{turns} turns for two large revisions");
    assert_eq!(state.changes(4).unwrap().count(), 1);
    assert_eq!(state.tables()[state.position(ROWS)].past.as_ref().expect("it keeps history").len(), 0);
}
