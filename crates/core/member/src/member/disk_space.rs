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

use raft::{Input, Membership, NodeId};

use super::Member;
use super::disk_budget::Disks;
use crate::clock::MILLISECOND;
use crate::message::{DiskSpace, PeerMessage};
use crate::{DiaryKind, Now, ShortageStatus};

/// The state is written down anew when it got smaller by one part in so many.
const SHRUNK_BY: u64 = 8;
/// One in so many election timeouts a member whose disk is full campaigns after all: the others may not be able to win.
const CAMPAIGN_AT: u32 = 3;

/// The disk has no room for the log to grow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskShortage {
    /// Bytes of the log's reserve that are left.
    pub bytes_left: u64,
    /// Bytes that the reserve should have.
    pub reserve_bytes: u64,
    /// The reserve is used up: writes wait, and nothing more is durable until there is room.
    pub waits: bool,
    /// What the system said.
    pub why: String,
}

/// What stands against a request that would take of the last room there is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LowSpace {
    pub(super) bytes_left: u64,
    pub(super) reserve_bytes: u64,
}

impl LowSpace {
    /// Whether so little is left that it is for what makes the state smaller alone.
    pub(super) fn is_strict(self) -> bool {
        self.bytes_left < self.reserve_bytes / 2
    }
}

/// Whose disks are full, as far as this member knows.
#[derive(Clone, Debug, Default)]
pub(super) struct Space {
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
    pub(super) disks: Disks,
}

impl Space {
    pub(super) fn is_short(&self) -> bool {
        self.own.is_some()
    }

    /// Whether the disk of this member or of a voter is full.
    pub(super) fn is_any_voter_short(&self, membership: &Membership) -> bool {
        self.is_short() || self.peers.keys().any(|id| membership.is_voter(*id))
    }

    /// For people.
    pub(super) fn status(&self) -> Option<ShortageStatus> {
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
}

impl Member {
    /// What the log says of its disk.
    pub(super) fn disk_short(&mut self, now: Now, shortage: Option<DiskShortage>) {
        let before = std::mem::replace(&mut self.storage.space.own, shortage);
        match (&before, &self.storage.space.own) {
            (None, None) => return,
            (None, Some(own)) => {
                let DiskShortage { bytes_left, reserve_bytes, why, .. } = own;
                let line = format!(
                    "disk full ({why}): the log uses its reserve, {bytes_left} of {reserve_bytes} bytes are left. As leader it \
                     refuses writes that add data"
                );
                self.diary.note(DiaryKind::Space, line);
                self.storage.space.since = (now.nanoseconds, now.unix_milliseconds);
                self.storage.space.saved_bytes = self.bytes_to_save();
                self.storage.snapshots.order_and_let_go();
            }
            (Some(_), None) => {
                let took = now.nanoseconds.saturating_sub(self.storage.space.since.0) / MILLISECOND;
                let line = format!("disk has space again after {took} ms: writes resume");
                self.diary.note(DiaryKind::Space, line);
                self.storage.space.passed = 0;
            }
            (Some(_), Some(_)) => {}
        }
        let waits = |shortage: &Option<DiskShortage>| shortage.as_ref().is_some_and(|short| short.waits);
        let line = match (waits(&before), waits(&self.storage.space.own)) {
            (false, true) => Some("disk full and reserve used up: writes wait for space"),
            (true, false) => Some("waiting writes are done"),
            _ => None,
        };
        if let Some(line) = line {
            self.diary.note(DiaryKind::Space, line.into());
        }
        self.schedule.status_due = true;
        let room = self.storage.space.own_room();
        let to_all = self.ensemble.connected.iter().map(|&peer| (peer, PeerMessage::Space { room }));
        self.effects.send.extend(to_all);
        self.check_disk_space(now);
    }

    /// A member says that its disk is full, or is not any more.
    pub(super) fn peer_short(&mut self, peer: NodeId, room: Option<DiskSpace>) {
        if !self.ensemble.connected.contains(&peer) {
            return;
        }
        self.schedule.status_due = true;
        let is_short = room.is_some();
        let was_short = match room {
            Some(room) => self.storage.space.peers.insert(peer, room).is_some(),
            None => self.storage.space.peers.remove(&peer).is_some(),
        };
        if is_short != was_short {
            self.judge_peer(peer);
        }
        if is_short && !was_short && self.leading.is_some() && self.raft.membership().is_voter(peer) {
            let bytes = self.room_for_history();
            let name = self.diary.name(peer);
            let line = format!("limits the history to {bytes} bytes, because the disk of {name} is full");
            self.diary.note(DiaryKind::Space, line);
        }
    }

    /// A leader's core does not know yet which peers are unfit to lead.
    pub(super) fn judge_peers(&mut self) {
        for &peer in self.storage.space.peers.keys().chain(&self.ensemble.unfit) {
            self.raft.step(Input::Unfit(peer, true));
        }
    }

