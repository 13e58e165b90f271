//! The events of an ordinary day: the leader hands over, its disk stalls, or its process is paused.
//!
//! No request may fail, which the clients check. Only a hand-over and a long pause may change the leader.

use super::World;
use super::action::Action;
use crate::clock::{MILLISECOND, SECOND};
use crate::invariants::{Invariant, Verdict, ensure};

const SHORT_PAUSE: u64 = 700 * MILLISECOND;
const LONG_PAUSE: u64 = 3 * SECOND;

impl World {
    /// Checks the result of the last event, begins a random one, and schedules the next.
    pub(super) fn ordinary_event(&mut self) -> Verdict {
        if self.clients.mode().stopped {
            return Ok(());
        }
        let (least, most) = self.plan.fault_gap;
        let wait = self.scheduler.rng().between(least, most);
        self.scheduler.after(wait, Action::Fault);

        let leading = self.hosts.leader(&self.observer).and_then(|id| Some((id, self.observer.view(id).leads?)));
        if let Some(staying) = self.staying.take() {
            ensure(leading == Some(staying), Invariant::LeadersStayWhileTheyServe, || {
                format!("the leader and its term were {staying:?}, and are {leading:?}")
            })?;
        }

        let Some((leader, _)) = leading else { return Ok(()) };
        let event = match self.scheduler.rng().below(4) {
            0 => {
                self.step_aside();
                "ordinary hand-overs"
            }
            1 => {
                self.hosts.host(leader).stuck_sync = self.scheduler.rng().between(SECOND, 2 * SECOND);
                self.staying = leading;
                "ordinary stalls of the leader's disk"
            }
            2 => {
                self.hosts.pause(leader, SHORT_PAUSE, &mut self.scheduler, &mut self.recorder);
                self.staying = leading;
                "ordinary short pauses of the leader"
            }
            _ => {
                self.hosts.pause(leader, LONG_PAUSE, &mut self.scheduler, &mut self.recorder);
                "ordinary long pauses of the leader"
            }
        };
        self.recorder.coverage().count(event);
        self.recorder.trace("fault", || event.into());
        Ok(())
    }
}
