//! Each protocol has its own compaction point, once the formats allow it.

use bytes::Bytes;

use super::script::{EVENTS, KEPT, SPECS};
use crate::snapshot::Corrupt;
use crate::{HistoryError, LeaseId, Malformed, State, TableId};

/// Both protocols changed at the revisions 2 to 4.
fn written() -> State {
    let mut state = State::new(&SPECS);
    for value in [b"2", b"3", b"4"] {
        let mut transaction = state.begin(1_000);
        transaction.put(KEPT, b"key", value, LeaseId::NONE);
        transaction.put(EVENTS, b"key", value, LeaseId::NONE);
        transaction.finish().expect("the transaction wrote");
    }
    state
}

fn compact(state: &mut State, table: TableId, revision: u64) -> Bytes {
    let mut transaction = state.begin(1);
    transaction.compact_tables(table, revision).expect("the revision is within the history");
    transaction.finish().expect("the point moved")
}

#[test]
fn a_compaction_leaves_the_history_of_other_protocols() {
    let mut state = written();
    let mut follower = written();
    let bytes = state.history_bytes_of(KEPT);
    let delta = compact(&mut state, EVENTS, 4);
    assert_eq!(delta[..], [6, 0, 1, 0, 0, 0, 4, 1, 13, 0x20, 4]);
    assert_ne!(follower.hash(), state.hash(), "the hash covers each point");
    follower.apply(&delta).expect("the delta applies");
    follower.reclaim(usize::MAX);
    let blocks: Vec<Bytes> = follower.snapshot().collect();
    let restored = State::restore(&SPECS, &blocks).expect("the snapshot is complete");
    for other in [&follower, &restored] {
        assert_eq!(other.hash(), state.hash());
        assert_eq!(
            other.get_at(KEPT, b"key", 2).expect("the revision is not compacted").expect("it was put").value(),
            b"2"
        );
        assert_eq!(other.changes_of(KEPT, 2).expect("the revision is not compacted").count(), 3);
        assert_eq!(other.changes_of(EVENTS, 3).err(), Some(HistoryError::Compacted { compacted: 4 }));
        assert_eq!((other.history_bytes_of(KEPT), other.history_bytes_of(EVENTS)), (bytes, 0));
    }
    assert_eq!(follower.apply(&delta), Err(Malformed::Compaction { requested: 4, compacted: 4, revision: 4 }));
    let unknown = [5, 0, 1, 0, 0, 0, 4, 1, 13, 0x30, 4];
    assert_eq!(follower.apply(&unknown), Err(Malformed::UnknownTable(TableId(0x30))));
    assert_eq!(State::restore(&SPECS[1..], &blocks).err(), Some(Corrupt::Table(EVENTS)));
}

#[test]
fn a_time_leads_to_its_revision_while_the_history_shows_it() {
    let mut state = State::new(&SPECS);
    for (time, table) in [(200, KEPT), (300, EVENTS), (400, KEPT), (400, KEPT), (600, KEPT)] {
        let mut transaction = state.begin(time);
        transaction.put(table, b"key", b"", LeaseId::NONE);
        transaction.finish();
    }
    assert_eq!([199, 200, 399, 400, 599, 900].map(|time| state.revision_at(KEPT, time).unwrap()), [0, 2, 2, 5, 5, 6]);

    compact(&mut state, KEPT, 5);
    state.reclaim(usize::MAX);
    assert_eq!(
        [399, 400].map(|time| state.revision_at(KEPT, time)),
        [Err(HistoryError::Compacted { compacted: 5 }), Ok(5)]
    );
}

#[test]
fn a_new_history_has_one_point_again() {
    let mut state = written();
    compact(&mut state, EVENTS, 4);
    state.begin_new_history(10);
    assert_eq!((state.compacted_of(KEPT), state.compacted_of(EVENTS)), (14, 14));
}

#[test]
fn a_large_revision_of_two_protocols_survives_a_snapshot() {
    let mut state = written();
    let mut transaction = state.begin(2_000);
    for number in 0..5_000_u16 {
        let table = if number % 8 == 0 { KEPT } else { EVENTS };
        transaction.put(table, &number.to_be_bytes(), b"", LeaseId::NONE);
    }
    transaction.finish().expect("the transaction wrote");
    compact(&mut state, KEPT, 3);
    let restored = State::restore(&SPECS, state.snapshot()).expect("the snapshot is complete");
    for (table, from, changes) in [(KEPT, 3, 2 + 625), (EVENTS, 2, 3 + 4_375)] {
        let of =
            |state: &State| state.changes_of(table, from).expect("the revision is not compacted").collect::<Vec<_>>();
        assert_eq!(of(&state).len(), changes);
        assert_eq!(of(&restored), of(&state));
    }
}
