//! Placement of replicas on nodes, as a plain value. It knows no protocol, clock, I/O or randomness.
//!
//! Nodes, shards and [`Rules`] go into a [`Planner`]. It computes the desired placement without throttles (`plan`),
//! and returns the [`Step`]s towards it that the throttles allow (`steps`). The same deciders (`deciders`) serve the
//! plan and the explanations. A plan depends only on the present state, so a new leader needs no stored plan.
//!
//! ```
//! use conclave_placement::{Action, Node, Planner, Rules, Shard, ShardId};
//!
//! let mut planner = Planner::new(Rules::default());
//! let node = planner.put_node(Node::new("a1", "a"));
//! let set = planner.put_set("orders");
//! planner.put_shard(ShardId { set, number: 0 }, Shard { wanted: 1, ..Shard::default() });
//! assert_eq!(planner.steps(0, 100)[0].action, Action::Start { node });
//! ```

mod deciders;
mod dry_run;
mod explain;
mod hash;
mod ledger;
mod model;
mod output;
mod plan;
mod planner;
mod queue;
mod steps;
#[cfg(test)]
mod tests;
mod words;

pub use model::{Allocation, Disk, Node, NodeId, NodeState, Rebalance, Replica, Rules, SetId, Shard, ShardId};
pub use output::{
    Action, Answer, Cause, Decider, DryRun, HandOver, Load, LoadChange, Move, NodeGroup, Progress, ShardExplanation,
    Step, UnevenBytes, Unplaced,
};
pub use planner::Planner;

/// A position or a count of nodes, shards or replicas in its stored form.
fn narrow(value: usize) -> u32 {
    u32::try_from(value).expect("a planner holds fewer than 2^32 nodes, shards and replicas")
}
