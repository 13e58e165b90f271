//! The member's time. The caller passes it in with every event, and the member never reads a clock.
//!
//! Each clock has its own type of [`Instant`], so times of two clocks cannot be compared or swapped. Only a [`Duration`]
//! passes from one clock to another.

use std::marker::PhantomData;
use std::ops::{Add, AddAssign, Div, Mul, Sub};

/// The current time. The shell reads it once per turn, or the simulator supplies it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Monotonic nanoseconds since an arbitrary start. Used for timeouts, deadlines and leases.
    pub nanoseconds: u64,
    /// Wall-clock milliseconds since 1970. Written into rows and shown to people. It decides only the first revision
    /// after a restore, and the [fixed ends](crate::Protocol::fixed_end) of leases.
    pub unix_milliseconds: u64,
    /// The microseconds of the wall clock beyond those milliseconds.
    pub microseconds: u16,
}

impl Now {
    pub(crate) fn monotonic(self) -> Monotonic {
        Monotonic::from_nanos(self.nanoseconds)
    }

    /// The wall clock in microseconds, but later than `previous`. A clock that was set back by over a second starts anew.
    pub(crate) fn unix_microseconds_after(self, previous: u64) -> u64 {
        let now = self.unix_milliseconds.saturating_mul(1000).saturating_add(self.microseconds.into());
        if now <= previous && previous - now < 1_000_000 { previous.saturating_add(1) } else { now }
    }
}

/// A time of the shell's monotonic clock, which goes on while this process is paused.
pub(crate) type Monotonic = Instant<clocks::Monotonic>;

/// A time of the [`AwakeClock`].
pub(crate) type Awake = Instant<clocks::Awake>;

/// A time of the clock that runs only while this member observes a leader. Leases age by it.
pub(crate) type Led = Instant<clocks::Led>;

pub(crate) mod clocks {
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
    pub(crate) struct Monotonic;

    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
    pub(crate) struct Awake;

    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
    pub(crate) struct Led;
}

/// A time of one clock. The default is that clock's start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Instant<Clock>(u64, PhantomData<Clock>);

impl<Clock: Copy> Instant<Clock> {
    pub(crate) const START: Self = Self::from_nanos(0);
    /// The deadline of something that is never due.
    pub(crate) const NEVER: Self = Self::from_nanos(u64::MAX);

    pub(crate) const fn from_nanos(nanoseconds: u64) -> Self {
        Instant(nanoseconds, PhantomData)
    }

    #[cfg(test)]
    pub(crate) const fn from_millis(milliseconds: u64) -> Self {
        Self::from_nanos(Duration::from_millis(milliseconds).0)
    }

    pub(crate) fn as_nanos(self) -> u64 {
        self.0
    }

    /// The time since `earlier`, or zero if that is later.
    pub(crate) fn since(self, earlier: Self) -> Duration {
        Duration(self.0.saturating_sub(earlier.0))
    }

    pub(crate) fn saturating_add(self, duration: Duration) -> Self {
        Self::from_nanos(self.0.saturating_add(duration.0))
    }
}

impl<Clock: Copy> Add<Duration> for Instant<Clock> {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self::from_nanos(self.0 + duration.0)
    }
}

impl<Clock> AddAssign<Duration> for Instant<Clock> {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration.0;
    }
}

impl<Clock> Sub for Instant<Clock> {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        Duration(self.0 - earlier.0)
    }
}

/// A length of time. It has half the size of the standard library's type, which counts with a million leases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Duration(u64);

const NANOSECONDS_PER_MILLISECOND: u64 = 1_000_000;

impl Duration {
    pub(crate) const ZERO: Duration = Duration(0);
    pub(crate) const MAX: Duration = Duration(u64::MAX);

    pub(crate) const fn from_nanos(nanoseconds: u64) -> Duration {
        Duration(nanoseconds)
    }

    /// Saturates, because a client can ask for any TTL.
    pub(crate) const fn from_millis(milliseconds: u64) -> Duration {
        Duration(milliseconds.saturating_mul(NANOSECONDS_PER_MILLISECOND))
    }

    pub(crate) const fn from_secs(seconds: u64) -> Duration {
        Duration::from_millis(seconds * 1_000)
    }

    pub(crate) const fn as_nanos(self) -> u64 {
        self.0
    }

    /// Rounds down.
    pub(crate) const fn as_millis(self) -> u64 {
        self.0 / NANOSECONDS_PER_MILLISECOND
    }

    pub(crate) const fn saturating_add(self, other: Duration) -> Duration {
        Duration(self.0.saturating_add(other.0))
    }

    pub(crate) fn saturating_sub(self, other: Duration) -> Duration {
        Duration(self.0.saturating_sub(other.0))
    }

    pub(crate) const fn saturating_mul(self, factor: u64) -> Duration {
        Duration(self.0.saturating_mul(factor))
    }
}

impl From<std::time::Duration> for Duration {
    fn from(duration: std::time::Duration) -> Duration {
        u64::try_from(duration.as_nanos()).map_or(Duration::MAX, Duration)
    }
}

impl Add for Duration {
    type Output = Duration;

    fn add(self, other: Duration) -> Duration {
        Duration(self.0 + other.0)
    }
}

impl AddAssign for Duration {
    fn add_assign(&mut self, other: Duration) {
        self.0 += other.0;
    }
}

impl Mul<u64> for Duration {
    type Output = Duration;

    fn mul(self, factor: u64) -> Duration {
        Duration(self.0 * factor)
    }
}

impl Div<u64> for Duration {
    type Output = Duration;

    fn div(self, divisor: u64) -> Duration {
        Duration(self.0 / divisor)
    }
}

impl Div for Duration {
    type Output = u64;

    fn div(self, divisor: Duration) -> u64 {
        self.0 / divisor.0
    }
}

/// Raft's timeouts, from the member's options.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timeouts {
    pub(crate) heartbeat: Duration,
    pub(crate) election_min: Duration,
    pub(crate) election_max: Duration,
}

/// A clock that stops while this member's process is paused.
///
/// Leases expire by this clock. If the process was stopped or starved for ten seconds, the keepalives of that time are
/// still unread in its sockets, so their leases must not expire. One advance therefore counts at most
/// [`AwakeClock::STEP`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AwakeClock {
    awake: Awake,
    /// The time of the last advance.
    last: Monotonic,
}

impl AwakeClock {
    /// The longest gap between two advances that counts in full. Callers advance the clock twice as often
    /// ([`look_again_at`](Self::look_again_at)), so a longer gap means that the process was paused.
    const STEP: Duration = Duration::from_millis(250);

    /// Moves on to `now`, and returns this clock's time.
    pub(crate) fn advance(&mut self, now: Now) -> Awake {
        let elapsed = now.monotonic().since(self.last);
        self.last = self.last.max(now.monotonic());
        self.awake += elapsed.min(Self::STEP);
        self.awake
    }

    /// The deadline for the next advance. Meeting it ensures that all running time counts.
    pub(crate) fn look_again_at(&self) -> Monotonic {
        self.last.saturating_add(Self::STEP / 2)
    }

    /// The time at the last [`advance`](Self::advance).
    pub(crate) fn awake(&self) -> Awake {
        self.awake
    }
}
