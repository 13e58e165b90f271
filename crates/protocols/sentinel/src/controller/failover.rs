//! Failover: the choice after a fault, the promotion, the switch, and the way back. `planned` has the steps before a planned promotion.
//! Repoints no replica.

use std::time::Duration;

use super::observed::{Done, Observed};
use super::{Address, Command, Controller, Failover, Info, Phase, Reason, Record, Server, Topology, Turn};

/// The state of a failover's target.
pub(super) enum Target<'a> {
    /// It is the chosen process, and holds the data for which it was chosen.
    Intact(&'a Address, &'a Info),
    /// It has not answered yet.
    Unknown,
    Lost(String),
}

impl Controller {
    pub(super) fn fail_over(&mut self) {
        if !self.is_in_charge() && !self.topology().is_changing_roles() {
            return;
        }
        match self.topology().failover.clone() {
            Some(failover) if failover.phase() == Phase::Promoting => self.promote(&failover),
            _ if self.health().fault().is_some() => self.choose(),
            Some(failover) if failover.phase() == Phase::Reverting => self.restore_master(),
            Some(failover) if failover.phase() == Phase::Demoting => self.demote(&failover),
            // A backup of the rows, taken before a failover, can name a master that the failover has demoted.
            _ if self.info(&self.topology().master).is_some_and(Info::is_detached) => {
                self.revert("the master is a replica of nothing, and no failover explains that");
            }
            Some(_) => self.catch_up(),
            None => {}
        }
    }

    /// Chooses the target for a failed master, from offsets that were read after the fault.
    fn choose(&mut self) {
        let Some(fault) = self.health().fault() else { return };
        let reason = fault.reason;
        let since = fault.since;
        let cause = fault.evidence.clone();

        // An offset from before the fault could rank a replica below one with fewer writes.
        if !self.are_replicas_heard(since, self.options().answer_wait()) {
            return;
        }

        let candidates = self.candidates(reason);
        let best = candidates.ranked.first();
        let gap = best.and_then(|best| self.gap(best)).map(|gap| format!("; {gap}")).unwrap_or_default();
        let evidence = format!("{cause}; {}{gap}", candidates.evidence());

        // The master waits for data from servers that have no source. It gets its role back, unless it is empty and a
        // replica can replace it.
        if let Some(master) = self.deadlocked_master()
            && reason == Reason::Demoted
            && !self.is_reverting()
            && (master.has_keys() || best.is_none())
        {
            return self.revert("the master is a replica of a replica");
        }
        let Some(best) = best else { return self.go_on_without_candidate(reason, since, &evidence) };

        // Better data than those of the best candidate may return. Only an operator accepts their loss before that.
        if let Some(wait) = self.cause_of_wait(reason, best)
            && !self.is_forced()
        {
            self.obstacle = Some(format!("{wait}; SENTINEL FAILOVER ends the wait: {evidence}"));
            return;
        }

        // A master that restarted from its own files may still have the newest data.
        if reason == Reason::Restarted && !self.beats_restarted_master(best) {
            return self.keep_restarted_master(since, "nothing shows that it has lost data", &evidence);
        }

        // If all servers were silent, this member was cut off. The master's answer may only be the last to arrive.
        let mut witnesses = candidates.ranked.iter().filter_map(|candidate| self.observed(candidate.address));
        if reason == Reason::Silent && !self.is_forced() && !witnesses.any(|observed| self.is_witness(observed)) {
            return;
        }

        // The choice is committed before any command is sent, so the next leader goes on with the same target.
        let mut failover = best.failover(reason, Phase::Promoting);
        failover.was_master_loading = reason == Reason::Restarted && self.is_master_loading();
        if self.topology().failover.as_ref() != Some(&failover) {
            let cause =
                if failover.was_master_loading { "the master restarted, and still loads" } else { reason.cause() };
            let record = Record::new(format!("chose {} as the next master", best.address), cause, &evidence);
            let mut topology = self.promoting(failover);
            topology.master.is_down = true;
            self.commit(topology, vec![record]);
        }
    }

