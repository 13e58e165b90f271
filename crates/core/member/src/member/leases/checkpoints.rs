//! Lease checkpoints: the leader logs the remaining time of leases that are not renewed.
//!
//! From a lease's first checkpoint on, every member measures its [age](super::ages). A long lease gets that checkpoint
//! after a minute without renewal. A short lease gets it only from a new leader, so its keepalives cost no entry under
//! a stable leader. Later checkpoints serve members that restart, and so lose the ages. A *round* is one scan of all
//! leases for due checkpoints.
//!
//! Invariant: **a new leader never gives less time than the last response promised.** A renewal resets the checkpoint
//! in the log before its response is sent. During a leadership transfer the log accepts no entry, so the response
//! waits.

use std::collections::BTreeSet;

use bytes::Bytes;
use state::{Lease, LeaseId, State};

use super::ages::LeaseAges;
use super::deadlines::Deadlines;
use crate::clock::{Awake, Duration};

/// The pause before a leader's first round and between rounds.
const PAUSE: Duration = Duration::from_secs(1);
/// The time that each lease adds to the pause. On average, rounds read at most 25,000 leases a second.
const PAUSE_PER_LEASE: Duration = Duration::from_nanos(40_000);
/// The time that each checkpoint adds to the pause. Rounds write at most 5,000 checkpoints a second.
const PAUSE_PER_CHECKPOINT: Duration = Duration::from_nanos(200_000);

/// A lease with this TTL or more is long. Its first checkpoint is due after half of this time.
const LONG_MILLISECONDS: u64 = 120_000;
/// Later checkpoints follow after a tenth of the TTL, but not sooner than this. So a lease gets about ten in its life.
const SHORTEST_STEP_MILLISECONDS: u64 = 15_000;
/// A refreshing round writes a checkpoint if the logged time is out of date by this much.
const REFRESH_STEP_MILLISECONDS: u64 = 500;

/// The most leases that one turn checks, so that a round delays no heartbeat.
const LEASES_PER_TURN: usize = 256;

/// The leader's schedule of checkpoints.
#[derive(Clone, Debug, Default)]
pub(in crate::member) struct Checkpoints {
    /// The start of the next round.
    next_round: Awake,
    /// The value of [`Round::refreshes`] for the next round.
    wants_refresh: bool,
    round: Option<Round>,
    /// Renewed leases whose checkpoints must still be reset to the full TTL.
    pending_resets: BTreeSet<LeaseId>,
}

/// A round that is under way.
#[derive(Clone, Copy, Debug)]
struct Round {
    /// The round continues after this lease.
    cursor: Option<LeaseId>,
    /// Whether the round checkpoints all tracked and inherited leases, for members that may lack their ages.
    refreshes: bool,
}

impl Checkpoints {
    /// The schedule of a new leader, whose first round refreshes.
    pub(in crate::member) fn new(awake: Awake) -> Checkpoints {
        Checkpoints { next_round: awake.saturating_add(PAUSE), wants_refresh: true, ..Checkpoints::default() }
    }

    /// Makes the next round refresh the checkpoints, because a member may have lost its lease ages.
    pub(in crate::member) fn refresh(&mut self) {
        self.wants_refresh = true;
    }

    /// Records a renewal. If the lease has a checkpoint, [`Checkpoints::restore`] must reset it.
    pub(in crate::member) fn heard(&mut self, state: &State, lease: LeaseId) {
        if state.lease(lease).is_some_and(|lease| lease.remaining_milliseconds < lease.ttl_milliseconds) {
            self.pending_resets.insert(lease);
        }
    }

    /// Whether the lease was renewed, and its checkpoint is not yet reset.
    pub(in crate::member) fn needs_checkpoint(&self, lease: LeaseId) -> bool {
        self.pending_resets.contains(&lease)
    }

    /// Whether a round or a reset has work for this turn.
    pub(in crate::member) fn is_due(&self, awake: Awake) -> bool {
        self.round.is_some() || awake >= self.next_round || !self.pending_resets.is_empty()
    }

    /// Writes the due checkpoints to `working`, and returns their delta.
    pub(in crate::member) fn write(
        &mut self,
        working: &mut State,
        deadlines: &Deadlines,
        ages: &LeaseAges,
        awake: Awake,
        unix_milliseconds: u64,
    ) -> Option<Bytes> {
        let due = self.advance_round(working, deadlines, ages, awake);
        write_checkpoints(working, due, unix_milliseconds)
    }

