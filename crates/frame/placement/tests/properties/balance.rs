//! Properties of the balancer under the default rules: even results, few copies, and none without need.

use std::collections::{BTreeMap, BTreeSet};

use conclave_placement::{Action, NodeId, NodeState, Replica, SetId, Shard, ShardId};

use crate::Checked;
use crate::cases::{self, Case, Random, Size};
use crate::checker::zone_limit;
use crate::run::{Leadership, Run};
use crate::shrink::for_seeds;
use crate::world::{Event, World, index, replica};

const SIZE: Size = Size { nodes: 10, weight: 3, sets: 4, shards_per_set: 10, replicas: 3 };

/// The live nodes, grouped by zone and weight.
fn classes(world: &World) -> Vec<Vec<NodeId>> {
    let mut classes = BTreeMap::<_, Vec<NodeId>>::new();
    for (id, node) in world.node_ids().zip(&world.nodes).filter(|(_, node)| node.state == NodeState::Live) {
        classes.entry((&node.zone, node.weight)).or_default().push(id);
    }
    classes.into_values().collect()
}

/// The largest difference between the counts of two nodes of a class.
fn spread(classes: &[Vec<NodeId>], count: impl Fn(NodeId) -> u32) -> u32 {
    let of_class = |class: &Vec<NodeId>| {
        let counts = class.iter().map(|&node| count(node));
        counts.clone().max().unwrap_or(0) - counts.min().unwrap_or(0)
    };
    classes.iter().map(of_class).max().unwrap_or(0)
}

/// Checks that replicas, replicas of each set and primaries differ by at most 1 within a class.
pub(crate) fn is_even(world: &World) -> Checked {
    let classes = classes(world);
    let loads = world.loads();
    ensure!(spread(&classes, |node| loads[index(node)].replicas) <= 1, "replicas are uneven in\n{world}");
    for set in world.shards.keys().map(|id| id.set).collect::<BTreeSet<SetId>>() {
        let shards = || world.shards.iter().filter(|(id, _)| id.set == set);
        let held = |node| shards().map(|(_, shard)| u32::from(replica(shard, node).is_some())).sum();
        ensure!(spread(&classes, held) <= 1, "{set:?} is uneven in\n{world}");
    }
    // If shards differ in their number of replicas, even primaries can need copies. The balancer makes none for them.
    let is_uniform = world.shards.values().map(|shard| shard.wanted).collect::<BTreeSet<u8>>().len() == 1;
    for class in &classes {
        for (&from, &to) in class.iter().flat_map(|from| class.iter().map(move |to| (from, to))) {
            let is_uneven = loads[index(from)].primaries > loads[index(to)].primaries + 1;
            ensure!(!is_uneven || !is_uniform && !has_chain(world, from, to), "primaries are uneven in\n{world}");
        }
    }
    Ok(())
}

/// Whether hand-overs alone can take a primary from one node and give one to the other.
fn has_chain(world: &World, from: NodeId, to: NodeId) -> bool {
    let mut reached = BTreeSet::from([from]);
    for _ in &world.nodes {
        let led = world.shards.values().filter(|shard| shard.primary.is_some_and(|node| reached.contains(&node)));
        let successors: Vec<NodeId> = led.flat_map(|shard| &shard.replicas).map(|replica| replica.node).collect();
        reached.extend(successors);
    }
    reached.contains(&to)
}

/// The fewest copies that lead to these counts, if nodes of a class may exchange their counts.
fn lower_bound(before: &World, after: &World) -> usize {
    let held = before.loads();
    copies_beyond(after, |node, _| held[index(node)].replicas)
}

/// Like [`lower_bound`], but each set must end even within each class too.
///
/// Awareness limits a set's replicas in a class. A node of an even class has at most its part of them, rounded up.
/// It cannot keep more than that, and the rest of its count is copied.
fn lower_bound_with_even_sets(before: &World, after: &World) -> usize {
    copies_beyond(after, |node, class_size| {
        let mut sets = BTreeMap::<SetId, (usize, usize)>::new();
        for (id, shard) in &before.shards {
            let (held, most_in_class) = sets.entry(id.set).or_default();
            *held += usize::from(replica(shard, node).is_some());
            *most_in_class += zone_limit(after, shard.wanted);
        }
        let kept = sets.values().map(|&(held, most_in_class)| held.min(most_in_class.div_ceil(class_size)));
        u32::try_from(kept.sum::<usize>()).expect("a node holds few replicas")
    })
}

