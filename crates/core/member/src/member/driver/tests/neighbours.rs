//! Tests of isolation: long decisions, steps, floods and panics of one protocol do not delay another.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use state::LeaseId;

use super::MILLISECOND;
use super::state_repair::damage;
use super::warm_up::turn;
use super::{ANNEX, ANNEX_TABLE, Answer, Ask, Ensemble, Event, Limits, NodeId, RequestTag, SHELF, TABLE};
use crate::{DiaryKind, Failure, ProtocolId, ProtocolWork, Reason, StreamId, Timing};

const ROWS: u64 = 4_000;
/// Rows that are put in steps.
const SPREAD: u64 = 5_000;
/// Turns that a request through a follower takes when nothing else happens.
const QUIET_TURNS: u64 = 8;

fn limits() -> Limits {
    Limits { deleted_per_turn: 20, step_rows: 100, upgrade_settle: Duration::ZERO, ..Limits::default() }
}

/// Three members of this release, on which both protocols have rows.
fn with_two_protocols(limits: Limits) -> Ensemble {
    let mut ensemble = Ensemble::new(3, limits);
    ensemble.pass(Duration::from_secs(1));
    ensemble.done(ensemble.leader(), &Ask::Spread(ROWS));
    let first = post_to(&mut ensemble, ANNEX, 0, Bytes::from_static(b"first"));
    assert!(wait(&mut ensemble, first).0.is_ok());
    ensemble
}

/// Submits a request through a follower without running a turn, and returns its tag. Stream 0 means no stream.
fn post_to(ensemble: &mut Ensemble, protocol: ProtocolId, stream: u64, request: Bytes) -> u64 {
    ensemble.asked += 1;
    let tag = RequestTag(ensemble.asked);
    let through = ensemble.follower();
    let event = Event::Submit { tag, protocol, client: 1, stream: StreamId(stream), request };
    ensemble.seats.get_mut(&through).expect("the member exists").member.step(ensemble.now, event);
    tag.0
}

fn post(ensemble: &mut Ensemble, stream: u64, ask: &Ask<'_>) -> u64 {
    post_to(ensemble, SHELF, stream, ask.encode())
}

/// Runs turns until the reply arrives. Returns the reply and the number of turns.
fn wait(ensemble: &mut Ensemble, tag: u64) -> (Result<Answer, Failure>, u64) {
    for turns in 0..2_000 {
        if let Some(answer) = ensemble.answers.remove(&tag) {
            return (answer, turns);
        }
        turn(ensemble);
    }
    panic!("request {tag} is never answered");
}

/// Writes sequentially in the second protocol until `tag` is answered. Returns the number of writes, and the longest
/// wait in turns.
fn write_beside(ensemble: &mut Ensemble, tag: u64) -> (u64, u64) {
    let mut writes = 0;
    let mut longest = 0;
    while !ensemble.answers.contains_key(&tag) {
        let write = post_to(ensemble, ANNEX, 0, Bytes::from(format!("key {writes}")));
        let (answer, turns) = wait(ensemble, write);
        assert!(answer.is_ok(), "{answer:?}");
        writes += 1;
        longest = longest.max(turns);
    }
    (writes, longest)
}

fn done() -> Result<Answer, Failure> {
    Ok(Answer::Decided(Bytes::from_static(b"done")))
}

fn work(ensemble: &Ensemble) -> ProtocolWork {
    ensemble.seat(ensemble.leader()).member.status().work[&SHELF]
}

/// Asserts that all members converge, and returns the number of rows of the first protocol.
fn rows_of_all(ensemble: &mut Ensemble) -> u64 {
    ensemble.pass(Duration::from_secs(2));
    let states = || ensemble.seats.values().map(|seat| seat.member.machine.state());
    let hashes: BTreeSet<u128> = states().flat_map(|state| [state.hash(), state.recompute_hash()]).collect();
    assert_eq!(hashes.len(), 1);
    states().next().expect("there are members").len(TABLE) as u64
}

