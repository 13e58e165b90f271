//! Lease expiry: the leader's deadlines, and their renewal.
//!
//! A keepalive is one write into a map: no log entry, and no scan. The queue of deadlines is lazy: a renewed lease
//! moves to its true deadline only when it reaches the front. So a lease is checked about once per TTL, however often
//! it is renewed. Each turn handles a bounded number of leases, so that a million of them delay no heartbeat.
//!
//! Invariant: **a lease ends only if a majority has confirmed the leader after its deadline.** A leader that is cut off
//! hears no renewal. It could commit such an expiry later, when the cut heals or when it is elected again.

use std::collections::{BTreeMap, BTreeSet};

use state::{Lease, LeaseId, State};

use super::ages::{Inheritance, LeaseAges};
use crate::clock::{Awake, Duration};
use crate::message::Remaining;

/// The deadlines follow the awake clock, so that a pause of this process expires no lease.
#[derive(Clone, Debug, Default)]
pub(in crate::member) struct Deadlines {
    leases: BTreeMap<LeaseId, Deadline>,
    /// Every lease that is not in `unconfirmed`, ordered by the time [slot](SLOT) of its next check.
    queue: BTreeSet<(u64, LeaseId)>,
    /// The overdue leases that wait for a confirmation. Their slot is their deadline in nanoseconds.
    unconfirmed: BTreeSet<(u64, LeaseId)>,
    /// The start of the newest round in which a majority has confirmed this leader.
    confirmed: Awake,
    /// The leases from earlier leaders that this one has not renewed, each with its unused grace in milliseconds.
    inherited: BTreeMap<LeaseId, u64>,
    /// The number of expiry checks so far.
    checks: u64,
    /// Present until a new leader has taken over all leases.
    filling: Option<Filling>,
    /// When the leader was elected.
    elected: Awake,
}

/// A new leader's progress in taking over the leases, in the order of their IDs.
#[derive(Clone, Copy, Debug)]
struct Filling {
    /// The last lease that was taken over.
    after: Option<LeaseId>,
    /// The time from which the inherited leases run.
    since: Awake,
}

#[derive(Clone, Copy, Debug)]
struct Deadline {
    at: Awake,
    time_to_live: Duration,
    /// The slot in the queue, and the bit [`RENEWED`]. A field for that bit would cost eight bytes for each lease.
    slot_and_flag: u64,
}

/// The flag of a lease that this leader renewed. No slot reaches this bit.
const RENEWED: u64 = 1 << 63;

impl Deadline {
    fn slot(self) -> u64 {
        self.slot_and_flag & !RENEWED
    }

    fn is_renewed(self) -> bool {
        self.slot_and_flag & RENEWED != 0
    }

    /// Whether a confirmation that began at this time allows the lease to end. A lease without a TTL needs none: its
    /// end is decided, and no renewal can save it.
    fn is_confirmed_by(self, confirmed: Awake) -> bool {
        self.at <= confirmed || self.time_to_live == Duration::ZERO
    }
}

/// The most leases that one turn takes over, or checks for expiry.
const CHECKS_PER_TURN: usize = 4096;
/// The queue's resolution. Leases expire within one slot after their deadline, never before it.
const SLOT: Duration = Duration::from_millis(32);

/// The slot that contains this time.
fn slot_of(time: Awake) -> u64 {
    time.since(Awake::START) / SLOT
}

impl Deadlines {
    /// Starts without deadlines. [`Deadlines::fill`] then gives each lease the time of [`LeaseAges::inherit`].
    pub(in crate::member) fn of_new_leader(awake: Awake) -> Deadlines {
        Deadlines { filling: Some(Filling { after: None, since: awake }), elected: awake, ..Deadlines::default() }
    }

    /// The time since the leader's election.
    pub(in crate::member) fn led_milliseconds(&self, awake: Awake) -> u64 {
        awake.since(self.elected).as_millis()
    }

    /// Restores the [`RENEWED`] flag of a lease that [`Deadlines::take_due`] removed, and that was queued again.
    pub(in crate::member) fn restore_renewed(&mut self, lease: LeaseId, is_renewed: bool) {
        if is_renewed && let Some(deadline) = self.leases.get_mut(&lease) {
            deadline.slot_and_flag |= RENEWED;
        }
    }

    /// Whether leases wait to be taken over.
    pub(in crate::member) fn is_filling(&self) -> bool {
        self.filling.is_some()
    }

