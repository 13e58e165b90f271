//! Rounds of two sides in turns, so that a change of the machine's speed affects both.

use std::time::Instant;

use conclave_e2e::cpu_clock::CpuClock;
use conclave_e2e::statistics::median;

/// Measures the sides 0 and 1 in each round. Returns the median of each figure, for each side.
pub(super) fn medians<const N: usize>(
    rounds: usize,
    mut measure: impl FnMut(usize) -> anyhow::Result<[f64; N]>,
) -> anyhow::Result<[[f64; N]; 2]> {
    let all = (0..rounds).map(|_| Ok([measure(0)?, measure(1)?])).collect::<anyhow::Result<Vec<_>>>()?;
    Ok([0, 1].map(|side: usize| std::array::from_fn(|figure| median(all.iter().map(|round| round[side][figure])))))
}

/// Runs a load, which gets the time of its start and counts its requests. Returns them per second, and per CPU second of these processes.
pub(super) fn per_second(
    processes: &[u32],
    load: impl FnOnce(Instant) -> anyhow::Result<usize>,
) -> anyhow::Result<[f64; 2]> {
    let clock = CpuClock::start(processes)?;
    let begin = Instant::now();
    let count = load(begin)?;
    Ok([begin.elapsed(), clock.elapsed()?].map(|time| count as f64 / time.as_secs_f64()))
}

/// Runs `work` for all items at once, each on its own thread.
pub(super) fn side_by_side<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> anyhow::Result<T> + Sync,
) -> anyhow::Result<Vec<T>> {
    std::thread::scope(|scope| {
        let work = &work;
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(move || work(item))).collect();
        threads.into_iter().map(|thread| thread.join().expect("the work does not panic")).collect()
    })
}
