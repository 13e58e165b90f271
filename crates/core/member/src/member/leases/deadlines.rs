//! Lease expiry: the leader's deadlines, and their renewal.
//!
//! A keepalive is one write into a map: no log entry, and no scan. The queue of deadlines is lazy: a renewed lease
//! moves to its true deadline only when it reaches the front. So a lease is checked about once per TTL, however often
//! it is renewed. Each turn handles a bounded number of leases, so that a million of them delay no heartbeat.
//! Each protocol has its own queue, so that they delay no lease of another protocol either.
//!
//! Invariant: **a lease ends only if a majority has confirmed the leader after its deadline.** A leader that is cut off
//! hears no renewal. It could commit such an expiry later, when the cut heals or when it is elected again.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use state::{Lease, LeaseId, State};

use super::ages::{Inheritance, LeaseAges};
use crate::clock::{Awake, Duration};
use crate::message::Remaining;

/// The deadlines follow the awake clock, so that a pause of this process expires no lease.
#[derive(Clone, Debug, Default)]
pub(in crate::member) struct Deadlines {
    leases: BTreeMap<LeaseId, Deadline>,
    /// By the protocol that owns the leases.
    queues: BTreeMap<u8, Queue>,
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

/// The leases of one protocol, in the order of their checks.
#[derive(Clone, Debug, Default)]
struct Queue {
    /// Every lease that is not in `unconfirmed`, ordered by the time [slot](SLOT) of its next check.
    slots: BTreeSet<(u64, LeaseId)>,
    /// The overdue leases that wait for a confirmation. Their slot is their deadline in nanoseconds.
    unconfirmed: BTreeSet<(u64, LeaseId)>,
    /// The protocol's requests wait for a confirmation that began at this time or later.
    awaited: Awake,
}

impl Queue {
    /// The lease to check next.
    fn next_due(&self, awake: Awake, confirmed: Awake) -> Option<LeaseId> {
        let confirmed = self.unconfirmed.first().filter(|(deadline, _)| *deadline <= confirmed.as_nanos());
        let queued = self.slots.first().filter(|(slot, _)| *slot <= slot_of(awake));
        confirmed.or(queued).map(|&(_, lease)| lease)
    }

    fn needs_confirmation(&self, confirmed: Awake) -> bool {
        self.awaited > confirmed
            || self.unconfirmed.last().is_some_and(|(deadline, _)| *deadline > confirmed.as_nanos())
    }

    fn remove(&mut self, slot: u64, lease: LeaseId) {
        self.slots.remove(&(slot, lease));
        self.unconfirmed.remove(&(slot, lease));
    }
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
    /// The TTL in milliseconds, and the owner in the lowest byte.
    ttl_and_owner: u64,
    /// The slot in the queue, and the bit [`RENEWED`]. A field for that bit would cost eight bytes for each lease.
    slot_and_flag: u64,
}

/// The flag of a lease that this leader renewed. No slot reaches this bit.
const RENEWED: u64 = 1 << 63;

impl Deadline {
    fn time_to_live(self) -> Duration {
        Duration::from_millis(self.ttl_and_owner >> 8)
    }

    fn owner(self) -> u8 {
        self.ttl_and_owner.to_le_bytes()[0]
    }

    fn slot(self) -> u64 {
        self.slot_and_flag & !RENEWED
    }

    fn is_renewed(self) -> bool {
        self.slot_and_flag & RENEWED != 0
    }