    /// Takes over the next leases of a state.
    pub(in crate::member) fn fill(&mut self, state: &State, ages: &LeaseAges) {
        let Some(filling) = self.filling else { return };
        let mut last = None;
        for (id, lease) in state.leases_after(filling.after).take(CHECKS_PER_TURN) {
            self.take_over(ages, id, *lease, filling.since);
            last = Some(id);
        }
        self.filling = last.map(|id| Filling { after: Some(id), ..filling });
    }

    /// Takes over one lease at once, if [`Deadlines::fill`] has not reached it yet.
    pub(in crate::member) fn fill_one(&mut self, state: &State, ages: &LeaseAges, id: LeaseId) {
        let Some(filling) = self.filling else { return };
        if let Some(lease) = state.lease(id) {
            self.take_over(ages, id, *lease, filling.since);
        }
    }

    fn take_over(&mut self, ages: &LeaseAges, id: LeaseId, lease: Lease, since: Awake) {
        if self.leases.contains_key(&id) {
            return;
        }
        let full = Duration::from_millis(lease.ttl_milliseconds);
        let Inheritance { left, grace } = ages.inherit(id, &lease);
        self.insert(id, full, since.saturating_add(Duration::from_millis(left)));
        self.inherited.insert(id, grace);
    }

    /// Starts the TTL of a lease that was just granted.
    pub(in crate::member) fn granted(&mut self, lease: LeaseId, ttl_milliseconds: u64, awake: Awake) {
        let time_to_live = Duration::from_millis(ttl_milliseconds);
        self.inherited.remove(&lease);
        // A repeated grant replaces the earlier deadline and TTL.
        self.insert(lease, time_to_live, awake.saturating_add(time_to_live));
        if ttl_milliseconds == 0 {
            // The protocol ends this lease in steps. The next step is due in the next turn.
            self.queue_at(lease, slot_of(awake));
        }
    }

    /// Schedules the retry of a failed expiry after the lease's TTL, but not before `least_milliseconds`.
    pub(in crate::member) fn postpone(
        &mut self,
        lease: LeaseId,
        ttl_milliseconds: u64,
        least_milliseconds: u64,
        awake: Awake,
    ) {
        let pause = Duration::from_millis(ttl_milliseconds.max(least_milliseconds));
        self.insert(lease, Duration::from_millis(ttl_milliseconds), awake.saturating_add(pause));
    }

    /// Whether this lease has a deadline.
    pub(in crate::member) fn knows(&self, lease: LeaseId) -> bool {
        self.leases.contains_key(&lease)
    }

    /// Puts back an expired lease that this turn could not end. It stays due unless it is renewed meanwhile.
    pub(in crate::member) fn ran_out(&mut self, lease: LeaseId, ttl_milliseconds: u64, deadline: Awake, awake: Awake) {
        self.insert(lease, Duration::from_millis(ttl_milliseconds), deadline);
        self.queue_at(lease, slot_of(awake));
    }

    /// Like [`Deadlines::ran_out`], but the lease is due only in the next slot, because the next turn cannot end it
    /// either.
    pub(in crate::member) fn defer(&mut self, lease: LeaseId, ttl_milliseconds: u64, deadline: Awake, awake: Awake) {
        self.ran_out(lease, ttl_milliseconds, deadline, awake);
        self.queue_at(lease, slot_of(awake) + 1);
    }

    /// Restarts a lease's TTL. Returns false if there is no such lease.
    pub(in crate::member) fn renew(&mut self, lease: LeaseId, awake: Awake) -> bool {
        let Some(deadline) = self.leases.get_mut(&lease) else { return false };
        deadline.at = awake.saturating_add(deadline.time_to_live);
        deadline.slot_and_flag |= RENEWED;
        self.inherited.remove(&lease);
        true
    }

    /// The remaining and the granted time of a lease.
    pub(in crate::member) fn remaining(&self, lease: LeaseId, awake: Awake) -> Option<Remaining> {
        self.leases.get(&lease).map(|deadline| Remaining {
            ttl_milliseconds: deadline.at.since(awake).as_millis(),
            granted_milliseconds: deadline.time_to_live.as_millis(),
        })
    }

    /// The unused grace of an inherited lease, in milliseconds. `None` once this leader has renewed or granted it.
    pub(super) fn inherited_grace(&self, lease: LeaseId) -> Option<u64> {
        self.inherited.get(&lease).copied()
    }