#[test]
fn another_protocol_goes_on_while_very_many_rows_are_deleted_at_one_revision() {
    let mut ensemble = with_two_protocols(limits());
    let clear = post(&mut ensemble, 1, &Ask::Clear);
    let behind = post(&mut ensemble, 1, &Ask::Put(b"behind", 1));
    let (writes, longest) = write_beside(&mut ensemble, clear);
    assert!(writes >= 20 && longest <= QUIET_TURNS, "{writes} writes, of which one waited {longest} turns");
    assert_eq!((wait(&mut ensemble, clear).0, wait(&mut ensemble, behind).0), (done(), done()));
    assert_eq!(rows_of_all(&mut ensemble), 1, "the stream keeps its order");
    for seat in ensemble.seats.values() {
        let state = seat.member.machine.state();
        let deletions = state.changes(2).unwrap().filter(|change| change.after.is_none());
        let revisions: Vec<u64> = deletions.map(|change| change.revision).collect();
        assert_eq!(
            revisions,
            [state.get(TABLE, b"behind").unwrap().modified() - 1].repeat(usize::try_from(ROWS).unwrap())
        );
    }
}

#[test]
fn another_protocol_goes_on_while_a_lease_with_very_many_rows_ends() {
    let mut ensemble = with_two_protocols(limits());
    ensemble.done(ensemble.leader(), &Ask::Grant(1, 20_000));
    let attach = post(&mut ensemble, 1, &Ask::Attach(1, ROWS));
    assert!(write_beside(&mut ensemble, attach).1 <= QUIET_TURNS);
    ensemble.done(ensemble.leader(), &Ask::Grant(1, 100));
    while ensemble.seats.values().any(|seat| seat.member.machine.state().lease(LeaseId(1)).is_some()) {
        let write = post_to(&mut ensemble, ANNEX, 0, Bytes::from_static(b"key"));
        assert!(wait(&mut ensemble, write).1 <= QUIET_TURNS);
    }
    assert_eq!((rows_of_all(&mut ensemble), work(&ensemble).expired), (ROWS, 1));
}

#[test]
fn a_decision_beyond_its_budget_is_made_in_the_background_at_a_reserved_revision() {
    let mut ensemble = with_two_protocols(limits());
    ensemble.holds_jobs = true;
    let before = work(&ensemble);
    let scan = post(&mut ensemble, 1, &Ask::Scan(10));
    ensemble.settle();
    assert_eq!(work(&ensemble).cost - before.cost, 400, "the core thread stops at four steps");
    let revision = |ensemble: &Ensemble| ensemble.seat(ensemble.leader()).member.machine.state().revision();
    // The other protocol takes the revision of the first attempt. The second attempt leaves a gap for 1,024 writes.
    let mut reserved = 0;
    for writes in [1, 1_024] {
        reserved = revision(&ensemble) + writes;
        for _ in 0..writes {
            post_to(&mut ensemble, ANNEX, 0, Bytes::from_static(b"key"));
        }
        ensemble.pass(Duration::from_millis(200));
        assert_eq!((revision(&ensemble), ensemble.answers.get(&scan)), (reserved, None));
        let (leader, job) = ensemble.jobs.pop().expect("the decision is under way");
        ensemble.step(leader, job.run());
        ensemble.pass(Duration::from_millis(50));
    }
    assert_eq!(wait(&mut ensemble, scan).0, done());
    assert_eq!(rows_of_all(&mut ensemble), ROWS + 1);
    let row = ensemble.seat(ensemble.follower()).member.machine.state().get(TABLE, b"scanned").unwrap().clone();
    assert_eq!((row.modified(), row.value()), (reserved + 1, &(reserved + 1).to_le_bytes()[..]));
    assert_eq!(work(&ensemble).background, before.background + 1);
}

#[test]
fn a_follower_keeps_its_branch_when_the_next_delta_is_announced_before_the_commit() {
    let mut ensemble = with_two_protocols(limits());
    let leader = ensemble.leader();
    let revision = ensemble.seat(leader).member.machine.state().revision();
    let fill = post(&mut ensemble, 1, &Ask::Fill(ROWS));
    let clear = post(&mut ensemble, 1, &Ask::Clear);
    while ensemble.seat(leader).member.machine.state().revision() == revision {
        turn(&mut ensemble);
    }
    let (answer, turns) = wait(&mut ensemble, fill);
    assert!(answer.is_ok() && turns <= QUIET_TURNS, "{answer:?} after {turns} turns");
    assert!(wait(&mut ensemble, clear).1 > QUIET_TURNS);
    assert_eq!(rows_of_all(&mut ensemble), 0);
}

