//! `cargo xtask faults restarts`: ordinary restarts of Redis and Valkey servers under a writer, with members and with real Sentinels.
//!
//! Each of the [`operations`] runs with three kinds of persistence. All sets share the loopback interface, so the run needs no root.

mod operations;

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::redis::{Addresses, Client, ReplicaSet, Reply, Server, Writer, debian_server};
use conclave_e2e::statistics::{median, with_commas};
use test_kit::Wait;

use self::operations::{Deployment, Operation, Site};
use super::meter::locked;
use crate::command_line::say;

/// The runs at one time. Each mostly waits.
const PARALLEL: usize = 20;
/// The time between the beginnings of the first runs.
const STAGGER: Duration = Duration::from_millis(700);
/// The time of writing before an operation.
const WARM_UP: Duration = Duration::from_secs(5);
/// A set that is not whole this long after an operation needs a person.
const PATIENCE: Duration = Duration::from_secs(90);
/// The writer's wait for one reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(250);
/// All servers have this key before the writer begins.
const OLD_KEY: &str = "old";

/// The names, and the lines of the configuration.
const PERSISTENCE: [(&str, &str); 3] = [("aof", "appendonly yes"), ("rdb", "save 3600 1"), ("none", "")];

/// One run.
struct Case<'a> {
    operation: &'a Operation,
    persistence: (&'static str, &'static str),
    /// Its name, and its path.
    program: (&'static str, &'a Path),
    /// `None` for real Sentinels.
    members: Option<&'a [String]>,
}

struct Outcome {
    /// The longest time between two acknowledged writes.
    downtime: Duration,
    lost_writes: usize,
    has_lost_all_keys: bool,
    needs_person: bool,
}

/// The outcomes of one side.
struct Sum {
    median_downtime: f64,
    lost_writes: usize,
    total_losses: usize,
    persons: usize,
}

pub(crate) fn main() -> anyhow::Result<()> {
    let names: Vec<String> = crate::arguments().collect();
    let known = operations::ALL.map(|operation| operation.name);
    ensure!(names.iter().all(|name| known.contains(&name.as_str())), "the operations are {known:?}");
    let is_chosen = |operation: &&Operation| names.is_empty() || names.iter().any(|name| name == operation.name);
    let chosen: Vec<&Operation> = operations::ALL.iter().filter(is_chosen).collect();

    let redis = debian_server();
    let valkey = PathBuf::from(std::env::var_os("CONCLAVE_VALKEY").context("CONCLAVE_VALKEY is not set")?);
    let ensemble = Ensemble::start_as_shipped(3, &[])?;
    let members: Vec<String> = ensemble.members().iter().map(|member| member.sentinel.clone()).collect();

    let mut cases = Vec::new();
    for operation in &chosen {
        for persistence in PERSISTENCE {
            for program in [("redis", redis.as_path()), ("valkey", valkey.as_path())] {
                cases.extend([Some(&members[..]), None].map(|members| Case {
                    operation,
                    persistence,
                    program,
                    members,
                }));
            }
        }
    }
    let runs = run_all(&cases)?;
    ensemble.stop()?;

    let sums = |name: Option<&str>| {
        [true, false].map(|is_conclave| {
            let of_side = runs.iter().filter(|(case, _)| case.members.is_some() == is_conclave);
            Sum::of(of_side.filter(|(case, _)| name.is_none_or(|name| name == case.operation.name)).map(|run| &run.1))
        })
    };
    say(
        "\n| median downtime / lost writes / runs that lost all keys / runs that needed a person | Conclave | Sentinel |\n|---|---|---|",
    )?;
    for name in chosen.iter().map(|operation| Some(operation.name)).chain([None]) {
        let [conclave, sentinel] = sums(name).map(|sum| sum.cell());
        say(&format!("| {} | {conclave} | {sentinel} |", name.unwrap_or("all")))?;
    }

    let [conclave, sentinel] = sums(None);
    ensure!(conclave.persons + conclave.total_losses == 0, "a set needs a person, or has lost all keys");
    if names.is_empty() {
        ensure!(conclave.lost_writes * 10 <= sentinel.lost_writes, "Conclave loses over a tenth of Sentinel's losses");
        ensure!(
            conclave.median_downtime * 2.0 <= sentinel.median_downtime,
            "Conclave has over half of Sentinel's downtime"
        );
    }
    Ok(())
}

