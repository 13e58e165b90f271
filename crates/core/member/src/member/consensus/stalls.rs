//! Process stalls, and the *allowance*: the time that they add to the election timeout.
//!
//! On an overloaded machine, a leader may be paused for longer than an election timeout. It is deposed, and soon its
//! successor is paused as well. So each member measures two kinds of stall: its own late turns, and the silence of a
//! leader whose connection stayed open. The allowance is the longest recent stall, up to `timing.election_min`, and decays
//! over time. It does not delay the election after a crash, because a broken connection starts that election.

use raft::{NodeId, SoftState, Timers};

use crate::clock::{Duration, Monotonic, Timeouts};
use crate::member::common::environment::Environment;
use crate::{DiaryKind, Now};

/// The allowance halves after this time.
const HALF_LIFE: Duration = Duration::from_secs(60);
/// Shorter delays are skipped early, because the check runs for every message.
const STALL_MIN: Duration = Duration::from_millis(10);
/// The number of missed heartbeats that counts as a stall.
const HEARTBEATS_MISSED: u64 = 3;

/// Stalls that this member measured.
#[derive(Clone, Debug, Default)]
pub(super) struct Stalls {
    /// The longest recent stall.
    longest: Stall,
    /// The start of the latest turn.
    turn: Monotonic,
    leader: Option<LastMessage>,
    /// From the previous leader, if it is still connected.
    former: Option<LastMessage>,
    /// The allowance that was last noted in the diary.
    reported_allowance: Duration,
}

#[derive(Clone, Copy, Debug, Default)]
struct Stall {
    length: Duration,
    measured_at: Monotonic,
}

#[derive(Clone, Copy, Debug)]
struct LastMessage {
    from: NodeId,
    at: Monotonic,
}

impl Stalls {
    /// Records the start of a turn that was due at `deadline`. Returns its delay.
    fn turn(&mut self, now: Monotonic, deadline: Monotonic) -> Duration {
        let before = std::mem::replace(&mut self.turn, now);
        now.since(deadline.max(before))
    }

    /// Records a peer's message. Returns the silence before it if the peer is the current or previous
    /// leader, and otherwise zero.
    fn heard(&mut self, now: Monotonic, from: NodeId, leader: Option<NodeId>) -> Duration {
        let silence = |last: Option<LastMessage>| last.filter(|last| last.from == from).map(|last| now.since(last.at));
        let silent = silence(self.leader).max(silence(self.former)).unwrap_or_default();
        if self.former.is_some_and(|last| last.from == from) {
            self.former = None;
        }
        if leader == Some(from) {
            self.former = self.leader.filter(|last| last.from != from).or(self.former);
            self.leader = Some(LastMessage { from, at: now });
        } else if self.leader.is_some_and(|last| last.from == from) {
            self.leader = None;
        }
        silent
    }

    /// Forgets a disconnected peer, whose silence is no evidence of a stall.
    pub(super) fn lost(&mut self, peer: NodeId) {
        self.leader = self.leader.filter(|last| last.from != peer);
        self.former = self.former.filter(|last| last.from != peer);
    }

    /// Keeps a stall as `longest`, if it spans [`HEARTBEATS_MISSED`] heartbeats and reaches the current allowance.
    fn note(&mut self, now: Monotonic, stall: Duration, timing: Timeouts) {
        if stall >= timing.heartbeat.saturating_mul(HEARTBEATS_MISSED) && stall >= self.allowance(now, timing) {
            self.longest = Stall { length: stall, measured_at: now };
        }
    }

    /// The allowance of the newest turn, in milliseconds.
    pub(super) fn allowance_milliseconds(&self, timing: Timeouts) -> u64 {
        self.allowance(self.turn, timing).as_millis()
    }

    /// The current allowance.
    fn allowance(&self, now: Monotonic, timing: Timeouts) -> Duration {
        let Stall { length, measured_at } = self.longest;
        let halvings = u32::try_from(now.since(measured_at) / HALF_LIFE).unwrap_or(u32::MAX);
        let left = Duration::from_nanos(length.min(timing.election_min).as_nanos().checked_shr(halvings).unwrap_or(0));
        if left < timing.heartbeat { Duration::ZERO } else { left }
    }

