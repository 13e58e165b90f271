//! The time of a routine snapshot: a member always has a recent one, and pays for it in proportion to its writes.
//!
//! # Problem
//!
//! A snapshot writes the whole state. At a fixed interval of log, a large state would cost many times the bytes that
//! clients write, and a quiet member would have no snapshot for years. All members apply the same log, so they would
//! also begin at the same entry, and slow the whole quorum down.
//!
//! # Rule
//!
//! A snapshot is *ripe* once the log since the last one reaches two thirds of the state's size, or once that log is
//! old. Members take turns by the wall clock, and a ripe snapshot begins with the member's next turn. When the log
//! reaches the state's size, the member no longer waits. A small state counts as `limits.snapshot_log_bytes`.
//!
//! # Example
//!
//! The state has 1.5 GiB, so a turn lasts 32 seconds. Three members have applied 1 GiB of log at second 40 of a cycle
//! of 96 seconds. The third begins its snapshot at second 64, the first at 96, and the second at 128.

use crate::Limits;

/// A turn lasts as long as a snapshot takes at this rate.
const SAVED_BYTES_PER_SECOND: u64 = 64 << 20;
/// A snapshot begins only in this first part of a turn, so that it ends within the turn.
const TURN_PART: u64 = 4;
/// The age from which any log is old, in seconds.
const OLD_SECONDS: u64 = 600;
/// The log of a large state is old later, so that a quiet member writes at most this much on average.
const QUIET_BYTES_PER_SECOND: u64 = 4 << 10;

/// The log since the last snapshot, and the state that the next one would hold.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unsaved {
    pub(super) log_bytes: u64,
    /// The time since the last snapshot, or since the start of this process.
    pub(super) seconds: u64,
    pub(super) state_bytes: u64,
}

impl Unsaved {
    /// The most log between two snapshots, on a disk that is large enough.
    pub(super) fn log_limit(self, limits: &Limits) -> u64 {
        let state_bytes = if limits.snapshots_follow_state { self.state_bytes } else { 0 };
        limits.snapshot_log_bytes.max(state_bytes)
    }

    pub(super) fn is_ripe(self, limits: &Limits) -> bool {
        let is_long = limits.snapshots_follow_state && self.log_bytes >= self.log_limit(limits) / 3 * 2;
        let is_old = self.log_bytes > 0 && self.seconds >= OLD_SECONDS.max(self.state_bytes / QUIET_BYTES_PER_SECOND);
        is_long || is_old
    }

    /// The position in the list of `members` whose turn has just begun, if any.
    pub(super) fn turn(self, members: u64, unix_milliseconds: u64) -> Option<u64> {
        // A power of two, so that members with slightly different states agree.
        let turn_milliseconds = (self.state_bytes / SAVED_BYTES_PER_SECOND).next_power_of_two() * 1_000;
        let has_just_begun = unix_milliseconds % turn_milliseconds < turn_milliseconds / TURN_PART;
        if has_just_begun { (unix_milliseconds / turn_milliseconds).checked_rem(members) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn the_log_between_snapshots_follows_the_state_unless_a_key_fixes_it() {
        let following = Limits { snapshots_follow_state: true, ..Limits::default() };
        for (state, limit) in [(1, 256), (1_500, 1_500)] {
            let after = |log: u64| Unsaved { log_bytes: log * MIB, seconds: 0, state_bytes: state * MIB };
            assert_eq!(after(0).log_limit(&following), limit * MIB);
            assert!(!after(limit * 2 / 3 - 1).is_ripe(&following) && after(limit * 2 / 3 + 1).is_ripe(&following));
            assert_eq!(after(0).log_limit(&Limits::default()), 256 * MIB);
        }
    }

    #[test]
    fn any_log_gets_old_and_that_of_a_large_state_later() {
        let is_ripe = |log_bytes, seconds, state: u64| {
            Unsaved { log_bytes, seconds, state_bytes: state * MIB }.is_ripe(&Limits::default())
        };
        assert!(!is_ripe(1, 599, 1) && is_ripe(1, 600, 1));
        assert!(!is_ripe(1, 86_399, 338) && is_ripe(1, 86_400, 337), "a third of a GiB in a day");
        assert!(!is_ripe(0, u64::MAX, 1), "the last snapshot has the whole state");
    }

    #[test]
    fn members_take_turns() {
        let unsaved = Unsaved { log_bytes: 0, seconds: 0, state_bytes: 1_536 * MIB };
        let turns = [40, 64, 71, 72, 96, 128].map(|second| unsaved.turn(3, second * 1_000));
        assert_eq!(turns, [None, Some(2), Some(2), None, Some(0), Some(1)]);
    }
}
