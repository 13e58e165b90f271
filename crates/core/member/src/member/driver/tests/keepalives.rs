//! Tests of lease keepalives and expiry. A keepalive normally writes no log entry.

use std::time::Duration;

use state::LeaseId;

use super::{Answer, Ask, Ensemble, Event, Limits, NodeId, RequestTag, TABLE, Timing};

#[test]
fn keepalives_cost_no_entry_and_keep_leases_for_ever() {
    const LEASES: i64 = 2_000;
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let through = ensemble.follower();
    for lease in 1..=LEASES {
        ensemble.done(through, &Ask::Grant(lease, 2_000));
    }
    let leases: Vec<LeaseId> = (1..=LEASES).map(LeaseId).collect();
    let (kept, left) = leases.split_at(leases.len() / 2);
    ensemble.step(through, Event::Touched { leases: leases.clone() });
    let logged = ensemble.seat(leader).logged;
    ensemble.pass(Duration::from_millis(1_500));
    ensemble.step(through, Event::Touched { leases: kept.to_vec() });
    assert_eq!(ensemble.seat(leader).logged, logged, "nothing was logged");
    for _ in 0..10 {
        ensemble.pass(Duration::from_secs(1));
        ensemble.step(through, Event::Touched { leases: kept.to_vec() });
    }
    let state = ensemble.seat(leader).member.machine.state();
    assert_eq!(state.lease_count(), kept.len());
    assert!(left.iter().all(|&lease| state.lease(lease).is_none()));
}

/// Many leases expire together, each with thousands of rows. One turn must not delete all of them.
#[test]
fn a_mass_expiry_of_leases_with_many_rows_takes_several_turns() {
    const LEASES: i64 = 20;
    const ROWS: u64 = 2_000;
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    for lease in 1..=LEASES {
        ensemble.done(leader, &Ask::Grant(lease, 5_000));
        ensemble.done(leader, &Ask::Attach(lease, ROWS));
    }
    assert!(
        ensemble.seat(leader).member.environment.options.limits.deleted_per_turn as u64 >= ROWS,
        "each lease fits one turn"
    );
    let logged = ensemble.seat(leader).logged;
    ensemble.pass(Duration::from_millis(4_900));
    assert_eq!(ensemble.seat(leader).member.machine.state().lease_count(), 20);
    ensemble.pass(Duration::from_secs(1));
    let state = ensemble.seat(leader).member.machine.state();
    assert_eq!((state.lease_count(), state.get(TABLE, &[1_i64.to_le_bytes(), [0; 8]].concat()).is_none()), (0, true));
    assert_eq!(ensemble.seat(leader).logged - logged, 20, "each lease uses up one turn's budget");
}

#[test]
fn slow_heartbeats_let_no_lease_live_longer() {
    let timing = Timing {
        heartbeat: Duration::from_secs(2),
        election_min: Duration::from_secs(8),
        election_max: Duration::from_secs(16),
    };
    let mut ensemble = Ensemble::timed(1, Limits::default(), timing);
    let leader = ensemble.leader();
    ensemble.done(leader, &Ask::Grant(1, 10_000));
    ensemble.pass(Duration::from_millis(9_900));
    assert_eq!(ensemble.seat(leader).member.machine.state().lease_count(), 1);
    // The expiry may be late by one tick and one slot of the deadline queue.
    ensemble.pass(Duration::from_millis(400));
    assert_eq!(ensemble.seat(leader).member.machine.state().lease_count(), 0);
}

#[test]
fn a_long_lease_keeps_its_remaining_time_when_the_leader_changes() {
    const GRANTED_SECONDS: u64 = 600;
    const SILENT_SECONDS: u64 = 400;
    let mut ensemble = Ensemble::new(3, Limits::default());
    let before = ensemble.leader();
    ensemble.done(before, &Ask::Grant(1, GRANTED_SECONDS * 1000));
    ensemble.pass(Duration::from_secs(SILENT_SECONDS));
    ensemble.step(before, Event::Lead { tag: RequestTag(900), to: None });
    ensemble.pass(Duration::from_secs(2));
    let after = ensemble.leader();
    assert_ne!(after, before);

    ensemble.step(after, Event::Remaining { tag: RequestTag(901), lease: LeaseId(1) });
    ensemble.pass(Duration::from_millis(100));
    let Some(Ok(Answer::Lease(Some(left)))) = ensemble.answers.get(&901) else { panic!("the lease is there") };
    let seconds = left.ttl_milliseconds / 1000;
    let least = GRANTED_SECONDS - SILENT_SECONDS - 3;
    assert!((least..least + 3).contains(&seconds), "{seconds} seconds are left");
    ensemble.pass(Duration::from_secs(seconds + 2));
    assert!(ensemble.seat(after).member.machine.state().lease(LeaseId(1)).is_none(), "the unrenewed lease expired");
}

