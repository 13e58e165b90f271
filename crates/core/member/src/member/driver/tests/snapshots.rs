//! Tests of the snapshot policy.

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
