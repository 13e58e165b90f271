//! Lease checkpoints: the remaining time of silent leases goes into the log. It may not know what a lease holds.
//!
//! From its first checkpoint on, every member counts the time of a lease (see `ages`). A long lease gets it after a minute of
//! silence. A short one gets it only from a new leader, so its keep-alives cost nothing under a stable one. Later checkpoints are for
//! members that restart, and so lose their count.
//!
//! Invariant: **a new leader never gives less than the last answer promised.** When the owner is heard again, the log takes the
//! checkpoint back before the answer leaves. During a hand-over the log takes nothing, so the answer waits.

use std::collections::BTreeSet;

use bytes::Bytes;
use state::{Lease, LeaseId, State};

use super::ages::LeaseAges;
use super::deadlines::Deadlines;
use crate::clock::MILLISECOND;

/// The pause before a leader's first round and between rounds, in nanoseconds of the awake clock.
const PAUSE: u64 = 1_000 * MILLISECOND;
/// Each lease makes the next pause longer: on average, rounds read at most 25,000 leases a second.
const PAUSE_PER_LEASE: u64 = 40_000;
/// The same for each checkpoint: rounds write at most 5,000 a second.
const PAUSE_PER_CHECKPOINT: u64 = 200_000;

/// A lease with this TTL or more is long. Its first checkpoint is due after half of this time.
const LONG_MILLISECONDS: u64 = 120_000;
/// Later checkpoints follow after a tenth of the TTL, within these bounds.
const STEP_MILLISECONDS: (u64, u64) = (15_000, 300_000);
/// The step of a round that refreshes.
const REFRESH_STEP_MILLISECONDS: u64 = 500;

/// Leases looked at in one turn, so that a round delays no heartbeat.
const LEASES_PER_TURN: usize = 256;

/// The leader's rounds.
#[derive(Clone, Debug, Default)]
pub(in crate::member) struct Checkpoints {
    /// When the next round begins.
    next_round: u64,
    /// The next round refreshes.
    wants_refresh: bool,
    round: Option<Round>,
    /// Leases whose owners were heard while the log says that less than their full time is left.
    restored: BTreeSet<LeaseId>,
}

/// A round that is under way.
#[derive(Clone, Copy, Debug)]
struct Round {
    /// It goes on behind this lease.
    cursor: Option<LeaseId>,
    /// It writes all tracked and inherited leases, for members that may not have counted their time.
    refreshes: bool,
}

impl Checkpoints {
    /// The rounds of a new leader.
    pub(in crate::member) fn new(awake: u64) -> Checkpoints {
        Checkpoints { next_round: awake.saturating_add(PAUSE), wants_refresh: true, ..Checkpoints::default() }
    }

    /// A member may have lost its count of the leases' time.
    pub(in crate::member) fn refresh(&mut self) {
        self.wants_refresh = true;
    }

    /// The owner of a lease was heard.
    pub(in crate::member) fn heard(&mut self, state: &State, lease: LeaseId) {
        if state.lease(lease).is_some_and(|lease| lease.remaining_milliseconds < lease.ttl_milliseconds) {
            self.restored.insert(lease);
        }
    }

    /// Whether the log says of a lease that less is left than its owner would be told.
    pub(in crate::member) fn owes(&self, lease: LeaseId) -> bool {
        self.restored.contains(&lease)
    }

    /// Whether the log is to learn something now, or may be.
    pub(in crate::member) fn is_due(&self, awake: u64) -> bool {
        self.round.is_some() || awake >= self.next_round || !self.restored.is_empty()
    }

    /// What the log is to learn of owners who are silent: a delta on `working`, already applied to it.
    pub(in crate::member) fn write(
        &mut self,
        working: &mut State,
        deadlines: &Deadlines,
        ages: &LeaseAges,
        awake: u64,
        unix_milliseconds: u64,
    ) -> Option<Bytes> {
        let due = self.passed(working, deadlines, ages, awake);
        learn(working, due, unix_milliseconds)
    }

    /// The same of owners who were heard again: all of their time is left.
    pub(in crate::member) fn restore(&mut self, working: &mut State, unix_milliseconds: u64) -> Option<Bytes> {
        let restored = std::mem::take(&mut self.restored).into_iter();
        let full = restored.filter_map(|id| Some((id, working.lease(id)?.ttl_milliseconds)));
        let due = full.collect();
        learn(working, due, unix_milliseconds)
    }

