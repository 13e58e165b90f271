//! Tests of leader changes, and of forwarded requests while no leader is known.

use std::time::Duration;

use raft::{Envelope, Message};

use super::MILLISECOND;
use super::{Answer, Ask, Ensemble, Event, Failure, Limits, RequestTag};
use crate::{DiaryKind, PeerMessage, Reason, Timing};

/// The resolution of the test clock.
const TICK: Duration = Duration::from_millis(10);

#[test]
fn a_read_through_a_follower_is_confirmed_by_its_leader() {
    let limits = Limits::default();
    let mut ensemble = Ensemble::new(3, limits);
    let follower = ensemble.follower();
    ensemble.step(follower, Event::Barrier { tag: RequestTag(1) });
    assert_eq!(ensemble.answers.remove(&1), Some(Ok(Answer::Barrier)));

    // Without a connection to the leader, the read cannot be confirmed and fails.
    ensemble.cut(follower, true);
    ensemble.step(follower, Event::Barrier { tag: RequestTag(2) });
    ensemble.pass(limits.request_timeout + Timing::default().heartbeat * 2);
    assert_eq!(ensemble.answers.remove(&2), Some(Err(Failure::NotApplied(Reason::NoLeader))));
}

#[test]
fn a_leader_that_is_cut_off_stops_answering_within_two_election_timeouts() {
    let limits = Limits::default();
    let mut ensemble = Ensemble::new(3, limits);
    let leader = ensemble.leader();
    // The leader's messages are dropped while its connections stay open, so only a timeout reveals the partition.
    ensemble.away.push(leader);
    ensemble.step(leader, Event::Barrier { tag: RequestTag(1) });
    ensemble.pass(Timing::default().election_min * 2 + TICK);
    let status = ensemble.seat(leader).status.as_ref().expect("a status exists");
    assert_eq!((status.leader, status.can_read, status.can_commit), (None, false, false));
    let reason = ensemble.diary_lines(leader, DiaryKind::StepDown);
    assert!(reason[0].contains("lost the quorum: contact to 1 of 3 voters"), "{reason:?}");

    ensemble.step(leader, Event::Barrier { tag: RequestTag(2) });
    ensemble.pass(limits.request_timeout + Timing::default().heartbeat * 2);
    for tag in [1, 2] {
        assert_eq!(ensemble.answers.remove(&tag), Some(Err(Failure::NotApplied(Reason::NoLeader))), "read {tag}");
    }
}

#[test]
fn a_paused_leader_is_deposed_and_its_successor_gets_a_longer_timeout() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let first = ensemble.leader();
    let follower = ensemble.follower();
    let longest = Timing::default().election_max;
    let allowance = |ensemble: &Ensemble| ensemble.seat(follower).member.status().election_allowance_milliseconds;
    assert_eq!(allowance(&ensemble), 0);
    ensemble.pause_for(first, longest * 2);
    let second = ensemble.leader();
    assert_ne!(second, first);
    assert_eq!(u128::from(allowance(&ensemble)), Timing::default().election_min.as_millis());
    assert!(ensemble.diary_lines(follower, DiaryKind::Patience)[0].contains(&format!("m{} paused for", first.0)));

    ensemble.pause_for(second, longest + TICK * 2);
    assert_eq!(ensemble.leader(), second, "no member campaigned");
    assert_eq!(ensemble.seat(follower).member.status().leader, Some(second));
    // A broken connection starts an election without the extended timeout.
    let follower = ensemble.follower();
    ensemble.cut(second, true);
    ensemble.pass(TICK * 10);
    assert_ne!(ensemble.seat(follower).member.status().leader, Some(second));
    assert!(ensemble.seat(follower).member.status().can_commit);
}

#[test]
fn a_leader_counts_the_heartbeats_that_it_had_no_turn_for() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    let late = |ensemble: &Ensemble, of| ensemble.seat(of).member.status().counters.late_heartbeats;
    ensemble.pass(Duration::from_secs(2));
    assert_eq!(late(&ensemble, leader), 0);
    for times in 1..=2 {
        // Time passes without a turn on any member.
        ensemble.now.nanoseconds += 3 * u64::try_from(Timing::default().heartbeat.as_nanos()).expect("a short time");
        ensemble.step(follower, Event::Tick);
        ensemble.step(leader, Event::Tick);
        assert_eq!((late(&ensemble, leader), late(&ensemble, follower)), (times, 0));
    }
}

