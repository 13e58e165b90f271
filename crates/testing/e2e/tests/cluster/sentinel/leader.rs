//! The death of the cluster's leader at every step of a failover.
//!
//! A commit stands before each command, so the steps are: before a command reaches its server, and before its reply reaches the leader.

use anyhow::ensure;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::redis::{Addresses, Gate, Hold, ReplicaSet, Trap, debian_server};
use test_kit::wait_until;

use super::{
    NAME, assert_nothing_lost, field, has_key, start_members, start_writer, tell, wait_for_failover, wait_for_field,
    write_everywhere,
};

/// Three members, and three servers behind gates.
struct Trial {
    ensemble: Ensemble,
    /// The Sentinel address of a member that runs.
    sentinel: String,
    set: ReplicaSet,
    addresses: [Addresses; 3],
    gates: [Option<Gate>; 3],
    trap: Trap,
    master: usize,
    failovers: usize,
}

impl Trial {
    fn start() -> Trial {
        let (ensemble, sentinel) = start_members(3, &[]);
        let addresses = [(); 3].map(|()| Addresses::different());
        let trap = Trap::default();
        let gates = addresses.each_ref().map(|addresses| Some(Gate::open(addresses, &trap).unwrap()));
        let set = ReplicaSet::start_at(&debian_server(), NAME, &addresses, |_| Vec::new()).unwrap();
        set.monitor(&sentinel).unwrap();
        wait_for_field(&sentinel, "conclave-mode", "active");
        Trial { ensemble, sentinel, set, addresses, gates, trap, master: 0, failovers: 0 }
    }

    /// Waits until the trap holds a command, or until the failover has ended without reaching it.
    fn held_command(&self) -> Option<String> {
        let check = || {
            if self.trap.held().is_none() {
                ensure!(self.set.master_at(&self.sentinel)? != self.master, "the master is the same");
                self.set.check_replicas(&self.sentinel)?;
            }
            Ok(self.trap.held())
        };
        wait_until("a step or the end of the failover", check)
    }

    /// Kills the leader at the held step, and checks that its successor ends the failover. Returns the held command.
    fn finish_failover(&mut self, hold: Hold) -> Option<String> {
        let command = self.held_command();
        let leader = self.ensemble.leader_known_by("m1").unwrap();
        if command.is_some() {
            self.ensemble.kill(&leader).unwrap();
            self.sentinel = self.ensemble.member(if leader == "m1" { "m2" } else { "m1" }).sentinel.clone();
        }
        self.master = wait_for_failover(&self.set, &self.sentinel, self.master);
        if command.is_some() {
            if hold == Hold::Command {
                let is_fenced = || {
                    ensure!(self.trap.is_closed_by_server(), "the dead leader's {command:?} can still run");
                    Ok(())
                };
                wait_until("the end of the dead leader's connection", is_fenced);
            }
            self.ensemble.restart(&leader).unwrap();
        }
        self.trap.release();
        self.failovers += 1;
        assert_eq!(field(&self.sentinel, "config-epoch"), self.failovers.to_string(), "at {command:?}");
        command
    }
}

/// Runs `fail_over` once for each step. Returns the commands of the steps.
fn at_every_step(hold: Hold, mut fail_over: impl FnMut(&mut Trial) -> Option<String>) -> Vec<String> {
    let mut trial = Trial::start();
    let step = |step| {
        trial.trap.arm(step, hold);
        fail_over(&mut trial)
    };
    (0..).map_while(step).collect()
}

fn assert_steps(commands: &[String], expected: &[&str]) {
    assert!(commands.len() >= expected.len(), "{commands:#?}");
    for (command, expected) in commands.iter().zip(expected) {
        assert!(command.contains(expected), "{expected} is missing in {commands:#?}");
    }
}

fn planned(hold: Hold) {
    let commands = at_every_step(hold, |trial| {
        let writer = start_writer(&trial.ensemble);
        tell(&trial.sentinel, "FAILOVER", &[]);
        let command = trial.finish_failover(hold);
        let master = &trial.set.servers[trial.master];
        assert_nothing_lost(writer, master);
        // The next writer begins with the same numbers.
        master.client().unwrap().ok(&["FLUSHALL"]).unwrap();
        command
    });
    assert_steps(&commands, &["CLIENT PAUSE", "SLAVEOF 127.0.0.1 0", "SLAVEOF NO ONE", "SLAVEOF 127", "SLAVEOF 127"]);
}

fn unplanned(hold: Hold) {
    let commands = at_every_step(hold, |trial| {
        let old = trial.master;
        let key = format!("before-{}", trial.failovers);
        write_everywhere(&trial.set, old, &key);
        trial.gates[old] = None;
        trial.set.servers[old].kill();
        let command = trial.finish_failover(hold);

        trial.set.servers[old].restart_empty().unwrap();
        trial.gates[old] = Some(Gate::open(&trial.addresses[old], &trial.trap).unwrap());
        assert_eq!(wait_for_failover(&trial.set, &trial.sentinel, old), trial.master);
        assert!(trial.set.servers.iter().all(|server| has_key(server, &key)), "at {command:?}");
        command
    });
    assert_steps(&commands, &["SLAVEOF NO ONE", "SLAVEOF 127"]);
}

#[test]
fn a_planned_failover_loses_nothing_if_the_leader_dies_before_any_command() {
    planned(Hold::Command);
}

#[test]
fn a_planned_failover_loses_nothing_if_the_leader_dies_after_any_command() {
    planned(Hold::Reply);
}

#[test]
fn an_unplanned_failover_ends_with_one_master_if_the_leader_dies_before_any_command() {
    unplanned(Hold::Command);
}

#[test]
fn an_unplanned_failover_ends_with_one_master_if_the_leader_dies_after_any_command() {
    unplanned(Hold::Reply);
}
