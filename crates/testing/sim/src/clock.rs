//! A machine's clocks, which can drift, freeze and jump. *True time* is the simulation's own time, in nanoseconds.

use node::Now;

/// Nanoseconds in a microsecond.
pub const MICROSECOND: u64 = 1_000;
/// Nanoseconds in a millisecond.
pub const MILLISECOND: u64 = 1_000_000;
/// Nanoseconds in a second.
pub const SECOND: u64 = 1_000_000_000;
/// Nanoseconds in a minute.
pub const MINUTE: u64 = 60 * SECOND;

/// The wall clock at the start of a simulation, in milliseconds since 1970.
const EPOCH_MILLISECONDS: u64 = 1_700_000_000_000;
const MILLION: u64 = 1_000_000;

/// A machine's two clocks: the monotonic one, which begins at 0 with every start of the process, and the wall clock.
#[derive(Clone, Debug)]
pub struct VirtualClock {
    /// True time and monotonic time at the last change of speed.
    anchor: (u64, u64),
    /// How many microseconds pass on this clock in a true second.
    speed: u64,
    frozen: bool,
    /// Added to the wall clock, in milliseconds.
    wall_shift: i64,
}

impl VirtualClock {
    /// The speed of a clock without drift.
    pub const TRUE_SPEED: u64 = MILLION;

    /// Creates an accurate clock.
    #[must_use]
    pub fn new() -> VirtualClock {
        VirtualClock { anchor: (0, 0), speed: Self::TRUE_SPEED, frozen: false, wall_shift: 0 }
    }

    /// Reads both clocks at the true time `at`.
    #[must_use]
    pub fn now(&self, at: u64) -> Now {
        let wall = EPOCH_MILLISECONDS + at / MILLISECOND;
        Now {
            nanoseconds: self.monotonic(at),
            unix_milliseconds: wall.saturating_add_signed(self.wall_shift),
            microseconds: 0,
        }
    }

    /// The true time, not before `at`, at which the monotonic clock reaches `shown`. `None` while the clock is frozen.
    #[must_use]
    pub fn when(&self, shown: u64, at: u64) -> Option<u64> {
        if self.frozen {
            return None;
        }
        let ahead = u128::from(shown.saturating_sub(self.anchor.1)) * u128::from(MILLION);
        let waited = u64::try_from(ahead.div_ceil(u128::from(self.speed))).unwrap_or(u64::MAX);
        Some(self.anchor.0.saturating_add(waited).max(at))
    }

    /// Resets the monotonic clock to 0 for a new process.
    pub fn restart(&mut self, at: u64) {
        self.anchor = (at, 0);
    }

    /// Sets the speed, in microseconds per true second.
    pub fn set_speed(&mut self, at: u64, speed: u64) {
        assert!(speed > 0, "the speed must be positive; use `freeze` to stop a clock");
        self.anchor = (at, self.monotonic(at));
        self.speed = speed;
    }

    /// Stops the monotonic clock.
    pub fn freeze(&mut self, at: u64) {
        self.anchor = (at, self.monotonic(at));
        self.frozen = true;
    }

    /// Resumes the monotonic clock from its frozen value.
    pub fn thaw(&mut self, at: u64) {
        self.anchor = (at, self.monotonic(at));
        self.frozen = false;
    }

    /// Moves the monotonic clock ahead, as the migration of a virtual machine does.
    pub fn jump(&mut self, at: u64, nanoseconds: u64) {
        self.anchor = (at, self.monotonic(at).saturating_add(nanoseconds));
    }

    /// Moves the wall clock forward or back.
    pub fn shift_wall(&mut self, milliseconds: i64) {
        self.wall_shift = self.wall_shift.saturating_add(milliseconds);
    }

    fn monotonic(&self, at: u64) -> u64 {
        if self.frozen {
            return self.anchor.1;
        }
        let passed = u128::from(at.saturating_sub(self.anchor.0)) * u128::from(self.speed) / u128::from(MILLION);
        self.anchor.1.saturating_add(u64::try_from(passed).unwrap_or(u64::MAX))
    }
}

impl Default for VirtualClock {
    fn default() -> Self {
        VirtualClock::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fast_clock_reaches_its_deadlines_early_and_a_frozen_one_never() {
        let mut clock = VirtualClock::new();
        clock.set_speed(SECOND, 1_050_000);
        let due = clock.now(SECOND).nanoseconds + 21 * SECOND;
        assert_eq!(clock.when(due, SECOND), Some(21 * SECOND));
        assert!(clock.now(21 * SECOND).nanoseconds >= due);
        assert!(clock.now(21 * SECOND - 2).nanoseconds < due);
        clock.freeze(2 * SECOND);
        assert_eq!(clock.when(due, 2 * SECOND), None);
        assert_eq!(clock.now(9 * SECOND).nanoseconds, clock.now(2 * SECOND).nanoseconds);
        clock.thaw(9 * SECOND);
        assert_eq!(clock.when(due, 9 * SECOND), Some(28 * SECOND));
    }

    #[test]
    fn jumps_move_one_clock_each() {
        let mut clock = VirtualClock::new();
        clock.jump(SECOND, SECOND);
        clock.shift_wall(-5000);
        let now = clock.now(2 * SECOND);
        assert_eq!(now.nanoseconds, 3 * SECOND);
        assert_eq!(now.unix_milliseconds, EPOCH_MILLISECONDS + 2000 - 5000);
        clock.restart(3 * SECOND);
        assert_eq!(clock.now(4 * SECOND).nanoseconds, SECOND);
    }
}
