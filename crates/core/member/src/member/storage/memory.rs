//! The memory of the voters, and the quota that follows from it. [`crate::memory`] defines the marks.
//!
//! Each member reports the quota that its memory allows, and the smallest voter decides. That quota is a count, which
//! knows neither the allocator nor the clients. So a member whose process still gets full reports the size of its data,
//! and the quota falls to that size. Deleted data then leave free places in the process, which new data fill.

use std::collections::BTreeMap;

use plumbing::human::size;
use raft::{Membership, NodeId};
use state::State;

use crate::member::common::environment::Environment;
use crate::member::peers::Connections;
use crate::release::ONE_COPY_VERSION;
use crate::{DiaryKind, Limits, MemoryRoom, PeerMessage, Quota};

/// This member's report of its memory, and those of its peers.
pub(in crate::member) struct MemoryBudget {
    own: MemoryRoom,
    /// The size of the process at which `own.full_at_bytes` was set.
    full_held_bytes: u64,
    /// A peer's quota outlasts its connection, because the data must still fit when it returns.
    peers: BTreeMap<NodeId, MemoryRoom>,
    holds_writes: bool,
    /// Whether a voter's memory is short.
    is_short: bool,
}

/// The report of a member whose memory is neither short nor full.
fn relaxed(quota_bytes: u64) -> MemoryRoom {
    MemoryRoom { quota_bytes, is_short: false, full_at_bytes: u64::MAX }
}

impl MemoryBudget {
    pub(super) fn new(limits: &Limits) -> MemoryBudget {
        let own = relaxed(limits.memory_quota_bytes.unwrap_or(u64::MAX));
        MemoryBudget { own, full_held_bytes: 0, peers: BTreeMap::new(), holds_writes: false, is_short: false }
    }

    /// Whether this member's state must not change, until a snapshot or backup has released an old one.
    pub(in crate::member) fn holds_writes(&self) -> bool {
        self.holds_writes
    }

    /// Whether the memory of a voter is short.
    pub(in crate::member) fn is_short(&self) -> bool {
        self.is_short
    }

    /// Records the size of this process, and tells the peers if it has passed a mark.
    pub(in crate::member) fn measured(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        state: &State,
        held_bytes: u64,
        holds_writes: bool,
    ) {
        if holds_writes && !self.holds_writes {
            let line = "memory is short: writes wait on this member until its snapshot or backup is written";
            environment.diary.note(DiaryKind::Quota, line.to_owned());
        }
        self.holds_writes = holds_writes;
        if environment.options.limits.memory_quota_bytes.is_none() || state.is_dropped() {
            return;
        }

        // A mark is left only well below it, so that a size near the mark does not flood the peers.
        let limits = &environment.options.limits;
        let step = limits.memory_margin_bytes() / 4;
        let is_beyond = |mark: u64, was_beyond: bool| held_bytes + if was_beyond { step } else { 0 } > mark;
        let before = self.own;
        let was_full = before.full_at_bytes != u64::MAX;
        self.own.is_short = is_beyond(limits.short_memory_bytes(), before.is_short);
        if !is_beyond(limits.full_memory_bytes(), was_full) {
            self.own.full_at_bytes = u64::MAX;
        } else if !was_full || held_bytes > self.full_held_bytes + step {
            self.own.full_at_bytes = environment.quota.counted_bytes(state).min(before.full_at_bytes);
            self.full_held_bytes = held_bytes;
        }

        if self.own != before {
            connections.connected().iter().for_each(|peer| self.report_to(environment, connections, *peer));
        }
    }

    /// Sends this member's report to a peer that can read it.
    pub(in crate::member) fn report_to(&self, environment: &mut Environment, connections: &Connections, peer: NodeId) {
        let can_read = connections.of(peer).is_some_and(|release| release.newest >= ONE_COPY_VERSION);
        if can_read && environment.options.limits.memory_quota_bytes.is_some() {
            environment.effects.send.push((peer, PeerMessage::MemoryRoom(self.own)));
        }
    }

    pub(in crate::member) fn peer_reported(&mut self, connections: &Connections, peer: NodeId, room: MemoryRoom) {
        if connections.is_connected(peer) {
            self.peers.insert(peer, room);
        }
    }

    /// Forgets the shortage of a disconnected peer, which may never report its end.
    pub(super) fn forget(&mut self, peer: NodeId) {
        self.peers.entry(peer).and_modify(|room| *room = relaxed(room.quota_bytes));
    }

    /// Updates the quota in force. `version` is that of the feature level.
    pub(in crate::member) fn follow(&mut self, environment: &mut Environment, membership: &Membership, version: u16) {
        let voters = self.peers.iter().filter(|(id, _)| membership.is_voter(**id));
        let reports = voters.chain([(&environment.options.id, &self.own)]);
        self.is_short = reports.clone().any(|(_, room)| room.is_short);
        let least = |bytes: fn(&MemoryRoom) -> u64| {
            let rooms = reports.clone().map(|(id, room)| (bytes(room), *id));
            rooms.min().expect("this member has a report")
        };
        let (quota_bytes, smallest) = least(|room| room.quota_bytes);
        let (full_at_bytes, fullest) = least(|room| room.full_at_bytes);

        let quota = Quota::among(&environment.options.limits, quota_bytes, version).stopped_at(full_at_bytes);
        let before = std::mem::replace(&mut environment.quota, quota);
        if before == quota {
            return;
        }
        environment.status_due = true;

        let cause = if quota.hard_bytes == full_at_bytes {
            format!("the memory of {} is full", environment.diary.name(fullest))
        } else if quota.hard_bytes == quota_bytes && quota_bytes < self.own.quota_bytes {
            format!("{} has less memory", environment.diary.name(smallest))
        } else {
            return;
        };
        environment.diary.note(DiaryKind::Quota, format!("the quota is {}, because {cause}", size(quota.hard_bytes)));
    }
}
