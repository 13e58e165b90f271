//! Steps, progress and dry runs: the output of the planner.

use std::collections::BTreeMap;

use crate::model::{NodeId, ShardId};

/// One change of one shard that may start now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The shard.
    pub shard: ShardId,
    /// The change.
    pub action: Action,
    /// The reason, which [`Planner::cause_text`](crate::Planner::cause_text) puts into words.
    pub cause: Cause,
}

/// The change that a step makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Adds an empty replica as the primary.
    Start {
        /// The node of the new replica.
        node: NodeId,
    },
    /// Makes a replica the primary of a shard that has none.
    Promote {
        /// The new primary.
        node: NodeId,
    },
    /// Adds a secondary.
    Add {
        /// The node of the new replica.
        node: NodeId,
        /// The replica that is leaving from now on.
        replaces: Option<NodeId>,
    },
    /// Removes a replica that is not the primary.
    Drop {
        /// The node of the replica.
        node: NodeId,
    },
    /// Passes the role of the running primary to a secondary in sync.
    HandOver {
        /// The new primary.
        to: NodeId,
    },
}

/// The reason of a step. A node in it is the one that the replica or the role leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The shard has never had a primary.
    NewShard,
    /// The shard has lost its primary.
    NoPrimary,
    /// The shard has fewer replicas than it should.
    MissingReplica,
    /// The node is absent for longer than the delay.
    NodeLost(NodeId),
    /// The replica's data are lost.
    ReplicaFailed(NodeId),
    /// The node is draining.
    Drain(NodeId),
    /// The decider does not let the replica stay on the node.
    Violation(NodeId, Decider),
    /// The shard is pinned to other nodes.
    Pin,
    /// The numbers of replicas are uneven, in all or within a set.
    Balance,
    /// The bytes of the nodes are uneven.
    Bytes,
    /// The numbers of primaries are uneven.
    Primaries,
    /// The replica is leaving, and its successor is in sync.
    Replaced(NodeId),
    /// The shard has more replicas than it should.
    Surplus,
}

impl Cause {
    /// Whether the step only improves the balance.
    pub fn is_balance(self) -> bool {
        matches!(self, Cause::Balance | Cause::Bytes | Cause::Primaries)
    }

    /// A name for JSON and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Cause::NewShard => "new_shard",
            Cause::NoPrimary => "no_primary",
            Cause::MissingReplica => "missing_replica",
            Cause::NodeLost(_) => "node_lost",
            Cause::ReplicaFailed(_) => "replica_failed",
            Cause::Drain(_) => "drain",
            Cause::Violation(_, decider) => decider.name(),
            Cause::Pin => "pin",
            Cause::Balance => "balance",
            Cause::Bytes => "bytes",
            Cause::Primaries => "primaries",
            Cause::Replaced(_) => "replaced",
            Cause::Surplus => "surplus",
        }
    }
}

/// A rule that can refuse or delay a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Decider {
    /// A node holds one replica of a shard at most.
    SameShard,
    /// An absent node takes nothing.
    NodeAbsent,
    /// A draining node takes nothing, and its replicas leave.
    NodeShutdown,
    /// The node's labels must match the rules.
    Filter,
    /// A zone holds a limited number of a shard's replicas.
    Awareness,
    /// The node has a [refusal](crate::Node::refusal), or the weight 0.
    NodeRefusal,
    /// The shard has [failed](crate::Shard::avoided) on the node.
    MaxRetry,
    /// The disk marks.
    DiskThreshold,
    /// The most replicas on one node.
    ShardsLimit,
    /// The switches `allocation` and `rebalance`.
    Enable,
    /// A secondary starts after its primary has reported.
    ReplicaAfterPrimaryActive,
    /// A shard moves for balance only while all its replicas are in sync, and no node is absent within its delay.
    RebalanceOnlyWhenActive,
    /// The most recoveries of one node.
    Throttling,
    /// The most moves, or the most repairs, at a time.
    ConcurrentRebalance,
}

impl Decider {
    /// The name in explanations. It is Elasticsearch's name where that has the same rule.
    pub fn name(self) -> &'static str {
        match self {
            Decider::SameShard => "same_shard",
            Decider::NodeAbsent => "node_absent",
            Decider::NodeShutdown => "node_shutdown",
            Decider::Filter => "filter",
            Decider::Awareness => "awareness",
            Decider::NodeRefusal => "node_refusal",
            Decider::MaxRetry => "max_retry",
            Decider::DiskThreshold => "disk_threshold",
            Decider::ShardsLimit => "shards_limit",
            Decider::Enable => "enable",
            Decider::ReplicaAfterPrimaryActive => "replica_after_primary_active",
            Decider::RebalanceOnlyWhenActive => "rebalance_only_when_active",
            Decider::Throttling => "throttling",
            Decider::ConcurrentRebalance => "concurrent_rebalance",
        }
    }
}

