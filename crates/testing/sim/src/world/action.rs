//! Actions that wait in the scheduler's queue.
//!
//! An action is never removed from the queue. It carries a `token`, an `epoch`, the `incarnation` of a process or the
//! `generation` of a connection, and is ignored if that number is out of date.

use node::{Batch, NodeId, PeerMessage};
use raft::{Entries, Fetch, Lane};

use crate::network::{Direction, Due, Pair};

/// A part of a fault that comes later.
pub(super) enum Strike {
    /// A process is killed, if it runs.
    Kill(NodeId),
    /// These ways are blocked for so long.
    Block(Vec<Direction>, u64),
    /// A process stops in an orderly way.
    Stop(NodeId),
}

/// What is to be taken back when a fault is over.
pub(super) enum FaultUndo {
    /// Blocks of these ways.
    Blocks(Vec<Direction>),
    /// The conditions of these ways.
    Conditions(Vec<Direction>),
    /// A process is no longer sluggish, or its disk no longer slow or full.
    Sluggish(NodeId),
    SlowSync(NodeId),
    DiskFull(NodeId),
    /// What a disk does behind its member's back.
    Harm(NodeId),
    /// Connections for snapshots break no more.
    Transfers,
    /// All links carry entries again.
    StalledLinks,
    /// A clock runs on.
    Frozen(NodeId),
    /// Clients are themselves again.
    ClientMode,
}

/// A read that is under way.
#[derive(Debug)]
pub(super) struct Read {
    pub(super) fetch: Fetch,
    /// It waits for seconds, or until its entries are gone.
    pub(super) hangs: bool,
    /// Its result, if it hangs after the disk has answered.
    pub(super) early: Option<Entries<Batch>>,
}

/// Something that will happen.
pub(super) enum Action {
    /// A member's turn comes.
    Turn { id: NodeId, token: u64 },
    /// Messages on a lane have arrived.
    Deliver(Due),
    /// A message that goes its own way has arrived.
    Arrive { to: NodeId, from: NodeId, message: Box<PeerMessage> },
    /// Somebody tries to connect two members.
    Attempt(Pair),
    /// A process learns that a connection stands or broke.
    Learn { id: NodeId, life: u64, peer: NodeId, generation: u64, stands: bool },
    /// Nothing came this way for so long that the receiver gives the connection up.
    Silent { way: Direction, since: u64 },
    /// The receiver of a stalled lane gives this connection up.
    LaneTimeout { way: Direction, generation: u64 },
    /// A disk is done with a write.
    Synced { id: NodeId, life: u64 },
    /// A log whose disk was full looks whether there is room.
    RetryFullDisk { id: NodeId, life: u64 },
    /// A snapshot is written down.
    Saved { id: NodeId, life: u64 },
    /// The disk serves a read of the log.
    Fetch { id: NodeId, life: u64, read: Box<Read> },
    /// A decision in the background, or a read of the log, has ended.
    Decided { id: NodeId, life: u64, event: Box<node::Event> },
    /// A snapshot gets on, or does not.
    Carry { from: NodeId, life: u64, to: NodeId },
    /// A member's scrub does its next thing.
    Scrub { id: NodeId, life: u64 },
    /// A process is started.
    Start { id: NodeId, life: u64 },
    /// A process goes on after it stood still.
    Resume { id: NodeId, since: u64 },
    /// An orderly stop comes to its end.
    Stop { id: NodeId, life: u64 },
    /// A client does its next thing.
    Client { client: usize, token: u64 },
    /// A watcher looks what has come.
    Watcher(usize),
    /// A member's hub hands out what is new.
    Dispatch { id: NodeId, life: u64 },
    /// A lost member is to be replaced.
    Replace(NodeId),
    /// Something goes wrong.
    Fault,
    /// A part of a longer fault is due.
    Strike { epoch: u64, strike: Strike },
    /// A fault is over.
    Fade { epoch: u64, fading: FaultUndo },
}

impl Action {
    /// A number for each kind, for the digest.
    pub(super) fn kind(&self) -> u64 {
        match self {
            Action::Turn { id, .. } => 1 << 8 | id.0,
            Action::Deliver(due) => 2 << 8 | due.way.1.0 << 1 | u64::from(due.lane == Lane::Bulk),
            Action::Arrive { to, .. } => 3 << 8 | to.0,
            Action::Attempt(pair) => 4 << 8 | pair.1.0,
            Action::Learn { id, .. } => 5 << 8 | id.0,
            Action::Silent { way, .. } => 6 << 8 | way.1.0,
            Action::LaneTimeout { way, .. } => 22 << 8 | way.1.0,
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
            Action::Strike { .. } => 13 << 8,
            Action::Fade { .. } => 14 << 8,
            Action::Saved { id, .. } => 15 << 8 | id.0,
            Action::Fetch { id, .. } => 40 << 8 | id.0,
            Action::Decided { id, .. } => 21 << 8 | id.0,
            Action::Carry { to, .. } => 16 << 8 | to.0,
            Action::Scrub { id, .. } => 20 << 8 | id.0,
        }
    }
}
