//! Tests that a member returns unneeded states as effects. Freeing a state could block the core thread for too long.

use std::time::Duration;

use raft::{LogId, SnapshotMeta};
use state::{LeaseId, State};

use super::{Ask, Ensemble, Event, Limits, NodeId, SPECS, TABLE};

const ROWS: u64 = 3_000;

fn fill(ensemble: &mut Ensemble, through: NodeId, bytes: usize) {
    for number in 0..ROWS {
        ensemble.done(through, &Ask::Put(&number.to_le_bytes(), bytes));
    }
}

/// The number of allocations that dropping the value frees.
fn freed_with<T>(value: T) -> i64 {
    -allocation_counter::measure(|| drop(value)).count_current
}

#[test]
fn a_state_that_a_snapshot_replaces_is_returned_and_not_freed() {
    let mut ensemble = Ensemble::new(3, Limits { snapshot_log_bytes: 64 * 1024, ..Limits::default() });
    let leader = ensemble.leader();
    let away = ensemble.follower();
    fill(&mut ensemble, leader, 50);
    ensemble.cut(away, true);
    fill(&mut ensemble, leader, 60);
    assert!(ensemble.seat(away).discarded.is_empty());
    ensemble.cut(away, false);
    ensemble.pass(Duration::from_secs(5));
    let seat = ensemble.seats.get_mut(&away).expect("the member exists");
    // The member's own snapshot shares rows with the discarded state.
    seat.snapshot = None;
    assert_eq!(seat.member.machine.state().hash(), seat.published.as_ref().expect("a state is published").state.hash());
    let discarded = std::mem::take(&mut seat.discarded);
    assert!(!discarded.is_empty(), "the follower installed a snapshot");
    let freed = freed_with(discarded);
    assert!(freed >= ROWS.cast_signed(), "only {freed} allocations were left to free");
}

#[test]
fn an_unneeded_received_state_is_returned_and_not_freed() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    ensemble.done(leader, &Ask::Put(b"key", 10));
    for (receiver, last) in [(leader, ensemble.seat(leader).member.machine.applied()), (follower, Default::default())] {
        let mut state = State::new(&SPECS);
        for number in 0..ROWS {
            let mut transaction = state.begin(1);
            transaction.put(TABLE, &number.to_le_bytes(), b"value", LeaseId::NONE);
            transaction.finish().expect("a row changed");
        }
        let last = LogId { index: last, ..LogId::default() };
        let membership = ensemble.seat(leader).member.raft().membership().clone();
        let meta = SnapshotMeta { last, membership };
        let taking = allocation_counter::measure(|| {
            ensemble.step(receiver, Event::SnapshotReceived { meta, state: Box::new(state) });
        });
        assert!(taking.count_current > -ROWS.cast_signed(), "{} allocations were freed", -taking.count_current);
        let discarded = std::mem::take(&mut ensemble.seats.get_mut(&receiver).expect("the member exists").discarded);
        assert!(freed_with(discarded) >= ROWS.cast_signed());
    }
}
