//! Lease time across leaders: every member measures a lease's *age*, the time since its last grant or checkpoint.
//!
//! A lease is *tracked* if its next renewal must be logged: it has a checkpoint, or its protocol renews only by grants.
//! A new leader subtracts the age from a tracked lease's time. Any other lease gets its full TTL, and soon a
//! [checkpoint](super::checkpoints).
//!
//! Invariant: **an age never exceeds the time since the leader wrote the entry.** It counts from the moment at which
//! this member applied the entry or loaded its state, and only while a leader runs.
//!
//! A holder needs time to find a new leader, so each lease has a *grace* period. A lease's *budget* is its remaining
//! time plus its unused grace. Only a renewal refills the budget, so repeated elections cannot keep an abandoned lease
//! alive.

use std::collections::{BTreeMap, BTreeSet};

use raft::Term;
use state::{Delta, Edit, Lease, LeaseId, State};

use crate::clock::{Awake, Duration, Led};
use crate::member::common::environment::Environment;
use crate::{Batch, LeaseRenewal, ProtocolId, Protocols};

/// The grace of [`LeaseRenewal::Logged`]. Many such leases are meant to run out, so it is short.
const LOGGED_GRACE_MILLISECONDS: u64 = 2_000;
/// The grace of [`LeaseRenewal::Confirmed`]. It covers a client's timeout and its next connection.
const CONFIRMED_GRACE_MILLISECONDS: u64 = 10_000;

/// The time that a new leader gives a lease, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Inheritance {
    /// The time until the lease expires.
    pub(super) left: u64,
    /// The grace that later leaders can still give.
    pub(super) grace: u64,
}

/// The ages of the tracked leases in the committed state.
pub(in crate::member) struct LeaseAges {
    /// The kind of renewal, indexed by the ID of the protocol that owns the lease.
    renewals: [LeaseRenewal; 256],
    protocols: Protocols,
    /// The total time for which this member has observed a running leader.
    led: Led,
    /// The term and the awake clock's time at which a leader was last observed.
    seen: Option<(Term, Awake)>,
    /// When the state was loaded. Tracked leases that are not in `written` age from this time.
    loaded: Led,
    /// When the last grant or checkpoint of a tracked lease was applied.
    written: BTreeMap<LeaseId, Led>,
    /// When this member last began to lead.
    elected: Led,
    /// The same moment by the wall clock.
    elected_unix_milliseconds: u64,
    /// The leases in the entries that were unapplied at `elected`. They have no age.
    unapplied: BTreeSet<LeaseId>,
}

impl LeaseAges {
    pub(in crate::member) fn new(protocols: &Protocols) -> LeaseAges {
        let mut renewals = [LeaseRenewal::Unconfirmed; 256];
        protocols.iter().for_each(|protocol| renewals[usize::from(protocol.id().0)] = protocol.lease_renewal());
        LeaseAges {
            renewals,
            protocols: protocols.clone(),
            led: Led::START,
            seen: None,
            loaded: Led::START,
            written: BTreeMap::new(),
            elected: Led::START,
            elected_unix_milliseconds: 0,
            unapplied: BTreeSet::new(),
        }
    }

    /// Advances `led` by the time since this term's leader was last observed, but by at most `timeout`.
    fn observe_leader(&mut self, term: Term, awake: Awake, timeout: Duration) {
        // The time between two terms had no leader, so no holder could renew in it.
        if let Some((last_term, last_seen)) = self.seen
            && last_term == term
        {
            self.led += awake.since(last_seen).min(timeout);
        }
        self.seen = Some((term, awake));
    }

    /// The value that `led` would have if the leader were observed now.
    fn present(&self, awake: Awake, timeout: Duration) -> Led {
        match self.seen {
            Some((_, last_seen)) => self.led + awake.since(last_seen).min(timeout),
            None => self.led,
        }
    }

    /// Resets the ages of the leases that an applied entry changes. `state` is the state after the entry.
    pub(in crate::member) fn applied(&mut self, batch: &Batch, state: &State, awake: Awake, timeout: Duration) {
        if state.lease_count() == 0 {
            return self.written.clear();
        }
        for id in leases_in(batch) {
            if state.lease(id).is_some_and(|lease| self.is_tracked(lease)) {
                self.written.insert(id, self.present(awake, timeout));
            } else {
                self.written.remove(&id);
            }
        }
    }

