//! Process stalls, and the *allowance*: the time that they add to the election timeout.
//!
//! On an overloaded machine, a leader may be paused for longer than an election timeout. It is deposed, and soon its
//! successor is paused as well. So each member measures two kinds of stall: its own late turns, and the silence of a
//! leader whose connection stayed open. The allowance is the longest recent stall, up to `timing.election_min`, and decays
//! over time. It does not delay the election after a crash, because a broken connection starts that election.

use raft::{NodeId, SoftState, TimerSettings, Timers};

use crate::clock::MILLISECOND;
use crate::member::common::environment::Environment;
use crate::{DiaryKind, Now};

/// The allowance halves after this time, in nanoseconds.
const HALF_LIFE: u64 = 60_000 * MILLISECOND;
/// Shorter delays are skipped early, because the check runs for every message. In nanoseconds.
const STALL_MIN: u64 = 10 * MILLISECOND;
/// The number of missed heartbeats that counts as a stall.
const HEARTBEATS_MISSED: u64 = 3;

/// Stalls that this member measured.
#[derive(Clone, Debug, Default)]
pub(super) struct Stalls {
    /// The length of the longest recent stall, and the time of its measurement, in nanoseconds.
    longest: (u64, u64),
    /// The start of the latest turn, in nanoseconds.
    turn: u64,
    /// The leader, and the time of its last message.
    leader: Option<(NodeId, u64)>,
    /// The previous leader, if it is still connected, and the time of its last message.
    former: Option<(NodeId, u64)>,
    /// The allowance that was last noted in the diary, in nanoseconds.
    reported_allowance: u64,
}

impl Stalls {
    /// Records the start of a turn that was due at `deadline`. Returns its delay, in nanoseconds.
    fn turn(&mut self, now: u64, deadline: u64) -> u64 {
        let before = std::mem::replace(&mut self.turn, now);
        now.saturating_sub(deadline.max(before))
    }

    /// Records a peer's message. Returns the nanoseconds of silence before it if the peer is the current or previous
    /// leader, and otherwise 0.
    fn heard(&mut self, now: u64, from: NodeId, leader: Option<NodeId>) -> u64 {
        let silence = |one: Option<(NodeId, u64)>| one.filter(|(id, _)| *id == from).map(|(_, at)| now - at.min(now));
        let silent = silence(self.leader).max(silence(self.former)).unwrap_or(0);
        if self.former.is_some_and(|(id, _)| id == from) {
            self.former = None;
        }
        if leader == Some(from) {
            self.former = self.leader.filter(|(id, _)| *id != from).or(self.former);
            self.leader = Some((from, now));
        } else if self.leader.is_some_and(|(id, _)| id == from) {
            self.leader = None;
        }
        silent
    }

    /// Forgets a disconnected peer, whose silence is no evidence of a stall.
    pub(super) fn lost(&mut self, peer: NodeId) {
        self.leader = self.leader.filter(|(id, _)| *id != peer);
        self.former = self.former.filter(|(id, _)| *id != peer);
    }

    /// Keeps a stall as `longest`, if it spans [`HEARTBEATS_MISSED`] heartbeats and reaches the current allowance.
    fn note(&mut self, now: u64, stall: u64, timing: TimerSettings) {
        if stall >= timing.heartbeat.saturating_mul(HEARTBEATS_MISSED) && stall >= self.allowance(now, timing) {
            self.longest = (stall, now);
        }
    }

    /// The allowance of the newest turn, in milliseconds.
    pub(super) fn allowance_milliseconds(&self, timing: TimerSettings) -> u64 {
        self.allowance(self.turn, timing) / MILLISECOND
    }

    /// The current allowance, in nanoseconds.
    fn allowance(&self, now: u64, timing: TimerSettings) -> u64 {
        let (longest, at) = self.longest;
        let halvings = u32::try_from(now.saturating_sub(at) / HALF_LIFE).unwrap_or(u32::MAX);
        let left = longest.min(timing.election_min).checked_shr(halvings).unwrap_or(0);
        if left < timing.heartbeat { 0 } else { left }
    }

