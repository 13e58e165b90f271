//! A planner that drives a world. Each step passes the checker, and the planner's counters are compared with a recount.

use std::collections::{BTreeMap, BTreeSet};

use conclave_placement::{
    Action, Cause, DryRun, Node, NodeId, NodeState, Planner, Replica, SetId, Shard, ShardId, Step,
};

use crate::cases::Random;
use crate::world::{World, index, is_moving, replica};
use crate::{Checked, checker};

/// A planner, with IDs that differ from the world's.
#[derive(Clone)]
pub(crate) struct Leader {
    pub(crate) planner: Planner,
    /// The world as the planner was told it.
    told: World,
    nodes: Vec<NodeId>,
    sets: BTreeMap<SetId, SetId>,
}

impl Leader {
    /// Tells a new planner the world, in random order.
    pub(crate) fn new(world: &World, random: &mut Random) -> Leader {
        let mut planner = Planner::new(world.rules.clone());
        let removed = planner.put_node(Node::new("removed", "removed"));
        let mut nodes = vec![removed; world.nodes.len()];
        for id in random.shuffled(world.node_ids()) {
            nodes[index(id)] = planner.put_node(world.node(id).clone());
        }
        assert!(planner.remove_node(removed), "an empty node can be removed");
        let mut leader = Leader { planner, told: world.clone(), nodes, sets: BTreeMap::new() };
        for (id, shard) in random.shuffled(&world.shards) {
            leader.put_shard(*id, shard);
        }
        leader
    }

    /// Tells the planner what has changed. That includes its own steps, as a watch would.
    pub(crate) fn observe(&mut self, world: &World) {
        let told = std::mem::replace(&mut self.told, world.clone());
        if told.rules != world.rules {
            self.planner.set_rules(world.rules.clone());
        }
        for (place, node) in world.nodes.iter().enumerate().filter(|&(place, it)| told.nodes.get(place) != Some(it)) {
            let id = self.planner.put_node(node.clone());
            if place == self.nodes.len() {
                self.nodes.push(id);
            }
        }
        for id in told.shards.keys().filter(|id| !world.shards.contains_key(id)) {
            if world.shards.keys().any(|other| other.set == id.set) {
                self.planner.remove_shard(self.shard_id(*id));
            } else if let Some(set) = self.sets.remove(&id.set) {
                self.planner.remove_set(set);
            }
        }
        for (id, shard) in world.shards.iter().filter(|&(id, shard)| told.shards.get(id) != Some(shard)) {
            self.put_shard(*id, shard);
        }
    }

    pub(crate) fn shard_id(&self, id: ShardId) -> ShardId {
        ShardId { set: self.sets[&id.set], ..id }
    }

    pub(crate) fn steps(&mut self, limit: usize) -> Vec<Step> {
        let mut steps = self.planner.steps(self.told.now_milliseconds, limit);
        for step in &mut steps {
            assert!(!self.planner.cause_text(step).is_empty(), "{step:?} has no text");
            let node = |id| self.world_node(id);
            step.action = match step.action {
                Action::Start { node: id } => Action::Start { node: node(id) },
                Action::Promote { node: id } => Action::Promote { node: node(id) },
                Action::Add { node: id, replaces } => Action::Add { node: node(id), replaces: replaces.map(node) },
                Action::Drop { node: id } => Action::Drop { node: node(id) },
                Action::HandOver { to } => Action::HandOver { to: node(to) },
            };
            step.shard = self.world_shard(step.shard);
            step.cause = self.world_cause(step.cause);
        }
        steps
    }

    pub(crate) fn dry_run(&mut self) -> DryRun {
        let mut run = self.planner.dry_run(self.told.now_milliseconds);
        for it in &mut run.moves {
            it.shard = self.world_shard(it.shard);
            it.cause = self.world_cause(it.cause);
            it.from = it.from.map(|id| self.world_node(id));
            it.to = self.world_node(it.to);
        }
        for it in &mut run.hand_overs {
            it.shard = self.world_shard(it.shard);
            it.from = self.world_node(it.from);
            it.to = self.world_node(it.to);
        }
        run.unplaced.iter_mut().for_each(|it| it.shard = self.world_shard(it.shard));
        run.nodes.iter_mut().for_each(|it| it.node = self.world_node(it.node));
        run
    }

    /// Checks the planner's shards and counters against the world.
    fn recount(&self, world: &World) -> Checked {
        let mut missing = 0;
        let mut leaving = 0;
        for (id, shard) in &world.shards {
            let copy = self.planner.shard(self.shard_id(*id)).ok_or("the planner lacks a shard")?;
            let replicas = self.translated(shard).replicas;
            let is_equal =
                copy.replicas.len() == replicas.len() && replicas.iter().all(|it| copy.replicas.contains(it));
            ensure!(is_equal && copy.is_frozen == shard.is_frozen, "the planner's copy of {id:?} is {copy:?}");
            let running = shard.replicas.iter().filter(|replica| world.is_running(replica)).count();
            missing += u64::from(shard.wanted).saturating_sub(running as u64);
            leaving += shard.replicas.iter().filter(|replica| replica.is_leaving && is_moving(shard)).count() as u64;
        }
        for ((id, counted), node) in self.nodes.iter().zip(world.loads()).zip(&world.nodes) {
            let load = self.planner.load(*id);
            ensure!(load == counted, "{} has {load:?}, but a recount gives {counted:?}", node.name);
        }
        let progress = self.planner.progress();
        let is_equal = (progress.missing_replicas, progress.moves_under_way) == (missing, leaving);
        ensure!(is_equal, "{progress:?}, but {missing} replicas are missing and {leaving} are leaving");
        Ok(())
    }

