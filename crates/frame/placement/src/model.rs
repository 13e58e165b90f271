//! Nodes, shards and rules: the input of the planner. Times are milliseconds of any clock.

use std::collections::{BTreeMap, BTreeSet};

/// A node's number in one planner. A removed node's number is given out again. Plans do not depend on the value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u32);

/// A set's number in one planner. A set is a topic or an index. A removed set's number is given out again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SetId(pub u32);

/// A shard of a set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShardId {
    /// The set.
    pub set: SetId,
    /// The number within the set. Numbers can have gaps.
    pub number: u32,
}

/// A process that holds replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The unique name.
    pub name: String,
    /// The zone or rack. All nodes with an empty zone share one.
    pub zone: String,
    /// Labels for [`Rules::require`] and [`Rules::exclude`], which also know `name` and `zone`.
    pub labels: BTreeMap<String, String>,
    /// The node's share in relation to other nodes. A node of weight 0 has no share and takes no replica.
    pub weight: u32,
    /// The disk, if it is known.
    pub disk: Option<Disk>,
    /// Whether the node runs.
    pub state: NodeState,
    /// A reason for which the node takes no new replica, and a primary only if no other replica can. It keeps its own.
    pub refusal: Option<String>,
    /// Whether the node has not been stable for long. Hand-overs for balance to it wait. A change causes no new plan.
    pub is_new: bool,
    /// The bytes of finished copies that [`disk`](Self::disk) does not show yet. They count as used.
    pub uncounted_bytes: u64,
}

impl Default for Node {
    /// A live node of weight 1 without a name.
    fn default() -> Node {
        Node::new("", "")
    }
}

impl Node {
    /// A live node of weight 1.
    pub fn new(name: &str, zone: &str) -> Node {
        Node {
            name: name.to_owned(),
            zone: zone.to_owned(),
            labels: BTreeMap::new(),
            weight: 1,
            disk: None,
            state: NodeState::Live,
            refusal: None,
            is_new: false,
            uncounted_bytes: 0,
        }
    }
}

/// The volume of a node. A total of 0 counts as an unknown disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Disk {
    /// The size.
    pub total_bytes: u64,
    /// The unused part.
    pub free_bytes: u64,
}

/// Whether a node runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NodeState {
    /// The node runs.
    #[default]
    Live,
    /// The node runs, takes nothing, and its replicas leave.
    Draining,
    /// The node does not run. It keeps its replicas and its share for [`Rules::delay_milliseconds`].
    Absent {
        /// The time at which the node left.
        since_milliseconds: u64,
    },
}

/// Which new replicas may start. Promotions ignore it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Allocation {
    /// All replicas.
    #[default]
    All,
    /// Only empty primaries.
    Primaries,
    /// Only the primaries of shards that have never started.
    NewPrimaries,
    /// No replica.
    None,
}

/// Which steps for balance may start. Repairs and drains ignore it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Rebalance {
    /// Copies and hand-overs.
    #[default]
    All,
    /// Only hand-overs.
    Primaries,
    /// Only copies. A primary hands over only if its replica moves.
    Replicas,
    /// No step.
    None,
}