    /// Resets the checkpoints of renewed leases to the full TTL in `working`, and returns the delta.
    pub(in crate::member) fn restore(&mut self, working: &mut State, unix_milliseconds: u64) -> Option<Bytes> {
        let pending_resets = std::mem::take(&mut self.pending_resets).into_iter();
        let full = pending_resets.filter_map(|id| Some((id, working.lease(id)?.ttl_milliseconds)));
        let due = full.collect();
        write_checkpoints(working, due, unix_milliseconds)
    }

    /// The checkpoints for the next leases of the round, if one is under way or due.
    fn advance_round(
        &mut self,
        state: &State,
        deadlines: &Deadlines,
        ages: &LeaseAges,
        awake: Awake,
    ) -> Vec<(LeaseId, u64)> {
        if self.round.is_none() && awake >= self.next_round {
            self.round = Some(Round { cursor: None, refreshes: std::mem::take(&mut self.wants_refresh) });
            self.next_round = awake.saturating_add(PAUSE);
        }
        let Some(round) = self.round.take() else { return Vec::new() };

        let mut due = Vec::new();
        for (position, (id, lease)) in state.leases_after(round.cursor).take(LEASES_PER_TURN).enumerate() {
            self.next_round += PAUSE_PER_LEASE;
            if let Some(remaining_milliseconds) = round.checkpoint(id, lease, deadlines, ages, awake) {
                self.next_round += PAUSE_PER_CHECKPOINT;
                due.push((id, remaining_milliseconds));
            }

            // After a full turn, more leases may follow. Otherwise the round is over.
            if position + 1 == LEASES_PER_TURN {
                self.round = Some(Round { cursor: Some(id), ..round });
            }
        }
        due
    }
}

impl Round {
    /// The remaining milliseconds to log for a lease, if it needs a checkpoint.
    fn checkpoint(
        self,
        id: LeaseId,
        lease: &Lease,
        deadlines: &Deadlines,
        ages: &LeaseAges,
        awake: Awake,
    ) -> Option<u64> {
        let inherited_grace = deadlines.inherited_grace(id);
        let step = self.step(lease, ages, inherited_grace.is_some())?;

        // A lease that has run out is revoked instead.
        let left = deadlines.remaining(id, awake)?.ttl_milliseconds;
        if left == 0 {
            return None;
        }

        // An inherited lease has only the grace that earlier leaders left it. A renewed one has its whole grace.
        let grace = inherited_grace.unwrap_or_else(|| ages.grace(lease));
        // Add one millisecond, because the remaining time was rounded down.
        let budget = (left + 1).saturating_add(grace);

        // A logged time that is too long is safe. It is worth an entry only if it is too long by a whole step.
        if budget.saturating_add(step) > ages.logged_budget(lease) {
            return None;
        }
        Some(ages.checkpoint_for(lease, budget))
    }

    /// The milliseconds by which the logged time must be out of date for a new checkpoint. `None`: the lease gets none.
    fn step(self, lease: &Lease, ages: &LeaseAges, is_inherited: bool) -> Option<u64> {
        // After a checkpoint, the next renewal costs an entry. Only a long lease is worth that.
        if !is_inherited && !ages.is_tracked(lease) {
            if lease.ttl_milliseconds < LONG_MILLISECONDS {
                return None;
            }
            return Some(LONG_MILLISECONDS / 2);
        }

        if self.refreshes {
            return Some(REFRESH_STEP_MILLISECONDS);
        }

        // An unconfirmed lease does not age between checkpoints, so it needs them more often.
        let shortest = if ages.is_unconfirmed(lease) { REFRESH_STEP_MILLISECONDS } else { SHORTEST_STEP_MILLISECONDS };
        Some((lease.ttl_milliseconds / 10).max(shortest))
    }
}

/// Writes each lease's remaining milliseconds to `working`, and returns the delta.
fn write_checkpoints(working: &mut State, due: Vec<(LeaseId, u64)>, unix_milliseconds: u64) -> Option<Bytes> {
    if due.is_empty() {
        return None;
    }
    let mut transaction = working.begin(unix_milliseconds);
    for (lease, remaining_milliseconds) in due {
        transaction.checkpoint(lease, remaining_milliseconds);
    }
    transaction.finish()
}

