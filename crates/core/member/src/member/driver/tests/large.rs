//! Tests of large deletions. They take many turns, during which heartbeats continue, and are atomic for readers.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use state::LeaseId;

use super::warm_up::turn;
use super::{Answer, Ask, Ensemble, Event, Limits, NodeId, RequestTag, SHELF, STREAM, TABLE};
use crate::{Failure, Reason};

const ROWS: u64 = 4_000;
const PER_TURN: usize = 20;
/// The turns that a deletion takes. At 10 ms each, they last several election timeouts.
const TURNS: u64 = ROWS / PER_TURN as u64;

fn filled() -> Ensemble {
    let mut ensemble = Ensemble::new(3, Limits { deleted_per_turn: PER_TURN, ..Limits::default() });
    let leader = ensemble.leader();
    ensemble.done(leader, &Ask::Fill(ROWS));
    ensemble
}

/// Submits a request without running a turn.
fn post(ensemble: &mut Ensemble, through: NodeId, tag: u64, ask: &Ask<'_>) {
    let event =
        Event::Submit { tag: RequestTag(tag), protocol: SHELF, client: 0, stream: STREAM, request: ask.encode() };
    let now = ensemble.now;
    ensemble.seats.get_mut(&through).expect("the member exists").member.step(now, event);
}

fn rows(ensemble: &Ensemble) -> Vec<u64> {
    ensemble.seats.values().map(|seat| seat.member.machine.state().len(TABLE) as u64).collect()
}

fn done() -> Option<Result<Answer, Failure>> {
    Some(Ok(Answer::Decided(Bytes::from_static(b"done"))))
}

#[test]
fn the_state_before_a_deletion_of_few_long_rows_is_freed_on_another_thread() {
    let mut ensemble = Ensemble::new(3, Limits { deleted_per_turn: PER_TURN, ..Limits::default() });
    let leader = ensemble.leader();
    for key in [b"a", b"b", b"c", b"d"] {
        ensemble.done(leader, &Ask::Put(key, 64 << 10));
    }
    ensemble.pass(Duration::from_secs(1));
    post(&mut ensemble, leader, 900, &Ask::Clear);
    turn(&mut ensemble);
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(rows(&ensemble), [0, 0, 0]);
    for seat in ensemble.seats.values() {
        assert!(seat.discarded.iter().any(|state| state.len(TABLE) == 4));
    }
}

#[test]
fn a_large_deletion_takes_many_turns_and_is_atomic_on_all_members() {
    let mut ensemble = filled();
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    let term = ensemble.seat(leader).member.consensus.soft_state().term;
    let revision = ensemble.seat(leader).member.machine.state().revision();
    post(&mut ensemble, follower, 900, &Ask::Clear);
    post(&mut ensemble, follower, 901, &Ask::Put(b"behind", 10));
    let mut turns = 0;
    let mut seen = BTreeSet::new();
    while !ensemble.answers.contains_key(&901) {
        turn(&mut ensemble);
        turns += 1;
        seen.extend(rows(&ensemble));
        assert!(!ensemble.answers.contains_key(&901) || ensemble.answers.contains_key(&900), "an overtaken request");
        if turns == 50 {
            ensemble
                .seats
                .get_mut(&follower)
                .unwrap()
                .member
                .step(ensemble.now, Event::Barrier { tag: RequestTag(902) });
        }
        if turns == 100 {
            assert_eq!(ensemble.answers.get(&902), Some(&Ok(Answer::Barrier)), "reads go on");
        }
        assert!(turns < 10 * TURNS, "the deletion ends");
    }
    assert!(turns > TURNS, "each member takes {TURNS} turns, not {turns}");
    assert_eq!(ensemble.answers.remove(&900), done());
    ensemble.pass(Duration::from_secs(1));
    assert!(seen.is_subset(&[0, 1, ROWS].into()), "a partial deletion was visible: {seen:?}");
    assert_eq!(rows(&ensemble), [1; 3]);
    let state = ensemble.seat(leader).member.machine.state();
    assert_eq!(
        (ensemble.leader(), ensemble.seat(leader).member.consensus.soft_state().term),
        (leader, term),
        "no election took place"
    );
    assert_eq!(state.revision(), revision + 2);
    let hashes: BTreeSet<u128> = ensemble.seats.values().map(|seat| seat.member.machine.state().hash()).collect();
    assert_eq!(hashes.len(), 1);
    assert_eq!(state.hash(), state.recompute_hash());
}

