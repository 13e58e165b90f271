//! Tests of provisional failovers, of held servers, and of `SENTINEL KEEP`. `stories` searches the orders of their events.

use super::server::address;
use super::world::World;
use super::{milliseconds, seconds};
use crate::controller::lag::{Kept, kept};
use crate::controller::{AofSize, Command, Info, KeepRefusal, Position, Provisional, Server};

/// A set with append-only files, whose master is replaced at once. With `has_own_write`, no poll and no replica has seen its last write.
fn failed_over(has_own_write: bool) -> World {
    let mut world = World::new(2);
    world.servers.iter_mut().for_each(|server| server.has_append_only_file = true);
    world.run(seconds(2));
    if has_own_write {
        world.servers[0].write(0);
        world.acknowledged.push(0);
    }
    world.kill(0);
    world.until(milliseconds(300), |world| world.master() == 1);
    world.run(seconds(1));
    world
}

/// The same after the former master has returned with its own write.
fn with_held_server() -> World {
    let mut world = failed_over(true);
    world.restart_from_disk(0);
    world.until(milliseconds(200), |world| world.held() == [0]);
    world.run(seconds(1));
    world
}

#[test]
fn a_former_master_without_writes_of_its_own_stops_and_then_copies() {
    let mut world = failed_over(false);
    world.commands.clear();
    world.restart_from_disk(0);
    world.settle();
    assert_eq!(world.commands, [(0, Command::Hold), (0, Command::Repoint(address(1)))]);
    assert_eq!((world.lost(), world.row.provisional), (0, None));
}

#[test]
fn a_former_master_stops_at_once_however_late_in_a_provisional_failover_it_returns() {
    let mut world = failed_over(false);
    world.configure(|options| options.down_after = seconds(30));
    world.run(seconds(20));
    world.restart_from_disk(0);
    world.until(milliseconds(300), |world| world.servers[0].upstream.is_some());
}

#[test]
fn a_held_server_keeps_its_data_through_restarts_resets_and_new_leaders() {
    let mut world = with_held_server();
    let data = world.servers[0].data.clone();
    assert!(world.recorded("127.0.0.1:1 had 802 keys") && world.recorded("the master 127.0.0.1:2 had"));
    world.kill(0);
    world.run(seconds(20));
    world.restart_from_disk(0);
    assert!(world.servers[0].upstream.is_some(), "it would take writes");
    world.leaders.clear();
    world.elect();
    world.run(seconds(1));
    world.row.forget_replicas();
    world.run(seconds(100));
    world.row.request_failover().unwrap();
    world.run(seconds(10));
    assert_eq!((world.master(), world.held(), &world.servers[0].data), (2, vec![0], &data));
}

#[test]
fn a_held_server_whose_file_names_the_master_is_held_again_before_its_copy() {
    let mut world = with_held_server();
    world.servers[0].saved_upstream = Some(address(1));
    world.restart_from_disk(0);
    world.run(seconds(5));
    assert!(world.held() == [0] && world.servers[0].data.contains(&0));
}

#[test]
fn one_command_keeps_the_master_or_the_held_server() {
    for kept in [0, 1] {
        let mut world = with_held_server();
        let data = world.servers[kept].data.clone();
        world.row.keep(&address(kept)).unwrap();
        world.settle();
        assert_eq!((world.master(), world.held(), world.row.epoch), (kept, vec![], 2 - kept as u64));
        assert!(world.servers.iter().all(|server| server.data.starts_with(&data)));
    }
}

