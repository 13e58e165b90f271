//! The member's time. The caller passes it in with every event, and the member never reads a clock.

/// The current time. The shell reads it once per turn, or the simulator supplies it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Monotonic nanoseconds since an arbitrary start. Used for timeouts, deadlines and leases.
    pub nanoseconds: u64,
    /// Wall-clock milliseconds since 1970. Written into rows and shown to people. It decides only the first revision
    /// after a restore.
    pub unix_milliseconds: u64,
}

/// Nanoseconds in a millisecond.
pub(crate) const MILLISECOND: u64 = 1_000_000;

/// A clock that stops while this member's process is paused.
///
/// Leases expire by this clock. If the process was stopped or starved for ten seconds, the keepalives of that time are
/// still unread in its sockets, so their leases must not expire. One advance therefore counts at most
/// [`AwakeClock::STEP`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AwakeClock {
    /// The running time so far, in nanoseconds.
    awake: u64,
    /// The monotonic time of the last advance, in nanoseconds.
    last: u64,
}

impl AwakeClock {
    /// The longest gap between two advances that counts in full, in nanoseconds. Callers advance the clock twice as
    /// often ([`look_again_at`](Self::look_again_at)), so a longer gap means that the process was paused.
    const STEP: u64 = 250 * MILLISECOND;

    /// Moves on to `now` and returns the nanoseconds this member has been awake so far.
    pub(crate) fn advance(&mut self, now: Now) -> u64 {
        let elapsed = now.nanoseconds.saturating_sub(self.last);
        self.last = self.last.max(now.nanoseconds);
        self.awake += elapsed.min(Self::STEP);
        self.awake
    }

    /// The deadline for the next advance, in monotonic nanoseconds. Meeting it ensures that all running time counts.
    pub(crate) fn look_again_at(&self) -> u64 {
        self.last.saturating_add(Self::STEP / 2)
    }

    /// The nanoseconds this member had been awake at the last [`advance`](Self::advance).
    pub(crate) fn awake(&self) -> u64 {
        self.awake
    }
}