/// Two followers have lost their leader. A vote request reaches one of them just when its own campaign is due.
#[test]
fn a_member_that_grants_a_vote_does_not_campaign_in_the_same_turn() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let voter = ensemble.follower();
    let candidate = *ensemble.seats.keys().find(|id| ![leader, voter].contains(id)).expect("there is a third");
    ensemble.step(voter, Event::ConnectionLost(leader));
    ensemble.now.nanoseconds += 10 * MILLISECOND;
    let now = ensemble.now;
    let seat = ensemble.seats.get_mut(&voter).expect("the member exists");
    seat.diary.clear();
    assert!(seat.member.deadline() <= now.nanoseconds);
    let positions = seat.member.raft().positions();
    let term = positions.ballot.term.next().expect("there are more terms");
    let message = Message::RequestVote { last: positions.last, transfer: false };
    let message = PeerMessage::Raft(Envelope { from: candidate, to: voter, term, message });
    seat.member.step(now, Event::Peer { from: candidate, message });
    seat.member.step(now, Event::Tick);
    seat.diary.extend(seat.member.drain(now).diary);
    assert_eq!(
        ensemble.diary_lines(voter, DiaryKind::Vote),
        [format!("grants m{} its vote for term {term}", candidate.0)]
    );
    assert_eq!(ensemble.diary_lines(voter, DiaryKind::Campaign), [""; 0]);
}

#[test]
fn a_leader_that_is_to_stop_hands_over_first() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    ensemble.step(leader, Event::Resign);
    assert_ne!(ensemble.leader(), leader, "the transfer waits for no timer");
    let successor = ensemble.leader().0;
    let diary_lines = ensemble.diary_lines(leader, DiaryKind::Transfer);
    assert_eq!(diary_lines, [format!("transfers leadership to m{successor}: the old leader shuts down")]);
    assert_eq!(ensemble.diary_lines(leader, DiaryKind::TransferFailed), [""; 0]);
}

#[test]
fn a_partitioned_follower_reports_no_leader() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    let named = |ensemble: &Ensemble| ensemble.seat(follower).status.as_ref().expect("a status exists").leader;
    assert_eq!(named(&ensemble), Some(leader));
    ensemble.cut(follower, true);
    ensemble.pass(Duration::from_secs(2));
    assert_eq!(named(&ensemble), None, "the last known leader is unreachable");
    ensemble.cut(follower, false);
    ensemble.pass(Duration::from_secs(2));
    assert_eq!(named(&ensemble), Some(leader));
}

/// The former leader may have restarted. Only a Raft message shows that it still leads.
#[test]
fn a_connection_to_the_former_leader_does_not_prove_its_leadership() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    let can_read = |ensemble: &Ensemble| ensemble.seat(follower).status.as_ref().expect("a status exists").can_read;
    assert!(can_read(&ensemble));
    ensemble.cut(follower, true);
    ensemble.pass(Duration::from_secs(2));
    assert!(!can_read(&ensemble));
    ensemble.step(follower, Event::Connected(leader));
    assert!(!can_read(&ensemble), "the leader has sent no message yet");
    ensemble.cut(follower, false);
    ensemble.pass(Duration::from_secs(2));
    assert!(can_read(&ensemble));
}

#[test]
fn a_decision_in_the_turn_of_a_leadership_transfer_waits_for_its_outcome() {
    let mut expiries = 0;
    for number in 0..50 {
        let mut ensemble = Ensemble::new(3, Limits::default());
        let leader = ensemble.leader();
        ensemble.done(leader, &Ask::Grant(5, 1000));
        ensemble.pass(Duration::from_millis(900) + number * TICK);
        let expired = |ensemble: &Ensemble| ensemble.seat(leader).member.status().expired.values().sum::<u64>();
        let before = expired(&ensemble);
        ensemble.now.nanoseconds += u64::try_from(TICK.as_nanos()).expect("a short time");
        // In one iteration, the lease expires in the same turn in which the transfer begins.
        ensemble.step(leader, Event::Lead { tag: RequestTag(9), to: None });
        expiries += expired(&ensemble) - before;
        ensemble.pass(Duration::from_secs(3));
        assert_ne!(ensemble.leader(), leader);
        assert_eq!(ensemble.answers.remove(&9).map(|answer| answer.is_ok()), Some(true));
    }
    assert!(expiries > 0, "the lease never expired in the turn of the transfer");
}
