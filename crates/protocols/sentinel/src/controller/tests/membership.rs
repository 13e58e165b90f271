//! Tests of the discovery of replicas, of strangers at their addresses, and of their end.

use super::seconds;
use super::server::{Model, address};
use super::world::World;
use crate::controller::{Address, Mode, Server};

#[test]
fn a_new_replica_is_found_and_a_dead_one_is_forgotten() {
    let mut world = World::new(1);
    world.servers.push(Model::new("new", Some(address(0))));
    world.until(seconds(5), |world| world.row.replicas.len() == 2);
    world.kill(1);
    world.until(seconds(1), |world| world.row.replicas[0].is_down);
    world.run(seconds(115));
    assert_eq!(world.row.replicas.len(), 2);
    world.until(seconds(10), |world| world.row.replica(&address(1)).is_none());
}

#[test]
fn a_full_set_takes_a_new_replica_only_for_a_dead_one() {
    let mut world = World::new(2);
    world.configure(|options| options.replicas_max = 2);
    world.servers.push(Model::new("new", Some(address(0))));
    world.run(seconds(6));
    assert!(world.row.replica(&address(3)).is_none());
    assert!(world.leaders[0].controller.has_unmonitored_replica());
    world.kill(1);
    world.until(seconds(2), |world| world.row.replica(&address(3)).is_some());
    assert_eq!(world.row.replicas.len(), 2);
}

#[test]
fn one_process_has_one_entry() {
    let mut world = World::new(1);
    let alias = Address { host: "localhost".to_owned(), ..address(1) };
    world.servers[1].announced = Some(alias.clone());
    world.run(seconds(5));
    assert_eq!(world.steps, 0);
    world.row.replicas.push(Server::at(alias));
    world.row.version += 1;
    world.until(seconds(2), |world| world.row.replicas.len() == 1);
    assert_eq!(world.row.replicas[0].address, address(1));
}

#[test]
fn a_replica_that_knows_the_master_by_another_name_is_left_alone() {
    let mut world = World::new(1);
    world.servers[1].upstream = Some(Address { host: "localhost".to_owned(), ..address(0) });
    world.run(seconds(5));
    assert!(world.commands.is_empty());
}

#[test]
fn a_listed_address_that_leads_to_no_replica_is_not_added() {
    let mut world = World::new(1);
    world.servers.push(Model::new("stranger", None));
    for announced in [address(2), address(9), Address::new("127.0.0.1", 0)] {
        world.servers[1].announced = Some(announced);
        world.run(seconds(3));
        assert!(world.row.replicas.len() == 1 && world.commands.is_empty());
    }
}

#[test]
fn a_server_of_another_set_at_a_reused_address_is_never_touched() {
    let strangers: [fn(&mut World); 3] = [
        |world| {
            world.restart(1, None);
            world.servers[1].is_foreign = true;
        },
        |world| {
            world.servers.push(Model::new("their master", None));
            world.restart(1, Some(3));
        },
        |world| {
            world.servers.push(Model::new("their replica", Some(address(1))));
            world.restart(1, None);
        },
    ];
    for stranger in strangers {
        let mut world = World::new(2);
        stranger(&mut world);
        world.until(seconds(65), |world| world.row.replica(&address(1)).is_none());
        assert!(world.commands.is_empty() && world.recorded("a server of another set has its address"));
    }
}

#[test]
fn a_server_of_another_set_at_the_masters_address_is_never_accepted() {
    let mut world = World::new(0);
    world.restart(0, None);
    world.servers[0].is_foreign = true;
    world.run(seconds(10));
    assert!(world.row.master.is_down && world.row.master.run_id == "run 0");
}

#[test]
fn an_imported_address_with_unknown_data_is_never_touched() {
    let mut world = World::unwatched(0);
    world.servers.push(Model::new("stranger", None));
    world.servers[1].data.push(0);
    world.row.replicas.push(Server::at(address(1)));
    world.elect();
    world.until(seconds(65), |world| world.row.replicas.is_empty());
    assert!(world.commands.is_empty());
}

#[test]
fn imported_replicas_replace_a_master_that_never_answered() {
    let mut world = World::unwatched(2);
    world.row.replicas = vec![Server::at(address(1)), Server::at(address(2))];
    world.kill(0);
    world.elect();
    world.until(seconds(4), |world| world.row.mode() == Mode::Active);
    world.settle();
    assert_eq!((world.master(), world.lost()), (1, 0));
}

#[test]
fn a_replica_that_restarts_as_a_master_with_data_is_repointed_after_a_wait() {
    let mut world = World::new(1);
    world.restart(1, None);
    world.servers[1].data.push(0);
    world.run(seconds(7));
    assert!(world.commands.is_empty() && world.row.replicas[0].is_down);
    world.settle();
}

#[test]
fn a_reset_keeps_the_old_master_until_it_is_repointed() {
    let mut world = World::new(2);
    world.row.request_failover().unwrap();
    world.until(seconds(1), |world| world.master() == 1);
    world.row.forget_replicas();
    world.settle();
    world.row.forget_replicas();
    assert!(world.row.replicas.is_empty());
    world.until(seconds(3), |world| world.row.replicas.len() == 2);
}
