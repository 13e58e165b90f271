//! Placement of replicas on nodes, as a plain value.

mod model;
mod output;
mod planner;

pub use model::{Allocation, Disk, Node, NodeId, NodeState, Rebalance, Replica, Rules, SetId, Shard, ShardId};
pub use output::{
    Action, Answer, Cause, Decider, DryRun, HandOver, Load, LoadChange, Move, NodeGroup, Progress, ShardExplanation,
    Step, Unplaced,
};
pub use planner::Planner;
