//! Imported rows give the same valid state on the leader, on a follower and in a snapshot.

use crate::{ImportError, LeaseId, RowNumbers, State, Transaction};

use super::model::assert_same;
use super::script::{EVENTS, KEPT, SPECS};

const LEASE: LeaseId = LeaseId(7);

fn numbers(created: u64, modified: u64, version: u64, lease: LeaseId) -> RowNumbers {
    RowNumbers { created, modified, version, lease }
}

/// Two members, the first of which leads.
struct Pair(State, State);

impl Pair {
    fn new() -> Pair {
        Pair(State::new(&SPECS), State::new(&SPECS))
    }

    /// Writes on the leader, and applies the delta on the follower. Asserts that both equal a restored snapshot.
    fn write<T>(&mut self, write: impl FnOnce(&mut Transaction<'_>) -> T) -> T {
        let Pair(leader, follower) = self;
        let mut transaction = leader.begin(5);
        let written = write(&mut transaction);
        if let Some(delta) = transaction.finish() {
            follower.apply(&delta).expect("it was prepared on the same state");
        }
        leader.check();
        assert_same(leader, follower);
        let restored = State::restore(&SPECS, leader.snapshot()).expect("the snapshot is valid");
        assert_same(leader, &restored);
        written
    }
}

#[test]
fn imported_rows_keep_their_numbers_and_later_writes_continue_them() {
    let mut pair = Pair::new();
    let placed = pair.write(|transaction| {
        transaction.advance(100).expect("the revision is ahead");
        // The last transaction grants this row's lease.
        let first = transaction.import_row(KEPT, b"b", b"value", numbers(3, 90, 12, LEASE)).expect("the row is valid");
        let again = transaction.import_row(KEPT, b"b", b"value", numbers(3, 90, 12, LEASE)).expect("the row is valid");
        transaction.import_row(KEPT, b"a", b"", numbers(1, 100, 1, LeaseId::NONE)).expect("the row is valid");
        transaction.import_row(EVENTS, b"c", b"", numbers(4, 4, 1, LeaseId::NONE)).expect("the row is valid");
        (first, again)
    });
    assert_eq!(placed, (true, false));
    pair.write(|transaction| {
        transaction.advance(100).expect("it is there already");
        transaction
            .import_row(KEPT, b"b", b"later", numbers(3, 95, 13, LEASE))
            .expect("the row replaces the earlier one");
        assert!(transaction.withdraw(EVENTS, b"c") && !transaction.withdraw(EVENTS, b"c"));
    });
    assert_eq!((pair.0.revision(), pair.0.changes(0).expect("nothing is compacted").count()), (100, 0));
    pair.write(|transaction| {
        transaction.grant(LEASE, 5_000, 2);
        let revision = transaction.revision();
        transaction.compact(revision).expect("the revision is the newest");
    });
    assert_eq!((pair.0.compacted(), pair.0.lease_row_count(LEASE)), (101, 1));

    // The first ordinary writes see the imported rows as their previous versions.
    pair.write(|transaction| {
        transaction.put(KEPT, b"a", b"next", LeaseId::NONE);
        transaction.delete(KEPT, b"b");
    });
    let row = pair.0.get(KEPT, b"a").expect("it was put");
    assert_eq!((row.created(), row.modified(), row.version()), (1, 102, 2));
    let before = pair.0.get_at(KEPT, b"b", 101).expect("it is not compacted").expect("it was there");
    assert_eq!((before.created(), before.modified(), before.version()), (3, 95, 13));
}

#[test]
fn advance_only_raises_the_revision() {
    let mut pair = Pair::new();
    for (wanted, reached) in [(2, 2), (2, 2), (9, 9), (3, 9), (10, 10)] {
        pair.write(|transaction| transaction.advance(wanted).expect("the revision is below the limit"));
        assert_eq!(pair.0.revision(), reached, "{wanted}");
    }
    let refused = pair.write(|transaction| transaction.advance(u64::MAX).expect_err("the revision is above the limit"));
    assert_eq!(refused, ImportError::Revision { newest: u64::MAX, revision: 1 << 62 });
}

#[test]
fn an_invalid_row_is_refused_and_changes_nothing() {
    let mut pair = Pair::new();
    pair.write(|transaction| transaction.advance(5).expect("the revision is ahead"));
    let before = pair.0.hash();
    for (created, modified, version) in [(0, 5, 1), (4, 3, 1), (2, 5, 0), (2, 5, u64::MAX)] {
        let numbers = numbers(created, modified, version, LeaseId::NONE);
        let refused =
            pair.write(|transaction| transaction.import_row(KEPT, b"a", b"", numbers).expect_err("the row is invalid"));
        assert_eq!(refused, ImportError::Numbers { created, modified, version });
    }
    let late = numbers(2, 6, 1, LeaseId::NONE);
    let refused = pair.write(|transaction| transaction.import_row(KEPT, b"a", b"", late).expect_err("it is too new"));
    assert_eq!(refused, ImportError::Revision { newest: 6, revision: 5 });
    assert_eq!(pair.0.hash(), before);
}

#[test]
fn an_import_hides_compacted_versions() {
    fn write(state: &mut State, write: impl FnOnce(&mut Transaction<'_>)) {
        let mut transaction = state.begin(5);
        write(&mut transaction);
        transaction.finish();
    }
    let mut state = State::new(&SPECS);
    for value in [b"1", b"2", b"3"] {
        write(&mut state, |transaction| {
            // Deleted rows are always indexed.
            transaction.delete(KEPT, b"gone");
            transaction.delete(KEPT, b"kept");
            transaction.put(KEPT, b"gone", value, LeaseId::NONE);
            transaction.put(KEPT, b"kept", value, LeaseId::NONE);
        });
    }
    write(&mut state, |transaction| {
        let revision = transaction.revision();
        transaction.compact(revision).expect("the revision is the newest");
        transaction.withdraw(KEPT, b"gone");
        transaction.import_row(KEPT, b"kept", b"1", numbers(2, 2, 8, LeaseId::NONE)).expect("the row is valid");
    });
    let imported_at = state.revision();
    write(&mut state, |transaction| transaction.put(KEPT, b"kept", b"later", LeaseId::NONE));
    for _before_and_after_reclaiming in 0..2 {
        let value = |key: &[u8]| {
            state.get_at(KEPT, key, imported_at).expect("the revision is not compacted").map(|row| row.value().to_vec())
        };
        assert_eq!([value(b"gone"), value(b"kept")], [None, Some(b"1".to_vec())]);
        state.reclaim(usize::MAX);
    }
    assert_eq!(state.tables()[state.position(KEPT)].past.as_ref().map(crate::history::OldVersions::len), Some(1));
}
