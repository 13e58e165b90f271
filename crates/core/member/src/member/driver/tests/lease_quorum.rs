//! Tests that no lease ends while its leader has no quorum, and of a member's proof that it is heard.

use std::time::Duration;

use raft::{Lane, NodeId};
use state::LeaseId;

use super::{Ask, Ensemble, Event, Limits, MILLISECOND, RequestTag};

/// A lease of the protocol with `LeaseRenewal::Confirmed`.
const CONFIRMED: i64 = 1;
/// A lease of the protocol with `LeaseRenewal::Logged`.
const LOGGED: i64 = -1;

const TICK: Duration = Duration::from_millis(10);

impl Ensemble {
    fn has_lease(&self, member: NodeId, lease: i64) -> bool {
        self.seat(member).member.machine.state().lease(LeaseId(lease)).is_some()
    }

    /// The milliseconds since a leader last provably heard this member.
    fn unheard_milliseconds(&self, member: NodeId) -> u64 {
        self.now.nanoseconds.saturating_sub(self.seat(member).member.heard_at()) / MILLISECOND
    }
}

/// One of three members is down, and the lease of 2 s has 100 ms left. Returns the leader and its follower too.
fn near_the_deadline(lease: i64) -> (Ensemble, NodeId, NodeId) {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let down = ensemble.follower();
    ensemble.cut(down, true);
    let follower = ensemble.seats.keys().copied().find(|id| ![leader, down].contains(id)).expect("a third member");
    ensemble.done(leader, &Ask::Grant(lease, 2_000));
    ensemble.pass(Duration::from_millis(1_900));
    (ensemble, leader, follower)
}

#[test]
fn no_lease_ends_without_a_quorum_although_its_leader_is_elected_again() {
    for lease in [CONFIRMED, LOGGED] {
        let (mut ensemble, leader, follower) = near_the_deadline(lease);
        // The longer log lets the same member win again.
        ensemble.silence(leader);
        assert_eq!(ensemble.ask(leader, &Ask::Put(b"key", 1)), None);
        ensemble.pass(Duration::from_secs(5));
        ensemble.away.retain(|id| *id != leader);
        while !ensemble.seat(leader).member.leader.is_active() {
            ensemble.pass(TICK);
        }

        ensemble.pass(Duration::from_millis(1_500));
        assert!(ensemble.has_lease(follower, lease), "the holder of lease {lease} has time to find the leader");
        ensemble.pass(Duration::from_secs(3));
        assert!(!ensemble.has_lease(follower, lease), "lease {lease} ends with a quorum");
    }
}

#[test]
fn no_lease_ends_in_a_cut_that_heals_before_the_leader_steps_down() {
    let (mut ensemble, leader, follower) = near_the_deadline(CONFIRMED);
    let term = ensemble.seat(leader).member.status().term;
    // The follower's renewal and its heartbeat responses are late, and keep their order.
    ensemble.paused.insert(follower, vec![Event::Renew { tag: RequestTag(900), lease: LeaseId(CONFIRMED) }]);
    ensemble.pass(Duration::from_millis(600));
    ensemble.wake(follower);

    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.seat(leader).member.status().term, term);
    assert!(ensemble.has_lease(follower, CONFIRMED));
}

#[test]
fn a_confirmation_from_before_a_pause_of_the_leader_ends_no_lease() {
    let (mut ensemble, leader, follower) = near_the_deadline(CONFIRMED);
    ensemble.pause_for(leader, Duration::from_millis(50));
    ensemble.silence(follower);
    ensemble.pause_for(leader, Duration::from_millis(750));
    ensemble.pass(Duration::from_millis(500));

    let last = ensemble.seat(leader).member.raft().last().index;
    assert_eq!(last, ensemble.seat(follower).member.raft().last().index, "the leader has logged no expiry");
}

#[test]
fn a_lease_ends_promptly_under_a_quorum_and_under_the_only_voter() {
    for members in [1, 3] {
        let mut ensemble = Ensemble::new(members, Limits::default());
        let leader = ensemble.leader();
        ensemble.done(leader, &Ask::Grant(CONFIRMED, 1_000));
        ensemble.pass(Duration::from_millis(990));
        assert!(ensemble.has_lease(leader, CONFIRMED));
        ensemble.pass(Duration::from_millis(100));
        assert!(!ensemble.has_lease(leader, CONFIRMED), "{members} members");
    }
}

#[test]
fn a_member_counts_as_heard_only_while_its_keepalives_reach_a_leader_with_a_quorum() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    for _ in 0..100 {
        ensemble.pass(TICK);
        assert!(ensemble.unheard_milliseconds(leader).max(ensemble.unheard_milliseconds(follower)) <= 250);
    }

    ensemble.stalled_lanes.push((follower, leader, Lane::Control));
    ensemble.pass(Duration::from_millis(700));
    assert!(ensemble.unheard_milliseconds(follower) >= 700 && ensemble.unheard_milliseconds(leader) <= 250);

    ensemble.silence(leader);
    ensemble.pass(Duration::from_millis(700));
    assert!(ensemble.unheard_milliseconds(leader) >= 700);

    let alone = Ensemble::new(1, Limits::default());
    assert_eq!(alone.unheard_milliseconds(alone.leader()), 0);
}

#[test]
fn a_follower_whose_leader_is_in_a_minority_counts_as_unheard() {
    let mut ensemble = Ensemble::new(5, Limits::default());
    let minority = [ensemble.leader(), ensemble.follower()];
    let majority: Vec<NodeId> = ensemble.seats.keys().copied().filter(|id| !minority.contains(id)).collect();
    for id in majority {
        ensemble.silence(id);
    }

    ensemble.pass(Duration::from_millis(800));
    assert!(ensemble.unheard_milliseconds(minority[1]) >= 600);
}
