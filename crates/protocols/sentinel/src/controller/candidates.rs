//! Candidates for promotion, and their order. Reads observations, and changes nothing.

use std::cmp::Reverse;
use std::time::Duration;

use super::{Address, Controller, Failover, Info, Link, Phase, Reason, Server};

/// Redis's default of `replica-priority`. A master does not report its own.
const DEFAULT_PRIORITY: u32 = 100;
/// A server that rejected its promotion is passed over for this time.
const REJECTED_FOR: Duration = Duration::from_secs(30);

/// How a server's data relate to the master's. Offsets compare only within one history, so this comes first in the order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum History {
    Current,
    /// The server missed the last failover.
    Previous,
    /// The row knows no replication ID of the server, but it follows a server of the set.
    Unknown,
}

pub(super) struct Candidate<'a> {
    pub(super) address: &'a Address,
    pub(super) info: &'a Info,
    history: History,
    priority: u32,
    link_down: Duration,
}

impl Candidate<'_> {
    /// The failover with this target.
    pub(super) fn failover(&self, reason: Reason, phase: Phase) -> Failover {
        Failover {
            reason: reason.into(),
            phase: phase.into(),
            target: Some(self.address.clone()),
            run_id: self.info.run_id.clone(),
            replication_id: self.info.replication_id.clone(),
            offset: self.info.applied_offset(),
        }
    }
}

/// The result of a search for candidates.
pub(super) struct Candidates<'a> {
    /// The best first: lowest priority, then highest offset, then lowest run ID.
    pub(super) ranked: Vec<Candidate<'a>>,
    excluded: Vec<(&'a Address, &'static str)>,
}

impl Candidates<'_> {
    /// All replicas, for the record of the choice.
    pub(super) fn evidence(&self) -> String {
        let ranked = self.ranked.iter().map(|Candidate { address, info, priority, .. }| {
            format!("{address} has priority {priority} and offset {}", info.applied_offset())
        });
        let parts: Vec<String> =
            ranked.chain(self.excluded.iter().map(|(address, flaw)| format!("{address} {flaw}"))).collect();
        if parts.is_empty() { "the set has no replica".to_owned() } else { parts.join("; ") }
    }
}

impl Controller {
    pub(super) fn candidates(&self, reason: Reason) -> Candidates<'_> {
        let (mut ranked, mut excluded) = (Vec::new(), Vec::new());
        for replica in &self.topology.replicas {
            match self.candidate(replica, reason) {
                Ok(candidate) => ranked.push(candidate),
                Err(flaw) => excluded.push((&replica.address, flaw)),
            }
        }
        // A new leader does not know when the master failed. The link that broke last tells it.
        let least = ranked.iter().map(|candidate| candidate.link_down).min().unwrap_or_default();
        ranked.retain(|candidate| {
            let is_current = candidate.link_down <= least.saturating_add(self.options.stale_after());
            if !is_current {
                excluded.push((candidate.address, "lost its link long before the others"));
            }
            is_current
        });
        ranked.sort_by_key(|candidate| {
            let info = candidate.info;
            (candidate.history, candidate.priority, Reverse(info.applied_offset()), &info.run_id)
        });
        Candidates { ranked, excluded }
    }

    fn candidate<'a>(&'a self, replica: &'a Server, reason: Reason) -> Result<Candidate<'a>, &'static str> {
        let address = &replica.address;
        let observed = self.observed(address).filter(|observed| observed.info().is_some());
        let Some(observed) = observed.filter(|_| self.silence(address) < self.options.answer_wait()) else {
            return Err("does not answer");
        };
        let info = self.info(replica).ok_or("has restarted")?;
        let upstream = info.upstream.as_ref();
        let priority = upstream.map(|upstream| upstream.priority).or(replica.priority).unwrap_or(DEFAULT_PRIORITY);
        let link = upstream.map(|upstream| upstream.link);
        let link_down = if let Some(Link::DownFor(time)) = link { time } else { Duration::ZERO };
        let history = self.history(replica, info, reason).ok_or("does not hold the master's data")?;
        // A master that restarted long ago has taken writes since. A replica that missed them is no better.
        let master = self.observed(&self.topology.master.address).and_then(|observed| observed.sample.as_ref());
        let is_overtaken = reason == Reason::Restarted
            && master.is_some_and(|sample| sample.info.has_keys)
            && link_down > self.options.stale_after();
        let is_successor = reason == Reason::Demoted && self.successor() == Some(address);
        // Old data are better than none, and no link can come up any more.
        let needs_link = !replica.was_master && self.deadlocked_master().is_none_or(|master| master.has_keys);
        let flaws = [
            (priority == 0, "has priority 0"),
            (info.is_loading, "is loading its data"),
            (upstream.is_some_and(|upstream| upstream.is_syncing), "is in a full synchronization"),
            (link == Some(Link::NeverUp) && needs_link, "was never linked since its start"),
            (replica.is_stale || is_overtaken, "had no link for 10 times down-after-milliseconds"),
            (observed.rejected_at.is_some_and(|time| self.now < time + REJECTED_FOR), "rejected its promotion"),
            (reason == Reason::Planned && !info.is_linked(), "is not linked to the master"),
            (reason == Reason::Planned && history != History::Current, "has not reached the master's replication ID"),
            (reason == Reason::Demoted && self.successor().is_some() && !is_successor, "is not the new master"),
        ];
        match flaws.into_iter().find(|(applies, _)| *applies) {
            Some((_, flaw)) if !is_successor => Err(flaw),
            _ => Ok(Candidate { address, info, history, priority, link_down }),
        }
    }

    fn history(&self, replica: &Server, info: &Info, reason: Reason) -> Option<History> {
        let topology = &self.topology;
        let of = |id: &str| match id {
            "" => None,
            id if id == topology.replication_id => Some(History::Current),
            id if id == topology.previous_replication_id => Some(History::Previous),
            _ => None,
        };
        let Some(upstream) = &info.upstream else {
            if self.successor() == Some(&replica.address) {
                return Some(History::Current);
            }
            // A server that restarts from an old file is a master with a known replication ID too.
            let was_promoted = replica.was_master || info.replicas.iter().any(|listed| listed.is_online);
            return of(&info.replication_id).or_else(|| of(&info.previous_replication_id)).filter(|_| was_promoted);
        };
        // A restored master has a new replication ID, which the row gets only at the end of the failover.
        let is_reverting = topology.failover.as_ref().is_some_and(|failover| failover.phase() == Phase::Reverting);
        if is_reverting && of(&info.previous_replication_id) == Some(History::Current) {
            return Some(History::Current);
        }
        // After a restart of the master, an unknown ID means that the replica has copied the restarted one.
        let may_hold_data = reason != Reason::Restarted && (info.has_keys || topology.replication_id.is_empty());
        of(&info.replication_id).or((may_hold_data && topology.contains(&upstream.master)).then_some(History::Unknown))
    }
}
