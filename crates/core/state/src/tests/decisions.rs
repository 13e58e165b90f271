//! Tests of the tables that record a protocol's decisions for operators. They are bounded, and do not affect the data.

use bytes::Bytes;

use crate::DecisionQueue::{self, Notable, Routine};
use crate::snapshot::{Check, Corrupt, Outline};
use crate::{Branch, History, LeaseId, State, TableId, TableSpec};

const OWN: TableId = TableId(0x10);
const OTHER: TableId = TableId(0x20);
const SPECS: [TableSpec; 2] = [
    TableSpec { id: OWN, name: "own", history: History::Kept },
    TableSpec { id: OTHER, name: "other", history: History::Kept },
];

fn append(state: &mut State, table: TableId, queue: DecisionQueue, record: u8, limit: usize) -> Option<Bytes> {
    let mut transaction = state.begin(7);
    transaction.keep_decisions(limit);
    transaction.append_decision(table, queue, &[record]);
    transaction.finish()
}

fn records(state: &State, table: TableId) -> Vec<u8> {
    state.decisions(table).map(|(_, record)| record[0]).collect()
}

#[test]
fn a_record_is_replicated_without_a_revision_an_event_or_bytes_of_the_quota() {
    let mut leader = State::new(&SPECS);
    let mut follower = State::new(&SPECS);
    follower.apply(&append(&mut leader, OWN, Notable, 1, 10).unwrap()).unwrap();
    let restored = State::restore(follower.specs(), follower.snapshot()).unwrap();
    for state in [&leader, &follower, &restored] {
        assert_eq!((records(state, OWN), state.hash()), (vec![1], leader.hash()));
        assert_eq!((state.revision(), state.changes(1).unwrap().count(), state.bytes()), (1, 0, 0));
        assert!(state.decision_bytes() > 0);
        state.check();
    }
}

#[test]
fn a_check_knows_the_records_and_gives_the_figures_of_the_state() {
    let mut state = State::new(&SPECS);
    append(&mut state, OWN, Notable, 1, 10);
    let mut transaction = state.begin(7);
    transaction.grant(LeaseId(1), 1000, 1);
    transaction.put(OTHER, b"key", b"value", LeaseId(1));
    transaction.compact_tables(OTHER, 2).unwrap();
    transaction.finish();

    let mut check = Check::default();
    state.snapshot().for_each(|block| check.push(&block).unwrap());
    let outline = Outline { revision: 2, compacted: state.compacted(), bytes: state.bytes(), hash: state.hash() };
    assert_eq!(check.outline(&SPECS), Ok(outline));
    assert_eq!(check.outline(&SPECS[..1]), Err(Corrupt::Table(OTHER)));
}

#[test]
fn a_flood_evicts_only_its_own_queue() {
    let mut state = State::new(&SPECS);
    append(&mut state, OTHER, Routine, 200, 3);
    append(&mut state, OWN, Notable, 201, 3);
    for record in 0..100 {
        append(&mut state, OWN, Routine, record, 3);
    }
    append(&mut state, OWN, Notable, 202, 3);
    assert_eq!((records(&state, OWN), records(&state, OTHER)), (vec![202, 99, 98, 97, 201], vec![200]));
}

#[test]
fn a_queue_shrinks_to_a_lowered_limit_in_bounded_steps() {
    let mut state = State::new(&SPECS);
    for record in 0..10 {
        append(&mut state, OWN, Notable, record, 10);
    }
    let lengths = [10, 11, 12, 13].map(|record| {
        append(&mut state, OWN, Notable, record, 2);
        records(&state, OWN).len()
    });
    assert_eq!((lengths, records(&state, OWN)), ([7, 4, 2, 2], vec![13, 12]));
}

#[test]
fn a_branch_merges_although_another_protocol_recorded_meanwhile() {
    let mut state = State::new(&SPECS);
    let mut copy = state.clone();
    let mut transaction = copy.begin(7);
    transaction.put(OWN, b"key", b"", LeaseId::NONE);
    transaction.append_decision(OWN, Notable, &[1]);
    let mut branch = Branch::new(&state, transaction.finish().unwrap()).unwrap();
    assert!(branch.go_on(u64::MAX));
    append(&mut state, OTHER, Notable, 2, 10);
    assert!(branch.merge(&mut state).is_ok());
    assert_eq!((records(&state, OWN), records(&state, OTHER)), (vec![1], vec![2]));
    state.check();
}

#[test]
fn an_unused_lease_id_is_positive_and_skips_the_leases_of_all_owners() {
    let mut state = State::new(&SPECS);
    let mut transaction = state.begin(7);
    for (lease, owner) in [(i64::MAX, 1), (1, 2), (5, 1)] {
        transaction.grant(LeaseId(lease), 1000, owner);
    }
    transaction.finish();
    let unused = [0, 4, 5, 1 << 63 | 9, u64::MAX].map(|random| state.unused_lease(random).0);
    assert_eq!(unused, [2, 4, 6, 9, 2]);
    assert_eq!([1, 2, 3].map(|owner| state.lease_count_of(owner)), [2, 1, 0]);
}
