//! The deciders and throttles, written a second time: each question reads the whole world. Shares no code with the
//! planner.

use std::collections::{BTreeMap, BTreeSet};

use conclave_placement::{Action, Allocation, Cause, Node, NodeId, NodeState, Rebalance, Replica, Shard, Step};

use crate::Checked;
use crate::world::{World, is_moving, replica};

/// Checks that the step may start now.
pub(crate) fn step(world: &World, step: &Step) -> Checked {
    let shard = world.shards.get(&step.shard).ok_or("the shard does not exist")?;
    ensure!(!shard.is_frozen, "the shard is frozen");
    let running = |node| replica(shard, node).filter(|it| world.is_running(it)).ok_or("the replica does not run");
    let may_lose_data = !world.rules.is_stateful || !shard.has_started;
    match step.action {
        Action::Start { node } => {
            ensure!(may_lose_data, "a stateful shard starts empty");
            ensure!(world.primary(shard).is_none(), "the shard has a primary");
            let others = || shard.replicas.iter().filter(|it| world.is_running(it));
            let is_promotable = |it: &Replica| world.rules.is_stateful || !world.is_shunned(shard, it.node);
            ensure!(!others().any(is_promotable), "a running replica could be promoted");
            let is_awaited = |it: &Replica| !it.is_failed && world.is_staying(it);
            ensure!(others().count() > 0 || !shard.replicas.iter().any(is_awaited), "the delay has not passed");
            let is_allowed = match world.rules.allocation {
                Allocation::All | Allocation::Primaries => true,
                Allocation::NewPrimaries => !shard.has_started,
                Allocation::None => false,
            };
            ensure!(is_allowed, "enable");
            // A start beside running replicas replaces one of the shard's replicas.
            let replaces =
                |it: &Replica| others().count() > 0 && is_tolerated(world, shard, node, Some(it.node)).is_ok();
            if shard.replicas.iter().any(replaces) { Ok(()) } else { may_take(world, shard, node, None) }
        }
        Action::Promote { node } => {
            ensure!(world.primary(shard).is_none(), "the shard has a primary");
            ensure!(running(node)?.is_in_sync || may_lose_data, "the replica is not in sync");
            let is_able = |it: &&Replica| world.is_running(it) && (it.is_in_sync || !world.rules.is_stateful);
            let has_choice = shard.replicas.iter().filter(is_able).any(|it| !world.is_shunned(shard, it.node));
            ensure!(!has_choice || !world.is_shunned(shard, node), "a better replica could be promoted");
            Ok(())
        }
        Action::Add { node, replaces } => add(world, shard, node, replaces, step.cause),
        Action::Drop { node } => remove(world, shard, node),
        Action::HandOver { to } => {
            let primary = world.primary(shard).ok_or("the shard has no primary")?;
            ensure!(primary.node != to && running(to)?.is_in_sync, "the successor is no secondary in sync");
            let may_balance = matches!(world.rules.rebalance, Rebalance::All | Rebalance::Primaries);
            ensure!(may_balance || primary.is_leaving || !step.cause.is_balance(), "enable");
            ensure!(!shard.avoided.contains(&to), "max_retry");
            if step.cause == Cause::Primaries { hand_over_for_balance(world, primary.node, to) } else { Ok(()) }
        }
    }
}

fn hand_over_for_balance(world: &World, from: NodeId, to: NodeId) -> Checked {
    ensure!(world.node(from).refusal.is_none() && world.node(to).refusal.is_none(), "node_refusal");
    ensure!(!world.node(to).is_new, "the successor is new");
    let is_well = |primary: &Replica| world.node(primary.node).refusal.is_none();
    let is_changing =
        |shard: &&Shard| shard.is_frozen || shard.is_starting && world.primary(shard).is_some_and(is_well);
    let changing = world.shards.values().filter(is_changing).count();
    ensure!(changing < world.rules.concurrent_hand_overs as usize, "concurrent_hand_overs");
    Ok(())
}