    /// Removes up to `most` expired leases. Returns each one's ID, whether this leader ever renewed it, and its
    /// deadline.
    pub(in crate::member) fn take_due(&mut self, awake: Awake, most: usize) -> Vec<(LeaseId, bool, Awake)> {
        let mut expired = Vec::new();
        for _ in 0..CHECKS_PER_TURN {
            if expired.len() >= most {
                break;
            }

            let Some(lease) = self.next_due(awake) else { break };
            let deadline = self.leases[&lease];
            self.checks += 1;

            // A renewal moves the deadline, but not the place in the queue. Only the deadline decides.
            if deadline.at > awake {
                self.queue(lease);
                continue;
            }

            if !deadline.is_confirmed_by(self.confirmed) {
                let slot = deadline.at.as_nanos();
                self.leave_slot(lease, slot);
                self.unconfirmed.insert((slot, lease));
                continue;
            }

            expired.push((lease, deadline.is_renewed(), deadline.at));
            self.forget(lease);
        }

        expired.sort_unstable();
        expired
    }

    /// Lists expired leases like [`Deadlines::take_due`], but removes none. Includes [deferred](Deadlines::defer)
    /// leases.
    pub(in crate::member) fn overdue(&self, awake: Awake) -> impl Iterator<Item = (LeaseId, bool, Awake)> {
        let near = self.queue.iter().take_while(move |(slot, _)| *slot <= slot_of(awake) + 1).take(CHECKS_PER_TURN);
        near.filter_map(move |&(_, lease)| {
            let deadline = self.leases[&lease];
            let may_end = deadline.at <= awake && deadline.is_confirmed_by(self.confirmed);
            may_end.then_some((lease, deadline.is_renewed(), deadline.at))
        })
    }

    /// Whether there is no lease, not even one that is still to be taken over.
    pub(in crate::member) fn is_empty(&self) -> bool {
        self.leases.is_empty() && self.filling.is_none()
    }

    /// Whether a lease may have run out by now.
    pub(in crate::member) fn is_due(&self, awake: Awake) -> bool {
        self.next_due(awake).is_some()
    }

    /// The lease to check next.
    fn next_due(&self, awake: Awake) -> Option<LeaseId> {
        let confirmed = self.unconfirmed.first().filter(|(deadline, _)| *deadline <= self.confirmed.as_nanos());
        let queued = self.queue.first().filter(|(slot, _)| *slot <= slot_of(awake));
        confirmed.or(queued).map(|&(_, lease)| lease)
    }

    /// Whether an overdue lease waits for a majority to confirm the leader.
    pub(in crate::member) fn needs_confirmation(&self) -> bool {
        self.unconfirmed.last().is_some_and(|(deadline, _)| *deadline > self.confirmed.as_nanos())
    }

    /// Records that a majority has confirmed the leader in a round that began at this time.
    pub(in crate::member) fn confirm(&mut self, began: Awake) {
        self.confirmed = self.confirmed.max(began);
    }

    /// Removes the deadline of a lease.
    pub(in crate::member) fn forget(&mut self, lease: LeaseId) {
        if let Some(deadline) = self.leases.remove(&lease) {
            self.queue.remove(&(deadline.slot(), lease));
            self.unconfirmed.remove(&(deadline.slot(), lease));
        }
        self.inherited.remove(&lease);
    }

    fn insert(&mut self, lease: LeaseId, time_to_live: Duration, at: Awake) {
        let slot_and_flag = self.leases.get(&lease).map_or(0, |before| before.slot_and_flag);
        self.leases.insert(lease, Deadline { at, time_to_live, slot_and_flag });
        self.queue(lease);
    }

    /// Moves a lease to the slot of its current deadline.
    fn queue(&mut self, lease: LeaseId) {
        self.queue_at(lease, self.leases[&lease].at.as_nanos().div_ceil(SLOT.as_nanos()));
    }

    fn queue_at(&mut self, lease: LeaseId, slot: u64) {
        self.leave_slot(lease, slot);
        self.queue.insert((slot, lease));
    }

    /// Takes a lease out of its present slot, and records the next one. The caller adds it there.
    fn leave_slot(&mut self, lease: LeaseId, next_slot: u64) {
        let deadline = self.leases.get_mut(&lease).expect("only known leases are queued");
        self.queue.remove(&(deadline.slot(), lease));
        self.unconfirmed.remove(&(deadline.slot(), lease));
        deadline.slot_and_flag = next_slot | (deadline.slot_and_flag & RENEWED);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        deadlines.granted(LeaseId(1), 1000, at(1_000));
        deadlines.granted(LeaseId(2), 1000, at(1_000));
        deadlines.renew(LeaseId(2), at(2_000));
        deadlines.confirm(at(4_000));
        assert!(matches!(deadlines.take_due(at(2_000) + SLOT, 10)[..], [(LeaseId(1), false, _)]));
        assert!(matches!(deadlines.take_due(at(4_000), 10)[..], [(LeaseId(2), true, _)]));
        deadlines.ran_out(LeaseId(2), 1000, at(3_000), at(4_000));
        deadlines.restore_renewed(LeaseId(2), true);
        assert_eq!(deadlines.take_due(at(4_000), 10), [(LeaseId(2), true, at(3_000))]);
        assert!(deadlines.queue.is_empty());
        assert_eq!((deadlines.led_milliseconds(at(4_000)), size_of::<Deadline>()), (3000, 24));
    }

