//! Properties of clusters as they are after years: former nodes, odd zones, unequal disks, and moves of other clients.

use conclave_placement::{Answer, Disk, Node, NodeId, NodeState, Replica, Rules, SetId, Shard, ShardId};

use crate::cases::{self, Case, Random, Size};
use crate::run::{Leadership, Run};
use crate::safety::{explanations_are_true, play};
use crate::shrink::for_seeds;
use crate::world::{Event, World, index, is_moving, replica};
use crate::{Checked, checker};

/// An old cluster and its events. Only copies fill its disks.
pub(crate) fn cluster(random: &mut Random) -> (World, Vec<Event>) {
    let mut world = cases::empty_world(random, Size { nodes: 6, weight: 1, sets: 5, shards_per_set: 3, replicas: 3 });
    cases::scatter(random, &mut world);
    add_odd_nodes(random, &mut world);
    world.rules = Rules {
        concurrent_moves: random.between(1, 4),
        concurrent_repairs: random.percent(80).then_some(2),
        concurrent_hand_overs: random.pick(&[1, 2, u32::MAX]),
        delay_milliseconds: random.pick(&[None, Some(0), Some(0), Some(60_000)]),
        is_stateful: random.percent(80),
        counts_all_moves: random.percent(50),
        corrects_violations: random.percent(60),
        ..Rules::default()
    };
    if random.percent(30) {
        world.rules.forced_zones = world.nodes.iter().map(|node| node.zone.clone()).collect();
    }
    age_shards(random, &mut world);
    if random.percent(70) {
        add_disks(random, &mut world);
    }
    let mut events: Vec<Event> = (0..random.between(0, 5)).map(|_| event(random, &world)).collect();
    if random.percent(30) {
        // A zone is given up.
        let zone = &world.node(random.node(&world)).zone;
        events.extend(world.node_ids().filter(|&node| world.node(node).zone == *zone).map(Event::Drain));
    }
    (world, events)
}

/// Adds empty nodes: former ones, ones without a zone, and ones of a new zone.
fn add_odd_nodes(random: &mut Random, world: &mut World) {
    for _ in 0..random.between(1, 3) {
        world.join(random.pick(&["", "a", "b", "new"]), 1);
        if random.percent(40) {
            world.nodes.last_mut().expect("a node has joined").state = NodeState::Absent { since_milliseconds: 0 };
        }
    }
    for node in &mut world.nodes {
        node.refusal = random.percent(8).then(|| "it is silent".to_owned());
        node.is_new = random.percent(10);
    }
}

/// Makes a few sets huge, and gives some shards a failure, or a move of another client that may never end.
fn age_shards(random: &mut Random, world: &mut World) {
    let live: Vec<NodeId> = world.node_ids().filter(|&node| world.node(node).state == NodeState::Live).collect();
    let huge = [SetId(random.between(0, 4)), SetId(random.between(0, 4))];
    for (id, shard) in &mut world.shards {
        shard.bytes =
            Some(if huge.contains(&id.set) { random.between(150, 250) } else { random.between(1, 20) }.into());
        let node = random.pick(&live);
        let place = random.between(1, shard.wanted.into()) as usize - 1;
        match random.between(0, 19) {
            0..=1 => shard.avoided = vec![node],
            2 => (shard.replicas[place].is_failed, shard.replicas[place].is_in_sync) = (true, false),
            3..=4 if replica(shard, node).is_none() => {
                shard.replicas[place].is_leaving = true;
                shard.replicas.push(Replica::recovering(node));
                shard.is_frozen = world.rules.counts_all_moves;
            }
            _ => {}
        }
    }
}

fn add_disks(random: &mut Random, world: &mut World) {
    world.are_disks_late = random.percent(60);
    let has_weights = random.percent(50);
    for (load, node) in world.loads().into_iter().zip(&mut world.nodes) {
        let size = random.pick(&[1, 1, 2, 4]);
        let total_bytes = (u64::from(size) * 400).max(load.bytes + 50);
        node.disk = Some(Disk { total_bytes, free_bytes: total_bytes - load.bytes });
        node.weight = if has_weights { size } else { 1 };
    }
}

fn event(random: &mut Random, world: &World) -> Event {
    let node = random.node(world);
    let shard = random.pick(&world.shards.keys().copied().collect::<Vec<ShardId>>());
    match random.between(0, 11) {
        0 => cases::join(random, world),
        1..=3 => Event::Leave(node),
        4..=5 => Event::Drain(node),
        6 => Event::Measure,
        7 => Event::ToggleRefusal(node),
        8 => Event::Stabilize,
        9 => Event::Avoid(shard, node),
        10 => Event::Fail(shard, node),
        _ => Event::Wait { milliseconds: 60_000 },
    }
}

/// Few seeds have a fresh start beside a drain, or a copy whose source leaves and returns.
#[test]
fn rare_clusters_end_within_their_marks() {
    for seed in [262, 605] {
        let (world, events) = cluster(&mut Random::new(seed));
        let case = Case { world, events, seed };
        ends_or_names_its_obstacle(&case).and(keeps_low_marks(&case)).unwrap_or_else(|it| panic!("seed {seed}: {it}"));
    }
}

