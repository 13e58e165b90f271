//! Reads at old revisions of keys with many versions, of which the index holds only some.

use std::ops::Bound;
use std::panic::{AssertUnwindSafe, catch_unwind};

use proptest::collection::vec;
use proptest::prelude::*;

use super::model::{Model, assert_same};
use super::script::{EVENTS, KEPT, Operation, SPECS, bounds, run};
use crate::history::OldVersions;
use crate::snapshot::Restore;
use crate::{LeaseId, State, Work};

/// Mostly puts of three keys, so that their versions pass several multiples of eight.
fn operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        60 => (0..3_u8, any::<u8>()).prop_map(|(key, value)| Operation::Put(KEPT, vec![key], vec![value], 0)),
        10 => Just(Operation::Put(EVENTS, vec![0], Vec::new(), 0)),
        4 => (0..3_u8).prop_map(|key| Operation::Delete(KEPT, vec![key])),
        2 => Just(Operation::Attempt(vec![Operation::Put(KEPT, vec![0], Vec::new(), 0); 4], false)),
        1 => (0..50_u64).prop_map(Operation::Compact),
    ]
}

proptest! {
    #![proptest_config(super::cases(100))]

    #[test]
    fn long_histories_match_the_model_after_reclaiming_and_restoring(
        transactions in vec(prop_oneof![3 => vec(operation(), 1), 1 => vec(operation(), 2..9)], 0..80),
        bounds in bounds(),
    ) {
        let mut leader = State::new(&SPECS);
        let mut follower = State::new(&SPECS);
        let mut model = Model::new();
        for (time, operations) in transactions.iter().enumerate() {
            if let Some(delta) = run(&mut leader, &mut model, operations, 1_000 + time as u64) {
                follower.apply(&delta).unwrap();
            }
            follower.reclaim(time % 4);
        }
        let mut restore = Restore::new(&SPECS);
        leader.snapshot().for_each(|block| restore.push(&block).unwrap());
        for mut state in [leader.clone(), follower, restore.finish().unwrap()] {
            model.assert_shown_by(&state, &bounds);
            assert_same(&leader, &state);
            state.begin_new_history(1);
            prop_assert_eq!(state.table(KEPT).past.as_ref().map(OldVersions::len), Some(0));
        }
    }
}

#[test]
fn an_eighth_of_the_versions_is_indexed_and_each_read_is_short() {
    let mut state = State::new(&SPECS);
    for version in 1..=801_u64 {
        let mut transaction = state.begin(version);
        transaction.put(KEPT, b"key", &version.to_be_bytes(), LeaseId::NONE);
        transaction.finish();
    }
    assert_eq!(state.table(KEPT).past.as_ref().map(OldVersions::len), Some(100));
    for version in 1..=801_u64 {
        let (row, work) = Work::of(|| state.get_at(KEPT, b"key", version + 1).unwrap().unwrap());
        assert_eq!(row.value(), version.to_be_bytes());
        assert!(work.rows_read <= 10, "version {version} needs {work:?}");
    }
}

#[test]
fn a_read_is_short_if_each_revision_changes_its_key_several_times() {
    // The revisions end with the versions 1, 3, 5 and so on. With the deletion, they all end with version 1.
    for deletes in [false, true] {
        let mut leader = State::new(&SPECS);
        for revision in 2..100_u64 {
            let mut transaction = leader.begin(revision);
            if revision > 2 {
                transaction.put(KEPT, b"key", b"never visible", LeaseId::NONE);
            }
            if deletes {
                transaction.delete(KEPT, b"key");
            }
            transaction.put(KEPT, b"key", &revision.to_be_bytes(), LeaseId::NONE);
            transaction.finish();
        }
        let mut restore = Restore::new(&SPECS);
        leader.snapshot().for_each(|block| restore.push(&block).unwrap());
        for mut state in [leader, restore.finish().unwrap()] {
            for revision in 2..100_u64 {
                let (row, work) = Work::of(|| state.get_at(KEPT, b"key", revision).unwrap().unwrap());
                assert_eq!(row.value(), revision.to_be_bytes());
                assert!(work.rows_read <= 10, "revision {revision} needs {work:?}");
            }
            state.begin_new_history(1);
            assert_eq!(state.table(KEPT).past.as_ref().map(OldVersions::len), Some(0));
        }
    }
}

/// Each revision, from 2 on, puts the keys from 0 up to its number in `revisions`.
fn state_with_puts(revisions: &[u16]) -> State {
    let mut state = State::new(&SPECS);
    for &keys in revisions {
        let mut transaction = state.begin(1);
        for key in 0..keys {
            transaction.put(KEPT, &key.to_be_bytes(), b"", LeaseId::NONE);
        }
        transaction.finish();
    }
    state
}

#[test]
fn counting_few_old_keys_does_not_scan_a_large_revision() {
    let state = state_with_puts(&[2, 1000]);
    let (count, work) = Work::of(|| state.count_at(KEPT, Bound::Unbounded, Bound::Included(&[0, 1]), 2));
    assert_eq!(count, Ok(2));
    assert!((1..50).contains(&work.rows_read), "the count looks the keys up, but needs {work:?}");
}

#[test]
fn counting_one_old_key_does_not_scan_its_versions() {
    let state = state_with_puts(&[1; 1000]);
    let key = Bound::Included(&[0_u8, 0][..]);
    let (count, work) = Work::of(|| state.count_at(KEPT, key, key, 2));
    assert_eq!(count, Ok(1));
    assert!((1..50).contains(&work.rows_read), "the count looks the key up, but needs {work:?}");
}

#[test]
fn each_change_that_a_count_scans_is_work() {
    let state = state_with_puts(&[1000, 2000]);
    let (count, work) = Work::of(|| state.count_at(KEPT, Bound::Unbounded, Bound::Unbounded, 2));
    assert_eq!(count, Ok(1000));
    assert!(work.rows_read >= 2000, "the count scans 2,000 changes, but reports {work:?}");
}

#[test]
fn a_transaction_cannot_read_the_past_after_a_write() {
    let mut state = State::new(&SPECS);
    let mut transaction = state.begin(1);
    transaction.put(KEPT, b"key", b"value", LeaseId::NONE);
    let read = catch_unwind(AssertUnwindSafe(|| transaction.state().get_at(KEPT, b"key", 1).is_ok()));
    transaction.finish();
    let expected = "a transaction reads old revisions only before its first write";
    assert_eq!(read.unwrap_err().downcast_ref::<&str>(), Some(&expected));
}
