//! Tests of deletions that have no room for their history, and of the count of allocations.

use std::ops::Bound;

use crate::{Branch, History, HistoryError, LeaseId, State, TableId, TableSpec, Transaction};

const TABLE: TableId = TableId(0x10);
const SPECS: [TableSpec; 1] = [TableSpec { id: TABLE, name: "rows", history: History::Kept }];
const ROWS: u32 = 1000;

fn filled() -> State {
    let mut state = State::new(&SPECS);
    let mut transaction = state.begin(1);
    (0..ROWS).for_each(|number| transaction.put(TABLE, &number.to_be_bytes(), b"value", LeaseId::NONE));
    transaction.finish();
    state
}

#[test]
fn a_deletion_without_room_indexes_no_row_and_still_reaches_the_watchers() {
    for (room, indexed) in [(u64::MAX, 2 * ROWS as usize), (100_000, 0)] {
        let before = filled();
        let mut leader = before.clone();
        let mut transaction = leader.begin(2);
        transaction.set_deletion_room(room);
        transaction.delete_range(TABLE, Bound::Unbounded, Bound::Unbounded);
        let delta = transaction.finish().expect("rows were deleted");

        let mut follower = before.clone();
        let mut branch = Branch::new(&follower, delta).expect("the delta fits");
        while !branch.go_on(100) {}
        assert!(branch.merge(&mut follower).is_ok());

        for mut state in [leader.clone(), follower] {
            assert_eq!(state.hash(), leader.hash());
            assert!(state.allocated_bytes() - before.allocated_bytes() > 100_000);
            assert_eq!(state.count_versions(TABLE, Bound::Unbounded, Bound::Unbounded), indexed);
            let old = state.get_at(TABLE, &[0; 4], before.revision()).map(|row| row.is_some());
            assert_eq!(
                old,
                if indexed > 0 { Ok(true) } else { Err(HistoryError::Compacted { compacted: state.revision() }) }
            );

            while state.reclaim(100) > 0 {}
            assert_eq!(state.changes_of(TABLE, state.revision()).expect("it is kept").count(), ROWS as usize);
        }
    }
}

#[test]
fn all_deletions_of_a_transaction_share_the_room() {
    const LEASE: LeaseId = LeaseId(7);
    let long_key = |number: u8| [number; 1000];
    let mut before = State::new(&SPECS);
    let mut transaction = before.begin(1);
    transaction.grant(LEASE, 1000, 1);
    transaction.put(TABLE, &[0], b"", LEASE);
    (1..=100).for_each(|number| transaction.put(TABLE, &long_key(number), b"", LEASE));
    transaction.finish();
    assert_eq!(before.key_copy_bytes(), 100 * 2 * (1000 - 64));

    let deletions: [fn(&mut Transaction<'_>); 3] = [
        |transaction| _ = transaction.revoke(LEASE),
        |transaction| _ = transaction.delete_range(TABLE, Bound::Unbounded, Bound::Unbounded),
        |transaction| {
            for tens in 1..=11 {
                transaction.delete_range(TABLE, Bound::Unbounded, Bound::Excluded(&[10 * tens]));
            }
        },
    ];
    for delete in deletions {
        let mut leader = before.clone();
        let mut transaction = leader.begin(2);
        transaction.set_deletion_room(200_000);
        delete(&mut transaction);
        let delta = transaction.finish().expect("rows were deleted");
        assert_eq!((leader.compacted_of(TABLE), leader.key_copy_bytes()), (leader.revision(), 0));

        let mut follower = before.clone();
        let mut branch = Branch::new(&follower, delta).expect("the delta fits");
        while !branch.go_on(10) {}
        assert!(branch.merge(&mut follower).is_ok());
        assert_eq!(follower.hash(), leader.hash());
    }
}

#[test]
fn the_history_counts_all_copies_of_a_deleted_key() {
    let mut state = State::new(&SPECS);
    let mut transaction = state.begin(1);
    transaction.put(TABLE, &[7; 2000], b"", LeaseId::NONE);
    transaction.finish();
    let before = state.history_bytes();

    let mut transaction = state.begin(2);
    transaction.delete(TABLE, &[7; 2000]);
    transaction.finish();
    assert!(state.history_bytes() - before > 3 * 2000);
}
