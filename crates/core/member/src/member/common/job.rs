//! One call of a protocol for a decision. The call runs on the core thread, or as a [`Job`] in the background.

use std::sync::Arc;

use bytes::Bytes;
use state::{LeaseClock, LeaseId, State, Work};

use super::request::Request;
use crate::containment::{Interruption, contain};
use crate::{Context, Limits, Protocol, Step};

/// The subject of a decision.
#[derive(Clone)]
pub(in crate::member) enum Task {
    /// The next step of a request.
    Request(Request),
    /// The end of a lease that ran out.
    Expiry {
        lease: LeaseId,
        /// Whether this leader ever renewed the lease.
        is_renewed: bool,
    },
}

/// Everything that a call depends on beside the task and the state.
#[derive(Clone, Copy)]
pub(in crate::member) struct Call {
    pub(in crate::member) context: Context,
    pub(in crate::member) unix_microseconds: u64,
    /// The version of the feature level in force.
    pub(in crate::member) peer_protocol: u16,
    /// See [`state::Transaction::set_deletion_room`].
    pub(in crate::member) deletion_room: u64,
    /// The cost at which the call is interrupted.
    pub(in crate::member) limit: u64,
    /// A deletion of more rows than this is postponed: it is written into the delta, but not yet applied to the state.
    pub(in crate::member) deleted_at_once: usize,
}

/// The result of a successful call.
#[derive(Clone)]
pub(in crate::member) struct Decided {
    /// The reply, or the cursor for the request's next step. `None` for an expiry.
    pub(in crate::member) step: Option<Step>,
    pub(in crate::member) delta: Option<Bytes>,
    /// Whether a deletion exceeded [`Call::deleted_at_once`], so that it is in the delta but not in the state.
    pub(in crate::member) is_postponed: bool,
}

impl Task {
    /// Calls the protocol on `state`. After an error, the caller must discard `state`.
    pub(in crate::member) fn run(
        &self,
        protocol: &dyn Protocol,
        state: &mut State,
        call: &Call,
        limits: &Limits,
        lease_clock: Option<&dyn LeaseClock>,
    ) -> (Result<Decided, Interruption>, Work) {
        let revision = state.revision();
        let decide = || {
            let mut transaction = state.begin(call.unix_microseconds / 1000);
            transaction.set_microseconds((call.unix_microseconds % 1000) as u16);
            if let Some(lease_clock) = lease_clock {
                transaction.set_lease_clock(lease_clock);
            }
            transaction.postpone_above(call.deleted_at_once);
            transaction.keep_decisions(limits.decision_records);
            transaction.set_peer_protocol(call.peer_protocol);
            transaction.set_deletion_room(call.deletion_room);
            // Half of `change_bytes` leaves room for the item that exceeds the budget, and for the encoding of the
            // edits.
            transaction.set_budget(limits.step_rows as u64, limits.entry_bytes.min(limits.change_bytes / 2) as u64);

            let step = match self {
                Task::Request(request) => {
                    let step = protocol.step(&call.context, &mut transaction, &request.bytes, &request.cursor);
                    assert!(step != Step::More(Bytes::new()), "a cursor is not empty");
                    Some(step)
                }
                Task::Expiry { lease, .. } => {
                    protocol.expire(&call.context, &mut transaction, *lease);
                    None
                }
            };

            let is_postponed = transaction.is_postponed();
            let delta = transaction.finish();
            Decided { step, delta, is_postponed }
        };

        let (decided, work) = Work::of(|| contain(protocol.id(), call.limit, decide));
        // Inside `contain`, a failure of this assert would count as a panic of the protocol.
        if let Ok(Decided { delta: None, .. }) = &decided {
            debug_assert!(state.revision() == revision, "each new revision has a delta");
        }
        (decided, work)
    }
}

/// A decision that takes too long for the core thread. It runs on a copy of the state, on any thread.
pub struct Job {
    pub(in crate::member) number: u64,
    pub(in crate::member) protocol: Arc<dyn Protocol>,
    pub(in crate::member) task: Task,
    pub(in crate::member) state: State,
    pub(in crate::member) call: Call,
    pub(in crate::member) limits: Limits,
}

/// The result of a [`Job`].
#[derive(Clone)]
pub struct JobResult {
    /// The job's number. It is random, so that a later leader does not mistake the result for one of its own jobs.
    pub(in crate::member) number: u64,
    pub(in crate::member) decided: Result<Decided, Interruption>,
    pub(in crate::member) work: Work,
}

impl Job {
    /// Calls the protocol on the job's copy of the state.
    pub(super) fn execute(mut self) -> JobResult {
        let (decided, work) = self.task.run(self.protocol.as_ref(), &mut self.state, &self.call, &self.limits, None);
        JobResult { number: self.number, decided, work }
    }
}
