//! Lag of replicas: whether a promotion would drop writes that the master had. Sends no command and changes no row.

use std::time::Duration;

use super::candidates::{Candidate, History};
use super::{Controller, Server};

/// A replica lags if it needs this time to reach an offset of its master.
const LAG_LIMIT: Duration = Duration::from_secs(4);

/// An offset of the master that a replica must reach.
#[derive(Clone, Copy, Debug)]
pub(super) struct Goal {
    offset: u64,
    /// The time since which the offset is known.
    pub(super) since: Duration,
}

/// The progress of one replica, while the master is healthy.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress {
    pub(super) goal: Option<Goal>,
    /// `None` until the replica has reached or missed a goal.
    pub(super) is_lagging: Option<bool>,
}

impl Progress {
    /// `reached` is `None` for a replica without a link.
    pub(super) fn note(&mut self, reached: Option<u64>, master_offset: u64, now: Duration) {
        let next = Goal { offset: master_offset, since: now };
        let goal = *self.goal.get_or_insert(next);
        let is_late = now >= goal.since + LAG_LIMIT;
        if let Some(offset) = reached.filter(|offset| *offset >= goal.offset) {
            self.goal = Some(next);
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
}