    /// There is a connection to this peer: it does not know yet.
    pub(super) fn send_disk_space(&mut self, peer: NodeId) {
        if let Some(room) = self.storage.space.own_room() {
            self.effects.send.push((peer, PeerMessage::Space { room: Some(room) }));
        }
    }

    /// The connection to this peer is lost: it will say how it is with it when there is another.
    pub(super) fn forget_space_of(&mut self, peer: NodeId) {
        self.storage.space.disks.peers.remove(&peer);
        if self.storage.space.peers.remove(&peer).is_some() {
            self.judge_peer(peer);
        }
    }

    /// What is to be done now and then while the disk is full.
    pub(super) fn check_disk_space(&mut self, now: Now) {
        if !self.storage.space.is_short() {
            return;
        }
        self.leave_leading_to_others(now);
        let shrunk = self.bytes_to_save() < self.storage.space.saved_bytes - self.storage.space.saved_bytes / SHRUNK_BY;
        if shrunk && self.order_smaller_snapshot() {
            self.storage.space.saved_bytes = self.bytes_to_save();
        }
    }

    fn bytes_to_save(&self) -> u64 {
        let state = &self.committed;
        let history: u64 = state.histories().map(|history| history.bytes() + history.bytes_at_point()).sum();
        state.bytes() + history + state.decision_bytes()
    }

    /// Hands leadership to whoever has room and is the furthest of those.
    fn leave_leading_to_others(&mut self, now: Now) {
        if self.leading.is_none() || now.nanoseconds < self.storage.space.hand_over_at {
            return;
        }
        let status = self.raft.status();
        let Some(leading) = status.leading.filter(|leading| leading.transfer.is_none()) else { return };
        let peers = leading.peers.iter().filter(|(id, peer)| peer.heard && self.has_room(**id));
        let voters = peers.filter(|(id, _)| status.membership.voters.contains(id));
        let Some(successor) = voters.max_by_key(|(id, peer)| (peer.matched, Reverse(**id))).map(|(&id, _)| id) else {
            return;
        };
        // A hand-over that comes to nothing holds requests up for an election timeout.
        let pause = self.options.pacing().election_max.saturating_mul(4);
        self.storage.space.hand_over_at = now.nanoseconds.saturating_add(pause);
        let line = format!("transfers leadership to {}, because its own disk is full", self.diary.name(successor));
        self.diary.note(DiaryKind::Space, line);
        let tag = self.new_tag();
        self.raft.step(Input::TransferLeader(tag, Some(successor)));
    }

    /// Whether this member, whose disk is full, lets an election timeout pass, so that one with room comes before it.
    pub(super) fn lets_others_campaign(&mut self) -> bool {
        let others = self.raft.membership().all_voters().into_iter().any(|id| self.has_room(id));
        if !self.storage.space.is_short() || !others {
            return false;
        }
        self.storage.space.passed += 1;
        !self.storage.space.passed.is_multiple_of(CAMPAIGN_AT)
    }

    /// What stands against growth, if anything does.
    pub(super) fn scarce(&self) -> Option<LowSpace> {
        let own = self.storage.space.own_room();
        let membership = self.raft.membership();
        let of_others =
            self.storage.space.peers.iter().filter(|(id, _)| membership.is_voter(**id)).map(|(_, room)| *room);
        let least = own.into_iter().chain(of_others).min_by_key(|room| room.bytes_left)?;
        if own.is_none() && is_majority(membership, |id| self.has_room(id)) {
            return None;
        }
        Some(LowSpace { bytes_left: least.bytes_left, reserve_bytes: least.reserve_bytes })
    }

    /// Whether a majority can make entries durable, as far as this member knows.
    pub(super) fn disks_can_commit(&self) -> bool {
        let own = self.storage.space.own_room();
        let waits = |id: NodeId| {
            let room = if id == self.options.id { own } else { self.storage.space.peers.get(&id).copied() };
            room.is_some_and(|room| room.waits)
        };
        is_majority(self.raft.membership(), |id| !waits(id) && !self.is_disk_stalled(id))
    }

    /// Whether this peer said that its disk is full.
    pub(super) fn is_peer_short(&self, id: NodeId) -> bool {
        if id == self.options.id { self.storage.space.is_short() } else { self.storage.space.peers.contains_key(&id) }
    }

    /// Whether this member can be counted on to take what comes.
    pub(super) fn has_room(&self, id: NodeId) -> bool {
        let there = id == self.options.id || self.ensemble.connected.contains(&id);
        there && !self.is_peer_short(id)
    }
}

/// Whether these are a majority, of both halves while the membership changes.
pub(super) fn is_majority(membership: &Membership, counts: impl Fn(NodeId) -> bool) -> bool {
    [&membership.voters, &membership.outgoing].into_iter().filter(|voters| !voters.is_empty()).all(|voters| {
        let counted = voters.iter().filter(|&&id| counts(id)).count();
        counted > voters.len() / 2
    })
}
