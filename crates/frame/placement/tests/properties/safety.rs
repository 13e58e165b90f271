//! Properties that hold for any rules, start and events.

use conclave_placement::{
    Action, Allocation, Answer, Cause, Disk, Node, NodeId, NodeState, Planner, Replica, Rules, Shard, ShardId, Step,
};

use crate::cases::{self, Case, Random, Size};
use crate::run::{Leader, Leadership, Run};
use crate::shrink::for_seeds;
use crate::world::{World, is_moving};
use crate::{Checked, checker};

/// Lets the events happen while steps are under way, and calls `look` before each round.
pub(crate) fn play(case: &Case, mut look: impl FnMut(&mut Run) -> Checked) -> Checked<Run> {
    let mut run = Run::new(&case.world, case.seed);
    for event in case.events.iter().map(Some).chain([None]) {
        for _ in 0..run.random.between(0, 4) {
            if run.random.percent(10) {
                run.change_leader();
            }
            look(&mut run)?;
            run.round()?;
        }
        event.into_iter().for_each(|event| run.world.apply(event));
    }
    Ok(run)
}

fn settled(case: &Case, leadership: Leadership) -> Checked<Run> {
    let mut run = play(case, |_| Ok(()))?;
    run.settle(leadership)?;
    Ok(run)
}

#[test]
fn legal_steps_lead_to_a_state_with_nothing_to_do() {
    for_seeds(200, cases::any, |case| {
        let mut run = settled(case, Leadership::Stable)?;
        run.change_leader();
        let steps = run.leader.steps(usize::MAX);
        ensure!(steps.is_empty(), "a new leader starts {steps:?} in\n{}", run.world);
        nothing_is_left(run.world)
    });
}

#[test]
fn steps_end_although_the_leader_changes_in_each_round() {
    for_seeds(40, cases::any, |case| settled(case, Leadership::ChangesEachRound).map(drop));
}

/// Few seeds have a swap across sets that a new plan could take back, or a copy from a node with a refusal.
#[test]
fn rare_plans_for_bytes_end() {
    for (seed, leadership) in [(545, Leadership::ChangesEachRound), (900, Leadership::Stable)] {
        let (world, events) = cases::any(&mut Random::new(seed));
        let mut run =
            settled(&Case { world, events, seed }, leadership).unwrap_or_else(|it| panic!("seed {seed}: {it}"));
        run.change_leader();
        assert_eq!(run.leader.steps(usize::MAX), [], "seed {seed}");
    }
}

#[test]
fn plans_do_not_depend_on_the_order_of_insertion() {
    for_seeds(25, cases::any, |case| {
        let mut random = Random::new(case.seed);
        let compare = |run: &mut Run| {
            let [one, other] = [(); 2].map(|()| {
                let mut leader = Leader::new(&run.world, &mut random);
                (leader.dry_run(), leader.steps(usize::MAX))
            });
            ensure!(one == other, "{one:?}\ndiffers from\n{other:?} in\n{}", run.world);
            Ok(())
        };
        play(case, compare).map(drop)
    });
}

/// Checks that no promotion, repair, drop or drain is left that the deciders allow.
fn nothing_is_left(mut world: World) -> Checked {
    for shard in world.shards.values_mut().filter(|shard| !is_moving(shard)) {
        shard.replicas.iter_mut().for_each(|replica| replica.is_leaving = false);
    }
    for (id, shard) in world.shards.iter().filter(|(_, shard)| !shard.is_frozen) {
        nothing_to_repair(&world, shard).map_err(|error| format!("{id:?}: {error} in\n{world}"))?;
    }
    Ok(())
}

fn nothing_to_repair(world: &World, shard: &Shard) -> Checked {
    let may_lose_data = !world.rules.is_stateful || !shard.has_started;
    let staying = || shard.replicas.iter().filter(|replica| world.is_staying(replica));
    if world.primary(shard).is_none() {
        let can_lead = shard.replicas.iter().any(|it| world.is_running(it) && (it.is_in_sync || may_lose_data));
        ensure!(!can_lead, "a replica could be promoted");
        if !may_lose_data || staying().count() > 0 {
            return Ok(());
        }
    }
    // A shard that is frozen or has no primary can occupy a throttle for ever.
    let is_busy =
        |shard: &Shard| shard.replicas.iter().any(|it| it.is_leaving || world.is_running(it) && !it.is_in_sync);
    if world.rules.allocation != Allocation::All || world.shards.values().any(is_busy) {
        return Ok(());
    }
    let place = |replaces| world.node_ids().find(|&node| checker::may_take(world, shard, node, replaces).is_ok());
    let wanted = usize::from(shard.wanted);
    ensure!(staying().count() >= wanted || place(None).is_none(), "{:?} could take a missing replica", place(None));
    ensure!(staying().filter(|replica| replica.is_in_sync).count() <= wanted, "a replica could be dropped");
    for replica in staying().filter(|replica| world.is_running(replica) && staying().count() == wanted) {
        let node = world.node(replica.node);
        let in_zone = staying().filter(|other| world.node(other.node).zone == node.zone).count();
        let breaks_rule = !checker::passes_filter(world, node)
            || in_zone > checker::zone_limit(world, shard.wanted)
            || is_above_high_mark(world, node) && shard.bytes != Some(0);
        let must_leave = node.state == NodeState::Draining || breaks_rule && world.rules.corrects_violations;
        let target = place(Some(replica.node));
        ensure!(!must_leave || target.is_none(), "{target:?} could take the replica of {}", node.name);
    }
    Ok(())
}

