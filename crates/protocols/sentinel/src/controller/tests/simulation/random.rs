//! Tests with random faults. Each test has the faults under which its invariant must hold.

use std::time::Duration;

use super::super::server::{Access, address};
use super::super::{milliseconds, seconds};
use super::run::{Due, FIRST_WRITE, Fate, Late, Run};
use super::seeds;
use crate::command::Kind;
use crate::controller::Phase;

/// The seeds of each test, by default.
const ROUNDS: u64 = 5;
/// The faults of one run.
const FAULTS: usize = 30;

type Fault = fn(&mut Run);

/// Begins random faults at random times, and waits until the set has one master again.
fn with_faults<T>(seed: u64, faults: &[Fault], check: impl FnOnce(&Run) -> T) -> T {
    Run::with(seed, 1 + usize::try_from(seed % 3).unwrap(), |run| {
        if run.rng.percent(30) {
            run.set_option("fence", "yes");
        }
        // Redis's documented user may not pause, and a server without a file cannot rewrite it.
        for forbidden in ["CLIENT PAUSE", "CONFIG REWRITE"] {
            if run.rng.percent(20) {
                run.note(&format!("the servers reject {forbidden}"));
                run.servers.iter_mut().for_each(|server| server.forbidden.push(forbidden));
            }
        }
        for _ in 0..FAULTS {
            let pause = run.time(1, 4_000);
            run.wait(pause);
            run.rng.pick(faults).unwrap()(run);
        }
        run.trap = None;
        run.is_idle = false;
        run.settle();
        check(run)
    })
}

impl Run {
    /// Short times are as likely as long ones.
    fn time(&mut self, least_milliseconds: u64, most_milliseconds: u64) -> Duration {
        milliseconds(self.rng.magnitude(least_milliseconds, most_milliseconds))
    }

    fn any_server(&mut self) -> usize {
        if self.rng.percent(40) { self.master() } else { self.rng.position(self.servers.len()) }
    }

    /// Whether the last fault has ended, and the leader has polled each server since.
    fn is_calm(&self) -> bool {
        self.now >= self.calm_at + milliseconds(1500)
    }

    /// A fault of the leader: now, or at one of the next steps.
    fn fail_leader(&mut self, fate: Fate) {
        if self.rng.percent(50) {
            self.trap = Some((self.steps.len() + self.rng.position(20), fate));
        } else if let Some(leader) = self.leader() {
            let time = self.time(50, 8_000);
            self.strike(leader, fate, time);
        }
    }

    fn fate(&mut self) -> Fate {
        let late = [Late::AtOnce, Late::BeforeNextCommand, Late::AfterNextCommand, Late::AfterTheEnd];
        let killed = Fate::Killed(self.rng.pick(&late).unwrap());
        self.rng.pick(&[killed, Fate::Paused, Fate::CutOff]).unwrap()
    }
}

fn request_failover(run: &mut Run) {
    run.ask(Kind::Failover(()));
}

fn fail_leader(run: &mut Run) {
    let fate = if run.rng.percent(10) { Fate::QuorumLost } else { run.fate() };
    run.fail_leader(fate);
}

/// The members keep their quorum.
fn fail_one_leader(run: &mut Run) {
    if run.is_calm() && run.trap.is_none() {
        let fate = run.fate();
        run.fail_leader(fate);
    }
}

/// Clients and members get an error.
fn close_connections(run: &mut Run) {
    let index = run.any_server();
    run.note(&format!("{} closes its connections", address(index)));
    run.servers[index].connections.clear();
}

/// The members' open connections to one server carry nothing, as after a firewall has forgotten them. New ones work.
fn hold_connections(run: &mut Run) {
    let index = run.any_server();
    let time = run.time(500, 12_000);
    run.stuck.extend(run.drivers.values().filter_map(|driver| driver.connections.get(&index)));
    run.harm(index, "has stuck connections", time, |run, _| run.stuck.clear());
}

fn hang(run: &mut Run, time: Duration) {
    let index = run.any_server();
    if !run.servers[index].is_dead {
        run.harm(index, "hangs", time, |run, index| run.servers[index].is_hung = false).is_hung = true;
    }
}

/// A stuck connection, or a command that is shorter than `down-after-milliseconds`. Two in a row would add up to more.
fn delay_alone(run: &mut Run) {
    if run.is_calm() && run.rng.percent(50) {
        hold_connections(run);
    } else if run.is_calm() {
        let time = run.time(300, 4_800);
        hang(run, time);
    }
}

fn lag(run: &mut Run) {
    let index = run.any_server();
    let time = run.time(50, 12_000);
    run.note(&format!("{} lags for {time:?}", address(index)));
    run.servers[index].is_lagging = true;
    run.at(run.now + time, Due::Heal(index, |run, index| run.servers[index].is_lagging = false));
}

/// Kills a server that clients neither use nor are about to use.
fn kill_replica(run: &mut Run) {
    let index = run.any_server();
    let time = run.time(1, 8_000);
    let is_promoted = run.row.failover.as_ref().is_some_and(|failover| failover.phase() == Phase::Promoting);
    if index != run.master() && !is_promoted && !run.servers[index].is_dead {
        run.kill(index, time, false);
    }
}

