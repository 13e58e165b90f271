//! Time as the member sees it: handed in with every event, never read.

/// The present, read once per turn by the shell (or made up by the simulator).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// Monotonic nanoseconds since an arbitrary start. Judges silence, deadlines and leases.
    pub nanoseconds: u64,
    /// Wall-clock milliseconds since 1970. Written into rows and shown to people. It decides only the first revision after a restore.
    pub unix_milliseconds: u64,
}

/// Nanoseconds in a millisecond.
pub(crate) const MILLISECOND: u64 = 1_000_000;

/// A clock that stands still while this member does.
///
/// Leases are judged by it: if the process was stopped or starved for ten seconds, the keepalives of those ten
/// seconds lie unread in its sockets, and nobody may be expired for them. So one step of the clock never
/// counts more than [`AwakeClock::STEP`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct AwakeClock {
    awake: u64,
    last: u64,
}

impl AwakeClock {
    /// The longest silence between two turns that still counts as being awake. Whoever goes by this clock looks at it
    /// twice as often ([`look_again_at`](Self::look_again_at)), so a longer one means that the member itself was not
    /// running.
    const STEP: u64 = 250 * MILLISECOND;

    /// Moves on to `now` and returns the nanoseconds this member has been awake so far.
    pub(crate) fn advance(&mut self, now: Now) -> u64 {
        let elapsed = now.nanoseconds.saturating_sub(self.last);
        self.last = self.last.max(now.nanoseconds);
        self.awake += elapsed.min(Self::STEP);
        self.awake
    }

    /// When to look again, in nanoseconds, so that no time awake is lost.
    pub(crate) fn look_again_at(&self) -> u64 {
        self.last.saturating_add(Self::STEP / 2)
    }

    /// The nanoseconds this member had been awake at the last [`advance`](Self::advance).
    pub(crate) fn awake(&self) -> u64 {
        self.awake
    }
}