    /// Whether a confirmation that began at this time allows the lease to end. A lease without a TTL needs none: its
    /// end is decided, and no renewal can save it.
    fn is_confirmed_by(self, confirmed: Awake) -> bool {
        self.at <= confirmed || self.time_to_live() == Duration::ZERO
    }
}

/// The most leases that one turn takes over, or checks for expiry in each protocol.
const CHECKS_PER_TURN: usize = 4096;
/// The queue's resolution. Leases expire within one slot after their deadline, never before it.
const SLOT: Duration = Duration::from_millis(32);

/// The slot that contains this time.
fn slot_of(time: Awake) -> u64 {
    time.since(Awake::START) / SLOT
}

/// The first slot that begins at this time or later.
fn first_slot_from(time: Awake) -> u64 {
    time.as_nanos().div_ceil(SLOT.as_nanos())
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
            self.take_over(state, ages, id, *lease, filling.since);
            last = Some(id);
        }
        self.filling = last.map(|id| Filling { after: Some(id), ..filling });
    }

    /// Takes over one lease at once, if [`Deadlines::fill`] has not reached it yet.
    pub(in crate::member) fn fill_one(&mut self, state: &State, ages: &LeaseAges, id: LeaseId) {
        let Some(filling) = self.filling else { return };
        if let Some(lease) = state.lease(id) {
            self.take_over(state, ages, id, *lease, filling.since);
        }
    }

    fn take_over(&mut self, state: &State, ages: &LeaseAges, id: LeaseId, lease: Lease, since: Awake) {
        if self.leases.contains_key(&id) {
            return;
        }
        let Inheritance { left, grace } = ages.inherit_in(state, id, &lease);
        self.insert(id, lease.owner, lease.ttl_milliseconds, since.saturating_add(Duration::from_millis(left)));
        self.inherited.insert(id, grace);
    }

    /// Starts the TTL of a lease that was just granted.
    pub(in crate::member) fn granted(&mut self, lease: LeaseId, owner: u8, ttl_milliseconds: u64, awake: Awake) {
        self.inherited.remove(&lease);
        // A repeated grant replaces the earlier deadline and TTL.
        self.insert(lease, owner, ttl_milliseconds, awake.saturating_add(Duration::from_millis(ttl_milliseconds)));
        if ttl_milliseconds == 0 {
            // The protocol ends this lease in steps. The next step is due in the next turn.
            self.queue_at(lease, slot_of(awake));
        }
    }

    /// Schedules the retry of a failed expiry after the lease's TTL, but not before `least_milliseconds`.
    pub(in crate::member) fn postpone(
        &mut self,
        lease: LeaseId,
        owner: u8,
        ttl_milliseconds: u64,
        least_milliseconds: u64,
        awake: Awake,
    ) {
        let pause = Duration::from_millis(ttl_milliseconds.max(least_milliseconds));
        self.insert(lease, owner, ttl_milliseconds, awake.saturating_add(pause));
    }

    /// Whether this lease has a deadline.
    pub(in crate::member) fn knows(&self, lease: LeaseId) -> bool {
        self.leases.contains_key(&lease)
    }

    /// Puts back an expired lease that this turn could not end. It stays due unless it is renewed meanwhile.
    pub(in crate::member) fn ran_out(
        &mut self,
        lease: LeaseId,
        owner: u8,
        ttl_milliseconds: u64,
        deadline: Awake,
        awake: Awake,
    ) {
        self.insert(lease, owner, ttl_milliseconds, deadline);
        self.queue_at(lease, slot_of(awake));
    }

    /// Like [`Deadlines::ran_out`], but the lease is due only in the next slot, because the next turn cannot end it
    /// either.
    pub(in crate::member) fn defer(
        &mut self,
        lease: LeaseId,
        owner: u8,
        ttl_milliseconds: u64,
        deadline: Awake,
        awake: Awake,
    ) {
        self.ran_out(lease, owner, ttl_milliseconds, deadline, awake);
        self.queue_at(lease, slot_of(awake) + 1);
    }

    /// Restarts a lease's TTL. Returns false if there is no such lease.
    pub(in crate::member) fn renew(&mut self, lease: LeaseId, awake: Awake) -> bool {
        let Some(deadline) = self.leases.get_mut(&lease) else { return false };
        deadline.at = awake.saturating_add(deadline.time_to_live());
        deadline.slot_and_flag |= RENEWED;
        self.inherited.remove(&lease);
        true
    }

    /// The remaining and the granted time of a lease.
    pub(in crate::member) fn remaining(&self, lease: LeaseId, awake: Awake) -> Option<Remaining> {
        self.leases.get(&lease).map(|deadline| Remaining {
            ttl_milliseconds: deadline.at.since(awake).as_millis(),
            granted_milliseconds: deadline.time_to_live().as_millis(),
        })
    }

    /// The deadline of a lease that this leader has granted or taken over.
    pub(in crate::member) fn deadline(&self, lease: LeaseId) -> Option<Awake> {
        self.leases.get(&lease).map(|deadline| deadline.at)
    }

    /// The deadline that [`Deadlines::fill`] will give a lease.
    pub(in crate::member) fn coming_deadline(&self, state: &State, ages: &LeaseAges, id: LeaseId) -> Option<Awake> {
        let since = self.filling?.since;
        Some(since.saturating_add(Duration::from_millis(ages.inherit_in(state, id, state.lease(id)?).left)))
    }

    /// Removes a lease whose deadline has passed, ahead of the queue. Returns whether this leader ever renewed it.
    ///
    /// `None`: no majority has confirmed the leader since. The lease stays, and its protocol [waits](Deadlines::is_waiting).
    pub(in crate::member) fn take_early(&mut self, lease: LeaseId) -> Option<bool> {
        let deadline = *self.leases.get(&lease)?;
        if !deadline.is_confirmed_by(self.confirmed) {
            let queue = self.queues.entry(deadline.owner()).or_default();
            queue.awaited = queue.awaited.max(deadline.at);
            return None;
        }

        self.forget(lease);
        Some(deadline.is_renewed())
    }

    /// Whether the requests of a protocol wait until a majority confirms the leader.
    pub(in crate::member) fn is_waiting(&self, owner: u8) -> bool {
        self.queues.get(&owner).is_some_and(|queue| queue.awaited > self.confirmed)
    }

    /// The unused grace of an inherited lease, in milliseconds. `None` once this leader has renewed or granted it.
    pub(super) fn inherited_grace(&self, lease: LeaseId) -> Option<u64> {
        self.inherited.get(&lease).copied()
    }

    /// Removes up to `most` expired leases of each protocol. Returns each one's ID, whether this leader ever renewed it,
    /// and its deadline. The protocols take turns in that list.
    pub(in crate::member) fn take_due(&mut self, awake: Awake, most: usize) -> Vec<(LeaseId, bool, Awake)> {
        let due = self.queues.iter().filter(|(_, queue)| queue.next_due(awake, self.confirmed).is_some());
        let owners: Vec<u8> = due.map(|(owner, _)| *owner).collect();
        let mut expired = Vec::new();
        for owner in owners {
            expired.extend(self.take_due_of(owner, awake, most).into_iter().enumerate());
        }

        expired.sort_unstable();
        expired.into_iter().map(|(_, lease)| lease).collect()
    }

    fn take_due_of(&mut self, owner: u8, awake: Awake, most: usize) -> Vec<(LeaseId, bool, Awake)> {
        let mut expired = Vec::new();
        for _ in 0..CHECKS_PER_TURN {
            if expired.len() >= most {
                break;
            }

            let Some(lease) = self.queues[&owner].next_due(awake, self.confirmed) else { break };
            let deadline = self.leases[&lease];
            self.checks += 1;

            // A renewal moves the deadline, but not the place in the queue. Only the deadline decides.
            if deadline.at > awake {
                self.queue_at(lease, first_slot_from(deadline.at));
                continue;
            }

            if !deadline.is_confirmed_by(self.confirmed) {
                let slot = deadline.at.as_nanos();
                self.leave_slot(lease, slot).unconfirmed.insert((slot, lease));
                continue;
            }

            expired.push((lease, deadline.is_renewed(), deadline.at));
            self.forget(lease);
        }

        expired.sort_unstable();
        expired
    }

    /// Lists a protocol's expired leases like [`Deadlines::take_due`], but removes none. Includes [deferred](Deadlines::defer)
    /// leases.
    pub(in crate::member) fn overdue(&self, owner: u8, awake: Awake) -> impl Iterator<Item = (LeaseId, bool, Awake)> {
        let queued = self.queues.get(&owner).into_iter().flat_map(|queue| &queue.slots);
        let near = queued.take_while(move |(slot, _)| *slot <= slot_of(awake) + 1).take(CHECKS_PER_TURN);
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
        self.queues.values().any(|queue| queue.next_due(awake, self.confirmed).is_some())
    }

    /// Whether an overdue lease waits for a majority to confirm the leader.
    pub(in crate::member) fn needs_confirmation(&self) -> bool {
        self.queues.values().any(|queue| queue.needs_confirmation(self.confirmed))
    }

    /// Records that a majority has confirmed the leader in a round that began at this time.
    pub(in crate::member) fn confirm(&mut self, began: Awake) {
        self.confirmed = self.confirmed.max(began);
    }

    /// Removes the deadline of a lease.
    pub(in crate::member) fn forget(&mut self, lease: LeaseId) {
        if let Some(deadline) = self.leases.remove(&lease) {
            self.queues.entry(deadline.owner()).or_default().remove(deadline.slot(), lease);
        }
        self.inherited.remove(&lease);
    }

    fn insert(&mut self, lease: LeaseId, owner: u8, ttl_milliseconds: u64, at: Awake) {
        // A duration saturates below 2^45 milliseconds, which leaves room for the owner.
        let ttl_and_owner = Duration::from_millis(ttl_milliseconds).as_millis() << 8 | u64::from(owner);
        let slot = first_slot_from(at);
        let mut deadline = Deadline { at, ttl_and_owner, slot_and_flag: slot };
        if let Some(before) = self.leases.get(&lease) {
            self.queues.entry(before.owner()).or_default().remove(before.slot(), lease);
            deadline.slot_and_flag |= before.slot_and_flag & RENEWED;
        }
        self.leases.insert(lease, deadline);
        self.queues.entry(owner).or_default().slots.insert((slot, lease));
    }

    fn queue_at(&mut self, lease: LeaseId, slot: u64) {
        self.leave_slot(lease, slot).slots.insert((slot, lease));
    }

    /// Takes a lease out of its present slot, and records the next one. The caller adds it there.
    fn leave_slot(&mut self, lease: LeaseId, next_slot: u64) -> &mut Queue {
        let deadline = self.leases.get_mut(&lease).expect("only known leases are queued");
        let queue = self.queues.entry(deadline.owner()).or_default();
        queue.remove(deadline.slot(), lease);
        deadline.slot_and_flag = next_slot | (deadline.slot_and_flag & RENEWED);
        queue
    }
}
