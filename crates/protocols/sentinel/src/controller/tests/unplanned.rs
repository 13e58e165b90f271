//! Tests of faults of the master, of events that are none, and of the choice.

use super::server::{Access, address};
use super::world::World;
use super::{milliseconds, seconds};
use crate::controller::{Command, Input, Phase, Reason};

#[test]
fn a_killed_master_is_replaced_within_half_a_second() {
    let mut world = World::new(2);
    world.kill(0);
    world.until(milliseconds(300), |world| world.master() == 1);
    world.settle();
    assert_eq!((world.lost(), world.full_copies, world.row.epoch), (0, 0, 1));
    assert_eq!(world.row.last_reason, Some(Reason::Refused.into()));
    assert!(world.recorded("refused 3 connections, seen by m1; 127.0.0.1:2 has priority 100 and offset"));
}

#[test]
fn a_healthy_set_costs_one_poll_a_second_for_each_server_and_no_commit() {
    let mut world = World::new(2);
    world.polls = 0;
    world.run(seconds(20));
    assert!((55..=60).contains(&world.polls), "{} polls", world.polls);
    assert_eq!(world.steps, 0);
}

#[test]
fn a_set_that_stays_broken_is_polled_like_a_healthy_one() {
    let mut world = World::new(2);
    (0..3).for_each(|index| world.kill(index));
    world.run(seconds(70));
    world.polls = 0;
    world.steps = 0;
    world.run(seconds(20));
    assert!(world.polls <= 60 && world.steps == 0, "{} polls, {} steps", world.polls, world.steps);
    assert!(world.row.servers().all(|server| server.is_down));
}

#[test]
fn trouble_between_the_leader_and_a_working_master_changes_nothing() {
    let troubles: [fn(&mut World); 6] = [
        |world| world.servers[0].connections.clear(),
        |world| world.servers[0].access = Access::Cut,
        |world| world.servers[0].access = Access::Rejected,
        |world| world.servers[0].access = Access::WrongPassword,
        |world| world.tell(Input::Dead(address(0), "a late verdict".to_owned())),
        |world| {
            world.servers[0].is_hung = true;
            world.run(seconds(4));
            world.servers[0].is_hung = false;
        },
    ];
    for (number, trouble) in troubles.into_iter().enumerate() {
        let mut world = World::new(2);
        trouble(&mut world);
        world.run(seconds(20));
        assert_eq!(world.steps, 0, "trouble {number}: {:?}", world.records);
    }
}

#[test]
fn an_idle_master_stays_while_a_replica_can_link_to_it_again() {
    for access in [Access::Cut, Access::Rejected] {
        let mut world = World::new(2);
        world.is_writing = false;
        // The first replica is cut off too, and has not noticed it.
        world.servers[0].access = access;
        world.commands = Vec::new();
        world.until(seconds(7), |world| !world.commands.is_empty());
        world.servers[1].cannot_link = true;
        let version = world.row.version;
        world.run(seconds(30));
        assert_eq!((world.row.version, world.full_copies), (version, 0), "{access:?}: {:?}", world.records);
        let tests = world.commands.iter().filter(|sent| **sent == (2, Command::Relink)).count();
        assert_eq!(tests, 3, "{:?}", world.commands);

        world.servers[0].is_hung = true;
        world.until(seconds(14), |world| world.master() != 0);
    }
}

#[test]
fn a_replica_that_rejects_the_test_of_its_link_delays_no_failover() {
    let mut world = World::new(1);
    world.servers[1].forbidden.push("CLIENT KILL TYPE master");
    world.servers[0].is_hung = true;
    world.until(milliseconds(6400), |world| world.master() == 1);
}

#[test]
fn a_new_leader_that_cannot_resolve_names_keeps_an_idle_master_and_its_replicas() {
    for unresolved in [0..1, 1..2, 0..3] {
        let mut world = World::new(2);
        world.is_writing = false;
        world.servers[unresolved.clone()].iter_mut().for_each(|server| server.access = Access::Unresolved);
        world.depose();
        world.elect();
        world.run_quickly(world.options.failover_timeout * 2);
        assert_eq!((world.master(), &world.commands[..]), (0, &[][..]), "{unresolved:?}: {:?}", world.records);
        assert!(world.row.servers().all(|server| !server.is_down), "{unresolved:?}");
        assert!(world.obstacle().ends_with("cannot resolve"), "{unresolved:?}: {}", world.obstacle());
    }
}

#[test]
fn a_server_that_loses_its_name_with_its_process_is_down() {
    for index in 0..2 {
        let mut world = World::new(2);
        world.kill(index);
        world.servers[index].access = Access::Unresolved;
        let is_down = |world: &World| world.row.replica(&address(index)).is_some_and(|server| server.is_down);
        world.until(seconds(10), is_down);
    }
}