/// Restarts the master without its data, if all other servers have them.
fn empty_master(run: &mut Run) {
    let is_known = |run_id: &str| run.row.servers().any(|server| server.run_id == run_id);
    if run.servers.iter().all(|server| server.data.first() == Some(&FIRST_WRITE) && is_known(&server.run_id)) {
        let time = run.time(1, 2_000);
        run.kill(run.master(), time, false);
    }
}

fn fail_server(run: &mut Run) {
    let index = run.any_server();
    let time = run.time(100, 20_000);
    match run.rng.below(5) {
        _ if run.servers[index].is_dead => {}
        0 => hang(run, time),
        1 => {
            run.harm(index, "is cut off", time, |run, index| run.servers[index].access = Access::Open).access =
                Access::Cut;
        }
        2 => {
            run.harm(index, "cannot link", time, |run, index| run.servers[index].cannot_link = false).cannot_link =
                true;
        }
        kind => run.kill(index, time, kind == 3),
    }
}

/// Ends the links of all replicas for 12 seconds. Returns whether the set was ready for that.
fn unlink_replicas(run: &mut Run) -> bool {
    let is_ready = run.is_calm() && run.is_settled();
    let master = run.master();
    for index in (0..run.servers.len()).filter(|index| is_ready && *index != master) {
        run.harm(index, "cannot link", seconds(12), |run, index| run.servers[index].cannot_link = false).cannot_link =
            true;
    }
    is_ready
}

fn restart_master_ahead_of_replicas(run: &mut Run) {
    if unlink_replicas(run) {
        let master = run.master();
        let time = run.time(1, 4_000);
        let fate = run.fate();
        run.servers[master].has_append_only_file = true;
        run.wait(seconds(3));
        run.kill(master, time, true);
        if let Some(leader) = run.leader().filter(|_| run.rng.percent(50)) {
            run.strike(leader, fate, time);
        }
    }
}

fn cut_leader_and_replicas_from_master(run: &mut Run) {
    if unlink_replicas(run) {
        let heal = |run: &mut Run, index: usize| run.servers[index].access = Access::Open;
        let master = run.harm(run.master(), "is cut from the leader", seconds(12), heal);
        master.access = Access::Cut;
        master.is_open_to_followers = true;
    }
}

#[test]
fn a_master_that_is_ahead_of_its_replicas_keeps_its_writes_through_restarts_and_cuts() {
    for seed in seeds(ROUNDS) {
        with_faults(seed, &[restart_master_ahead_of_replicas, cut_leader_and_replicas_from_master], |run| {
            assert_eq!((run.lost(), run.row.epoch), (0, 0), "lost writes, and the epoch");
        });
    }
}

/// The sum of the epochs shows that the runs had failovers.
fn assert_failovers(epochs: impl Iterator<Item = u64>) {
    let epochs: Vec<u64> = epochs.collect();
    assert!(epochs.len() < 5 || epochs.iter().sum::<u64>() >= epochs.len() as u64, "too few failovers: {epochs:?}");
}

const ALL: [Fault; 8] =
    [request_failover, fail_leader, fail_server, fail_server, fail_server, close_connections, hold_connections, lag];

#[test]
fn a_set_ends_with_one_master_after_any_faults() {
    assert_failovers(seeds(ROUNDS).map(|seed| with_faults(seed, &ALL, |run| run.row.epoch)));
}

#[test]
fn planned_failovers_lose_nothing_under_random_faults() {
    let faults: [Fault; 8] = [
        request_failover,
        request_failover,
        request_failover,
        fail_leader,
        close_connections,
        delay_alone,
        lag,
        kill_replica,
    ];
    assert_failovers(seeds(ROUNDS).map(|seed| {
        with_faults(seed, &faults, |run| {
            assert_eq!(run.lost(), 0, "acknowledged writes are lost");
            run.row.epoch
        })
    }));
}

#[test]
fn empty_restarts_wipe_no_replica_while_the_members_have_a_quorum() {
    let faults: [Fault; 6] = [empty_master, empty_master, request_failover, fail_one_leader, close_connections, lag];
    assert_failovers(seeds(ROUNDS).map(|seed| {
        with_faults(seed, &faults, |run| {
            assert_eq!(run.wiped, 0, "a replica has copied an empty master");
            run.row.epoch
        })
    }));
}

#[test]
fn broken_connections_and_slow_commands_alone_change_no_role() {
    for seed in seeds(ROUNDS) {
        // Without new data, the replicas cannot show that the master runs.
        let idle: Fault = |run| run.is_idle = true;
        with_faults(seed, &[close_connections, delay_alone, delay_alone, delay_alone, fail_leader, idle], |run| {
            assert!(run.steps.iter().all(|step| step.ends_with("Fence")), "the leader began a failover");
        });
    }
}

#[test]
fn a_connection_that_is_dropped_without_an_error_is_replaced_before_the_master_counts_as_silent() {
    for seed in seeds(1) {
        Run::with(seed, 2, |run| {
            run.is_idle = true;
            run.wait(seconds(2));
            run.stuck.extend(run.drivers.values().filter_map(|driver| driver.connections.get(&0)));
            assert_eq!(run.stuck.len(), 1);
            run.wait(seconds(15));
            assert!(run.steps.is_empty() && run.is_settled());
        });
    }
}

#[test]
fn one_seed_gives_one_run() {
    let trace = |seed| with_faults(seed, &ALL, |run| run.trace.clone());
    let first = trace(1);
    assert_eq!(first, trace(1));
    assert_ne!(first, trace(4));
}