#[cfg(test)]
mod tests {
    use state::{History, TableId, TableSpec};

    use super::*;
    use crate::LeaseRenewal::Confirmed;
    use crate::member::leases::ages::tests::ages;

    fn at(milliseconds: u64) -> Awake {
        Awake::from_millis(milliseconds)
    }
    const SPECS: [TableSpec; 1] = [TableSpec { id: TableId(0x10), name: "test", history: History::Kept }];

    struct Bench {
        state: State,
        deadlines: Deadlines,
        checkpoints: Checkpoints,
    }

    impl Bench {
        fn with(leases: impl IntoIterator<Item = (i64, u64)>) -> Bench {
            let mut state = State::new(&SPECS);
            let mut deadlines = Deadlines::default();
            for (id, seconds) in leases {
                let mut transaction = state.begin(0);
                transaction.grant(LeaseId(id), seconds * 1000, 1);
                transaction.finish();
                deadlines.granted(LeaseId(id), 1, seconds * 1000, at(0));
            }
            Bench { state, deadlines, checkpoints: Checkpoints::new(at(0)) }
        }

        /// Writes all checkpoints that are due at `second`.
        fn at(&mut self, second: u64) {
            while self.checkpoints.is_due(at(second * 1_000)) {
                let awake = at(second * 1_000);
                self.checkpoints.restore(&mut self.state, 0);
                self.checkpoints.write(&mut self.state, &self.deadlines, &ages(Confirmed), awake, 0);
            }
        }

        fn left(&self, lease: i64) -> u64 {
            self.state.lease(LeaseId(lease)).unwrap().remaining_milliseconds / 1000
        }
    }

    #[test]
    fn a_long_lease_without_renewals_gets_checkpoints() {
        let mut bench = Bench::with([(1, 600), (2, 60)]);
        bench.at(50);
        assert_eq!((bench.left(1), bench.left(2)), (600, 60), "a minute has not passed");
        bench.at(300);
        assert_eq!((bench.left(1), bench.left(2)), (300, 60), "short leases get no checkpoint");
        bench.at(330);
        assert_eq!(bench.left(1), 300, "not every small step is worth an entry");
        bench.at(400);
        assert_eq!(bench.left(1), 200);
        let mut next_leader = Deadlines::of_new_leader(at(0));
        next_leader.fill(&bench.state, &ages(Confirmed));
        assert_eq!(next_leader.remaining(LeaseId(1), at(0)).unwrap().ttl_milliseconds, 200_001);
        bench.state.check();
    }

    #[test]
    fn a_lease_of_a_day_gets_ten_checkpoints_that_are_never_too_short() {
        let mut bench = Bench::with([(1, 86_400)]);
        let mut logged = BTreeSet::new();
        for second in (60..86_400).step_by(60) {
            bench.at(second);
            let left = 86_400 - second;
            assert!((left..=left + 8_640).contains(&bench.left(1)), "{} s are logged at {second} s", bench.left(1));
            logged.insert(bench.left(1));
        }
        assert!(logged.len() <= 11, "{} checkpoints", logged.len());
    }

    #[test]
    fn a_renewal_resets_the_checkpoint_to_the_full_ttl() {
        let mut bench = Bench::with([(1, 600)]);
        bench.at(400);
        assert_eq!(bench.left(1), 200);
        bench.deadlines.renew(LeaseId(1), at(401_000));
        bench.checkpoints.heard(&bench.state, LeaseId(1));
        assert!(bench.checkpoints.is_due(at(401_000)) && bench.checkpoints.needs_checkpoint(LeaseId(1)));
        bench.at(401);
        assert!(bench.left(1) == 600 && !bench.checkpoints.needs_checkpoint(LeaseId(1)));
        bench.checkpoints.heard(&bench.state, LeaseId(1));
        assert!(!bench.checkpoints.is_due(at(401_000)), "there is no checkpoint to reset");
    }

    #[test]
    fn a_round_of_many_leases_takes_many_turns_and_ends() {
        let mut bench = Bench::with((1..=1000).map(|id| (id, 600)));
        let mut turns = 0;
        while bench.checkpoints.is_due(at(400_000)) {
            bench.checkpoints.write(&mut bench.state, &bench.deadlines, &ages(Confirmed), at(400_000), 0);
            turns += 1;
        }
        assert_eq!(turns, 4);
        assert!((1..=1000).all(|id| bench.left(id) == 200));
    }
}