#[test]
fn the_command_is_refused_without_a_choice_and_for_other_servers() {
    assert_eq!(failed_over(true).row.keep(&address(1)), Err(KeepRefusal::NothingHeld));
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
fn a_failover_is_final_after_down_after_unless_the_leader_has_changed() {
    for is_leader_new in [false, true] {
        let mut world = failed_over(true);
        if is_leader_new {
            world.leaders.clear();
            world.elect();
        }
        world.run(seconds(7));
        world.restart_from_disk(0);
        world.run(seconds(12));
        assert_eq!((world.master(), world.held().is_empty()), (1, !is_leader_new));
        assert_eq!(world.servers[0].data.contains(&0), is_leader_new);
    }
}

#[test]
fn a_former_master_that_rejects_the_hold_is_reported_and_gets_no_repoint() {
    let mut world = failed_over(true);
    world.servers[0].forbidden.push("SLAVEOF 127.0.0.1 0");
    world.restart_from_disk(0);
    world.run(seconds(20));
    assert_eq!(world.leaders[0].controller.second_master(), Some(&address(0)));
    assert_eq!((world.held(), &world.servers[0].upstream), (vec![0], &None));
}

#[test]
fn a_file_ends_at_the_branch_only_with_exactly_the_replicated_bytes() {
    let ends_at_branch = |bytes: u64, lacks_base: bool| {
        let server =
            Server { aof_size: Some(AofSize { polled: 500, replicated: 900, lacks_base }), ..Server::default() };
        let info = Info { aof_bytes: Some(bytes), aof_base_bytes: 89, ..Info::default() };
        Provisional::default().ends_at_branch(&server, &info)
    };
    // A smaller file may have other writes in place of a published message.
    assert_eq!([900, 863, 901, 700, 989].map(|bytes| ends_at_branch(bytes, false)), [true, true, false, false, false]);
    assert!(ends_at_branch(989, true));
}

#[test]
fn the_base_file_that_a_restart_adds_does_not_make_an_older_file_whole() {
    let before = AofSize::of(&Info { aof_bytes: Some(150), ..Info::default() });
    let restarted = |bytes| Info { aof_bytes: Some(bytes), aof_base_bytes: 89, ..Info::default() };
    let verdicts = [238, 239].map(|bytes| kept(&restarted(bytes), &Position::default(), before));
    assert_eq!(verdicts, [Kept::Less, Kept::All]);
}

#[test]
fn the_role_does_not_go_back_on_a_poll_from_before_the_new_masters_writes() {
    for phase in 0..10 {
        let mut world = World::new(1);
        world.servers[0].has_append_only_file = true;
        world.run(seconds(2));
        world.is_writing = false;
        world.servers[0].write(0);
        world.kill(0);
        world.until(milliseconds(300), |world| world.master() == 1);
        world.run(milliseconds(300 + 20 * phase));
        world.servers[1].write(1);
        world.restart_from_disk(0);
        world.run(seconds(3));
        assert_eq!((world.master(), world.held()), (1, vec![0]), "phase {phase}");
    }
}

#[test]
fn a_restart_of_the_master_from_a_rewritten_file_gives_no_held_server_its_role() {
    let mut world = with_held_server();
    world.kill(2);
    world.is_writing = false;
    world.servers[1].data.drain(..500);
    world.run(seconds(1));
    world.restart_from_disk(1);
    world.run(seconds(10));
    assert_eq!((world.master(), world.held()), (1, vec![0]));
}

#[test]
fn a_replica_restarts_freely_while_another_server_is_held() {
    let mut world = with_held_server();
    world.row.request_failover().unwrap();
    world.run(seconds(3));
    world.restart_from_disk(1);
    world.run(seconds(5));
    assert_eq!((world.master(), world.held(), world.servers[1].is_linked), (2, vec![0], true));
}

#[test]
fn a_server_that_fails_after_the_command_named_it_is_held_again() {
    let mut world = with_held_server();
    world.is_writing = false;
    world.servers[0].is_hung = true;
    world.row.keep(&address(0)).unwrap();
    world.run(seconds(20));
    world.servers[0].is_hung = false;
    world.run(seconds(20));
    assert_eq!(world.held(), [0]);
    assert!(world.servers[0].data.contains(&0));
}

#[test]
fn a_held_server_that_is_down_stays_in_the_set_until_the_command() {
    let mut world = with_held_server();
    world.kill(0);
    world.run(seconds(130));
    world.row.forget_replicas();
    world.run(seconds(1));
    assert_eq!(world.held(), [0]);
    world.row.keep(&address(1)).unwrap();
    world.until(seconds(2), |world| world.row.replica(&address(0)).is_none());
}

#[test]
fn a_master_whose_clients_delete_all_keys_keeps_its_role() {
    let mut world = with_held_server();
    world.kill(2);
    let master = &mut world.servers[1];
    master.has_append_only_file = false;
    master.previous = Default::default();
    master.deleted_keys = u64::MAX;
    world.run(seconds(5));
    assert_eq!((world.master(), world.held()), (1, vec![0]));
}

#[test]
fn a_kept_server_that_fails_before_the_others_copy_it_keeps_its_data() {
    let mut world = with_held_server();
    world.kill(2);
    world.row.keep(&address(0)).unwrap();
    world.run(milliseconds(500));
    world.kill(0);
    world.run(seconds(12));
    world.restart_from_disk(0);
    world.run(seconds(20));
    assert!(world.servers[0].data.contains(&0));
}

#[test]
fn a_restarted_replica_comes_before_a_held_server() {
    let mut world = with_held_server();
    world.kill(1);
    world.restart_from_disk(2);
    world.servers[2].uncounted = world.servers[2].data.len();
    world.run(seconds(10));
    assert_eq!(world.master(), 2);
}

#[test]
fn a_reset_keeps_a_former_master_that_may_return() {
    let mut world = failed_over(true);
    world.row.forget_replicas();
    world.restart_from_disk(0);
    world.until(seconds(2), |world| world.held() == [0]);
}

#[test]
fn a_former_master_that_starts_as_a_replica_of_an_emptied_master_is_stopped_at_once() {
    for phase in 0..5 {
        let mut world = failed_over(false);
        world.configure(|options| options.down_after = seconds(30));
        world.kill(2);
        world.restart(1, None);
        world.run(milliseconds(15_000 + 20 * phase));
        world.servers[0].saved_upstream = Some(address(1));
        world.restart_from_disk(0);
        world.until(milliseconds(40), |world| world.servers[0].upstream != Some(address(1)));
    }
}
