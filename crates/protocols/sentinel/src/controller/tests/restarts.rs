//! Tests of servers that restart from their disks: the server with more data must end as the master.

use super::server::{Access, Model, address};
use super::world::World;
use super::{milliseconds, seconds};
use crate::controller::Loaded;
use crate::view::problems_of;

/// A set with append-only files.
fn durable(replicas: usize) -> World {
    let mut world = World::new(replicas);
    world.servers.iter_mut().for_each(|server| server.has_append_only_file = true);
    world.run(seconds(2));
    world
}

/// A set whose master has stopped, 6 seconds ahead of its only replica.
fn stopped_ahead(is_linked: bool) -> World {
    let mut world = durable(1);
    world.servers[1].is_lagging = is_linked;
    world.servers[1].cannot_link = !is_linked;
    world.run(seconds(6));
    world.kill(0);
    world.servers[1].is_lagging = false;
    world.servers[1].cannot_link = false;
    world
}

#[test]
fn a_master_that_restarts_ahead_of_its_replica_keeps_its_writes() {
    for (is_linked, is_leader_new) in [(false, false), (false, true), (true, false), (true, true)] {
        for pause in [seconds(0), seconds(4)] {
            let mut world = stopped_ahead(is_linked);
            if is_leader_new {
                world.leaders.clear();
                world.elect();
            }
            world.run(pause);
            world.restart_from_disk(0);
            world.servers[0].is_loading = true;
            world.run(seconds(8));
            assert!(world.row.master.is_down && world.obstacle().contains("loads its data"), "{}", world.obstacle());
            world.servers[0].is_loading = false;
            world.settle();
            assert_eq!((world.master(), world.lost()), (0, 0), "{is_linked}, {is_leader_new}, {pause:?}");
        }
    }
}

#[test]
fn without_fast_failover_a_master_keeps_the_writes_that_no_poll_has_seen() {
    let stopped = || {
        let mut world = durable(1);
        world.configure(|options| options.fast_failover = false);
        world.is_writing = false;
        world.run(seconds(1));
        world.servers[1].cannot_link = true;
        world.servers[0].data.push(0);
        world.acknowledged.push(0);
        world.kill(0);
        world.servers[1].cannot_link = false;
        world.run(seconds(4));
        world
    };
    let mut world = stopped();
    world.restart_from_disk(0);
    world.settle();
    assert_eq!((world.master(), world.lost()), (0, 0));
    stopped().until(seconds(2), |world| world.master() == 1);
}

#[test]
fn a_master_that_returns_with_provably_less_than_a_replica_is_replaced() {
    // The source of its data, their size beside the replica's, and the master afterwards.
    let cases = [
        (Loaded::Nothing, 0, 1),
        (Loaded::Snapshot, 90, 1),
        (Loaded::Snapshot, 110, 0),
        (Loaded::AppendOnlyFile, 10, 0),
        (Loaded::Unknown, 10, 1),
        (Loaded::Unknown, 90, 0),
    ];
    for (loaded, percent, master) in cases {
        let mut world = stopped_ahead(false);
        world.run(seconds(1));
        let history = world.servers[0].history.clone();
        let kept = world.servers[1].data.len() * percent / 100;

        world.restart_from_disk(0);
        world.is_writing = false;
        world.servers[0].data.truncate(kept);
        world.servers[0].loaded = loaded;
        if loaded == Loaded::Snapshot {
            world.servers[0].previous = (history, kept);
        }
        world.settle();
        assert_eq!(world.master(), master, "{loaded:?}, {percent} %");
    }
}

