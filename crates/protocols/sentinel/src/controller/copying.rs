//! The rule for a full copy, which erases the data of the server that gets it. Sends no command.
//!
//! A server is sent to copy the master only in two cases:
//!
//! 1. **Proof.** The master has all of the server's history.
//! 2. **Sentinel would do the same.** Its wait has ended, so the row has no [`Provisional`]. Or the former master is back in time,
//!    and the server has no write that Sentinel's replica would lack.
//!
//! Any other server is *held*: it is a replica of nothing, keeps its data, and refuses writes. No numbers of keys are compared here.

use std::mem::replace;

use super::{AofSize, Controller, Info, MasterData, Position, Provisional, Server, Topology};

/// The number of earlier replication IDs in the row.
const ANCESTORS_MAX: usize = 8;
/// The bytes that replicas may get beside the writes: none, a `PING`, the `REPLCONF GETACK` of a shutdown, or both.
const CONTROL_BYTES: [u64; 4] = [0, 14, 37, 51];

impl Info {
    /// Whether all of the server's writes are among those that `has` confirms by a replication ID and an offset.
    pub(super) fn ends_within(&self, has: impl Fn(&str, u64) -> bool) -> bool {
        // A new ID begins with each promotion and each start of a master. Expiries move the offset, and are no writes to keep.
        let is_at_previous_end = self.is_unchanged || (self.has_backlog && self.offset == self.previous_offset);
        let counts_all_writes = self.is_unchanged || self.has_backlog;
        (counts_all_writes && has(&self.replication_id, self.offset))
            || (is_at_previous_end && has(&self.previous_replication_id, self.previous_offset))
    }

    /// Whether the server has the writes with this replication ID up to this offset.
    pub(super) fn reaches(&self, replication_id: &str, offset: u64) -> bool {
        self.offset_in(replication_id).is_some_and(|own| own >= offset)
    }
}

impl Topology {
    /// Takes the master's present replication ID.
    pub(super) fn note_replication_id(&mut self, master: &Info) {
        if self.replication_id == master.replication_id {
            return;
        }
        if self.replication_id != master.previous_replication_id {
            self.ancestors.clear();
        }
        if !master.previous_replication_id.is_empty() {
            let replication_id = master.previous_replication_id.clone();
            self.ancestors.push(Position { replication_id, offset: master.previous_offset, keys: 0 });
            self.ancestors.drain(..self.ancestors.len().saturating_sub(ANCESTORS_MAX));
        }
        self.previous_replication_id = replace(&mut self.replication_id, master.replication_id.clone());
    }
}

impl AofSize {
    /// The size in this answer.
    pub(super) fn of(info: &Info) -> Option<AofSize> {
        let polled = info.aof_bytes.filter(|bytes| *bytes > 0)?;
        Some(AofSize { polled, replicated: 0, lacks_base: info.aof_base_bytes == 0 })
    }

    /// The size in a later answer, counted in the same way.
    pub(super) fn later(&self, info: &Info) -> Option<u64> {
        Some(info.aof_bytes?.saturating_sub(if self.lacks_base { info.aof_base_bytes } else { 0 }))
    }

    fn ends_at_branch(&self, info: &Info) -> bool {
        let rest =
            self.later(info).filter(|size| *size >= self.polled).and_then(|size| self.replicated.checked_sub(size));
        rest.is_some_and(|rest| CONTROL_BYTES.contains(&rest))
    }
}

impl Provisional {
    /// Whether `source` has all of the history of `server`.
    fn has_history(&self, source: &Info, server: &Info) -> bool {
        self.is_blank(server) || server.ends_within(|id, offset| source.reaches(id, offset))
    }

    /// Whether the server has started without data. One whose clients have deleted all keys has these deletions to keep.
    pub(super) fn is_blank(&self, info: &Info) -> bool {
        let has_no_history =
            info.previous_replication_id.is_empty() && info.replication_id != self.branch.replication_id;
        !info.has_keys() && has_no_history && (info.is_unchanged || info.aof_bytes.is_none())
    }

    /// Whether the server has no write from behind the branch.
    ///
    /// An append-only file holds no offset. It ends at the branch if it has grown by exactly the bytes that the target received since
    /// the last poll. A smaller growth proves nothing: messages of `PUBLISH` reach only the replicas, and could stand for other writes.
    pub(super) fn ends_at_branch(&self, server: &Server, info: &Info) -> bool {
        let is_shared = |id: &str, end: u64| {
            let mut histories = self.ancestors.iter().chain([&self.branch]);
            !id.is_empty() && histories.any(|shared| shared.replication_id == id && end <= shared.offset)
        };
        info.ends_within(is_shared) || server.aof_size.is_some_and(|size| size.ends_at_branch(info))
    }
}

impl Controller {
    /// Whether a replica with this answer may copy the master with that one.
    pub(super) fn may_copy(&self, replica: &Server, info: &Info, master: &Info) -> bool {
        let Some(provisional) = &self.topology().provisional else { return true };
        let is_intact = provisional.master_data() == MasterData::Intact;
        // All its data have come from this master, which has lost none. Another server may follow it by an unsaved role.
        let is_own_replica = info.follows(&self.topology().master.address)
            && is_intact
            && !(provisional.has_master_restarted || replica.is_former_master || replica.held.is_some());
        is_own_replica
            || info.replication_id == master.replication_id
            || provisional.has_history(master, info)
            || (is_intact && provisional.ends_at_branch(replica, info))
    }

    /// Whether the replica must be a replica of nothing now. A master could take a write between its proof and its copy, so it stops first.
    pub(super) fn must_hold(&self, replica: &Server) -> bool {
        let Some((info, master)) = self.info(replica).zip(self.healthy_master()) else { return false };
        self.topology().provisional.is_some()
            && !info.is_loading
            && (info.is_master() || !self.may_copy(replica, info, master))
    }
}
