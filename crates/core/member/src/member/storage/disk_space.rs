//! Operation with a full disk.
//!
//! A member is *short* if its disk is full, or has room only for the next snapshot. Its log continues in the
//! *reserve*: preallocated segments for the writes that free space.
//!
//! - A short leader transfers the leadership to a voter with free space, if there is one. A short member lets the
//!   others campaign first, and its priority brings it no leadership.
//! - The leader refuses requests that grow the state while it is short, or while the voters with free space are no
//!   majority. Deletions, compactions and lease expiry continue. Below half of the reserve, a request must shrink the
//!   state or put nothing.
//! - The leader discards nearly all history while a voter is short: see `disk_budget`.
//! - A short member writes a snapshot at once, and compacts the whole log that the snapshot covers. It repeats that
//!   after a failure, and whenever the state has shrunk enough for a smaller file.
//! - When the reserve is used up, the log writer in `conclave-node` waits, and the member acknowledges no entry.
//!
//! The member resumes without an operator when the disk has space again.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use raft::{Membership, NodeId};

use crate::clock::Monotonic;
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::member::common::event::DiskShortage;
use crate::member::common::quorum::is_majority;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::message::DiskSpace;
use crate::{DiaryKind, Now, PeerMessage, ShortageStatus};

/// A new snapshot is due when the state has shrunk by its size divided by this number.
const SHRUNK_BY: u64 = 8;
/// A short member still campaigns once in this number of election timeouts, because the others may be unable to win.
const CAMPAIGN_EVERY: u32 = 3;

/// A shortage for which the leader refuses growth. It describes the short member with the least reserve left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::member) struct LowSpace {
    pub(in crate::member) bytes_left: u64,
    pub(in crate::member) reserve_bytes: u64,
}

impl LowSpace {
    /// Whether less than half of the reserve is left, so that a request must shrink the state or put nothing.
    pub(in crate::member) fn is_strict(self) -> bool {
        self.bytes_left < self.reserve_bytes / 2
    }
}

/// The full disks of this member and of its connected peers.
#[derive(Clone, Debug, Default)]
pub(in crate::member) struct Space {
    own: Option<DiskShortage>,
    /// The start of this member's shortage, by the monotonic clock and in Unix milliseconds.
    since: (Monotonic, u64),
    /// The reports of the connected peers that are short.
    peers: BTreeMap<NodeId, DiskSpace>,
    /// The earliest time of the next leadership transfer.
    hand_over_at: Monotonic,
    /// The size of the state when the shortage last scheduled a snapshot.
    saved_bytes: u64,
    /// The number of election timeouts at which this member considered yielding during the shortage.
    election_timeouts: u32,
}

impl Space {
    pub(in crate::member) fn is_short(&self) -> bool {
        self.own.is_some()
    }

    /// Whether the disk of this member or of a voter is full.
    pub(super) fn is_any_voter_short(&self, membership: &Membership) -> bool {
        self.is_short() || self.peers.keys().any(|id| membership.is_voter(*id))
    }

    /// This member's shortage, for the status.
    pub(in crate::member) fn status(&self) -> Option<ShortageStatus> {
        self.own.as_ref().map(|own| ShortageStatus {
            since_unix_milliseconds: self.since.1,
            bytes_left: own.bytes_left,
            reserve_bytes: own.reserve_bytes,
            waits: own.waits,
            why: own.why.clone(),
        })
    }

    fn own_space(&self) -> Option<DiskSpace> {
        self.own.as_ref().map(|&DiskShortage { bytes_left, reserve_bytes, waits, .. }| DiskSpace {
            bytes_left,
            reserve_bytes,
            waits,
        })
    }

