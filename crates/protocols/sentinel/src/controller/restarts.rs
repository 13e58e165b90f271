//! The rule for a master that stops: how long it may stay away, and whether it keeps its role when it returns. Changes nothing.
//!
//! 1. A stopped master has `down-after-milliseconds` to return, as under Sentinel. With `fast_failover`, a replica in step ends that wait.
//!    It then has the time that it needs to load its data, or `master-reboot-down-after-period`.
//! 2. A server that is known to be empty or outdated does not replace it for `failover-timeout`.
//! 3. If it returns with provably less than a replica, it is replaced at once.
//!    A replica that loads its own file can prove that only afterwards, so the decision waits for it.
//! 4. All other servers copy the master.

use std::time::Duration;

use super::candidates::{Candidate, History};
use super::observed::Observed;
use super::{Address, Controller, Info, Loaded, Reason, Server};

impl Controller {
    /// The reason for which this candidate does not replace the master yet.
    pub(super) fn cause_of_wait(&self, reason: Reason, candidate: &Candidate<'_>) -> Option<String> {
        if reason == Reason::Restarted && !self.is_master_loading() {
            return None;
        }
        if reason == Reason::Restarted && !self.is_load_overdue() {
            return Some("the master loads its data".to_owned());
        }
        if self.successor() == Some(candidate.address) {
            return None;
        }

        // After a power cut, the master may only be the last server that starts. So the waits also count from the candidate's load.
        let age = match self.observed(candidate.address) {
            Some(observed) if candidate.has_restarted => observed.ready_for(self.now()),
            _ => Duration::MAX,
        };

        if let Some(defect) = candidate.outdated {
            let waited = self.now().saturating_sub(self.health().fault()?.began).min(age);
            let is_loading = |replica: &Server| self.info(replica).is_some_and(|info| info.is_loading);
            if waited < self.options().failover_timeout || self.topology().replicas.iter().any(is_loading) {
                return Some(format!("{} {defect}, so the master has failover-timeout to return", candidate.address));
            }
        }

        let is_cut_short = self.options().fast_failover && self.gap(candidate).is_none();
        let has_time_left = reason == Reason::Refused && !self.is_master_overdue() && !is_cut_short;
        let is_new = matches!(reason, Reason::Refused | Reason::Silent) && age < self.options().down_after;
        (has_time_left || is_new).then(|| "the master has down-after-milliseconds to return".to_owned())
    }

    pub(super) fn is_master_loading(&self) -> bool {
        self.restarted_master().is_some_and(|master| master.is_loading)
    }

    /// Whether the master has loaded for `master-reboot-down-after-period`.
    /// As in Sentinel, that period counts from the first answer of the new process.
    pub(super) fn is_load_overdue(&self) -> bool {
        let master = self.observed(&self.topology().master.address).filter(|_| self.is_master_loading());
        master
            .zip(self.options().load_timeout)
            .is_some_and(|(master, limit)| self.now() >= master.process_since + limit)
    }

    /// A replica that still loads its own file, and may turn out to have more than the restarted master.
    pub(super) fn loading_rival(&self) -> Option<&Address> {
        let master = self.restarted_master()?;
        if !master.is_master() || master.loaded == Loaded::AppendOnlyFile {
            return None;
        }
        let is_loading = |replica: &&Server| {
            let info = self.observed(&replica.address).and_then(Observed::info);
            info.is_some_and(Info::loads_own_file) && self.silence(&replica.address) < self.options().down_after
        };
        let mut eligible = self.topology().replicas.iter().filter(|replica| replica.is_eligible());
        eligible.find(is_loading).map(|replica| &replica.address)
    }

    /// The last answer from the master's address, unless it comes from a server of another set.
    pub(super) fn restarted_master(&self) -> Option<&Info> {
        let sample = self.observed(&self.topology().master.address)?.sample.as_ref()?;
        (!sample.is_foreign).then_some(&sample.info)
    }

    /// Whether this candidate replaces the new process at the master's address.
    pub(super) fn beats_restarted_master(&self, candidate: &Candidate<'_>) -> bool {
        let Some(master) = self.restarted_master() else { return true };
        master.is_loading || self.successor() == Some(candidate.address) || has_less(master, candidate)
    }
}

/// Whether a restarted master has provably less data than the candidate.
fn has_less(master: &Info, candidate: &Candidate<'_>) -> bool {
    let replica = candidate.info;
    // A replacement erases the writes that the master has taken since its start, so they count too.
    let gained = if master.is_master() { master.offset.saturating_sub(master.previous_offset) } else { 0 };
    if let Some(offset) = master.offset_in(&replica.replication_id) {
        let gained = if replica.replication_id == master.replication_id { 0 } else { gained };
        return offset.saturating_add(gained) < replica.reached_offset();
    }

    match master.loaded {
        // Offsets go on across failovers, so a file of an earlier history ends below the present one.
        Loaded::Snapshot => {
            let (id, end) = if master.is_master() {
                (&master.previous_replication_id, master.previous_offset)
            } else {
                (&master.replication_id, master.offset)
            };
            let is_current = candidate.history == History::Current;
            let reached = if is_current { Some(replica.reached_offset()) } else { replica.offset_in(id) };
            reached.is_some_and(|reached| end.saturating_add(gained) < reached)
        }
        Loaded::Nothing => replica.has_keys(),
        // It holds no offset, and keys may have been deleted.
        Loaded::AppendOnlyFile => false,
        // Clients write to an empty master at once, so a few keys mean nothing.
        Loaded::Unknown => master.keys.saturating_mul(2) < replica.keys,
    }
}

/// The data that a copy of the master has erased from a server, as far as offsets tell. `before` is its last answer without a link.
pub(super) fn erased(before: &Info, master: &Info) -> Option<String> {
    if before.replication_id == master.replication_id {
        return None;
    }
    let Some(reached) = before.offset_in(&master.previous_replication_id) else {
        return before
            .has_keys()
            .then(|| format!("it had {} keys, and no offset tells which the master lacks", before.keys));
    };

    let shared = reached.min(master.previous_offset);
    let own_bytes = before.offset.saturating_sub(shared);
    (own_bytes > 0)
        .then(|| format!("it had {own_bytes} bytes of writes that the master lacks, from offset {shared} on"))
}
