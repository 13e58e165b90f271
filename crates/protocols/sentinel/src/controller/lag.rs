//! Lag of replicas: whether a promotion would drop writes that the master's disk holds. Sends no command and changes no row.
//!
//! A master that stops may return with all its writes. So only a replica that was in step replaces it at once. Otherwise the master
//! has `down-after-milliseconds` to return, as under Sentinel. Then the server with more data wins.

use std::time::Duration;

use super::candidates::{Candidate, History};
use super::observed::{Observed, Sample};
use super::{Controller, Info, Reason, Server};

/// A replica lags if it needs this time to reach an offset of its master.
const LAG_LIMIT: Duration = Duration::from_secs(4);
/// The sizes of a `PING`, of the `REPLCONF GETACK` of a shutdown, and of both. Replicas get them, and the append-only file does not.
const CONTROL_BYTES: [i128; 3] = [14, 37, 51];
/// A file that is further ahead of a replica in step may be an old one, from before a rewrite.
const LEAD_BYTES_MAX: i128 = 1 << 20;

/// The progress of one replica, while the master is healthy.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress {
    /// An offset of the master that the replica must reach, and the time since which it is known.
    pub(super) goal: Option<(u64, Duration)>,
    /// `None` until the replica has reached or missed a goal.
    pub(super) is_lagging: Option<bool>,
}

impl Progress {
    /// `reached` is `None` for a replica without a link.
    fn note(&mut self, reached: Option<u64>, master_offset: u64, now: Duration) {
        let (goal, since) = *self.goal.get_or_insert((master_offset, now));
        let is_late = now >= since + LAG_LIMIT;
        if let Some(offset) = reached.filter(|offset| *offset >= goal) {
            (self.goal, self.is_lagging) = (Some((master_offset, now)), Some(is_late && offset < master_offset));
        } else if is_late {
            self.is_lagging = Some(true);
        }
    }
}

impl Controller {
    /// Keeps the master's last answer beyond its restart, and compares the replicas with it.
    pub(super) fn note_lag(&mut self) {
        let master = &self.topology.master;
        if let Some(sample) = self.observed(&master.address).and_then(|observed| observed.sample.as_ref())
            && sample.info.run_id == master.run_id
            && self.master_sample().is_none_or(|known| known.asked != sample.asked)
        {
            self.master_sample = Some(sample.clone());
        }
        let master_offset = self.healthy_master().map(|info| info.offset);
        for replica in &self.topology.replicas {
            let info = self.recent_info(replica, self.options.answer_wait());
            let reached = info.filter(|info| self.is_replicating(info)).map(Info::applied_offset);
            let Some(Observed { progress, .. }) = self.servers.get_mut(&replica.address) else { continue };
            match master_offset {
                Some(offset) => progress.note(reached, offset, self.now),
                None => progress.goal = None,
            }
        }
    }

    /// The last answer of the process that the row names as the master.
    pub(super) fn master_sample(&self) -> Option<&Sample> {
        self.master_sample.as_ref().filter(|sample| sample.info.run_id == self.topology.master.run_id)
    }

    /// Whether the master still ran after the replica had lost its link. The master's own death ends all links too.
    pub(super) fn has_master_outlived_link(&self, replica: &Server) -> bool {
        let (Some(master), Some(observed)) = (self.master_sample(), self.observed(&replica.address)) else {
            return replica.is_unlinked;
        };
        // The master may list the replica by an address that the row does not have.
        let mut listed = master.info.replicas.iter().map(|listed| &listed.address);
        let is_listed = listed.any(|address| *address == replica.address || !self.topology.contains(address));
        observed.unlinked_since.is_some_and(|turn| turn <= master.asked)
            || (!is_listed && observed.linked_in <= master.asked)
    }

    /// The evidence that the candidate lacks more than the writes that were on their way when the master failed.
    pub(super) fn gap(&self, candidate: &Candidate<'_>) -> Option<String> {
        let (address, replica) = (candidate.address, self.topology.replica(candidate.address)?);
        let offset = self.master_sample().map(|sample| sample.info.offset);
        let missing_bytes = offset.unwrap_or(0).saturating_sub(candidate.info.applied_offset());
        if self.successor() == Some(address) {
            None
        } else if candidate.history == History::Current && missing_bytes > 0 {
            Some(format!("{address} lacks at least {missing_bytes} bytes of the master's writes"))
        } else if candidate.has_restarted || self.has_master_outlived_link(replica) {
            Some(format!("{address} had no link when the master failed"))
        } else {
            let was_behind = candidate.history == History::Previous || (offset.is_none() && replica.is_lagging);
            was_behind.then(|| format!("{address} was behind when the master failed"))
        }
    }

