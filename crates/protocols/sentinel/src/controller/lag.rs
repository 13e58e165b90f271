//! Lag of replicas: whether a promotion would drop writes that the master's disk holds. Sends no command and changes no row.
//!
//! A master that stops may return with all its writes. So only a replica that was in step replaces it at once. Otherwise the master
//! has `down-after-milliseconds` to return, as under Sentinel. It then stays the master, unless it has lost data.
//!
//! Sizes and numbers of keys only choose the master. If they choose a replica, the failover is provisional, and erases nothing.

use std::time::Duration;

use super::candidates::{Candidate, History};
use super::{AofSize, Controller, Info, Position, Reason, Server};

/// A replica lags if it needs this time to reach an offset of its master.
const LAG_LIMIT: Duration = Duration::from_secs(4);

/// The data of a restarted server, beside those that it should have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kept {
    All,
    /// Only the number of keys speaks for it.
    Perhaps,
    Less,
}

/// `aof_size` is the size of the server's append-only file before the restart.
pub(super) fn kept(info: &Info, expected: &Position, aof_size: Option<AofSize>) -> Kept {
    let all_if = |has_all| if has_all { Kept::All } else { Kept::Less };
    let has_other_history = !info.previous_replication_id.is_empty() && !expected.replication_id.is_empty();
    match (info.offset_in(&expected.replication_id), aof_size.and_then(|size| Some((size.later(info)?, size.polled)))) {
        // From Redis 7 on, a master takes the offset from its RDB file.
        (Some(offset), _) => all_if(offset >= expected.offset),
        (None, Some((bytes, before))) => all_if(bytes >= before),
        _ if has_other_history || (info.has_loaded_nothing && expected.keys > 0) => Kept::Less,
        // Clients write to an empty master at once, so a few keys mean nothing.
        _ if info.keys.saturating_mul(2) < expected.keys => Kept::Less,
        _ => Kept::Perhaps,
    }
}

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
    pub(super) fn note(&mut self, reached: Option<u64>, master_offset: u64, now: Duration) {
        let (goal, since) = *self.goal.get_or_insert((master_offset, now));
        let is_late = now >= since + LAG_LIMIT;
        if let Some(offset) = reached.filter(|offset| *offset >= goal) {
            self.goal = Some((master_offset, now));
            self.is_lagging = Some(is_late && offset < master_offset);
        } else if is_late {
            self.is_lagging = Some(true);
        }
    }
}

impl Controller {
    /// Whether the master still ran after the replica had lost its link. The master's own death ends all links too.
    pub(super) fn has_master_outlived_link(&self, replica: &Server) -> bool {
        let (Some(master), Some(observed)) = (self.master_sample(), self.observed(&replica.address)) else {
            return replica.is_unlinked;
        };
        // The master may list the replica by an address that the row does not have.
        let mut listed = master.info.replicas.iter().map(|listed| &listed.address);
        let is_listed = listed.any(|address| *address == replica.address || !self.topology().contains(address));
        observed.unlinked_since.is_some_and(|turn| turn <= master.asked)
            || (!is_listed && observed.linked_in <= master.asked)
    }

    /// The evidence that the candidate lacks more than the writes that were on their way when the master failed.
    pub(super) fn gap(&self, candidate: &Candidate<'_>) -> Option<String> {
        let address = candidate.address;
        let replica = self.topology().replica(candidate.address)?;
        let offset = self.master_sample().map(|sample| sample.info.offset);
        let missing_bytes = offset.unwrap_or(0).saturating_sub(candidate.info.applied_offset());
        if self.successor() == Some(address) {
            None
        } else if candidate.history == History::Current && missing_bytes > 0 {
            Some(format!("{address} lacks at least {missing_bytes} bytes of the master's writes"))
        } else if candidate.has_restarted || self.has_master_outlived_link(replica) {
            Some(format!("{address} had no link when the master failed"))
        } else if offset.is_none() {
            Some(format!("this leader has not polled the master, so {address} may be behind"))
        } else {
            (candidate.history == History::Previous).then(|| format!("{address} was behind when the master failed"))
        }
    }

    /// Whether the candidate counts as behind. No poll can rule that out: the link may have closed after the last one.
    fn is_behind(&self, candidate: &Candidate<'_>) -> bool {
        self.gap(candidate).is_some() || (!self.options().fast_failover && self.successor() != Some(candidate.address))
    }

    /// Whether the master still has time to return with the writes that the candidate lacks.
    pub(super) fn awaits_master(&self, reason: Reason, candidate: &Candidate<'_>) -> bool {
        // After a power cut, the master may only be the last server that starts.
        let started = self.observed(candidate.address).filter(|_| candidate.has_restarted);
        let is_new =
            started.is_some_and(|one| self.now().saturating_sub(one.process_since) < self.options().down_after);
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
        let sample = self.observed(&self.topology().master.address)?.sample.as_ref()?;
        (!sample.is_foreign).then_some(&sample.info)
    }

    /// The data of the restarted master, beside the candidate's. It may be empty, or come from an old disk.
    pub(super) fn kept_by_master(&self, candidate: &Candidate<'_>) -> Kept {
        let master = self.restarted_master().filter(|master| !master.is_loading);
        let Some(master) = master.filter(|_| self.successor() != Some(candidate.address)) else { return Kept::Less };
        let mut expected = candidate.info.position();
        if candidate.history != History::Current {
            expected.replication_id.clear();
        }
        kept(master, &expected, self.master_sample().and_then(|sample| AofSize::of(&sample.info)))
    }
}