#[test]
fn the_record_of_a_copy_names_what_it_has_erased() {
    let mut world = World::new(1);
    world.servers[0].access = Access::Cut;
    world.servers[0].is_isolated = true;
    world.until(seconds(10), |world| world.master() == 1);
    world.is_writing = false;
    world.servers[0].access = Access::Open;
    world.servers[0].is_isolated = false;
    world.settle();
    assert!(
        world.recorded(&format!("it had {} bytes of writes that the master lacks", world.lost())),
        "{:#?}",
        world.records
    );

    world.kill(1);
    world.until(seconds(10), |world| world.master() == 0);
    let keys = world.servers[1].data.len();
    world.is_writing = false;
    world.restart_from_disk(1);
    world.settle();
    assert!(world.recorded(&format!("it had {keys} keys, and no offset tells")), "{:#?}", world.records);
}

#[test]
fn a_planned_failover_erases_nothing() {
    let mut world = World::new(2);
    world.row.request_failover().unwrap();
    world.until(seconds(1), |world| world.master() != 0);
    world.settle();
    assert!(!world.recorded("replaced the data"));
}

#[test]
fn an_outdated_former_master_waits_for_the_last_master_until_the_failover_timeout_or_a_command() {
    type Ending = fn(&mut World);
    let endings: [(Ending, usize); 3] = [
        (|world| world.restart_from_disk(1), 1),
        (|world| world.row.request_failover().unwrap(), 0),
        (|world| world.run(seconds(12)), 0),
    ];
    for (ending, master) in endings {
        let mut world = durable(1);
        world.kill(0);
        world.until(seconds(1), |world| world.master() == 1);
        world.run(seconds(1));
        world.kill(1);
        world.restart_from_disk(0);
        world.run(seconds(170));
        assert!(matches!(problems_of(&world.row), [true, ..]) && world.master() == 1);
        assert!(world.obstacle().contains("has missed a failover"), "{}", world.obstacle());

        ending(&mut world);
        world.settle();
        assert_eq!(world.master(), master);
    }
}

#[test]
fn the_wait_for_a_master_ends_after_down_after_or_by_command_and_records_the_gap() {
    for is_forced in [false, true] {
        let mut world = stopped_ahead(false);
        world.run(milliseconds(if is_forced { 500 } else { 4900 }));
        assert_eq!(world.master(), 0);
        if is_forced {
            world.row.request_failover().unwrap();
        }
        world.until(milliseconds(400), |world| world.master() == 1);
        assert!(world.recorded("127.0.0.1:2 lacks at least"));
    }
}

#[test]
fn a_replica_in_step_replaces_a_durable_master_at_once() {
    for moment in 0..20 {
        let mut world = durable(2);
        world.run(milliseconds(53 * moment));
        world.kill(0);
        world.until(milliseconds(300), |world| world.master() == 1);
    }
}

#[test]
fn a_replica_in_step_beats_one_with_a_better_priority_and_an_old_file() {
    let mut world = durable(2);
    let history = world.servers[1].history.clone();
    world.restart_from_disk(1);
    world.servers[1].history = history;
    world.servers[1].priority = 10;
    world.servers[1].cannot_link = true;
    world.run(seconds(2));
    world.kill(0);
    world.until(milliseconds(300), |world| world.master() == 2);
}

#[test]
fn a_master_without_an_offset_on_its_disk_stays_although_some_keys_have_expired() {
    let mut world = stopped_ahead(false);
    let keys = world.servers[1].data.len() - 50;
    world.restart_from_disk(0);
    world.servers[0].loaded = Loaded::Unknown;
    world.servers[0].data.truncate(keys);
    world.until(seconds(1), |world| world.recorded("kept the restarted master"));
}

