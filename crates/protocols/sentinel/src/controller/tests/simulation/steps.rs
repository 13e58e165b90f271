//! Tests in which the leader is killed, paused and cut off at each step of a failover.

use std::time::Duration;

use super::super::{milliseconds, seconds};
use super::run::{Fate, Late, Run};
use super::seeds;
use crate::command::Kind;

const FATES: [Fate; 4] = [Fate::Killed(Late::AtOnce), Fate::Paused, Fate::CutOff, Fate::QuorumLost];
/// Further fates right before a command, which is then on its way.
const LATE: [Late; 3] = [Late::BeforeNextCommand, Late::AfterNextCommand, Late::AfterTheEnd];

/// Runs `story` without a fault, and then once for each of its steps and each fate. A command has a step before and after it, and a
/// commit also one during it. `parts` are the commands and commits that the story must have, in the order of their beginning.
fn at_each_step(parts: &[&str], story: impl Fn(&mut Run, Option<Fate>)) {
    for seed in seeds(1) {
        let steps = Run::with(seed, 2, |run| {
            story(run, None);
            let begun: Vec<&str> = run.steps.iter().filter_map(|step| step.strip_prefix("before ")).collect();
            assert_eq!(begun, parts);
            let commits = parts.iter().filter(|part| part.contains("commit")).count();
            assert_eq!(run.steps.len(), 2 * parts.len() + commits);
            run.steps.clone()
        });
        for (index, step) in steps.iter().enumerate() {
            let is_sending = step.starts_with("before") && !step.contains("commit");
            for fate in FATES.into_iter().chain(LATE.map(Fate::Killed).into_iter().filter(|_| is_sending)) {
                Run::with(seed, 2, |run| {
                    let first = run.leader();
                    run.trap = Some((index, fate));
                    story(run, Some(fate));
                    assert_eq!((run.trap, &run.steps[index]), (None, step), "the fault missed its step");
                    assert_ne!(run.leader(), first, "the leader has not changed");
                });
            }
        }
    }
}

#[test]
fn a_planned_failover_loses_nothing_if_the_leader_fails_at_any_step() {
    let parts = [
        "Pause",
        "the commit of Demoting",
        "Demote",
        "the commit of Promoting",
        "Promote",
        "the commit of the switch",
        "Repoint",
        "Repoint",
    ];
    at_each_step(&parts, |run, _| {
        run.ask(Kind::Failover(()));
        run.until(seconds(20), "the master changes", |run| run.row.epoch > 0);
        run.settle();
        assert_eq!((run.lost(), run.row.epoch), (0, 1), "lost writes, and the epoch");
    });
}

#[test]
fn an_aborted_failover_loses_nothing_if_the_leader_fails_at_any_step() {
    let parts = [
        "Pause",
        "the commit of Demoting",
        "Demote",
        "the commit of Promoting",
        "Promote",
        "the commit of Reverting",
        "Promote",
        "the commit of the abort",
        "Repoint",
    ];
    at_each_step(&parts, |run, _| {
        run.servers[1..].iter_mut().for_each(|server| server.forbidden.push("SLAVEOF NO"));
        run.ask(Kind::Failover(()));
        run.until(seconds(20), "the failover begins", |run| !run.steps.is_empty());
        run.settle();
        assert_eq!((run.lost(), run.row.epoch), (0, 0), "lost writes, and the epoch");
    });
}

const UNPLANNED: [&str; 5] = ["the commit of Promoting", "Promote", "the commit of the switch", "Repoint", "Repoint"];

/// Lets the master fail, and checks that its successor has all writes that a replica had.
fn replace_master(run: &mut Run, fail: impl FnOnce(&mut Run)) {
    let replicated = run.servers[1..].iter().map(|server| server.data.clone()).max_by_key(Vec::len).unwrap();
    fail(run);
    run.settle();
    assert_eq!(run.wiped, 0, "a replica has copied an empty master");
    assert!(run.servers[run.master()].data.starts_with(&replicated), "replicated writes are lost");
}

#[test]
fn a_killed_master_gets_one_successor_if_the_leader_fails_at_any_step() {
    at_each_step(&UNPLANNED, |run, _| {
        // An old master that returns sooner is an empty restart.
        replace_master(run, |run| run.kill(0, seconds(14), false));
        assert_eq!(run.row.epoch, 1);
    });
}

#[test]
fn a_hung_master_gets_one_successor_if_the_leader_fails_at_any_step() {
    let parts: Vec<&str> = ["Relink", "Relink"].into_iter().chain(UNPLANNED).collect();
    at_each_step(&parts, |run, _| {
        replace_master(run, |run| {
            run.servers[0].is_hung = true;
            run.until(seconds(40), "the master changes", |run| run.row.epoch > 0);
            run.harm(0, "hangs on", milliseconds(500), |run, index| run.servers[index].is_hung = false);
        });
        assert_eq!(run.row.epoch, 1);
    });
}

#[test]
fn an_empty_restart_wipes_no_replica_if_the_leader_fails_at_any_step() {
    at_each_step(&UNPLANNED, |run, fate| {
        if fate == Some(Fate::QuorumLost) {
            run.kill(0, Duration::ZERO, false);
            run.settle();
        } else {
            replace_master(run, |run| run.kill(0, Duration::ZERO, false));
        }
    });
}

#[test]
fn a_master_that_wakes_during_its_failover_leaves_one_master_if_the_leader_fails_at_any_step() {
    let parts = [
        "Relink",
        "Relink",
        "the commit of Promoting",
        "Promote",
        "the commit of Reverting",
        "Promote",
        "the commit of the abort",
        "Repoint",
    ];
    at_each_step(&parts, |run, _| {
        replace_master(run, |run| {
            run.servers[0].is_hung = true;
            while run.row.failover.is_none() {
                assert!(run.now < seconds(60), "the leader chooses no target");
                run.advance();
            }
            // The target is slower than the master, so the master's answer comes before the switch.
            for (index, time) in [(0, 10), (1, 300), (2, 300)] {
                let heal = |run: &mut Run, index: usize| run.servers[index].is_hung = false;
                run.harm(index, "hangs", milliseconds(time), heal).is_hung = true;
            }
        });
    });
}