fn is_above_high_mark(world: &World, node: &Node) -> bool {
    let percent = u64::from(world.rules.disk_high_percent);
    node.disk.is_some_and(|disk| (disk.total_bytes - disk.free_bytes) * 100 > disk.total_bytes * percent)
}

/// Each disk has room for a few replicas, so a new plan must count the copies under way.
#[test]
fn copies_under_way_count_against_a_disk() {
    let generate = |random: &mut Random| {
        let mut world =
            cases::empty_world(random, Size { nodes: 4, weight: 1, sets: 2, shards_per_set: 5, replicas: 2 });
        for node in &mut world.nodes {
            node.disk = Some(Disk { total_bytes: 1_000, free_bytes: random.between(200, 300).into() });
        }
        world.shards.values_mut().for_each(|shard| shard.bytes = Some(random.between(30, 60).into()));
        (world, Vec::new())
    };
    for_seeds(10, generate, |case| settled(case, Leadership::ChangesEachRound).map(drop));
}

#[test]
fn explanations_agree_with_the_planner_and_the_checker() {
    for_seeds(60, cases::any, |case| {
        let mut run = play(case, |run| explanations_are_true(run, false))?;
        run.settle(Leadership::Stable)?;
        explanations_are_true(&mut run, true)
    });
}

pub(crate) fn explanations_are_true(run: &mut Run, is_at_rest: bool) -> Checked {
    let Run { world, leader, .. } = run;
    leader.observe(world);
    for (id, shard) in &world.shards {
        let why = leader.planner.explain(leader.shard_id(*id), world.now_milliseconds).ok_or("no explanation")?;
        let failure = |error: &str| format!("{error}:\n{}\nin\n{world}", why.lines().join("\n"));
        ensure!(!why.summary().is_empty() && !why.summary().contains('\n'), "{}", failure("no summary of one line"));
        for node in world.nodes.iter().filter(|node| !matches!(node.state, NodeState::Absent { .. })) {
            let answers = why.groups.iter().filter(|group| group.nodes.contains(&node.name)).count();
            ensure!(why.groups.is_empty() || answers == 1, "{}", failure("a running node has not one answer"));
        }
        let is_short = shard.replicas.iter().filter(|it| !world.is_gone(it)).count() < usize::from(shard.wanted);
        for name in why.groups.iter().filter(|group| group.answer == Answer::Yes).flat_map(|group| &group.nodes) {
            let is_unplaced = is_at_rest && why.needs_node && !why.verdict.starts_with("The planned copy");
            ensure!(!is_unplaced, "{}", failure("a node has a YES, but no step starts"));
            let node = world.node_ids().find(|&node| world.node(node).name == *name).ok_or("an unknown node")?;
            let mut replaced = shard.replicas.iter().map(|replica| Some(replica.node)).chain([None]);
            let is_legal = replaced.any(|replaces| checker::is_tolerated(world, shard, node, replaces).is_ok());
            ensure!(is_legal, "{}", failure("a node has a YES, but a decider says no"));
        }
        for group in &why.groups {
            let nodes = world.node_ids().filter(|&node| group.nodes.contains(&world.node(node).name));
            let is_true = nodes.filter_map(|node| answer_for_missing(world, *id, node)).all(|it| it == group.answer);
            ensure!(is_true, "{}", failure("the checker has another answer for the missing replica"));
        }
        let is_explained = !why.groups.is_empty() || world.primary(shard).is_none() || shard.is_frozen;
        ensure!(!is_short || is_explained, "{}", failure("a missing replica has no answers"));
    }
    Ok(())
}

/// The checker's answer for a missing secondary. It has none during a move, or if the throttle of a source can count.
fn answer_for_missing(world: &World, id: ShardId, node: NodeId) -> Option<Answer> {
    let shard = &world.shards[&id];
    let is_short = shard.replicas.iter().filter(|it| world.is_staying(it)).count() < usize::from(shard.wanted);
    if !is_short || world.primary(shard).is_none() || shard.replicas.iter().any(|it| it.is_leaving) {
        return None;
    }
    let mut replaced = shard.replicas.iter().filter(|it| world.is_gone(it)).map(|it| Some(it.node)).chain([None]);
    let legal = replaced.find(|&replaces| checker::is_tolerated(world, shard, node, replaces).is_ok());
    let Some(replaces) = legal.filter(|_| world.rules.allocation == Allocation::All) else { return Some(Answer::No) };
    let step = Step { shard: id, action: Action::Add { node, replaces }, cause: Cause::MissingReplica };
    let answer = if checker::step(world, &step).is_ok() { Answer::Yes } else { Answer::Throttle };
    (!world.rules.counts_all_moves).then_some(answer)
}