    #[test]
    fn a_lease_expires_within_a_slot_after_its_deadline_and_never_before() {
        let mut deadlines = Deadlines::default();
        deadlines.granted(LeaseId(7), 1000, at(0));
        assert_eq!(deadlines.take_expired(Awake::from_nanos(999_999_999), 10), []);
        assert_eq!(deadlines.take_expired(at(1_000) + SLOT, 10), [LeaseId(7)]);
        assert_eq!(deadlines.take_expired(at(10_000), 10), []);
    }

    #[test]
    fn an_overdue_lease_waits_for_a_confirmation_after_its_deadline_unless_it_has_no_ttl() {
        let mut deadlines = Deadlines::default();
        for (id, ttl_milliseconds) in [(1, 1_000), (2, 1_000), (3, 1_000), (4, 0)] {
            deadlines.granted(LeaseId(id), ttl_milliseconds, at(1_000));
        }
        deadlines.confirm(at(900));
        assert_eq!(deadlines.overdue(at(3_000)).count(), 1);
        assert_eq!(deadlines.take_due(at(3_000), 10), [(LeaseId(4), false, at(1_000))]);

        deadlines.confirm(at(1_999));
        assert!(deadlines.needs_confirmation() && !deadlines.is_due(at(3_000)));

        deadlines.renew(LeaseId(2), at(3_000));
        deadlines.forget(LeaseId(3));
        deadlines.confirm(at(2_000));
        assert_eq!(deadlines.take_due(at(3_000), 10), [(LeaseId(1), false, at(2_000))]);
        assert_eq!((deadlines.unconfirmed.len(), deadlines.queue.len()), (0, 1));
    }

    #[test]
    fn a_renewed_lease_gets_its_full_time_again() {
        let mut deadlines = Deadlines::default();
        deadlines.granted(LeaseId(7), 1000, at(0));
        assert!(deadlines.renew(LeaseId(7), at(500)));
        assert_eq!(deadlines.take_expired(at(1_000) + SLOT, 10), []);
        assert_eq!(deadlines.remaining(LeaseId(7), at(1_000)).map(|left| left.ttl_milliseconds), Some(500));
        assert_eq!(deadlines.take_expired(at(1_500) + SLOT, 10), [LeaseId(7)]);
    }

    #[test]
    fn more_leases_than_a_turn_may_expire_are_expired_in_the_next() {
        let mut deadlines = Deadlines::default();
        for id in 0..100 {
            deadlines.granted(LeaseId(id), 1000, at(0));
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
            deadlines.granted(LeaseId(id), 60_000, at((id / RENEWALS_PER_SECOND).cast_unsigned() * 1_000));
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
        deadlines.granted(LeaseId(7), 1000, at(0));
        deadlines.granted(LeaseId(7), 3000, at(0));
        assert_eq!(deadlines.take_expired(at(2_000), 10), []);
        deadlines.renew(LeaseId(7), at(2_000));
        assert_eq!(deadlines.take_expired(at(4_000), 10), []);
        deadlines.granted(LeaseId(7), 500, at(4_000));
        assert_eq!(deadlines.take_expired(at(5_000), 10), [LeaseId(7)]);
    }

    #[test]
    fn a_lease_that_is_gone_leaves_nothing_behind_however_long_it_was_granted_for() {
        let mut deadlines = Deadlines::default();
        for id in 1..=1000 {
            deadlines.granted(LeaseId(id), 9_000_000_000_000, at(0));
            deadlines.granted(LeaseId(id), 8_000_000_000_000, at(0));
            deadlines.forget(LeaseId(id));
        }
        assert!(deadlines.is_empty() && deadlines.queue.is_empty());
    }

    #[test]
    fn a_revoked_lease_that_is_granted_anew_expires_once_at_its_new_time() {
        let mut deadlines = Deadlines::default();
        deadlines.granted(LeaseId(7), 1000, at(0));
        deadlines.forget(LeaseId(7));
        deadlines.granted(LeaseId(7), 3000, at(0));
        assert_eq!(deadlines.take_expired(at(2_000), 10), []);
        assert_eq!(deadlines.take_expired(at(4_000), 10), [LeaseId(7)]);
    }
}