/// The replicas in the world beyond those that each node can keep. `kept` gets a node and the size of its class.
fn copies_beyond(world: &World, kept: impl Fn(NodeId, usize) -> u32) -> usize {
    let loads = world.loads();
    let of_class = |class: &Vec<NodeId>| {
        let mut counts: Vec<(u32, u32)> =
            class.iter().map(|&node| (kept(node, class.len()), loads[index(node)].replicas)).collect();
        let mut shares: Vec<u32> = counts.iter().map(|count| count.1).collect();
        counts.sort_unstable();
        shares.sort_unstable();
        shares.iter().zip(counts).map(|(share, (kept, _))| share.saturating_sub(kept) as usize).sum::<usize>()
    };
    classes(world).iter().map(of_class).sum()
}

/// A world with one node for each letter of `zones`. A set is a list of shards, and a shard has a digit for each node.
fn world_of(zones: &str, sets: &[&str]) -> World {
    let mut world = World::default();
    zones.chars().for_each(|zone| world.join(&zone.to_string(), 1));
    for (set, shards) in (0..).map(SetId).zip(sets) {
        for (number, nodes) in (0..).zip(shards.split(' ')) {
            let replicas: Vec<_> = nodes.bytes().map(|digit| Replica::in_sync(NodeId((digit - b'0').into()))).collect();
            let wanted = u8::try_from(replicas.len()).expect("a shard has few replicas");
            let primary = Some(replicas[0].node);
            let shard = Shard { wanted, replicas, primary, has_started: true, ..Shard::default() };
            world.shards.insert(ShardId { set, number }, shard);
        }
    }
    world
}

/// The case's world after its first plan, with no step counted.
fn at_rest(case: &Case) -> Checked<Run> {
    let mut run = Run::new(&case.world, case.seed);
    run.settle(Leadership::Stable)?;
    run.steps.clear();
    Ok(run)
}

fn with_events(case: &Case) -> Checked<Run> {
    let mut run = at_rest(case)?;
    case.events.iter().for_each(|event| run.world.apply(event));
    Ok(run)
}

fn joins(random: &mut Random, size: Size) -> (World, Vec<Event>) {
    let world = cases::empty_world(random, size);
    let events = (0..random.between(1, 3)).map(|_| cases::join(random, &world)).collect();
    (world, events)
}

/// Three zones, three replicas, and a node that is lost or drained.
fn departure(random: &mut Random) -> (World, Vec<Event>) {
    let mut world = cases::empty_world(random, SIZE);
    world.nodes.clear();
    for zone in ["a", "b", "c"].into_iter().cycle().take(random.between(6, 12) as usize) {
        world.join(zone, 1);
    }
    world.shards.values_mut().for_each(|shard| shard.wanted = 3);
    world.rules.delay_milliseconds = Some(0);
    let node = random.node(&world);
    (world, vec![random.pick(&[Event::Leave(node), Event::Drain(node)])])
}

fn any_start(random: &mut Random) -> (World, Vec<Event>) {
    let mut world = cases::empty_world(random, SIZE);
    if random.percent(70) {
        cases::scatter(random, &mut world);
    }
    (world, Vec::new())
}

