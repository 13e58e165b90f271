//! Planned failover up to the promotion: the pause, the demotion, and the comparison of offsets. Promotes nothing.
//!
//! A pause can lapse while the cluster has no leader, so it proves nothing. The demoted master is a read-only replica of nothing, and
//! stays so without any timer. Its offset is then final.

use super::failover::Target;
use super::{Command, Controller, Failover, Phase, Reason, Record};

/// A phase times out only after this many answers of the master. A stalled master does not use up the target's time.
const ANSWERS_BEFORE_TIMEOUT: u32 = 10;

impl Controller {
    /// The pause covers both phases that wait for the target.
    pub(super) fn pause(&self) -> Command {
        Command::Pause(self.options().catch_up_timeout.saturating_mul(2))
    }

    fn is_overdue(&self) -> bool {
        self.now().saturating_sub(self.stage().began) >= self.options().catch_up_timeout
            && self.stage().master_answers >= ANSWERS_BEFORE_TIMEOUT
    }

    /// [`Phase::Pausing`]. If the master rejects the pause, the failover goes on: clients then get `READONLY` for a moment.
    pub(super) fn catch_up(&mut self) {
        if self.stage().abort.is_none() && self.is_overdue() {
            let time = self.options().catch_up_timeout;
            let evidence = self.candidates(Reason::Planned).evidence();
            self.begin_abort(format!("no replica reached the master's offset within {time:?}: {evidence}"));
        }
        let limit = self.options().failover_timeout.max(self.options().catch_up_timeout);
        if self.stage().abort.is_none() && self.now().saturating_sub(self.stage().began) >= limit {
            self.begin_abort("the master did not answer the leader within failover-timeout".to_owned());
        }
        if self.stage().abort.is_some() {
            return self.abort();
        }

        let master = self.topology().master.address.clone();
        let pause = self.done(&master, &self.pause()).map(|done| (done.offset, done.error.clone()));
        // Writes must not wait for a slow replica that is not chosen.
        if pause.is_none() && !self.are_replicas_heard(self.stage().turn, self.options().answer_wait()) {
            return;
        }

        let candidates = self.candidates(Reason::Planned);
        let (Some(best), Some(_)) = (candidates.ranked.first(), self.healthy_master()) else { return };
        let Some((offset, error)) = pause else { return self.send(&master, self.pause()) };

        if best.info.applied_offset() >= offset {
            let pause = error.map_or("paused writes".to_owned(), |error| format!("rejected the pause ({error})"));
            let evidence = format!("{master} {pause} at offset {offset}; {}", candidates.evidence());
            let action = format!("chose {} as the next master", best.address);
            let mut topology = self.topology().clone();
            topology.failover = Some(best.failover(Reason::Planned, Phase::Demoting));
            self.commit(topology, vec![Record::new(action, Reason::Planned.cause(), &evidence)]);
        }
    }

    /// [`Phase::Demoting`].
    pub(super) fn demote(&mut self, failover: &Failover) {
        let master = self.topology().master.address.clone();
        let (address, target) = match self.target(failover) {
            Target::Lost(cause) => return self.revert(&cause),
            _ if self.is_overdue() => {
                let time = self.options().catch_up_timeout;
                return self.revert(&format!("the target did not reach the master's final offset within {time:?}"));
            }
            Target::Unknown => return,
            Target::Intact(address, target) => (address, target),
        };

        let Some(done) = self.done(&master, &Command::Demote) else { return self.send(&master, Command::Demote) };
        if let Some(error) = &done.error {
            return self.revert(&format!("{master} rejects its demotion: {error}"));
        }

        let Some(info) = self.info(&self.topology().master) else { return };
        if !info.is_detached() {
            self.revert(&format!("another client changed the role of {master}"));
        } else if info.upstream.as_ref().is_some_and(|upstream| upstream.is_writable) {
            self.revert(&format!("{master} takes writes as a replica, which could be lost: set replica-read-only yes"));
        } else if target.replication_id == info.replication_id && target.applied_offset() >= info.offset {
            let offset = info.offset;
            let evidence = format!("{address} has offset {}, and {master} ended at {offset}", target.applied_offset());
            let record = Record::new(format!("demoted {master}"), Reason::Planned.cause(), &evidence);
            let topology = self.promoting(Failover { phase: Phase::Promoting.into(), offset, ..failover.clone() });
            self.commit(topology, vec![record]);
        }
    }
}