#[test]
fn a_paused_follower_does_not_delay_a_deletion_for_which_all_protocols_wait() {
    let mut ensemble = Ensemble::new(3, limits());
    ensemble.pass(Duration::from_secs(1));
    let fill = post(&mut ensemble, 1, &Ask::Fill(100));
    assert_eq!(wait(&mut ensemble, fill).0, done());
    let running = [ensemble.leader(), ensemble.follower()];
    let slow = *ensemble.seats.keys().find(|id| !running.contains(id)).unwrap();
    ensemble.paused.insert(slow, Vec::new());
    let clear = post(&mut ensemble, 1, &Ask::Clear);
    let (answer, turns) = wait(&mut ensemble, clear);
    assert!(answer.is_ok() && turns <= 4 * QUIET_TURNS, "{answer:?} after {turns} turns");
}

#[test]
fn revisions_have_no_gap_while_no_other_protocol_writes() {
    let mut ensemble = with_two_protocols(limits());
    let revision = ensemble.seat(ensemble.leader()).member.machine.state().revision();
    for ask in [Ask::Fill(ROWS), Ask::Scan(2), Ask::Clear] {
        let tag = post(&mut ensemble, 1, &ask);
        assert_eq!(wait(&mut ensemble, tag).0, done());
    }
    assert_eq!(work(&ensemble).background, 3);
    assert_eq!(ensemble.seat(ensemble.leader()).member.machine.state().revision(), revision + 3);
}

#[test]
fn a_lease_does_not_expire_while_its_keepalive_waits_for_the_background() {
    let mut ensemble = with_two_protocols(limits());
    ensemble.done(ensemble.leader(), &Ask::Grant(1, 500));
    ensemble.holds_jobs = true;
    post(&mut ensemble, 1, &Ask::Scan(10));
    ensemble.settle();
    let beat = post(&mut ensemble, 2, &Ask::Beat(1, 500));
    ensemble.pass(Duration::from_secs(2));
    ensemble.holds_jobs = false;
    assert_eq!(wait(&mut ensemble, beat).0, done());
    assert_eq!(work(&ensemble).expired, 0);
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(work(&ensemble).expired, 1);
}

#[test]
fn a_lease_ends_between_two_decisions_in_the_background() {
    let mut ensemble = with_two_protocols(limits());
    ensemble.done(ensemble.leader(), &Ask::Grant(-1, 500));
    ensemble.holds_jobs = true;
    // The first two requests arrive before the deadline, so each could be a renewal.
    let long = [(1, 100), (2, 900), (3, 100)].map(|(byte, milliseconds)| {
        let tag = post_to(&mut ensemble, ANNEX, 0, vec![byte; 110_000].into());
        ensemble.pass(Duration::from_millis(milliseconds));
        tag
    });
    for has_lease in [true, true, false] {
        ensemble.pass(Duration::from_millis(200));
        let (leader, job) = ensemble.jobs.pop().expect("a decision is under way");
        assert_eq!(ensemble.seat(leader).member.machine.state().lease(LeaseId(-1)).is_some(), has_lease);
        ensemble.step(leader, job.run());
    }
    assert!(long.into_iter().all(|tag| wait(&mut ensemble, tag).0.is_ok()));
}

