//! Inputs: every event that the driver gives to the core.

use crate::interface::effects::Fetch;
use crate::types::basic::{Index, LogId, SnapshotMeta, Tag, Ticket};
use crate::types::entries::Entries;
use crate::types::membership::Membership;
use crate::types::message::Envelope;
use crate::types::node_id::NodeId;
use crate::types::spans::Span;

/// One thing that happened. Each can come at any moment and in any role.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Input<P> {
    /// The election timer ran out. A follower campaigns; a leader asks itself whether a majority still
    /// answers, and does its other slow duties.
    ElectionTimeout,
    /// For the shortest election timeout there was no leader: others may be helped to campaign.
    LeaderSilent,
    /// The heartbeat timer ran out.
    HeartbeatTimeout,
    /// A peer says something. Any content is survived.
    Received(Envelope<P>),
    /// The connection to this peer broke: evidence that it may have died, and the end of whatever was under
    /// way to it.
    ConnectionLost(NodeId),
    /// There is a connection to this peer again.
    Connected(NodeId),
    /// This write and all before it are durable.
    Written(Ticket),
    /// Append this payload as one entry. Answered in [`Effects::proposed`](crate::Effects::proposed) or
    /// [`Effects::refused`](crate::Effects::refused).
    Propose(Tag, P),
    /// Change to this membership. Answered like a proposal: a change of voters when the settled membership that completes
    /// it is committed, so from then on whoever left counts no more. It can no longer be lost once its joint membership
    /// is committed, whoever leads then.
    Reconfigure(Tag, Membership),
    /// A linearizable read barrier. Answered in [`Effects::reads`](crate::Effects::reads).
    ReadIndex(Tag),
    /// Hand leadership over: to this voter, or to whoever is best placed. Answered in
    /// [`Effects::handed_over`](crate::Effects::handed_over).
    TransferLeader(Tag, Option<NodeId>),
    /// To a leader: this peer had better not lead at present, for a reason that the driver knows, or that is over (`false`).
    /// It is not handed leadership for its priority then, nor before others if anybody will do; who is named in a transfer
    /// gets it. A new leader takes all for fit.
    Unfit(NodeId, bool),
    /// To a leader: the driver finds that its entries reach no majority, although heartbeats do. It steps down.
    ReplicationStalled,
    /// This durable snapshot of the state covers the beginning of the log; forget those entries, in memory and on the disk.
    /// Ignored beyond what was handed out to apply.
    Compact(SnapshotMeta),
    /// Evict the entries up to here from memory; they are fetched when they are needed. Ignored beyond what is durable here, and
    /// on a leader beyond what was handed out to apply.
    Forget(Index),
    /// The result of a read that [`Effects::fetch`](crate::Effects::fetch) asked for; no entries if it failed. A peer gets a
    /// snapshot then. Entries that are not applied yet are asked for again: if they stay unreadable, the driver must stop.
    Fetched(Fetch, Entries<P>),
    /// The first entries of a span that this member has lost. The span comes from [`Spans::next_toward`](crate::Spans::next_toward),
    /// on the way to [`Raft::missing`](crate::Raft::missing). Ignored unless the log ends before it.
    Repair(Span, Entries<P>),
    /// A snapshot from a peer is received, verified and durable; continue from it. Ignored if this much
    /// is committed here already.
    InstallSnapshot(SnapshotMeta),
    /// What became of a snapshot that [`Effects::snapshots`](crate::Effects::snapshots) asked for.
    /// The driver reports each exactly once.
    SnapshotSent {
        /// To whom it went.
        to: NodeId,
        /// Where it stood.
        at: LogId,
        /// Whether the peer confirmed that it is installed.
        delivered: bool,
    },
}
