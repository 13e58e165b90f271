//! Candidates for promotion, and their order. Reads observations, and changes nothing.

use std::cmp::{Reverse, min_by_key};
use std::time::Duration;

use super::{Address, Controller, Failover, Info, Link, Loaded, Phase, Reason, Server};

/// Redis's default of `replica-priority`. A master does not report its own.
pub(crate) const DEFAULT_PRIORITY: u32 = 100;
/// A server that rejected its promotion is passed over for this time.
const REJECTED_FOR: Duration = Duration::from_secs(30);
/// The flaw of a replica that Sentinel would refuse too.
const STALE: &str = "had no link for 9 times down-after-milliseconds";

/// How a server's data relate to the master's. Offsets compare only within one history, so this comes first in the order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum History {
    Current,
    /// The server missed the last failover.
    Previous,
    /// The row knows no replication ID of the server, but it follows a server of the set, or is held.
    Unknown,
}

pub(super) struct Candidate<'a> {
    pub(super) address: &'a Address,
    pub(super) info: &'a Info,
    pub(super) history: History,
    /// It has its data from its own disk, and no link since.
    pub(super) has_restarted: bool,
    /// The reason why it is known to lack much of the master's data.
    pub(super) outdated: Option<&'static str>,
    /// It is a candidate only in place of an empty server.
    is_stale: bool,
    /// Its history is the master's latest one, or nothing shows that it is an earlier one.
    may_be_current: bool,
    has_missed_failover: bool,
    was_lagging: bool,
    priority: u32,
    link_down: Duration,
}

impl Candidate<'_> {
    /// The first keys of the order. An outdated server with keys comes before an empty one.
    fn standing(&self) -> (Option<bool>, History) {
        (self.outdated.map(|_| !self.info.has_keys()), self.history)
    }

    /// Whether it has a higher offset than `other`, and nothing shows that the two offsets do not compare.
    fn is_ahead_of(&self, other: &Candidate<'_>) -> bool {
        let other_offset = other.info.reached_offset();
        if self.info.reached_offset() <= other_offset {
            return false;
        }

        // The replication IDs prove that it has all writes of the other.
        if self.info.offset_in(&other.info.replication_id).is_some_and(|offset| offset >= other_offset) {
            return true;
        }

        // A server that has loaded an append-only file may have any data.
        if other.info.has_keys_without_offset() {
            return false;
        }

        // A replica that has not restarted has what the master last sent it. An outdated server needs more than an offset of
        // another history to pass it: twice its keys, as after an empty start of the master.
        let is_other_live = other.may_be_current && !other.has_restarted;
        if self.outdated.is_some() && is_other_live && self.info.keys <= other.info.keys.saturating_mul(2) {
            return false;
        }

        // A master's offset can begin again after a restart. So an earlier history may have a higher one, and still lack writes.
        let is_earlier =
            (other.may_be_current && !self.may_be_current) || (self.has_missed_failover && !other.has_missed_failover);
        !is_earlier
    }

    /// The failover with this target.
    pub(super) fn failover(&self, reason: Reason, phase: Phase) -> Failover {
        Failover {
            reason: reason.into(),
            phase: phase.into(),
            target: Some(self.address.clone()),
            run_id: self.info.run_id.clone(),
            replication_id: self.info.replication_id.clone(),
            offset: self.info.reached_offset(),
            was_master_loading: false,
        }
    }
}

