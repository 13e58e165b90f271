//! Tests of servers that need long to load or to copy their data: a replica that still holds its data can be promoted.

use std::time::Duration;

use super::server::Model;
use super::world::World;
use super::{milliseconds, seconds};
use crate::controller::Phase;

/// Far more than nine times `down-after-milliseconds`.
const LOAD: Duration = Duration::from_secs(100);

/// An idle set of two servers. The master's RDB file lacks the last two seconds.
fn with_older_file() -> World {
    let mut world = World::new(1);
    world.configure(|options| options.fast_failover = false);
    world.servers[0].save();
    world.run(seconds(2));
    world.is_writing = false;
    world.run(seconds(1));
    world
}

fn restart_slowly(world: &mut World, index: usize) {
    world.restart_from_snapshot(index);
    world.servers[index].load_for(LOAD);
}

/// Lets a client write a little, at whichever server takes it.
fn write_briefly(world: &mut World) {
    world.is_writing = true;
    world.run(milliseconds(50));
    world.is_writing = false;
}

/// Runs until the set is whole again, and checks that `master` leads it with these data.
#[track_caller]
fn assert_ends_with(world: &mut World, master: usize, data: &[u64]) {
    world.until(2 * LOAD, |world| world.servers.iter().all(|server| !server.is_loading));
    world.run(seconds(3));
    world.settle();
    assert_eq!(world.master(), master, "{:#?}", world.records);
    assert!(world.servers[master].data.starts_with(data));
}

/// A set whose only replica receives a full copy.
fn in_full_copy() -> World {
    let mut world = World::new(1);
    world.servers[1].cannot_link = true;
    world.run(seconds(1));
    world.servers[0].backlog_start = Some(world.servers[0].data.len());
    world.servers[1].cannot_link = false;
    world.run(milliseconds(1500));
    assert!(world.servers[1].copy_began.is_some());
    world
}

#[test]
fn a_replica_in_a_full_copy_replaces_a_hung_master_after_down_after() {
    let mut world = in_full_copy();
    let data = world.servers[1].data.clone();
    world.servers[0].is_hung = true;
    world.until(seconds(7), |world| world.master() == 1);
    assert!(world.servers[1].data.starts_with(&data));
}

#[test]
fn a_planned_failover_takes_no_replica_in_a_full_copy_and_loses_nothing() {
    let mut world = in_full_copy();
    world.servers[1].sync_delay = seconds(20);
    world.row.request_failover().unwrap();
    world.until(seconds(15), |world| world.recorded("aborted the failover"));
    world.settle();
    assert_eq!((world.master(), world.lost()), (0, 0));
}

#[test]
fn a_replica_that_has_dropped_its_data_for_a_copy_counts_as_empty() {
    let mut world = in_full_copy();
    world.servers[0].is_hung = true;
    world.servers[1].deleted_keys = u64::MAX;
    world.servers[1].has_forgotten_offset = true;
    world.run(seconds(60));
    assert!(world.commands.is_empty() && world.obstacle().contains("is empty, so"), "{}", world.obstacle());
}

#[test]
fn a_replica_of_redis_6_keeps_its_rank_during_a_copy() {
    let mut world = World::new(2);
    world.servers[1].cannot_link = true;
    world.run(seconds(2));
    world.servers[2].cannot_link = true;
    world.servers[2].has_forgotten_offset = true;
    world.kill(0);
    world.until(seconds(7), |world| world.master() != 0);
    assert_eq!(world.master(), 2);
}

#[test]
fn a_replica_that_has_begun_to_copy_a_master_with_less_replaces_it() {
    for is_empty in [false, true] {
        let mut world = with_older_file();
        let data = world.servers[1].data.clone();
        world.leaders.clear();
        if is_empty {
            world.restart(0, None);
        } else {
            world.restart_from_snapshot(0);
        }
        world.run(milliseconds(1500));
        world.elect();
        assert_ends_with(&mut world, 1, &data);
    }
}

#[test]
fn a_master_that_loads_an_older_file_for_long_is_replaced() {
    // The times after the master's start at which the cluster loses its leader, and has the next one.
    let gaps = [None, Some((50_000, 52_000)), Some((50_000, 100_200)), Some((0, 100_200))];
    for gap in gaps {
        let mut world = with_older_file();
        let data = world.servers[1].data.clone();
        restart_slowly(&mut world, 0);
        world.is_writing = true;
        if let Some((from, to)) = gap {
            world.run(milliseconds(from));
            world.leaders.clear();
            world.run(milliseconds(to - from));
            world.elect();
        }
        assert_ends_with(&mut world, 1, &data);
    }
}

#[test]
fn a_new_leader_gives_a_replica_the_time_to_find_that_the_load_has_ended() {
    let mut world = with_older_file();
    let data = world.servers[1].data.clone();
    restart_slowly(&mut world, 0);
    world.leaders.clear();
    world.servers[1].cannot_link = true;
    world.run(LOAD);
    write_briefly(&mut world);
    world.elect();
    world.run(seconds(1));
    world.servers[1].cannot_link = false;
    assert_ends_with(&mut world, 1, &data);
}