    /// Resets all ages, because a snapshot has replaced the state and may hold a recent renewal of any lease.
    pub(in crate::member) fn state_replaced(&mut self) {
        self.written.clear();
        self.loaded = self.led;
        self.seen = None;
    }

    /// Records the start of this member's leadership. `tail` holds its unapplied entries.
    pub(in crate::member) fn begin_to_lead<'a>(
        &mut self,
        tail: impl Iterator<Item = &'a Batch>,
        unix_milliseconds: u64,
    ) {
        self.elected = self.led;
        self.elected_unix_milliseconds = unix_milliseconds;
        self.unapplied = tail.flat_map(leases_in).collect();
    }

    /// Whether the lease's next renewal must be logged.
    pub(super) fn is_tracked(&self, lease: &Lease) -> bool {
        lease.remaining_milliseconds < lease.ttl_milliseconds
            || self.renewals[usize::from(lease.owner)] == LeaseRenewal::Logged
    }

    /// Whether renewals are acknowledged before the log has them. Such a lease has no age, because a stalled log hides
    /// its renewals. Only checkpoints use up its budget.
    pub(super) fn is_unconfirmed(&self, lease: &Lease) -> bool {
        self.renewals[usize::from(lease.owner)] == LeaseRenewal::Unconfirmed
    }

    /// The whole grace of a lease, in milliseconds.
    pub(super) fn grace(&self, lease: &Lease) -> u64 {
        lease.ttl_milliseconds.min(match self.renewals[usize::from(lease.owner)] {
            LeaseRenewal::Logged => LOGGED_GRACE_MILLISECONDS,
            LeaseRenewal::Confirmed => CONFIRMED_GRACE_MILLISECONDS,
            // A keepalive that the old leader never logged may have promised the client one more TTL.
            LeaseRenewal::Unconfirmed => u64::MAX,
        })
    }

    /// The budget that the log states, in milliseconds.
    pub(super) fn logged_budget(&self, lease: &Lease) -> u64 {
        let remaining = lease.remaining_milliseconds.min(lease.ttl_milliseconds);
        remaining.saturating_add(remaining.min(self.grace(lease)))
    }

    /// The remaining time to log for this budget: the inverse of [`LeaseAges::logged_budget`]. Older releases add no
    /// grace, so the value is never below the time that the holder was promised.
    pub(super) fn checkpoint_for(&self, lease: &Lease, budget: u64) -> u64 {
        budget.saturating_sub(self.grace(lease)).max(budget.div_ceil(2))
    }

    /// The time of a lease at the moment at which this member began to lead.
    pub(super) fn inherit(&self, id: LeaseId, lease: &Lease) -> Inheritance {
        assert!(self.elected <= self.led, "the lease clock never runs backwards");

        // The budget is what the log states, minus the time that has passed since.
        let age = self.age_at_election(id, lease).as_millis();
        let budget = self.logged_budget(lease).saturating_sub(age);

        // The grace stays for later leaders if the rest of the budget is longer. Otherwise the holder needs it now, to
        // find this leader.
        let grace = self.grace(lease);
        let without_grace = budget.saturating_sub(grace);
        let left = without_grace.max(budget.min(grace));

        // A client can ask for a TTL that saturates the budget. No deadline is that far away.
        let promised = lease.remaining_milliseconds.min(lease.ttl_milliseconds).min(Duration::MAX.as_millis());
        assert!(left >= promised.saturating_sub(age), "a new leader never shortens a lease");
        assert!(left <= lease.ttl_milliseconds, "a new leader gives a lease at most its TTL");
        Inheritance { left, grace: budget - left }
    }

    /// [`LeaseAges::inherit`], but a lease with a [fixed end](crate::Protocol::fixed_end) gains nothing from an outage. Its holder was
    /// promised that time and no more.
    pub(super) fn inherit_in(&self, state: &State, id: LeaseId, lease: &Lease) -> Inheritance {
        let usual = self.inherit(id, lease);
        let Some(end) = self.protocols.fixed_end(ProtocolId(lease.owner), state, id) else { return usual };

        let by_clock = end.saturating_sub(self.elected_unix_milliseconds);
        let left = by_clock.max(self.grace(lease)).min(usual.left);
        Inheritance { left, grace: usual.grace.saturating_sub(left.saturating_sub(by_clock)) }
    }

    /// The time for which the lease had certainly not been renewed when this member began to lead.
    fn age_at_election(&self, id: LeaseId, lease: &Lease) -> Duration {
        // The former leader may have acknowledged a renewal that the log does not show.
        if !self.is_tracked(lease) || self.is_unconfirmed(lease) {
            return Duration::ZERO;
        }

        // An entry that this member had not applied may be a renewal of a moment ago.
        if self.unapplied.contains(&id) {
            return Duration::ZERO;
        }

        // A snapshot does not say when a lease was written, so such a lease ages from the snapshot's loading.
        let written = self.written.get(&id).copied().unwrap_or(self.loaded);
        self.elected.since(written)
    }

    /// Ages the leases. Called whenever a majority confirms this leader, and on a follower for each Raft message from
    /// the leader.
    pub(in crate::member) fn count_lease_time(&mut self, environment: &Environment, term: Term) {
        self.observe_leader(term, environment.clock.awake(), environment.options.timeouts().election_max);
    }
}