#[test]
fn a_lease_with_many_rows_expires_atomically_and_cannot_be_renewed_meanwhile() {
    let mut ensemble = Ensemble::new(3, Limits { deleted_per_turn: PER_TURN, ..Limits::default() });
    let leader = ensemble.leader();
    ensemble.done(leader, &Ask::Grant(1, 5_000));
    ensemble.done(leader, &Ask::Attach(1, ROWS));
    // The renewal arrives when the expiry is decided, but not yet logged.
    (0..520).for_each(|_| turn(&mut ensemble));
    assert_eq!(rows(&ensemble), [ROWS; 3]);
    ensemble
        .seats
        .get_mut(&leader)
        .unwrap()
        .member
        .step(ensemble.now, Event::Renew { tag: RequestTag(900), lease: LeaseId(1) });
    let mut seen = BTreeSet::new();
    while !ensemble.answers.contains_key(&900) {
        turn(&mut ensemble);
        seen.extend(rows(&ensemble));
    }
    assert_eq!(ensemble.answers.remove(&900), Some(Ok(Answer::Lease(None))));
    ensemble.pass(Duration::from_secs(5));
    assert!(seen.is_subset(&[0, ROWS].into()), "a partial deletion was visible: {seen:?}");
    assert_eq!((rows(&ensemble), ensemble.leader()), (vec![0; 3], leader));
}

#[test]
fn a_leader_change_leaves_no_part_of_an_unfinished_large_change() {
    let mut ensemble = filled();
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    post(&mut ensemble, leader, 900, &Ask::Clear);
    (0..TURNS / 2).for_each(|_| turn(&mut ensemble));
    ensemble.step(leader, Event::Lead { tag: RequestTag(901), to: Some(follower) });
    assert_eq!(rows(&ensemble), [ROWS; 3]);
    // No part of the deletion was logged, so the request is retried and applied once.
    let mut turns = 0;
    while !ensemble.answers.contains_key(&900) {
        turn(&mut ensemble);
        turns += 1;
        assert!(turns < 10 * TURNS, "the deletion ends");
    }
    assert_eq!((ensemble.answers.remove(&900), ensemble.leader()), (done(), follower));
    ensemble.pass(Duration::from_secs(5));
    assert_eq!(rows(&ensemble), [0; 3]);
}

#[test]
fn a_new_leader_sends_heartbeats_while_it_applies_a_large_change() {
    let mut ensemble = filled();
    let leader = ensemble.leader();
    post(&mut ensemble, leader, 900, &Ask::Clear);
    while !ensemble.answers.contains_key(&900) {
        turn(&mut ensemble);
    }
    ensemble.restart();
    let mut turns = 0;
    while ensemble.seats.values().all(|seat| seat.member.leader.active().is_none()) {
        turn(&mut ensemble);
        turns += 1;
        assert!(turns < 10 * TURNS, "no leader becomes active");
    }
    assert!(turns > TURNS, "{turns} turns");
    ensemble.pass(Duration::from_secs(5));
    assert_eq!(rows(&ensemble), [0; 3]);
}

#[test]
fn a_revocation_in_steps_is_answered_after_the_last_step() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let through = ensemble.follower();
    ensemble.done(leader, &Ask::Grant(1, 60_000));
    ensemble.done(leader, &Ask::Attach(1, 100));
    post(&mut ensemble, through, 900, &Ask::End(1, 10));
    let mut seen = BTreeSet::new();
    // No time passes: no step waits for a timer.
    for _ in 0..20 {
        ensemble.take_turns();
        assert!(!ensemble.answers.contains_key(&900) || ensemble.seat(through).member.machine.state().is_empty(TABLE));
        seen.insert(ensemble.seat(leader).member.machine.state().len(TABLE));
    }
    assert_eq!((ensemble.answers.remove(&900), seen), (done(), [0, 90, 100].into()));
    // If the leader is lost before the last step, the outcome is unknown to the client.
    ensemble.done(leader, &Ask::Grant(2, 60_000));
    ensemble.done(leader, &Ask::Attach(2, 100));
    post(&mut ensemble, through, 901, &Ask::End(2, 10));
    (0..2).for_each(|_| assert!(ensemble.take_turns()));
    ensemble.paused.insert(leader, Vec::new());
    ensemble.cut(leader, true);
    assert_eq!(ensemble.answers.remove(&901), Some(Err(Failure::Unknown(Reason::LeaderLost))));
    ensemble.pass(Duration::from_secs(5));
    let state = ensemble.seat(through).member.machine.state();
    assert_eq!((state.len(TABLE), state.lease_count()), (0, 0), "the next leader ends the lease");
}