#[test]
fn the_many_keys_of_an_outdated_replica_do_not_count_beside_a_current_one() {
    for has_leader_seen_the_stop in [false, true] {
        let mut world = durable(2);
        world.servers[2].save();
        world.kill(2);
        world.run(seconds(10));

        // Most keys have expired meanwhile. Then all servers restart, and only the outdated one has an offset.
        let expired = world.servers[0].data.len() - world.servers[2].data.len() / 4;
        world.is_writing = false;
        if has_leader_seen_the_stop {
            world.kill(0);
            world.kill(1);
            world.until(seconds(10), |world| world.row.master.is_down);
        }
        world.leaders.clear();
        for index in [0, 1] {
            world.restart_from_disk(index);
            world.servers[index].restore_history();
            world.servers[index].deleted_keys = u64::try_from(expired).unwrap();
        }
        world.servers[0].loaded = Loaded::Unknown;
        world.restart_from_snapshot(2);

        world.elect();
        world.settle();
        assert_eq!((world.master(), world.lost()), (0, 0), "{has_leader_seen_the_stop}");
    }
}

#[test]
fn a_master_that_returns_with_its_data_before_the_switch_keeps_its_new_writes() {
    let mut world = durable(2);
    world.kill(0);
    world.until(seconds(1), |world| world.servers[1].upstream.is_none());
    world.leaders.clear();
    world.restart_from_disk(0);
    world.run(milliseconds(500));
    world.elect();
    world.settle();
    assert_eq!((world.master(), world.lost()), (0, 0));
}

#[test]
fn a_master_that_returns_during_the_promotion_keeps_its_role() {
    for load_milliseconds in [0, 500, 8000] {
        let mut world = durable(2);
        world.kill(0);
        world.until(seconds(1), |world| world.row.failover.is_some());
        world.restart_from_disk(0);
        world.servers[0].is_loading = true;
        world.run(milliseconds(load_milliseconds));
        world.servers[0].is_loading = false;
        world.settle();
        assert_eq!((world.master(), world.lost()), (0, 0), "after a load of {load_milliseconds} ms");
    }
}

#[test]
fn a_master_with_its_whole_file_stays_although_clients_have_deleted_keys() {
    for deleted_keys in [100, u64::MAX] {
        let mut world = durable(2);
        world.restart_from_disk(0);
        world.servers[0].deleted_keys = deleted_keys;
        world.until(seconds(1), |world| world.recorded("kept the restarted master"));
        world.settle();
        assert_eq!((world.master(), world.lost()), (0, 0));
    }
}

#[test]
fn a_master_that_returns_right_after_the_switch_is_found_within_milliseconds() {
    for pause in [10, 35, 60, 85] {
        let mut world = durable(2);
        world.kill(0);
        world.until(seconds(1), |world| world.master() != 0);
        world.run(milliseconds(pause));
        world.restart_from_disk(0);
        world.until(milliseconds(40), |world| world.servers[0].upstream.is_some());
    }
}

/// A set whose servers and members have been dead for a while. The first replica lacks the last writes.
fn after_power_cut() -> World {
    let mut world = durable(2);
    world.kill(1);
    world.run(milliseconds(100));
    world.kill(2);
    world.kill(0);
    world.leaders.clear();
    world.run(seconds(20));
    world.elect();
    world
}

#[test]
fn after_a_power_cut_the_best_replica_replaces_a_master_that_stays_away_or_is_empty() {
    type Return = fn(&mut World);
    let returns: [(Return, usize); 3] =
        [(|_| {}, 2), (|world| world.restart(0, None), 2), (|world| world.restart_from_disk(0), 0)];
    for (master_returns, winner) in returns {
        let mut world = after_power_cut();
        (1..3).for_each(|index| world.restart_from_disk(index));
        world.run(seconds(3));
        world.is_writing = false;
        master_returns(&mut world);
        world.settle();
        assert_eq!((world.master(), world.lost()), (winner, 0));
    }
}

#[test]
fn a_replica_that_an_operator_promotes_replaces_a_dead_master() {
    for pause in [seconds(0), seconds(1)] {
        let mut world = after_power_cut();
        world.restart_from_disk(2);
        world.run(pause);
        world.servers[2].promote();
        world.until(seconds(if pause.is_zero() { 9 } else { 1 }), |world| world.master() == 2);
        world.restart_from_disk(0);
        world.settle();
        assert_eq!((world.master(), world.lost()), (2, 0));
    }
}