    /// Counts the delay of the current turn as a stall of this member.
    pub(super) fn check_own_stall(&mut self, environment: &mut Environment, timers: &mut Timers, now: Now) {
        let stall = self.turn(now.nanoseconds, timers.next());
        self.check_stall(environment, timers, now, stall, environment.options.id);
    }

    /// Counts the silence before a leader's message as a stall of that leader.
    pub(super) fn check_stall_of(
        &mut self,
        environment: &mut Environment,
        timers: &mut Timers,
        soft_state: &SoftState,
        now: Now,
        peer: NodeId,
    ) {
        let silent = self.heard(now.nanoseconds, peer, soft_state.leader);
        if silent >= STALL_MIN {
            self.check_stall(
                environment,
                timers,
                now,
                silent.saturating_sub(environment.options.pacing().heartbeat),
                peer,
            );
        }
    }

    /// Records that the member `of` stalled for `stall` nanoseconds, and updates the allowance in the timers.
    pub(super) fn check_stall(
        &mut self,
        environment: &mut Environment,
        timers: &mut Timers,
        now: Now,
        stall: u64,
        of: NodeId,
    ) {
        if stall < STALL_MIN && self.longest.0 == 0 {
            return;
        }
        let timing = environment.options.pacing();
        self.note(now.nanoseconds, stall, timing);
        let allowance = self.allowance(now.nanoseconds, timing);
        timers.allow(allowance);
        if allowance == 0 {
            self.reported_allowance = 0;
        } else if allowance > self.reported_allowance.saturating_add(self.reported_allowance / 4) {
            self.reported_allowance = allowance;
            environment.status_due = true;
            let longer = allowance / MILLISECOND;
            let stall_milliseconds = stall / MILLISECOND;
            let name = environment.diary.name(of);
            let text = format!("election timeout extended by {longer} ms: {name} paused for {stall_milliseconds} ms");
            environment.diary.note(DiaryKind::Patience, text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: NodeId = NodeId(1);
    const NEXT: NodeId = NodeId(2);

    #[test]
    fn the_allowance_follows_the_longest_stall_is_bounded_and_decays() {
        let timing = TimerSettings::default();
        let mut stalls = Stalls::default();
        let allowance = |stalls: &Stalls, now| stalls.allowance(now, timing) / MILLISECOND;
        stalls.note(0, 2 * timing.heartbeat, timing);
        assert_eq!(allowance(&stalls, 0), 0, "two missed heartbeats are no stall");
        stalls.note(0, 280 * MILLISECOND, timing);
        stalls.note(1, 200 * MILLISECOND, timing);
        assert_eq!(allowance(&stalls, 2), 280);
        assert_eq!(allowance(&stalls, HALF_LIFE), 140);
        assert_eq!(allowance(&stalls, 4 * HALF_LIFE), 0, "an allowance below one heartbeat is dropped");
        stalls.note(0, u64::MAX, timing);
        assert_eq!(allowance(&stalls, 0), timing.election_min / MILLISECOND);
        assert_eq!(allowance(&stalls, u64::MAX), 0);
    }

    #[test]
    fn only_the_silence_of_a_connected_leader_counts() {
        let mut stalls = Stalls::default();
        assert_eq!(stalls.heard(10, LEADER, Some(LEADER)), 0);
        assert_eq!(stalls.heard(11, NEXT, Some(LEADER)), 0);
        assert_eq!(stalls.heard(60, LEADER, Some(LEADER)), 50);
        // The leader is deposed during its stall, and then resumes.
        assert_eq!(stalls.heard(700, NEXT, Some(NEXT)), 0);
        assert_eq!(stalls.heard(900, LEADER, Some(NEXT)), 840);
        assert_eq!(stalls.heard(5_000, LEADER, Some(NEXT)), 0, "a former leader sends no heartbeats");
        stalls.lost(NEXT);
        assert_eq!(stalls.heard(9_000, NEXT, Some(NEXT)), 0, "the peer may have restarted");
    }
}
