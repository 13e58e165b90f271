//! Grid of nodes and shards: the places of replicas, the moves under way and the unplaced replicas. Its size is bounded for any
//! number of shards.

use std::collections::BTreeSet;

use super::{Link, Row};
use crate::view::Text;

/// The nodes of a grid.
pub(super) const NODES_MAX: usize = 200;
/// The replicas of a grid. A shard without any counts as one.
pub(super) const REPLICAS_MAX: usize = 1000;

/// The nodes of an item, and the replicas that they hold. Each of its shards is complete: all their nodes have a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grid {
    /// The protocol's words.
    pub words: GridWords,
    /// At most 200 nodes, in the protocol's order. Their fields count all shards, also those that are left out.
    pub nodes: Vec<Row>,
    /// The number of all nodes.
    pub node_count: u64,
    /// Shards with at most 1,000 replicas, the most urgent first.
    pub shards: Vec<GridShard>,
    /// The number of all shards.
    pub shard_count: u64,
    /// The number of all shards that are not [`Urgency::Settled`].
    pub unsettled_count: u64,
}

/// The words of a protocol for the parts of a [`Grid`], each in the singular.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GridWords {
    /// Such as "Broker".
    pub node: Text,
    /// Such as "Partition".
    pub shard: Text,
    /// Such as "Leader".
    pub primary: Text,
    /// Such as "Follower".
    pub secondary: Text,
}

/// One shard of a [`Grid`]. People know it as `SET-NUMBER`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GridShard {
    /// Its set, such as a topic.
    pub set: String,
    /// Its number in the set.
    pub number: u32,
    /// The item that its replicas open.
    pub link: Option<Link>,
    /// Its replicas, those of a move included.
    pub replicas: Vec<GridReplica>,
    /// Its moves under way.
    pub moves: Vec<GridMove>,
    /// The number of its replicas that no live node holds.
    pub unplaced: u32,
    /// A sentence in English that says why replicas are unplaced, or why it has no primary.
    pub reason: Option<String>,
}

/// One replica of a [`GridShard`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GridReplica {
    /// The [`Row::name`] of its node.
    pub node: String,
    /// Its state.
    pub state: ReplicaState,
}

/// The states of a [`GridReplica`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReplicaState {
    /// It serves the shard.
    Primary,
    /// It is a secondary in sync.
    InSync,
    /// It is on a live node, and not in sync.
    CatchingUp,
    /// A move under way replaces it.
    Leaving,
    /// Its node is absent, or its disk has failed.
    Offline,
}

/// A copy of a replica, or a hand-over of the primary's role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GridMove {
    /// The node that gives up its replica or its role. `None` if a missing replica is made again.
    pub from: Option<String>,
    /// The node that takes it. `None` if that is not decided yet.
    pub to: Option<String>,
    /// Only the role moves, and no data.
    pub is_hand_over: bool,
    /// A few words in English that say why it started.
    pub cause: Option<String>,
}

/// The rank of a shard for a place in a [`Grid`]. The most urgent is the smallest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// It has no primary.
    NoPrimary,
    /// A move is under way, or a replica catches up. Throttles keep these few, so they come before the unplaced ones.
    Moving,
    /// A replica is unplaced.
    Unplaced,
    /// Nothing is missing, and nothing moves.
    Settled,
}

/// The candidates for a [`Grid`]: the first shards of each urgency, by any key of the protocol.
#[derive(Clone, Debug)]
pub struct GridChoice<K> {
    by_urgency: [Vec<K>; 4],
    count: u64,
    unsettled_count: u64,
}

impl<K> Default for GridChoice<K> {
    fn default() -> GridChoice<K> {
        GridChoice { by_urgency: Default::default(), count: 0, unsettled_count: 0 }
    }
}

impl<K> GridChoice<K> {
    /// Counts a shard. `key` is called only if the grid may have room for it.
    pub fn offer(&mut self, urgency: Urgency, key: impl FnOnce() -> K) {
        self.count += 1;
        self.unsettled_count += u64::from(urgency != Urgency::Settled);
        let keys = &mut self.by_urgency[urgency as usize];
        if keys.len() < REPLICAS_MAX {
            keys.push(key());
        }
    }

    /// The grid of the most urgent shards. Rows that they leave free go to nodes with a severity, then to the first ones.
    pub fn into_grid(self, words: GridWords, nodes: Vec<Row>, describe: impl FnMut(K) -> GridShard) -> Grid {
        let mut shards = Vec::new();
        let mut shown = BTreeSet::new();
        let mut replicas = 0;
        for shard in self.by_urgency.into_iter().flatten().map(describe) {
            let names = shard.replicas.iter().map(|replica| replica.node.as_bytes());
            let new: Vec<Vec<u8>> = names.filter(|name| !shown.contains(*name)).map(<[u8]>::to_vec).collect();
            replicas += shard.replicas.len().max(1);
            if replicas > REPLICAS_MAX || shown.len() + new.len() > NODES_MAX {
                break;
            }
            shown.extend(new);
            shards.push(shard);
        }

        for node in nodes.iter().filter(|node| node.severity.is_some()).chain(&nodes) {
            if shown.len() < NODES_MAX {
                shown.insert(node.name.clone());
            }
        }

        Grid {
            words,
            node_count: nodes.len() as u64,
            nodes: nodes.into_iter().filter(|node| shown.contains(&node.name)).collect(),
            shards,
            shard_count: self.count,
            unsettled_count: self.unsettled_count,
        }
    }
}
