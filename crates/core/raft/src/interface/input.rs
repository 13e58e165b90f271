//! Inputs: every event that the *driver* passes to Raft. The driver is the caller of this crate, and does all I/O.

use crate::interface::effects::Fetch;
use crate::types::basic::{Index, LogId, SnapshotMeta, Tag, Ticket};
use crate::types::entries::Entries;
use crate::types::membership::Membership;
use crate::types::message::Envelope;
use crate::types::node_id::NodeId;
use crate::types::spans::Span;

/// An event or a request. Each is allowed at any moment and in any role.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Input<P> {
    /// The election timer fired. A follower campaigns, and a leader runs CheckQuorum and its other periodic checks.
    ElectionTimeout,
    /// No leader's message arrived for the minimum election timeout, so the member may vote for other candidates.
    LeaderSilent,
    /// The heartbeat timer ran out.
    HeartbeatTimeout,
    /// A message arrived. No content causes a panic.
    Received(Envelope<P>),
    /// The connection to this peer broke. The peer may have crashed, and messages in flight count as lost.
    ConnectionLost(NodeId),
    /// There is a connection to this peer again.
    Connected(NodeId),
    /// This write and all before it are durable.
    Written(Ticket),
    /// Append this payload as one entry. Answered in [`Effects::proposed`](crate::Effects::proposed) or
    /// [`Effects::refused`](crate::Effects::refused).
    Propose(Tag, P),
    /// Change to this membership. Answered like `Propose`. A change of voters completes when its final, non-joint
    /// membership is committed. Removed members may then be switched off.
    Reconfigure(Tag, Membership),
    /// A linearizable read barrier. Answered in [`Effects::reads`](crate::Effects::reads).
    ReadIndex(Tag),
    /// Transfer leadership to this voter, or else to the best successor. Answered in
    /// [`Effects::handed_over`](crate::Effects::handed_over).
    TransferLeader(Tag, Option<NodeId>),
    /// Mark a peer as unfit to lead, or as fit again. The leader ignores the priority of an unfit peer, and
    /// ranks it last as a successor. A transfer that names the peer still works. A new leader considers all peers fit.
    Unfit {
        /// The peer.
        peer: NodeId,
        /// False if the peer is fit again.
        is_unfit: bool,
    },
    /// The leader's entries reach no majority, although its heartbeats do. The leader steps down.
    ReplicationStalled,
    /// The leader's disk has finished no write for too long. The leader hands over, if a voter is caught up.
    DiskStalled,
    /// Whether the leader's driver has begun work that needs further entries. A transfer waits for that work, and the
    /// leader accepts proposals meanwhile.
    Unfinished(bool),
    /// Discard the entries that this durable snapshot covers, in memory and on the disk. Ignored beyond the applied
    /// index.
    Compact(SnapshotMeta),
    /// Evict the entries up to this index from memory. Only durable entries are evicted, and on a leader only applied
    /// ones.
    Evict(Index),
    /// The result of a read in [`Effects::fetch`](crate::Effects::fetch), without entries if it failed. After a
    /// failure, a peer gets a snapshot, but entries to apply are requested again. If those stay unreadable, the driver
    /// must stop.
    Fetched(Fetch, Entries<P>),
    /// Append recovered entries that this member's disk had lost. They are a prefix of the span, which comes from
    /// [`Spans::next_toward`](crate::Spans::next_toward), with the target [`Raft::missing`](crate::Raft::missing).
    /// Ignored unless the log ends directly before the span.
    Repair(Span, Entries<P>),
    /// Install a peer's snapshot, which the driver has verified and made durable. Ignored unless it ends after
    /// the commit index.
    InstallSnapshot(SnapshotMeta),
    /// The outcome of a request in [`Effects::snapshots`](crate::Effects::snapshots). The driver reports each exactly
    /// once.
    SnapshotSent {
        /// The receiver.
        to: NodeId,
        /// The last entry that the snapshot covers.
        at: LogId,
        /// Whether the peer confirmed that it is installed.
        delivered: bool,
    },
}
