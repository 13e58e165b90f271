//! Election and heartbeat timers, with randomized election timeouts (thesis §3.4). Outside of the core, and the only file here that
//! knows of time at all.
//!
//! A `u64` of nanoseconds since any fixed moment goes in, [`TimerEvent`]s come out. No clock is read and no system
//! randomness is used: the same seed and the same calls give the same edges, in production as in simulation.
//! The model checker does without a timer and fires any edge at any moment.
//!
//! What the timers mean:
//! - a follower's election timer runs `election_min` to `election_max` at random, from the last word of a
//!   leader; with evidence of the leader's death, 0 to `quick_max`;
//! - a candidate's that split the vote runs 0 to `quick_max` as well, and up to twice as long each time that this happens
//!   again before a leader is heard. For one of two to win, their delays must differ by more than a message takes from one
//!   to the other, and nobody here knows how long that is;
//! - a leader's runs exactly `election_min`: it is its time to ask itself for a majority;
//! - the silence timer runs `election_min` from the last word of a leader;
//! - heartbeats come every `heartbeat` while leading.
//!
//! A member that was paused must not blame the leader: if the timer is asked later than `heartbeat` after an
//! election or silence edge was due, it was this process that stood still. Then the edge waits once more for
//! one `heartbeat`, so that what lies in the sockets is heard first.
//!
//! Where members stand still for longer than an election timeout, every election timeout is longer by an *allowance*
//! ([`Timers::allow`]). Elections on evidence do not wait for it.

use crate::interface::effects::{Effects, TimerReset};
use crate::interface::events::Role;
use crate::interface::input::Input;

/// How long things take, in nanoseconds. Nothing is required of the values; which are foolish, whoever reads them from a
/// configuration says.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct TimerSettings {
    /// Between two heartbeats of a leader.
    pub heartbeat: u64,
    /// The shortest election timeout; also a leader's time to hear from a majority.
    pub election_min: u64,
    /// The longest election timeout.
    pub election_max: u64,
    /// The longest delay before an election on evidence, and after a first split vote. The shortest is 0.
    pub quick_max: u64,
}

/// A moment that matters to the core.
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
    /// How much longer than `timing` says an election timeout is.
    allowance: u64,
}

/// When an edge is due, and whether it was put off once because the process stood still.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Deadline {
    at: u64,
    put_off: bool,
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
        let election = Deadline { at: now, put_off: false };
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

    /// Takes note of what one drain said about role and timer. Call it with every drain, at its time.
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

    /// From now on every election timeout that begins is so much longer than the timing says, in nanoseconds.
    pub fn allow(&mut self, allowance: u64) {
        self.allowance = allowance;
    }

    /// When [`due`](Timers::due) wants to be asked next.
    #[must_use]
    pub fn next(&self) -> u64 {
        let silence = self.silence.map_or(u64::MAX, |deadline| deadline.at);
        self.election.at.min(silence).min(self.heartbeat.unwrap_or(u64::MAX))
    }

    /// The next edge that is due at `now`, if any. Ask again until there is none.
    pub fn due(&mut self, now: u64) -> Option<TimerEvent> {
        let heartbeat = self.timing.heartbeat;
        if let Some(silence) = &mut self.silence
            && silence.fires(now, heartbeat)
        {
            self.silence = None;
            return Some(TimerEvent::LeaderSilent);
        }
        if self.election.fires(now, heartbeat) {
            self.election = Deadline { at: now.saturating_add(self.election_timeout()), put_off: false };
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
                self.silence = (!self.leading).then_some(Deadline { at, put_off: false });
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
        self.election = Deadline { at: now.saturating_add(wait), put_off: false };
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
    /// Whether the edge is due; if this process stood still meanwhile, it is put off once.
    fn fires(&mut self, now: u64, grace: u64) -> bool {
        if self.at > now {
            return false;
        }
        if !self.put_off && now - self.at > grace {
            *self = Deadline { at: now.saturating_add(grace), put_off: true };
            return false;
        }
        true
    }
}

impl<P> From<TimerEvent> for Input<P> {
    fn from(edge: TimerEvent) -> Self {
        match edge {
            TimerEvent::LeaderSilent => Input::LeaderSilent,
            TimerEvent::ElectionTimeout => Input::ElectionTimeout,
            TimerEvent::HeartbeatTimeout => Input::HeartbeatTimeout,
        }
    }
}

#[cfg(test)]
mod tests;