/// The work that is left. The planned numbers are those of the last plan, less the steps that have started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Wanted replicas that no running node holds, in sync or not.
    pub missing_replicas: u64,
    /// Leaving replicas.
    pub moves_under_way: u64,
    /// New replicas that have not started yet.
    pub copies_planned: u64,
    /// Hand-overs that have not started yet.
    pub hand_overs_planned: u64,
}

/// The load of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// Replicas, incoming and leaving ones included.
    pub replicas: u32,
    /// Primaries.
    pub primaries: u32,
    /// The known sizes of the replicas.
    pub bytes: u64,
    /// Secondaries that are not in sync yet, of shards that have a source to copy from.
    pub incoming: u32,
}

/// All that the planner would do if nothing else changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DryRun {
    /// The copies that have not started yet, by the set's name and the shard's number.
    pub moves: Vec<Move>,
    /// The changes of running primaries, in the same order.
    pub hand_overs: Vec<HandOver>,
    /// The fewest copies that give each node its planned number of replicas.
    pub lower_bound: u64,
    /// The shards with replicas that no node can take.
    pub unplaced: Vec<Unplaced>,
    /// The replicas that stay on nodes which drain or do not match the filter. The lower bound leaves them out.
    pub stranded: u64,
    /// The load of each node, by name.
    pub nodes: Vec<LoadChange>,
    /// Whether the plan ends with the bytes of a node more than the threshold off its share.
    pub uneven_bytes: bool,
}

/// A node whose bytes stay more than the threshold off its share, because no swap helps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnevenBytes {
    /// The node.
    pub node: NodeId,
    /// Its bytes at the end of the plan. A shard of unknown size counts as an average one.
    pub bytes: u64,
    /// Its share by weight, among the nodes with which it can exchange replicas.
    pub share_bytes: u64,
}

/// A planned copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move {
    /// The shard.
    pub shard: ShardId,
    /// The replica that the copy replaces, or `None` if the shard lacks one.
    pub from: Option<NodeId>,
    /// The node of the new replica.
    pub to: NodeId,
    /// The size, if it is known.
    pub bytes: Option<u64>,
    /// The reason.
    pub cause: Cause,
}

/// A planned change of a primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HandOver {
    /// The shard.
    pub shard: ShardId,
    /// The present primary.
    pub from: NodeId,
    /// The planned primary.
    pub to: NodeId,
}

/// A shard that keeps too few replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unplaced {
    /// The shard.
    pub shard: ShardId,
    /// The number of replicas that no node can take.
    pub replicas: u8,
}

/// The load of a node now and at the end of the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoadChange {
    /// The node.
    pub node: NodeId,
    /// The load now.
    pub before: Load,
    /// The load at the end.
    pub after: Load,
}

/// The answer of the deciders. The order is that of severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Answer {
    /// The node can take the replica now.
    Yes,
    /// The node can take the replica when other steps have ended.
    Throttle,
    /// The node cannot take the replica.
    No,
}

impl Answer {
    /// `YES`, `THROTTLE` or `NO`.
    pub fn name(self) -> &'static str {
        match self {
            Answer::Yes => "YES",
            Answer::Throttle => "THROTTLE",
            Answer::No => "NO",
        }
    }
}

/// Nodes that get the same answer for the same reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeGroup {
    /// The names, in order.
    pub nodes: Vec<String>,
    /// The answer.
    pub answer: Answer,
    /// The name of the decider. It is empty for [`Answer::Yes`].
    pub decider: &'static str,
    /// The decider's reason, as a clause.
    pub reason: String,
}

/// The state of a shard, and the deciders' answers for its next replica.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardExplanation {
    /// The name of the shard: `SET-NUMBER`.
    pub name: String,
    /// The number of replicas that the shard should have.
    pub wanted: u8,
    /// The number of replicas on running nodes.
    pub running: u32,
    /// The name of the primary.
    pub primary: Option<String>,
    /// The primary's epoch. The planner knows none: a caller sets it for [`lines`](Self::lines).
    pub epoch: Option<u64>,
    /// The names of the running replicas in sync.
    pub in_sync: Vec<String>,
    /// Sentences on absent nodes, moves under way and replicas that may not stay.
    pub notes: Vec<String>,
    /// For each pinned node that a decider refuses, by its name, the note that says so.
    pub pin_refusals: BTreeMap<String, String>,
    /// Whether a replica is missing or must move. If not, the groups tell where one could move for balance.
    pub needs_node: bool,
    /// The sentence that leads to the groups, without its last mark.
    pub verdict: String,
    /// All nodes but those of lost replicas, grouped by answer. It is empty if no new replica would help.
    pub groups: Vec<NodeGroup>,
    /// A sentence that tells the operator what to do.
    pub advice: Option<String>,
    /// Whether the advice is to add a node.
    pub advises_new_node: bool,
}
