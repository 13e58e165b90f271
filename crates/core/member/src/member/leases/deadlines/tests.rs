//! Tests of the deadlines, without a member.

use super::*;

const OWNER: u8 = 1;

fn at(milliseconds: u64) -> Awake {
    Awake::from_millis(milliseconds)
}

impl Deadlines {
    fn take_expired(&mut self, awake: Awake, most: usize) -> Vec<LeaseId> {
        self.confirm(awake);
        self.take_due(awake, most).into_iter().map(|(lease, ..)| lease).collect()
    }
}

#[test]
fn an_expiry_reports_whether_this_leader_renewed_the_lease() {
    let mut deadlines = Deadlines::of_new_leader(at(1_000));
    deadlines.granted(LeaseId(1), OWNER, 1000, at(1_000));
    deadlines.granted(LeaseId(2), OWNER, 1000, at(1_000));
    deadlines.renew(LeaseId(2), at(2_000));
    deadlines.confirm(at(4_000));
    assert!(matches!(deadlines.take_due(at(2_000) + SLOT, 10)[..], [(LeaseId(1), false, _)]));
    assert!(matches!(deadlines.take_due(at(4_000), 10)[..], [(LeaseId(2), true, _)]));
    deadlines.ran_out(LeaseId(2), OWNER, 1000, at(3_000), at(4_000));
    deadlines.restore_renewed(LeaseId(2), true);
    assert_eq!(deadlines.take_due(at(4_000), 10), [(LeaseId(2), true, at(3_000))]);
    assert!(deadlines.queues[&OWNER].slots.is_empty());
    assert_eq!((deadlines.led_milliseconds(at(4_000)), size_of::<Deadline>()), (3000, 24));
}

#[test]
fn a_lease_expires_within_a_slot_after_its_deadline_and_never_before() {
    let mut deadlines = Deadlines::default();
    deadlines.granted(LeaseId(7), OWNER, 1000, at(0));
    assert_eq!(deadlines.take_expired(Awake::from_nanos(999_999_999), 10), []);
    assert_eq!(deadlines.take_expired(at(1_000) + SLOT, 10), [LeaseId(7)]);
    assert_eq!(deadlines.take_expired(at(10_000), 10), []);
}

#[test]
fn an_overdue_lease_waits_for_a_confirmation_after_its_deadline_unless_it_has_no_ttl() {
    let mut deadlines = Deadlines::default();
    for (id, ttl_milliseconds) in [(1, 1_000), (2, 1_000), (3, 1_000), (4, 0)] {
        deadlines.granted(LeaseId(id), OWNER, ttl_milliseconds, at(1_000));
    }
    deadlines.confirm(at(900));
    assert_eq!(deadlines.overdue(OWNER, at(3_000)).count(), 1);
    assert_eq!(deadlines.take_due(at(3_000), 10), [(LeaseId(4), false, at(1_000))]);

    deadlines.confirm(at(1_999));
    assert!(deadlines.needs_confirmation() && !deadlines.is_due(at(3_000)));

    deadlines.renew(LeaseId(2), at(3_000));
    deadlines.forget(LeaseId(3));
    deadlines.confirm(at(2_000));
    assert_eq!(deadlines.take_due(at(3_000), 10), [(LeaseId(1), false, at(2_000))]);
    assert_eq!((deadlines.queues[&OWNER].unconfirmed.len(), deadlines.queues[&OWNER].slots.len()), (0, 1));
}

#[test]
fn a_renewed_lease_gets_its_full_time_again() {
    let mut deadlines = Deadlines::default();
    deadlines.granted(LeaseId(7), OWNER, 1000, at(0));
    assert!(deadlines.renew(LeaseId(7), at(500)));
    assert_eq!(deadlines.take_expired(at(1_000) + SLOT, 10), []);
    assert_eq!(deadlines.remaining(LeaseId(7), at(1_000)).map(|left| left.ttl_milliseconds), Some(500));
    assert_eq!(deadlines.take_expired(at(1_500) + SLOT, 10), [LeaseId(7)]);
}

#[test]
fn more_leases_than_a_turn_may_expire_are_expired_in_the_next() {
    let mut deadlines = Deadlines::default();
    for id in 0..100 {
        deadlines.granted(LeaseId(id), OWNER, 1000, at(0));
    }
    let mut expired = Vec::new();
    for _ in 0..4 {
        expired.extend(deadlines.take_expired(at(2_000), 30));
    }
    expired.sort_unstable();
    assert_eq!(expired, (0..100).map(LeaseId).collect::<Vec<_>>());
}

