//! Tests of a member's reaction to corruption that the scrub finds.

use std::time::Duration;

use raft::Index;

use super::{Ask, DiaryKind, Ensemble, Event, Limits, NodeId};
use crate::member::Corruption;

/// The time within which a due snapshot starts.
const TURN: Duration = Duration::from_millis(200);
/// The time within which a failed snapshot is retried exactly once.
const AGAIN: Duration = Duration::from_millis(3_100);

fn segment() -> Corruption {
    Corruption::Segment { file: "segment 3".into(), what: "segment-3 at offset 4096: rotten".into() }
}

/// The index before the first entry of this member's log.
fn base(ensemble: &Ensemble, id: NodeId) -> Index {
    let first = ensemble.seat(id).member.raft().entries_after(Index::ZERO).next();
    first.map_or(ensemble.seat(id).member.machine.applied(), |(index, _)| index.previous())
}

/// A single member whose log is compacted.
fn alone_behind_a_snapshot() -> (Ensemble, NodeId) {
    let mut ensemble = Ensemble::new(1, Limits { snapshot_log_bytes: 2_000, ..Limits::default() });
    let leader = ensemble.leader();
    let mut number = 0u64;
    while base(&ensemble, leader) == Index::ZERO {
        ensemble.done(leader, &Ask::Put(&number.to_le_bytes(), 200));
        number += 1;
    }
    (ensemble, leader)
}

#[test]
fn a_damaged_segment_is_compacted_after_a_fresh_snapshot() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let victim = ensemble.follower();
    for number in 0..20u64 {
        ensemble.done(leader, &Ask::Put(&number.to_le_bytes(), 200));
    }
    let applied = ensemble.seat(victim).member.machine.applied();
    assert_eq!(base(&ensemble, victim), Index::ZERO);
    ensemble.step(victim, Event::CorruptionFound(segment()));
    ensemble.pass(TURN);
    let (meta, state) = ensemble.seat(victim).snapshot.as_ref().expect("a snapshot is written soon");
    assert_eq!((meta.last.index, state.hash()), (applied, ensemble.seat(victim).member.machine.state().hash()));
    assert_eq!(base(&ensemble, victim), applied, "nothing of the damaged log is needed any more");
    assert_eq!(base(&ensemble, leader), Index::ZERO, "the other members keep their logs");

    // The scrub reports the segment until it is removed. Repeated reports count once, and cause no further snapshot.
    ensemble.step(victim, Event::CorruptionFound(segment()));
    ensemble.pass(TURN);
    let status = ensemble.seat(victim).status.as_ref().expect("a status exists");
    assert_eq!((status.scrub.found, status.scrub.damaged.len()), (1, 1));
    assert_eq!(ensemble.diary_lines(victim, DiaryKind::Damage).len(), 1);
    ensemble.step(victim, Event::CorruptionGone { file: "segment 3".into() });
    let status = ensemble.seat(victim).status.as_ref().expect("a status exists");
    assert_eq!((status.scrub.healed, status.scrub.damaged.len()), (1, 0));
    assert!(ensemble.diary_lines(victim, DiaryKind::Repaired)[0].contains("at offset 4096"));
    ensemble.done(leader, &Ask::Put(b"after", 1));
}

#[test]
fn a_second_snapshot_follows_at_once_if_the_first_leaves_entries_in_the_damaged_segment() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    ensemble.done(leader, &Ask::Put(b"applied", 1));
    let applied = ensemble.seat(leader).member.machine.applied();

    // The followers' disks hold the commit back, so the segment has an entry that no snapshot can cover yet.
    ensemble.waiting = ensemble.seats.keys().copied().filter(|id| *id != leader).collect();
    assert!(ensemble.ask(leader, &Ask::Put(b"only written", 1)).is_none());
    let written = ensemble.seat(leader).member.raft().last().index;
    ensemble.step(leader, Event::CorruptionFound(segment()));
    ensemble.pass(TURN);
    assert_eq!(base(&ensemble, leader), applied, "the first snapshot waits for no commit");

    ensemble.waiting.clear();
    ensemble.pass(TURN);
    assert_eq!(base(&ensemble, leader), written);

    ensemble.done(leader, &Ask::Put(b"in the next segment", 1));
    ensemble.pass(TURN);
    assert_eq!(ensemble.seat(leader).snapshot_attempts.len(), 2, "later entries cause no snapshot");
}

#[test]
fn a_damaged_snapshot_is_replaced_and_permits_no_compaction() {
    let (mut ensemble, leader) = alone_behind_a_snapshot();
    let before = base(&ensemble, leader);
    let (meta, _) = ensemble.seats.get_mut(&leader).and_then(|seat| seat.snapshot.take()).expect("a snapshot exists");
    let what = "snapshot: block 3 is rotten, at byte 77".to_owned();
    let file = format!("snapshot-{:020}", meta.last.index.0);
    ensemble.step(leader, Event::CorruptionFound(Corruption::Snapshot { file, what }));
    ensemble.pass(TURN);
    let (anew, _) = ensemble.seat(leader).snapshot.as_ref().expect("another snapshot is written soon");
    assert!(anew.last >= meta.last);
    assert_eq!(base(&ensemble, leader), before, "the log reaches back to the last intact snapshot");
    assert!(ensemble.diary_lines(leader, DiaryKind::Damage)[0].contains("at byte 77"));
}

#[test]
fn the_replacement_of_a_damaged_snapshot_is_retried_until_it_is_written() {
    let (mut ensemble, leader) = alone_behind_a_snapshot();
    let (meta, _) = ensemble.seats.get_mut(&leader).and_then(|seat| seat.snapshot.take()).expect("a snapshot exists");
    ensemble.unsaved.insert(leader);
    let file = format!("snapshot-{:020}", meta.last.index.0);
    ensemble.step(leader, Event::CorruptionFound(Corruption::Snapshot { file, what: "snapshot: rotten".into() }));
    ensemble.pass(TURN);
    let failed = |ensemble: &Ensemble| {
        let diary_lines = ensemble.diary_lines(leader, DiaryKind::Snapshot);
        diary_lines.iter().filter(|line| line.starts_with("cannot write")).count()
    };
    assert_eq!(failed(&ensemble), 1);
    ensemble.pass(AGAIN);
    assert_eq!(failed(&ensemble), 2, "the snapshot is retried once per interval");
    ensemble.unsaved.clear();
    ensemble.pass(AGAIN);
    let (anew, _) = ensemble.seat(leader).snapshot.as_ref().expect("the retry needs no new entry");
    assert!(anew.last >= meta.last);
}