#[test]
fn a_replica_that_is_cut_off_during_the_load_replaces_the_master() {
    let mut world = with_older_file();
    restart_slowly(&mut world, 0);
    world.servers[1].cannot_link = true;
    world.is_writing = true;
    world.until(LOAD + seconds(1), |world| world.master() == 1);
}

#[test]
fn the_downtime_of_a_master_makes_no_replica_stale() {
    let mut world = with_older_file();
    let data = world.servers[1].data.clone();
    world.leaders.clear();
    world.kill(0);
    world.run(seconds(100));
    world.restart(0, None);
    write_briefly(&mut world);
    world.elect();
    assert_ends_with(&mut world, 1, &data);
}

#[test]
fn a_replica_that_was_stale_before_the_crash_stays_stale() {
    for load_timeout in [None, Some(seconds(3))] {
        let mut world = with_older_file();
        world.configure(|options| options.load_timeout = load_timeout);
        world.servers[1].cannot_link = true;
        world.run(seconds(50));
        restart_slowly(&mut world, 0);
        world.run(seconds(50));
        world.leaders.clear();
        world.elect();
        world.until(LOAD, |world| world.recorded("kept the restarted master"));
        assert!(world.commands.is_empty() && world.row.replicas[0].is_stale);
    }
}

#[test]
fn a_replica_that_has_long_missed_the_writes_of_a_restarted_master_is_stale() {
    let mut world = with_older_file();
    world.leaders.clear();
    world.servers[1].cannot_link = true;
    world.restart_from_snapshot(0);
    write_briefly(&mut world);
    world.run(seconds(50));
    world.elect();
    world.until(seconds(3), |world| world.recorded("kept the restarted master"));
    world.kill(0);
    world.run(seconds(10));
    assert!(world.commands.is_empty() && world.obstacle().contains("had no link for 9 times"), "{}", world.obstacle());
}

#[test]
fn a_replica_that_links_after_its_long_load_replaces_a_master_that_fails_before_the_next_poll() {
    let mut world = with_older_file();
    world.servers[1].save();
    restart_slowly(&mut world, 1);
    world.until(LOAD + seconds(1), |world| world.servers[1].is_linked);
    assert!(world.row.replicas[0].is_stale);
    world.kill(0);
    world.until(seconds(7), |world| world.master() == 1);
}

#[test]
fn restarts_of_the_master_do_not_keep_a_replica_from_becoming_stale() {
    let mut world = World::new(1);
    world.servers[1].cannot_link = true;
    world.run(seconds(30));
    world.restart_from_disk(0);
    world.run(seconds(20));
    assert!(world.row.replicas[0].is_stale);
}

/// A set whose master has loaded all data for long, and has taken writes since. The replica still waits for its copy.
fn after_long_load() -> World {
    let mut world = with_older_file();
    world.restart_from_disk(0);
    world.servers[0].load_for(LOAD);
    world.servers[1].sync_delay = seconds(60);
    world.until(LOAD + seconds(1), |world| world.recorded("kept the restarted master"));
    write_briefly(&mut world);
    world.run(seconds(10));
    world
}

#[test]
fn a_master_that_fails_again_after_its_long_load_keeps_the_writes_since_then() {
    for is_leader_new in [false, true] {
        let mut world = after_long_load();
        world.configure(|options| options.load_timeout = Some(seconds(3)));
        if is_leader_new {
            world.leaders.clear();
            world.elect();
        }
        world.kill(0);
        world.run(seconds(200));
        world.restart_from_disk(0);
        world.servers[0].load_for(2 * LOAD - seconds(10));
        world.servers[1].sync_delay = seconds(1);
        assert_ends_with(&mut world, 0, &[]);
        assert_eq!(world.lost(), 0);
    }
}

#[test]
fn a_master_that_returns_empty_after_its_long_load_is_replaced() {
    let mut world = after_long_load();
    let data = world.servers[1].data.clone();
    world.restart(0, None);
    world.is_writing = true;
    assert_ends_with(&mut world, 1, &data);
}

#[test]
fn a_replica_that_has_copied_the_master_after_its_long_load_can_replace_it() {
    let mut world = after_long_load();
    world.until(seconds(60), |world| world.servers[1].is_linked);
    world.kill(0);
    world.until(seconds(7), |world| world.master() == 1);
    assert_eq!(world.lost(), 0);
}

#[test]
fn a_replica_that_is_cut_off_while_another_loads_becomes_stale() {
    let mut world = World::new(2);
    world.is_writing = false;
    world.run(seconds(1));
    world.servers.iter_mut().for_each(Model::save);
    restart_slowly(&mut world, 1);
    world.servers[2].cannot_link = true;
    world.restart_from_snapshot(0);
    world.is_writing = true;
    world.run(seconds(60));
    world.kill(0);
    world.run(seconds(10));
    assert!(world.commands.is_empty() && world.obstacle().contains("had no link for 9 times"), "{}", world.obstacle());
}