/// The remaining seconds of lease 1 according to this member's replicated state.
fn known_to_the_log(ensemble: &Ensemble, id: NodeId) -> u64 {
    let lease = ensemble.seat(id).member.machine.state().lease(LeaseId(1)).expect("the lease is there");
    lease.remaining_milliseconds / 1000
}

#[test]
fn a_renewal_during_a_leadership_transfer_is_known_to_the_next_leader() {
    const GRANTED_SECONDS: u64 = 600;
    let mut ensemble = Ensemble::new(3, Limits::default());
    let before = ensemble.leader();
    ensemble.done(before, &Ask::Grant(1, GRANTED_SECONDS * 1000));
    ensemble.pass(Duration::from_secs(450));
    assert!(known_to_the_log(&ensemble, before) < 200);

    // The successor must catch up first, and its disk stalls briefly.
    let after = ensemble.follower();
    ensemble.waiting.insert(after);
    ensemble.done(before, &Ask::Put(b"key", 10));
    ensemble.step(before, Event::Lead { tag: RequestTag(900), to: Some(after) });
    ensemble.step(before, Event::Renew { tag: RequestTag(901), lease: LeaseId(1) });
    assert_eq!(ensemble.leader(), before);
    ensemble.waiting.remove(&after);
    ensemble.pass(Duration::from_millis(200));
    assert_eq!(ensemble.leader(), after);
    let Some(Ok(Answer::Lease(Some(left)))) = ensemble.answers.get(&901) else { panic!("the lease is there") };
    assert_eq!(left.granted_milliseconds, GRANTED_SECONDS * 1000);
    assert_eq!(known_to_the_log(&ensemble, after), GRANTED_SECONDS);
}

#[test]
fn a_single_member_confirms_the_renewal_of_a_long_lease_once_it_is_durable() {
    let mut ensemble = Ensemble::new(1, Limits::default());
    let leader = ensemble.leader();
    ensemble.done(leader, &Ask::Grant(1, 600_000));
    ensemble.pass(Duration::from_secs(450));
    assert!(known_to_the_log(&ensemble, leader) < 200);
    ensemble.waiting.insert(leader);
    ensemble.step(leader, Event::Renew { tag: RequestTag(900), lease: LeaseId(1) });
    assert!(!ensemble.answers.contains_key(&900), "nothing is durable yet");
    ensemble.waiting.remove(&leader);
    ensemble.settle();
    assert!(matches!(ensemble.answers.get(&900), Some(Ok(Answer::Lease(Some(_))))));
    assert_eq!(known_to_the_log(&ensemble, leader), 600);
}

#[test]
fn a_renewal_waits_for_no_entry_that_leaves_its_lease_alone() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    ensemble.done(leader, &Ask::Grant(1, 2_000));
    ensemble.done(leader, &Ask::Grant(2, 2_000));
    let renew = |ensemble: &mut Ensemble, tag: u64, lease: i64| {
        ensemble.step(follower, Event::Renew { tag: RequestTag(tag), lease: LeaseId(lease) });
        ensemble.answers.get(&tag).cloned()
    };

    // No entry commits from here on, as on a slow link under a flood.
    ensemble.waiting.extend(ensemble.seats.keys());
    assert_eq!(ensemble.ask(leader, &Ask::Grant(2, 60_000)), None);
    assert_eq!(ensemble.ask(leader, &Ask::Put(b"flood", 1_000)), None);
    assert!(matches!(renew(&mut ensemble, 901, 1), Some(Ok(Answer::Lease(Some(_))))));
    assert_eq!(renew(&mut ensemble, 902, 2), None, "the longer TTL can still be lost");

    ensemble.waiting.clear();
    ensemble.settle();
    assert!(matches!(ensemble.answers.get(&902), Some(Ok(Answer::Lease(Some(_))))));
}
