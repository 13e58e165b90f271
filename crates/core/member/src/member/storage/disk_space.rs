//! Operation of a member with a full disk. Its log goes on in segments that were kept for that time; they are for what makes room
//! again.
//!
//! - A leader hands leadership to a member whose disk has room. Nobody hands it to one that is short for its priority, and
//!   who is short lets others campaign first. If all are short, the leader stays.
//! - A leader refuses what makes the state grow while its own disk is full, or while those whose disks have room are no
//!   majority: what it takes would come out of reserves. Deletions, compaction and ends of leases go on; once half of the
//!   reserve is gone only what makes the state smaller does, or puts nothing.
//! - The leader gives up nearly all history while a voter's disk is full: see `disk_budget`.
//! - It writes a snapshot, and lets all of the log go that it covers: at once, again a while after one that failed, and
//!   again when the state got smaller, for the file then is smaller than the one before.
//! - When the reserve is used up the log waits (see the log writer in `conclave-node`): the member acknowledges nothing, and goes on from
//!   there when there is room.
//!
//! Nothing has to be told to it when there is room again. It may not know files.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use raft::{Membership, NodeId};

use crate::clock::MILLISECOND;
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::common::event::DiskShortage;
use crate::member::common::quorum::is_majority;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::message::DiskSpace;
use crate::{DiaryKind, Now, PeerMessage, ShortageStatus};

/// The state is written down anew when it got smaller by one part in so many.
const SHRUNK_BY: u64 = 8;
/// One in so many election timeouts a member whose disk is full campaigns after all: the others may not be able to win.
const CAMPAIGN_AT: u32 = 3;

/// What stands against a request that would take of the last room there is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::member) struct LowSpace {
    pub(in crate::member) bytes_left: u64,
    pub(in crate::member) reserve_bytes: u64,
}

impl LowSpace {
    /// Whether so little is left that it is for what makes the state smaller alone.
    pub(in crate::member) fn is_strict(self) -> bool {
        self.bytes_left < self.reserve_bytes / 2
    }
}

/// Whose disks are full, as far as this member knows.
#[derive(Clone, Debug, Default)]
pub(in crate::member) struct Space {
    own: Option<DiskShortage>,
    /// Since when it is, in nanoseconds, and in wall-clock milliseconds since 1970.
    since: (u64, u64),
    /// What members with whom there is a connection have said of themselves.
    peers: BTreeMap<NodeId, DiskSpace>,
    /// When leadership is handed on next.
    hand_over_at: u64,
    /// How large the state was that was written down last.
    saved_bytes: u64,
    /// Election timeouts that it let pass.
    passed: u32,
}

impl Space {
    pub(in crate::member) fn is_short(&self) -> bool {
        self.own.is_some()
    }

    /// Whether the disk of this member or of a voter is full.
    pub(super) fn is_any_voter_short(&self, membership: &Membership) -> bool {
        self.is_short() || self.peers.keys().any(|id| membership.is_voter(*id))
    }

    /// For people.
    pub(in crate::member) fn status(&self) -> Option<ShortageStatus> {
        self.own.as_ref().map(|own| ShortageStatus {
            since_unix_milliseconds: self.since.1,
            bytes_left: own.bytes_left,
            reserve_bytes: own.reserve_bytes,
            waits: own.waits,
            why: own.why.clone(),
        })
    }

    fn own_room(&self) -> Option<DiskSpace> {
        self.own.as_ref().map(|&DiskShortage { bytes_left, reserve_bytes, waits, .. }| DiskSpace {
            bytes_left,
            reserve_bytes,
            waits,
        })
    }

    /// What the log says of its disk.
    ///
    /// Returns whether a shortage has just begun.
    #[must_use]
    pub(super) fn disk_short(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        machine: &StateMachine,
        now: Now,
        shortage: Option<DiskShortage>,
    ) -> bool {
        let before = std::mem::replace(&mut self.own, shortage);
        match (&before, &self.own) {
            (None, None) => return false,
            (None, Some(own)) => {
                let DiskShortage { bytes_left, reserve_bytes, why, .. } = own;
                let line = format!(
                    "disk full ({why}): the log uses its reserve, {bytes_left} of {reserve_bytes} bytes are left. As leader it \
                     refuses writes that add data"
                );
                environment.diary.note(DiaryKind::Space, line);
                self.since = (now.nanoseconds, now.unix_milliseconds);
                self.saved_bytes = bytes_to_save(machine);
            }
            (Some(_), None) => {
                let took = now.nanoseconds.saturating_sub(self.since.0) / MILLISECOND;
                let line = format!("disk has space again after {took} ms: writes resume");
                environment.diary.note(DiaryKind::Space, line);
                self.passed = 0;
            }
            (Some(_), Some(_)) => {}
        }
        let waits = |shortage: &Option<DiskShortage>| shortage.as_ref().is_some_and(|short| short.waits);
        let line = match (waits(&before), waits(&self.own)) {
            (false, true) => Some("disk full and reserve used up: writes wait for space"),
            (true, false) => Some("waiting writes are done"),
            _ => None,
        };
        if let Some(line) = line {
            environment.diary.note(DiaryKind::Space, line.into());
        }
        environment.status_due = true;
        let room = self.own_room();
        let to_all = connections.connected().iter().map(|&peer| (peer, PeerMessage::Space { room }));
        environment.effects.send.extend(to_all);
        before.is_none()
    }

