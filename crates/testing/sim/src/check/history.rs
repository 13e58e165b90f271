//! History of a run: the clients' operations, and the changes in the committed log.

use std::collections::{BTreeMap, BTreeSet};

use crate::clock::MILLISECOND;
use crate::registers::{Action, Answer, Register, RequestId};

/// The externally visible events of a run.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The clients' operations.
    pub operations: BTreeMap<RequestId, Operation>,
    /// The cause of each committed revision.
    pub steps: BTreeMap<u64, Step>,
    /// The times at which a leader refused a request for lack of space, in simulated nanoseconds.
    pub refusals: BTreeSet<u64>,
}

/// A leader decides a request within this time or never, because its connection closes much earlier. In nanoseconds.
const DECIDED_WITHIN: u64 = 10_000 * MILLISECOND;

impl History {
    /// Whether a leader may have refused this operation for lack of space, without the client receiving the refusal.
    #[must_use]
    pub fn may_have_been_refused(&self, operation: &Operation) -> bool {
        let decided = operation.sent_at..operation.sent_at.saturating_add(DECIDED_WITHIN);
        operation.outcome == Outcome::Unknown && self.refusals.range(decided).next().is_some()
    }
}

/// One operation of a client. Times are simulated nanoseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The operation's stream. Requests of one stream must be decided in the order of their IDs.
    pub stream: u64,
    /// The request or the read.
    pub done: OperationKind,
    /// The time at which the client sent the request.
    pub sent_at: u64,
    /// The time of the reply, if one arrived.
    pub answered: Option<u64>,
    /// The result that the client saw.
    pub outcome: Outcome,
}

/// The kind of an operation, with its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationKind {
    /// A request that the leader decides.
    Request(Action),
    /// A read barrier, followed by a read of the register at the client's member.
    Read(Register),
}

/// The result of an operation, as its client sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A reply arrived.
    Replied {
        /// The revision that the operation created or read.
        revision: u64,
        /// The answer.
        answer: Answer,
    },
    /// The request failed and is never applied. The failure ends its stream.
    NotApplied,
    /// The request is never applied, but later requests of its stream are still decided.
    Refused,
    /// The request may or may not be applied.
    Unknown,
}

/// The cause of one revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// This request was applied.
    Request(RequestId),
    /// This lease expired.
    Expired(i64),
}

impl Operation {
    /// The latest time at which the operation can take effect. `u64::MAX` if its outcome is unknown.
    #[must_use]
    pub fn ended_at(&self) -> u64 {
        match self.outcome {
            Outcome::Replied { .. } | Outcome::NotApplied | Outcome::Refused => self.answered.unwrap_or(u64::MAX),
            Outcome::Unknown => u64::MAX,
        }
    }
}

impl Action {
    /// Whether the action can change the state.
    #[must_use]
    pub fn writes(&self) -> bool {
        !matches!(self, Action::Get { .. })
    }
}
