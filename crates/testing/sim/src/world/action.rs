//! Actions that wait in the scheduler's queue.
//!
//! An action is never removed from the queue. It carries a `token`, an `epoch`, the `incarnation` of a process or the
//! `generation` of a connection, and is ignored if that number is out of date.

use node::{Batch, NodeId, PeerMessage};
use raft::{Entries, Fetch, Lane};

use crate::network::{Direction, Due, Pair};

/// A scheduled step of a fault that has several steps.
pub(super) enum FaultStep {
    /// Kills a process, if it runs.
    Kill(NodeId),
    /// Blocks these directions for a duration in nanoseconds.
    Block(Vec<Direction>, u64),
    /// Stops a process gracefully.
    Stop(NodeId),
}

/// The change to undo when a fault ends.
pub(super) enum FaultUndo {
    /// Unblocks these directions.
    Blocks(Vec<Direction>),
    /// Restores the normal conditions of these directions.
    Conditions(Vec<Direction>),
    Sluggish(NodeId),
    SlowSync(NodeId),
    DiskFull(NodeId),
    /// Ends the pending faults and the read errors of a disk.
    DiskCorruption(NodeId),
    /// Snapshot transfers return to their normal failure rate.
    Transfers,
    /// All links carry entries again.
    StalledLinks,
    /// A frozen clock runs again.
    Frozen(NodeId),
    /// Clients and watchers behave normally again.
    ClientMode,
}

/// A read of the log that is in progress.
#[derive(Debug)]
pub(super) struct Read {
    pub(super) fetch: Fetch,
    /// The read waits for seconds, or until its entries are truncated or purged.
    pub(super) hangs: bool,
    /// The result, if the read hangs after the disk has returned it.
    pub(super) early: Option<Entries<Batch>>,
}

/// A scheduled action.
pub(super) enum Action {
    /// A member runs one iteration of its event loop.
    Turn { id: NodeId, token: u64 },
    /// Messages on a lane have arrived.
    Deliver(Due),
    /// A message arrives outside its lane: it was reordered or duplicated, or its sender has died.
    Arrive { to: NodeId, from: NodeId, message: Box<PeerMessage> },
    /// Two members try to connect.
    Attempt(Pair),
    /// A process learns that a connection has opened or closed.
    Learn { id: NodeId, incarnation: u64, peer: NodeId, generation: u64, is_open: bool },
    /// The receiver's timeout for a silent connection expires.
    Silent { direction: Direction, since: u64 },
    /// The receiver's timeout for a stalled lane expires.
    LaneTimeout { direction: Direction, generation: u64 },
    /// A log write completes.
    Synced { id: NodeId, incarnation: u64 },
    /// A log checks whether its full disk has space again.
    RetryFullDisk { id: NodeId, incarnation: u64 },
    /// A snapshot write completes.
    Saved { id: NodeId, incarnation: u64 },
    /// The disk serves a read of the log.
    Fetch { id: NodeId, incarnation: u64, read: Box<Read> },
    /// A decision in the background, or a read of the log, has ended.
    Decided { id: NodeId, incarnation: u64, event: Box<node::Event> },
    /// A snapshot transfer takes its next step.
    Transfer { from: NodeId, incarnation: u64, to: NodeId },
    /// A member's periodic check of its files takes its next step.
    Scrub { id: NodeId, incarnation: u64 },
    /// A process is started.
    Start { id: NodeId, incarnation: u64 },
    /// A paused process resumes.
    Resume { id: NodeId, since: u64 },
    /// The grace period of a graceful stop ends.
    Stop { id: NodeId, incarnation: u64 },
    /// A client takes its next step.
    Client { client: usize, token: u64 },
    /// A watcher polls its mailbox.
    Watcher(usize),
    /// A member's watch hub dispatches the published changes.
    Dispatch { id: NodeId, incarnation: u64 },
    /// An operator tries to replace a lost member.
    Replace(NodeId),
    /// A random fault begins.
    Fault,
    /// A part of a longer fault is due.
    FaultStep { epoch: u64, fault_step: FaultStep },
    /// A fault is over.
    EndFault { epoch: u64, undo: FaultUndo },
}

impl Action {
    /// Encodes the kind and the target of the action, for the digest.
    pub(super) fn kind(&self) -> u64 {
        match self {
            Action::Turn { id, .. } => 1 << 8 | id.0,
            Action::Deliver(due) => 2 << 8 | due.direction.1.0 << 1 | u64::from(due.lane == Lane::Bulk),
            Action::Arrive { to, .. } => 3 << 8 | to.0,
            Action::Attempt(pair) => 4 << 8 | pair.1.0,
            Action::Learn { id, .. } => 5 << 8 | id.0,
            Action::Silent { direction, .. } => 6 << 8 | direction.1.0,
            Action::LaneTimeout { direction, .. } => 22 << 8 | direction.1.0,
            Action::Synced { id, .. } => 7 << 8 | id.0,
            Action::RetryFullDisk { id, .. } => 20 << 8 | id.0,
            Action::Start { id, .. } => 8 << 8 | id.0,
            Action::Resume { id, .. } => 9 << 8 | id.0,
            Action::Stop { id, .. } => 10 << 8 | id.0,
            Action::Client { client, .. } => 11 << 8 | *client as u64,
            Action::Watcher(watcher) => 17 << 8 | *watcher as u64,
            Action::Dispatch { id, .. } => 18 << 8 | id.0,
            Action::Replace(id) => 19 << 8 | id.0,
            Action::Fault => 12 << 8,
            Action::FaultStep { .. } => 13 << 8,
            Action::EndFault { .. } => 14 << 8,
            Action::Saved { id, .. } => 15 << 8 | id.0,
            Action::Fetch { id, .. } => 40 << 8 | id.0,
            Action::Decided { id, .. } => 21 << 8 | id.0,
            Action::Transfer { to, .. } => 16 << 8 | to.0,
            Action::Scrub { id, .. } => 20 << 8 | id.0,
        }
    }
}
