//! Tests of leader changes, and of forwarded requests while no leader is known.

use std::time::Duration;

use bytes::Bytes;
use raft::{Envelope, Lane, Message};

use super::{Answer, Ask, Ensemble, Event, Failure, Limits, RequestTag};
use crate::clock::MILLISECOND;
use crate::message::{Decline, LeaderResponse};
use crate::{DiaryKind, PeerMessage, Reason, Timing};

/// How exactly time passes here.
const TICK: Duration = Duration::from_millis(10);

#[test]
fn a_read_through_a_follower_is_confirmed_by_its_leader() {
    let limits = Limits::default();
    let mut ensemble = Ensemble::new(3, limits);
    let follower = ensemble.follower();
    ensemble.step(follower, Event::Barrier { tag: RequestTag(1) });
    assert_eq!(ensemble.answers.remove(&1), Some(Ok(Answer::Barrier)));

    // Without a way to the leader nobody confirms, and nobody pretends to.
    ensemble.cut(follower, true);
    ensemble.step(follower, Event::Barrier { tag: RequestTag(2) });
    ensemble.pass(limits.request_timeout + Timing::default().heartbeat * 2);
    assert_eq!(ensemble.answers.remove(&2), Some(Err(Failure::NotApplied(Reason::NoLeader))));
}

#[test]
fn a_leader_that_is_cut_off_stops_answering_within_an_election_timeout() {
    let limits = Limits::default();
    let mut ensemble = Ensemble::new(3, limits);
    let leader = ensemble.leader();
    // Its messages vanish, and no connection breaks: nothing tells it but the silence.
    ensemble.away.push(leader);
    ensemble.step(leader, Event::Barrier { tag: RequestTag(1) });
    ensemble.pass(Timing::default().election_max + TICK);
    let status = ensemble.seat(leader).status.as_ref().expect("was told");
    assert_eq!((status.leader, status.can_read, status.can_commit), (None, false, false));
    let why = ensemble.told(leader, DiaryKind::StepDown);
    assert!(why[0].contains("lost the quorum: contact to 1 of 3 voters"), "{why:?}");

    ensemble.step(leader, Event::Barrier { tag: RequestTag(2) });
    ensemble.pass(limits.request_timeout + Timing::default().heartbeat * 2);
    for tag in [1, 2] {
        assert_eq!(ensemble.answers.remove(&tag), Some(Err(Failure::NotApplied(Reason::NoLeader))), "read {tag}");
    }
}

#[test]
fn a_leader_that_stood_still_is_deposed_once_and_its_successor_is_waited_for() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let first = ensemble.leader();
    let follower = ensemble.follower();
    let longest = Timing::default().election_max;
    let allowance = |ensemble: &Ensemble| ensemble.seat(follower).member.status().election_allowance_milliseconds;
    assert_eq!(allowance(&ensemble), 0);
    ensemble.stand_still(first, longest * 2);
    let second = ensemble.leader();
    assert_ne!(second, first);
    assert!(allowance(&ensemble) > 1_000, "{}", allowance(&ensemble));
    assert!(ensemble.told(follower, DiaryKind::Patience)[0].contains(&format!("m{} paused for", first.0)));

    ensemble.stand_still(second, longest + TICK * 2);
    assert_eq!(ensemble.leader(), second, "nobody asked for an election");
    assert_eq!(ensemble.seat(follower).member.status().leader, Some(second));
    // A connection that breaks is evidence, and needs no patience.
    ensemble.cut(second, true);
    ensemble.pass(TICK * 10);
    assert_ne!(ensemble.seat(follower).member.status().leader, Some(second));
    assert!(ensemble.seat(follower).member.status().can_commit);
}

#[test]
fn what_a_deposed_leader_never_read_is_asked_of_the_next_one() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let first = ensemble.leader();
    let follower = ensemble.follower();
    ensemble.still.insert(first, Vec::new());
    assert_eq!(ensemble.ask(follower, &Ask::Put(b"key", 1)), None);
    let tag = ensemble.asked;
    ensemble.pass(Timing::default().election_max + TICK * 2);
    assert_eq!(ensemble.answers.get(&tag), None, "nobody knows yet");
    ensemble.wake(first);
    ensemble.pass(TICK);
    assert_ne!(ensemble.leader(), first);
    assert_eq!(ensemble.answers.remove(&tag), Some(Ok(Answer::Decided(Bytes::from_static(b"done")))));
}

