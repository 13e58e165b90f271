//! Questions to the other members about a master that does not answer, like Sentinel's `quorum`. Changes no server and no row.
//!
//! The questions begin early in a silence, and repeat. So they add no time to a failover, and one lost probe decides nothing.

use std::time::Duration;

use super::observed::Observed;
use super::{Action, Address, Controller};

/// The other members' view of the master, since its last answer.
#[derive(Clone, Debug, Default)]
pub(super) struct Quorum {
    question: Option<Question>,
    next_at: Duration,
    /// The last question, if a majority agreed, and the names of the members.
    agreement: Option<(Question, String)>,
    /// The names of the members, if no majority agreed.
    pub(super) disagreement: Option<String>,
}

#[derive(Clone, Copy, Debug)]
struct Question {
    is_refused: bool,
    /// The master has answered or changed since.
    is_obsolete: bool,
}

impl Quorum {
    pub(super) fn forget(&mut self) {
        let question = self.question.map(|question| Question { is_obsolete: true, ..question });
        *self = Quorum { question, ..Quorum::default() };
    }

    /// The members that get no answer from the master, if they are a majority.
    pub(super) fn silence(&self) -> Option<&str> {
        self.agreement.as_ref().map(|(_, members)| members.as_str())
    }

    /// The same, if the master's port refuses all of them.
    pub(super) fn refusal(&self) -> Option<&str> {
        self.agreement.as_ref().filter(|(question, _)| question.is_refused).map(|(_, members)| members.as_str())
    }
}

impl Controller {
    pub(super) fn ask_members(&mut self) {
        let master = &self.topology.master.address;
        let silence = self.silence(master);
        let is_dead = self.observed(master).and_then(Observed::death).is_some();
        let is_suspected = is_dead || silence >= self.options.interval();
        if is_suspected && self.quorum.question.is_none() && self.now >= self.quorum.next_at {
            // A firewall may hide the refusal from other members. After `down_after`, their silence is enough.
            let is_refused = is_dead && (silence < self.options.down_after || self.quorum.refusal().is_some());
            self.quorum.question = Some(Question { is_refused, is_obsolete: false });
            self.actions.push(Action::Confirm { server: master.clone(), is_refused });
        }
    }

    pub(super) fn take_testimony(&mut self, is_confirmed: bool, is_disputed: bool, members: String) {
        let Some(question) = self.quorum.question.take().filter(|question| !question.is_obsolete) else { return };
        let is_urgent = question.is_refused && !is_confirmed;
        self.quorum.next_at = self.now + if is_urgent { self.options.fast_interval() } else { self.options.interval() };
        if is_confirmed {
            self.quorum.agreement = Some((question, members));
            self.quorum.disagreement = None;
        } else {
            self.quorum.agreement = None;
            self.quorum.disagreement = Some(members);
            if is_disputed && !question.is_refused {
                self.progress_at = Some(self.now);
            }
        }
    }

    /// The silent servers for which another member should lead, if it reaches them. A former master may still take writes.
    pub(crate) fn unreached(&self) -> Vec<Address> {
        let is_silent = |address| self.silence(address) >= self.options.interval();
        let needs_all = self.fault.is_some() || is_silent(&self.topology.master.address);
        let needed = self.topology.servers().filter(|server| self.is_in_charge() && (needs_all || server.was_master));
        needed.filter(|server| is_silent(&server.address)).map(|server| server.address.clone()).collect()
    }
}
