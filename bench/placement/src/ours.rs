//! Conclave's planner with its default rules. The time counts from the event to the end of the dry run.

use std::time::Duration;

use placement::{Action, Cause, DryRun, NodeId, NodeState, Planner, Replica, Rules, SetId, Shard, ShardId, Step};
use rustix::time::{ClockId, clock_gettime};

use crate::cluster::{Cluster, Event, Placement, REPLICAS};

/// A time at which the delay of a node that left at 0 has passed.
const NOW_MILLISECONDS: u64 = 3_600_000;

/// The plan for the event, and its CPU time. For a first plan and a new leader, the time to load all shards counts.
pub(crate) fn plan(before: &Cluster, event: Event) -> (Placement, Duration) {
    let after = before.after(event);
    let mut planner = Planner::new(Rules::default());
    let began;
    if matches!(event, Event::FirstPlan | Event::NewLeader) {
        began = thread_time();
        load(&mut planner, &after);
    } else {
        load(&mut planner, before);
        planner.dry_run(NOW_MILLISECONDS);
        began = thread_time();
        put_nodes(&mut planner, &after);
    }
    // A dry run does not list promotions.
    let steps = if event == Event::Loss { planner.steps(NOW_MILLISECONDS, usize::MAX) } else { Vec::new() };
    let dry_run = planner.dry_run(NOW_MILLISECONDS);
    let time = thread_time() - began;
    (result(after, &steps, &dry_run), time)
}

fn thread_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("a thread's time is not negative")
}

fn put_nodes(planner: &mut Planner, cluster: &Cluster) {
    for (index, node) in cluster.nodes.iter().enumerate() {
        let state = if node.is_lost { NodeState::Absent { since_milliseconds: 0 } } else { NodeState::Live };
        let named = placement::Node::new(&index.to_string(), &format!("zone{}", node.zone));
        let id = planner.put_node(placement::Node { weight: node.weight as u32, state, ..named });
        assert_eq!(id, NodeId(index as u32), "a new planner numbers nodes in order");
    }
}

fn load(planner: &mut Planner, cluster: &Cluster) {
    put_nodes(planner, cluster);
    for (index, shards) in cluster.placement.chunks(cluster.shape.shards_per_set).enumerate() {
        let set = planner.put_set(&format!("set{index}"));
        assert_eq!(set, SetId(index as u32), "a new planner numbers sets in order");
        for (number, nodes) in (0..).zip(shards) {
            let replicas: Vec<Replica> = nodes.iter().map(|&node| Replica::in_sync(NodeId(node as u32))).collect();
            let primary = replicas.first().map(|replica| replica.node);
            let shard =
                Shard { wanted: REPLICAS, replicas, primary, has_started: primary.is_some(), ..Shard::default() };
            planner.put_shard(ShardId { set, number }, shard);
        }
    }
}

/// The placement after the steps and the dry run.
fn result(cluster: Cluster, steps: &[Step], dry_run: &DryRun) -> Placement {
    let Cluster { shape, mut placement, .. } = cluster;
    let mut apply = |shard: ShardId, action: Action| {
        let nodes = &mut placement[shard.set.0 as usize * shape.shards_per_set + shard.number as usize];
        let (removed, added, place) = match action {
            Action::Start { node } | Action::Promote { node } | Action::HandOver { to: node } => {
                (Some(node), Some(node), 0)
            }
            Action::Add { node, replaces } => (replaces, Some(node), usize::MAX),
            Action::Drop { node } => (Some(node), None, 0),
        };
        nodes.retain(|&node| removed != Some(NodeId(node as u32)));
        if let Some(node) = added {
            nodes.insert(place.min(nodes.len()), node.0 as usize);
        }
    };
    steps.iter().for_each(|step| apply(step.shard, step.action));
    for planned in &dry_run.moves {
        let node = planned.to;
        let replaces = planned.from;
        let is_first = planned.cause == Cause::NewShard;
        apply(planned.shard, if is_first { Action::Start { node } } else { Action::Add { node, replaces } });
    }
    dry_run.hand_overs.iter().for_each(|planned| apply(planned.shard, Action::HandOver { to: planned.to }));
    placement
}
