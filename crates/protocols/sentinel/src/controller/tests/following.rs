//! Tests of a set that Redis's Sentinels still manage.

use super::seconds;
use super::server::{Model, address};
use super::world::World;
use crate::controller::{Address, Hello, Input, Mode, Phase};

/// Two hellos, and the time until the next.
fn announce(world: &mut World, master: usize, master_epoch: u64) {
    for _ in 0..2 {
        let sentinel = Address::new("127.0.0.1", 26379);
        world.tell(Input::Hello(Hello { sentinel, master: address(master), master_epoch }));
        world.run(seconds(2));
    }
}

#[test]
fn a_new_set_changes_no_server_until_it_has_listened_for_hellos() {
    let mut world = World::unwatched(2);
    world.elect();
    world.tell(Input::Listening(false));
    world.run(seconds(2));
    world.kill(0);
    world.run(seconds(10));
    world.tell(Input::Listening(true));
    world.run(seconds(2));
    assert!(world.commands.is_empty() && world.row.master.is_down);
    world.until(seconds(2), |world| world.master() == 1);
}

#[test]
fn the_controller_only_follows_until_the_sentinels_have_stopped() {
    let mut world = World::unwatched(2);
    world.elect();
    announce(&mut world, 0, 4);
    assert_eq!((world.row.mode(), world.row.epoch), (Mode::Following, 4));
    world.kill(0);
    (0..3).for_each(|_| announce(&mut world, 0, 4));
    world.servers[2].promote();
    announce(&mut world, 2, 5);
    assert_eq!((world.master(), world.row.epoch), (2, 5));
    // A new leader has heard no hello yet.
    world.leaders.clear();
    world.elect();
    world.run(seconds(9));
    assert!(world.commands.is_empty());
    world.settle();
    assert_eq!((world.master(), world.row.mode()), (2, Mode::Active));
}

#[test]
fn a_hello_picks_only_a_master_of_the_set_with_a_newer_epoch() {
    let mut world = World::new(2);
    world.servers.push(Model::new("stranger", None));
    announce(&mut world, 0, 4);
    world.servers[1].promote();
    for (master, epoch) in [(1, 3), (1, 3), (1, 3), (1, 3), (2, 5), (3, 6)] {
        announce(&mut world, master, epoch);
        assert_eq!((world.master(), world.row.epoch), (0, 4));
    }
    assert!(world.servers[3].connections.is_empty());
}

#[test]
fn a_set_that_names_a_replica_finds_the_announced_master() {
    let mut world = World::unwatched(2);
    world.row.master.address = address(1);
    world.elect();
    announce(&mut world, 0, 0);
    assert_eq!((world.master(), world.row.replicas.len()), (0, 2));
    assert!(world.commands.is_empty());
}

#[test]
fn a_hello_aborts_a_failover_that_has_changed_no_role_and_lets_a_later_one_end() {
    for (phase, master) in [(Phase::Pausing, 0), (Phase::Demoting, 1)] {
        let mut world = World::new(2);
        world.row.request_failover().unwrap();
        world.until(seconds(1), |world| world.phase() == Some(phase) && world.steps > 0);
        announce(&mut world, 0, 0);
        assert_eq!((world.master(), world.row.mode(), world.phase()), (master, Mode::Following, None));
        assert_eq!((&world.servers[master].upstream, world.lost()), (&None, 0));
        assert!(world.servers.iter().all(|server| server.upstream.as_ref().is_none_or(|master| master.port != 0)));
    }
}
