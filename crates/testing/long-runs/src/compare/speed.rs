//! Measures one line in short rounds that alternate between the sides in the order ABBA, so that a drift of the machine hits both alike.

use std::time::{Duration, Instant};

use anyhow::ensure;
use conclave_e2e::cpu_clock::CpuClock;
use conclave_e2e::fill::{Fill, fill_revisions};
use conclave_e2e::measure::Latencies;

use super::etcd;
use super::lines::{MEMORY_VALUE, Measured, Protocol};
use super::side::{Clients, Side};

/// After a round, the members are idle once they use less than a fifth of a core for this long.
const IDLE_PERIOD: Duration = Duration::from_millis(10);
/// The most periods for which a round waits for that.
const IDLE_PERIODS_MAX: usize = 25;

/// The rounds of each line on each side.
#[derive(Clone, Copy)]
pub(crate) struct Rounds {
    pub(crate) count: usize,
    pub(crate) lasts: Duration,
}

/// The result of one round. The line of memory has only `bytes`, and the other lines lack them.
#[derive(Clone, Copy, Default)]
pub(crate) struct Figures {
    pub(crate) per_second: f64,
    pub(crate) per_cpu_second: f64,
    pub(crate) median_milliseconds: f64,
    pub(crate) p99_milliseconds: f64,
    /// The terms that began since the line's last round. Only lines of etcd's protocol count them.
    pub(crate) elections: u64,
    pub(crate) bytes: f64,
}

/// The rounds of one line on one cluster of each side: first by side, then by time.
pub(crate) type Run = Vec<Vec<Figures>>;

/// Measures one line. The side at the place `first` begins.
pub(crate) async fn measure(measured: Measured, sides: &[Side], rounds: Rounds, first: usize) -> anyhow::Result<Run> {
    if let Measured::Memory { keys, puts } = measured {
        return memory(Fill { keys, value: MEMORY_VALUE }, puts, sides).await;
    }
    let term = async |side: &Side| match measured.protocol() {
        Protocol::Etcd => etcd::term(&side.addresses[0]).await,
        Protocol::ZooKeeper => Ok(0),
    };
    let mut order: Vec<usize> = (0..sides.len()).collect();
    order.rotate_left(first);
    let (mut clients, mut terms) = (Vec::new(), Vec::new());
    for side in sides {
        terms.push(term(side).await?);
        clients.push(side.clients(measured).await?);
    }
    for &place in &order {
        let side = &sides[place];
        round(side, &mut clients[place], 0, rounds.lasts.max(side.warm_up)).await?;
    }
    let mut run = vec![Vec::new(); sides.len()];
    for number in 1..=rounds.count {
        for &place in &order {
            let figures = round(&sides[place], &mut clients[place], number, rounds.lasts).await?;
            let before = std::mem::replace(&mut terms[place], term(&sides[place]).await?);
            run[place].push(Figures { elections: terms[place].saturating_sub(before), ..figures });
        }
        order.reverse();
    }
    Ok(run)
}

async fn round(side: &Side, clients: &mut Clients, number: usize, lasts: Duration) -> anyhow::Result<Figures> {
    let (clock, begin) = (CpuClock::start(&side.processes)?, Instant::now());
    let took = clients.run(number, lasts).await?;
    let wall = begin.elapsed();
    let spent = elapsed_when_idle(&clock).await?;
    let took: Latencies = took.into_iter().collect();
    ensure!(took.count() > 0, "{} completed no operation in {lasts:?}: raise --milliseconds", side.title);
    let per = |time: Duration| took.count() as f64 / time.as_secs_f64();
    let [median_milliseconds, p99_milliseconds] = [500, 990].map(|rank| took.at(rank).as_secs_f64() * 1000.0);
    let (per_second, per_cpu_second) = (per(wall), per(spent));
    Ok(Figures { per_second, per_cpu_second, median_milliseconds, p99_milliseconds, ..Figures::default() })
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
    let mut run = Vec::new();
    for side in sides {
        let before = side.memory()?;
        fill_revisions(&side.addresses[0], wanted, puts).await?;
        let bytes = side.memory()?.saturating_sub(before) as f64 / wanted.keys as f64;
        run.push(vec![Figures { bytes, ..Figures::default() }]);
    }
    Ok(run)
}
