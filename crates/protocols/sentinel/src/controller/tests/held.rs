//! Tests of servers that an earlier version has held, and of `SENTINEL KEEP`.

use super::seconds;
use super::server::address;
use super::world::World;
use crate::controller::{Address, KeepRefusal};

/// The write that only the held server has.
const OWN_WRITE: u64 = 0;

/// A set after an upgrade. Server 1 is the master, and the former master 0 is held.
fn with_held_server() -> World {
    let mut world = World::new(2);
    world.servers[0].write(OWN_WRITE);
    world.kill(0);
    world.until(seconds(1), |world| world.master() == 1);

    world.leaders.clear();
    world.servers[0].saved_upstream = Some(Address::new("127.0.0.1", 0));
    world.restart_from_disk(0);
    let former = world.row.replicas.last_mut().unwrap();
    former.held = Some("it had 7 keys".to_owned());
    former.run_id.clone_from(&world.servers[0].run_id);
    world.row.provisional = Some(vec![1, 2, 3]);
    world.elect();
    world.run(seconds(1));
    world
}

#[track_caller]
fn assert_held(world: &World) {
    let held: Vec<&Address> = world.row.held().map(|(server, _)| &server.address).collect();
    assert_eq!((held, world.row.provisional.as_deref()), (vec![&address(0)], Some(&[1, 2, 3][..])));
    assert!(world.servers[0].data.contains(&OWN_WRITE));
}

#[test]
fn a_held_server_keeps_its_data_through_resets_absences_and_failovers() {
    let mut world = with_held_server();
    world.kill(0);
    world.run(seconds(130));
    world.row.forget_replicas();
    world.restart_from_disk(0);
    world.run(seconds(10));
    world.row.request_failover().unwrap();
    world.run(seconds(10));
    assert_eq!(world.master(), 2);
    assert_held(&world);
}

#[test]
fn a_held_server_whose_file_gives_it_another_role_is_held_again() {
    for upstream in [None, Some(address(1))] {
        let mut world = with_held_server();
        world.servers[0].saved_upstream = upstream;
        world.restart_from_disk(0);
        world.run(seconds(12));
        assert_eq!(world.servers[0].upstream, Some(Address::new("127.0.0.1", 0)));
        assert_held(&world);
    }
}

#[test]
fn an_operator_who_gives_a_held_server_its_master_ends_the_hold() {
    let mut world = with_held_server();
    world.servers[0].follow(address(1), world.now);
    world.settle();
    assert_eq!((world.row.held().count(), &world.row.provisional), (0, &None));
}

#[test]
fn one_command_keeps_the_master_or_the_held_server() {
    for kept in [0, 1] {
        let mut world = with_held_server();
        let data = world.servers[kept].data.clone();
        world.row.keep(&address(kept)).unwrap();
        world.settle();
        assert_eq!((world.master(), world.row.held().count(), world.row.epoch), (kept, 0, 2 - kept as u64));
        assert!(world.servers.iter().all(|server| server.data.starts_with(&data)));
    }
}

#[test]
fn the_command_is_refused_without_a_choice_and_for_other_servers() {
    assert_eq!(World::new(1).row.keep(&address(0)), Err(KeepRefusal::NothingHeld));
    let mut world = with_held_server();
    world.kill(0);
    world.run(seconds(1));
    for other in [0, 2, 7] {
        assert_eq!(world.row.keep(&address(other)), Err(KeepRefusal::OtherServer));
    }
    world.row.request_failover().unwrap();
    assert_eq!(world.row.keep(&address(1)), Err(KeepRefusal::InProgress));
}

#[test]
fn a_restarted_replica_comes_before_a_held_server() {
    let mut world = with_held_server();
    world.run(seconds(5));
    world.kill(1);
    world.restart_from_disk(2);
    world.servers[2].uncounted = world.servers[2].data.len();
    world.run(seconds(10));
    assert_eq!(world.master(), 2);
    assert_held(&world);
}

#[test]
fn a_held_server_replaces_no_master_without_a_command() {
    let faults: [fn(&mut World); 2] = [|world| world.kill(1), |world| world.servers[1].is_disk_full = true];
    for fault in faults {
        let mut world = with_held_server();
        world.kill(2);
        fault(&mut world);
        world.run(seconds(200));
        assert_eq!(world.master(), 1);
        assert_held(&world);
    }
}