/// The leases whose time an entry changes.
pub(in crate::member) fn leases_in(batch: &Batch) -> Vec<LeaseId> {
    let mut leases = Vec::new();
    for delta in batch.borrowed_deltas().filter_map(|delta| Delta::decode(delta).ok()) {
        leases.extend(delta.edits().map_while(Result::ok).filter_map(|edit| match edit {
            Edit::Grant { lease, .. } | Edit::Checkpoint { lease, .. } | Edit::Revoke { lease } => Some(lease),
            _ => None,
        }));
    }
    leases
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_millis(1000);
    const ID: LeaseId = LeaseId(1);

    /// Ages for leases that are all renewed in this way.
    pub(in crate::member) fn ages(renewal: LeaseRenewal) -> LeaseAges {
        LeaseAges { renewals: [renewal; 256], ..LeaseAges::new(&Protocols::new(Vec::new())) }
    }

    #[test]
    fn a_renewal_in_the_tail_or_in_a_snapshot_has_no_age() {
        let mut state = State::new(&[]);
        let mut transaction = state.begin(0);
        transaction.grant(ID, 30_000, 1);
        let grant = Batch::seal(&[transaction.finish().unwrap()]);
        let left = |ages: &mut LeaseAges, tail: Option<&Batch>| {
            ages.begin_to_lead(tail.into_iter(), 0);
            ages.inherit(ID, state.lease(ID).unwrap()).left
        };
        let mut ages = ages(LeaseRenewal::Logged);
        ages.observe_leader(Term(1), Awake::START, SECOND);
        ages.applied(&grant, &state, Awake::from_millis(500), SECOND);
        (1..=10).for_each(|second| ages.observe_leader(Term(1), Awake::from_millis(second * 1000), SECOND));
        ages.observe_leader(Term(2), Awake::from_millis(100_000), SECOND);
        assert_eq!(left(&mut ages, None), 20_500, "the time between two leaders does not count");
        assert_eq!(left(&mut ages, Some(&grant)), 30_000);
        ages.state_replaced();
        assert_eq!(left(&mut ages, None), 30_000);
    }

    #[test]
    fn a_stalled_log_takes_no_time_from_a_lease_whose_touches_it_may_hide() {
        let mut ages = ages(LeaseRenewal::Unconfirmed);
        (0..100).for_each(|second| ages.observe_leader(Term(1), Awake::from_millis(second * 1000), SECOND));
        ages.begin_to_lead(std::iter::empty(), 0);
        let lease = Lease { ttl_milliseconds: 10_000, remaining_milliseconds: 9_500, owner: 1 };
        assert_eq!(ages.inherit(ID, &lease), Inheritance { left: 10_000, grace: 9_000 });
    }

    #[test]
    fn a_checkpoint_keeps_the_budget_and_promises_an_older_release_enough() {
        for renewal in [LeaseRenewal::Logged, LeaseRenewal::Confirmed, LeaseRenewal::Unconfirmed] {
            let ages = ages(renewal);
            let full = Lease { ttl_milliseconds: 30_000, remaining_milliseconds: 30_000, owner: 1 };
            for budget in (0..ages.logged_budget(&full)).step_by(77) {
                let lease = Lease { remaining_milliseconds: ages.checkpoint_for(&full, budget), ..full };
                let Inheritance { left, grace } = ages.inherit(ID, &lease);
                assert!((budget..=budget + 1).contains(&(left + grace)) && left <= 30_000, "{renewal:?} {budget}");
                assert!(left.min(lease.remaining_milliseconds) + ages.grace(&full) >= budget, "{renewal:?} {budget}");
            }
        }
    }
}
