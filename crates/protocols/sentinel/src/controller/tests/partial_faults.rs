//! Tests of faults that leave a server running: cuts, a full disk, a broken link, and wrong roles.

use super::server::{Access, address};
use super::world::World;
use super::{milliseconds, seconds};
use crate::controller::{Command, Reason};
use crate::view::problems_of;

#[test]
fn a_master_that_other_members_reach_keeps_its_role() {
    for access in [Access::Cut, Access::Rejected] {
        let mut world = World::new(1);
        world.servers[0].access = access;
        world.servers[0].is_open_to_followers = true;
        world.servers[1].cannot_link = true;
        world.run(seconds(20));
        assert!(world.obstacle().contains("no majority confirms"), "{}", world.obstacle());
        assert_eq!(world.leaders[0].controller.unreached(), [address(0)]);
        // The other members wait for down-after-milliseconds too.
        world.servers[0].is_hung = true;
        world.run(seconds(3));
        assert!(!world.row.master.is_down && world.commands.is_empty(), "{access:?}: {:?}", world.records);
        world.until(seconds(3), |world| world.master() == 1);
    }
}

#[test]
fn replicas_are_worth_another_leader_only_while_the_master_fails() {
    let mut world = World::new(1);
    world.servers[1].access = Access::Cut;
    world.run(seconds(10));
    assert!(world.leaders[0].controller.unreached().is_empty());
    world.kill(0);
    world.until(seconds(2), |world| world.leaders[0].controller.unreached().contains(&address(1)));
}

#[test]
fn a_planned_failover_that_does_not_reach_the_master_ends_at_its_timeout() {
    let mut world = World::new(1);
    world.configure(|options| options.failover_timeout = seconds(10));
    world.servers[0].access = Access::Cut;
    world.row.request_failover().unwrap();
    world.until(seconds(11), |world| world.phase().is_none());
}

#[test]
fn a_command_replaces_a_master_that_only_its_replicas_reach() {
    for access in [Access::Cut, Access::Rejected] {
        let mut world = World::new(2);
        world.servers[0].access = access;
        world.run(seconds(20));
        assert_eq!(world.master(), 0);
        assert!(world.obstacle().contains("SENTINEL FAILOVER replaces it"), "{access:?}: {}", world.obstacle());
        world.row.request_failover().unwrap();
        world.until(seconds(3), |world| world.master() != 0);
        world.servers[0].access = Access::Open;
        world.settle();
    }
}

#[test]
fn a_master_that_only_its_replicas_reach_is_replaced_once_no_client_writes() {
    for access in [Access::Cut, Access::Rejected] {
        let mut world = World::new(2);
        world.configure(|options| options.failover_timeout = seconds(30));
        world.servers[0].access = access;
        world.run(seconds(40));
        world.is_writing = false;
        world.run(seconds(29));
        assert_eq!(world.master(), 0, "{access:?}");
        world.until(seconds(5), |world| world.master() != 0);
        world.servers[0].access = Access::Open;
        world.run(seconds(10));
        world.settle();
        assert_eq!(world.lost(), 0, "{access:?}");
    }
}

#[test]
fn expiries_do_not_keep_a_master_that_only_its_replicas_reach() {
    let mut world = World::new(1);
    world.configure(|options| options.failover_timeout = seconds(30));
    world.servers[0].access = Access::Cut;
    world.is_writing = false;
    for _ in 0..20 {
        // A deletion moves the offset, and lowers the number of keys.
        for server in &mut world.servers {
            server.data.push(0);
            server.deleted_keys += 2;
        }
        world.run(seconds(2));
    }
    assert_eq!(world.master(), 1);
}

#[test]
fn a_master_with_a_full_disk_is_replaced_by_a_replica_that_can_write() {
    let mut world = World::new(2);
    world.servers[..2].iter_mut().for_each(|server| server.is_disk_full = true);
    world.run(seconds(5));
    assert_eq!(world.steps, 0);
    world.until(seconds(2), |world| world.master() == 2);
    world.settle();
    assert_eq!((world.lost(), world.row.last_reason()), (0, Reason::Unwritable));
    assert!(world.recorded("answers PING with MISCONF") && world.row.replicas.iter().all(|one| one.is_down));
    assert!(world.row.replicas[1].has_late_clients);
}

#[test]
fn the_row_shows_a_replica_without_a_link() {
    let mut world = World::new(1);
    world.restart(1, Some(0));
    world.servers[1].cannot_link = true;
    world.until(seconds(2), |world| world.row.replicas[0].is_unlinked);
    world.until(seconds(5), |world| matches!(problems_of(&world.row), [.., true, _]));
    world.servers[1].cannot_link = false;
    world.until(seconds(5), |world| !world.row.replicas[0].is_unlinked && !problems_of(&world.row).contains(&true));
}

#[test]
fn a_client_that_returns_to_the_old_master_is_closed_again() {
    for is_leader_new in [false, true] {
        let mut world = World::new(1);
        world.row.request_failover().unwrap();
        world.settle();
        world.run(milliseconds(300));
        world.servers[0].connections.insert(0);
        if is_leader_new {
            world.leaders.clear();
            world.elect();
        }
        world.commands.clear();
        world.until(seconds(7), |world| !world.servers[0].connections.contains(&0));
        world.run(seconds(20));
        assert_eq!(world.commands, [(0, Command::CloseClients)]);
    }
}

#[test]
fn a_cycle_of_replicas_ends_at_once() {
    let mut world = World::new(2);
    world.configure(|options| options.down_after = seconds(30));
    world.servers[1].promote();
    world.run(seconds(4));
    for index in [0, 2] {
        world.servers[index].follow(address(1), world.now);
    }
    world.until(seconds(2), |world| world.servers[0].upstream.is_none());
    world.settle();
    assert_eq!(world.lost(), 0);
}