#[test]
fn each_plan_ends_or_names_its_true_obstacle() {
    for_seeds(150, cluster, ends_or_names_its_obstacle);
}

fn ends_or_names_its_obstacle(case: &Case) -> Checked {
    let mut run = play(case, |_| Ok(()))?;
    run.settle(Leadership::Stable)?;
    explanations_are_true(&mut run, true)?;
    let Run { world, leader, .. } = &run;
    for (id, shard) in world.shards.iter().filter(|(_, it)| !it.is_frozen && world.primary(it).is_some()) {
        let why = leader.planner.explain(leader.shard_id(*id), world.now_milliseconds).ok_or("no explanation")?;
        let best = why.groups.iter().map(|group| group.answer).min().filter(|_| why.needs_node);
        has_true_obstacle(world, shard, best).map_err(|error| format!("{error}: {:#?} in\n{world}", why.lines()))?;
    }
    Ok(())
}

/// Checks the best answer for a shard at rest. `None` says that it needs no node.
fn has_true_obstacle(world: &World, shard: &Shard, best: Option<Answer>) -> Checked {
    let is_short = shard.replicas.iter().filter(|it| !world.is_gone(it)).count() < usize::from(shard.wanted);
    let is_draining = |it: &Replica| world.is_running(it) && world.node(it.node).state == NodeState::Draining;
    let must_go = |it: &&Replica| !it.is_leaving && if is_short { world.is_gone(it) } else { is_draining(it) };
    let sources: Vec<NodeId> = shard.replicas.iter().filter(must_go).map(|replica| replica.node).collect();
    if sources.is_empty() || shard.replicas.iter().any(|replica| replica.is_leaving) {
        return Ok(());
    }
    let is_legal = |to| sources.iter().any(|&from| checker::is_tolerated(world, shard, to, Some(from)).is_ok());
    let has_own_limit = is_short && world.rules.counts_all_moves && world.rules.concurrent_repairs.is_some();
    let is_in_the_way = |other: &Shard| {
        if has_own_limit { world.is_repairing(other) } else { is_moving(other) || world.recovering(other).count() > 0 }
    };
    match best {
        None => ensure!(shard.replicas.len() > usize::from(shard.wanted), "a replica must go, but no node is needed"),
        Some(Answer::No) => ensure!(!world.node_ids().any(is_legal), "a node could take the replica"),
        Some(_) => ensure!(world.shards.values().any(is_in_the_way), "the replica waits for nothing"),
    }
    Ok(())
}

#[test]
fn no_copy_takes_a_disk_past_its_low_mark() {
    for_seeds(60, cluster, keeps_low_marks);
}

fn keeps_low_marks(case: &Case) -> Checked {
    let used = |node: &Node| node.disk.map_or(0, |disk| disk.total_bytes - disk.free_bytes + node.uncounted_bytes);
    // The moves of other clients are not the planner's.
    let mut most: Vec<u64> = case.world.nodes.iter().map(used).collect();
    for shard in case.world.shards.values() {
        let filling = shard.replicas.iter().filter(|it| !it.is_in_sync && !it.is_failed);
        filling.for_each(|it| most[index(it.node)] += shard.bytes.unwrap_or(0));
    }
    let keeps_marks = |run: &mut Run| {
        for (node, &most) in run.world.nodes.iter().zip(&most) {
            let mark = node.disk.map_or(0, |disk| disk.total_bytes * 85 / 100);
            ensure!(used(node) <= mark.max(most), "{} has {} bytes in\n{}", node.name, used(node), run.world);
        }
        Ok(())
    };
    let mut run = play(case, keeps_marks)?;
    for _ in 0..20 {
        run.change_leader();
        run.round()?;
        keeps_marks(&mut run)?;
    }
    Ok(())
}

#[test]
fn a_dry_run_offers_no_node_to_a_replica_that_it_leaves_behind() {
    for_seeds(150, cluster, |case| {
        let mut run = Run::new(&case.world, case.seed);
        case.events.iter().for_each(|event| run.world.apply(event));
        let Run { world, leader, .. } = &mut run;
        leader.observe(world);
        let plan = leader.dry_run();
        let is_left = |id: ShardId| !is_moving(&world.shards[&id]) && plan.moves.iter().all(|it| it.shard != id);
        for id in world.shards.keys().filter(|&&id| is_left(id)) {
            let why = leader.planner.explain(leader.shard_id(*id), world.now_milliseconds).ok_or("no explanation")?;
            // Other replicas can relieve a full disk.
            let is_relieved = why.notes.iter().any(|note| note.contains("% full"));
            let is_refused = why.groups.iter().all(|group| group.answer == Answer::No);
            ensure!(!why.needs_node || is_refused || is_relieved, "{:#?} after {plan:?} in\n{world}", why.lines());
        }
        Ok(())
    });
}