#[test]
fn a_forced_failover_takes_an_empty_replica_or_ends() {
    let mut world = after_power_cut();
    world.restart(1, Some(0));
    world.run(seconds(10));
    for (is_loading, master) in [(true, 0), (false, 1)] {
        world.servers[1].is_loading = is_loading;
        world.run(seconds(1));
        world.row.request_failover().unwrap();
        world.until(seconds(1), |world| world.phase().is_none());
        assert_eq!(world.master(), master);
    }
}

#[test]
fn empty_replicas_wait_for_their_master_until_the_failover_timeout() {
    for has_data_left in [false, true] {
        let mut world = after_power_cut();
        world.restart(1, Some(0));
        if has_data_left {
            world.restart_from_disk(2);
            world.servers[2].priority = 0;
        }
        world.run(seconds(170));
        assert!(world.row.master.is_down && world.commands.is_empty());
        world.run(seconds(15));
        world.kill(2);
        world.run(seconds(10));
        assert_eq!(world.master(), 1, "{}", world.obstacle());
    }
}

#[test]
fn a_former_master_with_a_replica_outside_the_set_is_repointed() {
    for is_listed in [true, false] {
        let mut world = durable(1);
        world.servers.push(Model::new("backup", Some(address(0))));
        world.servers[2].access = Access::Cut;
        world.servers[2].cannot_link = !is_listed;
        world.run(seconds(5));
        world.kill(0);
        world.leaders.clear();
        world.elect();
        world.run(seconds(10));
        world.servers[2].cannot_link = false;
        world.restart_from_disk(0);
        world.run(seconds(if is_listed { 1 } else { 9 }));
        assert_eq!(world.servers[0].upstream, Some(address(1)));
    }
}

#[test]
fn servers_that_cannot_save_their_roles_are_reported_and_restart_without_a_loss() {
    let mut world = durable(2);
    world.servers.iter_mut().for_each(|server| server.forbidden.push("CONFIG REWRITE"));
    world.kill(0);
    world.settle();
    world.run(seconds(8));
    assert!(matches!(problems_of(&world.row), [.., true]) && world.recorded("CONFIG REWRITE fails: NOPERM"));
    (0..3).for_each(|index| world.restart_from_disk(index));
    world.settle();
    assert_eq!((world.master(), world.lost()), (1, 0));

    world.servers.iter_mut().for_each(|server| server.forbidden.clear());
    world.until(seconds(32), |world| !problems_of(&world.row).contains(&true));
    assert!(world.servers.iter().all(|server| server.saved_upstream == server.upstream));
}

#[test]
fn a_former_master_that_rejects_its_new_role_is_reported() {
    let mut world = durable(1);
    world.kill(0);
    world.until(seconds(1), |world| world.master() == 1);
    world.servers[0].forbidden.push("SLAVEOF");
    world.restart_from_disk(0);
    world.run(seconds(2));
    assert_eq!(world.leaders[0].controller.second_master(), Some(&address(0)));
}

#[test]
fn a_former_master_that_hung_for_long_replaces_its_dead_successor_in_the_end() {
    let mut world = World::new(1);
    world.servers[0].is_hung = true;
    world.until(seconds(10), |world| world.master() == 1);
    world.run(seconds(60));
    world.kill(1);
    world.servers[0].is_hung = false;
    world.run(seconds(170));
    assert_eq!(world.master(), 1);
    world.until(seconds(15), |world| world.master() == 0);
}

#[test]
fn a_stale_replica_with_data_comes_before_an_empty_one() {
    let mut world = World::new(2);
    world.servers[2].cannot_link = true;
    world.run(seconds(60));
    world.kill(0);
    world.restart(1, Some(0));
    world.until(seconds(190), |world| world.master() != 0);
    assert_eq!(world.master(), 2);
}
