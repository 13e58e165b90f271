//! Eviction of log entries from memory, and the results of reading them back. It may not know files.
//!
//! Invariant: **the memory of the log does not depend on how far another member is behind.** Each member evicts by itself.
//! `raft::fetch` has the rules that make this safe.

use raft::{Entries, Fetch, Index, Input, NodeId, Reader};

use super::Member;
use crate::message::PeerMessage;
use crate::release::HELD_VERSION;
use crate::{Batch, DiaryKind, Limits, Now};

/// This multiple of `Limits::log_memory_bytes` may stay for a short lag, so that a busy ensemble reads no disk.
const LAG_FACTOR: usize = 8;
/// Bytes of entries under way to one follower, at most.
const WINDOW_BYTES_MAX: usize = 8 << 20;

/// Bytes of entries under way to one follower. They must fit its queue, or each catch-up would drop the connection.
pub(super) fn window_bytes(limits: &Limits) -> usize {
    (limits.peer_queue_bytes / 2).clamp(1, WINDOW_BYTES_MAX)
}

impl Member {
    pub(super) fn trim_log_memory(&mut self) {
        let kept = usize::try_from(self.options.limits.log_memory_bytes).unwrap_or(usize::MAX);
        let lagging = kept.saturating_mul(LAG_FACTOR).min(window_bytes(&self.options.limits)).max(kept);
        if let Some(index) = self.raft.evictable(kept, lagging) {
            self.raft.step(Input::Forget(index));
            // The next drain asks for an evicted entry that is needed.
            self.schedule.hurried |= index > self.applied;
        }
    }

    /// Followers commit without the leader's disk. If that disk is the slowest, its entries would fill the memory.
    pub(super) fn check_unwritten(&mut self) {
        let Some(leading) = &mut self.leading else { return };
        let raft = &self.raft;
        let most = window_bytes(&self.options.limits);
        let unwritten = raft.entries_after(raft.durable_to()).take_while(|(index, _)| *index <= raft.applied());
        leading.waits_for_disk =
            raft.held_weight() >= most && unwritten.map(|(_, entry)| entry.weight()).sum::<usize>() >= most;
    }

    /// Members of older releases cannot read entries back. They evict when the leader says that all disks hold an entry.
    pub(super) fn announce_held(&mut self) {
        let index = self.raft.held_by_all().unwrap_or(Index::ZERO).min(self.raft.held_from());
        if index <= self.storage.announced_held {
            return;
        }
        self.storage.announced_held = index;
        let understands =
            |peer: &NodeId| self.ensemble.releases.of(*peer).is_some_and(|release| release.newest >= HELD_VERSION);
        let others = self.ensemble.connected.iter().copied().filter(understands);
        self.effects.send.extend(others.map(|peer| (peer, PeerMessage::Held { index: index.0 })));
    }

    /// A read of the log has ended.
    pub(super) fn fetched(&mut self, now: Now, fetch: Fetch, entries: Result<Entries<Batch>, String>) {
        if let Err(why) = &entries
            && self.raft.is_current(&fetch)
            && !matches!(fetch.reader, Reader::SetAside(_))
        {
            let what = format!("cannot read log entry {}: {why}", fetch.first.index);
            if fetch.first.index > self.applied {
                return self.fail(DiaryKind::Fatal, format!("{what}. Restart this member, which checks its log"));
            }
            self.read_met_damage(fetch.first.index, what);
        }
        if let Reader::Peer(id) = fetch.reader {
            self.storage.catch_up.keep_log_for(id);
        }
        match fetch.reader {
            Reader::Driver => self.fetched_for_repair(now, &fetch, &entries.unwrap_or_default()),
            Reader::Repair(member) | Reader::SetAside(member) => {
                self.fetched_for_log_repair(member, fetch.first, entries.unwrap_or_default());
            }
            Reader::Apply | Reader::Peer(_) => self.raft.step(Input::Fetched(fetch, entries.unwrap_or_default())),
        }
    }
}
