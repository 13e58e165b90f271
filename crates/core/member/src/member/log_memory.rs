//! Eviction of log entries from memory. Entries that all members have on disk leave memory, except for the newest ones. Only a
//! member that loses its disk needs them again, and it gets a snapshot. The disks keep the log until a snapshot covers it.
//!
//! The leader knows how far the disks of the others are, and tells them. While a member is down or behind, the entries that it lacks
//! stay in memory.
//!
//! The only voter of an ensemble also keeps the entries behind a snapshot that it writes. That snapshot may show a memory error. The
//! voter then reads the state up to there from its disk, and no other member can give it the rest. This file may not know files.

use std::collections::VecDeque;

use raft::{Index, Input, NodeId};

use super::Member;
use crate::message::PeerMessage;
use crate::release::HELD_VERSION;

/// The log is forgotten in steps of this part of `Limits::log_memory_bytes`.
const STEP: u64 = 8;

/// Places in the log, with the bytes that follow them.
#[derive(Clone, Debug, Default)]
pub(super) struct LogMemory {
    /// Bytes of the log that were applied since this member started.
    applied_bytes: u64,
    /// Some entries, oldest first, and how many bytes were applied up to each.
    places: VecDeque<(Index, u64)>,
}

impl LogMemory {
    /// Notes an applied entry. Its place is remembered if it is a step behind the last one.
    pub(super) fn applied(&mut self, index: Index, bytes: usize, kept: u64) {
        self.applied_bytes += bytes as u64;
        let last = self.places.back().map_or(0, |(_, bytes)| *bytes);
        if self.applied_bytes >= last + (kept / STEP).max(1) {
            self.places.push_back((index, self.applied_bytes));
        }
    }

    /// The log in memory starts behind `start`.
    fn forget(&mut self, start: Index) {
        while self.places.pop_front_if(|(place, _)| *place <= start).is_some() {}
    }

    /// Takes the newest place up to `held` that `kept` bytes or more follow.
    fn pass(&mut self, held: Index, kept: u64) -> Option<Index> {
        let most = self.applied_bytes.saturating_sub(kept);
        let mut passed = None;
        while let Some((index, _)) = self.places.pop_front_if(|(index, bytes)| *index <= held && *bytes <= most) {
            passed = Some(index);
        }
        passed
    }
}

impl Member {
    /// Forgets entries that all disks hold, if this member leads, and has the other members do the same.
    pub(super) fn trim_log_memory(&mut self) {
        let kept = self.options.limits.log_memory_bytes;
        self.storage.log_memory.forget(self.raft.held_from());
        // A learner never leads, so it cannot give this member a state.
        let is_alone = self.raft.membership().all_voters().len() < 2;
        let Some(held) = self.raft.held_by_all().filter(|_| !self.integrity.repair.is_under_way()) else { return };
        let held = self.storage.snapshots.unchecked().filter(|_| is_alone).map_or(held, |last| last.min(held));
        let Some(index) = self.storage.log_memory.pass(held, kept) else { return };
        self.raft.step(Input::Forget(index));
        let understands =
            |peer: &NodeId| self.ensemble.releases.of(*peer).is_some_and(|release| release.newest >= HELD_VERSION);
        let others = self.ensemble.connected.iter().copied().filter(understands);
        self.effects.send.extend(others.map(|peer| (peer, PeerMessage::Held { index: index.0 })));
    }

    /// The leader says that the disks of all members hold the log up to `index`.
    pub(super) fn held_by_all(&mut self, from: NodeId, index: Index) {
        // During a repair, this member still has to apply its log to the state of the leader.
        if self.soft_state.leader == Some(from) && !self.integrity.repair.is_under_way() {
            self.raft.step(Input::Forget(index));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_with_enough_behind_them_are_given_once() {
        let mut memory = LogMemory::default();
        for index in 1..=20 {
            memory.applied(Index(index), 10, 25 * STEP);
        }
        // Every third entry is a step of 25 bytes.
        assert_eq!(memory.pass(Index(2), 0), None);
        assert_eq!(memory.pass(Index(10), 0), Some(Index(9)));
        assert_eq!(memory.pass(Index(20), 60), Some(Index(12)));
        assert_eq!(memory.pass(Index(20), 60), None);
        memory.forget(Index(16));
        assert_eq!(memory.places, [(Index(18), 180)]);
    }
}
