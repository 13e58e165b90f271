//! Tests that leader changes extend a lease by a bounded time, and never shorten it.

use std::time::Duration;

use state::LeaseId;

use super::{Ask, Ensemble, Event, Limits, RequestTag};

/// A lease of the protocol with `LeaseRenewal::Confirmed`.
const CONFIRMED: i64 = 1;
/// A lease of the protocol with `LeaseRenewal::Logged`.
const LOGGED: i64 = -1;

type Change = fn(&mut Ensemble);

fn granted(lease: i64, seconds: u64) -> Ensemble {
    let mut ensemble = Ensemble::new(3, Limits::default());
    ensemble.done(ensemble.leader(), &Ask::Grant(lease, seconds * 1000));
    ensemble
}

fn hand_over(ensemble: &mut Ensemble) {
    let before = ensemble.leader();
    ensemble.step(before, Event::Lead { tag: RequestTag(900), to: None });
    assert_ne!(ensemble.leader(), before);
}

fn lose_leader(ensemble: &mut Ensemble) {
    ensemble.cut(ensemble.leader(), true);
}

/// Applies `change` every `period` seconds, and returns the seconds until the only lease expires. A partitioned leader
/// reconnects within a second.
fn lease_lifetime(ensemble: &mut Ensemble, period: u64, change: Change) -> u64 {
    for second in 1..300 {
        ensemble.pass(Duration::from_secs(1));
        ensemble.away.clone().into_iter().for_each(|id| ensemble.cut(id, false));
        if ensemble
            .seats
            .values()
            .any(|seat| seat.member.machine.applied().0 > 0 && seat.member.machine.state().lease_count() == 0)
        {
            return second;
        }
        if second % period == 0 {
            change(ensemble);
        }
    }
    panic!("the lease does not end");
}

#[test]
fn leader_after_leader_adds_a_bounded_time_to_a_lease() {
    // The lease, the seconds between leader changes, the kind of change, and the longest allowed lifetime in seconds.
    let cases: [(i64, u64, Change, u64); 6] = [
        (LOGGED, 25, hand_over, 31),
        (LOGGED, 1, hand_over, 34),
        (LOGGED, 8, lose_leader, 35),
        (LOGGED, 20, Ensemble::restart, 38),
        (CONFIRMED, 2, hand_over, 44),
        (CONFIRMED, 8, lose_leader, 54),
    ];
    for (lease, period, change, most) in cases {
        let seconds = lease_lifetime(&mut granted(lease, 30), period, change);
        assert!((30..=most).contains(&seconds), "lease {lease}, a change each {period} s: {seconds} s");
    }
}

#[test]
fn a_holder_has_time_to_find_the_new_leader_and_its_renewal_counts_in_full() {
    // The holder is silent for almost the whole TTL, and then searches the new leader. Both times are milliseconds.
    for (lease, silence, search) in [(CONFIRMED, 29_500, 9_500), (LOGGED, 29_500, 1_500)] {
        let mut ensemble = granted(lease, 30);
        for milliseconds in [silence, search] {
            hand_over(&mut ensemble);
            ensemble.pass(Duration::from_millis(milliseconds));
        }
        let through = ensemble.follower();
        assert_eq!(ensemble.seat(through).member.machine.state().lease_count(), 1, "lease {lease}");
        if lease == LOGGED {
            ensemble.done(through, &Ask::Grant(lease, 30_000));
        } else {
            ensemble.step(through, Event::Renew { tag: RequestTag(901), lease: LeaseId(lease) });
        }
        lose_leader(&mut ensemble);
        assert!(lease_lifetime(&mut ensemble, 7, lose_leader) > 30, "lease {lease}");
    }
}

#[test]
fn a_member_that_comes_back_learns_the_time_of_the_leases() {
    let mut ensemble = granted(LOGGED, 86_400);
    let back = ensemble.follower();
    for (is_away, seconds) in [(true, 20), (false, 2)] {
        ensemble.cut(back, is_away);
        ensemble.pass(Duration::from_secs(seconds));
    }
    let lease = ensemble.seat(back).member.machine.state().lease(LeaseId(LOGGED)).expect("the lease has not expired");
    assert!(lease.remaining_milliseconds <= 86_381_000, "{lease:?}");
}
