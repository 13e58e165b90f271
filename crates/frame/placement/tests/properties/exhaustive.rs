//! Small cases beside all placements that keep the rules. All nodes have the same weight.

use conclave_placement::{NodeId, Shard};

use crate::balance::is_even;
use crate::cases::{self, Random, Size};
use crate::checker::zone_limit;
use crate::run::{Leadership, Run};
use crate::shrink::for_seeds;
use crate::world::{World, index, replica};

const SIZE: Size = Size { nodes: 5, weight: 1, sets: 2, shards_per_set: 2, replicas: 3 };

/// A placement, or its first shards.
#[derive(Default)]
struct Tally {
    /// The replicas of each set on each node.
    held: [[u32; SIZE.nodes as usize]; SIZE.sets as usize],
    copies: usize,
}

impl Tally {
    fn replicas(&self, node: NodeId) -> u32 {
        self.held.iter().map(|set| set[index(node)]).sum()
    }
}

/// The nodes of one shard, and how many of them need a copy.
type Choice = (Vec<NodeId>, usize);

/// All groups of `wanted` nodes that awareness allows.
fn choices(world: &World, shard: &Shard) -> Vec<Choice> {
    let limit = zone_limit(world, shard.wanted);
    let group = |bits: u32| world.node_ids().filter(|node| bits >> node.0 & 1 == 1).collect::<Vec<_>>();
    let is_legal = |nodes: &Vec<NodeId>| {
        let in_zone = |one| nodes.iter().filter(|&&other| world.node(other).zone == world.node(one).zone).count();
        nodes.len() == usize::from(shard.wanted) && nodes.iter().all(|&node| in_zone(node) <= limit)
    };
    let copies = |nodes: &[NodeId]| nodes.iter().filter(|&&node| replica(shard, node).is_none()).count();
    (0..1 << world.nodes.len()).map(group).filter(is_legal).map(|nodes| (nodes.clone(), copies(&nodes))).collect()
}

/// Visits each placement of all replicas that keeps the limit of replicas per node.
fn each_placement(world: &World, visit: &mut dyn FnMut(&Tally)) {
    let shards: Vec<_> = world.shards.iter().map(|(id, shard)| (id.set.0 as usize, choices(world, shard))).collect();
    extend(&mut Tally::default(), &shards, world.rules.replicas_per_node.unwrap_or(u32::MAX), visit);
}

fn extend(tally: &mut Tally, shards: &[(usize, Vec<Choice>)], limit: u32, visit: &mut dyn FnMut(&Tally)) {
    let Some(((set, choices), rest)) = shards.split_first() else { return visit(tally) };
    for (nodes, copies) in choices {
        if nodes.iter().all(|&node| tally.replicas(node) < limit) {
            nodes.iter().for_each(|&node| tally.held[*set][index(node)] += 1);
            tally.copies += copies;
            extend(tally, rest, limit, visit);
            tally.copies -= copies;
            nodes.iter().for_each(|&node| tally.held[*set][index(node)] -= 1);
        }
    }
}

#[test]
fn no_placement_is_more_even_or_needs_three_copies_less() {
    let generate = |random: &mut Random| {
        let mut world = cases::empty_world(random, SIZE);
        cases::scatter(random, &mut world);
        (world, Vec::new())
    };
    for_seeds(100, generate, |case| {
        let world = &case.world;
        // A sum of squares is least if the counts are as even as the zones allow. Totals rank before sets.
        let mut best = (u32::MAX, u32::MAX, usize::MAX);
        each_placement(world, &mut |tally| {
            let totals = world.node_ids().map(|node| tally.replicas(node).pow(2)).sum();
            best = best.min((totals, tally.held.iter().flatten().map(|held| held.pow(2)).sum(), tally.copies));
        });
        let (least_squares, _, fewest_copies) = best;
        let mut run = Run::new(world, case.seed);
        let bound = run.leader.dry_run().lower_bound;
        run.settle(Leadership::Stable)?;
        is_even(&run.world)?;
        let squares: u32 = run.world.loads().iter().map(|load| load.replicas.pow(2)).sum();
        ensure!(squares == least_squares, "the sum of squares is {squares}, not {least_squares}, in\n{}", run.world);
        ensure!(run.copies() <= fewest_copies + 2, "{} copies, not {fewest_copies}, to\n{}", run.copies(), run.world);
        ensure!(bound <= fewest_copies as u64, "the lower bound is {bound}, but {fewest_copies} copies are enough");
        Ok(())
    });
}

#[test]
fn a_first_plan_places_all_replicas_if_the_limit_per_node_allows_it() {
    let generate = |random: &mut Random| {
        let mut world = cases::empty_world(random, SIZE);
        // Only groups have such a limit, and all shards of a group want the same number of replicas.
        let wanted = world.shards.values().map(|shard| shard.wanted).max().unwrap_or(1);
        world.shards.values_mut().for_each(|shard| shard.wanted = wanted);
        world.rules.replicas_per_node = Some(random.between(1, 3));
        (world, Vec::new())
    };
    for_seeds(100, generate, |case| {
        let mut is_possible = false;
        each_placement(&case.world, &mut |_| is_possible = true);
        let mut run = Run::new(&case.world, case.seed);
        let unplaced: u64 = run.leader.dry_run().unplaced.iter().map(|it| u64::from(it.replicas)).sum();
        run.settle(Leadership::Stable)?;
        let missing = run.leader.planner.progress().missing_replicas;
        ensure!(is_possible == (missing == 0), "{missing} replicas are missing in\n{}", run.world);
        ensure!(unplaced == missing, "the dry run leaves {unplaced} replicas unplaced, and the run {missing}");
        Ok(())
    });
}