fn add(world: &World, shard: &Shard, node: NodeId, replaces: Option<NodeId>, cause: Cause) -> Checked {
    let rules = &world.rules;
    ensure!(world.primary(shard).is_some_and(|primary| primary.is_in_sync), "replica_after_primary_active");
    ensure!(rules.allocation == Allocation::All, "enable");
    let others = shard.replicas.iter().filter(|it| world.is_staying(it) && replaces != Some(it.node)).count();
    ensure!(others < usize::from(shard.wanted), "the shard has enough replicas");
    ensure!(replaces.is_none_or(|old| replica(shard, old).is_some()), "the replaced replica does not exist");
    if cause.is_balance() {
        ensure!(matches!(rules.rebalance, Rebalance::All | Rebalance::Replicas), "enable");
        let is_active = shard.replicas.iter().all(|it| it.is_in_sync && world.is_running(it));
        ensure!(is_active, "rebalance_only_when_active");
        let may_return = |it: &Replica| {
            let is_absent = matches!(world.node(it.node).state, NodeState::Absent { .. });
            is_absent && rules.delay_milliseconds.is_some() && !world.is_lost(it.node)
        };
        ensure!(!world.shards.values().flat_map(|shard| &shard.replicas).any(may_return), "a node may return");
        let is_target = rules.balance_targets.as_ref().is_none_or(|names| names.contains(&world.node(node).name));
        ensure!(is_target, "the node is no target of balance");
    }
    is_tolerated(world, shard, node, replaces)?;
    let is_repair =
        matches!(cause, Cause::MissingReplica | Cause::NewShard | Cause::NodeLost(_) | Cause::ReplicaFailed(_));
    throttles(world, node, replaces, is_repair)
}

/// The limit of moves for balance is checked by [`Run`](crate::run::Run), which remembers the causes.
fn throttles(world: &World, target: NodeId, source: Option<NodeId>, is_repair: bool) -> Checked {
    let most = world.rules.recoveries_per_node as usize;
    if !world.rules.counts_all_moves {
        let recoveries = world.shards.values().filter(|shard| world.recovering(shard).any(|node| node == target));
        ensure!(recoveries.count() < most, "throttling");
        return Ok(());
    }
    let own_limit = world.rules.concurrent_repairs.filter(|_| is_repair);
    let moves = || world.shards.values().filter(|it| is_moving(it) && (own_limit.is_none() || world.is_repairing(it)));
    let is_busy = |node: NodeId| {
        let takes_part =
            |shard: &&Shard| replica(shard, node).is_some_and(|it| it.is_leaving || world.is_filling(shard, it));
        moves().filter(takes_part).count() >= most
    };
    // A source that does not run sends nothing.
    let source = source.filter(|&node| !matches!(world.node(node).state, NodeState::Absent { .. }));
    ensure!(!is_busy(target) && !source.is_some_and(is_busy), "throttling");
    let is_apart = |it: &Shard| !is_repair && world.rules.concurrent_repairs.is_some() && world.is_repairing(it);
    let counted = moves().filter(|shard| !world.is_stalled(shard) && !is_apart(shard)).count();
    ensure!(counted < own_limit.unwrap_or(world.rules.concurrent_moves) as usize, "concurrent_rebalance");
    Ok(())
}

fn remove(world: &World, shard: &Shard, node: NodeId) -> Checked {
    let dropped = replica(shard, node).ok_or("the replica does not exist")?;
    ensure!(world.primary(shard) != Some(dropped), "the replica is the primary");
    let wanted = usize::from(shard.wanted);
    ensure!(shard.replicas.len() > wanted, "the shard has no surplus");
    let others = shard.replicas.iter().filter(|it| it.node != node && it.is_in_sync && !it.is_failed).count();
    let is_spare = !world.rules.is_stateful
        && world.is_lost(node)
        && shard.replicas.iter().any(|it| it.node != node && it.is_in_sync);
    ensure!(others >= wanted || !dropped.is_in_sync || is_spare, "only {others} other replicas are in sync");
    Ok(())
}

