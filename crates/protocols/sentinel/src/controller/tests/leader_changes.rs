//! Tests of a change of leader at each step of a failover, with the old leader's commands arriving at each later step.

use std::time::Duration;

use super::server::address;
use super::world::World;
use super::{milliseconds, seconds};
use crate::controller::{Change, Command, Phase};

#[derive(Clone, Copy, Debug)]
enum Fate {
    /// The leader dies. Its last commands arrive after this many steps of its successor.
    Killed { late_by: usize },
    /// It runs on with its old row.
    Deposed,
}

/// Changes the leader at each step that `begin` causes. `meanwhile` happens while there is none.
fn at_each_step(begin: fn(&mut World), meanwhile: fn(&mut World), check: fn(&World) -> bool) {
    let begun = || {
        let mut world = World::new(2);
        begin(&mut world);
        world
    };
    let mut undisturbed = begun();
    undisturbed.settle();
    assert!(undisturbed.steps >= 5, "the failover has only {} steps", undisturbed.steps);
    let fates = (0..8).map(|late_by| Fate::Killed { late_by }).chain([Fate::Killed { late_by: 99 }, Fate::Deposed]);
    // The longer gap outlasts the pause.
    for (fate, gap) in fates.flat_map(|fate| [(fate, Duration::ZERO), (fate, seconds(5))]) {
        for step in 1..=undisturbed.steps {
            let mut world = begun();
            world.until(seconds(10), |world| world.steps >= step);
            let mut late = world.depose();
            match fate {
                Fate::Killed { late_by: 1.. } if late.is_empty() => continue,
                Fate::Killed { .. } => world.leaders.clear(),
                Fate::Deposed => late.clear(),
            }
            meanwhile(&mut world);
            world.run(gap);
            world.elect();
            if let Fate::Killed { late_by } = fate {
                let steps = world.steps + late_by;
                let end = world.now + seconds(3);
                world.until(seconds(4), |world| world.steps >= steps || world.now >= end);
            }
            let case = format!("step {step}, {fate:?}, gap {gap:?}, late {late:?}");
            let is_pause = late.iter().any(|(.., command)| matches!(command, Command::Pause(_)));
            world.deliver(late);
            // A late pause changes no role, so nothing fences it. It lapses.
            world.run(if is_pause { seconds(4) } else { milliseconds(100) });
            world.settle();
            assert!(check(&world), "{case}: {} writes lost, {:#?}", world.lost(), world.records);
        }
    }
}

fn request(world: &mut World) {
    world.row.request_failover().unwrap();
}

#[test]
fn a_planned_failover_loses_nothing_wherever_the_leader_changes() {
    at_each_step(request, |_| {}, |world| world.lost() == 0 && world.row.epoch == 1);
}

#[test]
fn a_planned_failover_loses_nothing_if_the_replicas_stall_while_the_leader_changes() {
    let stall = |world: &mut World| world.servers.iter_mut().for_each(|server| server.is_lagging = true);
    at_each_step(request, stall, |world| world.lost() == 0);
}

#[test]
fn an_aborted_failover_loses_nothing_wherever_the_leader_changes() {
    let begin = |world: &mut World| {
        world.servers[1].forbidden.push("SLAVEOF NO");
        request(world);
    };
    at_each_step(begin, |world| world.servers[1].forbidden.clear(), |world| world.lost() == 0);
}

#[test]
fn a_killed_master_gets_one_successor_wherever_the_leader_changes() {
    at_each_step(|world| world.kill(0), |_| {}, |world| world.lost() == 0 && world.row.epoch == 1);
}

#[test]
fn an_empty_restart_ends_with_one_master_wherever_the_leader_changes() {
    // A write to the restarted master would be lost.
    let begin = |world: &mut World| {
        world.is_writing = false;
        world.run(milliseconds(20));
        world.restart(0, None);
    };
    at_each_step(begin, |_| {}, |world| world.row.epoch <= 1);
}

#[test]
fn a_late_demotion_does_not_reach_the_master_after_an_abort() {
    let mut world = World::new(2);
    request(&mut world);
    world.until(seconds(1), |world| world.phase() == Some(Phase::Demoting));
    let late = world.depose();
    assert!(matches!(late[..], [(_, _, Command::Demote)]));
    world.leaders.clear();
    world.kill(1);
    world.elect();
    world.settle();
    world.deliver(late);
    assert_eq!((world.master(), &world.servers[0].upstream), (0, &None));
}

#[test]
fn a_deposed_leader_does_not_undo_the_work_of_its_successor() {
    let mut world = World::new(2);
    world.depose();
    world.servers[1].promote();
    world.servers[2].follow(address(1), world.now);
    world.run(seconds(10));
    assert!(world.commands.is_empty());
}

#[test]
fn commits_whose_results_are_lost_do_no_harm() {
    let mut world = World::new(2);
    world.loses_results = true;
    request(&mut world);
    world.settle();
    assert_eq!((world.master(), world.lost(), world.row.epoch), (1, 0, 1));
}

#[test]
fn a_change_applies_only_to_the_row_and_the_term_that_it_expects() {
    let row = World::new(1).row;
    let mut change = Change { term: 3, topology: row.clone(), records: Vec::new() };
    change.topology.version += 1;
    assert!(change.applies_to(&row, 3));
    assert!(!change.applies_to(&row, 4) && !change.applies_to(&change.topology, 3));
    change.topology.id += 1;
    assert!(!change.applies_to(&row, 3));
}
