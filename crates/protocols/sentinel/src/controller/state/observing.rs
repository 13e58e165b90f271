//! Conclusions from the servers' replies: the master's health, and the links, lag and deviations of the replicas.

use std::time::Duration;

use super::Controller;
use crate::controller::observed::{LinkTest, Observed};
use crate::controller::{Action, Address, Info, Reply, Server, Turn};

/// The size of the `PING` that an idle master sends its replicas.
const PING_BYTES: u64 = 14;

impl Controller {
    /// Whether a server is known to be gone without asking it: the row says so, or the servers that answer have no link with it.
    ///
    /// A failed look-up counts as silence only then. DNS may be down, but a stopped container loses its name too.
    pub(super) fn is_missed(&self, address: &Address) -> bool {
        let master = &self.topology.master;
        if *address != master.address {
            let is_down = self.topology.replica(address).is_some_and(|replica| replica.is_down);
            let is_listed = self.listed_replicas().any(|(listed, _)| listed == address);
            return is_down || (self.info(master).is_some() && !is_listed);
        }
        let mut answering = self.topology.replicas.iter().filter(|replica| self.info(replica).is_some()).peekable();
        master.is_down || (answering.peek().is_some() && !answering.any(|replica| self.is_linked_to_master(replica)))
    }

    /// Looks for signs of the master's life in a reply, before the reply replaces the last one.
    pub(super) fn note_life(&mut self, address: &Address, reply: &Reply) {
        if *address == self.topology.master.address {
            let is_answer = matches!(reply, Reply::Answered { .. } | Reply::Denied(_));
            self.stage.master_answers = self.stage.master_answers.saturating_add(is_answer.into());
            if is_answer {
                self.health.note_answer();
                self.quorum.forget();
            }
        } else if let Reply::Answered { info, .. } = reply
            && let Some(last) = self.observed(address).and_then(|observed| observed.sample.as_ref())
            && info.is_linked()
            && info.replication_id == self.topology.replication_id
            && info.replication_id == last.info.replication_id
            && info.applied_offset() > last.info.applied_offset()
        {
            let asked_at = last.asked_at;
            let bytes = info.applied_offset() - last.info.applied_offset();
            // The master also replicates each expiry, as a deletion.
            let is_write = bytes != PING_BYTES && info.keys >= last.info.keys;
            self.health.note_replication(asked_at, is_write, self.now);
        }
    }

    /// `elapsed` is the time since the last turn.
    pub(super) fn diagnose(&mut self, elapsed: Duration) {
        self.note_new_links();
        let found = self.find_fault();
        let master = &self.topology.master.address;
        let is_overdue = self.silence(master) >= self.options.down_after || self.is_load_overdue();
        let has_loaded = self.observed(master).and_then(Observed::info).is_some_and(|info| !info.is_loading);
        self.health.note_fault(found, self.turn, self.now);
        self.health.note_overdue(is_overdue, has_loaded, self.turn);
        let Some(fault) = self.health.fault() else { return };
        if fault.since == self.turn {
            self.alerted_at = self.now;
        }

        // A replica cannot be linked to a failed master, so its time without a link stands still. A failover lets it begin anew.
        for (address, observed) in &mut self.servers {
            let begins_anew = self.topology.failover.is_some() || *address == self.topology.master.address;
            observed.linked_at = if begins_anew { self.now } else { self.now.min(observed.linked_at + elapsed) };
        }
    }

    /// Ends the link test of `witnesses` when the master is no longer overdue. A new link proves that it runs.
    fn note_new_links(&mut self) {
        let has_passed = |replica: &Server| {
            matches!(self.link_test(replica), LinkTest::Closed(_)) && self.is_linked_to_master(replica)
        };
        if self.topology.replicas.iter().any(has_passed) {
            self.health.note_new_link(self.now);
        }
        if !self.is_master_overdue() {
            self.servers.values_mut().for_each(|observed| observed.link_test = LinkTest::Untested);
        }
    }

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

    pub(super) fn ask_members(&mut self) {
        let master = &self.topology.master.address;
        let silence = self.silence(master);
        let is_dead = self.observed(master).and_then(Observed::death).is_some();
        if let Some(is_refused) = self.quorum.ask(is_dead, silence, self.now, &self.options) {
            self.actions.push(Action::Confirm { server: master.clone(), is_refused });
        }
    }

    pub(in crate::controller) fn note_links(&mut self) {
        let is_linked = |replica: &&Server| {
            self.recent_info(replica, self.options.answer_wait()).is_some_and(|info| self.is_replicating(info))
                || self.listed_replicas().any(|listed| listed == (&replica.address, true))
        };
        let linked: Vec<&Address> = self.topology.replicas.iter().filter(is_linked).map(|one| &one.address).collect();
        for (_, observed) in self.servers.iter_mut().filter(|(address, _)| linked.contains(address)) {
            observed.linked_at = self.now;
        }
    }

    /// Notes that a server differs from the row, and returns the turn in which that began. See [`Observed::deviate`].
    pub(in crate::controller) fn note_deviation(&mut self, address: &Address) -> Option<Turn> {
        Some(self.servers.get_mut(address)?.deviate(self.turn))
    }

    /// Notes that a server matches the row, so that its next deviation needs a new proof of leadership.
    pub(in crate::controller) fn end_deviation(&mut self, address: &Address) {
        self.servers.get_mut(address).into_iter().for_each(|observed| observed.deviation = None);
    }
}