#[test]
fn a_deposed_leader_is_probed_behind_the_requests_that_it_has_not_read() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let first = ensemble.leader();
    let follower = ensemble.follower();
    ensemble.still.insert(first, Vec::new());
    assert_eq!(ensemble.ask(follower, &Ask::Put(b"key", 1)), None);
    ensemble.pass(Timing::default().election_max + TICK * 2);
    let asked = |ensemble: &Ensemble| -> Vec<(u64, Lane)> {
        let number_and_lane = |event: &Event| match event {
            Event::Peer { from, message: message @ PeerMessage::Forward { number, .. } } if *from == follower => {
                Some((*number, message.lane()))
            }
            _ => None,
        };
        ensemble.still[&first].iter().filter_map(number_and_lane).collect()
    };
    let before = asked(&ensemble);
    let [(_, of_requests), .., (probe, _)] = before[..] else { panic!("a request and a probe: {before:?}") };
    // It has read what comes in the other lane, and knows that it was deposed.
    let message = PeerMessage::ForwardResponse { number: probe, outcome: LeaderResponse::Declined(Decline::NotLeader) };
    ensemble.step(follower, Event::Peer { from: first, message });
    let after = asked(&ensemble);
    assert_eq!((after.len(), after[before.len()].1), (before.len() + 1, of_requests), "{after:?}");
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
        // Nobody has a turn.
        ensemble.now.nanoseconds += 3 * u64::try_from(Timing::default().heartbeat.as_nanos()).expect("a short time");
        ensemble.step(follower, Event::Tick);
        ensemble.step(leader, Event::Tick);
        assert_eq!((late(&ensemble, leader), late(&ensemble, follower)), (times, 0));
    }
}

/// Both lost their leader, and the time to campaign has come for both when the question of one reaches the other.
#[test]
fn who_gives_its_vote_does_not_campaign_in_the_same_turn() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let voter = ensemble.follower();
    let candidate = *ensemble.seats.keys().find(|id| ![leader, voter].contains(id)).expect("there is a third");
    ensemble.step(voter, Event::ConnectionLost(leader));
    ensemble.now.nanoseconds += 10 * MILLISECOND;
    let now = ensemble.now;
    let seat = ensemble.seats.get_mut(&voter).expect("it is a member");
    seat.diary.clear();
    assert!(seat.member.deadline() <= now.nanoseconds);
    let marks = seat.member.raft().positions();
    let term = marks.ballot.term.next().expect("there are more terms");
    let message = Message::RequestVote { last: marks.last, transfer: false };
    let message = PeerMessage::Raft(Envelope { from: candidate, to: voter, term, message });
    seat.member.step(now, Event::Peer { from: candidate, message });
    seat.member.step(now, Event::Tick);
    seat.diary.extend(seat.member.drain(now).diary);
    assert_eq!(ensemble.told(voter, DiaryKind::Vote), [format!("grants m{} its vote for term {term}", candidate.0)]);
    assert_eq!(ensemble.told(voter, DiaryKind::Campaign), [""; 0]);
}

#[test]
fn a_leader_that_is_to_stop_hands_over_first() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    ensemble.step(leader, Event::Resign);
    assert_ne!(ensemble.leader(), leader, "it takes no time but that of the messages");
    let successor = ensemble.leader().0;
    let told = ensemble.told(leader, DiaryKind::Transfer);
    assert_eq!(told, [format!("transfers leadership to m{successor}: requested")]);
    assert_eq!(ensemble.told(leader, DiaryKind::TransferFailed), [""; 0]);
}

#[test]
fn who_lost_its_leader_and_is_not_elected_names_none() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    let named = |ensemble: &Ensemble| ensemble.seat(follower).status.as_ref().expect("it was told").leader;
    assert_eq!(named(&ensemble), Some(leader));
    ensemble.cut(follower, true);
    ensemble.pass(Duration::from_secs(2));
    assert_eq!(named(&ensemble), None, "the one it knew of is out of its reach");
    ensemble.cut(follower, false);
    ensemble.pass(Duration::from_secs(2));
    assert_eq!(named(&ensemble), Some(leader));
}

/// The process that led may have been started anew: whether it leads is known once it says so.
#[test]
fn a_connection_to_who_led_makes_no_leader_of_it() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    let can_read = |ensemble: &Ensemble| ensemble.seat(follower).status.as_ref().expect("it was told").can_read;
    assert!(can_read(&ensemble));
    ensemble.cut(follower, true);
    ensemble.pass(Duration::from_secs(2));
    assert!(!can_read(&ensemble));
    ensemble.step(follower, Event::Connected(leader));
    assert!(!can_read(&ensemble), "nothing was heard of it yet");
    ensemble.cut(follower, false);
    ensemble.pass(Duration::from_secs(2));
    assert!(can_read(&ensemble));
}

#[test]
fn what_was_decided_in_the_turn_in_which_leadership_is_handed_over_waits_for_what_comes_of_that() {
    let mut met = 0;
    for number in 0..50 {
        let mut ensemble = Ensemble::new(3, Limits::default());
        let leader = ensemble.leader();
        ensemble.done(leader, &Ask::Grant(5, 1000));
        ensemble.pass(Duration::from_millis(900) + number * TICK);
        let expired = |ensemble: &Ensemble| ensemble.seat(leader).member.status().expired.values().sum::<u64>();
        let before = expired(&ensemble);
        ensemble.now.nanoseconds += u64::try_from(TICK.as_nanos()).expect("a short time");
        // The lease runs out in the very turn that begins to hand over.
        ensemble.step(leader, Event::Lead { tag: RequestTag(9), to: None });
        met += expired(&ensemble) - before;
        ensemble.pass(Duration::from_secs(3));
        assert_ne!(ensemble.leader(), leader);
        assert_eq!(ensemble.answers.remove(&9).map(|answer| answer.is_ok()), Some(true));
    }
    assert!(met > 0, "the lease ran out at another moment");
}
