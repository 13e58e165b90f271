//! Reachability of outside processes, such as brokers, that a protocol monitors.
//!
//! A leader that cannot reach processes which other members reach may hand its leadership over. All protocols share one
//! rate limit on these hand-overs.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use member::{Event, NodeId, ProtocolId};

use crate::Handle;

/// Maximum hand-overs in a burst. Afterwards, one is allowed in each [`HAND_OVER_PERIOD`].
const HAND_OVER_BURST: u32 = 3;
const HAND_OVER_PERIOD: Duration = Duration::from_secs(600);
/// The least time between two attempts, so that protocols that see the same outage cause only one.
const HAND_OVER_PAUSE: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Reach {
    /// The processes that only other members reach. No list is empty.
    unreached: BTreeMap<ProtocolId, Vec<String>>,
    /// The last hand-over, and the time from then until a whole burst is allowed again.
    last: Option<(Instant, Duration)>,
}

impl Reach {
    fn allows_hand_over(&mut self, now: Instant) -> bool {
        let debt = match self.last {
            Some((at, _)) if now.duration_since(at) < HAND_OVER_PAUSE => return false,
            Some((at, debt)) => debt.saturating_sub(now.duration_since(at)) + HAND_OVER_PERIOD,
            None => HAND_OVER_PERIOD,
        };
        let is_allowed = debt <= HAND_OVER_PERIOD * HAND_OVER_BURST;
        if is_allowed {
            self.last = Some((now, debt));
        }
        is_allowed
    }
}

impl Handle {
    /// Sets the processes of a protocol that only other members reach. While there are any, this member's leader
    /// priority has no effect. The caller repeats the call, so that peers that connect later learn of that too.
    pub fn set_unreached(&self, protocol: ProtocolId, processes: Vec<String>) {
        let mut reach = self.reach();
        if !processes.is_empty() {
            reach.unreached.insert(protocol, processes);
        } else if reach.unreached.remove(&protocol).is_none() {
            return;
        }
        self.shared().inbox.post(Event::Unfit(!reach.unreached.is_empty()));
    }

    /// The lists of [`Handle::set_unreached`] that are not empty.
    #[must_use]
    pub fn unreached(&self) -> BTreeMap<ProtocolId, Vec<String>> {
        self.reach().unreached.clone()
    }

    /// Hands the leadership over, unless this member has done that too often. `why` is a sentence for the diary,
    /// without its subject.
    pub fn give_way(&self, to: NodeId, why: String) {
        if self.is_confirmed_leader() && self.reach().allows_hand_over(Instant::now()) {
            self.shared().inbox.post(Event::GiveWay { to, why });
        }
    }

    fn reach(&self) -> MutexGuard<'_, Reach> {
        self.shared().reach.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_hands_over_three_times_and_then_once_in_ten_minutes() {
        let mut reach = Reach::default();
        let start = Instant::now();
        let seconds = (0..1300).chain(9000..9100);
        let allowed: Vec<u64> = seconds.filter(|at| reach.allows_hand_over(start + Duration::from_secs(*at))).collect();
        assert_eq!(allowed, [0, 5, 10, 600, 1200, 9000, 9005, 9010]);
    }
}