#[test]
fn a_million_leases_are_taken_over_and_kept_alive_a_bounded_part_at_a_time() {
    let mut state = State::new(&[]);
    let leases = 3 * CHECKS_PER_TURN as i64 + 5;
    let mut transaction = state.begin(0);
    for id in 1..=leases {
        transaction.grant(LeaseId(id), 1000, 1);
    }
    transaction.finish().expect("leases were granted");
    let mut deadlines = Deadlines::of_new_leader(at(1_000));
    let ages = LeaseAges::new(&crate::Protocols::new(Vec::new()));
    assert!(!deadlines.renew(LeaseId(leases), at(1_000)));
    // A lease that is renewed before `fill` reaches it is taken over immediately, and only once.
    deadlines.fill_one(&state, &ages, LeaseId(leases));
    assert!(deadlines.renew(LeaseId(leases), at(1_000)));
    let mut turns = 0;
    while deadlines.is_filling() {
        deadlines.fill(&state, &ages);
        turns += 1;
        assert!(deadlines.leases.len() <= turns * CHECKS_PER_TURN + 1);
    }
    assert_eq!((turns, deadlines.leases.len() as i64), (5, leases));
    // All leases are due in the same slot, and all are renewed. The checks take several turns, and none expires.
    for id in 1..=leases {
        deadlines.renew(LeaseId(id), at(1_500));
    }
    for turn in 0..4 {
        assert!(deadlines.is_due(at(2_000) + SLOT), "after {turn} turns");
        assert_eq!(deadlines.take_expired(at(2_000) + SLOT, 10), []);
    }
    assert!(!deadlines.is_due(at(2_000) + SLOT));
}

/// Each lease is checked about once per TTL, however often it is renewed. Finding one expired lease costs only the
/// checks of the leases that are due with it.
#[test]
fn keepalives_cause_no_scan_of_all_leases() {
    const LEASES: i64 = 100_000;
    const RENEWALS_PER_SECOND: i64 = LEASES / 20;
    let mut deadlines = Deadlines::default();
    for id in 1..=LEASES {
        // The grants are spread over 20 s, each with a TTL of 60 s.
        deadlines.granted(LeaseId(id), OWNER, 60_000, at((id / RENEWALS_PER_SECOND).cast_unsigned() * 1_000));
    }
    let mut expired = Vec::new();
    let mut slots = 0;
    for second in 20..200u64 {
        let first = (second.cast_signed() % 20) * RENEWALS_PER_SECOND + 1;
        for id in first..first + RENEWALS_PER_SECOND {
            // Lease 77 is never renewed.
            assert!(id == 77 || deadlines.renew(LeaseId(id), at(second * 1_000)));
        }
        for turn in 0..25 {
            expired.extend(deadlines.take_expired(at(second * 1_000) + Duration::from_millis(turn * 40), 10));
            slots += 1;
        }
    }
    assert_eq!(expired, [LeaseId(77)]);
    let times = 200 / 60;
    assert!(deadlines.checks <= times * LEASES.cast_unsigned(), "{} checks in {slots} turns", deadlines.checks);
    assert!(deadlines.checks >= LEASES.cast_unsigned(), "each lease was checked");
}

#[test]
fn a_repeated_grant_replaces_the_ttl() {
    let mut deadlines = Deadlines::default();
    deadlines.granted(LeaseId(7), OWNER, 1000, at(0));
    deadlines.granted(LeaseId(7), OWNER, 3000, at(0));
    assert_eq!(deadlines.take_expired(at(2_000), 10), []);
    deadlines.renew(LeaseId(7), at(2_000));
    assert_eq!(deadlines.take_expired(at(4_000), 10), []);
    deadlines.granted(LeaseId(7), OWNER, 500, at(4_000));
    assert_eq!(deadlines.take_expired(at(5_000), 10), [LeaseId(7)]);
}

#[test]
fn a_lease_that_is_gone_leaves_nothing_behind_however_long_it_was_granted_for() {
    let mut deadlines = Deadlines::default();
    for id in 1..=1000 {
        deadlines.granted(LeaseId(id), OWNER, 9_000_000_000_000, at(0));
        deadlines.granted(LeaseId(id), OWNER, 8_000_000_000_000, at(0));
        deadlines.forget(LeaseId(id));
    }
    assert!(deadlines.is_empty() && deadlines.queues[&OWNER].slots.is_empty());
}

#[test]
fn a_revoked_lease_that_is_granted_anew_expires_once_at_its_new_time() {
    let mut deadlines = Deadlines::default();
    deadlines.granted(LeaseId(7), OWNER, 1000, at(0));
    deadlines.forget(LeaseId(7));
    deadlines.granted(LeaseId(7), OWNER, 3000, at(0));
    assert_eq!(deadlines.take_expired(at(2_000), 10), []);
    assert_eq!(deadlines.take_expired(at(4_000), 10), [LeaseId(7)]);
}

#[test]
fn a_lease_waits_for_no_crowd_of_another_protocol() {
    let mut deadlines = Deadlines::default();
    for id in 1..=100_000 {
        deadlines.granted(LeaseId(id), OWNER, 1000, at(0));
    }
    deadlines.granted(LeaseId(i64::MAX), OWNER + 1, 1100, at(0));
    assert_eq!(deadlines.take_expired(at(2_000), 3), [1, i64::MAX, 2, 3].map(LeaseId));
}
