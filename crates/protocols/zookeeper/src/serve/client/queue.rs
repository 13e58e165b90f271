//! The unanswered requests of a connection in their order, with the totals that back-pressure needs.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use frontend::security::audit::Audit;
use node::{Failure, Pending, Reply, View};
use tokio::time::Instant;

use crate::error::Code;
use crate::prepare::REMOVED_MAX;
use crate::serve::memory::Admission;
use crate::serve::query::Query;
use crate::serve::reconfigure::ReconfigError;
use crate::wire::{Identity, OpCode};

/// Changes that an operation makes and its own client may be watching: the node, its access list, the parent's counters,
/// and one to spare. Requests are taken only while the mailbox has room for what those before them may bring, so that
/// nobody loses a connection by haste; one that is larger than the mailbox waits until it is the only one.
const CHANGES_PER_OPERATION: usize = 4;

/// The least that one operation of a transaction takes: its header, a path, a number.
const OPERATION_BYTES_MIN: usize = 18;

/// A request that waits for its turn or its answer.
pub(super) struct QueuedRequest {
    pub(super) xid: i32,
    /// Bytes it came in.
    pub(super) weight: usize,
    /// Changes that it may bring its own client's mailbox.
    changes: usize,
    pub(super) since: Instant,
    pub(super) memory: Option<Admission>,
    pub(super) state: Stage,
}

/// The event that a request waits for.
pub(super) enum Stage {
    /// The reads before it, which must not see what it does.
    Unsent { opcode: OpCode, body: Bytes, identities: Arc<[Identity]> },
    /// The leader's decision.
    Decided { opcode: OpCode, namespace: Option<Box<str>>, pending: Pending<Reply>, audit: Audit },
    /// A state that holds everything that was committed when the client asked.
    Synced { path: String, pending: Pending<Arc<View>> },
    /// The same, and then it reads.
    AfterBarrier { query: Query, pending: Pending<Arc<View>> },
    /// Another membership. What is asked after it waits, as behind a read.
    Reconfigured { pending: Reconfiguring },
    /// Only its turn.
    Read(Query),
    /// Its turn to be told a code and nothing else; with some the connection ends.
    CodeOnly { code: Code, is_last: bool },
}

/// A change of the membership on its way.
pub(super) type Reconfiguring = Pin<Box<dyn Future<Output = Result<(i64, Bytes), ReconfigError>> + Send>>;

/// The result for the request at the head of the queue.
pub(super) enum Answer {
    Decided(Result<Reply, Failure>),
    Synced(Result<Arc<View>, Failure>),
    Reconfigured(Result<(i64, Bytes), ReconfigError>),
}

impl Stage {
    /// Whether the request reads a state that must not contain the later writes of its client.
    pub(super) fn holds_back_writes(&self) -> bool {
        matches!(self, Stage::Read(_) | Stage::AfterBarrier { .. } | Stage::Synced { .. } | Stage::Reconfigured { .. })
    }
}

/// A request counts in the totals from [`Queue::push`] until [`Queue::finish`].
#[derive(Default)]
pub(super) struct Queue {
    requests: VecDeque<QueuedRequest>,
    bytes: usize,
    changes: usize,
    unsent: usize,
    /// The requests that [hold back writes](Stage::holds_back_writes).
    reads: usize,
}

impl Queue {
    pub(super) fn len(&self) -> usize {
        self.requests.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The changes that the requests may bring to their own client's mailbox.
    pub(super) fn changes(&self) -> usize {
        self.changes
    }

    pub(super) fn has_reads(&self) -> bool {
        self.reads > 0
    }

    pub(super) fn has_unsent(&self) -> bool {
        self.unsent > 0
    }

    /// The stage of the request at an index. The head has index 0.
    pub(super) fn stage(&self, index: usize) -> Option<&Stage> {
        self.requests.get(index).map(|request| &request.state)
    }

    pub(super) fn stages(&self) -> impl Iterator<Item = &Stage> {
        self.requests.iter().map(|request| &request.state)
    }

    pub(super) fn push(&mut self, xid: i32, weight: usize, since: Instant, memory: Option<Admission>, state: Stage) {
        let changes = changes_of(&state, weight);
        self.bytes += weight;
        self.changes += changes;
        self.unsent += usize::from(matches!(state, Stage::Unsent { .. }));
        self.reads += usize::from(state.holds_back_writes());
        self.requests.push_back(QueuedRequest { xid, weight, changes, since, memory, state });
    }

    /// Replaces the stage of an unsent request that has gone to the leader.
    pub(super) fn mark_submitted(&mut self, index: usize, submitted: Stage) {
        self.requests[index].state = submitted;
        self.unsent -= 1;
    }

    /// The caller must pass the request to [`Queue::finish`] or [`Queue::put_back`].
    pub(super) fn take_head(&mut self) -> Option<QueuedRequest> {
        self.requests.pop_front()
    }

    /// Empties the queue of a connection that has ended. Returns the close of the session, if the leader was asked for it.
    pub(super) fn take_close(&mut self) -> Option<Pending<Reply>> {
        std::mem::take(self).requests.into_iter().find_map(|request| match request.state {
            Stage::Decided { opcode: OpCode::CloseSession, pending, .. } => Some(pending),
            _ => None,
        })
    }

    pub(super) fn put_back(&mut self, head: QueuedRequest) {
        self.requests.push_front(head);
    }

    pub(super) fn finish(&mut self, head: &QueuedRequest) {
        self.bytes -= head.weight;
        self.changes -= head.changes;
        self.reads -= usize::from(head.state.holds_back_writes());
    }

    /// Waits for the result of the request at the head of the queue. It is cancel safe.
    pub(super) async fn answer_for_head(&mut self) -> Answer {
        match self.requests.front_mut().map(|waiting| &mut waiting.state) {
            Some(Stage::Decided { pending, .. }) => Answer::Decided(pending.await),
            Some(Stage::Synced { pending, .. } | Stage::AfterBarrier { pending, .. }) => Answer::Synced(pending.await),
            Some(Stage::Reconfigured { pending }) => Answer::Reconfigured(pending.await),
            Some(Stage::Read(_) | Stage::CodeOnly { .. } | Stage::Unsent { .. }) | None => std::future::pending().await,
        }
    }
}

/// Changes that a request may bring, by what it is and how many bytes it has.
fn changes_of(state: &Stage, bytes: usize) -> usize {
    let (Stage::Decided { opcode, .. } | Stage::Unsent { opcode, .. }) = state else { return 0 };
    CHANGES_PER_OPERATION
        * match opcode {
            OpCode::Multi => (bytes / OPERATION_BYTES_MIN).max(1),
            OpCode::RemoveRecursive => REMOVED_MAX,
            _ => 1,
        }
}