#[test]
fn a_lease_with_logged_renewals_outlasts_the_requests_that_came_before_its_deadline() {
    let mut ensemble = with_two_protocols(limits());
    let leader = ensemble.leader();
    ensemble.done(leader, &Ask::Grant(-1, 100));
    // Each request takes a whole turn.
    for byte in 0..8 {
        let tag = RequestTag(9_000 + u64::from(byte));
        let request = vec![byte; 30_000].into();
        let event = Event::Submit { tag, protocol: ANNEX, client: tag.0, stream: StreamId::NONE, request };
        ensemble.seats.get_mut(&leader).unwrap().member.step(ensemble.now, event);
    }
    turn(&mut ensemble);
    for _ in 0..40 {
        ensemble.now.nanoseconds += 40 * MILLISECOND;
        turn(&mut ensemble);
        let state = ensemble.seat(leader).member.machine.state();
        assert!(state.lease(LeaseId(-1)).is_some() || state.len(ANNEX_TABLE) == 9, "{}", state.len(ANNEX_TABLE));
    }
    assert!(ensemble.seat(leader).member.machine.state().lease(LeaseId(-1)).is_none());
    assert_eq!(ensemble.seat(leader).member.status().work[&ANNEX].background, 0);
}

#[test]
fn a_renewal_in_the_turn_of_the_deadline_keeps_the_lease() {
    let mut ensemble = with_two_protocols(limits());
    let leader = ensemble.leader();
    ensemble.done(leader, &Ask::Grant(1, 100));
    ensemble.now.nanoseconds += 200 * MILLISECOND;
    ensemble.step(leader, Event::Renew { tag: RequestTag(9_000), lease: LeaseId(1) });
    assert!(matches!(ensemble.answers[&9_000], Ok(Answer::Lease(Some(_)))));
}

#[test]
fn other_requests_are_decided_between_steps_but_none_of_the_same_stream() {
    let mut ensemble = with_two_protocols(limits());
    let before = work(&ensemble);
    let spread = post(&mut ensemble, 1, &Ask::Spread(SPREAD));
    let behind = post(&mut ensemble, 1, &Ask::Put(b"z", 1));
    let beside = post(&mut ensemble, 2, &Ask::Put(b"beside", 1));
    assert!(wait(&mut ensemble, beside).1 <= QUIET_TURNS);
    let (writes, longest) = write_beside(&mut ensemble, spread);
    assert!(writes >= 5 && longest <= QUIET_TURNS, "{writes} writes, of which one waited {longest} turns");
    assert_eq!((wait(&mut ensemble, spread).0, wait(&mut ensemble, behind).0), (done(), done()));
    assert_eq!(rows_of_all(&mut ensemble), SPREAD + 2);
    let state = ensemble.seat(ensemble.leader()).member.machine.state();
    let modified = |key: &[u8]| state.get(TABLE, key).unwrap().modified();
    assert!(modified(b"z") > modified(&(SPREAD - 1).to_be_bytes()));
    assert_eq!((work(&ensemble).steps - before.steps, work(&ensemble).background), (SPREAD / 25 - 1, 0));
}

#[test]
fn a_hand_over_waits_for_the_last_step_of_a_request() {
    let mut ensemble = with_two_protocols(limits());
    let spread = post(&mut ensemble, 1, &Ask::Spread(9 * ROWS));
    let behind = post(&mut ensemble, 1, &Ask::Put(b"z", 1));
    (0..500).for_each(|_| turn(&mut ensemble));
    let leader = ensemble.leader();
    let to = ensemble.follower();
    ensemble.step(leader, Event::Lead { tag: RequestTag(9_000), to: Some(to) });
    assert_eq!((wait(&mut ensemble, spread).0, wait(&mut ensemble, behind).0), (done(), done()));
}

#[test]
fn a_leader_that_diverges_between_the_steps_of_a_request_hands_over() {
    let mut ensemble = with_two_protocols(limits());
    let victim = ensemble.leader();
    ensemble.done(victim, &Ask::Put(b"damaged", 200));
    post(&mut ensemble, 1, &Ask::Spread(9 * ROWS));
    (0..50).for_each(|_| turn(&mut ensemble));

    damage(&mut ensemble, victim, b"damaged");
    (0..500).for_each(|_| turn(&mut ensemble));
    assert_eq!(ensemble.diary_lines(victim, DiaryKind::Divergence).len(), 1);
    assert_ne!(ensemble.leader(), victim);
}