/// Like [`may_take`]. But a replica may move within a zone that has too many.
pub(crate) fn is_tolerated(world: &World, shard: &Shard, node: NodeId, replaces: Option<NodeId>) -> Checked {
    let is_within_zone = replaces.is_some_and(|old| world.node(old).zone == world.node(node).zone);
    match may_take(world, shard, node, replaces) {
        Err(decider) if decider == "awareness" && is_within_zone => Ok(()),
        answer => answer,
    }
}

/// Checks the deciders that depend on the node. The error names the first one that says no; awareness is the last.
pub(crate) fn may_take(world: &World, shard: &Shard, id: NodeId, replaces: Option<NodeId>) -> Checked {
    let node = world.node(id);
    ensure!(replica(shard, id).is_none(), "same_shard");
    ensure!(node.state == NodeState::Live, "node_shutdown or node_absent");
    ensure!(node.refusal.is_none() && node.weight > 0, "node_refusal");
    ensure!(passes_filter(world, node), "filter");
    ensure!(!shard.avoided.contains(&id), "max_retry");
    let held = || world.shards.values().filter_map(|shard| Some((shard, replica(shard, id)?)));
    ensure!(world.rules.replicas_per_node.is_none_or(|most| held().count() < most as usize), "shards_limit");
    if let Some(disk) = node.disk {
        // If only moves count, a replica that merely lags has its bytes on the disk already.
        let is_copy = |shard: &Shard, it: &Replica| !world.rules.counts_all_moves || is_moving(shard) && !it.is_leaving;
        let incoming = held().filter(|(shard, it)| !it.is_in_sync && !it.is_failed && is_copy(shard, it));
        let bytes: u64 = incoming.filter_map(|(shard, _)| shard.bytes).chain(shard.bytes).sum();
        let used = disk.total_bytes - disk.free_bytes + node.uncounted_bytes + bytes;
        ensure!(used * 100 <= disk.total_bytes * u64::from(world.rules.disk_low_percent), "disk_threshold");
    }
    let counts = |it: &&Replica| world.is_staying(it) && replaces != Some(it.node);
    let in_zone = shard.replicas.iter().filter(counts).filter(|it| world.node(it.node).zone == node.zone).count();
    ensure!(in_zone < zone_limit(world, shard.wanted), "awareness");
    Ok(())
}

pub(crate) fn passes_filter(world: &World, node: &Node) -> bool {
    let matches = |(label, values): (&String, &Vec<String>)| match label.as_str() {
        "name" => values.contains(&node.name),
        "zone" => values.contains(&node.zone),
        _ => node.labels.get(label).is_some_and(|value| values.contains(value)),
    };
    world.rules.require.iter().all(matches) && !world.rules.exclude.iter().any(matches)
}

/// The most replicas of a shard in one zone. A full disk or a short absence does not raise it.
pub(crate) fn zone_limit(world: &World, wanted: u8) -> usize {
    let wanted = usize::from(wanted);
    let forced: BTreeSet<&String> = world.rules.forced_zones.iter().collect();
    if !forced.is_empty() {
        return wanted.div_ceil(forced.len());
    }
    let mut zones = BTreeMap::<&str, usize>::new();
    for (id, node) in world.node_ids().zip(&world.nodes) {
        let is_former = matches!(node.state, NodeState::Absent { .. })
            && world.shards.values().all(|shard| replica(shard, id).is_none());
        if !world.is_lost(id)
            && !is_former
            && node.state != NodeState::Draining
            && node.weight > 0
            && passes_filter(world, node)
        {
            *zones.entry(&node.zone).or_default() += 1;
        }
    }
    let places = |limit: usize| zones.values().map(|&nodes| nodes.min(limit)).sum::<usize>();
    (1..wanted).find(|&limit| places(limit) >= wanted).unwrap_or(wanted)
}