    /// Records the log's report of its disk, and sends that report to the peers.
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
                self.since = (now.monotonic(), now.unix_milliseconds);
                self.saved_bytes = bytes_to_save(machine);
            }
            (Some(_), None) => {
                let took = now.monotonic().since(self.since.0).as_millis();
                let line = format!("disk has space again after {took} ms: writes resume");
                environment.diary.note(DiaryKind::Space, line);
                self.election_timeouts = 0;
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
        let room = self.own_space();
        let to_all = connections.connected().iter().map(|&peer| (peer, PeerMessage::Space { room }));
        environment.effects.send.extend(to_all);
        before.is_none()
    }

    /// Records a peer's report of its disk. `None` means that the disk has space again.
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

    /// Reports a shortage to a newly connected peer.
    pub(in crate::member) fn send_disk_space(&self, environment: &mut Environment, peer: NodeId) {
        if let Some(room) = self.own_space() {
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

    /// Transfers the leadership to the voter with the longest log among those with free space.
    pub(in crate::member) fn transfer_leadership_if_short(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        now: Now,
    ) {
        assert!(self.is_short(), "only a full disk causes this transfer");
        if now.monotonic() < self.hand_over_at {
            return;
        }

        let status = consensus.raft().status();
        let Some(leading) = status.leading.filter(|leading| leading.transfer.is_none()) else { return };
        let peers =
            leading.peers.iter().filter(|(id, peer)| peer.heard && self.has_space(environment, connections, **id));
        let voters = peers.filter(|(id, _)| status.membership.voters.contains(id));
        let Some(successor) = voters.max_by_key(|(id, peer)| (peer.matched, Reverse(**id))).map(|(&id, _)| id) else {
            return;
        };

        // A failed transfer delays requests for an election timeout, so attempts are spaced out.
        let pause = environment.options.timeouts().election_max.saturating_mul(4);
        self.hand_over_at = now.monotonic().saturating_add(pause);

        let line =
            format!("transfers leadership to {}, because its own disk is full", environment.diary.name(successor));
        environment.diary.note(DiaryKind::Space, line);
        consensus.transfer_leadership(Some(successor));
    }

    /// Whether this member skips an election timeout because it is short, so that a voter with free space can win.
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
            .any(|id| self.has_space(environment, connections, id));
        if !self.is_short() || !others {
            return false;
        }
        self.election_timeouts += 1;
        !self.election_timeouts.is_multiple_of(CAMPAIGN_EVERY)
    }

    /// The shortage for which the leader must refuse growth, if there is one.
    pub(in crate::member) fn low_space(
        &self,
        environment: &Environment,
        consensus: &Consensus,
        connections: &Connections,
    ) -> Option<LowSpace> {
        let own = self.own_space();
        let membership = consensus.raft().membership();
        let of_others = self.peers.iter().filter(|(id, _)| membership.is_voter(**id)).map(|(_, room)| *room);
        let least = own.into_iter().chain(of_others).min_by_key(|room| room.bytes_left)?;
        if own.is_none() && is_majority(membership, |id| self.has_space(environment, connections, id)) {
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
        let own = self.own_space();
        let waits = |id: NodeId| {
            let room = if id == environment.options.id { own } else { self.peers.get(&id).copied() };
            room.is_some_and(|room| room.waits)
        };
        is_majority(consensus.raft().membership(), |id| !waits(id) && !is_stalled(id))
    }

    /// Whether the member `id`, which may be this one, is known to be short.
    pub(in crate::member) fn is_peer_short(&self, environment: &Environment, id: NodeId) -> bool {
        if id == environment.options.id { self.is_short() } else { self.peers.contains_key(&id) }
    }

    /// Whether the member `id` is reachable and not short.
    pub(super) fn has_space(&self, environment: &Environment, connections: &Connections, id: NodeId) -> bool {
        let is_reachable = id == environment.options.id || connections.is_connected(id);
        is_reachable && !self.is_peer_short(environment, id)
    }
}

/// The approximate size of a snapshot of the current state.
pub(super) fn bytes_to_save(machine: &StateMachine) -> u64 {
    let state = machine.state();
    let history: u64 = state.histories().map(|history| history.bytes() + history.bytes_at_point()).sum();
    state.bytes() + history + state.decision_bytes()
}
