//! Measures one line in short rounds that alternate between the sides in the order ABBA, so that a drift of the machine hits both alike.
//! Three sides have the order ABC, BCA, CAB. The round of the floor comes before, between and after theirs in turn.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::ensure;
use conclave_e2e::cpu_clock::CpuClock;
use conclave_e2e::fill::{Fill, fill_revisions};
use conclave_e2e::measure::Latencies;

use super::etcd;
use super::floor::Floor;
use super::kernel::{Calls, Switches};
use super::lines::{Line, MEMORY_VALUE, Measured, Protocol};
use super::side::{Clients, Side};

/// After a round, the members are idle once they use less than a fifth of a core for this long.
const IDLE_PERIOD: Duration = Duration::from_millis(10);
/// The most periods for which a round waits for that.
const IDLE_PERIODS_MAX: usize = 25;

/// The round that counts system calls lasts no longer than this.
const COUNTED_MAX: Duration = Duration::from_millis(500);

/// The rounds of each line on each side.
#[derive(Clone, Copy)]
pub(crate) struct Rounds {
    pub(crate) count: usize,
    pub(crate) lasts: Duration,
}

/// The result of one round. The line of memory has only `bytes`, and the other lines lack them.
#[derive(Default)]
pub(crate) struct Figures {
    pub(crate) operations: f64,
    /// The context switches of all members for one operation.
    pub(crate) switches: f64,
    pub(crate) per_second: f64,
    pub(crate) per_cpu_second: f64,
    pub(crate) median_milliseconds: f64,
    pub(crate) p99_milliseconds: f64,
    /// The terms that began since the line's last round. Only lines of etcd's protocol count them.
    pub(crate) elections: u64,
    pub(crate) bytes: f64,
    /// The CPU time of each member in the whole round, by the names of its threads. For Kubernetes' updates, the leader is the first.
    pub(crate) threads: Vec<BTreeMap<String, Duration>>,
}

/// The results of one line on one cluster.
pub(crate) struct Series {
    pub(crate) rounds: Vec<Figures>,
    /// The system calls of all members for one operation.
    pub(crate) calls: Option<f64>,
    /// The method of that count, or the reason why it is missing.
    pub(crate) note: Option<String>,
}

impl Series {
    fn of(rounds: Vec<Figures>) -> Series {
        Series { rounds, calls: None, note: None }
    }
}

/// The results of one line on one cluster of each side, and on the floor.
pub(crate) struct Run {
    pub(crate) sides: Vec<Series>,
    pub(crate) floor: Option<Series>,
}

/// A side or the floor, with its clients and its results so far.
struct Loaded {
    title: &'static str,
    processes: Vec<u32>,
    clients: Clients,
    series: Series,
}

/// Measures one line. The side at the place `first` begins. With `counts_calls`, a line with a floor gets a round for that.
pub(crate) async fn measure(
    (_, cluster, measured): Line,
    sides: &[Side],
    rounds: Rounds,
    first: usize,
    counts_calls: bool,
) -> anyhow::Result<Run> {
    if let Measured::Memory { keys, puts } = measured {
        return memory(Fill { keys, value: MEMORY_VALUE }, puts, sides).await;
    }
    let term = async |side: &Side| match measured.protocol() {
        Protocol::Etcd => etcd::term(&side.endpoints()[0]).await,
        Protocol::ZooKeeper => Ok(0),
    };
    let mut loaded = Vec::new();
    let mut terms = Vec::new();
    for side in sides {
        terms.push(term(side).await?);
        loaded.push(Loaded::new(side.title, side.processes.clone(), side.clients(measured).await?));
    }
    let has_floor = measured.has_floor(cluster);
    if has_floor {
        let floor = Floor::start(measured).await?;
        loaded.push(Loaded::new("the floor", floor.processes(), Clients::Floor(floor)));
    }
    let order = |number: usize| {
        let mut order: Vec<usize> = (0..sides.len()).collect();
        order.rotate_left((first + number) % sides.len());
        if has_floor {
            order.insert(number % (sides.len() + 1), sides.len());
        }
        order
    };
    for place in order(0) {
        let warm_up = sides.get(place).map_or(Duration::ZERO, |side| side.warm_up);
        loaded[place].round(0, rounds.lasts.max(warm_up)).await?;
    }
    for number in 0..rounds.count {
        for place in order(number) {
            let mut figures = loaded[place].round(number + 1, rounds.lasts).await?;
            if let Some(side) = sides.get(place) {
                let before = std::mem::replace(&mut terms[place], term(side).await?);
                figures.elections = terms[place].saturating_sub(before);
                if matches!(measured, Measured::Updates(_)) {
                    figures.threads.swap(0, side.leader(Protocol::Etcd).await?);
                }
            }
            loaded[place].series.rounds.push(figures);
        }
    }
    if has_floor && counts_calls {
        for loaded in &mut loaded {
            loaded.count_calls(rounds.count + 1, rounds.lasts.min(COUNTED_MAX)).await?;
        }
    }
    let mut all = loaded.into_iter().map(|loaded| loaded.series);
    Ok(Run { sides: all.by_ref().take(sides.len()).collect(), floor: all.next() })
}