#[test]
fn promotions_come_before_all_other_steps() {
    for_seeds(30, cases::any, |case| {
        let look = |run: &mut Run| {
            run.leader.observe(&run.world);
            let steps = run.leader.clone().steps(usize::MAX);
            let first = run.leader.clone().steps(1);
            let is_promotion = |step: &Step| matches!(step.action, Action::Promote { .. });
            let is_first = !steps.iter().any(is_promotion) || first.iter().all(is_promotion);
            ensure!(is_first && steps.is_sorted_by_key(|step| !is_promotion(step)), "{steps:?} in\n{}", run.world);
            Ok(())
        };
        play(case, look).map(drop)
    });
}

/// Unknown IDs, contradictions and the ends of each number's range. There is no world that could check the answers.
#[test]
fn senseless_input_causes_no_panic() {
    let no_world = |random: &mut Random| (cases::any(random).0, Vec::new());
    for_seeds(100, no_world, |case| {
        let mut random = Random::new(case.seed);
        let mut planner = Planner::default();
        let sets = ["one", ""].map(|name| planner.put_set(name));
        for _ in 0..40 {
            let id = ShardId { set: random.pick(&sets), number: random.pick(&[0, 1, 2, u32::MAX]) };
            let now_milliseconds = extreme(&mut random);
            match random.between(0, 11) {
                0 => planner.set_rules(extreme_rules(&mut random, &case.world.rules)),
                1..=3 => drop(planner.put_node(extreme_node(&mut random))),
                4..=6 => planner.put_shard(id, senseless_shard(&mut random)),
                7 => drop(planner.remove_node(NodeId(random.between(0, 6)))),
                8 => planner.remove_shard(id),
                9 => drop(planner.dry_run(now_milliseconds)),
                _ => planner.steps(now_milliseconds, 5).iter().for_each(|step| drop(planner.cause_text(step))),
            }
            planner.explain(id, now_milliseconds).iter().for_each(|why| drop((why.lines(), why.summary())));
            let deadline = planner.next_deadline(now_milliseconds);
            ensure!(deadline.is_none_or(|deadline| deadline >= now_milliseconds), "a deadline is in the past");
        }
        Ok(())
    });
}

fn extreme(random: &mut Random) -> u64 {
    random.pick(&[0, 1, 1_000, u64::MAX / 2, u64::MAX])
}

fn extreme_rules(random: &mut Random, rules: &Rules) -> Rules {
    let [disk_low_percent, disk_high_percent, threshold_percent] = [(); 3].map(|()| random.pick(&[0, 90, 100, 255]));
    let [recoveries_per_node, concurrent_moves, most] = [(); 3].map(|()| random.pick(&[0, 2, u32::MAX]));
    Rules {
        disk_low_percent,
        disk_high_percent,
        threshold_percent,
        recoveries_per_node,
        concurrent_moves,
        concurrent_repairs: random.percent(50).then_some(most),
        concurrent_hand_overs: random.pick(&[0, 1, u32::MAX]),
        replicas_per_node: random.percent(30).then_some(most),
        delay_milliseconds: random.percent(80).then(|| extreme(random)),
        ..rules.clone()
    }
}

fn extreme_node(random: &mut Random) -> Node {
    let absent = NodeState::Absent { since_milliseconds: extreme(random) };
    Node {
        weight: random.pick(&[0, 1, 1, u32::MAX]),
        refusal: random.percent(15).then(String::new),
        is_new: random.percent(15),
        uncounted_bytes: if random.percent(20) { extreme(random) } else { 0 },
        disk: random.percent(40).then(|| Disk { total_bytes: extreme(random), free_bytes: extreme(random) }),
        state: random.pick(&[NodeState::Live, NodeState::Live, NodeState::Live, NodeState::Draining, absent]),
        ..Node::new(random.pick(&["", "a", "b", "c", "ü"]), random.pick(&["", "a", "b"]))
    }
}

fn senseless_shard(random: &mut Random) -> Shard {
    let node = |random: &mut Random| NodeId(random.pick(&[0, 0, 1, 1, 2, 3, 4, 5, u32::MAX]));
    let replica = |random: &mut Random| Replica {
        node: node(random),
        is_in_sync: random.percent(75),
        is_leaving: random.percent(15),
        is_failed: random.percent(10),
    };
    Shard {
        wanted: random.pick(&[0, 1, 2, 3, u8::MAX]),
        replicas: (0..random.between(0, 4)).map(|_| replica(random)).collect(),
        primary: random.percent(80).then(|| node(random)),
        bytes: random.percent(60).then(|| extreme(random)),
        has_started: random.percent(60),
        is_frozen: random.percent(10),
        pin: (0..random.pick(&[0, 0, 0, 1, 3])).map(|_| node(random)).collect(),
        is_starting: random.percent(10),
        avoided: (0..random.pick(&[0, 0, 0, 1, 3])).map(|_| node(random)).collect(),
    }
}