#[test]
fn a_wrong_password_is_an_obstacle() {
    let mut world = World::new(1);
    world.servers[0].access = Access::WrongPassword;
    world.until(seconds(2), |world| world.obstacle() == "127.0.0.1:1 refuses this member: WRONGPASS");
}

#[test]
fn a_leader_that_was_cut_off_from_all_servers_waits_for_the_master_again() {
    let mut world = World::new(2);
    world.is_writing = false;
    world.servers.iter_mut().for_each(|server| server.access = Access::Cut);
    world.run(seconds(20));
    world.servers[1..].iter_mut().for_each(|server| server.access = Access::Open);
    world.run(seconds(4));
    world.servers[0].access = Access::Open;
    world.settle();
    assert_eq!(world.master(), 0);
    assert!(world.commands.iter().all(|(_, command)| *command == Command::Relink), "{:?}", world.commands);
}

#[test]
fn a_stall_of_the_leader_counts_against_no_server() {
    let mut world = World::new(2);
    let polls = world.polls;
    world.until(seconds(2), |world| world.polls > polls);
    world.leaders[0].is_stalled = true;
    world.run(seconds(30));
    world.leaders[0].is_stalled = false;
    world.run(seconds(10));
    assert_eq!(world.steps, 0, "{:?}", world.records);
}

#[test]
fn a_hung_master_is_replaced_after_down_after_and_repointed_as_it_wakes() {
    let mut world = World::new(2);
    world.servers[0].is_hung = true;
    world.run(seconds(5));
    assert_eq!(world.steps, 0);
    world.until(milliseconds(2700), |world| world.master() == 1);
    world.run(seconds(3));
    world.servers[0].is_hung = false;
    world.until(milliseconds(50), |world| world.servers[0].upstream == Some(address(1)));
    world.settle();
    assert!(world.lost() <= 5, "{} writes are lost", world.lost());
}

#[test]
fn a_master_that_wakes_before_the_switch_keeps_its_role_and_its_writes() {
    let mut world = World::new(2);
    world.servers[0].is_hung = true;
    world.until(seconds(8), |world| world.phase() == Some(Phase::Promoting));
    world.servers[0].is_hung = false;
    world.settle();
    assert_eq!((world.master(), world.lost(), world.row.epoch), (0, 0, 0));
    assert!(world.recorded("the master answers again"));
}

#[test]
fn without_a_verdict_a_refusing_master_has_until_down_after() {
    let mut world = World::new(2);
    world.has_verdicts = false;
    world.kill(0);
    world.run(milliseconds(4900));
    assert_eq!(world.steps, 0);
    world.until(milliseconds(500), |world| world.master() == 1);
}

#[test]
fn a_new_leader_needs_no_verdict_for_a_master_that_it_never_reached_and_waits_like_sentinel() {
    let mut world = World::new(2);
    world.leaders.clear();
    world.has_verdicts = false;
    world.kill(0);
    world.run(seconds(100));
    world.elect();
    world.until(milliseconds(400), |world| world.row.master.is_down);
    assert!(world.obstacle().contains("this leader has not polled the master"), "{}", world.obstacle());
    world.until(seconds(5), |world| world.master() == 1);
}

#[test]
fn the_lowest_priority_wins_then_the_highest_offset_then_the_lowest_run_id() {
    for (priorities, lagging, winner) in [
        ([100, 100, 100], None, 1),
        ([100, 100, 100], Some(1), 2),
        ([100, 100, 50], Some(3), 3),
        ([0, 0, 200], None, 3),
    ] {
        let mut world = World::new(3);
        // No poll sees the lag.
        world.run(milliseconds(300));
        for (index, server) in world.servers.iter_mut().enumerate().skip(1) {
            server.priority = priorities[index - 1];
            server.is_lagging = lagging == Some(index);
        }
        world.run(milliseconds(100));
        world.kill(0);
        world.until(seconds(1), |world| world.master() != 0);
        assert_eq!(world.master(), winner, "{priorities:?}, {lagging:?}");
    }
}

#[test]
fn the_choice_waits_for_a_slow_replica_but_not_for_a_hung_one() {
    for (delay, winner) in [(seconds(1), 2), (seconds(6), 1)] {
        let mut world = World::new(2);
        world.servers[1].is_lagging = true;
        world.run(milliseconds(100));
        world.servers[2].access = Access::Cut;
        world.kill(0);
        world.run(delay);
        world.servers[2].access = Access::Open;
        world.settle();
        assert_eq!(world.master(), winner);
    }
}

#[test]
fn a_replica_without_the_data_is_never_promoted() {
    type Damage = fn(&mut World);
    let damages: [(Damage, &str); 3] = [
        (|world| world.servers[1].priority = 0, "has priority 0"),
        (|world| world.restart(1, Some(0)), "is empty, so the master has failover-timeout"),
        (
            |world| {
                world.servers[1].cannot_link = true;
                world.run(seconds(55));
                world.leaders.clear();
                world.elect();
            },
            "had no link for 9 times",
        ),
    ];
    for (damage, flaw) in damages {
        let mut world = World::new(1);
        damage(&mut world);
        world.kill(0);
        world.run(seconds(10));
        assert!(world.row.master.is_down && world.commands.is_empty(), "{flaw}");
        assert!(world.obstacle().contains(flaw), "{}", world.obstacle());
    }
}