    /// Whether a client sent `SENTINEL FAILOVER` after the master had failed. That accepts the loss of data.
    pub(super) fn is_forced(&self) -> bool {
        self.topology().failover.as_ref().map(Failover::phase) == Some(Phase::Pausing)
            && self.stage().began_without_master
            && self.health().fault().is_some()
    }

    fn go_on_without_candidate(&mut self, reason: Reason, since: Turn, evidence: &str) {
        let obstacle = format!("no replica can replace the master: {evidence}");
        let is_late = self.now().saturating_sub(self.stage().began) >= self.options().failover_timeout;
        if reason == Reason::Restarted && self.restarted_master().is_some() {
            self.keep_restarted_master(since, "no replica can replace it", evidence);
        } else if reason == Reason::Demoted && self.is_reverting() {
            self.restore_master();
        } else if self.topology().failover.is_some() && (is_late || !self.topology().is_changing_roles()) {
            self.end_without_switch(&obstacle);
        }
        self.obstacle.get_or_insert(obstacle);
    }

    /// Whether the server has answered promptly for `down_after`. Then this member was not cut off from all servers.
    fn is_witness(&self, observed: &Observed) -> bool {
        self.now().saturating_sub(observed.reachable_since) >= self.options().down_after
    }

    /// The row before a promotion. The target needs a repoint from now on, unless it becomes the master.
    pub(super) fn promoting(&self, failover: Failover) -> Topology {
        let mut topology = self.topology().clone();
        for replica in &mut topology.replicas {
            if failover.target.as_ref() == Some(&replica.address) {
                replica.needs_repoint = true;
                replica.was_master = true;
            }
        }
        topology.failover = Some(failover);
        topology
    }

    /// Accepts the new process, since no replica has better data. That is final, so slow replicas get their full time.
    fn keep_restarted_master(&mut self, since: Turn, cause: &str, evidence: &str) {
        let Some(master) = self.observed(&self.topology().master.address) else { return };
        let Some(info) = master.info().filter(|info| !info.is_loading).cloned() else { return };
        let loaded_in = master.loaded_in;
        if let Some(replica) = self.loading_rival() {
            self.obstacle = Some(format!("{replica} may have more data than the restarted master: {evidence}"));
            return;
        }

        // A replica that refused a request before the end of the master's load may have started since.
        let is_misled = self.follows_outdated_server(&info);
        let is_early = !self.are_refusals_confirmed(loaded_in) || self.awaits_replica() || self.awaits_link();
        if !is_misled && (is_early || !self.are_replicas_heard(since, self.options().down_after)) {
            return;
        }

        let mut topology = self.topology().clone();
        for replica in &mut topology.replicas {
            replica.is_stale |= self.may_have_missed_writes(replica);
        }
        topology.master.run_id.clone_from(&info.run_id);
        topology.master.is_down = false;
        topology.failover = None;
        topology.note_replication_id(&info.replication_id);
        let address = &self.topology().master.address;
        let evidence = format!("{evidence}; {address} has {} keys", info.keys);
        let mut records = vec![Record::new(format!("kept the restarted master {address}"), cause, &evidence)];
        if is_misled {
            let reason = Reason::Restarted.into();
            let phase = Phase::Reverting.into();
            topology.failover = Some(Failover { reason, phase, ..Failover::default() });
            let cause = "it restarted as a replica of an earlier master";
            records.push(Record::new(format!("restores {address} as the master"), cause, ""));
        }
        self.commit(topology, records);
    }

    /// Whether the restarted master is about to replace its data by older ones, because its file names an earlier master.
    fn follows_outdated_server(&self, master: &Info) -> bool {
        let Some(source) = self.topology().replicas.iter().find(|replica| master.follows(&replica.address)) else {
            return false;
        };
        let is_heir = |info: &Info| info.is_master() && info.offset_in(&self.topology().replication_id).is_some();
        master.has_keys() && !master.is_linked() && !self.info(source).is_some_and(is_heir)
    }

