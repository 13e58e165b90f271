//! Election and heartbeat timers, with randomized election timeouts (thesis §3.4). The *driver*, which is the caller of
//! this crate, runs them beside [`Raft`](crate::Raft).
//!
//! The caller passes the time in nanoseconds since any fixed moment, and gets [`TimerEvent`]s. The same seed and calls
//! give the same events. The model checker uses no timers, and fires any event at any moment.
//!
//! - A follower's election timer fires `election_min` to `election_max` after the leader's last message. After a lost
//!   connection to the leader, it fires within `quick_max`.
//! - After a split vote it fires within `quick_max`, and that limit doubles with each further split. One candidate wins
//!   only if the delays differ by more than the network latency, which is unknown.
//! - A leader's election timer fires every `election_min`, for CheckQuorum.
//! - The silence timer fires `election_min` after the leader's last message, and ends *leader stickiness*: the refusal
//!   to vote while a leader may be alive.
//! - A leader's heartbeat timer fires every `heartbeat`.
//!
//! A paused process must not suspect the leader. If an election or silence timer is polled more than `heartbeat` late,
//! it is postponed once by `heartbeat`. The member can then read the messages in its sockets first.
//!
//! On machines with long pauses, the driver adds an *allowance* to every election timeout ([`Timers::allow`]). The
//! short delays do not include it.

use crate::interface::effects::{Effects, TimerReset};
use crate::interface::events::Role;
use crate::interface::input::Input;

/// Timer durations in nanoseconds. Any values are accepted: the caller validates the configuration.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct TimerSettings {
    /// The interval between a leader's heartbeats.
    pub heartbeat: u64,
    /// The shortest election timeout, and the interval of CheckQuorum.
    pub election_min: u64,
    /// The longest election timeout.
    pub election_max: u64,
    /// The longest delay before a campaign, after a lost connection to the leader or a first split vote. The shortest
    /// is 0.
    pub quick_max: u64,
}

/// A timer that has fired.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum TimerEvent {
    /// See [`Input::LeaderSilent`].
    LeaderSilent,
    /// See [`Input::ElectionTimeout`].
    ElectionTimeout,
    /// See [`Input::HeartbeatTimeout`].
    HeartbeatTimeout,
}

/// The timers of one member.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Timers {
    timing: TimerSettings,
    random: u64,
    leading: bool,
    election: Deadline,
    silence: Option<Deadline>,
    heartbeat: Option<u64>,
    /// The longest delay after the next split vote.
    split_max: u64,
    /// Nanoseconds that are added to each election timeout.
    allowance: u64,
}

/// The time at which a timer fires, and whether a pause of the process has already postponed it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Deadline {
    at: u64,
    postponed: bool,
}

const MILLISECOND: u64 = 1_000_000;

impl Default for TimerSettings {
    fn default() -> Self {
        Self {
            heartbeat: 50 * MILLISECOND,
            election_min: 300 * MILLISECOND,
            election_max: 600 * MILLISECOND,
            quick_max: 10 * MILLISECOND,
        }
    }
}

impl Timers {
    /// The timers of a member that starts at `now`. Different members need different seeds.
    #[must_use]
    pub fn new(timing: TimerSettings, seed: u64, now: u64) -> Self {
        let election = Deadline { at: now, postponed: false };
        let split_max = timing.quick_max;
        let mut timers = Self {
            timing,
            random: seed,
            leading: false,
            election,
            silence: None,
            heartbeat: None,
            split_max,
            allowance: 0,
        };
        timers.rearm(TimerReset::Election, now);
        timers
    }

    /// Applies the role change and the timer reset of a drain. Call it after every drain.
    pub fn observe<P>(&mut self, effects: &Effects<P>, now: u64) {
        if let Some(soft_state) = &effects.soft_state {
            if soft_state.leader.is_some() {
                self.split_max = self.timing.quick_max;
            }
            let leads = soft_state.role == Role::Leader;
            if leads != self.leading {
                self.leading = leads;
                self.heartbeat = leads.then(|| now.saturating_add(self.timing.heartbeat));
                self.rearm(TimerReset::Election, now);
            }
        }
        if let Some(timer) = effects.timer {
            self.rearm(timer, now);
        }
    }

    /// Adds `allowance` nanoseconds to each election timeout that starts from now on.
    pub fn allow(&mut self, allowance: u64) {
        self.allowance = allowance;
    }

    /// The time at which to call [`due`](Timers::due) next.
    #[must_use]
    pub fn next(&self) -> u64 {
        let silence = self.silence.map_or(u64::MAX, |deadline| deadline.at);
        self.election.at.min(silence).min(self.heartbeat.unwrap_or(u64::MAX))
    }

    /// Takes the next event that is due at `now`. Call it until it returns `None`.
    pub fn due(&mut self, now: u64) -> Option<TimerEvent> {
        let heartbeat = self.timing.heartbeat;
        if let Some(silence) = &mut self.silence
            && silence.fires(now, heartbeat)
        {
            self.silence = None;
            return Some(TimerEvent::LeaderSilent);
        }
        if self.election.fires(now, heartbeat) {
            self.election = Deadline { at: now.saturating_add(self.election_timeout()), postponed: false };
            return Some(TimerEvent::ElectionTimeout);
        }
        if self.heartbeat.is_some_and(|at| at <= now) {
            self.heartbeat = Some(now.saturating_add(heartbeat.max(1)));
            return Some(TimerEvent::HeartbeatTimeout);
        }
        None
    }

    fn rearm(&mut self, timer: TimerReset, now: u64) {
        let wait = match timer {
            TimerReset::Election => {
                let at = now.saturating_add(self.timing.election_min).saturating_add(self.allowance);
                self.silence = (!self.leading).then_some(Deadline { at, postponed: false });
                self.election_timeout()
            }
            TimerReset::Quick => self.draw(self.timing.quick_max),
            TimerReset::Split => {
                let longest = self.timing.election_min.max(self.timing.quick_max);
                let wait = self.draw(self.split_max);
                self.split_max = self.split_max.saturating_mul(2).min(longest);
                wait
            }
        };
        self.election = Deadline { at: now.saturating_add(wait), postponed: false };
    }

    fn election_timeout(&mut self) -> u64 {
        let shortest = self.timing.election_min.max(1);
        let drawn = if self.leading { 0 } else { self.draw(self.timing.election_max.saturating_sub(shortest)) };
        shortest.saturating_add(drawn).saturating_add(self.allowance)
    }

    /// A random number up to and including `most` (SplitMix64).
    fn draw(&mut self, most: u64) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.random;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^= mixed >> 31;
        most.checked_add(1).map_or(mixed, |bound| mixed % bound)
    }
}

impl Deadline {
    /// Whether the timer fires now. A timer that is more than `grace` late is postponed once.
    fn fires(&mut self, now: u64, grace: u64) -> bool {
        if self.at > now {
            return false;
        }
        if !self.postponed && now - self.at > grace {
            *self = Deadline { at: now.saturating_add(grace), postponed: true };
            return false;
        }
        true
    }
}

impl<P> From<TimerEvent> for Input<P> {
    fn from(event: TimerEvent) -> Self {
        match event {
            TimerEvent::LeaderSilent => Input::LeaderSilent,
            TimerEvent::ElectionTimeout => Input::ElectionTimeout,
            TimerEvent::HeartbeatTimeout => Input::HeartbeatTimeout,
        }
    }
}

#[cfg(test)]
mod tests;