    /// Counts the delay of the current turn as a stall of this member.
    pub(super) fn check_own_stall(&mut self, environment: &mut Environment, timers: &mut Timers, now: Now) {
        let stall = self.turn(now.monotonic(), Monotonic::from_nanos(timers.next()));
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
        let silent = self.heard(now.monotonic(), peer, soft_state.leader);
        if silent >= STALL_MIN {
            self.check_stall(
                environment,
                timers,
                now,
                silent.saturating_sub(environment.options.timeouts().heartbeat),
                peer,
            );
        }
    }

    /// Records that the member `of` stalled for `stall`, and updates the allowance in the timers.
    pub(super) fn check_stall(
        &mut self,
        environment: &mut Environment,
        timers: &mut Timers,
        now: Now,
        stall: Duration,
        of: NodeId,
    ) {
        if stall < STALL_MIN && self.longest.length == Duration::ZERO {
            return;
        }

        let timing = environment.options.timeouts();
        self.note(now.monotonic(), stall, timing);
        let allowance = self.allowance(now.monotonic(), timing);
        timers.allow(allowance.as_nanos());

        if allowance == Duration::ZERO {
            self.reported_allowance = Duration::ZERO;
        } else if allowance > self.reported_allowance.saturating_add(self.reported_allowance / 4) {
            self.reported_allowance = allowance;
            environment.status_due = true;
            let longer = allowance.as_millis();
            let stall_milliseconds = stall.as_millis();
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
        let timing = Timeouts {
            heartbeat: Duration::from_millis(50),
            election_min: Duration::from_millis(500),
            election_max: Duration::from_millis(1_000),
        };
        let start = Monotonic::START;
        let mut stalls = Stalls::default();
        let allowance = |stalls: &Stalls, now| stalls.allowance(now, timing).as_millis();
        stalls.note(start, timing.heartbeat * 2, timing);
        assert_eq!(allowance(&stalls, start), 0, "two missed heartbeats are no stall");
        stalls.note(start, Duration::from_millis(280), timing);
        stalls.note(Monotonic::from_millis(1), Duration::from_millis(200), timing);
        assert_eq!(allowance(&stalls, Monotonic::from_millis(2)), 280);
        assert_eq!(allowance(&stalls, start + HALF_LIFE), 140);
        assert_eq!(allowance(&stalls, start + HALF_LIFE * 4), 0, "an allowance below one heartbeat is dropped");
        stalls.note(start, Duration::MAX, timing);
        assert_eq!(allowance(&stalls, start), timing.election_min.as_millis());
        assert_eq!(allowance(&stalls, Monotonic::NEVER), 0);
    }

    #[test]
    fn only_the_silence_of_a_connected_leader_counts() {
        let mut stalls = Stalls::default();
        assert_eq!(stalls.heard(Monotonic::from_millis(10), LEADER, Some(LEADER)).as_millis(), 0);
        assert_eq!(stalls.heard(Monotonic::from_millis(11), NEXT, Some(LEADER)).as_millis(), 0);
        assert_eq!(stalls.heard(Monotonic::from_millis(60), LEADER, Some(LEADER)).as_millis(), 50);
        // The leader is deposed during its stall, and then resumes.
        assert_eq!(stalls.heard(Monotonic::from_millis(700), NEXT, Some(NEXT)).as_millis(), 0);
        assert_eq!(stalls.heard(Monotonic::from_millis(900), LEADER, Some(NEXT)).as_millis(), 840);
        assert_eq!(
            stalls.heard(Monotonic::from_millis(5_000), LEADER, Some(NEXT)).as_millis(),
            0,
            "a former leader sends no heartbeats"
        );
        stalls.lost(NEXT);
        assert_eq!(
            stalls.heard(Monotonic::from_millis(9_000), NEXT, Some(NEXT)).as_millis(),
            0,
            "the peer may have restarted"
        );
    }
}