#[test]
fn a_master_that_dies_while_it_and_a_replica_load_stays_down() {
    let mut world = with_older_file();
    world.servers[1].save();
    restart_slowly(&mut world, 0);
    restart_slowly(&mut world, 1);
    world.run(seconds(10));
    world.kill(0);
    world.run(seconds(10));
    assert!(!world.recorded("as up"), "{:#?}", world.records);
}

#[test]
fn a_master_with_less_is_replaced_by_a_replica_that_loads_for_longer() {
    for is_empty in [false, true] {
        let mut world = with_older_file();
        let data = world.servers[1].data.clone();
        world.servers[1].save();
        restart_slowly(&mut world, 1);
        if is_empty {
            world.restart(0, None);
        } else {
            world.restart_from_snapshot(0);
        }
        assert_ends_with(&mut world, 1, &data);
    }
}

/// The leader's last poll of the replica is refused, and its next poll of the master gets an answer.
#[test]
fn a_replica_that_returns_just_before_the_master_is_compared_with_it() {
    for absence in [milliseconds(200), seconds(10)] {
        for offset in (0..10).map(|ticks| milliseconds(10 * ticks)) {
            let mut world = with_older_file();
            let data = world.servers[1].data.clone();
            world.servers[1].save();
            world.kill(1);
            world.run(absence + offset);

            restart_slowly(&mut world, 1);
            world.restart_from_snapshot(0);
            world.run(seconds(1));
            assert!(!world.recorded("kept the restarted master"), "{absence:?} + {offset:?}: {:#?}", world.records);
            if offset.is_zero() {
                assert_ends_with(&mut world, 1, &data);
            }
        }
    }
}

#[test]
fn a_replica_that_returns_at_the_end_of_the_masters_load_is_compared_with_it() {
    for offset in (0..10).map(|ticks| milliseconds(10 * ticks)) {
        let mut world = with_older_file();
        world.servers[1].save();
        world.kill(1);
        world.run(offset);
        world.restart_from_snapshot(0);
        world.servers[0].load_for(seconds(3));
        world.until(seconds(4), |world| !world.servers[0].is_loading);

        restart_slowly(&mut world, 1);
        world.run(seconds(1));
        assert!(!world.recorded("kept the restarted master"), "{offset:?}: {:#?}", world.records);
    }
}

#[test]
fn a_master_serves_while_a_replica_loads_and_keeps_its_role_if_it_has_no_less() {
    let mut world = with_older_file();
    world.servers.iter_mut().for_each(Model::save);
    restart_slowly(&mut world, 0);
    world.run(seconds(30));
    restart_slowly(&mut world, 1);
    world.is_writing = true;
    world.run(seconds(71));
    assert!(world.servers[1].is_loading && !world.row.master.is_down);
    assert_ends_with(&mut world, 0, &[]);
    assert_eq!(world.lost(), 0);
}

#[test]
fn a_master_that_returns_with_less_a_second_time_while_a_replica_loads_is_replaced() {
    let mut world = World::new(2);
    world.servers.iter_mut().for_each(Model::save);
    restart_slowly(&mut world, 1);
    world.restart_from_snapshot(0);
    world.run(seconds(10));
    world.is_writing = false;
    world.run(seconds(1));
    let data = world.servers[2].data.clone();
    world.restart(0, None);
    assert_ends_with(&mut world, 2, &data);
}

/// A set with `master-reboot-down-after-period 3000`.
fn with_load_timeout() -> World {
    let mut world = with_older_file();
    world.configure(|options| options.load_timeout = Some(seconds(3)));
    world
}

#[test]
fn a_master_that_loads_for_longer_than_its_reboot_period_is_replaced() {
    let mut world = with_load_timeout();
    let data = world.servers[1].data.clone();
    restart_slowly(&mut world, 0);
    world.run(milliseconds(2900));
    assert!(world.commands.is_empty());
    world.until(milliseconds(400), |world| world.master() == 1);
    assert_ends_with(&mut world, 1, &data);
}

#[test]
fn the_reboot_period_lets_no_empty_or_outdated_replica_replace_a_master_that_loads() {
    for is_empty in [false, true] {
        let mut world = with_load_timeout();
        world.servers[1].save();
        world.kill(1);
        write_briefly(&mut world);
        world.run(seconds(10));
        world.servers[0].save();
        restart_slowly(&mut world, 0);
        if is_empty {
            world.restart(1, Some(0));
        } else {
            world.restart_from_snapshot(1);
        }
        assert_ends_with(&mut world, 0, &[]);
        assert_eq!(world.lost(), 0);
    }
}

#[test]
fn a_master_that_ends_its_load_before_the_switch_keeps_its_new_writes() {
    for is_promoted in [false, true] {
        let mut world = with_load_timeout();
        world.restart_from_disk(0);
        world.servers[0].load_for(seconds(10));
        world.until(seconds(4), |world| world.phase() == Some(Phase::Promoting));
        world.leaders.clear();
        if is_promoted {
            world.servers[1].promote();
        }
        world.servers[1].cannot_link = true;
        world.is_writing = true;
        world.run(seconds(70));
        world.elect();
        assert_ends_with(&mut world, 0, &[]);
        assert_eq!(world.lost(), 0);
    }
}
