//! Pacing of entries between members that are far apart.
//!
//! Under load, requests wait for a commit and share the next entry. Over a long distance, that wait would add much of a
//! round trip to each write. So the leader spreads up to [`ENTRIES_PER_COMMIT`] entries over the time of one commit.
//! Load slows commits too, and more entries would add to the load. So only the shortest recent commit measures the
//! distance.

use std::collections::VecDeque;

use raft::Index;

use crate::clock::{Duration, Monotonic};

/// The number of paced entries in the time of one commit.
const ENTRIES_PER_COMMIT: u64 = 8;
/// Paced entries are at least this far apart. Each costs every member a sync.
const SPACING_MIN: Duration = Duration::from_millis(2);
/// The length of a measuring period. Commits of the last two periods count as recent.
const PERIOD: Duration = Duration::from_secs(5);

/// The recent commit latencies.
#[derive(Default)]
pub(super) struct Pacing {
    /// The entries in flight with the times of their proposals, the oldest first.
    in_flight: VecDeque<(Index, Monotonic)>,
    period_ends: Monotonic,
    /// The shortest commits of the present period and of the one before.
    shortest: [Option<Duration>; 2],
}

impl Pacing {
    pub(super) fn proposed(&mut self, index: Index, now: Monotonic) {
        self.in_flight.push_back((index, now));
    }

    pub(super) fn committed(&mut self, index: Index, now: Monotonic) {
        let Some((_, proposed)) = self.in_flight.pop_front_if(|(oldest, _)| *oldest == index) else { return };
        if now >= self.period_ends {
            self.period_ends = now.saturating_add(PERIOD);
            self.shortest = [None, self.shortest[0]];
        }
        let took = now.since(proposed);
        self.shortest[0] = Some(self.shortest[0].map_or(took, |shortest| shortest.min(took)));
    }

    /// The time from which the next entry need not wait for a commit. `None` if no latency is measured yet, or if no
    /// entry or enough entries are in flight.
    pub(super) fn next_entry_at(&self) -> Option<Monotonic> {
        let commit = self.shortest.into_iter().flatten().min()?;
        let spacing = (commit / ENTRIES_PER_COMMIT).max(SPACING_MIN);
        let (_, newest) = self.in_flight.back()?;
        (self.in_flight.len() as u64 <= commit / spacing).then(|| newest.saturating_add(spacing))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Commits one entry, which is proposed at `at` and takes `took`. Both are milliseconds.
    fn commit(pacing: &mut Pacing, at: u64, took: u64) {
        pacing.proposed(Index(1), Monotonic::from_millis(at));
        pacing.committed(Index(1), Monotonic::from_millis(at + took));
    }

    /// The milliseconds at which entries leave while none is committed. The first one leaves at 0.
    fn paced(pacing: &mut Pacing) -> Vec<u64> {
        let mut times = vec![0];
        pacing.proposed(Index(1), Monotonic::START);
        while let Some(at) = pacing.next_entry_at() {
            pacing.proposed(Index(1), at);
            times.push(at.since(Monotonic::START).as_millis());
        }
        pacing.in_flight.clear();
        times
    }

    #[test]
    fn the_shortest_recent_commit_sets_the_pace() {
        let mut pacing = Pacing::default();
        assert_eq!(paced(&mut pacing), [0], "the distance is unknown");
        commit(&mut pacing, 0, 40);
        assert_eq!(paced(&mut pacing), [0, 5, 10, 15, 20, 25, 30, 35, 40]);
        commit(&mut pacing, 100, 5);
        assert_eq!(paced(&mut pacing), [0, 2, 4]);
        commit(&mut pacing, 200, 1);
        commit(&mut pacing, 6_000, 40);
        assert_eq!(paced(&mut pacing), [0], "slow commits under load do not count as distance");
        commit(&mut pacing, 12_000, 40);
        assert_eq!(paced(&mut pacing).len(), 9, "the near member is gone");
    }
}
