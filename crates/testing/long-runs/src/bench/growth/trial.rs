//! One scene at one size: a fresh server, and the CPU time of each row.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use conclave_e2e::cpu_clock::CpuClock;
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::{etcd, zookeeper};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use super::{Options, Scene};

/// The least time and the least number of runs of a row that can be repeated.
const REPEAT_TIME: Duration = Duration::from_millis(300);
const REPEATS: u32 = 3;

/// All clients come from one address, and stand-in brokers may be slow.
const SETTINGS: [&str; 3] =
    ["zookeeper.connections_per_address=0", "kafka.session_timeout=10m", "kafka.fast_fencing=false"];

/// The part of a row that grows with the size of its scene.
#[derive(Clone, Copy)]
pub(super) enum Growth {
    /// The data that it reads, writes or delivers.
    Work,
    /// Only data that do not concern it.
    OtherData,
}

#[derive(Clone, Copy)]
pub(super) enum Original {
    Etcd,
    ZooKeeper,
}

pub(super) struct Measured {
    pub(super) name: String,
    pub(super) growth: Growth,
    /// For one run of the row, in the server and in commands.
    pub(super) cpu_time: anyhow::Result<Duration>,
}

pub(super) struct Trial {
    pub(super) size: usize,
    /// The number of waiting clients in a crowd.
    pub(super) clients: usize,
    /// A real server has only its process and its address here.
    pub(super) member: Member,
    pub(super) runtime: Runtime,
    ensemble: Option<Ensemble>,
    scene: &'static str,
    options: Options,
    rows: RefCell<Vec<Measured>>,
}

impl Trial {
    pub(super) fn run(scene: &Scene, options: &Options, size: usize) -> anyhow::Result<Vec<Measured>> {
        let run_on = |member: Member, ensemble: Option<Ensemble>| {
            let trial = Trial {
                size,
                clients: options.clients,
                member,
                runtime: Runtime::new()?,
                ensemble,
                scene: scene.name,
                options: options.clone(),
                rows: RefCell::default(),
            };
            (scene.run)(&trial).with_context(|| format!("at the size {size}"))?;
            anyhow::Ok(trial.rows.take())
        };

        let folder = tempfile::tempdir()?;
        match (options.is_original, scene.original) {
            (true, Some(Original::Etcd)) => {
                let server = etcd::server::RealServer::start(folder.path())?;
                run_on(Member { pid: server.number(), etcd: server.address.clone(), ..Member::default() }, None)
            }
            (true, Some(Original::ZooKeeper)) => {
                let server = zookeeper::server::RealServer::start(folder.path())?;
                run_on(Member { pid: server.process(), zookeeper: server.address.clone(), ..Member::default() }, None)
            }
            _ => {
                let ensemble = Ensemble::start_as_shipped(1, &SETTINGS)?;
                run_on(ensemble.members()[0].clone(), Some(ensemble))
            }
        }
    }

    pub(super) fn ensemble(&self) -> anyhow::Result<&Ensemble> {
        self.ensemble.as_ref().context("the scene needs a member")
    }

    /// Runs the futures side by side.
    pub(super) fn all<T: Send + 'static>(
        &self,
        futures: impl Iterator<Item = impl Future<Output = anyhow::Result<T>> + Send + 'static>,
    ) -> anyhow::Result<Vec<T>> {
        let _entered = self.runtime.enter();
        let tasks: JoinSet<_> = futures.collect();
        self.runtime.block_on(tasks.join_all()).into_iter().collect()
    }

    /// Whether one of these rows is chosen. A scene asks before it prepares much for them.
    pub(super) fn wants(&self, rows: &[&str]) -> bool {
        rows.iter().any(|row| self.options.has_row(&format!("{}-{row}", self.scene)))
    }

    /// Runs the step that fills the server for the other rows, and measures it as a row.
    pub(super) fn fill<T>(&self, row: &str, step: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<T> {
        let (result, cpu_time) = self.clocked(step).context(row.to_owned())?;
        self.note(row, Growth::Work, || Ok(cpu_time));
        Ok(result)
    }

    /// Measures a row that cannot be repeated.
    pub(super) fn once(&self, row: &str, growth: Growth, step: impl FnOnce() -> anyhow::Result<()>) {
        self.note(row, growth, || Ok(self.clocked(step)?.1));
    }

    /// Measures the mean of several runs, after one that is not counted. `step` gets the number of the run.
    pub(super) fn repeat(&self, row: &str, growth: Growth, mut step: impl FnMut(usize) -> anyhow::Result<()>) {
        self.note(row, growth, || {
            step(0)?;
            let (runs, cpu_time) = self.clocked(|| {
                let begin = Instant::now();
                let mut runs = 0;
                while runs < REPEATS || begin.elapsed() < REPEAT_TIME {
                    runs += 1;
                    step(runs as usize)?;
                }
                Ok(runs)
            })?;
            Ok(cpu_time / runs)
        });
    }

    fn note(&self, row: &str, growth: Growth, measure: impl FnOnce() -> anyhow::Result<Duration>) {
        if self.wants(&[row]) {
            let cpu_time = measure().with_context(|| format!("at the size {}", self.size));
            self.rows.borrow_mut().push(Measured { name: format!("{}-{row}", self.scene), growth, cpu_time });
        }
    }

    fn clocked<T>(&self, step: impl FnOnce() -> anyhow::Result<T>) -> anyhow::Result<(T, Duration)> {
        let commands_before = cpu_time_of_commands()?;
        let clock = CpuClock::start(&[self.member.pid])?;
        let result = step()?;
        Ok((result, clock.elapsed()? + (cpu_time_of_commands()? - commands_before)))
    }
}

/// The CPU time of this program's children that have ended, in steps of 10 ms.
fn cpu_time_of_commands() -> anyhow::Result<Duration> {
    let stat = std::fs::read_to_string("/proc/self/stat")?;
    // Behind the program's name, the user time of its children is the 14th field, and their system time the 15th.
    let fields = stat.rsplit_once(')').context("/proc/self/stat has no name")?.1.split_whitespace();
    let ticks = fields.skip(13).take(2).map(str::parse::<u64>).sum::<Result<u64, _>>()?;
    Ok(Duration::from_millis(10 * ticks))
}