    /// The checkpoints for the next leases of the round, if one is under way or due.
    fn passed(&mut self, state: &State, deadlines: &Deadlines, ages: &LeaseAges, awake: u64) -> Vec<(LeaseId, u64)> {
        if self.round.is_none() && awake >= self.next_round {
            self.round = Some(Round { cursor: None, refreshes: std::mem::take(&mut self.wants_refresh) });
            self.next_round = awake.saturating_add(PAUSE);
        }
        let mut due = Vec::new();
        let Some(round) = self.round.take() else { return due };
        for (place, (id, lease)) in state.leases_after(round.cursor).take(LEASES_PER_TURN).enumerate() {
            self.next_round += PAUSE_PER_LEASE;
            self.round = (place + 1 == LEASES_PER_TURN).then_some(Round { cursor: Some(id), ..round });
            let grace = deadlines.inherited_grace(id);
            let Some(step) = round.step(lease, ages, grace.is_some()) else { continue };
            let Some(left) = deadlines.remaining(id, awake).filter(|left| left.ttl_milliseconds > 0) else { continue };
            // The remaining time is rounded down.
            let budget = (left.ttl_milliseconds + 1).saturating_add(grace.unwrap_or_else(|| ages.grace(lease)));
            if budget.saturating_add(step) <= ages.logged_budget(lease) {
                self.next_round += PAUSE_PER_CHECKPOINT;
                due.push((id, ages.checkpoint_for(lease, budget)));
            }
        }
        due
    }
}

impl Round {
    /// The milliseconds by which the log must be behind for a checkpoint. `None`: the lease gets none.
    fn step(self, lease: &Lease, ages: &LeaseAges, is_inherited: bool) -> Option<u64> {
        match (is_inherited || ages.is_tracked(lease), self.refreshes) {
            (true, true) => Some(REFRESH_STEP_MILLISECONDS),
            // No member counts its time between two checkpoints.
            (true, false) if ages.is_unconfirmed(lease) => {
                Some((lease.ttl_milliseconds / 10).clamp(REFRESH_STEP_MILLISECONDS, STEP_MILLISECONDS.1))
            }
            (true, false) => Some((lease.ttl_milliseconds / 10).clamp(STEP_MILLISECONDS.0, STEP_MILLISECONDS.1)),
            (false, _) => (lease.ttl_milliseconds >= LONG_MILLISECONDS).then_some(LONG_MILLISECONDS / 2),
        }
    }
}

/// Writes down how many milliseconds are left of each lease.
fn learn(working: &mut State, due: Vec<(LeaseId, u64)>, unix_milliseconds: u64) -> Option<Bytes> {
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

    const SECOND: u64 = 1000 * MILLISECOND;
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
                deadlines.granted(LeaseId(id), seconds * 1000, 0);
            }
            Bench { state, deadlines, checkpoints: Checkpoints::new(0) }
        }

        /// Lets time come to `second`; what is left of a lease after it, for a leader to come.
        fn at(&mut self, second: u64) {
            while self.checkpoints.is_due(second * SECOND) {
                let awake = second * SECOND;
                self.checkpoints.restore(&mut self.state, 0);
                self.checkpoints.write(&mut self.state, &self.deadlines, &ages(Confirmed), awake, 0);
            }
        }

        fn left(&self, lease: i64) -> u64 {
            self.state.lease(LeaseId(lease)).unwrap().remaining_milliseconds / 1000
        }
    }

    #[test]
    fn the_log_learns_what_is_left_of_a_long_lease_whose_owner_is_silent() {
        let mut bench = Bench::with([(1, 600), (2, 60)]);
        bench.at(50);
        assert_eq!((bench.left(1), bench.left(2)), (600, 60), "a minute has not passed");
        bench.at(300);
        assert_eq!((bench.left(1), bench.left(2)), (300, 60), "short leases are not written down");
        bench.at(330);
        assert_eq!(bench.left(1), 300, "not every small step is worth an entry");
        bench.at(400);
        assert_eq!(bench.left(1), 200);
        let mut next_leader = Deadlines::of_new_leader(0);
        next_leader.fill(&bench.state, &ages(Confirmed));
        assert_eq!(next_leader.remaining(LeaseId(1), 0).unwrap().ttl_milliseconds, 200_001);
        bench.state.check();
    }

    #[test]
    fn an_owner_who_is_heard_again_has_his_full_time_in_the_log() {
        let mut bench = Bench::with([(1, 600)]);
        bench.at(400);
        assert_eq!(bench.left(1), 200);
        bench.deadlines.renew(LeaseId(1), 401 * SECOND);
        bench.checkpoints.heard(&bench.state, LeaseId(1));
        assert!(bench.checkpoints.is_due(401 * SECOND) && bench.checkpoints.owes(LeaseId(1)));
        bench.at(401);
        assert!(bench.left(1) == 600 && !bench.checkpoints.owes(LeaseId(1)));
        bench.checkpoints.heard(&bench.state, LeaseId(1));
        assert!(!bench.checkpoints.is_due(401 * SECOND), "there is nothing to take back");
    }

    #[test]
    fn a_round_of_many_leases_takes_many_turns_and_ends() {
        let mut bench = Bench::with((1..=1000).map(|id| (id, 600)));
        let mut turns = 0;
        while bench.checkpoints.is_due(400 * SECOND) {
            bench.checkpoints.write(&mut bench.state, &bench.deadlines, &ages(Confirmed), 400 * SECOND, 0);
            turns += 1;
        }
        assert_eq!(turns, 4);
        assert!((1..=1000).all(|id| bench.left(id) == 200));
    }
}
