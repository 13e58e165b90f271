//! Diagnosis of the master: whether it has failed, and by which evidence. Chooses no replica and changes nothing.
//!
//! A closed connection, an error or a short silence is no fault. The replicas are witnesses: while one of them gets data from the master,
//! the trouble lies between the master and this member.

use std::time::Duration;

use super::{Address, Controller, Info, Reason, Reply, Server, Turn};

/// A failure of the master.
#[derive(Debug)]
pub(super) struct Fault {
    pub(super) reason: Reason,
    pub(super) evidence: String,
    /// The choice of a replica needs answers from this turn or later.
    pub(super) since: Turn,
}

impl Controller {
    /// Looks for signs of the master's life in a reply, before the reply replaces the last one.
    pub(super) fn note_life(&mut self, address: &Address, reply: &Reply) {
        if *address == self.topology.master.address {
            let is_answer = matches!(reply, Reply::Answered { .. } | Reply::Denied(_));
            self.stage.master_answers = self.stage.master_answers.saturating_add(is_answer.into());
            self.is_cut_off &= !is_answer;
        } else if let Reply::Answered { info, .. } = reply
            && let Some(last) = self.observed(address).and_then(|observed| observed.sample.as_ref())
            && info.is_linked()
            && info.replication_id == self.topology.replication_id
            && info.replication_id == last.info.replication_id
            && info.applied_offset() > last.info.applied_offset()
        {
            self.progress_at = self.progress_at.max(Some(last.asked_at));
        }
    }

    pub(super) fn diagnose(&mut self) {
        self.note_new_links();
        let known = self.fault.take();
        let Some((reason, evidence)) = self.find_fault() else { return };
        let since = known.filter(|known| known.reason == reason).map_or(self.turn, |known| known.since);
        if since == self.turn {
            self.alerted_at = self.now;
        }
        self.fault = Some(Fault { reason, evidence, since });
        // A replica cannot be linked to a failed master.
        self.servers.values_mut().for_each(|observed| observed.linked_at = self.now);
    }

    fn find_fault(&self) -> Option<(Reason, String)> {
        let master = &self.topology.master;
        let (address, observed) = (&master.address, self.observed(&master.address)?);
        if let Some(evidence) = observed.death()
            && !self.topology.replicas.iter().any(|replica| self.is_linked_to_master(replica))
            && !self.awaits_witness()
        {
            return Some((Reason::Refused, evidence.to_owned()));
        }
        if self.is_master_overdue() && !self.awaits_witness() {
            let error = observed.failure.as_ref().map(|error| format!("; last error: {error}")).unwrap_or_default();
            let milliseconds = self.master_silence().as_millis();
            let evidence = format!("no answer from {address} and no data at its replicas for {milliseconds} ms{error}");
            return Some((Reason::Silent, evidence));
        }
        let info = &observed.sample.as_ref()?.info;
        if master.run_id.is_empty() {
            return None;
        }
        if info.run_id != master.run_id {
            return Some((Reason::Restarted, format!("{address} has run ID {}, not {}", info.run_id, master.run_id)));
        }
        let upstream = info.upstream.as_ref().filter(|_| !info.is_detached())?;
        let is_lasting = self.now.saturating_sub(observed.replica_since?) >= self.options.down_after;
        (is_lasting || self.successor().is_some())
            .then(|| (Reason::Demoted, format!("{address} is a replica of {}", upstream.master)))
    }

    /// The time since the master last answered this member, or sent data to a replica.
    pub(super) fn master_silence(&self) -> Duration {
        let silence = self.silence(&self.topology.master.address);
        self.progress_at.map_or(silence, |time| silence.min(self.now.saturating_sub(time)))
    }

    /// Whether the master has been silent for `down-after-milliseconds`.
    pub(super) fn is_master_overdue(&self) -> bool {
        let silence = self.master_silence();
        silence >= self.options.down_after && !silence.is_zero()
    }

    /// Whether the replica is linked to the master itself. It may know the master by another name, but not as one of the replicas.
    pub(super) fn is_linked_to_master(&self, replica: &Server) -> bool {
        let Controller { topology, options, .. } = self;
        self.recent_info(replica, options.answer_wait()).filter(|info| info.is_linked()).is_some_and(|info| {
            let is_chained = topology.replicas.iter().any(|replica| info.follows(&replica.address));
            info.follows(&topology.master.address) || (info.replication_id == topology.replication_id && !is_chained)
        })
    }

    /// The master's answer, if it waits for data from a server of the set that waits for data itself. Servers restart like that if their
    /// files name an earlier master.
    pub(super) fn deadlocked_master(&self) -> Option<&Info> {
        let unlinked = |server| self.info(server).filter(|info| !info.is_master() && !info.is_linked());
        let info = unlinked(&self.topology.master)?;
        unlinked(self.topology.servers().find(|server| info.follows(&server.address))?).and(Some(info))
    }

    /// The server of the set that the master follows, if that is a master: an operator has swapped their roles.
    pub(super) fn successor(&self) -> Option<&Address> {
        let replica = self.topology.replica(&self.info(&self.topology.master)?.upstream.as_ref()?.master)?;
        self.info(replica)?.is_master().then_some(&replica.address)
    }
}