/// The settings of the deciders and of the balancer. The defaults are those of a stateful group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rules {
    /// If not empty, a zone holds at most ceil(replicas / zones) replicas of a shard, even while other zones have
    /// no node. A zone that is not listed has the same limit. A replica can always move within its zone.
    pub forced_zones: Vec<String>,
    /// For each label, a node needs one of these values.
    pub require: BTreeMap<String, Vec<String>>,
    /// For each label, a node must have none of these values.
    pub exclude: BTreeMap<String, Vec<String>>,
    /// A node takes no replica that leaves its disk fuller than this.
    pub disk_low_percent: u8,
    /// Replicas leave a node whose disk is fuller than this.
    pub disk_high_percent: u8,
    /// The most replicas on one node.
    pub replicas_per_node: Option<u32>,
    /// Which new replicas may start.
    pub allocation: Allocation,
    /// Which steps for balance may start.
    pub rebalance: Rebalance,
    /// The most secondaries that one node prepares at a time.
    pub recoveries_per_node: u32,
    /// The most moves for balance at a time. A move does not count while its target has failed. Without
    /// `counts_all_moves`, the same holds for a target with a refusal.
    pub concurrent_moves: u32,
    /// With [`counts_all_moves`](Self::counts_all_moves), the most repairs at a time. They then do not count for
    /// `concurrent_moves`, and wait only for other repairs, also on each node.
    pub concurrent_repairs: Option<u32>,
    /// A hand-over for balance starts only while fewer shards than this are frozen or [starting](Shard::is_starting).
    pub concurrent_hand_overs: u32,
    /// How long an absent node keeps its replicas. With `None` they are never replaced, nor are failed replicas.
    pub delay_milliseconds: Option<u64>,
    /// How far the bytes of a node may be off its share.
    pub threshold_percent: u8,
    /// Whether replicas hold data. Then only a replica in sync becomes primary.
    pub is_stateful: bool,
    /// Whether both throttles count all moves and nothing else, repairs and drains too. A move then counts for its
    /// source, unless that is absent, and for its target.
    pub counts_all_moves: bool,
    /// If set, balance only fills the nodes of these names up to their share of replicas and primaries.
    pub balance_targets: Option<BTreeSet<String>>,
    /// Whether replicas that break awareness, a filter, a disk mark or the limit are moved. Drains always go on.
    pub corrects_violations: bool,
    /// The word for a node in explanations, such as `worker`. An `s` makes its plural.
    pub node_word: &'static str,
    /// The word for a zone in explanations, such as `rack`.
    pub zone_word: &'static str,
}

impl Default for Rules {
    fn default() -> Rules {
        Rules {
            forced_zones: Vec::new(),
            require: BTreeMap::new(),
            exclude: BTreeMap::new(),
            disk_low_percent: 85,
            disk_high_percent: 90,
            replicas_per_node: None,
            allocation: Allocation::All,
            rebalance: Rebalance::All,
            recoveries_per_node: 2,
            concurrent_moves: 2,
            concurrent_repairs: None,
            concurrent_hand_overs: 1,
            delay_milliseconds: Some(60_000),
            threshold_percent: 10,
            is_stateful: true,
            counts_all_moves: false,
            balance_targets: None,
            corrects_violations: true,
            node_word: "worker",
            zone_word: "zone",
        }
    }
}

/// The present state of a shard.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shard {
    /// The number of replicas that the shard should have, the primary included.
    pub wanted: u8,
    /// The replicas. The planner ignores one on an unknown node, and a second one on the same node.
    pub replicas: Vec<Replica>,
    /// The primary. One that is absent, failed or no replica counts as none.
    pub primary: Option<NodeId>,
    /// The size of one replica, if it is known.
    pub bytes: Option<u64>,
    /// Whether a primary has reported once. After that, a stateful shard may not start empty elsewhere.
    pub has_started: bool,
    /// Whether the shard counts for load but gets no step, for example during a hand-over.
    pub is_frozen: bool,
    /// Nodes that hold the replicas if the deciders agree, the primary first.
    pub pin: Vec<NodeId>,
    /// Whether the primary has not reported in the present epoch. It counts only for [`Rules::concurrent_hand_overs`].
    pub is_starting: bool,
    /// Nodes on which the shard has failed. They get no new replica and no hand-over, and are promoted last.
    pub avoided: Vec<NodeId>,
}

/// A copy of a shard on a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Replica {
    /// The node.
    pub node: NodeId,
    /// Whether the replica has reported and has all data. Secondaries start once the primary is in sync.
    pub is_in_sync: bool,
    /// Whether a move under way replaces this replica.
    pub is_leaving: bool,
    /// Whether the data are lost though the node runs. The replica is replaced without a delay.
    pub is_failed: bool,
}

impl Replica {
    /// A replica that has all data and stays.
    pub fn in_sync(node: NodeId) -> Replica {
        Replica { node, is_in_sync: true, is_leaving: false, is_failed: false }
    }

    /// A replica that has just been added.
    pub fn recovering(node: NodeId) -> Replica {
        Replica { node, is_in_sync: false, is_leaving: false, is_failed: false }
    }
}