    /// After a partition, an election or a power cut, the master may only be the first server that answers.
    fn awaits_replica(&self) -> bool {
        let is_awaited = |replica: &Server| {
            self.observed(&replica.address).is_some_and(|observed| match observed.info() {
                Some(info) => info.run_id != replica.run_id && !info.is_master(),
                None => observed.refusals == 0,
            })
        };
        self.topology().replicas.iter().filter(|replica| replica.is_eligible()).any(is_awaited)
            && self.observed(&self.topology().master.address).is_some_and(|master| {
                self.now().saturating_sub(master.reachable_since.max(master.process_since)) < self.options().down_after
            })
    }

    pub(super) fn target(&self, failover: &Failover) -> Target<'_> {
        let replica = failover.target.as_ref().and_then(|address| self.topology().replica(address));
        let Some((address, observed)) =
            replica.and_then(|replica| Some((&replica.address, self.observed(&replica.address)?)))
        else {
            return Target::Lost("the target has left the set".to_owned());
        };

        let limit = if failover.reason() == Reason::Planned { self.options().catch_up_timeout } else { Duration::MAX };
        if observed.death().is_some() || observed.silence(self.now()) >= limit.min(self.options().down_after) {
            return Target::Lost(format!("the target {address} does not answer"));
        }
        if let Some(error) = &observed.denial {
            return Target::Lost(format!("the target {address} refuses this member: {error}"));
        }