#[test]
fn a_request_whose_leader_goes_between_its_steps_has_an_unknown_outcome() {
    let mut ensemble = with_two_protocols(limits());
    let spread = post(&mut ensemble, 1, &Ask::Spread(9 * ROWS));
    let behind = post(&mut ensemble, 1, &Ask::Put(b"z", 1));
    (0..500).for_each(|_| turn(&mut ensemble));
    let leader = ensemble.leader();
    ensemble.away.push(leader);
    ensemble.pass(Timing::default().election_max);
    ensemble.cut(leader, true);
    ensemble.cut(leader, false);
    assert_eq!(wait(&mut ensemble, spread).0, Err(Failure::Unknown(Reason::LeaderLost)));
    assert_eq!(wait(&mut ensemble, behind).0, Err(Failure::Unknown(Reason::StreamBroken)));
    assert!((ROWS + 1..9 * ROWS).contains(&rows_of_all(&mut ensemble)), "the steps so far stay");
}

#[test]
fn a_step_that_the_quota_refuses_leaves_an_unknown_outcome() {
    let mut ensemble = with_two_protocols(Limits { quota_hard_bytes: 40 * ROWS, ..limits() });
    let spread = post(&mut ensemble, 1, &Ask::Spread(9 * ROWS));
    let answer = wait(&mut ensemble, spread).0;
    assert!(matches!(answer, Err(Failure::Unknown(Reason::OverQuota { .. }))), "{answer:?}");
}

#[test]
fn a_flood_delays_neither_another_protocol_nor_another_connection_nor_a_keepalive() {
    let mut ensemble = with_two_protocols(Limits { entry_bytes: 16 * 1024, uncommitted_bytes: 256 * 1024, ..limits() });
    let flood = (0..400).map(|request| post(&mut ensemble, 1 + request % 4, &Ask::Put(b"flood", 4_000)));
    let last = flood.collect::<Vec<u64>>()[399];
    (0..10).for_each(|_| turn(&mut ensemble));
    for (stream, ask) in [(8, Ask::Put(b"quiet", 1)), (9, Ask::Beat(1, 60_000))] {
        let quiet = post(&mut ensemble, stream, &ask);
        assert!(wait(&mut ensemble, quiet).1 <= 2 * QUIET_TURNS);
    }
    let (writes, longest) = write_beside(&mut ensemble, last);
    assert!(writes >= 5 && longest <= QUIET_TURNS, "{writes} writes, of which one waited {longest} turns");
    assert!(ensemble.answers.values().all(Result::is_ok));
}

#[test]
fn a_panic_fails_its_request_and_nothing_else() {
    let mut ensemble = with_two_protocols(limits());
    let leader = ensemble.leader();
    // One request panics on the core thread, and one in the background.
    for scans in [0, 10] {
        let asks = [Ask::Put(b"before", 1), Ask::Panic(scans), Ask::Put(b"behind", 1)];
        let answers = asks.map(|ask| post(&mut ensemble, 1, &ask)).map(|tag| wait(&mut ensemble, tag).0);
        assert_eq!(answers, [done(), Err(Failure::NotApplied(Reason::Panicked)), done()]);
    }
    assert_eq!((rows_of_all(&mut ensemble), ensemble.leader(), work(&ensemble).panics), (ROWS + 2, leader, 2));
    let diary_lines = ensemble.diary_lines(leader, DiaryKind::Protocol);
    assert_eq!(diary_lines[0], "rolled back a decision of shelf (panic 1): the protocol has a bug");
    assert_eq!(ensemble.seat(leader).member.machine.state().len(ANNEX_TABLE), 1);
}

#[test]
fn a_leader_acts_as_one_only_while_a_majority_confirms_it() {
    let mut ensemble = with_two_protocols(limits());
    let leader = ensemble.leader();
    let until = |ensemble: &Ensemble, id: NodeId| ensemble.seat(id).member.confirmed_until();
    assert!(until(&ensemble, leader) > ensemble.now.nanoseconds + 400 * MILLISECOND);
    assert_eq!(until(&ensemble, ensemble.follower()), 0);
    ensemble.paused.insert(leader, Vec::new());
    ensemble.pass(Timing::default().election_min + Duration::from_millis(10));
    assert!(ensemble.seat(leader).member.leader.is_active(), "the paused leader has not stepped down");
    assert!(until(&ensemble, leader) < ensemble.now.nanoseconds);
}