/// The result of a search for candidates.
pub(super) struct Candidates<'a> {
    /// The best first: not outdated, then least behind, then lowest priority, then highest offset, then lowest run ID.
    /// Those that can prove nothing against a restarted master come last.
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
        let mut ranked = Vec::new();
        let mut excluded = Vec::new();
        for replica in &self.topology().replicas {
            match self.candidate(replica, reason) {
                Ok(candidate) => ranked.push(candidate),
                Err(flaw) => excluded.push((&replica.address, flaw)),
            }
        }

        // A stale replica is better only than empty ones, whose promotion would delete all data.
        let mut others = ranked.iter().filter(|candidate| !candidate.is_stale).peekable();
        let are_others_empty = others.peek().is_some() && others.all(|candidate| !candidate.info.has_keys());
        let stale = ranked.extract_if(.., |candidate| candidate.is_stale && !are_others_empty);
        excluded.extend(stale.map(|candidate| (candidate.address, STALE)));

        // A new leader does not know when the master failed. The link that broke last tells it.
        let linked = ranked.iter().filter(|candidate| !candidate.has_restarted);
        let least = linked.map(|candidate| candidate.link_down).min().unwrap_or_default();
        ranked.retain(|candidate| {
            let is_current = candidate.link_down <= least.saturating_add(self.options().stale_after());
            if !is_current {
                excluded.push((candidate.address, "lost its link long before the others"));
            }
            is_current
        });

        lift_those_ahead(&mut ranked);

        let in_step = ranked.iter().filter(|candidate| self.gap(candidate).is_none());
        let in_step_offset = in_step.map(|candidate| candidate.info.applied_offset()).max();
        ranked.sort_by_key(|candidate| {
            let info = candidate.info;
            // An append-only file holds no offset.
            let without_offset =
                (candidate.history == History::Unknown).then_some((candidate.was_lagging, Reverse(info.keys)));
            // A priority never outweighs writes that are known to be missing. In a planned failover, the target catches up.
            let offset = Reverse(info.applied_offset());
            let is_ahead = in_step_offset.is_some_and(|other| info.applied_offset() > other);
            let behind = (reason != Reason::Planned && !is_ahead && self.gap(candidate).is_some()).then_some(offset);
            // A replica that can prove nothing against a restarted master must not hide one that can.
            // Where only the numbers of keys decide, it proves as much as any other.
            let is_inconclusive = reason == Reason::Restarted
                && self.restarted_master().is_some_and(|master| master.loaded != Loaded::Unknown)
                && info.has_keys_without_offset()
                && !self.beats_restarted_master(candidate);
            (is_inconclusive, candidate.standing(), behind, candidate.priority, offset, without_offset, &info.run_id)
        });
        Candidates { ranked, excluded }
    }

    fn candidate<'a>(&'a self, replica: &'a Server, reason: Reason) -> Result<Candidate<'a>, &'static str> {
        let address = &replica.address;

        // Only a recent answer of the known process shows which data the server has.
        let observed = self.observed(address).ok_or("does not answer")?;
        if observed.info().is_none() || self.silence(address) >= self.options().answer_wait() {
            return Err("does not answer");
        }
        let info = self.info(replica).ok_or("has restarted")?;

        let upstream = info.upstream.as_ref();
        let priority = upstream.map(|upstream| upstream.priority).or(replica.priority).unwrap_or(DEFAULT_PRIORITY);
        let link = upstream.map(|upstream| upstream.link);
        let link_down = info.link_down().unwrap_or_default();

        // Unknown data are acceptable only if the master is gone, or if an operator insists.
        let is_forced = self.is_forced();
        let may_be_empty = is_forced || matches!(reason, Reason::Refused | Reason::Silent);
        let history = self.history(replica, info, reason).or(may_be_empty.then_some(History::Unknown));
        let history = history.ok_or("does not hold the master's data")?;

        let is_overtaken = reason == Reason::Restarted && self.is_overtaken(replica);

        // If an operator has promoted a server, that one is taken whatever its flaws. Another choice would make two masters.
        let successor = if reason == Reason::Planned { None } else { self.successor() };
        let is_successor = successor == Some(address);

        let has_restarted = !replica.was_master && link.is_none_or(|link| link == Link::NeverUp);
        let is_empty = (has_restarted && !info.has_keys()) || info.has_dropped_data();
        // Only a broken link tells Sentinel that. A restarted master may have even less, which shows after its load.
        let was_away = replica.is_stale || replica.has_missed_restart;
        let is_compared = reason == Reason::Restarted && !self.is_master_loading();
        let is_stale = was_away && info.link_down().is_some() && !is_compared;
        // After its restart, it may have linked to the former master.
        let was_absent =
            replica.is_former_master || (replica.needs_repoint && (has_restarted || history == History::Unknown));
        let has_missed_failover = was_absent && history != History::Current;

        // The row lacks the replication ID of a master that no leader has accepted. A replica's file has only that ID.
        let is_unwatched = reason != Reason::Restarted && self.master_sample().is_none();
        let has_kept_up = !was_absent && !replica.is_lagging && info.follows(&self.topology().master.address);
        let may_have_gone_on = has_kept_up && (is_unwatched || !has_restarted);
        let may_be_current = history == History::Current || (history == History::Unknown && may_have_gone_on);

        // Sentinel would have found no replica at that time, and would wait for its next attempt.
        let is_late = self.health().overdue_in().is_some_and(|turn| turn <= observed.loaded_in);
        // Only the earlier leader knew when that outage began. Neither matters once the master is back with its data.
        let may_be_late = self.stage().has_inherited_outage && self.master_sample().is_none() && !is_compared;

        // A defect ranks a candidate last, and a flaw excludes it. A full copy is neither: a replica keeps its data until it
        // loads the copy, and a promotion ends the transfer.
        let defects = [
            (is_empty, "is empty"),
            (replica.held.is_some(), "is held"),
            (has_missed_failover, "has missed a failover"),
            (was_away || (has_restarted && replica.is_lagging), "was away while the master ran"),
            (has_restarted && is_late, "was away at the end of the master's wait"),
            (has_restarted && may_be_late, "has restarted, and an earlier leader saw the master stop"),
        ];
        let flaws = [
            (priority == 0, "has priority 0"),
            (info.is_loading, "is loading its data"),
            (info.write_error.is_some(), "refuses writes, because its disk fails"),
            (is_empty && !may_be_empty, "is empty, and has not copied the master yet"),
            (is_overtaken && !is_forced, STALE),
            (replica.held.is_some() && !is_forced, "is held"),
            (observed.rejected_at.is_some_and(|time| self.now() < time + REJECTED_FOR), "rejected its promotion"),
            (reason == Reason::Planned && !info.is_linked(), "is not linked to the master"),
            (reason == Reason::Planned && history != History::Current, "has not reached the master's replication ID"),
            (successor.is_some() && !is_successor, "is not the new master"),
        ];

        match first_of(flaws) {
            Some(flaw) if !is_successor => Err(flaw),
            _ => Ok(Candidate {
                address,
                info,
                history,
                has_restarted,
                outdated: first_of(defects),
                is_stale: is_stale && !is_forced && !is_successor,
                may_be_current,
                has_missed_failover,
                was_lagging: replica.is_lagging,
                priority,
                link_down,
            }),
        }
    }

    fn history(&self, replica: &Server, info: &Info, reason: Reason) -> Option<History> {
        let topology = self.topology();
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
            let known = if was_promoted {
                of(&info.replication_id).or_else(|| of(&info.previous_replication_id))
            } else {
                None
            };
            // A former master may have returned, or an operator may have promoted a restarted replica before this leader saw it.
            let is_last_resort = info.has_keys()
                && (matches!(reason, Reason::Refused | Reason::Silent)
                    || (reason == Reason::Restarted && replica.is_former_master));
            return known.or(is_last_resort.then_some(History::Unknown));
        };

        // A restored master has a new replication ID, which the row gets only at the end of the failover.
        if self.is_reverting() && of(&info.previous_replication_id) == Some(History::Current) {
            return Some(History::Current);
        }

        // A replica with the ID of the restarted master has copied it. Another unknown ID comes from a run that the row has missed.
        let has_other_id = self.restarted_master().is_some_and(|master| master.replication_id != info.replication_id);
        let has_copied = reason == Reason::Restarted && upstream.link != Link::NeverUp && !has_other_id;
        let may_hold_data = !has_copied && (info.has_keys() || topology.replication_id.is_empty());
        let is_of_set = topology.contains(&upstream.master) || info.is_detached();
        // The row misses the ID of a promotion that was given up, and that of a master which ran while no leader watched.
        let has_gone_on = reason != Reason::Restarted && info.follows(&topology.master.address);
        let known =
            of(&info.replication_id).or_else(|| if has_gone_on { of(&info.previous_replication_id) } else { None });
        known.or((may_hold_data && is_of_set).then_some(History::Unknown))
    }
}

/// A defect only suggests that a candidate lacks data. So one that is ahead of others gets the best standing among them.
fn lift_those_ahead(candidates: &mut [Candidate<'_>]) {
    let lifted = |candidate: &Candidate<'_>| {
        let overtaken = candidates.iter().filter(|other| candidate.is_ahead_of(other));
        let best = overtaken.fold(candidate, |best, other| min_by_key(best, other, |one| one.standing()));
        (best.outdated, best.history)
    };
    let standings: Vec<_> = candidates.iter().map(lifted).collect();
    for (candidate, standing) in candidates.iter_mut().zip(standings) {
        (candidate.outdated, candidate.history) = standing;
    }
}

/// The first text whose condition holds.
fn first_of<const N: usize>(texts: [(bool, &'static str); N]) -> Option<&'static str> {
    texts.into_iter().find_map(|(applies, text)| applies.then_some(text))
}