        let Some(info) = observed.info() else { return Target::Unknown };
        let has_history = info.replication_id == failover.replication_id
            || (info.is_master() && info.previous_replication_id == failover.replication_id);
        if info.run_id != failover.run_id {
            Target::Lost(format!("the target {address} has restarted"))
        } else if !has_history || info.applied_offset() < failover.offset {
            Target::Lost(format!("the target {address} no longer holds the data for which it was chosen"))
        } else if let Some(Done { error: Some(error), .. }) = self.done(address, &self.promotion()) {
            Target::Lost(format!("the target {address} rejects its promotion: {error}"))
        } else {
            Target::Intact(address, info)
        }
    }

    fn promotion(&self) -> Command {
        Command::Promote { lifts_fence: self.topology().has_fence }
    }

    fn promote(&mut self, failover: &Failover) {
        // No client knows the target yet, and the master may have writes that the target lacks. Only a planned choice rules that out.
        let master = self.recent_info(&self.topology().master, self.options().suspect_after());
        let is_demoted = self.health().fault().is_none() && master.is_some_and(Info::is_detached);
        let takes_writes = self.healthy_master().is_some_and(|info| info.write_error.is_none());
        if takes_writes || (is_demoted && failover.reason() != Reason::Planned) {
            return self.revert("the master answers again");
        }
        if self.is_choice_outdated(failover) {
            return self.choose();
        }

        let master = self.topology().master.address.clone();
        let is_master_heard =
            self.health().fault().is_some() || self.is_heard(&master, 0, self.options().answer_wait());
        match self.target(failover) {
            Target::Intact(address, info) if info.is_master() && self.done(address, &self.promotion()).is_some() => {
                let (topology, record) = self.switched(failover, address, info);
                let promoted = self.done(address, &self.promotion()).map(|done| (done.sent, done.at));
                if promoted.is_some_and(|(turn, at)| self.is_master_checked(turn, at)) {
                    self.commit(topology, vec![record]);
                }
            }
            Target::Intact(address, _) if is_master_heard => self.send(&address.clone(), self.promotion()),
            Target::Intact(..) | Target::Unknown => {}
            Target::Lost(cause) if is_demoted => self.revert(&cause),
            Target::Lost(cause) => {
                self.choose();
                self.obstacle = Some(self.obstacle.take().map_or(cause.clone(), |rest| format!("{cause}; {rest}")));
            }
        }
    }

    /// Whether the master has restarted or ended its load since the choice, and may keep its role. Clients may write to it already.
    fn is_choice_outdated(&self, failover: &Failover) -> bool {
        if self.health().fault().is_none_or(|fault| fault.reason != Reason::Restarted) {
            return false;
        }
        let knew_of_restart = failover.reason() == Reason::Restarted;
        if self.is_master_loading() {
            return !knew_of_restart;
        }

        // The promotion changes the target's replication ID, so a choice that has compared the data is not checked again.
        if knew_of_restart && !failover.was_master_loading {
            return false;
        }

        let target = failover.target.as_ref().and_then(|address| self.topology().replica(address));
        let has_kept_data = |best| !self.beats_restarted_master(best);
        target.is_some_and(|target| self.is_overtaken(target))
            || self.candidates(Reason::Restarted).ranked.first().is_some_and(has_kept_data)
    }

    /// The row that names the promoted target to clients.
    fn switched(&self, failover: &Failover, address: &Address, info: &Info) -> (Topology, Record) {
        let mut topology = self.topology().clone();
        topology.master.has_late_clients = true;
        topology.switch_to(address);
        topology.note_replication_id(&info.replication_id);
        topology.previous_replication_id.clone_from(&info.previous_replication_id);
        topology.last_reason = Some(failover.reason);
        topology.replicas.iter_mut().for_each(|replica| replica.needs_repoint = true);
        let action = format!("switched the master from {} to {address}", self.topology().master.address);
        let evidence = format!("{address} reports the role master at offset {}; epoch {}", info.offset, topology.epoch);
        (topology, Record::new(action, failover.reason().cause(), &evidence))
    }

    /// Gives up a failover that may have changed a role.
    pub(super) fn revert(&mut self, cause: &str) {
        let mut topology = self.topology().clone();
        topology.failover.get_or_insert_default().set_phase(Phase::Reverting);
        let action = format!("restores {} as the master", topology.master.address);
        self.commit(topology, vec![Record::new(action, cause, "")]);
    }

    /// Promotes the master even if it reports that role: an earlier leader's demotion may still be on its way.
    fn restore_master(&mut self) {
        if self.stage().abort.is_some() {
            return self.abort();
        }
        let master = self.topology().master.address.clone();
        let promotion = Command::Promote { lifts_fence: false };
        match (self.done(&master, &promotion).map(|done| done.error.clone()), self.healthy_master()) {
            (Some(None), Some(_)) => self.end_without_switch("the old master has its role again"),
            // A server that rejects the promotion rejects the demotion too.
            (Some(Some(error)), Some(_)) => {
                self.begin_abort(format!("{master} rejects changes of its role: {error}"));
                self.abort();
            }
            _ => self.send(&master, promotion),
        }
    }

    /// Ends a failover that has changed no role, for the cause in the stage. The pause ends first, if the master can be reached.
    pub(super) fn abort(&mut self) {
        let master = self.topology().master.address.clone();
        if self.info(&self.topology().master).is_some() && self.done(&master, &Command::Unpause).is_none() {
            self.send(&master, Command::Unpause);
        } else if let Some(cause) = self.stage().abort.clone() {
            self.end_without_switch(&cause);
        }
    }

    fn end_without_switch(&mut self, cause: &str) {
        let mut topology = self.topology().clone();
        topology.failover = None;
        if let Some(info) = self.healthy_master() {
            topology.master.is_down = false;
            topology.note_replication_id(&info.replication_id);
        }
        let evidence = format!("{} stays the master", topology.master.address);
        let action = if self.topology().is_reinstating() { "ended the failover" } else { "aborted the failover" };
        self.commit(topology, vec![Record::new(action.to_owned(), cause, &evidence)]);
    }
}
