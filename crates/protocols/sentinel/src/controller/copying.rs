//! The rule for a full copy, which erases the data of the server that gets it. Sends no command and changes no row.
//!
//! A server is sent to copy the master only in two cases:
//!
//! 1. **Proof.** The master has all of the server's history.
//! 2. **Sentinel would do the same.** It names the same master, and has no other wait. The row has no [`Provisional`] then.
//!
//! Any other server is *held*: it is a replica of nothing, keeps its data, and refuses writes. Numbers of keys decide nothing here.

use super::{Controller, Info, MasterData, Position, Provisional, Server};

impl Info {
    /// Whether all of the server's writes are among those that `has` confirms by a replication ID and an offset.
    fn ends_within(&self, has: impl Fn(&str, u64) -> bool) -> bool {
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

impl Provisional {
    /// Whether `source` has all of the history of `server`.
    pub(super) fn has_history(&self, source: &Info, server: &Info) -> bool {
        self.is_blank(server) || server.ends_within(|id, offset| source.reaches(id, offset))
    }

    /// Whether the server has started without data. One whose clients have deleted all keys has these deletions to keep.
    fn is_blank(&self, info: &Info) -> bool {
        let has_no_history =
            info.previous_replication_id.is_empty() && info.replication_id != self.branch.replication_id;
        !info.has_keys() && has_no_history && (info.is_unchanged || info.aof_bytes.is_none())
    }

    /// Whether the server has no write from behind the branch.
    ///
    /// An append-only file holds no offset. It ends at the branch if it has grown by no more than the target received since the last poll.
    pub(super) fn ends_at_branch(&self, server: &Server, info: &Info) -> bool {
        let is_shared = |id: &str, end: u64| {
            let mut histories = self.ancestors.iter().chain([&self.branch]);
            !id.is_empty() && histories.any(|shared| shared.replication_id == id && end <= shared.offset)
        };
        let file = info.aof_bytes.zip(server.aof_size);
        info.ends_within(is_shared)
            || file.is_some_and(|(bytes, known)| (known.polled..=known.replicated).contains(&bytes))
    }
}

impl Controller {
    /// Whether a replica with this answer may copy the master with that one.
    pub(super) fn may_copy(&self, replica: &Server, info: &Info, master: &Info) -> bool {
        let Some(provisional) = &self.topology.provisional else { return true };
        let Position { replication_id, offset, .. } = &provisional.branch;
        // All its data have come from this master, which has lost none since the branch.
        let is_own_replica = info.follows(&self.topology.master.address) && master.reaches(replication_id, *offset);
        is_own_replica
            || info.replication_id == master.replication_id
            || provisional.has_history(master, info)
            || (provisional.master_data() == MasterData::Intact && provisional.ends_at_branch(replica, info))
    }

    /// Whether the replica must be a replica of nothing now. A master could take a write between its proof and its copy, so it stops first.
    pub(super) fn must_hold(&self, replica: &Server) -> bool {
        let Some((info, master)) = self.info(replica).zip(self.healthy_master()) else { return false };
        self.topology.provisional.is_some()
            && !info.is_loading
            && (info.is_master() || !self.may_copy(replica, info, master))
    }
}