#[test]
fn any_start_ends_even_as_the_dry_run_says() {
    for_seeds(28, any_start, |case| {
        let mut run = Run::new(&case.world, case.seed);
        let dry_run = run.leader.dry_run();
        run.settle(Leadership::Stable)?;
        is_even(&run.world)?;
        let made = run.steps.iter().filter_map(|step| match step.action {
            Action::Start { node } | Action::Add { node, .. } => Some((step.shard, node)),
            _ => None,
        });
        let made: BTreeSet<_> = made.collect();
        let planned: BTreeSet<_> = dry_run.moves.iter().map(|it| (it.shard, it.to)).collect();
        ensure!(made == planned && run.copies() == planned.len(), "the run made {made:?}, not {planned:?}");
        let loads = run.world.loads();
        ensure!(dry_run.nodes.iter().all(|it| it.after == loads[index(it.node)]), "{loads:?} are not {dry_run:?}");
        ensure!(dry_run.lower_bound <= planned.len() as u64, "the lower bound is above the copies: {dry_run:?}");
        let again = run.leader.dry_run();
        ensure!(again.moves.is_empty() && again.hand_overs.is_empty(), "the result has a plan: {again:?}");
        Ok(())
    });
}

/// Checks that the events lead to an even world, with at most `excess(lower bound)` further copies.
///
/// If no even world is within that limit, only the copies that each even world needs are allowed.
fn needs_few_copies(case: &Case, excess: fn(usize) -> usize) -> Checked {
    let start = with_events(case)?;
    for leadership in [Leadership::Stable, Leadership::ChangesEachRound] {
        let mut run = start.clone();
        run.settle(leadership)?;
        is_even(&run.world)?;
        let copies = run.copies();
        let bound = lower_bound(&start.world, &run.world);
        let from = &start.world;
        let to = &run.world;
        let most = (bound + excess(bound)).max(lower_bound_with_even_sets(from, to));
        ensure!(copies <= most, "{leadership:?}: {copies} copies, not {bound}, from\n{from}to\n{to}");
    }
    Ok(())
}

fn a_tenth_or_two(bound: usize) -> usize {
    (bound / 10).max(2)
}

#[test]
fn a_join_costs_about_the_share_of_the_new_nodes() {
    for_seeds(9, |random| joins(random, SIZE), |case| needs_few_copies(case, a_tenth_or_two));
}

/// Few seeds need the search for detours, or come near the limit.
#[test]
fn hard_joins_cost_about_the_share_of_the_new_nodes() {
    for seed in [84, 651, 2183, 2440] {
        let (world, events) = joins(&mut Random::new(seed), SIZE);
        let checked = needs_few_copies(&Case { world, events, seed }, a_tenth_or_two);
        checked.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    }
}

/// A new leader finds this join one copy before its end. The greedy plan has four, on a detour through both sets.
#[test]
fn a_new_leader_ends_a_join_without_a_detour() {
    let world = world_of("babbabaaa", &["054 368 138 427 658 237 501 314 026", "507 627 451"]);
    let mut run = Run::new(&world, 1);
    run.settle(Leadership::Stable).unwrap();
    is_even(&run.world).unwrap();
    assert_eq!(run.copies(), 1);
}

/// Node 5 joins node 2 in zone c, and each node's share is 9. Two sets have a replica of each shard in that zone, so
/// node 2 must give up half of its 12. It then needs 3 copies itself.
#[test]
fn even_sets_can_need_more_copies_than_the_limit() {
    let sets = ["04", "321 402 213 240 312 402 132 204 213 402", "132 042", "31 04 13 10 40 31 04 43"];
    let world = world_of("abcabc", &sets);
    let mut run = Run::new(&world, 1);
    run.settle(Leadership::Stable).unwrap();
    is_even(&run.world).unwrap();
    assert!(run.world.loads().iter().all(|load| load.replicas == 9));
    let bound = lower_bound(&world, &run.world);
    let needed = lower_bound_with_even_sets(&world, &run.world);
    assert_eq!((bound, bound + a_tenth_or_two(bound), needed, run.copies()), (9, 11, 12, 12));
}

#[test]
fn a_loss_or_a_drain_costs_about_the_replicas_of_the_node() {
    for_seeds(8, departure, |case| needs_few_copies(case, a_tenth_or_two));
}

