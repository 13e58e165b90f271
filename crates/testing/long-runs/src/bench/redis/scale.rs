//! The table of many sets: the CPU time of the members while all sets are healthy, and the gap after a kill among them.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::cpu_clock::CpuClock;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::resident_bytes;
use conclave_e2e::redis::{Client, Reply};
use conclave_e2e::statistics::with_commas;
use test_kit::Wait;

use super::report::{Targets, cell, head, row};
use super::small_servers::SmallServers;
use super::trial::Trial;
use crate::bench::rounds::side_by_side;

/// The sets whose masters are killed. Their servers have the default settings.
const KILLS: usize = 5;
/// The time over which CPU time is counted.
const WINDOW: Duration = Duration::from_secs(15);
/// The names of all sets begin with this. The members list the set for locks too.
const PREFIX: &str = "set-";
/// The leader polls once a second. With older answers, the machine is too busy for a true figure.
const ANSWER_AGE_MILLISECONDS: u64 = 3000;

pub(crate) fn measure(sets: usize, targets: &mut Targets) -> anyhow::Result<()> {
    let kills = KILLS.min(sets);
    let servers = SmallServers::start(sets - kills)?;
    // The gaps then show the leader's reaction, and not its wait.
    let ensemble = Ensemble::start_as_shipped(3, &["sentinel.fast_failover=true"])?;
    let mut client = Client::connect(&ensemble.member("m1").sentinel)?;
    for (number, host) in (kills..).zip(servers.master_hosts()) {
        client.ok(&["SENTINEL", "MONITOR", &format!("{PREFIX}{number}"), host, &servers.port, "2"])?;
    }
    let members = ensemble.members();
    let mut trials = side_by_side(0..kills, |number| Trial::with_members(members, &format!("{PREFIX}{number}")))?;
    Wait::new("healthy sets").interval(Duration::from_secs(1)).until(|| check_sets(&ensemble, sets))?;

    let processes: Vec<u32> = members.iter().map(|member| member.pid).collect();
    // The clock of so many servers is slow to read, so it stays outside the members' window.
    let servers_began = Instant::now();
    let servers_clock = CpuClock::start(&servers.processes())?;
    let clock = CpuClock::start(&processes)?;
    let began = Instant::now();
    sleep(WINDOW);
    let cores = clock.elapsed()?.div_duration_f64(began.elapsed());
    let servers_window = servers_began.elapsed();
    let servers_cores = servers_clock.elapsed()?.div_duration_f64(servers_window);
    let leader_bytes = resident_bytes(ensemble.member(&ensemble.leader_known_by("m1")?).pid)?;
    let age = check_sets(&ensemble, sets)?;

    // These gaps have no target: all servers share the cores with the members and the client.
    let gaps = trials.iter_mut().map(|trial| trial.kill().map(|outage| outage.gap_milliseconds));
    let gaps = gaps.collect::<anyhow::Result<Vec<f64>>>()?;
    let sets = with_commas(sets as f64);
    head(&[&format!("{sets} sets of three real servers")])?;
    row("CPU of the three members together", &[format!("{cores:.2} cores")])?;
    row("CPU of the servers", &[format!("{servers_cores:.2} cores")])?;
    row("memory of the leader", &[format!("{:.0} MB", leader_bytes as f64 / 1e6)])?;
    row("age of the oldest answer from a master", &[cell(&[age as f64], " ms")])?;
    row("killed master: gap in the writes", &[cell(&gaps, " ms")])?;
    targets.require(cores < 1.0, format!("{sets} sets take {cores:.2} cores: the limit is 1"));
    let miss = format!("the last answer of a master is {age} ms old: the limit is {ANSWER_AGE_MILLISECONDS} ms");
    targets.require(age < ANSWER_AGE_MILLISECONDS, miss);
    ensemble.stop()
}

/// Checks that the leader is in charge of all sets, and that each has its first master and two replicas.
/// Returns the milliseconds since the oldest answer from a master.
fn check_sets(ensemble: &Ensemble, sets: usize) -> anyhow::Result<u64> {
    let leader = ensemble.member(&ensemble.leader_known_by("m1")?);
    let listed = Client::connect(&leader.sentinel)?.ok(&["SENTINEL", "MASTERS"])?;
    let is_own = |master: &&Reply| master.field("name").is_some_and(|name| name.starts_with(PREFIX));
    let masters: Vec<&Reply> = listed.list().iter().filter(is_own).collect();
    ensure!(masters.len() == sets, "the leader lists {} of {sets} sets", masters.len());
    let expected = [("flags", "master"), ("num-slaves", "2"), ("config-epoch", "0"), ("conclave-mode", "active")];
    let mut oldest = 0;
    for master in masters {
        ensure!(expected.iter().all(|(name, value)| master.field(name) == Some(value)), "unhealthy set: {master:?}");
        oldest = master.field("info-refresh").context("a set has no info-refresh")?.parse::<u64>()?.max(oldest);
    }
    Ok(oldest)
}
