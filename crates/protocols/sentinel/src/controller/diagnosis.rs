//! Diagnosis of the master: whether it has failed, and by which evidence. Chooses no replica and changes nothing.
//!
//! A closed connection, an error or a short silence is no fault. The replicas are witnesses: while one of them gets data from the master,
//! the trouble lies between the master and this member. That holds only for a bounded time if no member and no writer reaches it.

use std::iter::successors;
use std::time::Duration;

use super::{Address, Controller, Failover, Info, Phase, Reason, Server};

impl Controller {
    pub(super) fn find_fault(&self) -> Option<(Reason, String)> {
        let master = &self.topology().master;
        let address = &master.address;
        let observed = self.observed(&master.address)?;

        if let Some(evidence) = observed.death()
            && let Some(members) = self.quorum().refusal()
            && !self.topology().replicas.iter().any(|replica| self.is_linked_to_master(replica))
            && !self.awaits_witness()
        {
            return Some((Reason::Refused, format!("{evidence}, {members}")));
        }

        if self.is_master_overdue()
            && !self.awaits_witness()
            && let Some(members) = self.quorum().silence()
        {
            let error = observed.failure.as_ref().map(|error| format!("; last error: {error}")).unwrap_or_default();
            let milliseconds = self.master_silence().as_millis();
            let evidence =
                format!("no answer from {address} and no data at its replicas for {milliseconds} ms, {members}{error}");
            return Some((Reason::Silent, evidence));
        }

        if self.is_master_given_up()
            && let Some(members) = self.quorum().silence()
        {
            return Some((Reason::Silent, format!("no answer from {address}, {members}; only replicas reach it")));
        }

        let info = &observed.sample.as_ref()?.info;
        if master.run_id.is_empty() {
            return None;
        }
        if info.run_id != master.run_id {
            return Some((Reason::Restarted, format!("{address} has run ID {}, not {}", info.run_id, master.run_id)));
        }

        if let Some(error) = observed.lasting_write_error(self.options().down_after)
            && info.is_master()
        {
            return Some((Reason::Unwritable, format!("{address} answers PING with {error}")));
        }

        let upstream = info.upstream.as_ref()?;
        if info.is_detached() {
            return None;
        }

        // The promotion of the master is under way, and gets its time.
        let since = observed.replica_since?.max(if self.is_reverting() { self.stage().began } else { Duration::ZERO });
        let is_certain = !self.is_reverting() && (self.successor().is_some() || self.deadlocked_master().is_some());
        (is_certain || self.now().saturating_sub(since) >= self.options().down_after)
            .then(|| (Reason::Demoted, format!("{address} is a replica of {}", upstream.master)))
    }

    /// Whether the master is replaced although replicas reach it. An earlier `SENTINEL FAILOVER` must still lose nothing.
    fn is_master_given_up(&self) -> bool {
        let silence = self.silence(&self.topology().master.address);
        let since = |time: Duration| self.now().saturating_sub(time);
        let counted = match self.topology().failover.as_ref().map(|failover| (failover.phase(), failover.reason())) {
            // If no client writes either, the clients may be cut off like the members.
            None => Some(silence.min(since(self.health().written_at())))
                .filter(|idle| *idle >= self.options().failover_timeout),
            Some((Phase::Pausing, _)) => Some(silence.saturating_sub(since(self.stage().began))),
            Some((Phase::Promoting, Reason::Silent)) => Some(silence),
            _ => None,
        };
        counted.is_some_and(|time| time >= self.options().down_after)
    }

    /// The members that get no answer from the master, if only the replicas keep it from counting as failed.
    pub(super) fn members_without_master(&self) -> Option<&str> {
        let is_long = self.silence(&self.topology().master.address) >= self.options().down_after;
        let members = self.quorum().silence()?;
        (is_long && self.health().fault().is_none()).then_some(members)
    }

    pub(super) fn is_reverting(&self) -> bool {
        self.topology().failover.as_ref().map(Failover::phase) == Some(Phase::Reverting)
    }

    /// The time since the master last answered a member, or sent data to a replica.
    pub(super) fn master_silence(&self) -> Duration {
        let silence = self.silence(&self.topology().master.address);
        self.health().progress_at().map_or(silence, |time| silence.min(self.now().saturating_sub(time)))
    }

    /// Whether the master has been silent for `down-after-milliseconds`.
    pub(super) fn is_master_overdue(&self) -> bool {
        let silence = self.master_silence();
        silence >= self.options().down_after && !silence.is_zero()
    }

    /// Whether the replica is linked to the master itself. It may know the master by another name, but not as one of the replicas.
    pub(super) fn is_linked_to_master(&self, replica: &Server) -> bool {
        let topology = self.topology();
        self.recent_info(replica, self.options().answer_wait()).filter(|info| info.is_linked()).is_some_and(|info| {
            let is_chained = topology.replicas.iter().any(|replica| info.follows(&replica.address));
            info.follows(&topology.master.address) || (info.replication_id == topology.replication_id && !is_chained)
        })
    }

    /// The master's answer, if it waits for data from servers of the set that have no source themselves. Servers restart like that if
    /// their files name an earlier master. A switch by hand can leave such a cycle too, even with all links up.
    pub(super) fn deadlocked_master(&self) -> Option<&Info> {
        let source = |info: &Info| self.info(self.topology().servers().find(|server| info.follows(&server.address))?);
        let is_unlinked = |info: &Info| !info.is_master() && !info.is_linked();
        let info = self.info(&self.topology().master)?;
        let is_cycle = successors(Some(info), |info| source(info)).nth(self.topology().replicas.len() + 1).is_some();
        (is_cycle || (is_unlinked(info) && is_unlinked(source(info)?))).then_some(info)
    }

    /// The replica that an operator has made the master: the old master follows it, or has not answered since.
    pub(super) fn successor(&self) -> Option<&Address> {
        let is_successor = |replica: &&Server| match self.info(&self.topology().master) {
            Some(master) => master.follows(&replica.address),
            None => {
                let promoted_in = self.observed(&replica.address).and_then(|observed| observed.promoted_in);
                !replica.was_master && promoted_in > self.master_sample().map(|sample| sample.asked)
            }
        };
        let mut masters =
            self.topology().replicas.iter().filter(|replica| self.info(replica).is_some_and(Info::is_master));
        masters.find(is_successor).map(|replica| &replica.address)
    }

    /// The silent servers for which another member should lead, if it reaches them. A former master may still take writes.
    pub(crate) fn unreached(&self) -> Vec<Address> {
        let is_silent = |address| self.silence(address) >= self.options().interval();
        let needs_all = self.health().fault().is_some() || is_silent(&self.topology().master.address);
        let needed = self.topology().servers().filter(|server| self.is_in_charge() && (needs_all || server.was_master));
        needed.filter(|server| is_silent(&server.address)).map(|server| server.address.clone()).collect()
    }
}