#[test]
fn one_set_without_secondaries_meets_the_lower_bound() {
    let generate = |random: &mut Random| {
        let (mut world, mut events) = joins(random, Size { sets: 1, shards_per_set: 30, replicas: 1, ..SIZE });
        world.rules.is_stateful = random.percent(50);
        events.extend(random.percent(50).then(|| Event::Drain(random.node(&world))));
        (world, events)
    };
    for_seeds(20, generate, |case| needs_few_copies(case, |_| 0));
}

#[test]
fn a_node_that_returns_within_the_delay_causes_no_copy() {
    let generate = |random: &mut Random| {
        let mut world = cases::empty_world(random, SIZE);
        world.rules.is_stateful = random.percent(70);
        let node = random.node(&world);
        (world, vec![Event::Leave(node), Event::Wait { milliseconds: 59_999 }, Event::Return(node)])
    };
    for_seeds(20, generate, |case| {
        let mut run = at_rest(case)?;
        for event in &case.events {
            run.world.apply(event);
            if run.random.percent(30) {
                run.change_leader();
            }
            run.settle(Leadership::Stable)?;
            ensure!(run.copies() == 0, "{:?} after {event:?} in\n{}", run.steps, run.world);
        }
        let are_all_live = run.world.nodes.iter().all(|node| node.state == NodeState::Live);
        if are_all_live { is_even(&run.world) } else { Ok(()) }
    });
}

#[test]
fn sizes_that_vary_by_less_than_the_threshold_cause_no_move() {
    let generate = |random: &mut Random| (cases::empty_world(random, SIZE), Vec::new());
    for_seeds(20, generate, |case| {
        let mut run = at_rest(case)?;
        for _ in 0..3 {
            for shard in run.world.shards.values_mut() {
                shard.bytes = Some(run.random.between(1_000, 1_090).into());
            }
            run.settle(Leadership::Stable)?;
            ensure!(run.steps.is_empty(), "{:?} in\n{}", run.steps, run.world);
        }
        Ok(())
    });
}

#[test]
fn swaps_across_sets_end_and_the_dry_run_tells_whether_they_suffice() {
    let generate = |random: &mut Random| {
        let mut world =
            cases::empty_world(random, Size { nodes: 5, weight: 4, sets: 12, shards_per_set: 2, replicas: 2 });
        world.nodes.iter_mut().for_each(|node| node.zone.clear());
        (world, Vec::new())
    };
    for_seeds(20, generate, |case| {
        let mut start = at_rest(case)?;
        for shard in start.world.shards.values_mut() {
            shard.bytes = Some(start.random.pick(&[10, 20, 50, 400, 1_000]));
        }
        for leadership in [Leadership::Stable, Leadership::ChangesEachRound] {
            let mut run = start.clone();
            run.settle(leadership)?;
            is_even(&run.world)?;
            let nodes = &run.world.nodes;
            let loads = run.world.loads();
            let bytes: u64 = loads.iter().map(|load| load.bytes).sum();
            let weight: u64 = nodes.iter().map(|node| u64::from(node.weight)).sum();
            let shares = nodes.iter().map(|node| bytes * u64::from(node.weight) / weight);
            let is_off = shares.zip(&loads).any(|(share, load)| load.bytes.abs_diff(share) * 10 > share);
            ensure!(run.leader.dry_run().uneven_bytes == is_off, "the dry run is wrong about\n{}", run.world);
        }
        Ok(())
    });
}

#[test]
fn moves_for_bytes_keep_the_counts_even_and_lower_the_deviation() {
    let generate = |random: &mut Random| (cases::empty_world(random, Size { weight: 1, ..SIZE }), Vec::new());
    for_seeds(20, generate, |case| {
        let mut run = at_rest(case)?;
        for shard in run.world.shards.values_mut() {
            shard.bytes = Some(run.random.pick(&[10, 20, 50, 400, 1_000]));
        }
        let squares = |world: &World| world.loads().iter().map(|load| load.bytes.pow(2)).sum::<u64>();
        let before = run.world.clone();
        run.settle(Leadership::Stable)?;
        let is_better = run.copies() == 0 || squares(&run.world) < squares(&before);
        ensure!(is_better, "the bytes are no more even, from\n{before}to\n{}", run.world);
        is_even(&run.world)
    });
}