    /// A member says that its disk is full, or is not any more.
    ///
    /// Returns whether the peer's disk has changed between full and not full.
    #[must_use]
    pub(in crate::member) fn peer_short(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        peer: NodeId,
        room: Option<DiskSpace>,
    ) -> bool {
        if !connections.is_connected(peer) {
            return false;
        }
        environment.status_due = true;
        let is_short = room.is_some();
        let was_short = match room {
            Some(room) => self.peers.insert(peer, room).is_some(),
            None => self.peers.remove(&peer).is_some(),
        };
        is_short != was_short
    }

    /// The peers that report a full disk.
    pub(in crate::member) fn short_peers(&self) -> impl Iterator<Item = &NodeId> {
        self.peers.keys()
    }

    /// There is a connection to this peer: it does not know yet.
    pub(in crate::member) fn send_disk_space(&self, environment: &mut Environment, peer: NodeId) {
        if let Some(room) = self.own_room() {
            environment.effects.send.push((peer, PeerMessage::Space { room: Some(room) }));
        }
    }

    /// Drops a peer's report. Returns whether its disk was full.
    pub(super) fn forget(&mut self, peer: NodeId) -> bool {
        self.peers.remove(&peer).is_some()
    }

    /// Whether the state has shrunk enough for a new snapshot to free space.
    pub(super) fn has_shrunk(&self, machine: &StateMachine) -> bool {
        bytes_to_save(machine) < self.saved_bytes - self.saved_bytes / SHRUNK_BY
    }

    /// Records the size of the state that the next snapshot holds.
    pub(super) fn note_saved(&mut self, machine: &StateMachine) {
        self.saved_bytes = bytes_to_save(machine);
    }

    /// Hands leadership to whoever has room and is the furthest of those.
    pub(in crate::member) fn leave_leading_to_others(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        now: Now,
    ) {
        assert!(self.is_short(), "only a full disk causes this transfer");
        if now.nanoseconds < self.hand_over_at {
            return;
        }
        let status = consensus.raft().status();
        let Some(leading) = status.leading.filter(|leading| leading.transfer.is_none()) else { return };
        let peers =
            leading.peers.iter().filter(|(id, peer)| peer.heard && self.has_room(environment, connections, **id));
        let voters = peers.filter(|(id, _)| status.membership.voters.contains(id));
        let Some(successor) = voters.max_by_key(|(id, peer)| (peer.matched, Reverse(**id))).map(|(&id, _)| id) else {
            return;
        };
        // A hand-over that comes to nothing holds requests up for an election timeout.
        let pause = environment.options.pacing().election_max.saturating_mul(4);
        self.hand_over_at = now.nanoseconds.saturating_add(pause);
        let line =
            format!("transfers leadership to {}, because its own disk is full", environment.diary.name(successor));
        environment.diary.note(DiaryKind::Space, line);
        consensus.transfer_leadership(Some(successor));
    }

    /// Whether this member, whose disk is full, lets an election timeout pass, so that one with room comes before it.
    pub(in crate::member) fn lets_others_campaign(
        &mut self,
        environment: &Environment,
        consensus: &Consensus,
        connections: &Connections,
    ) -> bool {
        let others = consensus
            .raft()
            .membership()
            .all_voters()
            .into_iter()
            .any(|id| self.has_room(environment, connections, id));
        if !self.is_short() || !others {
            return false;
        }
        self.passed += 1;
        !self.passed.is_multiple_of(CAMPAIGN_AT)
    }

    /// What stands against growth, if anything does.
    pub(in crate::member) fn scarce(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        connections: &Connections,
    ) -> Option<LowSpace> {
        let own = self.own_room();
        let membership = consensus.raft().membership();
        let of_others = self.peers.iter().filter(|(id, _)| membership.is_voter(**id)).map(|(_, room)| *room);
        let least = own.into_iter().chain(of_others).min_by_key(|room| room.bytes_left)?;
        if own.is_none() && is_majority(membership, |id| self.has_room(environment, connections, id)) {
            return None;
        }
        Some(LowSpace { bytes_left: least.bytes_left, reserve_bytes: least.reserve_bytes })
    }

    /// Whether a majority can make entries durable, as far as this member knows.
    pub(in crate::member) fn disks_can_commit(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        is_stalled: impl Fn(NodeId) -> bool,
    ) -> bool {
        let own = self.own_room();
        let waits = |id: NodeId| {
            let room = if id == environment.options.id { own } else { self.peers.get(&id).copied() };
            room.is_some_and(|room| room.waits)
        };
        is_majority(consensus.raft().membership(), |id| !waits(id) && !is_stalled(id))
    }

    /// Whether this peer said that its disk is full.
    pub(in crate::member) fn is_peer_short(&self, environment: &Environment, id: NodeId) -> bool {
        if id == environment.options.id { self.is_short() } else { self.peers.contains_key(&id) }
    }

    /// Whether this member can be counted on to take what comes.
    pub(super) fn has_room(&self, environment: &Environment, connections: &Connections, id: NodeId) -> bool {
        let there = id == environment.options.id || connections.is_connected(id);
        there && !self.is_peer_short(environment, id)
    }
}

fn bytes_to_save(machine: &StateMachine) -> u64 {
    let state = machine.state();
    let history: u64 = state.histories().map(|history| history.bytes() + history.bytes_at_point()).sum();
    state.bytes() + history + state.decision_bytes()
}
