//! Tests of planned failovers under one leader.

use super::server::address;
use super::world::World;
use super::{milliseconds, seconds};
use crate::controller::{Command, FailoverRefusal, Mode, Phase};

/// A set whose planned failover has reached `phase`.
fn at(phase: Phase, prepare: impl FnOnce(&mut World)) -> World {
    let mut world = World::new(2);
    prepare(&mut world);
    world.row.request_failover().unwrap();
    world.until(seconds(1), |world| world.phase() == Some(phase));
    world
}

#[test]
fn a_planned_failover_loses_no_write_and_needs_no_full_copy() {
    let mut world = at(Phase::Pausing, |_| {});
    world.until(milliseconds(200), |world| world.master() == 1);
    let promotion = Command::Promote { lifts_fence: false };
    assert_eq!(world.commands, [(0, Command::Pause(seconds(4))), (0, Command::Demote), (1, promotion)]);
    world.settle();
    assert_eq!((world.lost(), world.full_copies), (0, 0));
    assert!(world.servers[0].paused_until <= world.now);
}

#[test]
fn planned_failovers_can_follow_each_other_at_once() {
    let mut world = World::new(2);
    for epoch in 1..=6 {
        world.row.request_failover().unwrap();
        world.until(seconds(1), |world| world.row.epoch == epoch);
    }
    world.settle();
    assert_eq!(world.lost(), 0);
}

#[test]
fn the_row_refuses_a_failover_that_cannot_begin() {
    let mut row = at(Phase::Pausing, |_| {}).row;
    assert_eq!(row.request_failover(), Err(FailoverRefusal::InProgress));
    row.failover = None;
    row.replicas[0].priority = Some(0);
    row.replicas[1].is_down = true;
    assert_eq!(row.request_failover(), Err(FailoverRefusal::NoGoodReplica));
    row.set_mode(Mode::Following);
    assert_eq!(row.request_failover(), Err(FailoverRefusal::Following));
}

#[test]
fn writes_wait_until_a_replica_has_caught_up() {
    let mut world = at(Phase::Pausing, |world| world.servers.iter_mut().for_each(|server| server.is_lagging = true));
    world.run(seconds(1));
    assert_eq!(world.phase(), Some(Phase::Pausing));
    world.servers.iter_mut().for_each(|server| server.is_lagging = false);
    world.settle();
    assert_eq!((world.master(), world.lost()), (1, 0));
}

#[test]
fn replicas_that_never_catch_up_abort_the_failover_and_end_the_pause() {
    let mut world = at(Phase::Pausing, |world| world.servers.iter_mut().for_each(|server| server.is_lagging = true));
    world.until(milliseconds(2200), |world| world.phase().is_none());
    assert_eq!(world.commands, [(0, Command::Pause(seconds(4))), (0, Command::Unpause)]);
    assert!(world.recorded("no replica reached the master's offset within 2s"));
    world.settle();
}

#[test]
fn writes_after_a_lapsed_pause_keep_a_lagging_target_from_its_promotion() {
    let mut world = at(Phase::Demoting, |_| {});
    world.servers[0].paused_until = world.now;
    world.servers[1].is_lagging = true;
    world.settle();
    assert_eq!((world.master(), world.lost()), (0, 0));
    assert!(world.recorded("did not reach the master's final offset"));
}

#[test]
fn a_master_that_rejects_the_pause_still_loses_nothing() {
    let mut world = at(Phase::Demoting, |world| world.servers[0].forbidden = vec!["CLIENT PAUSE", "CLIENT UNPAUSE"]);
    world.settle();
    assert_eq!((world.master(), world.lost()), (1, 0));
    assert!(world.recorded("rejected the pause"));
}

#[test]
fn a_master_is_demoted_only_if_it_can_be_promoted_again() {
    for forbidden in ["SLAVEOF", "CLIENT KILL"] {
        let mut world = at(Phase::Demoting, |world| world.servers[0].forbidden.push(forbidden));
        world.until(seconds(1), |world| {
            assert_eq!(world.servers[0].upstream, None);
            world.phase().is_none()
        });
        world.settle();
        assert!(world.recorded("rejects its demotion"));
    }
}

#[test]
fn a_master_that_would_take_writes_as_a_replica_keeps_its_role() {
    let mut world = at(Phase::Demoting, |world| world.servers[0].is_writable = true);
    world.settle();
    assert!(world.master() == 0 && world.recorded("set replica-read-only yes"));
}

#[test]
fn the_loss_of_the_target_restores_the_master() {
    let losses: [fn(&mut World); 4] = [
        |world| world.kill(1),
        |world| world.restart(1, Some(0)),
        |world| world.servers[1].is_hung = true,
        |world| world.servers[1].forbidden.push("SLAVEOF NO"),
    ];
    for (phase, loss) in
        [Phase::Demoting, Phase::Promoting].into_iter().flat_map(|phase| losses.map(|loss| (phase, loss)))
    {
        let mut world = at(phase, |_| {});
        loss(&mut world);
        world.until(seconds(3), |world| world.phase().is_none());
        world.servers[1].is_hung = false;
        world.settle();
        assert_eq!((world.master(), world.lost(), world.row.epoch), (0, 0, 0), "{phase:?}");
    }
}

#[test]
fn the_death_of_the_master_in_any_phase_ends_with_a_new_one() {
    for phase in [Phase::Pausing, Phase::Demoting, Phase::Promoting] {
        let mut world = at(phase, |_| {});
        world.kill(0);
        world.settle();
        assert_eq!((world.master(), world.lost()), (1, 0), "{phase:?}");
    }
}

#[test]
fn a_stalled_master_does_not_use_up_the_time_of_the_target() {
    let mut world = at(Phase::Pausing, |_| {});
    world.servers[0].is_hung = true;
    world.run(seconds(4));
    world.servers[0].is_hung = false;
    world.settle();
    assert_eq!((world.master(), world.lost()), (1, 0));
}

#[test]
fn a_demoted_master_that_answers_again_before_the_switch_keeps_its_writes() {
    let mut world = at(Phase::Demoting, |world| world.configure(|options| options.catch_up_timeout = seconds(20)));
    world.servers[0].paused_until = world.now;
    world.servers[1..].iter_mut().for_each(|server| server.is_lagging = true);
    world.until(seconds(1), |world| world.servers[0].upstream.is_some());
    assert!(world.servers[0].data.len() > world.servers[1].data.len());
    world.servers[0].is_hung = true;
    world.until(seconds(8), |world| world.phase() == Some(Phase::Promoting));
    world.servers[0].is_hung = false;
    world.settle();
    assert_eq!((world.master(), world.lost()), (0, 0));
}

#[test]
fn an_empty_restart_right_after_an_abort_wipes_no_replica() {
    let mut world = at(Phase::Demoting, |_| {});
    world.servers[0].paused_until = world.now;
    world.servers[1].is_lagging = true;
    world.until(seconds(3), |world| world.phase() == Some(Phase::Reverting) && world.servers[0].upstream.is_none());
    world.leaders.clear();
    world.servers[1].is_lagging = false;
    world.run(milliseconds(100));
    let data = world.servers[0].data.clone();
    world.restart(0, None);
    world.elect();
    world.settle();
    assert!(world.servers.iter().all(|server| server.data.starts_with(&data)));
}

#[test]
fn a_demoted_master_without_a_failover_is_restored() {
    let mut world = World::new(2);
    world.servers[0].run(&Command::Demote, 0, world.now);
    world.settle();
    assert_eq!((world.master(), world.lost()), (0, 0));
    assert_eq!(world.servers[1].upstream, Some(address(0)));
}