impl Loaded {
    fn new(title: &'static str, processes: Vec<u32>, clients: Clients) -> Loaded {
        Loaded { title, processes, clients, series: Series::of(Vec::new()) }
    }

    async fn round(&mut self, number: usize, lasts: Duration) -> anyhow::Result<Figures> {
        let before = Switches::of(&self.processes)?;
        let clock = CpuClock::start(&self.processes)?;
        let begin = Instant::now();
        let took = self.clients.run(number, lasts).await?;
        let wall = begin.elapsed();
        let spent = elapsed_when_idle(&clock).await?;
        let switches = Switches::of(&self.processes)?.since(&before);
        let threads = clock.elapsed_by_name()?;
        let took: Latencies = took.into_iter().collect();
        ensure!(took.count() > 0, "{} completed no operation in {lasts:?}: raise --milliseconds", self.title);
        let operations = took.count() as f64;
        let [median_milliseconds, p99_milliseconds] = [500, 990].map(|rank| took.at(rank).as_secs_f64() * 1000.0);
        Ok(Figures {
            operations,
            switches: switches as f64 / operations,
            per_second: operations / wall.as_secs_f64(),
            per_cpu_second: operations / spent.as_secs_f64(),
            median_milliseconds,
            p99_milliseconds,
            threads,
            ..Figures::default()
        })
    }

    async fn count_calls(&mut self, number: usize, lasts: Duration) -> anyhow::Result<()> {
        match Calls::start(&self.processes) {
            Ok(calls) => {
                self.series.note = Some(calls.method().to_owned());
                let operations = self.round(number, lasts).await?.operations;
                self.series.calls = Some(calls.finish()? as f64 / operations);
            }
            Err(error) => {
                self.series.note = Some(format!("Counting system calls needs `perf` or `strace`:\n{error:#}"));
            }
        }
        Ok(())
    }
}

/// Members work on after the last response. That work belongs to this round, and would slow down the next one.
async fn elapsed_when_idle(clock: &CpuClock) -> anyhow::Result<Duration> {
    let mut spent = clock.elapsed()?;
    for _ in 0..IDLE_PERIODS_MAX {
        tokio::time::sleep(IDLE_PERIOD).await;
        let before = std::mem::replace(&mut spent, clock.elapsed()?);
        if spent.saturating_sub(before) < IDLE_PERIOD / 5 {
            break;
        }
    }
    Ok(spent)
}

/// The growth of the members for each key, with `puts` puts in a revision.
async fn memory(wanted: Fill, puts: usize, sides: &[Side]) -> anyhow::Result<Run> {
    let mut all = Vec::new();
    for side in sides {
        let before = side.memory()?;
        fill_revisions(&side.addresses[0], wanted, puts).await?;
        let bytes = side.memory()?.saturating_sub(before) as f64 / wanted.keys as f64;
        all.push(Series::of(vec![Figures { bytes, ..Figures::default() }]));
    }
    Ok(Run { sides: all, floor: None })
}