#[test]
fn an_empty_restart_keeps_all_data_and_repoints_all_replicas_at_once() {
    let mut world = World::new(4);
    world.run(milliseconds(20));
    let data = world.servers[0].data.clone();
    world.restart(0, None);
    world.until(milliseconds(300), |world| world.master() == 1);
    world.run(milliseconds(20));
    assert!(world.servers[2..].iter().all(|server| server.upstream == Some(address(1))));
    // The writer has put keys into the restarted process, and must not stay there.
    world.until(milliseconds(100), |world| world.servers[0].upstream.is_some());
    world.settle();
    assert!(world.servers.iter().all(|server| server.data.starts_with(&data)));
}

#[test]
fn a_restarted_master_stays_if_its_replicas_have_copied_it() {
    let mut world = World::new(2);
    world.leaders.clear();
    world.restart(0, None);
    world.run(seconds(5));
    world.elect();
    world.until(seconds(1), |world| world.row.master.run_id == world.servers[0].run_id);
    assert!(world.recorded("kept the restarted master") && world.commands.is_empty());
    world.kill(0);
    world.until(seconds(1), |world| world.master() == 1);
}

#[test]
fn a_restarted_master_that_answers_first_after_a_partition_wipes_no_replica() {
    let mut world = World::new(2);
    world.servers.iter_mut().for_each(|server| server.access = Access::Cut);
    world.run(seconds(10));
    let data = world.servers[1].data.clone();
    world.restart(0, None);
    world.run(milliseconds(300));
    world.servers.iter_mut().for_each(|server| server.access = Access::Open);
    world.settle();
    assert!(world.servers.iter().all(|server| server.data.starts_with(&data)));
}

#[test]
fn servers_that_restart_as_replicas_of_each_other_get_a_master_with_data() {
    for (data, winner) in [([vec![1], vec![2]], 0), ([vec![], vec![2]], 1), ([vec![], vec![]], 0)] {
        let mut world = World::new(1);
        for (index, data) in data.iter().enumerate() {
            world.restart(index, Some(1 - index));
            world.servers[index].data.clone_from(data);
            world.servers[index].note_load();
        }
        world.settle();
        assert_eq!(world.master(), winner);
        assert!(world.servers.iter().all(|server| server.data.starts_with(&data[winner])));
    }
}

#[test]
fn a_master_that_restarted_long_ago_is_not_replaced_by_a_replica_with_old_data() {
    let mut world = World::new(2);
    world.leaders.clear();
    world.servers[2].cannot_link = true;
    world.restart(0, None);
    world.run(seconds(60));
    world.elect();
    world.until(seconds(1), |world| world.recorded("kept the restarted master"));
}

#[test]
fn a_target_that_is_lost_before_its_promotion_is_replaced() {
    let losses: [fn(&mut World); 4] = [
        |world| world.kill(1),
        |world| world.restart(1, Some(0)),
        |world| world.servers[1].is_hung = true,
        |world| world.servers[1].forbidden.push("SLAVEOF NO"),
    ];
    for loss in losses {
        let mut world = World::new(2);
        world.kill(0);
        world.until(seconds(1), |world| world.phase() == Some(Phase::Promoting));
        loss(&mut world);
        world.settle();
        assert_eq!((world.master(), world.lost()), (2, 0));
    }
}

#[test]
fn a_target_that_has_copied_the_restarted_master_is_replaced() {
    let mut world = World::new(2);
    world.restart(0, None);
    world.until(seconds(1), |world| world.phase() == Some(Phase::Promoting));
    world.leaders.clear();
    world.servers[2].cannot_link = true;
    world.run(seconds(3));
    world.elect();
    world.until(seconds(1), |world| world.master() != 0);
    assert_eq!(world.master(), 2);
}

#[test]
fn a_new_master_that_dies_before_any_repoint_is_replaced_too() {
    let mut world = World::new(2);
    world.kill(0);
    world.until(seconds(1), |world| world.master() == 1);
    world.servers[2].cannot_link = true;
    world.kill(1);
    world.until(seconds(6), |world| world.master() == 2);
    assert_eq!((world.lost(), world.row.epoch), (0, 2));
}

#[test]
fn a_promotion_needs_only_the_rights_of_the_documented_user() {
    let mut world = World::new(2);
    world.servers.iter_mut().for_each(|server| server.forbidden = vec!["CONFIG", "CLIENT UNPAUSE", "CLIENT PAUSE"]);
    world.kill(0);
    world.settle();
    assert_eq!(world.commands, [(1, Command::Promote { lifts_fence: false }), (2, Command::Repoint(address(1)))]);
}