fn run_all<'a>(cases: &'a [Case<'a>]) -> anyhow::Result<Vec<(&'a Case<'a>, Outcome)>> {
    let waiting = Mutex::new(cases.iter());
    let runs = Mutex::new(Vec::new());
    let work = || {
        for case in std::iter::from_fn(|| locked(&waiting).next()) {
            let outcome = case.run().with_context(|| case.name())?;
            say(&format!("{}: {}", case.name(), Sum::of([&outcome].into_iter()).cell()))?;
            locked(&runs).push((case, outcome));
        }
        anyhow::Ok(())
    };
    std::thread::scope(|scope| {
        let start = |_| {
            sleep(STAGGER);
            scope.spawn(work)
        };
        let threads: Vec<_> = (0..PARALLEL).map(start).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("a run does not panic"))
    })?;
    Ok(std::mem::take(&mut *locked(&runs)))
}

impl Case<'_> {
    fn name(&self) -> String {
        let side = if self.members.is_some() { "conclave" } else { "sentinel" };
        format!("{}/{}/{}/{side}", self.operation.name, self.persistence.0, self.program.0)
    }

    fn run(&self) -> anyhow::Result<Outcome> {
        let set = self.start_set()?;
        let (_processes, sentinels) = self.monitor(&set)?;
        let writer = Writer::start_ordinary(sentinels.clone(), &set.name, REPLY_TIMEOUT)?;
        sleep(WARM_UP);

        let began = Instant::now();
        let mut site = Site { set, sentinel: sentinels[0].clone(), deployment: self.operation.deployment };
        (self.operation.perform)(&mut site)?;

        let Site { set, sentinel, .. } = site;
        let is_whole = || set.check_roles(set.master_at(&sentinel)?);
        let needs_person = Wait::new("a whole set").timeout(PATIENCE).interval(POLL).until(is_whole).is_err();
        if !needs_person {
            writer.wait_for_progress()?;
        }
        let written = writer.stop();

        let mut master = set.servers[set.master_at(&sentinel)?].client()?;
        let times: Vec<Instant> = written.0.iter().map(|(_, time)| *time).chain([Instant::now()]).collect();
        let gaps = times.windows(2).filter(|pair| pair[1] > began).map(|pair| pair[1] - pair[0]);
        let outcome = Outcome {
            downtime: gaps.max().unwrap_or_default(),
            lost_writes: written.lost_at(&mut master)?.len(),
            has_lost_all_keys: master.ok(&["EXISTS", OLD_KEY])? == Reply::Integer(0),
            needs_person,
        };
        Client::connect(&sentinel)?.ok(&["SENTINEL", "REMOVE", &set.name])?;
        Ok(outcome)
    }

    /// A master and two replicas, with Redis's default delay of a full copy.
    fn start_set(&self) -> anyhow::Result<ReplicaSet> {
        let mut lines = vec![self.persistence.1.to_owned(), "repl-diskless-sync-delay 5".to_owned()];
        if self.operation.deployment == Deployment::RedisHa {
            lines.push("min-replicas-to-write 1\nmin-replicas-max-lag 5".to_owned());
        }
        let addresses = [(); 3].map(|()| Addresses::same());
        let set = ReplicaSet::start_at(self.program.1, &self.name(), &addresses, |_| lines.clone())?;

        set.servers[0].client()?.ok(&["SET", OLD_KEY, "1"])?;
        if self.persistence.0 == "rdb" {
            set.servers[0].client()?.ok(&["SAVE"])?;
        }
        Ok(set)
    }

    /// Returns the processes of real Sentinels, and the addresses for clients.
    fn monitor(&self, set: &ReplicaSet) -> anyhow::Result<(Vec<Server>, Vec<String>)> {
        let down_after = Duration::from_secs(self.operation.down_after);
        let Some(members) = self.members else {
            let processes = set.start_sentinels(self.program.1, 3, down_after)?;
            let addresses = processes.iter().map(|process| process.address().to_owned()).collect();
            return Ok((processes, addresses));
        };

        set.monitor_with(&members[0], &["down-after-milliseconds", &down_after.as_millis().to_string()])?;
        let state = || Client::connect(&members[0])?.ok(&["SENTINEL", "MASTER", &set.name]);
        Wait::new("members in charge")
            .interval(POLL)
            .poll(state, |state| state.field("conclave-mode") == Some("active"))?;
        Ok((Vec::new(), members.to_vec()))
    }
}

impl Sum {
    fn of<'a>(outcomes: impl Iterator<Item = &'a Outcome> + Clone) -> Sum {
        Sum {
            median_downtime: median(outcomes.clone().map(|outcome| outcome.downtime.as_secs_f64())),
            lost_writes: outcomes.clone().map(|outcome| outcome.lost_writes).sum(),
            total_losses: outcomes.clone().filter(|outcome| outcome.has_lost_all_keys).count(),
            persons: outcomes.filter(|outcome| outcome.needs_person).count(),
        }
    }

    fn cell(&self) -> String {
        let Sum { median_downtime, lost_writes, total_losses, persons } = self;
        format!("{median_downtime:.1} s / {} / {total_losses} / {persons}", with_commas(*lost_writes as f64))
    }
}
