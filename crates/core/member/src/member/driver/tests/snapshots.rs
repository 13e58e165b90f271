//! Tests of the snapshot policy.

use std::time::Duration;

use raft::{Entry, Index, Recovered};

use super::{Ask, Ensemble, Event, Limits, Member, SPECS, State, protocols};
use crate::Batch;

#[test]
fn a_start_with_a_long_log_writes_no_snapshot_before_it_applies_entries() {
    let mut ensemble = Ensemble::new(1, Limits::default());
    let leader = ensemble.leader();
    for number in 0..20u64 {
        ensemble.done(leader, &Ask::Put(&number.to_le_bytes(), 200));
    }
    let before = &ensemble.seat(leader).member;
    let entries: Vec<Entry<Batch>> = before.raft().entries_after(Index::ZERO).map(|(_, entry)| entry.clone()).collect();
    let ballot = before.raft().status().ballot;
    let mut options = before.environment.options.clone();
    options.limits.snapshot_log_bytes = 2_000;
    let recovered = Recovered { ballot, entries, ..Recovered::default() };
    let mut member = Member::restore(options, protocols(), recovered, State::new(&SPECS), ensemble.now, 1);
    let effects = member.drain(ensemble.now);
    assert_eq!((member.machine.applied(), effects.save_snapshot.is_some()), (Index::ZERO, false));
    // The member elects itself, and then applies its log.
    for _ in 0..100 {
        ensemble.now.nanoseconds += 50_000_000;
        member.step(ensemble.now, Event::Tick);
        let mut effects = member.drain(ensemble.now);
        for write in std::mem::take(&mut effects.write) {
            member.step(ensemble.now, Event::Written(write.ticket));
        }
        if let Some(request) = effects.save_snapshot {
            assert_eq!(request.state.hash(), member.machine.state().hash());
            assert!((Index(21)..=member.machine.applied()).contains(&request.meta.last.index));
            return;
        }
    }
    panic!("the log exceeds its limit, but no snapshot is written");
}

#[test]
fn quiet_members_write_one_snapshot_each_and_take_turns() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    ensemble.done(ensemble.leader(), &Ask::Put(b"key", 1));
    let saved = |ensemble: &Ensemble| ensemble.seats.values().map(|seat| seat.snapshot_attempts.len()).sum::<usize>();
    ensemble.pass(Duration::from_secs(590));
    assert_eq!(saved(&ensemble), 0);

    let mut counts = Vec::new();
    for _ in 0..100 {
        ensemble.pass(Duration::from_millis(100));
        counts.push(saved(&ensemble));
    }
    counts.dedup();
    assert_eq!(counts, [0, 1, 2, 3]);

    ensemble.pass(Duration::from_secs(700));
    assert_eq!(saved(&ensemble), 3, "the log has no newer entry");
}

#[test]
fn snapshots_of_a_large_state_cost_little_more_than_the_writes() {
    let limits = Limits { snapshot_log_bytes: 10_000, history_revisions: 2, ..Limits::default() };
    let mut ensemble = Ensemble::new(1, Limits { snapshots_follow_state: true, ..limits });
    let own = ensemble.leader();
    let mut snapshots_after = |rounds: u8| {
        for key in (0..rounds).flat_map(|_| 0..100_u8) {
            ensemble.done(own, &Ask::Put(&[key], 2_000));
            ensemble.pass(Duration::from_millis(100));
        }
        ensemble.seat(own).snapshot_attempts.len()
    };
    let before = snapshots_after(1);
    assert!((6..=9).contains(&(snapshots_after(6) - before)), "the whole state was rewritten six times");
}