    /// Whether the candidate counts as behind. No poll can rule that out: the link may have closed after the last one.
    fn is_behind(&self, candidate: &Candidate<'_>) -> bool {
        self.gap(candidate).is_some() || (!self.options.fast_failover && self.successor() != Some(candidate.address))
    }

    /// Whether the master still has time to return with the writes that the candidate lacks.
    pub(super) fn awaits_master(&self, reason: Reason, candidate: &Candidate<'_>) -> bool {
        // After a power cut, the master may only be the last server that starts.
        let started = self.observed(candidate.address).filter(|_| candidate.has_restarted);
        let is_new = started.is_some_and(|one| self.now.saturating_sub(one.process_since) < self.options.down_after);
        self.is_behind(candidate)
            && match reason {
                Reason::Refused | Reason::Silent => is_new || !self.is_master_overdue(),
                Reason::Restarted => self.restarted_master().is_some_and(|master| master.is_loading),
                Reason::Planned | Reason::Demoted | Reason::Unwritable => false,
            }
    }

    /// Whether the restarted master loads its append-only file. Clients are connected to it, and write once it is done.
    pub(super) fn awaits_load(&self, reason: Reason) -> bool {
        let is_durable = self.master_sample().is_some_and(|sample| sample.info.aof_bytes.is_some());
        is_durable && reason == Reason::Restarted && self.restarted_master().is_some_and(|master| master.is_loading)
    }

    /// The last answer from the master's address, unless it comes from a server of another set.
    pub(super) fn restarted_master(&self) -> Option<&Info> {
        let sample = self.observed(&self.topology.master.address)?.sample.as_ref()?;
        (!sample.is_foreign).then_some(&sample.info)
    }

    /// Whether the restarted master holds at least the candidate's data. It may be empty, or come from an old disk.
    pub(super) fn has_master_kept_more(&self, candidate: &Candidate<'_>) -> bool {
        let Some(master) = self.restarted_master().filter(|master| !master.is_loading) else { return false };
        let (replica, before) = (candidate.info, self.master_sample().map(|sample| &sample.info));
        let is_comparable = candidate.history == History::Current;
        if self.successor() == Some(candidate.address) {
            return false;
        }
        // An RDB file holds its offset.
        if let Some(offset) = master.offset_in(&self.topology.replication_id).filter(|_| is_comparable) {
            return offset >= replica.applied_offset();
        }
        let (is_behind, has_as_many_keys) = (self.is_behind(candidate), master.keys >= replica.keys);
        // An append-only file holds no offset, but it grows by the same bytes.
        let lead_bytes = before.filter(|_| is_comparable).and_then(|before| {
            let growth = i128::from(master.aof_bytes?) - i128::from(before.aof_bytes?);
            let lead = i128::from(before.offset) + growth - i128::from(replica.applied_offset());
            Some(if CONTROL_BYTES.contains(&-lead) { 0 } else { lead })
        });
        // A whole file has all writes, even if most keys have expired or were deleted since.
        let bytes_before = before.and_then(|before| before.aof_bytes).filter(|bytes| *bytes > 0);
        let reaches_replica = is_behind || lead_bytes.is_some_and(|lead| (0..=LEAD_BYTES_MAX).contains(&lead));
        if reaches_replica && bytes_before.is_some() && master.aof_bytes >= bytes_before {
            return true;
        }
        // Clients write to an empty master at once, so some keys prove nothing.
        let expected_keys = before.map_or(replica.keys, |before| before.keys.min(replica.keys));
        if master.keys.saturating_mul(2) < expected_keys {
            return false;
        }
        match master.aof_bytes {
            _ if !is_comparable => true,
            Some(_) => lead_bytes.is_none_or(|lead| lead >= 0) && (is_behind || has_as_many_keys),
            // Before Redis 7, a master ignores the offset in its RDB file. Some keys may have expired.
            None => is_behind && master.has_keys() && master.keys >= expected_keys - expected_keys / 4,
        }
    }
}