    fn put_shard(&mut self, id: ShardId, shard: &Shard) {
        self.sets.entry(id.set).or_insert_with(|| self.planner.put_set(&format!("s{}", id.set.0)));
        self.planner.put_shard(self.shard_id(id), self.translated(shard));
    }

    fn translated(&self, shard: &Shard) -> Shard {
        let node = |id: NodeId| self.nodes[index(id)];
        Shard {
            replicas: shard.replicas.iter().map(|replica| Replica { node: node(replica.node), ..*replica }).collect(),
            primary: shard.primary.map(node),
            pin: shard.pin.iter().copied().map(node).collect(),
            avoided: shard.avoided.iter().copied().map(node).collect(),
            ..*shard
        }
    }

    fn world_node(&self, id: NodeId) -> NodeId {
        (0..).zip(&self.nodes).find_map(|(place, node)| (*node == id).then_some(NodeId(place))).expect("a known node")
    }

    fn world_shard(&self, id: ShardId) -> ShardId {
        ShardId { set: *self.sets.iter().find(|(_, set)| **set == id.set).expect("a known set").0, ..id }
    }

    fn world_cause(&self, cause: Cause) -> Cause {
        match cause {
            Cause::NodeLost(id) => Cause::NodeLost(self.world_node(id)),
            Cause::ReplicaFailed(id) => Cause::ReplicaFailed(self.world_node(id)),
            Cause::Drain(id) => Cause::Drain(self.world_node(id)),
            Cause::Violation(id, decider) => Cause::Violation(self.world_node(id), decider),
            Cause::Replaced(id) => Cause::Replaced(self.world_node(id)),
            other => other,
        }
    }
}

/// Whether a run keeps its planner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leadership {
    Stable,
    ChangesEachRound,
}

/// A world, its leader, and the steps so far.
#[derive(Clone)]
pub(crate) struct Run {
    pub(crate) world: World,
    pub(crate) leader: Leader,
    pub(crate) steps: Vec<Step>,
    pub(crate) random: Random,
    /// The old replicas of the moves for balance that are under way.
    balancing: BTreeSet<(ShardId, NodeId)>,
}

impl Run {
    pub(crate) fn new(world: &World, seed: u64) -> Run {
        let mut random = Random::new(seed);
        let leader = Leader::new(world, &mut random);
        Run { world: world.clone(), leader, steps: Vec::new(), random, balancing: BTreeSet::new() }
    }

    pub(crate) fn change_leader(&mut self) {
        self.leader = Leader::new(&self.world, &mut self.random);
    }

    /// The steps so far that made a new replica.
    pub(crate) fn copies(&self) -> usize {
        self.steps.iter().filter(|step| matches!(step.action, Action::Start { .. } | Action::Add { .. })).count()
    }

    /// Takes the steps that may start now, and returns their number.
    pub(crate) fn take_steps(&mut self, limit: usize) -> Checked<usize> {
        self.leader.observe(&self.world);
        let steps = self.leader.steps(limit);
        ensure!(steps.len() <= limit, "{} steps, but the limit is {limit}", steps.len());
        let shards: BTreeSet<ShardId> = steps.iter().map(|step| step.shard).collect();
        ensure!(shards.len() == steps.len(), "a shard has two steps: {steps:?}");
        for step in &steps {
            let checked = checker::step(&self.world, step).and_then(|()| self.count_balancing(step));
            checked.map_err(|error| format!("illegal step ({error}): {step:?} in\n{}", self.world))?;
            self.world.take(step);
            self.steps.push(*step);
        }
        self.leader.recount(&self.world).map_err(|error| format!("{error} in\n{}", self.world))?;
        Ok(steps.len())
    }

    /// Takes some steps, and lets some shards report. Returns false only if the world is at rest.
    pub(crate) fn round(&mut self) -> Checked<bool> {
        let limit = self.random.pick(&[1, 3, usize::MAX, usize::MAX]);
        let mut is_active = self.take_steps(limit)? > 0;
        for id in self.random.shuffled(self.world.shards.keys().copied()) {
            if !is_active || self.random.percent(70) {
                is_active |= self.world.report(id);
            }
        }
        Ok(is_active)
    }

    /// Goes on until no step starts and no report is awaited.
    pub(crate) fn settle(&mut self, leadership: Leadership) -> Checked {
        let replicas: usize = self.world.shards.values().map(|it| usize::from(it.wanted) + it.replicas.len()).sum();
        let most_steps = self.steps.len() + 10 * replicas;
        loop {
            if leadership == Leadership::ChangesEachRound {
                self.change_leader();
            }
            if !self.round()? {
                return Ok(());
            }
            let last = &self.steps[self.steps.len().saturating_sub(8)..];
            ensure!(self.steps.len() <= most_steps, "the steps do not end: {last:?} in\n{}", self.world);
        }
    }

    fn count_balancing(&mut self, step: &Step) -> Checked {
        let is_under_way = |(id, node): &(ShardId, NodeId)| {
            let old =
                self.world.shards.get(id).filter(|shard| is_moving(shard)).and_then(|shard| replica(shard, *node));
            old.is_some_and(|old| old.is_leaving && !old.is_failed && self.world.node(*node).state == NodeState::Live)
        };
        self.balancing.retain(is_under_way);
        if let (Action::Add { replaces: Some(old), .. }, true) = (step.action, step.cause.is_balance()) {
            let counted = self.balancing.iter().map(|(id, _)| &self.world.shards[id]);
            let counted = counted.filter(|shard| !self.world.is_stalled(shard) && !self.world.is_repairing(shard));
            ensure!(counted.count() < self.world.rules.concurrent_moves as usize, "concurrent_rebalance");
            self.balancing.insert((step.shard, old));
        }
        Ok(())
    }
}
