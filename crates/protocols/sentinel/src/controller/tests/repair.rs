//! Tests of repoints and of the fence.

use super::server::{Access, address};
use super::world::World;
use super::{milliseconds, seconds};
use crate::controller::Command;

#[test]
fn a_replica_that_strays_is_repointed() {
    let mut world = World::new(2);
    world.servers[1].promote();
    world.servers[2].follow(address(9), world.now);
    world.settle();
    assert_eq!((world.master(), world.commands.len()), (0, 2));
}

#[test]
fn a_replica_of_another_replica_is_repointed() {
    let mut world = World::new(2);
    world.servers[2].follow(address(1), world.now);
    world.settle();
    assert_eq!(world.commands, [(2, Command::Repoint(address(0)))]);
}

#[test]
fn roles_that_an_operator_swaps_are_accepted() {
    let mut world = World::new(2);
    world.run(milliseconds(500));
    world.servers[2].promote();
    world.servers[0].follow(address(2), world.now);
    world.until(seconds(2), |world| world.master() == 2);
    world.settle();
    assert_eq!(world.lost(), 0);
}

#[test]
fn a_master_that_follows_an_unknown_server_is_replaced_after_down_after() {
    let mut world = World::new(2);
    world.servers[0].follow(address(9), world.now);
    world.run(seconds(5));
    assert_eq!(world.master(), 0);
    world.until(seconds(2), |world| world.master() == 1);
    world.settle();
}

#[test]
fn parallel_syncs_limits_the_full_copies_after_a_failover() {
    for limit in [1, 2] {
        let mut world = World::new(4);
        world.configure(|options| options.parallel_syncs = limit);
        // No poll sees the lag.
        world.run(milliseconds(300));
        // The others are ahead of the target, so each needs a full copy.
        world.servers[1].priority = 1;
        world.servers[1].is_lagging = true;
        world.run(milliseconds(100));
        world.kill(0);
        let mut most = 0;
        // They keep their data until the failover is final.
        for _ in 0..1600 {
            world.tick();
            most = most.max(world.servers.iter().filter(|server| server.copy_began.is_some()).count());
        }
        assert_eq!((most, world.full_copies), (limit, 3));
    }
}

#[test]
fn a_replica_that_cannot_link_delays_the_next_for_ten_seconds_only() {
    let mut world = World::new(3);
    world.servers[2].cannot_link = true;
    world.kill(0);
    world.until(seconds(12), |world| world.master() == 1 && world.servers[3].upstream == Some(address(1)));
}

#[test]
fn a_rejected_repoint_is_an_obstacle_and_is_tried_again_slowly() {
    let mut world = World::new(1);
    world.servers[1].forbidden.push("SLAVEOF");
    world.servers[1].promote();
    world.until(seconds(2), |world| world.obstacle() == "127.0.0.1:2 rejects SLAVEOF 127.0.0.1 1: EXECABORT");
    world.run(seconds(5));
    assert!(world.commands.len() <= 6, "{:?}", world.commands);
    world.servers[1].forbidden.clear();
    world.settle();
}

fn fenced(replicas: usize) -> World {
    let mut world = World::new(replicas);
    world.configure(|options| options.fence = true);
    world.until(seconds(1), |world| world.servers[0].is_fenced);
    world
}

#[test]
fn a_fenced_master_that_is_cut_off_stops_before_its_successor_writes() {
    let mut world = fenced(2);
    world.servers[0].access = Access::Cut;
    world.servers[1..].iter_mut().for_each(|server| server.cannot_link = true);
    world.until(seconds(7), |world| world.master() == 1);
    assert!(world.lost() <= 1, "{} writes are lost", world.lost());
    assert!(!world.servers[1].is_fenced);
    world.until(seconds(1), |world| world.servers[2].upstream == Some(address(1)));
    world.servers[2].cannot_link = false;
    world.until(seconds(2), |world| world.servers[1].is_fenced);
    world.servers[0].access = Access::Open;
    world.until(seconds(5), |world| world.servers[0].is_linked && !world.servers[0].is_fenced);
}

#[test]
fn the_fence_ends_with_the_last_replica_and_with_the_option() {
    let mut world = fenced(1);
    world.kill(1);
    world.until(seconds(2), |world| !world.servers[0].is_fenced);
    world.restart(1, Some(0));
    world.until(seconds(4), |world| world.servers[0].is_fenced);
    world.configure(|options| options.fence = false);
    world.until(seconds(2), |world| !world.servers[0].is_fenced && !world.row.has_fence);
}

#[test]
fn a_leader_that_is_cut_off_with_the_master_does_not_lift_the_fence() {
    let mut world = fenced(1);
    world.depose();
    world.servers[1].cannot_link = true;
    world.run(seconds(10));
    assert!(world.servers[0].is_fenced);
}

#[test]
fn an_operators_own_fence_stays() {
    let mut world = World::new(2);
    world.servers.iter_mut().for_each(|server| server.is_fenced = true);
    world.kill(0);
    world.settle();
    world.run(seconds(3));
    assert!(world.servers.iter().all(|server| server.is_fenced));
    assert!(!world.commands.iter().any(|(_, command)| matches!(command, Command::Fence(_))));
}
