//! Questions to the other members about a master that does not answer, like Sentinel's `quorum`. Changes no server and no row.
//!
//! The questions begin early in a silence, and repeat. So they add no time to a failover, and one lost probe decides nothing.

use std::time::Duration;

use super::Options;

/// The other members' view of the master, since its last answer.
#[derive(Clone, Debug, Default)]
pub(super) struct Quorum {
    question: Option<Question>,
    next_at: Duration,
    /// The last question, if a majority agreed, and the names of the members.
    agreement: Option<(Question, String)>,
    /// The names of the members, if no majority agreed.
    disagreement: Option<String>,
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

    pub(super) fn disagreement(&self) -> Option<&str> {
        self.disagreement.as_deref()
    }

    /// Begins a question if one is due, and returns whether it is about a refused connection.
    pub(super) fn ask(&mut self, is_dead: bool, silence: Duration, now: Duration, options: &Options) -> Option<bool> {
        let is_suspected = is_dead || silence >= options.interval();
        if is_suspected && self.question.is_none() && now >= self.next_at {
            // A firewall may hide the refusal from other members. After `down_after`, their silence is enough.
            let is_refused = is_dead && (silence < options.down_after || self.refusal().is_some());
            self.question = Some(Question { is_refused, is_obsolete: false });
            return Some(is_refused);
        }
        None
    }

    /// Takes the reply of the members. Returns whether it answers a current question about a silence, without a majority.
    pub(super) fn take_testimony(
        &mut self,
        is_confirmed: bool,
        members: String,
        now: Duration,
        options: &Options,
    ) -> bool {
        let Some(question) = self.question.take().filter(|question| !question.is_obsolete) else { return false };
        let is_urgent = question.is_refused && !is_confirmed;
        self.next_at = now + if is_urgent { options.fast_interval() } else { options.interval() };
        if is_confirmed {
            self.agreement = Some((question, members));
            self.disagreement = None;
        } else {
            self.agreement = None;
            self.disagreement = Some(members);
        }
        !is_confirmed && !question.is_refused
    }
}
